//! Whether scheduled refreshes and rotations happen.

use super::{about_keys, codes, days_since, rules::broken_rule};
use crate::{
    diagnostic::{Diagnostic, Field, Severity},
    snapshot::{
        Snapshot,
        health::{Node, ScheduleEnd},
    },
};
use quorate_types::{Millis, share_age::DatedShare};
use std::collections::BTreeSet;

/// Reports the schedules under which a version is not refreshed or created.
#[must_use]
pub fn gaps(schedules: &[String]) -> Option<Diagnostic> {
    let found = Diagnostic::new(&codes::SCHEDULE_PAUSED);
    (!schedules.is_empty()).then(|| found.with("schedules", Field::Details(schedules.to_vec())))
}

/// Finds the [`gaps`] that follow from orders alone: a member has left the roster.
pub(super) fn stranded(snapshot: &Snapshot) -> Option<Diagnostic> {
    let stranded = snapshot.keys.iter().flatten().filter(|(name, key)| {
        let rotation = key.rotation.iter().map(|rotation| &rotation.schedule);
        let rotation = rotation.filter(|rotate| rotate.times > 0 && snapshot.now < rotate.until);
        let refreshed = snapshot.kept_versions(key).filter(|v| v.refresh.is_some());
        let mut terms = rotation.map(|rotate| &rotate.create).chain(refreshed.map(|v| &v.terms));
        !snapshot.is_deleted(name) && terms.any(|terms| !snapshot.has_members(&terms.committee))
    });
    gaps(&stranded.map(|(name, _)| name.to_string()).collect::<Vec<_>>())
}

pub(super) fn overdue(nodes: &[Node]) -> impl Iterator<Item = Diagnostic> {
    let awaited = nodes.iter().filter(|node| node.is_overdue);
    awaited.map(|node| Diagnostic::new(&codes::SCHEDULE_OVERDUE).with("name", &node.name))
}

/// Finds the rotations whose next version would break a later rule.
pub(super) fn refused(snapshot: &Snapshot, retired: &BTreeSet<&str>) -> Vec<Diagnostic> {
    let keys = snapshot.keys.iter().flatten().filter(|(name, _)| !snapshot.is_deleted(name));
    let keys = keys.filter(|(name, _)| !retired.contains(name.as_str()));
    let broken = keys.filter_map(|(name, key)| {
        let create = &snapshot.running_rotation(key)?.schedule.create;
        Some((broken_rule(snapshot, &create.committee, create.purpose.can_be_hybrid())?, name))
    });
    let mut broken: Vec<_> = broken.collect();
    broken.sort();
    let found = broken.chunk_by(|a, b| a.0 == b.0).filter_map(|keys| {
        let found = about_keys(&codes::ROTATION_REFUSED, keys.iter().map(|(_, name)| name))?;
        Some(found.with("rule", keys[0].0))
    });
    found.collect()
}

/// Returns at most four findings: for rotations and refreshes, after and before their end.
#[must_use]
pub fn ends(ends: &[ScheduleEnd]) -> Vec<Diagnostic> {
    let kinds = [
        (&codes::ROTATION_ENDED, (true, true)),
        (&codes::REFRESH_ENDED, (false, true)),
        (&codes::ROTATION_ENDING, (true, false)),
        (&codes::REFRESH_ENDING, (false, false)),
    ];
    let found = kinds.into_iter().filter_map(|(code, kind)| {
        let ends = ends.iter().filter(|end| (end.is_rotation, end.is_over) == kind);
        about_keys(code, ends.map(|end| &end.key))
    });
    found.collect()
}

/// Reports the oldest share if it is beyond a limit. The longer an epoch lasts, the more time an
/// attacker has to collect `t` of its shares.
#[must_use]
pub fn old_share(DatedShare { share, since }: &DatedShare, now: Millis) -> Option<Diagnostic> {
    let days = days_since(*since, now);
    let (limit, severity) = AGE_LIMITS.into_iter().find(|(limit, _)| days > *limit)?;
    let found = Diagnostic::new(&codes::SHARE_OLD).rated(severity).with("key", &share.key);
    let version = Some(share.version).filter(|version| version.get() > 1);
    Some(found.with_some("version", version).with("days", days).with("limit", limit))
}

/// The days after which a share has missed a yearly refresh, and a quarterly one.
const AGE_LIMITS: [(u64, Severity); 2] = [(400, Severity::Warning), (100, Severity::Notice)];
