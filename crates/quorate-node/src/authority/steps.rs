//! Keeps ceremony steps from storing orders and records that the node does not believe.
//!
//! A step verifies signatures under the roster that an order names, and knows no seal.

use super::{Authority, admission};
use quorate_ceremony::{Change, Request, Step, VersionState};
use quorate_rpc::Fault;
use quorate_types::{
    CertificateError, Cluster, Event, KeyRecord, OrderError,
    authority::{belief::Belief, proof::Admission},
};

/// Returns the step, or else a refusal without any change.
pub(crate) fn guard(
    authority: &Authority,
    request: &Request,
    state: &VersionState,
    mut step: Step,
) -> Result<Step, Fault> {
    if let Err(fault) = super::widening::check_step(authority, request, &step) {
        return if fault.kind.is_decision() { Ok(refuse(step, fault.message)) } else { Err(fault) };
    }
    if let Err(fault) = super::mandated::check_activation(authority, request, state, &step) {
        return if fault.kind.is_decision() { Ok(refuse(step, fault.message)) } else { Err(fault) };
    }
    let cluster = authority.local.cluster();
    // Under the first roster nobody has left.
    if cluster.roster().version == 1 {
        return Ok(step);
    }
    let seal = authority.seal.get();
    let belief = Belief::new(&cluster, &seal);
    let (mut head, mut birth, mut newest) = (None, None, None);
    for change in &step.persist.list {
        match change {
            // Earlier orders of the chain come first, and the last one names them by hash.
            Change::Head(order) => head = Some(&**order),
            Change::Record(record) => birth = Some(&**record),
            Change::Newest(record) => newest = Some(&**record),
            _ => {}
        }
    }
    let has_record = birth.or(newest).is_some();
    let is_proven = match birth.or(state.record.as_ref()) {
        Some(birth) if has_record => believed(&cluster, belief, birth, newest) == [true, true],
        _ => true,
    };
    let is_ordered = match (head, request) {
        (None, _) => true,
        (Some(order), Request::Retire(_)) => belief.order(order),
        // `mandated::may_prepare` has decided before the step.
        (Some(order), _) if order.is_mandated() => true,
        (Some(order), _) => admission::decide(authority, order)? == Admission::Whole,
    };
    if is_proven && !is_ordered && matches!(request, Request::Retire(_)) {
        // A refresh that ran during the sealing stays in service, without its order.
        step.persist.list.retain(|change| !matches!(change, Change::Head(_)));
        step.audit.retain(|event| !matches!(event, Event::Order { .. }));
    } else if !is_proven || !is_ordered {
        let rule = "it rests on operators or nodes that have left the roster, and no seal has it";
        step = refuse(step, rule.into());
    }
    Ok(step)
}

pub(crate) fn refuse(mut step: Step, rule: String) -> Step {
    step.persist.list.clear();
    step.audit.clear();
    step.send = Err(CertificateError::Order(OrderError::Rule(rule)).into());
    step
}

/// Returns whether a version's first epoch is believed, and whether its newest one is.
pub(crate) fn believed(
    cluster: &Cluster,
    belief: Belief<'_>,
    birth: &KeyRecord,
    newest: Option<&KeyRecord>,
) -> [bool; 2] {
    // The seal answers without a check of signatures, and for nearly all versions.
    if [birth].into_iter().chain(newest).all(|r| belief.is_sealed(&r.certificate.hash())) {
        return [true, true];
    }
    let Some(birth) = birth.verify(cluster).ok().filter(|birth| belief.birth(birth)) else {
        return [false, false];
    };
    let is_believed =
        |r: &KeyRecord| r.verify_epoch(cluster).is_ok_and(|e| belief.epoch(&birth, &e));
    [true, newest.is_none_or(is_believed)]
}
