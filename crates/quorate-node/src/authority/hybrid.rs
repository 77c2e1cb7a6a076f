//! Refuses to create a version without the hybrid layer where operators have asked for it.
//!
//! Only a ceremony's first step is judged. Orders are still stored, so a node that catches up takes
//! those from before the rule.

use crate::{
    cooling,
    local::Local,
    records::{self, Read},
};
use quorate_board::{Section, hybrid};
use quorate_ceremony::{Request, VersionState};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{
    Action, ChainId, CreateKey, Format, KeyVersion, Order, Subject, Terms, mandate::is_mandated,
};

/// Checks a step that would begin to create a version.
pub(crate) fn check_step(
    local: &Local,
    subject: &Subject,
    request: &Request,
    state: &VersionState,
) -> Result<(), Fault> {
    // With an attempt or a record, a creation's step only repeats an answer.
    let is_new = state.attempt.is_none() && state.record.is_none();
    let (Request::Prepare(prepare), true) = (request, is_new) else { return Ok(()) };
    // The step itself refuses an order that is invalid. With a descent, the version exists.
    let order = Order::from_bytes(&prepare.order.0.body).ok().filter(|_| prepare.descent.is_none());
    let Some(order) = order else { return Ok(()) };
    let create = order.action.create_key_of(subject.version);
    let Some(create) = create.filter(|c| c.purpose.can_be_hybrid() && !c.scheme().is_hybrid())
    else {
        return Ok(());
    };
    let name = &create.name;
    let before = || hybrid_before(&*local.store, &create).map_err(|e| e.fault(local));
    let text = if is_required(local)? {
        format!("operators require hybrid keys, and this version of {name} would not be one")
    } else if is_mandated(&prepare.order.0.body) && before()?.is_some() {
        format!("{name} is hybrid, and its mandate is not: quorate mandate give --hybrid")
    } else if let Action::RotateKey(rotate) = &order.action
        // A schedule begins after the newest version that its signers knew.
        && before()?.is_some_and(|version| version >= rotate.create.version)
    {
        format!(
            "{name} has become hybrid since its schedule of versions was ordered: quorate key \
             schedule-rotation {name} --again"
        )
    } else {
        return Ok(());
    };
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

fn is_required(local: &Local) -> Result<bool, Fault> {
    let sheet = local.sheet(Section::Cooling)?;
    if hybrid::in_force(&sheet, |_| false).is_none() {
        return Ok(false);
    }
    cooling::settled(local, |_, _| ())?;
    Ok(hybrid::in_force(&sheet, |hash| cooling::has_passed(local, hash)).is_some())
}

/// Returns the newest earlier version that this node knows of, if it is hybrid. It may be on other
/// nodes, so orders count as well as births.
fn hybrid_before(store: &dyn Store, create: &CreateKey) -> Read<Option<KeyVersion>> {
    let name = &create.name;
    // A version, and whether it is hybrid.
    let mut newest = None;
    for version in (1..create.version.get()).rev().filter_map(KeyVersion::new) {
        if let Some(birth) = records::record(store, name, version)? {
            newest = Some((version, birth.certificate.public.scheme().is_hybrid()));
            break;
        }
    }
    let earlier = |terms: Terms<'_>| {
        (terms.version < create.version).then(|| (terms.version, terms.scheme().is_hybrid()))
    };
    // The versions of a schedule have no order in the key's chain.
    if let Some(schedule) = records::head_order(store, &ChainId::Rotation(name.clone()))? {
        let first = Terms::stated(&records::parse_order(&schedule)?.action).and_then(earlier);
        newest = newest.max(first.filter(|(_, is_hybrid)| *is_hybrid));
    }
    let mut next = records::head_order(store, &ChainId::Key(name.clone()))?;
    while let Some(signed) = next {
        let link = records::parse_order(&signed)?;
        let Some(terms) = Terms::from_action(&link.action) else { break };
        newest = newest.max(earlier(terms));
        // No earlier order is about a version above the newest that this one states.
        if newest.is_some_and(|(version, _)| version >= terms.newest) {
            break;
        }
        next = records::order(store, &link.predecessor)?;
    }
    Ok(newest.and_then(|(version, is_hybrid)| is_hybrid.then_some(version)))
}
