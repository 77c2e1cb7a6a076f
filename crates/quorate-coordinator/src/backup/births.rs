//! Backs a new key version up before the retire step publishes its record.
//!
//! Its members serve the epoch by then, but no client can encrypt to a key without a record.

use super::{
    Backups,
    calls::{call, collect},
    dealing::{DISPUTED, explain, version_id},
    papers::{SEEDS_SPENT, View},
};
use crate::{key::records::Known, nodes::Nodes, timing};
use quorate_host::sync::lock;
use quorate_recovery::{Call, MAX_ITEMS, Register, Reply};
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::{Certificate, Committee, NodeIndex, VerifiedKey};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex},
};
use tokio::{
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::{Instant, sleep, timeout_at},
};

/// The births that wait for their backup. There is one for each running ceremony at most.
#[derive(Debug, Default)]
pub(super) struct Queue {
    waiting: Mutex<VecDeque<Waiting>>,
    /// Held for one batch. The births that arrive meanwhile form the next.
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct Waiting {
    birth: Arc<Known>,
    /// The registers, if they have just been read for this birth.
    probes: Option<Probes>,
    verdict: oneshot::Sender<Verdict>,
}

/// The reading of a birth's registers that began before its members signed it active.
pub(crate) struct EarlyProbes(Instant, JoinHandle<Probes>);

/// Whether a version may be published, and otherwise the cause.
type Verdict = Result<(), String>;

/// The register of each node that has answered; `None` for a node of an earlier release.
type Probes = BTreeMap<NodeIndex, Option<Register>>;

impl Backups {
    /// Begins to read the registers of the members that have signed a receipt.
    pub(crate) fn probe_early(&self, certificate: &Certificate) -> EarlyProbes {
        let signers = certificate.receipts.iter().map(|receipt| receipt.node).collect();
        let committees = vec![certificate.public.committee.clone()];
        EarlyProbes(
            Instant::now(),
            tokio::spawn(probe(Arc::clone(&self.nodes), signers, committees)),
        )
    }

    /// Returns once a new version is backed up, or no order covers it.
    ///
    /// # Errors
    /// The version must not be published. The same order can finish it later.
    pub(crate) async fn admit_birth(
        self: &Arc<Self>,
        birth: VerifiedKey,
        early: Option<EarlyProbes>,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let known = Arc::new(Known { birth, newest: None, exports: BTreeMap::new() });
        let (sender, verdict) = oneshot::channel();
        let probes = match early.filter(|early| early.0.elapsed() < timing::MAX_PROBE_AGE) {
            Some(early) => timeout_at(deadline.instant(), early.1).await.ok().and_then(Result::ok),
            None => None,
        };
        let waiting = Waiting { birth: Arc::clone(&known), probes, verdict: sender };
        lock(&self.births.waiting).push_back(waiting);
        // A task of its own, since the batch must outlast the ceremony that happens to begin it.
        tokio::spawn(Arc::clone(self).serve_births());
        let cause = match timeout_at(deadline.instant(), verdict).await {
            Ok(Ok(Ok(()))) => return Ok(()),
            Ok(Ok(Err(cause))) => cause,
            Ok(Err(_)) | Err(_) => "the time has run out".to_owned(),
        };
        // An order that is submitted again meets a version that is in use, and may have moved on.
        let (key, version) = version_id(known.public());
        let published = self.directory.fresh_record(&key, version.get(), deadline).await;
        if published.is_ok_and(|published| published.birth.public() == known.public()) {
            return Ok(());
        }
        let text = format!(
            "{key}@{version} is not created, because it could not be backed up: {cause}. Submit the \
             same order again once that is mended, or end backups with `quorate backup stop`"
        );
        Err(Fault::new(FaultKind::FailedPrecondition, text))
    }

    async fn serve_births(self: Arc<Self>) {
        let _turn = self.births.turn.lock().await;
        let mut batch: Vec<Waiting> = {
            let mut waiting = lock(&self.births.waiting);
            let count = waiting.len().min(MAX_ITEMS);
            waiting.drain(..count).collect()
        };
        let early = match &mut batch[..] {
            [] => return,
            [only] => only.probes.take().filter(|probes| check_probes(&only.birth, probes).is_ok()),
            _ => None,
        };
        let (births, senders): (Vec<_>, Vec<_>) =
            batch.into_iter().map(|waiting| (waiting.birth, waiting.verdict)).unzip();
        let probes = match early {
            Some(probes) => probes,
            None => self.probe(&births).await,
        };
        let verdicts = match self.view_after(&probes).await {
            Ok(Some(view)) => self.back_up_births(&view, &births, &probes).await,
            Ok(None) => births.iter().map(|birth| check_probes(birth, &probes)).collect(),
            Err(cause) => vec![Err(cause); births.len()],
        };
        // A ceremony that has run out of time listens no more.
        senders.into_iter().zip(verdicts).for_each(|(sender, verdict)| drop(sender.send(verdict)));
    }

    /// Reads the registers of the nodes that have just signed these births.
    async fn probe(&self, births: &[Arc<Known>]) -> Probes {
        let actives = births.iter().flat_map(|known| &known.birth.record().actives);
        let signers = actives.map(|signature| signature.node).collect();
        let committees = births.iter().map(|birth| birth.public().committee.clone()).collect();
        probe(Arc::clone(&self.nodes), signers, committees).await
    }

    /// Returns a view that includes what the probes show; `None` if there are no papers at all.
    async fn view_after(&self, probes: &Probes) -> Result<Option<Arc<View>>, String> {
        let mut listing = BTreeMap::new();
        for (node, register) in probes {
            listing.extend(register.as_ref().filter(|r| !r.papers.is_empty()).map(|r| (*node, r)));
        }
        let last = self.papers.last();
        if listing.is_empty() && !last.as_ref().is_some_and(|view| view.has_generations()) {
            return Ok(None);
        }
        let is_same = |view: &Arc<View>| {
            let known = |node| view.registers.by.get(node).map(|signed| &signed.body);
            view.registers.withheld == 0 && listing.iter().all(|(n, r)| known(n) == Some(*r))
        };
        if !last.as_ref().is_some_and(is_same) {
            self.papers.outdate();
        }
        let view = self.papers.current().await;
        let is_heard =
            listing.is_empty() || listing.keys().any(|n| view.registers.by.contains_key(n));
        if view.registers.withheld > 0 || !is_heard {
            return Err("the nodes do not show their newest backup order".into());
        }
        Ok(Some(view))
    }

    async fn back_up_births(
        &self,
        view: &View,
        births: &[Arc<Known>],
        probes: &Probes,
    ) -> Vec<Verdict> {
        let Some(order) = &view.arrangement else {
            let judge = |birth: &Arc<Known>| match view.spent_coverage() {
                Some(keys) if keys.includes(&birth.public().key) => Err(SEEDS_SPENT.into()),
                _ => check_probes(birth, probes),
            };
            return births.iter().map(judge).collect();
        };
        let mut covered = births.to_vec();
        covered.retain(|birth| order.coverage.includes(&birth.public().key));
        let cause = match order.pause {
            Some(pause) => pause.to_owned(),
            None => self.deal_births(view, &covered).await.unwrap_or_else(|fault| fault.message),
        };
        let (mut tally, index) = (lock(&self.tally), self.shelf.index());
        tally.follow(view, &index);
        let judge = |birth: &Arc<Known>| {
            let (public, version) = (birth.public(), version_id(birth.public()));
            check_probes(birth, probes)?;
            if !order.coverage.includes(&public.key) {
                tally.note_listed(&version, public.epoch.number, &index);
            } else if index.is_backed(&version, Some(public.public_key()), &order.occasion) {
                tally.note_copied(&version, public, &index);
                tally.note_created(&version, crate::clock::now());
            } else if index.is_disputed(&version, &order.occasion) {
                return Err(DISPUTED.into());
            } else {
                return Err(cause.clone());
            }
            Ok(())
        };
        births.iter().map(judge).collect()
    }

    /// Stores what the members deal. Returns the cause for any birth that has too few dealers then.
    async fn deal_births(&self, view: &View, births: &[Arc<Known>]) -> Result<String, Fault> {
        if births.is_empty() {
            return Ok(String::new());
        }
        self.copy_foundation(view).await?;
        Ok(explain(&self.back_up(view.arrangement.as_ref(), births).await?))
    }
}

/// Reads the signers' registers. An order may have reached them through another coordinator a moment
/// ago.
async fn probe(
    nodes: Arc<Nodes>,
    signers: BTreeSet<NodeIndex>,
    committees: Vec<Committee>,
) -> Probes {
    let mut calls = JoinSet::new();
    for node in signers {
        calls.spawn(read_register(Arc::clone(&nodes), node));
    }
    let is_enough = |answers: &[Option<(NodeIndex, Option<Register>)>]| {
        let probes: Probes = answers.iter().flatten().cloned().collect();
        committees.iter().all(|committee| is_heard(committee, &probes))
    };
    collect(calls, is_enough).await.into_iter().flatten().collect()
}

/// Returns whether `t` members have shown their registers, of which one is honest.
fn is_heard(committee: &Committee, probes: &Probes) -> bool {
    let answers = committee.indices().filter(|member| probes.contains_key(member)).count();
    answers >= committee.threshold().as_usize()
}

fn check_probes(birth: &Known, probes: &Probes) -> Verdict {
    if !is_heard(&birth.public().committee, probes) {
        return Err("too few of its nodes say whether backups are ordered".into());
    }
    Ok(())
}

/// Reads a node's register, with the patience of a ceremony's step. The connection proves the node.
async fn read_register(
    nodes: Arc<Nodes>,
    node: NodeIndex,
) -> Option<(NodeIndex, Option<Register>)> {
    let deadline = Deadline::after(timing::DEFAULT_STEP_TIMEOUT);
    while !deadline.remaining().is_zero() {
        match call(&nodes, node, Call::Read(rand::random()), deadline).await {
            Ok(Reply::Register(signed)) => return Some((node, Some(signed.body))),
            Err(fault) if fault.kind == FaultKind::Unimplemented => return Some((node, None)),
            Err(fault) if !fault.kind.is_decision() => sleep(timing::REGISTER_RETRY).await,
            Ok(_) | Err(_) => break,
        }
    }
    None
}
