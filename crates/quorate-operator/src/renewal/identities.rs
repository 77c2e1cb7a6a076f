//! The ages of the nodes' identities, and the renewals that are still open.
//!
//! A copy of a node's disk has its identity, and counts until that identity has left the roster and
//! its renewal is closed. That takes a signed report from every node that shared a roster with it:
//! one node that lacks the roster still deals to the copy, and one old share still adds to it.
//!
//! Everything here follows from the verified rosters and from signed reports, so it holds for any
//! identity that leaves, by whichever command. A node with the roster takes no new share beside that
//! identity, so its last report still closes a renewal while it is silent.
//!
//! A node also reports an old home that a renewal has left on its disk. No report shows whether the
//! disk of a replaced machine is erased.

#[cfg(test)]
mod tests;

use crate::operator::Operator;
use quorate_crypto::PublicKey;
use quorate_rpc::FaultKind;
use quorate_sdk::{
    Error,
    internal::{Pins, RenewalPin},
};
use quorate_types::{
    Attested, Cluster, Format, Hash, KeyName, Millis, NodeEntry, NodeIndex, Roster,
    renewal_report::{RenewalQuery, RenewalReport, SeatingUse},
    share_proof::ShareId,
};
use std::collections::{BTreeMap, BTreeSet};

/// The identities whose copies still count.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Identities {
    /// The nodes of the newest roster, by index.
    pub current: Vec<NodeIdentity>,
    /// The renewals that are not proven closed, the oldest first.
    pub open: Vec<OpenRenewal>,
    /// The former identities whose homes are still on their successors' disks, by index. Any later
    /// copy of such a disk has their shares too.
    pub unerased: Vec<NodeIdentity>,
    /// Whether the nodes were asked, or did not have to be. If not, `open` has all that may be open.
    pub is_checked: bool,
    /// The hybrid version that renewals will use up first. Not a stable interface.
    #[doc(hidden)]
    pub fullest_seating: Option<SeatingUse>,
    /// Some of the RSA keys that still have the pieces which a recovery has brought back. Copies of
    /// any age may have those too.
    pub saved_pieces: Vec<KeyName>,
    founded_at: Millis,
}

/// A node's identity, with the first roster that names it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeIdentity {
    /// The newest entry with this identity.
    pub node: NodeEntry,
    /// The version of that first roster.
    pub roster_version: u32,
    /// The time at which it was written, by the operators' clock.
    pub since: Millis,
}

/// An identity that has left the roster, and whose copies still count.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenRenewal {
    /// The identity that was renewed, replaced or removed.
    pub old: NodeIdentity,
    /// The version of the first roster without it.
    pub roster_version: u32,
    /// The time at which that roster was written.
    pub since: Millis,
    /// The nodes that keep the renewal open, by index. It is never empty.
    pub lacks: Vec<(NodeEntry, Lack)>,
}

/// What a renewal lacks at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Lack {
    /// The node is silent, runs an earlier release, or was not asked, and this home has no earlier
    /// report of it that closes the renewal.
    Report,
    /// The node follows a roster that still has the old identity, or one that is not known here.
    Roster,
    /// The node holds shares of a committee with the old identity.
    Move {
        /// The number of key versions with such a share, or with a key to receive one, also from a
        /// move that never finished.
        versions: u32,
        /// One of these shares.
        example: ShareId,
    },
}

impl Operator {
    /// Fetches the newest roster, and asks every node what keeps renewals open. A node that signs
    /// nothing is part of the result, and keeps open those that this home has not seen it close.
    ///
    /// # Errors
    /// [`Error::Party`] if the roster cannot be read, no node answers, or the caller is no operator.
    pub async fn identities(&self) -> Result<Identities, Error> {
        self.client().refresh_roster().await?;
        self.identities_from(|_| true).await
    }

    /// Does [`Operator::identities`] under the known roster, and asks only some nodes.
    pub(crate) async fn identities_from(
        &self,
        is_asked: impl Fn(NodeIndex) -> bool,
    ) -> Result<Identities, Error> {
        let cluster = self.cluster();
        let (query, mut signed) = (RenewalQuery { nonce: rand::random() }, BTreeMap::new());
        if !cluster.departed().is_empty() {
            let nodes = cluster.roster().nodes.iter().map(|node| node.index);
            let nodes: Vec<NodeIndex> = nodes.filter(|node| is_asked(*node)).collect();
            signed = match self.signed_reports::<RenewalReport>(&query.to_bytes(), &nodes).await {
                // Earlier releases do not know the question.
                Err(Error::Party { fault, .. })
                    if matches!(
                        fault.kind,
                        FaultKind::InvalidArgument | FaultKind::Unimplemented
                    ) =>
                {
                    BTreeMap::new()
                }
                result => result?,
            };
        }
        // A roster that has arrived meanwhile must not go unnoticed.
        let cluster = self.cluster();
        let pinned = exchange_pins(self.client().inner().pins(), &cluster, &query, &signed);
        let fresh = signed.into_iter().map(|(node, report)| (node, report.body)).collect();
        Ok(Identities::from_reports(&cluster, &fresh, &pinned))
    }
}

/// The verified reports of the newest roster's nodes.
type Reports = BTreeMap<NodeIndex, RenewalReport>;

/// Pins the fresh reports that have changed, and returns the earlier ones. A pin that is lost or damaged
/// only leaves renewals in doubt, so nothing fails for it.
fn exchange_pins(
    pins: &Pins,
    cluster: &Cluster,
    query: &RenewalQuery,
    fresh: &BTreeMap<NodeIndex, Attested<RenewalReport>>,
) -> Reports {
    let verified = |node: &NodeEntry| {
        let RenewalPin { query, report } = pins.renewals(node.index).ok()??;
        let is_signed = report.answers(&query.to_bytes(), cluster.fingerprint(), cluster.roster());
        is_signed.then_some((report.node, report.body))
    };
    let pinned: Reports = cluster.roster().nodes.iter().filter_map(verified).collect();
    for report in fresh.values().filter(|report| pinned.get(&report.node) != Some(&report.body)) {
        let _ = pins.put_renewals(&RenewalPin { query: query.clone(), report: report.clone() });
    }
    pinned
}

impl Identities {
    /// Dates the identities without asking any node.
    #[must_use]
    pub fn from_rosters(cluster: &Cluster) -> Self {
        let unasked = Self::from_reports(cluster, &Reports::new(), &Reports::new());
        Self { is_checked: unasked.open.is_empty(), ..unasked }
    }

    /// Judges each renewal by the fresh `reports`. A `pinned` one stands in only where it closes.
    fn from_reports(cluster: &Cluster, reports: &Reports, pinned: &Reports) -> Self {
        let rosters = (1..=cluster.roster().version).filter_map(|at| cluster.roster_at(at));
        let rosters: Vec<(&Roster, Hash)> = rosters.collect();
        let (current, former) = terms(&rosters);
        let versions: BTreeMap<Hash, u32> =
            rosters.iter().map(|(roster, hash)| (*hash, roster.version)).collect();
        let is_kept = |(old, left): &&(NodeIdentity, &Roster)| {
            let index = old.node.index;
            let succeeds = |peer: &NodeIdentity| {
                (peer.node.index, peer.roster_version) == (index, left.version)
            };
            current.iter().any(succeeds) && reports.get(&index).is_some_and(|r| r.has_former_home)
        };
        let mut unerased: Vec<_> =
            former.iter().filter(is_kept).map(|(old, _)| old.clone()).collect();
        unerased.sort_by_key(|old| old.node.index);
        let open = former.into_iter().filter_map(|(old, left)| {
            let judge = |peer: &NodeIdentity, report: &RenewalReport| {
                let mut named = report.former.iter();
                if let Some(held) = named.find(|member| member.identity == old.node.identity) {
                    let (versions, example) = (held.versions, held.example.clone());
                    return Some(Lack::Move { versions, example });
                }
                let version = versions.get(&report.roster).copied().unwrap_or(0);
                (version.max(peer.roster_version) < left.version).then_some(Lack::Roster)
            };
            let lack = |peer: &NodeIdentity| match reports.get(&peer.node.index) {
                Some(report) => judge(peer, report),
                // A node that joined later began with the roster, and shared no committee.
                None if peer.roster_version >= left.version => None,
                None => {
                    let last = pinned.get(&peer.node.index);
                    last.is_none_or(|last| judge(peer, last).is_some()).then_some(Lack::Report)
                }
            };
            let lacks = current.iter().filter_map(|peer| Some((peer.node.clone(), lack(peer)?)));
            let lacks: Vec<_> = lacks.collect();
            let (roster_version, since) = (left.version, left.written_at);
            (!lacks.is_empty()).then_some(OpenRenewal { old, roster_version, since, lacks })
        });
        let open = open.collect();
        let seatings = reports.values().filter_map(|report| report.fullest_seating.clone());
        let fullest_seating = seatings.min_by_key(SeatingUse::room);
        let saved: BTreeSet<_> = reports.values().flat_map(|report| &report.saved_pieces).collect();
        let saved_pieces = saved.into_iter().cloned().collect();
        let founded_at = rosters.first().map(|(first, _)| first.written_at).unwrap_or_default();
        Self {
            current,
            open,
            unerased,
            is_checked: true,
            fullest_seating,
            saved_pieces,
            founded_at,
        }
    }

    /// Returns the identity that has been in the roster longest, and of several the lowest index.
    #[must_use]
    pub fn due_next(&self) -> Option<&NodeIdentity> {
        // Versions decide, since an operator's clock can be wrong.
        self.current.iter().min_by_key(|identity| (identity.roster_version, identity.node.index))
    }

    /// Returns the renewal of an identity that has left the roster, unless it is closed.
    #[must_use]
    pub fn renewal_of(&self, identity: &PublicKey) -> Option<&OpenRenewal> {
        self.open.iter().find(|renewal| renewal.old.node.identity == *identity)
    }

    /// Returns the time at which the oldest identity joined whose copies still count. Copies of
    /// earlier identities add up with none that is yet to be made, if their disks are erased. An
    /// identity exists, and can be copied, some time before it joins.
    #[must_use]
    pub fn copies_count_since(&self) -> Millis {
        // Nodes do not know which epochs were dealt to them, so the oldest is assumed.
        if !self.saved_pieces.is_empty() {
            return self.founded_at;
        }
        let counting = self.current.iter().chain(self.open.iter().map(|renewal| &renewal.old));
        counting.chain(&self.unerased).map(|identity| identity.since).min().unwrap_or_default()
    }
}

/// Returns the identities of the last roster, and the earlier ones with the roster that ended each.
fn terms<'a>(
    rosters: &[(&'a Roster, Hash)],
) -> (Vec<NodeIdentity>, Vec<(NodeIdentity, &'a Roster)>) {
    let mut current = BTreeMap::<PublicKey, NodeIdentity>::new();
    let mut former = Vec::new();
    for &(roster, _) in rosters {
        let mut before = std::mem::take(&mut current);
        for node in &roster.nodes {
            let known = before.remove(&node.identity).map(|old| (old.roster_version, old.since));
            let (roster_version, since) = known.unwrap_or((roster.version, roster.written_at));
            let identity = NodeIdentity { node: node.clone(), roster_version, since };
            current.insert(node.identity, identity);
        }
        former.extend(before.into_values().map(|old| (old, roster)));
    }
    former.sort_by_key(|(old, left)| (left.version, old.node.index));
    let mut current: Vec<NodeIdentity> = current.into_values().collect();
    current.sort_by_key(|identity| identity.node.index);
    (current, former)
}

impl NodeIdentity {
    /// Returns the identity's age in whole days.
    #[must_use]
    pub fn days(&self, now: Millis) -> u64 {
        now.0.saturating_sub(self.since.0) / Millis::DAY
    }
}

impl OpenRenewal {
    /// Returns whether the renewal lacks only reports, so that it may be closed in fact.
    #[must_use]
    pub fn is_unconfirmed(&self) -> bool {
        self.lacks.iter().all(|(_, lack)| *lack == Lack::Report)
    }

    /// Returns the share of the node that has the most to move, with its number of versions.
    #[must_use]
    pub fn unmoved(&self) -> Option<(u32, &ShareId)> {
        let held = self.lacks.iter().filter_map(|(_, lack)| match lack {
            Lack::Move { versions, example } => Some((*versions, example)),
            _ => None,
        });
        held.max_by_key(|(versions, _)| *versions)
    }

    /// Says in one line what the renewal lacks, and where.
    #[must_use]
    pub fn lacking(&self) -> String {
        let at = |is_meant: fn(&Lack) -> bool| {
            let meant = self.lacks.iter().filter(|(_, lack)| is_meant(lack));
            let names: Vec<&str> = meant.map(|(node, _)| node.name.as_str()).collect();
            (!names.is_empty()).then(|| names.join(", "))
        };
        let shares = self.unmoved().zip(at(|lack| matches!(lack, Lack::Move { .. })));
        let shares = shares.map(|((versions, example), nodes)| {
            let keys = match versions {
                ..=1 => format!("key {}", example.key),
                _ => format!("{versions} or more key versions, such as {}", example.key),
            };
            format!("shares of its committee remain at {nodes} ({keys})")
        });
        let roster = at(|lack| *lack == Lack::Roster)
            .map(|nodes| format!("roster version {} is missing at {nodes}", self.roster_version));
        let report =
            at(|lack| *lack == Lack::Report).map(|nodes| format!("no report came from {nodes}"));
        [shares, roster, report].into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}
