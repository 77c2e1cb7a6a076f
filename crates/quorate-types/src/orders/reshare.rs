//! Reshares: the order that moves the shares of a key to a new epoch. A refresh, a change of
//! members or threshold, and the repair of a lost share are all reshares with different parameters.

use crate::{
    committees::{committee::Committee, layer},
    encoding::codec::{CodecError, Part, Reader, Writer},
    ids::{KeyName, KeyVersion, Millis},
    orders::order::{NUMBERS_PER_ORDER, OrderError, broken_rule},
    requests::{
        scheme::Scheme,
        suite::{Purpose, Suite},
    },
};

/// The longest grace period that an order may state, in seconds.
pub const MAX_GRACE: u32 = 86_400;

/// The range of intervals between two reshares of a schedule, in seconds.
pub const REPEAT_EVERY: std::ops::RangeInclusive<u32> = 10..=366 * 86_400;
/// The longest duration of a schedule, in milliseconds.
pub const MAX_SCHEDULE: u64 = 10 * 366 * Millis::DAY;

/// A schedule under which coordinators move the shares of a key repeatedly, without a new order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// The number of seconds between two reshares, by each node's own clock.
    pub every: u32,
    /// The largest number of attempts, including the first. Each uses up an epoch number.
    pub times: u16,
    /// The time after which nodes begin no further reshare.
    pub until: Millis,
}

impl Repeat {
    /// Returns the time at which the next reshare is due after one at `last`. A tenth of the
    /// interval is subtracted, because clocks differ.
    #[must_use]
    pub fn due(&self, last: Millis) -> Millis {
        let every = u64::from(self.every) * 1000;
        last.plus(every - every / 10)
    }

    /// Returns the same for a node whose clock shows `now`.
    ///
    /// If `last` lies in the future, it was recorded while the clock was wrong. Then the next
    /// reshare is due at once.
    #[must_use]
    pub fn due_by(&self, last: Millis, now: Millis) -> Millis {
        if last > now { now } else { self.due(last) }
    }
}

impl Part for Repeat {
    fn write(&self, w: &mut Writer) {
        w.u32(self.every);
        w.u16(self.times);
        self.until.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { every: r.u32("interval")?, times: r.u16("times")?, until: Part::read(r)? })
    }
}

/// The action that moves the shares of a key version to a committee.
///
/// The public key stays the same, and old shares do not combine with new ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reshare {
    /// The name of the key.
    pub name: KeyName,
    /// The version whose shares move.
    pub version: KeyVersion,
    /// The newest version of the key, so that the next order of the chain can follow.
    pub newest: KeyVersion,
    /// The cryptographic scheme of the key. The order repeats it for nodes that know no earlier
    /// one.
    pub suite: Suite,
    /// The use that the key was created for.
    pub purpose: Purpose,
    /// The public key `Y`, encoded. It never changes.
    pub public_key: [u8; 32],
    /// The nodes that share the key from now on, with the threshold `t`.
    pub committee: Committee,
    /// The number `q` of receipts, and of active signatures, that the new epoch needs.
    pub q: u16,
    /// The first of [`crate::orders::order::NUMBERS_PER_ORDER`] epoch numbers that attempts may take.
    pub first_number: u64,
    /// The seconds for which the conductor waits before it retires the old epoch. Nodes do not
    /// enforce the wait: they erase old shares as soon as they see the retire certificate.
    pub grace: u32,
    /// The schedule under which the shares move again, if there is one.
    pub repeat: Option<Repeat>,
    /// Permits one provider or jurisdiction to hold `t` shares or more. For development.
    pub danger_concentrated: bool,
    /// Confirms that the loss of one jurisdiction may make the key unusable.
    pub acknowledge_fragile: bool,
}

impl Reshare {
    /// Returns the scheme of the key: its layer's if it has one, or else its suite.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        layer::scheme(self.suite, self.committee.layer())
    }

    pub(crate) fn check(&self, issued_at: Millis) -> Result<(), OrderError> {
        // `newest` lets the next order of the key's chain name the version that follows.
        if self.newest < self.version {
            return broken_rule(
                "the newest version of a key is not below the one whose shares move",
            );
        }
        // While both epochs are served, stolen shares of the old one are still useful.
        if self.grace > MAX_GRACE {
            return broken_rule("the old epoch is kept for a day (86400 s) at most");
        }
        if let Some(repeat) = &self.repeat {
            let (least, most) = REPEAT_EVERY.into_inner();
            if !REPEAT_EVERY.contains(&repeat.every) {
                return broken_rule(format!("a schedule repeats every {least} to {most} seconds"));
            }
            // Each attempt takes an epoch number, and an order reserves only so many.
            if repeat.times == 0 || u64::from(repeat.times) > NUMBERS_PER_ORDER {
                return broken_rule("a schedule allows 1 to 1024 attempts");
            }
            if repeat.until > issued_at.plus(MAX_SCHEDULE) {
                return broken_rule("a schedule lasts for ten years at most");
            }
        }
        Ok(())
    }
}

impl Part for Reshare {
    fn write(&self, w: &mut Writer) {
        self.name.write(w);
        self.version.write(w);
        self.newest.write(w);
        self.suite.write(w);
        self.purpose.write(w);
        w.raw(&self.public_key);
        self.committee.write(w);
        w.u16(self.q);
        w.u64(self.first_number);
        w.u32(self.grace);
        w.option(self.repeat.as_ref());
        w.bool(self.danger_concentrated);
        w.bool(self.acknowledge_fragile);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            name: Part::read(r)?,
            version: Part::read(r)?,
            newest: Part::read(r)?,
            suite: Part::read(r)?,
            purpose: Part::read(r)?,
            public_key: r.array("public key")?,
            committee: Part::read(r)?,
            q: r.u16("q")?,
            first_number: r.u64("first epoch number")?,
            grace: r.u32("grace")?,
            repeat: r.option("schedule")?,
            danger_concentrated: r.bool("danger_concentrated")?,
            acknowledge_fragile: r.bool("acknowledge_fragile")?,
        })
    }
}
