//! Describes canaries, and finds those that need attention.

use crate::findings::{Finding, Severity};
use quorate_types::{Canaries, CanaryState, Millis, NodeIndex, Roster, VerifiedCanary};
use serde_json::{Value, json};

/// Returns the state and the administrator in one line.
pub(crate) fn describe(canary: Option<&VerifiedCanary>, state: CanaryState) -> String {
    let Some(canary) = canary else { return state.as_str().into() };
    // Capitals mark the states that need attention.
    let label = if state.holds() { state.as_str().into() } else { state.as_str().to_uppercase() };
    let end = match canary.expires_at() {
        Some(end) if state == CanaryState::Lapsed => format!(" since {end}"),
        Some(end) => format!(", ends {end}"),
        None => String::new(),
    };
    let appointment = canary.appointment();
    let key = appointment.administrator;
    let change = match appointment.replaces {
        None => String::new(),
        Some(previous) if previous == key => format!(", appointed again {}", appointment.at),
        Some(previous) => {
            format!(", KEY CHANGED {} from {:.8}", appointment.at, previous.to_string())
        }
    };
    format!("{label}{end}; administrator {} ({:.8}){change}", appointment.name, key.to_string())
}

pub(crate) fn json(node: NodeIndex, canary: Option<&VerifiedCanary>, state: CanaryState) -> Value {
    json!({
        "node": node.get(),
        "state": state.as_str(),
        "signed_at": canary.and_then(VerifiedCanary::signed_at).map(|at| at.0),
        "expires_at": canary.and_then(VerifiedCanary::expires_at).map(|at| at.0),
        "administrator": canary.map(VerifiedCanary::appointment).map(|a| json!({
            "name": a.name.as_str(), "key": a.administrator.to_string(), "number": a.number,
            "appointed_at": a.at.0, "replaces": a.replaces.map(|key| key.to_string()),
        })),
    })
}

pub(crate) fn all_json(canaries: &Canaries, roster: &Roster, now: Millis) -> Value {
    let nodes = roster.nodes.iter().map(|node| node.index);
    nodes.map(|node| json(node, canaries.get(node), canaries.state(node, now))).collect()
}

/// Returns a finding for each canary that is not simply valid. A cluster without any has none.
pub(crate) fn findings(canaries: &Canaries, roster: &Roster, now: Millis) -> Vec<Finding> {
    let nodes = roster.nodes.iter().filter(|_| !canaries.is_empty());
    let found = nodes.filter_map(|node| {
        let name = &node.name;
        let state = canaries.state(node.index, now);
        let renew = format!("its administrator runs quorate canary sign {name}");
        let drain = format!("quorate share drain {name}");
        // A lapsed or withdrawn canary may mean compulsion, so the remedy moves shares away.
        let (severity, mend) = match state {
            CanaryState::Valid => return None,
            CanaryState::Unappointed => {
                (Severity::Notice, format!("quorate canary appoint {name} NAME=KEY"))
            }
            CanaryState::Expiring | CanaryState::Unsigned => (Severity::Warning, renew),
            CanaryState::Lapsed => (Severity::Critical, format!("unless {renew}, {drain}")),
            CanaryState::Withdrawn => (Severity::Critical, drain),
            _ => (Severity::Warning, "quorate --direct canary list".into()),
        };
        let end = canaries.get(node.index).and_then(VerifiedCanary::expires_at);
        let end = end.map(|end| format!(" ({end})")).unwrap_or_default();
        Some(Finding {
            severity,
            about: "canary",
            text: format!("the canary of {name} {state}{end}"),
            mend,
        })
    });
    found.collect()
}
