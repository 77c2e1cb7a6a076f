//! Computes the changes that resolve a fork of orders.

use super::{
    follower,
    kept::{self, Verdict},
    open, verdict,
};
use crate::{
    access::Access,
    local::Local,
    records::{self, ClientStatus, RecordError},
};
use quorate_ceremony::{
    Follow,
    chain::{Heads, follow},
};
use quorate_crypto::PublicKey;
use quorate_store::Batch;
use quorate_types::{Action, ChainId, Format, Hash, Order, ResolveFork, VerifiedOrder};

/// The uncommitted changes that resolve a fork.
#[derive(Debug, Default)]
pub(crate) struct End {
    /// Unblocks the chain, and cuts it back if it contains the losing order.
    pub(crate) batch: Batch,
    /// The winning order, if it is known here and not applied yet.
    pub(crate) joins: Option<VerifiedOrder>,
    /// Clients that only the discarded orders had added.
    pub(crate) forgotten: Vec<PublicKey>,
}

/// Computes the effect of a resolving order. The node may have seen both forked orders in either
/// sequence, one of them, or neither.
pub(crate) fn end(
    access: &Access,
    order: &VerifiedOrder,
    fork: &ResolveFork,
) -> Result<End, RecordError> {
    let local = &*access.local;
    let store = &*local.store;
    let mut batch = Batch::new();
    // Record a verdict on each order, even an unknown one, which may still arrive.
    let stays = may_decide(local, order, &fork.stays)?;
    if stays {
        batch = kept::put_verdict(batch, &fork.stays, Verdict::Stays, &order.hash());
    }
    let falls = may_decide(local, order, &fork.falls)?;
    if falls {
        batch = kept::put_verdict(batch, &fork.falls, Verdict::Falls, &order.hash());
    }
    // If the loser was applied here, every order that follows it falls with it.
    let branch = if falls { branch(local, &fork.chain, &fork.falls)? } else { Vec::new() };

    let named = [fork.stays, fork.falls];
    let cut = hashes(&branch);
    // The open fork may be a different one. It ends too if it lies on the branch that is cut.
    if let Some((first, refused)) = open(local, &fork.chain)?
        && (named.contains(&first) && named.contains(&refused) || cut.contains(&first))
    {
        batch = kept::delete_open(batch, &fork.chain);
    }
    let mut head = records::head(store, &fork.chain)?.unwrap_or_default();
    if let Some(oldest) = branch.last() {
        head = oldest.order().predecessor;
        batch = records::put_head(batch, &fork.chain, &head);
        // Mark the orders instead of deleting them: a later resolution can restore them.
        batch = cut.iter().fold(batch, records::put_cut);
    }
    let forgotten = forgotten(access, &branch)?;
    batch = forgotten.iter().fold(batch, records::delete_client);
    // `head` is the head after the cut, so the winner can take the loser's place.
    let joins = if stays { joining(local, fork, &head)? } else { None };
    Ok(End { batch, joins, forgotten })
}

/// Returns whether a resolving order decides about `named`: no verdict exists, or it overrules that
/// verdict.
fn may_decide(local: &Local, order: &VerifiedOrder, named: &Hash) -> Result<bool, RecordError> {
    let Some((_, by)) = verdict(&*local.store, named)? else { return Ok(true) };
    Ok(order.overrules(&applied(local, &by)?))
}

/// An order that was applied here.
pub(super) fn applied(local: &Local, hash: &Hash) -> Result<VerifiedOrder, RecordError> {
    let signed = records::order(&*local.store, hash)?.ok_or(RecordError::Damaged("order"))?;
    records::verified(&local.cluster(), &signed)
}

fn hashes(orders: &[VerifiedOrder]) -> Vec<Hash> {
    orders.iter().map(VerifiedOrder::hash).collect()
}

/// The most orders that are cut from a chain, so that they fit into one commit.
const MAX_CUT: usize = 3_500;

/// Returns the orders from a chain's head back to `oldest`; none if `oldest` is not in the chain.
pub(super) fn branch(
    local: &Local,
    chain: &ChainId,
    oldest: &Hash,
) -> Result<Vec<VerifiedOrder>, RecordError> {
    let store = &*local.store;
    let Some(known) = records::order(store, oldest)? else { return Ok(Vec::new()) };
    let before = records::parse_order(&known)?.predecessor;
    // A stored order may have been cut before, so check that the chain still contains it.
    if follower(store, chain, &before)? != Some(*oldest) {
        return Ok(Vec::new());
    }
    let mut orders = Vec::new();
    // Follow the predecessors from the head. A chain's first order names the zero hash.
    let mut at = records::head(store, chain)?.unwrap_or_default();
    while at != Hash::default() && orders.len() < MAX_CUT {
        let order = applied(local, &at)?;
        at = order.order().predecessor;
        let found = order.hash() == *oldest;
        orders.push(order);
        if found {
            return Ok(orders);
        }
    }
    tracing::error!(order = %oldest, MAX_CUT, "too many orders follow the discarded one: none was removed");
    Ok(Vec::new())
}

/// Returns the winning order if it continues the chain here. It may have expired, since the signers
/// of the resolution have confirmed it.
fn joining(
    local: &Local,
    fork: &ResolveFork,
    head: &Hash,
) -> Result<Option<VerifiedOrder>, RecordError> {
    let store = &*local.store;
    let signed = match kept::refused(store, &fork.stays)? {
        Some(signed) => signed,
        // An earlier resolution may have cut the order after it was applied.
        None => match records::order(store, &fork.stays)? {
            Some(signed) => signed,
            None => return Ok(None),
        },
    };
    let parsed = records::parse_order(&signed)?;
    // The winner's own roster may have been discarded since, and then it no longer verifies.
    if !records::is_under(&local.cluster(), &parsed) {
        return Ok(None);
    }
    let order = records::verified(&local.cluster(), &signed)?;
    let head = if *head == Hash::default() { None } else { Some(applied(local, head)?) };
    // A key's two chains constrain each other, so the check needs both heads.
    let beside = match fork.chain.beside() {
        Some(chain) => records::head_order(store, &chain)?,
        None => None,
    };
    let beside =
        beside.as_ref().map(|signed| records::verified(&local.cluster(), signed)).transpose()?;
    let next = order.order().chain().as_ref() == Some(&fork.chain)
        && follow(Heads { head: head.as_ref(), beside: beside.as_ref() }, &order)
            == Ok(Follow::Next);
    Ok(next.then_some(order))
}

/// Returns the clients that these orders added and that no remaining order adds.
fn forgotten(access: &Access, branch: &[VerifiedOrder]) -> Result<Vec<PublicKey>, RecordError> {
    let mut clients: Vec<PublicKey> = (branch.iter())
        .filter_map(|order| added(order.order()))
        // A revocation outlasts the fork.
        .filter(|client| access.clients.status(client) == Some(ClientStatus::Known))
        .collect();
    let store = &*access.local.store;
    let cut = hashes(branch);
    let mut orders = records::all_orders(store);
    // Usually no client is affected, and no order has to be read.
    while !clients.is_empty()
        && let Some((_, signed)) = &orders.next().transpose()?
    {
        let order = Order::from_bytes(&signed.0.body);
        let Some(client) = order.ok().as_ref().and_then(added) else { continue };
        let hash = records::verified(&access.local.cluster(), signed)?.hash();
        if clients.contains(&client) && !cut.contains(&hash) && !records::is_cut(store, &hash)? {
            clients.retain(|c| *c != client);
        }
    }
    Ok(clients)
}

fn added(order: &Order) -> Option<PublicKey> {
    match &order.action {
        Action::AddClient { client, .. } => Some(*client),
        _ => None,
    }
}
