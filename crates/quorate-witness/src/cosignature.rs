//! Timestamped Ed25519 cosignatures (C2SP tlog-cosignature, version 1).

use crate::{NodeLog, SignedHead};
use quorate_audit::{Note, NoteSignature, VerifierKey};
use quorate_crypto::{IdentityKey, Signature};
use quorate_types::{
    Cluster, CodecError, Format, Millis, NodeIndex, Part, Reader, Writer, codec::ascending,
    roster::MAX_NODES,
};

/// A node's signature that a checkpoint extends all that it has cosigned of that log before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cosignature {
    /// The node that has cosigned.
    pub witness: NodeIndex,
    seconds: u64,
    signature: Signature,
}

impl Cosignature {
    /// Cosigns the text of a checkpoint.
    #[must_use]
    pub fn sign(text: &str, witness: NodeIndex, identity: &IdentityKey, now: Millis) -> Self {
        // A witness must not state the time zero, which a dead clock shows.
        let seconds = (now.0 / 1000).max(1);
        let signature = identity.sign_note(&message(text, seconds));
        Self { witness, seconds, signature: signature.expect("the text is a cosignature's") }
    }

    /// Returns the time of signing, by the witness's clock.
    #[must_use]
    pub fn at(&self) -> Millis {
        Millis(self.seconds.saturating_mul(1000))
    }

    /// Returns whether another node of the newest roster made this signature of `head`.
    #[must_use]
    pub fn counts(&self, cluster: &Cluster, log: &NodeLog, head: &SignedHead) -> bool {
        // A node is no witness of its own log.
        let witness = NodeLog::find(cluster, self.witness).filter(|w| w.node != log.node);
        witness
            .map(|witness| witness.witness_key())
            .is_some_and(|key| cosigned_at(&key, &log.text(head.tree), &self.line(&key)).is_some())
    }

    /// Returns the cosignature as a line of a note, under the witness's key.
    #[must_use]
    pub fn line(&self, key: &VerifierKey) -> NoteSignature {
        // C2SP tlog-cosignature puts the time, in seconds, before the signature.
        key.signature([&self.seconds.to_be_bytes()[..], &self.signature.0].concat())
    }
}

/// Verifies any witness's cosignature of a checkpoint's text, and returns its time.
#[must_use]
pub fn cosigned_at(key: &VerifierKey, text: &str, line: &NoteSignature) -> Option<Millis> {
    if line.name != key.name() || line.id != key.id() {
        return None;
    }
    let (seconds, signature) = line.bytes.split_first_chunk()?;
    let seconds = u64::from_be_bytes(*seconds);
    // The time is part of the signed message, so a carrier cannot change it.
    key.verify_bytes(message(text, seconds).as_bytes(), signature).ok()?;
    Some(Millis(seconds.saturating_mul(1000)))
}

fn message(text: &str, seconds: u64) -> String {
    format!("cosignature/v1\ntime {seconds}\n{text}")
}

impl Part for Cosignature {
    fn write(&self, w: &mut Writer) {
        self.witness.write(w);
        w.u64(self.seconds);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { witness: Part::read(r)?, seconds: r.u64("time")?, signature: Part::read(r)? })
    }
}

/// A checkpoint with at most one cosignature of each node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CosignedHead {
    /// The checkpoint.
    pub head: SignedHead,
    cosignatures: Vec<Cosignature>,
}

impl CosignedHead {
    /// Combines a checkpoint with unverified cosignatures.
    #[must_use]
    pub fn new(head: SignedHead, mut cosignatures: Vec<Cosignature>) -> Self {
        cosignatures.sort_by_key(|cosignature| cosignature.witness);
        // `count` relies on this: a repeated witness must not count twice.
        cosignatures.dedup_by_key(|cosignature| cosignature.witness);
        Self { head, cosignatures }
    }

    /// Returns the number of valid cosignatures; 0 if the log's node did not sign the checkpoint.
    #[must_use]
    pub fn count(&self, cluster: &Cluster, log: &NodeLog) -> usize {
        if !self.head.is_signed(log) {
            return 0;
        }
        self.cosignatures.iter().filter(|c| c.counts(cluster, log, &self.head)).count()
    }

    /// Returns the checkpoint as a note with all signatures.
    #[must_use]
    pub fn note(&self, cluster: &Cluster, log: &NodeLog) -> Note {
        let mut note = self.head.note(log);
        for cosignature in &self.cosignatures {
            // A witness outside the roster has no known key, so its line is left out.
            if let Some(witness) = NodeLog::find(cluster, cosignature.witness) {
                note.add(cosignature.line(&witness.witness_key()));
            }
        }
        note
    }
}

impl Part for CosignedHead {
    fn write(&self, w: &mut Writer) {
        self.head.write(w);
        w.list(&self.cosignatures);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let head = Part::read(r)?;
        let cosignatures: Vec<Cosignature> = r.list(MAX_NODES, "cosignatures")?;
        // No witness may count twice.
        ascending(&cosignatures, "cosignatures", |c| c.witness)?;
        Ok(Self { head, cosignatures })
    }
}

impl Format for CosignedHead {
    const KIND: &'static str = "QWCH";
}
