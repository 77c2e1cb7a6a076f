//! The reading of key uses from a node's log: a reader's query, the node's page, and the position
//! of a reader who follows all logs.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    ids::{Fingerprint, Hash, KeyName, KeyVersion, Millis},
    log::{
        audit_entry::{AuditEntry, Decision, Event},
        tally::Tally,
    },
    orders::order::SignedOrder,
    requests::{
        answer::RefusalReason::{Clock, Expired, UnknownClient},
        claims::HeadWithClaims,
        request::{MAX_HEAD, RequestHead},
        suite::Operation,
    },
};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};
use std::ops::Range;

/// The most entries or orders in a page, and the most identifiers in a query.
pub const MAX_PAGE: usize = 1000;
/// The bytes of entries, or of orders, after which a page ends.
pub const PAGE_BYTES: usize = 1 << 20;
/// The widest clock window that a node can have, in milliseconds.
pub const MAX_CLOCK_WINDOW: u64 = 300_000;
/// The most uses in each list of a cursor.
pub const MAX_CURSOR_USES: usize = 60_000;
/// The prefix of the claims that state a legal process.
pub const LEGAL_PREFIX: &str = "legal.";
/// The claim that marks a request to sign a revocation list, and states the list's number.
pub const LIST_NUMBER_CLAIM: &str = "crl.number";

/// The marker in a query's nonce that asks for a former identity's log.
const FORMER: &[u8] = b"old1";

/// A log entry that records a request or an export.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LoggedUse {
    /// The identifier that the entries of all nodes share. For a request it is the request's hash.
    pub id: Hash,
    /// The time of the use. For a request it is the issue time, which is the same in every log.
    pub at: Millis,
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The request, whose signature has not been verified.
    pub request: Option<HeadWithClaims>,
    /// The hash of the export order.
    pub export: Option<Hash>,
    /// The node's decision.
    pub decision: Decision,
}

impl LoggedUse {
    /// Interprets an entry. Returns `None` for other events, and for a head that does not parse.
    #[must_use]
    pub fn from_entry(fingerprint: &Fingerprint, entry: &AuditEntry) -> Option<Self> {
        match &entry.event {
            Event::Request { head, decision, .. } => {
                let request = HeadWithClaims::from_bytes(head).ok()?;
                // With these refusals the node has not accepted the stated time, which may be anything.
                let is_unchecked =
                    matches!(decision, Decision::Refused(UnknownClient | Clock | Expired));
                Some(Self {
                    id: RequestHead::hash(fingerprint, head),
                    at: if is_unchecked { entry.at } else { request.head.issued_at },
                    key: request.head.key.clone(),
                    version: request.head.version,
                    request: Some(request),
                    export: None,
                    decision: decision.clone(),
                })
            }
            Event::Exported { order, key, version, epoch, .. } => {
                // With key and version in the hash, one node cannot relabel the others' entries.
                let number = version.get().to_be_bytes();
                let parts: [&[u8]; 3] = [order.as_bytes(), key.as_str().as_bytes(), &number];
                Some(Self {
                    id: Hash(hash32(Label::EXPORT_USE, &parts)),
                    at: entry.at,
                    key: key.clone(),
                    version: *version,
                    request: None,
                    export: Some(*order),
                    decision: Decision::Granted(*epoch),
                })
            }
            _ => None,
        }
    }

    /// Returns whether the node has granted a request to sign a revocation list.
    #[must_use]
    pub fn signs_list(&self) -> bool {
        matches!(self.decision, Decision::Granted(_))
            && self.request.as_ref().is_some_and(|request| {
                matches!(request.head.operation, Operation::Sign | Operation::SignDigest)
                    && request.claims.pairs().contains_key(LIST_NUMBER_CLAIM)
            })
    }

    /// Returns the tally that this entry of the log of `node` is, if it is one.
    #[must_use]
    pub fn tally(&self, node: &PublicKey) -> Option<Tally> {
        // A node must not be able to pass a granted use off as a tally.
        let is_refused = matches!(self.decision, Decision::Refused(_));
        Tally::from_request(self.request.as_ref().filter(|_| is_refused)?, node)
    }
}

/// The conditions that a use must meet. The default selects every use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UseSelection {
    /// The name of the key, never an alias.
    pub key: Option<KeyName>,
    /// The client that signed the request.
    pub client: Option<PublicKey>,
    /// The operation of the request.
    pub operation: Option<Operation>,
    /// The earliest time.
    pub since: Option<Millis>,
    /// The first time that is too late.
    pub until: Option<Millis>,
    /// Selects only requests that state a legal process.
    pub legal: bool,
    /// The identifiers of the wanted uses, ascending. Empty for any.
    pub ids: Vec<Hash>,
}

impl UseSelection {
    /// Returns whether a use meets all conditions.
    #[must_use]
    pub fn matches(&self, logged: &LoggedUse) -> bool {
        self.matches_as(logged, logged.request.as_ref().map(|request| request.head.client))
    }

    /// Returns whether a use meets all conditions, if it counts as this client's.
    fn matches_as(&self, logged: &LoggedUse, client: Option<PublicKey>) -> bool {
        // An export has no request, so a condition on client, operation or claims excludes it.
        let request = logged.request.as_ref();
        let mut claims = request.into_iter().flat_map(|r| r.claims.pairs().keys());
        self.key.as_ref().is_none_or(|key| *key == logged.key)
            && (self.client.is_none() || self.client == client)
            && self.operation.is_none_or(|op| request.is_some_and(|r| r.head.operation == op))
            && self.since.is_none_or(|since| since <= logged.at)
            && self.until.is_none_or(|until| logged.at < until)
            && (!self.legal || claims.any(|name| name.starts_with(LEGAL_PREFIX)))
            && (self.ids.is_empty() || self.ids.binary_search(&logged.id).is_ok())
    }
}

impl Part for UseSelection {
    fn write(&self, w: &mut Writer) {
        w.option(self.key.as_ref());
        w.option(self.client.as_ref());
        w.option(self.operation.as_ref());
        w.option(self.since.as_ref());
        w.option(self.until.as_ref());
        w.bool(self.legal);
        w.list(&self.ids);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let selection = Self {
            key: r.option("key")?,
            client: r.option("client")?,
            operation: r.option("operation")?,
            since: r.option("start of a period")?,
            until: r.option("end of a period")?,
            legal: r.bool("legal process")?,
            ids: r.list(MAX_PAGE, "identifiers of uses")?,
        };
        // `matches` uses binary search, and would miss uses in an unsorted list.
        ascending(&selection.ids, "identifiers of uses", |id| *id)?;
        Ok(selection)
    }
}

/// A reader's question to a node. The reader signs it, so the node decides what to show even if a
/// coordinator relays it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UseQuery {
    /// The identity that signs the query.
    pub reader: PublicKey,
    /// Random bytes, so that no earlier page answers this query.
    pub nonce: [u8; 32],
    /// The uses that the reader wants.
    pub selection: UseSelection,
    /// The part of the log to search.
    pub indices: Range<u64>,
    /// Searches from the end of that part.
    pub newest_first: bool,
    /// The most entries to return.
    pub limit: u16,
    /// Asks for the orders that state the committees of the selected key.
    pub with_orders: bool,
}

impl UseQuery {
    /// The start of the nonce of a reader who knows [tallies](crate::log::tally). Earlier nodes ignore
    /// it, where they would refuse a new field.
    pub const KNOWS_TALLIES: [u8; 8] = *b"tallies1";

    /// The second eight bytes of the nonce of a reader who wants each use with its
    /// [digests](crate::log::digests). An earlier reader would blame the node for such entries.
    pub const WANTS_DIGESTS: [u8; 8] = *b"digests1";

    /// The same eight bytes, for a reader who wants only the requests that
    /// [sign revocation lists](LoggedUse::signs_list). An earlier node sends other uses too.
    pub const WANTS_LISTS: [u8; 8] = *b"revlist1";

    /// Returns whether the reader asks only for the requests that sign revocation lists.
    #[must_use]
    pub fn wants_lists(&self) -> bool {
        self.nonce[8..16] == Self::WANTS_LISTS
    }

    /// Returns whether the page may contain the digests that precede its uses.
    #[must_use]
    pub fn wants_digests(&self) -> bool {
        self.nonce[8..16] == Self::WANTS_DIGESTS
    }

    /// Asks for the log of a former identity, which the node that has its index keeps. An earlier node
    /// answers from its own log. Four bytes of the nonce stay random: such a log never changes.
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn ask_for_former(&mut self, identity: &PublicKey) {
        self.nonce[16..20].copy_from_slice(FORMER);
        self.nonce[20..28].copy_from_slice(&identity.as_bytes()[..8]);
    }

    /// Returns the first bytes of the former identity whose log is wanted. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn former(&self) -> Option<&[u8]> {
        self.nonce[16..28].strip_prefix(FORMER)
    }

    /// Returns whether the query selects an entry of the log of `node`.
    #[must_use]
    pub fn selects(&self, logged: &LoggedUse, node: &PublicKey) -> bool {
        // An earlier reader would blame the node for a tally among the uses of one client.
        self.selection.matches(logged)
            || (self.nonce.starts_with(&Self::KNOWS_TALLIES)
                && (logged.tally(node))
                    .is_some_and(|tally| self.selection.matches_as(logged, tally.party.identity())))
    }

    /// Returns the hash by which a page refers to this query.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(hash32(Label::USE_QUERY, &[&self.to_bytes()]))
    }
}

impl Part for UseQuery {
    fn write(&self, w: &mut Writer) {
        self.reader.write(w);
        self.nonce.write(w);
        self.selection.write(w);
        write_range(w, &self.indices);
        w.bool(self.newest_first);
        w.u16(self.limit);
        w.bool(self.with_orders);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            reader: Part::read(r)?,
            nonce: Part::read(r)?,
            selection: Part::read(r)?,
            indices: read_range(r)?,
            newest_first: r.bool("direction")?,
            limit: r.u16("limit")?,
            with_orders: r.bool("with orders")?,
        })
    }
}

impl Format for UseQuery {
    const KIND: &'static str = "QUSQ";
}

/// A node's answer to a [`UseQuery`]. The node signs it, so a coordinator can remove no entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsePage {
    /// The hash of the query.
    pub query: Hash,
    /// The node's time just before it made the checkpoint.
    pub at: Millis,
    /// The node's clock window in milliseconds.
    pub window: u64,
    /// The log checkpoint, as a signed note.
    pub checkpoint: String,
    /// The time before which uses may be missing, because they are in an archive that the node has
    /// not searched.
    pub archived_until: Option<Millis>,
    /// The matching entries, by ascending index.
    pub entries: Vec<PageEntry>,
    /// The proof that the checkpoint's tree includes all these entries.
    pub proof: Vec<[u8; 32]>,
    /// The indices that remain to be searched. Empty at the end.
    pub rest: Range<u64>,
    /// The orders that the query asked for.
    pub orders: Vec<SignedOrder>,
}

/// A leaf of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageEntry {
    /// The position in the log.
    pub index: u64,
    /// The canonical bytes of an [`AuditEntry`].
    pub leaf: Vec<u8>,
}

impl Part for PageEntry {
    fn write(&self, w: &mut Writer) {
        w.u64(self.index);
        w.bytes(&self.leaf);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { index: r.u64("index")?, leaf: r.bytes(2 * MAX_HEAD, "log entry")?.to_vec() })
    }
}

impl Part for UsePage {
    fn write(&self, w: &mut Writer) {
        self.query.write(w);
        self.at.write(w);
        w.u64(self.window);
        w.bytes(self.checkpoint.as_bytes());
        w.option(self.archived_until.as_ref());
        w.list(&self.entries);
        w.list(&self.proof);
        write_range(w, &self.rest);
        w.list(&self.orders);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let page = Self {
            query: Part::read(r)?,
            at: Part::read(r)?,
            window: r.u64("clock window")?,
            checkpoint: r.text(4096, "log checkpoint")?.to_owned(),
            archived_until: r.option("end of the archive")?,
            entries: r.list(MAX_PAGE, "log entries")?,
            // A tree has at most 64 levels.
            proof: r.list(64 * MAX_PAGE, "inclusion proof")?,
            rest: read_range(r)?,
            orders: r.list(MAX_PAGE, "orders")?,
        };
        ascending(&page.entries, "log entries", |entry| entry.index)?;
        Ok(page)
    }
}

impl Format for UsePage {
    const KIND: &'static str = "QUSP";
}

fn write_range(w: &mut Writer, range: &Range<u64>) {
    w.u64(range.start);
    w.u64(range.end);
}

fn read_range(r: &mut Reader<'_>) -> Result<Range<u64>, CodecError> {
    Ok(r.u64("first index")?..r.u64("end of indices")?)
}

/// The position of a reader who follows all logs. The default is the start of every log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UseCursor {
    /// The time before which the reader wants no uses.
    pub since: Option<Millis>,
    /// The next index in the log of each node, by the node's identity.
    pub positions: Vec<(PublicKey, u64)>,
    /// The uses that the reader has seen and not yet received, by time and identifier.
    pub waiting: Vec<(Millis, Hash)>,
    /// The uses that the reader has received while a log that decides about them was unread.
    pub undecided: Vec<(Millis, Hash)>,
}

impl Part for (PublicKey, u64) {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
        w.u64(self.1);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok((Part::read(r)?, r.u64("index")?))
    }
}

impl Part for (Millis, Hash) {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
        self.1.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok((Part::read(r)?, Part::read(r)?))
    }
}

impl Part for UseCursor {
    fn write(&self, w: &mut Writer) {
        w.option(self.since.as_ref());
        w.list(&self.positions);
        w.list(&self.waiting);
        w.list(&self.undecided);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            since: r.option("start of a period")?,
            positions: r.list(MAX_CURSOR_USES, "positions")?,
            waiting: r.list(MAX_CURSOR_USES, "waiting uses")?,
            undecided: r.list(MAX_CURSOR_USES, "undecided uses")?,
        })
    }
}

impl Format for UseCursor {
    const KIND: &'static str = "QUSC";
}
