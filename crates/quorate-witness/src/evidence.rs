//! The proof that a node has changed the past of its log.

use crate::{NodeLog, Offer, SignedHead, Verdict};
use quorate_types::{CodecError, Format, NodeIndex, Part, Reader, Writer};
use std::fmt;

/// Two statements of one node that contradict each other.
///
/// Evidence depends on no clock and on nobody else's word. Anyone who has the roster can verify it,
/// and nobody can assemble it from the statements of an honest node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    known: SignedHead,
    offer: Offer,
}

impl Evidence {
    /// Returns the evidence if `offer` contradicts `known`. It verifies no signature.
    #[must_use]
    pub fn find(known: &SignedHead, offer: &Offer) -> Option<Self> {
        matches!(offer.compare(known), Verdict::Forked | Verdict::Rewound)
            .then(|| Self { known: *known, offer: offer.for_size(known.tree.size) })
    }

    /// Returns whether the node of `log` has signed both statements.
    #[must_use]
    pub fn convicts(&self, log: &NodeLog) -> bool {
        // The contradiction needs no check here: only `find` creates evidence, also in decoding.
        self.offer.is_signed(log) && self.known.is_signed(log)
    }

    /// Returns the index of the accused node.
    #[must_use]
    pub fn node(&self) -> NodeIndex {
        self.offer.node
    }

    /// Returns "rewound" or "forked".
    #[must_use]
    pub fn word(&self) -> &'static str {
        if self.is_rewind() { "rewound" } else { "forked" }
    }

    fn is_rewind(&self) -> bool {
        self.offer.head.tree.size < self.known.tree.size
    }
}

/// Prints the end of a sentence that begins with the node's name.
impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = self.known.tree.size;
        if self.is_rewind() {
            let offered = self.offer.head.tree.size;
            write!(f, "has REWOUND its log from {known} entries to {offered}")
        } else {
            write!(f, "has FORKED its log by signing two versions of its first {known} entries")
        }
    }
}

impl Part for Evidence {
    fn write(&self, w: &mut Writer) {
        self.known.write(w);
        self.offer.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let known = Part::read(r)?;
        let offer = Part::read(r)?;
        // Needless links are refused too, since they could inflate what every witness stores.
        Self::find(&known, &offer).filter(|evidence| evidence.offer == offer).ok_or_else(|| {
            CodecError::invalid("evidence", "consists of two statements that contradict each other")
        })
    }
}

impl Format for Evidence {
    const KIND: &'static str = "QWEV";
}
