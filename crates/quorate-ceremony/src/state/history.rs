//! The rules for which epochs of a key version a node holds, serves and erases
//! (`docs/protocol/epochs.md`).
//!
//! The steps verify their input and leave the decisions to these methods. The model in
//! `tests/model` checks the same methods exhaustively, so they are public and generic over the
//! proofs that a node stores.

use crate::message::{ActivateRequest, Certified};
use quorate_types::{
    CodecError, EpochName, EpochPublic, Format, Millis, Part, Reader, Writer, codec::ascending,
};

/// The most attempts of one key version that keep secrets at a node: four orders' worth.
pub const MAX_LIVE: usize = 4096;

/// The public values of an epoch that the rules depend on.
pub trait Named: PartialEq {
    /// The epoch's number and bundle hash.
    fn epoch(&self) -> EpochName;
    /// The epoch whose shares were reshared; `None` in a genesis.
    fn parent(&self) -> Option<EpochName>;
}

impl Named for EpochPublic {
    fn epoch(&self) -> EpochName {
        self.epoch
    }
    fn parent(&self) -> Option<EpochName> {
        self.parent
    }
}

/// A verified proof about an epoch, which a node keeps.
pub trait Proof {
    /// The type of the epoch's public values.
    type Of: Named;
    /// The public values of the proven epoch.
    fn of(&self) -> &Self::Of;
}

impl Proof for Certified {
    type Of = EpochPublic;
    fn of(&self) -> &EpochPublic {
        &self.certificate.public
    }
}

impl Proof for ActivateRequest {
    type Of = EpochPublic;
    fn of(&self) -> &EpochPublic {
        &self.certificate.public
    }
}

/// A node's epochs of one key version: the current one, open attempts, and its promises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EpochHistory<A = Certified, N = ActivateRequest> {
    /// The only genesis epoch that the node has signed active. Never changes once set.
    pub active: Option<A>,
    /// The newest certificate of an epoch of which the node holds no share.
    pub noted: Option<N>,
    /// The epoch of the highest birth or retire certificate known here. Nothing below it,
    /// and no child of anything below it, is prepared, received or activated any more.
    pub in_force: Option<EpochName>,
    /// The time when that epoch came into force, by this node's clock. Schedules count from it.
    pub in_force_since: Millis,
    /// Attempts whose secrets are kept, by ascending number.
    pub live: Vec<Live>,
}

impl<A, N> Default for EpochHistory<A, N> {
    fn default() -> Self {
        Self {
            active: None,
            noted: None,
            in_force: None,
            in_force_since: Millis::default(),
            live: Vec::new(),
        }
    }
}

/// An attempt whose secrets are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Live {
    /// The attempt's epoch number.
    pub number: u64,
    /// The epoch whose shares are reshared; `None` in a genesis.
    pub parent: Option<EpochName>,
    /// Whether the node has dealt or received. If so, others may certify the attempt without this
    /// node's knowledge.
    pub dealt: bool,
    /// The epoch for which the node holds a share and has signed a receipt.
    pub epoch: Option<EpochName>,
    /// Whether the node has signed it active.
    pub active: bool,
}

impl Live {
    /// Creates an attempt that has passed only the prepare step.
    #[must_use]
    pub fn prepared(number: u64, parent: Option<EpochName>) -> Self {
        Self { number, parent, dealt: false, epoch: None, active: false }
    }
}

impl Part for Live {
    fn write(&self, w: &mut Writer) {
        w.u64(self.number);
        w.option(self.parent.as_ref());
        w.bool(self.dealt);
        w.option(self.epoch.as_ref());
        w.bool(self.active);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            number: r.u64("live attempt")?,
            parent: r.option("parent epoch")?,
            dealt: r.bool("dealt")?,
            epoch: r.option("held epoch")?,
            active: r.bool("active")?,
        })
    }
}

/// The end of an attempt that a newer epoch or order has superseded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// Erase its secrets, and remember that its number is used.
    Erase(u64),
    /// Erase the whole attempt, since numbers below the current epoch are refused anyway.
    Forget(u64),
}

/// Whether a node may take its share out of a verified bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiving {
    /// Yes: the epoch is current here, or certified.
    Always,
    /// Only if its order is the newest that the node knows.
    UnderNewestOrder,
    /// No: the epoch is not a child of the current one.
    Never,
}

/// A node's decision about an epoch with a verified certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activation {
    /// The epoch is already active here: give the same signature.
    Again,
    /// The epoch is neither current nor a child of the current one.
    Past,
    /// The node has signed another genesis epoch active.
    Other,
    /// The node holds the share: call [`EpochHistory::activate`], and sign.
    Active,
    /// The node holds no share: call [`EpochHistory::note`], and sign nothing.
    Noted,
}

impl<A: Proof, N: Proof<Of = A::Of>> EpochHistory<A, N> {
    /// The attempt with this number, if its secrets are kept.
    #[must_use]
    pub fn live(&self, number: u64) -> Option<&Live> {
        let at = self.live.binary_search_by_key(&number, |l| l.number).ok()?;
        Some(&self.live[at])
    }

    /// Returns whether the secrets of an attempt are kept.
    #[must_use]
    pub fn is_live(&self, number: u64) -> bool {
        self.live(number).is_some()
    }

    /// The epochs whose shares answer requests, ascending: the current one, and every higher
    /// reshare that the node has signed active. Until an epoch is current, the node serves the
    /// genesis epoch that it has signed active.
    pub fn serves(&self) -> impl Iterator<Item = EpochName> + '_ {
        self.live.iter().filter(|l| l.active).filter_map(|l| {
            let epoch = l.epoch?;
            let serves = match self.in_force {
                None => true,
                Some(in_force) => {
                    // Any higher active epoch may be current elsewhere already. A higher genesis
                    // epoch cannot be: it has another public key.
                    epoch == in_force || (l.number > in_force.number && l.parent.is_some())
                }
            };
            serves.then_some(epoch)
        })
    }

    /// The highest epoch that is signed active but not current. A survey reports it.
    #[must_use]
    pub fn highest_active(&self) -> Option<u64> {
        let above = |l: &&Live| {
            l.active && self.in_force.is_none_or(|e| l.number > e.number && l.parent.is_some())
        };
        self.live.iter().rfind(above).map(|l| l.number)
    }

    /// Returns whether an attempt with this parent may still make an epoch here.
    #[must_use]
    pub fn descends(&self, number: u64, parent: Option<EpochName>) -> bool {
        // In a genesis both sides are `None`, so the first epoch with a record ends all others.
        parent == self.in_force && self.in_force.is_none_or(|e| number > e.number)
    }

    /// Returns whether the node holds a share of this epoch and has activated it.
    #[must_use]
    pub fn holds_active(&self, epoch: EpochName) -> bool {
        self.live(epoch.number).is_some_and(|l| l.active && l.epoch == Some(epoch))
    }

    /// Begins an attempt and returns the attempts that this ends. Returns `None` if the node
    /// already keeps the secrets of [`MAX_LIVE`] attempts.
    ///
    /// A `newer` order ends all earlier attempts in which the node has not dealt or received.
    #[must_use]
    pub fn prepare(
        &mut self,
        number: u64,
        parent: Option<EpochName>,
        newer: bool,
    ) -> Option<Vec<End>> {
        let mut ends = Vec::new();
        if newer {
            self.live.retain(|l| {
                // Others may still certify an attempt to which this node has contributed.
                let keep = l.dealt;
                if !keep {
                    ends.push(End::Erase(l.number));
                }
                keep
            });
        }
        // Count after the removal, so that a newer order can make room. The bound is the decoder's:
        // a longer list could be stored, but not read again.
        if self.live.len() >= MAX_LIVE {
            return None;
        }
        let fresh = Live::prepared(number, parent);
        match self.live.binary_search_by_key(&number, |l| l.number) {
            Ok(at) => self.live[at] = fresh,
            Err(at) => self.live.insert(at, fresh),
        }
        Some(ends)
    }

    /// Records that the node deals in an attempt. Returns false if its secrets are erased.
    #[must_use]
    pub fn deal(&mut self, number: u64) -> bool {
        self.mark(number, |l| l.dealt = true)
    }

    /// Decides whether the node may take its share of an epoch, given the epoch `in_force`. A node
    /// that missed the step may still get its share of an epoch that was certified, or came into
    /// force, without it.
    #[must_use]
    pub fn receiving(&self, public: &A::Of, in_force: Option<&A::Of>) -> Receiving {
        // This case comes first: the current epoch is not its own child, and would be refused.
        if in_force == Some(public) {
            return Receiving::Always;
        }
        if !self.descends(public.epoch().number, public.parent()) {
            return Receiving::Never;
        }
        match &self.noted {
            // A certified epoch can still come into force, even if its order is superseded.
            Some(noted) if noted.of() == public => Receiving::Always,
            _ => Receiving::UnderNewestOrder,
        }
    }

    /// Records that the node holds its share. Returns false if the attempt's secrets are erased.
    #[must_use]
    pub fn receive(&mut self, epoch: EpochName) -> bool {
        // `dealt` is set even for a pure receiver, so that no newer order erases a promised share.
        self.mark(epoch.number, |l| (l.dealt, l.epoch) = (true, Some(epoch)))
    }

    /// Decides about a certified epoch, given the epoch `in_force` and the `receipt` that the node
    /// has signed for the same number.
    #[must_use]
    pub fn activation(
        &self,
        public: &A::Of,
        in_force: Option<&A::Of>,
        receipt: Option<&A::Of>,
    ) -> Activation {
        let epoch = public.epoch();
        let parent = public.parent();
        // Compare the whole name: a share from another bundle with this number would not fit.
        let live = self.live(epoch.number).filter(|l| l.epoch == Some(epoch));
        let active = self.active.as_ref();
        // A node serves the current genesis epoch even if it signed another one active. So
        // `Live::active` does not show which genesis epoch it signed.
        let signed = match parent {
            None => active.is_some_and(|a| a.of() == public),
            Some(_) => live.is_some_and(|l| l.active),
        };
        if signed {
            return Activation::Again;
        }
        // Once an epoch is current, only that epoch and its children can be activated.
        if !self.descends(epoch.number, parent) && in_force.is_some_and(|e| e != public) {
            return Activation::Past;
        }
        // Each genesis attempt makes another public key, and a version must have only one.
        if parent.is_none() && active.is_some() {
            return Activation::Other;
        }
        let held = receipt == Some(public);
        // A receipt can outlive its share. The node signs only while it still has the secrets.
        if held && live.is_some() { Activation::Active } else { Activation::Noted }
    }

    /// Records that the node signs an epoch active whose share it holds.
    pub fn activate(&mut self, number: u64) {
        self.mark(number, |l| l.active = true);
    }

    /// Stores the certificate of an epoch whose share the node lacks, unless it has a newer one.
    pub fn note(&mut self, noted: N) {
        if self.noted.as_ref().is_none_or(|n| n.of().epoch() < noted.of().epoch()) {
            self.noted = Some(noted);
        }
    }

    /// Completes the adoption of an epoch's record, and returns whether the node serves the epoch.
    /// A node that `holds` a share of the current epoch serves it even if it missed the activate
    /// step.
    pub fn retire(&mut self, epoch: EpochName, holds: bool) -> bool {
        // The record makes a certificate of this or a lower epoch obsolete.
        if self.noted.as_ref().is_some_and(|n| n.of().epoch() <= epoch) {
            self.noted = None;
        }
        self.in_force == Some(epoch) && holds && self.mark(epoch.number, |l| l.active = true)
    }

    /// Changes a live attempt. Returns false if its secrets are erased.
    fn mark(&mut self, number: u64, change: impl FnOnce(&mut Live)) -> bool {
        match self.live.binary_search_by_key(&number, |l| l.number) {
            Ok(at) => {
                change(&mut self.live[at]);
                true
            }
            Err(_) => false,
        }
    }

    /// Makes an epoch with a verified record current, and returns the attempts that this ends.
    /// Returns `None` if the epoch is not above the current one.
    ///
    /// `member` is true if the node is in the epoch's committee.
    pub fn put_in_force(&mut self, epoch: EpochName, member: bool) -> Option<Vec<End>> {
        // Records arrive late and repeatedly, and an old one must not bring its epoch back.
        if self.in_force.is_some_and(|e| e.number >= epoch.number) {
            return None;
        }
        let birth = self.in_force.is_none();
        let promised = self.active.as_ref().map(|a| a.of().epoch().number);
        self.in_force = Some(epoch);
        let mut ends = Vec::new();
        self.live.retain_mut(|l| {
            // A member without its share keeps the ceremony key, to receive the share late.
            if l.number == epoch.number && l.epoch.is_none_or(|e| e == epoch) && member {
                // The record replaces an activate step that the node may have missed.
                l.active = l.epoch.is_some();
                return true;
            }
            let keep = match (birth, l.parent) {
                // The node has promised to keep the genesis epoch that it signed active.
                (true, None) => promised == Some(l.number),
                // An active signature binds the node until a higher epoch is current. Other
                // attempts can only succeed as children of the new epoch.
                _ if l.number > epoch.number => l.active || l.parent == Some(epoch),
                // Lower epochs are retired, and the node has no part in the one with this number.
                _ => false,
            };
            if !keep {
                let below = l.number < epoch.number && !birth;
                ends.push(if below { End::Forget(l.number) } else { End::Erase(l.number) });
            }
            keep
        });
        Some(ends)
    }
}

impl Part for EpochHistory {
    fn write(&self, w: &mut Writer) {
        w.option(self.active.as_ref());
        w.option(self.noted.as_ref());
        w.option(self.in_force.as_ref());
        self.in_force_since.write(w);
        w.list(&self.live);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let active = r.option("active epoch")?;
        let noted = r.option("noted certificate")?;
        let in_force = r.option("epoch in force")?;
        let in_force_since = Part::read(r)?;
        let live: Vec<Live> = r.list(MAX_LIVE, "live attempts")?;
        // Look-ups use binary search.
        ascending(&live, "live attempts", |l| l.number)?;
        Ok(Self { active, noted, in_force, in_force_since, live })
    }
}

impl Format for EpochHistory {
    const KIND: &'static str = "QSTD";
    const VERSION: u16 = 2;
}
