//! A signer lies in each field of each round, inside authentic letters.

use crate::ecdsa::{
    tests::*,
    v1::wire::{Commit, Multiply, Offer},
};
use dkls23_core::protocols::{
    PartyIndex,
    signing::{TransmitPhase1to2, TransmitPhase2to3},
};

type Lies<'a, T> = &'a [fn(&mut T)];

#[test]
#[ignore = "long"]
fn lies_in_offers_name_the_liar() {
    const ONE: k256::Scalar = k256::Scalar::ONE;
    const NOWHERE: k256::AffinePoint = k256::AffinePoint::IDENTITY;
    let lies: Lies<'_, Offer<Secp256k1>> = &[
        |offer| offer.dlog_proof.point = NOWHERE,
        |offer| offer.dlog_proof.rand_commitments[0] = NOWHERE,
        |offer| offer.dlog_proof.rand_commitments.clear(),
        |offer| offer.dlog_proof.proofs.truncate(63),
        |offer| offer.dlog_proof.proofs[0].challenge = vec![1; 33],
        |offer| offer.dlog_proof.proofs[0].challenge_response += ONE,
        |offer| offer.seed[0] ^= 1,
        |offer| offer.enc_proofs.truncate(255),
        |offer| offer.enc_proofs.swap(0, 1),
        |offer| offer.enc_proofs[0].proof0.base_g = NOWHERE,
        |offer| offer.enc_proofs[0].proof1.base_h = NOWHERE,
        |offer| offer.enc_proofs[0].proof0.point_u = NOWHERE,
        |offer| offer.enc_proofs[0].proof1.point_v = NOWHERE,
        |offer| offer.enc_proofs[0].proof0.challenge_response += ONE,
        |offer| offer.enc_proofs[0].proof1.challenge_response += ONE,
        |offer| offer.enc_proofs[0].commitments0.rc_g = NOWHERE,
        |offer| offer.enc_proofs[0].commitments1.rc_h = NOWHERE,
        |offer| offer.enc_proofs[0].challenge0 += ONE,
        |offer| offer.enc_proofs[0].challenge1 += ONE,
    ];
    for (case, lie) in lies.iter().enumerate() {
        let quorum = Quorum::offered();
        assert_blamed(&quorum, quorum.until(2, SIGN).lie(*lie), case);
    }
    // Any nonce is valid. The next round shows that the two sides differ.
    let quorum = Quorum::offered();
    let run = quorum.until(2, SIGN).lie(|offer: &mut Offer<Secp256k1>| offer.gadget_nonce += ONE);
    assert_eq!(run.next_round().refusal(), Some(AttemptError::Stale(quorum.first())));
    assert!(!quorum.victim().is_paired(quorum.first()));
}

#[test]
fn lies_in_commitments_name_the_liar() {
    let lies: Lies<'_, Vec<TransmitPhase1to2>> = &[
        |batch| batch.clear(),
        |batch| batch.push(batch[0].clone()),
        |batch| batch[0].parties.sender = PartyIndex::new(2).unwrap(),
        |batch| batch[0].parties.receiver = PartyIndex::new(200).unwrap(),
        |batch| batch[0].session_binding[0] ^= 1,
        |batch| batch[0].mul_transmit.nonce[0] ^= 1,
        |batch| batch[0].mul_transmit.u[0][0] ^= 1,
        |batch| batch[0].mul_transmit.u.truncate(255),
        |batch| batch[0].mul_transmit.verify_x[0] ^= 1,
        |batch| batch[0].mul_transmit.verify_t[255][0] ^= 1,
        |batch| batch[0].mul_transmit.verify_t.truncate(255),
    ];
    for curve in Curve::ALL {
        for (case, lie) in lies.iter().enumerate() {
            let quorum = Quorum::warm_v1(curve);
            let run = quorum.until(3, SIGN).lie(|commit: &mut Commit| lie(&mut commit.messages));
            assert_blamed(&quorum, run, case);
        }
        // A wrong commitment shows when it is opened.
        let quorum = Quorum::warm_v1(curve);
        let run =
            quorum.until(3, SIGN).lie(|commit: &mut Commit| commit.messages[0].commitment[0] ^= 1);
        assert_blamed(&quorum, run.next_round(), lies.len());
    }
}

#[test]
#[ignore = "long"]
fn lies_in_multiplications_name_the_liar() {
    lie_in_multiplications::<NistP256>(Curve::P256);
    lie_in_multiplications::<Secp256k1>(Curve::Secp256k1);
}

fn lie_in_multiplications<C: Arithmetic>(curve: Curve) {
    let lies: Lies<'_, TransmitPhase2to3<C>> = &[
        |m| m.parties.sender = PartyIndex::new(2).unwrap(),
        |m| m.parties.receiver = m.parties.sender,
        |m| m.session_binding[0] ^= 1,
        |m| m.gamma_u = m.gamma_v,
        |m| m.gamma_v = m.gamma_u,
        |m| m.psi = -m.psi,
        |m| m.public_share = m.gamma_u,
        |m| m.instance_point = m.gamma_u,
        |m| m.instance_point = C::AffinePoint::default(),
        |m| m.salt.clear(),
        |m| m.mul_transmit.vector_of_tau[0][0] = m.psi,
        |m| m.mul_transmit.vector_of_tau[3].truncate(415),
        |m| m.mul_transmit.vector_of_tau.truncate(3),
        |m| m.mul_transmit.ote_salt[0] ^= 1,
        |m| m.mul_transmit.verify_r[0] ^= 1,
        |m| m.mul_transmit.verify_u[1] = m.psi,
        |m| m.mul_transmit.verify_u.clear(),
        |m| m.mul_transmit.gamma_sender[0] = m.psi,
        |m| m.mul_transmit.gamma_sender[1] = m.psi,
        |m| m.mul_transmit.gamma_sender.clear(),
    ];
    for (case, lie) in lies.iter().enumerate() {
        let quorum = Quorum::warm_v1(curve);
        let run = quorum.until(4, SIGN).lie(|batch: &mut Multiply<C>| lie(&mut batch[0]));
        assert_blamed(&quorum, run, case);
    }
    let quorum = Quorum::warm_v1(curve);
    let run = quorum
        .until(4, Task::Presign(2))
        .lie(|batch: &mut Multiply<C>| batch[1] = batch[0].clone());
    assert_blamed(&quorum, run, lies.len());
}

#[test]
#[ignore = "long"]
fn mutated_plaintexts_fail_without_a_panic() {
    let mut rng = StdRng::seed_from_u64(7);
    for (round, cases) in [(2, 8), (3, 40), (4, 40)] {
        for case in 0..cases {
            let quorum = if round == 2 { Quorum::offered() } else { Quorum::warm_v1(Curve::P256) };
            let mut run = quorum.until(round, SIGN).forge(|body| mutate(body, &mut rng));
            // Some lies show only a round later.
            let refusal = loop {
                let (index, victim) = run.attempts.pop().unwrap();
                match victim.advance(&run.inbox(index)) {
                    Ok(Step::Continue(victim, letters)) => {
                        run = run.next_round();
                        run.attempts.push((index, victim));
                        run.letters.extend(letters);
                    }
                    outcome => break outcome.err(),
                }
            };
            assert_eq!(
                refusal.and_then(AttemptError::peer),
                Some(quorum.first()),
                "{round}, {case}"
            );
        }
    }
}

#[test]
fn wrong_share_is_noticed_by_the_first_engine() {
    for mut quorum in Curve::ALL.map(Quorum::warm_v1) {
        quorum.signers[0] = quorum.signers[0].fork(Some(&[5; 32]));
        assert_eq!(quorum.until(4, SIGN).refusal(), Some(AttemptError::Inconsistent));
    }
}
