//! The items of a use, as approvers see them and nodes compare them.

use crate::notice::unknown;
use quorate_crypto::ecdsa::digest as sha256;
use quorate_types::{
    CodecError, Format, Operation, Part, Reader, Writer,
    ciphertext::head_of_item,
    ecdsa::{EcdsaItem, EcdsaTask},
    rsa_signing::{RsaItem, short_digest},
    signing::SignItem,
};

/// The longest message that a use shows in full, in bytes.
const MAX_SHOWN: usize = 4096;
/// The most bytes of messages in one use, so that it fits into a posting with all its digests.
const MAX_SHOWN_IN_ALL: usize = 16 * 1024;

/// One item of a request, without its nonces and signers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Item {
    /// A message to sign.
    Message(Vec<u8>),
    /// The SHA-256 of a message, of a ciphertext's head, or of a wrapping's nonce. For RSA over a
    /// longer hash, the first 32 bytes of that.
    Digest([u8; 32]),
    /// Any blinded element. Nobody but the client knows the input behind it.
    Blinded,
}

impl Item {
    /// Describes messages to sign: in full while there is room, and otherwise by their digests.
    #[must_use]
    pub fn from_messages(messages: &[&[u8]]) -> Vec<Self> {
        let mut room = MAX_SHOWN_IN_ALL;
        let item = |message: &&[u8]| {
            if message.len() > MAX_SHOWN.min(room) {
                return Self::Digest(sha256(message));
            }
            room -= message.len();
            Self::Message(message.to_vec())
        };
        messages.iter().map(item).collect()
    }

    /// Describes an item of a request; `None` if it does not parse, or only draws nonces.
    #[must_use]
    pub fn from_request(operation: Operation, item: &[u8]) -> Option<Self> {
        match operation {
            Operation::Decrypt => Some(Self::Digest(sha256(head_of_item(item)))),
            Operation::Wrap => Some(Self::Digest(sha256(item))),
            Operation::Derive => Some(Self::Blinded),
            Operation::SignDigest if item.starts_with(RsaItem::KIND.as_bytes()) => {
                Some(Self::Digest(short_digest(RsaItem::from_bytes(item).ok()?.item.message())))
            }
            // The two formats have different kinds, so at most one of them parses.
            Operation::Sign | Operation::SignDigest => match SignItem::from_bytes(item) {
                Ok(item) => Some(Self::Message(item.message)),
                Err(_) => match EcdsaItem::from_bytes(item).ok()?.task {
                    EcdsaTask::Presigned { message, .. } | EcdsaTask::Message(message) => {
                        Some(Self::Message(message))
                    }
                    EcdsaTask::Digest(digest) => Some(Self::Digest(digest)),
                    _ => None,
                },
            },
            Operation::SignCommit => None,
        }
    }

    /// Returns the SHA-256 that identifies the item; `None` for a blinded one.
    #[must_use]
    pub fn digest(&self) -> Option<[u8; 32]> {
        match self {
            Self::Message(message) => Some(sha256(message)),
            Self::Digest(digest) => Some(*digest),
            Self::Blinded => None,
        }
    }

    /// Returns whether a use for this operation may list the item. A ciphertext that passed as a
    /// message would mislead the approvers.
    pub(super) fn suits(&self, operation: Operation) -> bool {
        match self {
            Self::Message(_) => operation == Operation::Sign,
            Self::Digest(_) => !matches!(operation, Operation::Derive | Operation::SignCommit),
            Self::Blinded => operation == Operation::Derive,
        }
    }
}

impl Part for Item {
    fn write(&self, w: &mut Writer) {
        match self {
            Self::Message(message) => {
                w.u8(1);
                w.bytes(message);
            }
            Self::Digest(digest) => {
                w.u8(2);
                w.raw(digest);
            }
            Self::Blinded => w.u8(3),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("item of a use")? {
            1 => Ok(Self::Message(r.bytes(MAX_SHOWN, "message")?.to_vec())),
            2 => r.array("digest").map(Self::Digest),
            3 => Ok(Self::Blinded),
            other => Err(unknown("item of a use", other)),
        }
    }
}
