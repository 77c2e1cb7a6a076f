//! The action that creates a key, and the grants that it states.

use super::{MAX_GRANT_LIFE, MAX_GRANTS, MAX_VERSIONS, OrderError, broken_rule};
use crate::{
    committees::{committee::Committee, layer},
    encoding::codec::{CodecError, Part, Reader, Writer, ascending},
    ids::{KeyName, KeyVersion, Millis, PartyName},
    orders::rights::Rights,
    requests::{
        scheme::Scheme,
        suite::{Purpose, Suite},
    },
};
use quorate_crypto::PublicKey;

/// Permission for a client to use a key until the grant expires, as [`CreateKey`] states it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The client's identity key.
    pub client: PublicKey,
    /// The client's name, for people.
    pub name: PartyName,
    /// The time at which the grant expires, by each node's clock.
    pub expires_at: Millis,
}

impl Grant {
    /// Returns the time at which the grant expires by each node's clock, or `None` if it never
    /// does.
    ///
    /// The encoding has no value for "never". An expiry on the last day that [`MAX_GRANT_LIFE`]
    /// allows, counted from the order's issue time, has that meaning.
    #[must_use]
    pub fn until(&self, issued_at: Millis) -> Option<Millis> {
        // Operators compute `endless` some time before the order's final issue time, hence the day.
        let last_day = issued_at.plus(MAX_GRANT_LIFE - Millis::DAY);
        (self.expires_at <= last_day).then_some(self.expires_at)
    }

    /// Returns the `expires_at` of a grant without an end, for an order issued now or soon.
    #[must_use]
    pub fn endless(issued_at: Millis) -> Millis {
        issued_at.plus(MAX_GRANT_LIFE)
    }
}

impl Part for Grant {
    fn write(&self, w: &mut Writer) {
        self.client.write(w);
        self.name.write(w);
        self.expires_at.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { client: Part::read(r)?, name: Part::read(r)?, expires_at: Part::read(r)? })
    }
}

/// The action that creates a key, or a further version of it, without a dealer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateKey {
    /// The permanent name of the key.
    pub name: KeyName,
    /// The version to create: 1 for a new key. A higher one rotates the key, or replaces a version
    /// whose creation has failed permanently.
    pub version: KeyVersion,
    /// The cryptographic scheme of the key.
    pub suite: Suite,
    /// The use that the key is created for.
    pub purpose: Purpose,
    /// The nodes that share the key, with the threshold `t`.
    pub committee: Committee,
    /// The number `q` of receipts, and of active signatures, that an epoch of the key needs.
    pub q: u16,
    /// The first of [`NUMBERS_PER_ORDER`](super::NUMBERS_PER_ORDER) epoch numbers that
    /// attempts may take.
    pub first_number: u64,
    /// The clients that may use the key, by ascending client key.
    pub grants: Vec<Grant>,
    /// Permits one provider or jurisdiction to hold `t` shares or more. For development.
    pub danger_concentrated: bool,
    /// Confirms that the loss of one jurisdiction may make the key unusable.
    pub acknowledge_fragile: bool,
    /// The actions that later orders may take on this key and not on others. `CreateKey`'s own
    /// encoding omits them: [`Action`](crate::Action) writes them in front, under a code of their
    /// own.
    pub rights: Rights,
}

impl CreateKey {
    /// Returns the scheme of the key: its layer's if it has one, or else its suite.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        layer::scheme(self.suite, self.committee.layer())
    }

    /// Returns the grant of a client.
    #[must_use]
    pub fn grant(&self, client: &PublicKey) -> Option<&Grant> {
        // The decoder guarantees that the grants ascend by client.
        self.grants.binary_search_by_key(client, |g| g.client).ok().map(|at| &self.grants[at])
    }

    /// Refuses grants that last longer than [`MAX_GRANT_LIFE`].
    pub(crate) fn check_grants(&self, issued_at: Millis) -> Result<(), OrderError> {
        if self.grants.iter().any(|g| g.expires_at > issued_at.plus(MAX_GRANT_LIFE)) {
            return broken_rule("a grant lasts at most ten years");
        }
        Ok(())
    }

    /// Refuses to export a hybrid version: an export has only the curve's secret, which opens nothing.
    pub(crate) fn check_hybrid(&self) -> Result<(), OrderError> {
        if self.scheme().is_hybrid() && self.rights.exportable {
            return broken_rule("a hybrid key cannot be exported; make it without that right");
        }
        Ok(())
    }

    /// Checks the grants and the version number. `Terms::check` checks the committee.
    pub(crate) fn check(&self, issued_at: Millis) -> Result<(), OrderError> {
        self.check_grants(issued_at)?;
        self.check_hybrid()?;
        if self.version.get() > MAX_VERSIONS {
            return broken_rule(format!(
                "a key has at most {MAX_VERSIONS} versions; make another key"
            ));
        }
        Ok(())
    }
}

impl Part for CreateKey {
    fn write(&self, w: &mut Writer) {
        // `rights` is not written here. The enclosing action encodes it.
        self.name.write(w);
        self.version.write(w);
        self.suite.write(w);
        self.purpose.write(w);
        self.committee.write(w);
        w.u16(self.q);
        w.u64(self.first_number);
        w.list(&self.grants);
        w.bool(self.danger_concentrated);
        w.bool(self.acknowledge_fragile);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let order = Self {
            name: Part::read(r)?,
            version: Part::read(r)?,
            suite: Part::read(r)?,
            purpose: Part::read(r)?,
            committee: Part::read(r)?,
            q: r.u16("q")?,
            first_number: r.u64("first epoch number")?,
            grants: r.list(MAX_GRANTS, "grants")?,
            danger_concentrated: r.bool("danger_concentrated")?,
            acknowledge_fragile: r.bool("acknowledge_fragile")?,
            // `Action::read` fills in the rights that an order grants.
            rights: Rights::NONE,
        };
        // Strictly ascending, so a client has one grant and a set of grants has one encoding.
        ascending(&order.grants, "grants", |g| g.client)?;
        Ok(order)
    }
}
