//! The nodes' reports about the canaries that they hold, and the newest canaries among them.

use super::{Canary, CanaryState, VerifiedCanary, majority};
use crate::{
    cluster::{
        attested::Attested,
        roster::{Cluster, MAX_NODES},
    },
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{Hash, Millis, NodeIndex},
};
use std::collections::BTreeMap;

/// A node's time. Its signature under it did not exist before that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeStamp(pub Millis);

/// All canaries that one node holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CanaryReport {
    stamp: Attested<TimeStamp>,
    held: Vec<Hash>,
}

impl CanaryReport {
    /// Creates a report from the node's time stamp and the hashes of its canaries.
    #[must_use]
    pub fn new(stamp: Attested<TimeStamp>, held: Vec<Hash>) -> Self {
        Self { stamp, held }
    }
}

/// The newest canary of each node, with the verified reports that name them.
#[derive(Clone, Debug, Default)]
pub struct Canaries {
    newest: BTreeMap<NodeIndex, VerifiedCanary>,
    pub(crate) named: BTreeMap<Hash, VerifiedCanary>,
    pub(crate) reports: BTreeMap<NodeIndex, Attested<CanaryReport>>,
    /// The nodes that have missed their own appointment for good, each with the canary that it obeys.
    stranded: BTreeMap<NodeIndex, Option<VerifiedCanary>>,
    is_confirmed: bool,
}

impl Canaries {
    /// Merges the reports that answer `nonce`, and ignores all that does not verify.
    #[must_use]
    pub fn merge(
        cluster: &Cluster,
        nonce: &[u8; 32],
        reports: impl IntoIterator<Item = Attested<CanaryReport>>,
        canaries: impl IntoIterator<Item = Canary>,
    ) -> Self {
        let mut merged = Self::default();
        for canary in canaries.into_iter().filter_map(|canary| canary.verify(cluster).ok()) {
            // Superseded canaries are kept too, since a node that is behind still reports them.
            merged.named.insert(canary.canary().hash(), canary.clone());
            merged.add(cluster, canary);
        }
        for report in reports {
            // A relay that drops a withdrawal loses every report that names it.
            let is_whole = report.body.held.iter().all(|hash| merged.named.contains_key(hash));
            if is_whole && report.answers(nonce, cluster.fingerprint(), cluster.roster()) {
                // Keyed by node, so a repeated report counts once towards the majority.
                merged.reports.insert(report.node, report);
            }
        }
        // A published canary is at a majority of the nodes, and two majorities overlap.
        merged.is_confirmed = merged.reports.len() >= majority(cluster.roster());
        merged.stranded = merged.find_stranded(cluster);
        merged
    }

    /// Finds the nodes that lack their newest appointment, and refuse it because its signers have left.
    fn find_stranded(&self, cluster: &Cluster) -> BTreeMap<NodeIndex, Option<VerifiedCanary>> {
        let stranded = self.reports.values().filter_map(|report| {
            let newest = self.get(report.node)?;
            let mut held = report.body.held.iter().filter_map(|hash| self.named.get(hash));
            let own = held.find(|held| held.appointment().node == report.node);
            let is_taken = own.is_some_and(|own| own.appointment() == newest.appointment())
                || newest.canary().check_approval(cluster.fingerprint(), cluster.roster()).is_ok();
            (!is_taken).then(|| (report.node, own.cloned()))
        });
        stranded.collect()
    }

    /// Adds a canary from another source, unless a newer one is known or its node has left.
    pub fn add(&mut self, cluster: &Cluster, canary: VerifiedCanary) {
        let node = canary.appointment().node;
        let is_newer = self.get(node).is_none_or(|known| canary.supersedes(known));
        if is_newer && canary.appointment().is_current(cluster) {
            self.named.insert(canary.canary().hash(), canary.clone());
            self.newest.insert(node, canary);
        }
    }

    /// Returns a node's newest canary.
    #[must_use]
    pub fn get(&self, node: NodeIndex) -> Option<&VerifiedCanary> {
        self.newest.get(&node)
    }

    /// Returns the newest canary of each node that has an administrator.
    pub fn iter(&self) -> impl Iterator<Item = &VerifiedCanary> {
        self.newest.values()
    }

    /// Returns whether no node is known to have an administrator.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    /// Returns whether a majority of the nodes has reported.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed
    }

    /// Returns the state of a node's canary. Only a confirmed canary holds.
    #[must_use]
    pub fn state(&self, node: NodeIndex, now: Millis) -> CanaryState {
        let newest = self.get(node).map(|canary| canary.state(now));
        let state = match self.stranded.get(&node) {
            // The node acts on what it has, whatever its peers show. No further signature would
            // reach it, so one that waits for a signature lacks an appointment instead.
            Some(own) if newest.is_some_and(CanaryState::holds) => (own.as_ref())
                .map(|own| own.state(now))
                .filter(|state| !matches!(state, CanaryState::Unsigned | CanaryState::Lapsed)),
            _ => newest,
        };
        match state {
            // Bad news needs no majority. A valid canary does, since a withdrawal may be hidden.
            Some(state) if self.is_confirmed || !state.holds() => state,
            None if self.is_confirmed => CanaryState::Unappointed,
            _ => CanaryState::Unconfirmed,
        }
    }

    /// Returns the number of nodes that have reported.
    #[must_use]
    pub fn reporters(&self) -> usize {
        self.reports.len()
    }

    /// Returns the nodes that report this canary, or a newer one of its node.
    #[must_use]
    pub fn holders(&self, canary: &VerifiedCanary) -> Vec<NodeIndex> {
        let node = canary.appointment().node;
        let holding = self.reports.values().filter(|report| {
            // Reports list hashes. Those that name no known canary count for nothing.
            let mut held = report.body.held.iter().filter_map(|hash| self.named.get(hash));
            held.any(|held| held.appointment().node == node && !canary.supersedes(held))
        });
        holding.map(|report| report.node).collect()
    }

    /// Returns the valid time stamps of the reporting nodes.
    #[must_use]
    pub fn stamps(&self, cluster: &Cluster) -> Vec<Attested<TimeStamp>> {
        // One bad or repeated stamp would void the declaration that includes it.
        let self_reports =
            self.reports.values().filter(|report| report.body.stamp.node == report.node);
        self_reports
            .map(|report| report.body.stamp.clone())
            .filter(|stamp| stamp.answers(&[], cluster.fingerprint(), cluster.roster()))
            .collect()
    }
}

impl Part for TimeStamp {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Part::read(r).map(Self)
    }
}

impl Format for TimeStamp {
    const KIND: &'static str = "QTIM";
}

impl Part for CanaryReport {
    fn write(&self, w: &mut Writer) {
        self.stamp.write(w);
        w.list(&self.held);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { stamp: Part::read(r)?, held: r.list(MAX_NODES, "canaries")? })
    }
}

impl Format for CanaryReport {
    const KIND: &'static str = "QCNR";
}
