//! Lets a decision overlap with another one, or with a kill or a partition.

use super::Generator;
use crate::{
    model::Model,
    step::{Decision, Step, Trouble, Victim},
};
use rand::{RngExt, seq::IndexedRandom};

/// The steps that are drawn in search of a second decision.
const DRAWS: usize = 40;

impl Generator {
    /// Returns the step, or one that has its decision and something at the same time.
    pub(super) fn complicate(&mut self, step: Step, model: &Model) -> Step {
        let (Step::Inbox(decision) | Step::File(decision)) = step else { return step };
        let is_possible = |step: &Step| model.is_possible(*step);
        let harder = match self.rng.random_range(0..5) {
            0 => {
                let vetoed = self.vetoed.clone();
                let others = (0..DRAWS).filter_map(|_| match self.draw(model) {
                    Step::Inbox(other) | Step::File(other) => Some(Step::Together(decision, other)),
                    _ => None,
                });
                let found = { others }.find(is_possible);
                self.vetoed = vetoed;
                found
            }
            1 => {
                let trouble = troubles(model).choose(&mut self.rng).copied();
                trouble.map(|trouble| Step::Disturbed(decision, trouble)).filter(is_possible)
            }
            _ => None,
        };
        harder.unwrap_or(step)
    }
}

/// Returns all steps that this module can make of these decisions, possible or not.
pub(super) fn all(decisions: &[Decision], model: &Model) -> Vec<Step> {
    let mut steps = Vec::new();
    for one in decisions {
        steps.extend(decisions.iter().map(|other| Step::Together(*one, *other)));
        steps.extend(troubles(model).into_iter().map(|trouble| Step::Disturbed(*one, trouble)));
    }
    steps
}

/// The command and the coordinator count twice, since there are five nodes.
fn troubles(model: &Model) -> Vec<Trouble> {
    let others = [Victim::Command, Victim::Coordinator].repeat(2);
    let victims = model.running().iter().map(Victim::Node).chain(others);
    victims.flat_map(|victim| [Trouble::Kill(victim), Trouble::Cut(victim)]).collect()
}
