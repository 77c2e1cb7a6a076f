//! Catches up on missed orders of a chain, page by page and regardless of their age.
//!
//! Each order names its predecessor by hash, so proof that one order is valid covers all earlier
//! ones. The node therefore checks expiry and roster only for the newest order. Pages arrive newest
//! first, and each names the next. The node remembers one hash for each page, and applies the pages
//! when they are sent again, oldest first.
//!
//! A late order is accepted if the seal has it or peers vouch for it ([`admission`]).

use super::{Orders, forks};
use crate::{
    authority::admission,
    local::Local,
    orders,
    records::{self, RecordError},
    sync::lock,
};
use quorate_ceremony::chain::{Heads, follow as follows};
use quorate_rpc::{
    Fault, FaultKind, array32,
    v1::{FollowChainRequest, FollowChainResponse, ReadChainRequest, ReadChainResponse},
};
use quorate_types::{Format, Hash, Order, VerifiedOrder};
use std::{collections::VecDeque, sync::Mutex};

/// The most orders on a page: with their marks they fit into one commit.
const PAGE: u32 = 256;
/// The most pages whose first hash is remembered, enough for a million orders. Beyond that the
/// oldest hash is dropped, and its chain must be sent again.
const MAX_PROMISED: usize = 4096;

/// Hashes of missing orders that are known to be valid, because a valid later order names them.
#[derive(Debug, Default)]
pub(crate) struct Promised(Mutex<VecDeque<Hash>>);

impl Promised {
    fn add(&self, order: Hash) {
        let mut orders = lock(&self.0);
        if orders.contains(&order) {
            return;
        }
        // A full list forgets its oldest order.
        if orders.len() >= MAX_PROMISED {
            orders.pop_front();
        }
        orders.push_back(order);
    }

    fn has(&self, order: &Hash) -> bool {
        lock(&self.0).contains(order)
    }

    fn forget(&self, order: &Hash) {
        lock(&self.0).retain(|known| known != order);
    }
}

/// Returns an applied order and its predecessors, newest first, as many as fit on a page.
pub(crate) fn read(local: &Local, request: &ReadChainRequest) -> Result<ReadChainResponse, Fault> {
    let newest = Hash(array32("order", &request.order)?);
    // An order that lost a fork is still stored, but must not spread to other nodes.
    if !forks::holds(local, &newest)? {
        let text = format!("order {newest} does not hold here");
        return Err(Fault::new(FaultKind::NotFound, text));
    }
    let failed = |e: RecordError| e.fault(local);
    let size = if request.page_size == 0 { PAGE } else { request.page_size.min(PAGE) } as usize;
    let mut page = Vec::new();
    let mut bytes = 0;
    let mut next = newest;
    // A node that joined later may hold no order before the first one that it took.
    while let Some(signed) = records::order(&*local.store, &next).map_err(failed)? {
        let encoded = signed.to_bytes();
        // Eight bytes cover the protobuf framing of an entry.
        bytes += encoded.len() + 8;
        // Always return at least one order, so that the caller makes progress.
        if bytes > orders::PAGE_BYTES && !page.is_empty() {
            break;
        }
        page.push(encoded);
        let order = Order::from_bytes(&signed.0.body);
        let order = order.map_err(|_| failed(RecordError::Damaged("order")))?;
        next = order.predecessor;
        if order.chain().is_none() || next == Hash::default() || page.len() >= size {
            break;
        }
    }
    Ok(ReadChainResponse { orders: page })
}

/// Applies a page, or reports which order must be delivered before it.
pub(crate) fn follow(
    orders: &Orders,
    request: &FollowChainRequest,
) -> Result<FollowChainResponse, Fault> {
    follow_verified(orders, &linked(&orders.local, &request.orders)?)
}

/// Locks the chain, and then does the work of [`follow`] for a page that [`linked`] has verified.
pub(crate) fn follow_verified(
    orders: &Orders,
    page: &[VerifiedOrder],
) -> Result<FollowChainResponse, Fault> {
    let local = &*orders.local;
    let newest = page.first().ok_or_else(|| Fault::invalid("a page needs at least one order"))?;
    if newest.order().chain().is_none() {
        let applied = u32::from(orders::submit_verified(orders, newest)? == orders::Applied::Now);
        return Ok(FollowChainResponse { applied, ..FollowChainResponse::default() });
    }
    let _held = local.locks.hold(orders::subjects(newest).collect());
    // The page was verified before the lock was taken, and its roster may have been discarded
    // since.
    page.iter().try_for_each(|order| orders::still_counts(local, order))?;
    let missed = until_held(local, page)?;
    // Another coordinator may have delivered the whole page already.
    let Some(oldest) = missed.last() else {
        orders.promised.forget(&newest.hash());
        return Ok(FollowChainResponse::default());
    };
    // A valid later order names a promised one, which proves it at any age.
    if !orders.promised.has(&newest.hash()) {
        admission::check(&orders.authority, newest)?;
    }
    let before = oldest.order().predecessor;
    if let Some(proven) = crate::authority::widening::check_chain(&orders.authority, missed.iter())?
    {
        orders.authority.vouched.note_predecessor(before, &proven, local.cluster().roster_hash());
    }
    if before != Hash::default() && !forks::holds(local, &before)? {
        // A gap remains. Remember the hash, so that the next page needs no proof of its age.
        orders.promised.add(before);
        let missing = before.as_bytes().to_vec();
        return Ok(FollowChainResponse { missing, ..FollowChainResponse::default() });
    }
    forks::give_way(orders, missed)?;
    // The page joins the stored chain. It came newest first, and is applied oldest first.
    let missed: Vec<&VerifiedOrder> = missed.iter().rev().collect();
    let (fitting, refused) = fitting(orders, &missed)?;
    // Apply the valid beginning even if a later order is refused, so that the node makes progress.
    orders::apply(orders, fitting)?;
    // After a refusal the promise is kept, so that the page can be sent again.
    if refused.is_none() {
        orders.promised.forget(&newest.hash());
    }
    let applied = u32::try_from(fitting.len()).unwrap_or(u32::MAX);
    let refused = refused.map_or_else(String::new, |fault| fault.message);
    Ok(FollowChainResponse { applied, missing: Vec::new(), refused })
}

/// Verifies the orders of a page, and that each one names the next as its predecessor.
pub(crate) fn linked(local: &Local, page: &[Vec<u8>]) -> Result<Vec<VerifiedOrder>, Fault> {
    if page.len() > PAGE as usize {
        return Err(Fault::invalid(format!("a page has at most {PAGE} orders")));
    }
    let mut orders: Vec<VerifiedOrder> = Vec::with_capacity(page.len());
    for bytes in page {
        let order = orders::read(local, bytes)?;
        // A page runs from newer to older orders, all within one chain.
        if let Some(later) = orders.last()
            && (later.order().predecessor != order.hash()
                || later.order().chain().is_none()
                || later.order().chain() != order.order().chain())
        {
            return Err(Fault::invalid("each order of a page must name the next one"));
        }
        orders.push(order);
    }
    Ok(orders)
}

/// Returns the beginning of a page, up to the first order that is already applied.
fn until_held<'a>(local: &Local, page: &'a [VerifiedOrder]) -> Result<&'a [VerifiedOrder], Fault> {
    for (at, order) in page.iter().enumerate() {
        if forks::holds(local, &order.hash())? {
            return Ok(&page[..at]);
        }
    }
    Ok(page)
}

/// Returns the orders, oldest first, that continue the stored chain, and the reason why the next
/// one does not.
fn fitting<'a, 'b>(
    orders: &Orders,
    run: &'a [&'b VerifiedOrder],
) -> Result<(&'a [&'b VerifiedOrder], Option<Fault>), Fault> {
    let local = &*orders.local;
    let Some(first) = run.first() else { return Ok((run, None)) };
    // Only the oldest order follows a stored one, so only it can be checked against the store.
    let fits = match forks::fell(local, &first.hash())? {
        Some(fault) => Err(fault),
        None => orders::fits(&orders.authority, first),
    };
    match fits {
        Ok(false) => {}
        // The order would change nothing here.
        Ok(true) => return Ok((&[], None)),
        Err(fault) => return Ok((&[], Some(fault))),
    }
    // A key's chain and its rotation chain constrain each other, so the other head counts too.
    let beside = match first.order().chain().and_then(|chain| chain.beside()) {
        Some(chain) => records::head_order(&*local.store, &chain).map_err(|e| e.fault(local))?,
        None => None,
    };
    let beside = beside.map(|signed| orders::read(local, &signed.to_bytes())).transpose()?;
    // The rest follow orders that are not stored yet, so check each against its neighbour in the
    // run.
    for (at, pair) in run.windows(2).enumerate() {
        let heads = Heads { head: Some(pair[0]), beside: beside.as_ref() };
        let fault = match forks::fell(local, &pair[1].hash())? {
            Some(fault) => Some(fault),
            None => follows(heads, pair[1])
                .map_err(|e| Fault::new(FaultKind::InvalidArgument, e.to_string()))
                .and_then(|_| orders::check_public_key(local, pair[1]))
                .err(),
        };
        if fault.is_some() {
            return Ok((&run[..=at], fault));
        }
    }
    Ok((run, None))
}
