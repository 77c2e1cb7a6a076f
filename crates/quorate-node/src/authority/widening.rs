//! Decides which orders widen access, and holds them back until they have waited
//! (`docs/cooling-off.md`).
//!
//! The node compares an order with its own state. What the order states about itself does not count,
//! and neither does a seal, since a quorum's signatures make both.

mod groups;
pub(crate) mod rollback;

use super::{
    Authority,
    answers::holds,
    peers,
    values::{grants_at_birth, initial},
};
use crate::{
    access, cooling,
    local::Local,
    records::{self, Read, values},
};
use quorate_board::{
    cooling::Waits,
    widening::{is_weaker, loosens},
};
use quorate_ceremony::{Change, Request, Step};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{
    Action, Committee, CreateKey, ExportStep, Grantee, Hash, KeyName, KeyVersion, Order, Revised,
    SetAccess, Terms, VerifiedOrder,
    authority::{Holds, meet::effect},
    order::MAX_VERSIONS,
};
use std::collections::BTreeSet;

/// Refuses an order that has to wait, unless it has done so here or at an honest peer.
pub(crate) fn check(authority: &Authority, order: &VerifiedOrder) -> Result<(), Fault> {
    let local = &*authority.local;
    let stated = order.order();
    let wait = unless_vetoed(local, order, wait(local, stated)?)?;
    // A mandate has waited for its holder's orders, unless their key has a rule of its own.
    if wait > 0
        && cooling::waits(local)?.own(stated.action.key()) == 0
        && super::mandated::covers(authority, order)
    {
        return Ok(());
    }
    let counts_on_wait = order.export().is_some_and(|export| {
        matches!(export.step, ExportStep::Open { danger_no_cooling_off: false, .. })
    });
    // An export under an earlier roster is closed.
    let lacks_wait =
        counts_on_wait && wait == 0 && stated.roster_hash == local.cluster().roster_hash();
    if (wait == 0 && !lacks_wait) || is_acknowledged(authority, order)? {
        return Ok(());
    }
    if lacks_wait {
        return Err(Fault::invalid(
            "the key has no cooling-off time here, so the order must set danger_no_cooling_off",
        ));
    }
    if is_overtaken(local, stated).map_err(|e| e.fault(local))? {
        let text = "the order widens access, and has expired or was overtaken by another order or \
                    roster before its cooling-off ended here; make a new order";
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    cooling::check_order(local, &order.hash(), wait, rollback::wait(local, stated)?)
}

/// Checks orders of one chain, newest first. Returns the one by which peers answer for all before it.
pub(crate) fn check_chain<'a>(
    authority: &Authority,
    orders: impl Iterator<Item = &'a VerifiedOrder>,
) -> Result<Option<Hash>, Fault> {
    if cooling::is_off(&authority.local)? {
        return Ok(None);
    }
    for order in orders {
        // An honest peer has applied this order, and so its predecessors.
        if is_acknowledged(authority, order)? {
            return Ok(Some(order.hash()));
        }
        check(authority, order)?;
    }
    Ok(None)
}

/// Checks the orders that a ceremony step would store, or whose epoch it would.
pub(crate) fn check_step(
    authority: &Authority,
    request: &Request,
    step: &Step,
) -> Result<(), Fault> {
    let local = &*authority.local;
    if cooling::is_off(local)? {
        return Ok(());
    }
    let failed = |e: records::RecordError| e.fault(local);
    let (mut heads, mut epochs) = (Vec::new(), Vec::new());
    for change in &step.persist.list {
        match change {
            Change::Head(order) => heads.push(&**order),
            Change::Record(record) | Change::Newest(record) => epochs.push(&**record),
            _ => {}
        }
    }
    // The first step of a move has its own order checked. A refresh by the order that has created
    // the version stores no order, so its records answer for themselves.
    let stands_alone = match request {
        Request::Prepare(prepare) => !records::parse_order(&prepare.order)
            .is_ok_and(|o| matches!(o.action, Action::Reshare(_))),
        _ => matches!(request, Request::Retire(_)),
    };
    if stands_alone {
        let cluster = local.cluster();
        for record in epochs {
            let epoch = record.verify_epoch(&cluster).map_err(|e| Fault::invalid(e.to_string()))?;
            let order = epoch.order();
            let signers = record.actives.iter().filter(|s| epoch.public().verifies_active(s));
            let signers: BTreeSet<_> = signers.map(|signature| signature.node).collect();
            // Among so many members of the epoch, an honest one has let its order wait.
            if peers::include_honest(authority, signers.len(), order.order().action.key())? {
                heads.retain(|head| head.hash() != order.hash());
            } else if holds(&*local.store, &order.hash()).map_err(failed)? != Holds::Whole {
                check(authority, order)?;
            }
        }
    }
    check_chain(authority, heads.into_iter().rev()).map(drop)
}

fn is_acknowledged(authority: &Authority, order: &VerifiedOrder) -> Result<bool, Fault> {
    Ok(peers::is_inherited(authority, order)
        || peers::has_waited(authority, &order.hash(), order.order().action.key())?)
}

/// No veto stops a revocation, or an order that the node has taken on its peers' word since.
fn unless_vetoed(local: &Local, order: &VerifiedOrder, wait: u64) -> Result<u64, Fault> {
    let longer = cooling::unless_vetoed(local, &order.hash(), wait)?;
    let is_free = longer == wait
        || matches!(order.order().action, Action::RevokeClient { .. })
        || holds(&*local.store, &order.hash()).map_err(|e| e.fault(local))? == Holds::Whole;
    Ok(if is_free { wait } else { longer })
}

/// Returns the milliseconds for which an order has to wait at this node.
pub(crate) fn wait(local: &Local, order: &Order) -> Result<u64, Fault> {
    wait_under(local, &*cooling::waits(local)?, order)
}

/// Does [`wait`] under these waits.
pub(crate) fn wait_under(local: &Local, waits: &Waits, order: &Order) -> Result<u64, Fault> {
    let wait = match &order.action {
        _ if waits.longest() == 0 => 0,
        Action::SetGroup(group) => groups::wait(local, waits, order, group)?,
        // It can take back any order of its chain.
        Action::ResolveFork(fork) if fork.chain.key().is_none() => waits.longest(),
        action => waits.of(action.key()),
    };
    let widens = wait > 0 && widens(&*local.store, waits, order).map_err(|e| e.fault(local))?;
    Ok(if widens { wait } else { 0 })
}

fn widens(store: &dyn Store, waits: &Waits, order: &Order) -> Read<bool> {
    Ok(match &order.action {
        // A client can use nothing until a grant or a group names it.
        Action::AddClient { .. } | Action::RevokeClient { .. } => false,
        Action::SetAccess(access) => grants_more(store, &access.name, &order.action)?,
        // Its wait is that of its gains.
        Action::SetGroup(_) => true,
        Action::SetKeyState(after) => match allowed(store, &Revised::KeyState(after.name.clone()))?
        {
            Action::SetKeyState(before) => loosens(&before, after),
            _ => true,
        },
        Action::ExportKey(export) => export.recipient().is_some(),
        Action::ResolveFork(_) => true,
        Action::Reshare(to) => {
            let from = committee(store, &to.name, Some(to.version))?;
            from.is_none_or(|from| is_weaker(&from, &to.committee))
        }
        Action::CreateKey(create) | Action::ImportKey(quorate_types::ImportKey { create, .. })
            if create.version == KeyVersion::FIRST =>
        {
            // A new key opens nothing that exists, unless its name has a rule of its own.
            waits.own(Some(&create.name)) > 0
        }
        // The importer knows the version to which clients would encrypt.
        Action::ImportKey(_) => true,
        Action::CreateKey(create) => version_widens(store, order, create)?,
        Action::RotateKey(rotate) => {
            rotate.last_in_time().is_some() && version_widens(store, order, &rotate.create)?
        }
    })
}

/// Until a key's first order about access, each version has grants of its own. That order opens
/// every version to all whom it names.
fn grants_more(store: &dyn Store, name: &KeyName, after: &Action) -> Read<bool> {
    let before = allowed(store, &Revised::Access(name.clone()))?;
    let is_first = before.revises().is_some_and(|(_, revision)| revision == 0);
    let versions = if is_first { grants_at_birth(store, name)? } else { Vec::new() };
    let mut lists = versions.into_iter().map(Action::SetAccess).chain([before]);
    Ok(lists.any(|before| effect(&before, after).gives))
}

fn allowed(store: &dyn Store, subject: &Revised) -> Read<Action> {
    Ok(values::read(store, subject)?.allowed(&initial(store, subject)?))
}

fn version_widens(store: &dyn Store, order: &Order, create: &CreateKey) -> Read<bool> {
    let name = &create.name;
    if committee(store, name, None)?.is_none_or(|from| is_weaker(&from, &create.committee)) {
        return Ok(true);
    }
    let earlier = records::creations(store, name)?;
    let born: Vec<_> = earlier.iter().filter(|other| other.version < create.version).collect();
    if create.rights.exportable && !born.iter().any(|other| other.rights.exportable) {
        return Ok(true);
    }
    let is_known = |client| born.iter().any(|other| other.grant(client).is_some());
    Ok(match access::held(store, name)? {
        // These grants would apply only if a seal voided the access order.
        Some(access) => create.grants.iter().any(|grant| {
            let is_granted = access.grants.iter().any(
                |g| matches!(&g.to, Grantee::Client { client, .. } if *client == grant.client),
            );
            !is_granted && !is_known(&grant.client)
        }),
        None => {
            let granted = Action::SetAccess(SetAccess::initial(create, order.issued_at));
            effect(&allowed(store, &Revised::Access(name.clone()))?, &granted).gives
        }
    })
}

/// Returns the committee of a version, or of the newest. A node without its record goes by the last
/// order that named one.
fn committee(
    store: &dyn Store,
    name: &KeyName,
    version: Option<KeyVersion>,
) -> Read<Option<Committee>> {
    if let Some(version) =
        version.map_or_else(|| records::newest_version(store, name), |v| Ok(Some(v)))?
    {
        let newest = records::newest(store, name, version)?;
        if let Some(record) =
            newest.map_or_else(|| records::record(store, name, version), |r| Ok(Some(r)))?
        {
            return Ok(Some(record.certificate.public.committee));
        }
    }
    let mut hash =
        records::head(store, &quorate_types::ChainId::Key(name.clone()))?.unwrap_or_default();
    for _ in 0..MAX_VERSIONS {
        let Some(signed) = records::order(store, &hash)? else { break };
        let order = records::parse_order(&signed)?;
        let terms = Terms::stated(&order.action);
        if let Some(terms) = terms.filter(|terms| terms.version == version.unwrap_or(terms.newest))
        {
            return Ok(Some(terms.committee.clone()));
        }
        hash = order.predecessor;
    }
    Ok(None)
}

/// Returns whether an order that the node has not applied can no longer take effect.
pub(crate) fn is_overtaken(local: &Local, order: &Order) -> Read<bool> {
    let store = &*local.store;
    if order.roster_hash != local.cluster().roster_hash() || local.now().wall > order.expires_at {
        return Ok(true);
    }
    if let Some((subject, _)) = order.action.revises() {
        let own = quorate_types::authority::Link { hash: Hash::default(), order: order.clone() };
        return Ok(values::read(store, &subject)?
            .base
            .is_some_and(|base| base.rank() >= own.rank()));
    }
    let Some(chain) = order.chain() else { return Ok(false) };
    let head = records::head(store, &chain)?.unwrap_or_default();
    // A node that lacks the predecessor only lags.
    Ok(head != order.predecessor
        && (order.predecessor == Hash::default()
            || records::order(store, &order.predecessor)?.is_some()))
}
