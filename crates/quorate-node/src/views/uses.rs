//! Answers a reader's signed query with a signed page of the log's uses.

mod digests;
mod search;
mod sight;

use crate::{
    archive::former::FormerLog,
    core::Core,
    lifecycle::states,
    local::Local,
    log::tree,
    records::{self, Read},
};
use quorate_crypto::{PublicKey, Signature, hash::Label};
use quorate_rpc::{
    Fault, FaultKind, array64,
    v1::{ReadUsesRequest, ReadUsesResponse},
};
use quorate_store::Store;
use quorate_types::{
    ChainId, Format, KeyName, Millis, SignedOrder,
    terms::Terms,
    uses::{MAX_CLOCK_WINDOW, MAX_PAGE, PAGE_BYTES, UsePage, UseQuery},
};
use search::Hits;
use sight::{Answer, Sight};

/// Returns the page for a query. Blocks, so it must not run on an async thread.
pub(crate) fn read(
    core: &Core,
    peer: PublicKey,
    request: &ReadUsesRequest,
) -> Result<ReadUsesResponse, Fault> {
    let local = &*core.local;
    let query = authenticate(local, peer, request)?;
    // The reader who signed determines the visible entries, not the coordinator that relays.
    let sight = Sight::new(core, query.reader, &request.statements)?;
    let mut former = query.former().map(|prefix| former_log(core, prefix)).transpose()?;
    let mut orders = Vec::new();
    if let Some(key) = &query.selection.key {
        // A former identity may have served a key that was destroyed before this one's time.
        if former.is_none() || !sight.owns(key)? {
            admit_key(local, &sight, key)?;
        }
        if query.with_orders {
            orders = committee_orders(&*local.store, key, query.selection.until)
                .map_err(|e| e.fault(local))?;
        }
    }
    let answer = sight.answer(&query, request.refuses_partial)?;
    if answer == Answer::Refusal {
        return Err(sight::refusal(&query.reader));
    }
    // The time comes first, so the tree has every entry that was durable by then.
    let at = local.now().wall;
    let head = former.as_ref().map_or_else(|| tree::head(&core.log), |log| Ok(log.head))?;
    let only_lists = query.wants_lists() || answer == Answer::ListsOnly;
    let Hits { entries, rest, mut unseen_until } =
        search::run(core, former.as_mut(), &query, only_lists, head.size)?;
    if answer == Answer::ListsOnly {
        // With no list left to show, the refusal can give the reason. That of a search by
        // identifiers would end the reader's whole pass.
        if entries.is_empty() && rest.is_empty() && query.selection.ids.is_empty() {
            return Err(sight::refusal(&query.reader));
        }
        // This is the only mark of an incomplete page that such a reader knows.
        unseen_until = Some(at.plus(MAX_CLOCK_WINDOW));
    }
    let indices: Vec<u64> = entries.iter().map(|entry| entry.index).collect();
    let proof = match &mut former {
        _ if indices.is_empty() => Vec::new(),
        Some(log) => log.prove(&indices)?,
        None => tree::batch(&core.log, &indices, head.size)?,
    };
    let page = UsePage {
        query: query.hash(),
        at,
        window: u64::try_from(local.window.as_millis()).unwrap_or(u64::MAX),
        checkpoint: former
            .map_or_else(|| tree::sign(local, head).to_string(), |log| log.checkpoint),
        archived_until: unseen_until,
        proof,
        entries,
        rest,
        orders,
    }
    .to_bytes();
    // The proof shows only that the entries exist. The signature holds the node to omissions too.
    let signature = local.identity.sign(Label::SIG_USE_PAGE, local.fingerprint().as_bytes(), &page);
    Ok(ReadUsesResponse { page, signature: signature.0.to_vec() })
}

/// Opens the log of the former identity that begins with these bytes.
pub(crate) fn former_log(core: &Core, prefix: &[u8]) -> Result<FormerLog, Fault> {
    let none = || Fault::new(FaultKind::NotFound, "this node keeps no former log");
    // This is read first: the erasure puts the log in place before it removes the old home.
    let is_awaited = core.keys.renewals.has_former_home();
    match core.archive.former.get().ok_or_else(none)?.open(&core.local, prefix) {
        // A follower gives up a log that is not found.
        Err(fault) if fault.kind == FaultKind::NotFound && is_awaited => {
            Err(Fault::unavailable("the former log is served once the old home is erased"))
        }
        opened => opened,
    }
}

fn authenticate(
    local: &Local,
    peer: PublicKey,
    request: &ReadUsesRequest,
) -> Result<UseQuery, Fault> {
    let query = UseQuery::from_bytes(&request.query).map_err(|e| Fault::invalid(e.to_string()))?;
    // A query never expires, so only parties that may read the whole log anyway may relay one.
    if peer != query.reader && !local.conducts(&peer) {
        return Err(Fault::denied("queries come from their reader or a coordinator of the roster"));
    }
    // The signature proves the reader, whichever party has delivered the query.
    let signature = Signature(array64("signature", &request.signature)?);
    (query.reader.verify(
        Label::SIG_USE_QUERY,
        local.fingerprint().as_bytes(),
        &request.query,
        &signature,
    ))
    .map_err(|_| {
        Fault::new(
            FaultKind::Unauthenticated,
            "the query is not signed by its reader for this cluster",
        )
    })?;
    Ok(query)
}

/// Refuses an unknown key and a key of others. An empty page would imply that nobody has used it.
fn admit_key(local: &Local, sight: &Sight<'_>, key: &KeyName) -> Result<(), Fault> {
    let store = &*local.store;
    // A destroyed key counts as existing, since its uses are still in the log.
    let exists = records::head(store, &ChainId::Key(key.clone()))
        .and_then(|head| Ok(head.is_some() || states::tombstone(store, key)?.is_some()));
    if !exists.map_err(|e| e.fault(local))? {
        return Err(Fault::new(FaultKind::NotFound, format!("no key has the name {key}")));
    }
    if sight.owns(key)? { Ok(()) } else { Err(Fault::not_granted()) }
}

/// Returns the newest orders before a time that state a committee of the key.
fn committee_orders(
    store: &dyn Store,
    key: &KeyName,
    until: Option<Millis>,
) -> Read<Vec<SignedOrder>> {
    let mut orders = Vec::new();
    let mut bytes = 0;
    // Walk both chains backwards from their heads, until the page is full.
    for chain in [ChainId::Rotation(key.clone()), ChainId::Key(key.clone())] {
        let mut next = records::head_order(store, &chain)?;
        while let Some(signed) = next.filter(|_| orders.len() < MAX_PAGE && bytes < PAGE_BYTES) {
            let order = records::parse_order(&signed)?;
            next = records::order(store, &order.predecessor)?;
            if Terms::stated(&order.action).is_some()
                && until.is_none_or(|until| order.issued_at < until)
            {
                bytes += signed.to_bytes().len();
                orders.push(signed);
            }
        }
    }
    // A wrong clock can date a use before the order that created its key.
    if orders.is_empty() && until.is_some() {
        return committee_orders(store, key, None);
    }
    Ok(orders)
}
