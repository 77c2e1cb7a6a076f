//! The messages with which a coordinator has lost shares repaired.
//!
//! Not a stable interface.

use crate::{
    Attested,
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    statements::share_proof::{ShareId, ShareQuery, ShareReport},
};

/// Asks a node to rewrite its store, if its own check for an audit has found damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MendRequest {
    /// The challenge of that audit.
    pub nonce: [u8; 32],
}

/// A member's signed statement that it lacks a share, shown to allow one early refresh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LossEvidence {
    /// The challenge that the member has answered.
    pub nonce: [u8; 32],
    /// The lost share.
    pub share: ShareId,
    /// The member's answer to [`LossEvidence::query`].
    pub report: Attested<ShareReport>,
}

impl LossEvidence {
    /// Returns the query whose answer is the evidence about a share.
    #[must_use]
    pub fn query(nonce: [u8; 32], share: &ShareId) -> ShareQuery {
        ShareQuery::Prove { nonce, shares: vec![share.clone()] }
    }
}

impl Part for MendRequest {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { nonce: r.array("nonce")? })
    }
}

impl Format for MendRequest {
    const KIND: &'static str = "QSMR";
}

impl Part for LossEvidence {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
        self.share.write(w);
        self.report.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { nonce: r.array("nonce")?, share: Part::read(r)?, report: Part::read(r)? })
    }
}

impl Format for LossEvidence {
    const KIND: &'static str = "QSLE";
}
