//! The life of two nodes' pair: across keys, renewals, failed checks and restarts.

use super::*;
use std::{sync::Barrier, thread};

/// Returns keys on both curves whose two signers use the same pairs.
fn two_keys() -> ([Quorum; 2], Vec<Pairs>) {
    let mut keys = Curve::ALL.map(|curve| Quorum::cold(curve, 2));
    let nodes: Vec<_> = keys[0].signers.iter().map(|signer| signer.pairs.clone()).collect();
    keys[1].signers = keys[1].signers.drain(..).zip(&nodes).map(|(s, n)| s.with_pairs(n)).collect();
    (keys, nodes)
}

fn foreseen(quorum: &Quorum) -> SetUp {
    let mut run = quorum.until(1, SIGN);
    let letter = run.target().clone();
    run.attempts.last().unwrap().1.set_up(letter.from, &letter.bytes)
}

fn probe(quorum: &Quorum) -> Run {
    quorum.until(2, SIGN).forge(|body| *body.last_mut().unwrap() ^= 1)
}

#[test]
fn offers_brought_in_advance_serve_all_keys() {
    let (keys, nodes) = two_keys();
    let [first, second] = [0, 1].map(|i| keys[0].members[i].0);
    assert_eq!(foreseen(&keys[0]), SetUp::Missing);
    let rng = &mut StdRng::seed_from_u64(8);
    assert!(nodes[1].accept(first, &nodes[0].offer(second, rng), rng));
    assert!(nodes[0].accept(second, &nodes[1].offer(first, rng), rng));
    let [own, accepted] = nodes[0].offer_hashes(second).unwrap();
    for key in &keys {
        assert_eq!(foreseen(key), SetUp::Done);
        key.sign(DIGEST);
        assert_eq!(nodes[1].offer_hashes(first), Some([accepted, own]));
    }
}

#[test]
fn false_offers_brought_in_advance_do_no_harm() {
    let ([key, _], nodes) = two_keys();
    let rng = &mut StdRng::seed_from_u64(9);
    let reflected = nodes[1].offer(key.first(), rng);
    assert!(nodes[1].accept(key.first(), &reflected, rng));
    for malformed in [&reflected[1..], &vec![0; reflected.len()], &[]] {
        assert!(!nodes[1].accept(key.first(), malformed, rng));
    }
    key.sign(DIGEST);
}

#[test]
fn false_offers_take_little_room_and_never_count() {
    let ([key, _], nodes) = two_keys();
    let (liar, rng) = (key.first(), &mut StdRng::seed_from_u64(10));
    key.sign(DIGEST);
    let paired = nodes[1].offer_hashes(liar);
    let mut offer = nodes[1].offer(liar, rng);
    // Offers of a wrong length displace nothing, and the pair outlasts one that is no list of points.
    for malformed in [&offer[1..], &offer[2..], &vec![0; offer.len()]] {
        assert!(!nodes[1].accept(liar, malformed, rng));
        assert_eq!(nodes[1].offer_hashes(liar), paired);
    }
    assert_eq!(foreseen(&key), SetUp::Done);
    offer.rotate_left(32);
    assert!(nodes[1].accept(liar, &offer, rng));
    assert_eq!(foreseen(&key), SetUp::Missing, "only two offers are kept");
}

#[test]
fn erased_offer_keeps_no_seeds_and_no_pair() {
    let ([key, _], _) = two_keys();
    let mut late = key.until(1, SIGN);
    let hello = late.target().clone();
    let set_up = |run: &Run| run.attempts[1].1.set_up(hello.from, &hello.bytes);
    let probe = probe(&key);
    assert_eq!(set_up(&late), SetUp::Done);
    assert_eq!(probe.refusal(), Some(AttemptError::Lie(key.first())));
    assert_eq!(set_up(&late), SetUp::Missing);
    // This attempt computes the seeds again before it learns that the offer is erased.
    assert_eq!(late.refusal(), Some(AttemptError::Stale(key.first())));
    assert!(!key.victim().is_paired(key.first()));
}

#[test]
fn renewal_draws_new_secrets_under_any_generator() {
    let ([key, _], nodes) = two_keys();
    let offer = || nodes[1].offer(key.first(), &mut StdRng::seed_from_u64(0));
    let before = offer();
    let under_way = key.until(2, SIGN);
    assert_eq!(offer(), before);
    nodes[1].renew();
    assert!(!key.victim().is_paired(key.first()));
    assert!(offer().chunks(32).all(|point| before.chunks(32).all(|old| old != point)));
    key.sign(DIGEST);
    assert!(combine(&key.key, &DIGEST, &under_way.next_round().next_round().partials()).is_ok());
}

#[test]
fn failed_check_ends_the_attempts_of_all_keys() {
    let ([probed, other], nodes) = two_keys();
    let in_flight = [1, 2, 3, 4].map(|round| other.until(round, SIGN));
    let [before, _] = nodes[1].offer_hashes(probed.first()).unwrap();
    assert_eq!(probe(&probed).refusal(), Some(AttemptError::Lie(probed.first())));
    other.sign(DIGEST);
    assert_ne!(nodes[1].offer_hashes(probed.first()).unwrap()[0], before);
    // The new pair does not revive them.
    for run in in_flight {
        assert_eq!(run.refusal(), Some(AttemptError::Stale(probed.first())));
    }
}

/// Attempts under way keep their offer after the node has replaced it.
#[test]
fn renewal_gives_no_second_probe_of_the_old_offer() {
    let ([key, _], nodes) = two_keys();
    let liar = key.first();
    let [first, second, honest] = [probe(&key), probe(&key), key.until(2, SIGN)];
    nodes[1].renew();
    key.sign(DIGEST);
    let renewed = nodes[1].offer_hashes(liar).unwrap();
    assert_eq!(first.refusal(), Some(AttemptError::Lie(liar)));
    for run in [second, honest] {
        assert_eq!(run.refusal(), Some(AttemptError::Stale(liar)));
    }
    assert_eq!(nodes[1].offer_hashes(liar), Some(renewed));
}

/// The liar draws a new offer for each probe, which must not give it a new try at the same `Δ`.
#[test]
fn concurrent_probes_under_many_offers_fail_once() {
    let ([key, _], nodes) = two_keys();
    let probes = [(); 6].map(|()| {
        nodes[0].renew();
        probe(&key)
    });
    let barrier = &Barrier::new(probes.len());
    let refusals = thread::scope(|scope| {
        let threads = probes.map(|run| {
            scope.spawn(move || {
                barrier.wait();
                run.refusal().unwrap()
            })
        });
        threads.map(|thread| thread.join().unwrap())
    });
    let checked = refusals.iter().filter(|refusal| **refusal != AttemptError::Stale(key.first()));
    assert_eq!(checked.collect::<Vec<_>>(), [&AttemptError::Lie(key.first())]);
}

#[test]
fn restart_of_a_peer_costs_no_attempt() {
    let mut quorum = Quorum::warm(Curve::Secp256k1);
    quorum.signers[0] = quorum.signers[0].fork(None);
    assert_eq!(foreseen(&quorum), SetUp::Missing);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| quorum.sign(DIGEST));
        }
    });
    assert_eq!(foreseen(&quorum), SetUp::Done);
}
