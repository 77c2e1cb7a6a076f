//! The ML-KEM keys to which a hybrid key's secrets are dealt, one for each node and attempt.
//!
//! They travel around the prepare reply and the request to deal, whose formats have no room for them.

use crate::{Plan, PrepareAnswer, member::Me};
use quorate_crypto::{
    MAX_COMMITTEE, Signature,
    hash::Label,
    kem::{self, KEY_LEN, Seed},
};
use quorate_types::{CodecError, Format, NodeIndex, Part, Reader, Writer};

/// The longest enclosed message: a request to deal with the answers of two committees.
const MAX_MESSAGE: usize = 64 * 1024;

/// Returns the seed that a hybrid key's attempt stores behind its ceremony key.
///
/// Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn receiving_seed(stored_ceremony_key: &[u8]) -> Option<Seed> {
    stored_ceremony_key.get(32..)?.try_into().ok().map(Seed::new)
}

/// A node's key for one attempt, with its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReceivingKey {
    pub(crate) node: NodeIndex,
    key: Box<[u8; KEY_LEN]>,
    signature: Signature,
}

impl ReceivingKey {
    pub(crate) fn sign(me: &Me<'_>, plan: &Plan, answer: &PrepareAnswer, seed: &Seed) -> Self {
        let key = Box::new(*kem::SecretKey::from_seed(seed).public().as_bytes());
        let statement = statement(plan, answer, &key);
        let fingerprint = plan.fingerprint().as_bytes();
        let signature = me.identity.sign(Label::SIG_RECEIVING_KEY, fingerprint, &statement);
        Self { node: answer.node, key, signature }
    }

    /// Returns the key if it is valid, and the node of `answer` has signed it for that answer. With
    /// a key of its own here, a conductor would read the boxes once the curve has fallen.
    pub(crate) fn verify(&self, plan: &Plan, answer: &PrepareAnswer) -> Option<kem::PublicKey> {
        let identity = plan.identity(answer.node).filter(|_| self.node == answer.node)?;
        let statement = statement(plan, answer, &self.key);
        let fingerprint = plan.fingerprint().as_bytes();
        identity.verify(Label::SIG_RECEIVING_KEY, fingerprint, &statement, &self.signature).ok()?;
        kem::PublicKey::from_bytes(&self.key[..])
    }
}

fn statement(plan: &Plan, answer: &PrepareAnswer, key: &[u8; KEY_LEN]) -> Vec<u8> {
    let mut w = Writer::new();
    plan.id().hash().write(&mut w);
    answer.node.write(&mut w);
    w.raw(&answer.ceremony_key);
    w.raw(key);
    w.finish()
}

impl Part for ReceivingKey {
    fn write(&self, w: &mut Writer) {
        self.node.write(w);
        w.raw(&self.key[..]);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            node: Part::read(r)?,
            key: Box::new(r.array("receiving key")?),
            signature: Part::read(r)?,
        })
    }
}

/// A message with receiving keys.
pub(crate) struct Keyed {
    pub(crate) message: Vec<u8>,
    pub(crate) keys: Vec<ReceivingKey>,
}

impl Keyed {
    /// Parses a message that may come with keys.
    pub(crate) fn open<M: Format>(bytes: &[u8]) -> Result<(M, Vec<ReceivingKey>), CodecError> {
        if !bytes.starts_with(Self::KIND.as_bytes()) {
            return Ok((M::from_bytes(bytes)?, Vec::new()));
        }
        let Self { message, keys } = Self::from_bytes(bytes)?;
        Ok((M::from_bytes(&message)?, keys))
    }
}

impl Part for Keyed {
    fn write(&self, w: &mut Writer) {
        w.bytes(&self.message);
        w.list(&self.keys);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            message: r.bytes(MAX_MESSAGE, "message")?.to_vec(),
            keys: r.list(2 * MAX_COMMITTEE, "receiving keys")?,
        })
    }
}

impl Format for Keyed {
    const KIND: &'static str = "QCKY";
}
