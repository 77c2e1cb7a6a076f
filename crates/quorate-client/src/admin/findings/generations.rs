//! Findings about the backup order and the custodians, for `cluster status` and `backup status`.

use super::{Finding, Severity, short_list};
use crate::{
    admin::backups::until_destroyed,
    timing::{CHECK_STALE_AFTER, GENERATION_NOTICE},
};
use quorate_recovery::{Finding as Stated, GenerationAccount, Papers, Pause, VerifiedDecree};
use quorate_types::{Cluster, Millis};
use std::{collections::BTreeSet, time::Duration};

const START: &str =
    "custodians make new seeds (quorate custodian keygen), then quorate backup start";
const CHECK: &str =
    "each runs quorate custodian check DIR --out NOTE; then quorate backup submit NOTE";
const COVER: &str = "quorate backup cover renews it; quorate backup stop ends backups";

/// Judges every generation. `is_paused` states that most nodes do not obey the newest order, and
/// `unchecked` is the severity of too few checks.
pub(crate) fn findings(
    papers: &Papers,
    cluster: &Cluster,
    is_paused: bool,
    unchecked: Severity,
    now: Millis,
) -> Vec<Finding> {
    let newest = papers.newest_backup();
    let current = newest.and_then(|order| order.backup()?.generation.as_ref());
    let pause = (newest.filter(|_| is_paused))
        .map(|order| Pause::from_rosters(cluster, order).unwrap_or(Pause::Undelivered));
    let mut found = Vec::from_iter(pause.map(paused));
    for account in papers.generations() {
        if Some(&account.generation) != current {
            found.extend(surviving(account, now));
            continue;
        }
        found.extend(lost_seeds(account));
        // After a recovery the seeds are to be replaced, so nobody should spend work on them.
        if pause != Some(Pause::Recovery) && !account.has_ended() {
            found.extend(due(account, now));
            found.extend(too_few_checks(account, unchecked).or_else(|| old_checks(account, now)));
            found.extend(failed_checks(account, cluster));
            found.extend(former_operators(account, papers, cluster));
        }
    }
    found
}

fn paused(pause: Pause) -> Finding {
    let (cause, mend) = match pause {
        Pause::Recovery => (" since a recovery", START),
        Pause::Operators => (": too few of their order's signers are still operators", COVER),
        _ => (": most nodes did not get their order in time", COVER),
    };
    warning(format!("backups are paused{cause}"), mend)
}

fn lost_seeds(account: &GenerationAccount) -> Option<Finding> {
    let (number, destroyed) = (account.generation.number(), account.destroyed.len());
    if account.has_ended() {
        let text = format!("too few seeds of generation {number} are left to open the backup");
        return Some(finding(Severity::Critical, text, START));
    }
    let text = format!("generation {number} is in force, and has lost {destroyed} of its seeds");
    (destroyed > 0).then(|| warning(text, START))
}

fn due(account: &GenerationAccount, now: Millis) -> Option<Finding> {
    let (number, due) = (account.generation.number(), account.generation.ends_at());
    let Some(left) = due.0.checked_sub(now.0) else {
        return Some(warning(format!("generation {number} was due to be replaced {due}"), START));
    };
    let text = format!("generation {number} is due to be replaced {due}");
    (Duration::from_millis(left) <= GENERATION_NOTICE)
        .then(|| finding(Severity::Notice, text, START))
}

fn too_few_checks(account: &GenerationAccount, severity: Severity) -> Option<Finding> {
    let (checked, k) = (account.content_custodians().count(), account.generation.threshold());
    let text = format!("the backup has good checks from {checked} of the {k} custodians needed");
    (checked < k.as_usize()).then(|| finding(severity, text, CHECK))
}

/// Reports checks that no longer show that the pages exist.
fn old_checks(account: &GenerationAccount, now: Millis) -> Option<Finding> {
    let notes = account.content_custodians().filter_map(|card| account.checks.get(card.author()));
    let ages = notes.map(|note| Duration::from_millis(now.0.saturating_sub(note.body().at.0)));
    let recent = ages.filter(|age| *age <= CHECK_STALE_AFTER).count();
    let k = account.generation.threshold();
    let text =
        format!("only {recent} of the {k} custodians needed have checked the backup within a year");
    (recent < k.as_usize()).then(|| warning(text, CHECK))
}

/// Reports operators who have left since a generation began. With a quorum of their time, they can
/// show its custodians a chain that forks before they left, with the parcels of that time.
fn former_operators(
    account: &GenerationAccount,
    papers: &Papers,
    cluster: &Cluster,
) -> Option<Finding> {
    let names_it = |order: &&VerifiedDecree| {
        order.backup().and_then(|order| order.generation.as_ref()) == Some(&account.generation)
    };
    let first = papers.decrees().filter(names_it).map(|o| o.decree().roster_version).min()?;
    let (newest, mut names, mut severity) = (cluster.roster(), BTreeSet::new(), Severity::Notice);
    for (roster, _) in (first..newest.version).filter_map(|version| cluster.roster_at(version)) {
        let former = || roster.operators.iter().filter(|o| !newest.keeps(o));
        names.extend(former().map(|operator| operator.plain_name().to_string()));
        if former().count() >= usize::from(roster.quorum) {
            severity = Severity::Warning;
        }
    }
    let (number, names) =
        (account.generation.number(), Vec::from_iter(names.iter().map(String::as_str)));
    (!names.is_empty()).then(|| {
        let text = format!(
            "former operators ({}) can still sign a recovery that looks valid to the custodians of \
             generation {number}",
            short_list(&names)
        );
        finding(severity, text, START)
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

pub(super) fn warning(text: String, mend: &str) -> Finding {
    finding(Severity::Warning, text, mend)
}

pub(super) fn finding(severity: Severity, text: String, mend: &str) -> Finding {
    Finding { severity, about: "backups", text, mend: mend.into() }
}
