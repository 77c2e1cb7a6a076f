//! Requests: bytes signed by a client, verified before they are parsed.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{Fingerprint, Hash, KeyName, KeyVersion, Millis},
    requests::suite::Operation,
};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};
use std::{collections::BTreeMap, fmt};

/// The longest validity of a request, in milliseconds.
pub const MAX_TTL: u32 = 60_000;
/// The most items in one request.
pub const MAX_ITEMS: usize = 1024;
/// The largest head that nodes parse, in bytes.
pub const MAX_HEAD: usize = 16 * 1024;
/// The largest item in bytes, except in a request to sign or to decrypt ([`Operation::max_item`]).
pub const MAX_ITEM: usize = 1024;
/// The most pairs in an encryption context.
pub const MAX_PAIRS: usize = 32;
/// The longest name or value in an encryption context, in bytes.
pub const MAX_PAIR_TEXT: usize = 1024;
/// The longest encoding of an encryption context, in bytes.
pub const MAX_CONTEXT: usize = 8 * 1024;

/// The identifier of a request, which the client draws at random. A node answers each request once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub [u8; 16]);

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|b| write!(f, "{b:02x}"))
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The encryption context: pairs of names and values that must be the same at encryption and
/// decryption.
///
/// The ciphertext does not contain them, so the caller has to know them again. Nodes see them, and
/// grants can require some.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncryptionContext(BTreeMap<String, String>);

impl EncryptionContext {
    /// Checks and wraps the pairs.
    ///
    /// # Errors
    /// [`CodecError`] for more than [`MAX_PAIRS`] pairs, for an empty name, for a name or value
    /// longer than [`MAX_PAIR_TEXT`], and for pairs whose encoding is longer than [`MAX_CONTEXT`].
    pub fn new(pairs: BTreeMap<String, String>) -> Result<Self, CodecError> {
        check_limit(pairs.len(), MAX_PAIRS)?;
        for (name, value) in &pairs {
            if name.is_empty() {
                return Err(CodecError::invalid(CONTEXT, "a name must not be empty"));
            }
            check_limit(name.len().max(value.len()), MAX_PAIR_TEXT)?;
        }
        // The encoding, not the number of characters, counts against the limit of a request.
        let context = Self(pairs);
        check_limit(context.label().len(), MAX_CONTEXT)?;
        Ok(context)
    }

    /// Builds the context from any iterable of pairs, such as an array of string literals.
    ///
    /// ```
    /// use quorate_types::EncryptionContext;
    ///
    /// let context = EncryptionContext::from_pairs([("app", "payroll"), ("row", "17")])?;
    /// assert_eq!(context.pairs()["app"], "payroll");
    /// # Ok::<(), quorate_types::CodecError>(())
    /// ```
    ///
    /// # Errors
    /// [`CodecError`] as for [`EncryptionContext::new`], and for a name that occurs twice: only one
    /// of its values could be kept.
    pub fn from_pairs<N: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (N, V)>,
    ) -> Result<Self, CodecError> {
        let mut map = BTreeMap::new();
        for (name, value) in pairs {
            // Keeping either value silently would bind a context that the caller did not intend.
            if map.insert(name.into(), value.into()).is_some() {
                return Err(CodecError::invalid(CONTEXT, "a name must not occur twice"));
            }
        }
        Self::new(map)
    }

    /// Returns the pairs of names and values.
    #[must_use]
    pub fn pairs(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Returns the canonical bytes, which are the TDH2 label of the ciphertexts.
    #[must_use]
    pub fn label(&self) -> Vec<u8> {
        let mut w = Writer::new();
        self.write(&mut w);
        w.finish()
    }
}

/// Refuses a length or count above its limit.
fn check_limit(got: usize, max: usize) -> Result<(), CodecError> {
    if got > max {
        return Err(CodecError::TooLong { what: CONTEXT, max, got });
    }
    Ok(())
}

/// The name of the encryption context in errors.
const CONTEXT: &str = "encryption context";

impl Part for EncryptionContext {
    fn write(&self, w: &mut Writer) {
        w.u16(u16::try_from(self.0.len()).unwrap_or(u16::MAX));
        for (name, value) in &self.0 {
            // With their lengths, the pairs ("ab", "c") and ("a", "bc") give different labels.
            w.bytes(name.as_bytes());
            w.bytes(value.as_bytes());
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let count = usize::from(r.u16(CONTEXT)?);
        check_limit(count, MAX_PAIRS)?;
        let mut pairs = BTreeMap::new();
        for _ in 0..count {
            let name = r.text(MAX_PAIR_TEXT, CONTEXT)?.to_owned();
            let value = r.text(MAX_PAIR_TEXT, CONTEXT)?.to_owned();
            // The label must be the only encoding of its pairs, since ciphertexts bind its bytes.
            if pairs.last_key_value().is_some_and(|(last, _)| *last >= name) {
                return Err(CodecError::invalid(CONTEXT, "names must be strictly ascending"));
            }
            pairs.insert(name, value);
        }
        Self::new(pairs)
    }
}

/// The head of a request: everything except its items and its claims. The client signs it.
///
/// [`HeadWithClaims`](crate::HeadWithClaims) parses the heads of all requests, with or without claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHead {
    /// The identifier of the request.
    pub id: RequestId,
    /// The issue time, by the client's clock.
    pub issued_at: Millis,
    /// The validity in milliseconds, 1 to [`MAX_TTL`].
    pub ttl: u32,
    /// The identity key of the client, which signs these bytes.
    pub client: PublicKey,
    /// The name of the key to use.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The operation that the client asks for.
    pub operation: Operation,
    /// The encryption context, by which nodes may decide. For a decryption it is the ciphertexts'
    /// label, so the proofs in them confirm it. For a derivation the nodes have only the client's
    /// statement; an honest client hashes it into its blinded inputs.
    pub context: EncryptionContext,
    /// The X25519 key to which nodes encrypt their answers. Each client process makes its own.
    pub reply_key: [u8; 32],
    /// True if the partials must come with a proof.
    pub prove: bool,
    /// The number of items, 1 to [`MAX_ITEMS`].
    pub item_count: u16,
    /// The Merkle root of the items, by which the signature covers them.
    pub items_root: Hash,
}

impl RequestHead {
    /// Returns the hash that identifies a request. `head` is the head's canonical bytes.
    #[must_use]
    pub fn hash(fingerprint: &Fingerprint, head: &[u8]) -> Hash {
        Hash(hash32(Label::REQUEST_HASH, &[fingerprint.as_bytes(), head]))
    }

    /// Returns the time at which the request expires.
    #[must_use]
    pub fn expires_at(&self) -> Millis {
        self.issued_at.plus(u64::from(self.ttl))
    }
}

/// Returns the client that a head names, before the head is verified.
///
/// The client is at a fixed position, so that a node can check the signature before it parses
/// anything else.
///
/// # Errors
/// [`CodecError`] for bytes that are too long or too short for a head.
pub fn claimed_client(head: &[u8]) -> Result<PublicKey, CodecError> {
    // The sender is not authenticated yet, and the signature check hashes the whole head.
    if head.len() > MAX_HEAD {
        return Err(CodecError::TooLong { what: "request head", max: MAX_HEAD, got: head.len() });
    }
    // Kind and version (6), id (16), issued at (8), time to live (4).
    let mut r = Reader::new(head);
    r.take(34, "request head")?;
    PublicKey::read(&mut r)
}

impl Part for RequestHead {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.id.0);
        self.issued_at.write(w);
        w.u32(self.ttl);
        // `claimed_client` reads this field at a fixed offset, so only fields of fixed length may
        // precede it.
        self.client.write(w);
        self.key.write(w);
        self.version.write(w);
        self.operation.write(w);
        self.context.write(w);
        // The reply key is signed, or a coordinator could substitute its own and read the partials.
        w.raw(&self.reply_key);
        w.bool(self.prove);
        w.u16(self.item_count);
        self.items_root.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let head = Self {
            id: RequestId(r.array("request id")?),
            issued_at: Part::read(r)?,
            ttl: r.u32("time to live")?,
            client: Part::read(r)?,
            key: Part::read(r)?,
            version: Part::read(r)?,
            operation: Part::read(r)?,
            context: Part::read(r)?,
            reply_key: r.array("reply key")?,
            prove: r.bool("prove")?,
            item_count: r.u16("item count")?,
            items_root: Part::read(r)?,
        };
        // Nodes remember each request until it expires, to refuse replays. So its life is limited.
        if head.ttl == 0 || head.ttl > MAX_TTL {
            let rule = format!("must be 1 to {MAX_TTL} ms, got {}", head.ttl);
            return Err(CodecError::invalid("time to live", rule));
        }
        // The number of items is signed, so that a coordinator cannot drop any.
        if head.item_count == 0 || usize::from(head.item_count) > MAX_ITEMS {
            let rule = format!("must be 1 to {MAX_ITEMS}, got {}", head.item_count);
            return Err(CodecError::invalid("item count", rule));
        }
        Ok(head)
    }
}

impl Format for RequestHead {
    const KIND: &'static str = "QREQ";
}
