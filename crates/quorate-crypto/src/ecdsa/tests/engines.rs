//! The choice between the engines, and the randomness of the second.

use super::*;

#[test]
#[ignore = "ci"]
fn one_earlier_signer_has_all_use_the_first_engine() {
    let mut quorum = Quorum::cold(Curve::Secp256k1, 3);
    quorum.signers[1] = quorum.signers[1].clone().earlier();
    quorum.sign(DIGEST);
    quorum.sign_with(quorum.presign(1).remove(0), b"message");
    // The other two use the crate between them as well.
    assert_eq!(quorum.until(4, SIGN).target().bytes.len(), 55_404);
}

#[test]
fn carrier_cannot_choose_the_first_engine() {
    let quorum = Quorum::warm(Curve::P256);
    let changes: [fn(&mut Vec<u8>); 2] =
        [|letter| letter.truncate(HELLO_LEN), |letter| letter[32] ^= 1];
    for change in changes {
        let mut run = quorum.until(1, SIGN);
        change(&mut run.target().bytes);
        assert_eq!(run.refusal(), Some(AttemptError::Unreadable(quorum.first())));
    }
}

/// Otherwise an honest signer's letters of one engine would be lies under the other.
#[test]
#[ignore = "ci"]
fn liar_that_states_both_engines_frames_nobody() {
    let quorum = Quorum::warm(Curve::Secp256k1);
    let mut posing = quorum.clone();
    posing.signers[1] = Quorum::cold(Curve::Secp256k1, 3).earlier().signers.remove(1);
    let (liar, victim) = (quorum.members[1].0, quorum.members[2].0);
    let mut run = quorum.until(1, SIGN);
    let other = posing.until(1, SIGN).inbox(victim).into_iter().find(|l| l.from == liar).unwrap();
    *run.letters.iter_mut().find(|l| (l.from, l.to) == (liar, victim)).unwrap() = other;
    assert_eq!(run.next_round().refusal(), Some(AttemptError::Unreadable(quorum.first())));
}

#[test]
fn signer_can_refuse_the_first_engine() {
    let mut quorum = Quorum::cold(Curve::Secp256k1, 2);
    quorum.signers[1] = quorum.victim().clone().allowing_first_engine(false);
    assert!(!quorum.victim().is_paired(quorum.first()));
    quorum.sign(DIGEST);
    assert!(quorum.victim().is_paired(quorum.first()));
    assert_eq!(quorum.victim().pairs.first_engine_attempts(), 0);
    quorum.signers[0] = Quorum::cold(Curve::Secp256k1, 2).earlier().signers.remove(0);
    assert_eq!(quorum.until(1, SIGN).refusal(), Some(AttemptError::Outdated(quorum.first())));
    assert_eq!(quorum.victim().pairs.first_engine_attempts(), 1);
}

/// A node has one count for the keys of both curves.
#[test]
fn spent_allowance_stops_the_first_engine_only_on_p256() {
    for curve in Curve::ALL {
        let quorum = Quorum::cold(curve, 2).earlier();
        assert!(quorum.victim().pairs.allow_first_engine(1 << 18));
        let expected = (curve == Curve::P256).then(|| quorum.first());
        assert_eq!(quorum.until(1, SIGN).refusal(), expected.map(AttemptError::Outdated));
    }
}

#[test]
#[ignore = "long"]
fn first_engine_has_an_allowance_on_p256() {
    for quorum in Curve::ALL.map(Quorum::warm_v1) {
        assert!(quorum.victim().pairs.allow_first_engine((1 << 18) - 1));
        quorum.sign(DIGEST);
        let refused = quorum.until(1, SIGN).refusal();
        let expected = (quorum.key.curve() == Curve::P256).then(|| quorum.first());
        assert_eq!(refused, expected.map(AttemptError::Outdated));
    }
}

#[test]
#[ignore = "ci"]
fn allowance_counts_whole_batches_and_no_forged_hello() {
    let quorum = Quorum::warm_v1(Curve::P256);
    assert!(quorum.victim().pairs.allow_first_engine((1 << 18) - 2));
    let mut forged = quorum.until(1, Task::Presign(2));
    forged.target().bytes[HELLO_LEN - 1] ^= 1;
    assert_eq!(forged.refusal(), Some(AttemptError::Unreadable(quorum.first())));
    assert_eq!(quorum.until(1, Task::Presign(2)).refusal(), None);
    assert_eq!(quorum.until(1, SIGN).refusal(), Some(AttemptError::Outdated(quorum.first())));
}

/// Runs an attempt in which every signer's generator repeats itself, and returns its letters.
fn repeated(quorum: &Quorum, id: &[u8], round: usize) -> Run {
    let mut run = Run::default();
    for (signer, (index, _)) in quorum.fork().signers.iter().zip(&quorum.members) {
        let rng = &mut StdRng::seed_from_u64(index.get().into());
        let (attempt, letters) = signer.begin_unhedged(id, &quorum.members, SIGN, rng).unwrap();
        run.attempts.push((*index, attempt));
        run.letters.extend(letters);
    }
    (1..round).fold(run, |run, _| run.next_round())
}

#[test]
fn nonces_depend_on_attempt_and_share() {
    let commitment = |quorum: &Quorum| {
        let mut first = [0; 32];
        repeated(quorum, b"one", 2).forge(|body| first.copy_from_slice(&body[..32]));
        first
    };
    let mut quorum = Quorum::cold(Curve::P256, 2);
    let r = |id| repeated(&quorum, id, ROUNDS).partials()[0].1.r;
    assert_eq!(r(b"one"), r(b"one"));
    assert_ne!(r(b"one"), r(b"two"));
    // Whoever can predict the generator still lacks the share.
    let before = commitment(&quorum);
    quorum.signers[0] = quorum.signers[0].fork(Some(&[5; 32]));
    assert_ne!(commitment(&quorum), before);
}

/// The carrier knows the generator's output. It may also have the node's identity key, or its share.
#[test]
fn predictable_generator_gives_no_key_of_letters() {
    let quorum = Quorum::cold(Curve::P256, 2);
    let ephemeral = |signer: &Signer, members: &[_], id: &[u8], seed| {
        let begun = signer.begin(id, members, SIGN, &mut StdRng::seed_from_u64(seed));
        begun.unwrap().1[0].bytes[..32].to_vec()
    };
    let (victim, members) = (&quorum.signers[0], &quorum.members[..]);
    let point = ephemeral(victim, members, b"one", 0);
    assert_eq!(ephemeral(victim, members, b"one", 0), point);
    assert_ne!(ephemeral(victim, members, b"one", 1), point);
    assert_ne!(ephemeral(victim, members, b"two", 0), point);
    assert_ne!(ephemeral(&victim.fork(Some(&[5; 32])), members, b"one", 0), point);
    let (other, t) = (IdentityKey::from_seed(&[3; 32]), Threshold::new(2, 5).unwrap());
    let share = share(Curve::P256, 2, INDICES[0]);
    let thief = Signer::new(&other, &CLUSTER, b"epoch", &quorum.key, t, quorum.first(), &share);
    let members = [(quorum.first(), other.public()), members[1]];
    assert_ne!(ephemeral(&thief, &members, b"one", 0), point);
}

#[test]
fn letters_of_the_second_engine_are_pinned() {
    let quorum = Quorum::cold(Curve::P256, 2);
    let letters = [1, 2, 3, 4].map(|round| repeated(&quorum, b"one", round).target().bytes.clone());
    assert_eq!(letters.each_ref().map(Vec::len), [8_352, 14_440, 67_828, 80]);
    assert_eq!(hex::encode(digest(&letters.concat())), LETTERS_HASH);
}

const LETTERS_HASH: &str = "b45d598cd6b684caa594e21e51f7278ae37934f5312ec9764bb1b87e3cc58f2b";
