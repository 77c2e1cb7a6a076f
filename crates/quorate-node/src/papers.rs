//! The decrees and custodians' notes that a node keeps, and the backup order that it obeys
//! (`docs/protocol/recovery.md`).
//!
//! [`Shelf`] owns the verified papers in memory. They are read at the first call and after each
//! change of the roster, so no paper can prevent a start.

mod keep;
pub(crate) mod room;
mod widening;

pub(crate) use keep::{Vouchers, keep};

use crate::{
    local::Local,
    records::{Read, RecordError, Scan, tag},
    sync::lock,
};
use quorate_recovery::{BackupOrder, Decree, Paper, Papers, Pause, VerifiedDecree};
use quorate_rpc::Fault;
use quorate_store::{Store, Tree};
use quorate_types::{Cluster, Format, Hash, Millis, order::ORDER_CLOCK_SLACK};
use std::sync::{Arc, Mutex};

/// The stored papers, as verified under one roster chain. The lock also serialises changes.
#[derive(Default)]
pub(crate) struct Shelf(Mutex<Option<Arc<Kept>>>);

impl Shelf {
    /// Returns the papers under the newest roster. Blocks.
    pub(crate) fn get(&self, local: &Local) -> Result<Arc<Kept>, Fault> {
        current(&mut lock(&self.0), local)
    }
}

/// Returns the latest time at which a stored decree was issued. Dates further ahead of `now` than
/// clocks may differ are ignored.
pub(crate) fn latest_issue(store: &dyn Store, now: Millis) -> Read<Millis> {
    let mut latest = Millis::default();
    for record in Scan::new(store, Tree::Orders, tag::PAPER) {
        if let Ok(Paper::Decree(signed)) = Paper::from_bytes(&record?.1)
            && let Ok(decree) = Decree::from_bytes(&signed.0.body)
            && decree.issued_at <= now.plus(ORDER_CLOCK_SLACK)
        {
            latest = latest.max(decree.issued_at);
        }
    }
    Ok(latest)
}

fn current(cached: &mut Option<Arc<Kept>>, local: &Local) -> Result<Arc<Kept>, Fault> {
    let cluster = local.cluster();
    if let Some(kept) = cached.as_ref().filter(|k| k.cluster.roster_hash() == cluster.roster_hash())
    {
        return Ok(Arc::clone(kept));
    }
    let kept = Kept::load(&*local.store, cluster).map_err(|e| e.fault(local))?;
    Ok(Arc::clone(cached.insert(Arc::new(kept))))
}

/// A node's papers at one moment.
#[derive(Clone)]
pub(crate) struct Kept {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) papers: Papers,
    /// The backup order that the node took unexpired, or on its peers' word.
    taken: Option<Hash>,
}

impl Kept {
    fn load(store: &dyn Store, cluster: Arc<Cluster>) -> Read<Self> {
        let (mut papers, mut notes) = (Papers::default(), Vec::new());
        for record in Scan::new(store, Tree::Orders, tag::PAPER) {
            // A paper of a later release, or under a roster that lost a fork, stays stored and idle.
            match Paper::from_bytes(&record?.1) {
                Ok(Paper::Decree(signed)) => {
                    if let Ok(decree) = VerifiedDecree::verify(&cluster, &signed) {
                        papers.add_decree(decree);
                    }
                }
                Ok(Paper::Note(note)) => notes.push(note),
                _ => {}
            }
        }
        notes.into_iter().for_each(|note| drop(papers.add_note(note)));
        let taken = store.get(Tree::Orders, &[tag::OBEYED])?;
        let taken = taken.map(|hash| hash[..].try_into().map(Hash)).transpose();
        let taken = taken.map_err(|_| RecordError::Damaged("obeyed backup order"))?;
        Ok(Self { cluster, papers, taken })
    }

    /// Returns the backup order that the node obeys, which may end backups; or why there is none.
    pub(crate) fn obeyed(&self) -> Result<(Hash, &BackupOrder), &'static str> {
        let newest = self.papers.newest_backup();
        let Some((decree, order)) = newest.and_then(|decree| Some((decree, decree.backup()?)))
        else {
            return Err("it has no backup order; `quorate backup start` makes one");
        };
        let is_taken = self.taken == Some(decree.hash());
        if order.generation.is_some()
            && !is_taken
            && Pause::from_rosters(&self.cluster, decree) == Some(Pause::Recovery)
        {
            return Err("backups are paused since a recovery; `quorate backup start` with new \
                        seeds resumes them");
        }
        if !decree.is_signed_under(self.cluster.roster()) {
            return Err("backups are paused, since too few of today's operators have signed the \
                        backup order; `quorate backup cover` renews the signatures");
        }
        if order.generation.is_some() && !is_taken {
            return Err(
                "backups are paused: the backup order was not valid by this node's clock and \
                        newest roster when it arrived, and too few peers obey \
                        it; `quorate backup cover` renews it",
            );
        }
        Ok((decree.hash(), order))
    }
}
