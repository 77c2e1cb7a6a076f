//! Admits rules, vetoes and announcements, and reports how far each wait has come.

use super::{caps::room, ended, unfinished};
use crate::{
    access::mandates,
    authority::{answers::holds, widening},
    cooling::{self, SECTIONS},
    core::Core,
    orders,
    views::readers::Reader,
};
use quorate_board::{
    Held, Notice, Posting, Section, Sheet,
    call::{Listing, Query},
    cooling::{
        Announcement, Stage, Stages, Veto, Waits, replaced_rules, replaced_vetoes, subject, vetoes,
    },
    hybrid, owner, readers, refresh, rollback,
    sheet::{MAX_MOVES, MAX_ORDERS_PER_SIGNER},
};
use quorate_recovery::{Decree, SignedDecree, VerifiedDecree};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{Format, Hash, Millis, Order, Roster, authority::Holds};
use std::collections::{BTreeMap, BTreeSet};

/// The most vetoes of single orders that one operator has on the board. This leaves that operator room
/// to propose rules. Vetoes of what waits have as many places again, and then displace old ones.
const MAX_VETOES: usize = 240;

/// The announcements that stay on the board although they are finished, so that logs can be read.
/// As many older ones stay if they were not carried out.
pub(super) const KEPT: usize = 128;

pub(super) fn admit(core: &Core, sheet: &Sheet, held: &Held, caller: &Reader) -> Result<(), Fault> {
    if *caller != Reader::Party {
        return Err(Fault::denied("only operators post this"));
    }
    let (posting, now) = (&held.posting, core.local.now().wall);
    let known = sheet.0.get(&posting.hash());
    match posting.notice() {
        Notice::Veto(veto) if !posting.operators().contains(&veto.by) => {
            Err(Fault::denied("the operator that the veto names has not signed it"))
        }
        Notice::Veto(Veto { by, order: Some(subject), .. }) if known.is_none() => {
            if may_displace(core, held, subject)? {
                return Ok(());
            }
            let own = vetoes(sheet).filter(|(h, v)| v.by == *by && !h.is_over(now));
            room(own.count(), MAX_VETOES, "vetoes of one operator; veto with --all")
        }
        Notice::Announcement(announced) if known.is_none() => {
            if !has_room_as_move(core, sheet, held)? {
                let is_own = |h: &&Held| {
                    h.posting.operators().iter().any(|o| posting.operators().contains(o))
                };
                let open = sheet.live(now).filter(is_own);
                let open = open.filter(|held| posting.is_move() || !held.posting.is_move());
                let open = open.filter(|held| !is_finished(core, held)).take(MAX_ORDERS_PER_SIGNER);
                let what = format!("waiting orders of one operator, or {MAX_MOVES} moves");
                room(open.count(), MAX_ORDERS_PER_SIGNER, &what)?;
            }
            verify(core, announced, held)?;
            // It may come to qualify only once its short wait is over, so that is not asked here.
            if rollback::may_be_one(
                &*core.local.sheet(Section::Cooling)?,
                held,
                &core.local.cluster(),
                true,
            ) {
                core.local.metrics.rollbacks_announced.inc();
                tracing::warn!(order = %subject(posting), "every operator has signed an order, which can be a quick rollback");
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Returns whether a veto gets a place even if its author has none left. Coordinators spread only what
/// is on the board, and the nodes that have missed this veto would apply the order.
fn may_displace(core: &Core, veto: &Held, subject: &Hash) -> Result<bool, Fault> {
    // Otherwise a coordinator would bring back each displaced veto, which would displace the next.
    let has_had_its_turn =
        ended::entry(&*core.local.store, Section::Cooling, &veto.posting.hash()).is_some();
    Ok(!has_had_its_turn && cooling::holds_back(&core.local, subject)?)
}

/// Returns each operator's vetoes of single orders beyond twice [`MAX_VETOES`].
fn displaced_vetoes(core: &Core, sheet: &Sheet, replaced: &BTreeSet<Hash>) -> Vec<Hash> {
    let (now, mut by_operator) = (core.local.now().wall, BTreeMap::<_, Vec<_>>::new());
    for (held, veto) in vetoes(sheet) {
        if let Some(subject) = veto.order
            && !held.is_over(now)
            && !replaced.contains(&held.posting.hash())
        {
            by_operator.entry(veto.by).or_default().push((held, subject));
        }
    }
    let mut displaced = Vec::new();
    for mut own in by_operator.into_values().filter(|own| own.len() > 2 * MAX_VETOES) {
        let surplus = own.len() - 2 * MAX_VETOES;
        // The newest may not have reached the other nodes yet.
        own.sort_by_key(|(held, _)| held.arrived);
        own.truncate(own.len() - MAX_VETOES);
        // A veto whose subject is known here has left its mark. The others still await an announcement.
        let has_acted = |subject| cooling::holds_back(&core.local, &subject).unwrap_or(false);
        own.sort_by_cached_key(|(_, subject)| !has_acted(*subject));
        displaced.extend(own[..surplus].iter().map(|(held, _)| held.posting.hash()));
    }
    displaced
}

/// Returns whether a posting is the first announcement of a move, and the section has room for a drain.
pub(super) fn has_room_as_move(core: &Core, sheet: &Sheet, held: &Held) -> Result<bool, Fault> {
    Ok(held.posting.is_move()
        && sheet.0.len() < MAX_MOVES
        && !cooling::is_announced(&core.local, &subject(&held.posting))?)
}

/// Refuses an announcement that today's quorum has not signed, or that would expire while it waits.
fn verify(core: &Core, announced: &Announcement, held: &Held) -> Result<(), Fault> {
    let (local, cluster) = (&*core.local, core.local.cluster());
    let invalid = |e: &dyn std::fmt::Display| Fault::invalid(format!("the announced order: {e}"));
    let (roster, expires_at) = match announced {
        Announcement::Order(signed) => {
            let order = orders::read(local, &signed.to_bytes())?;
            order.check_fresh(local.now().wall).map_err(|e| invalid(&e))?;
            (order.order().roster_hash, order.order().expires_at)
        }
        Announcement::Rosters(rosters) => {
            let next = cluster.extended(rosters).map_err(|e| invalid(&e))?;
            if next.is_none_or(|next| next.roster_hash() != subject(&held.posting)) {
                return Err(invalid(&"its roster is not new here"));
            }
            (cluster.roster_hash(), Millis(u64::MAX))
        }
        Announcement::Decree(_, signed) => {
            VerifiedDecree::verify(&cluster, &SignedDecree(signed.clone()))
                .map_err(|e| invalid(&e))?;
            let stated = Decree::from_bytes(&signed.body).map_err(|e| invalid(&e))?;
            (stated.roster_hash, stated.expires_at)
        }
        _ => return Err(invalid(&"its kind is not known here")),
    };
    if roster != cluster.roster_hash() {
        return Err(invalid(&"it names an earlier roster; make a new order"));
    }
    // It only brings further signatures, and the first announcement has waited meanwhile.
    if held.posting.order().is_some_and(|order| rollback::is_about_access(&order.action))
        && cooling::is_announced(local, &subject(&held.posting))?
    {
        return Ok(());
    }
    let wait = wait(core, held, &*cooling::waits(local)?)?;
    if local.now().wall.plus(wait) >= expires_at.min(held.posting.posting().expires_at) {
        let days = wait / Millis::DAY + 2;
        let text = format!(
            "the order would expire before its cooling-off ends; make a new one with --order-days {days}"
        );
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    Ok(())
}

/// Returns the wait of what is announced.
fn wait(core: &Core, held: &Held, waits: &Waits) -> Result<u64, Fault> {
    match (held.posting.notice(), held.posting.order()) {
        (_, Some(order)) => widening::wait_under(&core.local, waits, order),
        (Notice::Announcement(Announcement::Rosters(_)), _) => Ok(waits.longest()),
        (Notice::Announcement(Announcement::Decree(_, signed)), _) => {
            core.papers.get(&core.local)?.wait(&core.local, &parse(&signed.body)?)
        }
        _ => Ok(0),
    }
}

/// Returns the stage of what is announced, if no wait can change that any more.
pub(super) fn fate(core: &Core, held: &Held) -> Result<Option<Stage>, Fault> {
    let (local, cluster, hash) = (&*core.local, core.local.cluster(), subject(&held.posting));
    let failed = |e: crate::records::RecordError| e.fault(local);
    let (has_passed, is_overtaken) = match (held.posting.notice(), held.posting.order()) {
        (_, Some(order)) => {
            let has_passed = holds(&*local.store, &hash).map_err(failed)? == Holds::Whole;
            (has_passed, !has_passed && widening::is_overtaken(local, order).map_err(failed)?)
        }
        (Notice::Announcement(Announcement::Rosters(rosters)), _) => {
            let last: Roster = parse(rosters.last().map_or(&[][..], |last| &last.0.body[..]))?;
            let has_passed = cluster.roster_at(last.version).is_some_and(|(_, own)| own == hash);
            (has_passed, !has_passed && cluster.extended(rosters).is_err())
        }
        (Notice::Announcement(Announcement::Decree(_, signed)), _) => {
            let is_overtaken = parse::<Decree>(&signed.body)?.roster_hash != cluster.roster_hash();
            (core.papers.get(local)?.papers.decree(&hash).is_some(), is_overtaken)
        }
        _ => (false, true),
    };
    Ok(has_passed.then_some(Stage::Passed).or(is_overtaken.then_some(Stage::Overtaken)))
}

fn parse<F: Format>(bytes: &[u8]) -> Result<F, Fault> {
    F::from_bytes(bytes).map_err(|e| Fault::invalid(e.to_string()))
}

/// Returns whether a veto of a posting counts. One operator can announce, and then veto, an order that
/// needs no wait or is applied already.
pub(super) fn can_be_stopped(core: &Core, held: &Held) -> Result<bool, Fault> {
    Ok(!matches!(held.posting.notice(), Notice::Announcement(_))
        || (fate(core, held)? != Some(Stage::Passed)
            && wait(core, held, &*cooling::waits(&core.local)?)? > 0))
}

fn is_finished(core: &Core, held: &Held) -> bool {
    matches!(fate(core, held), Ok(Some(_)))
}

pub(super) fn superseded(core: &Core, section: Section, sheet: &Sheet) -> Vec<Hash> {
    if section == Section::Waiting {
        let mut all: Vec<&Held> = sheet.0.values().collect();
        all.sort_by_key(|held| std::cmp::Reverse(held.arrived));
        // A vetoed drain makes room for a corrected one.
        let is_stopped = |held: &Held| {
            held.posting.is_move()
                && cooling::is_vetoed(&core.local, &subject(&held.posting)).unwrap_or(false)
        };
        let old = all.into_iter().skip(KEPT).filter(|h| is_stopped(h) || is_finished(core, h));
        let (done, mut dropped): (Vec<&Held>, Vec<&Held>) =
            old.partition(|held| unfinished::is_carried_out(core, held).unwrap_or(false));
        dropped.retain(|held| !unfinished::can_resume(core, held));
        let removed = done.into_iter().chain(dropped.into_iter().skip(KEPT));
        return removed.map(|held| held.posting.hash()).collect();
    }
    let has_passed = |hash: &Hash| cooling::has_passed(&core.local, hash);
    let mut replaced = replaced_rules(sheet, has_passed);
    replaced.extend(owner::replaced_rules(sheet, has_passed));
    replaced.extend(rollback::replaced_rules(sheet, has_passed));
    replaced.extend(readers::replaced_rules(sheet));
    replaced.extend(refresh::replaced_rules(sheet, |_| true));
    let ended_vetoes = replaced_vetoes(sheet);
    displaced_vetoes(core, sheet, &ended_vetoes)
        .into_iter()
        .chain(ended_vetoes)
        .chain(replaced)
        .chain(hybrid::replaced_rules(sheet, has_passed))
        .collect()
}

/// Makes a stored posting count: its wait begins, a veto ends others', and withdrawals act.
pub(super) fn follow(core: &Core, section: Section, hash: &Hash) -> Result<(), Fault> {
    if !SECTIONS.contains(&section) {
        return Ok(());
    }
    super::vetoes::remember(core)?;
    let sheet = core.local.sheet(section)?;
    if let Some(Notice::Announcement(Announcement::Order(signed))) =
        sheet.0.get(hash).map(|held| held.posting.notice())
        && let Ok(order) = orders::read(&core.local, &signed.to_bytes())
        && order.order().action.revises().is_some()
        && let Err(fault) = orders::submit_verified(&core.orders, &order)
        && !fault.kind.is_decision()
    {
        return Err(fault);
    }
    Ok(())
}

/// Counts the orders and postings that wait or are due, for a metric.
pub(crate) fn count(core: &Core) -> u64 {
    let now = core.local.now().wall;
    let stages = [Section::Cooling, Section::Waiting].into_iter().filter_map(|section| {
        let sheet = core.local.sheet(section).ok().filter(|sheet| !sheet.0.is_empty())?;
        Stages::from_bytes(&annex(core, section, None, &sheet.live(now).collect::<Vec<_>>()).ok()?)
            .ok()
    });
    let stages = stages.flat_map(|stages| stages.0.into_values());
    stages.filter(|stage| matches!(stage, Stage::Waits(_) | Stage::Due)).count() as u64
}

/// Leaves out of a listing of ended postings the rules that an earlier program cannot parse.
pub(super) fn hide_ended_rollback_rules(
    core: &Core,
    query: &Query,
    listing: &mut Listing,
) -> Result<(), Fault> {
    if query.knows_rollback() || query.section != Section::Cooling {
        return Ok(());
    }
    let hashes: Vec<Hash> = listing.entries.iter().map(|entry| entry.hash).collect();
    for signed in super::ended::fetch(core, query.section, &hashes)? {
        if Posting::from_bytes(&signed.0.body)
            .is_ok_and(|p| matches!(p.notice, Notice::RollbackRule(_)))
        {
            let hash = signed.hash();
            listing.entries.retain(|entry| entry.hash != hash);
        }
    }
    Ok(())
}

/// States the short wait that each order would have with all operators' signatures.
pub(super) fn short_waits(core: &Core, orders: &[Order]) -> Result<Vec<u8>, Fault> {
    let wait = |order| Ok(Millis(widening::rollback::wait(&core.local, order)?.unwrap_or(0)));
    Ok(rollback::ShortWaits(orders.iter().map(wait).collect::<Result<_, Fault>>()?).to_bytes())
}

/// States which of the listed postings have passed, and nothing of what waits.
pub(super) fn passed(core: &Core, listed: &[&Held]) -> Result<Vec<u8>, Fault> {
    if !listed.is_empty() {
        cooling::settled(&core.local, |_, _| ())?;
    }
    let hashes = listed.iter().map(|held| held.posting.hash());
    let passed = hashes.filter(|hash| cooling::has_passed(&core.local, hash));
    Ok(Stages(passed.map(|hash| (hash, Stage::Passed)).collect()).to_bytes())
}

/// Returns the stages of the listed postings. The rules bring those of other sections that wait.
pub(super) fn annex(
    core: &Core,
    section: Section,
    only: Option<Hash>,
    listed: &[&Held],
) -> Result<Vec<u8>, Fault> {
    let local = &*core.local;
    let (mut stages, mut open) = (Stages::default(), Vec::new());
    let waits = cooling::waits(local)?;
    for held in listed {
        let notice = held.posting.notice();
        if !matches!(notice, Notice::Announcement(_)) {
            open.push((*held, waits.for_posting(notice), true));
            continue;
        }
        match fate(core, held)? {
            Some(stage) => drop(stages.0.insert(held.posting.hash(), stage)),
            None => {
                let short = widening::rollback::wait_of(local, &held.posting)?;
                open.push((*held, short.map_or_else(|| wait(core, held, &waits), Ok)?, true));
            }
        }
    }
    // An earlier program is not shown these rules, but must be able to veto one that waits.
    let board = local.sheet(Section::Cooling)?;
    let shown: BTreeSet<Hash> = listed.iter().map(|held| held.posting.hash()).collect();
    for (held, _) in rollback::rules(&board).filter(|_| section == Section::Cooling) {
        if !shown.contains(&held.posting.hash()) {
            open.push((held, waits.for_posting(held.posting.notice()), false));
        }
    }
    let others = if section == Section::Cooling { &SECTIONS[2..] } else { &[] };
    let others: Vec<_> =
        others.iter().map(|other| local.sheet(*other)).collect::<Result<_, _>>()?;
    for held in others.iter().flat_map(|sheet| sheet.live(local.now().wall)) {
        // A mandate that only narrows has a mark too, but it does not wait, and no veto stops it. A late
        // node still states it, so that coordinators bring the peers' word.
        let hash = held.posting.hash();
        if !(cooling::is_counted_here(local, &hash) && mandates::has_acted(&core.access, held)?) {
            open.push((held, waits.for_posting(held.posting.notice()), false));
        }
    }
    cooling::settled(local, |counts, now| {
        for (held, wait, is_listed) in open {
            let stage = cooling::stage(counts, held, wait, now);
            let stage = stage.filter(|stage| is_listed || *stage != Stage::Passed);
            stages.0.extend(stage.map(|stage| (held.posting.hash(), stage)));
        }
    })?;
    if section == Section::Waiting {
        unfinished::complete(core, only, &mut stages)?;
    }
    Ok(stages.to_bytes())
}
