//! The rules about the rotation of node identities.

use super::{about_keys, about_nodes, codes, days_since, known, nodes::is_offline};
use crate::{
    diagnostic::{Code, Diagnostic, Field, Severity},
    snapshot::{
        Snapshot,
        health::{KeyHealth, OpenRenewal, Renewals, Shares},
    },
};
use quorate_types::{KeyName, Millis, NodeIndex, renewal_report::SeatingUse};

/// Reports open renewals, old homes that remain, and the hybrid version that runs out of slots first.
pub(super) fn unfinished(renewals: &Renewals) -> Vec<Diagnostic> {
    let (unconfirmed, proven): (Vec<_>, Vec<_>) =
        renewals.open.iter().partition(|renewal| renewal.is_unconfirmed);
    let mut found: Vec<_> = proven.into_iter().map(open).collect();
    found.extend(about_nodes(&codes::HOME_NOT_ERASED, &renewals.unerased));
    found.extend(about_keys(&codes::RSA_SHARES_RESTORED, &renewals.saved_pieces));
    // One silent node leaves many renewals without proof, and the last of them names all such nodes.
    let lacking = unconfirmed.last().map(|renewal| Field::detail(&renewal.lacking));
    let shared = about_nodes(&codes::RENEWAL_UNCONFIRMED, unconfirmed.iter().map(|r| &r.name));
    found.extend(shared.map(|found| found.with_some("lacking", lacking)));
    found.extend(renewals.fullest_seating.as_ref().and_then(share_slots));
    found
}

/// Returns whether a renewal has a warning, which stands for the faults that it will mend. One that only
/// lacks reports has a notice, and must hide nothing.
pub(super) fn is_under_way(snapshot: &Snapshot) -> bool {
    let mut open = snapshot.health.renewals.iter().flat_map(|renewals| &renewals.open);
    open.any(|renewal| !renewal.is_unconfirmed)
}

/// Leaves one way on while a node that does not answer is being renewed or replaced.
pub(super) fn align_advice(found: &mut [Diagnostic], snapshot: &Snapshot) {
    let health = &snapshot.health;
    let open = health.renewals.iter().flat_map(|renewals| &renewals.open);
    let open: Vec<_> = open.filter(|renewal| !renewal.is_unconfirmed).collect();
    for node in known(&health.nodes).iter().filter(|node| is_offline(node)) {
        let is_its = |index: NodeIndex| u32::from(index.get()) == node.index;
        let is_open = open.iter().any(|renewal| index(snapshot, renewal).is_some_and(is_its));
        let mut proposed = known(&health.inbox).iter().filter_map(|entry| entry.renews.as_ref());
        let is_proposed = proposed.any(|name| name.as_str() == node.name);
        // Any other advice has a reason of its own, such as a key below its threshold.
        for finding in found.iter_mut().filter(|finding| finding.advice == finding.code.advice) {
            let is_loss = finding.is(&codes::NODE_OFFLINE)
                && finding.fields.get("node") == Some(&Field::from(node.index));
            let waiting = [&codes::RENEWAL_OPEN, &codes::SCHEDULE_PAUSED, &codes::MANDATE_STRANDED];
            if is_loss && is_proposed {
                finding.advice = codes::START_OR_SIGN;
            } else if is_loss && is_open {
                finding.advice = codes::START_SUCCESSOR;
            } else if is_open && waiting.iter().any(|code| finding.is(code)) {
                finding.advice = codes::AWAIT_SUCCESSOR;
            }
        }
    }
}

/// Names the key versions that keep a renewal open because too few of their shares are left to move.
pub(super) fn name_lost_keys(found: &mut [Diagnostic], snapshot: &Snapshot, keys: &[KeyHealth]) {
    let nodes = known(&snapshot.health.nodes);
    let is_away = |index: &&u32| nodes.iter().any(|n| n.index == **index && n.outage.is_some());
    let open = snapshot.health.renewals.iter().flat_map(|renewals| &renewals.open);
    for renewal in open.filter(|renewal| renewal.unmoved.is_some()) {
        let Some(former) = index(snapshot, renewal) else { continue };
        // A node that is away may come back with its share.
        let is_lost = |shares: &Shares| {
            shares.missing.contains(&former.get().into())
                && shares.serving.len() + shares.missing.iter().filter(is_away).count()
                    < shares.threshold
        };
        let versions = keys.iter().flat_map(|key| key.versions.iter().map(move |v| (key, v)));
        let lost: Vec<_> = versions.filter(|(_, shares)| is_lost(shares)).collect();
        let is_its = |found: &&mut Diagnostic| {
            found.is(&codes::RENEWAL_OPEN)
                && found.fields.get("name") == Some(&Field::from(&renewal.name))
        };
        let Some(finding) = found.iter_mut().find(is_its).filter(|_| !lost.is_empty()) else {
            continue;
        };
        let labels = lost.iter().map(|(key, v)| format!("{} version {}", key.name, v.version));
        let named = finding.clone().with("lost", Field::Details(labels.collect()));
        let is_undecided = |(key, shares): &&(&KeyHealth, &Shares)| {
            let state = KeyName::new(key.name.as_str()).ok().and_then(|name| snapshot.state(&name));
            let is_listed = state.map_or(key.version_deletion.is_some(), |state| {
                state.version_deletions().keys().any(|version| version.get() == shares.version)
            });
            key.deletion.is_none() && !is_listed
        };
        *finding = match lost.iter().find(is_undecided) {
            // The deletion of the whole key would take its sound versions along.
            Some((key, shares)) => named
                .with("key", &key.name)
                .with_some("version", (!key.versions.iter().all(is_lost)).then_some(shares.version))
                .advising(codes::GIVE_UP_LOST),
            None => named.advising(codes::AWAIT_DESTRUCTION),
        };
    }
}

/// Finds a renewal's node by its former name, which a replacement can change.
fn index(snapshot: &Snapshot, renewal: &OpenRenewal) -> Option<NodeIndex> {
    let rosters = (1..=snapshot.roster.version).rev().filter_map(|v| snapshot.cluster.roster_at(v));
    let mut nodes = rosters.flat_map(|(roster, _)| &roster.nodes);
    nodes.find(|node| node.name == renewal.name).map(|node| node.index)
}

/// Reports the identities that are older than `limit` milliseconds.
#[must_use]
pub fn too_old(code: &'static Code, all: &Renewals, limit: u64, now: Millis) -> Option<Diagnostic> {
    let old = all.identities.iter().filter(|(_, since)| since.plus(limit) < now);
    let days = old.clone().map(|(_, since)| days_since(*since, now)).max()?;
    Some(about_nodes(code, old.map(|(name, _)| name))?.with("days", days))
}

fn open(renewal: &OpenRenewal) -> Diagnostic {
    let found = Diagnostic::new(&codes::RENEWAL_OPEN).with("name", &renewal.name);
    let found = found.with("since", renewal.since).with("lacking", Field::detail(&renewal.lacking));
    match &renewal.unmoved {
        Some(key) => found.with("key", key),
        None => found.advising(codes::AWAIT_ROSTER),
    }
}

/// Reports a hybrid version that can follow only a few more rounds of renewals.
#[must_use]
pub fn share_slots(used: &SeatingUse) -> Option<Diagnostic> {
    let severity = match used.rounds_left() {
        rounds if rounds <= WARNING_ROUNDS => Severity::Warning,
        rounds if rounds <= NOTICE_ROUNDS => Severity::Notice,
        _ => return None,
    };
    let found = match used.renewals_left() {
        0 => Diagnostic::new(&codes::SHARE_SLOTS_EXHAUSTED),
        left => Diagnostic::new(&codes::SHARE_SLOTS_LOW).with("left", left),
    };
    let found = found.with("key", &used.key).with("version", used.version);
    Some(found.with("seats", used.seats).with("holders", used.holders).rated(severity))
}

/// The rounds of renewals for which the slots must last to cause no notice: two years of quarters.
const NOTICE_ROUNDS: usize = 8;
/// The same for a warning, which leaves a year to re-encrypt, and the 30 days of a deletion.
const WARNING_ROUNDS: usize = 4;
