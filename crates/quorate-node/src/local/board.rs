//! The node's postings in memory, as verified under its newest roster (`docs/protocol/board.md`).
//!
//! A section is read at its first use and after each change of the roster.

use super::Local;
use crate::{
    records::{Read, RecordError, Scan, tag},
    sync::{self, lock},
};
use quorate_board::{Held, Section, Sheet, VerifiedPosting, sheet::Stored};
use quorate_rpc::Fault;
use quorate_store::Tree;
use quorate_types::{Format, Hash};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

#[derive(Default)]
pub(crate) struct Board {
    sheets: [RwLock<Option<Arc<Sheet>>>; Section::ALL.len()],
    writers: [Mutex<()>; Section::ALL.len()],
    /// The owner's rules among the many postings of their section.
    pub(crate) owner_rules: Derived<Sheet>,
}

impl Board {
    /// Serialises the changes of a section.
    pub(crate) fn writer(&self, section: Section) -> MutexGuard<'_, ()> {
        lock(&self.writers[section as usize])
    }

    /// Puts a committed change in the place of the sheet from which it was made. If the roster has
    /// changed meanwhile, the next reader loads the section.
    pub(crate) fn replace(&self, section: Section, before: &Arc<Sheet>, after: Sheet) {
        let mut cached = sync::write(&self.sheets[section as usize]);
        let is_current = cached.as_ref().is_some_and(|sheet| Arc::ptr_eq(sheet, before));
        *cached = is_current.then(|| Arc::new(after));
    }

    /// Makes the next readers load all sections.
    pub(crate) fn forget(&self) {
        self.sheets.iter().for_each(|sheet| *sync::write(sheet) = None);
    }
}

impl Local {
    /// Returns a section of the board. Blocks if it is not in memory.
    pub(crate) fn sheet(&self, section: Section) -> Result<Arc<Sheet>, Fault> {
        let slot = &self.board.sheets[section as usize];
        if let Some(sheet) = &*sync::read(slot) {
            return Ok(Arc::clone(sheet));
        }
        let mut cached = sync::write(slot);
        if let Some(sheet) = &*cached {
            return Ok(Arc::clone(sheet));
        }
        let sheet = load(self, section).map_err(|e| e.fault(self))?;
        Ok(Arc::clone(cached.insert(Arc::new(sheet))))
    }
}

fn load(local: &Local, section: Section) -> Read<Sheet> {
    let (cluster, prefix) = (local.cluster(), vec![tag::POSTING, section as u8]);
    let mut sheet = Sheet::default();
    for record in Scan::new(&*local.store, Tree::Orders, tag::POSTING).after(prefix.clone()) {
        let (key, value) = record?;
        if !key.starts_with(&prefix) {
            break;
        }
        // A posting can forbid something, so the node does not go on without one.
        let damaged = || RecordError::Damaged("posting");
        let Stored { signed, arrived, confirmed } =
            Stored::from_bytes(&value).map_err(|_| damaged())?;
        let posting = Arc::new(VerifiedPosting::verify(&cluster, &signed).map_err(|_| damaged())?);
        sheet.0.insert(posting.hash(), Held { posting, arrived, confirmed });
    }
    Ok(sheet)
}

/// Returns the key of a posting's record.
pub(crate) fn place(section: Section, hash: &Hash) -> Vec<u8> {
    [&[tag::POSTING, section as u8][..], hash.as_bytes()].concat()
}

/// An index of one section, which is built again when the section has changed.
pub(crate) struct Derived<T>(RwLock<Option<(Arc<Sheet>, Arc<T>)>>);

impl<T> Default for Derived<T> {
    fn default() -> Self {
        Self(RwLock::new(None))
    }
}

impl<T> Derived<T> {
    /// Returns the index; `None` for an empty section, which costs a request next to nothing.
    pub(crate) fn get(
        &self,
        local: &Local,
        section: Section,
        build: impl FnOnce(&Sheet) -> T,
    ) -> Result<Option<Arc<T>>, Fault> {
        let sheet = local.sheet(section)?;
        if sheet.0.is_empty() {
            return Ok(None);
        }
        if let Some((_, index)) = sync::read(&self.0).as_ref().filter(|c| Arc::ptr_eq(&c.0, &sheet))
        {
            return Ok(Some(Arc::clone(index)));
        }
        let index = Arc::new(build(&sheet));
        *sync::write(&self.0) = Some((sheet, Arc::clone(&index)));
        Ok(Some(index))
    }
}
