//! Checks that several steps share: does this node take part in an attempt, and may it continue?

use crate::{
    AttemptId, Fault, Plan, PrepareAnswer,
    chain::ChainFault,
    member::Me,
    state::{Forgery, Frozen, VersionState},
};
use quorate_types::{
    KeyRecord, NodeIndex, Part, Subject, VerifiedOrder, Writer, order::order_hash,
};

/// Rebuilds the plan of the stored attempt. In a reshare, `parent` must be the record of the epoch
/// on which the node has prepared.
pub(crate) fn plan(
    me: &Me<'_>,
    state: &VersionState,
    subject: &Subject,
    parent: Option<&KeyRecord>,
) -> Result<Plan, Fault> {
    let signed = state.order.as_ref().ok_or(Fault::Alarm("an attempt has lost its order"))?;
    let order = VerifiedOrder::verify(me.cluster, signed)?;
    let Subject { version, number, .. } = *subject;
    let plan = if order.terms_of(version).is_some_and(|terms| terms.is_birth()) {
        Plan::birth(order, version, number)?
    } else {
        let prepared_on = state.standing.live(number).ok_or(Fault::Closed)?.parent;
        let parent = parent.ok_or(Fault::Parent)?;
        // The caller's record may come from the request. A conductor must not be able to change the
        // parent between two steps.
        if prepared_on != Some(parent.certificate.public.epoch) {
            return Err(Fault::Parent);
        }
        Plan::reshare(order, number, state.verify_epoch(me.cluster, parent)?)?
    };
    party(me, &plan)?;
    Ok(plan)
}

/// Refuses forgotten attempts below the current epoch. Call this before [`own_answer`], which
/// would take a replayed old message for a forgery.
pub(crate) fn above(state: &VersionState, number: u64) -> Result<(), Fault> {
    let below = state.standing.in_force.is_some_and(|e| number < e.number);
    if below && state.attempt.is_none() { Err(Fault::Closed) } else { Ok(()) }
}

/// Checks that this node, with its identity, is in the new committee or in the parent's.
pub(crate) fn party(me: &Me<'_>, plan: &Plan) -> Result<(), Fault> {
    match plan.identity(me.index) {
        Some(identity) if *identity == me.identity.public() => Ok(()),
        _ => Err(Fault::NotMember),
    }
}

/// Checks that the plan's order and its roster are the newest that the node knows.
pub(crate) fn newest(me: &Me<'_>, state: &VersionState, plan: &Plan) -> Result<(), Fault> {
    let head =
        state.head_beside(plan.order()).0.map(|h| order_hash(me.cluster.fingerprint(), &h.0.body));
    match head {
        Some(head) if head == plan.order().hash() => roster(me, plan),
        Some(head) => Err(ChainFault::Superseded { head }.into()),
        None => Err(Fault::Alarm("an attempt has lost its chain of orders")),
    }
}

/// Checks that the order names the node's newest roster.
pub(crate) fn roster(me: &Me<'_>, plan: &Plan) -> Result<(), Fault> {
    let order = plan.order().order().roster_version;
    let known_version = me.cluster.roster().version;
    // An older roster may contain nodes or operators that have been removed since.
    if order == known_version { Ok(()) } else { Err(Fault::Roster { here: known_version, order }) }
}

/// Checks that the prepare answer in this node's name is the stored one. If it differs and has a
/// valid signature, somebody else has the node's identity key.
pub(crate) fn own_answer(
    me: &Me<'_>,
    subject: &Subject,
    answers: &[PrepareAnswer],
    stored: Option<&PrepareAnswer>,
) -> Result<(), Fault> {
    let Some(answer) = answers.iter().find(|a| a.node == me.index) else {
        return Ok(()); // `PrepareList::verify` refuses the list if it needs this node
    };
    if Some(answer) == stored {
        return Ok(());
    }
    let attempt = AttemptId {
        fingerprint: *me.cluster.fingerprint(),
        key: subject.key.clone(),
        version: subject.version,
        // Take the order from the answer: the node may have no attempt under this number.
        order: answer.order,
        number: subject.number,
    };
    // Only a valid signature freezes the key. Otherwise any conductor could freeze it.
    if answer.verifies(&attempt, &me.identity.public()) {
        return Err(impersonated(Forgery::CeremonyKey, answer));
    }
    match stored {
        Some(_) => Err(Fault::NotMine { what: "prepare answer" }),
        None => Err(Fault::TooEarly { missing: "prepare" }),
    }
}

/// Builds the fault that freezes the key, with its evidence.
pub(crate) fn impersonated(what: Forgery, evidence: &impl Part) -> Fault {
    let mut w = Writer::new();
    evidence.write(&mut w);
    Fault::Impersonated(Box::new(Frozen { what, evidence: w.finish() }))
}

/// Members that validly signed two different answers for one attempt. `known` has been
/// verified; `other` has not.
pub(crate) fn equivocators(
    plan: &Plan,
    known: &[PrepareAnswer],
    other: &[PrepareAnswer],
) -> Vec<NodeIndex> {
    let id = plan.id();
    // The signature check keeps a conductor from framing a member with an invented answer.
    other
        .iter()
        .filter(|a| known.iter().any(|k| k.node == a.node && k != *a))
        .filter(|a| plan.identity(a.node).is_some_and(|identity| a.verifies(&id, identity)))
        .map(|a| a.node)
        .collect()
}
