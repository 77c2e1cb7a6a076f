//! Holds papers to the owner's rule before they are signed.
//!
//! Own nodes refuse them too. But they take no part in a key on outside nodes alone, and a coordinator
//! would follow a roster that they refuse.

use crate::{operator::Operator, submit::Papers};
use quorate_board::{Notice, owner::Rule};
use quorate_types::{
    Action, Cluster, Committee, Order, PartyName, Roster, Terms,
    owner::{OwnNodes, OwnerError},
};

impl Operator {
    /// Returns why orders, a mandate or a rule must not be signed under the owner's rule. Not a stable
    /// interface.
    #[doc(hidden)]
    pub async fn owner_objection(&self, papers: &Papers) -> Option<String> {
        if let Papers::Posting(posting) = papers
            && let Notice::OwnerRule(rule) = posting.notice()
        {
            return rule_objection(&self.cluster(), rule);
        }
        let placed = placed(&self.cluster(), papers);
        if placed.is_empty() {
            return None;
        }
        let rule = Box::pin(self.client().owner_rule_among(&|_| true)).await?;
        let cluster = self.cluster();
        for (order, next) in placed.iter().filter(|(_, next)| rule.nodes.check(next).is_err()) {
            let before = match order.as_ref().map(|order| &order.action) {
                // Only own dealers can give a share away, and they decide if this is unknown.
                Some(Action::Reshare(to)) => {
                    let key = Box::pin(self.version_in_force(&to.name, to.version)).await;
                    let Ok(key) = key else { continue };
                    Some(key.public().committee.clone())
                }
                _ => None,
            };
            if let Some(objection) = rule.objection(cluster.roster(), before.as_ref(), next) {
                let key = order.as_ref().and_then(|order| order.action.key());
                return Some(
                    key.map_or(objection.clone(), |key| format!("key {key}: {objection}")),
                );
            }
        }
        None
    }

    /// Returns why a roster must not follow the newest one.
    pub(crate) async fn owner_objection_to(&self, next: &Roster) -> Option<String> {
        let cluster = self.cluster();
        let before = cluster.roster();
        if before.nodes.iter().map(|n| n.identity).eq(next.nodes.iter().map(|n| n.identity)) {
            return None;
        }
        let mut own = Box::pin(self.client().owner_rule_among(&|_| true)).await?.nodes;
        own.follow(before, next);
        let Err(error) = own.check_change(before, next) else {
            return namesake(&cluster, &own, next).map(|name| {
                format!(
                    "{name} has named an own node of the owner, and own_nodes in the cluster's file \
                     would take the new machine for that one. Give it another name; or, if the owner \
                     runs it, first run: quorate cluster owner --own NODES --node-file CARD"
                )
            });
        };
        Some(format!(
            "{error}. The successor of an own node keeps its provider; to name a further own node, \
             or to allow more outside ones, first run: quorate cluster owner"
        ))
    }
}

/// Returns the name of an own node, past or present, that `next` gives to a new outside node.
fn namesake<'r>(cluster: &Cluster, own: &OwnNodes, next: &'r Roster) -> Option<&'r PartyName> {
    let present = cluster.roster();
    let earlier = (1..=present.version).filter_map(|version| cluster.roster_at(version));
    let names: Vec<&PartyName> = (earlier.flat_map(|(roster, _)| &roster.nodes))
        .filter(|node| own.contains(&node.identity))
        .map(|node| &node.name)
        .collect();
    // An outside node keeps the name that it has already.
    let is_outside = |name: &PartyName| {
        present.nodes.iter().any(|node| node.name == *name && !own.contains(&node.identity))
    };
    let outside = next.nodes.iter().filter(|node| !own.contains(&node.identity));
    outside.map(|node| &node.name).find(|name| names.contains(name) && !is_outside(name))
}

/// Returns why a roster cannot keep a rule.
pub(super) fn rule_objection(cluster: &Cluster, rule: &Rule) -> Option<String> {
    let (own, roster): (OwnNodes, _) = (rule.nodes(cluster)?, cluster.roster());
    // Before the first seal, a new node takes shares without its dealers' rules.
    if !cluster.has_seal() {
        return Some("the owner's rule needs a sealed roster: quorate cluster seal".into());
    }
    let outside = own.outside(roster).len();
    let advice = format!("the least threshold that keeps it is {}", outside + 1);
    match own.check_roster(roster) {
        Err(error @ OwnerError::Roster { .. }) => Some(format!("{error}; {advice}")),
        Err(error) => Some(error.to_string()),
        Ok(()) if outside == 0 => {
            Some("the own nodes must not have a key alone: leave an outside node".into())
        }
        Ok(()) => own.nearest(roster, (0, 0), &[]).is_none().then(|| {
            format!("the roster has too few nodes for a threshold of {}; {advice}", rule.threshold)
        }),
    }
}

/// Returns the committees that papers state under the newest roster, each with its order if it has one.
fn placed(cluster: &Cluster, papers: &Papers) -> Vec<(Option<Order>, Committee)> {
    if let Papers::Posting(posting) = papers
        && let Notice::Mandate(mandate) = posting.notice()
    {
        let is_current = |committee: &&Committee| {
            committee.members().iter().all(|member| cluster.names(member.index, &member.identity))
        };
        let committees = mandate.seats.iter().map(|seat| &seat.committee).filter(is_current);
        return committees.map(|committee| (None, committee.clone())).collect();
    }
    let placed = papers.each_order().filter_map(|order| {
        let ends = matches!(&order.action, Action::RotateKey(rotate) if rotate.times == 0);
        let committee = Terms::stated(&order.action)?.committee.clone();
        (!ends && order.roster_hash == cluster.roster_hash()).then_some((Some(order), committee))
    });
    placed.collect()
}
