//! Submits the orders whose cooling-off is over, and follows no roster that still waits.
//!
//! This is a convenience: each node decides for itself whether an order has waited.

use crate::{catch_up::CatchUp, ceremony::progress::Reporter, execution::Executor, timing};
use futures_util::future::join_all;
use quorate_board::{
    Notice, Section,
    call::{Call, Query},
    cooling::{Announcement, MUST_WAIT, Stage},
};
use quorate_quorum::{
    board::{Reading, parse},
    cooling::{Course, courses, waits},
};
use quorate_recovery::{Paper, SignedDecree};
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::{Format, Hash, NodeIndex, VerifiedOrder};
use std::{collections::BTreeMap, sync::Arc};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

/// The most due orders that are carried out at once.
const MAX_RUNNING: usize = 64;

/// Looks for due orders, for as long as the coordinator runs.
pub(crate) async fn run(executor: Arc<Executor>) {
    let catch_up = &*executor.catch_up;
    // For each due order, when it was first seen so, and when it may be tried next.
    let mut due: BTreeMap<Hash, (Instant, Instant)> = BTreeMap::new();
    let mut running = JoinSet::new();
    loop {
        sleep(timing::COOLING_INTERVAL).await;
        while running.try_join_next().is_some() {}
        vouch_for_postings(catch_up).await;
        let Some(reading) = read(catch_up, Section::Waiting).await else { continue };
        let mut courses = courses(&reading, &[]);
        courses.retain(|_, course| is_due(course, reading.by.len()));
        due.retain(|order, _| courses.contains_key(order));
        let now = Instant::now();
        for (order, course) in courses {
            let (seen, next) = due.entry(order).or_insert((now, now + turn(catch_up)));
            // A ceremony should find all members ready, but a liar must not hold it up.
            let others_wait = course.stages.values().any(|stage| matches!(stage, Stage::Waits(_)));
            if now < *next
                || (others_wait && now < *seen + timing::COOLING_RETRY)
                || running.len() >= MAX_RUNNING
            {
                continue;
            }
            *next = now + timing::COOLING_RETRY;
            running.spawn(submit(Arc::clone(&executor), course));
        }
    }
}

/// Once most nodes have an order, the others get it like any that they have missed.
fn is_due(course: &Course, nodes: usize) -> bool {
    let passed = course.stages.values().filter(|stage| **stage == Stage::Passed).count();
    course.has_waited(nodes) && 2 * passed <= nodes
}

/// Returns the time that the coordinators before this one get, so that one conducts at a time.
fn turn(catch_up: &CatchUp) -> std::time::Duration {
    let cluster = catch_up.nodes.cluster();
    let before = cluster.roster().coordinators.iter();
    let before = before.take_while(|other| other.tls_key != catch_up.nodes.identity);
    before.map(|_| timing::COOLING_TURN).sum()
}

/// An import needs its owner, and a roster an operator who checks it against today's keys.
async fn submit(executor: Arc<Executor>, course: Course) {
    let Some(Notice::Announcement(announced)) = course.posting.as_ref().map(|p| p.notice()) else {
        return;
    };
    let nodes = &executor.nodes;
    match announced {
        Announcement::Order(signed) => {
            let Ok(order) = VerifiedOrder::verify(&nodes.cluster(), signed) else { return };
            if order.import().is_none() && !quorate_recovery::is_move(order.order()) {
                let grace = order.terms().map_or(0, |terms| terms.grace);
                let time = timing::CEREMONY_TIMEOUT + std::time::Duration::from_secs(grace.into());
                tracing::info!(order = %order.hash().short(), "an order has waited, and is submitted");
                executor.execute(order, Deadline::after(time), Reporter::nobody()).await;
            }
        }
        Announcement::Decree(_, signed) => {
            let paper = Paper::Decree(SignedDecree(signed.clone()));
            let call = quorate_recovery::Call::Keep { paper, nonce: [0; 32], vouchers: Vec::new() };
            let (call, deadline) = (call.to_bytes(), Deadline::after(timing::ORDER_TIMEOUT));
            let keep = |node| nodes.pool.call_node(node, call.clone(), deadline);
            // The nodes that refuse it still report it as due.
            join_all(nodes.all().into_iter().map(keep)).await;
            executor.backups.note_order();
        }
        _ => {}
    }
}

/// Shows the nodes at which a posting has not passed that it has at their peers.
async fn vouch_for_postings(catch_up: &CatchUp) {
    let Some(reading) = read(catch_up, Section::Cooling).await else { return };
    let mut lagging: BTreeMap<NodeIndex, Vec<Hash>> = BTreeMap::new();
    for (hash, course) in courses(&reading, &[]) {
        let open = course.stages.iter().filter(|(_, stage)| **stage != Stage::Passed);
        let open: Vec<NodeIndex> = open.map(|(node, _)| *node).collect();
        if open.len() < reading.by.len() {
            open.into_iter().for_each(|node| lagging.entry(node).or_default().push(hash));
        }
    }
    let deadline = Deadline::after(timing::ORDER_TIMEOUT);
    join_all(lagging.iter().map(|(node, hashes)| catch_up.nodes.vouch(*node, hashes, deadline)))
        .await;
}

/// Refuses a new roster that most nodes would refuse. Clients follow their coordinator's rosters.
pub(crate) async fn check_roster(catch_up: &CatchUp, roster: &Hash) -> Result<(), Fault> {
    let Some(rules) = read(catch_up, Section::Cooling).await else { return Ok(()) };
    let ruled = waits(&rules).values().filter(|waits| waits.longest() > 0).count();
    if 2 * ruled <= rules.by.len() {
        return Ok(());
    }
    let waiting = read_now(catch_up, Section::Waiting, &Reading::default()).await;
    if courses(&waiting, &[]).get(roster).is_some_and(|c| c.has_waited(waiting.by.len())) {
        return Ok(());
    }
    let text = format!("{MUST_WAIT} to roster {}: see quorate order waiting", roster.short());
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Reads a section afresh, since stages change with time. `None` if it was empty seconds ago.
async fn read(catch_up: &CatchUp, section: Section) -> Option<Reading> {
    let last = catch_up.board.reading(section).filter(|last| !last.postings.is_empty())?;
    Some(read_now(catch_up, section, &last).await)
}

async fn read_now(catch_up: &CatchUp, section: Section, last: &Reading) -> Reading {
    let nonce = Query::marked_nonce(rand::random());
    let query = Query { nonce, section, only: None, viewer: None };
    let ask = |node, call: Call| async move {
        let deadline = Deadline::after(timing::BOARD_DIGEST_TIMEOUT);
        parse(&catch_up.nodes.pool.call_board(node, call.to_bytes(), deadline).await?)
    };
    Reading::read(&catch_up.nodes.cluster(), &query, last, ask).await
}
