//! Freezes that arrive while the rounds of a request run.

use super::rig::{PAIR, Rig, message, status};
use crate::tests::{
    access::statement,
    board::{HOUR, draft, freeze, post},
    fixture::{Ask, public},
};
use quorate_board::freeze::Target;
use quorate_crypto::ecdsa::ROUNDS;
use quorate_types::{
    Action, Grantee, Issuer, RefusalReason, SetGroup, Suite,
    ecdsa::{EcdsaStatus, EcdsaTask},
};

/// Freezes the first node before a round, or after the last. Returns whether that stops the request.
fn stops(rig: &Rig, ask: &Ask, target: Target, before: usize) -> bool {
    assert!(rig.send(PAIR, ask).iter().all(Result::is_ok));
    for round in 0..before {
        rig.deliver(PAIR, ask, round, &rig.letters(PAIR, ask, round));
    }
    post(rig.core(0), &draft(&rig.world, freeze(target, "theft"), HOUR), &[101]).unwrap();
    let mut has_written = false;
    for round in before..ROUNDS {
        let mail = rig.letters(PAIR, ask, round);
        has_written |= round > before && mail.iter().any(|(to, _)| *to == 1);
        rig.deliver(PAIR, ask, round, &mail);
    }
    let answer = rig.end(PAIR, ask).remove(0);
    rig.world.clock.pass(HOUR + 1);
    if answer == Err(RefusalReason::Disabled) {
        assert!(!has_written, "a letter has followed the freeze");
        return true;
    }
    assert_eq!(status(&answer), EcdsaStatus::Done);
    false
}

#[test]
fn freeze_stops_open_rounds_at_every_stage() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let ask = |task| rig.ask(PAIR, vec![task]);
    let key = Target::Key(rig.public().key.clone());
    for before in 0..=ROUNDS {
        assert!(stops(&rig, &ask(message(b"m")), key.clone(), before), "round {before}");
    }
    for (target, covers) in [
        (Target::Everything, true),
        (Target::Client(public(50)), true),
        (Target::Client(public(51)), false),
        (Target::Key("other".parse().unwrap()), false),
    ] {
        assert_eq!(stops(&rig, &ask(message(b"m")), target, 1), covers);
    }
    assert!(stops(&rig, &ask(EcdsaTask::Presign { count: 1 }), key, ROUNDS));
    assert_eq!(rig.core(0).keys.ecdsa.count_presignatures(), 0);
}

#[test]
fn frozen_issuer_stops_only_rounds_that_need_it() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let (key, name) = (public(61), "autoscaler".parse().unwrap());
    let issuers = vec![Issuer { key, name, longest: 24 * 3600 }];
    let group = SetGroup { revision: 1, issuers, ..SetGroup::initial("web".parse().unwrap()) };
    rig.order(Action::SetGroup(group));
    for needs_issuer in [false, true] {
        if needs_issuer {
            rig.grant(|grant| grant.to = Grantee::Group("web".parse().unwrap()));
        }
        let mut ask = rig.ask(PAIR, vec![message(b"m")]);
        ask.statements = vec![statement(&rig.world, 50)];
        assert_eq!(stops(&rig, &ask, Target::Client(key), 1), needs_issuer);
    }
}
