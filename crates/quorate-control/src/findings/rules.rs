//! Whether mandates, rules about approvals and the owner's rule do what they were ordered for.

pub use quorate_diagnostic::rules::mandate;

use super::{about_keys, about_nodes, codes, keys::is_nobody, known, node_name, some_names};
use crate::{
    diagnostic::{Diagnostic, Field},
    snapshot::{
        HeldMandate, MandateState, Snapshot,
        health::{KeyHealth, Misplaced, Unenforced},
    },
};
use quorate_board::approvals::{Approver, Rule};
use quorate_crypto::PublicKey;
use quorate_diagnostic::rules::{self, about_mandate, with_grantee};
use quorate_types::{
    Committee, Grantee, NodeIndex, Purpose, Roster, mandate::Mandate, owner::OwnNodes,
};
use std::collections::BTreeSet;

pub(super) fn mandates(snapshot: &Snapshot) -> impl Iterator<Item = Diagnostic> {
    snapshot.mandates.iter().flatten().filter_map(|(_, held)| {
        let (terms, state) = (&held.mandate, snapshot.mandate_state(held));
        let found = mandate(terms, state, held.used);
        match state {
            MandateState::InForce => unusable(snapshot, terms).or(found),
            // The orders that follow a new identity bring the mandate along.
            MandateState::Stranded
                if snapshot.roster.version > snapshot.cluster.roster().version
                    && nodes(terms).all(|node| snapshot.roster.node(node).is_some()) =>
            {
                found.map(|found| found.advising(codes::FOLLOW_RENEWAL))
            }
            _ => found,
        }
    })
}

/// Finds another decision that makes a valid mandate useless.
fn unusable(snapshot: &Snapshot, terms: &Mandate) -> Option<Diagnostic> {
    if is_nobody(snapshot, &terms.holder) {
        return Some(about_mandate(&codes::MANDATE_GROUP_EMPTY, terms));
    }
    let rule = rule_against(snapshot, terms)?;
    let least = snapshot.rules.as_ref().ok()?.owner.as_ref().map(OwnNodes::threshold);
    let found = about_mandate(&codes::MANDATE_REFUSED, terms).with("rule", rule);
    Some(found.with_some("threshold", least))
}

/// Names the rule under which nodes refuse new keys of a mandate.
pub(crate) fn rule_against(snapshot: &Snapshot, terms: &Mandate) -> Option<&'static str> {
    let encrypts = [Purpose::Decrypt, Purpose::Wrap].map(Purpose::suite);
    let encrypts = encrypts.iter().any(|suite| terms.suites.contains(suite));
    terms.seats.iter().find_map(|seat| broken_rule(snapshot, &seat.committee, encrypts))
}

/// Names the rule under which nodes refuse a new version on this committee.
pub(crate) fn broken_rule(
    snapshot: &Snapshot,
    committee: &Committee,
    can_be_hybrid: bool,
) -> Option<&'static str> {
    let rules = snapshot.rules.as_ref().ok()?;
    if rules.owner.as_ref().is_some_and(|own| own.check(committee).is_err()) {
        return Some("owner");
    }
    (rules.is_hybrid && can_be_hybrid && committee.seating().is_none()).then_some("hybrid")
}

pub(super) fn misplaced(snapshot: &Snapshot) -> Vec<Diagnostic> {
    let at = |found: Diagnostic, node: NodeIndex| {
        found.with("node", node).with("name", node_name(&snapshot.roster, node))
    };
    let finding = |misplaced: &Misplaced| match misplaced {
        Misplaced::Keys { node, keys } => {
            Some(at(about_keys(&codes::DRAIN_MISSED_KEYS, keys)?, *node))
        }
        Misplaced::Drained(node) => {
            let prefixes = some_names(mandates_on(snapshot, *node).map(|m| &m.mandate.prefix))?;
            Some(at(
                Diagnostic::new(&codes::DRAIN_MISSED_MANDATE).with("prefixes", prefixes),
                *node,
            ))
        }
        Misplaced::Mandate { prefix, key, committee } => {
            let held = snapshot.mandates.as_ref().ok()?.get(prefix)?;
            let found = about_mandate(&codes::MANDATE_LEFT_BEHIND, &held.mandate);
            Some(with_committee(found.with("key", key), committee))
        }
    };
    known(&snapshot.health.misplaced).iter().filter_map(finding).collect()
}

/// Returns the mandates under which keys can be created on a node today.
pub fn mandates_on(snapshot: &Snapshot, node: NodeIndex) -> impl Iterator<Item = &HeldMandate> {
    snapshot.mandates.iter().flat_map(|all| all.values()).filter(move |held| {
        snapshot.mandate_state(held) == MandateState::InForce
            && nodes(&held.mandate).any(|member| member == node)
    })
}

pub(super) fn approvals(snapshot: &Snapshot, retired: &BTreeSet<&str>) -> Vec<Diagnostic> {
    let unenforced = known(&snapshot.health.unenforced).iter().filter_map(|rule| {
        let Unenforced::Approvals(key, nodes) = rule else { return None };
        Some(about_nodes(&codes::APPROVALS_UNENFORCED, nodes)?.with("key", key))
    });
    let rules = known(&snapshot.approvals).iter().map(|rule| &rule.value);
    let rules = rules.filter(|rule| !snapshot.is_deleted(&rule.key));
    let rules = rules.filter(|rule| !retired.contains(rule.key.as_str()));
    unenforced.chain(rules.filter_map(|rule| unmet(snapshot, rule))).collect()
}

/// Reports a rule that nobody can meet, or that the successor of its client escapes.
fn unmet(snapshot: &Snapshot, rule: &Rule) -> Option<Diagnostic> {
    let needed = usize::from(rule.needed);
    let about = |code| {
        let found = Diagnostic::new(code).with("key", &rule.key).with("count", needed);
        let found = found.with_some("needed", Some(needed).filter(|needed| *needed > 1));
        rule.grantee.iter().fold(found, with_grantee)
    };
    if let Some(Grantee::Client { client, name }) = &rule.grantee
        && snapshot.is_revoked(client)
    {
        let mut clients = snapshot.clients.iter().flatten();
        let (successor, _) =
            clients.find(|(_, c)| c.revoked.is_none() && c.name.as_ref() == Some(name))?;
        let successor = Grantee::Client { client: *successor, name: name.clone() };
        let is_covered = known(&snapshot.approvals).iter().any(|other| {
            other.value.key == rule.key
                && other.value.grantee.as_ref().is_none_or(|to| to.matches(&successor))
        });
        let found = about(&codes::APPROVALS_MISS_CLIENT).with("revoked", client.to_string());
        return (!is_covered).then_some(found);
    }
    let is_present = |approver: &&Approver| {
        !snapshot.is_revoked(&approver.key)
            && (!approver.is_operator || snapshot.roster.is_operator(&approver.key))
    };
    let present: BTreeSet<_> = rule.approvers.iter().filter(is_present).map(|a| a.key).collect();
    // Nobody approves their own request.
    let is_own = requesters(snapshot, rule).is_some_and(|all| all.is_subset(&present));
    let left = present.len() - usize::from(is_own);
    (left < needed).then(|| about(&codes::TOO_FEW_APPROVERS).with("left", left))
}

/// Returns the clients that have a grant and fall under a rule, if there are some and all are known.
fn requesters(snapshot: &Snapshot, rule: &Rule) -> Option<BTreeSet<PublicKey>> {
    let clients = |to: &Grantee| match to {
        Grantee::Client { client, .. } => Some(vec![*client]),
        Grantee::Group(name) => {
            let group = snapshot.group(name).filter(|group| group.issuers.is_empty())?;
            Some(group.members.iter().map(|member| member.client).collect())
        }
    };
    let mut all = BTreeSet::new();
    for grant in &snapshot.access(&rule.key)?.grants {
        all.extend(clients(&grant.to)?);
    }
    if let Some(to) = &rule.grantee {
        let ruled = clients(to)?;
        all.retain(|client| ruled.contains(client));
    }
    all.retain(|client| !snapshot.is_revoked(client));
    (!all.is_empty()).then_some(all)
}

/// Reports nodes without the owner's rule, and keys that provider nodes can use alone.
#[must_use]
pub fn owner(
    own: &OwnNodes,
    roster: &Roster,
    unenforced: &[Unenforced],
    keys: &[KeyHealth],
) -> Vec<Diagnostic> {
    let lacking = unenforced.iter().find_map(|rule| match rule {
        Unenforced::Owner(nodes) if !nodes.is_empty() => Some(nodes.as_slice()),
        _ => None,
    });
    let versions = keys.iter().flat_map(|key| {
        key.versions.iter().map(|v| (key.name.as_str(), v.threshold, v.members().collect()))
    });
    rules::owner(own, roster, lacking.unwrap_or_default(), versions)
}

fn nodes(terms: &Mandate) -> impl Iterator<Item = NodeIndex> {
    terms.seats.iter().flat_map(|seat| seat.committee.indices())
}

pub(super) fn with_committee(found: Diagnostic, committee: &Committee) -> Diagnostic {
    let found = found.with("nodes", Field::names(committee.indices()));
    found.with("threshold", committee.threshold().get())
}
