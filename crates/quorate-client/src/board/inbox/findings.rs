//! What the status says about the inbox.

use super::PendingOrders;
use crate::{
    admin::{Finding, Severity},
    board::{Papers, Pending, Stage},
};
use quorate_board::Notice;
use quorate_types::{Action, Cluster, Format, Order, Roster, authority::proof::stated_effect};

/// The most withdrawals with a finding of their own.
const MAX_NAMED: usize = 8;

impl PendingOrders {
    /// Counts the unfinished orders, after [`Self::withdrawals`].
    pub(super) fn findings(&self, cluster: &Cluster) -> Vec<Finding> {
        let finding = |stage: Stage, state: &str| {
            let found: Vec<_> = self.orders.iter().filter(|p| p.stage == stage).collect();
            let (text, mend) = match found[..] {
                [] => return None,
                [one] => {
                    let approve = || format!("quorate order approve {}", one.short_id());
                    ("1 order is".into(), one.renewal_advice(cluster).unwrap_or_else(approve))
                }
                _ => {
                    let renewal = found.iter().find_map(|p| p.renewal_advice(cluster));
                    let renewal = renewal.map(|advice| format!("; for the renewal, {advice}"));
                    let mend = format!("quorate order pending{}", renewal.unwrap_or_default());
                    (format!("{} orders are", found.len()), mend)
                }
            };
            Some(Finding::new(Severity::Notice, "pending", format!("{text} {state}"), mend))
        };
        let mut found = self.withdrawals(cluster);
        found.extend(finding(Stage::Ready, "signed and not carried out"));
        found.extend(finding(Stage::Open, "waiting for signatures"));
        found
    }

    /// Returns a finding for each of the first unfinished orders that take something away, since its
    /// author may believe that it is done.
    #[must_use]
    pub fn withdrawals(&self, cluster: &Cluster) -> Vec<Finding> {
        let finding = |pending: &Pending| {
            let ((what, freeze), id) = (withdrawal(pending, cluster)?, pending.short_id());
            let (state, mut mend) = match pending.stage {
                Stage::Open | Stage::Ready => {
                    ("is not in effect yet", format!("quorate order approve {id}"))
                }
                // Any other order or roster may have come first, and left the access as it was.
                Stage::Stale(_) => (
                    "is stale",
                    format!(
                        "make it again if it is needed; its author runs quorate order reject {id} \
                         --reason TEXT"
                    ),
                ),
                _ => return None,
            };
            mend.extend(freeze.map(|target| {
                format!("; until then one operator can run quorate freeze {target} --reason TEXT")
            }));
            let text = format!("order {id} {what}, and {state}");
            Some(Finding::new(Severity::Warning, "pending", text, mend))
        };
        self.orders.iter().filter_map(finding).take(MAX_NAMED).collect()
    }
}

/// Returns what an entry takes away, and the arguments of a freeze that bridges the time.
fn withdrawal(pending: &Pending, cluster: &Cluster) -> Option<(String, Option<String>)> {
    let what = match &pending.papers {
        Papers::Orders(_) | Papers::Plan(_) => {
            return pending.orders().iter().find_map(|order| withdrawn_by(order, pending));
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
    Some((what, None))
}

fn withdrawn_by(order: &Order, pending: &Pending) -> Option<(String, Option<String>)> {
    Some(match &order.action {
        _ if !stated_effect(order).withdraws => return None,
        // The end of a schedule takes no access away.
        Action::RotateKey(_) => return None,
        Action::RevokeClient { client } => {
            let name = pending.revoked.get(client);
            let whom = name.map_or("a client".into(), |name| format!("client {name}"));
            (format!("revokes {whom}"), Some(format!("client {client}")))
        }
        Action::SetGroup(group) => (format!("withdraws membership of group {}", group.name), None),
        action => {
            let key = action.key()?;
            (format!("withdraws access to key {key}"), Some(format!("key {key}")))
        }
    })
}
