//! Lets a veto stop what waits, although the board has refused it.
//!
//! The board keeps each operator's latest vetoes, up to a limit, and believes their dates. Whoever has
//! a copy of an operator's key can use up that limit, or post an end with a later date. The board then
//! refuses that operator's real veto.
//!
//! The invariant: a veto of today's operator stops what it covers when it arrives, whatever the board
//! holds. It needs a place on the board only to cover what is announced later.
//!
//! For example, an attacker announces a grant, and posts the end of a veto of it in Carol's name, dated
//! four minutes ahead. That end outranks Carol's veto. The node logs the veto, keeps it among the ended
//! postings, and remembers the grant as vetoed.

use super::{ended, take::commit, vetoes};
use crate::{cooling, core::Core, views::readers::Reader};
use quorate_board::{Held, Section, Sheet, call::Entry, cooling::Veto, logged};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Batch;
use std::{collections::BTreeSet, sync::Arc};

/// Stops what the veto covers, durably, and returns the veto's entry. Runs under the section's lock.
///
/// # Errors
/// The board's `refusal`, if the veto has nothing to stop. A veto of everything is always refused,
/// also when it has acted, since its author must not rely on it for later announcements.
pub(super) fn enforce(
    core: &Core,
    sheet: &Arc<Sheet>,
    held: &Held,
    veto: &Veto,
    caller: &Reader,
    refusal: Fault,
) -> Result<Entry, Fault> {
    let (local, hash) = (&*core.local, held.posting.hash());
    // The board gives this kind to refusals for a date, for room, and for a later posting.
    let lacks_only_a_place =
        refusal.kind == FaultKind::FailedPrecondition && !sheet.0.contains_key(&hash);
    let is_authentic = *caller == Reader::Party && held.posting.operators().contains(&veto.by);
    // An end is a veto whose time is over.
    let is_current = held.arrived <= veto.until;
    if !(lacks_only_a_place && is_authentic && is_current) {
        return Err(refusal);
    }
    let earlier = ended::entry(&*local.store, Section::Cooling, &hash);
    let Some(subject) = &veto.order else {
        if earlier.is_some_and(|entry| is_replay(held, &entry)) {
            return Err(refusal);
        }
        record(core, sheet, held)?;
        stop(core, veto)?;
        let text = format!(
            "the veto has stopped what waits now, but covers no later announcement: {}",
            refusal.message
        );
        return Err(Fault::new(refusal.kind, text));
    };
    if !cooling::holds_back(local, subject)? {
        return Err(refusal);
    }
    if earlier.is_none() {
        record(core, sheet, held)?;
    }
    stop(core, veto)?;
    Ok(earlier.unwrap_or_else(|| held.entry()))
}

/// Returns whether a veto of everything has had its turn. Otherwise a coordinator could use an ended
/// one against each new order.
///
/// An arrival before its date does not count: an attacker could post the very bytes that the operator
/// is going to sign.
fn is_replay(held: &Held, earlier: &Entry) -> bool {
    earlier.arrived >= held.posting.posting().issued_at
}

/// Logs the veto, and keeps it among the ended postings. After a crash here, the author has no
/// acknowledgement, and signs again.
fn record(core: &Core, before: &Arc<Sheet>, held: &Held) -> Result<(), Fault> {
    let (hash, mut after) = (held.posting.hash(), Sheet::clone(before));
    after.0.insert(hash, held.clone());
    let (removed, events) = (BTreeSet::from([hash]), logged::events(&held.stored()));
    commit(core, Section::Cooling, (before, after), &removed, Batch::new(), events)
}

fn stop(core: &Core, veto: &Veto) -> Result<(), Fault> {
    cooling::apply_once(&core.local, veto)?;
    // A new announcement of the same order would get a new mark.
    vetoes::remember(core).map(drop)
}
