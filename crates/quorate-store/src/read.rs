//! Reading records, one at a time or all of them at start.

use std::{collections::BTreeMap, ops::Bound, sync::mpsc, thread};
use zeroize::Zeroizing;

use crate::{
    EpochId, StoreError, Tree,
    disk::unreadable,
    engine::{Engine, guarded},
    heads::Heads,
    keyring::Keyring,
    log_tree::LogRecords,
    merkle::{self, Index},
    record::{self, Head, MANIFEST_KEY},
    seal::{self, Owner, record_aad},
    store::Record,
};

/// The parts of a store that a read needs.
pub(crate) struct Reading<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) owner: &'a Owner,
    pub(crate) keyring: &'a Keyring,
}

impl Reading<'_> {
    pub(crate) fn get(
        &self,
        tree: Tree,
        key: &[u8],
    ) -> Result<Option<Zeroizing<Vec<u8>>>, StoreError> {
        let head = self.engine.get(&record::head_key(tree, key))?;
        head.map(|value| self.open(tree, key, &value)).transpose()
    }

    pub(crate) fn scan(
        &self,
        tree: Tree,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let start = match after {
            // A cursor below the prefix would start at a foreign key, and end the scan at once.
            Some(after) if after >= prefix => Bound::Excluded(record::head_key(tree, after)),
            _ => Bound::Included(record::head_key(tree, prefix)),
        };
        let prefix = record::head_key(tree, prefix);
        let mut out = Vec::new();
        for entry in self.engine.range(start) {
            let (physical, value) = entry?;
            if out.len() == limit || !physical.starts_with(&prefix) {
                break;
            }
            // The first byte of a physical key is the tree.
            let key = physical[1..].to_vec();
            let value = self.open(tree, &key, &value)?;
            out.push((key, value));
        }
        Ok(out)
    }

    /// Joins a record's pieces, and opens it if it is sealed.
    fn open(&self, tree: Tree, key: &[u8], value: &[u8]) -> Result<Zeroizing<Vec<u8>>, StoreError> {
        let head_key = record::head_key(tree, key);
        let refuse = |problem: &str| {
            let problem = format!("{} {problem}", record::describe(&head_key));
            StoreError::corrupt(self.engine.dir(), problem)
        };
        let head = parse(self.engine, &head_key, value)?;
        // The body is public or still sealed, so it needs no wiping.
        let mut body = head.body;
        body.reserve_exact(head.length - body.len());
        for number in 1..head.pieces {
            let key = record::piece_key(tree, key, number);
            let piece = self.engine.get(&key)?.ok_or_else(|| refuse("lacks a piece"))?;
            // The start has checked every piece, but the disk may have decayed since.
            record::leaf(&key, &piece).ok_or_else(|| refuse("has a changed piece"))?;
            body.extend_from_slice(record::decode_piece(&piece).unwrap_or_default());
        }
        if body.len() != head.length {
            return Err(refuse("has pieces of another length"));
        }
        let Some(epoch) = head.epoch else { return Ok(body.into()) };
        // A sealed value that was moved to another key or node does not open.
        let aad = record_aad(self.owner, tree, key, &epoch, head.sequence);
        let epoch_key = self
            .keyring
            .get(&epoch)
            .ok_or_else(|| refuse(&format!("is sealed under epoch {epoch}, which has no key")))?;
        seal::open(epoch_key, &aad, &body)
            .ok_or_else(|| refuse(&format!("does not open under the key of epoch {epoch}")))
    }
}

/// The contents of the engine, as a start finds them.
pub(crate) struct Census {
    /// The manifest, not verified; `None` if sled has lost it.
    pub(crate) manifest: Option<Vec<u8>>,
    pub(crate) index: Index,
    pub(crate) sealed: BTreeMap<EpochId, Heads>,
    pub(crate) log: LogRecords,
    /// Whether each epoch has a key that opens its records. A wrong manifest is reported first.
    pub(crate) opened: Result<(), StoreError>,
}

/// Reads every physical record and verifies its checksum. There are about `expected` of them.
pub(crate) fn census(reading: &Reading<'_>, expected: u64) -> Result<Census, StoreError> {
    let engine = reading.engine;
    let index = Index::with_capacity(expected);
    let sealed = BTreeMap::new();
    let mut census =
        Census { manifest: None, index, sealed, log: LogRecords::default(), opened: Ok(()) };
    // Reading and hashing take about the same time, so a second thread does the hashing.
    let (sender, chunks) = mpsc::sync_channel::<Vec<Entry>>(4);
    let check = move || {
        for (key, value) in chunks.into_iter().flatten() {
            census.add(reading, &key, &value)?;
        }
        census.index.sort();
        Ok(census)
    };
    thread::scope(|scope| {
        let checker = thread::Builder::new().spawn_scoped(scope, check);
        let checker = checker.map_err(|e| unreadable(engine.dir(), "start threads for it", &e))?;
        // The closure owns the sender. Dropping it ends the checker's loop, even after an error.
        guarded(engine.dir(), move || send_entries(engine, &sender))?;
        checker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

type Entry = (sled::IVec, sled::IVec);

/// Sends all entries in key order, until the receiver has found damage and left.
fn send_entries(engine: &Engine, sender: &mpsc::SyncSender<Vec<Entry>>) -> Result<(), StoreError> {
    let mut entries = engine.range(Bound::Unbounded).fuse();
    loop {
        // Send in chunks, so that the channel's cost is not paid for each entry.
        let chunk = entries.by_ref().take(256).collect::<Result<Vec<_>, _>>()?;
        if chunk.is_empty() || sender.send(chunk).is_err() {
            return Ok(());
        }
    }
}

impl Census {
    fn add(&mut self, reading: &Reading<'_>, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        let engine = reading.engine;
        // The manifest contains the root, so it cannot be a leaf under it.
        if key == MANIFEST_KEY {
            self.manifest = Some(value.to_vec());
            return Ok(());
        }
        let leaf = record::leaf(key, value).ok_or_else(|| changed(engine, key))?;
        self.log.add(engine.dir(), key, value)?;
        // No stored list says which records an epoch has, so it is rebuilt for later erasures.
        if let Some((tree, name)) = record::split_head_key(key)
            && let Some(epoch) =
                record::decode_head(value).ok_or_else(|| changed(engine, key))?.epoch
        {
            let heads = self.sealed.entry(epoch).or_default();
            // One record proves the epoch's key. The manifest's root covers the others.
            if heads.iter().next().is_none() && self.opened.is_ok() {
                self.opened = guarded(engine.dir(), || reading.open(tree, name, value).map(drop));
            }
            heads.insert(key);
        }
        self.index.load(merkle::place(key), leaf);
        Ok(())
    }
}

/// Verifies the checksum of a record's head, and parses the head.
pub(crate) fn parse(engine: &Engine, head_key: &[u8], value: &[u8]) -> Result<Head, StoreError> {
    let head = record::leaf(head_key, value).and_then(|_| record::decode_head(value));
    head.ok_or_else(|| changed(engine, head_key))
}

pub(crate) fn changed(engine: &Engine, key: &[u8]) -> StoreError {
    StoreError::corrupt(engine.dir(), format!("{} was changed", record::describe(key)))
}
