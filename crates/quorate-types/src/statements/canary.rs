//! Canaries: the expiring declaration of a node's administrator that nothing compels them.
//!
//! Operators appoint the administrator, so anyone who seizes a node cannot name another one. The
//! administrator signs over time stamps of several nodes, so no declaration can be signed ahead of
//! its time. Every node keeps the canaries of all nodes, and [`Canaries`] merges their reports.

mod appointment;
mod reports;
mod state;

pub use appointment::Appointment;
pub use reports::{Canaries, CanaryReport, TimeStamp};
pub use state::CanaryState;

use crate::{
    cluster::{
        attested::Attested,
        roster::{Cluster, Roster},
    },
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    identity::signed::Signed,
    ids::{Fingerprint, Hash, Millis},
    orders::order::ORDER_CLOCK_SLACK,
};
use quorate_crypto::{
    IdentityKey, Signature,
    hash::{Label, hash32},
};
use thiserror::Error;

/// The sentence that an administrator signs. It is part of the format.
pub const DECLARATION: &str = "Nobody compels me to hand over this node's keys or shares, to use \
    them for another party, or to hide a use of them, and I know of no such demand.";

/// The longest life of a declaration, in milliseconds. A compulsion can stay unseen this long.
pub const MAX_LIFE: u64 = 92 * Millis::DAY;

/// An administrator's appointment with their newest act. Nothing is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Canary {
    appointment: Signed,
    act: Option<(Act, Signature)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Act {
    Declare { roster_version: u32, stamps: Vec<Attested<TimeStamp>>, life: u64 },
    Withdraw,
}

/// The reason for which a canary is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CanaryError {
    /// The appointment does not parse.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The canary names an unknown roster, or a node that this roster lacks.
    #[error("the canary belongs to a roster or a node that is not known here")]
    Roster,
    /// Too few operators have signed the appointment.
    #[error("{got} of {needed} operators have signed the appointment")]
    Operators {
        /// The roster's quorum.
        needed: u16,
        /// The number of valid signatures.
        got: usize,
    },
    /// The appointed key is the key of a server.
    #[error("an administrator needs a personal key, not that of a node or a coordinator")]
    ServerKey,
    /// The act is signed by another key than the appointed one.
    #[error("the canary is not signed by the node's administrator")]
    Administrator,
    /// The declaration has too few valid time stamps.
    #[error("a declaration needs time stamps of {0} nodes whose clocks agree with the signer's")]
    Stamps(usize),
    /// The declaration would last longer than [`MAX_LIFE`], or not at all.
    #[error("a declaration's lifetime must be above 0 and at most 92 days")]
    Life,
}

impl Canary {
    /// Creates the canary of an appointment that no operator has signed yet.
    #[must_use]
    pub fn new(appointment: &Appointment) -> Self {
        Self { appointment: Signed::unsigned(appointment.to_bytes()), act: None }
    }

    /// Returns the unverified appointment.
    ///
    /// # Errors
    /// [`CodecError`].
    pub fn appointment(&self) -> Result<Appointment, CodecError> {
        Appointment::from_bytes(&self.appointment.body)
    }

    /// Adds an operator's signature to the appointment.
    pub fn approve(&mut self, fingerprint: &Fingerprint, operator: &IdentityKey) {
        self.appointment.sign(operator, Label::SIG_APPOINTMENT, fingerprint);
    }

    /// Returns the appointment, to be signed by an operator with an SSH key. Not a stable interface.
    #[doc(hidden)]
    pub fn signed_appointment(&mut self) -> &mut Signed {
        &mut self.appointment
    }

    /// Signs the [`DECLARATION`] for `life` milliseconds, with the latest of the nodes' `stamps`.
    #[must_use]
    pub fn declared(
        &self,
        cluster: &Cluster,
        mut stamps: Vec<Attested<TimeStamp>>,
        life: u64,
        administrator: &IdentityKey,
    ) -> Self {
        // The declaration starts at its earliest stamp, so surplus older stamps would shorten it.
        stamps.sort_by_key(|stamp| std::cmp::Reverse(stamp.body.0));
        stamps.truncate(stamps_needed(cluster.roster()));
        // `period` requires the stamps in ascending sequence of their nodes.
        stamps.sort_by_key(|stamp| stamp.node);
        let act = Act::Declare { roster_version: cluster.roster().version, stamps, life };
        self.with_act(act, cluster.fingerprint(), administrator)
    }

    /// Signs a withdrawal. It has no time, so it can be left with a third party in advance. It is
    /// final for the appointment, so a coerced administrator cannot undo it.
    #[must_use]
    pub fn withdrawn(&self, fingerprint: &Fingerprint, administrator: &IdentityKey) -> Self {
        self.with_act(Act::Withdraw, fingerprint, administrator)
    }

    fn with_act(&self, act: Act, fingerprint: &Fingerprint, key: &IdentityKey) -> Self {
        let signature = key.sign(Label::SIG_CANARY, fingerprint.as_bytes(), &self.message(&act));
        Self { appointment: self.appointment.clone(), act: Some((act, signature)) }
    }

    fn message(&self, act: &Act) -> Vec<u8> {
        let mut w = Writer::new();
        // An act binds its appointment, so an old withdrawal does not void a new appointment.
        w.raw(&self.appointment.body);
        w.bytes(DECLARATION.as_bytes());
        act.write(&mut w);
        w.finish()
    }

    /// Returns the hash by which reports name the canary.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(hash32(Label::CANARY_HASH, &[&self.to_bytes()]))
    }

    /// Checks that a quorum of this roster's operators has signed the appointment.
    ///
    /// # Errors
    /// [`CanaryError::Operators`].
    pub fn check_approval(
        &self,
        cluster: &Fingerprint,
        roster: &Roster,
    ) -> Result<(), CanaryError> {
        let got = roster.operator_signers(&self.appointment, Label::SIG_APPOINTMENT, cluster).len();
        if got < usize::from(roster.quorum) {
            return Err(CanaryError::Operators { needed: roster.quorum, got });
        }
        Ok(())
    }

    /// Verifies the appointment and the act. An expired or withdrawn canary verifies too.
    ///
    /// # Errors
    /// [`CanaryError`].
    pub fn verify(&self, cluster: &Cluster) -> Result<VerifiedCanary, CanaryError> {
        let appointment = self.appointment()?;
        // The operators of the appointment's own roster count, even if they have left since.
        self.check_approval(cluster.fingerprint(), appointment.roster(cluster)?)?;
        let mut period = None;
        if let Some((act, signature)) = &self.act {
            let fingerprint = cluster.fingerprint().as_bytes();
            (appointment.administrator)
                .verify(Label::SIG_CANARY, fingerprint, &self.message(act), signature)
                .map_err(|_| CanaryError::Administrator)?;
            period = act.period(cluster, &appointment)?;
        }
        Ok(VerifiedCanary { canary: self.clone(), appointment, period })
    }
}

impl Act {
    /// Returns the start and the end of a declaration.
    fn period(
        &self,
        cluster: &Cluster,
        appointment: &Appointment,
    ) -> Result<Option<(Millis, Millis)>, CanaryError> {
        let Self::Declare { roster_version, stamps, life } = self else { return Ok(None) };
        let roster = cluster.roster_at(*roster_version);
        // Stamps of nodes that had left before the appointment must not count.
        let roster = roster.filter(|_| *roster_version >= appointment.roster_version);
        let (roster, _) = roster.ok_or(CanaryError::Roster)?;
        if !(1..=MAX_LIFE).contains(life) {
            return Err(CanaryError::Life);
        }
        // Without this, one node could supply all the stamps.
        ascending(stamps, "time stamps", |stamp| stamp.node)?;
        let needed = stamps_needed(roster);
        // A stamp needs no nonce: replaying an old one only makes the declaration lapse sooner.
        let are_valid =
            stamps.iter().all(|stamp| stamp.answers(&[], cluster.fingerprint(), roster));
        // The earliest stamp counts, so one honest node among them prevents postdating.
        match stamps.iter().map(|stamp| stamp.body.0).min() {
            Some(at) if are_valid && stamps.len() >= needed => Ok(Some((at, at.plus(*life)))),
            _ => Err(CanaryError::Stamps(needed)),
        }
    }
}

/// A canary whose signatures are valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedCanary {
    canary: Canary,
    appointment: Appointment,
    period: Option<(Millis, Millis)>,
}

impl VerifiedCanary {
    /// Returns the signed form.
    #[must_use]
    pub fn canary(&self) -> &Canary {
        &self.canary
    }

    /// Returns the appointment of the administrator.
    #[must_use]
    pub fn appointment(&self) -> &Appointment {
        &self.appointment
    }

    /// Returns the time before which the declaration cannot have been signed.
    #[must_use]
    pub fn signed_at(&self) -> Option<Millis> {
        self.period.map(|(start, _)| start)
    }

    /// Returns the time at which the declaration lapses.
    #[must_use]
    pub fn expires_at(&self) -> Option<Millis> {
        self.period.map(|(_, end)| end)
    }

    /// Returns the state at a time.
    #[must_use]
    pub fn state(&self, now: Millis) -> CanaryState {
        match self.period {
            // Only a declaration has a period.
            None if self.is_withdrawn() => CanaryState::Withdrawn,
            None => CanaryState::Unsigned,
            // Otherwise stamps from the future would stretch a declaration beyond `MAX_LIFE`.
            Some((start, _)) if start > now.plus(ORDER_CLOCK_SLACK) => CanaryState::Postdated,
            Some((_, end)) if end <= now => CanaryState::Lapsed,
            // A fixed warning time would cover the whole life of a weekly declaration.
            Some((start, end)) if end <= now.plus((end.0 - start.0) / 4) => CanaryState::Expiring,
            Some(_) => CanaryState::Valid,
        }
    }

    /// Returns whether this canary replaces another one of the same node.
    #[must_use]
    pub fn supersedes(&self, other: &Self) -> bool {
        self.rank() > other.rank()
    }

    fn rank(&self) -> impl Ord {
        // The roster comes first, so that current operators always outrank former ones. The bytes
        // break a tie between two appointments in the same way at every node.
        let Appointment { roster_version, number, .. } = self.appointment;
        (roster_version, number, &self.canary.appointment.body, self.is_withdrawn(), self.period)
    }

    fn is_withdrawn(&self) -> bool {
        matches!(self.canary.act, Some((Act::Withdraw, _)))
    }
}

impl Part for Canary {
    fn write(&self, w: &mut Writer) {
        self.appointment.write(w);
        // An appointment can stand alone, until its administrator first signs.
        w.bool(self.act.is_some());
        if let Some((act, signature)) = &self.act {
            act.write(w);
            signature.write(w);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let appointment = Part::read(r)?;
        let act = if r.bool("act")? { Some((Part::read(r)?, Part::read(r)?)) } else { None };
        Ok(Self { appointment, act })
    }
}

impl Format for Canary {
    const KIND: &'static str = "QCNY";
}

impl Part for Act {
    fn write(&self, w: &mut Writer) {
        // A withdrawal is just this flag. Only a declaration has fields.
        w.bool(*self == Self::Withdraw);
        if let Self::Declare { roster_version, stamps, life } = self {
            w.u32(*roster_version);
            w.list(stamps);
            w.u64(*life);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        if r.bool("withdrawal")? {
            return Ok(Self::Withdraw);
        }
        Ok(Self::Declare {
            roster_version: r.u32("roster version")?,
            stamps: r.list(MAX_STAMPS, "time stamps")?,
            life: r.u64("life")?,
        })
    }
}

/// Returns the smallest majority of a roster's nodes.
#[must_use]
pub fn majority(roster: &Roster) -> usize {
    roster.nodes.len() / 2 + 1
}

fn stamps_needed(roster: &Roster) -> usize {
    majority(roster).min(MAX_STAMPS)
}

/// The most time stamps in a declaration. Every reader verifies them for every node.
const MAX_STAMPS: usize = 7;
