//! Fetches the digests that precede a use, from the store or the archive.
//!
//! They are shown only together with their use, so they need no rule of access of their own.

use crate::core::Core;
use quorate_audit::TILE_WIDTH;
use quorate_rpc::Fault;
use quorate_types::{
    digests::DigestList,
    uses::{LoggedUse, PageEntry},
};

/// The reader of digests during one search.
pub(super) struct Digests<'a> {
    core: &'a Core,
    /// The archived bundle that was read last, with its number; empty if it cannot be read.
    bundle: Option<(u64, Vec<Vec<u8>>)>,
}

impl<'a> Digests<'a> {
    pub(super) fn new(core: &'a Core) -> Self {
        Self { core, bundle: None }
    }

    /// Returns all entries with the digests of the use at `index`, or none: an earlier release has
    /// logged the use, or the archive cannot be read.
    pub(super) fn before(
        &mut self,
        index: u64,
        logged: &LoggedUse,
    ) -> Result<Vec<PageEntry>, Fault> {
        let count = DigestList::entries_before(logged);
        let Some(start) = index.checked_sub(count as u64) else { return Ok(Vec::new()) };
        let local = &self.core.local;
        let mut stored = Vec::new();
        if count > 0 && index > local.store.audit_first() {
            stored = local.store.audit_read(start, count).map_err(|e| local.store_fault(&e))?;
        }
        // If the first ones are archived, the read has begun at a later entry.
        let mut stored = stored.into_iter().peekable();
        let entries = (start..index).map(|index| {
            let leaf = stored.next_if(|(at, _)| *at == index).map(|(_, leaf)| leaf);
            let leaf = leaf.or_else(|| self.archived(index))?;
            DigestList::from_leaf(&leaf).map(|_| PageEntry { index, leaf })
        });
        Ok(entries.collect::<Option<_>>().unwrap_or_default())
    }

    fn archived(&mut self, index: u64) -> Option<Vec<u8>> {
        let tile = index / TILE_WIDTH;
        if self.bundle.as_ref().is_none_or(|(cached, _)| *cached != tile) {
            let leaves = self.core.archive.reader.get()?.bundle(&self.core.log, tile);
            self.bundle = Some((tile, leaves.unwrap_or_default()));
        }
        let (_, leaves) = self.bundle.as_ref()?;
        leaves.get(usize::try_from(index % TILE_WIDTH).ok()?).cloned()
    }
}
