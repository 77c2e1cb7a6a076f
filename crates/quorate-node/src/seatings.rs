//! Keeps a node from getting two seats of a hybrid key version.
//!
//! A step compares an order's seating only with the parent epoch's. But a move that never finishes,
//! or that loses a fork, has handed out seats too. So the node remembers every seating for which it
//! has prepared.

use crate::{authority::steps::refuse, local::Local, records};
use quorate_ceremony::{Request, Step, Subject};
use quorate_rpc::Fault;
use quorate_store::Batch;
use quorate_types::seating::Seating;

/// Refuses the first step of a move whose seating conflicts with an earlier one. Otherwise that
/// seating is durable when this returns.
pub(crate) fn guard(
    local: &Local,
    subject: &Subject,
    request: &Request,
    seating: Option<&Seating>,
    step: Step,
) -> Result<Step, Fault> {
    // A step with changes has verified the order. Each attempt of a genesis has its own secrets.
    let begins_move = matches!(request, Request::Prepare(prepare) if prepare.descent.is_some())
        && step.send.is_ok()
        && !step.persist.list.is_empty();
    let Some(seating) = seating.filter(|_| begins_move) else { return Ok(step) };
    let known = records::seating(&*local.store, subject).map_err(|error| error.fault(local))?;
    let all = match known.union(seating) {
        Ok(all) => all,
        Err(conflict) => return Ok(refuse(step, conflict.to_string())),
    };
    if all != known {
        let batch = records::put_seating(Batch::new(), subject, all);
        local.store.commit(batch).map_err(|error| local.store_fault(&error))?;
    }
    Ok(step)
}
