//! Edits the nodes, operators and coordinators of the next roster.

use super::{NewOperator, RosterChangeError, seal::Exceptions};
use quorate_types::{
    Cluster, CoordinatorCard, CoordinatorEntry, Endpoint, NodeCard, NodeEntry, NodeIndex,
    OperatorEntry, PartyName, Roster,
};
use std::{collections::BTreeSet, sync::Arc};

/// The next roster while it is edited. [`Admin::next_roster`](crate::draft::Admin::next_roster)
/// creates it. An edit that fails changes nothing.
#[derive(Clone, Debug)]
pub struct NextRoster {
    /// Continue even if keys are permanently lost, because too few nodes would hold a share.
    pub accept_lost_keys: bool,
    /// Continue without a seal if the nodes cannot supply one, as on a computer without a network.
    /// Those who leave can then sign for the past, until a later roster is sealed.
    pub accept_unsealed: bool,
    pub(super) cluster: Arc<Cluster>,
    pub(super) roster: Roster,
    pub(super) newcomers: Vec<NewOperator>,
    /// Present if the roster is sealed whatever it changes.
    pub(super) explicit_seal: Option<Exceptions>,
}

impl NextRoster {
    pub(super) fn new(cluster: Arc<Cluster>) -> Self {
        Self {
            accept_lost_keys: false,
            accept_unsealed: false,
            roster: cluster.roster().clone(),
            cluster,
            newcomers: Vec::new(),
            explicit_seal: None,
        }
    }

    /// The roster with the edits so far.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    /// Adds a node, which holds no share until keys are moved to it.
    ///
    /// # Errors
    /// [`RosterChangeError::FormerNode`].
    pub fn add_node(&mut self, card: NodeCard) -> Result<(), RosterChangeError> {
        let mut entry = self.new_node(card)?;
        // The card's index is only a preference.
        entry.index = self.free_index(entry.index)?;
        self.roster.nodes.push(entry);
        Ok(())
    }

    /// Removes the node with this index.
    ///
    /// # Errors
    /// [`RosterChangeError::Invalid`] if there is none.
    pub fn remove_node(&mut self, index: u16) -> Result<(), RosterChangeError> {
        let index = self.member(index)?.index;
        self.roster.nodes.retain(|n| n.index != index);
        Ok(())
    }

    /// Gives a node's index to a new identity, which has no shares. Once the roster is submitted, call
    /// [`Admin::plan`](crate::draft::Admin::plan), and move the keys with
    /// [`Change::Follow`](crate::draft::Change::Follow).
    ///
    /// # Errors
    /// As [`Self::add_node`] and [`Self::remove_node`].
    pub fn replace_node(&mut self, index: u16, card: NodeCard) -> Result<(), RosterChangeError> {
        let entry = self.new_node(card)?;
        let old = self.member(index)?;
        *old = NodeEntry { index: old.index, ..entry };
        Ok(())
    }

    /// Changes the address of a node.
    ///
    /// # Errors
    /// As [`Self::remove_node`].
    pub fn move_node(&mut self, index: u16, endpoint: Endpoint) -> Result<(), RosterChangeError> {
        self.member(index)?.endpoint = endpoint;
        Ok(())
    }

    /// Finds an operator by name or public key.
    ///
    /// # Errors
    /// [`RosterChangeError::Invalid`] if there is none.
    pub fn operator(&self, name: &str) -> Result<&OperatorEntry, RosterChangeError> {
        Ok(&self.roster.operators[self.operator_at(name)?])
    }

    /// Adds an operator, and raises the quorum if it is no majority any more.
    ///
    /// # Errors
    /// [`RosterChangeError::FormerOperator`].
    pub fn add_operator(&mut self, new: NewOperator) -> Result<(), RosterChangeError> {
        let entry = self.new_operator(new)?;
        self.roster.operators.push(entry);
        self.adjust_quorum();
        Ok(())
    }

    /// Removes an operator, and lowers the quorum if the others cannot reach it.
    ///
    /// # Errors
    /// [`RosterChangeError::OnlyOperator`]; as [`Self::operator`].
    pub fn remove_operator(&mut self, name: &str) -> Result<(), RosterChangeError> {
        let at = self.operator_at(name)?;
        if self.roster.operators.len() == 1 {
            return Err(RosterChangeError::OnlyOperator);
        }
        self.roster.operators.remove(at);
        self.adjust_quorum();
        Ok(())
    }

    /// Replaces an operator. One roster swaps both keys, so the quorum need not change.
    ///
    /// # Errors
    /// As [`Self::operator`] and [`Self::add_operator`].
    pub fn replace_operator(
        &mut self,
        name: &str,
        new: NewOperator,
    ) -> Result<(), RosterChangeError> {
        let at = self.operator_at(name)?;
        self.roster.operators[at] = self.new_operator(new)?;
        Ok(())
    }

    /// Sets the number of operators that must sign, which must be more than half of them.
    pub fn set_quorum(&mut self, quorum: u16) {
        self.roster.quorum = quorum;
    }

    /// Finds a coordinator by name.
    ///
    /// # Errors
    /// [`RosterChangeError::Invalid`] if there is none.
    pub fn coordinator(&self, name: &str) -> Result<&CoordinatorEntry, RosterChangeError> {
        Ok(&self.roster.coordinators[self.coordinator_at(name)?])
    }

    /// Adds a coordinator.
    pub fn add_coordinator(&mut self, card: CoordinatorCard) {
        self.roster.coordinators.push(card.entry);
    }

    /// Removes a coordinator.
    ///
    /// # Errors
    /// [`RosterChangeError::OnlyCoordinator`]; as [`Self::coordinator`].
    pub fn remove_coordinator(&mut self, name: &str) -> Result<(), RosterChangeError> {
        let at = self.coordinator_at(name)?;
        if self.roster.coordinators.len() == 1 {
            return Err(RosterChangeError::OnlyCoordinator);
        }
        self.roster.coordinators.remove(at);
        Ok(())
    }

    /// Replaces a coordinator.
    ///
    /// # Errors
    /// As [`Self::coordinator`].
    pub fn replace_coordinator(
        &mut self,
        name: &str,
        card: CoordinatorCard,
    ) -> Result<(), RosterChangeError> {
        let at = self.coordinator_at(name)?;
        self.roster.coordinators[at] = card.entry;
        Ok(())
    }

    /// Changes the address of a coordinator, which keeps its TLS key.
    ///
    /// # Errors
    /// As [`Self::coordinator`].
    pub fn move_coordinator(
        &mut self,
        name: &str,
        endpoint: Endpoint,
    ) -> Result<(), RosterChangeError> {
        let at = self.coordinator_at(name)?;
        self.roster.coordinators[at].endpoint = endpoint;
        Ok(())
    }

    /// Takes a node's entry from its card. The identity must be new to the cluster.
    fn new_node(&self, card: NodeCard) -> Result<NodeEntry, RosterChangeError> {
        match self.cluster.joined_at(&card.entry.identity) {
            Some(_) => Err(RosterChangeError::FormerNode),
            None => Ok(card.entry),
        }
    }

    /// The index on a node's card if no roster ever used it, otherwise the one above all used indices.
    fn free_index(&self, wish: NodeIndex) -> Result<NodeIndex, RosterChangeError> {
        // An index is an evaluation point of the sharing polynomials, so departed nodes count too.
        let rosters = self.earlier_rosters().chain([&self.roster]);
        let used: BTreeSet<NodeIndex> =
            rosters.flat_map(|r| r.nodes.iter().map(|n| n.index)).collect();
        if !used.contains(&wish) {
            return Ok(wish);
        }
        let next = used.last().map_or(0, |i| i.get()).checked_add(1);
        let next = next.ok_or_else(|| RosterChangeError::invalid("no index is left"))?;
        NodeIndex::new(next).map_err(RosterChangeError::invalid)
    }

    fn member(&mut self, node: u16) -> Result<&mut NodeEntry, RosterChangeError> {
        let found = self.roster.nodes.iter_mut().find(|n| n.index.get() == node);
        found.ok_or_else(|| RosterChangeError::Invalid(format!("node {node} is not in the roster")))
    }

    /// Notes a new operator. A former operator's key is refused, since it may have been stolen.
    fn new_operator(&mut self, new: NewOperator) -> Result<OperatorEntry, RosterChangeError> {
        let entry = new.entry().clone();
        let has_left = !self.cluster.roster().is_operator(&entry.key)
            && self.earlier_rosters().any(|roster| roster.is_operator(&entry.key));
        if has_left {
            return Err(RosterChangeError::FormerOperator);
        }
        self.newcomers.push(new);
        Ok(entry)
    }

    /// Keeps the quorum a reachable majority.
    fn adjust_quorum(&mut self) {
        let operators = u16::try_from(self.roster.operators.len()).unwrap_or(u16::MAX);
        // With a majority, two disjoint sets of operators cannot sign conflicting orders.
        self.roster.quorum = self.roster.quorum.clamp(operators / 2 + 1, operators);
    }

    fn earlier_rosters(&self) -> impl Iterator<Item = &Roster> {
        let versions = 1..=self.cluster.roster().version;
        versions.filter_map(|version| Some(self.cluster.at(version)?.0))
    }

    fn operator_at(&self, name: &str) -> Result<usize, RosterChangeError> {
        let all = &self.roster.operators;
        let plain: Vec<_> = all.iter().map(OperatorEntry::plain_name).collect();
        let found = all.iter().zip(&plain).position(|(o, plain)| {
            [plain.as_str(), o.name.as_str(), &o.key.to_string()].contains(&name)
        });
        found.ok_or_else(|| unknown("operator", name, plain.iter()))
    }

    fn coordinator_at(&self, name: &str) -> Result<usize, RosterChangeError> {
        let all = &self.roster.coordinators;
        let found = all.iter().position(|c| c.name.as_str() == name);
        found.ok_or_else(|| unknown("coordinator", name, all.iter().map(|c| &c.name)))
    }
}

fn unknown<'a>(
    kind: &str,
    name: &str,
    known: impl Iterator<Item = &'a PartyName>,
) -> RosterChangeError {
    let names: Vec<&str> = known.map(PartyName::as_str).collect();
    RosterChangeError::Invalid(format!(
        "the roster has no {kind} {name}, only {}",
        names.join(", ")
    ))
}
