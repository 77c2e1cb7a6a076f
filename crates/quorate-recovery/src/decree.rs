//! Decrees: orders about the cluster as a whole, beside those of [`quorate_types::Order`].
//!
//! Released programs reject a list of orders that has one of an unknown kind. So decrees have a
//! format, a signature label and calls of their own, and their kinds are open.

use crate::{
    authored::{identifier, unknown},
    backup::BackupOrder,
};
use quorate_crypto::{IdentityKey, PublicKey, hash::Label};
use quorate_types::{
    Cluster, CodecError, Fingerprint, Format, Hash, Millis, Part, Reader, Roster, Signed, Writer,
    order::{MAX_ORDER_LIFE, ORDER_CLOCK_SLACK},
};
use thiserror::Error;

/// The reason for which a decree is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum DecreeError {
    /// The bytes are no decree.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// It belongs to another cluster.
    #[error("the order is for another cluster, {0}")]
    Cluster(Fingerprint),
    /// Its roster is not in the known chain.
    #[error("the order was signed under roster version {0}, which is not known here")]
    Roster(u32),
    /// Too few operators have signed it.
    #[error("{got} of the {needed} operators that an order needs have signed it")]
    Signatures {
        /// The roster's quorum.
        needed: u16,
        /// The number of valid signatures.
        got: usize,
    },
    /// Its time is over.
    #[error("the order has expired, or this computer's clock is ahead")]
    Expired,
    /// Its time has not come.
    #[error("the order was issued in the future: check the clocks")]
    Early,
    /// It asks for something that no quorum may order.
    #[error("the order breaks a rule: {0}")]
    Rule(String),
}

/// What a decree orders.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decreed {
    /// Begins, changes or ends backups.
    Backup(BackupOrder),
    /// Lets old disks and custodians deal to the nodes of the decree's roster.
    Recovery(RecoveryOrder),
}

/// The variants of [`Decreed`], for a test that must know them all. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum DecreeKind {
    Backup,
    Recovery,
}

impl From<&Decreed> for DecreeKind {
    fn from(decreed: &Decreed) -> Self {
        match decreed {
            Decreed::Backup(_) => Self::Backup,
            Decreed::Recovery(_) => Self::Recovery,
        }
    }
}

/// What dealers need to know of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOrder {
    /// The hash of the new nodes' berths.
    pub berths: Hash,
    /// The hash of the orders that name the key versions and their new committees.
    pub moves: Hash,
    /// The number of known key versions that do not come back.
    pub lost: u32,
    /// The number of keys that come back although they were deleted.
    pub revived: u32,
    /// The time of the newest order that survived.
    pub state_at: Millis,
}

/// An order that is no [`quorate_types::Order`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decree {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The version of the roster whose operators sign.
    pub roster_version: u32,
    /// The hash of that roster.
    pub roster_hash: Hash,
    /// The issue time, by the operators' clock.
    pub issued_at: Millis,
    /// The time after which nobody obeys it for the first time.
    pub expires_at: Millis,
    /// What it orders.
    pub decreed: Decreed,
}

impl Decree {
    /// Drafts a decree under the newest roster, for `life` milliseconds.
    #[must_use]
    pub fn new(cluster: &Cluster, now: Millis, life: u64, decreed: Decreed) -> Self {
        Self {
            fingerprint: *cluster.fingerprint(),
            roster_version: cluster.roster().version,
            roster_hash: cluster.roster_hash(),
            issued_at: now,
            expires_at: now.plus(life),
            decreed,
        }
    }

    /// Checks the rules that hold whoever signs.
    ///
    /// # Errors
    /// [`DecreeError::Rule`].
    pub fn check(&self) -> Result<(), DecreeError> {
        if self.expires_at <= self.issued_at
            || self.expires_at > self.issued_at.plus(MAX_ORDER_LIFE)
        {
            let rule = "an order expires after it is issued, and at most 30 days later";
            return Err(DecreeError::Rule(rule.into()));
        }
        match &self.decreed {
            Decreed::Backup(order) => order.check().map_err(DecreeError::Rule),
            Decreed::Recovery(_) => Ok(()),
        }
    }

    /// Refuses a decree that has expired or was issued in the future.
    ///
    /// # Errors
    /// [`DecreeError::Expired`], [`DecreeError::Early`].
    pub fn check_fresh(&self, now: Millis) -> Result<(), DecreeError> {
        if now > self.expires_at {
            return Err(DecreeError::Expired);
        }
        if self.issued_at > now.plus(ORDER_CLOCK_SLACK) { Err(DecreeError::Early) } else { Ok(()) }
    }
}

impl Part for Decree {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        w.u32(self.roster_version);
        self.roster_hash.write(w);
        self.issued_at.write(w);
        self.expires_at.write(w);
        match &self.decreed {
            Decreed::Backup(order) => {
                w.u8(1);
                order.write(w);
            }
            Decreed::Recovery(order) => {
                w.u8(2);
                order.berths.write(w);
                order.moves.write(w);
                w.u32(order.lost);
                w.u32(order.revived);
                order.state_at.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            roster_version: r.u32("roster version")?,
            roster_hash: Part::read(r)?,
            issued_at: Part::read(r)?,
            expires_at: Part::read(r)?,
            decreed: match r.u8("kind of decree")? {
                1 => Decreed::Backup(Part::read(r)?),
                2 => Decreed::Recovery(RecoveryOrder {
                    berths: Part::read(r)?,
                    moves: Part::read(r)?,
                    lost: r.u32("lost versions")?,
                    revived: r.u32("revived keys")?,
                    state_at: Part::read(r)?,
                }),
                other => return Err(unknown("kind of decree", other)),
            },
        })
    }
}

impl Format for Decree {
    const KIND: &'static str = "QDCR";
}

/// A decree's bytes with operators' signatures. Nothing is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedDecree(pub Signed);

impl SignedDecree {
    /// Wraps a decree that nobody has signed.
    #[must_use]
    pub fn unsigned(decree: &Decree) -> Self {
        Self(Signed::unsigned(decree.to_bytes()))
    }

    /// Adds an operator's signature.
    pub fn sign(&mut self, key: &IdentityKey, fingerprint: &Fingerprint) {
        self.0.sign(key, Label::SIG_DECREE, fingerprint);
    }

    /// Returns the operators of a roster whose signatures are valid.
    #[must_use]
    pub fn signers(&self, fingerprint: &Fingerprint, roster: &Roster) -> Vec<PublicKey> {
        roster.operator_signers(&self.0, Label::SIG_DECREE, fingerprint)
    }
}

impl Part for SignedDecree {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Signed::read(r).map(Self)
    }
}

impl Format for SignedDecree {
    const KIND: &'static str = "QSDC";
}

/// A decree that `m` operators of its roster have signed, and that obeys the rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedDecree {
    decree: Decree,
    hash: Hash,
    signed: SignedDecree,
}

impl VerifiedDecree {
    /// Verifies signatures and rules, but not the time.
    ///
    /// # Errors
    /// [`DecreeError`].
    pub fn verify(cluster: &Cluster, signed: &SignedDecree) -> Result<Self, DecreeError> {
        let decree = Decree::from_bytes(&signed.0.body)?;
        if decree.fingerprint != *cluster.fingerprint() {
            return Err(DecreeError::Cluster(decree.fingerprint));
        }
        let roster = match cluster.roster_at(decree.roster_version) {
            Some((roster, hash)) if hash == decree.roster_hash => roster,
            _ => return Err(DecreeError::Roster(decree.roster_version)),
        };
        let got = signed.signers(cluster.fingerprint(), roster).len();
        if got < usize::from(roster.quorum) {
            return Err(DecreeError::Signatures { needed: roster.quorum, got });
        }
        decree.check()?;
        Ok(Self { hash: identifier(&decree), decree, signed: signed.clone() })
    }

    /// Returns whether a quorum of this roster's operators has signed, whichever roster it names.
    #[must_use]
    pub fn is_signed_under(&self, roster: &Roster) -> bool {
        self.signed.signers(&self.decree.fingerprint, roster).len() >= usize::from(roster.quorum)
    }

    /// Returns the decree.
    #[must_use]
    pub fn decree(&self) -> &Decree {
        &self.decree
    }

    /// Returns its hash, which does not cover the signatures.
    #[must_use]
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// Returns the signed bytes as they were received.
    #[must_use]
    pub fn signed(&self) -> &SignedDecree {
        &self.signed
    }

    /// Returns the backup order, if it is one.
    #[must_use]
    pub fn backup(&self) -> Option<&BackupOrder> {
        match &self.decree.decreed {
            Decreed::Backup(order) => Some(order),
            Decreed::Recovery(_) => None,
        }
    }

    /// Returns the recovery order, if it is one.
    #[must_use]
    pub fn recovery(&self) -> Option<&RecoveryOrder> {
        match &self.decree.decreed {
            Decreed::Recovery(order) => Some(order),
            Decreed::Backup(_) => None,
        }
    }
}
