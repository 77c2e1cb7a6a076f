//! The invariant about quick rollbacks: they need every operator, and are as quick as the model says.

use super::{
    Life,
    orders::{UNPROVEN, WAITS},
};
use crate::{
    failure::{Result, ensure},
    step::{Decision, Name, Step},
};
use std::fs;

const SHORT_WAIT: u64 = 300;

impl Life {
    pub(super) fn roll_back(&mut self, withdrawal: Decision) -> Result {
        let reversal = self.model.reversal(withdrawal).expect("the step is possible");
        self.set_rollback(&format!("{SHORT_WAIT}s"), &[WAITS, UNPROVEN])?;
        self.wait()?;
        self.decide(Step::Inbox(withdrawal), withdrawal)?;
        self.decide(Step::Inbox(reversal), reversal)?;
        self.outlast_short_wait()?;

        let third = format!("operator-{}", self.model.operators[2]);
        let ran = self.approve(&third, &self.id_of(reversal)).exits(&[WAITS])?;
        let is_quick = self.model.pass_short_wait();
        ensure!(
            ran.stderr.contains("QUICK ROLLBACK") == is_quick,
            Shown,
            "{reversal:?} is quick: {is_quick}, and its last signer reads {ran:?}"
        );
        self.outlast_short_wait()?;
        if is_quick {
            self.eventually(Self::check_nothing_is_due)?;
            self.expect_in_effect(reversal);
            self.waiting.clear();
        }
        // The model's files do not state the rule.
        self.set_rollback("off", self.done(Decision::Seal))
    }

    fn outlast_short_wait(&mut self) -> Result {
        for seconds in [6, SHORT_WAIT, 6, 6] {
            self.world.pass(seconds);
        }
        self.eventually(|life| life.check_access(&Name::ALL))
    }

    fn set_rollback(&self, wait: &str, codes: &[i32]) -> Result {
        fs::write(self.world.path("rollback.toml"), format!("[rules]\nquick_rollback = '{wait}'"))?;
        let [first, second] = self.homes(None);
        self.world
            .quorate(&first, "apply rollback.toml --yes")
            .stays_open(self.done(Decision::Seal))?;
        self.world.quorate(&second, "apply rollback.toml --yes").exits(codes).map(drop)
    }
}
