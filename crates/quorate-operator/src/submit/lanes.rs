//! Submits the orders of many keys: different keys concurrently, each key's orders in sequence.

use super::{
    Ordering, OrderingError, Outcome, Receipt, State,
    orders::Repeated,
    targets::{Missed, missed_error},
};
use crate::{
    draft::{AdminError, KeyMoves, MovedVersion, Notice, batch::run_batch},
    operator::Operator,
    submit::CarriedOut,
};
use quorate_sdk::Error;
use quorate_types::{Action, Format, Hash, Order, SignedOrder, order::order_hash};
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    sync::mpsc,
};

/// The results of orders about many keys. Those about no key count as the key `policy`.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Tally {
    /// The number of all orders.
    pub total: usize,
    /// The number of orders that were carried out now.
    pub done: usize,
    /// The number of keys that these are about.
    pub keys: usize,
    /// The number of orders that had been carried out before.
    pub before: usize,
    /// The keys whose orders cool off, each with the text of its [`State::Waiting`].
    pub waiting: Vec<(String, String)>,
    /// The keys whose orders have failed, each with the first such order if that is known.
    pub failed: Vec<(String, Option<Hash>, OrderingError)>,
    /// The outcome of each key whose shares have moved now, unless it has failed afterwards.
    pub moves: Vec<KeyMoves>,
    /// The time that all this took.
    pub seconds: f64,
}

/// How far the orders about one key have come.
pub(super) struct Lane {
    key: String,
    pub(super) state: State,
    done: usize,
    before: usize,
    moves: Option<KeyMoves>,
    missed: Missed,
}

impl Ordering<'_> {
    /// Submits the orders that are not yet carried out, for `at_once` keys at a time. A key that
    /// fails does not stop the others.
    ///
    /// # Errors
    /// [`OrderingError::Unverified`] for a damaged order, before anything is sent.
    pub async fn submit_many(
        &self,
        orders: &[SignedOrder],
        at_once: usize,
    ) -> Result<Outcome, OrderingError> {
        let lanes: VecDeque<_> =
            lanes(orders)?.into_iter().map(|lane| (lane.0.clone(), lane)).collect();
        let operator = self.operator.for_batch();
        let step = |(key, orders)| self.spawn_lane(&operator, key, orders, Repeated::Skip);
        let progress = |progress| (self.batch_progress)(progress);
        let batch = run_batch(lanes, at_once, |lane: &Lane| lane.done > 0, step, progress).await;
        let mut state = match batch.failed.len() {
            0 => State::InEffect,
            failed => State::Incomplete(OrderingError::Keys(failed)),
        };
        let failed = batch.failed.into_iter().map(|(key, (order, e))| (key, order, e)).collect();
        let (total, seconds) = (orders.len(), batch.seconds);
        let mut tally = Tally { total, failed, seconds, ..Tally::default() };
        let mut missed = Missed::new();
        for lane in batch.done {
            tally.moves.extend(lane.moves);
            missed.extend(lane.missed);
            tally.done += lane.done;
            tally.keys += usize::from(lane.done > 0);
            tally.before += lane.before;
            if let State::Waiting(text) = &lane.state {
                tally.waiting.push((lane.key, text.clone()));
            }
            state = state.and(lane.state);
        }
        if tally.failed.is_empty() {
            state = missed_error(&missed).map_or(state, State::Incomplete);
        }
        Ok(Outcome { state, receipt: Receipt::Many(tally) })
    }

    /// Submits orders in sequence, until one fails.
    #[expect(clippy::result_large_err, reason = "a `Lane` holds such an error too")]
    pub(super) async fn spawn_lane(
        &self,
        operator: &Operator,
        key: String,
        orders: Vec<SignedOrder>,
        repeated: Repeated,
    ) -> Result<Lane, (Option<Hash>, OrderingError)> {
        // A task for each lane spreads the verification over the cores.
        let (sender, notices) = mpsc::channel();
        let lane = tokio::spawn(run_lane(operator.for_task(), key, orders, repeated, sender)).await;
        notices.try_iter().for_each(|notice| self.admin.notice(notice));
        lane.map_err(|panic| (None, Error::Ceremony(panic.to_string()).into()))?
    }
}

#[expect(clippy::result_large_err, reason = "a `Lane` holds such an error too")]
async fn run_lane(
    operator: Operator,
    key: String,
    orders: Vec<SignedOrder>,
    repeated: Repeated,
    notices: mpsc::Sender<Notice>,
) -> Result<Lane, (Option<Hash>, OrderingError)> {
    let forward = |notice: &Notice| drop(notices.send(notice.clone()));
    // In a repeated run, a later order of the lane has rightly replaced an earlier one.
    let ordering = Ordering { is_just_drafted: orders.len() > 1, ..Ordering::new(&operator) };
    let ordering = ordering.on_notice(&forward);
    let mut lane = Lane {
        key,
        state: State::InEffect,
        done: 0,
        before: 0,
        moves: None,
        missed: Missed::new(),
    };
    // Later orders of the key follow the earlier ones, so a failure ends the lane.
    for (position, order) in orders.iter().enumerate() {
        let hash = Some(order_hash(operator.cluster().fingerprint(), &order.0.body));
        lane.state = lane.state.and(match ordering.deliver_order(order, repeated).await {
            Ok((State::Incomplete(error), _)) => return Err((hash, error)),
            Ok((State::Stalled(_), _)) => return Err((hash, AdminError::NotMoved.into())),
            Ok((state, result)) => {
                lane.done += usize::from(result.is_some());
                lane.before += usize::from(result.is_none());
                // A missed target does not end the lane: the key's other versions must move too.
                let missed = Box::pin(ordering.missed_target(order, result.as_ref())).await;
                lane.missed.extend(missed.map_err(|error| (hash, error.into()))?);
                if let Some(CarriedOut::Moved(moved)) = result {
                    let name = &moved.epoch.public().key;
                    let moves = lane.moves.get_or_insert_with(|| KeyMoves::new(name.clone()));
                    moves.moved.push(MovedVersion::new(*moved, None));
                }
                state
            }
            Err(error) => {
                Box::pin(operator.apply_after_stall(&error, &orders[position..])).await;
                State::from_wait(error).map_err(|error| (hash, error))?
            }
        });
    }
    Ok(lane)
}

/// Groups orders by key. Each comes after its predecessor, and otherwise by its time of issue.
fn lanes(orders: &[SignedOrder]) -> Result<BTreeMap<String, Vec<SignedOrder>>, OrderingError> {
    // The map also drops a copied file, which must not be submitted twice.
    let mut by_time = BTreeMap::new();
    for signed in orders {
        let order = Order::from_bytes(&signed.0.body).map_err(OrderingError::unverified)?;
        let hash = order_hash(&order.fingerprint, &signed.0.body);
        by_time.entry((order.issued_at, hash)).or_insert((hash, order, signed));
    }
    // A topological sort: an order whose predecessor is among these waits in `after`.
    let hashes: HashSet<Hash> = by_time.keys().map(|(_, hash)| *hash).collect();
    let (mut after, mut ready) = (HashMap::<Hash, Vec<_>>::new(), VecDeque::new());
    for entry in by_time.into_values() {
        match entry.1.predecessor {
            earlier if hashes.contains(&earlier) => after.entry(earlier).or_default().push(entry),
            _ => ready.push_back(entry),
        }
    }
    let mut lanes = BTreeMap::<String, Vec<_>>::new();
    // Orders name their predecessors by hash, so no cycle can leave one in `after`.
    while let Some((hash, order, signed)) = ready.pop_front() {
        ready.extend(after.remove(&hash).into_iter().flatten());
        let key = order.action.key().map_or_else(|| "policy".into(), ToString::to_string);
        lanes.entry(key).or_default().push(signed.clone());
    }
    // A schedule of versions follows its key, and its failure must not end the key's moves.
    let is_schedule = |signed: &SignedOrder| {
        Order::from_bytes(&signed.0.body).is_ok_and(|o| matches!(o.action, Action::RotateKey(_)))
    };
    lanes.values_mut().for_each(|lane| lane.sort_by_cached_key(is_schedule));
    Ok(lanes)
}
