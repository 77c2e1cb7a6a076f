//! A node's answers to a bundle of requests, under one seal (`docs/protocol/bundles.md`). Not a stable
//! interface.

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{EpochName, Hash, NodeIndex},
    requests::{answer::AnswerKeyCard, request::MAX_ITEMS},
};
use quorate_crypto::{
    hash::{Label, hash32},
    kem::Capsule,
    tdh2::Divisor,
};
use zeroize::Zeroizing;

/// The most requests of a bundle. Their log entries fit into one write, even with the longest heads.
pub const MAX_REQUESTS: usize = 32;
/// The most items or nonce pairs of all its requests together.
pub const MAX_SIZE: usize = 512;
/// The most groups of an answer: one for each request and each epoch that a client looks at.
const MAX_GROUPS: usize = 8 * MAX_REQUESTS;
/// The largest encrypted answer, which has room for a partial of each item in eight epochs.
const MAX_SEALED: usize = 256 * 1024;

/// A [`BundleAnswer`] that is encrypted under ML-KEM, and then like a single answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedBundle {
    /// The answer key in use, which also identifies the node.
    pub key: AnswerKeyCard,
    /// The encapsulated key of HPKE.
    pub encapsulated: [u8; 32],
    /// The counter of that session.
    pub counter: u64,
    /// The capsule of ML-KEM, unless the client has named its session.
    pub capsule: Option<Box<Capsule>>,
    /// The counter of that session.
    pub inner_counter: u64,
    /// The encrypted answer.
    pub sealed: Vec<u8>,
}

impl SealedBundle {
    /// Returns the associated data of the outer seal. The requests are named inside.
    #[must_use]
    pub fn associated_data(node: NodeIndex, session: &[u8; 32], inner_counter: u64) -> [u8; 32] {
        let (node, counter) = (node.get().to_be_bytes(), inner_counter.to_be_bytes());
        hash32(Label::ANSWER_BUNDLE, &[&node, session, &counter])
    }
}

impl Part for SealedBundle {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        w.raw(&self.encapsulated);
        w.u64(self.counter);
        write_optional(w, self.capsule.as_deref());
        w.u64(self.inner_counter);
        w.bytes(&self.sealed);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            key: Part::read(r)?,
            encapsulated: r.array("encapsulated key")?,
            counter: r.u64("counter")?,
            capsule: read_optional(r, "capsule")?.map(Box::new),
            inner_counter: r.u64("counter")?,
            sealed: r.bytes(MAX_SEALED, "sealed answer")?.to_vec(),
        })
    }
}

impl Format for SealedBundle {
    const KIND: &'static str = "QBAN";
}

/// The answers to the granted requests of a bundle.
#[derive(Default)]
pub struct BundleAnswer(pub Vec<AnswerGroup>);

impl Part for BundleAnswer {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.list(MAX_GROUPS, "groups").map(Self)
    }
}

impl Format for BundleAnswer {
    const KIND: &'static str = "QBPA";
}

/// Answers that were computed with one share.
pub struct AnswerGroup {
    /// The epoch of the share.
    pub epoch: EpochName,
    /// The number by which the partials are divided.
    pub divisor: Divisor,
    /// The answers, in the order that the proof covers.
    pub answers: Vec<RequestWords>,
    /// The joint proof of all their partials, if the requests ask for proofs.
    pub proof: Option<[u8; 64]>,
}

impl AnswerGroup {
    /// Returns the hash that stands for the requests in the context of the proof.
    #[must_use]
    pub fn request_list(&self) -> Hash {
        let hashes: Vec<&[u8]> = self.answers.iter().map(|a| &a.request.0[..]).collect();
        Hash(hash32(Label::REQUEST_LIST, &hashes))
    }
}

impl Part for AnswerGroup {
    fn write(&self, w: &mut Writer) {
        self.epoch.write(w);
        w.u64(self.divisor.get());
        w.list(&self.answers);
        write_optional(w, self.proof.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let epoch = Part::read(r)?;
        let divisor = match r.u64("divisor")? {
            0 => return Err(CodecError::invalid("divisor", "must not be 0")),
            divisor => Divisor::new(divisor),
        };
        let answers = r.list(MAX_REQUESTS, "answers")?;
        Ok(Self { epoch, divisor, answers, proof: read_optional(r, "proof")? })
    }
}

/// The answer to one request.
pub struct RequestWords {
    /// The hash of the request.
    pub request: Hash,
    /// The words of [`Answer::partials`](crate::Answer::partials).
    pub words: Zeroizing<Vec<[u8; 32]>>,
    /// The hints of the hiding and the binding commitment of each nonce pair; otherwise empty.
    pub hints: Vec<[u8; 32]>,
}

impl Part for RequestWords {
    fn write(&self, w: &mut Writer) {
        self.request.write(w);
        w.list(&self.words);
        w.list(&self.hints);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            request: Part::read(r)?,
            words: Zeroizing::new(r.list(MAX_ITEMS, "partials")?),
            hints: r.list(MAX_ITEMS, "hints")?,
        })
    }
}

fn write_optional<const N: usize>(w: &mut Writer, bytes: Option<&[u8; N]>) {
    w.bool(bytes.is_some());
    w.raw(bytes.map_or(&[], |bytes| bytes));
}

fn read_optional<const N: usize>(
    r: &mut Reader<'_>,
    what: &'static str,
) -> Result<Option<[u8; N]>, CodecError> {
    r.bool(what)?.then(|| r.array(what)).transpose()
}
