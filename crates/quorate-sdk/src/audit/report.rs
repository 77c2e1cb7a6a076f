//! The result of comparing journals with the nodes' logs.

use super::{Departed, Unread, Use};
use quorate_crypto::PublicKey;
use quorate_types::{Hash, KeyName, LogReceipt, Millis, Operation};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

/// The differences between journals and logs, and the limits of the comparison.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Reconciliation {
    /// The start of the period.
    pub since: Millis,
    /// The end of the period, or the time at which the comparison began.
    pub until: Millis,
    /// The keys whose uses were compared.
    pub keys: BTreeSet<KeyName>,
    /// The clients that wrote the journals, each with the time of its first record.
    pub clients: BTreeMap<PublicKey, Millis>,
    /// True for an operator or a named reader. Nodes show any other client only its own requests.
    pub reads_all: bool,
    /// The number of requests in the journals.
    pub requests: u64,
    /// The number of logged uses that a journal explains.
    pub matched: u64,
    /// The number of answers that their nodes have logged.
    pub confirmed: u64,
    /// Requests that are in no journal, although one of the journals' clients signed them.
    pub impersonated: Listed<Use>,
    /// Granted requests of other clients.
    pub foreign: Listed<Use>,
    /// Refused requests of other clients.
    pub attempts: Listed<Use>,
    /// The nodes' counts of refusals that have no entries of their own, and so were not compared.
    pub tallies: Listed<Use>,
    /// Exports of the keys.
    pub exports: Listed<Use>,
    /// Answers that their nodes do not show in their logs.
    pub unlogged: Listed<UnloggedAnswer>,
    /// Requests that a client signed before its journal began.
    pub before_journal: Listed<Use>,
    /// The logs that could not be read completely.
    pub unread: Vec<Unread>,
    /// The logs of the period that have left the cluster.
    pub departed: Option<Departed>,
    /// The keys of which the nodes show the reader only its own uses.
    pub denied_keys: BTreeSet<KeyName>,
    /// The number of answers whose entries are out of the reader's reach, by the node's identity.
    pub unchecked: BTreeMap<PublicKey, u64>,
    /// The number of answers that came without a valid receipt, by the node's identity.
    pub without_receipt: BTreeMap<PublicKey, u64>,
    /// The number of unreadable lines in each file that has any. A crash can leave one.
    pub damaged: BTreeMap<PathBuf, u64>,
}

/// An answer that a client has received, and that its node's log does not show.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct UnloggedAnswer {
    /// The identity of the node.
    pub node: PublicKey,
    /// The hash of the request.
    pub request: Hash,
    /// The issue time of the request.
    pub at: Millis,
    /// The name of the key.
    pub key: KeyName,
    /// The operation of the request.
    pub operation: Operation,
    /// The node's verified promise. Without one, only the journal shows that the node answered.
    pub receipt: Option<LogReceipt>,
}

/// The first 10,000 findings of a kind, with the number of all.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Listed<T> {
    /// The findings, oldest first.
    pub items: Vec<T>,
    /// The number of findings, including those beyond the limit.
    pub total: u64,
}

impl Reconciliation {
    /// Returns whether a use is unexplained or a node has broken its promise.
    #[must_use]
    pub fn has_findings(&self) -> bool {
        self.impersonated.total + self.foreign.total + self.exports.total + self.unlogged.total > 0
            || self.unread.iter().any(|unread| unread.is_proven_fault)
    }

    /// Returns whether all logs and answers of the period could be checked.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.unread.is_empty()
            && !self.departed.as_ref().is_some_and(Departed::may_hide_uses)
            && self.denied_keys.is_empty()
            && self.unchecked.is_empty()
            && self.without_receipt.is_empty()
            && self.before_journal.total == 0
    }
}

impl<T> Listed<T> {
    pub(super) fn push(&mut self, item: T) {
        self.total += 1;
        if self.items.len() < MAX_LISTED {
            self.items.push(item);
        }
    }
}

impl<T> Default for Listed<T> {
    fn default() -> Self {
        Self { items: Vec::new(), total: 0 }
    }
}

/// Each kind has its own limit, so that a flood of harmless findings displaces no grave one.
const MAX_LISTED: usize = 10_000;
