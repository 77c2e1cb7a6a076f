//! The steps of a renewal after its roster: carry out the sequel, and have the nodes confirm the end.

use super::{
    ClusterRenew, SHOWN, canaries, describe, guards::WAY_OUT, papers, read_identities, read_sequel,
    sign_papers, stuck, told,
};
use crate::{
    commands::{review, share::many::warn_of_waiting},
    error::{Failure, code},
    io::output::{Render, Report, count},
    ordering::{
        advice, effect, ordering,
        step::{self, Step},
        unexpected,
    },
    time::now,
    timing::{RENEWAL_CATCH_UP, RENEWAL_POLL_INTERVAL, RENEWAL_WAIT},
};
use quorate_client::{
    Operator,
    admin::hint,
    board::Papers,
    custody::{Identities, NodeIdentity, OpenRenewal},
    ordering::Receipt,
    renewal::{Counts, Sequel},
};
use quorate_quorum::holders::Obstacle;
use quorate_types::NodeEntry;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

/// The keys that move concurrently: as many as one call to a node carries.
const AT_ONCE: usize = 64;

const WAYS_ON: &str = "if a node stays away or keeps a key frozen, quorate cluster apply \
    --allow-absent-once 1 goes on without it; replace a halted one with quorate cluster replace NODE --invite";

/// What a run has done, and what remains.
#[derive(Default)]
struct Run {
    /// The orders and mandates that took effect now.
    done: usize,
    seconds: f64,
    unsigned: Counts,
    stuck: Vec<String>,
    /// Whether some of what is stuck can never move.
    has_stranded: bool,
    /// Each failure, after the key or mandate that it is about.
    failures: Vec<Failure>,
}

struct Standing {
    run: Run,
    identities: Identities,
    /// The node that the user has named, or the one that is due.
    next: Option<(NodeEntry, u64)>,
    /// The node of the last renewal, unless it shows that its old home is erased.
    unerased: Option<NodeEntry>,
    /// The renewed nodes that still need a canary.
    unappointed: Vec<NodeEntry>,
    /// The new node, if the command is a replacement.
    replaced: Option<NodeIdentity>,
}

/// Takes keys, schedules and mandates to the newest roster, and reports what is open and what is due.
/// The command began under the roster version `known`.
pub(super) async fn finish(
    operator: &Operator,
    args: &ClusterRenew,
    known: u32,
) -> Result<Report, Failure> {
    if operator.cluster().roster().version > known {
        told(operator, "waiting for most nodes to answer", await_majority(operator, args)).await?;
    }
    let mut identities = read_identities(operator).await?;
    let (cluster, mut run) = (operator.cluster(), Run::default());
    if !cluster.departed().is_empty() {
        let sequel = read_sequel(operator, cluster.roster()).await?;
        run = Box::pin(carry_out(operator, sequel, &identities, args)).await?;
    }
    // A node without keys has no move that waits for its switch.
    if run.done > 0 || identities.open.iter().any(|open| is_switching(open, known)) {
        let closing = closing(operator, run.ends().is_none() && run.unsigned.is_empty(), known);
        identities = told(operator, "waiting for the nodes to confirm the end", closing).await?;
    } else if !identities.open.is_empty() {
        // A coordinator may have finished the moves of an interrupted command meanwhile.
        identities = read_identities(operator).await?;
    }
    let is_renewed = run.done > 0 || args.code.is_some();
    let named = args.index.filter(|_| !is_renewed);
    let named = identities.current.iter().find(|known| Some(known.node.index.get()) == named);
    let next = named.or(identities.due_next()).map(|due| (due.node.clone(), due.days(now())));
    let left =
        async { tokio::join!(unerased(operator, &identities), canaries::unappointed(operator)) };
    let (unerased, unappointed) = told(operator, "looking for what is left to do", left).await;
    let mut standing = Standing { run, identities, next, unerased, unappointed, replaced: None };
    if args.replacing {
        let mut current = standing.identities.current.iter();
        standing.replaced = current.find(|new| Some(new.node.index.get()) == args.index).cloned();
        (standing.next, standing.unerased) = (None, None);
    }
    if !standing.run.unsigned.is_empty() {
        effect::note(code::PENDING, "the renewal needs further signatures");
    }
    Ok(standing.report())
}

async fn carry_out(
    operator: &Operator,
    mut sequel: Sequel,
    identities: &Identities,
    args: &ClusterRenew,
) -> Result<Run, Failure> {
    let mut run =
        Run { stuck: stuck(&sequel), has_stranded: !sequel.stranded.is_empty(), ..Run::default() };
    if sequel.all().is_empty() {
        return Ok(run);
    }
    told(operator, "reading the waiting orders", warn_of_waiting(operator)).await;
    let awaiting = sequel.awaiting(&operator.identity().public());
    if !awaiting.is_empty() {
        review::ask(&describe(&sequel, &awaiting), "Sign these", args.yes)?;
        sign_papers(operator, &mut sequel).await?;
    }
    run.unsigned = sequel.unsigned();
    let (orders, mandates) = (sequel.orders(), sequel.mandates(operator)?);
    if orders.is_empty() && mandates.is_empty() {
        return Ok(run);
    }
    told(
        operator,
        "waiting for the new identity to serve",
        await_successors(operator, identities, args),
    )
    .await?;
    for mandate in &mandates {
        let taking = step::take(ordering(operator), mandate, Step::Submit);
        match told(operator, "giving a mandate again", taking).await.failure {
            Some(failure) => run.failures.push(failure.reworded(|why| format!("a mandate: {why}"))),
            None => run.done += 1,
        }
    }
    if orders.is_empty() {
        return Ok(run);
    }
    let step = Step::SubmitMany { orders: &orders, at_once: AT_ONCE };
    let papers = Papers::Orders(orders.clone());
    let taken =
        told(operator, "moving the keys", step::take(ordering(operator), &papers, step)).await;
    let Receipt::Many(tally) = taken.receipt else {
        return Err(taken.failure.unwrap_or_else(unexpected));
    };
    (run.done, run.seconds) = (run.done + tally.done, tally.seconds);
    let failed = tally.failed.into_iter().map(|(key, _, e)| (key, advice::failure(e, operator)));
    let waits = |(key, text): (String, String)| (key, Failure::with_code(code::WAITING, text));
    let left = failed.chain(tally.waiting.into_iter().map(waits));
    for (key, failure) in left {
        run.failures.push(failure.reworded(|why| format!("{key}: {why}")));
    }
    Ok(run)
}

/// Waits until the keys can be read. If others are away, that needs the node that is just switching.
async fn await_majority(operator: &Operator, args: &ClusterRenew) -> Result<(), Failure> {
    let end = Instant::now() + RENEWAL_WAIT;
    loop {
        // The next steps have their own errors, and may need no coordinator.
        let Ok(nodes) = operator.status().await.map(|status| status.nodes) else { return Ok(()) };
        let answering = nodes.iter().filter(|node| node.reachable).count();
        if 2 * answering > nodes.len() {
            return Ok(());
        }
        if Instant::now() >= end {
            let text = format!(
                "the roster is submitted, but only {answering} of {} nodes answer, so no key has \
                 moved: see quorate cluster status. To continue, run: {}",
                nodes.len(),
                args.command()
            );
            return Err(Failure::with_code(code::NO_QUORUM, text));
        }
        sleep(RENEWAL_POLL_INTERVAL).await;
    }
}

/// Waits until the nodes serve that have taken over from a former identity. A move without them would
/// leave them without a share.
async fn await_successors(
    operator: &Operator,
    identities: &Identities,
    args: &ClusterRenew,
) -> Result<(), Failure> {
    let cluster = operator.cluster();
    let moving = identities.open.iter().filter(|open| open.unmoved().is_some());
    let successors: Vec<_> =
        moving.filter_map(|open| cluster.roster().node(open.old.node.index)).collect();
    let begun = Instant::now();
    // A node that is busy catching up may miss one status, which must not end a long wait.
    let mut last_seen = begun;
    loop {
        let status = operator.status().await?;
        let mut absent = successors.iter().filter_map(|entry| {
            let node = status.nodes.iter().find(|node| node.node == u32::from(entry.index.get()));
            let is_absent = !node.is_some_and(|node| node.is_serving());
            is_absent.then(|| (&entry.name, node.and_then(hint::obstacle)))
        });
        let Some((name, obstacle)) = absent.next() else { return Ok(()) };
        let (end, advice) = match obstacle {
            // It has switched, and first gets the orders of all keys.
            Some(Obstacle::Waiting) => {
                last_seen = Instant::now();
                (begun + RENEWAL_CATCH_UP, "It is still in quarantine: see quorate cluster status")
            }
            _ if args.replacing => (
                last_seen + RENEWAL_WAIT,
                "Its administrator starts it, and its log says what it waits for. If that machine is \
                 lost too, begin again with --invite --anew",
            ),
            _ => (
                last_seen + RENEWAL_WAIT,
                "If it runs and has not switched, its administrator gives it this home's roster.json: \
                 quorate-node renew --roster FILE",
            ),
        };
        if Instant::now() >= end {
            let text = format!(
                "{name} does not serve under its new identity, so no key has moved. {advice}. To \
                 continue, run: {}",
                args.command()
            );
            return Err(Failure::with_code(code::NO_QUORUM, text));
        }
        sleep(RENEWAL_POLL_INTERVAL).await;
    }
}

/// Asks the nodes what is open. After a complete run, slow ones get time to erase their old shares.
async fn closing(
    operator: &Operator,
    is_complete: bool,
    known: u32,
) -> Result<Identities, Failure> {
    let end = Instant::now() + RENEWAL_WAIT;
    loop {
        let identities = operator.identities().await?;
        let is_settled =
            identities.open.iter().all(|open| open.is_unconfirmed() && !is_switching(open, known));
        if is_settled || !is_complete || Instant::now() >= end {
            return Ok(identities);
        }
        sleep(RENEWAL_POLL_INTERVAL).await;
    }
}

/// Returns whether a roster after version `known` has a new identity that has not yet confirmed it.
fn is_switching(open: &OpenRenewal, known: u32) -> bool {
    open.roster_version > known
        && open.lacks.iter().any(|(node, _)| node.index == open.old.node.index)
}

async fn unerased(operator: &Operator, identities: &Identities) -> Option<NodeEntry> {
    let cluster = operator.cluster();
    let newest = identities.current.iter().max_by_key(|identity| identity.roster_version)?;
    let (before, _) = cluster.roster_at(newest.roster_version.checked_sub(1)?)?;
    let old = &before.node(newest.node.index)?.identity;
    let is_shown = identities.renewal_of(old).is_some()
        || Box::pin(operator.client().has_former_log(old)).await;
    (!is_shown).then(|| newest.node.clone())
}

impl Run {
    fn ends(&self) -> Option<Failure> {
        let Some(worst) = Failure::worst(&self.failures) else {
            let text = "the renewal stays open until all can follow; then run it again. To give a key \
                        other nodes or terms: quorate share reshare KEY. A lost key keeps it open \
                        until it is recovered, or destroyed by quorate key schedule-deletion KEY, with \
                        --version N if only some versions are lost";
            let mut text = format!("{}\n{text}", self.stuck.join("\n"));
            text.extend(
                self.has_stranded.then(|| format!(". If a version cannot move, {WAY_OUT}")),
            );
            return (!self.stuck.is_empty()).then(|| Failure::new(text));
        };
        let mut lines: Vec<_> = self.failures.iter().take(SHOWN).map(ToString::to_string).collect();
        lines.extend(self.stuck.iter().cloned());
        let left = count(self.failures.len(), "key or mandate is", "keys or mandates are");
        if worst.code != code::WAITING {
            lines.push(WAYS_ON.into());
        }
        lines.push(format!("{left} left; to continue, run: quorate cluster renew"));
        Some(worst.summarized(lines.join("\n")))
    }
}

impl Standing {
    fn is_closed(&self) -> bool {
        self.identities.open.is_empty() && self.run.unsigned.is_empty() && self.run.ends().is_none()
    }
}

impl Render for Standing {
    fn text(&self) -> String {
        let Run { done, seconds, unsigned, stuck, .. } = &self.run;
        let mut lines = stuck.clone();
        if *done > 0 {
            lines.push(format!("{} carried out in {seconds:.1} s", count(done, "order", "orders")));
        }
        lines.extend(self.identities.open.iter().map(|open| {
            format!("the renewal of {} is open: {}", open.old.node.name, open.lacking())
        }));
        if !unsigned.is_empty() {
            lines.push(format!("further signatures are needed for {}", papers(unsigned)));
            lines.push("next, by another operator: quorate cluster renew".into());
        }
        if !self.is_closed() {
            return lines.join("\n");
        }
        lines.push("no renewal is open: the nodes hold no share beside a former identity".into());
        lines.extend(self.replaced.iter().map(|NodeIdentity { node, since, .. }| {
            format!(
                "{} is replaced, by the roster of {since}; erase the old disk and its snapshots",
                node.name
            )
        }));
        lines.extend(self.unerased.iter().map(|node| {
            format!(
                "{} shows no log of its former identity. If it was renewed in its home, its \
                 administrator runs: quorate-node erase-former",
                node.name
            )
        }));
        lines.extend(self.unappointed.iter().map(|NodeEntry { name, .. }| {
            format!(
                "{name} has no canary: quorate canary appoint {name} NAME=KEY, and then its \
                 administrator: quorate canary sign {name}"
            )
        }));
        lines.extend(self.next.iter().map(|(NodeEntry { name, .. }, days)| {
            format!(
                "next is {name}, whose identity is {} old: quorate cluster renew {name} --invite",
                count(days, "day", "days")
            )
        }));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let open = self.identities.open.iter().map(|open| open.old.node.index.get());
        let stage = match (self.is_closed(), self.run.unsigned.is_empty()) {
            (true, _) => "closed",
            (false, true) => "open",
            (false, false) => "signatures",
        };
        json!({
            "done": self.is_closed(), "stage": stage, "open": open.collect::<Value>(),
            "orders": self.run.done, "seconds": self.run.seconds,
            "next": self.next.as_ref().map(|(node, _)| node.index.get()),
            "erase_at": self.unerased.as_ref().map(|node| node.index.get()),
        })
    }

    fn ends(&self) -> Option<Failure> {
        let is_unconfirmed = !self.is_closed() && self.run.unsigned.is_empty();
        let text = "not every node confirms the end of the renewal: see quorate cluster status, and \
                    run this command again";
        self.run
            .ends()
            .or_else(|| is_unconfirmed.then(|| Failure::with_code(code::NO_QUORUM, text)))
    }
}
