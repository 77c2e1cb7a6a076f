//! `quorate order submit DIR`: different keys concurrently, each key's orders in sequence.

use super::{
    directory::{OrderFile, read},
    file::OrderSubmit,
};
use crate::{
    commands::pipeline,
    context::Context,
    failure::Failure,
    io::output::{Render, count},
    ordering::{proof, warn_of_culprits},
};
use quorate_client::{CarriedOut, Operator};
use quorate_types::{Action, Hash, ImportKey, KeyName, KeyVersion, VerifiedOrder};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::Arc,
};

/// Submits the orders of a directory that are not yet carried out.
///
/// # Errors
/// Fails if any order fails. Running the command again retries those, unless they are stale.
pub(crate) async fn run(cx: &Context, args: &OrderSubmit) -> Result<SubmitReport, Failure> {
    submit(&Arc::new(cx.operator()?), read(&args.file)?, args.at_once).await
}

/// Does the same for any set of orders.
pub(super) async fn submit(
    operator: &Arc<Operator>,
    batch: Vec<OrderFile>,
    at_once: u16,
) -> Result<SubmitReport, Failure> {
    let total = batch.len();
    // A lane holds the orders about one key. Different lanes run concurrently.
    let lanes = lanes(batch).into_iter().map(|(name, lane)| (name, Arc::new(lane)));
    let outcome = pipeline::run(
        lanes,
        "keys",
        usize::from(at_once),
        |lane: &Lane| lane.done > 0,
        |batch| {
            let operator = Arc::clone(operator);
            async move { submit_lane(&operator, &batch).await }
        },
    )
    .await;
    // Only lanes that carried out something count towards the rate.
    let keys = outcome.done.iter().filter(|lane| lane.done > 0).count();
    let report = SubmitReport {
        total,
        done: outcome.done.iter().map(|lane| lane.done).sum(),
        before: outcome.done.iter().map(|lane| lane.before).sum(),
        failed: outcome.failed.len(),
        seconds: outcome.seconds,
        rate: keys as f64 / outcome.seconds.max(0.001),
    };
    // The command ends with the highest exit code of all lanes.
    let Some(code) = outcome.failed.iter().map(|(_, f)| f.code).max() else { return Ok(report) };
    let mut lines = vec![report.text()];
    for (name, failure) in outcome.failed.iter().take(SHOWN) {
        lines.push(format!("{name}: {failure}"));
    }
    let stale = outcome.failed.iter().filter(|(_, failure)| is_stale(failure)).count();
    if stale > 0 {
        lines.push("take the stale orders out of the directory, and write them again".into());
    }
    if stale < outcome.failed.len() {
        lines.push("run the same command again to finish the rest".into());
    }
    Err(Failure::with_code(code, lines.join("\n")))
}

/// Returns whether another order has taken the place of the one that failed.
fn is_stale(failure: &Failure) -> bool {
    // A failure has no kind for this, so the coordinator's and the SDK's words decide.
    ["came first", "make it again"].iter().any(|words| failure.message.contains(*words))
}

pub(crate) struct SubmitReport {
    total: usize,
    done: usize,
    before: usize,
    /// The number of keys whose lane has failed.
    failed: usize,
    seconds: f64,
    /// Keys per second.
    rate: f64,
}

impl Render for SubmitReport {
    fn text(&self) -> String {
        let Self { total, done, before, failed, seconds, rate } = self;
        format!(
            "{done} of {} carried out in {seconds:.1} s ({rate:.0} keys/s), {} before, {} failed",
            count(total, "order", "orders"),
            count(before, "was", "were"),
            count(failed, "key", "keys")
        )
    }

    fn json(&self) -> Value {
        json!({
            "orders": self.total, "done": self.done, "before": self.before, "seconds": self.seconds,
            "keys_per_second": self.rate,
        })
    }
}

/// The numbers of a key's orders that were carried out now, and earlier.
#[derive(Default)]
struct Lane {
    done: usize,
    before: usize,
}

async fn submit_lane(operator: &Operator, batch: &[OrderFile]) -> Result<Lane, Failure> {
    let mut lane = Lane::default();
    for entry in batch {
        if is_carried_out(operator, entry).await? {
            lane.before += 1;
            continue;
        }
        let named = |failure: Failure| Failure {
            message: format!("{}: {}", entry.name(), failure.message),
            ..failure
        };
        // The submission reports an order that does not verify.
        let verified = VerifiedOrder::verify(&operator.cluster(), &entry.signed).ok();
        if let Some(order) = &verified {
            proof::admit(operator, order).await.map_err(named)?;
        }
        let mut blames = Vec::new();
        let outcome = operator.submit(&entry.signed, |p| blames.clone_from(&p.blames)).await;
        // Culprits are named whether or not the order has succeeded.
        warn_of_culprits(operator, &blames);
        // Later orders of the key follow this one, so a failure ends the lane.
        let outcome = outcome.map_err(|e| named(e.into()))?;
        // A node accepts such an order without a ceremony if nobody conducts one.
        if epoch_of(&entry.order.action).is_some() && outcome == CarriedOut::Applied {
            let text = format!("{}: it was applied, and no share has moved", entry.name());
            return Err(Failure::new(text));
        }
        if let Some(order) = verified.filter(|_| outcome == CarriedOut::Applied) {
            proof::confirm(operator, &order).await.map_err(named)?;
        }
        lane.done += 1;
    }
    Ok(lane)
}

/// Returns whether the order has already created its epoch. Submitting a schedule again would move
/// the shares again.
pub(super) async fn is_carried_out(
    operator: &Operator,
    entry: &OrderFile,
) -> Result<bool, Failure> {
    // Orders without a ceremony are idempotent, so they are simply submitted.
    let Some((name, version)) = epoch_of(&entry.order.action) else { return Ok(false) };
    match operator.version_in_force(name, version).await {
        Ok(key) => {
            // A later reshare replaces the epoch's order, so the creating order is checked too.
            let creation = key.verified().order().hash();
            let epoch = key.epoch().order().hash();
            Ok(creation == entry.hash || epoch == entry.hash)
        }
        // The order may be the one that creates the key.
        Err(quorate_client::Error::UnknownKey { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The key version for which an order creates an epoch.
fn epoch_of(action: &Action) -> Option<(&KeyName, KeyVersion)> {
    match action {
        Action::Reshare(to) => Some((&to.name, to.version)),
        Action::CreateKey(create) | Action::ImportKey(ImportKey { create, .. }) => {
            Some((&create.name, create.version))
        }
        _ => None,
    }
}

/// Groups orders by key or policy, and sorts each group in chain order.
fn lanes(batch: Vec<OrderFile>) -> BTreeMap<String, Vec<OrderFile>> {
    let mut lanes: BTreeMap<String, Vec<OrderFile>> = BTreeMap::new();
    for entry in batch {
        lanes.entry(subject(&entry.order.action)).or_default().push(entry);
    }
    lanes.into_iter().map(|(name, lane)| (name, in_order(lane))).collect()
}

/// The name of an order's lane.
fn subject(action: &Action) -> String {
    // Orders that concern no key share one lane.
    action.key().map_or_else(|| "policy".into(), ToString::to_string)
}

/// Sorts orders after their predecessors, and otherwise by time of issue.
fn in_order(mut batch: Vec<OrderFile>) -> Vec<OrderFile> {
    batch.sort_by_key(|p| (p.order.issued_at, p.hash));
    // A copied file must not be submitted twice.
    batch.dedup_by_key(|p| p.hash);
    // A topological sort: an order whose predecessor is in the batch waits in `after`.
    let hashes: HashSet<Hash> = batch.iter().map(|p| p.hash).collect();
    let mut after: HashMap<Hash, VecDeque<OrderFile>> = HashMap::new();
    let mut ready = VecDeque::new();
    for entry in batch {
        if hashes.contains(&entry.order.predecessor) {
            after.entry(entry.order.predecessor).or_default().push_back(entry)
        } else {
            ready.push_back(entry)
        }
    }
    let mut sorted = Vec::new();
    while let Some(entry) = ready.pop_front() {
        ready.extend(after.remove(&entry.hash).into_iter().flatten());
        sorted.push(entry);
    }
    // Orders name their predecessors by hash, so no cycle can have left one in `after`.
    sorted
}

/// Maximum number of failures to list.
const SHOWN: usize = 10;
