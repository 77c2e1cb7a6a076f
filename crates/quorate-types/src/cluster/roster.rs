//! The roster: the nodes, coordinators and operators of a cluster with their public keys.
//!
//! The operators sign each version of the [`Roster`], and every party verifies the whole chain of
//! versions into a [`Cluster`]. Its first version is the root of trust: clients, nodes and
//! operators pin the hash of its bytes, the cluster's fingerprint.

mod cards;
mod cluster;
mod hardware;

pub use cards::{CoordinatorCard, NodeCard};
pub use cluster::Cluster;

use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer, ascending},
    identity::signed::Signed,
    ids::{Endpoint, Fingerprint, Hash, Jurisdiction, Millis, NodeIndex, PartyName, ProviderName},
};
use quorate_crypto::{
    PublicKey,
    hash::{Label, hash32},
};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use thiserror::Error;

/// The most nodes in a cluster.
pub const MAX_NODES: usize = 128;
/// The most coordinators in a cluster.
pub const MAX_COORDINATORS: usize = 16;
/// The most operators in a cluster.
pub const MAX_OPERATORS: usize = 32;
/// The longest chain of rosters that is verified.
pub const MAX_CHAIN: usize = 1024;

/// The reason for which a roster is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RosterError {
    /// The bytes are not a valid roster.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// An entry or a parameter of the roster breaks a rule.
    #[error("the roster breaks a rule: {0}")]
    Rule(String),
    /// The first roster does not have the pinned fingerprint.
    #[error("the cluster's fingerprint is {got}, expected {expected}: this is another cluster")]
    Fingerprint {
        /// The fingerprint that the party has pinned.
        expected: Fingerprint,
        /// The fingerprint of the roster that was given.
        got: Fingerprint,
    },
    /// A later roster does not follow from the one before it.
    #[error("roster version {version} does not follow: {rule}")]
    Chain {
        /// The version that does not follow.
        version: u32,
        /// The rule that the roster breaks.
        rule: String,
    },
}

/// A node's entry in the roster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEntry {
    /// The x-coordinate of the node's shares. A replacement inherits it, so only index and identity
    /// together identify a node.
    pub index: NodeIndex,
    /// The node's name, for people.
    pub name: PartyName,
    /// The address on which the node listens.
    pub endpoint: Endpoint,
    /// The company that runs the machine.
    pub provider: ProviderName,
    /// The country in which the machine is located.
    pub location: Jurisdiction,
    /// The provider's home country. Both countries count as holders of the node.
    pub home: Jurisdiction,
    /// The key that signs for the node and authenticates its TLS connections.
    pub identity: PublicKey,
}

impl NodeEntry {
    /// Returns the jurisdictions that can compel this node: location and home.
    #[must_use]
    pub fn jurisdictions(&self) -> BTreeSet<&Jurisdiction> {
        [&self.location, &self.home].into()
    }
}

impl Part for NodeEntry {
    fn write(&self, w: &mut Writer) {
        self.index.write(w);
        self.name.write(w);
        self.endpoint.write(w);
        self.provider.write(w);
        self.location.write(w);
        self.home.write(w);
        self.identity.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            index: Part::read(r)?,
            name: Part::read(r)?,
            endpoint: Part::read(r)?,
            provider: Part::read(r)?,
            location: Part::read(r)?,
            home: Part::read(r)?,
            identity: Part::read(r)?,
        })
    }
}

/// A coordinator's entry in the roster. Coordinators relay messages and hold no share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoordinatorEntry {
    /// The coordinator's name, for people.
    pub name: PartyName,
    /// The address on which the coordinator listens.
    pub endpoint: Endpoint,
    /// The key that authenticates the coordinator's TLS connections.
    pub tls_key: PublicKey,
}

impl Part for CoordinatorEntry {
    fn write(&self, w: &mut Writer) {
        self.name.write(w);
        self.endpoint.write(w);
        self.tls_key.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { name: Part::read(r)?, endpoint: Part::read(r)?, tls_key: Part::read(r)? })
    }
}

/// An operator's entry in the roster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorEntry {
    /// The operator's name, which ends in the id of its SSH key if it has one. People are shown
    /// [`Self::plain_name`].
    pub name: PartyName,
    /// The key with which the operator signs orders and rosters.
    pub key: PublicKey,
}

impl Part for OperatorEntry {
    fn write(&self, w: &mut Writer) {
        self.name.write(w);
        self.key.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { name: Part::read(r)?, key: Part::read(r)? })
    }
}

/// The nodes, coordinators and operators of a cluster, with the operators' quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Roster {
    /// The cluster's name, for people.
    pub cluster: PartyName,
    /// The version number: 1 for the genesis roster.
    pub version: u32,
    /// The hash of the version before; zeros in the genesis roster.
    pub previous: Hash,
    /// Random bytes that make two genesis rosters with the same content two clusters. Later
    /// versions repeat them, unless they end a fork ([`crate::cluster::roster_fork`]) or carry a seal.
    pub nonce: [u8; 32],
    /// The time of writing, by the operators' clock. For people, and to rank the ends of a fork.
    pub written_at: Millis,
    /// The nodes, by ascending index.
    pub nodes: Vec<NodeEntry>,
    /// The coordinators, at least one.
    pub coordinators: Vec<CoordinatorEntry>,
    /// The operators, at least one.
    pub operators: Vec<OperatorEntry>,
    /// The number `m` of `k` operators who must sign an order or the next roster: `m > k / 2`.
    pub quorum: u16,
}

impl Roster {
    /// Returns the node with this index.
    #[must_use]
    pub fn node(&self, index: NodeIndex) -> Option<&NodeEntry> {
        self.nodes.iter().find(|n| n.index == index)
    }

    /// Returns the node with this identity key.
    #[must_use]
    pub fn node_by_identity(&self, key: &PublicKey) -> Option<&NodeEntry> {
        self.nodes.iter().find(|n| n.identity == *key)
    }

    /// Returns whether `key` is an operator's key.
    #[must_use]
    pub fn is_operator(&self, key: &PublicKey) -> bool {
        self.operators.iter().any(|o| o.key == *key)
    }

    /// Returns whether `key` is a coordinator's TLS key.
    #[must_use]
    pub fn is_coordinator(&self, key: &PublicKey) -> bool {
        self.coordinators.iter().any(|c| c.tls_key == *key)
    }

    /// Checks that indices, names, endpoints and keys are unique, and that the quorum is a
    /// majority.
    ///
    /// # Errors
    /// [`RosterError::Rule`] names the first rule that is broken.
    pub fn check(&self) -> Result<(), RosterError> {
        let k = self.operators.len();
        let m = usize::from(self.quorum);
        if self.version == 0 {
            return broken_rule("versions begin at 1");
        }
        // Otherwise a later roster could be presented as the genesis of another cluster.
        if (self.version == 1) != (self.previous == Hash::default()) {
            return broken_rule("the genesis roster, and only it, names no roster before it");
        }
        // The lowest threshold is 2, so a single node could hold no key.
        if self.nodes.len() < 2 || self.coordinators.is_empty() || k == 0 {
            return broken_rule("needs at least 2 nodes, 1 coordinator and 1 operator");
        }
        // Any two majorities share an operator, so two conflicting orders have a signer in common.
        if m > k || m * 2 <= k {
            return broken_rule(format!(
                "of {k} operators more than half must sign, at most all; got {m}"
            ));
        }
        let mut indices = BTreeSet::new();
        let mut keys = BTreeSet::new();
        let mut names = BTreeSet::new();
        let mut endpoints = BTreeSet::new();
        // The index is the point at which a polynomial is evaluated: equal indices mean equal
        // shares.
        for n in &self.nodes {
            if !indices.insert(n.index) {
                return broken_rule(format!("node index {} occurs twice", n.index));
            }
        }
        // One key in two roles could sign for both, so names and keys are unique across all
        // parties.
        let parties = (self.nodes.iter().map(|n| (n.name.clone(), &n.identity, Some(&n.endpoint))))
            .chain(
                self.coordinators.iter().map(|c| (c.name.clone(), &c.tls_key, Some(&c.endpoint))),
            )
            .chain(self.operators.iter().map(|o| (o.plain_name(), &o.key, None)));
        for (name, key, endpoint) in parties {
            if !names.insert(name.clone()) {
                return broken_rule(format!("the name {name} occurs twice"));
            }
            if !keys.insert(key) {
                return broken_rule(format!("the key of {name} occurs twice"));
            }
            if endpoint.is_some_and(|e| !endpoints.insert(e)) {
                return broken_rule(format!("the endpoint of {name} occurs twice"));
            }
        }
        self.check_ssh_keys()
    }
}

impl Part for Roster {
    fn write(&self, w: &mut Writer) {
        self.cluster.write(w);
        w.u32(self.version);
        self.previous.write(w);
        w.raw(&self.nonce);
        self.written_at.write(w);
        w.list(&self.nodes);
        w.list(&self.coordinators);
        w.list(&self.operators);
        w.u16(self.quorum);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let roster = Self {
            cluster: Part::read(r)?,
            version: r.u32("roster version")?,
            previous: Part::read(r)?,
            nonce: r.array("roster nonce")?,
            written_at: Part::read(r)?,
            nodes: r.list(MAX_NODES, "nodes")?,
            coordinators: r.list(MAX_COORDINATORS, "coordinators")?,
            operators: r.list(MAX_OPERATORS, "operators")?,
            quorum: r.u16("operators' quorum")?,
        };
        ascending(&roster.nodes, "nodes", |n| n.index)?;
        // A decoded roster is a valid one: no later code has to check it again.
        roster.check().map_err(|e| CodecError::invalid("roster", e))?;
        Ok(roster)
    }
}

impl Format for Roster {
    const KIND: &'static str = "QROS";
}

/// A roster's bytes with the operators' signatures, none verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedRoster(pub Signed);

impl Part for SignedRoster {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Signed::read(r).map(Self)
    }
}

impl Format for SignedRoster {
    const KIND: &'static str = "QSRO";
}

/// Returns the fingerprint of a cluster: the SHA-256 of its genesis roster's bytes.
#[must_use]
pub fn fingerprint(genesis_bytes: &[u8]) -> Fingerprint {
    Fingerprint(Sha256::digest(genesis_bytes).into())
}

/// Returns the hash that identifies a roster in this cluster.
#[doc(hidden)]
#[must_use]
pub fn roster_hash(fingerprint: &Fingerprint, body: &[u8]) -> Hash {
    Hash(hash32(Label::ROSTER_HASH, &[fingerprint.as_bytes(), body]))
}

fn broken_rule(rule: impl Into<String>) -> Result<(), RosterError> {
    Err(RosterError::Rule(rule.into()))
}

/// Fails with [`RosterError::Chain`] for the roster of `version`.
pub(crate) fn does_not_follow<T>(version: u32, rule: impl Into<String>) -> Result<T, RosterError> {
    Err(RosterError::Chain { version, rule: rule.into() })
}
