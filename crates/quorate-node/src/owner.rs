//! Finds the owner's rule in force, and holds ceremonies and rosters to it (`docs/protocol/owner.md`).
//!
//! Any `t` dealers of a key under the rule include an own node. So the own nodes' checks suffice,
//! whatever the outside nodes do.

use crate::{cooling, local::Local, sync};
use quorate_board::{Held, Notice, Section, Sheet, owner};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Cluster, Committee,
    owner::{OwnNodes, OwnerError},
};

/// Returns the posting of the rule in force. Requests call this, so it costs next to nothing.
pub(crate) fn posting(local: &Local) -> Result<Option<Held>, Fault> {
    let select = |sheet: &Sheet| {
        Sheet(owner::rules(sheet).map(|(held, _)| (held.posting.hash(), held.clone())).collect())
    };
    let rules = local.board.owner_rules.get(local, Section::Cooling, select)?;
    let Some(rules) = rules.filter(|rules| !rules.0.is_empty()) else { return Ok(None) };
    // Once the marks are read, each posting and a background task keep them up to date.
    let is_unread = sync::read(&local.counts).is_none();
    if is_unread {
        cooling::settled(local, |_, _| ())?;
    }
    let in_force = owner::in_force(&rules, |hash| cooling::has_passed(local, hash));
    Ok(in_force.map(|(held, _)| held.clone()))
}

/// Returns the own nodes in a chain of rosters, if the rule is in force.
pub(crate) fn nodes(local: &Local, cluster: &Cluster) -> Result<Option<OwnNodes>, Fault> {
    Ok(posting(local)?.and_then(|held| match held.posting.notice() {
        Notice::OwnerRule(rule) => rule.nodes(cluster),
        _ => None,
    }))
}

/// Refuses to prepare or deal for a committee. `before` is that of the epoch whose shares would move.
pub(crate) fn check_committee(
    local: &Local,
    before: Option<&Committee>,
    next: &Committee,
) -> Result<(), Fault> {
    let Some(own) = nodes(local, &local.cluster())? else { return Ok(()) };
    before.map_or_else(|| own.check(next), |before| own.check_move(before, next)).map_err(refusal)
}

/// Refuses a longer chain of rosters.
pub(crate) fn check_roster(local: &Local, next: &Cluster) -> Result<(), Fault> {
    let Some(own) = nodes(local, next)? else { return Ok(()) };
    own.check_change(local.cluster().roster(), next.roster()).map_err(refusal)
}

/// Returns whether so many peers could all be outside nodes. Keys from before the rule can have lower
/// thresholds, and a new node knows none, so no threshold rules that out.
pub(crate) fn could_be_outside(local: &Local, peers: usize) -> Result<bool, Fault> {
    let cluster = local.cluster();
    let roster = cluster.roster();
    let Some(own) = nodes(local, &cluster)? else { return Ok(false) };
    Ok(peers <= own.outside(roster).len() && peers + 1 < roster.nodes.len())
}

fn refusal(error: OwnerError) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, error.to_string())
}
