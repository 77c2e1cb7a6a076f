//! The facts about backups from which status, `key show` and `who-owns` give their accounts.
//! Not a stable interface.

mod coalition;
mod key;
mod summary;
#[cfg(test)]
mod tests;

pub use key::KeyBackups;

use crate::{
    operator::Operator,
    read::findings::facts::backup_store,
    timing::{ACCOUNT_CALL_TIMEOUT, ACCOUNT_TIMEOUT},
};
use quorate_control::{
    decision::Stamp,
    snapshot::{Backup, Snapshot, Unknown, health::BackupHealth},
};
use quorate_quorum::recovery::Registers;
use quorate_recovery::{GenerationAccount, Papers, Pause, Register};
use quorate_rpc::{Fault, FaultKind};
use quorate_sdk::{NodeStatus, internal::BackupStatus};
use quorate_types::{Cluster, Hash, KeyName, NodeIndex};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, timeout, timeout_at};

/// What the nodes have signed about backups, and what a coordinator reports about its folder.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Backups {
    pub(super) papers: Papers,
    pub(super) registers: BTreeMap<NodeIndex, Register>,
    /// The nodes without a register, each with the unsigned reason.
    pub(super) silent: BTreeMap<NodeIndex, FaultKind>,
    /// The number of papers that most answering nodes list, and that none has delivered.
    pub(super) withheld: usize,
    /// A coordinator's word, if one has answered.
    pub(super) folder: Option<BackupStatus>,
    /// Why this home gets no such word, even from a coordinator that runs.
    unread: Option<Unknown>,
}

/// Whether nodes deal to custodians.
#[derive(Clone, Copy)]
pub(super) enum State<'a> {
    /// No order is known, or the newest ends backups.
    Off,
    /// The newest order names this generation, but most nodes do not obey it.
    Paused(&'a GenerationAccount),
    /// Most nodes deal to this generation.
    On(&'a GenerationAccount),
}

impl Backups {
    /// Asks a coordinator and the nodes at once, except those that `status` has as unreachable. With
    /// `key`, the coordinator counts only that key's versions. What does not arrive in time is unknown.
    pub async fn read(operator: &Operator, key: Option<&KeyName>, status: &[NodeStatus]) -> Self {
        let folder = async {
            // The coordinator that runs inside a command keeps no backup.
            if !operator.asks_coordinators() {
                return Err(Unknown::Direct);
            }
            match timeout(ACCOUNT_CALL_TIMEOUT, operator.backup_status(false, key)).await {
                Ok(Err(error)) if error.is_denied() => Err(Unknown::Denied),
                report => Ok(report.ok().and_then(Result::ok)),
            }
        };
        let (signed, folder) = tokio::join!(Self::read_signed(operator, status), folder);
        Self {
            unread: folder.as_ref().err().cloned(),
            folder: folder.unwrap_or_default(),
            ..signed
        }
    }

    /// Asks only the nodes, under the roster that the operator already has.
    pub async fn read_signed(operator: &Operator, status: &[NodeStatus]) -> Self {
        let end = Instant::now() + ACCOUNT_TIMEOUT;
        let call = |node: NodeIndex, call| async move {
            let silence = || Fault::unavailable("no answer in time");
            if status.iter().any(|n| n.node == u32::from(node.get()) && !n.reachable) {
                return Err(silence());
            }
            let limit = end.min(Instant::now() + ACCOUNT_CALL_TIMEOUT);
            let reply = timeout_at(limit, Box::pin(operator.call_node(node, &call))).await;
            reply.unwrap_or_else(|_| Err(silence()))
        };
        let cluster = operator.cluster();
        let read = Registers::read(&cluster, Papers::default(), rand::random(), call).await;
        Self {
            papers: read.papers,
            registers: read.by.into_iter().map(|(node, signed)| (node, signed.body)).collect(),
            silent: read.silent.into_iter().map(|(node, fault)| (node, fault.kind)).collect(),
            withheld: read.withheld,
            folder: None,
            unread: None,
        }
    }

    /// Puts the backup order and its health into a snapshot. Not a stable interface.
    #[doc(hidden)]
    pub fn describe(&self, snapshot: &mut Snapshot) {
        let is_older = |kind: &FaultKind| *kind == FaultKind::Unimplemented;
        let is_mentioned = self.registers.values().any(|register| !register.papers.is_empty());
        snapshot.silent.extend(self.silent.keys());
        snapshot.backup = match self.cluster_gap() {
            None => Ok(self.newest(&snapshot.cluster)),
            Some(_) if !is_mentioned && self.silent.values().any(is_older) => {
                Err(Unknown::Unsupported)
            }
            Some(gap) => Err(Unknown::Failed(gap)),
        };
        let newest = self.papers.newest_backup().map(|order| order.hash());
        // A node that obeys no order deals nothing, which is all that a stop asks for.
        let is_on = self.state().account().is_some();
        let disobeys =
            |r: &Register| newest.is_some() && r.obeys != newest && (is_on || r.obeys.is_some());
        let nodes = |is_meant: &dyn Fn(&Register) -> bool| -> Vec<NodeIndex> {
            self.registers.iter().filter(|(_, r)| is_meant(r)).map(|(node, _)| *node).collect()
        };
        let older = self.silent.iter().filter(|(_, kind)| is_on && is_older(kind));
        snapshot.health.backup_store = self.unread.clone().filter(|_| is_on).map_or(Ok(()), Err);
        snapshot.health.backups = Ok(BackupHealth {
            papers: self.papers.clone(),
            is_mentioned,
            disobeying: nodes(&disobeys).into_iter().chain(older.map(|(node, _)| *node)).collect(),
            receiving: nodes(&|register| register.is_receiving),
            store: self.current_folder().map(backup_store),
        });
    }

    fn newest(&self, cluster: &Cluster) -> Option<Backup> {
        let newest = self.papers.newest_backup()?;
        Some(Backup {
            order: newest.backup()?.clone(),
            stamp: Stamp { at: newest.decree().issued_at, order: newest.hash() },
            signers: newest.signed().signers(cluster.fingerprint(), cluster.roster()),
            pause: matches!(self.state(), State::Paused(_))
                .then(|| Pause::from_rosters(cluster, newest).unwrap_or(Pause::Undelivered)),
        })
    }

    /// Returns why a backup order could be missing here, although `t` nodes have dealt under it.
    fn gap(&self, t: usize) -> Option<String> {
        let (signed, silent) = (self.registers.len(), self.silent.len());
        if signed <= silent || silent >= t {
            let is_older = self.silent.values().all(|kind| *kind == FaultKind::Unimplemented);
            // That reason is unsigned, so it is only quoted.
            let reason = if is_older { " (an earlier release, reportedly)" } else { "" };
            let nodes = signed + silent;
            return Some(format!("{signed} of {nodes} nodes have signed an answer{reason}"));
        }
        // A coordinator could silence some holders of an order, and withhold it from the others.
        let known: BTreeSet<Hash> = self.papers.to_list().iter().map(|(hash, _)| *hash).collect();
        let mut holders = BTreeMap::<&Hash, usize>::new();
        for hash in self.registers.values().flat_map(|register| &register.papers) {
            *holders.entry(hash).or_default() += usize::from(!known.contains(hash));
        }
        let is_hidden = holders.values().any(|holders| holders + silent >= t);
        (self.withheld > 0 || is_hidden)
            .then(|| "nodes list backup orders or notes that were not delivered".into())
    }

    /// Returns why the account of the whole cluster may be incomplete.
    pub(super) fn cluster_gap(&self) -> Option<String> {
        self.gap((self.registers.len() + self.silent.len()) / 2 + 1)
    }

    pub(super) fn state(&self) -> State<'_> {
        let ordered = self.papers.newest_backup().and_then(|decree| {
            let generation = decree.backup()?.generation.as_ref()?;
            Some((decree.hash(), self.papers.generation(&generation.hash())?))
        });
        let Some((order, account)) = ordered else { return State::Off };
        let obeying = self.registers.values().filter(|r| r.obeys == Some(order)).count();
        if 2 * obeying > self.registers.len() { State::On(account) } else { State::Paused(account) }
    }

    /// Returns whether most nodes would deal a new key of this name to custodians.
    pub(crate) fn now_cover(&self, name: &KeyName) -> bool {
        let order = self.papers.newest_backup().and_then(|decree| decree.backup());
        matches!(self.state(), State::On(_)) && order.is_some_and(|o| o.coverage.includes(name))
    }

    /// Returns the coordinator's report, if it is about the newest order.
    pub(super) fn current_folder(&self) -> Option<&BackupStatus> {
        let newest = self.papers.newest_backup()?.hash();
        self.folder.as_ref().filter(|folder| folder.order == Some(newest))
    }
}

impl<'a> State<'a> {
    /// Returns the generation of the newest order.
    pub(super) fn account(self) -> Option<&'a GenerationAccount> {
        match self {
            Self::Off => None,
            Self::Paused(account) | Self::On(account) => Some(account),
        }
    }
}

/// Says for how long a generation can bring keys back, as the end of a sentence.
pub(super) fn until_destroyed(account: &GenerationAccount) -> String {
    let generation = &account.generation;
    let needed = generation.seeds_to_destroy();
    let destroy =
        if needed == 1 { "has destroyed their seed" } else { "have destroyed their seeds" };
    let done = account.destroyed.len();
    let have = if done == 1 { "has" } else { "have" };
    format!("until {needed} of them {destroy} ({done} {have}; due {})", generation.ends_at())
}
