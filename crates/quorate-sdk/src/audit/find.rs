//! The search of all logs for the uses of given ciphertexts and messages.

use super::{Listed, Outcome, Sought, Uncovered, Unread, Use, UseFilter, departed, logs::Logs};
use crate::{client::Client, error::Error};
use quorate_types::{KeyName, KeyVersion, Millis, NodeIndex, Operation, digests::ItemDigest};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

/// The result of [`Client::find_uses`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FoundUses {
    /// One result for each thing that was sought, in the same order.
    pub traces: Vec<Trace>,
    /// The granted uses that may be about any of them, since their digests are not known.
    pub without_digests: Listed<Use>,
    /// The logs that could not be read completely.
    pub unread: Vec<Unread>,
    /// The periods that neither nodes nor [copies](UseFilter::copies) cover. Not a stable interface.
    #[doc(hidden)]
    pub uncovered: Vec<Uncovered>,
}

/// What the logs show about one ciphertext or message.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Trace {
    /// The uses, oldest first. A search keeps 100,000 in all, and beyond them one for each trace.
    pub matches: Vec<Match>,
    /// The number of uses, including those that were not kept.
    pub total: u64,
    /// The reasons for which there may be further uses.
    pub doubts: BTreeSet<Doubt>,
    is_found: bool,
}

/// A use for which a node has logged the digest that was sought.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Match {
    /// The request, with its client and time.
    pub used: Arc<Use>,
    /// The nodes that have logged the digest.
    pub nodes: BTreeSet<NodeIndex>,
    /// True if other nodes have logged other digests, and fewer than `t` this one.
    pub is_disputed: bool,
}

/// The answer to the question whether something was used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Verdict {
    /// The logs of all nodes rule a use out, unless `t` nodes lie.
    NotFound,
    /// The logs show no undisputed use, and cannot rule one out.
    CannotTell,
    /// The logs show a use.
    Found,
}

/// A reason for which the logs may not show a use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Doubt {
    /// The file does not show what nodes would have logged: see [`Sought::obstacle`].
    Unusable,
    /// The ciphertext belongs to another cluster, or to a key that the filter excludes.
    OtherKey,
    /// A log could not be read completely.
    Unread,
    /// A node has left the cluster with its log.
    DepartedNode,
    /// Uses of the right kind have no digests.
    WithoutDigests,
    /// Nodes contradict each other about a use.
    Disputed,
    /// The key derives, and nodes see only blinded inputs.
    Blinded,
    /// Shares were exported, so the key can be used outside the cluster.
    Exported,
}

impl Trace {
    /// Returns whether the thing was used.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        match (self.is_found, self.doubts.is_empty()) {
            (true, _) => Verdict::Found,
            (false, true) => Verdict::NotFound,
            (false, false) => Verdict::CannotTell,
        }
    }
}

/// # Audit the uses of keys
///
/// These calls read the nodes' logs. The module [`audit`](crate::audit) shows how to list uses.
impl Client {
    /// Finds who has decrypted or signed these things, and when, among the uses that match a filter.
    /// It compares the digests here, so nodes learn at most which key is searched.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// use quorate_sdk::audit::{Sought, UseFilter};
    ///
    /// let sought = [Sought::from_message(b"release 1.4")];
    /// let found = client.find_uses(&sought, &UseFilter::default()).await?;
    /// println!("{:?}", found.traces[0].verdict());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::uses`]; [`Error::Party`] if no log can be read.
    pub async fn find_uses(
        &self,
        sought: &[Sought],
        filter: &UseFilter,
    ) -> Result<FoundUses, Error> {
        let mut selection = self.selection(filter).await?;
        let cluster = self.cluster();
        let mut search = Search::new(sought, selection.key.is_some());
        for (sought, trace) in sought.iter().zip(&mut search.found.traces) {
            let is_other = sought.header.as_ref().is_some_and(|header| {
                !header.is_of(cluster.fingerprint())
                    || selection.key.as_ref().is_some_and(|key| *key != header.key)
            });
            trace.doubts.extend(is_other.then_some(Doubt::OtherKey));
        }
        // Nodes have an index by key, and ciphertexts name theirs.
        let keys: BTreeSet<_> = (sought.iter())
            .map(|sought| sought.header.as_ref().filter(|h| h.is_of(cluster.fingerprint())))
            .map(|header| header.map(|header| &header.key))
            .collect();
        if selection.key.is_none() && keys.len() == 1 {
            selection.key = keys.first().copied().flatten().cloned();
        }
        let mut uses = super::Uses::new(self, selection, filter, None);
        while let Some(batch) = uses.next_batch().await? {
            batch.into_iter().for_each(|used| search.add(used));
        }
        search.found.unread = uses.unread();
        search.found.uncovered = uses.uncovered();
        let is_uncovered = search.found.unread.is_empty() && !search.found.uncovered.is_empty();
        // With `t − 1` hostile nodes, any single log may be the only one that shows a use.
        let doubts = [
            (!search.found.unread.is_empty()).then_some(Doubt::Unread),
            (is_uncovered || has_lost_log(&uses.logs, filter.since)).then_some(Doubt::DepartedNode),
        ];
        Ok(search.finish(&doubts.into_iter().flatten().collect::<Vec<_>>()))
    }
}

/// The uses that can be about a thing: those of an operation, and of a ciphertext's key version.
type Scope = (Operation, Option<(KeyName, KeyVersion)>);

/// A search under way.
pub(super) struct Search<'a> {
    sought: &'a [Sought],
    /// The positions in `sought` of each digest.
    wanted: HashMap<(Operation, ItemDigest), Vec<usize>>,
    doubts: BTreeMap<Scope, BTreeSet<Doubt>>,
    names_key: bool,
    kept: usize,
    found: FoundUses,
}

impl<'a> Search<'a> {
    pub(super) fn new(sought: &'a [Sought], names_key: bool) -> Self {
        let mut wanted: HashMap<_, Vec<_>> = HashMap::new();
        let mut found = FoundUses::default();
        for (at, sought) in sought.iter().enumerate() {
            sought.digests.iter().for_each(|digest| wanted.entry(*digest).or_default().push(at));
            let doubts = sought.obstacle.map(|_| Doubt::Unusable).into_iter().collect();
            found.traces.push(Trace { doubts, ..Trace::default() });
        }
        let doubts = sought.iter().flat_map(scopes).map(|scope| (scope, BTreeSet::new())).collect();
        Self { sought, wanted, doubts, names_key, kept: 0, found }
    }

    pub(super) fn add(&mut self, used: Use) {
        if used.outcome() == Outcome::Refused {
            return;
        }
        let operation = match used.request.as_ref().map(|request| request.head.operation) {
            None => return self.note(&used, None, Doubt::Exported),
            Some(Operation::Derive) if self.names_key => {
                return self.note(&used, None, Doubt::Blinded);
            }
            Some(Operation::SignDigest) => Operation::Sign,
            Some(operation) => operation,
        };
        let is_relevant = self.doubts.keys().any(|scope| includes(scope, &used, Some(operation)));
        if !is_relevant {
            return;
        }
        if !has_reliable_digests(&used) {
            self.note(&used, Some(operation), Doubt::WithoutDigests);
            self.found.without_digests.push(used.clone());
        }
        let mut matched: BTreeMap<usize, BTreeSet<NodeIndex>> = BTreeMap::new();
        for entry in &used.entries {
            let digests = entry.digests.iter().flat_map(|digests| digests.iter());
            for at in digests.filter_map(|digest| self.wanted.get(&(operation, *digest))).flatten()
            {
                matched.entry(*at).or_default().insert(entry.node);
            }
        }
        let used = Arc::new(used);
        for (at, nodes) in matched {
            // The same nonce yields an unrelated one-time key under another key.
            if scopes(&self.sought[at]).any(|scope| includes(&scope, &used, Some(operation))) {
                self.keep(at, &used, nodes);
            }
        }
    }

    /// Returns the result, in which `common` doubts apply to everything.
    pub(super) fn finish(mut self, common: &[Doubt]) -> FoundUses {
        for (sought, trace) in self.sought.iter().zip(&mut self.found.traces) {
            trace.doubts.extend(common);
            trace.doubts.extend(scopes(sought).flat_map(|scope| self.doubts[&scope].clone()));
        }
        self.found
    }

    fn keep(&mut self, at: usize, used: &Arc<Use>, nodes: BTreeSet<NodeIndex>) {
        let mut trusted = nodes.clone();
        trusted.retain(|node| used.entries.iter().all(|e| e.node != *node || !e.is_unwitnessed));
        let is_disputed = used.has_disputed_digests() && !is_quorum(used, &trusted);
        let trace = &mut self.found.traces[at];
        trace.total += 1;
        if self.kept < MAX_MATCHES || (!trace.is_found && !is_disputed) {
            self.kept += 1;
            trace.matches.push(Match { used: Arc::clone(used), nodes, is_disputed });
        }
        trace.is_found |= !is_disputed;
        trace.doubts.extend(is_disputed.then_some(Doubt::Disputed));
    }

    /// Notes a doubt for all that a use may be about.
    fn note(&mut self, used: &Use, operation: Option<Operation>, doubt: Doubt) {
        for (scope, doubts) in &mut self.doubts {
            doubts.extend(includes(scope, used, operation).then_some(doubt));
        }
    }
}

fn scopes(sought: &Sought) -> impl Iterator<Item = Scope> {
    let key = || sought.header.as_ref().map(|header| (header.key.clone(), header.version));
    sought.digests.iter().map(move |(operation, _)| (*operation, key()))
}

fn includes((wanted, key): &Scope, used: &Use, operation: Option<Operation>) -> bool {
    operation.is_none_or(|operation| operation == *wanted)
        && key.as_ref().is_none_or(|(key, version)| (key, *version) == (&used.key, used.version))
}

/// Returns whether an honest node's digests must be among those of a use that has succeeded.
fn has_reliable_digests(used: &Use) -> bool {
    let nodes = used.entries.iter().filter(|entry| entry.digests.is_some()).map(|entry| entry.node);
    let nodes: BTreeSet<_> = nodes.collect();
    nodes == used.granted_by() || is_quorum(used, &nodes)
}

fn is_quorum(used: &Use, nodes: &BTreeSet<NodeIndex>) -> bool {
    used.threshold.is_some_and(|t| nodes.len() >= usize::from(t))
}

/// Returns whether a node that has left may have logged a use since this time.
fn has_lost_log(logs: &Logs, since: Option<Millis>) -> bool {
    logs.departed(departed::written_since(since), None).is_some()
}

/// The most matches that a search keeps, which bounds its memory.
const MAX_MATCHES: usize = 100_000;
