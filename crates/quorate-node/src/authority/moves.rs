//! Keeps schedules, mandates and renewals from undoing a move.
//!
//! The first two name a committee once, and create versions for years. Operators may have drained a
//! node or raised a threshold since.

use super::{Authority, widening::is_overtaken};
use crate::{
    access::mandates::newest_creation,
    cooling,
    lifecycle::states,
    local::{Local, counts::Mark},
    records::{self, Read, RecordError},
};
use quorate_board::Section;
use quorate_ceremony::{Request, VersionState};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::Store;
use quorate_types::{
    Action, ChainId, Committee, CreateKey, Format, KeyName, Order, RotateKey, Terms,
    mandate::{Warrant, is_mandated},
    order::order_hash,
    schedule::{committee, moved_since, undoes},
    sequel,
};

/// Checks a step that would begin to create a scheduled version.
pub(crate) fn check_step(
    local: &Local,
    request: &Request,
    state: &VersionState,
) -> Result<(), Fault> {
    // With an attempt or a record, a creation's step only repeats an answer.
    let is_new = state.attempt.is_none() && state.record.is_none();
    let (Request::Prepare(prepare), true) = (request, is_new) else { return Ok(()) };
    let order = Order::from_bytes(&prepare.order.0.body).ok().filter(|_| prepare.descent.is_none());
    let Some(Order { action: Action::RotateKey(rotate), .. }) = order else { return Ok(()) };
    let name = rotate.name();
    let text = if is_left_behind(&*local.store, &rotate).map_err(|e| e.fault(local))? {
        format!(
            "{name} has moved since its schedule of versions was ordered: quorate key \
             schedule-rotation {name} --again"
        )
    } else if is_about_to_move(local, name)? {
        format!("a move of {name} cools off, and its next version waits for that")
    } else {
        return Ok(());
    };
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Refuses the move of a renewal if it lowers the threshold that operators last ordered. Its signers
/// have agreed to other identities, and to nothing else.
pub(crate) fn check_sequel(
    local: &Local,
    request: &Request,
    state: &VersionState,
) -> Result<(), Fault> {
    let (signed, parent, earlier) = match request {
        // The step verifies these, and the next one goes by what this node has stored.
        Request::Prepare(prepare) => {
            let parent = prepare.descent.as_ref().map(|descent| descent.parent());
            (Some(&prepare.order), parent, &prepare.earlier[..])
        }
        Request::Deal(_) => (state.order.as_ref(), state.in_force(), &[][..]),
        _ => return Ok(()),
    };
    let order = signed.and_then(|signed| Order::from_bytes(&signed.0.body).ok());
    let Some((order, parent)) = order.filter(sequel::is_part).zip(parent) else { return Ok(()) };
    let Action::Reshare(to) = &order.action else { return Ok(()) };
    let (epoch, mut applied, mut hash) =
        (&parent.certificate.public, Vec::new(), order.predecessor);
    let sent = earlier.iter().map(|link| (order_hash(&order.fingerprint, &link.0.body), link));
    let sent: std::collections::BTreeMap<_, _> = sent.collect();
    loop {
        let stored = records::order(&*local.store, &hash).map_err(|e| e.fault(local))?;
        let link = stored.as_ref().or(sent.get(&hash).copied());
        let link = link.and_then(|link| Order::from_bytes(&link.0.body).ok()).filter(|link| {
            Terms::from_action(&link.action).is_some_and(|t| t.first_number > epoch.epoch.number)
        });
        let Some(link) = link else { break };
        hash = link.predecessor;
        applied.push(link);
    }
    let unfinished = sequel::unfinished(epoch, applied);
    let least = unfinished.as_ref().and_then(committee).unwrap_or(&epoch.committee).threshold();
    let (name, got) = (&to.name, to.committee.threshold());
    if got >= least {
        return Ok(());
    }
    let text = format!(
        "a renewal must not lower the threshold of {name} from {least} to {got}; run quorate cluster \
         renew of this release"
    );
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

/// Returns whether a key has moved since its schedule of versions was drafted.
pub(crate) fn is_left_behind(store: &dyn Store, rotate: &RotateKey) -> Read<bool> {
    let (name, mut chain_failure, mut birth_failure) = (rotate.name(), None, None);
    let orders = chain(store, name)?.map_while(|o| o.map_err(|e| chain_failure = Some(e)).ok());
    let birth = |version| {
        let record = records::record(store, name, version).map_err(|e| birth_failure = Some(e));
        Some(record.ok()??.certificate.public.committee)
    };
    let has_moved = moved_since(rotate, orders.map(|(order, _)| order), birth).is_some();
    chain_failure.or(birth_failure).map_or(Ok(has_moved), Err)
}

/// Returns whether a move of a key is announced and can still take effect. It would miss a new
/// version, and a holder's order would take its place in the chain.
pub(super) fn is_about_to_move(local: &Local, name: &KeyName) -> Result<bool, Fault> {
    let (store, failed) = (&*local.store, |e: RecordError| e.fault(local));
    let head = records::head(store, &ChainId::Key(name.clone())).map_err(failed)?;
    for held in local.sheet(Section::Waiting)?.live(local.now().wall) {
        let hash = held.posting.hash();
        if let Some(order) = held.posting.order()
            && matches!(order.action, Action::Reshare(_))
            && Some(order.predecessor) == head
            && !is_overtaken(local, order).map_err(failed)?
            && cooling::settled(local, |counts, _| counts.marks.get(&hash) != Some(&Mark::Vetoed))?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether a holder's next version would undo what operators have done since its last one.
pub(super) fn is_undone_by(store: &dyn Store, create: &CreateKey) -> Read<bool> {
    let moved = since_holder(store, &create.name)?;
    Ok(moved.is_some_and(|[before, after]| undoes([&before, &after], &create.committee)))
}

/// Returns whether operators have taken a key of this very mandate off this node, and all others too.
pub(super) fn is_drained(authority: &Authority, warrant: &Warrant) -> Read<bool> {
    if authority.keys.greatest_threshold().is_some() {
        return Ok(false);
    }
    let (store, me, mandate) =
        (&*authority.local.store, authority.local.index(), warrant.mandate());
    for name in records::key_names_after(store, mandate.prefix.as_str()) {
        let name = name?;
        if !mandate.covers(&name) {
            break;
        }
        if let Some([before, after]) = since_holder(store, &name)?
            && before.member(me).is_some()
            && after.member(me).is_none()
            && states::tombstone(store, &name)?.is_none()
            && let Some(creation) = newest_creation(store, &name, |_| true)?
            && Warrant::from_order(&creation)
                .is_some_and(|w| w.posting_hash() == warrant.posting_hash())
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the committee of the holder's last version, and the one that operators have since ordered
/// for the newest.
fn since_holder(store: &dyn Store, name: &KeyName) -> Read<Option<[Committee; 2]>> {
    let mut after = None;
    for link in chain(store, name)? {
        let (order, is_holders) = link?;
        let Some(terms) = Terms::from_action(&order.action) else { break };
        if is_holders {
            return Ok(after.map(|after| [terms.committee.clone(), after]));
        }
        if terms.version == terms.newest {
            after.get_or_insert_with(|| terms.committee.clone());
        }
    }
    Ok(None)
}

/// Reads a key's orders, newest first, each with whether a holder has signed it.
fn chain(store: &dyn Store, name: &KeyName) -> Read<impl Iterator<Item = Read<(Order, bool)>>> {
    let mut next = records::head(store, &ChainId::Key(name.clone()))?;
    Ok(std::iter::from_fn(move || {
        let signed = records::order(store, &next.take()?).transpose()?;
        Some(signed.and_then(|signed| {
            let order = records::parse_order(&signed)?;
            next = Some(order.predecessor);
            Ok((order, is_mandated(&signed.0.body)))
        }))
    }))
}
