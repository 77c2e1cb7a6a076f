//! The fixed limits that a cluster approaches over years (`docs/operate/scaling.md`).

use super::{about_keys, codes};
use crate::{
    assemble::MAX_ORDERS,
    diagnostic::{Diagnostic, Field, Severity},
    snapshot::Snapshot,
};
use quorate_types::{
    authority::policy::MAX_REVOKED, invitation::MAX_RELAYED, order::MAX_VERSIONS, roster::MAX_CHAIN,
};
use std::collections::BTreeSet;

/// Reports each limit of which more than half is used. The last tenth of the cluster's is a warning.
pub(super) fn approaching(snapshot: &Snapshot, retired: &BTreeSet<&str>) -> Vec<Diagnostic> {
    let clients = snapshot.clients.as_ref().ok();
    let revoked = clients.map(|all| all.values().filter(|client| client.revoked.is_some()).count());
    let counts = [
        ("versions of the roster", Some(snapshot.roster.version as usize), MAX_CHAIN),
        ("live orders", snapshot.orders, MAX_ORDERS),
        ("revoked clients", revoked, MAX_REVOKED),
    ];
    let near = counts.into_iter().filter_map(|(what, count, limit)| {
        let count = count.filter(|count| 2 * count > limit)?;
        let severity = if 10 * count > 9 * limit { Severity::Warning } else { Severity::Notice };
        let found = Diagnostic::new(&codes::LIMIT_NEAR).with("what", Field::detail(what));
        Some(found.with("count", count).with("limit", limit).rated(severity))
    });
    let old = snapshot.keys.iter().flatten().filter(|(name, key)| {
        key.exists()
            && 2 * key.newest().terms.version.get() > MAX_VERSIONS
            && !retired.contains(name.as_str())
    });
    let old = about_keys(&codes::KEY_VERSIONS_LOW, old.map(|(name, _)| name));
    near.chain(old.map(|found| found.with("limit", MAX_VERSIONS))).chain(relay(snapshot)).collect()
}

/// Reports a recovery that would fill more than half of a relay. Each node offers the orders and records
/// on its disk, the plan repeats them, and each renewal has added an order for each version.
fn relay(snapshot: &Snapshot) -> Option<Diagnostic> {
    let versions: usize = snapshot.keys.iter().flatten().map(|(_, key)| key.versions.len()).sum();
    let each = VERSION_BYTES + RENEWAL_BYTES * snapshot.cluster.departed().len();
    let size = versions.saturating_mul(each).saturating_mul(snapshot.roster.nodes.len() + 1);
    let found = Diagnostic::new(&codes::RELAY_TOO_SMALL).with("count", versions);
    (size > MAX_RELAYED / 2)
        .then(|| found.with("size", size >> 20).with("limit", MAX_RELAYED >> 20))
}

/// What a key version adds to an offer or a plan, with its part of the dealings.
const VERSION_BYTES: usize = 6 << 10;
/// What each renewal adds to that.
const RENEWAL_BYTES: usize = 1 << 10;
