//! The life of a pair under concurrent attempts, failed checks and restarts.

use crate::ecdsa::{tests::*, v1::wire::Commit};
use std::{sync::Barrier, thread};

#[test]
fn concurrent_probes_get_one_failed_check() {
    let quorum = Quorum::warm_v1(Curve::P256);
    let probes = [(); 6].map(|()| probe(&quorum));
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
    let checked: Vec<_> = refusals
        .into_iter()
        .filter(|refusal| *refusal != AttemptError::Stale(quorum.first()))
        .collect();
    assert_eq!(checked, [AttemptError::Lie(quorum.first())]);
}

#[test]
#[ignore = "long"]
fn failed_check_ends_attempts_and_renews_pair() {
    let quorum = Quorum::warm_v1(Curve::Secp256k1);
    let in_flight = [1, 2, 3, 4].map(|round| quorum.until(round, SIGN));
    assert_eq!(probe(&quorum).refusal(), Some(AttemptError::Lie(quorum.first())));
    assert_eq!(offers(&quorum), 2);
    quorum.sign(DIGEST);
    // The new pair does not revive them.
    for run in in_flight {
        assert_eq!(run.refusal(), Some(AttemptError::Stale(quorum.first())));
    }
    assert_eq!(offers(&quorum), 0);
}

#[test]
#[ignore = "long"]
fn concurrent_attempts_after_restart_share_one_pair() {
    let mut quorum = Quorum::offered().paired();
    restart_first(&mut quorum);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| quorum.sign(DIGEST));
        }
    });
    assert_eq!(offers(&quorum), 0);
}

#[test]
fn next_attempt_completes_a_half_finished_pair() {
    let quorum = Quorum::offered();
    // Only the last signer gets its letter.
    assert_eq!(quorum.until(2, SIGN).refusal(), None);
    assert!(quorum.victim().is_paired(quorum.first()));
    assert!(!quorum.signers[0].is_paired(quorum.members[1].0));
    quorum.sign(DIGEST);
    assert_eq!(offers(&quorum), 0);
}

#[test]
#[ignore = "long"]
fn hello_from_another_boot_blames_nobody() {
    let quorum = Quorum::offered().paired();
    let mut other_boot = quorum.clone();
    restart_first(&mut other_boot);
    assert_eq!(other_boot.until(1, SIGN).refusal(), None);
    assert_eq!(quorum.until(2, SIGN).refusal(), Some(AttemptError::Stale(quorum.first())));
    quorum.sign(DIGEST);
}

fn restart_first(quorum: &mut Quorum) {
    quorum.signers[0] = Quorum::cold(quorum.key.curve(), 2).earlier().signers.remove(0);
}

fn probe(quorum: &Quorum) -> Run {
    quorum
        .until(3, SIGN)
        .lie(|commit: &mut Commit| commit.messages[0].mul_transmit.verify_x[0] ^= 1)
}

/// Counts the offers that a new attempt needs.
fn offers(quorum: &Quorum) -> usize {
    quorum.until(2, SIGN).letters.iter().filter(|letter| letter.bytes.len() > 16).count()
}

fn foreseen(quorum: &Quorum, round: usize) -> SetUp {
    let mut run = quorum.until(round, SIGN);
    let letter = run.target().clone();
    run.attempts.last().unwrap().1.set_up(letter.from, &letter.bytes)
}

#[test]
fn attempts_foresee_their_set_ups() {
    let mut warm = Quorum::warm_v1(Curve::Secp256k1);
    for round in [1, 2] {
        assert_eq!(foreseen(&warm, round), SetUp::Done);
        assert_eq!(foreseen(&Quorum::offered(), round), SetUp::Begun);
    }
    let cold = Quorum::cold(Curve::Secp256k1, 3).earlier();
    assert_eq!(foreseen(&cold, 1), SetUp::Missing);
    warm.signers[0] = cold.signers[0].clone();
    assert_eq!(foreseen(&warm, 1), SetUp::Missing, "the peer has restarted");
}
