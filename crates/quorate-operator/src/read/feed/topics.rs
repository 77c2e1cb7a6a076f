//! Which decisions bear on a key, a client or a group.

use super::{Content, Decision};
use quorate_board::{Notice, cooling::Announcement, freeze::Target};
use quorate_recovery::{Decree, Decreed};
use quorate_types::{Format, Grantee, Hash, KeyName, Order, history::Topic};
use std::collections::BTreeSet;

/// Keeps the decisions about any of the topics, with their vetoes and liftings.
pub(super) fn select(mut all: Vec<Decision>, topics: Option<&[Topic]>) -> Vec<Decision> {
    let Some(topics) = topics.filter(|topics| !topics.contains(&Topic::All)) else { return all };
    let chosen = all.iter().filter(|decision| topics.iter().any(|t| concerns(decision, t)));
    let chosen: BTreeSet<Hash> = chosen.map(|decision| decision.id).collect();
    all.retain(|decision| match decision.held().map(|held| held.posting.notice()) {
        Some(Notice::Thaw(thaw)) => thaw.lifts.iter().any(|freeze| chosen.contains(freeze)),
        Some(Notice::Veto(veto)) => veto.order.is_none_or(|order| chosen.contains(&order)),
        _ => chosen.contains(&decision.id),
    });
    all
}

fn concerns(decision: &Decision, topic: &Topic) -> bool {
    let key = if let Topic::Key(key) = topic { Some(key) } else { None };
    let client = if let Topic::Client(client) = topic { Some(client) } else { None };
    let is_ordered =
        |order: &Order| Topic::any_includes(std::slice::from_ref(topic), order, &decision.id);
    let is_frozen = |target: &Target| target.covers(key, client);
    let is_under =
        |prefix: &KeyName| key.is_some_and(|key| key.as_str().starts_with(prefix.as_str()));
    let is_named = |grantee: &Grantee| match grantee {
        Grantee::Client { client: named, .. } => client == Some(named),
        Grantee::Group(group) => *topic == Topic::Group(group.clone()),
    };
    let is_decreed = |decree: &Decree| key.is_some_and(|key| covers(decree, key));
    match &decision.content {
        Content::Order(order) => is_ordered(order.order()),
        Content::Decree(decree) => is_decreed(decree.decree()),
        Content::NodeFreeze(_, freeze) => is_frozen(&freeze.target),
        Content::Roster(_) | Content::Note(_) | Content::Proposal(_) => false,
        Content::Posting(held) => match held.posting.notice() {
            Notice::Freeze(freeze) => is_frozen(&freeze.target),
            Notice::Rule(rule) => key.is_some() && rule.key.as_ref().or(key) == key,
            Notice::Mandate(mandate) => is_under(&mandate.prefix) || is_named(&mandate.holder),
            Notice::OwnerRule(_) => key.is_some(),
            Notice::EndMandate(end) => is_under(&end.prefix),
            Notice::ApprovalRule(rule) => {
                key == Some(&rule.key) || rule.grantee.iter().any(is_named)
            }
            Notice::Announcement(Announcement::Order(signed)) => {
                Order::from_bytes(&signed.0.body).is_ok_and(|order| is_ordered(&order))
            }
            Notice::Announcement(Announcement::Decree(_, signed)) => {
                Decree::from_bytes(&signed.body).is_ok_and(|decree| is_decreed(&decree))
            }
            _ => false,
        },
    }
}

fn covers(decree: &Decree, key: &KeyName) -> bool {
    match &decree.decreed {
        Decreed::Backup(order) => order.generation.is_none() || order.coverage.includes(key),
        _ => true,
    }
}
