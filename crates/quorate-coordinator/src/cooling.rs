//! Submits the orders whose cooling-off is over, and follows no roster that still waits or
//! that renews a suspect machine.
//!
//! This is a convenience: each node decides for itself whether an order has waited.

use crate::{
    catch_up::CatchUp, ceremony::progress::Reporter, clock, custody::CustodyWatch,
    execution::Executor, timing,
};
use futures_util::future::join_all;
use quorate_board::{
    Notice, Section,
    call::{Call, Query},
    cooling::{Announcement, MUST_WAIT, Stage, announced_order},
    renewal::{is_declared, succession},
};
use quorate_quorum::{
    board::{Reading, parse},
    cooling::{Course, courses, waits},
    reads::Read,
    renewal::check_machine,
};
use quorate_recovery::{Paper, SignedDecree};
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::{
    Cluster, Format, Hash, NodeIndex, Terms, VerifiedOrder, history::Topic,
    version_deletion::VersionReceipt,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, timeout_at},
};

/// The most due orders that are carried out at once.
const MAX_RUNNING: usize = 64;

/// The attempts at an order that has waited.
struct Attempts {
    seen: Instant,
    next: Instant,
    pause: Duration,
    task: Option<AbortHandle>,
}

impl Attempts {
    fn is_running(&self) -> bool {
        self.task.as_ref().is_some_and(|task| !task.is_finished())
    }
}

/// The announced orders that are not known to be carried out, and the attempts at them.
#[derive(Default)]
struct Backlog {
    /// The courses of the last reading, and the number of nodes that answered it.
    courses: BTreeMap<Hash, Course>,
    nodes: usize,
    due: BTreeMap<Hash, Attempts>,
    finished: BTreeSet<Hash>,
    /// The [`place`]s of the attempts whose results the last reading may not show.
    taken: BTreeSet<(Topic, Hash)>,
    running: JoinSet<Option<Hash>>,
}

/// Looks for due orders, for as long as the coordinator runs.
pub(crate) async fn run(executor: Arc<Executor>) {
    let catch_up = &*executor.catch_up;
    let (mut backlog, mut settled) = (Backlog::default(), Vec::new());
    let mut read_at = Instant::now();
    loop {
        let look_at = Instant::now() + timing::COOLING_INTERVAL;
        // A large drain is read rarely, so further orders begin whenever half of the attempts are over.
        while timeout_at(look_at, backlog.await_half()).await.is_ok() {
            backlog.start_attempts(&executor);
        }
        vouch_for_postings(catch_up, &mut settled).await;
        if Instant::now() >= read_at {
            read_at = backlog.read(catch_up).await;
        }
        backlog.start_attempts(&executor);
    }
}

impl Backlog {
    async fn await_half(&mut self) {
        if self.running.is_empty() {
            return std::future::pending().await;
        }
        for _ in 0..self.running.len().div_ceil(2) {
            let result = self.running.join_next().await.and_then(Result::ok).flatten();
            if let Some(hash) = result {
                self.courses.remove(&hash);
                self.finished.insert(hash);
            }
        }
    }

    /// Reads the announcements, and returns the time for the next reading.
    async fn read(&mut self, catch_up: &CatchUp) -> Instant {
        let under_way = self.due.iter().filter(|(_, attempts)| attempts.is_running());
        self.taken = under_way.filter_map(|(hash, _)| place(self.courses.get(hash)?)).collect();
        let Some(reading) = read(catch_up, Section::Waiting).await else {
            self.courses.clear();
            return Instant::now();
        };
        let (mut courses, nodes) = (courses(&reading, &[]), reading.by.len());
        self.finished.retain(|hash| courses.contains_key(hash));
        courses.retain(|hash, course| course.posting.is_some() && !self.finished.contains(hash));
        let pause = timing::between_readings(reading.postings.len());
        let (now, turn) = (Instant::now(), turn(catch_up, pause));
        // While another coordinator works through a drain, this one leaves the rest to it.
        let is_another_at_work = self.due.iter().any(|(hash, attempts)| {
            attempts.task.is_none()
                && self.courses.get(hash).is_some_and(|before| !is_applied(before, self.nodes))
                && courses.get(hash).is_none_or(|course| is_applied(course, nodes))
        });
        self.due.retain(|hash, _| courses.contains_key(hash));
        for (hash, course) in courses.iter().filter(|(_, course)| is_due(course, nodes)) {
            let (next, pause) = (now + turn, timing::COOLING_RETRY);
            let new = Attempts { seen: now, next, pause, task: None };
            let attempts = self.due.entry(*hash).or_insert(new);
            let is_early = is_another_at_work || awaits_predecessor(course, &courses);
            if attempts.task.is_none() && is_early && !is_applied(course, nodes) {
                attempts.next = next;
            }
        }
        (self.courses, self.nodes) = (courses, nodes);
        now + pause
    }

    fn start_attempts(&mut self, executor: &Arc<Executor>) {
        let now = Instant::now();
        for (hash, attempts) in &mut self.due {
            if self.running.len() >= MAX_RUNNING {
                return;
            }
            let Some(course) = self.courses.get(hash) else { continue };
            // A ceremony should find all members ready, but a liar must not hold it up.
            let others_wait = course.stages.values().any(|stage| matches!(stage, Stage::Waits(_)));
            if now < attempts.next
                || attempts.is_running()
                || !is_due(course, self.nodes)
                || (others_wait && now < attempts.seen + timing::COOLING_RETRY)
                || awaits_predecessor(course, &self.courses)
                || place(course).is_some_and(|place| !self.taken.insert(place))
            {
                continue;
            }
            let step = match (is_applied(course, self.nodes), &attempts.task) {
                (false, _) => Step::Submit,
                (true, None) => Step::Look,
                (true, Some(_)) => Step::Finish,
            };
            attempts.next = now + attempts.pause;
            if step == Step::Finish {
                attempts.pause = (2 * attempts.pause).min(timing::COOLING_LONGEST_RETRY);
            }
            let (executor, course, hash) = (Arc::clone(executor), course.clone(), *hash);
            let task = async move { attempt(executor, course, step).await.then_some(hash) };
            attempts.task = Some(self.running.spawn(task));
        }
    }
}

fn is_due(course: &Course, nodes: usize) -> bool {
    course.has_waited(nodes) || is_applied(course, nodes)
}

/// Returns whether most of these many nodes have applied an order. For a move, all that still list it
/// suffice: only those keep it that await a share from it.
fn is_applied(course: &Course, nodes: usize) -> bool {
    let passed = course.stages.values().filter(|stage| **stage == Stage::Passed).count();
    let is_move = course.posting.as_ref().is_some_and(|posting| posting.is_move());
    2 * passed > nodes || (is_move && passed == course.stages.len())
}

/// Returns whether an order follows the unfinished move of an earlier version. It would supersede
/// that move, and leave the version behind. A new attempt at the whole key begins with no later one.
fn awaits_predecessor(course: &Course, unfinished: &BTreeMap<Hash, Course>) -> bool {
    let link = |course: &Course| {
        let order = course.posting.as_deref()?.order()?;
        Some((Terms::from_action(&order.action)?.version, order.predecessor))
    };
    link(course).is_some_and(|(version, predecessor)| {
        unfinished.get(&predecessor).and_then(link).is_some_and(|(earlier, _)| earlier < version)
    })
}

/// Returns an order's subject and predecessor. Two orders with the same are rivals: sent together, each
/// would reach other nodes first, and both would be lost in a fork.
fn place(course: &Course) -> Option<(Topic, Hash)> {
    let order = course.posting.as_deref()?.order()?;
    Some((Topic::subject(&order.action)?, order.predecessor))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Submit,
    /// Most nodes have the order from somebody else, who may still be conducting its ceremony.
    Look,
    /// Most nodes have the order, and its ceremony may have failed.
    Finish,
}

/// Returns whether the order is known to need nothing more. Once most nodes have one, the others get
/// it like any that they have missed.
async fn attempt(executor: Arc<Executor>, course: Course, step: Step) -> bool {
    let order = course.posting.as_deref().and_then(announced_order);
    let Some(terms) = order.as_ref().and_then(|order| Terms::from_action(&order.action)) else {
        if step == Step::Submit {
            submit(executor, course).await;
        }
        return step != Step::Submit;
    };
    if step == Step::Submit || (step == Step::Finish && !has_epoch(&executor, terms).await) {
        submit(Arc::clone(&executor), course).await;
    }
    has_epoch(&executor, terms).await
        || (step != Step::Submit && is_destroyed(&executor, terms).await)
}

/// Returns whether most nodes have destroyed a version, whose move then holds up no later one.
async fn is_destroyed(executor: &Executor, terms: Terms<'_>) -> bool {
    let deadline = Deadline::after(timing::ORDER_TIMEOUT);
    let Ok(state) = executor.directory.key_state(terms.name, Read::Report, deadline).await else {
        return false;
    };
    let receipts = state.nodes.iter().filter_map(|n| VersionReceipt::from_bytes(&n.receipt).ok());
    let destroyed = receipts.filter(|receipt| receipt.of(terms.version).is_some()).count();
    2 * destroyed > executor.nodes.cluster().roster().nodes.len()
}

/// Returns whether a version has the epoch of these terms, or a later one.
async fn has_epoch(executor: &Executor, terms: Terms<'_>) -> bool {
    let deadline = Deadline::after(timing::ORDER_TIMEOUT);
    let known = executor.directory.fresh_record(terms.name, terms.version.get(), deadline).await;
    known.is_ok_and(|known| terms.is_birth() || known.public().epoch.number >= terms.first_number)
}

/// Returns the time that the coordinators before this one get, so that one conducts at a time.
/// Each reads the announcements only after a `pause`.
fn turn(catch_up: &CatchUp, pause: Duration) -> Duration {
    let cluster = catch_up.nodes.cluster();
    let before = cluster.roster().coordinators.iter();
    let before = before.take_while(|other| other.tls_key != catch_up.nodes.identity);
    before.map(|_| timing::COOLING_TURN + 2 * pause).sum()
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
                let time = timing::CEREMONY_TIMEOUT + Duration::from_secs(grace.into());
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

/// Shows the nodes at which a posting has not passed that it has at their peers. `settled` has the
/// board's readings under which nothing was left to pass.
async fn vouch_for_postings(catch_up: &CatchUp, settled: &mut Vec<Arc<Reading>>) {
    let sections = [Section::Cooling, Section::Mandates, Section::Approvers].into_iter();
    let boards: Vec<_> = sections.filter_map(|section| catch_up.board.reading(section)).collect();
    // A section is read anew whenever it changes at any node.
    let is_settled = boards.iter().map(Arc::as_ptr).eq(settled.iter().map(Arc::as_ptr));
    if is_settled || boards.iter().all(|board| board.postings.is_empty()) {
        return;
    }
    // The stages of all three come with the rules.
    let last = catch_up.board.reading(Section::Cooling).unwrap_or_default();
    let reading = read_now(catch_up, Section::Cooling, &last).await;
    let mut lagging: BTreeMap<NodeIndex, Vec<Hash>> = BTreeMap::new();
    let mut may_pass = reading.by.len() < last.by.len();
    for (hash, course) in courses(&reading, &[]) {
        may_pass |= matches!(course.stage(), Stage::Waits(_) | Stage::Due);
        let open = course.stages.iter().filter(|(_, stage)| **stage != Stage::Passed);
        let open: Vec<NodeIndex> = open.map(|(node, _)| *node).collect();
        if open.len() < reading.by.len() {
            open.into_iter().for_each(|node| lagging.entry(node).or_default().push(hash));
        }
    }
    if !may_pass && lagging.is_empty() {
        *settled = boards;
    }
    let deadline = Deadline::after(timing::ORDER_TIMEOUT);
    join_all(lagging.iter().map(|(node, hashes)| catch_up.nodes.vouch(*node, hashes, deadline)))
        .await;
}

/// Refuses a new roster that most nodes would refuse. Clients follow their coordinator's rosters.
pub(crate) async fn check_roster(catch_up: &CatchUp, roster: &Hash) -> Result<(), Fault> {
    let Some(rules) = read(catch_up, Section::Cooling).await else { return Ok(()) };
    let ruled = waits(&rules).values().filter(|waits| waits.longest() > 0).count();
    if 2 * ruled <= rules.by.len() && !catch_up.board.is_vetoed(roster) {
        return Ok(());
    }
    let last = catch_up.board.reading(Section::Waiting).unwrap_or_default();
    let waiting = read_now(catch_up, Section::Waiting, &last).await;
    if courses(&waiting, &[]).get(roster).is_some_and(|c| c.has_waited(waiting.by.len())) {
        return Ok(());
    }
    let text = format!("{MUST_WAIT} to roster {}: see quorate order waiting", roster.short());
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Refuses a renewal whose machine has come into doubt, whichever program submits it.
pub(crate) async fn check_renewal(
    catch_up: &CatchUp,
    custody: &CustodyWatch,
    next: &Cluster,
) -> Result<(), Fault> {
    let (cluster, none) = (catch_up.nodes.cluster(), Reading::default());
    if succession(cluster.roster(), next.roster()).is_none() {
        return Ok(());
    }
    // Side by side, so that a silent node delays the roster only once.
    let (inbox, freezes, canaries) = tokio::join!(
        read_within(catch_up, Section::Inbox, &none, timing::AUDIT_TIMEOUT),
        read_within(catch_up, Section::Freezes, &none, timing::AUDIT_TIMEOUT),
        custody.exchange_canaries(Vec::new()),
    );
    if !is_declared(&inbox.sheet(), next.roster_hash()) {
        return Ok(());
    }
    check_machine([cluster.roster(), next.roster()], &freezes, &canaries, clock::now())
}

/// Reads a section afresh, since stages change with time. `None` if it was empty seconds ago.
async fn read(catch_up: &CatchUp, section: Section) -> Option<Reading> {
    let last = catch_up.board.reading(section).filter(|last| !last.postings.is_empty())?;
    Some(read_now(catch_up, section, &last).await)
}

async fn read_now(catch_up: &CatchUp, section: Section, last: &Reading) -> Reading {
    let more = timing::between_readings(last.postings.len()) / 4;
    read_within(catch_up, section, last, timing::BOARD_DIGEST_TIMEOUT + more).await
}

async fn read_within(
    catch_up: &CatchUp,
    section: Section,
    last: &Reading,
    limit: Duration,
) -> Reading {
    let nonce = Query::marked_nonce(rand::random());
    let query = Query { nonce, section, only: None, viewer: None };
    let ask = |node, call: Call| async move {
        let deadline = Deadline::after(limit);
        parse(&catch_up.nodes.pool.call_board(node, call.to_bytes(), deadline).await?)
    };
    Reading::read(&catch_up.nodes.cluster(), &query, last, ask).await
}
