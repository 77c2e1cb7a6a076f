//! Reads the nodes' papers, derives the backup order in force, and brings each node what it lacks.

use super::calls::call;
use crate::{nodes::Nodes, timing};
use futures_util::future::join_all;
use quorate_host::sync::lock;
use quorate_quorum::recovery::Registers;
use quorate_recovery::{Call, Coverage, Generation, Paper, Papers, Pause, VerifiedDecree};
use quorate_rpc::{Deadline, FaultKind};
use quorate_types::{Cluster, Hash, NodeIndex};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
};
use tokio::sync::Notify;

/// The newest reading of the nodes' registers.
#[derive(Debug)]
pub(super) struct PaperWatch {
    nodes: Arc<Nodes>,
    view: Mutex<Option<Arc<View>>>,
    /// Counts the events after which a view is out of date.
    changes: AtomicU64,
    /// Woken by each such event.
    pub(super) changed: Notify,
    /// Held during a reading, which concurrent callers then share.
    reading: tokio::sync::Mutex<()>,
}

/// What the nodes held at one time.
#[derive(Debug)]
pub(super) struct View {
    /// The number of changes before the reading began.
    changes: u64,
    pub(super) cluster: Arc<Cluster>,
    pub(super) registers: Registers,
    /// `None` while backups are off.
    pub(super) arrangement: Option<Arc<Arrangement>>,
}

/// The backup order in force.
#[derive(Debug)]
pub(super) struct Arrangement {
    pub(super) order: Hash,
    pub(super) generation: Generation,
    /// The hash of the generation.
    pub(super) occasion: Hash,
    pub(super) coverage: Coverage,
    /// The reason why nodes deal nothing under the order, if they do not.
    pub(super) pause: Option<&'static str>,
}

impl PaperWatch {
    pub(super) fn new(nodes: Arc<Nodes>) -> Self {
        Self {
            nodes,
            view: Mutex::default(),
            changes: AtomicU64::default(),
            changed: Notify::new(),
            reading: tokio::sync::Mutex::default(),
        }
    }

    /// Makes the next caller of [`Self::current`] ask the nodes.
    pub(super) fn outdate(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
        self.changed.notify_one();
    }

    /// Returns the last view, of any age.
    pub(super) fn last(&self) -> Option<Arc<View>> {
        lock(&self.view).clone()
    }

    /// Returns a view that began after every known change.
    pub(super) async fn current(&self) -> Arc<View> {
        let (changes, roster) = (self.changes.load(Ordering::SeqCst), self.nodes.cluster());
        let usable = || {
            self.last().filter(|view| {
                view.changes >= changes && view.cluster.roster_hash() == roster.roster_hash()
            })
        };
        if let Some(view) = usable() {
            return view;
        }
        let _reading = self.reading.lock().await;
        match usable() {
            Some(view) => view,
            None => self.replace_view().await,
        }
    }

    /// Asks the nodes now. Other callers go on with the last view meanwhile.
    pub(super) async fn reread(&self) -> Arc<View> {
        let _reading = self.reading.lock().await;
        self.replace_view().await
    }

    async fn replace_view(&self) -> Arc<View> {
        let mut view = self.read().await;
        if view.registers.withheld > 0 {
            // The papers may name a roster that is not known here yet.
            self.nodes.learn_rosters(Deadline::after(timing::ROSTER_TIMEOUT)).await;
            view = self.read().await;
        }
        let view = Arc::new(view);
        *lock(&self.view) = Some(Arc::clone(&view));
        view
    }

    async fn read(&self) -> View {
        let (changes, cluster) = (self.changes.load(Ordering::SeqCst), self.nodes.cluster());
        // The belief in a paper rests on the roster, so another roster begins without any.
        let last = self.last().filter(|last| last.cluster.roster_hash() == cluster.roster_hash());
        let known = last.map_or_else(Papers::default, |last| last.registers.papers.clone());
        let ask = |node, question| {
            call(&self.nodes, node, question, Deadline::after(timing::REGISTER_TIMEOUT))
        };
        let registers = Registers::read(&cluster, known, rand::random(), ask).await;
        let arrangement = Arrangement::from_registers(&cluster, &registers).map(Arc::new);
        View { changes, cluster, registers, arrangement }
    }

    /// Brings each node the papers that it lacks. Returns whether any node has taken one.
    pub(super) async fn spread(&self, view: &View) -> bool {
        let mut papers = view.registers.papers.to_list();
        // A node that got an older order first would obey it for a moment.
        let newest = view.registers.papers.newest_backup().map(VerifiedDecree::hash);
        papers.sort_by_key(|(hash, _)| Some(*hash) != newest);
        let nodes = view.registers.by.keys().map(|node| self.bring(view, *node, &papers, newest));
        join_all(nodes).await.contains(&true)
    }

    async fn bring(
        &self,
        view: &View,
        node: NodeIndex,
        papers: &[(Hash, Paper)],
        newest: Option<Hash>,
    ) -> bool {
        let Registers { by, nonce, .. } = &view.registers;
        // Vouchers count only under the node's own roster, which the catch-up brings first.
        let own = by.get(&node).filter(|own| own.body.roster == view.cluster.roster_hash());
        let Some(own) = own else { return false };
        let mut has_taken = false;
        for (hash, paper) in papers {
            let lacks = own.body.papers.binary_search(hash).is_err();
            let should_obey = Some(*hash) == newest
                && own.body.obeys != newest
                && !view.registers.obeying(hash).is_empty();
            if !lacks && !should_obey {
                continue;
            }
            let holders = view.registers.holders(hash).into_iter().filter(|peer| *peer != node);
            let vouchers = holders.filter_map(|peer| by.get(&peer).cloned()).collect();
            let keep = Call::Keep { paper: paper.clone(), nonce: *nonce, vouchers };
            match call(&self.nodes, node, keep, Deadline::after(timing::ORDER_TIMEOUT)).await {
                Ok(_) => has_taken = true,
                Err(fault) if fault.kind.is_decision() => {
                    tracing::debug!(%node, paper = %hash.short(), %fault, "a node refuses a paper");
                }
                Err(_) => break,
            }
        }
        has_taken
    }
}

impl View {
    /// Returns whether backups were ever ordered. What was dealt outlasts the order, and a recovery
    /// from it needs every later withdrawal.
    pub(super) fn has_generations(&self) -> bool {
        !self.registers.papers.generations().is_empty()
    }

    /// Returns the keys that the newest backup order covers, if a recovery has spent its seeds. No
    /// arrangement is in force then, and operators have yet to start or stop backups.
    pub(super) fn spent_coverage(&self) -> Option<&Coverage> {
        let decree = self.registers.papers.newest_backup()?;
        let order = decree.backup().filter(|order| order.generation.is_some())?;
        let is_spent = Pause::from_rosters(&self.cluster, decree) == Some(Pause::Recovery);
        is_spent.then_some(&order.coverage)
    }

    /// Returns the backup order that nodes obey, which may be one that ends backups.
    pub(super) fn obeyed(&self) -> Option<Hash> {
        let newest = self.registers.papers.newest_backup()?.hash();
        (!self.registers.obeying(&newest).is_empty()).then_some(newest)
    }

    /// Returns what a pass depends on: the order in force, and whether it is paused.
    pub(super) fn mandate(&self) -> Option<(Hash, bool)> {
        self.arrangement.as_ref().map(|order| (order.order, order.pause.is_some()))
    }

    /// Returns the number of nodes that have answered. One of an earlier release has no papers.
    pub(super) fn answers(&self) -> usize {
        let silent = self.registers.silent.values();
        self.registers.by.len() + silent.filter(|f| f.kind == FaultKind::Unimplemented).count()
    }
}

impl Arrangement {
    fn from_registers(cluster: &Cluster, registers: &Registers) -> Option<Self> {
        let decree = registers.papers.newest_backup()?;
        let order = decree.backup()?;
        let generation = order.generation.clone()?;
        let is_ignored = !registers.by.is_empty() && registers.obeying(&decree.hash()).is_empty();
        let pause = match Pause::from_rosters(cluster, decree) {
            Some(Pause::Recovery) => return None,
            Some(_) => Some(NOT_SIGNED),
            None => is_ignored.then_some(NOT_OBEYED),
        };
        Some(Self {
            order: decree.hash(),
            occasion: generation.hash(),
            generation,
            coverage: order.coverage.clone(),
            pause,
        })
    }
}

pub(super) const SEEDS_SPENT: &str = "backups are paused since a recovery; `quorate backup start` with \
                                      new seeds resumes them";
const NOT_SIGNED: &str = "backups are paused, because too few of today's operators have signed the \
                          backup order; `quorate backup cover` renews the signatures";
const NOT_OBEYED: &str = "backups are paused, because no node that answers obeys the newest backup \
                          order; `quorate backup cover` renews it";
