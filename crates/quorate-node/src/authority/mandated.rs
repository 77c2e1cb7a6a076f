//! Judges the orders that holders of mandates sign (`docs/protocol/mandates.md`).
//!
//! An order's own verification has checked all that its mandate alone decides. This module adds what
//! only a node knows: the time, the mandate in force, groups, freezes, other keys, and the quota.

mod quota;
mod values;

pub(crate) use quota::{Quotas, note_birth, used};
pub(crate) use values::revision;

use super::{Authority, moves};
use crate::{
    access::{Access, freezes, groups, mandates},
    lifecycle::states,
    records::{self, ClientStatus, RecordError},
};
use quorate_board::mandate::{Ruling, Verdict};
use quorate_ceremony::{Change, Request, Step, VersionState};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{
    Action, ChainId, CreateKey, Format, Hash, KeyName, KeyVersion, Order, Terms, VerifiedOrder,
    authority::proof::stated_effect,
    mandate::{MAX_ORDERS, Mandate, Warrant},
};
use quota::Count;

/// The reason for which a holder's order is not taken.
pub(crate) enum Objection {
    Ruled(Verdict),
    Failed(Fault),
    Unread(RecordError),
}

impl From<Fault> for Objection {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault)
    }
}

impl From<RecordError> for Objection {
    fn from(error: RecordError) -> Self {
        Self::Unread(error)
    }
}

impl Objection {
    fn into_verdict(self, authority: &Authority) -> Result<Verdict, Fault> {
        match self {
            Self::Ruled(verdict) => Ok(verdict),
            Self::Failed(fault) => Err(fault),
            Self::Unread(error) => Err(error.fault(&authority.local)),
        }
    }

    fn into_fault(self, authority: &Authority) -> Fault {
        let fault = |Verdict { ruling, reason }| {
            let kind = match ruling {
                // A coordinator takes the order no further.
                Ruling::Exists | Ruling::Quota | Ruling::Stale => FaultKind::AlreadyExists,
                // A coordinator brings earlier orders, and tries again.
                Ruling::Behind | Ruling::NoKey => FaultKind::FailedPrecondition,
                _ => FaultKind::PermissionDenied,
            };
            Fault::new(kind, reason)
        };
        self.into_verdict(authority).map_or_else(|failure| failure, fault)
    }
}

fn rule<T>(ruling: Ruling, reason: impl Into<String>) -> Result<T, Objection> {
    Err(Objection::Ruled(Verdict { ruling, reason: reason.into() }))
}

/// Decides about a holder's order that the node would take if operators had signed it, and counts a
/// new key. `is_proven` states that peers or a seal show that it was taken in time.
pub(super) fn admit(
    authority: &Authority,
    order: &VerifiedOrder,
    is_proven: bool,
) -> Result<(), Fault> {
    let Some(warrant) = order.warrant() else { return Ok(()) };
    if is_proven {
        quota::note_order(authority, &warrant.mandate().prefix, order.order());
        return Ok(());
    }
    judge(authority, order, &warrant, Count::Order).map_err(|e| e.into_fault(authority))
}

/// Decides whether a member begins a ceremony under a holder's order, which it may hold already.
pub(crate) fn may_prepare(authority: &Authority, order: &VerifiedOrder) -> Result<(), Fault> {
    let (Some(warrant), Some(create)) = (order.warrant(), order.create_key()) else {
        return Ok(());
    };
    let local = &*authority.local;
    let head = records::head(&*local.store, &ChainId::Key(create.name.clone()));
    if head.map_err(|e| e.fault(local))? != Some(order.hash()) {
        super::admission::check(authority, order)?;
    }
    let is_member = create.committee.members().iter().any(|m| m.identity == local.me.identity);
    let count = if is_member { Count::Ceremony } else { Count::Nothing };
    if is_member && moves::is_drained(authority, &warrant).map_err(|e| e.fault(local))? {
        let prefix = &warrant.mandate().prefix;
        return Err(Fault::denied(format!(
            "operators have drained this node since they gave the mandate: quorate mandate give {prefix}"
        )));
    }
    // Peers' word proves an order, but begins nothing under a mandate that has ended or is full.
    check_holder(&authority.access, &warrant, &create.name)
        .and_then(|terms| quota::check(authority, warrant.posting_hash(), &terms, create, count))
        .map_err(|e| e.into_fault(authority))
}

/// Counts a holder's key for good, if a step would sign its first epoch active. Its reservation may
/// have lapsed, and another key may have taken its place.
pub(super) fn check_activation(
    authority: &Authority,
    request: &Request,
    state: &VersionState,
    step: &Step,
) -> Result<(), Fault> {
    let signs = |change: &Change| matches!(change, Change::Standing(new) if new.active.is_some());
    let is_first = state.standing.active.is_none() && step.persist.list.iter().any(signs);
    let (Request::Activate(activate), true) = (request, is_first) else { return Ok(()) };
    let Some(warrant) = Warrant::from_order(&activate.order) else { return Ok(()) };
    let order = records::parse_order(&activate.order).map_err(|e| e.fault(&authority.local))?;
    let Some(create) = order.action.create_key() else { return Ok(()) };
    // A certified epoch can be finished after the end of its mandate, whose quota still holds then.
    let (posting, mandate) = mandates::of_prefix(&authority.access, &warrant.mandate().prefix)?
        .unwrap_or_else(|| (warrant.posting_hash(), warrant.mandate().clone()));
    quota::check(authority, posting, &mandate, create, Count::Key)
        .map_err(|objection| objection.into_fault(authority))
}

/// Returns whether a holder of the mandate in force has signed an order about one of its keys. A
/// quorum's keys can make a warrant, and a seal or a later order can bring it past [`admit`].
pub(super) fn covers(authority: &Authority, order: &VerifiedOrder) -> bool {
    let (Some(warrant), Some(name)) = (order.warrant(), order.order().action.key()) else {
        return false;
    };
    check_holder(&authority.access, &warrant, name).is_ok()
        && check_owner(&*authority.local.store, warrant.mandate(), name).is_ok()
}

/// Returns the verdict on a holder's order that the node lacks, and counts nothing.
pub(crate) fn verdict(
    authority: &Authority,
    order: &VerifiedOrder,
    warrant: &Warrant,
) -> Result<Verdict, Fault> {
    let local = &*authority.local;
    let judged = match order.check_fresh(local.now().wall) {
        Err(late) => rule(Ruling::Behind, format!("{late}, and check this machine's clock")),
        Ok(()) if order.order().roster_hash != local.cluster().roster_hash() => {
            rule(Ruling::Behind, "the order does not name the node's newest roster")
        }
        Ok(()) => judge(authority, order, warrant, Count::Nothing),
    };
    let open = Verdict { ruling: Ruling::Open, reason: String::new() };
    judged.map_or_else(|objection| objection.into_verdict(authority), |()| Ok(open))
}

fn judge(
    authority: &Authority,
    order: &VerifiedOrder,
    warrant: &Warrant,
    count: Count,
) -> Result<(), Objection> {
    let access = &*authority.access;
    let store = &*authority.local.store;
    let Some(name) = order.order().action.key() else {
        return rule(Ruling::Outside, "the order is about no key");
    };
    let mandate = &check_holder(access, warrant, name)?;
    match super::widening::check(authority, order) {
        Err(waits) if waits.kind == FaultKind::FailedPrecondition => {
            let text = format!("key {name} has a cooling-off of its own, so operators order this");
            return rule(Ruling::Outside, text);
        }
        other => other?,
    }
    let Some(create) = order.create_key() else {
        check_owner(store, mandate, name)?;
        check_room(store, name, order.order())?;
        return values::judge(access, mandate, order.order());
    };
    if !mandate.suites.contains(&create.suite) {
        return rule(Ruling::Outside, format!("the next mandate drops the suite {}", create.suite));
    }
    check_creation(store, mandate, create, &order.order().predecessor)?;
    check_room(store, name, order.order())?;
    check_name(authority, order.order(), name)?;
    check_moves(authority, mandate, create)?;
    if create.first_number > first_number(store, name)? {
        return rule(Ruling::Behind, format!("the order skips epoch numbers of key {name}"));
    }
    // Last, so that no refused order uses up the quota.
    quota::check(authority, warrant.posting_hash(), mandate, create, count)
}

/// Checks by this node's clock that the mandate is in force, and that the signer may act under it.
/// Returns its terms, less what a successor withdraws that still waits for its cooling-off.
fn check_holder(access: &Access, warrant: &Warrant, name: &KeyName) -> Result<Mandate, Objection> {
    let (mandate, signer) = (warrant.mandate(), warrant.signer);
    let prefix = &mandate.prefix;
    if mandates::over(access, name)?.is_none_or(|(hash, _)| hash != warrant.posting_hash()) {
        let text = format!("the mandate for {prefix} has ended, is replaced, or waits to begin");
        return rule(Ruling::NoMandate, text);
    }
    if access.clients.status(&signer) == Some(ClientStatus::Revoked) {
        return rule(Ruling::Barred, "the order's signer is revoked");
    }
    match freezes::check(access, Some(name), &signer) {
        Err(frozen) if frozen.kind == FaultKind::FailedPrecondition => {
            return rule(Ruling::Barred, frozen.message);
        }
        other => other?,
    }
    let statements = Vec::from_iter(warrant.statement.as_ref().map(Format::to_bytes));
    let (mut vouched, fault) = groups::vouched(access, signer, &statements);
    let frozen = freezes::drop_frozen_issuers(access, &mut vouched)?;
    let vouched: Vec<_> = vouched.into_iter().map(|vouched| vouched.group).collect();
    if !mandates::holds(access, mandate, &signer, &vouched) {
        let why = fault.map(|fault| format!(", and its statement fails: {fault}"));
        let why = why.or(frozen.map(|frozen| format!(" while {frozen}")));
        let (holder, why) = (&mandate.holder, why.unwrap_or_default());
        return rule(Ruling::Barred, format!("the order's signer is not in {holder}{why}"));
    }
    let mut terms = mandate.clone();
    for next in mandates::successors(access, prefix, warrant.posting_hash())? {
        let has_ended = next.until.is_some_and(|until| until < access.local.now().wall);
        if has_ended || !mandates::holds(access, &next, &signer, &vouched) {
            let text = format!("operators have taken the mandate for {prefix} from this client");
            return rule(Ruling::Barred, text);
        }
        quorate_board::widening::narrow_mandate(&mut terms, &next);
    }
    Ok(terms)
}

/// Refuses a new key under the name of a lost one. Applications create a missing key by themselves.
fn check_name(authority: &Authority, order: &Order, name: &KeyName) -> Result<(), Objection> {
    if order.predecessor != Hash::default() {
        return Ok(());
    }
    let (seal, entry) = (authority.seal.get(), quorate_recovery::lost_name(name));
    if seal.missing_for(&entry).is_some() {
        return rule(Ruling::Behind, "the node lacks the roster's seal");
    }
    if seal.contains(&entry) {
        let text = format!(
            "key {name} was lost in a recovery, and may return; operators give its name up with \
             quorate cluster seal --free-name {name}"
        );
        return rule(Ruling::Outside, text);
    }
    Ok(())
}

/// Refuses a further version that would undo or overtake the operators' move of its key.
fn check_moves(
    authority: &Authority,
    mandate: &Mandate,
    create: &CreateKey,
) -> Result<(), Objection> {
    let (local, name, prefix) = (&*authority.local, &create.name, &mandate.prefix);
    if create.version == KeyVersion::FIRST {
        return Ok(());
    }
    if moves::is_undone_by(&*local.store, create)? {
        let text = format!(
            "operators have moved {name}, and a version on the mandate's committee would undo that: \
             quorate mandate give {prefix}"
        );
        return rule(Ruling::Outside, text);
    }
    if moves::is_about_to_move(local, name)? {
        return rule(Ruling::Outside, format!("a move of {name} cools off; rotate it afterwards"));
    }
    Ok(())
}

fn check_owner(store: &dyn Store, mandate: &Mandate, name: &KeyName) -> Result<(), Objection> {
    if states::tombstone(store, name)?.is_some() {
        return rule(Ruling::NoKey, format!("key {name} was deleted"));
    }
    if records::head(store, &ChainId::Key(name.clone()))?.is_none() {
        return rule(Ruling::NoKey, format!("there is no key {name}"));
    }
    if !mandates::owns(store, &mandate.prefix, name)? {
        return rule(Ruling::Outside, format!("key {name} was not made under this mandate"));
    }
    Ok(())
}

/// Limits the orders that a holder stores about a key. Withdrawals have twice the room, so that a full
/// key can still be disabled and deleted.
fn check_room(store: &dyn Store, name: &KeyName, order: &Order) -> Result<(), Objection> {
    let most = if stated_effect(order).withdraws { 2 * MAX_ORDERS } else { MAX_ORDERS };
    if values::listed(store, name)?.len() >= most {
        return rule(Ruling::Outside, format!("key {name} has {most} orders; make another key"));
    }
    Ok(())
}

/// Returns the first epoch number that neither a key's chain nor its schedule has reserved.
pub(crate) fn first_number(store: &dyn Store, name: &KeyName) -> records::Read<u64> {
    let mut last = 0;
    for chain in [ChainId::Key(name.clone()), ChainId::Rotation(name.clone())] {
        let Some(head) = records::head_order(store, &chain)? else { continue };
        last = last.max(match &records::parse_order(&head)?.action {
            Action::RotateKey(rotate) => rotate.last_number(),
            action => Terms::from_action(action).map_or(0, |terms| *terms.numbers().end()),
        });
    }
    Ok(last.saturating_add(1))
}

/// Refuses a second order at one place of a chain, where an operators' order would record a fork.
fn check_creation(
    store: &dyn Store,
    mandate: &Mandate,
    create: &CreateKey,
    predecessor: &Hash,
) -> Result<(), Objection> {
    let name = &create.name;
    let head = records::head(store, &ChainId::Key(name.clone()))?;
    if *predecessor == Hash::default() && create.version == KeyVersion::FIRST {
        let is_taken = head.is_some()
            || states::tombstone(store, name)?.is_some()
            || states::alias(store, name)?.is_some();
        return if is_taken { rule(Ruling::Exists, format!("{name} exists")) } else { Ok(()) };
    }
    check_owner(store, mandate, name)?;
    check_base(store, name, head.unwrap_or_default(), predecessor)?;
    if records::record(store, name, create.version)?.is_some() {
        return rule(Ruling::Exists, format!("version {} of {name} exists", create.version));
    }
    if states::held(store, name)?.is_some_and(|held| held.state.deletion.is_some()) {
        return rule(Ruling::Outside, format!("key {name} awaits its deletion"));
    }
    Ok(())
}

/// Demands that an order builds on the very order that counts here. So a holder cannot claim to
/// replace an operators' order at a node that has not seen it.
fn check_base(
    store: &dyn Store,
    name: &KeyName,
    base: Hash,
    predecessor: &Hash,
) -> Result<(), Objection> {
    if *predecessor == base {
        Ok(())
    } else if *predecessor == Hash::default() || records::order(store, predecessor)?.is_some() {
        rule(Ruling::Stale, format!("another order has changed key {name} meanwhile"))
    } else {
        rule(Ruling::Behind, format!("the node lacks earlier orders about key {name}"))
    }
}
