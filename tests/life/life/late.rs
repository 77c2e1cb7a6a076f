//! Orders that come late: one that is stale or has expired is refused, and one that is due is carried out.

use super::{Life, mistakes::check_refused};
use crate::{
    failure::Result,
    model::WAIT,
    step::{Decision, Step},
};

impl Life {
    pub(super) fn shelve(&mut self, decision: Decision) -> Result {
        self.shelved.push((decision, self.sign_files(decision)?));
        self.model.leave_unsubmitted(decision);
        Ok(())
    }

    pub(super) fn shelved_files(&self, decision: Decision) -> &[String] {
        &self.shelved.iter().rfind(|(other, _)| *other == decision).expect("it was signed").1
    }

    pub(super) fn submit_late(&mut self, decision: Decision) -> Result {
        if self.model.takes_late(decision) == Some(true) {
            self.decide(Step::Late(decision), decision)?;
        } else {
            check_refused(&self.submit(decision, self.shelved_files(decision))?)?;
        }
        self.model.unshelve(decision);
        Ok(())
    }

    /// A coordinator submits an order that no longer has to wait with its next look at the board.
    pub(super) fn follow_group_order(&mut self) {
        if let Some(freed) = self.model.release_group_order() {
            // The second coordinator's turn comes in the second pause.
            self.world.pass(6);
            self.world.pass(31);
            self.waiting.retain(|(decision, _)| *decision != freed);
        }
    }

    /// Nobody repeats the order: the coordinator has to.
    pub(super) fn let_order_become_overdue(&mut self) -> Result {
        let before = self.model.clone();
        self.pass(WAIT)?;
        self.model.let_order_fall_due();
        // The coordinators get the time to try it.
        self.world.pass(61);
        let unmoved = self.model.unmoved_keys();
        self.eventually(|life| life.check_access(&unmoved))?;
        before.away.iter().try_for_each(|node| self.start(node))?;
        while let Some(step) = self.model.next_clearance() {
            self.act(step)?;
        }
        self.wait()?;
        self.model.doubt_absent_holders(&before);
        Ok(())
    }
}
