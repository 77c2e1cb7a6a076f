//! An auditor's memory of one log.

use crate::{Evidence, NodeLog, SignedHead};
use quorate_types::{CodecError, Format, Part, Reader, Writer};

/// The state from which the next audit of a log continues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditedLog {
    /// The newest checkpoint that the auditor has accepted.
    pub head: Option<SignedHead>,
    /// The number of entries that need no further check.
    pub checked: u64,
    /// The first evidence against the log.
    pub evidence: Option<Evidence>,
}

impl AuditedLog {
    /// Returns whether the node of `log` has signed all that this state holds against it.
    #[must_use]
    pub fn is_valid(&self, log: &NodeLog) -> bool {
        // Only entries under an accepted checkpoint can have been checked.
        self.checked <= self.head.map_or(0, |head| head.tree.size)
            && self.head.is_none_or(|head| head.is_signed(log))
            && self.evidence.as_ref().is_none_or(|evidence| evidence.convicts(log))
    }
}

impl Part for AuditedLog {
    fn write(&self, w: &mut Writer) {
        w.option(self.head.as_ref());
        w.u64(self.checked);
        w.option(self.evidence.as_ref());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            head: r.option("head")?,
            checked: r.u64("checked")?,
            evidence: r.option("evidence")?,
        })
    }
}

impl Format for AuditedLog {
    const KIND: &'static str = "QWAU";
}
