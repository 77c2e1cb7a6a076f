//! Finds the freeze that stops a use: an operator's, or that of the node's own administrator.

use super::{Access, Denial};
use crate::{local::board::Derived, sync};
use quorate_board::{
    Held, Notice, Section,
    freeze::{Freezes, OwnFreeze, OwnFreezes, Target},
};
use quorate_crypto::PublicKey;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{KeyName, Millis, RefusalReason, Why, refusal_detail::Frozen};
use std::sync::{Arc, RwLock};

/// The freezes that a node obeys.
#[derive(Default)]
pub(crate) struct Frost {
    posted: Derived<Freezes>,
    own: RwLock<Arc<Vec<OwnFreeze>>>,
}

impl Frost {
    /// Replaces the administrator's freezes. Returns whether they have changed.
    pub(crate) fn set_own(&self, freezes: Vec<OwnFreeze>) -> bool {
        let has_changed = **sync::read(&self.own) != freezes;
        if has_changed {
            *sync::write(&self.own) = Arc::new(freezes);
        }
        has_changed
    }

    /// Returns the administrator's freezes that are in force.
    pub(crate) fn own(&self, now: Millis) -> OwnFreezes {
        let own = sync::read(&self.own);
        OwnFreezes(own.iter().filter(|freeze| freeze.acts(now)).cloned().collect())
    }
}

/// Returns the refusal of a use of this key by this client, if a freeze covers either.
pub(crate) fn denial(
    access: &Access,
    key: &KeyName,
    client: &PublicKey,
) -> Result<Option<Denial>, Fault> {
    let why = find(access, Some(key), Some(client))?.map(|frozen| Why::Frozen(Box::new(frozen)));
    Ok(why.map(|why| Denial { why: Some(why), ..RefusalReason::Disabled.into() }))
}

/// Refuses a client's order if a freeze covers the client or the key.
pub(crate) fn check(
    access: &Access,
    key: Option<&KeyName>,
    client: &PublicKey,
) -> Result<(), Fault> {
    refuse(find(access, key, Some(client))?)
}

/// Refuses to export a frozen key.
pub(crate) fn check_export(access: &Access, key: &KeyName) -> Result<(), Fault> {
    refuse(find(access, Some(key), None)?)
}

/// Refuses to deal a key to others than its committee while the administrator has frozen it. One
/// operator's freeze does not, so that it blocks no repair.
pub(crate) fn check_dealing(access: &Access, key: &KeyName) -> Result<(), Fault> {
    refuse(own(access, Some(key), None))
}

/// Returns the number of freezes in force.
pub(crate) fn count(access: &Access) -> u64 {
    let now = access.local.now().wall;
    let posted = posted(access).ok().flatten().map_or(0, |index| index.in_force(now).count());
    (posted + access.freezes.own(now).0.len()) as u64
}

fn refuse(frozen: Option<Frozen>) -> Result<(), Fault> {
    frozen.map_or(Ok(()), |f| Err(Fault::new(FaultKind::FailedPrecondition, f.to_string())))
}

fn posted(access: &Access) -> Result<Option<Arc<Freezes>>, Fault> {
    access.freezes.posted.get(&access.local, Section::Freezes, Freezes::new)
}

fn find(
    access: &Access,
    key: Option<&KeyName>,
    client: Option<&PublicKey>,
) -> Result<Option<Frozen>, Fault> {
    if let Some(frozen) = own(access, key, client) {
        return Ok(Some(frozen));
    }
    let Some(index) = posted(access)? else { return Ok(None) };
    let now = access.local.now().wall;
    let targets = [
        Some(Target::Everything),
        key.cloned().map(Target::Key),
        client.copied().map(Target::Client),
    ];
    let held = targets.iter().flatten().find_map(|target| index.on(target, now));
    Ok(held.and_then(|held| describe(access, held)))
}

fn own(access: &Access, key: Option<&KeyName>, client: Option<&PublicKey>) -> Option<Frozen> {
    let own = sync::read(&access.freezes.own);
    let freeze = own
        .iter()
        .find(|freeze| freeze.target.covers(key, client) && freeze.acts(access.local.now().wall))?;
    let by = format!("{}, administrator of {}", freeze.by.as_str(), access.local.me.name);
    Some(Frozen::new(freeze.target.noun(), &by, freeze.reason.as_str(), freeze.until))
}

fn describe(access: &Access, held: &Held) -> Option<Frozen> {
    let Notice::Freeze(freeze) = held.posting.notice() else { return None };
    let by = held.posting.names(&access.local.cluster()).join(" and ");
    Some(Frozen::new(freeze.target.noun(), &by, freeze.reason.as_str(), held.ends()))
}
