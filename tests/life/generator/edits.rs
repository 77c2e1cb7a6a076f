//! An operator's work on the cluster's file: a checkout, a few edits, and then `apply` or a check.

use super::{
    Generator,
    candidates::{courses, decisions},
};
use crate::{
    model::{HISTORY, Model},
    step::{Course, Kind, Nodes, Setting, Step},
};
use rand::{
    RngExt,
    seq::{IndexedRandom, SliceRandom},
};

/// Most edits that are drawn do not fit the file.
const ATTEMPTS: usize = 20;

impl Generator {
    /// Returns steps of which only the last changes the cluster, so each is possible in its turn.
    pub(super) fn work_on_file(&mut self, model: &Model) -> Vec<Step> {
        let (mut model, mut steps) = (model.clone(), Vec::new());
        let checkout = match self.rng.random_range(0..20) {
            0..2 => Some(Step::ExportFile),
            2..9 => Some(Step::Rewrite),
            9..13 => Some(Step::Revert(self.rng.random_range(1..=HISTORY))),
            _ => None,
        };
        steps.extend(checkout.filter(|step| take(&mut model, *step)));
        if model.refuses_file() {
            steps.push(Step::Apply(Course::Smooth));
        }
        if model.refuses_file() || !model.is_possible(Step::Apply(Course::Smooth)) {
            if !take(&mut model, Step::Rewrite) {
                return steps;
            }
            steps.push(Step::Rewrite);
        }
        for _ in 0..self.rng.random_range(0..=5) {
            let edit = |_| self.edit(&model).filter(|step| take(&mut model, *step));
            steps.extend((0..ATTEMPTS).find_map(edit));
        }
        let mut courses = courses(&model);
        courses.shuffle(&mut self.rng);
        // A new key is what an offline node can hold up.
        let creates = model.file().keys.keys().any(|name| !model.keys.contains_key(name));
        let wish = self.rng.random_range(0..10);
        courses.retain(|course| match course {
            Course::Smooth => false,
            Course::StaleApprover => wish == 1,
            Course::Outage(_) => wish == 2 || creates && wish > 4,
            Course::Crash(_) => wish == 4,
        });
        let usual = if wish == 0 { Step::Check } else { Step::Apply(Course::Smooth) };
        let mut ends = courses.into_iter().map(Step::Apply).chain([usual]);
        steps.extend(ends.find(|step| model.is_possible(*step)));
        steps
    }

    fn edit(&mut self, model: &Model) -> Option<Step> {
        match self.rng.random_range(0..40) {
            0 => Some(Step::MakeAuthoritative),
            1..4 => {
                let mut stated = Setting::all();
                stated.retain(|setting| model.file().has(*setting));
                stated.choose(&mut self.rng).copied().map(Step::Omit)
            }
            _ => {
                let (kind, _) = EDITS.choose_weighted(&mut self.rng, |(_, weight)| *weight).ok()?;
                // Whoever edits the file does not look which nodes run.
                let mut online = model.clone();
                online.away = Nodes::default();
                let mut edits = decisions(*kind, &online);
                edits.retain(|edit| self.has_scheme_of(*edit) && model.file().can_state(*edit));
                edits.choose(&mut self.rng).copied().map(Step::Edit)
            }
        }
    }
}

/// Takes an edit, if the model knows what applying the file does afterwards.
fn take(model: &mut Model, step: Step) -> bool {
    if !model.is_possible(step) {
        return false;
    }
    let mut edited = model.clone();
    edited.revise(step);
    let is_known = edited.is_possible(Step::Apply(Course::Smooth));
    if is_known {
        *model = edited;
    }
    is_known
}

/// The kinds of edits, with their weights.
const EDITS: [(Kind, u32); 28] = {
    use Kind::*;
    [
        (Create, 8),
        (AddClient, 12),
        (Revoke, 1),
        (Grant, 8),
        (AddCaller, 2),
        (Ungrant, 4),
        (Join, 4),
        (Leave, 4),
        (CoolOff, 2),
        (EndCoolingOff, 2),
        (RequireApproval, 6),
        (EndApproval, 4),
        (Disable, 2),
        (Enable, 2),
        (StartRotation, 4),
        (EndRotation, 6),
        (GiveMandate, 3),
        (EndMandate, 3),
        (RequireHybrid, 1),
        (EndHybrid, 2),
        (NameOwner, 1),
        (EndOwner, 2),
        (StartRefreshRule, 2),
        (EndRefreshRule, 2),
        (NameReader, 20),
        (EndReader, 1),
        (StartBackups, 2),
        (StopBackups, 1),
    ]
};
