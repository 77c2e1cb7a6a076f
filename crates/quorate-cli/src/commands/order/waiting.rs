//! `quorate order waiting`, `veto` and `resume`: the orders in their cooling-off.

use crate::{
    commands::key::access,
    context::{Context, require_operator},
    failure::{Failure, code},
    io::output::Render,
    ordering::{self, Done, posting::Outcome},
    render,
    time::seconds,
    timing::NAME_LOOKUP_TIMEOUT,
};
use clap::{ArgGroup, Args};
use quorate_board::{Notice, cooling::Announcement};
use quorate_client::{
    Operator,
    admin::RosterConsent,
    backup::{Backups, Proposal},
    board::{CoolingOff, CoolingStage, Inbox, Papers, Pending, Stage, Waiting},
};
use quorate_recovery::SignedDecree;
use quorate_types::{
    Cluster, Fingerprint, Format, Hash, Order, Roster, RosterChain, order::order_hash,
    roster::roster_hash,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

#[derive(Debug, Args)]
pub(crate) struct OrderWaiting {
    /// Also list those that are vetoed, overtaken or in effect
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).args(["order", "all", "end"])))]
pub(crate) struct OrderVeto {
    /// The order, as `order waiting` shows it
    order: Option<String>,
    /// Veto all that waits now, and all that is announced for a time
    #[arg(long)]
    all: bool,
    /// That time: 3d unless you say otherwise, and at most 30d
    #[arg(long = "for", value_name = "TIME", conflicts_with_all = ["order", "end"], value_parser = seconds)]
    life: Option<u32>,
    /// End your veto of everything; what it has stopped must be ordered again
    #[arg(long)]
    end: bool,
    /// Why; the other operators read this
    #[arg(long, value_name = "TEXT", default_value = "no reason given")]
    reason: String,
}

#[derive(Debug, Args)]
pub(crate) struct OrderResume {
    /// The order, as `order waiting` shows it
    order: String,
    /// For a roster: continue even if keys are lost for good
    #[arg(long)]
    accept_lost_keys: bool,
    /// For a roster: void what leaving operators have signed since it was written
    #[arg(long)]
    void_late_orders: bool,
}

pub(crate) async fn list(cx: &Context, args: &OrderWaiting) -> Result<List, Failure> {
    let operator = cx.operator()?;
    require_operator(&operator)?;
    let mut state = operator.cooling_off().await?;
    state.orders.retain(|order| args.all || order.is_open());
    let mut list = List::new(state, &operator);
    // The orders are shown in full without this, so a coordinator must not hold it up.
    let _ = timeout(NAME_LOOKUP_TIMEOUT, list.compare_grants(&operator)).await;
    Ok(list)
}

pub(crate) async fn veto(cx: &Context, args: &OrderVeto) -> Result<Outcome, Failure> {
    let operator = cx.operator()?;
    let order = match args.order.as_deref() {
        // A whole hash needs no look-up, which a coordinator could hinder.
        Some(id) => Some(match whole_hash(id) {
            Some(hash) => hash,
            None => find(&operator, &operator.cooling_off().await?, id).await?.order,
        }),
        None => None,
    };
    let life = match (order, args.life) {
        _ if args.end => 0,
        (_, Some(0)) => return Err(Failure::usage("--for needs a time; --end ends a veto")),
        (Some(_), _) => ORDER_VETO,
        (None, life) => life.unwrap_or(3 * DAY),
    };
    sign_veto(&operator, order, &args.reason, life).await
}

/// Signs and posts a veto for `life` seconds, and checks that it came in time.
pub(crate) async fn sign_veto(
    operator: &Operator,
    order: Option<Hash>,
    reason: &str,
    life: u32,
) -> Result<Outcome, Failure> {
    let posted = operator.veto(order, reason, Duration::from_secs(life.into())).await?;
    let state = if life == 0 {
        CoolingOff::default()
    } else {
        operator.cooling_off().await.unwrap_or_default()
    };
    for waiting in state.orders.iter().filter(|waiting| order.is_none_or(|o| o == waiting.order)) {
        if order.is_some() && waiting.stages.values().any(|stage| *stage == CoolingStage::Passed) {
            let text = "the veto is too late: nodes have applied the order; stop its use with quorate freeze";
            return Err(Failure::new(text));
        }
        if waiting.is_open() {
            eprintln!(
                "warning: {}; a veto only delays its author's removal, and acts only at the nodes that have it",
                waiting.line()
            );
        }
    }
    Ok(Outcome::from_posted(operator, posted))
}

const DAY: u32 = 86_400;
/// The life of a veto of one order, in seconds. No order lives longer.
pub(crate) const ORDER_VETO: u32 = 30 * DAY;

pub(crate) async fn resume(cx: &Context, args: &OrderResume) -> Result<Done, Failure> {
    let operator = cx.up_to_date().await?;
    let state = operator.cooling_off().await?;
    let waiting = find(&operator, &state, &args.order).await?;
    match waiting.posting.as_ref().map(|posting| posting.notice()) {
        Some(Notice::Announcement(Announcement::Order(signed))) => {
            let is_import = waiting.needs_operator;
            ordering::submit(&operator, signed).await?;
            if is_import {
                return Ok(Done("done; the key's owner can now import it".into()));
            }
        }
        Some(Notice::Announcement(Announcement::Rosters(rosters))) => {
            let first = rosters.first().and_then(|first| Roster::from_bytes(&first.0.body).ok());
            let before = first.map_or(0, |first| first.version.saturating_sub(1)) as usize;
            let cluster = operator.cluster();
            let chain = cluster.chain().iter().take(before).chain(rosters).cloned().collect();
            let mut consent = RosterConsent::default();
            (consent.accept_lost_keys, consent.void_late_orders) =
                (args.accept_lost_keys, args.void_late_orders);
            ordering::admin(&operator).submit_roster(&RosterChain(chain), consent).await?;
        }
        Some(Notice::Announcement(Announcement::Decree(_, signed))) => {
            Backups::new(&operator).submit(&Proposal::new(SignedDecree(signed.clone()))?).await?;
        }
        _ => return Err(Failure::usage(format!("{}; nobody needs to submit it", waiting.line()))),
    }
    Ok(Done("done".into()))
}

pub(crate) fn whole_hash(id: &str) -> Option<Hash> {
    hex::decode(id).ok()?.try_into().ok().map(Hash)
}

/// Finds an announced order by the start of its hash, or of the ID that it had in the inbox.
async fn find<'a>(
    operator: &Operator,
    state: &'a CoolingOff,
    id: &str,
) -> Result<&'a Waiting, Failure> {
    let id = id.to_lowercase();
    let mut named =
        state.orders.iter().filter(|o| id.len() >= 4 && o.order.to_string().starts_with(&id));
    match (named.next(), named.next()) {
        (Some(order), None) => Ok(order),
        (Some(_), _) => Err(Failure::usage("several orders begin so: give the whole hash")),
        _ => match Inbox::new(operator).find(&id).await {
            Ok(pending) => announced_part(state, &pending, operator.cluster().fingerprint()),
            Err(_) => Err(Failure::usage("no such order is announced: see quorate order waiting")),
        },
    }
}

/// Returns the one order of a proposal that is announced.
fn announced_part<'a>(
    state: &'a CoolingOff,
    pending: &Pending,
    fingerprint: &Fingerprint,
) -> Result<&'a Waiting, Failure> {
    let hashes: Vec<Hash> = match &pending.papers {
        Papers::Orders(orders) => {
            orders.iter().map(|o| order_hash(fingerprint, &o.0.body)).collect()
        }
        Papers::Roster(chain) => {
            Vec::from_iter(chain.0.last().map(|r| roster_hash(fingerprint, &r.0.body)))
        }
        _ => Vec::new(),
    };
    let parts: Vec<_> = hashes.iter().filter_map(|hash| state.order(hash)).collect();
    let id = pending.short_id();
    Err(Failure::usage(match parts[..] {
        [order] => return Ok(order),
        [] if pending.stage == Stage::Open => {
            format!(
                "{id} still needs signatures, so it does not wait yet: see quorate order reject"
            )
        }
        [] => format!("{id} is an ID of the inbox: name the order as quorate order waiting does"),
        _ => {
            let ids: Vec<_> = parts.iter().map(|part| part.order.short()).collect();
            format!("{id} is a set: name each of its orders, {}", ids.join(", "))
        }
    }))
}

pub(crate) struct List {
    pub(crate) state: CoolingOff,
    cluster: Arc<Cluster>,
    /// Who gains and loses access, for each open order about grants.
    changes: BTreeMap<Hash, Vec<String>>,
}

impl List {
    pub(crate) fn new(state: CoolingOff, operator: &Operator) -> Self {
        Self { state, cluster: operator.cluster(), changes: BTreeMap::new() }
    }

    /// Compares the open orders about grants with today's, since each lists the unchanged ones too.
    async fn compare_grants(&mut self, operator: &Operator) {
        for waiting in self.state.orders.iter().filter(|waiting| waiting.is_open()) {
            if let Some(Notice::Announcement(Announcement::Order(signed))) =
                waiting.posting.as_ref().map(|posting| posting.notice())
                && let Ok(order) = Order::from_bytes(&signed.0.body)
                && access::concerns(&order)
            {
                let changes = access::against(operator, &order, &waiting.order).await;
                self.changes.insert(waiting.order, changes);
            }
        }
    }

    pub(crate) fn content(&self, order: &Waiting) -> Vec<String> {
        let Some(posting) = &order.posting else { return Vec::new() };
        match posting.notice() {
            Notice::Announcement(announced) => {
                let changes = self.changes.get(&order.order).cloned().unwrap_or_default();
                [render::cooling::content(announced, &self.cluster), changes].concat()
            }
            _ => render::postings::lines(posting, &self.cluster),
        }
    }
}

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
