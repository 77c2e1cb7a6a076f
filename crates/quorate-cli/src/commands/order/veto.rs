//! `quorate order veto`: posts vetoes, and reports what they have stopped.

use super::{
    history::wrong_id,
    waiting::{explain, papers},
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::output::{Render, Report},
    ordering::{effect, ordering, posting::Outcome},
    render::{self, diff::Row},
    time::seconds,
    timing::FREEZE_LOOKUP,
};
use clap::{ArgGroup, Args};
use futures_util::future::join_all;
use quorate_board::cooling::announced_order;
use quorate_client::{
    Error, Operator,
    board::{Board, CoolingOff, CoolingStage, Posted, Waiting},
    ordering::feed::{Decision, DecisionKind, Fate},
};
use quorate_types::{Action, Hash, Order};
use serde_json::json;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::timeout;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).args(["order", "all", "end"])))]
pub(crate) struct OrderVeto {
    /// The ID of the order, or of its set
    order: Option<String>,
    /// Veto every order that waits now, and every order that is announced during --for
    #[arg(long)]
    all: bool,
    /// How long --all lasts, at most 30d (default: 3d)
    #[arg(long = "for", value_name = "TIME", conflicts_with_all = ["order", "end"], value_parser = seconds)]
    life: Option<u32>,
    /// End your veto of everything; what it has stopped must be ordered again
    #[arg(long)]
    end: bool,
    /// The reason, which the other operators read
    #[arg(long, value_name = "TEXT", default_value = NO_REASON)]
    reason: String,
}

pub(crate) async fn veto(cx: &Context, args: &OrderVeto) -> Result<Report, Failure> {
    let operator = cx.operator()?;
    let Some(id) = &args.order else {
        let life = match args.life {
            _ if args.end => 0,
            Some(0) => return Err(Failure::usage("--for needs a time; --end ends a veto")),
            life => life.unwrap_or(3 * DAY),
        };
        return Ok(sign_veto(&operator, None, &args.reason, life).await?.report());
    };
    let finder = ordering(&operator);
    let (found, reasons) = tokio::join!(
        Box::pin(finder.find_veto_targets(id)),
        Box::pin(kept_reasons(&operator, args))
    );
    let (orders, before, mut board) = match found {
        Err(error @ Error::Invalid(_)) => {
            match &applied(&operator, id).await[..] {
                [] => return Err(wrong_id(error)),
                [order] if order.kind == DecisionKind::Order => {
                    let reason = reasons.get(&order.id).unwrap_or(&args.reason);
                    Box::pin(veto_remainder(&operator, order.id, reason)).await;
                }
                _ => {}
            }
            let report = Report::new("", json!({ "done": false, "too_late": true }));
            return Ok(report.ending(Some(Failure::new(TOO_LATE))));
        }
        found => found.map_err(wrong_id)?,
    };
    // All are posted before any is checked, and one that fails does not spare the others.
    let (mut posts, life) = (Vec::new(), Duration::from_secs(ORDER_VETO.into()));
    for some in orders.chunks(VETOES_AT_ONCE) {
        let reason = |order| reasons.get(order).unwrap_or(&args.reason);
        let vetoes = some.iter().map(|order| operator.veto(Some(*order), reason(order), life));
        posts.extend(join_all(vetoes).await);
    }
    let check_again = async {
        let state = read_effect(&operator).await;
        (Box::pin(veto_schedules(&operator, &state, &orders, &args.reason)).await, state)
    };
    // The first reading had little time, so it may lack nodes and orders.
    board.retain(|_, reading| reading.silent.is_empty());
    let seen = papers(orders.iter().filter_map(|order| before.order(order)));
    let ((schedules, state), mut rows) =
        tokio::join!(Box::pin(check_again), explain(&operator, seen, board));
    let unseen = orders.iter().filter(|order| before.order(order).is_none());
    rows.extend(
        explain(&operator, papers(unseen.filter_map(|o| state.order(o))), Board::new()).await,
    );
    rows.retain(|order, _| state.order(order).is_some_and(|now| now.stage == CoolingStage::Vetoed));
    tell_effect(rows);
    let are_listed = orders.iter().all(|order| state.order(order).is_some());
    let acting = if are_listed { Vec::new() } else { applied(&operator, id).await };
    let mut results = Vec::new();
    for (order, posted) in orders.into_iter().zip(posts) {
        results.push(match posted {
            Ok(posted) => check(&operator, posted, Some(order), &state, &acting).await,
            Err(error) => Err(error.into()),
        });
    }
    if results.len() > 1 {
        eprintln!("{id} is a set: each of its {} waiting orders gets a veto", results.len());
    }
    results.extend(schedules);
    let worst = results.into_iter().min_by_key(|result| result.as_ref().ok().map(rank));
    Ok(worst.expect("a look-up that succeeds has found an order")?.report())
}

/// Vetoes an order that was never announced, if nodes lack it: it may have to wait there.
async fn veto_remainder(operator: &Operator, order: Hash, reason: &str) {
    let nodes = operator.cluster().roster().nodes.len();
    if operator.acknowledgements(&[order]).await.is_ok_and(|by| by[&order].len() == nodes) {
        return;
    }
    let life = Duration::from_secs(ORDER_VETO.into());
    let fate = match operator.veto(Some(order), reason, life).await {
        Ok(posted) => format!("{} of {nodes} nodes hold the veto", posted.holders.len()),
        Err(error) => format!("the veto could not be posted: {error}"),
    };
    eprintln!("warning: not every node confirms that it has applied the order; {fate}");
}

/// Reads what waits after a veto. If that fails, the result names no node as having answered.
async fn read_effect(operator: &Operator) -> CoolingOff {
    let read = operator.cooling_off().await;
    read.inspect_err(|error| eprintln!("warning: cannot read what waits: {error}"))
        .unwrap_or_default()
}

/// Fails a veto that may be too late at one of its holders, or may have left a move's schedule waiting.
fn unchecked(posted: &Posted, state: &CoolingOff) -> Option<Failure> {
    let unread = posted.holders.keys().filter(|node| !state.nodes.contains(node));
    let unread = Vec::from_iter(unread.map(|node| format!("node {node}"))).join(", ");
    let text =
        format!("the veto is posted, but its effect could not be read at {unread}; repeat it");
    (!unread.is_empty()).then(|| Failure::with_code(code::NO_QUORUM, text))
}

/// Tells what vetoes have stopped, and which losses they leave.
fn tell_effect(stopped: BTreeMap<Hash, Vec<Row>>) {
    let rows = stopped.into_values().flatten().filter(|row| row.outlasts_veto || row.wait > 0);
    let (early, late): (Vec<_>, Vec<_>) = rows.partition(|row| row.outlasts_veto);
    for (title, rows) in [("the veto stops:", late), ("it does not undo:", early)] {
        if !rows.is_empty() {
            eprintln!("{title}\n{}", render::diff::fields(&rows).join("\n"));
        }
    }
}

/// Sorts the worst outcome of several vetoes first.
fn rank(outcome: &Outcome) -> (bool, bool) {
    (outcome.ends().is_none(), !outcome.is_late)
}

/// Vetoes the schedules of versions that were to follow vetoed moves. They have a chain of their own,
/// and would put the key's next versions on the very committee that the operator has refused.
async fn veto_schedules(
    operator: &Operator,
    state: &CoolingOff,
    vetoed: &[Hash],
    reason: &str,
) -> Vec<Result<Outcome, Failure>> {
    let announced = |waiting: &Waiting| announced_order(waiting.posting.as_deref()?);
    let stopped: Vec<Order> = (vetoed.iter().filter_map(|order| state.order(order)))
        .filter(|waiting| state.is_vetoed(&waiting.order))
        .filter_map(announced)
        .collect();
    let (mut results, life) = (Vec::new(), Duration::from_secs(ORDER_VETO.into()));
    for waiting in &state.orders {
        if waiting.is_open()
            && !vetoed.contains(&waiting.order)
            && announced(waiting).is_some_and(|next| stopped.iter().any(|o| follows(&next, o)))
        {
            let id = waiting.order.short();
            eprintln!(
                "order {id} takes the rotation schedule along with the move, and gets a veto too"
            );
            results.push(match operator.veto(Some(waiting.order), reason, life).await {
                Ok(posted) => Outcome::from_posted(operator, posted).await,
                Err(error) => Err(error.into()),
            });
        }
    }
    results
}

/// Returns whether an order is a schedule of versions that was drafted on top of a move of its key.
fn follows(schedule: &Order, moved: &Order) -> bool {
    let (Action::RotateKey(rotate), Action::Reshare(to)) = (&schedule.action, &moved.action) else {
        return false;
    };
    // Epoch numbers grow along a key's chain.
    rotate.create.name == to.name && rotate.create.first_number > to.first_number
}

/// Returns the orders with this ID that have taken effect. A freeze never waits for a veto.
async fn applied(operator: &Operator, id: &str) -> Vec<Decision> {
    let mut found = Box::pin(ordering(operator).find(id)).await.unwrap_or_default().decisions;
    found.retain(|found| found.fate == Fate::Applied && found.kind != DecisionKind::Freeze);
    found
}

/// Returns the reasons of this operator's vetoes, unless a new one is given. A veto replaces its
/// author's earlier one.
async fn kept_reasons(operator: &Operator, args: &OrderVeto) -> BTreeMap<Hash, String> {
    if args.reason != NO_REASON {
        return BTreeMap::new();
    }
    let Ok(Ok(state)) = timeout(FREEZE_LOOKUP, operator.cooling_off()).await else {
        return BTreeMap::new();
    };
    let own = state.vetoes.into_iter().filter(|veto| veto.operator == operator.identity().public());
    own.filter_map(|veto| Some((veto.order?, veto.reason))).collect()
}

/// Signs and posts a veto for `life` seconds, and checks that it came in time.
pub(crate) async fn sign_veto(
    operator: &Operator,
    order: Option<Hash>,
    reason: &str,
    life: u32,
) -> Result<Outcome, Failure> {
    let posted = operator.veto(order, reason, Duration::from_secs(life.into())).await?;
    if life == 0 {
        note_other_vetoes(operator).await;
        return Outcome::from_posted(operator, posted).await;
    }
    let state = read_effect(operator).await;
    let schedules = Box::pin(veto_schedules(operator, &state, order.as_slice(), reason)).await;
    let mut outcome = check(operator, posted, order, &state, &[]).await?;
    for further in schedules {
        outcome = std::cmp::min_by_key(outcome, further?, rank);
    }
    if outcome.is_late { Err(Failure::new(TOO_LATE)) } else { Ok(outcome) }
}

async fn note_other_vetoes(operator: &Operator) {
    match operator.cooling_off().await {
        Ok(state) => {
            for veto in state.vetoes.iter().filter(|veto| veto.order.is_none()) {
                let text = format!("{} still vetoes everything until {}", veto.by, veto.until);
                eprintln!("warning: {text}; only that operator can end it");
                effect::note(code::PENDING, "your veto has ended, and another operator's stays");
            }
        }
        Err(error) => {
            let text =
                format!("cannot tell whether other operators still veto everything: {error}");
            effect::note(code::NO_QUORUM, &text);
        }
    }
}

/// Reports a posted veto. `acting` are orders that are in effect, though `state` may not list them.
async fn check(
    operator: &Operator,
    posted: Posted,
    order: Option<Hash>,
    state: &CoolingOff,
    acting: &[Decision],
) -> Result<Outcome, Failure> {
    let unchecked = unchecked(&posted, state);
    let outcome = Outcome::from_posted(operator, posted).await?.or_ending(unchecked);
    if state.nodes.is_empty() && state.orders.is_empty() {
        return Ok(outcome);
    }
    if let Some(order) = order.filter(|order| state.order(order).is_none()) {
        if acting.iter().any(|decision| decision.id == order) {
            return Ok(outcome.late(Failure::new(TOO_LATE)));
        }
        eprintln!(
            "warning: no node shows that this order waits, and a veto stops only an order that has \
             to; see quorate order waiting"
        );
    }
    for waiting in state.orders.iter().filter(|waiting| order.is_none_or(|o| o == waiting.order)) {
        if order.is_some() && waiting.stages.values().any(|stage| *stage == CoolingStage::Passed) {
            return Ok(outcome.late(Failure::new(TOO_LATE)));
        }
        if waiting.stage == CoolingStage::Passed && state.is_vetoed(&waiting.order) {
            let id = waiting.order.short();
            eprintln!(
                "warning: some nodes applied order {id} despite its veto; see quorate order show {id}"
            );
        }
        if waiting.is_open() {
            eprintln!(
                "warning: {}; a veto only delays its author's removal, and acts only at the nodes that have it",
                waiting.line()
            );
        }
    }
    Ok(outcome)
}

const NO_REASON: &str = "no reason given";
const TOO_LATE: &str =
    "the veto is too late: nodes have applied the order; stop its use with quorate freeze";
/// The most vetoes of a set that are posted concurrently.
const VETOES_AT_ONCE: usize = 16;
const DAY: u32 = 86_400;
/// The life of a veto of one order, in seconds. No order lives longer.
pub(crate) const ORDER_VETO: u32 = 30 * DAY;
