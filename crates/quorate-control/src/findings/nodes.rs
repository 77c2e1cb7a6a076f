//! The rules about the parties of the roster.

use super::{about_nodes, codes, known, node_name, some_names};
use crate::{
    diagnostic::{Diagnostic, Field, Severity},
    snapshot::{
        Snapshot,
        health::{Canary, Health, KeyHealth, Log, Node, Outage, Standing},
    },
};
use quorate_types::{CanaryState, Cluster, NodeEntry, PartyName, Roster};

/// Finds the operators and the coordinator without whom the cluster stops.
#[must_use]
pub fn single_points(roster: &Roster) -> Vec<Diagnostic> {
    let count = roster.operators.len();
    let code = if count == 1 { &codes::SINGLE_OPERATOR } else { &codes::NO_SPARE_OPERATOR };
    let mut found = Vec::new();
    // With a spare operator, the others can replace a lost key.
    if count <= roster.quorum.into() {
        found.push(Diagnostic::new(code).with("count", count));
    }
    if let [only] = &roster.coordinators[..] {
        found.push(Diagnostic::new(&codes::SINGLE_COORDINATOR).with("name", &only.name));
    }
    found
}

/// Reports unreachable coordinators, which failover would otherwise hide.
pub(super) fn silent_coordinators(roster: &Roster, silent: &[PartyName]) -> Option<Diagnostic> {
    let found = match silent.len() < roster.coordinators.len() {
        true => Diagnostic::new(&codes::COORDINATOR_OFFLINE),
        false => Diagnostic::new(&codes::ALL_COORDINATORS_OFFLINE),
    };
    let found = found.with("coordinators", some_names(silent)?);
    Some(match silent {
        [only] => found.with("name", only),
        _ => found.with("count", silent.len()),
    })
}

pub(super) fn is_offline(node: &Node) -> bool {
    node.outage == Some(Outage::Offline)
}

/// Returns whether a node is offline or permanently quarantined.
#[must_use]
pub fn is_lost(node: &Node) -> bool {
    matches!(node.outage, Some(Outage::Offline | Outage::Barred))
}

/// Reports each lost node. While a key is below its threshold none may be replaced, since that
/// discards a share which a recovery may need.
pub(super) fn lost(health: &Health, keys: &[KeyHealth]) -> Vec<Diagnostic> {
    let needs_recovery = keys.iter().any(KeyHealth::is_unavailable);
    let finding = |node: &Node| {
        let mut suspects = known(&health.freezes).iter().flat_map(|freeze| &freeze.suspect);
        let is_suspect = suspects.any(|(index, _)| u32::from(index.get()) == node.index);
        let code = if is_offline(node) { &codes::NODE_OFFLINE } else { &codes::NODE_BARRED };
        let advice = match (is_offline(node), needs_recovery) {
            (true, true) => codes::START_OR_RECOVER,
            (false, true) => codes::KEEP_DISK,
            (true, false) if is_suspect => codes::LEAVE_STOPPED,
            _ => code.advice,
        };
        let cause = node.fault.as_ref().filter(|_| needs_recovery).map(Field::detail);
        let found = Diagnostic::new(code).with("name", &node.name).with("node", node.index);
        found.with_some("cause", cause).advising(advice)
    };
    known(&health.nodes).iter().filter(|node| is_lost(node)).map(finding).collect()
}

/// Reports the other nodes that do not serve or have a fault, such as no room for new keys.
pub(super) fn faults(nodes: &[Node], keys: &[KeyHealth]) -> Vec<Diagnostic> {
    let finding = |node: &Node| {
        let mut missing = keys.iter().flat_map(|key| &key.versions).flat_map(|v| &v.missing);
        let state = match node.outage {
            Some(Outage::Other(state)) => state,
            // These two faults have findings with better advice.
            None if node.is_overdue || missing.any(|index| *index == node.index) => return None,
            None if node.fault.is_some() => "reports a fault",
            _ => return None,
        };
        let found = Diagnostic::new(&codes::NODE_FAULT).with("name", &node.name);
        let found = found.with("node", node.index).with("state", Field::detail(state));
        Some(found.with_some("cause", node.fault.as_ref().map(Field::detail)))
    };
    nodes.iter().filter_map(finding).collect()
}

/// Reports a coordinator whose roster has none of today's nodes, so that no node can update it.
#[must_use]
pub fn missed_recovery(cluster: &Cluster, coordinator_version: u32) -> Option<Diagnostic> {
    let (roster, _) = cluster.roster_at(coordinator_version)?;
    let is_gone = |node: &NodeEntry| cluster.roster().node_by_identity(&node.identity).is_none();
    let found = Diagnostic::new(&codes::COORDINATOR_MISSED_RECOVERY);
    roster.nodes.iter().all(is_gone).then(|| found.with("version", coordinator_version))
}

/// Returns whether a finding reports a lost node. After a [`missed_recovery`] it is about a node that
/// is gone, and no present one must be replaced for it.
#[must_use]
pub fn is_loss(finding: &Diagnostic) -> bool {
    finding.is(&codes::NODE_OFFLINE) || finding.is(&codes::NODE_BARRED)
}

pub(super) fn canaries(roster: &Roster, canaries: &[Canary]) -> Vec<Diagnostic> {
    let finding = |&Canary { node, state, expires_at }: &Canary| {
        let found = Diagnostic::new(&codes::CANARY_NOT_VALID).with("name", node_name(roster, node));
        let found = found.with("state", state.as_str()).with("problem", Field::detail(state));
        let found = found.with_some("end", expires_at);
        Some(match state {
            CanaryState::Valid => return None,
            CanaryState::Unappointed => found.rated(Severity::Notice).advising(codes::APPOINT),
            CanaryState::Expiring | CanaryState::Unsigned => found,
            // Either may mean compulsion, so the remedy moves shares away.
            CanaryState::Lapsed => found.rated(Severity::Critical).advising(codes::SIGN_OR_DRAIN),
            CanaryState::Withdrawn => found.rated(Severity::Critical).advising(codes::DRAIN),
            _ => found.advising(codes::LIST_CANARIES),
        })
    };
    canaries.iter().filter_map(finding).collect()
}

/// Reports each log that is rewound, forked or overdue.
#[must_use]
pub fn logs(roster: &Roster, logs: &[Log]) -> Vec<Diagnostic> {
    let finding = |log: &Log| {
        let witnesses = log.overdue_at.iter().map(|node| node_name(roster, *node));
        // Evidence proves misconduct. An overdue log may be a mere outage, so it only warns.
        let found = match log.evidence.as_ref().map(Field::detail) {
            Some(evidence) => Diagnostic::new(&codes::LOG_TAMPERED).with("evidence", evidence),
            None => Diagnostic::new(&codes::LOG_WITHHELD).with("witnesses", some_names(witnesses)?),
        };
        Some(found.with("name", node_name(roster, log.node)).with("node", log.node))
    };
    logs.iter().filter_map(finding).collect()
}

pub(super) fn seal(snapshot: &Snapshot) -> Vec<Diagnostic> {
    let Snapshot { cluster, roster, health, .. } = snapshot;
    let about = |code, is_meant: fn(&Standing) -> bool| {
        let meant = health.standings.iter().flatten().filter(|(_, standing)| is_meant(standing));
        about_nodes(code, meant.map(|(node, _)| node_name(roster, *node)))
    };
    let unsealed = match cluster.trusts_former_signers() {
        true => &codes::FORMER_SIGNERS_TRUSTED,
        false => &codes::ROSTER_UNSEALED,
    };
    let found = [
        (!cluster.is_sealed()).then(|| Diagnostic::new(unsealed)),
        about(&codes::ROSTER_BEHIND, |node| !node.is_current)
            .map(|found| found.with("version", roster.version)),
        about(&codes::ORDERS_SET_ASIDE, |node| node.has_set_aside),
    ];
    found.into_iter().flatten().collect()
}
