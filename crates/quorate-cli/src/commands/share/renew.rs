//! Renews the schedules that wait for a move, and extends schedules to the versions that they leave out.

use super::{
    many::{self, ManyReport, order_file},
    moves::ShareSchedule,
};
use crate::{
    error::Failure,
    io::output::{Render, joined},
    ordering::{OrderOut, admin, drafter, give, inbox, sign},
};
use quorate_client::{Operator, admin::Change};
use quorate_types::KeyName;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Closes the gaps of all refresh and rotation schedules.
///
/// # Errors
/// Fails if any renewal fails. Running the command again retries those.
pub(super) async fn with_refreshes(
    operator: &Operator,
    args: &ShareSchedule,
) -> Result<RenewReport, Failure> {
    let gaps = admin(operator).schedule_gaps().await?;
    let rotations = Rotations::renew(operator, &gaps.rotations, &args.how.order).await;
    let worst = rotations.failed.iter().map(|(_, failure)| failure).max_by_key(|f| f.code).cloned();
    // Refresh schedules are renewed even if some rotation schedules failed.
    let change = Change::Renew(gaps.refreshes);
    match (many::run(operator, &args.many, &args.how, change, None).await, worst) {
        (Err(failure), _) => Err(failure.summarized(rotations.below(failure.to_string()))),
        (Ok(refreshes), Some(worst)) => Err(worst.summarized(rotations.below(refreshes.text()))),
        (Ok(refreshes), None) => Ok(RenewReport { refreshes, rotations }),
    }
}

pub(super) struct RenewReport {
    refreshes: ManyReport,
    rotations: Rotations,
}

impl Render for RenewReport {
    fn text(&self) -> String {
        self.rotations.below(self.refreshes.text())
    }

    fn json(&self) -> Value {
        joined([self.refreshes.json(), json!({ "versions_given": self.rotations.renewed })])
    }
}

/// The renewals of rotation schedules.
struct Rotations {
    renewed: usize,
    failed: Vec<(KeyName, Failure)>,
    /// The directory of the orders, if they were not submitted.
    out: Option<PathBuf>,
    /// The next step, if they are in the inbox.
    proposed: Option<String>,
}

impl Rotations {
    async fn renew(operator: &Operator, waiting: &[KeyName], out: &OrderOut) -> Self {
        let mut rotations =
            Self { renewed: 0, failed: Vec::new(), out: out.order_out.clone(), proposed: None };
        if let Some(first) = waiting.first().filter(|_| inbox::is_needed(operator, out)) {
            match propose(operator, waiting, out).await {
                Ok(next) => rotations.proposed = Some(next),
                Err(failure) => rotations.failed.push((first.clone(), failure)),
            }
            return rotations;
        }
        for key in waiting {
            match renew(operator, key, out).await {
                Ok(()) => rotations.renewed += 1,
                Err(failure) => rotations.failed.push((key.clone(), failure)),
            }
        }
        rotations
    }

    /// Describes the renewals below the text about refreshes.
    fn below(&self, refreshes: String) -> String {
        let mut lines = vec![refreshes];
        let versions = self.renewed;
        lines.extend((versions > 0).then(|| match &self.out {
            None => format!("schedules of new versions given again: {versions}"),
            Some(dir) => format!(
                "orders that give schedules of new versions again: {versions}; next: quorate order sign \
                 {}, then quorate order submit",
                dir.display()
            ),
        }));
        lines.extend(self.proposed.iter().map(|next| format!("schedules of new versions {next}")));
        lines.extend(self.failed.iter().map(|(key, why)| format!("versions of {key}: {why}")));
        lines.join("\n")
    }
}

/// Renews one schedule of a batch, for which `--order-out` names a directory.
async fn renew(operator: &Operator, key: &KeyName, out: &OrderOut) -> Result<(), Failure> {
    let order = drafter(operator, out).renew_rotation(key).await?;
    // The suffix keeps this file apart from the key's refresh order.
    let file = out.order_out.as_ref().map(|dir| order_file(dir, key.as_str(), "@versions"));
    let out = OrderOut { order_out: file.transpose()?, order_days: out.order_days };
    give(operator, &order, &out).await.map(drop)
}

/// Proposes all renewals as one set.
async fn propose(operator: &Operator, keys: &[KeyName], out: &OrderOut) -> Result<String, Failure> {
    let mut orders = Vec::new();
    for key in keys {
        orders.push(sign(operator, &drafter(operator, out).renew_rotation(key).await?)?);
    }
    inbox::propose_orders(operator, orders, out, "--order-out DIR").await
}
