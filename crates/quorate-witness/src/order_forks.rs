//! The messages with which a node reports the forks of order chains that it has witnessed. It lists
//! no order that it has refused, so the history does not show them.
//!
//! Not a stable interface.

use quorate_types::{ChainId, CodecError, Format, Hash, Part, Reader, Writer};

/// The most forks in a report. The others appear once these are resolved.
pub const MAX_FORKS: usize = 64;

/// The question for a node's open forks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkQuery {
    /// The caller's fresh challenge.
    pub nonce: [u8; 32],
}

/// A node's answer to a [`ForkQuery`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForkReport(pub Vec<OpenFork>);

/// Two orders with one predecessor, which block their chain until operators choose one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenFork {
    /// The blocked chain.
    pub chain: ChainId,
    /// The order that the node has applied.
    pub kept: Hash,
    /// The order that arrived second.
    pub refused: Hash,
}

impl Part for ForkQuery {
    fn write(&self, w: &mut Writer) {
        w.raw(&self.nonce);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { nonce: r.array("nonce")? })
    }
}

impl Format for ForkQuery {
    const KIND: &'static str = "QFKQ";
}

impl Part for ForkReport {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self(r.list(MAX_FORKS, "forks")?))
    }
}

impl Format for ForkReport {
    const KIND: &'static str = "QFKR";
}

impl Part for OpenFork {
    fn write(&self, w: &mut Writer) {
        self.chain.write(w);
        self.kept.write(w);
        self.refused.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { chain: Part::read(r)?, kept: Part::read(r)?, refused: Part::read(r)? })
    }
}
