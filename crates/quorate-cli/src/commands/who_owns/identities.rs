//! The ages of the identities that hold a key, and since when copies of their disks count.
//!
//! A custody statement omits this, since its format has no evidence of closed renewals.

use super::sections::Section;
use crate::{render, time::now};
use quorate_client::{
    Operator,
    admin::{hint, internal::identities::fetch},
    custody::Identities,
};
use quorate_recovery::has_saved_pieces;
use quorate_types::KeyCustody;

/// Keeps the nodes in the places of any version's members. All open renewals stay, since the nodes
/// do not report them by key.
pub(super) async fn read(operator: Option<&Operator>, custody: &KeyCustody) -> Identities {
    let mut asked = None;
    if let Some(operator) = operator.filter(|_| !custody.cluster.departed().is_empty()) {
        // The status only saves the wait for nodes that are down.
        let nodes = operator.status().await.map(|status| status.nodes).unwrap_or_default();
        asked = fetch(operator, &hint::obstacles(&nodes)).await.ok();
    }
    let mut identities = asked.unwrap_or_else(|| Identities::from_rosters(&custody.cluster));
    let committees = || custody.versions.iter().map(|(_, epoch)| &epoch.public().committee);
    identities.current.retain(|held| committees().any(|c| c.member(held.node.index).is_some()));
    identities.fullest_seating = None;
    // The records show this of one key, also to a client.
    let is_saved = custody.versions.iter().any(|(_, epoch)| has_saved_pieces(epoch.public()));
    identities.saved_pieces = Vec::from_iter(is_saved.then(|| custody.name().clone()));
    identities
}

pub(super) fn section(identities: &Identities) -> Section {
    let mut rows = Vec::new();
    for held in &identities.current {
        let age = render::identities::age(held.days(now()));
        rows.push((held.node.name.to_string(), format!("{age}, since {}", held.since)));
    }
    for open in identities.open.iter().filter(|_| identities.is_checked) {
        let (name, since, lacking) = (&open.old.node.name, open.since, open.lacking());
        rows.push(("OPEN".into(), format!("the renewal of {name}, since {since}: {lacking}")));
    }
    for old in &identities.unerased {
        rows.push(("NOT ERASED".into(), format!("the old home of {}", old.node.name)));
    }
    rows.push((String::new(), render::identities::copies(identities)));
    Section { title: "Identities, which no refresh changes", rows }
}
