//! ECDSA at whole nodes.

mod carrier;
mod liars;
mod pairing;
mod rig;
mod simulation;
mod stops;

use super::fixture::{LIMITS, key, public};
use crate::{
    keys::ecdsa::Scope,
    timing::{EXCHANGE_IDLE, NONCE_LIFETIME},
};
use quorate_crypto::{
    curve::CurveSecret,
    ecdsa::{ROUNDS, Signer, digest},
};
use quorate_types::{
    RefusalReason::{Busy, InvalidItem, NoShare, NonceGone, NotGranted, Replayed, UnknownClient},
    ecdsa::{EcdsaStatus, EcdsaTask, MAX_OPEN, MAX_PRESIGNED, PresignatureHandle},
    *,
};
use rig::{Mail, PAIR, Rig, index, message, presigned, status};
use std::sync::atomic::Ordering;

#[test]
fn presignature_signs_once_and_only_when_logged() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let handles = rig.presign(7);
    let first = rig.ask(PAIR, vec![presigned(handles[0], b"one")]);
    rig.world.nodes[0].store.refuse_audit.store(true, Ordering::SeqCst);
    assert!(rig.world.bring(0, &first).is_err());
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 7);
    rig.world.nodes[0].store.refuse_audit.store(false, Ordering::SeqCst);

    // Another client neither uses it nor spends it.
    rig.grant(|_| {});
    let mut thief = first.again(1);
    (thief.head.client, thief.signer) = (public(51), 51);
    assert_eq!(rig.refusal(&thief), NonceGone);
    rig.signature(&rig.send(PAIR, &first), 0, &digest(b"one"));
    assert_eq!(rig.last_logged(), (Operation::Sign, Decision::Granted(rig.public().epoch)));
    assert_eq!(rig.refusal(&first), NonceGone);

    // Each of these requests fails, and spends all that it names.
    for (signers, named) in [(PAIR, &[0, 1][..]), (PAIR, &[2, 2]), (&[0, 2], &[3])] {
        let tasks = named.iter().map(|at| presigned(handles[*at], b"two")).collect();
        assert_eq!(rig.refusal(&rig.ask(signers, tasks)), NonceGone);
    }
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 3);

    rig.world.restart(1, LIMITS);
    let answers = rig.send(PAIR, &rig.ask(PAIR, vec![presigned(handles[4], b"three")]));
    assert_eq!((status(&answers[0]), &answers[1]), (EcdsaStatus::Done, &Err(NonceGone)));
    rig.world.clock.pass(NONCE_LIFETIME.as_secs() * 1000);
    assert_eq!(rig.refusal(&rig.ask(PAIR, vec![presigned(handles[5], b"four")])), NonceGone);
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 1);
    rig.set_state(|state| state.disabled = Disabled::All);
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 0);
}

#[test]
fn rounds_begin_once_and_only_when_logged() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    rig.world.nodes[0].store.refuse_audit.store(true, Ordering::SeqCst);
    assert!(rig.world.bring(0, &ask.again(1)).is_err());
    assert!(rig.core(0).keys.ecdsa.scopes(None).is_empty(), "the share was touched");
    rig.world.nodes[0].store.refuse_audit.store(false, Ordering::SeqCst);

    rig.send(PAIR, &ask);
    assert_eq!(rig.refusal(&ask), Replayed);
    assert_eq!(status(&rig.end(PAIR, &ask)[0]), EcdsaStatus::Pairing(index(1)));
    assert_eq!(rig.refusal(&ask), Replayed);
    rig.world.restart(0, LIMITS);
    assert_eq!(rig.refusal(&ask), Replayed);
}

#[test]
fn digests_need_a_grant_that_names_them() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let ask = rig.ask(PAIR, vec![EcdsaTask::Digest([7; 32])]);
    assert_eq!(rig.refusal(&ask), NotGranted);
    assert_eq!(rig.last_logged(), (Operation::SignDigest, Decision::Refused(NotGranted)));
    for operation in [Operation::Sign, Operation::SignCommit] {
        let mut disguised = ask.again(operation.code());
        disguised.head.operation = operation;
        assert_eq!(rig.refusal(&disguised), InvalidItem);
    }
    rig.grant(|grant| {
        grant.operations = vec![Operation::SignDigest];
        grant.limits.per_day = Some(1);
    });
    assert!(rig.send(PAIR, &ask.again(10)).iter().all(Result::is_ok));
    assert_eq!(rig.last_logged(), (Operation::SignDigest, Decision::Granted(rig.public().epoch)));
    assert_eq!(rig.refusal(&ask.again(11)), Busy);
    assert_eq!(rig.refusal(&rig.ask(PAIR, vec![message(b"m")])), NotGranted);

    // Released programs read the uses of the other key, and do not know the operation.
    let mut foreign = rig.world.ask();
    foreign.head.operation = Operation::SignDigest;
    let before = rig.world.nodes[0].audit().len();
    assert_eq!(rig.refusal(&foreign), NotGranted);
    assert_eq!(rig.world.nodes[0].audit().len(), before);
}

#[test]
fn wrong_signers_and_long_batches_are_refused() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let unknown = presigned(PresignatureHandle([0; 32]), b"m");
    for (signers, tasks) in [
        (&[0][..], vec![message(b"m")]),
        (&[0, 0], vec![message(b"m")]),
        (&[1, 2], vec![message(b"m")]),
        (&[0, 8], vec![message(b"m")]),
        (&[0, 1, 2], vec![message(b"m")]),
        (PAIR, vec![message(b"m"); 17]),
        (PAIR, vec![message(b"m"), unknown.clone()]),
        (PAIR, vec![unknown; MAX_PRESIGNED + 1]),
        (PAIR, vec![EcdsaTask::Presign { count: 0 }]),
        (PAIR, vec![EcdsaTask::Presign { count: 17 }]),
        (PAIR, vec![EcdsaTask::Presign { count: 1 }; 2]),
    ] {
        assert_eq!(rig.refusal(&rig.ask(signers, tasks)), InvalidItem, "{signers:?}");
    }
    assert!(rig.core(0).keys.ecdsa.scopes(None).is_empty());
}

#[test]
fn open_requests_are_limited_and_expire() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    rig.grant(|_| {});
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    for id in 0..MAX_OPEN as u8 {
        assert!(rig.send(&[0], &ask.again(id))[0].is_ok());
    }
    assert_eq!(rig.refusal(&ask), Busy);
    let mut other = ask.clone();
    (other.head.client, other.signer) = (public(51), 51);
    assert_eq!(rig.world.bring(0, &other).unwrap().outcome(), "granted");
    rig.world.clock.pass(EXCHANGE_IDLE.as_secs() * 1000);
    rig.core(0).keys.ecdsa.expire(rig.core(0).local.now());
    assert_eq!(rig.core(0).keys.ecdsa.count_exchanges(), 0);
}

#[test]
fn new_epoch_or_state_ends_open_requests() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    for reason in [NoShare, RefusalReason::Disabled, RefusalReason::PendingDeletion] {
        let ask = rig.ask(PAIR, vec![message(b"m")]);
        rig.set_state(|_| {});
        rig.send(PAIR, &ask);
        rig.set_state(|state| state.description = "harmless".into());
        assert_eq!(rig.core(0).keys.ecdsa.scopes(None).len(), 1);
        let next_week = ask.head.issued_at.plus(7 * Millis::DAY);
        match reason {
            NoShare => rig.reshare(2, |_| {}),
            RefusalReason::Disabled => rig.set_state(|state| state.disabled = Disabled::All),
            _ => rig.set_state(|state| state.deletion = Some(next_week)),
        }
        assert!(rig.core(0).keys.ecdsa.scopes(None).is_empty());
        assert!(rig.letters(PAIR, &ask, 0).is_empty());
        assert_eq!(rig.end(PAIR, &ask), [Err(reason), Err(reason)]);
    }
}

#[test]
fn revoked_client_gets_no_answer_from_rounds() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    assert!(rig.send(PAIR, &ask).iter().all(Result::is_ok));
    rig.core(0).access.clients.revoke(ask.head.client);
    assert_eq!(rig.end(&[0], &ask), [Err(UnknownClient)]);
    assert_eq!(rig.last_logged(), (Operation::Sign, Decision::Refused(UnknownClient)));
}

#[test]
fn hostile_carrier_neither_forges_nor_frames() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let tasks = vec![message(b"one"), message(b"two")];
    let mut earlier: Vec<Mail> = Vec::new();
    // Repeated and reordered letters change nothing.
    let answers = rig.run(&rig.ask(PAIR, tasks.clone()), |_, mail| {
        earlier.push(mail.clone());
        mail.extend(mail.clone());
        mail.reverse();
    });
    rig.signature(&answers, 1, &digest(b"two"));
    let pairs = || rig.core(1).keys.pairing.pairs.offer_hashes(index(0)).unwrap();
    let before = pairs();
    for (round, attack) in (0..ROUNDS).flat_map(|round| (0..6).map(move |attack| (round, attack))) {
        let mut previous = earlier[1].clone();
        // The first two letters go to the second node, the next two to the first, and offers last.
        let answers = rig.run(&rig.ask(PAIR, tasks.clone()), |now, mail| match attack {
            _ if now != round => previous.clone_from(mail),
            0 => drop(mail.remove(0)),
            1 => *mail[0].1.body.last_mut().unwrap() ^= 1,
            2 => (mail[0].1.attempt, mail[1].1.attempt) = (1, 0),
            3 => mail[0].1.body = mail[2].1.body.clone(),
            4 => mail[0] = earlier[round][0].clone(),
            _ => mail[0] = previous[0].clone(),
        });
        assert_eq!(status(&answers[1]), EcdsaStatus::Waiting(index(0)), "{attack} in {round}");
        assert!(answers[1].as_ref().unwrap()[1..].iter().all(|word| *word == [0; 32]));
        assert!(matches!(status(&answers[0]), EcdsaStatus::Waiting(_) | EcdsaStatus::Done));
    }
    assert_eq!(pairs(), before, "the pair has survived");
    rig.signature(&rig.run(&rig.ask(PAIR, tasks), |_, _| {}), 0, &digest(b"one"));
}

#[test]
fn presignatures_have_an_allowance_of_their_own() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    rig.grant(|grant| grant.limits.per_day = Some(3));
    let handles = rig.presign(2);
    let presign = |count| rig.ask(PAIR, vec![EcdsaTask::Presign { count }]);
    assert_eq!(rig.refusal(&presign(2)), RefusalReason::TooManyNonces);
    rig.presign(1);
    assert_eq!(rig.refusal(&presign(1)), RefusalReason::TooManyNonces);
    // They have used up none of the three signatures.
    let tasks = handles.iter().map(|handle| presigned(*handle, b"m")).collect();
    rig.signature(&rig.send(PAIR, &rig.ask(PAIR, tasks)), 1, &digest(b"m"));
    rig.signature(&rig.run(&rig.ask(PAIR, vec![message(b"m")]), |_, _| {}), 0, &digest(b"m"));
    assert_eq!(rig.refusal(&rig.ask(PAIR, vec![message(b"m")])), Busy);
}

#[test]
fn key_can_refuse_new_and_earlier_presignatures() {
    let mut rig = Rig::new(Suite::EcdsaP256);
    let handles = rig.presign(1);
    let mut demands = Demands::default();
    demands.no_presignatures = true;
    rig.set_state(|state| state.set_demands(demands));
    let presign = rig.ask(PAIR, vec![EcdsaTask::Presign { count: 1 }]);
    assert_eq!(rig.refusal(&presign), RefusalReason::TooManyNonces);
    assert_eq!(rig.refusal(&rig.ask(PAIR, vec![presigned(handles[0], b"m")])), NonceGone);
    rig.signature(&rig.run(&rig.ask(PAIR, vec![message(b"m")]), |_, _| {}), 0, &digest(b"m"));
}

#[test]
fn wrong_share_is_reported_under_seal() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let public = rig.public();
    let scope = Scope { key: public.key.clone(), version: public.version, epoch: public.epoch };
    let point = public.ecdsa_public_key().unwrap();
    let wrong = CurveSecret::from_bytes(point.curve(), &[7; 32]).unwrap();
    let cluster = rig.world.cluster.fingerprint().as_bytes();
    let t = public.committee.threshold();
    let liar = Signer::new(&key(2), cluster, &scope.to_bytes(), &point, t, index(1), &wrong);
    rig.core(1).keys.ecdsa.signer(&scope, liar, rig.core(1).local.now());
    let answers = rig.run(&rig.ask(PAIR, vec![EcdsaTask::Presign { count: 1 }]), |_, _| {});
    assert_eq!(answers[0], Ok(vec![EcdsaStatus::Spoiled.to_word(), [0; 32]]));
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 0);
}
