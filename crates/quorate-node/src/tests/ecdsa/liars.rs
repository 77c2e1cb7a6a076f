//! A peer that states the first engine, or whose letters fail checks.

use super::rig::{Mail, PAIR, Rig, hash, index, message, status};
use crate::{
    keys::ecdsa::Scope,
    node::metrics,
    tests::{
        authority::change_roster,
        fixture::{Ask, LIMITS, key},
    },
};
use quorate_crypto::{
    ecdsa::{HELLO_LEN, digest},
    hash::{Label, hash32},
};
use quorate_rpc::Stats;
use quorate_types::{Demands, Suite, ecdsa::EcdsaStatus};

/// Opens a request at both nodes, and returns their hellos. The second has changed its point and
/// tag, and signed them.
pub(super) fn false_hellos(rig: &Rig, change: fn(&mut [u8])) -> (Ask, Mail) {
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    assert!(rig.send(PAIR, &ask).iter().all(Result::is_ok));
    let mut mail = rig.letters(PAIR, &ask, 0);
    let (_, hello) = mail.iter_mut().find(|(to, l)| *to == 0 && l.attempt == 0).unwrap();
    hello.body.truncate(HELLO_LEN - 64);
    change(&mut hello.body);
    let statement = [&attempt(rig, &ask)[..], &[0, 2, 0, 1], &hello.body].concat();
    let cluster = rig.world.cluster.fingerprint().as_bytes();
    hello.body.extend(key(2).sign(Label::SIG_ECDSA_HELLO, cluster, &statement).0);
    (ask, mail)
}

/// Returns the hash to which the hellos of a request's first attempt are bound.
fn attempt(rig: &Rig, ask: &Ask) -> [u8; 32] {
    let public = rig.public();
    let scope = Scope { key: public.key.clone(), version: public.version, epoch: public.epoch };
    let point = public.ecdsa_public_key().unwrap().to_uncompressed();
    let cluster = rig.world.cluster.fingerprint().as_bytes();
    let epoch = hash32(Label::ECDSA_EPOCH, &[cluster, &scope.to_bytes(), &point]);
    let id = [&hash(ask).0[..], &[0; 4]].concat();
    let member = |n: u8| [&[0, n][..], key(n).public().as_bytes()].concat();
    hash32(Label::ECDSA_ATTEMPT, &[&epoch, &id, &[member(1), member(2)].concat(), &digest(b"m")])
}

/// Returns whether the first node goes on with a peer that states the first engine.
fn takes_first_engine(rig: &Rig) -> bool {
    let attempts = || rig.core(0).keys.pairing.pairs.first_engine_attempts();
    let before = attempts();
    let (ask, mail) = false_hellos(rig, |hello| hello[32..].fill(7));
    rig.deliver(&[0], &ask, 0, &mail);
    assert_eq!(attempts(), before + 1, "the hello is authentic");
    !rig.letters(&[0], &ask, 1).is_empty()
}

fn assert_signs(rig: &Rig) {
    rig.signature(&rig.run(&rig.ask(PAIR, vec![message(b"m")]), |_, _| {}), 0, &digest(b"m"));
}

#[test]
fn owners_rule_ends_the_first_engine() {
    use crate::tests::{board, fixture::public};
    let rig = Rig::new(Suite::EcdsaP256);
    assert!(takes_first_engine(&rig));
    let rule = quorate_board::owner::Rule::new(vec![public(1), public(3)], 2);
    let rule = board::draft(&rig.world, quorate_board::Notice::OwnerRule(rule), board::HOUR);
    board::post(rig.core(0), &rule, &[101, 102]).unwrap();
    assert!(!takes_first_engine(&rig));
}

#[test]
fn seal_ends_the_first_engine_for_good() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let mut demands = Demands::default();
    demands.no_first_engine = true;
    rig.set_state(|state| state.set_demands(demands));
    assert!(!takes_first_engine(&rig));
    rig.set_state(|_| {});
    assert!(takes_first_engine(&rig));

    let unsealed = rig.world.cluster.roster().nonce;
    change_roster(&mut rig.world, Some(&[]), |_| {});
    assert!(!takes_first_engine(&rig));
    // Neither a later roster without a seal nor a restart brings it back.
    change_roster(&mut rig.world, None, |roster| (roster.version, roster.nonce) = (3, unsealed));
    rig.world.restart(0, LIMITS);
    rig.world.clock.pass(1);
    assert!(!takes_first_engine(&rig));
    assert_signs(&rig);
}

#[test]
fn failing_signer_is_counted_and_paused_ever_longer() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let has_series = |name: &str, value: u64| {
        let text = metrics::text(rig.core(0), &Stats::default(), &[]);
        text.contains(&format!("\nquorate_node_signer_{name}{{peer=\"2\"}} {value}\n"))
    };
    let accuses = EcdsaStatus::Accuses(index(1));
    assert!(has_series("failures_total", 0));
    for (failures, seconds) in [(1, 1), (2, 2), (3, 4)] {
        let (open, honest) = false_hellos(&rig, |_| {});
        let (lie, mail) = false_hellos(&rig, |hello| hello[..32].fill(0xff));
        rig.deliver(&[0], &lie, 0, &mail);
        assert_eq!(status(&rig.end(&[0], &lie)[0]), accuses);
        assert!(has_series("pause_seconds", seconds));

        // Neither an open request nor a new one gets a letter in the pause.
        rig.world.clock.pass(seconds * 1000 - 1);
        rig.deliver(&[0], &open, 0, &honest);
        let new = rig.ask(PAIR, vec![message(b"m")]);
        rig.send(&[0], &new);
        for (ask, round) in [(&open, 1), (&new, 0)] {
            assert!(rig.letters(&[0], ask, round).is_empty());
            assert_eq!(status(&rig.end(&[0], ask)[0]), accuses);
        }
        let without_liar = rig.ask(&[0, 2], vec![message(b"m")]);
        rig.send(&[0], &without_liar);
        assert!(!rig.letters(&[0], &without_liar, 0).is_empty());

        rig.world.clock.pass(1);
        assert!(has_series("failures_total", failures) && has_series("pause_seconds", 0));
        assert_signs(&rig);
    }
}

#[test]
fn carrier_gets_no_signer_paused() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let answers = rig.run(&rig.ask(PAIR, vec![message(b"m")]), |round, mail| {
        mail.iter_mut().filter(|_| round == 1).for_each(|(_, letter)| letter.body[0] ^= 1);
    });
    assert_eq!(status(&answers[0]), EcdsaStatus::Waiting(index(1)));
    assert_signs(&rig);
}
