//! Warns signers of what an order will not achieve.

use super::{Ordering, ReviewedOrder};
use crate::{backup::account::Backups, submit::Papers, timing::COOLING_LOOKUP};
use quorate_control::{
    findings::{added, codes},
    predict::Prediction,
    snapshot::Snapshot,
};
use quorate_types::{Action, KeyName, Millis, Purpose, authority::proof::stated_effect};
use tokio::time::timeout;

impl Ordering<'_> {
    pub(super) async fn order_warnings(&self, orders: &[ReviewedOrder]) -> Vec<String> {
        let (mut deleted, mut senders) = (Vec::new(), Vec::new());
        for ReviewedOrder { order, .. } in orders {
            let Action::SetKeyState(state) = &order.action else { continue };
            let deletes_version =
                state.version_deletions().values().any(|at| *at >= order.issued_at);
            if deletes_version {
                senders.extend(self.sender_warning(&state.name).await);
            }
            if deletes_version || state.deletion.is_some() {
                deleted.push(state.name.clone());
            }
        }
        [self.deletion_warnings(&deleted).await, senders].concat()
    }

    /// Warns that deletions do not reach the backups of these keys. Not a stable interface.
    #[doc(hidden)]
    pub async fn deletion_warnings(&self, names: &[KeyName]) -> Vec<String> {
        if names.is_empty() {
            return Vec::new();
        }
        let backups = Box::pin(Backups::read_signed(self.operator, &[])).await;
        let mut warnings = Vec::new();
        for name in names {
            // Assuming the lowest threshold saves a look-up of each key, and errs towards a warning.
            let account = backups.about(name, LOWEST_THRESHOLD);
            let lines =
                account.deletion_lines().into_iter().filter(|_| !account.is_unrecoverable());
            warnings.extend(
                lines.map(|line| format!("no deletion reaches a backup of {name}; {line}")),
            );
        }
        warnings
    }

    /// Warns that no node can stop encryption to a deleted version, unless the key is known to have
    /// another purpose. Not a stable interface.
    #[doc(hidden)]
    pub async fn sender_warning(&self, name: &KeyName) -> Option<String> {
        let key = Box::pin(self.operator.client().key_record(name.as_str())).await.ok();
        key.is_none_or(|key| key.public().purpose == Purpose::Decrypt).then(|| {
            format!(
                "a sender with an exported key or an age recipient of an old version of {name} goes \
                 on encrypting to it, unnoticed, and after its destruction that data is lost; give \
                 every sender the newest version first"
            )
        })
    }

    /// Warns of an order that would expire during its cooling-off. Nodes make the same check when it
    /// is announced. Not a stable interface.
    #[doc(hidden)]
    pub async fn expiry_warning(&self, papers: &Papers) -> Option<String> {
        papers.each_order().find(|order| stated_effect(order).gives)?;
        let rules =
            timeout(COOLING_LOOKUP, Box::pin(self.operator.cooling_rules())).await.ok()?.ok()?;
        early_expiry(papers, |key| rules.wait(key).as_secs().saturating_mul(1000))
    }
}

pub(super) fn early_expiry(
    papers: &Papers,
    wait: impl Fn(Option<&KeyName>) -> u64,
) -> Option<String> {
    papers.each_order().filter(|order| stated_effect(order).gives).find_map(|order| {
        let wait = wait(order.action.key());
        (wait > 0 && order.issued_at.plus(wait) >= order.expires_at).then(|| {
            format!(
                "if this order widens access, it expires before its cooling-off ends; make it \
                 with --order-days {}",
                wait / Millis::DAY + 2
            )
        })
    })
}

/// Applies the rules of `doctor` to a prediction: to its end, and to the time of its waits.
pub(super) fn new_findings(now: &Snapshot, prediction: &Prediction) -> Vec<String> {
    // The consequences have these, each with its onset.
    let worded = [
        &codes::MANDATE_UNSIGNED,
        &codes::MANDATE_STRANDED,
        &codes::MANDATE_HOLDER_REVOKED,
        &codes::TOO_FEW_APPROVERS,
        &codes::BACKUP_ORDER_UNSIGNED,
        &codes::NO_BACKUP,
    ];
    // What waited before is no effect of these papers.
    let mut anyway = now.clone();
    anyway.pass_waits();
    let (lasting, mut passing) =
        (added(&anyway, &prediction.finally), added(now, &prediction.immediately));
    passing.retain(|found| !lasting.contains(found));
    let all = passing.iter().map(|found| ("during the cooling-off", found));
    all.chain(lasting.iter().map(|found| ("afterwards", found)))
        .filter(|(_, found)| !worded.iter().any(|code| found.is(code)))
        .map(|(when, found)| format!("{when}, doctor will report: {}", found.text()))
        .collect()
}

/// No key has a lower threshold.
pub(super) const LOWEST_THRESHOLD: usize = 2;
