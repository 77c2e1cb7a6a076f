//! The text of mandates, as their signers read it.

use super::{member, times::time};
use quorate_board::mandate::EndMandate;
use quorate_types::{Cluster, Grantee, Purpose, mandate::Mandate};

/// Describes all that a mandate allows.
pub(crate) fn mandate(mandate: &Mandate, cluster: &Cluster) -> Vec<String> {
    let Mandate { prefix, quota, .. } = mandate;
    let holder = match &mandate.holder {
        // Whoever drafts the mandate chooses the name, so the key stands beside it.
        Grantee::Client { client, name } => format!("client {name} ({client})"),
        Grantee::Group(name) => format!("every member of group {name}"),
    };
    let suites: Vec<String> = mandate.suites.iter().map(ToString::to_string).collect();
    let grants = mandate.grant_within.as_ref().map_or("to the holder alone".into(), |group| {
        format!("to the holder, to group {group}, and to its named members")
    });
    let mut lines = vec![
        format!("mandate for up to {quota} keys under {prefix}, revision {}", mandate.revision),
        format!("  holder: {holder}"),
        "  it may create, use, rotate, describe, disable and delete them, without operators".into(),
        format!("  it takes over the keys of earlier mandates for {prefix}"),
        format!("  suites: {}", suites.join(", ")),
        format!("  grants: {grants}"),
        format!("  until: {}", mandate.until.map_or("operators end it".into(), time)),
    ];
    for (at, seat) in mandate.seats.iter().enumerate() {
        let committee = &seat.committee;
        let members: Vec<String> = committee.members().iter().map(|m| member(cluster, m)).collect();
        lines.push(format!(
            "  {} keys on {} of {} ({} must confirm a new key)",
            mandate.part(at),
            committee.threshold(),
            members.join(", "),
            seat.q,
        ));
        let terms = super::hybrid::terms(committee, Purpose::Wrap);
        lines.extend(terms.map(|terms| format!("    hybrid, if a key wraps or decrypts: {terms}")));
    }
    let has_absences = mandate.seats.iter().any(|s| usize::from(s.q) < s.committee.size());
    let risks = [
        (has_absences, "keys can be made with nodes away, so quota and new keys bear fewer liars"),
        (mandate.quick_deletion, "its keys can be destroyed without seven days' notice"),
        (mandate.danger_concentrated, "one provider or jurisdiction may hold enough shares"),
        (mandate.acknowledge_fragile, "losing one jurisdiction may put its keys out of reach"),
    ];
    lines.extend(risks.iter().filter(|risk| risk.0).map(|risk| format!("  warning: {}", risk.1)));
    lines
}

/// Describes the end of a mandate.
pub(crate) fn end(end: &EndMandate) -> Vec<String> {
    vec![
        format!("end the mandate for {}, up to revision {}", end.prefix, end.revision),
        "  its keys, their grants and their scheduled deletions stay".into(),
    ]
}
