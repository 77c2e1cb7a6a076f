//! Finds the withdrawals that the end of a fork would undo, and refuses it until each is named.
//!
//! They cannot be carried over: an order's signatures hold only under the roster that it names.

use super::{RosterChangeError, hash_prefix};
use crate::{draft::Admin, operator::Operator, read::Branch};
use futures_util::future::join_all;
use quorate_rpc::{Deadline, DialOptions, Dialer};
use quorate_sdk::{
    Error,
    internal::{CALL_TIMEOUT, EmptyPages, OrdersApi},
};
use quorate_types::{
    Cluster, Format, Hash, NodeEntry, Order, PartyName, Roster, SignedOrder, SignedRoster,
    VerifiedOrder, authority::proof::stated_effect, history::MAX_READ_ORDERS,
};
use std::{collections::BTreeSet, fmt};

/// The losses that an operator accepts at the end of a fork of rosters; none by default.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ForkConsent {
    /// The orders and rosters whose withdrawals may be undone, each by 8 to 64 digits of its hash.
    pub dropped: Vec<String>,
    /// The nodes whose orders may stay unread, each by its name or index.
    pub without_nodes: Vec<String>,
}

/// What the end of a fork would undo or could undo, and no [`ForkConsent`] names.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ForkLosses {
    /// The orders under discarded rosters that take something away or cancel a deletion, oldest first.
    pub orders: Vec<VerifiedOrder>,
    /// The parties that would return, each after the hash of the discarded roster that removed it.
    pub removals: Vec<(Hash, PartyName)>,
    /// The nodes that may hold further such orders, each with the reason why these are unknown.
    pub unread: Vec<(PartyName, Error)>,
}

impl ForkConsent {
    fn drops(&self, hash: Hash) -> bool {
        let mut prefixes = self.dropped.iter().filter_map(|digits| hash_prefix(digits).ok());
        prefixes.any(|prefix| hash.to_string().starts_with(&prefix))
    }

    fn goes_without(&self, node: &NodeEntry) -> bool {
        let index = node.index.to_string();
        self.without_nodes.iter().any(|named| named == node.name.as_str() || *named == index)
    }
}

impl ForkLosses {
    /// Returns the hashes that [`ForkConsent::dropped`] has to name.
    #[must_use]
    pub fn hashes(&self) -> BTreeSet<Hash> {
        let rosters = self.removals.iter().map(|(roster, _)| *roster);
        rosters.chain(self.orders.iter().map(VerifiedOrder::hash)).collect()
    }
}

impl fmt::Display for ForkLosses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = self.hashes().into_iter().map(|hash| hash.short());
        let unknown = self.unread.iter().map(|(node, _)| format!("any that only {node} holds"));
        f.write_str(&known.chain(unknown).collect::<Vec<_>>().join(", "))
    }
}

impl Admin<'_> {
    /// Refuses a chain that ends a fork, if that may undo a withdrawal without the operator's consent.
    pub(crate) async fn refuse_fork_losses(
        &self,
        chain: &[SignedRoster],
    ) -> Result<(), RosterChangeError> {
        let known = self.operator.cluster();
        let ended = Cluster::verify(known.fingerprint(), chain).map_err(Error::from)?;
        let branches = self.operator.branches().await?;
        // Coordinators spread an end that a party has taken, so a refusal would save nothing.
        if branches.iter().any(|b| has(&b.cluster, ended.roster().version, ended.roster_hash())) {
            return Ok(());
        }
        let (discarded, staying): (Vec<Branch>, Vec<Branch>) =
            branches.into_iter().partition(|branch| branch.cluster.fork(&ended).is_some());
        // A node that has not shown its chain may be on either side.
        let staying = staying.iter().flat_map(|branch| &branch.nodes);
        let mut seen: BTreeSet<_> =
            staying.filter_map(|index| Some(known.roster().node(*index)?.identity)).collect();
        let mut nodes: Vec<&NodeEntry> = Vec::new();
        // The discarded side may have further nodes, and newer addresses.
        for branch in &discarded {
            nodes.extend(&branch.cluster.roster().nodes);
        }
        nodes.extend(&known.roster().nodes);
        nodes.retain(|node| seen.insert(node.identity));
        let mut readings = Vec::new();
        for node in &nodes {
            readings.push(withdrawals_at(self.operator, node, &discarded, &ended));
        }
        let readings = join_all(readings).await;

        let consent = self.fork_consent.cloned().unwrap_or_default();
        let mut losses = ForkLosses::default();
        for (node, reading) in nodes.into_iter().zip(readings) {
            match reading {
                Ok(orders) => losses.orders.extend(orders),
                Err(_) if consent.goes_without(node) => {}
                Err(error) => losses.unread.push((node.name.clone(), error)),
            }
        }
        losses.orders.retain(|order| !consent.drops(order.hash()));
        losses.orders.sort_by_key(|order| (order.order().issued_at, order.hash()));
        losses.orders.dedup_by_key(|order| order.hash());
        losses.removals = discarded.iter().flat_map(|b| removals(&b.cluster, &ended)).collect();
        losses.removals.retain(|(roster, _)| !consent.drops(*roster));
        if losses.hashes().is_empty() && losses.unread.is_empty() {
            return Ok(());
        }
        Err(RosterChangeError::UndoesWithdrawals(Box::new(losses)))
    }
}

/// Reads a node's orders, and returns the withdrawals under rosters that `ended` lacks.
async fn withdrawals_at(
    operator: &Operator,
    node: &NodeEntry,
    discarded: &[Branch],
    ended: &Cluster,
) -> Result<Vec<VerifiedOrder>, Error> {
    // The usual readers verify under this home's chain, which may be the other one.
    let dialer = Dialer::new(operator.identity(), DialOptions::default())?;
    let channel = dialer.channel(node.endpoint.as_str(), node.identity)?;
    let (party, api) = (node.name.as_str(), OrdersApi::new(node.name.to_string(), channel));
    let (mut found, mut after, mut read) = (Vec::new(), 0, 0);
    let mut empty_pages = EmptyPages::default();
    while read < MAX_READ_ORDERS {
        let page = api.list(after, false, Deadline::after(CALL_TIMEOUT)).await;
        let (page, next) = page.map_err(|fault| Error::party(party, fault))?;
        empty_pages.check(party, &page)?;
        for bytes in &page {
            let signed = SignedOrder::from_bytes(bytes)?;
            let order = Order::from_bytes(&signed.0.body)?;
            let effect = stated_effect(&order);
            if (effect.withdraws || effect.cancels)
                && !has(ended, order.roster_version, order.roster_hash)
            {
                let verified =
                    discarded.iter().find_map(|b| VerifiedOrder::verify(&b.cluster, &signed).ok());
                found.push(verified.ok_or_else(|| {
                    Error::Invalid("it lists an order that verifies on no known side".into())
                })?);
            }
        }
        // The last page has `next` 0. Any other cursor must advance, or the loop would not end.
        if next <= after {
            return Ok(found);
        }
        (after, read) = (next, read + page.len());
    }
    Err(Error::Invalid(format!("it lists more than {MAX_READ_ORDERS} orders")))
}

/// Returns the parties of `ended` that a roster of the `discarded` chain has removed or replaced.
fn removals(discarded: &Cluster, ended: &Cluster) -> Vec<(Hash, PartyName)> {
    let rosters: Vec<_> = (1..).map_while(|version| discarded.roster_at(version)).collect();
    let mut found = Vec::new();
    for (&(before, _), &(after, hash)) in rosters.iter().zip(rosters.iter().skip(1)) {
        if has(ended, after.version, hash) {
            continue;
        }
        let is_removed = |is_in: &dyn Fn(&Roster) -> bool| is_in(before) && !is_in(after);
        let Roster { operators, nodes, coordinators, .. } = ended.roster();
        let operators = operators.iter().filter(|o| is_removed(&|roster| roster.keeps(o)));
        found.extend(operators.map(|operator| (hash, operator.plain_name())));
        let nodes = (nodes.iter())
            .filter(|n| is_removed(&|roster| roster.node_by_identity(&n.identity).is_some()));
        found.extend(nodes.map(|node| (hash, node.name.clone())));
        let coordinators =
            coordinators.iter().filter(|c| is_removed(&|roster| roster.is_coordinator(&c.tls_key)));
        found.extend(coordinators.map(|coordinator| (hash, coordinator.name.clone())));
    }
    found
}

fn has(chain: &Cluster, version: u32, roster: Hash) -> bool {
    chain.roster_at(version).is_some_and(|(_, own)| own == roster)
}
