//! One use of a key, with the entries that all nodes have logged about it.

use super::Coverage;
use quorate_crypto::PublicKey;
use quorate_types::{
    Decision, Hash, HeadWithClaims, KeyName, KeyVersion, Member, Millis, NodeIndex,
    digests::ItemDigest,
    tally::Tally,
    uses::{LEGAL_PREFIX, LoggedUse},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, hash_map::Entry},
    sync::Arc,
};

/// A request or an export, as the logs show it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Use {
    /// The identifier of the use. For a request it is the request's hash.
    pub id: Hash,
    /// The issue time of a request, which nodes have checked; otherwise the first entry's time.
    pub at: Millis,
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The request that the client signed; `None` for an export.
    pub request: Option<HeadWithClaims>,
    /// The hash of the order, for an export.
    pub export: Option<Hash>,
    /// The figures, if this is no client's request but a node's count of refusals. The node has
    /// then signed `request`, which names the key and operation of the first refusal.
    pub tally: Option<Tally>,
    /// The entries by node and index. A node has several if the request reached it again.
    pub entries: Vec<UseEntry>,
    /// The number of nodes that the key needed at that time, if an order proves it.
    pub threshold: Option<u16>,
    /// The comparison of the entries with the threshold.
    pub coverage: Coverage,
}

/// One node's entry about a use.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UseEntry {
    /// The node whose log contains the entry.
    pub node: NodeIndex,
    /// The identity that the node had then.
    pub identity: PublicKey,
    /// The position in that log.
    pub index: u64,
    /// The time by the node's clock.
    pub at: Millis,
    /// The node's decision.
    pub decision: Decision,
    /// The digest of each item, as this node has computed it. Refusals, derivations, draws of nonces
    /// and the entries of earlier releases have none.
    pub digests: Option<Arc<[ItemDigest]>>,
    /// True if the entry comes from an archive or a disk, and lies beyond every witnessed or pinned
    /// checkpoint. Its client has signed the request, but the decision and the digests may be forged.
    pub is_unwitnessed: bool,
}

/// The outcome of a use over all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// At least one node granted it.
    Granted,
    /// Every node that logged it refused it.
    Refused,
}

impl Outcome {
    /// Returns the name of the outcome.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Granted => "granted",
            Self::Refused => "refused",
        }
    }
}

impl UseEntry {
    /// Returns whether the node granted the use.
    #[must_use]
    pub fn is_granted(&self) -> bool {
        matches!(self.decision, Decision::Granted(_))
    }
}

impl Use {
    /// Returns the nodes whose logs show the use as granted.
    #[must_use]
    pub fn granted_by(&self) -> BTreeSet<NodeIndex> {
        self.entries.iter().filter(|entry| entry.is_granted()).map(|entry| entry.node).collect()
    }

    /// Returns the number of nodes whose logs show the use as granted.
    #[must_use]
    pub fn granted_at(&self) -> usize {
        self.granted_by().len()
    }

    /// Returns the outcome. One grant is enough, since other nodes may hide theirs.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        if self.entries.iter().any(UseEntry::is_granted) {
            Outcome::Granted
        } else {
            Outcome::Refused
        }
    }

    /// Returns whether the outcome or the digests rest on [unwitnessed](UseEntry::is_unwitnessed)
    /// entries alone.
    #[must_use]
    pub fn is_unwitnessed(&self) -> bool {
        let told = |entry: &UseEntry| (entry.is_granted(), entry.digests.is_some());
        let trusted = self.entries.iter().filter(|entry| !entry.is_unwitnessed);
        trusted.map(told).max() < self.entries.iter().map(told).max()
    }

    /// Returns the client that signed the request; `None` for an export.
    #[must_use]
    pub fn client(&self) -> Option<PublicKey> {
        self.request.as_ref().map(|request| request.head.client)
    }

    /// Returns the name of the request's operation, or `export`.
    #[must_use]
    pub fn operation(&self) -> &'static str {
        self.request.as_ref().map_or("export", |request| request.head.operation.as_str())
    }

    /// Returns the claims that state a legal process, without the prefix `legal.`.
    #[must_use]
    pub fn legal(&self) -> BTreeMap<&str, &str> {
        (self.request.iter().flat_map(|request| request.claims.pairs()))
            .filter_map(|(name, value)| Some((name.strip_prefix(LEGAL_PREFIX)?, value.as_str())))
            .collect()
    }

    /// Returns the digests of the items, if a node has logged them and no other contradicts it.
    #[must_use]
    pub fn digests(&self) -> Option<&[ItemDigest]> {
        let first = self.entries.iter().find_map(|entry| entry.digests.as_deref());
        first.filter(|_| !self.has_disputed_digests())
    }

    /// Returns whether entries have different digests. The client has signed the items, so a node
    /// lies.
    #[must_use]
    pub fn has_disputed_digests(&self) -> bool {
        let mut lists = self.entries.iter().filter_map(|entry| entry.digests.as_deref());
        lists.next().is_some_and(|first| lists.any(|other| other != first))
    }

    pub(super) fn new(
        logged: LoggedUse,
        node: &Member,
        index: u64,
        logged_at: Millis,
        digests: Option<Arc<[ItemDigest]>>,
    ) -> Self {
        let tally = logged.tally(&node.identity);
        let LoggedUse { id, at, key, version, request, export, decision, .. } = logged;
        let Member { index: node, identity } = *node;
        let is_unwitnessed = false;
        let entries = vec![UseEntry {
            node,
            identity,
            index,
            at: logged_at,
            decision,
            digests,
            is_unwitnessed,
        }];
        // A use begins with one node's entry. Threshold and coverage are determined later.
        Self {
            id,
            at,
            key,
            version,
            request,
            export,
            tally,
            entries,
            threshold: None,
            coverage: Coverage::InFlight,
        }
    }

    /// Adds further entries about the same use.
    pub(super) fn merge(&mut self, other: Self) {
        // A hostile node must not move a use to a time of its choice, so the signed time wins.
        let issued_at = self.request.as_ref().map(|request| request.head.issued_at);
        self.at = issued_at
            .filter(|at| [self.at, other.at].contains(at))
            .unwrap_or(self.at.min(other.at));
        // A tally is in one log only. A node must not disguise a request that others have logged.
        if other.tally.is_none() {
            self.tally = None;
        }
        for mut entry in other.entries {
            // Honest nodes log the same digests, of which one copy is enough.
            if let Some(known) = self.entries.iter().find(|known| known.digests == entry.digests) {
                entry.digests.clone_from(&known.digests);
            }
            // A trusted entry replaces whatever an unwitnessed copy has in its place.
            let is_twin = |known: &UseEntry| {
                (known.identity, known.index) == (entry.identity, entry.index)
                    && known.is_unwitnessed != entry.is_unwitnessed
            };
            if !entry.is_unwitnessed {
                self.entries.retain(|known| !is_twin(known));
            } else if self.entries.iter().any(is_twin) {
                continue;
            }
            // The limit is for each node, so one that floods a use displaces no other's entry. Anybody
            // can make an unwitnessed copy, so those count apart.
            let source = |entry: &UseEntry| (entry.node, entry.is_unwitnessed);
            let repeats =
                self.entries.iter().filter(|known| source(known) == source(&entry)).count();
            if repeats < MAX_REPEATS && !self.entries.contains(&entry) {
                self.entries.push(entry);
            }
        }
        self.entries.sort_by_key(|entry| (entry.node, entry.index));
    }

    pub(super) fn merge_into(self, uses: &mut HashMap<Hash, Self>) {
        match uses.entry(self.id) {
            Entry::Occupied(mut known) => known.get_mut().merge(self),
            Entry::Vacant(place) => drop(place.insert(self)),
        }
    }
}

/// The most entries of one node in a use. A node accepts a request 8 times, with 2 entries at most.
const MAX_REPEATS: usize = 32;
