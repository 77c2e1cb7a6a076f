//! Refuses to create a version without the hybrid layer where operators have asked for it.
//!
//! Only a ceremony's first step is judged. Orders are still stored, so a node that catches up takes
//! those from before the rule.

use crate::{cooling, local::Local, records};
use quorate_board::{Section, hybrid};
use quorate_ceremony::{Request, VersionState};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{Action, CreateKey, Format, Order, Subject, mandate::is_mandated};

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
    // The step itself refuses an order that is invalid.
    let Ok(order) = Order::from_bytes(&prepare.order.0.body) else { return Ok(()) };
    let create = order.action.create_key_of(subject.version);
    let Some(create) = create.filter(|c| c.purpose.can_be_hybrid() && !c.scheme().is_hybrid())
    else {
        return Ok(());
    };
    let name = &create.name;
    let text = if is_required(local)? {
        format!("operators require hybrid keys, and this version of {name} would not be one")
    } else if is_mandated(&prepare.order.0.body) && hybrid_before(local, &create)?.is_some() {
        format!("{name} is hybrid, and its mandate is not: quorate mandate give --hybrid")
    } else if let Action::RotateKey(rotate) = &order.action
        // A schedule begins after the newest version that its signers knew.
        && hybrid_before(local, &create)?.is_some_and(|c| c.version >= rotate.create.version)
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

/// Returns the newest earlier version that this node knows, if it is hybrid.
fn hybrid_before(local: &Local, create: &CreateKey) -> Result<Option<CreateKey>, Fault> {
    let known = records::creations(&*local.store, &create.name).map_err(|e| e.fault(local))?;
    let earlier = known.into_iter().filter(|other| other.version < create.version);
    Ok(earlier.max_by_key(|other| other.version).filter(|other| other.scheme().is_hybrid()))
}
