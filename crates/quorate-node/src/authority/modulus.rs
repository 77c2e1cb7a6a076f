//! Refuses one RSA modulus under both purposes: whoever may decrypt with it could sign.
//!
//! Only a ceremony's first step is judged. The dealer has the whole key anyway, so this guards
//! against a mistake.

use crate::{
    lifecycle::states,
    local::Local,
    records::{self, Read},
};
use quorate_ceremony::{Request, VersionState};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{Action, CreateKey, Format, Order};

/// Checks a step that would begin to import a key.
pub(crate) fn check_step(
    local: &Local,
    request: &Request,
    state: &VersionState,
) -> Result<(), Fault> {
    let is_new = state.attempt.is_none() && state.record.is_none();
    let (Request::Prepare(prepare), true) = (request, is_new) else { return Ok(()) };
    let order = Order::from_bytes(&prepare.order.0.body).ok().filter(|_| prepare.descent.is_none());
    let Some(Action::ImportKey(import)) = order.map(|order| order.action) else { return Ok(()) };
    match twin(&*local.store, &import.create).map_err(|e| e.fault(local))? {
        Some(twin) => Err(Fault::new(FaultKind::FailedPrecondition, twin.modulus_is_taken())),
        None => Ok(()),
    }
}

/// Returns a version that is not destroyed, and has the modulus of `create` for another purpose.
fn twin(store: &dyn Store, create: &CreateKey) -> Read<Option<CreateKey>> {
    for signed in records::index::imports(store, create)? {
        if let Action::ImportKey(other) = records::parse_order(&signed)?.action
            && create.is_twin_of(&other.create)
            && !states::is_destroyed(store, &other.create.name, other.create.version)?
        {
            return Ok(Some(other.create));
        }
    }
    Ok(None)
}
