//! Chooses a step whose outcome hangs on one circumstance, such as a holder's order under its freeze.
//!
//! Each check of the product then decides alone now and then, as in modified condition/decision coverage.

use super::{Generator, candidates::decisions};
use crate::{
    model::Model,
    step::{Decision, Kind, Step},
};
use rand::seq::SliceRandom;

impl Generator {
    pub(super) fn probe(&mut self, model: &Model) -> Option<Step> {
        let (mut others, mut kinds) = (model.without_one_circumstance(), Kind::ALL.to_vec());
        if others.is_empty() {
            return None;
        }
        others.shuffle(&mut self.rng);
        kinds.shuffle(&mut self.rng);
        let mut all = Vec::new();
        for kind in kinds {
            let mut decisions = decisions(kind, model);
            decisions.retain(|decision| self.has_scheme_of(*decision) && !decision.is_roster());
            decisions.shuffle(&mut self.rng);
            all.extend(decisions);
        }
        let steps = all.into_iter().flat_map(|d| WAYS.map(|way| way(d)));
        let steps = Vec::from_iter(steps.filter(|step| model.is_possible(*step)));
        others.iter().find_map(|other| steps.iter().copied().find(|s| differs(*s, model, other)))
    }
}

const WAYS: [fn(Decision) -> Step; 3] = [Step::Inbox, Step::Overreach, Step::Forbidden];

/// Returns whether a step of one cluster would end otherwise in the other.
fn differs(step: Step, model: &Model, other: &Model) -> bool {
    match step {
        Step::Inbox(decision) => {
            let outcome = |m: &Model| (m.must_wait(decision), m.cannot_prove(decision));
            outcome(model) != outcome(other)
        }
        Step::Overreach(decision) => other.is_possible(Step::Holder(decision)),
        Step::Forbidden(decision) => other.is_possible(Step::Inbox(decision)),
        _ => false,
    }
}
