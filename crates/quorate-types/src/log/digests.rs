//! The digests by which a log says which items a request used.
//!
//! A node computes them from the items that it has checked, and writes them directly before the
//! request's entry, in the same flush. They travel in [`Event::Vouched`], whose bytes earlier
//! releases pass over.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    log::{
        audit_entry::{AuditEntry, Decision, Event},
        uses::LoggedUse,
    },
    orders::group::MAX_STATEMENT,
    requests::{
        ciphertext::head_of_item,
        ecdsa::{EcdsaItem, EcdsaTask},
        rsa_signing::{RsaItem, short_digest},
        signing::SignItem,
        suite::Operation,
    },
};
use sha2::{Digest, Sha256};
use std::fmt;

/// The length of a digest in bytes.
pub const DIGEST_LEN: usize = 16;
/// The most digests in one entry, after kind, version and count.
pub const PER_ENTRY: usize = (MAX_STATEMENT - 8) / DIGEST_LEN;

/// The first half of the SHA-256 of a ciphertext's head, a wrapping's nonce, or a signed message.
///
/// The hash has no label, because a request to sign a digest shows a node only the plain SHA-256.
/// The operation of the request says what was hashed. An RSA signature over SHA-384 or SHA-512
/// has the first bytes of that digest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ItemDigest([u8; DIGEST_LEN]);

impl ItemDigest {
    /// Hashes a head, a nonce or a message.
    #[must_use]
    pub fn new(bytes: &[u8]) -> Self {
        Self::from_sha256(&Sha256::digest(bytes).into())
    }

    /// Shortens a SHA-256 hash.
    #[must_use]
    pub fn from_sha256(hash: &[u8; 32]) -> Self {
        Self(std::array::from_fn(|at| hash[at]))
    }

    /// Wraps a digest that a listing has shown.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; DIGEST_LEN]) -> Self {
        Self(bytes)
    }

    /// Returns whether the items of an operation have digests. Those of a derivation are blinded,
    /// and a draw of nonces is about no message yet.
    #[must_use]
    pub const fn covers(operation: Operation) -> bool {
        !matches!(operation, Operation::Derive | Operation::SignCommit)
    }

    /// Computes the digest of a request's item; `None` if it has none, or does not parse.
    #[must_use]
    pub fn from_item(operation: Operation, item: &[u8]) -> Option<Self> {
        match operation {
            // A valid head has one encoding, and nobody but its maker can prove a changed one.
            Operation::Decrypt => Some(Self::new(head_of_item(item))),
            Operation::Wrap => Some(Self::new(item)),
            Operation::SignDigest if item.starts_with(RsaItem::KIND.as_bytes()) => {
                let rsa = RsaItem::from_bytes(item).ok()?;
                Some(Self::from_sha256(&short_digest(rsa.item.message())))
            }
            // The two formats have different kinds, so at most one of them parses.
            Operation::Sign | Operation::SignDigest => match SignItem::from_bytes(item) {
                Ok(item) => Some(Self::new(&item.message)),
                Err(_) => match EcdsaItem::from_bytes(item).ok()?.task {
                    EcdsaTask::Presigned { message, .. } | EcdsaTask::Message(message) => {
                        Some(Self::new(&message))
                    }
                    EcdsaTask::Digest(hash) => Some(Self::from_sha256(&hash)),
                    EcdsaTask::Presign { .. } => None,
                },
            },
            Operation::Derive | Operation::SignCommit => None,
        }
    }
}

impl fmt::Display for ItemDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for ItemDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Part for ItemDigest {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.array("digest").map(Self)
    }
}

/// The digests in one entry: those of up to [`PER_ENTRY`] consecutive items of the next request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DigestList(Vec<ItemDigest>);

impl DigestList {
    /// Returns the events that precede the entry of a request with these digests.
    #[must_use]
    pub fn events(digests: &[ItemDigest]) -> Vec<Event> {
        let lists = digests.chunks(PER_ENTRY).map(|chunk| Self(chunk.to_vec()));
        lists.map(|list| Event::Vouched { statement: list.to_bytes() }).collect()
    }

    /// Returns the number of entries that precede a use, if its node logs digests.
    #[must_use]
    pub fn entries_before(logged: &LoggedUse) -> usize {
        let is_granted = matches!(logged.decision, Decision::Granted(_));
        (logged.request.as_ref())
            .filter(|request| is_granted && ItemDigest::covers(request.head.operation))
            .map_or(0, |request| usize::from(request.head.item_count).div_ceil(PER_ENTRY))
    }

    /// Reads a leaf of a log; `None` for any other entry.
    #[must_use]
    pub fn from_leaf(leaf: &[u8]) -> Option<Self> {
        match AuditEntry::from_bytes(leaf).ok()?.event {
            Event::Vouched { statement } => Self::from_bytes(&statement).ok(),
            _ => None,
        }
    }

    /// Returns the digests in the order of the items.
    #[must_use]
    pub fn digests(&self) -> &[ItemDigest] {
        &self.0
    }
}

impl Part for DigestList {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let digests = r.list(PER_ENTRY, "digests")?;
        if digests.is_empty() {
            return Err(CodecError::invalid("digests", "an entry has at least one"));
        }
        Ok(Self(digests))
    }
}

impl Format for DigestList {
    const KIND: &'static str = "QDIG";
}
