//! The node's count of cooling-off times, in the store and in memory. [`crate::cooling`] has the
//! rules.

use crate::records::{Read, RecordError, Scan, tag, tagged};
use quorate_board::{Sheet, cooling::Waits, vetoed::MAX_VETOED};
use quorate_crypto::PublicKey;
use quorate_store::{Batch, Store, Tree};
use quorate_types::{Hash, Millis};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

/// How far a posting has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// It has waited since this running time. If `is_doubled`, it waits twice as long.
    Counting {
        since: u64,
        is_doubled: bool,
    },
    Passed,
    Vetoed,
}

impl Mark {
    /// A wait that never begins, so that only peers' word ends it.
    pub(crate) const FOLLOWS_PEERS: Self = Self::Counting { since: u64::MAX, is_doubled: false };
}

/// The most marks or vetoed hashes in one commit.
pub(crate) const MAX_CHANGES: usize = 256;

/// The authors of the vetoes in force, by subject; `None` stands for everything.
pub(crate) type Vetoes = BTreeMap<Option<Hash>, Vec<PublicKey>>;

/// The marks of postings, and the clock by which they are counted.
pub(crate) struct Counts {
    pub(crate) marks: BTreeMap<Hash, Mark>,
    /// What vetoes have ended. A mark leaves with its posting, and these stay.
    pub(crate) vetoed: BTreeSet<Hash>,
    /// The vetoed subjects for which that had no room, each with its expiry.
    unlisted: BTreeMap<Hash, Millis>,
    /// The waits that follow from the marks.
    pub(crate) waits: Arc<Waits>,
    /// The sheets from which the marks were made.
    pub(crate) sheets: Vec<Arc<Sheet>>,
    /// The vetoes under which all announcements were marked, and the times at which none has expired
    /// since.
    pub(crate) basis: (Vetoes, RangeInclusive<Millis>),
    /// The subject and the hash of each announcement that has a mark.
    pub(crate) announced: BTreeSet<(Hash, Hash)>,
    is_counting: bool,
    /// The running time in the store, and the monotonic clock when it was read or written.
    stored: (u64, Duration),
}

impl Counts {
    pub(crate) fn load(store: &dyn Store, steady: Duration) -> Read<Self> {
        const DAMAGED: RecordError = RecordError::Damaged("count of a cooling-off");
        let number = |bytes: &[u8]| bytes.try_into().map(u64::from_be_bytes).map_err(|_| DAMAGED);
        let mut marks = BTreeMap::new();
        for record in Scan::new(store, Tree::Orders, tag::COOLING_MARK) {
            let (key, value) = record?;
            let mark = match &value[..] {
                [kind @ (0 | 1), since @ ..] => {
                    Mark::Counting { since: number(since)?, is_doubled: *kind == 1 }
                }
                [2] => Mark::Passed,
                [3] => Mark::Vetoed,
                _ => return Err(DAMAGED),
            };
            marks.insert(Hash(key[1..].try_into().map_err(|_| DAMAGED)?), mark);
        }
        let mut vetoed = BTreeSet::new();
        for record in Scan::new(store, Tree::Orders, tag::VETOED) {
            vetoed.insert(Hash(record?.0[1..].try_into().map_err(|_| DAMAGED)?));
        }
        let mut unlisted = BTreeMap::new();
        for record in Scan::new(store, Tree::Orders, tag::VETOED_UNLISTED) {
            let (key, expiry) = record?;
            let hash = Hash(key[1..].try_into().map_err(|_| DAMAGED)?);
            unlisted.insert(hash, Millis(number(&expiry)?));
        }
        let time = store.get(Tree::Orders, &[tag::RUNNING_TIME])?;
        let time = time.map_or(Ok(0), |bytes| number(&bytes))?;
        Ok(Self {
            is_counting: has_count(&marks),
            marks,
            vetoed,
            unlisted,
            waits: Arc::default(),
            sheets: Vec::new(),
            basis: (Vetoes::new(), Millis(0)..=Millis(0)),
            announced: BTreeSet::new(),
            stored: (time, steady),
        })
    }

    /// Returns the milliseconds for which the node's processes have run. The wall clock has no part
    /// in it. A crash loses the time since the last commit, which only lengthens waits.
    pub(crate) fn running_time(&self, steady: Duration) -> u64 {
        let since = u64::try_from(self.unsaved(steady).as_millis()).unwrap_or(u64::MAX);
        self.stored.0.saturating_add(since)
    }

    pub(crate) fn unsaved(&self, steady: Duration) -> Duration {
        steady.saturating_sub(self.stored.1)
    }

    pub(crate) fn is_counting(&self) -> bool {
        self.is_counting
    }

    /// Returns the hashes of a subject's announcements.
    pub(crate) fn announcements(&self, subject: Hash) -> impl Iterator<Item = &Hash> {
        let all = (subject, Hash([0; 32]))..=(subject, Hash([u8::MAX; 32]));
        self.announced.range(all).map(|(_, posting)| posting)
    }

    /// Returns whether the node remembers that a veto has ended a subject.
    pub(crate) fn is_vetoed(&self, subject: &Hash) -> bool {
        self.vetoed.contains(subject) || self.unlisted.contains_key(subject)
    }

    /// Commits vetoed subjects with their expiries, and forgets those that expired before `long_ago`.
    pub(crate) fn add_unlisted(
        &mut self,
        store: &dyn Store,
        subjects: &[(Hash, Millis)],
        long_ago: Millis,
    ) -> Read<()> {
        let key = |hash: &Hash| tagged(tag::VETOED_UNLISTED, hash.as_bytes());
        for subjects in subjects.chunks(MAX_CHANGES) {
            let old = self.unlisted.iter().filter(|(_, expiry)| **expiry < long_ago);
            let old: Vec<Hash> = old.map(|(hash, _)| *hash).take(MAX_CHANGES).collect();
            let batch = old.iter().fold(Batch::new(), |b, hash| b.delete(Tree::Orders, key(hash)));
            let put = |b: Batch, (hash, expiry): &(Hash, Millis)| {
                b.put(Tree::Orders, key(hash), expiry.0.to_be_bytes())
            };
            store.commit(subjects.iter().fold(batch, put))?;
            old.iter().for_each(|hash| _ = self.unlisted.remove(hash));
            self.unlisted.extend(subjects.iter().copied());
            self.sheets.clear();
        }
        Ok(())
    }

    /// Commits vetoed hashes, as far as there is room.
    pub(crate) fn add_vetoed(&mut self, store: &dyn Store, hashes: &BTreeSet<Hash>) -> Read<()> {
        let room = MAX_VETOED.saturating_sub(self.vetoed.len());
        let new: Vec<Hash> = hashes.difference(&self.vetoed).take(room).copied().collect();
        for hashes in new.chunks(MAX_CHANGES) {
            let keys = hashes.iter().map(|hash| tagged(tag::VETOED, hash.as_bytes()));
            store.commit(
                keys.fold(Batch::new(), |b, key| b.put(Tree::Orders, key, Vec::<u8>::new())),
            )?;
            self.vetoed.extend(hashes);
            // The marks are made again.
            self.sheets.clear();
        }
        Ok(())
    }

    /// Commits the running time with changed marks; `None` removes one.
    pub(crate) fn commit(
        &mut self,
        store: &dyn Store,
        changes: &[(Hash, Option<Mark>)],
        steady: Duration,
    ) -> Read<()> {
        let time = self.running_time(steady);
        let mut batch =
            Batch::new().put(Tree::Orders, vec![tag::RUNNING_TIME], &time.to_be_bytes()[..]);
        for (hash, mark) in changes {
            let key = tagged(tag::COOLING_MARK, hash.as_bytes());
            batch = match mark {
                Some(Mark::Counting { since, is_doubled }) => batch.put(
                    Tree::Orders,
                    key,
                    tagged(u8::from(*is_doubled), &since.to_be_bytes()),
                ),
                Some(Mark::Passed) => batch.put(Tree::Orders, key, vec![2]),
                Some(Mark::Vetoed) => batch.put(Tree::Orders, key, vec![3]),
                None => batch.delete(Tree::Orders, key),
            };
        }
        store.commit(batch)?;
        self.stored = (time, steady);
        for (hash, mark) in changes {
            match mark {
                Some(mark) => self.marks.insert(*hash, *mark),
                None => self.marks.remove(hash),
            };
        }
        self.is_counting = has_count(&self.marks);
        Ok(())
    }
}

fn has_count(marks: &BTreeMap<Hash, Mark>) -> bool {
    marks.values().any(|mark| matches!(mark, Mark::Counting { .. }) && *mark != Mark::FOLLOWS_PEERS)
}
