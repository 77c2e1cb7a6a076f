//! Fits a plan to the orders that already cool off.
//!
//! A plan starts from what is in effect, so no waiting order can hold up a restriction. What waits and
//! serves the file is not ordered again, since that would restart its wait.

use super::{
    Need, Plan, Planner, Progress,
    dependencies::{action, notice},
    hindrance, needs,
    overtaking::staying,
    steps,
};
use crate::{
    decision::Decision,
    desired::{Desired, Remark, Subject},
    snapshot::Snapshot,
};
use quorate_board::Notice;
use quorate_types::{Action, CreateKey, Hash, Revised, authority::meet::effect};
use std::collections::{BTreeMap, BTreeSet};

impl Plan {
    pub(super) fn withhold_what_waits(
        &mut self,
        snapshot: &Snapshot,
        desired: &Desired,
        overtaken: &[Hash],
    ) {
        let waiting = snapshot.cooling().filter_map(|d| Some((Subject::from_decision(d)?, d)));
        let waiting: Vec<_> = waiting.filter(|(subject, _)| desired.states(subject)).collect();
        if waiting.is_empty() {
            return;
        }
        let mut later = snapshot.clone();
        later.pass_waits();
        let unsettled = Planner::run(&later, desired).intents.into_iter();
        let unsettled: BTreeSet<_> = unsettled.map(|(_, subject, _)| subject).collect();
        let mut withheld = BTreeMap::new();
        if !overtaken.is_empty() {
            let postponed =
                (0..self.items.len()).filter(|at| self.items[*at].is_postponed(snapshot));
            withheld.extend(postponed.map(|at| (at, Progress::Deferred)));
            self.remarks.extend((!withheld.is_empty()).then_some(Remark::OnlyLosses));
        }
        for (subject, decision) in waiting {
            if overtaken.contains(&decision.stamp.order) {
                continue;
            }
            let mut own = self
                .items
                .iter()
                .enumerate()
                .filter(|(_, item)| item.subject == subject)
                .peekable();
            let next = own.peek().map(|(_, item)| &item.decision);
            // A value passes through its items one by one. Other subjects are settled as a whole.
            let count = if matches!(subject, Subject::Value(_)) { 1 } else { usize::MAX };
            match compare(
                snapshot,
                desired,
                decision,
                next,
                &subject,
                !unsettled.contains(&subject),
            ) {
                Some(progress) => withheld.extend(own.take(count).map(|(at, _)| (at, progress))),
                None => {
                    self.unwanted.push((decision.stamp.order, subject));
                    self.remarks.extend(returning_mandate(snapshot, desired, decision));
                }
            }
        }
        let mut progress = Vec::new();
        for (at, mut needs) in needs(&steps(self.items.iter())).into_iter().enumerate() {
            needs.retain(|(_, need)| *need != Need::Turn);
            let item = &mut self.items[at];
            item.withheld = withheld.get(&at).copied().or_else(|| hindrance(&needs, &progress));
            progress.push(item.withheld.unwrap_or(Progress::InEffect));
        }
        if self.remarks.contains(&Remark::OnlyLosses) {
            return;
        }
        let deferred = self.items.iter().filter(|item| item.withheld == Some(Progress::Deferred));
        let deferred: BTreeSet<_> = deferred.map(|item| item.subject.clone()).collect();
        self.remarks.extend(deferred.into_iter().map(Remark::Deferred));
    }
}

/// Reports a veto that gives back what the file does not. Unlike a grant, a mandate is restricted only
/// while its successor waits.
fn returning_mandate(snapshot: &Snapshot, desired: &Desired, vetoed: &Decision) -> Option<Remark> {
    let Some(Notice::Mandate(next)) = notice(vetoed) else { return None };
    let held = snapshot.held_mandates().find(|held| held.prefix == next.prefix)?;
    let stated = desired.mandates.get(&next.prefix)?.as_ref();
    let returns = !held.is_within(next) && stated.is_none_or(|stated| !held.is_within(stated));
    returns.then(|| Remark::MandateReturns(next.prefix.clone()))
}

/// Returns what a waiting decision means for the plan's `next` one about its subject; `None` if it
/// contradicts the file. `is_settled` says that the subject needs no decision once all waits are over.
fn compare(
    snapshot: &Snapshot,
    desired: &Desired,
    waiting: &Decision,
    next: Option<&Decision>,
    subject: &Subject,
    is_settled: bool,
) -> Option<Progress> {
    match (subject, action(waiting), next.and_then(action)) {
        (Subject::Value(revised @ (Revised::Access(_) | Revised::Group(_))), Some(value), next) => {
            let next = next.or_else(|| Some(&snapshot.settings.get(revised)?.served))?;
            match effect(&staying(snapshot, desired, value), &staying(snapshot, desired, next)) {
                change if change.withdraws => None,
                change if change.gives => Some(Progress::Deferred),
                _ => Some(Progress::Waiting),
            }
        }
        (Subject::Key(_), Some(value), Some(next)) => {
            let terms = |action: &Action| {
                let mut create = action.create_key()?.clone();
                create.grants.iter_mut().for_each(|grant| grant.expires_at = snapshot.now);
                Some(CreateKey { first_number: 0, ..create })
            };
            (terms(value) == terms(next)).then_some(Progress::Waiting)
        }
        _ => is_settled.then_some(Progress::Waiting),
    }
}
