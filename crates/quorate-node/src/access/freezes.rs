//! Finds the freeze that stops a use: an operator's, or that of the node's own administrator.

use super::{Access, Denial, groups::Vouched};
use crate::{local::board::Derived, setup::succession::next_identity, sync};
use quorate_board::{
    Held, Notice, Section,
    freeze::{Freezes, MAX_OWN, OwnFreeze, OwnFreezes, Target},
    lasting::BY_RECOVERY,
    notice::Remark,
    renewal,
};
use quorate_crypto::PublicKey;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{Committee, KeyName, Millis, RefusalReason, Why, refusal_detail::Frozen};
use std::sync::{Arc, RwLock};

const UNCONFIRMED: &str =
    "keys stay disabled until `quorate recovery confirm` gives the earlier freezes and rules again";

/// The freezes that a node obeys.
#[derive(Default)]
pub(crate) struct Frost {
    posted: Derived<Freezes>,
    own: RwLock<Arc<Vec<OwnFreeze>>>,
    /// The roster of the recovery that brought this node. All is frozen until a quorum lifts that hash.
    recovery: std::sync::OnceLock<quorate_types::Hash>,
    /// The home, in which the administrator makes a next identity.
    pub(crate) home: std::sync::OnceLock<std::path::PathBuf>,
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
    Ok(find(access, Some(key), Some(client))?.map(refusal))
}

/// Clients that do not read the detail see "disabled".
pub(crate) fn refusal(frozen: Frozen) -> Denial {
    Denial { why: Some(Why::Frozen(Box::new(frozen))), ..RefusalReason::Disabled.into() }
}

/// Drops the memberships whose issuers are frozen, and returns one such freeze. An issuer dates its
/// statements itself, so those from before the freeze go too.
pub(crate) fn drop_frozen_issuers(
    access: &Access,
    vouched: &mut Vec<Vouched>,
) -> Result<Option<Frozen>, Fault> {
    let mut found = None;
    for membership in std::mem::take(vouched) {
        match of_issuer(access, &membership.issuer)? {
            Some(frozen) => found = Some(frozen),
            None => vouched.push(membership),
        }
    }
    Ok(found)
}

/// Returns the freeze of an issuer, in the words that its clients read.
pub(crate) fn of_issuer(access: &Access, issuer: &PublicKey) -> Result<Option<Frozen>, Fault> {
    let found = find(access, None, Some(issuer))?;
    Ok(found.map(|f| Frozen::new("this client's issuer", &f.by, &f.reason, f.until)))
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
/// operator's freeze does not, so that it blocks no repair. An unconfirmed recovery does: its
/// restrictions are not on the board yet, so they could not travel with the share.
pub(crate) fn check_dealing(access: &Access, key: &KeyName) -> Result<(), Fault> {
    refuse(own(access, Some(key), None).or(unconfirmed(access)?))
}

/// Refuses a ceremony whose committee has an identity to which dealings are frozen. The committee
/// decides, and not who answers: a thief would leave the suspect out, and use his other copies.
pub(crate) fn check_receivers(access: &Access, committee: &Committee) -> Result<(), Fault> {
    let Some(index) = posted(access)? else { return Ok(()) };
    let now = access.local.now().wall;
    let (cluster, mut successors) = (access.local.cluster(), Vec::new());
    for held in index.in_force(now) {
        let version = held.posting.posting().roster_version;
        if let Some((before, _)) = cluster.roster_at(version)
            && let Some((next, hash)) = cluster.roster_at(version + 1)
            && let Some(node) = renewal::covered(held, before, next)
            && renewal::is_declared(&*access.local.sheet(Section::Inbox)?, hash)
        {
            successors.push((node.identity, held));
        }
    }
    let halt = committee.members().iter().find_map(|member| {
        let inherited = successors.iter().find(|(identity, _)| *identity == member.identity);
        let own = index.on(&Target::Dealings(member.identity), now);
        let frozen = describe(access, own.or(inherited.map(|(_, held)| *held))?)?;
        let what = format!("dealing to node {}", member.index);
        Some(Frozen::new(&what, &frozen.by, &frozen.reason, frozen.until))
    });
    refuse(halt)
}

/// Freezes everything until operators have confirmed the recovery that brought this node.
pub(crate) fn await_confirmation(access: &Access) {
    let cluster = access.local.cluster();
    let joined = cluster.joined_at(&access.local.me.identity).and_then(|at| cluster.roster_at(at));
    if let Some((_, roster)) = joined {
        access.freezes.recovery.get_or_init(|| roster);
    }
}

/// Returns the freezes in force that are not on the board: a recovery's, the administrator's, and a
/// halt's on the next identity.
pub(crate) fn unposted(access: &Access) -> Result<OwnFreezes, Fault> {
    let now = access.local.now().wall;
    let remark = |text| Remark::new(text).unwrap_or_default();
    // Readers derive its ID from all its fields, so none may follow the clock.
    let cluster = access.local.cluster();
    let joined = cluster.joined_at(&access.local.me.identity).and_then(|at| cluster.roster_at(at));
    let since = joined.map_or(now, |(roster, _)| roster.written_at);
    let recovery = unconfirmed(access)?.map(|_| OwnFreeze {
        target: Target::Everything,
        since,
        until: None,
        by: remark(BY_RECOVERY),
        reason: remark(UNCONFIRMED),
    });
    let successor = halted_successor(access)?.map(|(identity, since)| OwnFreeze {
        target: Target::Dealings(identity),
        since,
        until: None,
        by: remark("a halt"),
        reason: remark("the halted disk had this next identity"),
    });
    let all = access.freezes.own(now).0.into_iter().chain(recovery).chain(successor);
    Ok(OwnFreezes(all.take(MAX_OWN).collect()))
}

/// Returns the home's next identity with its time, if dealings to this node were halted after that.
fn halted_successor(access: &Access) -> Result<Option<(PublicKey, Millis)>, Fault> {
    let Some(index) = posted(access)? else { return Ok(None) };
    let in_force = index.in_force(access.local.now().wall);
    let halts = in_force.filter(|held| renewal::halts(held, &access.local.me));
    // A halt arrives late at a node that was stopped, and its author's clock can be ahead.
    let last = halts.map(|held| held.arrived.min(held.posting.posting().issued_at)).max();
    let halted = last.zip(access.freezes.home.get());
    Ok(halted.and_then(|(at, home)| next_identity(home).filter(|(_, made)| *made <= at)))
}

fn unconfirmed(access: &Access) -> Result<Option<Frozen>, Fault> {
    let Some(roster) = access.freezes.recovery.get() else { return Ok(None) };
    let is_lifted = posted(access)?.is_some_and(|index| index.is_lifted(roster));
    Ok((!is_lifted).then(|| Frozen::new(Target::Everything.noun(), BY_RECOVERY, UNCONFIRMED, None)))
}

/// Returns the number of freezes in force.
pub(crate) fn count(access: &Access) -> u64 {
    let now = access.local.now().wall;
    let posted = posted(access).ok().flatten().map_or(0, |index| index.in_force(now).count());
    let recovery = usize::from(matches!(unconfirmed(access), Ok(Some(_))));
    (posted + recovery + access.freezes.own(now).0.len()) as u64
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
    if let Some(frozen) = own(access, key, client).or(unconfirmed(access)?) {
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
