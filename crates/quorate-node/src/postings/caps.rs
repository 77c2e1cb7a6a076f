//! Limits the confirmed rules of each kind.
//!
//! A confirmed rule stays on the board until a later one has passed, also if it is vetoed. An attacker
//! with a quorum's keys could so fill a section, and the list of stages in which operators find what
//! to veto. The caps of all kinds together stay below both.

use crate::{cooling, core::Core};
use quorate_board::{
    Held, Notice, Sheet,
    cooling::{can_give, rules},
    rollback,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::order::MAX_ORDER_LIFE;
use std::mem::discriminant;

/// The most rules about cooling-off, and about quick rollbacks. Each key can have one in force.
const MAX_RULES: usize = 4096;

/// The most waiting mandates, and rules about approvals. One plan has at most 400 parts.
const MAX_WAITING: usize = 3072;

/// The most waiting rules of a kind of which only one is in force, such as the owner's rule.
const MAX_WAITING_SUCCESSORS: usize = 128;

/// Refuses to confirm a rule if the node has too many of its kind. `sheet` is the rule's section.
pub(super) fn check_rule(core: &Core, sheet: &Sheet, notice: &Notice) -> Result<(), Fault> {
    match notice {
        Notice::Rule(_) => room(rules(sheet).count(), MAX_RULES, "rules about cooling-off"),
        Notice::RollbackRule(_) => {
            room(rollback::rules(sheet).count(), MAX_RULES, "rules about quick rollbacks")
        }
        // What gives nothing passes immediately, so it fits also during an attack.
        _ if !can_give(notice) => Ok(()),
        Notice::Mandate(_) | Notice::ApprovalRule(_) => {
            check_waiting(core, sheet, notice, MAX_WAITING)
        }
        _ => check_waiting(core, sheet, notice, MAX_WAITING_SUCCESSORS),
    }
}

fn check_waiting(core: &Core, sheet: &Sheet, notice: &Notice, most: usize) -> Result<(), Fault> {
    // A rule passes only when the marks are brought up to date.
    cooling::settled(&core.local, |_, _| ())?;
    let is_same_kind = |held: &&Held| discriminant(held.posting.notice()) == discriminant(notice);
    let waiting = sheet.0.values().filter(is_same_kind).filter(|held| takes_room(core, held));
    room(waiting.count(), most, "waiting or lately vetoed rules of this kind")
}

/// Returns whether a rule waits, or was vetoed lately. Only a later rule removes a vetoed one, so
/// these must not keep that rule out permanently.
fn takes_room(core: &Core, held: &Held) -> bool {
    let now = core.local.now().wall;
    let is_recent = held.confirmed.is_some_and(|at| now <= at.plus(MAX_ORDER_LIFE));
    is_recent && cooling::is_counted_here(&core.local, &held.posting.hash())
}

/// Refuses one more of something, if `count` has reached its limit.
pub(super) fn room(count: usize, most: usize, what: &str) -> Result<(), Fault> {
    let text = || format!("a node keeps at most {most} {what}");
    if count < most { Ok(()) } else { Err(Fault::new(FaultKind::FailedPrecondition, text())) }
}
