//! Describes the inbox for the rules.

use super::{Inbox, PendingOrders, listing::hash};
use crate::submit::{Papers, Pending, Stage};
use quorate_board::Notice;
use quorate_control::{
    findings::orders,
    snapshot::health::{Progress, Restriction, Unfinished},
};
use quorate_sdk::Finding;
use quorate_types::{
    Action, Cluster, Format, Order, Roster, VerifiedOrder, authority::proof::stated_effect,
};

impl PendingOrders {
    /// Returns a finding for each of the first unfinished orders that take something away, since its
    /// author may believe that it is done.
    #[must_use]
    pub fn withdrawals(&self, cluster: &Cluster) -> Vec<Finding> {
        Finding::list(orders::restrictions(&self.facts(cluster)))
    }

    pub(crate) fn facts(&self, cluster: &Cluster) -> Vec<Unfinished> {
        let unfinished = |pending: &Pending| {
            Some(Unfinished {
                id: pending.id,
                progress: match pending.stage {
                    Stage::Open => Progress::Unsigned,
                    Stage::Ready => Progress::Signed,
                    Stage::Stale(_) => Progress::Stale,
                    _ => return None,
                },
                is_plan: matches!(pending.papers, Papers::Plan(_)),
                is_vetoed: pending.is_vetoed,
                restriction: withdrawal(pending, cluster),
                renews: pending.renews(cluster),
            })
        };
        self.orders.iter().filter_map(unfinished).collect()
    }
}

impl Inbox<'_> {
    /// Notes which restrictions of an unfinished entry act already: a plan can fail in one step alone.
    pub(super) async fn note_effects(&self, pending: &mut Pending) {
        if pending.stage == Stage::Open || pending.stage.is_finished() {
            return;
        }
        let cluster = self.operator.cluster();
        let orders: Vec<VerifiedOrder> = (pending.papers.signed_orders())
            .filter(|signed| {
                Order::from_bytes(&signed.0.body).is_ok_and(|o| stated_effect(&o).withdraws)
            })
            .filter_map(|signed| VerifiedOrder::verify(&cluster, signed).ok())
            .collect();
        // Without the nodes' proof, each of them is still reported.
        if let Ok(unproven) = self.operator.unproven_withdrawals(&orders).await {
            let hashes = orders.iter().map(VerifiedOrder::hash);
            pending.in_effect = hashes.filter(|order| !unproven.contains(order)).collect();
        }
    }
}

fn withdrawal(pending: &Pending, cluster: &Cluster) -> Option<Restriction> {
    let effect = match &pending.papers {
        Papers::Orders(_) | Papers::Plan(_) => {
            let orders = pending.orders().into_iter();
            let mut open = orders.filter(|order| !pending.in_effect.contains(&hash(order)));
            return open.find_map(|order| withdrawn_by(&order, pending));
        }
        Papers::Roster(chain) => {
            let next = Roster::from_bytes(&chain.0.last()?.0.body).ok()?;
            let (before, _) = cluster.roster_at(next.version.checked_sub(1)?)?;
            let leaves = |key| cluster.roster().is_operator(key) && !next.is_operator(key);
            let leaving = before.operators.iter().find(|operator| leaves(&operator.key))?;
            format!("removes operator {}", leaving.plain_name())
        }
        Papers::Backup(backup) if backup.order().generation.is_none() => "stops backups".into(),
        Papers::Backup(_) => return None,
        Papers::Posting(posting) => match posting.notice() {
            Notice::EndMandate(end) => format!("ends the mandate for {}", end.prefix),
            Notice::ApprovalRule(rule) if rule.needed > 0 && rule.replaces.is_empty() => {
                format!("demands approvals for key {}", rule.key)
            }
            _ => return None,
        },
    };
    Some(Restriction { effect, freeze: None })
}

fn withdrawn_by(order: &Order, pending: &Pending) -> Option<Restriction> {
    let (effect, freeze) = match &order.action {
        _ if !stated_effect(order).withdraws => return None,
        // The end of a schedule takes no access away.
        Action::RotateKey(_) => return None,
        Action::RevokeClient { client } => {
            let name = pending.revoked.get(client);
            let whom = name.map_or("a client".into(), |name| format!("client {name}"));
            (format!("revokes {whom}"), Some(("client", client.to_string())))
        }
        Action::SetGroup(group) => (format!("withdraws membership of group {}", group.name), None),
        action => {
            let key = action.key()?;
            (format!("withdraws access to key {key}"), Some(("key", key.to_string())))
        }
    };
    Some(Restriction { effect, freeze })
}
