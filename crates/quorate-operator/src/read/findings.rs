//! Findings from a coordinator's reports. The rules are in `quorate_control::findings`.

pub mod age;
pub mod facts;
pub mod identities;

use super::hint;
use crate::witnesses::WitnessedLogs;
use quorate_control::{
    diagnostic::Field,
    findings::{availability, keys, nodes, ranked},
    snapshot::health::{Health, Node},
};
use quorate_quorum::holders::Obstacles;
use quorate_sdk::{Finding, ListedKey, NodeStatus};
use quorate_types::{Millis, NodeIndex, PartyName, Roster};
use std::collections::BTreeSet;

/// The facts that findings are computed from. Nodes and keys are a coordinator's unverified report.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The cluster's newest known roster.
    pub roster: &'a Roster,
    /// The status of each node; empty if unknown.
    pub nodes: &'a [NodeStatus],
    /// The cluster's keys; empty if unknown.
    pub keys: &'a [ListedKey],
    /// Coordinators that do not answer.
    pub silent: &'a [PartyName],
    /// Schedules that wait for a move or leave a version out, by key.
    pub ended: &'a [String],
    /// The current time, to find grants that expire soon.
    pub now: Millis,
}

impl<'a> Known<'a> {
    /// The facts that are available offline.
    #[must_use]
    pub const fn from_roster(roster: &'a Roster) -> Self {
        Self { roster, nodes: &[], keys: &[], silent: &[], ended: &[], now: Millis(0) }
    }

    /// Returns the facts as the health of a snapshot.
    #[must_use]
    pub fn health(&self) -> Health {
        Health {
            nodes: Ok(self.nodes.iter().map(facts::node).collect()),
            keys: Ok(facts::keys(self.keys, &hint::obstacles(self.nodes))),
            silent_coordinators: Ok(self.silent.to_vec()),
            schedule_gaps: Ok(self.ended.to_vec()),
            ..Health::default()
        }
    }
}

/// Computes the findings that follow from these facts alone, the most severe first.
#[must_use]
pub fn findings(known: Known<'_>) -> Vec<Finding> {
    let health = known.health();
    let keys = health.keys.as_deref().unwrap_or_default();
    Finding::list(availability(known.roster, &health, keys, known.now))
}

/// Computes only the findings about keys, the most severe first. Nodes with an obstacle do not count.
#[must_use]
pub fn of_keys(listed: &[ListedKey], obstacles: &Obstacles, now: Millis) -> Vec<Finding> {
    let members: BTreeSet<&u32> = listed.iter().flat_map(|key| &key.committee).collect();
    let outage = |index| obstacles.get(index).map(facts::outage);
    let node = |&index: &u32| Node { index, outage: outage(index), ..Node::default() };
    let nodes: Vec<Node> = members.into_iter().map(node).collect();
    let listed = facts::keys(listed, obstacles);
    Finding::list(ranked(
        [keys::shares(&listed, &nodes, false), keys::access(&listed, now)].concat(),
    ))
}

/// Returns a finding for each log that is rewound, forked or overdue.
#[must_use]
pub fn log_findings(roster: &Roster, witnessed: &WitnessedLogs) -> Vec<Finding> {
    Finding::list(nodes::logs(roster, &facts::logs(witnessed)))
}

pub(crate) fn short_list(names: &[&str]) -> String {
    Field::names(names).to_string()
}

pub(crate) fn node_names<'a>(
    roster: &Roster,
    indices: impl IntoIterator<Item = &'a NodeIndex>,
) -> String {
    let name = |i: &NodeIndex| roster.node(*i).map_or(i.to_string(), |n| n.name.to_string());
    indices.into_iter().map(name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_fixtures::{Genesis, coordinator_entry, operator_entry};
    use quorate_sdk::{KeySummary, Severity};
    use quorate_types::{Millis, PartyName};

    fn roster(coordinators: u8, operators: u8, quorum: u16) -> Roster {
        let coordinator =
            |n| coordinator_entry(&format!("coordinator-{n}"), &format!("127.0.0.1:70{n:02}"), n);
        let operator = |n| operator_entry(&format!("operator-{n}"), 100 + n);
        Genesis::of([])
            .named("c")
            .nonce([0; 32])
            .written_at(Millis(0))
            .coordinators((1..=coordinators).map(coordinator))
            .operators(quorum, (1..=operators).map(operator))
            .roster()
    }

    fn key(name: &str, threshold: u32, serving: u32) -> ListedKey {
        let summary = KeySummary {
            name: name.into(),
            state: "active".into(),
            threshold,
            committee: (1..=serving).collect(),
            serving: (1..=serving).collect(),
            ..KeySummary::default()
        };
        summary.into()
    }

    fn about(roster: &Roster, keys: &[ListedKey]) -> Vec<(&'static str, Severity)> {
        let all = findings(Known { keys, ..Known::from_roster(roster) });
        all.iter().map(|f| (f.about, f.severity)).collect()
    }

    #[test]
    fn single_parties_are_found() {
        let both = [("operators", Severity::Warning), ("coordinators", Severity::Notice)];
        assert_eq!(about(&roster(1, 1, 1), &[]), both);
        assert_eq!(about(&roster(2, 2, 2), &[]), both[..1]);
        assert_eq!(about(&roster(2, 3, 2), &[]), []);
    }

    #[test]
    fn keys_without_spare_node_are_found() {
        let roster = roster(2, 3, 2);
        assert_eq!(about(&roster, &[key("a", 3, 5)]), []);
        let keys = [key("a", 3, 3), key("b", 3, 2), key("c", 2, 2)];
        assert_eq!(
            about(&roster, &keys),
            [("keys", Severity::Critical), ("keys", Severity::Warning)]
        );
        let lines = findings(Known { keys: &keys, ..Known::from_roster(&roster) });
        assert!(lines[1].line().starts_with("keys a, c: no node to spare"), "{lines:?}");
    }

    #[test]
    fn silent_coordinators_are_named() {
        let roster = roster(2, 3, 2);
        let names: Vec<PartyName> = roster.coordinators.iter().map(|c| c.name.clone()).collect();
        let of = |silent| {
            let [one] = &findings(Known { silent, ..Known::from_roster(&roster) })[..] else {
                panic!()
            };
            (one.severity, one.line())
        };
        let (severity, line) = of(&names[1..]);
        assert!(severity == Severity::Warning && line.starts_with("coordinator-2 does not answer"));
        let (severity, line) = of(&names);
        assert!(severity == Severity::Critical && line.starts_with("none of 2 coordinators"));
    }

    #[test]
    fn ended_schedules_are_found() {
        let roster = roster(2, 3, 2);
        let ended = ["payroll".to_owned()];
        let found = findings(Known { ended: &ended, ..Known::from_roster(&roster) });
        assert!(found[0].line().contains("(payroll): give them again: quorate share schedule"));
        assert_eq!(found[0].severity, Severity::Warning);
    }

    #[test]
    fn overdue_schedule_needs_attention() {
        let roster = roster(2, 3, 2);
        let detail = format!("it {}", quorate_rpc::reason::Symptom::Overdue.phrase());
        let nodes = [NodeStatus { reachable: true, detail, ..NodeStatus::default() }];
        let found = findings(Known { nodes: &nodes, ..Known::from_roster(&roster) });
        assert_eq!(found[0].severity, Severity::Warning);
    }
}
