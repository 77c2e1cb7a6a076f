//! Findings about backups, and about a recovery that is not finished. Backups that are off are none.

use super::{
    Finding, Severity,
    generations::{self, finding, warning},
    keys, node_names, short_list,
};
use crate::{
    admin::backups::{Backups, State},
    network::api::{BackupStatus, ListedKey},
};
use quorate_recovery::is_hold_revision;
use quorate_rpc::FaultKind;
use quorate_types::{Cluster, Millis, NodeEntry};

/// Finds what endangers the backups, and what a recovery has left to do.
#[must_use]
pub fn findings(
    backups: &Backups,
    cluster: &Cluster,
    keys: &[ListedKey],
    now: Millis,
) -> Vec<Finding> {
    let mut found = match backups.cluster_gap() {
        // Without any sign of a backup, silent nodes and earlier releases are no news.
        Some(_) if backups.registers.values().all(|r| r.papers.is_empty()) => Vec::new(),
        Some(reason) => vec![warning(
            format!("the state of backups is unknown: {reason}"),
            "start the nodes that are down, or ask them with --direct",
        )],
        None => arrangement(backups, cluster, now),
    };
    found.extend(receiving(backups, cluster));
    found.extend(held(keys));
    found
}

fn arrangement(backups: &Backups, cluster: &Cluster, now: Millis) -> Vec<Finding> {
    let state = backups.state();
    let mut found = match state {
        State::Off => Vec::from_iter(disobeying(backups, cluster)),
        State::Paused(_) => Vec::new(),
        State::On(_) => disobeying(backups, cluster)
            .into_iter()
            .chain(folder(backups.current_folder()))
            .collect(),
    };
    let is_paused = matches!(state, State::Paused(_));
    found.extend(generations::findings(&backups.papers, cluster, is_paused, Severity::Notice, now));
    found
}

fn disobeying(backups: &Backups, cluster: &Cluster) -> Option<Finding> {
    let newest = backups.papers.newest_backup()?.hash();
    let is_off = backups.state().account().is_none();
    // A node that obeys no order deals nothing, which is all that a stop asks for.
    let signed = backups.registers.iter().filter(|(_, r)| r.obeys.map_or(!is_off, |o| o != newest));
    let older = backups.silent.iter().filter(|(_, k)| !is_off && **k == FaultKind::Unimplemented);
    let nodes = signed.map(|(node, _)| node).chain(older.map(|(node, _)| node));
    let nodes = Some(node_names(cluster.roster(), nodes)).filter(|names| !names.is_empty())?;
    Some(warning(
        format!("the newest backup order is not in effect at {nodes}"),
        "upgrade a node of an earlier release; a coordinator brings the order to the others, else \
         give it again",
    ))
}

/// Judges a coordinator's report on its folder.
fn folder(folder: Option<&BackupStatus>) -> Vec<Finding> {
    let Some(folder) = folder else {
        let text = "no coordinator reports a backup under the newest order".into();
        return vec![warning(text, "start or upgrade a coordinator, then quorate backup status")];
    };
    let versions = |count| format!("{count} key version{}", if count == 1 { "" } else { "s" });
    let mut found = Vec::new();
    let problem = folder.problem.as_ref().map(|why| format!("; {why}")).unwrap_or_default();
    let lacking = folder.covered.saturating_sub(folder.backed_up);
    if lacking > 0 {
        let names: Vec<&str> = folder.missing.iter().map(String::as_str).collect();
        let text =
            format!("the backup lacks {} ({}){problem}", versions(lacking), short_list(&names));
        found.push(warning(text, "start the nodes that are down, then quorate backup status"));
    } else if folder.problem.is_some() {
        let text = format!("the last pass of the backup left something out{problem}");
        found.push(warning(text, "remove the cause, then quorate backup status"));
    }
    if folder.uncovered > 0 {
        let text = format!("the backup order leaves out {}", versions(folder.uncovered));
        let mend = "quorate backup cover --key PATTERN, if that is not meant";
        found.push(finding(Severity::Notice, text, mend));
    }
    found
}

/// Reports receiving keys, each of which opens its node's shares in the files of a recovery.
fn receiving(backups: &Backups, cluster: &Cluster) -> Option<Finding> {
    let nodes = backups.registers.iter().filter(|(_, r)| r.is_receiving).map(|(node, _)| node);
    let nodes = Some(node_names(cluster.roster(), nodes)).filter(|names| !names.is_empty())?;
    Some(Finding {
        severity: Severity::Warning,
        about: "recovery",
        text: format!("a recovery is unfinished: its receiving key is still at {nodes}"),
        mend: "quorate recovery run DIR".into(),
    })
}

/// Reports a coordinator whose roster has none of today's nodes, so that no node can bring it theirs.
pub(crate) fn missed_recovery(cluster: &Cluster, coordinator_version: u32) -> Option<Finding> {
    let (known, _) = cluster.roster_at(coordinator_version)?;
    let is_gone = |node: &NodeEntry| cluster.roster().node_by_identity(&node.identity).is_none();
    known.nodes.iter().all(is_gone).then(|| Finding {
        severity: Severity::Critical,
        about: "recovery",
        text: format!(
            "the coordinator has roster version {coordinator_version}, from before a recovery, and \
             looks for the old nodes"
        ),
        mend: "quorate recovery run DIR brings it the roster".into(),
    })
}

fn held(keys: &[ListedKey]) -> Option<Finding> {
    let held = keys.iter().filter(|k| k.lifecycle == "disabled" && is_hold_revision(k.revision));
    let names: Vec<&str> = held.map(|key| key.name.as_str()).collect();
    let problem = "disabled since a recovery";
    let mend = "quorate recovery confirm DIR; or, if it was left disabled on purpose, quorate key \
                enable, key disable or key schedule-deletion";
    let found = keys::finding(&names, Severity::Warning, problem.into(), mend.into())?;
    Some(Finding { about: "recovery", ..found })
}
