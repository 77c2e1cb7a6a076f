//! The unused nonce pairs that this process has committed to.
//!
//! Each signature under one pair gives an equation about the share, so a pair must never sign
//! twice. Pairs are therefore kept only in memory, and are removed before they sign. A pair is
//! bound to client, key, version and epoch. It expires after ten minutes, with the epoch, with a
//! jump of the wall clock, and with the process, whose random id is part of every handle.

use crate::{clock::Now, sync::lock};
use quorate_crypto::{
    PublicKey,
    frost::{KeyShare, NonceCommitments, NoncePair, commit},
};
use quorate_types::{
    BootId, EpochName, KeyName, KeyVersion,
    signing::{NonceHandle, SignerCommitments},
};
use rand_core::CryptoRng;
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

/// Pairs of one client: four requests of a thousand messages under way.
const PER_CLIENT: usize = 4096;
/// Pairs of all clients, some 700 bytes each: at most 45 MiB.
const TOTAL: usize = 65_536;

/// The most pairs that are kept. Tests use lower limits.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NonceLimits {
    pub(crate) per_client: usize,
    pub(crate) total: usize,
}

impl Default for NonceLimits {
    fn default() -> Self {
        Self { per_client: PER_CLIENT, total: TOTAL }
    }
}

/// The client, key and epoch to which a pair is bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NonceScope {
    pub(crate) client: PublicKey,
    pub(crate) key: KeyName,
    pub(crate) version: KeyVersion,
    pub(crate) epoch: EpochName,
}

/// The requested pairs would exceed a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Full;

/// The pairs of one process.
pub(crate) struct Nonces {
    boot: BootId,
    limits: NonceLimits,
    /// Pairs drawn so far, also those that were not kept.
    drawn: AtomicU64,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    next: u64,
    /// The pairs by number, which is also the order in which they expire.
    pairs: BTreeMap<u64, Waiting>,
    /// The number of pairs of each client.
    counts: HashMap<PublicKey, usize>,
}

struct Waiting {
    scope: NonceScope,
    drawn: Now,
    pair: NoncePair,
}

impl Nonces {
    pub(crate) fn new(boot: BootId, limits: NonceLimits) -> Self {
        Self { boot, limits, drawn: AtomicU64::new(0), table: Mutex::default() }
    }

    /// Draws `count` pairs, all or none, and returns their handles and commitments.
    pub(crate) fn draw(
        &self,
        scope: &NonceScope,
        count: usize,
        key: &KeyShare,
        now: Now,
        rng: &mut impl CryptoRng,
    ) -> Result<Vec<(NonceHandle, NonceCommitments)>, Full> {
        // Check first, so that a client at its limit cannot make the node draw pairs in vain.
        lock(&self.table).has_room(&self.limits, scope, count, now)?;
        // Draw without the lock, since each pair takes about 70 µs.
        let drawn: Vec<_> = (0..count).map(|_| commit(key, &self.unique(now), &mut *rng)).collect();
        let mut table = lock(&self.table);
        // Check again: other requests may have taken the room meanwhile.
        table.has_room(&self.limits, scope, count, now)?;
        let mut out = Vec::with_capacity(count);
        for (pair, commitments) in drawn {
            let number = table.next;
            table.next += 1;
            table.pairs.insert(number, Waiting { scope: scope.clone(), drawn: now, pair });
            out.push((NonceHandle { boot: self.boot, number }, commitments));
        }
        *table.counts.entry(scope.client).or_default() += count;
        Ok(out)
    }

    /// Returns input that differs for every draw, even if the random generator is stuck. The
    /// counter separates draws of one process, and the clocks separate starts.
    pub(super) fn unique(&self, now: Now) -> Vec<u8> {
        let count = self.drawn.fetch_add(1, Ordering::Relaxed).to_be_bytes();
        let wall = now.wall.0.to_be_bytes();
        let steady = now.steady.as_nanos().to_be_bytes();
        [&self.boot.0[..], &count, &wall, &steady].concat()
    }

    /// Returns the already decoded commitments of a waiting pair, if they match `named`.
    pub(crate) fn known(&self, named: &SignerCommitments) -> Option<NonceCommitments> {
        if named.handle.boot != self.boot {
            return None;
        }
        let commitments = lock(&self.table).pairs.get(&named.handle.number)?.pair.commitments();
        (*commitments.to_bytes() == named.commitments).then_some(commitments)
    }

    /// Removes and returns the pair for each handle. The result is `None` if the pair is used,
    /// expired, from another start, or bound to another scope.
    pub(crate) fn take(
        &self,
        scope: &NonceScope,
        handles: &[NonceHandle],
        now: Now,
    ) -> Vec<Option<NoncePair>> {
        // Pairs leave the table under one lock, so two requests can never get the same pair.
        let mut table = lock(&self.table);
        table.expire(now);
        handles.iter().map(|handle| self.take_pair(&mut table, scope, handle)).collect()
    }

    fn take_pair(
        &self,
        table: &mut Table,
        scope: &NonceScope,
        handle: &NonceHandle,
    ) -> Option<NoncePair> {
        // Numbers restart with each process, so an old handle could name a new pair.
        if handle.boot != self.boot {
            return None;
        }
        let waiting = table.pairs.get(&handle.number)?;
        // Leave another client's pair in place, so that no client can use up those of others.
        if waiting.scope.client != scope.client {
            return None;
        }
        // The pair is spent even if key or epoch differ, so a handle gets only one attempt.
        let waiting = table.remove(handle.number)?;
        (waiting.scope == *scope).then_some(waiting.pair)
    }

    /// Drops all pairs of a key whose shares or state have changed.
    pub(crate) fn forget(&self, key: &KeyName) {
        self.forget_where(|scope| scope.key == *key);
    }

    /// Drops a key's pairs of each version and epoch that no longer signs.
    pub(crate) fn prune(&self, key: &KeyName, signs: impl Fn(KeyVersion, &EpochName) -> bool) {
        let mut ended: BTreeSet<_> = (lock(&self.table).pairs.values())
            .filter(|waiting| waiting.scope.key == *key)
            .map(|waiting| (waiting.scope.version, waiting.scope.epoch))
            .collect();
        // `signs` may read the store, so it runs without the lock.
        ended.retain(|(version, epoch)| !signs(*version, epoch));
        if !ended.is_empty() {
            self.forget_where(|scope| {
                scope.key == *key && ended.contains(&(scope.version, scope.epoch))
            });
        }
    }

    /// Drops all pairs of all keys.
    pub(crate) fn forget_all(&self) {
        self.forget_where(|_| true);
    }

    fn forget_where(&self, is_over: impl Fn(&NonceScope) -> bool) {
        let mut table = lock(&self.table);
        let over = table.pairs.iter().filter(|(_, waiting)| is_over(&waiting.scope));
        let numbers: Vec<u64> = over.map(|(number, _)| *number).collect();
        for number in numbers {
            drop(table.remove(number));
        }
    }

    /// Returns the number of waiting pairs.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        lock(&self.table).pairs.len()
    }
}

impl Table {
    fn has_room(
        &mut self,
        limits: &NonceLimits,
        scope: &NonceScope,
        count: usize,
        now: Now,
    ) -> Result<(), Full> {
        self.expire(now);
        let of_client = self.counts.get(&scope.client).copied().unwrap_or_default();
        let room =
            of_client + count <= limits.per_client && self.pairs.len() + count <= limits.total;
        if room { Ok(()) } else { Err(Full) }
    }

    /// Drops the pairs that have expired.
    fn expire(&mut self, now: Now) {
        // Pairs are numbered by age, so the first one that is still valid ends the search. That
        // holds for a jump too, since every draw first comes here.
        while let Some((number, waiting)) = self.pairs.first_key_value() {
            if !now.outlives_nonce(waiting.drawn) {
                return;
            }
            let number = *number;
            drop(self.remove(number));
        }
    }

    fn remove(&mut self, number: u64) -> Option<Waiting> {
        let waiting = self.pairs.remove(&number)?;
        if let Some(count) = self.counts.get_mut(&waiting.scope.client) {
            *count = count.saturating_sub(1);
            // Clients come and go, so empty counts would otherwise accumulate.
            if *count == 0 {
                self.counts.remove(&waiting.scope.client);
            }
        }
        Some(waiting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{tests::eavesdropper::Eavesdropper, timing::NONCE_LIFETIME};
    use quorate_crypto::{
        IdentityKey, SecretScalar, ShareIndex, Threshold,
        frost::{SigningSet, sign},
        group::Group,
        sharing::Polynomial,
    };
    use quorate_types::{Hash, Millis};
    use rand_core::{TryCryptoRng, TryRng};
    use std::{convert::Infallible, time::Duration};

    const LIMITS: NonceLimits = NonceLimits { per_client: 4, total: 6 };

    fn one() -> ShareIndex {
        ShareIndex::new(1).unwrap()
    }

    fn polynomial() -> Polynomial {
        let (rng, t) = (&mut rand::rng(), Threshold::new(2, 3).unwrap());
        Polynomial::random(t, &SecretScalar::random(rng), rng).unwrap()
    }

    fn key_of(f: &Polynomial, node: ShareIndex) -> KeyShare {
        let (t, public) = (Threshold::new(2, 3).unwrap(), f.commit(Group::Edwards25519));
        KeyShare::new(node, &f.evaluate(node), t, &public).unwrap()
    }

    fn key() -> KeyShare {
        key_of(&polynomial(), one())
    }

    fn scope(client: u8) -> NonceScope {
        NonceScope {
            client: IdentityKey::from_seed(&[client; 32]).public(),
            key: "release".parse().unwrap(),
            version: KeyVersion::FIRST,
            epoch: EpochName { number: 1, bundle: Hash([1; 32]) },
        }
    }

    fn at(seconds: u64) -> Now {
        Now { wall: Millis(Millis::DAY + seconds * 1000), steady: Duration::from_secs(seconds) }
    }

    fn nonces() -> Nonces {
        Nonces::new(BootId([7; 16]), LIMITS)
    }

    fn draw(nonces: &Nonces, scope: &NonceScope, count: usize, now: Now) -> Vec<NonceHandle> {
        let drawn = nonces.draw(scope, count, &key(), now, &mut rand::rng()).unwrap();
        drawn.into_iter().map(|(handle, _)| handle).collect()
    }

    fn got(nonces: &Nonces, scope: &NonceScope, handles: &[NonceHandle], now: Now) -> Vec<bool> {
        nonces.take(scope, handles, now).iter().map(Option::is_some).collect()
    }

    #[test]
    fn a_pair_is_taken_once() {
        let nonces = nonces();
        let drawn = draw(&nonces, &scope(1), 2, at(0));
        assert_eq!(got(&nonces, &scope(1), &[drawn[0], drawn[0]], at(1)), [true, false]);
        assert_eq!(got(&nonces, &scope(1), &drawn, at(1)), [false, true]);
        assert_eq!((nonces.len(), lock(&nonces.table).counts.len()), (0, 0));
    }

    /// The same bytes over and over, and so the same process id at each start: as in a virtual
    /// machine whose generator was copied, or is broken.
    struct Stuck;

    impl TryRng for Stuck {
        type Error = Infallible;
        fn try_next_u32(&mut self) -> Result<u32, Infallible> {
            Ok(7)
        }
        fn try_next_u64(&mut self) -> Result<u64, Infallible> {
            Ok(7)
        }
        fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
            out.fill(7);
            Ok(())
        }
    }

    impl TryCryptoRng for Stuck {}

    #[test]
    fn stuck_generator_repeats_no_nonce_across_restarts() {
        let (key, mut seen) = (key(), BTreeSet::new());
        for start in 0..3 {
            let nonces = nonces();
            // The clock goes on, if only by a millisecond.
            let now = Now { wall: Millis(start), steady: Duration::ZERO };
            for _ in 0..2 {
                for (_, known) in nonces.draw(&scope(1), 2, &key, now, &mut Stuck).unwrap() {
                    let (hiding, binding) = known.to_bytes().split_at(32);
                    assert!(seen.insert(hiding.to_vec()) && seen.insert(binding.to_vec()));
                }
            }
        }
        assert_eq!(seen.len(), 24);
    }

    /// Tries to recover the share of a node with a stuck generator from everything that it signs in
    /// three starts. Each pair is requested repeatedly.
    fn stolen(f: &Polynomial, clock_goes_on: bool) -> Option<SecretScalar> {
        let (mine, two) = (key_of(f, one()), ShareIndex::new(2).unwrap());
        let (_, theirs) = commit(&key_of(f, two), b"", &mut rand::rng());
        let mut ears = Eavesdropper::of(one(), f.commit(Group::Edwards25519).constant_bytes());
        let mut signed = 0;
        for start in 0..3 {
            let nonces = nonces();
            let wall = Millis(if clock_goes_on { start } else { 0 });
            let now = Now { wall, steady: Duration::ZERO };
            for _ in 0..2 {
                for (handle, known) in nonces.draw(&scope(1), 2, &mine, now, &mut Stuck).unwrap() {
                    let points = BTreeMap::from([(one(), known), (two, theirs)]);
                    let signers = [(one(), *known.to_bytes()), (two, *theirs.to_bytes())];
                    for again in 0..4 {
                        let message = format!("start {start}, message {again}").into_bytes();
                        for pair in nonces.take(&scope(1), &[handle], now).into_iter().flatten() {
                            let set = SigningSet::new(&message, points.clone());
                            ears.hears(&message, &signers, &sign(pair, &set, &mine).unwrap());
                            signed += 1;
                        }
                    }
                }
            }
        }
        assert_eq!(signed, 12, "each pair signs once");
        ears.share()
    }

    #[test]
    fn stuck_generator_and_restarts_leak_no_share() {
        let f = polynomial();
        if let Some(share) = stolen(&f, true) {
            let is = *share.to_bytes() == *f.evaluate(one()).to_bytes();
            panic!("nonces came again, and the share is recovered (it is the share: {is})");
        }
        // And it would be recovered: without what tells one start from another, the generator
        // gives each start the same pairs, and each signs another message with them.
        let share = stolen(&f, false).expect("three messages under each pair");
        assert_eq!(*share.to_bytes(), *f.evaluate(one()).to_bytes());
    }

    #[test]
    fn a_handle_of_an_earlier_start_is_refused() {
        let (before, after) = (nonces(), Nonces::new(BootId([8; 16]), LIMITS));
        let old = draw(&before, &scope(1), 1, at(0));
        let new = draw(&after, &scope(1), 1, at(0));
        assert_eq!(old[0].number, new[0].number, "numbers begin anew, boot ids do not");
        assert_eq!(got(&after, &scope(1), &old, at(1)), [false]);
        assert_eq!(got(&after, &scope(1), &new, at(1)), [true]);
    }

    #[test]
    fn nobody_takes_or_crowds_out_what_is_anothers() {
        let nonces = nonces();
        let mine = draw(&nonces, &scope(1), 4, at(0));
        assert_eq!(got(&nonces, &scope(2), &mine, at(1)), [false; 4]);
        let full =
            |client| nonces.draw(&scope(client), 1, &key(), at(1), &mut rand::rng()).is_err();
        assert!(full(1), "four of one client");
        assert!(!full(2));
        assert!(nonces.draw(&scope(2), 2, &key(), at(1), &mut rand::rng()).is_err(), "six of all");
        assert_eq!(got(&nonces, &scope(1), &mine, at(1)), [true; 4]);
    }

    #[test]
    fn pair_named_for_another_scope_is_lost() {
        let other_epoch =
            NonceScope { epoch: EpochName { number: 2, bundle: Hash([1; 32]) }, ..scope(1) };
        let other_key = NonceScope { key: "other".parse().unwrap(), ..scope(1) };
        for wrong in [other_epoch, other_key] {
            let nonces = nonces();
            let drawn = draw(&nonces, &scope(1), 1, at(0));
            assert_eq!(got(&nonces, &wrong, &drawn, at(1)), [false]);
            assert_eq!(got(&nonces, &scope(1), &drawn, at(1)), [false]);
        }
    }

    #[test]
    fn pairs_expire_when_the_wall_clock_jumps() {
        let later = at(1);
        for (wall, is_valid) in
            [(later.wall.plus(1000), true), (later.wall.plus(60_000), false), (Millis(0), false)]
        {
            let (nonces, now) = (nonces(), Now { wall, ..later });
            let before = draw(&nonces, &scope(1), 1, at(0));
            assert_eq!(got(&nonces, &scope(1), &before, now), [is_valid], "{wall}");
            let after = draw(&nonces, &scope(1), 1, now);
            assert_eq!(got(&nonces, &scope(1), &after, now), [true]);
        }
    }

    #[test]
    fn pairs_expire_with_time_and_new_shares() {
        let nonces = nonces();
        let life = NONCE_LIFETIME.as_secs();
        let drawn = draw(&nonces, &scope(1), 2, at(0));
        assert_eq!(got(&nonces, &scope(1), &drawn[..1], at(life - 1)), [true]);
        assert_eq!(got(&nonces, &scope(1), &drawn[1..], at(life)), [false]);
        assert_eq!(nonces.len(), 0);
        let drawn = draw(&nonces, &scope(1), 2, at(life));
        let other = NonceScope { key: "other".parse().unwrap(), ..scope(1) };
        draw(&nonces, &other, 1, at(life));
        nonces.forget(&scope(1).key);
        assert_eq!(nonces.len(), 1);
        assert_eq!(got(&nonces, &scope(1), &drawn, at(life)), [false, false]);
    }
}
