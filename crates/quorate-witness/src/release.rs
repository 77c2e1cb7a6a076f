//! The proof that witnesses had cosigned a use before its answer left the node.

use crate::{CosignedHead, NodeLog, head::MAX_PROOF};
use quorate_audit::{MAX_LEAF, TreeHash, leaf_hash, verify_inclusion};
use quorate_types::{
    AuditEntry, Cluster, CodecError, Decision, Event, Format, Hash, Part, Reader, RequestHead,
    Writer,
};

/// A log entry under a cosigned checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The entry's position in the log.
    pub index: u64,
    /// The canonical bytes of the entry.
    pub entry: Vec<u8>,
    /// The inclusion proof of RFC 6962.
    pub proof: Vec<TreeHash>,
    /// The checkpoint that includes the entry.
    pub cosigned: CosignedHead,
}

impl Release {
    /// Returns the number of witnesses that have cosigned that `log` lists `request` as granted.
    #[must_use]
    pub fn witnesses(&self, cluster: &Cluster, log: &NodeLog, request: &Hash) -> usize {
        let event = AuditEntry::from_bytes(&self.entry).map(|entry| entry.event);
        // A node that logged a refusal and answered anyway would have hidden the use.
        let Ok(Event::Request { head, decision: Decision::Granted(_), .. }) = event else {
            return 0;
        };
        let tree = &self.cosigned.head.tree;
        // The entry must be this very request, or one cosigned use could cover for any other.
        let is_logged = RequestHead::hash(&log.cluster, &head) == *request
            && verify_inclusion(tree, self.index, &leaf_hash(&self.entry), &self.proof).is_ok();
        if is_logged { self.cosigned.count(cluster, log) } else { 0 }
    }
}

impl Part for Release {
    fn write(&self, w: &mut Writer) {
        w.u64(self.index);
        w.bytes(&self.entry);
        w.list(&self.proof);
        self.cosigned.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            index: r.u64("index")?,
            entry: r.bytes(MAX_LEAF, "entry")?.to_vec(),
            proof: r.list(MAX_PROOF, "inclusion proof")?,
            cosigned: Part::read(r)?,
        })
    }
}

impl Format for Release {
    const KIND: &'static str = "QWRL";
}
