//! Scheduled rotation: the order under which new versions of a key are created on a calendar.

use crate::{
    encoding::codec::{CodecError, Part, Reader, Writer},
    ids::{KeyName, KeyVersion, Millis},
    orders::{
        order::{
            Action, CreateKey, MAX_VERSIONS, NUMBERS_PER_ORDER, OrderError, VerifiedOrder,
            broken_rule,
        },
        reshare::{MAX_SCHEDULE, REPEAT_EVERY},
        rights::Rights,
    },
};
use std::borrow::Cow;

/// The action that schedules new versions of a key, or ends the schedule.
///
/// A coordinator starts the creation of each version when it is due, and each node checks the date
/// by its own clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotateKey {
    /// The parameters of every version. Its version number is that of the first one. Each version
    /// may use all epoch numbers of the order, because nodes count them for each version.
    pub create: CreateKey,
    /// The time at which the first version is due, by each node's own clock.
    pub from: Millis,
    /// The number of seconds from one version to the next.
    pub every: u32,
    /// The number of versions; 0 ends the schedule.
    pub times: u16,
    /// The time after which nodes begin no further version.
    pub until: Millis,
}

impl RotateKey {
    /// Returns the name of the key.
    #[must_use]
    pub fn name(&self) -> &KeyName {
        &self.create.name
    }

    /// Returns the last version that the order may create. If the order ends a schedule, the result
    /// is the version before its first.
    #[must_use]
    pub fn last(&self) -> u32 {
        // Versions begin at 1, so the subtraction cannot underflow.
        self.create.version.get().saturating_add(u32::from(self.times)) - 1
    }

    /// Returns the last epoch number that the order allows.
    #[must_use]
    pub fn last_number(&self) -> u64 {
        self.create.first_number.saturating_add(NUMBERS_PER_ORDER - 1)
    }

    /// Returns the last version that is due before the schedule ends, or `None` if there is none.
    #[must_use]
    pub fn last_in_time(&self) -> Option<KeyVersion> {
        // The whole intervals between the first version and the end of the schedule.
        let late = self.until.0.checked_sub(self.from.0)? / (u64::from(self.every.max(1)) * 1000);
        let first = self.create.version.get();
        let last = u32::try_from(late).map_or(u32::MAX, |late| first.saturating_add(late));
        // The count and the end date both limit the schedule. With `times` 0 nothing is left.
        KeyVersion::new(last.min(self.last())).filter(|last| last.get() >= first)
    }

    /// Returns the time at which a version is due, or `None` if the order does not create it.
    #[must_use]
    pub fn due(&self, version: KeyVersion) -> Option<Millis> {
        let after = version.get().checked_sub(self.create.version.get())?;
        // Every date counts from the schedule's start, so a late version delays no later one.
        let wait = u64::from(self.every).saturating_mul(1000).saturating_mul(after.into());
        (version.get() <= self.last()).then(|| self.from.plus(wait))
    }

    /// Returns the parameters of a version, or `None` if the order does not create it.
    #[must_use]
    pub fn create(&self, version: KeyVersion) -> Option<CreateKey> {
        self.due(version).map(|_| CreateKey { version, ..self.create.clone() })
    }

    pub(crate) fn check(&self, issued_at: Millis) -> Result<(), OrderError> {
        self.create.check_grants(issued_at)?;
        // The whole range of epoch numbers must fit, since attempts count up from the first.
        let numbers = self.create.first_number.checked_add(NUMBERS_PER_ORDER);
        if self.create.first_number == 0 || numbers.is_none() {
            return broken_rule("epoch numbers begin at 1");
        }
        self.create.check_hybrid()?;
        if self.create.scheme().is_rsa() {
            return broken_rule(
                "nodes cannot generate RSA keys on a schedule; rotate with `quorate key rotate`",
            );
        }
        // A schedule continues an existing key and cannot create one.
        if self.create.version == KeyVersion::FIRST {
            return broken_rule(
                "the first version of a key needs an order to create it, not a schedule",
            );
        }
        if self.last() > MAX_VERSIONS {
            return broken_rule(format!(
                "a key has at most {MAX_VERSIONS} versions; make another key"
            ));
        }
        let (least, most) = REPEAT_EVERY.into_inner();
        if !REPEAT_EVERY.contains(&self.every) {
            return broken_rule(format!("a schedule repeats every {least} to {most} seconds"));
        }
        if self.from.max(self.until) > issued_at.plus(MAX_SCHEDULE) {
            return broken_rule("a schedule lasts for ten years at most");
        }
        Ok(())
    }
}

impl Part for RotateKey {
    fn write(&self, w: &mut Writer) {
        // `CreateKey` does not encode its rights. Without any, the option is absent.
        w.option(Some(&self.create.rights).filter(|rights| **rights != Rights::NONE));
        self.create.write(w);
        self.from.write(w);
        w.u32(self.every);
        w.u16(self.times);
        self.until.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        // As in an import, the rights precede the `CreateKey` that they belong to.
        let rights = r.option("rights")?.unwrap_or(Rights::NONE);
        Ok(Self {
            create: CreateKey { rights, ..Part::read(r)? },
            from: Part::read(r)?,
            every: r.u32("interval")?,
            times: r.u16("times")?,
            until: Part::read(r)?,
        })
    }
}

impl Action {
    /// Returns the parameters of a key version, if an order with this action may create it.
    #[must_use]
    pub fn create_key_of(&self, version: KeyVersion) -> Option<Cow<'_, CreateKey>> {
        match self {
            Self::RotateKey(rotate) => rotate.create(version).map(Cow::Owned),
            other => other.create_key().filter(|c| c.version == version).map(Cow::Borrowed),
        }
    }
}

impl VerifiedOrder {
    /// Returns the schedule of versions that the order starts or ends, if it does either.
    #[must_use]
    pub fn rotation(&self) -> Option<&RotateKey> {
        match &self.order().action {
            Action::RotateKey(rotate) => Some(rotate),
            _ => None,
        }
    }

    /// Returns the parameters of a key version, if this order may create it.
    #[must_use]
    pub fn create_key_of(&self, version: KeyVersion) -> Option<Cow<'_, CreateKey>> {
        self.order().action.create_key_of(version)
    }
}
