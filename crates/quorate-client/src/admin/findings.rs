//! Finds a cluster's problems and single points of failure, each with the command that fixes it.
//! Only `age`, `drains`, `identities` and `seal` ask the cluster itself.

pub mod age;
pub(super) mod backups;
pub(super) mod canaries;
pub(super) mod drains;
pub(super) mod ends;
pub(super) mod engine;
pub(super) mod generations;
pub mod identities;
mod keys;
pub(super) mod logs;
pub mod out_of_reach;
pub(super) mod seal;

use super::hint;
use crate::network::api::{ListedKey, NodeStatus};
use quorate_quorum::holders::{OVERDUE_DETAIL, Obstacle, Obstacles};
use quorate_types::{Millis, NodeIndex, PartyName, Roster};
use serde_json::{Value, json};

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// One more failure would cause a recoverable outage.
    Notice,
    /// One more failure could cause a permanent loss.
    Warning,
    /// Something is already lost or unavailable.
    Critical,
}

impl Severity {
    /// The severity's name in JSON.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Notice => "notice",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// A problem or risk of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// How urgent the finding is.
    pub severity: Severity,
    /// The subject, as a fixed word for programs.
    pub about: &'static str,
    /// The problem, as a sentence without its full stop.
    pub text: String,
    /// The command that fixes the problem.
    pub mend: String,
}

impl Finding {
    /// Creates a finding from facts that the SDK does not collect. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn new(severity: Severity, about: &'static str, text: String, mend: String) -> Self {
        Self { severity, about, text, mend }
    }

    /// One line for people.
    #[must_use]
    pub fn line(&self) -> String {
        format!("{}: {}", self.text, self.mend)
    }

    /// The finding as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "severity": self.severity.word(), "about": self.about, "text": self.text,
            "mend": self.mend,
        })
    }
}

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
}

/// Computes all findings, the most severe first.
#[must_use]
pub fn findings(known: Known<'_>) -> Vec<Finding> {
    with_suspects(known, &[])
}

/// Does [`findings`], and advises nobody to start these nodes, to which dealings are halted.
#[must_use]
pub fn with_suspects(known: Known<'_>, suspects: &[NodeIndex]) -> Vec<Finding> {
    let mut found: Vec<Finding> =
        operators(known.roster).into_iter().chain(coordinators(known.roster)).collect();
    found.extend(silent(known));
    found.extend(known.nodes.iter().filter_map(|status| node(status, suspects)));
    found.extend(keys::shares(known.keys, &hint::obstacles(known.nodes), has_own_finding));
    found.extend(keys::uses(known.keys, known.now));
    found.extend(schedules(known.ended));
    found.extend(known.nodes.iter().filter_map(overdue));
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    found
}

/// Computes only the findings about keys, the most severe first. Nodes with an obstacle do not count.
#[must_use]
pub fn of_keys(keys: &[ListedKey], obstacles: &Obstacles, now: Millis) -> Vec<Finding> {
    let mut found = keys::shares(keys, obstacles, |_| false);
    found.extend(keys::uses(keys, now));
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    found
}

fn operators(roster: &Roster) -> Option<Finding> {
    let k = roster.operators.len();
    let m = usize::from(roster.quorum);
    // With a spare operator, the others can replace a lost key.
    if m < k {
        return None;
    }
    let (text, mend) = match k {
        1 => (
            "one operator: if this key is lost, nothing can be changed any more".to_owned(),
            "quorate cluster operator add CARD CARD (of three, two sign), or keep it on \
             paper: quorate operator backup",
        ),
        _ => (
            format!(
                "all {k} operators must sign: if one key is lost, nothing can be changed any more"
            ),
            "quorate cluster operator add CARD, or keep the keys on paper: quorate operator backup",
        ),
    };
    Some(Finding { severity: Severity::Warning, about: "operators", text, mend: mend.into() })
}

fn coordinators(roster: &Roster) -> Option<Finding> {
    // The pattern matches only a roster with exactly one coordinator.
    let [only] = &roster.coordinators[..] else { return None };
    Some(Finding {
        severity: Severity::Notice,
        about: "coordinators",
        text: format!(
            "one coordinator: if {} is lost, nobody is served until an operator names another",
            only.name
        ),
        mend: "quorate cluster coordinator add --coordinator-file FILE".into(),
    })
}

/// Reports unreachable coordinators, which failover would otherwise hide.
fn silent(known: Known<'_>) -> Option<Finding> {
    let names: Vec<&str> = known.silent.iter().map(PartyName::as_str).collect();
    let total = known.roster.coordinators.len();
    let (severity, text) = match names.len() {
        0 => return None,
        silent if silent >= total => {
            let none = match total {
                1 => "the one coordinator does not answer".to_owned(),
                _ => format!("none of {total} coordinators answers"),
            };
            (Severity::Critical, format!("{none}: only clients that use --direct are served"))
        }
        1 => (Severity::Warning, format!("{} does not answer", names[0])),
        _ => (Severity::Warning, format!("{} do not answer", names.join(", "))),
    };
    // The command can name the coordinator only if just one is silent.
    let name = if let [only] = names[..] { only } else { "NAME" };
    let mend = format!(
        "start it; if it is permanently lost, quorate cluster coordinator replace {name} \
         --coordinator-file FILE"
    );
    Some(Finding { severity, about: "coordinators", text, mend })
}

/// A finding about keys that points to `share status` for details.
#[must_use]
pub fn about_keys(severity: Severity, text: String) -> Finding {
    Finding { severity, about: "keys", text, mend: "quorate share status".into() }
}

/// Reports the schedules under which a version is not refreshed or created.
#[must_use]
pub fn schedules(ended: &[String]) -> Option<Finding> {
    let problem = match ended.len() {
        0 => return None,
        1 => "1 schedule waits for a move, or leaves a version out".to_owned(),
        n => format!("{n} schedules wait for a move, or leave a version out"),
    };
    let names: Vec<&str> = ended.iter().map(String::as_str).collect();
    Some(Finding {
        severity: Severity::Warning,
        about: "schedules",
        text: format!("{problem} ({})", short_list(&names)),
        mend: "give them again: quorate share schedule --ended".into(),
    })
}

/// Reports a node that an overdue schedule waits for.
fn overdue(node: &NodeStatus) -> Option<Finding> {
    node.detail.contains(OVERDUE_DETAIL).then(|| Finding {
        severity: Severity::Warning,
        about: "schedules",
        text: format!("{} {OVERDUE_DETAIL}", node.name),
        mend: "check that it runs and its clock is right; the coordinator's log names the key"
            .into(),
    })
}

/// Maximum number of names in a finding.
const SHOWN: usize = 5;

pub(crate) fn short_list(names: &[&str]) -> String {
    let ellipsis = if names.len() > SHOWN { ", …" } else { "" };
    format!("{}{ellipsis}", names[..names.len().min(SHOWN)].join(", "))
}

pub(super) fn node_names<'a>(
    roster: &Roster,
    indices: impl IntoIterator<Item = &'a NodeIndex>,
) -> String {
    let name = |i: &NodeIndex| roster.node(*i).map_or(i.to_string(), |n| n.name.to_string());
    indices.into_iter().map(name).collect::<Vec<_>>().join(", ")
}

/// Returns whether [`node`] reports this obstacle, which then adds no finding for the node's keys.
fn has_own_finding(obstacle: Obstacle) -> bool {
    matches!(obstacle, Obstacle::Silent | Obstacle::Barred)
}

fn node(node: &NodeStatus, suspects: &[NodeIndex]) -> Option<Finding> {
    let obstacle = hint::obstacle(node).filter(|obstacle| has_own_finding(*obstacle))?;
    let is_suspect = suspects.iter().any(|index| u32::from(index.get()) == node.node);
    let mend = match obstacle {
        Obstacle::Silent if is_suspect => format!(
            "dealing to it is halted, so leave it stopped if its disk may have been copied: quorate \
             cluster replace {} --node-file FILE",
            node.node
        ),
        Obstacle::Silent => {
            format!("start it; if it is permanently lost, quorate cluster replace {}", node.node)
        }
        _ => format!("quorate cluster replace {} --node-file FILE", node.node),
    };
    let text = format!("{} {}", node.name, obstacle.as_str());
    Some(Finding { severity: Severity::Warning, about: "nodes", text, mend })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::api::KeySummary;
    use quorate_crypto::IdentityKey;
    use quorate_types::{CoordinatorEntry, Endpoint, Hash, Millis, OperatorEntry, PartyName};

    fn roster(coordinators: u8, operators: u8, quorum: u16) -> Roster {
        let key = |n: u8| IdentityKey::from_seed(&[n; 32]).public();
        let name = |kind: &str, n: u8| PartyName::new(format!("{kind}-{n}")).unwrap();
        let coordinator = |n| CoordinatorEntry {
            name: name("coordinator", n),
            endpoint: Endpoint::new(format!("127.0.0.1:{}", 7000 + u16::from(n))).unwrap(),
            tls_key: key(n),
        };
        Roster {
            cluster: PartyName::new("c").unwrap(),
            version: 1,
            previous: Hash::default(),
            nonce: [0; 32],
            written_at: Millis(0),
            nodes: Vec::new(),
            coordinators: (1..=coordinators).map(coordinator).collect(),
            operators: (1..=operators)
                .map(|n| OperatorEntry { name: name("operator", n), key: key(100 + n) })
                .collect(),
            quorum,
        }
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
        let detail = format!("it {OVERDUE_DETAIL}");
        let nodes = [NodeStatus { reachable: true, detail, ..NodeStatus::default() }];
        let found = findings(Known { nodes: &nodes, ..Known::from_roster(&roster) });
        assert_eq!(found[0].severity, Severity::Warning);
    }
}
