//! Whether each key can be used, and can take further orders.

use super::{MONTH, about_keys, codes, erasures, known, node_name, nodes, renewals, some_names};
use crate::{
    diagnostic::{Diagnostic, Field, Severity},
    diff::can_be_met,
    snapshot::{
        Key, Snapshot, Unknown, Version,
        health::{KeyHealth, Node, Shares},
    },
    viability::{Placement, Requirement, Viability, assess},
};
use quorate_types::{
    Cluster, Demands, Disabled, Grantee, KeyName, Member, Millis, Ownership, SetAccess,
};
use std::collections::BTreeMap;

/// Joins the nodes' reports on keys with the signed orders. If nodes were not asked, as in a
/// prediction, each member that is in the roster counts as serving.
pub(super) fn inventory(snapshot: &Snapshot) -> Vec<KeyHealth> {
    let mut keys = match &snapshot.health.keys {
        Ok(listed) => listed.clone(),
        Err(Unknown::OutOfScope) => {
            let keys = snapshot.keys.iter().flatten().filter(|(_, key)| key.exists());
            keys.map(|(name, key)| as_ordered(snapshot, name, key)).collect()
        }
        Err(_) => Vec::new(),
    };
    for key in keys.iter_mut().filter(|key| !key.versions.is_empty()) {
        let Ok(name) = KeyName::new(key.name.as_str()) else { continue };
        if let Some(state) = snapshot.state(&name) {
            key.is_disabled = state.disabled == Disabled::All;
            key.deletion = key.deletion.or(state.deletion);
        }
        key.is_ungranted |= snapshot.access(&name).is_some_and(|all| !has_user(snapshot, all));
    }
    erasures::retire(snapshot, &mut keys);
    keys
}

fn as_ordered(snapshot: &Snapshot, name: &KeyName, key: &Key) -> KeyHealth {
    let shares = |Version { terms, .. }: &Version| {
        let stays = |member: &&Member| snapshot.roster.node_by_identity(&member.identity).is_some();
        let (serving, missing) = terms.committee.members().iter().partition(stays);
        let indices = |all: Vec<&Member>| all.iter().map(|m| u32::from(m.index.get())).collect();
        Shares {
            version: terms.version.get(),
            threshold: terms.committee.threshold().as_usize(),
            serving: indices(serving),
            missing: indices(missing),
        }
    };
    KeyHealth {
        name: name.to_string(),
        versions: snapshot.kept_versions(key).map(shares).collect(),
        is_hybrid: key.newest().terms.scheme().is_hybrid(),
        ..KeyHealth::default()
    }
}

fn has_user(snapshot: &Snapshot, access: &SetAccess) -> bool {
    let mut valid = access.grants.iter().filter(|g| g.until.is_none_or(|end| snapshot.now <= end));
    valid.any(|grant| can_be_met(grant) && !is_nobody(snapshot, &grant.to))
}

/// Returns whether a grantee is known to be a revoked client, or a group of none but those.
pub(super) fn is_nobody(snapshot: &Snapshot, to: &Grantee) -> bool {
    let Grantee::Group(name) = to else { return snapshot.is_void(to) };
    snapshot.group(name).is_some_and(|group| {
        group.members.iter().all(|member| snapshot.is_revoked(&member.client))
            && group.issuers.iter().all(|issuer| snapshot.is_revoked(&issuer.key))
    })
}

/// Finds keys that are below their threshold, at it, or missing on a node. The last leaves out lost
/// nodes if those `are_reported` themselves.
#[must_use]
pub fn shares(keys: &[KeyHealth], nodes: &[Node], are_reported: bool) -> Vec<Diagnostic> {
    let is = |test: fn(&Node) -> bool, index| nodes.iter().any(|n| n.index == index && test(n));
    let [mut below, mut read_only, mut at, mut hybrid_at, mut degraded] = [const { Vec::new() }; 5];
    let mut is_any_down = false;
    for key in keys {
        let Some(newest) = key.versions.last() else { continue };
        let missing = || key.versions.iter().flat_map(|shares| &shares.missing).copied();
        is_any_down |= missing().any(|node| is(nodes::is_offline, node));
        let list = match key.versions.iter().map(Shares::spare).min().flatten() {
            None => &mut below,
            _ if newest.serving.len() < key.wrap_quorum => &mut read_only,
            Some(0) if key.is_hybrid => &mut hybrid_at,
            Some(0) => &mut at,
            _ if missing().all(|node| are_reported && is(nodes::is_lost, node)) => continue,
            _ => &mut degraded,
        };
        list.push(&key.name);
    }
    let regain = if is_any_down { codes::START_NODES } else { codes::KEY_BELOW_THRESHOLD.advice };
    let found = [
        about_keys(&codes::KEY_BELOW_THRESHOLD, below).map(|found| found.advising(regain)),
        about_keys(&codes::KEY_READ_ONLY, read_only),
        about_keys(&codes::KEY_AT_THRESHOLD, at),
        about_keys(&codes::KEY_AT_THRESHOLD, hybrid_at).map(|f| f.advising(codes::ROTATE_HYBRID)),
        about_keys(&codes::KEY_DEGRADED, degraded),
    ];
    found.into_iter().flatten().collect()
}

/// Finds keys that await deletion, have no usable grant, or have one that expires soon. A disabled
/// key is retired on purpose, and needs no grant.
#[must_use]
pub fn access(keys: &[KeyHealth], now: Millis) -> Vec<Diagnostic> {
    let dated = |code, date: &dyn Fn(&KeyHealth) -> Option<Millis>| {
        let first = keys.iter().filter_map(date).min()?;
        let names = keys.iter().filter(|key| date(key).is_some()).map(|key| &key.name);
        Some(about_keys(code, names)?.with("time", first))
    };
    let is_overdue = |key: &KeyHealth| key.deletion.is_some_and(|at| at.plus(Millis::DAY) < now);
    let is_retired = |key: &KeyHealth| key.is_disabled && !is_overdue(key);
    let is_in_use = |key: &KeyHealth| !key.is_disabled && key.deletion.is_none();
    let deletion = &codes::DELETION_SCHEDULED;
    let advice =
        if keys.iter().any(is_overdue) { codes::DELETION_OVERDUE } else { deletion.advice };
    let ungranted = keys.iter().filter(|key| is_in_use(key) && key.is_ungranted);
    let soon = now.plus(MONTH * Millis::DAY);
    let found = [
        dated(deletion, &|key| key.deletion.filter(|_| !is_retired(key)))
            .map(|found| found.advising(advice)),
        dated(deletion, &|key| key.deletion.filter(|_| is_retired(key)))
            .map(|found| found.rated(Severity::Notice)),
        dated(&codes::VERSION_DELETION_SCHEDULED, &|key| {
            key.version_deletion.filter(|_| key.deletion.is_none())
        }),
        about_keys(&codes::KEY_UNGRANTED, ungranted.map(|key| &key.name)),
        dated(&codes::GRANTS_EXPIRING, &|key| {
            key.grants_end.filter(|end| *end < soon && is_in_use(key) && !key.is_ungranted)
        }),
    ];
    found.into_iter().flatten().collect()
}

/// Reports each chain that a node blocks, or whose history has two branches.
pub(super) fn forks(snapshot: &Snapshot) -> Vec<Diagnostic> {
    let mut chains = BTreeMap::<_, Vec<_>>::new();
    for fork in known(&snapshot.health.forks) {
        chains.entry(fork.key.as_ref()).or_default().push((Some(fork.node), fork.orders));
    }
    for (name, key) in snapshot.keys.iter().flatten() {
        key.fork.inspect(|orders| chains.entry(Some(name)).or_default().push((None, *orders)));
    }
    let found = chains.into_iter().filter_map(|(key, sides)| {
        let votes = |orders| sides.iter().filter(|(_, other)| *other == orders).count();
        let (_, [kept, refused]) = sides.iter().max_by_key(|(_, orders)| votes(*orders))?;
        let nodes =
            sides.iter().filter_map(|(node, _)| Some(node_name(&snapshot.roster, (*node)?)));
        let found = Diagnostic::new(&codes::ORDERS_FORKED).with_some("key", key);
        let found = found.with("kept", kept.to_string()).with("refused", refused.to_string());
        // Nodes record a fork between rivals, and none between attempts at the same creation.
        let ordered = key.and_then(|name| snapshot.key(name)?.versions.values().next_back());
        let is_retried = snapshot.health.forks.is_ok()
            && sides.iter().all(|(node, _)| node.is_none())
            && ordered.is_some_and(|version| !version.exists);
        let found = if is_retried { found.advising(codes::REPEAT_CREATION) } else { found };
        Some(found.with_some("nodes", some_names(nodes)))
    });
    found.take(MAX_FORKS).collect()
}

/// Finds the keys that have enough shares, and fail another requirement or just meet it.
pub(super) fn requirements(snapshot: &Snapshot, keys: &[KeyHealth]) -> Vec<Diagnostic> {
    let versions = keys.iter().flat_map(|key| placements(snapshot, key).map(move |v| (key, v)));
    unmet(snapshot, versions)
}

/// Judges the keys whose states were not read, by the demands that a coordinator lists for them.
/// Returns the findings, and the spare nodes of each key.
#[must_use]
pub fn listed_requirements(
    snapshot: &Snapshot,
    demands: &BTreeMap<&str, Demands>,
) -> (Vec<Diagnostic>, BTreeMap<String, i64>) {
    let (nodes, mut versions, mut spares) = (snapshot.surroundings(), Vec::new(), BTreeMap::new());
    for key in known(&snapshot.health.keys) {
        let Some(&demands) = demands.get(key.name.as_str()) else { continue };
        let own: Vec<_> = placements(snapshot, key).map(|v| Placement { demands, ..v }).collect();
        let least = own.iter().map(|version| assess(version, &nodes).spare).min();
        spares.extend(least.map(|spare| (key.name.clone(), spare)));
        if KeyName::new(key.name.as_str()).is_ok_and(|name| snapshot.state(&name).is_none()) {
            versions.extend(own.into_iter().map(|version| (key, version)));
        }
    }
    (unmet(snapshot, versions.into_iter()), spares)
}

fn unmet<'a>(
    snapshot: &Snapshot,
    versions: impl Iterator<Item = (&'a KeyHealth, Placement)>,
) -> Vec<Diagnostic> {
    let nodes = snapshot.surroundings();
    let [mut canaries, mut cosigners, mut tight, mut stranded] = [const { Vec::new() }; 4];
    for (key, version) in versions.filter(|(key, _)| key.deletion.is_none()) {
        let now = assess(&version, &nodes);
        let lasting = assess(&version.at_full_strength(), &nodes.at_full_strength());
        // Missing shares and freezes have findings of their own, and a disabled key is retired on
        // purpose.
        let counts = |v: &Viability| v.limit > Requirement::Consent && !key.is_disabled;
        match [now, lasting].into_iter().find(|v| v.spare < 0 && counts(v)).map(|v| v.limit) {
            Some(Requirement::Canaries) => canaries.push(&key.name),
            Some(_) => cosigners.push(&key.name),
            None if now.spare == 0 && lasting.spare > 0 && counts(&now) => tight.push(&key.name),
            None => {}
        }
        stranded.extend(now.is_stranded.then_some(&key.name));
    }
    let found = [
        about_keys(&codes::KEY_LACKS_CANARIES, canaries),
        about_keys(&codes::KEY_LACKS_COSIGNERS, cosigners),
        about_keys(&codes::KEY_AT_THRESHOLD, tight),
        about_keys(&codes::KEY_STRANDED, stranded),
    ];
    found.into_iter().flatten().collect()
}

/// Returns the listed versions of a key, with the requirements that the snapshot knows.
pub(super) fn placements<'a>(
    snapshot: &'a Snapshot,
    key: &'a KeyHealth,
) -> impl Iterator<Item = Placement> {
    let name = KeyName::new(key.name.as_str()).ok();
    key.versions.iter().filter_map(move |shares| Some(snapshot.as_held(name.as_ref()?, shares)))
}

/// Finds the keys that one holder could use alone, although their orders have no waiver.
pub(super) fn concentrated(snapshot: &Snapshot) -> Option<Diagnostic> {
    let is_held = |Version { terms, .. }: &Version| {
        let owners = Ownership::from_roster(&snapshot.roster, &terms.committee);
        !terms.danger_concentrated && owners.concentrated().next().is_some()
    };
    let keys = snapshot.keys.iter().flatten();
    let held = keys.filter(|(_, key)| snapshot.kept_versions(key).any(is_held));
    about_keys(&codes::KEY_CONCENTRATED, held.map(|(name, _)| name))
}

/// Names the shares that each serving node lacks, with the repair that supplies them.
pub(super) fn repairs(snapshot: &Snapshot, keys: &[KeyHealth]) -> Vec<Diagnostic> {
    // A renewal supplies its node's shares.
    if renewals::is_under_way(snapshot) {
        return Vec::new();
    }
    let nodes = known(&snapshot.health.nodes);
    let serves = |index| nodes.iter().any(|node| node.index == index && node.outage.is_none());
    let keys = keys.iter().filter(|key| key.deletion.is_none());
    let versions = keys.flat_map(|key| key.versions.iter().map(move |shares| (&key.name, shares)));
    // No repair helps a version that is below its threshold.
    let versions = versions.filter(|(_, shares)| shares.spare().is_some());
    let found = snapshot.roster.nodes.iter().filter_map(|node| {
        let index = Some(u32::from(node.index.get())).filter(|index| serves(*index))?;
        let lacking: Vec<_> =
            versions.clone().filter(|(_, v)| v.missing.contains(&index)).collect();
        let labels = lacking.iter().map(|(key, v)| format!("{key} version {}", v.version));
        let found = about_keys(&codes::SHARE_MISSING, lacking.iter().map(|(key, _)| key))?;
        let found =
            found.with("name", &node.name).with("versions", Field::Details(labels.collect()));
        let can_run = lacking.iter().all(|(_, shares)| shares.members().all(serves));
        Some(if can_run { found } else { found.advising(codes::REPAIR_LATER) })
    });
    found.collect()
}

/// Warns of ECDSA keys that do not refuse the first engine themselves, unless the cluster does.
pub fn first_engine(
    cluster: &Cluster,
    keys: impl IntoIterator<Item = impl ToString>,
) -> Option<Diagnostic> {
    about_keys(&codes::FIRST_ENGINE_ALLOWED, keys).filter(|_| !cluster.refuses_first_engine())
}

/// The most forks in one report. The others appear once these are resolved.
const MAX_FORKS: usize = 64;
