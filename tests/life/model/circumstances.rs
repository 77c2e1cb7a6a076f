//! The circumstances on which the outcome of an order can hang.

use super::Model;
use crate::step::{Decision, Grantee, Scope};

impl Model {
    /// Returns the clusters that differ from this one in one freeze, rule, group's grant or outage.
    pub(crate) fn without_one_circumstance(&self) -> Vec<Self> {
        use Decision::*;
        let thaws = self.freezes.keys().map(|target| Thaw(*target));
        let rules = self.cooling.iter().map(|name| EndCoolingOff(*name));
        let of_group = self.keys.iter().flat_map(|(name, key)| {
            let grant = key.grants.contains(&Grantee::Group);
            let rule = key.approvals.contains(&Scope::Group);
            [(grant, Ungrant(*name, Grantee::Group)), (rule, EndApproval(*name, Scope::Group))]
        });
        let of_group = of_group.filter_map(|(holds, end)| holds.then_some(end));
        let ends = thaws.chain(rules).chain(of_group).chain(self.has_owner.then_some(EndOwner));
        let online = self.away.iter().map(|n| Self { away: self.away.without(n), ..self.clone() });
        ends.map(|end| self.after(end)).chain(online).collect()
    }

    /// Returns whether a decision withdraws access, and the offline members of a committee are a quorum.
    pub(crate) fn cannot_prove(&self, decision: Decision) -> bool {
        let mut concerned = self.living().filter(|(name, _, version)| {
            decision.key().is_none_or(|own| own == *name)
                && self.keys[name].deletion.or(version.deletion).is_none()
        });
        concerned.any(|(.., v)| {
            v.committee.nodes.minus(v.replaced).and(self.away).count() >= v.committee.threshold
        }) && self.withdrawn(decision).is_some()
    }
}
