//! Recovery of a genesis in which members have signed different epochs active, or lack shares.

use super::{
    Conductor, FailReason,
    stage::{By, Signed, Stage, q},
};
use crate::{Certified, Plan, StepKind};
use quorate_types::{Certificate, EpochPublic, VerifiedOrder};

impl Conductor {
    /// Handles a genesis epoch that too few members sign active, because they have signed another
    /// one or hold no share.
    pub(super) fn split(&mut self, possible: usize, needed: usize) {
        let Stage::ExpectActives { order, certificate, actives, others, shareless } = &self.stage
        else {
            return;
        };
        // The choice of an epoch depends on all known signatures, for this epoch or another.
        let mut signed: By<Signed> = others.clone();
        for (node, active) in actives {
            let certified = Certified {
                order: order.signed().clone(),
                certificate: (**certificate).clone(),
                active: *active,
            };
            signed.insert(*node, (order.clone(), certified));
        }
        // Too many members are bound to other epochs. One of those may still reach `q`.
        if !reachable(&signed, order, certificate) {
            return self.finish(signed);
        }
        // Repeating the attempt rebuilds the bundle, from which members can still get their shares.
        let epoch = certificate.public.epoch;
        let version = certificate.public.version;
        match Plan::birth(order.clone(), version, epoch.number) {
            // Repeat only once for each epoch, or a member that always claims to have no share
            // would keep the conductor in a loop.
            Ok(plan) if *shareless && self.revisited.insert(epoch) => self.prepare(plan),
            // The signers join no other genesis, so only the remaining members can end this.
            _ if !signed.is_empty() => {
                let members = certificate.public.committee.indices();
                let nodes = members.filter(|n| !signed.contains_key(n)).collect();
                self.fail(FailReason::Undecided { epoch, nodes });
            }
            _ => {
                let step = StepKind::Activate;
                self.fail(FailReason::TooFew { step, possible, needed });
            }
        }
    }

    /// Finishes the epoch with the most active signatures among those that can still get enough.
    pub(super) fn finish(&mut self, signed: By<Signed>) {
        let epoch = |(_, c): &&Signed| c.certificate.public.epoch;
        let signers = |public: &EpochPublic| {
            signed.values().filter(|(_, c)| c.certificate.public == *public).count()
        };
        // Ties go to the higher epoch, so that concurrent conductors choose the same one.
        let best = signed
            .values()
            .filter(|(order, c)| reachable(&signed, order, &c.certificate))
            .max_by_key(|s| (signers(&s.1.certificate.public), epoch(s)));
        let Some((order, chosen)) = best.cloned() else {
            // No epoch can reach `q`, and members never withdraw a genesis signature.
            if let Some(highest) = signed.values().map(|s| epoch(&s)).max() {
                self.fail(FailReason::Split(highest));
            }
            return;
        };
        let public = chosen.certificate.public.clone();
        let (supporters, dissenters): (By<_>, By<_>) =
            signed.into_iter().partition(|(_, (_, c))| c.certificate.public == public);
        let actives = supporters.into_iter().map(|(n, (_, c))| (n, c.active)).collect();
        self.activate(order, chosen.certificate, actives, dissenters);
    }
}

/// Returns whether an epoch can still get `q` active signatures from members that are not known to
/// have signed another one.
fn reachable(signed: &By<Signed>, order: &VerifiedOrder, candidate: &Certificate) -> bool {
    let committee = &candidate.public.committee;
    // Signers may belong to another order's committee. Those take no signature from this one.
    let elsewhere = signed
        .iter()
        .filter(|(n, _)| committee.member(**n).is_some())
        .filter(|(_, (_, c))| c.certificate.public != candidate.public)
        .count();
    committee.size() - elsewhere >= q(order, candidate)
}
