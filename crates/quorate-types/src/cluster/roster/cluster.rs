//! The verification of a chain of rosters, from the pinned fingerprint to the newest version.

use super::{
    MAX_CHAIN, NodeEntry, Roster, RosterError, SignedRoster, does_not_follow, fingerprint,
    roster_hash,
};
use crate::{
    encoding::codec::Format,
    ids::{Fingerprint, Hash, NodeIndex},
};
use quorate_crypto::{PublicKey, hash::Label};
use std::collections::BTreeSet;

/// A chain of rosters, verified from the pinned fingerprint on.
///
/// Each party keeps one, and takes every other party's public key from it.
#[derive(Clone, Debug)]
pub struct Cluster {
    fingerprint: Fingerprint,
    rosters: Vec<(Roster, Hash)>,
    signed: Vec<SignedRoster>,
}

impl Cluster {
    /// Verifies a chain: the genesis roster by its fingerprint, each later one by the signatures of
    /// the operators' quorum of the roster before it.
    ///
    /// # Errors
    /// [`RosterError`] if any link is invalid; valid links before it are not used either.
    pub fn verify(expected: &Fingerprint, chain: &[SignedRoster]) -> Result<Self, RosterError> {
        let cluster = Self::from_genesis(chain)?;
        // The signatures prove only that the chain is consistent. The fingerprint proves that it is
        // the right one.
        if cluster.fingerprint == *expected {
            Ok(cluster)
        } else {
            Err(RosterError::Fingerprint { expected: *expected, got: cluster.fingerprint })
        }
    }

    /// Verifies a chain without a pinned fingerprint. The caller shows the resulting fingerprint to
    /// a person, who compares it.
    ///
    /// # Errors
    /// [`RosterError`].
    pub fn from_genesis(chain: &[SignedRoster]) -> Result<Self, RosterError> {
        let Some((genesis, later)) = chain.split_first() else {
            return Err(RosterError::Rule("the chain is empty".into()));
        };
        if chain.len() > MAX_CHAIN {
            return Err(RosterError::Rule(format!("the chain is longer than {MAX_CHAIN}")));
        }
        // The genesis roster needs no signatures: its fingerprint identifies it.
        let first = Roster::from_bytes(&genesis.0.body)?;
        // A later roster is valid only by its predecessor's operators, who would go unchecked.
        if first.version != 1 {
            return Err(RosterError::Rule("the chain must begin with version 1".into()));
        }
        let fingerprint = fingerprint(&genesis.0.body);
        // Version 2 names the genesis by this hash, which differs from the fingerprint.
        let hash = roster_hash(&fingerprint, &genesis.0.body);
        let mut cluster =
            Self { fingerprint, rosters: vec![(first, hash)], signed: vec![genesis.clone()] };
        // Each later roster is verified against the one before it.
        for next in later {
            cluster.extend(next)?;
        }
        Ok(cluster)
    }

    /// Adds rosters that another party sent: consecutive ones, beginning with any version.
    ///
    /// Returns `None` if all of them are known. If they end a fork in favour of the other side, the
    /// returned chain continues on that side ([`crate::cluster::roster_fork`]).
    ///
    /// # Errors
    /// [`RosterError::Chain`] for a roster that does not follow, or that conflicts with the known
    /// roster of its version. The call then adds none of them.
    pub fn extended(&self, received: &[SignedRoster]) -> Result<Option<Self>, RosterError> {
        let mut longer: Option<Self> = None;
        for (at, next) in received.iter().enumerate() {
            let roster = Roster::from_bytes(&next.0.body)?;
            let version = roster.version;
            let chain = longer.as_ref().unwrap_or(self);
            if let Some((_, known)) = chain.roster_at(version) {
                // Two rosters of one version are a fork. Only its end, further on, can settle it.
                if known != roster_hash(&self.fingerprint, &next.0.body) {
                    return self.left_for(&received[at..]).map(Some);
                }
                continue;
            }
            // Work on a copy, so that an invalid roster leaves the known chain unchanged.
            let chain = longer.get_or_insert_with(|| self.clone());
            chain.extend(next)?;
        }
        Ok(longer)
    }

    /// Returns the newest entry of the node with this identity, also if it has left the cluster.
    #[must_use]
    pub fn entry_of(&self, identity: &PublicKey) -> Option<&NodeEntry> {
        self.rosters.iter().rev().find_map(|(r, _)| r.node_by_identity(identity))
    }

    /// Returns the first roster version in which a node has this identity.
    #[must_use]
    pub fn joined_at(&self, identity: &PublicKey) -> Option<u32> {
        let first = self.rosters.iter().find(|(r, _)| r.node_by_identity(identity).is_some());
        first.map(|(r, _)| r.version)
    }

    /// Returns whether the newest roster has a node with this index and this identity.
    #[must_use]
    pub fn names(&self, index: NodeIndex, identity: &PublicKey) -> bool {
        self.roster().node(index).is_some_and(|n| n.identity == *identity)
    }

    /// Returns the nodes that have left the cluster: of each identity that is missing in the newest
    /// roster, the newest entry.
    #[must_use]
    pub fn departed(&self) -> Vec<&NodeEntry> {
        // Starting with today's nodes makes the filter drop them along with the repeats.
        let mut identities: BTreeSet<&PublicKey> =
            self.roster().nodes.iter().map(|n| &n.identity).collect();
        // Newest roster first, so that each identity's newest entry is the one kept.
        let earlier = self.rosters.iter().rev().flat_map(|(r, _)| &r.nodes);
        earlier.filter(|n| identities.insert(&n.identity)).collect()
    }

    /// Verifies the next roster under the newest known one and appends it.
    pub(crate) fn extend(&mut self, next: &SignedRoster) -> Result<(), RosterError> {
        // Verification takes time in proportion to the chain, and every party repeats it.
        if self.signed.len() >= MAX_CHAIN {
            return Err(RosterError::Rule(format!("the chain is longer than {MAX_CHAIN}")));
        }
        let (current, current_hash) = self.newest();
        let roster = Roster::from_bytes(&next.0.body)?;
        let version = roster.version;
        // No version may be skipped: it could be the one that removed the signers.
        if current.version.checked_add(1) != Some(version) {
            return does_not_follow(
                version,
                format!("version {} comes before it", current.version),
            );
        }
        // The version alone would also fit a roster from the other side of a fork.
        if roster.previous != current_hash {
            return does_not_follow(version, "it names another roster before it");
        }
        // The operators of the old roster decide on the new one, so a newcomer cannot admit itself.
        let signed = current.operator_signers(&next.0, Label::SIG_ROSTER, &self.fingerprint).len();
        if signed < usize::from(current.quorum) {
            return does_not_follow(
                version,
                format!("{signed} of {} operators signed", current.quorum),
            );
        }
        // From here on the roster is trusted.
        let hash = roster_hash(&self.fingerprint, &next.0.body);
        self.rosters.push((roster, hash));
        self.signed.push(next.clone());
        Ok(())
    }

    /// Returns the fingerprint that all parties pin.
    #[must_use]
    pub fn fingerprint(&self) -> &Fingerprint {
        &self.fingerprint
    }

    /// Returns the newest roster.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        self.newest().0
    }

    /// Returns the hash of the newest roster.
    #[must_use]
    pub fn roster_hash(&self) -> Hash {
        self.newest().1
    }

    /// Returns the roster of one version with its hash.
    #[must_use]
    pub fn roster_at(&self, version: u32) -> Option<(&Roster, Hash)> {
        self.rosters.iter().find(|(r, _)| r.version == version).map(|(r, h)| (r, *h))
    }

    /// The earlier name of [`Self::roster_at`].
    #[doc(hidden)]
    #[must_use]
    pub fn at(&self, version: u32) -> Option<(&Roster, Hash)> {
        self.roster_at(version)
    }

    /// Returns the signed rosters, genesis first.
    #[must_use]
    pub fn chain(&self) -> &[SignedRoster] {
        &self.signed
    }

    pub(crate) fn genesis(&self) -> &Roster {
        &self.rosters.first().expect("a chain has its genesis").0
    }

    pub(crate) fn rosters(&self) -> &[(Roster, Hash)] {
        &self.rosters
    }

    /// Returns the part of the chain up to and including this version.
    pub(crate) fn up_to(&self, version: u32) -> Self {
        let mut chain = self.clone();
        // Versions begin at 1, so the version is also the length. The genesis always stays.
        let length = usize::try_from(version).unwrap_or(usize::MAX).max(1);
        chain.rosters.truncate(length);
        chain.signed.truncate(length);
        chain
    }

    fn newest(&self) -> (&Roster, Hash) {
        let (roster, hash) = self.rosters.last().expect("a chain has its genesis");
        (roster, *hash)
    }
}
