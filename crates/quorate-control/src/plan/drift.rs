//! Decides whether a cluster is as its file states it.

use super::{Plan, Standing};
use crate::{
    desired::{Desired, RemarkKind},
    snapshot::Snapshot,
};

/// The number of each kind of reason for which a check fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drift {
    /// Decisions that can be proposed.
    pub changes: usize,
    pub by_hand: usize,
    pub waiting: usize,
    pub unknown: usize,
    /// What the file does not show, and has to.
    pub unlisted: usize,
    /// Signed plans that could still give what the file takes back.
    pub superseded: usize,
}

impl Plan {
    /// Adds the access that the file omits to [`Self::drift`], unless the file says that it is partial.
    #[must_use]
    pub fn check(&self, snapshot: &Snapshot, desired: &Desired) -> Option<Drift> {
        let unlisted = self.remarks.iter().filter(|remark| desired.must_list(remark)).count();
        let drift = Drift { unlisted, ..self.drift(snapshot, desired).unwrap_or_default() };
        (drift != Drift::default()).then_some(drift)
    }

    /// Returns `None` only if all that the file states is known to hold, and to stay so.
    #[must_use]
    pub fn drift(&self, snapshot: &Snapshot, desired: &Desired) -> Option<Drift> {
        let count = |kind| self.remarks.iter().filter(|remark| remark.kind() == kind).count();
        let signed = self.unfinished.iter().filter(|other| other.is_signed);
        let drift = Drift {
            changes: self.proposed().count(),
            by_hand: count(RemarkKind::ByHand),
            waiting: snapshot.waiting.iter().flatten().filter(|order| order.is_open()).count(),
            unknown: count(RemarkKind::Unknown),
            unlisted: if desired.is_authoritative { count(RemarkKind::Unlisted) } else { 0 },
            superseded: signed.filter(|other| other.standing == Standing::Superseded).count(),
        };
        (drift != Drift::default()).then_some(drift)
    }
}
