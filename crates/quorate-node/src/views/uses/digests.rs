//! Fetches the digests that precede a use, from the store or the archive.
//!
//! They are shown only together with their use, so they need no rule of access of their own.

use crate::{archive::former::FormerLog, core::Core};
use quorate_audit::TILE_WIDTH;
use quorate_rpc::Fault;
use quorate_types::{
    digests::DigestList,
    uses::{LoggedUse, PageEntry},
};
use std::collections::BTreeMap;

/// The reader of digests during one search.
pub(super) struct Digests<'a> {
    core: &'a Core,
    /// The entries that were last read from the store, by index.
    stored: BTreeMap<u64, Vec<u8>>,
    /// The archived bundle that was read last, with its number; empty if it cannot be read.
    bundle: Option<(u64, Vec<Vec<u8>>)>,
}

impl<'a> Digests<'a> {
    pub(super) fn new(core: &'a Core) -> Self {
        Self { core, stored: BTreeMap::new(), bundle: None }
    }

    /// Returns all entries with the digests of the use at `index`, or none: an earlier release has
    /// logged the use, or the archive cannot be read.
    pub(super) fn before(
        &mut self,
        mut former: Option<&mut FormerLog>,
        index: u64,
        logged: &LoggedUse,
    ) -> Result<Vec<PageEntry>, Fault> {
        let count = DigestList::entries_before(logged);
        let Some(start) = index.checked_sub(count as u64) else { return Ok(Vec::new()) };
        if former.is_none() && !(start..index).all(|index| self.stored.contains_key(&index)) {
            self.read(start, count)?;
        }
        let entries = (start..index).map(|index| {
            let leaf = self.stored.get(&index).cloned();
            let leaf = leaf.or_else(|| self.archived(former.as_deref_mut(), index))?;
            DigestList::from_leaf(&leaf).map(|_| PageEntry { index, leaf })
        });
        Ok(entries.collect::<Option<_>>().unwrap_or_default())
    }

    /// Reads these entries from the store, as far as it still has them.
    fn read(&mut self, start: u64, count: usize) -> Result<(), Fault> {
        let local = &self.core.local;
        if start + count as u64 <= local.store.audit_first() {
            return Ok(());
        }
        // Each read decodes whole frames, so uses that lie close together share one.
        let near = start.saturating_sub(NEAR as u64)..start + NEAR as u64;
        let is_dense = self.stored.range(near).next().is_some();
        let margin = if is_dense { MARGIN } else { 0 };
        let read = local.store.audit_read(start.saturating_sub(margin as u64), count + 2 * margin);
        self.stored = read.map_err(|e| local.store_fault(&e))?.into_iter().collect();
        Ok(())
    }

    fn archived(&mut self, former: Option<&mut FormerLog>, index: u64) -> Option<Vec<u8>> {
        let tile = index / TILE_WIDTH;
        if self.bundle.as_ref().is_none_or(|(cached, _)| *cached != tile) {
            let leaves = match former {
                Some(log) => log.bundle(tile),
                None => self.core.archive.reader.get()?.bundle(&self.core.log, tile),
            };
            self.bundle = Some((tile, leaves.unwrap_or_default()));
        }
        let (_, leaves) = self.bundle.as_ref()?;
        leaves.get(usize::try_from(index % TILE_WIDTH).ok()?).cloned()
    }
}

/// The distance in entries within which two uses count as close.
const NEAR: usize = 256;
/// The entries that are read ahead on each side, since a search can run in either direction.
const MARGIN: usize = 512;
