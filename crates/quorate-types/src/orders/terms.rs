//! The terms of an epoch: the parameters that an order states for it, whether the order creates a
//! key, imports one or moves its shares.

use crate::{
    cluster::roster::Roster,
    committees::{coalition::Ownership, committee::Committee, layer},
    ids::{KeyName, KeyVersion},
    orders::{
        import::ImportKey,
        order::{Action, CreateKey, NUMBERS_PER_ORDER, OrderError, VerifiedOrder, broken_rule},
        reshare::Repeat,
    },
    requests::{
        scheme::Scheme,
        suite::{Purpose, Suite},
    },
};
use quorate_crypto::PublicKey;
use std::ops::RangeInclusive;

/// The terms of an epoch. [`crate::epochs::certificate::matches_order`] compares a certificate with them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Terms<'a> {
    /// The name of the key.
    pub name: &'a KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The newest version of the key after this order.
    pub newest: KeyVersion,
    /// The cryptographic scheme of the key.
    pub suite: Suite,
    /// The use that the key was created for.
    pub purpose: Purpose,
    /// The nodes that share the key, with the threshold `t`.
    pub committee: &'a Committee,
    /// The number `q` of receipts, and of active signatures, that the epoch needs.
    pub q: u16,
    /// The first epoch number that attempts may take.
    pub first_number: u64,
    /// The public key `Y` that the epoch must have, in a reshare or an import. A new key has none
    /// yet.
    pub public_key: Option<&'a [u8; 32]>,
    /// The owner whose dealing makes the key, in an import.
    pub dealer: Option<&'a PublicKey>,
    /// The number of seconds for which nodes keep the old epoch after the new one is active.
    pub grace: u32,
    /// The schedule under which the shares move again, if the order has one.
    pub repeat: Option<Repeat>,
    /// Permits one provider or jurisdiction to hold `t` shares or more. For development.
    pub danger_concentrated: bool,
    /// Confirms that the loss of one jurisdiction may make the key unusable.
    pub acknowledge_fragile: bool,
}

impl<'a> Terms<'a> {
    /// Returns the terms of an order that makes epochs of a single key version.
    ///
    /// A schedule of versions has terms for each of them: [`Self::of_version`].
    #[must_use]
    pub fn from_action(action: &'a Action) -> Option<Self> {
        Some(match action {
            // The stated public key keeps the owner from dealing any other key.
            Action::ImportKey(ImportKey { create, public_key, dealer }) => Self {
                public_key: Some(public_key),
                dealer: Some(dealer),
                ..Self::of_new_key(create)
            },
            Action::CreateKey(create) => Self::of_new_key(create),
            Action::Reshare(r) => Self {
                name: &r.name,
                version: r.version,
                newest: r.newest,
                suite: r.suite,
                purpose: r.purpose,
                committee: &r.committee,
                q: r.q,
                first_number: r.first_number,
                public_key: Some(&r.public_key),
                dealer: None,
                grace: r.grace,
                repeat: r.repeat,
                danger_concentrated: r.danger_concentrated,
                acknowledge_fragile: r.acknowledge_fragile,
            },
            Action::AddClient { .. }
            | Action::RevokeClient { .. }
            | Action::SetKeyState(_)
            | Action::ExportKey(_)
            | Action::RotateKey(_)
            | Action::ResolveFork(_)
            | Action::SetAccess(_)
            | Action::SetGroup(_) => return None,
        })
    }

    /// The earlier name of [`Self::from_action`].
    #[doc(hidden)]
    #[must_use]
    pub fn of(action: &'a Action) -> Option<Self> {
        Self::from_action(action)
    }

    /// Returns the terms for one key version, if the order makes epochs of it.
    #[must_use]
    pub fn of_version(action: &'a Action, version: KeyVersion) -> Option<Self> {
        match action {
            Action::RotateKey(rotate) => {
                // A schedule states its terms once, for all versions that it creates.
                let terms = Self::of_new_key(&rotate.create);
                rotate.due(version).map(|_| Self { version, newest: version, ..terms })
            }
            other => Self::from_action(other).filter(|terms| terms.version == version),
        }
    }

    /// Returns the terms as the order states them. A schedule of versions states those of the
    /// first.
    #[must_use]
    pub fn stated(action: &'a Action) -> Option<Self> {
        match action {
            Action::RotateKey(rotate) => Self::of_version(action, rotate.create.version),
            other => Self::from_action(other),
        }
    }

    fn of_new_key(c: &'a CreateKey) -> Self {
        // A new version has no public key yet, and no earlier epoch to keep serving.
        Self {
            name: &c.name,
            version: c.version,
            newest: c.version,
            suite: c.suite,
            purpose: c.purpose,
            committee: &c.committee,
            q: c.q,
            first_number: c.first_number,
            public_key: None,
            dealer: None,
            grace: 0,
            repeat: None,
            danger_concentrated: c.danger_concentrated,
            acknowledge_fragile: c.acknowledge_fragile,
        }
    }

    /// Returns the scheme of the key: its layer's if it has one, or else its suite.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        layer::scheme(self.suite, self.committee.layer())
    }

    /// Returns the epoch numbers that attempts may use. A schedule has one for each of its
    /// attempts.
    #[must_use]
    pub fn numbers(&self) -> RangeInclusive<u64> {
        // A node takes part once for each number, so the range enforces a schedule's limit.
        let count = self.repeat.map_or(NUMBERS_PER_ORDER, |r| u64::from(r.times));
        self.first_number..=self.first_number.saturating_add(count.saturating_sub(1))
    }

    /// Returns whether the order creates or imports a key, so that no node holds a share of it yet.
    #[must_use]
    pub fn is_birth(&self) -> bool {
        // Imports and reshares both state a public key. They differ only in the dealer.
        self.is_genesis() || self.dealer.is_some()
    }

    /// Returns whether the order creates a key without a dealer.
    #[must_use]
    pub fn is_genesis(&self) -> bool {
        self.public_key.is_none()
    }

    /// Returns how many members may lie without the loss of a share and without two certificates
    /// for one epoch number.
    #[must_use]
    pub fn tolerated_liars(&self) -> usize {
        let n = self.committee.size();
        let t = self.committee.threshold().as_usize();
        let q = usize::from(self.q);
        // If q − t receipts are false, t shares still exist. Two certificates of one number need q
        // signatures each, so at least 2q − n members would sign both.
        (q - t).min((2 * q).saturating_sub(n + 1))
    }

    /// Checks the committee, `q`, the suite and the epoch numbers against the order's roster.
    ///
    /// # Errors
    /// [`OrderError::Rule`].
    pub fn check(&self, roster: &Roster) -> Result<(), OrderError> {
        // An order made for one machine must not apply to another that later has its index.
        for m in self.committee.members() {
            if roster.node(m.index).map(|n| n.identity) != Some(m.identity) {
                return broken_rule(format!(
                    "node {} is not in the roster with this identity",
                    m.index
                ));
            }
        }
        // One key for two schemes is unsafe: deriving with a TDH2 key would decrypt.
        if !self.suite.allows(self.purpose) {
            return broken_rule(format!("a {} key cannot {}", self.suite, self.purpose));
        }
        if self.scheme().is_hybrid() {
            if !self.purpose.can_be_hybrid() {
                return broken_rule("only a key that wraps or decrypts can be hybrid");
            }
            if self.dealer.is_some() {
                return broken_rule(
                    "a hybrid key cannot be imported; import the key, then rotate it",
                );
            }
        } else if self.committee.layer().is_some() {
            let scheme = self.scheme();
            if self.suite != scheme.suite() {
                return broken_rule(format!("a {} key carries no {scheme} key", self.suite));
            }
            if self.is_genesis() {
                return broken_rule(format!(
                    "nodes cannot generate an {scheme} key; import one with `quorate key import`"
                ));
            }
        }
        let least = self.committee.least_q();
        let n = self.committee.size();
        // Below the range two bundles of one number could both be certified, and above it none.
        if self.q < least || usize::from(self.q) > n {
            return broken_rule(format!(
                "q must be {least} to {n} for this committee, got {}",
                self.q
            ));
        }
        // The whole range must fit, since attempts count up from here.
        if self.first_number == 0 || self.first_number.checked_add(NUMBERS_PER_ORDER).is_none() {
            return broken_rule("epoch numbers begin at 1");
        }
        // By exact names, so that orders signed before the stricter comparison stay valid.
        self.check_owners(&Ownership::by_letter(roster, self.committee))
    }

    /// Refuses a committee in which one holder could use the key alone, or whose loss would make
    /// the key unusable, unless the order accepts that.
    pub(crate) fn check_owners(&self, owners: &Ownership) -> Result<(), OrderError> {
        if let Some(h) = owners.concentrated().next()
            && !self.danger_concentrated
        {
            let held = h.nodes.len();
            let t = self.committee.threshold();
            return broken_rule(format!(
                "{} would hold {held} shares where {t} use the key; choose other nodes (or, for \
                 development only, set danger_concentrated)",
                h.holder
            ));
        }
        if let Some(h) = owners.fragile().next()
            && !self.acknowledge_fragile
        {
            return broken_rule(format!(
                "without {} the key would be out of reach; add nodes elsewhere or acknowledge it",
                h.holder
            ));
        }
        Ok(())
    }
}

impl VerifiedOrder {
    /// Returns the terms of the epochs that the order makes, if they are all of one key version.
    #[must_use]
    pub fn terms(&self) -> Option<Terms<'_>> {
        Terms::from_action(&self.order().action)
    }

    /// Returns the terms for one key version, if the order makes epochs of it.
    #[must_use]
    pub fn terms_of(&self, version: KeyVersion) -> Option<Terms<'_>> {
        Terms::of_version(&self.order().action, version)
    }
}
