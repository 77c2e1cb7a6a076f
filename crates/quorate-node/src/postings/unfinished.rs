//! Keeps an announced order in sight until it is carried out or vetoed.
//!
//! An announcement *lapses* when it expires or its poster leaves. It then counts for nothing, but the
//! node still states its stage, so that a status can report the loss.

use super::cooling::fate;
use crate::{
    cooling,
    core::Core,
    records::{self, Read},
};
use quorate_board::{
    Held, Notice, Section, Sheet,
    cooling::{Announcement, Stage, Stages, Veto, subject},
};
use quorate_recovery::Decree;
use quorate_rpc::Fault;
use quorate_store::Store;
use quorate_types::{Format, Hash, Millis, Terms};
use std::collections::{BTreeMap, BTreeSet};

/// The milliseconds for which a node keeps an expired announcement, and a veto that may dismiss it.
pub(super) const REMEMBERED: u64 = 90 * Millis::DAY;

/// Returns whether a posting stays in its section, though it may have expired.
pub(super) fn is_remembered(held: &Held, now: Millis) -> bool {
    let posting = &held.posting;
    matches!(posting.notice(), Notice::Announcement(_) | Notice::Veto(Veto { order: Some(_), .. }))
        && now <= posting.posting().expires_at.plus(REMEMBERED)
}

/// Returns whether nothing remains to be done about an announcement.
pub(super) fn is_carried_out(core: &Core, held: &Held) -> Result<bool, Fault> {
    let local = &*core.local;
    let Notice::Announcement(announced) = held.posting.notice() else { return Ok(true) };
    if let Announcement::Decree(_, signed) = announced
        && let Ok(decree) = Decree::from_bytes(&signed.body)
    {
        let kept = core.papers.get(local)?;
        return Ok(kept
            .papers
            .newest_backup()
            .is_some_and(|d| d.decree().issued_at >= decree.issued_at));
    }
    Ok(has_passed(core, held)? && !lacks_epoch(&*local.store, held).map_err(|e| e.fault(local))?)
}

fn has_passed(core: &Core, held: &Held) -> Result<bool, Fault> {
    Ok(fate(core, held)? == Some(Stage::Passed))
}

/// Returns whether an applied order, which is not carried out, can still give this node a share.
/// Coordinators try its ceremony again for as long as it is announced.
pub(super) fn can_resume(core: &Core, held: &Held) -> bool {
    let (local, Some(order)) = (&*core.local, held.posting.order()) else { return false };
    let is_member = |terms: Terms<'_>| terms.committee.member(local.me.index).is_some();
    held.is_live(local.now().wall)
        && order.roster_hash == local.cluster().roster_hash()
        && Terms::from_action(&order.action).is_some_and(is_member)
        && has_passed(core, held).unwrap_or(true)
}

/// Returns whether the announced order has a ceremony of whose end this node does not know.
fn lacks_epoch(store: &dyn Store, held: &Held) -> Read<bool> {
    let Some(terms) = held.posting.order().and_then(|order| Terms::from_action(&order.action))
    else {
        return Ok(false);
    };
    let epoch = records::epochs(store, terms.name, terms.version)?.in_force;
    Ok(epoch.map_or(terms.is_birth(), |epoch| epoch.number < terms.first_number))
}

/// Adds the lapsed announcements to the stages of the listed ones, and ties each order of a chain to
/// its predecessor. `only` is the one posting that was asked for.
pub(super) fn complete(core: &Core, only: Option<Hash>, stages: &mut Stages) -> Result<(), Fault> {
    let (local, now) = (&*core.local, core.local.now().wall);
    let (sheet, rules) = (local.sheet(Section::Waiting)?, local.sheet(Section::Cooling)?);
    let vetoed = rules.0.values().filter_map(|held| match held.posting.notice() {
        Notice::Veto(veto) => veto.order,
        _ => None,
    });
    let vetoed: BTreeSet<Hash> = vetoed.collect();
    for (hash, held) in only.map_or_else(|| sheet.0.range(..), |only| sheet.0.range(only..=only)) {
        if !held.is_live(now) && is_remembered(held, now) && !is_carried_out(core, held)? {
            let stage = if has_passed(core, held)? { Stage::Passed } else { Stage::Overtaken };
            stages.0.insert(*hash, stage);
        }
        let subject = subject(&held.posting);
        if stages.0.get(hash) == Some(&Stage::Overtaken)
            && (vetoed.contains(&subject) || cooling::is_vetoed(local, &subject)?)
        {
            stages.0.insert(*hash, Stage::Vetoed);
        }
    }
    follow_predecessors(&sheet, stages);
    let is_live = |hash: &Hash| sheet.0.get(hash).is_some_and(|held| held.is_live(now));
    stages.0.retain(|hash, stage| *stage != Stage::Vetoed || is_live(hash));
    Ok(())
}

/// An order of a chain cannot apply before its predecessor, nor without it.
fn follow_predecessors(sheet: &Sheet, stages: &mut Stages) {
    let links = stages.0.iter_mut().filter_map(|(hash, stage)| {
        let posting = &sheet.0.get(hash)?.posting;
        let order = posting.order()?;
        let number = Terms::from_action(&order.action)?.first_number;
        Some((number, subject(posting), order.predecessor, stage))
    });
    let mut links: Vec<_> = links.collect();
    // Epoch numbers grow along a chain.
    links.sort_by_key(|(number, ..)| *number);
    let mut earlier: BTreeMap<Hash, Vec<Stage>> = BTreeMap::new();
    for (_, order, predecessor, stage) in links {
        // Of several announcements of the predecessor, any one could let it pass.
        let mut results = earlier.get(&predecessor).into_iter().flatten().map(|s| stage.after(*s));
        if let Some(first) = results.next().filter(|first| results.all(|other| other == *first)) {
            *stage = first;
        }
        earlier.entry(order).or_default().push(*stage);
    }
}
