//! The report that accompanies a result, and the end of the grant that was used.

use crate::error::NodeRef;
use quorate_host::sync;
use quorate_types::{EpochName, Millis};
use std::{collections::HashMap, sync::Mutex};

/// The nodes that answered or lied, for people and logs. The result is verified in any case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The nodes whose partials were combined, by index.
    pub nodes: Vec<NodeRef>,
    /// Nodes that were found to lie: their partial is wrong and they cannot prove it.
    pub liars: Vec<NodeRef>,
    /// The epoch of the shares; `None` if the operation needed no request.
    pub epoch: Option<EpochName>,
}

impl Report {
    /// Adds the report of another request of the same operation.
    pub(crate) fn merge(&mut self, other: Self) {
        for (nodes, added) in [(&mut self.nodes, other.nodes), (&mut self.liars, other.liars)] {
            nodes.extend(added);
            nodes.sort();
            nodes.dedup();
        }
        // A reshare may fall between two requests of a batch.
        self.epoch = self.epoch.max(other.epoch);
    }
}

/// The ends of this client's grants, by the epoch of the key that was used. [`Report`] cannot get a
/// field for this, because existing programs name all its fields.
#[derive(Debug, Default)]
pub(crate) struct GrantEnds(Mutex<HashMap<EpochName, Millis>>);

/// The limit for remembered ends. A full map is emptied, and later answers fill it again.
const MAX_ENDS: usize = 1024;

impl GrantEnds {
    pub(crate) fn note(&self, epoch: EpochName, end: Option<Millis>) {
        let mut known = sync::lock(&self.0);
        let Some(end) = end else {
            // Operators may have extended the grant since the last answer.
            known.remove(&epoch);
            return;
        };
        if known.len() >= MAX_ENDS {
            known.clear();
        }
        known.insert(epoch, end);
    }

    pub(crate) fn get(&self, epoch: &EpochName) -> Option<Millis> {
        sync::lock(&self.0).get(epoch).copied()
    }
}
