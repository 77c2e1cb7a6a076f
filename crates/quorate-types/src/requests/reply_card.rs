//! The inner seal of answers, under ML-KEM (`docs/protocol/hybrid.md`).

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::Fingerprint,
    requests::answer::SealedAnswer,
};
use quorate_crypto::{
    IdentityKey, PublicKey, Signature,
    hash::Label,
    kem::{self, Capsule, KEY_LEN},
};

/// The ML-KEM key of a client's process. It follows the statements of a request, which coordinators
/// of every release pass on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplyCard {
    reply_key: [u8; 32],
    key: Box<[u8; KEY_LEN]>,
    signature: Signature,
}

impl ReplyCard {
    /// Signs the key for the requests with this reply key.
    #[must_use]
    pub fn sign(
        fingerprint: &Fingerprint,
        reply_key: [u8; 32],
        key: &kem::PublicKey,
        client: &IdentityKey,
    ) -> Self {
        let body = [&reply_key[..], key.as_bytes()].concat();
        let signature = client.sign(Label::SIG_REPLY_KEY, fingerprint.as_bytes(), &body);
        Self { reply_key, key: Box::new(*key.as_bytes()), signature }
    }

    /// Returns the key if the client has signed it for this reply key. A coordinator that could put
    /// in its own would read the answers once the curve has fallen.
    #[must_use]
    pub fn verify(
        &self,
        fingerprint: &Fingerprint,
        reply_key: &[u8; 32],
        client: &PublicKey,
    ) -> Option<kem::PublicKey> {
        (self.reply_key == *reply_key).then_some(())?;
        let body = [&reply_key[..], &self.key[..]].concat();
        client.verify(Label::SIG_REPLY_KEY, fingerprint.as_bytes(), &body, &self.signature).ok()?;
        kem::PublicKey::from_bytes(&self.key[..])
    }

    /// Separates the statements of a request from its card.
    #[must_use]
    pub fn split(statements: &[Vec<u8>]) -> (&[Vec<u8>], Option<&[u8]>) {
        match statements.split_last() {
            Some((card, rest)) if card.starts_with(Self::KIND.as_bytes()) => (rest, Some(card)),
            _ => (statements, None),
        }
    }
}

impl Part for ReplyCard {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.reply_key);
        w.raw(&self.key[..]);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            reply_key: r.array("reply key")?,
            key: Box::new(r.array("ML-KEM key")?),
            signature: Part::read(r)?,
        })
    }
}

impl Format for ReplyCard {
    const KIND: &'static str = "QRKY";
}

/// An [`Answer`](crate::Answer) that is sealed to a [`ReplyCard`]. The ordinary seal encloses it.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InnerAnswer {
    /// The capsule, which identifies the session.
    pub capsule: Capsule,
    /// The session's counter.
    pub counter: u64,
    /// The sealed answer.
    pub sealed: Vec<u8>,
}

impl InnerAnswer {
    /// The bytes that the inner seal adds.
    pub const OVERHEAD: usize = 6 + kem::BOX_OVERHEAD + 8 + 4;
}

impl Part for InnerAnswer {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.capsule);
        w.u64(self.counter);
        w.bytes(&self.sealed);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            capsule: r.array("capsule")?,
            counter: r.u64("counter")?,
            sealed: r.bytes(SealedAnswer::MAX_SEALED, "sealed answer")?.to_vec(),
        })
    }
}

impl Format for InnerAnswer {
    const KIND: &'static str = "QPQA";
}
