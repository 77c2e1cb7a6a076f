//! A posting, and the signatures that it gathers.

use crate::{cooling::Announcement, notice::Notice};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};
use quorate_types::{
    Action, Cluster, CodecError, Fingerprint, Format, Hash, Millis, Order, Part, Reader, Roster,
    Signed, Writer,
    armor::Title,
    order::ORDER_CLOCK_SLACK,
    signed::{MAX_BODY, MAX_SIGNATURES},
};
use std::collections::BTreeSet;
use thiserror::Error;

/// The title of a posting's file.
pub const TITLE: Title = Title("QUORATE POSTING");

/// The reason for which a posting is refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PostingError {
    /// The bytes are no posting.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// It belongs to another cluster.
    #[error("the order is for another cluster, {0}")]
    Cluster(Fingerprint),
    /// Its time is over.
    #[error("the order expired at {0}: make a new one, or check the clocks")]
    Expired(Millis),
    /// Its time has not come.
    #[error("the order was issued in the future, at {0}: check the clocks")]
    Early(Millis),
    /// It asks for something that nobody may order.
    #[error("the order breaks a rule: {0}")]
    Rule(String),
}

/// A notice with its cluster and its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Posting {
    /// The cluster.
    pub fingerprint: Fingerprint,
    /// The newest roster that its author knew. It names signers who have left, and gives them no
    /// authority.
    pub roster_version: u32,
    /// The issue time, by its author's clock.
    pub issued_at: Millis,
    /// The time at which it leaves the board, unless it [lasts](crate::Kind::lasts).
    pub expires_at: Millis,
    /// What it says.
    pub notice: Notice,
}

impl Posting {
    /// Drafts a posting for `life` milliseconds.
    #[must_use]
    pub fn new(cluster: &Cluster, now: Millis, life: u64, notice: Notice) -> Self {
        Self {
            fingerprint: *cluster.fingerprint(),
            roster_version: cluster.roster().version,
            issued_at: now,
            expires_at: now.plus(life),
            notice,
        }
    }

    /// Returns its hash, which does not cover the signatures.
    #[must_use]
    pub fn hash(&self) -> Hash {
        hash_of(&self.to_bytes())
    }

    /// Checks the rules that hold whoever signs.
    ///
    /// # Errors
    /// [`PostingError::Rule`].
    pub fn check(&self) -> Result<(), PostingError> {
        let longest = self.notice.max_life();
        if self.expires_at <= self.issued_at || self.expires_at > self.issued_at.plus(longest) {
            let hours = longest.div_ceil(3_600_000);
            let rule = format!("it must end after it is issued, and at most {hours} hours later");
            return Err(PostingError::Rule(rule));
        }
        let length = self.to_bytes().len();
        if length > MAX_BODY {
            return Err(PostingError::Rule(format!("it has {length} bytes, and {MAX_BODY} fit")));
        }
        self.notice.check(self).map_err(PostingError::Rule)
    }

    /// Refuses a posting that has expired or was issued in the future.
    ///
    /// # Errors
    /// [`PostingError::Expired`], [`PostingError::Early`].
    pub fn check_fresh(&self, now: Millis) -> Result<(), PostingError> {
        if now > self.expires_at {
            return Err(PostingError::Expired(self.expires_at));
        }
        if self.issued_at > now.plus(ORDER_CLOCK_SLACK) {
            return Err(PostingError::Early(self.issued_at));
        }
        Ok(())
    }
}

impl Part for Posting {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        w.u32(self.roster_version);
        self.issued_at.write(w);
        self.expires_at.write(w);
        self.notice.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            roster_version: r.u32("roster version")?,
            issued_at: Part::read(r)?,
            expires_at: Part::read(r)?,
            notice: Part::read(r)?,
        })
    }
}

impl Format for Posting {
    const KIND: &'static str = "QPST";
}

/// A posting's bytes with signatures under [`Label::SIG_POSTING`]. Nothing is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPosting(pub Signed);

impl SignedPosting {
    /// Wraps a posting that nobody has signed.
    #[must_use]
    pub fn unsigned(posting: &Posting) -> Self {
        Self(Signed::unsigned(posting.to_bytes()))
    }

    /// Returns the hash of the posting.
    #[must_use]
    pub fn hash(&self) -> Hash {
        hash_of(&self.0.body)
    }

    /// Returns the hash of this copy, which covers the signatures.
    #[must_use]
    pub fn copy_hash(&self) -> Hash {
        hash_of(&self.to_bytes())
    }
}

impl Part for SignedPosting {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Signed::read(r).map(Self)
    }
}

impl Format for SignedPosting {
    const KIND: &'static str = "QSPO";
}

/// A posting that obeys the rules, with only those signatures that count. There may be none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedPosting {
    posting: Posting,
    hash: Hash,
    copy_hash: Hash,
    /// Derived once, since a section can have thousands of announcements.
    pub(crate) subject: Hash,
    order: Option<Box<Order>>,
    signed: SignedPosting,
    signers: BTreeSet<PublicKey>,
    operators: Vec<PublicKey>,
    has_quorum: bool,
    had_quorum: bool,
}

impl VerifiedPosting {
    /// Verifies signatures and rules, but not the time.
    ///
    /// # Errors
    /// [`PostingError`].
    pub fn verify(cluster: &Cluster, signed: &SignedPosting) -> Result<Self, PostingError> {
        let posting = Posting::from_bytes(&signed.0.body)?;
        let fingerprint = cluster.fingerprint();
        if posting.fingerprint != *fingerprint {
            return Err(PostingError::Cluster(posting.fingerprint));
        }
        posting.check()?;
        let (signed, label) = (&signed.0, Label::SIG_POSTING);
        let mut kept = Signed::unsigned(signed.body.clone());
        let mut count = |roster: &Roster| {
            let signers = roster.operator_signers(signed, label, fingerprint);
            let operators = signers.iter().filter_map(|key| roster.operator(key));
            operators.flat_map(|operator| operator.entries_in(signed)).for_each(|e| kept.add(e));
            (signers.len() >= usize::from(roster.quorum), signers)
        };
        let (has_quorum, operators) = count(cluster.roster());
        let named = cluster.roster_at(posting.roster_version).map(|(roster, _)| roster);
        let earlier = named.filter(|roster| roster.version != cluster.roster().version);
        let (had_quorum, former) = earlier.map(count).unwrap_or_default();
        // An operator signs as an operator, or a key file could stand in for its hardware.
        let parties = posting.notice.parties();
        let is_party =
            |key: &PublicKey| parties.contains(key) && !cluster.roster().is_operator(key);
        let parties: Vec<_> = signed.valid(label, fingerprint, is_party).collect();
        for signature in signed.signers().iter().filter(|signer| parties.contains(&signer.key)) {
            kept.add(*signature);
        }
        let signed = SignedPosting(kept);
        let hash = signed.hash();
        let (subject, order) = match &posting.notice {
            Notice::Announcement(announced @ Announcement::Order(order)) => {
                (announced.subject(fingerprint), Order::from_bytes(&order.0.body).ok())
            }
            Notice::Announcement(announced) => (announced.subject(fingerprint), None),
            _ => (hash, None),
        };
        Ok(Self {
            posting,
            hash,
            subject,
            order: order.map(Box::new),
            copy_hash: signed.copy_hash(),
            signed,
            signers: operators.iter().copied().chain(former).chain(parties).collect(),
            operators,
            has_quorum,
            had_quorum,
        })
    }

    /// Returns this posting with the signatures of another copy, or `None` if that adds no signer.
    #[must_use]
    pub fn merged(&self, cluster: &Cluster, other: &Self) -> Option<Self> {
        let adds = |copy: &Self| {
            !copy.signers.is_subset(&self.signers)
                || copy.operators.iter().any(|key| !self.operators.contains(key))
        };
        if other.hash != self.hash || !adds(other) {
            return None;
        }
        let mut merged = other.signed.clone();
        self.signed.0.signers().iter().for_each(|signature| merged.0.add(*signature));
        let merged = Self::verify(cluster, &merged).ok()?;
        // The operators of two rosters can be more than the format holds.
        let fits = merged.signed.0.signers().len() <= MAX_SIGNATURES;
        (fits && adds(&merged)).then_some(merged)
    }

    /// Returns the posting.
    #[must_use]
    pub fn posting(&self) -> &Posting {
        &self.posting
    }

    /// Returns what the posting says.
    #[must_use]
    pub fn notice(&self) -> &Notice {
        &self.posting.notice
    }

    /// Returns its hash, which does not cover the signatures.
    #[must_use]
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// Returns the order that it announces. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn order(&self) -> Option<&Order> {
        self.order.as_deref()
    }

    /// Returns whether it announces a move, or the schedule of versions that follows one. A drain has
    /// such an order for each version. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_move(&self) -> bool {
        self.order().is_some_and(|o| matches!(o.action, Action::Reshare(_) | Action::RotateKey(_)))
    }

    /// Returns [`SignedPosting::copy_hash`].
    #[must_use]
    pub fn copy_hash(&self) -> Hash {
        self.copy_hash
    }

    /// Returns the bytes with the signatures that count.
    #[must_use]
    pub fn signed(&self) -> &SignedPosting {
        &self.signed
    }

    /// Returns all signers: operators of the newest roster and of the named one, and parties.
    #[must_use]
    pub fn signers(&self) -> &BTreeSet<PublicKey> {
        &self.signers
    }

    /// Returns the names of the operators among the signers, in alphabetical order.
    #[must_use]
    pub fn names(&self, cluster: &Cluster) -> Vec<String> {
        let named = cluster.roster_at(self.posting.roster_version).map(|(roster, _)| roster);
        let operator = |key| cluster.roster().operator(key).or_else(|| named?.operator(key));
        let operators = self.signers.iter().filter_map(operator);
        let mut names: Vec<_> = operators.map(|entry| entry.plain_name().to_string()).collect();
        names.sort_unstable();
        names
    }

    /// Returns the signers who are operators of the newest roster.
    #[must_use]
    pub fn operators(&self) -> &[PublicKey] {
        &self.operators
    }

    /// Returns the signers who can keep an unconfirmed posting on the board: today's operators, and
    /// its parties.
    #[must_use]
    pub fn sponsors(&self) -> Vec<PublicKey> {
        let mut parties = self.posting.notice.parties();
        parties.retain(|key| self.signers.contains(key) && !self.operators.contains(key));
        self.operators.iter().copied().chain(parties).collect()
    }

    /// Returns whether a quorum of the newest roster has signed.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.has_quorum
    }

    /// Returns whether a quorum of the newest or of the named roster has signed. Former operators can
    /// sign at any time, so this alone gives no authority.
    #[must_use]
    pub fn had_quorum(&self) -> bool {
        self.has_quorum || self.had_quorum
    }
}

/// Hashes a format of the board, which begins with its kind.
#[must_use]
pub fn hash_of(bytes: &[u8]) -> Hash {
    Hash(hash32(Label::BOARD_HASH, &[bytes]))
}
