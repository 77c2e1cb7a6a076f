//! Decides what to believe of the nodes' reports, whose signatures the SDK has verified.
//!
//! 1. A part for which most nodes have not answered is unknown, never empty.
//! 2. One node's report of a signed grant that nothing supersedes means that access may exist.
//! 3. A withdrawal counts once the nodes that lack it, with those that are silent, are no quorum.
//! 4. A key's terms are those of its signed orders.

mod board;
mod orders;
mod settings;

use crate::snapshot::{Backup, Freeze, Known, Proposal, Snapshot, Unknown, Waiting};
use quorate_board::{Section, Sheet};
use quorate_types::{
    Action, Cluster, Committee, Hash, KeyName, KeyVersion, Millis, NodeIndex, Revised,
    authority::{Link, Value},
    owner::OwnNodes,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The most orders that a reader takes from one party.
pub const MAX_ORDERS: usize = quorate_types::history::MAX_READ_ORDERS;

pub type Nodes = BTreeSet<NodeIndex>;

/// What was read of a cluster. `None` stands for what was not requested.
#[derive(Clone, Debug, Default)]
pub struct Reports {
    /// The orders that a coordinator lists, oldest first. Without `inventory` they are those about
    /// clients and groups, on its word.
    pub orders: Option<Known<Vec<Listed>>>,
    pub inventory: Option<Known<Inventory>>,
    /// The newest version and the orders of each key that was read alone.
    pub single_keys: BTreeMap<KeyName, (KeyVersion, Vec<Listed>)>,
    /// The settings about which the nodes were asked.
    pub values: BTreeMap<Revised, Known<Views>>,
    pub board: BTreeMap<Section, Known<Postings>>,
    /// The owner's rule, which a home also pins.
    pub owner: Option<OwnNodes>,
    pub freezes: Option<Known<Vec<Freeze>>>,
    pub backup: Option<Known<Option<Backup>>>,
    pub waiting: Option<Known<Vec<Waiting>>>,
    pub proposals: Option<Known<Vec<Proposal>>>,
}

/// An order with valid signatures.
#[derive(Clone, Debug)]
pub struct Listed {
    pub link: Link,
    /// Whether the holder of a mandate has signed it, in place of operators.
    pub is_mandated: bool,
    /// Whether it has lost a fork.
    pub has_fallen: bool,
}

/// Which nodes hold each order and each key version.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    pub answered: Nodes,
    /// Nodes leave out superseded reshares and schedules. Earlier releases list only a key's newest reshare.
    pub orders: BTreeMap<Hash, Nodes>,
    pub versions: BTreeMap<KeyName, BTreeMap<KeyVersion, Nodes>>,
    /// The settings that an unlisted order narrows, by the nodes' unsigned word.
    pub narrowed: BTreeMap<Revised, Nodes>,
}

impl Inventory {
    /// Returns the settings whose values must be read, because the listed orders do not decide them.
    pub fn to_read(&self) -> impl Iterator<Item = &Revised> {
        let seconded = self.narrowed.iter().filter(|(_, nodes)| nodes.len() >= LOWEST_THRESHOLD);
        seconded.map(|(subject, _)| subject).filter(|subject| match subject {
            Revised::Access(key) | Revised::KeyState(key) => self.versions.contains_key(key),
            Revised::Group(_) => true,
        })
    }
}

/// One setting as each node reports it.
#[derive(Clone, Debug)]
pub struct Views {
    /// The value where a node has no order about it, or where no node can be asked.
    pub initial: Action,
    pub by: BTreeMap<NodeIndex, Value>,
}

/// One section of the board.
#[derive(Clone, Debug, Default)]
pub struct Postings {
    /// The postings of all nodes together.
    pub sheet: Sheet,
    /// The nodes at which each posting is confirmed, also one that nobody has supplied.
    pub confirmed: BTreeMap<Hash, Nodes>,
    /// What each node that answered states beside its list. One without a board states nothing.
    pub annexes: BTreeMap<NodeIndex, Vec<u8>>,
}

/// Builds the snapshot that the reports support.
#[must_use]
pub fn assemble(cluster: Arc<Cluster>, now: Millis, reports: &Reports) -> Snapshot {
    let mut snapshot = Snapshot::unobserved(cluster, now);
    orders::assemble(&mut snapshot, reports);
    let quorums = Quorums::new(&snapshot, None);
    for (subject, views) in &reports.values {
        settings::from_views(&mut snapshot, subject, views, &quorums);
    }
    board::assemble(&mut snapshot, reports, &quorums);
    snapshot
}

fn requested<T>(report: Option<&Known<T>>) -> Known<&T> {
    report.ok_or(Unknown::OutOfScope)?.as_ref().map_err(Unknown::clone)
}

/// Notes the nodes that are silent, and returns them unless they are too many.
fn require_most(snapshot: &mut Snapshot, answered: &Nodes) -> Known<Nodes> {
    let (silent, nodes) = (others(snapshot, answered), snapshot.roster.nodes.len());
    snapshot.silent.extend(&silent);
    if 2 * answered.len() <= nodes {
        return Err(Unknown::TooFewNodes { answered: answered.len(), nodes });
    }
    Ok(silent)
}

fn others(snapshot: &Snapshot, nodes: &Nodes) -> Nodes {
    snapshot.roster.nodes.iter().map(|node| node.index).filter(|n| !nodes.contains(n)).collect()
}

/// The sets of nodes that can serve a key, as members and thresholds.
struct Quorums(BTreeSet<(Nodes, usize)>);

impl Quorums {
    /// Takes the committees of one key, or of all. Where none is known, any two nodes may be enough.
    fn new(snapshot: &Snapshot, only: Option<&KeyName>) -> Self {
        let all = snapshot.keys.iter().filter(|_| only.is_none()).flat_map(BTreeMap::values);
        let keys = all.filter(|key| key.exists()).chain(only.and_then(|name| snapshot.key(name)));
        let versions =
            keys.flat_map(|key| key.versions.values().filter(|v| v.exists).chain([key.newest()]));
        let quorum = |c: &Committee| (c.indices().collect(), c.threshold().as_usize());
        let mut quorums: BTreeSet<_> = versions.map(|v| quorum(&v.terms.committee)).collect();
        if quorums.is_empty() {
            quorums.insert((others(snapshot, &Nodes::new()), LOWEST_THRESHOLD));
        }
        Self(quorums)
    }

    fn is_among(&self, nodes: &Nodes) -> bool {
        self.0.iter().any(|(members, t)| members.intersection(nodes).count() >= *t)
    }
}

/// No key has a lower threshold, so what only one node can hold serves nobody.
const LOWEST_THRESHOLD: usize = 2;
