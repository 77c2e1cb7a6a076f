//! The account of a whole cluster's backups, for `cluster status` and the console.

use super::{Backups, State, coalition::Coalition};
use quorate_recovery::GenerationAccount;
use quorate_sdk::internal::BackupStatus;
use quorate_types::Millis;
use serde_json::{Value, json};

impl Backups {
    /// Sums up the backups in one line, without a label.
    #[must_use]
    pub fn line(&self, now: Millis) -> String {
        match (self.cluster_gap(), self.state()) {
            (Some(reason), _) => format!("unknown: {reason}"),
            (None, State::Off) => "off (quorate backup start)".into(),
            (None, State::Paused(account)) => format!("PAUSED; {}", custodians(account)),
            (None, State::On(account)) => {
                format!("{}; {}; {}", custodians(account), self.age(now), checks(account))
            }
        }
    }

    /// Describes the backups for programs. `reported` is a coordinator's word.
    #[must_use]
    pub fn json(&self) -> Value {
        let unknown = self.cluster_gap();
        let state = match self.state() {
            _ if unknown.is_some() => "unknown",
            State::Off => "off",
            State::Paused(_) => "paused",
            State::On(_) => "on",
        };
        let current = self.state().account();
        let generations = self.papers.generations().into_iter().map(|a| Coalition::new(a).json());
        json!({
            "state": state, "unknown": unknown,
            "generation": current.map(|account| account.generation.number()),
            "checked_by": current.map(|account| account.content_custodians().count()),
            "checked_at": current.and_then(checked_at).map(|at| at.0),
            "generations": generations.collect::<Value>(),
            "reported": current.and(self.current_folder()).map(folder_json),
        })
    }

    fn age(&self, now: Millis) -> String {
        if self.unread.is_some() {
            return "its folder was not read".into();
        }
        let Some(folder) = self.current_folder() else {
            return "no coordinator reports on its folder".into();
        };
        let Some(at) = folder.complete_at else { return "not complete yet".into() };
        let age = match now.0.saturating_sub(at.0) / 60_000 {
            minutes @ ..120 => format!("{minutes} min"),
            minutes @ ..2880 => format!("{} h", minutes / 60),
            minutes => format!("{} d", minutes / 1440),
        };
        format!("last complete {age} ago, by a coordinator's word")
    }
}

pub(super) fn folder_json(folder: &BackupStatus) -> Value {
    json!({
        "coordinator": folder.coordinator, "complete_at": folder.complete_at.map(|at| at.0),
        "covered": folder.covered, "backed_up": folder.backed_up, "missing": folder.missing,
        "uncovered": folder.uncovered, "problem": folder.problem,
    })
}

fn custodians(account: &GenerationAccount) -> String {
    let generation = &account.generation;
    let (k, r) = (generation.threshold(), generation.custodians().len());
    format!("generation {}, {k} of {r} custodians", generation.number())
}

fn checks(account: &GenerationAccount) -> String {
    let k = account.generation.threshold();
    match checked_at(account) {
        Some(at) => format!("checked by {k} of them since {at}"),
        None => format!("checked by {} of the {k} needed", account.content_custodians().count()),
    }
}

/// Returns the time since which `k` custodians have found the backup good, by their clocks.
fn checked_at(account: &GenerationAccount) -> Option<Millis> {
    let notes = account.content_custodians().filter_map(|card| account.checks.get(card.author()));
    let mut times: Vec<Millis> = notes.map(|note| note.body().at).collect();
    times.sort();
    times.into_iter().nth_back(account.generation.threshold().as_usize() - 1)
}
