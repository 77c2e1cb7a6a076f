//! Decides when a request goes to the nodes, and whose share it uses.

use crate::timing;
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use quorate_rpc::{
    Deadline, Fault, MAX_STREAMS, Peer,
    dispatch::{Account, Dispatcher, Room, Turn},
};
use quorate_types::{Format, NodeIndex, Operation, RequestHead, rsa_signing, signing::NonceOrder};
use std::{
    collections::{BTreeMap, HashSet},
    sync::Mutex,
};

/// The most identities that are remembered. A full set is emptied, and answers fill it again.
const MAX_CLIENTS: usize = 65_536;
/// The number of queues above which the unused ones are dropped.
const MAX_QUEUES: usize = 1024;

/// Queues for each committee, so that one that hangs or is busy holds up no other.
#[derive(Debug, Default)]
pub(crate) struct Admission(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// By the members, the threshold and the lane.
    queues: BTreeMap<(Vec<NodeIndex>, usize, Lane), Dispatcher>,
    /// The identities whose own requests nodes have granted.
    clients: HashSet<PublicKey>,
    /// `None` leaves the limit to the port.
    places: Option<usize>,
}

/// One of a committee's two queues. A request keeps its turn while it waits for a node that hangs, so
/// those that are likely to do so get turns of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    Usual,
    NeedsAbsentNode,
}

impl Lane {
    /// Returns the lane of a request that ends once `want` of the `candidates` have answered, or all.
    pub(super) fn of(
        candidates: &[NodeIndex],
        want: usize,
        is_absent: impl Fn(NodeIndex) -> bool,
    ) -> Self {
        let absent = candidates.iter().filter(|node| is_absent(**node)).count();
        let spare = candidates.len().saturating_sub(want);
        if absent > spare { Self::NeedsAbsentNode } else { Self::Usual }
    }
}

/// A request as admission sees it.
#[derive(Clone, Copy)]
pub(super) struct Demand {
    peer: Option<Peer>,
    /// The identity that the head names. Nothing has proved it yet.
    client: PublicKey,
    work: usize,
}

impl Demand {
    /// Estimates the work, in decryptions of an item. The weights are the ratios of processor times.
    pub(super) fn new(peer: Option<Peer>, head: &RequestHead, items: &[Vec<u8>]) -> Self {
        let items_work = match (head.operation, items) {
            (Operation::SignCommit, [order]) => {
                NonceOrder::from_bytes(order).map_or(1, |order| order.count.into())
            }
            (Operation::Sign | Operation::SignDigest | Operation::Derive, _) => 3 * items.len(),
            _ if head.prove => 2 * items.len(),
            _ => items.len(),
        };
        // Signature, log entry and transport cost about as much as one item.
        Self { peer, client: head.client, work: 1 + rsa_signing::work(items).unwrap_or(items_work) }
    }

    /// Adds the work of another request of the same bundle.
    pub(super) fn and(self, other: Self) -> Self {
        Self { work: self.work + other.work, ..self }
    }
}

impl Admission {
    /// Sets the number of requests that may wait for a committee, before the first one arrives.
    pub(crate) fn set_places(&self, places: usize) {
        lock(&self.0).places = Some(places);
    }

    /// Returns whether nodes have granted a request of this caller, and a committee has a queue.
    pub(super) fn knows(
        &self,
        caller: &PublicKey,
        members: &[NodeIndex],
        threshold: usize,
    ) -> bool {
        let state = lock(&self.0);
        let has_queue = |lane| state.queues.contains_key(&(members.to_vec(), threshold, lane));
        state.clients.contains(caller)
            && (has_queue(Lane::Usual) || has_queue(Lane::NeedsAbsentNode))
    }

    /// Waits for a request's turn at the nodes `members`, of which it needs `threshold`.
    pub(super) async fn admit(
        &self,
        members: Vec<NodeIndex>,
        threshold: usize,
        lane: Lane,
        demand: Demand,
        deadline: Deadline,
    ) -> Result<Turn, Fault> {
        let (dispatcher, account) = {
            let mut state = lock(&self.0);
            (state.queue(members, threshold, lane), state.account(demand.peer))
        };
        dispatcher.admit(account, demand.work, deadline).await
    }

    /// Records that nodes have granted a request, which gives its caller a share of its own.
    pub(super) fn note_granted(&self, demand: Demand) {
        // A stranger could otherwise earn a share for each of its keys with a copied request.
        if demand.peer.is_some_and(|peer| peer.key == demand.client) {
            let clients = &mut lock(&self.0).clients;
            if clients.len() >= MAX_CLIENTS {
                clients.clear();
            }
            clients.insert(demand.client);
        }
    }
}

impl State {
    fn queue(&mut self, members: Vec<NodeIndex>, threshold: usize, lane: Lane) -> Dispatcher {
        if self.queues.len() > MAX_QUEUES {
            self.queues.retain(|_, dispatcher| !dispatcher.is_unused());
        }
        // At near nodes, more would only wait, and there in no fair order.
        let running = MAX_STREAMS as usize * members.len().max(1) / threshold.max(1);
        let waiting = self.places.unwrap_or(usize::MAX);
        let room = Room { running, waiting, horizon: timing::RELAY_HORIZON };
        let queue = self.queues.entry((members, threshold, lane));
        queue.or_insert_with(|| Dispatcher::remote(room)).clone()
    }

    /// Charges the key that TLS or a pass has proved, never the one that a head names.
    fn account(&self, peer: Option<Peer>) -> Account {
        let identity = peer.map(|peer| peer.key).filter(|key| self.clients.contains(key));
        Account { identity, connection: peer.map(|peer| peer.addr) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;
    use std::{
        pin::pin,
        task::{Context, Waker},
        time::Duration,
    };

    #[tokio::test]
    async fn requests_for_an_absent_node_hold_up_no_others() {
        let members: Vec<_> = (1..=5).map(|index| NodeIndex::new(index).unwrap()).collect();
        let client = IdentityKey::from_seed(&[1; 32]).public();
        let admission = Admission::default();
        // The first member is absent, and a request avoids all but the first few.
        let admit = |candidates: usize, want| {
            let lane = Lane::of(&members[..candidates], want, |node| node == members[0]);
            let demand = Demand { peer: None, client, work: 2000 };
            let deadline = Deadline::after(Duration::from_secs(10));
            admission.admit(members.clone(), 3, lane, demand, deadline)
        };
        let _hanging = (admit(3, 3).await.unwrap(), admit(5, 5).await.unwrap());
        assert!(pin!(admit(1, 3)).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let _served = (admit(5, 3).await.unwrap(), admit(4, 3).await.unwrap());
    }

    #[test]
    fn only_own_granted_requests_earn_a_share() {
        let [client, stranger] = [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
        let peer = |key| Some(Peer { key, addr: ([127, 0, 0, 1], 1).into() });
        let admission = Admission::default();
        let identity = |key| lock(&admission.0).account(peer(key)).identity;
        admission.note_granted(Demand { peer: peer(stranger), client, work: 2 });
        assert_eq!([identity(client), identity(stranger)], [None, None]);
        admission.note_granted(Demand { peer: peer(client), client, work: 2 });
        assert_eq!([identity(client), identity(stranger)], [Some(client), None]);
    }
}
