//! `quorate order waiting` and `resume`: the orders in their cooling-off.

use super::history::wrong_id;
use crate::{
    commands::cluster::roster::Dropping,
    context::{Context, require_operator},
    error::{Failure, code},
    io::output::{Render, Report},
    ordering::{
        Done, caution, ordering,
        step::{self, Step},
    },
    render::{self, diff::Row},
    time::now,
    timing::CHANGES_LOOKUP,
};
use clap::Args;
use quorate_board::{Notice, cooling::can_give};
use quorate_client::{
    Error, Operator,
    admin::RosterConsent,
    board::{Board, CoolingOff, CoolingStage, Papers, Waiting},
    observe::{MAX_EXPLAINED, Scope},
};
use quorate_control::snapshot::Part;
use quorate_types::{Cluster, Hash, Millis};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::timeout;

#[derive(Debug, Args)]
pub(crate) struct OrderWaiting {
    /// Also list those that are vetoed, overtaken or in effect
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct OrderResume {
    /// The ID of the order, or of its set
    order: String,
    /// For a roster: continue even if keys are permanently lost
    #[arg(long)]
    accept_lost_keys: bool,
    /// For a roster: invalidate what leaving operators have signed since it was written
    #[arg(long)]
    void_late_orders: bool,
    #[command(flatten)]
    dropping: Dropping,
}

pub(crate) async fn list(cx: &Context, args: &OrderWaiting) -> Result<List, Failure> {
    let operator = cx.operator()?;
    require_operator(&operator)?;
    List::read(&operator, |order| args.all || order.is_open()).await.map_err(Into::into)
}

pub(crate) async fn resume(cx: &Context, args: &OrderResume) -> Result<Report, Failure> {
    let operator = cx.up_to_date().await?;
    let mut done = Report::default();
    for waiting in ordering(&operator).find_waiting(&args.order).await.map_err(wrong_id)? {
        done = submit(cx, &operator, &waiting, args).await?;
    }
    Ok(done)
}

async fn submit(
    cx: &Context,
    operator: &Operator,
    waiting: &Waiting,
    args: &OrderResume,
) -> Result<Report, Failure> {
    let papers = Papers::from_waiting(waiting, &operator.cluster())
        .ok_or_else(|| Failure::usage(format!("{}; nobody needs to submit it", waiting.line())))?;
    let mut consent = RosterConsent::default();
    consent.accept_lost_keys = args.accept_lost_keys;
    consent.void_late_orders = args.void_late_orders;
    let dropping = args.dropping.consent();
    let ordering = ordering(operator).consent(consent).fork_consent(&dropping);
    if matches!(papers, Papers::Roster(_)) {
        return super::submit::take(cx, ordering, &papers, Step::Submit).await;
    }
    caution(operator, &papers).await;
    step::take(ordering, &papers, Step::Submit).await.whole()?;
    let is_import = waiting.needs_operator && matches!(papers, Papers::Orders(_));
    Ok(Done(if is_import { "done; the key's owner can now import it" } else { "done" }.into())
        .report())
}

pub(crate) fn whole_hash(id: &str) -> Option<Hash> {
    hex::decode(id).ok()?.try_into().ok().map(Hash)
}

pub(crate) struct List {
    pub(crate) state: CoolingOff,
    cluster: Arc<Cluster>,
    /// The before-and-after of each open order.
    pub(crate) rows: BTreeMap<Hash, Vec<Row>>,
}

impl List {
    pub(crate) fn new(state: CoolingOff, operator: &Operator) -> Self {
        Self { state, cluster: operator.cluster(), rows: BTreeMap::new() }
    }

    /// Reads some of the announced orders, and what the open ones change.
    pub(crate) async fn read(
        operator: &Operator,
        is_listed: impl Fn(&Waiting) -> bool,
    ) -> Result<Self, Error> {
        let mut seen = operator.observe(&Scope::new([Part::Waiting])).await;
        // One node is enough to show an order, and the list names those that are silent.
        let Some(mut state) = seen.cooling.take() else {
            return seen.complete().map(|_| Self::new(CoolingOff::default(), operator));
        };
        state.orders.retain(is_listed);
        let open = papers(state.orders.iter().filter(|order| order.is_open()));
        let cluster = operator.cluster();
        let announced = state.orders.iter().filter(|order| order.is_open());
        let announced = Vec::from_iter(announced.filter_map(|o| Papers::from_waiting(o, &cluster)));
        let signed = announced.iter().flat_map(Papers::signed_orders).cloned().collect();
        // Without the nodes' answer, the list still shows when each order is due.
        let rollbacks = Box::pin(operator.rollbacks(&seen.board, signed)).await.unwrap_or_default();
        let mut rows = explain(operator, open, seen.board).await;
        for rollback in rollbacks {
            let rows = rows.entry(rollback.id).or_default();
            if rollback.has_begun {
                rows.iter_mut().for_each(|row| row.wait = row.wait.min(rollback.wait));
            }
            rows.push(Row::remark("ROLLBACK", rollback.to_string()));
        }
        Ok(Self { rows, ..Self::new(state, operator) })
    }

    fn rows(&self, order: &Waiting) -> &[Row] {
        self.rows.get(&order.order).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn content(&self, order: &Waiting) -> Vec<String> {
        let Some(posting) = &order.posting else { return Vec::new() };
        let text = match posting.notice() {
            Notice::Announcement(announced) => render::cooling::content(announced, &self.cluster),
            _ => render::postings::lines(posting, &self.cluster),
        };
        [text, render::diff::fields(self.rows(order))].concat()
    }
}

pub(crate) fn papers<'a>(orders: impl Iterator<Item = &'a Waiting>) -> Vec<(Hash, Papers)> {
    orders
        .filter_map(|order| Some((order.order, Papers::Posting(order.posting.clone()?))))
        .collect()
}

/// Finds what papers change. Their text is shown without that, so a coordinator must not hold it up.
pub(crate) async fn explain(
    operator: &Operator,
    all: Vec<(Hash, Papers)>,
    board: Board,
) -> BTreeMap<Hash, Vec<Row>> {
    let (ids, mut papers): (Vec<Hash>, Vec<Papers>) = all.into_iter().unzip();
    papers.truncate(MAX_EXPLAINED);
    let explained = timeout(CHANGES_LOOKUP, Box::pin(operator.explain(&papers, board))).await;
    let mut rows = explained.unwrap_or_default().into_iter();
    let unknown = |id: Hash| {
        vec![Row::remark(
            "UNKNOWN",
            format!("see what it changes with quorate order show {}", id.short()),
        )]
    };
    ids.into_iter().map(|id| (id, rows.next().unwrap_or_else(|| unknown(id)))).collect()
}

/// Returns whether the nodes at which it waits may have got it after its expiry. They count no wait
/// then, and state the whole wait as long as too few peers vouch for it.
fn may_lack_peers(order: &Waiting, now: Millis) -> bool {
    let mut postings = order.posting.iter().filter(|posting| can_give(posting.notice()));
    order.due_at.is_some() && postings.any(|posting| posting.posting().expires_at < now)
}

const LACKS_PEERS: &str = "  if this date keeps moving, too few nodes vouch for it: start those that are \
                           offline, or order it again. A mandate must be ended first";

const fn word(stage: CoolingStage) -> &'static str {
    match stage {
        CoolingStage::Waits(_) => "waits",
        CoolingStage::Due => "due",
        CoolingStage::Passed => "applied",
        CoolingStage::Vetoed => "vetoed",
        _ => "overtaken",
    }
}

impl Render for List {
    fn text(&self) -> String {
        let mut lines = Vec::new();
        for order in &self.state.orders {
            lines.push(order.line());
            lines.extend(may_lack_peers(order, now()).then(|| LACKS_PEERS.into()));
            lines.extend(self.content(order).into_iter().map(|line| format!("  {line}")));
            let at = |node| order.stages.get(node).map_or("unknown", |stage| word(*stage));
            let nodes: Vec<_> =
                self.state.nodes.iter().map(|node| format!("{node} {}", at(node))).collect();
            lines.push(format!("  at the nodes: {}\n  hash: {}", nodes.join(", "), order.order));
        }
        if lines.is_empty() {
            lines.push(
                if self.state.silent.is_empty() {
                    "nothing waits"
                } else {
                    "nothing waits at the nodes that answer"
                }
                .into(),
            );
        }
        let is_shown =
            |order: Option<Hash>| order.is_none_or(|order| self.state.order(&order).is_some());
        for veto in self.state.vetoes.iter().filter(|veto| is_shown(veto.order)) {
            let what = veto
                .order
                .map_or(format!("everything until {}", veto.until), |order| order.short());
            lines.push(format!("{} vetoes {what}: {}", veto.by, veto.reason));
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let orders = self.state.orders.iter().map(|order| {
            let nodes = order
                .stages
                .iter()
                .map(|(node, stage)| json!({ "node": node.get(), "stage": word(*stage) }));
            json!({
                "order": order.order.to_string(), "title": order.title, "stage": word(order.stage),
                "due_at": order.due_at.map(|at| at.0), "needs_operator": order.needs_operator,
                "diff": render::diff::json(self.rows(order)),
                "content": self.content(order), "nodes": nodes.collect::<Value>(),
            })
        });
        let vetoes = self.state.vetoes.iter().map(|veto| {
            let order = veto.order.map(|order| order.to_string());
            json!({ "by": veto.by, "order": order, "until": veto.until.0, "reason": veto.reason })
        });
        let silent: Vec<_> = self.state.silent.iter().map(|m| m.node.index.get()).collect();
        json!({ "orders": orders.collect::<Value>(), "vetoes": vetoes.collect::<Value>(), "silent": silent })
    }

    fn ends(&self) -> Option<Failure> {
        let silent: Vec<_> =
            self.state.silent.iter().map(|m| format!("{}: {}", m.node, m.reason)).collect();
        let text = format!(
            "other orders may wait at the nodes that did not answer: {}",
            silent.join("; ")
        );
        (!silent.is_empty()).then(|| Failure::with_code(code::NO_QUORUM, text))
    }
}
