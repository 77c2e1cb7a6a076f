//! The results of the commands that write and submit a roster.

use crate::{
    commands::schedules::Ending,
    error::Failure,
    io::output::Render,
    ordering::{step::Taken, unexpected},
    render,
};
use quorate_client::{admin::SubmittedRoster, ordering::Receipt};
use quorate_types::{Cluster, NodeEntry, Roster};
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) enum RosterReport {
    /// The roster is in a file or the inbox.
    Left {
        version: u32,
        text: String,
        ending: Ending,
    },
    Submitted(Submission),
}

pub(crate) struct Submission {
    /// This home's chain before the submission.
    known: Arc<Cluster>,
    submitted: SubmittedRoster,
    ending: Option<Ending>,
    /// Present if too few nodes have signed that they follow the roster.
    unproven: Option<Failure>,
}

impl RosterReport {
    pub(crate) fn submitted(
        known: Arc<Cluster>,
        ending: Option<Ending>,
        taken: Taken,
    ) -> Result<Self, Failure> {
        let Receipt::Roster(submitted) = taken.receipt else {
            return Err(taken.failure.unwrap_or_else(unexpected));
        };
        Ok(Self::Submitted(Submission { known, submitted, ending, unproven: taken.failure }))
    }
}

impl Render for RosterReport {
    fn text(&self) -> String {
        match self {
            Self::Left { text, .. } => text.clone(),
            Self::Submitted(submission) => submission.lines().join("\n"),
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Left { version, ending, .. } => {
                json!({
                    "done": false, "version": version, "schedules_ended": ending.json(),
                    "rotations_ended": ending.versions_json(),
                })
            }
            Self::Submitted(Submission { submitted, ending, unproven, .. }) => json!({
                "done": unproven.is_none(),
                "version": submitted.cluster.roster().version,
                "missing": submitted.missing.iter().map(|n| n.get()).collect::<Vec<_>>(),
                "schedules_ended": ending.as_ref().map(Ending::json),
                "rotations_ended": ending.as_ref().map(Ending::versions_json),
            }),
        }
    }

    fn ends(&self) -> Option<Failure> {
        let Self::Submitted(submission) = self else { return None };
        submission.unproven.clone()
    }
}

impl Submission {
    fn lines(&self) -> Vec<String> {
        let SubmittedRoster { cluster, missing, put_aside_at, .. } = &self.submitted;
        let roster = cluster.roster();
        let fate = if self.unproven.is_some() { "is submitted" } else { "holds" };
        let mut lines = vec![format!("roster version {} {fate}", roster.version)];
        if !missing.is_empty() {
            let names = render::nodes(roster, missing);
            lines.push(format!("not yet at {names}; a coordinator brings it when they are there"));
        }
        lines.extend(self.ending.iter().flat_map(|ending| ending.next(cluster)));
        if !put_aside_at.is_empty() {
            lines.push(format!(
                "the seal has put orders or epochs aside at {}. `quorate cluster seal` shows them, \
                 and adopts or dismisses them",
                render::nodes(roster, put_aside_at)
            ));
        }
        lines.extend(next_steps(self.known.roster(), cluster));
        lines
    }
}

/// The steps that bring a new roster's new parties into service.
fn next_steps(before: &Roster, cluster: &Cluster) -> Vec<String> {
    let after = cluster.roster();
    // Parties are compared by key, so a replacement under an old name counts as new.
    let new = after.coordinators.iter().filter(|c| !before.is_coordinator(&c.tls_key));
    let mut lines: Vec<String> = new
        .map(|c| {
            format!("next: copy this home's roster.json to the home of {}, and start it", c.name)
        })
        .collect();
    let joined = after.operators.iter().filter(|o| !before.is_operator(&o.key));
    lines.extend(joined.map(|o| {
        format!(
            "next: give {} this home's roster.json: quorate operator keygen --dir DIR --name {} \
             --roster FILE",
            o.plain_name(),
            o.plain_name()
        )
    }));
    let is_successor =
        |new: &&NodeEntry| before.node(new.index).is_some_and(|old| old.identity != new.identity);
    lines.extend(after.nodes.iter().filter(is_successor).map(|NodeEntry { name, .. }| {
        format!("once {name} serves, each signer moves keys, schedules and mandates: quorate cluster renew")
    }));
    // A change of nodes can require shares to move.
    if before.nodes != after.nodes || lines.is_empty() && !only_seals(cluster) {
        lines.push("next: quorate cluster plan".into());
    }
    lines
}

/// Returns whether the newest roster has a seal, and the parties of the one before.
fn only_seals(cluster: &Cluster) -> bool {
    let after = cluster.roster();
    let is_same = |(before, _): (&Roster, _)| {
        (&before.nodes, &before.coordinators, &before.operators, before.quorum)
            == (&after.nodes, &after.coordinators, &after.operators, after.quorum)
    };
    cluster.seals(after) && cluster.roster_at(after.version - 1).is_some_and(is_same)
}
