//! Formats what a recovery saves and loses, and the parts that all its reports share.

use crate::{
    io::output::{count, table},
    render::{action_name, time, version_title},
};
use quorate_client::recovery::{
    DamagedFile, Doubts, Generation, Outlook, PartlySigned, VersionId, VersionShares,
};
use quorate_crypto::PublicKey;
use quorate_recovery::Rival;
use quorate_types::{
    Hash, KeyName, Millis, Order, VerifiedOrder, authority::proof::stated_effect, text::one_line,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fmt::Display, path::Path};

/// The most items of a list in text. JSON has them all.
const SHOWN: usize = 8;
pub(super) const UNPROVEN: &str = "signed, but not proven in effect; they only take away";
pub(super) const OLD_PIECES: &str = "WARNING: RSA pieces come back unchanged, so old disks and \
    copies add up with the new nodes until the last `recovery confirm`, or `share refresh`, has \
    refreshed";
const SECOND_SEAT: &str = "DANGER: --danger-concentrated gives a node the RSA pieces of a second \
    seat, so that it counts twice towards the threshold of";

/// Lists the first items, and counts the others.
pub(super) fn some<T: Display>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    let shown: Vec<String> = items.by_ref().take(SHOWN).map(|item| item.to_string()).collect();
    match items.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more (--output json lists all)", shown.join(", ")),
    }
}

/// Returns a line that lists items, unless there are none.
pub(super) fn listed<T: Display>(what: &str, items: impl IntoIterator<Item = T>) -> Option<String> {
    Some(some(items)).filter(|list| !list.is_empty()).map(|list| format!("{what}: {list}"))
}

pub(super) fn strings<T: Display>(items: impl IntoIterator<Item = T>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

pub(super) fn title((key, version): &VersionId) -> String {
    version_title(key.as_str(), version.get())
}

pub(super) fn versions_json(versions: &[VersionId]) -> Value {
    versions.iter().map(|(key, v)| json!({ "key": key.as_str(), "version": v.get() })).collect()
}

pub(super) fn short(key: &PublicKey) -> String {
    format!("{:.8}", key.to_string())
}

/// Formats a path as one word of a shell.
pub(super) fn word(path: &Path) -> String {
    let text = one_line(&path.display().to_string());
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if is_plain { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

pub(super) fn order_title(order: &VerifiedOrder) -> String {
    describe(order.order(), order.hash())
}

fn describe(order: &Order, hash: Hash) -> String {
    let (action, at) = (&order.action, time(order.issued_at));
    let key = action.key().map(|key| format!(" of {key}")).unwrap_or_default();
    format!("{}{key} at {at} ({})", action_name(action), hash.short())
}

/// Warns of withdrawals before any node was asked about them.
pub(super) fn partly_signed_lines(orders: &[PartlySigned]) -> Vec<String> {
    let remedy = "  It may have taken effect, or have been vetoed or given up. `recovery confirm` asks \
                  the new nodes, and says whether to repeat it";
    withdrawal_lines(orders, "no source has it with enough signatures", remedy)
}

/// Warns of withdrawals that contradict what the nodes have signed.
pub(super) fn lacking_lines(orders: &[PartlySigned]) -> Vec<String> {
    let remedy = "  Repeat it between `recovery run` and `recovery confirm`, which keeps its keys \
                  disabled. If it was given up or vetoed, remove its .partial file from withdrawals/ \
                  in the home";
    withdrawal_lines(orders, "the nodes lack it: repeat it", remedy)
}

fn withdrawal_lines(orders: &[PartlySigned], finding: &str, remedy: &str) -> Vec<String> {
    let line = |found: &PartlySigned| {
        // An order that does not name the value before it counts as giving and as withdrawing.
        let what = if stated_effect(&found.order).gives {
            "order, which may withdraw something"
        } else {
            "withdrawal"
        };
        format!(
            "WARNING: you signed this {what} (or an operator among the sources did), and {finding}: {}",
            describe(&found.order, found.hash)
        )
    };
    orders.iter().map(line).chain(orders.first().map(|_| remedy.to_owned())).collect()
}

/// Says where the sources end. It claims no completeness, which nothing proves.
pub(super) fn reach_line(known_until: Millis) -> String {
    if known_until == Millis(0) {
        return "no disk or backup tells its age: any withdrawal or key may be missing".into();
    }
    format!(
        "the disks and backups reach to {}: later withdrawals may be missing, and keys created later \
         are unknown and LOST, unless listed here. A disk that ran from a snapshot also lacks what \
         was ordered since that snapshot",
        time(known_until)
    )
}

pub(super) fn damage_line(files: &[DamagedFile]) -> Option<String> {
    let file = |file: &DamagedFile| format!("{} ({})", word(&file.path), one_line(&file.reason));
    listed("DAMAGED or useless files", files.iter().map(file))
}

pub(super) fn damage_json(files: &[DamagedFile]) -> Value {
    let file =
        |f: &DamagedFile| json!({ "file": f.path.display().to_string(), "reason": f.reason });
    files.iter().map(file).collect()
}

pub(super) fn custodians(generation: &Generation) -> String {
    let names = strings(generation.custodians().iter().map(|card| &card.body().name));
    let (k, number) = (generation.threshold().get(), generation.number());
    format!("{k} of the custodians {} (generation {number})", names.join(", "))
}

pub(super) fn lines(outlook: &Outlook) -> Vec<String> {
    let mut lines = saved_lines(outlook);
    lines.extend(listed(OLD_PIECES, outlook.old_pieces.iter().map(title)));
    let seated =
        outlook.second_seats.iter().map(|(id, node)| format!("{} (node {node})", title(id)));
    lines.extend(listed(SECOND_SEAT, seated));
    let lost = outlook.lost.iter().map(|shares| {
        let (version, found, needed) = (title(&shares.id), shares.found, shares.threshold);
        if found < needed {
            format!("{version} ({found} of {needed} shares)")
        } else {
            format!(
                "{version} (an RSA or hybrid key whose seats the roster has too few nodes to fill)"
            )
        }
    });
    lines.extend(listed("LOST, unless more shares turn up", lost));
    let dated = |(key, at): (&KeyName, &Millis)| format!("{key} ({})", time(*at));
    let deleted = outlook.deleted.iter().map(dated);
    lines.extend(listed("deleted and left out, unless --revive names them", deleted));
    let undeleted = outlook.undeleted.iter().map(dated);
    lines.extend(listed("deletion dropped; they stay disabled, so order it again", undeleted));
    let dated = |((key, version), at): (&VersionId, &Millis)| {
        format!("{key} version {version} ({})", time(*at))
    };
    let deleted = outlook.deleted_versions.iter().map(dated);
    lines.extend(listed("deleted and left out, unless --revive names their key", deleted));
    let doomed = outlook.doomed_versions.iter().map(dated);
    lines.extend(listed("destroyed in a week or at that date, unless you cancel it", doomed));
    // The doubts name the others, with what they need.
    let only_ordered = outlook.only_ordered.difference(&outlook.doubts.unbelieved_keys);
    lines.extend(listed("known only from orders, and not saved", only_ordered));
    lines.extend(doubt_lines(&outlook.doubts));
    lines.extend(rival_lines(&outlook.rivals));
    lines.extend(listed(UNPROVEN, outlook.unproven.iter().map(order_title)));
    lines.extend(listed("DOUBT: access or state is not proven", &outlook.doubts.unproven_keys));
    lines.push(reach_line(outlook.known_until));
    lines.extend(disk_lines(outlook));
    lines.push("schedules and backups end with a recovery, and must be ordered again".into());
    lines
}

fn saved_lines(outlook: &Outlook) -> Vec<String> {
    let mut by_origin: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for shares in &outlook.saved {
        let disks = format!("the disks of nodes {}", strings(&shares.on_disks).join(", "));
        let origin = match (shares.needs_custodians(), shares.on_disks.is_empty()) {
            (false, _) => format!("{} of {disks}", shares.threshold),
            (true, true) => "custodians".into(),
            (true, false) => format!("custodians and {disks}"),
        };
        by_origin.entry(origin).or_default().push(title(&shares.id));
    }
    let saved = count(outlook.saved.len(), "key version", "key versions");
    let mut lines = vec![format!("{saved} can come back from these sources, disabled")];
    lines.extend(by_origin.iter().map(|(origin, all)| format!("  from {origin}: {}", some(all))));
    lines.extend(outlook.custodians.iter().map(|g| format!("  {} must deal", custodians(g))));
    lines
}

pub(super) fn doubt_lines(doubts: &Doubts) -> Vec<String> {
    let seal = "DOUBT: no source has the whole newest seal, so what former operators or nodes signed \
                may count. Add a home or an offer that has it";
    let fork = "DOUBT: a source has rosters that contradict these. Find out who signed them";
    let orders = format!(
        "DOUBT: left out {} of former operators",
        count(doubts.unbelieved_orders, "order", "orders")
    );
    let former = "DOUBT: made by former operators or nodes, and left out unless --adopt names them";
    let lines = [
        doubts.lacks_seal.then(|| seal.into()),
        doubts.has_fork.then(|| fork.into()),
        listed("DOUBT: ignored files of other clusters", &doubts.other_clusters),
        listed(former, &doubts.unbelieved_keys),
        (doubts.unbelieved_orders > 0).then_some(orders),
        listed(
            "DOUBT: left out, since they have two public keys",
            doubts.ambiguous.iter().map(title),
        ),
        listed(
            "DOUBT: nodes that backed up a wrong share",
            doubts.faulty_dealers.iter().map(short),
        ),
    ];
    lines.into_iter().flatten().collect()
}

/// Lists every rival, since operators choose among them.
pub(super) fn rival_lines(rivals: &[Rival]) -> impl Iterator<Item = String> {
    rivals.iter().map(|Rival { version, id, ordered_at, is_current, is_kept, .. }| {
        let whose = if *is_current { "in service" } else { "not in service" };
        let fate = if *is_kept { "kept" } else { "LEFT OUT" };
        let (name, at, key) = (title(version), time(*ordered_at), &version.0);
        format!(
            "CLASH: {name} of {at}, {whose}, is {fate} (--adopt {key} --choose {id:016x} keeps it)"
        )
    })
}

fn disk_lines(outlook: &Outlook) -> Vec<String> {
    if outlook.disks.is_empty() {
        return vec!["no old disk is among the sources, and so none of the nodes' logs".into()];
    }
    let mut rows = vec![strings(["DISK", "IDENTITY", "LOG ENTRIES", "LAST ENTRY"])];
    for disk in &outlook.disks {
        let name = outlook.cluster.entry_of(&disk.identity).map(|node| node.name.to_string());
        let at = if disk.logged_at > Millis(0) { time(disk.logged_at) } else { "unknown".into() };
        let length = disk.log_length.to_string();
        rows.push(vec![name.unwrap_or_default(), short(&disk.identity), length, at]);
    }
    rows[1..].sort();
    vec![table(&rows), "later log entries are lost: keep the old disks as evidence".into()]
}

pub(super) fn json(outlook: &Outlook) -> Value {
    let shares = |s: &VersionShares| {
        json!({
            "key": s.id.0.as_str(), "version": s.id.1.get(), "epoch": s.epoch,
            "threshold": s.threshold, "found": s.found, "needs_custodians": s.needs_custodians(),
            "disks": s.on_disks.iter().map(|node| node.get()).collect::<Vec<_>>(),
        })
    };
    let dated = |keys: &BTreeMap<KeyName, Millis>| -> Value {
        keys.iter().map(|(key, at)| json!({ "key": key.as_str(), "deletion": at.0 })).collect()
    };
    let dated_versions = |versions: &BTreeMap<VersionId, Millis>| -> Value {
        let entry = |((key, version), at): (&VersionId, &Millis)| json!({ "key": key.as_str(), "version": version.get(), "deletion": at.0 });
        versions.iter().map(entry).collect()
    };
    let doubts = &outlook.doubts;
    json!({
        "saved": outlook.saved.iter().map(shares).collect::<Vec<_>>(),
        "old_pieces": versions_json(&outlook.old_pieces),
        "second_seats": outlook.second_seats.iter().map(|((key, version), node)| json!({
            "key": key.as_str(), "version": version.get(), "node": node.get(),
        })).collect::<Vec<_>>(),
        "lost": outlook.lost.iter().map(shares).collect::<Vec<_>>(),
        "deleted": dated(&outlook.deleted),
        "deletion_dropped": dated(&outlook.undeleted),
        "deleted_versions": dated_versions(&outlook.deleted_versions),
        "versions_awaiting_deletion": dated_versions(&outlook.doomed_versions),
        "clashes": outlook.rivals.iter().map(|rival| json!({
            "key": rival.version.0.as_str(), "version": rival.version.1.get(),
            "id": format!("{:016x}", rival.id), "current": rival.is_current, "kept": rival.is_kept,
        })).collect::<Vec<_>>(),
        "only_ordered": strings(&outlook.only_ordered),
        "state_at": outlook.state_at.0,
        "known_until": outlook.known_until.0,
        "custodians": outlook.custodians.iter().map(|generation| json!({
            "generation": generation.number(), "threshold": generation.threshold().get(),
            "names": strings(generation.custodians().iter().map(|card| &card.body().name)),
        })).collect::<Vec<_>>(),
        "disks": outlook.disks.iter().map(|disk| json!({
            "node": outlook.cluster.entry_of(&disk.identity).map(|node| node.index.get()),
            "identity": disk.identity.to_string(),
            "log_length": disk.log_length, "logged_at": disk.logged_at.0,
        })).collect::<Vec<_>>(),
        "doubts": {
            "lacks_seal": doubts.lacks_seal, "has_fork": doubts.has_fork,
            "other_clusters": strings(&doubts.other_clusters),
            "unbelieved_keys": strings(&doubts.unbelieved_keys),
            "unproven_keys": strings(&doubts.unproven_keys), "unproven_orders": strings(&doubts.unproven_orders),
            "unbelieved_orders": doubts.unbelieved_orders,
            "ambiguous": versions_json(&Vec::from_iter(doubts.ambiguous.iter().cloned())),
            "faulty_dealers": strings(&doubts.faulty_dealers),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_are_counted() {
        assert_eq!(listed("keys", 1..=2).as_deref(), Some("keys: 1, 2"));
        assert_eq!(listed("keys", 0..0), None);
        assert!(some(1..=10_000).starts_with("1, 2, 3, 4, 5, 6, 7, 8 and 9992 more"));
    }

    #[test]
    fn paths_in_commands_stay_one_word() {
        assert_eq!(word(Path::new("a/b.qvol")), "a/b.qvol");
        assert_eq!(word(Path::new("it's $x")), r"'it'\''s $x'");
    }
}
