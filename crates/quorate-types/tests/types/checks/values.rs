//! Descent, forks and effects of the orders about one subject.

use super::*;
use crate::authority::link;
use quorate_types::authority::{
    Effect, Lineage, Link, Value,
    lineage::prefix,
    meet::{effect, meet},
    proof::Admission,
    value::{MAX_NARROWING, Outcome, descends},
    verdict::{Fit, Standing, Verdict, judge},
};

fn initial() -> Action {
    link(0, None, &["a"]).order.action
}

fn unmarked(link: Link) -> Link {
    Link { order: Order { nonce: [9; 32], ..link.order }, ..link }
}

fn of_another_key(mut link: Link) -> Link {
    let Action::SetAccess(access) = &mut link.order.action else { panic!() };
    access.name = "other".parse().unwrap();
    link
}

fn among<'a>(stored: &'a [&Link]) -> impl Fn(&[u8]) -> Option<Link> + 'a {
    |start| stored.iter().find(|link| link.hash.0.starts_with(start)).map(|link| (*link).clone())
}

fn value(base: Option<&Link>, narrowing: &[&Link]) -> Value {
    Value { base: base.cloned(), narrowing: narrowing.iter().map(|link| (*link).clone()).collect() }
}

#[test]
fn order_replaces_what_it_names_repeats_or_outranks() {
    let first = link(2, None, &["b"]);
    let replaces = |later: &Link, stored: &[&Link]| descends(later, &first, &among(stored));
    let mut joint = link(3, None, &["c"]);
    joint.order.nonce =
        Lineage { merges: vec![prefix(&first.hash)], ..Lineage::default() }.to_nonce([0; 6]);
    let repetition = Link { hash: Hash([1; 32]), ..first.clone() };
    for later in [link(3, Some(&first), &["c"]), joint, repetition, unmarked(link(3, None, &["c"]))]
    {
        assert!(replaces(&later, &[]), "{later:?}");
    }
    assert!(!replaces(&unmarked(link(2, None, &["c"])), &[]));
    // No descent leads through a lower revision, or through another subject.
    for between in [link(1, Some(&first), &["d"]), of_another_key(link(3, Some(&first), &["d"]))] {
        assert!(!replaces(&link(4, Some(&between), &["c"]), &[&between]));
    }
}

#[test]
fn order_that_may_not_give_only_narrows() {
    let base = link(1, None, &["a", "b"]);
    let outcome = |order: &Link, may_give| {
        value(Some(&base), &[]).take(order, may_give, &initial(), &among(&[]))
    };
    assert_eq!(outcome(&link(1, None, &["a", "c"]), true), Outcome::Refused);
    // It states a gain, although this node sees none.
    assert_eq!(outcome(&link(3, Some(&link(2, None, &[])), &["a"]), false), Outcome::Refused);
    let released = [link(2, None, &["a"]), link(2, None, &["a", "b", "c"]), link(1, None, &["a"])];
    let outcomes = released.map(|order| outcome(&unmarked(order), false));
    assert_eq!(outcomes, [Outcome::Narrows, Outcome::Refused, Outcome::Refused]);
}

#[test]
fn grant_that_narrows_awaits_its_own_parent() {
    let (base, parent) = (link(5, None, &["a", "z"]), link(1, None, &["a", "b"]));
    let outcome = |narrowing: Link| {
        value(Some(&base), &[&narrowing]).take(&parent, false, &initial(), &among(&[]))
    };
    assert_eq!(outcome(link(2, Some(&parent), &["a", "b", "c"])), Outcome::Ancestor);
    assert_eq!(outcome(link(2, Some(&parent), &["a"])), Outcome::Refused);
    assert_eq!(outcome(link(2, None, &["a", "c"])), Outcome::Refused);
}

#[test]
fn lost_grants_make_way_for_their_withdrawals() {
    let withdrawal = link(1, None, &[]);
    let (foreign, missing) = (of_another_key(link(1, None, &["f"])), link(2, None, &["m"]));
    let narrowing = |lost: &[&Link], base: Link| {
        let mut value = value(None, lost);
        value.take(&base, true, &initial(), &among(&[&withdrawal, &foreign]));
        value.narrowing
    };
    let [b, c] = ["b", "c"].map(|group| link(2, Some(&withdrawal), &[group]));
    // Neither base can descend from the grants.
    for base in [link(4, None, &["z"]), link(3, Some(&missing), &["z"])] {
        assert_eq!(narrowing(&[&b, &c], base), std::slice::from_ref(&withdrawal));
    }
    assert_eq!(narrowing(&[&b], link(3, Some(&withdrawal), &["z"])), []);
    assert_eq!(narrowing(&[&link(1, None, &["a", "b"])], link(4, Some(&missing), &["z"])), []);
    let orphan = link(2, Some(&foreign), &["f", "g"]);
    assert_eq!(narrowing(&[&orphan], link(4, None, &["z"])), std::slice::from_ref(&orphan));
}

#[test]
fn verdict_states_repetition_and_loss() {
    let verdict = |base: &Link, order: &Link, fit| {
        let standing = Standing { fit, ..Standing::new(Admission::Withdrawals) };
        judge(&value(Some(base), &[]), order, standing, &initial(), &among(&[])).1
    };
    let first = link(1, None, &["b"]);
    let base = link(2, Some(&first), &["c"]);
    let again =
        [first.clone(), unmarked(first)].map(|order| verdict(&base, &order, Fit::Fulfilled));
    assert_eq!(again, [Verdict::Precedes, Verdict::Repeats]);
    for (revision, has_lost) in [(2, true), (3, false)] {
        assert_eq!(
            verdict(&base, &link(revision, None, &["d"]), Fit::Free),
            Verdict::Narrows { has_lost }
        );
    }
}

#[test]
fn waiting_withdrawal_narrows_once_while_there_is_room() {
    let waiting = Standing { must_wait: true, ..Standing::new(Admission::Whole) };
    let wait =
        |before: &Value, order: &Link| judge(before, order, waiting, &initial(), &among(&[]));
    let (withdrawal, same) = (link(2, None, &[]), link(1, None, &["a"]));
    let narrowed = (value(None, &[&withdrawal]), Verdict::Narrows { has_lost: false });
    assert_eq!(wait(&Value::default(), &withdrawal), narrowed);
    assert_eq!(wait(&narrowed.0, &withdrawal), narrowed);
    assert_eq!(wait(&Value::default(), &same).1, Verdict::Refused);
    assert_eq!(wait(&value(None, &[&same; MAX_NARROWING]), &withdrawal).1, Verdict::Refused);
}

#[test]
fn deletion_gives_and_withdraws_and_its_end_cancels() {
    let plain = || Action::SetKeyState(key_state());
    let deleted = Action::SetKeyState(SetKeyState { deletion: Some(NOW), ..key_state() });
    let mut state = key_state();
    state.set_version_deletions(&[(KeyVersion::FIRST, NOW)].into(), NOW).unwrap();
    for deleting in [deleted, Action::SetKeyState(state)] {
        assert_eq!(
            effect(&plain(), &deleting),
            Effect { gives: true, withdraws: true, cancels: false }
        );
        assert_eq!(effect(&deleting, &plain()), Effect { cancels: true, ..Effect::default() });
        assert_eq!(effect(&deleting, &deleting), Effect::default());
    }
}

#[test]
fn meet_keeps_every_refusal_of_ecdsa() {
    let (mut demands, mut strict) = (Demands::default(), key_state());
    (demands.no_presignatures, demands.no_first_engine) = (true, true);
    strict.set_demands(demands);
    let [strict, plain] = [strict, key_state()].map(Action::SetKeyState);
    assert_eq!([meet(&strict, &plain), meet(&plain, &strict)], [strict.clone(), strict]);
}

#[test]
fn meet_states_conditions_once_and_within_limits() {
    let any = || KeyGrant::new(Grantee::Group(group().name));
    let both = |a: KeyGrant, b: KeyGrant| {
        let [a, b] =
            [a, b].map(|grant| Action::SetAccess(SetAccess { grants: vec![grant], ..access() }));
        let Action::SetAccess(mut both) = meet(&a, &b) else { panic!() };
        both.grants.pop()
    };
    let entry = |name: &str, value: Option<&str>| Required {
        name: name.into(),
        value: value.map(Into::into),
    };
    let requiring = |required| KeyGrant { required, ..any() };
    let names = requiring(vec![entry("app", None), entry("row", None)]);
    let expected = requiring(vec![entry("app", Some("x")), entry("row", None)]);
    assert_eq!(both(requiring(vec![entry("app", Some("x"))]), names), Some(expected));

    let names =
        |first: u8, count: u8| (first..first + count).map(|n| char::from(b'a' + n).to_string());
    let entries =
        |first, count| requiring(names(first, count).map(|name| entry(&name, None)).collect());
    let claims = |first, count| KeyGrant {
        claims: names(first, count).map(|name| RequiredClaim::any(&name).unwrap()).collect(),
        ..any()
    };
    for (count, fits) in [(8, true), (9, false)] {
        assert_eq!(both(entries(0, 8), entries(8, count)).is_some(), fits);
        assert_eq!(both(claims(0, 8), claims(8, count)).is_some(), fits);
    }
}
