//! The use of a hybrid key's seat: the words that follow the partials of an answer.

use super::{ReadyKey, ShareKind, evaluator::Items};
use crate::access::{Denial, bad_item};
use quorate_crypto::{
    subsets::sets_of_seat,
    tdh2::{
        Binding,
        hybrid::{self, SLOT_LEN},
    },
    wrap::Scope,
};
use quorate_host::cores::spread;
use quorate_types::{
    Fingerprint, Operation, RefusalReason, RequestHead, ciphertext::head_of_item,
    request::MAX_ITEMS,
};
use zeroize::Zeroizing;

/// The part of each item that the seat needs: a nonce, or the seat's slot. Empty for other keys.
#[derive(Default)]
pub(crate) struct Inputs(Vec<Vec<u8>>);

/// Returns the bytes that follow the head in each item of a request to decrypt.
pub(crate) fn slots_len(key: &ReadyKey) -> usize {
    let create = key.create();
    if create.scheme().is_hybrid() { create.committee.size() * SLOT_LEN } else { 0 }
}

/// Takes the inputs from items that have passed their other checks.
pub(crate) fn check(
    operation: Operation,
    items: &[Vec<u8>],
    key: &ReadyKey,
) -> Result<Inputs, Denial> {
    let seat = key.share().and_then(|share| share.seat.as_ref());
    let Some((seat, layout)) = seat.zip(key.create().committee.layout()) else {
        return Ok(Inputs::default());
    };
    let wraps = operation == Operation::Wrap;
    let most = MAX_ITEMS / (1 + if wraps { sets_of_seat(layout) } else { 1 });
    if items.len() > most {
        return Err(bad_item(most));
    }
    if wraps {
        return Ok(Inputs(items.to_vec()));
    }
    // A seat with a wrong public key would answer wrongly, and be taken for a liar.
    seat.key.as_ref().ok_or(RefusalReason::NoShare)?;
    let slot = |(at, item): (usize, &Vec<u8>)| {
        let (slots, _) = item[head_of_item(item).len()..].as_chunks::<SLOT_LEN>();
        slots.get(seat.number).map(Vec::from).ok_or(bad_item(at))
    };
    items.iter().enumerate().map(slot).collect::<Result<_, _>>().map(Inputs)
}

/// Returns the seat's words, which are the same under every epoch.
pub(crate) fn words(
    fingerprint: &Fingerprint,
    head: &RequestHead,
    key: &ReadyKey,
    (items, Inputs(inputs)): (&Items, &Inputs),
) -> Zeroizing<Vec<[u8; 32]>> {
    let Some(share) = key.share() else { return Zeroizing::default() };
    let Some(seat) = &share.seat else { return Zeroizing::default() };
    let (fingerprint, name) = (fingerprint.as_bytes(), head.key.as_str().as_bytes());
    let (version, label) = (head.version.get(), head.context.label());
    match (items, &share.kind, &seat.key) {
        (Items::Decrypt(verified), ShareKind::Ristretto { key: point, .. }, Some(seat_key)) => {
            let binding = Binding::new(fingerprint, name, version, point);
            Zeroizing::new(spread(verified, |at, part| {
                let slots = inputs[at..].iter().filter_map(|slot| slot.first_chunk());
                let share = |(verified, slot)| {
                    hybrid::share(&binding, &label, verified, (seat.number, slot), seat_key)
                };
                part.iter().zip(slots).map(share).collect()
            }))
        }
        (Items::Wrap(_), ..) => {
            let scope = Scope::new(fingerprint, name, version, &label);
            // The buffer must not grow, which would leave values in freed memory.
            let each = share.public.committee.layout().map_or(0, sets_of_seat);
            let mut words = Zeroizing::new(Vec::with_capacity(each * inputs.len()));
            let nonces = inputs.iter().filter_map(|nonce| nonce.first_chunk());
            words.extend(nonces.flat_map(|nonce| scope.values(&seat.sets, nonce)));
            words
        }
        _ => Zeroizing::default(),
    }
}
