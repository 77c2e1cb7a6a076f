//! Gives a young cluster some of what an older one has, so that later steps meet it more often.

use super::{Generator, candidates::decisions};
use crate::{
    model::Model,
    step::{Decision::*, Grantee, Kind, Name, Party, Step},
};
use rand::{RngExt, rngs::StdRng, seq::SliceRandom};

/// Tells the steps of one kind that serve a purpose.
pub(super) type Wish = (Kind, fn(Step) -> bool);

const OPENINGS: [&[Wish]; 8] = [
    &[(Kind::Rotate, |step| matches!(step, Step::Inbox(_)))],
    &[
        (Kind::Grant, |step| matches!(step, Step::Inbox(Grant(_, Grantee::Group)))),
        (Kind::Join, |step| matches!(step, Step::Inbox(Join(party)) if party != Party::Ann)),
    ],
    &[(Kind::Grant, |step| matches!(step, Step::Inbox(Grant(_, to)) if to.party().is_some()))],
    &[
        (Kind::GiveMandate, |step| matches!(step, Step::Inbox(_))),
        (Kind::Create, |step| matches!(step, Step::Holder(Create(Name::Shop, ..)))),
    ],
    &[(Kind::DeleteVersion, |step| matches!(step, Step::Inbox(_)))],
    &[(Kind::StartRefreshRule, |step| matches!(step, Step::Plan(_)))],
    &[(Kind::StartBackups, |step| matches!(step, Step::Inbox(_)))],
    &[(Kind::ScheduleRotation, |step| matches!(step, Step::Inbox(_)))],
];

/// Returns the wishes of a life, the first one last.
pub(super) fn choose(rng: &mut StdRng, share: f64) -> Vec<Wish> {
    let chosen = OPENINGS.into_iter().filter(|_| rng.random_bool(share));
    chosen.flatten().rev().copied().collect()
}

impl Generator {
    /// Begins once a key exists, and drops the wishes that no possible step fulfils.
    pub(super) fn open(&mut self, model: &Model) -> Option<Step> {
        model.living().next()?;
        while let Some((kind, fulfils)) = self.wishes.pop() {
            let mut decisions = decisions(kind, model);
            decisions.retain(|decision| self.has_scheme_of(*decision));
            decisions.shuffle(&mut self.rng);
            let plans = |d| self.has_plans.then_some(Step::Plan(d));
            let mut steps = decisions
                .into_iter()
                .flat_map(|d| [Step::Inbox(d), Step::Holder(d)].into_iter().chain(plans(d)));
            if let Some(step) = steps.find(|step| fulfils(*step) && model.is_possible(*step)) {
                return Some(step);
            }
        }
        None
    }
}
