//! Findings about backups, and about a recovery that is not finished. Backups that are off are none.

use super::{Finding, Severity, keys, node_names, short_list};
use crate::{
    admin::backups::{Backups, State, until_destroyed},
    network::api::{BackupStatus, ListedKey},
};
use quorate_recovery::{Finding as Stated, GenerationAccount, is_hold_revision};
use quorate_rpc::FaultKind;
use quorate_types::{Cluster, Millis};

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
        State::Paused(_) => vec![warning(
            "backups are paused: most nodes do not obey the newest order, as after a recovery or a \
             change of operators"
                .into(),
            "quorate backup cover renews it; quorate backup stop ends backups",
        )],
        State::On(_) => disobeying(backups, cluster)
            .into_iter()
            .chain(folder(backups.current_folder()))
            .collect(),
    };
    for account in backups.papers.generations() {
        if state.account().is_some_and(|current| current.generation == account.generation) {
            found.extend(lifetime(account, now));
            found.extend(unchecked(account));
            found.extend(failed_checks(account, cluster));
        } else {
            found.extend(surviving(account, now));
        }
    }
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

/// Judges the seeds of the generation to which nodes deal.
fn lifetime(account: &GenerationAccount, now: Millis) -> Option<Finding> {
    let (number, due) = (account.generation.number(), account.generation.ends_at());
    let mend = "custodians make new seeds (quorate custodian keygen), then quorate backup start";
    if account.has_ended() {
        let text = format!("too few seeds of generation {number} are left to open the backup");
        return Some(finding(Severity::Critical, text, mend));
    }
    (due < now).then(|| warning(format!("generation {number} was due to be replaced {due}"), mend))
}

fn unchecked(account: &GenerationAccount) -> Option<Finding> {
    let (checked, k) = (account.content_custodians().count(), account.generation.threshold());
    (checked < k.as_usize() && !account.has_ended()).then(|| {
        let text =
            format!("the backup has good checks from {checked} of the {k} custodians needed");
        let mend =
            "each runs quorate custodian check DIR --out NOTE; then quorate backup submit NOTE";
        finding(Severity::Notice, text, mend)
    })
}

fn failed_checks(account: &GenerationAccount, cluster: &Cluster) -> Vec<Finding> {
    let mut found = Vec::new();
    for card in account.generation.custodians() {
        let stated = account.checks.get(card.author()).map(|note| &note.body().finding);
        let Some(Stated::Checked { bad, faulty, .. }) = stated else { continue };
        let name = &card.body().name;
        if *bad > 0 {
            found.push(warning(
                format!(
                    "custodian {name} reports too few good values for {bad} of the key versions"
                ),
                "quorate backup fetch DIR and check again; if it stays, quorate backup start",
            ));
        }
        let dealer = |key| cluster.entry_of(key).map_or("an unknown node", |n| n.name.as_str());
        let dealers: Vec<&str> = faulty.iter().map(dealer).collect();
        if !dealers.is_empty() {
            found.push(warning(
                format!("custodian {name} reports wrong values from {}", short_list(&dealers)),
                "if other custodians agree, quorate cluster replace NODE, then quorate backup start",
            ));
        }
    }
    found
}

/// Reports an earlier generation that can still bring keys back, including deleted ones.
fn surviving(account: &GenerationAccount, now: Millis) -> Option<Finding> {
    let generation = &account.generation;
    let severity = if generation.ends_at() < now { Severity::Warning } else { Severity::Notice };
    (!account.has_ended()).then(|| {
        let (k, number, until) = (generation.threshold(), generation.number(), until_destroyed(account));
        finding(
            severity,
            format!("{k} custodians of the earlier generation {number} can open its backup {until}"),
            "once it is not needed, each runs quorate custodian destroy DIR --out NOTE; then quorate \
             backup submit NOTE",
        )
    })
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

fn held(keys: &[ListedKey]) -> Option<Finding> {
    let held = keys.iter().filter(|k| k.lifecycle == "disabled" && is_hold_revision(k.revision));
    let names: Vec<&str> = held.map(|key| key.name.as_str()).collect();
    let (problem, mend) = ("disabled since a recovery", "quorate recovery confirm DIR");
    let found = keys::finding(&names, Severity::Warning, problem.into(), mend.into())?;
    Some(Finding { about: "recovery", ..found })
}

fn warning(text: String, mend: &str) -> Finding {
    finding(Severity::Warning, text, mend)
}

fn finding(severity: Severity, text: String, mend: &str) -> Finding {
    Finding { severity, about: "backups", text, mend: mend.into() }
}
