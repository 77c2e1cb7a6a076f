//! Takes the versions of a recovery through their steps, a batch at a time.
//!
//! A conductor needs no memory. Nodes repeat their answers, so a new one finishes what another began.

use super::{
    Delivery, Pool,
    search::Accusers,
    task::{Outcomes, Stage, Task},
};
use crate::{
    authored::Authored,
    call::{Activation, Call, MAX_ITEMS, Outcome, Reply, Retirement},
    parcel::layer_weight,
    survey::VersionId,
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{Format, Hash, KeyName, KeyRecord, NodeIndex, VerifiedOrder};
use std::collections::{BTreeMap, BTreeSet};

/// The bytes that a batch may take in one call, which has at most 1 MiB.
const CALL_BYTES: usize = 768 << 10;

/// How a run has ended for one version.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ending {
    /// It is back, as this verified record proves.
    Recovered(Box<KeyRecord>),
    /// Too few disks or custodians have dealt it so far.
    AwaitsDealers,
    /// Too few new nodes took a step, each for its own unsigned reason.
    Failed(BTreeMap<NodeIndex, String>),
}

/// A dealer whose values nodes have rejected. Either it is faulty, or all of these nodes are, or what
/// carries the calls.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Suspect {
    /// A node's former identity, or a custodian's signing key.
    pub dealer: PublicKey,
    /// The new nodes that have rejected a value.
    pub rejected_by: BTreeSet<NodeIndex>,
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// How it has ended for each version.
    pub endings: BTreeMap<VersionId, Ending>,
    /// The dealers that were worked around, or not.
    pub suspects: Vec<Suspect>,
}

/// Conducts moves of a recovery. The nodes must hold the recovery's seal and orders.
///
/// Send all [`Self::calls`], pass the replies to [`Self::take`], and repeat until there are no calls.
/// Several conductors may work on different moves at once.
pub struct Conductor<'a> {
    pool: &'a Pool<'a>,
    waiting: &'a [VerifiedOrder],
    holds: BTreeMap<&'a KeyName, Hash>,
    allow_absent: usize,
    operator: IdentityKey,
    batch: Vec<Task<'a>>,
    /// For each node, the positions in the batch of its call's items.
    asked: BTreeMap<NodeIndex, Vec<usize>>,
    accusers: Accusers,
    endings: BTreeMap<VersionId, Ending>,
}

impl<'a> Conductor<'a> {
    /// Prepares some of the recovery's moves. Each may go on without `allow_absent` members, as long as
    /// its order's `q` remain.
    #[must_use]
    pub fn new(
        pool: &'a Pool<'a>,
        moves: &'a [VerifiedOrder],
        allow_absent: usize,
        operator: &IdentityKey,
    ) -> Self {
        let holds = pool.recovery.holds().iter();
        Self {
            pool,
            waiting: moves,
            holds: holds.filter_map(|hold| Some((&hold.key_state()?.name, hold.hash()))).collect(),
            allow_absent,
            operator: operator.clone(),
            batch: Vec::new(),
            asked: BTreeMap::new(),
            accusers: Accusers::new(),
            endings: BTreeMap::new(),
        }
    }

    /// Returns the next call to each node; none once every move has ended.
    pub fn calls(&mut self) -> BTreeMap<NodeIndex, Call> {
        self.refill();
        self.asked.clear();
        // The earliest stage goes first, so the batch stays together and each call has one kind.
        let earliest = self.batch.iter().map(|task| rank(&task.stage)).min();
        for (at, task) in self.batch.iter().enumerate() {
            for node in task.to.committee.indices().filter(|_| Some(rank(&task.stage)) == earliest)
            {
                self.asked.entry(node).or_default().push(at);
            }
        }
        self.asked.iter().map(|(node, tasks)| (*node, self.call(*node, tasks))).collect()
    }

    /// Takes each node's reply to its last call, or the reason why there is none.
    pub fn take(&mut self, mut replies: BTreeMap<NodeIndex, Result<Reply, String>>) {
        let mut outcomes: BTreeMap<usize, Outcomes> = BTreeMap::new();
        for (node, tasks) in std::mem::take(&mut self.asked) {
            let refused = |text: &str| vec![Outcome::Refused(text.to_owned()); tasks.len()];
            let items = match replies.remove(&node) {
                Some(Ok(Reply::Items(items))) if items.len() == tasks.len() => items,
                Some(Ok(_)) => refused("its reply does not fit the call"),
                Some(Err(text)) => refused(&text),
                None => refused("it has not answered"),
            };
            for (at, outcome) in tasks.iter().zip(items) {
                outcomes.entry(*at).or_default().insert(node, outcome);
            }
        }
        for (at, outcomes) in outcomes {
            self.batch[at].advance(&outcomes, &mut self.accusers);
        }
        self.collect_ended();
    }

    /// Returns how the moves that are over have ended.
    #[must_use]
    pub fn endings(&self) -> &BTreeMap<VersionId, Ending> {
        &self.endings
    }

    /// Returns the result so far.
    #[must_use]
    pub fn into_report(self) -> Report {
        let suspect = |(dealer, rejected_by)| Suspect { dealer, rejected_by };
        Report { endings: self.endings, suspects: self.accusers.into_iter().map(suspect).collect() }
    }

    /// Returns one node's call for tasks of one stage.
    fn call(&self, node: NodeIndex, tasks: &[usize]) -> Call {
        let (mut delivery, mut activations, mut retirements) =
            (Delivery::default(), vec![], vec![]);
        for task in tasks.iter().map(|at| &self.batch[*at]) {
            let birth = task.birth.record();
            match &task.stage {
                Stage::ExpectReceipts(pieces, public) => {
                    let hold = self.holds.get(&task.to.name).copied().unwrap_or_default();
                    delivery.push(
                        node,
                        (task.order.hash(), hold, birth),
                        public.epoch.number,
                        pieces,
                    );
                }
                Stage::ExpectActives(certificate) => {
                    let order = task.order.signed().clone();
                    activations.push(Activation { order, certificate: (**certificate).clone() });
                }
                Stage::ExpectStored(record) => {
                    retirements
                        .push(Retirement { record: (**record).clone(), birth: birth.clone() });
                }
                Stage::Over(_) => {}
            }
        }
        match (delivery.items.is_empty(), activations.is_empty()) {
            (false, _) => Call::Receive(Authored::sign(delivery, &self.operator)),
            (true, false) => Call::Activate(activations),
            (true, true) => Call::Retire(retirements),
        }
    }

    fn refill(&mut self) {
        while self.batch.is_empty() && !self.waiting.is_empty() {
            let mut bytes = 0;
            while let Some((order, rest)) = self.waiting.split_first()
                && self.batch.len() < MAX_ITEMS
            {
                bytes += weight(self.pool, order);
                if bytes > CALL_BYTES && !self.batch.is_empty() {
                    break;
                }
                self.batch.extend(Task::begin(self.pool, order, self.allow_absent, &self.accusers));
                self.waiting = rest;
            }
            self.collect_ended();
        }
    }

    fn collect_ended(&mut self) {
        self.batch.retain(|task| {
            let Stage::Over(ending) = &task.stage else { return true };
            self.endings.insert(task.id(), ending.clone());
            false
        });
    }
}

fn rank(stage: &Stage<'_>) -> u8 {
    match stage {
        Stage::ExpectReceipts(..) => 0,
        Stage::ExpectActives(_) => 1,
        Stage::ExpectStored(_) => 2,
        Stage::Over(_) => 3,
    }
}

/// Estimates an item's bytes from above: the birth certificate, whose order may have many grants, the
/// move's record, and the parts of sixteen custodians.
fn weight(pool: &Pool<'_>, order: &VerifiedOrder) -> usize {
    let Some(to) = order.reshare() else { return 0 };
    let version = pool.recovery.plan().survey().versions().get(&(to.name.clone(), to.version));
    let birth = version.map_or(0, |version| version.birth().record().to_bytes().len());
    let (n, t) = (to.committee.size(), to.committee.threshold().as_usize());
    let layer = version.map_or(0, |version| layer_weight(version.newest().public()));
    birth + layer + order.signed().to_bytes().len() + 1024 + 256 * n + 16 * t * (33 * t + 64)
}
