//! Copies of logs, in archives and on disks, and how far each of them is trusted.
//!
//! A retired identity's key may have leaked, so its own signature proves nothing. A copy is trusted up
//! to a checkpoint that the reader's home has pinned, or that half of the node's peers have cosigned.
//! Peers keep their cosignatures in their own logs. A survey reads every copy once, and remembers
//! about 100 bytes for each bundle of 256 entries.

mod pass;
mod periods;

pub(super) use pass::Pass;
pub use periods::Uncovered;

use crate::{client::Client, error::Error};
use quorate_audit::{TILE_WIDTH, TreeHash, TreeHead, leaf_hash, tree_root};
use quorate_crypto::PublicKey;
use quorate_types::{
    AuditEntry, Cluster, Event, Format, Millis, NodeEntry, Roster, uses::LoggedUse,
};
use quorate_witness::{NodeLog, Witnessed};
use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    panic::RefUnwindSafe,
    sync::{Arc, OnceLock},
};

/// Returns the entries of a bundle by its index. An entry that the copy lacks is empty.
pub type ReadBundle = dyn Fn(u64) -> Result<Vec<Vec<u8>>, String> + Send + Sync + RefUnwindSafe;

/// One copy of one identity's log. Not a stable interface.
pub struct LogSource {
    /// Where it is, for people.
    pub place: String,
    /// The node whose log it claims to be.
    pub node: NodeEntry,
    /// The indices that it claims to have.
    pub entries: Range<u64>,
    /// Its own checkpoint, if the identity has signed one.
    pub checkpoint: Option<TreeHead>,
    /// The first sign that it was altered or damaged.
    pub defect: OnceLock<String>,
    /// Its entries.
    pub read: Box<ReadBundle>,
}

/// A copy after the survey. Not a stable interface.
pub struct LogCopy {
    /// The copy.
    pub source: LogSource,
    /// The number of leading entries under a pinned or witnessed checkpoint.
    pub trusted: u64,
    /// The number of leading entries under any checkpoint that the identity has signed.
    signed: u64,
    /// The time of the last trusted entry.
    trusted_at: Option<Millis>,
    bundles: BTreeMap<u64, Bundle>,
}

/// All copies that a reader has. Not a stable interface.
pub struct LogCopies {
    copies: Vec<LogCopy>,
    /// For each identity, the last time at which a peer has logged its cosignature of that log.
    last_seen: BTreeMap<PublicKey, Millis>,
}

/// What the survey remembers of a bundle.
struct Bundle {
    root: TreeHash,
    /// Whether no entry is missing.
    is_whole: bool,
    /// The earliest and the latest time of its uses.
    uses: Option<(Millis, Millis)>,
    /// Whether it has the hash of an order or a posting.
    has_orders: bool,
    /// Whether it ends with digests or a body that belong to an entry of the next bundle.
    spills: bool,
}

/// The largest valid cosignature that fits a copy, by the positions of that copy and of the witness's.
type Cosignatures = BTreeMap<(usize, usize), Witnessed>;

impl Client {
    /// Reads copies of logs, and compares them with all checkpoints that they or the home contain.
    /// Blocks. Not a stable interface.
    ///
    /// # Errors
    /// Fails if a pin is damaged.
    #[doc(hidden)]
    pub fn survey_copies(&self, sources: Vec<LogSource>) -> Result<Arc<LogCopies>, Error> {
        let (cluster, mut pinned) = (self.cluster(), BTreeMap::new());
        for LogSource { node, .. } in &sources {
            let audited = self.0.pins.audited(&NodeLog::new(cluster.fingerprint(), node))?;
            pinned.extend(audited.head.map(|head| (node.identity, head.tree)));
        }
        Ok(Arc::new(LogCopies::survey(&cluster, sources, &pinned)))
    }
}

impl LogCopies {
    /// Returns the copies.
    #[must_use]
    pub fn all(&self) -> &[LogCopy] {
        &self.copies
    }

    /// Returns the time before which a copy shows all that an identity has logged.
    pub(super) fn trusted_until(&self, identity: &PublicKey) -> Option<Millis> {
        self.intact(identity).filter_map(LogCopy::trusted_until).max()
    }

    fn intact(&self, identity: &PublicKey) -> impl Iterator<Item = &LogCopy> {
        let sound = self.copies.iter().filter(|copy| copy.source.defect.get().is_none());
        sound.filter(move |copy| copy.source.node.identity == *identity)
    }

    fn survey(
        cluster: &Cluster,
        mut sources: Vec<LogSource>,
        pinned: &BTreeMap<PublicKey, TreeHead>,
    ) -> Self {
        // A copy that lacks the start of its log needs the roots of an earlier one.
        sources.sort_by_key(|source| (source.node.index, source.entries.start));
        let mut cosignatures = Cosignatures::new();
        let (mut scanned, mut last_seen) = (Vec::new(), BTreeMap::new());
        let log = |node: &NodeEntry| NodeLog::new(cluster.fingerprint(), node);
        for (witness, source) in sources.iter().enumerate() {
            scanned.push(scan(cluster, source, |seen, at| {
                // Whoever can write to a copy must not displace a valid cosignature.
                let subject = cluster.entry_of(&seen.identity);
                if !subject.is_some_and(|node| seen.is_valid(&log(node), &log(&source.node))) {
                    return;
                }
                let last = last_seen.entry(seen.identity).or_insert(at);
                *last = at.max(*last);
                let fits = |s: &LogSource| {
                    s.node.identity == seen.identity && seen.head.tree.size <= s.entries.end
                };
                for (copy, _) in sources.iter().enumerate().filter(|(_, source)| fits(source)) {
                    let known = cosignatures.entry((copy, witness)).or_insert(seen);
                    if known.head.tree.size < seen.head.tree.size {
                        *known = seen;
                    }
                }
            }));
        }
        let nodes: Vec<_> = sources.iter().map(|source| source.node.clone()).collect();
        let mut copies = Self { copies: Vec::new(), last_seen };
        for (at, (source, bundles)) in sources.into_iter().zip(scanned).enumerate() {
            let seen = cosignatures.range((at, 0)..(at + 1, 0));
            let seen = seen.map(|((_, witness), seen)| (&nodes[*witness], seen));
            let pin = pinned.get(&source.node.identity).copied();
            let mut copy = LogCopy { source, trusted: 0, signed: 0, trusted_at: None, bundles };
            copy.judge(cluster, &copies, pin, seen);
            copies.copies.push(copy);
        }
        copies
    }
}

impl LogCopy {
    /// Returns the time of the last trusted entry. A copy with a defect covers no period.
    #[must_use]
    pub fn trusted_until(&self) -> Option<Millis> {
        self.trusted_at.filter(|_| self.source.defect.get().is_none())
    }

    /// Compares the entries with each checkpoint, and sets how many are trusted.
    fn judge<'a>(
        &mut self,
        cluster: &Cluster,
        earlier: &LogCopies,
        pin: Option<TreeHead>,
        seen: impl Iterator<Item = (&'a NodeEntry, &'a Witnessed)>,
    ) {
        let identity = self.source.node.identity;
        let own = || rosters(cluster).filter(move |r| r.node_by_identity(&identity).is_some());
        let mut sizes: BTreeMap<PublicKey, u64> = BTreeMap::new();
        for (witness, seen) in seen.filter(|(witness, _)| witness.identity != identity) {
            if own().any(|roster| roster.node_by_identity(&witness.identity).is_some()) {
                let size = sizes.entry(witness.identity).or_default();
                *size = self.check(earlier, Some(seen.head.tree), "a witnessed").max(*size);
            }
        }
        self.check(earlier, self.source.checkpoint, "its own");
        // Peers of different rosters do not add up, or old keys could stand in for a majority.
        let in_roster = |roster: &Roster| {
            let peers = roster.nodes.iter().filter_map(|peer| sizes.get(&peer.identity));
            agreed(peers.copied().collect(), roster.nodes.len())
        };
        let witnessed = own().map(in_roster).max().unwrap_or(0);
        self.trusted = self.check(earlier, pin, "the pinned").max(witnessed);
        self.trusted_at = self.trusted.checked_sub(1).and_then(|last| self.time_of(last));
    }

    /// Returns the size of a checkpoint that the entries match; 0 if they do not, or some are lacking.
    fn check(&mut self, earlier: &LogCopies, head: Option<TreeHead>, which: &str) -> u64 {
        let Some((head, root)) = head.and_then(|h| Some((h, self.root(earlier, h.size)?))) else {
            return 0;
        };
        if root != head.root {
            let size = head.size;
            self.source.note(format!("its first {size} entries do not match {which} checkpoint"));
            return 0;
        }
        self.signed = self.signed.max(head.size);
        head.size
    }

    /// Computes the root of the first `size` entries.
    fn root(&self, earlier: &LogCopies, size: u64) -> Option<TreeHash> {
        if size > self.source.entries.end {
            return None;
        }
        let (full, rest) = (size / TILE_WIDTH, (size % TILE_WIDTH) as usize);
        let mut roots = Vec::new();
        for index in 0..full {
            let lenders = earlier.intact(&self.source.node.identity);
            let lenders = lenders.filter(|copy| index < copy.signed / TILE_WIDTH);
            let mut bundles = [self].into_iter().chain(lenders).map(|c| c.bundles.get(&index));
            roots.push(bundles.find_map(|bundle| bundle.filter(|b| b.is_whole))?.root);
        }
        if rest > 0 {
            self.bundles.get(&full).filter(|bundle| bundle.is_whole)?;
            roots.push(root_of(self.leaves(full)?.get(..rest)?));
        }
        Some(tree_root(&roots))
    }

    fn time_of(&self, index: u64) -> Option<Millis> {
        let leaves = self.leaves(index / TILE_WIDTH)?;
        Some(AuditEntry::from_bytes(leaves.get((index % TILE_WIDTH) as usize)?).ok()?.at)
    }

    /// Reads a bundle again. Whoever can write to the copy may have changed it since the survey.
    fn leaves(&self, index: u64) -> Option<Vec<Vec<u8>>> {
        // Under a checkpoint, the root of a partial bundle is another copy's, and says nothing of these.
        let is_hashed = |bundle: &&Bundle| bundle.is_whole || index * TILE_WIDTH >= self.trusted;
        let root = self.bundles.get(&index).filter(is_hashed)?.root;
        let leaves = (self.source.read)(index).ok().filter(|leaves| root_of(leaves) == root);
        if leaves.is_none() {
            self.source.note(format!("bundle {index} has changed while it was read"));
        }
        leaves
    }
}

impl LogSource {
    fn note(&self, defect: String) {
        self.defect.get_or_init(|| defect);
    }
}

/// Summarises the bundles of a copy, and passes on the cosignatures in it.
fn scan(
    cluster: &Cluster,
    source: &LogSource,
    mut witnessed: impl FnMut(Witnessed, Millis),
) -> BTreeMap<u64, Bundle> {
    let (mut bundles, mut missing) = (BTreeMap::new(), 0);
    let Range { start, end } = source.entries;
    for index in start / TILE_WIDTH..end.div_ceil(TILE_WIDTH) {
        let leaves = (source.read)(index).map_err(|error| source.note(error)).unwrap_or_default();
        if leaves.is_empty() {
            missing += 1;
            if missing > MAX_MISSING {
                break;
            }
            continue;
        }
        let is_whole = leaves.len() as u64 == TILE_WIDTH.min(end - index * TILE_WIDTH)
            && leaves.iter().all(|leaf| !leaf.is_empty());
        let root = root_of(&leaves);
        let mut bundle = Bundle { root, is_whole, uses: None, has_orders: false, spills: false };
        for entry in leaves.iter().filter_map(|leaf| AuditEntry::from_bytes(leaf).ok()) {
            if let Some(LoggedUse { at, .. }) = LoggedUse::from_entry(cluster.fingerprint(), &entry)
            {
                bundle.uses = Some(bundle.uses.map_or((at, at), |(a, b)| (a.min(at), b.max(at))));
            }
            bundle.has_orders |= matches!(entry.event, Event::Order { .. });
            bundle.spills = matches!(entry.event, Event::Vouched { .. });
            if let Event::Vouched { statement } = &entry.event {
                Witnessed::from_bytes(statement)
                    .into_iter()
                    .for_each(|seen| witnessed(seen, entry.at));
            }
        }
        bundles.insert(index, bundle);
    }
    bundles
}

/// Returns the size that half of a node's peers have reached. With the node they are a majority.
fn agreed(mut witnessed: Vec<u64>, nodes: usize) -> u64 {
    witnessed.sort_unstable_by(|a, b| b.cmp(a));
    witnessed.get((nodes / 2).saturating_sub(1)).copied().unwrap_or(0)
}

fn root_of(leaves: &[Vec<u8>]) -> TreeHash {
    tree_root(&leaves.iter().map(|leaf| leaf_hash(leaf)).collect::<Vec<_>>())
}

fn rosters(cluster: &Cluster) -> impl Iterator<Item = &Roster> {
    (1..=cluster.roster().version).filter_map(|at| Some(cluster.roster_at(at)?.0))
}

impl fmt::Debug for LogCopies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.copies.iter().map(|copy| &copy.source.place)).finish()
    }
}

/// The unreadable bundles after which a copy is given up, since it can claim any size.
const MAX_MISSING: usize = 4096;
