//! The client's memory of each ECDSA key: the signers that work, and their presignatures.
//!
//! The client holds only handles. They are useless to other clients, and never reach a disk.

use crate::{
    error::Error,
    key::Key,
    request::{distances::Ranking, rest::Rest},
    timing::{NONCE_LIFETIME, ROUNDS_RETRY},
};
use quorate_host::sync;
use quorate_rpc::Fault;
use quorate_types::{
    Claims, EncryptionContext, EpochName, KeyName, KeyVersion, NodeIndex,
    ecdsa::{MAX_OPEN, MAX_PRESIGNATURES, PresignatureHandle},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};
use tokio::{
    sync::{OwnedMutexGuard, Semaphore, SemaphorePermit},
    time::{Instant, timeout},
};

pub(super) type Nodes = BTreeSet<NodeIndex>;

/// The most signatures whose rounds run at once. All processes of a client share a node's limit.
const MAX_RUNNING: usize = MAX_OPEN / 2;
/// The largest stock that refills aim at.
const MAX_AHEAD: usize = 64;
/// The number of recent calls from which a key gets a stock, so a single call leaves none behind.
const MIN_USES: usize = 3;
/// The presignatures that a call adds to the target if it leaves the stock empty. A refill takes as
/// long as four presigned signatures.
const SHORTAGE: usize = 4;
/// The most key versions that are remembered. A full map is emptied.
const MAX_KEYS: usize = 1024;

/// A key version. One that a recovery has lost can be created again, with lower epochs than its stock
/// has seen, so the first epoch tells the two apart.
#[derive(PartialEq, Eq, Hash)]
struct StockId {
    name: KeyName,
    version: KeyVersion,
    birth: EpochName,
}

impl StockId {
    fn new(key: &Key) -> Self {
        let birth = key.verified().epoch().name();
        Self { name: key.name().clone(), version: key.version(), birth }
    }
}

/// The stocks of all keys.
pub(crate) struct Stocks {
    keys: Mutex<HashMap<StockId, Arc<Stock>>>,
    rounds: Semaphore,
}

impl Default for Stocks {
    fn default() -> Self {
        Self { keys: Mutex::default(), rounds: Semaphore::new(MAX_RUNNING) }
    }
}

impl Stocks {
    pub(super) fn for_key(&self, key: &Key) -> Arc<Stock> {
        let id = StockId::new(key);
        let mut keys = sync::lock(&self.keys);
        // Stocks are only a cache, so a full table simply starts over.
        if keys.len() >= MAX_KEYS && !keys.contains_key(&id) {
            keys.clear();
        }
        Arc::clone(keys.entry(id).or_default())
    }

    /// Returns the stock of a key, unless the client has never used the key for ECDSA.
    pub(super) fn find(&self, key: &Key) -> Option<Arc<Stock>> {
        let keys = sync::lock(&self.keys);
        keys.get(&StockId::new(key)).cloned()
    }

    /// Waits for the right to run the rounds of `count` signatures. With too many at once, all of
    /// them would miss their deadlines.
    pub(super) async fn turn(
        &self,
        count: u16,
        limit: Duration,
    ) -> Result<SemaphorePermit<'_>, Error> {
        // One permit for each signature, so a large request waits for more room.
        let permit = timeout(limit, self.rounds.acquire_many(count.into())).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            let text = "more ECDSA signatures wait than the nodes can compute; try again";
            Error::party("this client's queue", Fault::overloaded(text, ROUNDS_RETRY))
        })
    }
}

/// The signers and presignatures of one key version.
#[derive(Default)]
pub(super) struct Stock {
    state: Mutex<State>,
    refilling: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct State {
    preference: Preference,
    /// The epoch in which the preferred signers last succeeded.
    epoch: Option<EpochName>,
    /// The presignatures of these signers in this epoch, oldest first.
    handles: VecDeque<(Instant, PresignatureHandle)>,
    /// The times of the latest calls that signed messages, and what each adds to the target.
    uses: VecDeque<(Instant, usize)>,
    /// The time without a move to nearer signers, after a failure or an earlier move.
    rest: Rest,
    /// Nodes that have sealed a wrong answer. No distance brings them back.
    liars: Nodes,
    /// The origin of the latest signature.
    caller: Option<Caller>,
    /// The newest epoch in which pairing was begun ahead of a signature.
    pairing: Option<EpochName>,
}

/// The parts of a request on which a grant can set conditions.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) claims: Claims,
    pub(super) context: EncryptionContext,
}

/// The experience of earlier calls. It orders the nodes and excludes none.
#[derive(Clone, Default)]
pub(super) struct Preference {
    /// The set that last worked, and so is paired.
    pub(super) signers: Nodes,
    /// How often each node has failed since it last signed. A mere mark would not do, since a liar
    /// can get all nodes marked.
    pub(super) unreliable: BTreeMap<NodeIndex, u64>,
    /// Nodes that may have spoiled signatures.
    pub(super) suspects: Nodes,
    /// The distances, which decide among nodes that are otherwise equal.
    pub(super) ranking: Ranking,
}

/// The exclusive right to refill a stock.
pub(super) struct Refill {
    pub(super) target: usize,
    _turn: OwnedMutexGuard<()>,
}

impl Stock {
    pub(super) fn preference(&self) -> Preference {
        self.lock().preference.clone()
    }

    pub(super) fn suspects(&self) -> Nodes {
        self.preference().suspects
    }

    pub(super) fn available(&self, epoch: EpochName) -> usize {
        let state = self.lock();
        if state.epoch == Some(epoch) { state.handles.len() } else { 0 }
    }

    /// Returns whether these signers were the last to succeed, and in this epoch.
    pub(super) fn has_worked(&self, epoch: EpochName, signers: &Nodes) -> bool {
        self.lock().is_for(epoch, signers)
    }

    /// Removes up to `count` presignatures of these signers. None of them ever returns.
    pub(super) fn take(
        &self,
        epoch: EpochName,
        signers: &Nodes,
        count: usize,
    ) -> Vec<PresignatureHandle> {
        let mut state = self.lock();
        let available = if state.is_for(epoch, signers) { state.handles.len() } else { 0 };
        state.handles.drain(..count.min(available)).map(|(_, handle)| handle).collect()
    }

    /// Adds presignatures, unless other signers or another epoch have taken over meanwhile.
    pub(super) fn put(&self, epoch: EpochName, signers: &Nodes, handles: &[PresignatureHandle]) {
        let mut state = self.lock();
        if state.is_for(epoch, signers) {
            let room = MAX_PRESIGNATURES - state.handles.len();
            state.handles.extend(handles.iter().take(room).map(|handle| (Instant::now(), *handle)));
        }
    }

    /// Discards the presignatures, after a signer has lost its parts of them.
    pub(super) fn discard(&self) {
        self.lock().handles.clear();
    }

    /// Records the success of `signers`, which a call chose while `preferred` were preferred.
    pub(super) fn note_success(&self, epoch: EpochName, signers: &Nodes, preferred: &Nodes) {
        let mut state = self.lock();
        state.preference.unreliable.retain(|node, _| !signers.contains(node));
        // The first call that finds a new set wins, so concurrent calls settle on one.
        let is_current = state.preference.signers == *preferred && state.epoch <= Some(epoch);
        if is_current && !state.is_for(epoch, signers) {
            state.handles.clear();
            state.epoch = Some(epoch);
            state.preference.signers.clone_from(signers);
        }
    }

    pub(super) fn note_failure(&self, node: NodeIndex) {
        let mut state = self.lock();
        *state.preference.unreliable.entry(node).or_default() += 1;
        state.rest.begin();
    }

    pub(super) fn note_liar(&self, node: NodeIndex) {
        self.note_failure(node);
        self.lock().liars.insert(node);
    }

    /// Returns signers that are clearly nearer than the preferred ones, to one call after each rest.
    /// Suspects stay out: nodes pause with them, and each new attempt would give a liar another guess.
    pub(super) fn begin_move(
        &self,
        ranking: &Ranking,
        candidates: impl Iterator<Item = NodeIndex>,
    ) -> Option<Nodes> {
        let mut state = self.lock();
        let Preference { signers, suspects, .. } = &state.preference;
        let trusted = candidates.filter(|n| !suspects.contains(n) && !state.liars.contains(n));
        let nearer = ranking.nearer(signers, trusted).filter(|_| state.rest.is_over())?;
        state.rest.begin();
        Some(nearer)
    }

    pub(super) fn note_suspects(&self, suspects: Nodes) {
        self.lock().preference.suspects = suspects;
    }

    pub(super) fn note_caller(&self, caller: Caller) {
        self.lock().caller = Some(caller);
    }

    /// Returns the latest signature's origin, once for each epoch after the one that last worked.
    pub(super) fn begin_pairing(&self, epoch: EpochName) -> Option<Caller> {
        let mut state = self.lock();
        if Some(epoch) <= state.epoch.max(state.pairing) {
            return None;
        }
        state.pairing = Some(epoch);
        state.caller.clone()
    }

    /// Counts a call. Returns a refill if the key signs often and half of its stock is gone.
    pub(super) fn note_use(&self) -> Option<Refill> {
        let mut state = self.lock();
        if state.uses.len() == MAX_AHEAD {
            state.uses.pop_front();
        }
        let has_run_out = state.uses.len() >= MIN_USES && state.handles.is_empty();
        state.uses.push_back((Instant::now(), if has_run_out { SHORTAGE } else { 1 }));
        // At the same pace, a stock of this size is used before it expires.
        let target = state.uses.iter().map(|(_, count)| count).sum::<usize>().min(MAX_AHEAD);
        if state.uses.len() < MIN_USES || state.handles.len() > target / 2 {
            return None;
        }
        Some(Refill { target, _turn: Arc::clone(&self.refilling).try_lock_owned().ok()? })
    }

    /// Stops refills until new calls show a need, so that a failing one is not repeated at once.
    pub(super) fn forget_uses(&self) {
        self.lock().uses.clear();
    }

    /// Locks the state and drops what has expired.
    fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = sync::lock(&self.state);
        // Both queues have their oldest entries at the front.
        while state.handles.front().is_some_and(|(at, _)| at.elapsed() > NONCE_LIFETIME) {
            state.handles.pop_front();
        }
        while state.uses.front().is_some_and(|(at, _)| at.elapsed() > NONCE_LIFETIME) {
            state.uses.pop_front();
        }
        state
    }
}

impl State {
    fn is_for(&self, epoch: EpochName, signers: &Nodes) -> bool {
        self.epoch == Some(epoch) && self.preference.signers == *signers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ecdsa::search::tests::nodes;
    use quorate_types::Hash;

    const HANDLES: [PresignatureHandle; 2] =
        [PresignatureHandle([1; 32]), PresignatureHandle([2; 32])];

    fn epoch(number: u64) -> EpochName {
        EpochName { number, bundle: Hash::default() }
    }

    fn filled() -> Stock {
        let stock = Stock::default();
        stock.note_success(epoch(2), &nodes([1, 2]), &Nodes::new());
        stock.put(epoch(2), &nodes([1, 2]), &HANDLES);
        stock
    }

    #[test]
    fn presignature_is_taken_once_by_its_signers() {
        let stock = filled();
        assert_eq!(stock.take(epoch(2), &nodes([1, 3]), 1), []);
        assert_eq!(stock.take(epoch(3), &nodes([1, 2]), 1), []);
        assert_eq!(stock.take(epoch(2), &nodes([1, 2]), 1), HANDLES[..1]);
        assert_eq!(stock.take(epoch(2), &nodes([1, 2]), 5), HANDLES[1..]);
        assert_eq!(stock.available(epoch(2)), 0);
    }

    #[test]
    fn late_calls_do_not_displace_the_stock() {
        let stock = filled();
        stock.note_success(epoch(2), &nodes([2, 3]), &Nodes::new());
        stock.note_success(epoch(1), &nodes([1, 2]), &nodes([1, 2]));
        assert_eq!(stock.available(epoch(2)), 2);
        stock.note_success(epoch(3), &nodes([1, 2]), &nodes([1, 2]));
        assert_eq!(stock.available(epoch(2)) + stock.available(epoch(3)), 0);
    }

    #[test]
    fn pairing_begins_once_in_each_later_epoch() {
        let stock = filled();
        assert!(stock.begin_pairing(epoch(3)).is_none(), "nothing was signed");
        stock.note_caller(Caller { claims: Claims::default(), context: Default::default() });
        let begun = [2, 4, 4, 3, 5].map(|number| stock.begin_pairing(epoch(number)).is_some());
        assert_eq!(begun, [false, true, false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn moves_to_nearer_signers_are_rare_and_avoid_liars() {
        let (stock, ranking) = (filled(), Ranking::from_millis(&[300, 20, 180, 100, 60]));
        let begin = || stock.begin_move(&ranking, nodes(1..=5).into_iter());
        assert_eq!([begin(), begin()], [Some(nodes([2, 5])), None]);
        stock.note_suspects(nodes([5]));
        stock.note_liar(NodeIndex::new(4).unwrap());
        tokio::time::advance(crate::timing::FIRST_SIGNER_REST).await;
        assert_eq!(begin(), Some(nodes([2, 3])));
        tokio::time::advance(crate::timing::FIRST_SIGNER_REST).await;
        assert_eq!(begin(), None, "the second rest is twice as long");
    }

    #[test]
    fn stock_that_runs_out_grows_faster() {
        let stock = Stock::default();
        let targets = [(); 5].map(|()| stock.note_use().map_or(0, |refill| refill.target));
        assert_eq!(targets, [0, 0, 3, 7, 11]);
    }

    #[tokio::test(start_paused = true)]
    async fn stock_follows_demand_and_expires() {
        let stock = filled();
        assert!((0..3).all(|_| stock.note_use().is_none()));
        let refill = stock.note_use().unwrap();
        assert_eq!(refill.target, 4);
        assert!((0..100).all(|_| stock.note_use().is_none()), "one refill runs at a time");
        drop(refill);
        assert_eq!(stock.note_use().unwrap().target, MAX_AHEAD);
        tokio::time::advance(NONCE_LIFETIME * 2).await;
        assert_eq!(stock.available(epoch(2)), 0);
        assert!(stock.note_use().is_none());
    }
}
