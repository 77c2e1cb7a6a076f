//! The rules about orders on arbitrary values, and the bytes of their formats. The program `orders`
//! checks the rules together.

use crate::{
    fixtures::*,
    snapshots::{pinned, pinned_format},
};
use proptest::{prelude::*, sample::subsequence};
use quorate_types::{
    authority::{
        About, Acknowledgement, Effect, Holds, Lineage, Link, Query, Seal, Value,
        belief::lineup,
        lineage::{is_marked, prefix},
        meet::{effect, meet},
        policy::{Policy, Stated, tag},
        proof::Claim,
        query::{Committees, Entry, EpochEntry, Inventory, ValueReport},
        value::{MAX_NARROWING, Narrowing, Outcome},
    },
    *,
};

const OPERATIONS: [Operation; 3] = [Operation::Decrypt, Operation::Sign, Operation::SignDigest];

pub(crate) fn queries() -> [Query; 9] {
    let (name, orders) = (create_key().name, vec![Hash([1; 32]), Hash([2; 32])]);
    let abouts = [
        About::Orders(orders, Committees::Key(name.clone())),
        About::Orders(Vec::new(), Committees::All),
        About::Value(Revised::Access(name.clone())),
        About::Value(Revised::Group(group().name)),
        About::Inventory(vec![2, 7]),
        About::Show(Hash([3; 32])),
        About::ShowRecords(name.clone(), KeyVersion::FIRST),
        About::Policy(name),
        About::Setup,
    ];
    abouts.map(|about| Query { nonce: [6; 32], about })
}

fn attested<T: Format>(body: T) -> Attested<T> {
    Attested::sign(index(2), &queries()[0].to_bytes(), body, cluster().fingerprint(), &key(2))
}

pub(crate) fn acknowledgement() -> Attested<Acknowledgement> {
    attested(Acknowledgement {
        roster: Hash([4; 32]),
        has_seal: true,
        held: 3,
        holds: vec![Holds::No, Holds::Withdrawals, Holds::Whole],
        committees: Some(vec![committee(&[2, 3, 5], 2)]),
    })
}

pub(crate) fn value_report() -> Attested<ValueReport> {
    attested(ValueReport { base: Hash([1; 32]), narrowing: narrowing().0, threshold: 3 })
}

pub(crate) fn inventory() -> Attested<Inventory> {
    let (key, version) = (create_key().name, KeyVersion::FIRST);
    let epoch = EpochEntry { key, version, lineup: Hash([5; 32]), threshold: 3 };
    let entries = vec![
        Entry { hash: Hash([1; 32]), is_held: true, epoch: None },
        Entry { hash: Hash([2; 32]), is_held: false, epoch: Some(epoch) },
    ];
    attested(Inventory { entries, next: vec![2, 7] })
}

pub(crate) fn policy() -> Attested<Policy> {
    let subject = Revised::KeyState(create_key().name);
    let orders = vec![Stated { subject, revision: 3, order: Hash([1; 32]) }];
    attested(Policy { orders, revoked: vec![tag(&[6; 32], &public(50))] })
}

pub(crate) fn narrowing() -> Narrowing {
    Narrowing(vec![Hash([8; 32]), Hash([2; 32])])
}

#[test]
fn formats_are_pinned() {
    for (at, query) in queries().iter().enumerate() {
        pinned_format(&format!("authority-query-{at}"), query);
    }
    pinned_format("setup", &authority::query::Setup { has_key_in_home: true, has_archive: false });
    pinned_format("acknowledgement", &acknowledgement());
    pinned_format("value-report", &value_report());
    pinned_format("inventory", &inventory());
    pinned_format("policy", &policy());
    pinned_format("narrowing", &narrowing());
    let seal = Seal::new(&narrowing().0.into_iter().collect()).unwrap();
    pinned("seal-nonce", &seal.nonce());
    pinned("seal-summary", &seal.part(0).unwrap());
    pinned("seal-page", &seal.part(1).unwrap());
    pinned("seal-lineup", lineup(&record(&cluster()).certificate.public).as_bytes());
    let effect = Effect { gives: true, withdraws: false, cancels: true };
    pinned("lineage", &Lineage { effect, merges: vec![[8; 10]] }.to_nonce([6; 6]));
}

fn any_grant() -> impl Strategy<Value = KeyGrant> {
    let entry = |value: Option<&str>| Required { name: "app".into(), value: value.map(Into::into) };
    let required = subsequence(vec![entry(None), entry(Some("x")), entry(Some("y"))], 0..=2);
    let users = prop::option::of(subsequence(vec!["ada", "bob"], 0..=2));
    let bound = || prop::option::of(1..3_u32);
    let operations = subsequence(OPERATIONS.to_vec(), 0..=3);
    (operations, required, users, bound(), bound()).prop_map(
        |(mut operations, required, users, until, per_day)| {
            operations.sort();
            KeyGrant {
                until: until.map(|at| Millis(at.into())),
                operations,
                required,
                limits: Limits { per_minute: None, per_day },
                claims: users.iter().map(|users| user_claim(users)).collect(),
                ..KeyGrant::new(Grantee::Group(group().name))
            }
        },
    )
}

pub(crate) fn any_access() -> impl Strategy<Value = Action> {
    prop::option::weighted(0.9, any_grant()).prop_map(|grant| {
        let grants = grant.into_iter().collect();
        Action::SetAccess(SetAccess { name: create_key().name, revision: 1, grants })
    })
}

pub(crate) fn any_group() -> impl Strategy<Value = Action> {
    (subsequence(vec![51, 52], 0..=2), prop::option::of(60..62_u32)).prop_map(|(clients, life)| {
        let mut group = group();
        let member = |n| GroupMember { client: public(n), name: "web".parse().unwrap() };
        group.members = clients.into_iter().map(member).collect();
        group.members.sort_by_key(|member| member.client);
        let issuer = group.issuers.remove(0);
        group.issuers.extend(life.map(|longest| Issuer { longest, ..issuer }));
        Action::SetGroup(group)
    })
}

pub(crate) fn any_state() -> impl Strategy<Value = Action> {
    let versions = prop::option::weighted(0.8, subsequence(vec![1, 2], 0..=2));
    (versions, 0..3_u16, any::<[bool; 2]>()).prop_map(|(versions, count, [canaries, deletes])| {
        let versions = versions.map(|v| v.into_iter().filter_map(KeyVersion::new));
        let disabled = versions.map_or(Disabled::All, |v| Disabled::Versions(v.collect()));
        let mut state = SetKeyState { disabled, deletion: deletes.then_some(NOW), ..key_state() };
        let mut demands = Demands::default();
        (demands.cosignatures, demands.canaries) = (count, canaries);
        state.set_demands(demands);
        Action::SetKeyState(state)
    })
}

fn any_pair() -> impl Strategy<Value = (Action, Action)> {
    prop_oneof![
        (any_access(), any_access()),
        (any_group(), any_group()),
        (any_state(), any_state())
    ]
}

/// Returns which of a fixed list of requests a value permits.
pub(crate) fn permitted(value: &Action) -> Vec<bool> {
    let mut verdicts = Vec::new();
    match value {
        Action::SetAccess(access) => {
            let context = |v: &str| EncryptionContext::new([("app".into(), v.into())].into());
            let contexts = ["x", "y", "z"].map(|value| context(value).unwrap());
            let claims = ["ada", "bob", "eve"].map(|u| Claims::new().with("user", u).unwrap());
            for context in contexts.iter().chain([&EncryptionContext::default()]) {
                for claims in claims.iter().chain([&Claims::new()]) {
                    for (operation, at) in
                        OPERATIONS.iter().flat_map(|o| [1, 2, 3].map(|t| (*o, t)))
                    {
                        let covers = |g: &&KeyGrant| {
                            g.covers(operation, context, claims, Millis(at)).is_ok()
                        };
                        let limit = access.grants.iter().find(covers).map(|g| g.limits.per_day);
                        verdicts.extend(
                            [1, 2, 3].map(|n| limit.is_some_and(|l| l.is_none_or(|l| n <= l))),
                        );
                    }
                }
            }
        }
        Action::SetGroup(group) => {
            verdicts.extend([51, 52].map(|n| group.contains(&public(n))));
            verdicts.extend([60, 61].map(|life| group.issuers.iter().any(|i| life <= i.longest)));
        }
        Action::SetKeyState(state) => {
            let demands = state.demands();
            for version in [1, 2, 3].map(|v| KeyVersion::new(v).unwrap()) {
                let is_usable = state.deletion.is_none() && !state.disabled.includes(version);
                for has_canary in [false, true] {
                    let is_met = |n| n >= demands.cosignatures && (has_canary || !demands.canaries);
                    verdicts.extend([0, 1, 2].map(|n| is_usable && is_met(n)));
                }
            }
        }
        _ => unreachable!("not a value"),
    }
    verdicts
}

pub(crate) fn is_within(narrow: &Action, wide: &Action) -> bool {
    permitted(narrow).into_iter().zip(permitted(wide)).all(|(narrow, wide)| wide || !narrow)
}

proptest! {
    #[test]
    fn a_meet_permits_only_what_both_permit((a, b) in any_pair()) {
        let both = meet(&a, &b);
        prop_assert!(is_within(&both, &a) && is_within(&both, &b), "{both:?}");
        prop_assert_eq!(&meet(&a, &a), &a);
        prop_assert_eq!(permitted(&meet(&b, &a)), permitted(&both));
        // Commands sign a meet, so it must be canonical.
        let order = Order { action: both, ..link(0, None, &[]).order };
        prop_assert_eq!(Order::from_bytes(&order.to_bytes()), Ok(order));
    }

    #[test]
    fn a_meet_permits_all_that_both_permit((a, b) in any_pair()) {
        let both: Vec<_> = permitted(&a).iter().zip(permitted(&b)).map(|(a, b)| *a && b).collect();
        prop_assert_eq!(permitted(&meet(&a, &b)), both);
    }

    #[test]
    fn an_effect_is_never_understated((before, after) in any_pair()) {
        let stated = effect(&before, &after);
        prop_assert!(stated.gives || stated.cancels || is_within(&after, &before));
        prop_assert!(stated.withdraws || is_within(&before, &after));
        prop_assert_eq!(effect(&before, &before), Effect::default());
    }

    #[test]
    fn a_lineage_survives_its_nonce(
        flags: [bool; 3], random: [u8; 6], bytes in prop::collection::vec(1..=255_u8, 0..=2),
    ) {
        let effect = Effect { gives: flags[0], withdraws: flags[1], cancels: flags[2] };
        let lineage = Lineage { effect, merges: bytes.into_iter().map(|b| [b; 10]).collect() };
        let mut order = Order { nonce: lineage.to_nonce(random), ..link(0, None, &[]).order };
        prop_assert_eq!(Lineage::from_order(&order), Some(lineage));
        order.nonce[4] += 1;
        prop_assert!(!is_marked(&order) && Lineage::from_order(&order).is_none());
    }
}

/// An order that leaves these groups with access. Before the first order, group `a` has it.
pub(crate) fn link(revision: u64, parent: Option<&Link>, groups: &[&str]) -> Link {
    static BLANK: std::sync::LazyLock<Order> =
        std::sync::LazyLock::new(|| order(&cluster(), granting(0, &[])));
    let action = granting(revision, groups);
    let before = parent.map_or(granting(0, &["a"]), |parent| parent.order.action.clone());
    let nonce = Lineage { effect: effect(&before, &action), merges: Vec::new() }.to_nonce([0; 6]);
    let predecessor = parent.map(|parent| parent.hash).unwrap_or_default();
    let order = Order { nonce, predecessor, action, ..BLANK.clone() };
    Link { hash: order::order_hash(&order.fingerprint, &order.to_bytes()), order }
}

fn granting(revision: u64, groups: &[&str]) -> Action {
    let grant = |name: &&str| KeyGrant::new(Grantee::Group(name.parse().unwrap()));
    let grants = groups.iter().map(grant).collect();
    Action::SetAccess(SetAccess { name: create_key().name, revision, grants })
}

#[derive(Default)]
struct Node {
    value: Value,
    stored: Vec<Link>,
}

impl Node {
    fn take(&mut self, order: &Link, may_give: bool) -> Outcome {
        let find = |start: &[u8]| self.stored.iter().find(|l| l.hash.0.starts_with(start)).cloned();
        let outcome = self.value.take(order, may_give, &granting(0, &["a"]), &find);
        self.stored.extend((outcome != Outcome::Refused).then(|| order.clone()));
        outcome
    }

    fn allowed(&self) -> Action {
        self.value.allowed(&granting(0, &["a"]))
    }
}

#[test]
fn a_missed_order_suspends_no_earlier_grant() {
    let first = link(1, None, &["b"]);
    let second = link(2, Some(&first), &["b", "c"]);
    let third = link(3, Some(&second), &["b", "c", "d"]);
    let fourth = link(4, Some(&third), &["b", "c", "d", "e"]);
    let mut node = Node::default();
    for order in [&first, &second, &fourth] {
        assert_eq!(node.take(order, true), Outcome::Applied);
    }
    assert_eq!(node.allowed(), granting(4, &["b", "c"]));
    assert_eq!(node.take(&third, false), Outcome::Ancestor);
    assert_eq!(node.allowed(), fourth.order.action);
}

#[test]
fn a_late_withdrawal_carries_no_expired_grant() {
    let grant = link(1, None, &["a", "b"]);
    let withdrawal = link(2, Some(&grant), &["b"]);
    let mut node = Node::default();
    assert_eq!(node.take(&withdrawal, false), Outcome::Narrows);
    assert_eq!(node.allowed(), granting(0, &[]));
    // With the grant in force, the same order gives nothing.
    let mut node = Node::default();
    node.take(&grant, true);
    assert_eq!(node.take(&withdrawal, false), Outcome::Applied);
}

#[test]
fn an_order_that_names_both_ends_a_fork() {
    let (withdrawal, grant) = (link(1, None, &[]), link(2, None, &["a", "b"]));
    let mut joint = link(3, Some(&grant), &["b"]);
    let merges = vec![prefix(&withdrawal.hash)];
    let effect = Effect { gives: true, withdraws: true, cancels: false };
    joint.order.nonce = Lineage { effect, merges }.to_nonce([0; 6]);
    let mut node = Node::default();
    node.take(&grant, true);
    assert_eq!(node.take(&withdrawal, false), Outcome::Narrows);
    assert_eq!(node.allowed(), granting(2, &[]));
    assert_eq!(node.take(&joint, true), Outcome::Applied);
    assert_eq!(node.take(&withdrawal, true), Outcome::Ancestor);
    assert_eq!(node.allowed(), joint.order.action);
}

/// Requires one of these users, or any if there are none.
fn user_claim(users: &[&str]) -> RequiredClaim {
    let claim = match users {
        [] => RequiredClaim::any("user"),
        users => RequiredClaim::new("user", users),
    };
    claim.unwrap()
}

#[test]
fn a_further_caller_withdraws_nothing() {
    let accepting = |users: &[&str]| {
        let claims = vec![user_claim(users)];
        let grants = vec![KeyGrant { claims, ..KeyGrant::new(Grantee::Group(group().name)) }];
        Action::SetAccess(SetAccess { name: create_key().name, revision: 1, grants })
    };
    let one = accepting(&["ada"]);
    for wider in [accepting(&["ada", "bob"]), accepting(&[])] {
        assert_eq!(effect(&one, &wider), Effect { gives: true, ..Effect::default() });
        assert_eq!(effect(&wider, &one), Effect { withdraws: true, ..Effect::default() });
    }
}

#[test]
fn narrowing_orders_are_limited() {
    let mut node = Node::default();
    for revision in 1..=MAX_NARROWING as u64 {
        assert_eq!(node.take(&link(revision, None, &["b"]), false), Outcome::Narrows);
    }
    assert_eq!(node.take(&link(99, None, &["b"]), false), Outcome::Refused);
}

#[test]
fn counts_of_acknowledgements_are_tight() {
    for (n, t) in (2..=16).flat_map(|n| (2..=n).map(move |t| (n, t))) {
        assert_eq!(n - Claim::Withdraws.needed(n, t), t - 1, "those left are one short");
        let overlap = 2 * Claim::Cancels.needed(n, t) - n;
        assert!((t..t + 2).contains(&overlap), "{t} of {n}");
    }
}
