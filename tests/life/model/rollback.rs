//! Quick rollbacks: which withdrawals all operators together reverse after the short wait.

use super::Model;
use crate::step::{
    Decision::{self, *},
    Name, Party, Scope, Step,
};

impl Model {
    /// Returns the decision that reverses a withdrawal, if the cluster can go through both now.
    pub(crate) fn reversal(&self, withdrawal: Decision) -> Option<Decision> {
        let is_calm = self.cooling.contains(&None)
            && self.waiting.is_empty()
            && self.renewal.is_none()
            && self.unborn.is_empty()
            && self.away.count() <= 1
            && !self.is_earlier_release;
        let reversal = match withdrawal {
            // The new grant would end later than the old one.
            Ungrant(name, to) if self.is_short(name, to) => return None,
            // Before a key's first order about access, only its holders know what it has granted.
            Ungrant(name, to) if name != Name::Shop => {
                let key = self.keys.get(&name)?;
                let is_known = key.versions.iter().all(|v| self.running().is_within(v.holders));
                (is_known && key.grants.contains(&to)).then_some(Grant(name, to))?
            }
            // The model does not follow which ended orders and mandates still name the group.
            Leave(party) if self.cooling.len() == 1 && !self.has_had_mandate => Join(party),
            _ => return None,
        };
        // Nor does it follow when an approval rule was last replaced.
        if !is_calm || self.has_had_approvals && !self.binds_group(reversal) {
            return None;
        }
        let mut later = self.clone();
        later.foresee(Step::Wait);
        if !later.is_possible(Step::Inbox(withdrawal)) || later.must_wait(withdrawal) {
            return None;
        }
        later.decide(withdrawal, false);
        (later.is_possible(Step::Inbox(reversal)) && later.must_wait(reversal)).then_some(reversal)
    }

    /// Lets the short wait pass for the one waiting decision. Returns whether that suffices.
    pub(crate) fn pass_short_wait(&mut self) -> bool {
        let reversal = self.waiting[0].decision;
        let has_own_wait = reversal.key().is_some_and(|name| self.cooling.contains(&Some(name)));
        let is_quick =
            !has_own_wait && reversal != Join(Party::Issuer) && !self.binds_group(reversal);
        if is_quick {
            let due = self.waiting.remove(0);
            self.apply(due);
        }
        is_quick
    }

    /// Returns whether the group needs approvals for a key that a decision concerns.
    fn binds_group(&self, decision: Decision) -> bool {
        let mut keys =
            self.keys.iter().filter(|(name, _)| decision.key().is_none_or(|own| own == **name));
        keys.any(|(_, key)| key.approvals.contains(&Scope::Group))
    }

    pub(super) fn roll_back(&mut self, withdrawal: Decision) {
        let reversal = self.reversal(withdrawal).expect("the step is possible");
        self.foresee(Step::Wait);
        self.decide(withdrawal, false);
        self.decide(reversal, false);
        self.pass_short_wait();
    }
}
