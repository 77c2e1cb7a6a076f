//! The fetching and verification of one page of one node's log.

use super::Use;
use crate::{
    client::Client,
    error::{Culprit, Error, NodeRef},
    network::{failover::first_success, routes::Route, transport::SignedBytes},
};
use quorate_audit::{LogCheckpoint, Note, VerifierKey, leaf_hash, verify_batch};
use quorate_crypto::hash::Label;
use quorate_host::cores;
use quorate_rpc::Deadline;
use quorate_types::{
    AuditEntry, Event, Fingerprint, Format, Hash, KeyName, Member, Millis, SignedOrder,
    digests::{DigestList, ItemDigest},
    uses::{LoggedUse, PageEntry, UsePage, UseQuery, UseSelection},
};
use rand::Rng;
use std::{
    collections::{HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

/// Creates a query with a fresh nonce.
pub(super) fn query(
    client: &Client,
    selection: UseSelection,
    indices: Range<u64>,
    limit: usize,
) -> UseQuery {
    let mut nonce = [0; 32];
    rand::rng().fill_bytes(&mut nonce);
    nonce[..UseQuery::KNOWS_TALLIES.len()].copy_from_slice(&UseQuery::KNOWS_TALLIES);
    nonce[8..16].copy_from_slice(&UseQuery::WANTS_DIGESTS);
    let limit = u16::try_from(limit).unwrap_or(u16::MAX);
    UseQuery {
        reader: client.identity(),
        nonce,
        selection,
        indices,
        newest_first: false,
        limit,
        with_orders: false,
    }
}

/// Fetches a page that the node has signed for this query. Any defect in it is the node's own.
pub(super) async fn fetch(
    client: &Client,
    node: &Member,
    query: &UseQuery,
) -> Result<UsePage, Error> {
    let fingerprint = *client.cluster().fingerprint();
    let bytes = query.to_bytes();
    // The query is signed, so the node knows its reader even through a coordinator.
    let signature = client.0.identity.sign(Label::SIG_USE_QUERY, fingerprint.as_bytes(), &bytes);
    let signed = &(bytes, signature);
    let open = |(bytes, signature): SignedBytes| {
        node.identity
            .verify(Label::SIG_USE_PAGE, fingerprint.as_bytes(), &bytes, &signature)
            .ok()?;
        // The query's hash covers its nonce and selection, so no older or narrower page passes.
        UsePage::from_bytes(&bytes).ok().filter(|page| page.query == query.hash())
    };
    let ask = |route: Route| async move {
        let transport = route.transport();
        let party = transport.party();
        let response =
            transport.uses(node.index, signed.clone(), Deadline::after(client.0.timeout)).await;
        let page =
            open(response.map_err(|fault| Error::party(&party, fault))?).ok_or_else(|| {
                Error::coordinator(&party, "sent a page that the node did not sign for this query")
            })?;
        // Later pages try this route first.
        client.0.routes.prefer(&route);
        Ok(page)
    };
    first_success(client.0.routes.in_order(), Error::may_succeed_elsewhere, ask).await
}

/// Fetches the newest orders before a time that state a key's committees, as one node has signed their
/// list. They are not verified yet.
pub(super) async fn orders(
    client: &Client,
    node: &Member,
    key: &KeyName,
    until: Option<Millis>,
) -> Result<Vec<SignedOrder>, Error> {
    let mut selection = UseSelection::default();
    (selection.key, selection.until) = (Some(key.clone()), until);
    // The empty range asks for orders only.
    let mut query = query(client, selection, 0..0, 0);
    query.with_orders = true;
    Ok(fetch(client, node, &query).await?.orders)
}

/// Returns the error that blames a node for a defect in its signed page.
pub(super) fn blame(node: NodeRef, defect: String) -> Error {
    Error::Verification { culprit: Culprit::Nodes(vec![node]), what: defect }
}

/// Verifies the content of pages.
pub(super) struct Verifier {
    fingerprint: Fingerprint,
    /// Requests with a valid signature. Each is in several logs, and one check is enough.
    signed: HashSet<SignedRequest>,
}

/// The entries of a page that contain digests, by index.
type Lists = HashMap<u64, DigestList>;

type SignedRequest = (Hash, [u8; 64]);

impl Verifier {
    pub(super) fn new(fingerprint: Fingerprint) -> Self {
        Self { fingerprint, signed: HashSet::new() }
    }

    /// Returns the size of the log and a use for each entry, or a description of the defect.
    pub(super) fn verify(
        &mut self,
        node: &Member,
        query: &UseQuery,
        page: &UsePage,
    ) -> Result<(u64, Vec<Use>), String> {
        // Check the page as a whole first. The entries cost a signature check each.
        let size = self.verify_inclusion(node, page)?;
        let (lists, entries) = split(&page.entries);
        check_progress(query, page, &entries, size)?;
        let uses = self.open_all(node, query, &entries, &lists);
        Ok((size, uses.into_iter().collect::<Result<_, _>>()?))
    }

    /// Selects the uses from index `first` on among a copy's entries, and verifies their signatures.
    pub(super) fn open_copied(
        &mut self,
        node: &Member,
        query: &UseQuery,
        entries: &[PageEntry],
        first: u64,
    ) -> Vec<Result<Use, String>> {
        let (lists, mut entries) = split(entries);
        entries.retain(|PageEntry { index, leaf }| {
            let entry = (*index >= first).then(|| AuditEntry::from_bytes(leaf).ok()).flatten();
            let logged = entry.and_then(|entry| LoggedUse::from_entry(&self.fingerprint, &entry));
            logged.is_some_and(|logged| query.selects(&logged, &node.identity))
        });
        self.open_all(node, query, &entries, &lists)
    }

    fn open_all(
        &mut self,
        node: &Member,
        query: &UseQuery,
        entries: &[&PageEntry],
        lists: &Lists,
    ) -> Vec<Result<Use, String>> {
        let opened = cores::spread(entries, |_, entries| {
            entries.iter().map(|entry| self.open(node, query, entry, lists)).collect()
        });
        if self.signed.len() > MAX_REMEMBERED {
            self.signed.clear();
        }
        self.signed.extend(opened.iter().flatten().filter_map(|(_, signed)| *signed));
        opened.into_iter().map(|entry| entry.map(|(used, _)| used)).collect()
    }

    fn verify_inclusion(&self, node: &Member, page: &UsePage) -> Result<u64, String> {
        // First, the node must have signed the checkpoint.
        let key = VerifierKey::for_node(
            self.fingerprint.as_bytes(),
            node.index.get(),
            node.identity.as_bytes(),
        );
        let checkpoint = Note::parse(&page.checkpoint)
            .and_then(|note| LogCheckpoint::open(&note, &key))
            .map_err(|_| "sent an invalid log checkpoint")?;
        // Then one proof must place all of the page's entries in that tree.
        let leaves: Vec<_> =
            page.entries.iter().map(|entry| (entry.index, leaf_hash(&entry.leaf))).collect();
        if !leaves.is_empty() {
            verify_batch(&checkpoint.head, &leaves, &page.proof)
                .map_err(|_| "sent entries that its log does not include")?;
        }
        Ok(checkpoint.head.size)
    }

    fn open(
        &self,
        node: &Member,
        query: &UseQuery,
        leaf: &PageEntry,
        lists: &Lists,
    ) -> Result<(Use, Option<SignedRequest>), String> {
        let index = leaf.index;
        let unwanted = || format!("sent entry {index}, which the query does not select");
        let entry = AuditEntry::from_bytes(&leaf.leaf).map_err(|_| unwanted())?;
        let logged = LoggedUse::from_entry(&self.fingerprint, &entry)
            .filter(|logged| {
                query.indices.contains(&index) && query.selects(logged, &node.identity)
            })
            .ok_or_else(unwanted)?;
        let mut signed = None;
        // Inclusion proves only that the node logged the request, not that the client sent it. The
        // cache includes the signature, so a forged one on a real request still fails.
        if let (Event::Request { head, signature, .. }, Some(request)) =
            (&entry.event, &logged.request)
            && !self.signed.contains(&(logged.id, signature.0))
        {
            (request.head.client.verify(
                Label::SIG_REQUEST,
                self.fingerprint.as_bytes(),
                head,
                signature,
            ))
            .map_err(|_| format!("invented entry {index}: its client did not sign the request"))?;
            signed = Some((logged.id, signature.0));
        }
        let digests = digests_before(index, &logged, lists);
        Ok((Use::new(logged, node, index, entry.at, digests), signed))
    }
}

/// Separates the entries that contain digests from the others.
fn split(all: &[PageEntry]) -> (Lists, Vec<&PageEntry>) {
    let (mut lists, mut entries) = (Lists::new(), Vec::new());
    for entry in all {
        match DigestList::from_leaf(&entry.leaf) {
            Some(list) => drop(lists.insert(entry.index, list)),
            None => entries.push(entry),
        }
    }
    (lists, entries)
}

/// Returns a digest for each item of a use, from the entries directly before it.
fn digests_before(index: u64, logged: &LoggedUse, lists: &Lists) -> Option<Arc<[ItemDigest]>> {
    let start = index.checked_sub(DigestList::entries_before(logged) as u64)?;
    let mut digests = Vec::new();
    for index in start..index {
        digests.extend_from_slice(lists.get(&index)?.digests());
    }
    // A short list would let a node leave out the one item that matters.
    (digests.len() == usize::from(logged.request.as_ref()?.head.item_count)).then(|| digests.into())
}

/// Checks that the log has not shrunk, and that the search has advanced.
fn check_progress(
    query: &UseQuery,
    page: &UsePage,
    uses: &[&PageEntry],
    size: u64,
) -> Result<(), String> {
    let Range { start, end } = query.indices;
    // Apart from the open end, a query contains only indices that the node has reported before.
    let known = if end == u64::MAX { start } else { end };
    if size < known {
        return Err(format!("rewound its log from {known} entries to {size}"));
    }
    let (rest, end) = (&page.rest, end.min(size));
    // The remaining range must shrink, or the node could keep the reader asking forever.
    let has_advanced = if query.newest_first {
        rest.start >= start && rest.end < end
    } else {
        rest.start > start && rest.end == end
    };
    // Digests lie before their use, and so may lie in the remaining range of a backward search.
    let repeats = uses.iter().any(|entry| rest.contains(&entry.index));
    if !rest.is_empty() && (repeats || !has_advanced) {
        return Err("sent a page that does not advance the search".into());
    }
    Ok(())
}

/// The most verified signatures that a reader remembers, about 10 MB.
const MAX_REMEMBERED: usize = 100_000;
