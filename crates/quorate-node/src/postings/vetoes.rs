//! Remembers what vetoes have ended, and learns that from peers.
//!
//! A veto's posting expires, and leaves with its author. The hash of its subject stays.

use crate::{authority::peers, cooling, core::Core, local::counts::Mark};
use quorate_board::{
    Held, Notice, VerifiedPosting,
    cooling::subject,
    vetoed::{MAX_VETOED, Vetoed},
};
use quorate_rpc::Fault;
use quorate_types::{Attested, Hash, Millis};
use std::collections::{BTreeMap, BTreeSet};

/// Stores the subjects of the postings that are marked as vetoed, and returns all. After a crash
/// before the commit, the marks are still there for the next call.
pub(super) fn remember(core: &Core) -> Result<Vetoed, Fault> {
    let local = &*core.local;
    let (marked, known): (Vec<Held>, _) = cooling::settled(local, |counts, _| {
        let vetoed = counts.marks.iter().filter(|(_, mark)| **mark == Mark::Vetoed);
        let held = vetoed.filter_map(|(hash, _)| counts.sheets.iter().find_map(|s| s.0.get(hash)));
        let new = held.filter(|held| !counts.is_vetoed(&subject(&held.posting)));
        (new.cloned().collect(), counts.vetoed.len())
    })?;
    let (mut listed, mut unlisted) = (BTreeSet::new(), Vec::new());
    for held in marked {
        if !super::cooling::can_be_stopped(core, &held)? {
            continue;
        }
        // A drain must leave room for rosters, which never expire.
        let room = if held.posting.is_move() { MAX_VETOED / 2 } else { MAX_VETOED };
        if known + listed.len() < room {
            listed.insert(subject(&held.posting));
        } else {
            // An attacker can fill the list with vetoes of their own orders. Peers then learn no more
            // from it, but the node itself must forget nothing that could still be applied.
            unlisted.push((subject(&held.posting), expiry(&held.posting)));
        }
    }
    let all = add(core, &listed)?;
    cooling::settled(local, |counts, now| {
        let long_ago = Millis(now.wall.0.saturating_sub(super::unfinished::REMEMBERED));
        counts.add_unlisted(&*local.store, &unlisted, long_ago).map_err(|e| e.fault(local))
    })??;
    Ok(all)
}

/// Returns the time after which the subject of a posting cannot begin another wait.
fn expiry(posting: &VerifiedPosting) -> Millis {
    match (posting.order(), posting.notice()) {
        (Some(order), _) => order.expires_at,
        // A roster never expires, and a backup order can be dated ahead.
        (None, Notice::Announcement(_)) => Millis(u64::MAX),
        (None, _) => posting.posting().expires_at,
    }
}

/// Takes the hashes that an honest peer states, and returns the node's own statement.
pub(super) fn exchange(core: &Core, shown: &[Attested<Vetoed>]) -> Result<Attested<Vetoed>, Fault> {
    let own = remember(core)?;
    let statements = peers::statements(&core.local, Vetoed::QUESTION, shown);
    let mut reports: BTreeMap<Hash, usize> = BTreeMap::new();
    for hash in statements.iter().flat_map(|vetoed| &vetoed.0).filter(|h| !own.contains(h)) {
        *reports.entry(*hash).or_default() += 1;
    }
    // Malicious peers alone must not be able to invent a veto.
    let mut needed = 1;
    while needed <= statements.len() && !peers::include_honest(&core.authority, needed, None)? {
        needed += 1;
    }
    reports.retain(|_, count| *count >= needed);
    Ok(core.local.attest(Vetoed::QUESTION, add(core, &reports.into_keys().collect())?))
}

fn add(core: &Core, hashes: &BTreeSet<Hash>) -> Result<Vetoed, Fault> {
    let local = &*core.local;
    cooling::settled(local, |counts, _| {
        counts.add_vetoed(&*local.store, hashes).map_err(|e| e.fault(local))?;
        Ok(Vetoed(counts.vetoed.iter().copied().collect()))
    })?
}
