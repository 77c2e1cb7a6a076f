//! Freezes, and the orders that await signatures or their cooling-off, as the page lists them.

use super::orders::Orders;
use crate::{
    commands::{order::waiting, review},
    io::output::{Render, joined},
    render::{self, diff::Row},
    timing::CONSOLE_DOCTOR,
};
use quorate_client::{
    Error, Operator,
    admin::Finding,
    board::{
        Board, FreezeList, FreezeTarget, Frozen, Inbox, Papers, Pending, PendingOrders, Stage,
    },
};
use quorate_types::Hash;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Instant};
use tokio::sync::Mutex;

type Rows = BTreeMap<Hash, Vec<Row>>;

/// The before-and-after of the orders in one list. That of a plan takes a reading of the whole cluster,
/// so it is kept for a while. The question before a signature reads it anew.
#[derive(Default)]
pub(super) struct Changes(Mutex<Option<(Instant, Rows)>>);

impl Changes {
    async fn get(&self, operator: &Operator, papers: Vec<(Hash, Papers)>) -> Rows {
        let mut kept = self.0.lock().await;
        let has_all = |rows: &Rows| papers.iter().all(|(id, _)| rows.contains_key(id));
        match &*kept {
            Some((at, rows)) if at.elapsed() < CONSOLE_DOCTOR && has_all(rows) => rows.clone(),
            _ => {
                let rows = waiting::explain(operator, papers, Board::new()).await;
                kept.insert((Instant::now(), rows)).1.clone()
            }
        }
    }
}

pub(super) fn freezes(list: &FreezeList, orders: &Orders) -> Value {
    let row = |freeze: &Frozen| {
        let (key, client) = match &freeze.target {
            FreezeTarget::Key(name) => (Some(name.as_str()), None),
            FreezeTarget::Client(client) => (None, Some(client)),
            _ => (None, None),
        };
        json!({
            "order": freeze.order.map(|order| order.to_string()), "key": key,
            "client": client.map(ToString::to_string),
            "client_name": client.and_then(|client| orders.client_name(client)),
            "by": freeze.by, "reason": freeze.reason, "until": freeze.until.map(|until| until.0),
            "nodes": freeze.nodes.iter().map(|node| node.get()).collect::<Value>(),
            "finding": freeze.finding().json(),
            "dealings": matches!(freeze.target, FreezeTarget::Dealings(_)),
            "suspect": freeze.suspect.as_ref().map(|(_, name)| name),
        })
    };
    json!({
        "rows": list.freezes.iter().map(row).collect::<Value>(),
        "silent": list.silent.iter().map(|silent| silent.node.index.get()).collect::<Value>(),
    })
}

/// Lists the unfinished orders of the inbox.
pub(super) async fn pending(operator: &Operator, known: &Changes) -> Result<Value, Error> {
    let listed = Inbox::new(operator).list().await?;
    let findings: Value =
        listed.withdrawals(&operator.cluster()).iter().map(Finding::json).collect();
    let PendingOrders { mut orders, silent, .. } = listed;
    orders.retain(|pending| !pending.stage.is_finished());
    let papers = orders.iter().take(SHOWN).map(|pending| (pending.id, pending.papers.clone()));
    let changes = known.get(operator, Vec::from_iter(papers)).await;
    Ok(json!({
        "total": orders.len(), "findings": findings,
        "rows": orders.iter().take(SHOWN).map(|pending| row(operator, pending, &changes[&pending.id])).collect::<Value>(),
        "silent": silent.iter().map(|node| node.get()).collect::<Value>(),
    }))
}

fn row(operator: &Operator, pending: &Pending, changes: &[Row]) -> Value {
    let me = operator.identity().public();
    let is_eligible = pending.eligible.contains(&me);
    let has_rejected = pending.rejections.iter().any(|(by, _)| *by == me);
    let may_approve = match pending.stage {
        Stage::Open => !pending.signers.contains(&me),
        Stage::Ready => render::inbox::import(pending).is_none(),
        _ => false,
    };
    let lines = match &pending.papers {
        Papers::Plan(_) => render::diff::lines(changes),
        papers => {
            [review::content(papers, &operator.cluster()), render::diff::fields(changes)].concat()
        }
    };
    let own = json!({
        "lines": shortened(lines),
        "may_approve": is_eligible && may_approve, "may_reject": is_eligible && !has_rejected,
        "is_own": pending.authors == [me],
    });
    joined([render::inbox::json(pending, &operator.cluster()), own])
}

/// Lists the orders that can still take effect after their cooling-off, as `order waiting` does.
pub(super) async fn waiting(operator: &Operator, known: &Changes) -> Result<Value, Error> {
    let mut state = operator.cooling_off().await?;
    let findings: Value = state.findings().iter().map(Finding::json).collect();
    state.orders.retain(|order| order.is_open());
    let total = state.orders.len();
    state.orders.truncate(SHOWN);
    state.vetoes.truncate(SHOWN);
    let mut list = waiting::List::new(state, operator);
    list.rows = known.get(operator, waiting::papers(list.state.orders.iter())).await;
    Ok(joined([list.json(), json!({ "total": total, "findings": findings })]))
}

fn shortened(mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > SHOWN_LINES {
        let left_out = lines.split_off(SHOWN_LINES).len();
        lines.push(format!("and {left_out} more lines, which the terminal shows before you sign"));
    }
    lines
}

/// The orders in a list. The commands list all.
const SHOWN: usize = 100;
/// The lines of an order on the page. A set can have thousands.
const SHOWN_LINES: usize = 60;
