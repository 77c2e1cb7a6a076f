//! The section of mandates, and the reports that a node signs for their holders.

use crate::{
    access::mandates,
    authority::{answers, mandated},
    core::Core,
    records::{self, Read},
    views::readers::Reader,
};
use quorate_board::{
    Held, Sheet,
    mandate::{self, Facts, InForce, Mandates, Report, Revision, Ruling, Used, Verdict},
};
use quorate_crypto::PublicKey;
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{
    Action, ChainId, Format, GroupName, KeyName, OrderError, Revised, SignedOrder, Terms,
    VerifiedOrder, authority::Holds, mandate::is_mandated, order::order_hash,
};

/// Refuses a mandate that shares names with another, or was signed ahead of a roster that has not come.
pub(super) fn admit(core: &Core, sheet: &Sheet, held: &Held) -> Result<(), Fault> {
    let Some(new) = mandate::given(held) else { return Ok(()) };
    // It would outrank the mandate in force without a wait, although its roster may be vetoed.
    let cluster = core.local.cluster();
    let mut members = new.seats.iter().flat_map(|seat| seat.committee.members());
    if let Some(unknown) = members.find(|member| cluster.entry_of(&member.identity).is_none()) {
        let text = format!("no roster of this node has the mandate's node {}", unknown.index);
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    let index = Mandates::new(sheet);
    let Some(rival) = index.rival(&new.prefix) else { return Ok(()) };
    let text = format!("{} shares names with the mandate for {rival}; end that first", new.prefix);
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Returns whether a posting is a confirmed mandate that the client holds.
pub(super) fn concerns(core: &Core, held: &Held, client: &PublicKey, groups: &[GroupName]) -> bool {
    let holds = |mandate| mandates::holds(&core.access, mandate, client, groups);
    held.confirmed.is_some() && mandate::given(held).is_some_and(holds)
}

/// States which of the listed mandates are in force.
pub(super) fn annex(core: &Core, listed: &[&Held]) -> Result<Vec<u8>, Fault> {
    let mut annex = InForce::default();
    for held in listed {
        let (Some(given), posting) = (mandate::given(held), held.posting.hash()) else { continue };
        if mandates::of_prefix(&core.access, &given.prefix)?.is_some_and(|(h, _)| h == posting) {
            let keys = mandated::used(&core.authority, posting, given);
            let keys = keys.map_err(|e| e.fault(&core.local))?.try_into().unwrap_or(u32::MAX);
            annex.0.push(Used { posting, keys });
        }
    }
    Ok(annex.to_bytes())
}

/// Reports on a key and on an order about it. Blocks.
pub(super) fn report(
    core: &Core,
    reader: &Reader,
    name: &KeyName,
    order: Option<&SignedOrder>,
) -> Result<Report, Fault> {
    let (local, store) = (&*core.local, &*core.local.store);
    let verdict = order.map(|order| verdict(core, reader, order)).transpose()?.flatten();
    let held = mandates::over(&core.access, name)?.filter(|(_, mandate)| match reader {
        Reader::Party => true,
        Reader::Client(client, groups) => mandates::holds(&core.access, mandate, client, groups),
    });
    let facts = held.map(|(_, mandate)| facts(store, &mandate.prefix, name)).transpose();
    Ok(Report { verdict, facts: facts.map_err(|e| e.fault(local))?.flatten() })
}

/// Tells whoever has a holder's order whether it is held, and only its signer why not.
fn verdict(core: &Core, reader: &Reader, signed: &SignedOrder) -> Result<Option<Verdict>, Fault> {
    let local = &*core.local;
    if !is_mandated(&signed.0.body) {
        return Ok(None);
    }
    let hash = order_hash(local.fingerprint(), &signed.0.body);
    let ruled = |ruling, reason| Ok(Some(Verdict { ruling, reason }));
    if answers::acknowledged(&*local.store, &hash).map_err(|e| e.fault(local))? == Holds::Whole {
        return ruled(Ruling::Held, String::new());
    }
    let order = match VerifiedOrder::verify(&local.cluster(), signed) {
        Ok(order) => order,
        Err(error @ OrderError::Roster(_)) => return ruled(Ruling::Behind, error.to_string()),
        Err(error) => return ruled(Ruling::Outside, error.to_string()),
    };
    let own = order.warrant().filter(|warrant| match reader {
        Reader::Party => true,
        Reader::Client(client, _) => *client == warrant.signer,
    });
    own.map(|warrant| mandated::verdict(&core.authority, &order, &warrant)).transpose()
}

fn facts(store: &dyn Store, prefix: &KeyName, name: &KeyName) -> Read<Option<Facts>> {
    let chain = ChainId::Key(name.clone());
    let (Some(head), Some(signed)) =
        (records::head(store, &chain)?, records::head_order(store, &chain)?)
    else {
        return Ok(None);
    };
    let order = records::parse_order(&signed)?;
    let Some(terms) = Terms::from_action(&order.action) else { return Ok(None) };
    if !mandates::owns(store, prefix, name)? {
        return Ok(None);
    }
    let state = mandated::revision(store, &Revised::KeyState(name.clone()))?;
    let access = mandated::revision(store, &Revised::Access(name.clone()))?;
    let (Action::SetKeyState(state_value), Action::SetAccess(access_value)) =
        (state.value, access.value)
    else {
        return Ok(None);
    };
    Ok(Some(Facts {
        head,
        first_number: mandated::first_number(store, name)?,
        ordered: terms.newest,
        creation: is_mandated(&signed.0.body).then_some(signed),
        state: Revision { base: state.base, merges: state.merges, value: state_value },
        access: Revision { base: access.base, merges: access.merges, value: access_value },
    }))
}
