//! Decides whether a node takes a posting, and stores it.

use super::{caps, refused_veto, sections, sweep};
use crate::{
    authority::peers, core::Core, local::board::place, log::unlogged, views::readers::Reader,
};
use quorate_board::{
    Held, Notice, PostingError, Section, Sheet, SignedPosting, VerifiedPosting,
    call::{Entry, Listing, Query},
    cooling::restricts,
    logged,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Tree};
use quorate_types::{Attested, Event, Format, Hash, Millis};
use std::{collections::BTreeSet, sync::Arc};

/// The most postings that one commit removes, so that it remains below the store's limit.
pub(super) const MAX_REMOVED: usize = 64;

/// Takes a posting or its new signatures: durable, and in the audit log, when this returns. Blocks.
///
/// Returns the entry of a veto that has acted [without a place on the board](refused_veto).
pub(super) fn take(
    core: &Core,
    query: &Query,
    signed: &SignedPosting,
    vouchers: &[Attested<Listing>],
    caller: &Reader,
) -> Result<Option<Entry>, Fault> {
    let (local, section) = (&*core.local, query.section);
    let _writer = local.board.writer(section);
    // An earlier call may have failed between its commit and its audit entry.
    unlogged::settle(&core.log)?;
    let sheet = local.sheet(section)?;
    let (cluster, now) = (local.cluster(), local.now().wall);
    let new = VerifiedPosting::verify(&cluster, signed).map_err(|e| fault(&e))?;
    if query.only != Some(new.hash()) || new.notice().section() != section {
        return Err(Fault::invalid("the query does not name the posting"));
    }
    let known = sheet.0.get(&new.hash());
    let mut held = match known {
        Some(known) => {
            let merged = known.posting.merged(&cluster, &new).map(Arc::new);
            Held { posting: merged.unwrap_or_else(|| Arc::clone(&known.posting)), ..known.clone() }
        }
        None => Held { posting: Arc::new(new), arrived: now, confirmed: None },
    };
    let is_fresh = held.posting.posting().check_fresh(now).is_ok();
    if held.confirmed.is_none()
        && if section == Section::Uses {
            super::approvals::is_bound(core, &sheet, &held.posting, query, vouchers)
        } else {
            (is_fresh && held.posting.has_quorum())
                || is_vouched(core, &held.posting, query, vouchers)?
        }
    {
        held.confirmed = Some(now);
    }
    let result = put(core, &sheet, held.clone(), caller, now);
    let Notice::Veto(veto) = held.posting.notice() else { return result.map(|()| None) };
    match result {
        // The marks are made under the section's lock, so that no end can replace the veto first.
        Ok(()) => crate::cooling::settled(local, |_, _| None),
        Err(refusal) => refused_veto::enforce(core, &sheet, &held, veto, caller, refusal).map(Some),
    }
}

/// Puts a posting on the board, if its dates, its section's rules and the limits allow that.
pub(super) fn put(
    core: &Core,
    sheet: &Arc<Sheet>,
    held: Held,
    caller: &Reader,
    now: Millis,
) -> Result<(), Fault> {
    let (section, known) = (held.posting.notice().section(), sheet.0.get(&held.posting.hash()));
    if held.confirmed.is_none() || held.is_over(now) {
        held.posting.posting().check_fresh(now).map_err(|e| fault(&e))?;
    }
    if !held.is_live(now) {
        return Err(Fault::denied("no operator of this node's newest roster has signed the order"));
    }
    if known == Some(&held) {
        return Ok(());
    }
    sections::admit(core, sheet, &held, caller)?;
    let is_news = known.is_none_or(|known| known.confirmed != held.confirmed);
    if is_news && held.confirmed.is_some() {
        caps::check_rule(core, sheet, held.posting.notice())?;
    }
    let is_full = known.is_none()
        && !super::cooling::has_room_as_move(core, sheet, &held)?
        && sheet.check_room(&held, now).is_err();
    if is_full {
        // Only this commit would remove the postings that have become pointless.
        let mut rest = Sheet::clone(sheet);
        for hash in sections::superseded(core, section, sheet) {
            rest.0.remove(&hash);
        }
        rest.check_room(&held, now).map_err(|e| Fault::new(FaultKind::FailedPrecondition, e))?;
    }
    let tidies = is_full || !(held.posting.is_move() || sweep::is_crowded(section, sheet));
    store(core, sheet, held, is_news, tidies.then_some(now))
}

/// Returns whether enough peers under the same newest roster have confirmed the posting.
///
/// A restriction needs fewer than include an honest one, since it must get wherever a share can. What
/// it would also give still waits for that many ([`crate::cooling`]).
fn is_vouched(
    core: &Core,
    posting: &VerifiedPosting,
    query: &Query,
    vouchers: &[Attested<Listing>],
) -> Result<bool, Fault> {
    let (local, authority) = (&*core.local, &*core.authority);
    let mut listings = peers::statements(local, &query.to_bytes(), vouchers);
    listings.retain(|listing| {
        listing.roster == local.cluster().roster_hash()
            && listing.entry(&posting.hash()).is_some_and(|entry| entry.confirmed.is_some())
    });
    let count = listings.len();
    let is_restriction =
        restricts(posting.notice()) && posting.posting().issued_at <= local.now().wall;
    // Former operators can sign at any time, so one liar must not be enough for them.
    Ok((is_restriction && posting.has_quorum() && count > 0)
        || (is_restriction && posting.had_quorum() && peers::could_deal(authority, count)?)
        || peers::include_honest(authority, count, None)?)
}

/// Commits a posting. With a time to `tidy` by, it removes those that are over or superseded.
fn store(
    core: &Core,
    before: &Arc<Sheet>,
    held: Held,
    is_news: bool,
    tidy: Option<Millis>,
) -> Result<(), Fault> {
    let (section, hash) = (held.posting.notice().section(), held.posting.hash());
    let stored = held.stored();
    let batch = Batch::new().put(Tree::Orders, place(section, &hash), stored.to_bytes());
    // Outside nodes can make a new node believe in the end of the owner's rule. That must not get it
    // a share from dealers who still have the rule.
    let is_owners = matches!(held.posting.notice(), Notice::OwnerRule(_));
    let mut after = Sheet::clone(before);
    after.0.insert(hash, held);
    let pointless = tidy.map(|now| pointless(core, section, &after, now)).unwrap_or_default();
    if pointless.contains(&hash) {
        if !is_owners {
            core.authority.superseded.note(hash);
        }
        let text = "a later order has already lifted or replaced this one";
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    let removed = pointless.into_iter().take(MAX_REMOVED).collect();
    let events = if is_news && section.is_logged() { logged::events(&stored) } else { Vec::new() };
    commit(core, section, (before, after), &removed, batch, events)
}

/// Returns the postings that are superseded, and then those that are over.
pub(super) fn pointless(core: &Core, section: Section, sheet: &Sheet, now: Millis) -> Vec<Hash> {
    let is_gone = |held: &Held| held.is_over(now) && !super::unfinished::is_remembered(held, now);
    let over = sheet.0.iter().filter(|(_, held)| is_gone(held)).map(|(hash, _)| *hash);
    sections::superseded(core, section, sheet).into_iter().chain(over).collect()
}

/// Commits the change from one sheet to another, without the `removed` postings, and logs its events.
/// Runs under the section's lock.
pub(super) fn commit(
    core: &Core,
    section: Section,
    (before, mut after): (&Arc<Sheet>, Sheet),
    removed: &BTreeSet<Hash>,
    batch: Batch,
    events: Vec<Event>,
) -> Result<(), Fault> {
    let local = &*core.local;
    let ended: Vec<Held> = removed.iter().filter_map(|hash| after.0.remove(hash)).collect();
    let mut batch = batch.and(super::ended::keep(&*local.store, section, before, &ended));
    for hash in removed {
        batch = batch.delete(Tree::Orders, place(section, hash));
    }
    let batch =
        unlogged::mark(&*local.store, core.log.unlogged.sweep(Batch::new()).and(batch), &events);
    if let Err(error) = local.store.commit(batch) {
        local.board.forget();
        return Err(local.store_fault(&error));
    }
    local.board.replace(section, before, after);
    // After a crash here, the next start logs the posting from its mark.
    unlogged::log(&core.log, events)
}

fn fault(error: &PostingError) -> Fault {
    let kind = match error {
        PostingError::Codec(_) | PostingError::Rule(_) => FaultKind::InvalidArgument,
        _ => FaultKind::FailedPrecondition,
    };
    Fault::new(kind, error.to_string())
}
