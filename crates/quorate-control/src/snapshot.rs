//! A cluster at one moment, as plain values.

mod board;
pub mod health;
mod key;
mod known;
mod setting;

pub use self::{
    board::{Backup, Freeze, HeldMandate, MandateState, Proposal, RuleName, Rules, Waiting},
    key::{Key, Rotation, Version},
    known::{Doubt, Known, Part, Unknown},
    setting::Setting,
};
use crate::decision::{Decided, Stamp};
use quorate_board::approvals;
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, Cluster, CreateKey, Grantee, GroupName, KeyName, Millis, NodeIndex, Order, PartyName,
    Revised, Roster, mandate::Mandate,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What is believed about a cluster. Two snapshots mean the same if their `diff` is empty.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// The time of the observation, by the observer's clock.
    pub now: Millis,
    /// The rosters up to the observation.
    pub cluster: Arc<Cluster>,
    /// The roster in force. In a prediction it can be later than those of `cluster`.
    pub roster: Roster,
    /// The nodes whose answer to some question is missing.
    pub silent: BTreeSet<NodeIndex>,
    /// All clients, also those that only a grant, a group or a revocation names.
    pub clients: Known<BTreeMap<PublicKey, Client>>,
    /// The names of all groups.
    pub groups: Known<BTreeSet<GroupName>>,
    /// All keys that were ordered, also unfinished and deleted ones.
    pub keys: Known<BTreeMap<KeyName, Key>>,
    /// The keys that were read one by one, where `keys` is out of scope.
    pub single_keys: BTreeMap<KeyName, Key>,
    /// The number of orders that were read for `keys`.
    pub orders: Option<usize>,
    /// Those names of a file that are reserved for keys which a recovery has lost.
    pub lost: BTreeSet<KeyName>,
    /// The grants and state of each of `keys`, the members of each of `groups`, and whatever else the
    /// scope named.
    pub settings: BTreeMap<Revised, Setting>,
    pub rules: Known<Rules>,
    /// The rules in force that demand approvals. A request must meet all that apply to it.
    pub approvals: Known<Vec<Decided<approvals::Rule>>>,
    /// The mandates that have taken effect and were not ended, by prefix.
    pub mandates: Known<BTreeMap<KeyName, HeldMandate>>,
    /// All mandates that nodes keep until their end, also vetoed and replaced ones.
    pub posted_mandates: Vec<Mandate>,
    pub freezes: Known<Vec<Freeze>>,
    /// The newest backup order, which may be one that ends backups.
    pub backup: Known<Option<Backup>>,
    /// What cools off, was vetoed or was overtaken, oldest first.
    pub waiting: Known<Vec<Waiting>>,
    /// The announced orders about grants, also those that have taken effect or never will.
    pub announced_grants: Vec<Order>,
    /// What awaits signatures or its submission, oldest first.
    pub proposals: Known<Vec<Proposal>>,
    /// The order that last set or ended each rule and mandate.
    pub decided: BTreeMap<RuleName, Stamp>,
    /// What the known parts state without proof.
    pub doubts: BTreeSet<Doubt>,
    /// How the cluster runs. Only findings read it, and no prediction changes it.
    pub health: health::Health,
}

/// A client that some order names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Client {
    /// `None` if only its revocation is known.
    pub name: Option<PartyName>,
    /// Its revocation, once so many nodes hold it that no quorum serves the client.
    pub revoked: Option<Stamp>,
}

impl Snapshot {
    /// Creates a snapshot in which nothing but the roster is known.
    #[must_use]
    pub fn unobserved(cluster: Arc<Cluster>, now: Millis) -> Self {
        Self {
            now,
            roster: cluster.roster().clone(),
            cluster,
            silent: BTreeSet::new(),
            clients: Err(Unknown::OutOfScope),
            groups: Err(Unknown::OutOfScope),
            keys: Err(Unknown::OutOfScope),
            single_keys: BTreeMap::new(),
            orders: None,
            lost: BTreeSet::new(),
            settings: BTreeMap::new(),
            rules: Err(Unknown::OutOfScope),
            approvals: Err(Unknown::OutOfScope),
            mandates: Err(Unknown::OutOfScope),
            posted_mandates: Vec::new(),
            freezes: Err(Unknown::OutOfScope),
            backup: Err(Unknown::OutOfScope),
            waiting: Err(Unknown::OutOfScope),
            announced_grants: Vec::new(),
            proposals: Err(Unknown::OutOfScope),
            decided: BTreeMap::new(),
            doubts: BTreeSet::new(),
            health: health::Health::default(),
        }
    }

    /// Returns the parts that are unknown, each with its reason.
    pub fn unknown(&self) -> impl Iterator<Item = (Part, &Unknown)> {
        let parts = [
            (Part::Clients, self.clients.as_ref().err()),
            (Part::Groups, self.groups.as_ref().err()),
            (Part::Keys, self.keys.as_ref().err()),
            (Part::Rules, self.rules.as_ref().err()),
            (Part::Approvals, self.approvals.as_ref().err()),
            (Part::Mandates, self.mandates.as_ref().err()),
            (Part::Freezes, self.freezes.as_ref().err()),
            (Part::Backup, self.backup.as_ref().err()),
            (Part::Waiting, self.waiting.as_ref().err()),
            (Part::Proposals, self.proposals.as_ref().err()),
        ];
        parts.into_iter().filter_map(|(part, reason)| Some((part, reason?)))
    }

    /// Returns the parts that were requested, and could not be read.
    pub fn unread(&self) -> impl Iterator<Item = (Part, &Unknown)> {
        self.unknown().filter(|(_, reason)| **reason != Unknown::OutOfScope)
    }

    /// Returns a key, if it is known to have been ordered.
    #[must_use]
    pub fn key(&self, name: &KeyName) -> Option<&Key> {
        self.keys.as_ref().unwrap_or(&self.single_keys).get(name)
    }

    /// Returns a client, if an order is known to name it.
    #[must_use]
    pub fn client(&self, client: &PublicKey) -> Option<&Client> {
        self.clients.as_ref().ok()?.get(client)
    }

    /// Returns whether a client is known to be revoked.
    #[must_use]
    pub fn is_revoked(&self, client: &PublicKey) -> bool {
        self.client(client).is_some_and(|known| known.revoked.is_some())
    }

    /// Returns whether a grantee is a revoked client, for whom a grant does nothing.
    #[must_use]
    pub fn is_void(&self, to: &Grantee) -> bool {
        matches!(to, Grantee::Client { client, .. } if self.is_revoked(client))
    }

    /// Takes in the clients that an action names. A registration's name outranks that in a grant.
    pub(crate) fn note_clients(&mut self, action: &Action) {
        let Ok(clients) = &mut self.clients else { return };
        for (client, name) in named_clients(action) {
            let known = clients.entry(client).or_default();
            if known.name.is_none() || matches!(action, Action::AddClient { .. }) {
                known.name = name.cloned();
            }
        }
    }

    /// Returns a node's name, or its index if it has left the roster.
    #[must_use]
    pub fn node_name(&self, index: NodeIndex) -> String {
        self.roster.node(index).map_or_else(|| format!("node {index}"), |n| n.name.to_string())
    }
}

/// Returns the clients in an action, with the names that it gives them.
pub(crate) fn named_clients<'a>(action: &'a Action) -> Vec<(PublicKey, Option<&'a PartyName>)> {
    let granted = |create: &'a CreateKey| -> Vec<_> {
        create.grants.iter().map(|grant| (grant.client, Some(&grant.name))).collect()
    };
    match action {
        Action::AddClient { name, client } => vec![(*client, Some(name))],
        Action::RevokeClient { client } => vec![(*client, None)],
        Action::SetGroup(group) => {
            group.members.iter().map(|m| (m.client, Some(&m.name))).collect()
        }
        Action::SetAccess(access) => (access.grants.iter())
            .filter_map(|grant| match &grant.to {
                Grantee::Client { client, name } => Some((*client, Some(name))),
                Grantee::Group(_) => None,
            })
            .collect(),
        Action::RotateKey(rotate) if rotate.times > 0 => granted(&rotate.create),
        other => other.create_key().map(granted).unwrap_or_default(),
    }
}
