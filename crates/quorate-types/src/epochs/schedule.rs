//! The rules of standing orders that nodes, coordinators and commands share. Not a stable interface.
//!
//! A reshare names the public key of its version, so it cannot refresh a version that does not exist
//! yet. Instead, a schedule of versions can refresh the versions that it creates. Its action has no
//! field for that, so the interval and the end are in the order's nonce, which operators sign too.

use crate::{
    cluster::roster::Roster,
    committees::committee::Committee,
    epochs::{absence, certificate::EpochPublic},
    ids::{KeyVersion, Millis, NodeIndex},
    orders::{
        order::{Action, NUMBERS_PER_ORDER, Order, VerifiedOrder},
        reshare::{MAX_SCHEDULE, REPEAT_EVERY, Repeat},
        rotate::RotateKey,
        terms::Terms,
    },
};

/// Returns the refresh schedule that an order states for a key version.
#[must_use]
pub fn refresh(order: &Order, version: KeyVersion) -> Option<Repeat> {
    Terms::of_version(&order.action, version)?.repeat.or_else(|| refresh_of_new_versions(order))
}

/// Returns the refresh schedule of the versions that a schedule of versions creates.
#[must_use]
pub fn refresh_of_new_versions(order: &Order) -> Option<Repeat> {
    let Action::RotateKey(_) = order.action else { return None };
    let (every, rest) = order.nonce.strip_prefix(MARKER)?.split_first_chunk()?;
    let every = u32::from_be_bytes(*every);
    let until = Millis(u64::from_be_bytes(*rest.first_chunk()?));
    // Any nonce is valid, so values outside the limits cannot be an error. They state no schedule.
    let is_in_time = order.issued_at < until && until <= order.issued_at.plus(MAX_SCHEDULE);
    (REPEAT_EVERY.contains(&every) && is_in_time).then(|| for_new_versions(every, until))
}

/// Builds a refresh schedule for [`state_refresh`]. It may use all epoch numbers of its order.
#[must_use]
pub const fn for_new_versions(every: u32, until: Millis) -> Repeat {
    Repeat { every, times: NUMBERS_PER_ORDER as u16, until }
}

/// Makes a schedule of versions refresh the versions that it creates. 14 bytes of the nonce stay
/// random.
pub fn state_refresh(order: &mut Order, repeat: &Repeat) {
    let stated = [MARKER, &repeat.every.to_be_bytes(), &repeat.until.0.to_be_bytes()].concat();
    order.nonce[..stated.len()].copy_from_slice(&stated);
}

/// Returns whether an order refreshes the versions that it creates without the cluster's rule: on a
/// schedule, or to complete them.
#[must_use]
pub fn refreshes_own_versions(order: &Order) -> bool {
    refresh_of_new_versions(order).is_some() || absence::is_allowed(order)
}

/// Returns the terms under which an order moves the shares of the key version that `epoch` is of.
///
/// An order that has created a version can refresh it on the same nodes. Only those nodes know whether
/// that is due, and a verifier need not: the `q` members that sign such an epoch have the key.
#[must_use]
pub fn move_terms<'a>(order: &'a VerifiedOrder, epoch: &'a EpochPublic) -> Option<Terms<'a>> {
    let terms = order.terms_of(epoch.version)?;
    if !terms.is_birth() {
        return Some(terms);
    }
    let (public_key, repeat) = (Some(epoch.public_key()), refresh_of_new_versions(order.order()));
    Some(Terms { public_key, dealer: None, repeat, ..terms })
}

/// Returns the committee to which an order deals.
#[must_use]
pub fn committee(order: &Order) -> Option<&Committee> {
    Terms::stated(&order.action).map(|terms| terms.committee)
}

/// Returns the members of an order's committee whose identities are not in `roster`. While there is
/// one, the order's schedule waits.
#[must_use]
pub fn retired(order: &Order, roster: &Roster) -> Vec<NodeIndex> {
    let members = committee(order).into_iter().flat_map(Committee::members);
    members
        .filter(|member| roster.node(member.index).is_none_or(|n| n.identity != member.identity))
        .map(|member| member.index)
        .collect()
}

/// Returns whether two committees have the same indices and threshold. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn is_same_place(a: &Committee, b: &Committee) -> bool {
    a.threshold() == b.threshold() && a.indices().eq(b.indices())
}

/// Returns whether `next` has a node that a move has left, or lacks the threshold that it has raised.
/// Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn undoes([before, after]: [&Committee; 2], next: &Committee) -> bool {
    let mut left = before.members().iter().filter(|member| after.member(member.index).is_none());
    left.any(|member| next.members().contains(member))
        || after.threshold() > before.threshold().max(next.threshold())
}

/// Returns the order that has put a key elsewhere since its schedule of versions was drafted. While
/// there is one, the schedule waits. `chain` has the key's orders, newest first, and `birth` returns
/// the first committee of a version. Not a stable interface.
#[doc(hidden)]
pub fn moved_since(
    rotate: &RotateKey,
    mut chain: impl Iterator<Item = Order>,
    birth: impl FnOnce(KeyVersion) -> Option<Committee>,
) -> Option<Order> {
    // A schedule's epoch numbers lie above those of all orders that its author knew. Times of issue
    // would miss a move that was still cooling off.
    let is_known = |terms: Terms<'_>| terms.first_number < rotate.create.first_number;
    let last = chain.find(|order| {
        Terms::from_action(&order.action).is_some_and(|t| is_known(t) || t.version == t.newest)
    })?;
    let now = Terms::from_action(&last.action)?;
    if is_known(now) || is_same_place(now.committee, &rotate.create.committee) {
        return None;
    }
    if now.version >= rotate.create.version {
        return Some(last);
    }
    // Operators may have meant the new versions for other nodes, and only refreshed an old one.
    let then = chain.find_map(|order| {
        let terms = Terms::from_action(&order.action)?;
        (is_known(terms) && terms.version == now.version).then(|| terms.committee.clone())
    });
    let then = then.or_else(|| birth(now.version));
    then.is_none_or(|then| !is_same_place(&then, now.committee)).then_some(last)
}

/// The kind and the version with which a nonce begins if it states a refresh schedule.
const MARKER: &[u8] = b"QRFR\x00\x01";
