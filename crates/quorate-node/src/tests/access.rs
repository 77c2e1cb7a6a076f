//! Access to keys: grants for all versions, groups and limits.

use super::fixture::*;
use crate::{
    access::{authenticate, covers, groups, usage},
    clock::Clock,
    keys::outlook,
    lifecycle::states,
    orders::{self, Applied},
    records::{tag, tagged},
    requests::Reply,
    views,
};
use quorate_rpc::{Fault, FaultKind, v1::ListKeysRequest};
use quorate_store::{Batch, Store, Tree};
use quorate_types::{
    authority::{Effect, Lineage},
    signing::NonceOrder,
    *,
};
use std::sync::{Arc, atomic::Ordering};

const MINUTE: u64 = 60_000;

/// Signed and brought to the first node now.
fn submit(world: &World, action: Action) -> Result<Applied, Fault> {
    let mut order = world.order(action, Hash::default());
    order.issued_at = world.clock.now().wall;
    order.expires_at = order.issued_at.plus(Millis::DAY);
    let order = world.signed(order, &[101, 103]);
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).map(|(applied, _)| applied)
}

fn client(n: u8) -> Grantee {
    Grantee::Client { client: public(n), name: format!("client-{n}").parse().unwrap() }
}

fn web() -> Grantee {
    Grantee::Group("web".parse().unwrap())
}

fn access(world: &World, revision: u64, grants: Vec<KeyGrant>) -> Result<Applied, Fault> {
    let mut access = SetAccess { name: KEY.parse().unwrap(), revision, grants: Vec::new() };
    grants.into_iter().for_each(|grant| access.put(grant));
    submit(world, Action::SetAccess(access))
}

/// The group `web`, of client 52 and an issuer with key 61.
pub(super) fn group(world: &World, revision: u64, change: impl FnOnce(&mut SetGroup)) {
    let mut group = SetGroup {
        revision,
        members: vec![GroupMember { client: public(52), name: "web-1".parse().unwrap() }],
        issuers: vec![Issuer {
            key: public(61),
            name: "autoscaler".parse().unwrap(),
            longest: 24 * 3600,
        }],
        ..SetGroup::initial("web".parse().unwrap())
    };
    change(&mut group);
    assert_eq!(submit(world, Action::SetGroup(group)), Ok(Applied::Now));
}

/// The issuer says that client `n` is in the group for a day.
pub(super) fn statement(world: &World, n: u8) -> Vec<u8> {
    let issued_at = world.clock.now().wall;
    let membership = Membership {
        group: "web".parse().unwrap(),
        client: public(n),
        name: format!("web-{n}").parse().unwrap(),
        issued_at,
        until: issued_at.plus(Millis::DAY),
    };
    SignedMembership::sign(membership, world.cluster.fingerprint(), &key(61)).to_bytes()
}

pub(super) fn ask(world: &World, n: u8) -> Ask {
    let mut ask = world.ask();
    (ask.head.client, ask.signer) = (public(n), n);
    ask
}

fn answered(world: &World, ask: &Ask) -> bool {
    matches!(world.bring(0, ask).unwrap(), Reply::Sealed(..))
}

fn refused(world: &World, ask: &Ask) -> RefusalReason {
    world.refused(0, ask).reason
}

/// What the node says beside its refusal.
fn why(world: &World, ask: &Ask) -> Why {
    let Reply::Unmet(_, _, detail) = world.bring(0, ask).unwrap() else { panic!("no detail") };
    let detail = SignedRefusalDetail::from_bytes(&detail).unwrap();
    detail.verify(world.cluster.fingerprint(), &world.nodes[0].core.local.me.identity).unwrap();
    assert_eq!(detail.detail.request, RequestHead::hash(&ask.cluster, &ask.incoming().head));
    detail.detail.why
}

#[test]
fn a_grant_that_ended_is_given_anew() {
    let world = World::with_key();
    world.clock.pass(100 * Millis::DAY);
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::GrantExpired);
    assert_eq!(refused(&world, &ask(&world, 51)), RefusalReason::NotGranted);
    access(&world, 1, vec![KeyGrant::to(client(50)), KeyGrant::to(client(51))]).unwrap();
    world.clock.pass(4000 * Millis::DAY);
    assert!(answered(&world, &ask(&world, 50)) && answered(&world, &ask(&world, 51)));
}

#[test]
fn the_newest_access_order_holds_alone() {
    let mut world = World::with_key();
    access(&world, 2, vec![KeyGrant::to(client(51))]).unwrap();
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::NotGranted);
    let again = access(&world, 2, vec![KeyGrant::to(client(51))]);
    assert_eq!(again, Ok(Applied::Before));
    // The same change, signed once more, is no further order.
    let logged = world.nodes[0].logged_orders();
    world.clock.pass(1);
    assert_eq!(access(&world, 2, vec![KeyGrant::to(client(51))]), Ok(Applied::Before));
    assert_eq!(world.nodes[0].logged_orders(), logged);
    for revision in [1, 2] {
        let fault = access(&world, revision, vec![KeyGrant::to(client(50))]).unwrap_err();
        assert_eq!(fault.kind, FaultKind::AlreadyExists);
        assert!(fault.message.contains("order revision 3"), "{fault}");
    }
    world.restart(0, LIMITS);
    assert!(answered(&world, &ask(&world, 51)));
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::NotGranted);
}

#[test]
fn a_destroyed_key_gets_no_grants() {
    let world = World::with_key();
    let name: KeyName = KEY.parse().unwrap();
    let at = Millis(START + 7 * Millis::DAY);
    let state =
        SetKeyState { revision: 1, deletion: Some(at), ..SetKeyState::initial(name.clone()) };
    let mut order = world.order(Action::SetKeyState(state), Hash::default());
    order.expires_at = Millis(START + 30 * Millis::DAY);
    let order = world.signed(order, &[101, 102]);
    orders::submit(&world.nodes[0].core.orders, &order.to_bytes()).unwrap();
    world.clock.jump_to(at.0);
    world.destroy(0).unwrap();
    assert_eq!(access(&world, 1, vec![KeyGrant::new(client(51))]), Err(states::gone(&name)));
}

#[test]
fn permission_to_sign_covers_digests_only_with_a_layer() {
    let mut head = World::empty().ask_for(vec![vec![0]]).head;
    let grant = KeyGrant { operations: vec![Operation::Sign], ..KeyGrant::new(client(50)) };
    for (operation, has_layer, is_covered) in [
        (Operation::SignDigest, true, true),
        (Operation::SignDigest, false, false),
        (Operation::Decrypt, true, false),
    ] {
        head.operation = operation;
        let covered = covers(&grant, &head, &Claims::new(), has_layer, Millis(START));
        assert_eq!(covered.is_ok(), is_covered, "{operation:?}, {has_layer}");
    }
}

#[test]
fn only_decrypting_and_wrapping_take_a_divisor() {
    let world = World::empty();
    let mut ask = world.ask_for(vec![vec![0]]);
    for (operation, divisor) in [
        (Operation::Decrypt, 48),
        (Operation::Wrap, 48),
        (Operation::Derive, 1),
        (Operation::Sign, 1),
    ] {
        ask.head.operation = operation;
        let sent = ask.incoming();
        let request = authenticate(&world.nodes[0].core.local, &sent.head, &sent.signature, 48);
        assert_eq!(request.unwrap().divisor.get(), divisor, "{operation:?}");
    }
}

#[test]
fn rules_of_a_forked_group_bind_only_its_members() {
    let world = World::empty();
    let (core, name) = (&world.nodes[0].core, "web".parse::<GroupName>().unwrap());
    group(&world, 1, |_| {});
    // Another order of the same revision empties the group.
    let empty = Action::SetGroup(SetGroup { revision: 1, ..SetGroup::initial(name.clone()) });
    let effect = Effect { withdraws: true, ..Effect::default() };
    let nonce = Lineage { effect, merges: Vec::new() }.to_nonce([0; 6]);
    let fork = world.signed(Order { nonce, ..world.order(empty, Hash::default()) }, &[101, 102]);
    orders::submit(&core.orders, &fork.to_bytes()).unwrap_err();
    assert!(!core.access.groups.has(&name, &public(52)));
    let binds = |n: u8| groups::binds(&core.access, &name, &public(n), &[]).unwrap();
    assert_eq!([52, 51].map(binds), [true, false]);
}

#[test]
fn members_of_a_group_come_and_go() {
    let mut world = World::with_key();
    access(&world, 1, vec![KeyGrant::to(web())]).unwrap();
    let before = world.nodes[0].audit().len();
    assert_eq!(refused(&world, &ask(&world, 52)), RefusalReason::UnknownClient);
    assert_eq!(world.nodes[0].audit().len(), before, "strangers fill no disk");
    group(&world, 1, |_| {});
    world.restart(0, LIMITS);
    assert!(answered(&world, &ask(&world, 52)));
    group(&world, 2, |g| g.members.clear());
    assert_eq!(refused(&world, &ask(&world, 52)), RefusalReason::UnknownClient);
}

#[test]
fn an_issuers_word_lets_a_machine_in() {
    let mut world = World::with_key();
    access(&world, 1, vec![KeyGrant::to(web())]).unwrap();
    group(&world, 1, |_| {});
    let said = statement(&world, 53);
    let with = |world: &World, n: u8| {
        let mut ask = ask(world, n);
        ask.statements = vec![said.clone()];
        ask
    };
    assert_eq!(refused(&world, &ask(&world, 53)), RefusalReason::UnknownClient);
    assert_eq!(refused(&world, &with(&world, 54)), RefusalReason::UnknownClient);
    let logged = |world: &World| {
        let all = world.nodes[0].audit().into_iter();
        all.filter(|e| e.event == Event::Vouched { statement: said.clone() }).count()
    };
    assert!(answered(&world, &with(&world, 53)) && answered(&world, &with(&world, 53)));
    assert!(answered(&world, &minted(&world, 55)) && answered(&world, &with(&world, 53)));
    assert_eq!(logged(&world), 1, "once, before its first use");
    world.restart(0, LIMITS);
    world.clock.pass(Millis::DAY);
    assert!(answered(&world, &with(&world, 53)));
    world.clock.pass(1);
    assert_eq!(refused(&world, &with(&world, 53)), RefusalReason::UnknownClient);
}

#[test]
fn a_statement_needs_its_issuers_signature() {
    let world = World::with_key();
    access(&world, 1, vec![KeyGrant::new(web())]).unwrap();
    group(&world, 1, |_| {});
    let membership = SignedMembership::from_bytes(&statement(&world, 53)).unwrap().membership;
    let foreign = SignedMembership::sign(membership, &Fingerprint([9; 32]), &key(61));
    let request = Ask { statements: vec![foreign.to_bytes()], ..ask(&world, 53) };
    assert_eq!(refused(&world, &request), RefusalReason::UnknownClient);
    // A valid statement that the node remembers stands for no other.
    assert!(answered(&world, &minted(&world, 53)));
    assert_eq!(refused(&world, &request.again(1)), RefusalReason::UnknownClient);
}

#[test]
fn a_revoked_issuer_has_said_nothing() {
    let world = World::with_key();
    access(&world, 1, vec![KeyGrant::to(web())]).unwrap();
    group(&world, 1, |_| {});
    let mut machine = ask(&world, 53);
    machine.statements = vec![statement(&world, 53)];
    assert!(answered(&world, &machine));
    group(&world, 2, |g| g.issuers.clear());
    let mut again = machine.again(7);
    assert_eq!(refused(&world, &again), RefusalReason::UnknownClient);
    // One identity alone is revoked as any client is, whatever its issuer says.
    group(&world, 3, |_| {});
    again = machine.again(8);
    assert!(answered(&world, &again));
    submit(&world, Action::RevokeClient { client: public(53) }).unwrap();
    assert_eq!(refused(&world, &machine.again(9)), RefusalReason::UnknownClient);
    // So is an issuer, whose place in the group need not be taken first.
    let mut other = ask(&world, 54);
    other.statements = vec![statement(&world, 54)];
    assert!(answered(&world, &other));
    submit(&world, Action::RevokeClient { client: public(61) }).unwrap();
    assert_eq!(refused(&world, &other.again(10)), RefusalReason::UnknownClient);
}

#[test]
fn conditions_of_a_grant_are_named() {
    let world = World::with_key();
    let entry = Required { name: "app".into(), value: Some("crm".into()) };
    let grant = KeyGrant { required: vec![entry.clone()], ..KeyGrant::to(client(50)) };
    access(&world, 1, vec![grant]).unwrap();
    let asking = ask(&world, 50);
    assert_eq!(refused(&world, &asking), RefusalReason::NotGranted);
    assert_eq!(why(&world, &asking.again(1)), Why::Required(entry));
    let context = EncryptionContext::new([("app".into(), "crm".into())].into()).unwrap();
    let mut asking = world.ask_for(vec![world.item(&context)]);
    asking.head.context = context;
    assert!(answered(&world, &asking));
}

/// A request of client 50 that claims to act for a user.
fn ask_for_user(world: &World, user: &str) -> Ask {
    Ask { claims: Claims::from_pairs([("user", user)]).unwrap(), ..world.ask() }
}

#[test]
fn claims_are_required_and_logged() {
    let world = World::with_key();
    let claim = RequiredClaim::new("user", &["ada"]).unwrap();
    let grant = KeyGrant { claims: vec![claim.clone()], ..KeyGrant::new(client(50)) };
    access(&world, 1, vec![grant]).unwrap();
    let requests = [world.ask(), ask_for_user(&world, "eve"), ask_for_user(&world, "ada")];
    assert_eq!(why(&world, &requests[0]), Why::Claim(claim.clone()));
    assert_eq!(why(&world, &requests[1]), Why::Claim(claim));
    assert!(answered(&world, &requests[2]));
    let logged = world.nodes[0].audit().into_iter().filter_map(|entry| match entry.event {
        Event::Request { head, .. } => Some(HeadWithClaims::from_bytes(&head).unwrap().claims),
        _ => None,
    });
    assert_eq!(logged.collect::<Vec<_>>(), requests.map(|request| request.claims));
}

#[test]
fn a_coordinator_cannot_change_or_strip_claims() {
    let world = World::with_key();
    let request = ask_for_user(&world, "eve");
    for claims in [Claims::new(), Claims::from_pairs([("user", "ada")]).unwrap()] {
        let mut changed = request.incoming();
        changed.head = HeadWithClaims { head: request.head.clone(), claims }.to_bytes();
        let fault = crate::requests::answer(&world.nodes[0].core.requests, &changed).err().unwrap();
        assert_eq!(fault.kind, FaultKind::Unauthenticated);
    }
    assert!(answered(&world, &request));
}

#[test]
fn a_restart_remembers_requests_with_claims() {
    let mut world = World::with_key();
    let limits = Limits { per_minute: None, per_day: Some(1) };
    access(&world, 1, vec![KeyGrant { limits, ..KeyGrant::new(client(50)) }]).unwrap();
    let request = ask_for_user(&world, "ada");
    assert!(answered(&world, &request));
    world.restart(0, LIMITS);
    assert!(matches!(why(&world, &world.ask()), Why::Limit { left: 0, .. }));
    let same_id = Ask { claims: Claims::new(), ..request };
    assert_eq!(refused(&world, &same_id), RefusalReason::Replayed);
}

#[test]
fn a_limit_outlives_a_restart() {
    let mut world = World::with_key();
    let limits = Limits { per_minute: Some(3), per_day: Some(5) };
    access(&world, 1, vec![KeyGrant { limits, ..KeyGrant::to(client(50)) }]).unwrap();
    let none = EncryptionContext::default();
    let asking =
        |world: &World, n: usize| world.ask_for((0..n).map(|_| world.item(&none)).collect());
    assert!(answered(&world, &asking(&world, 2)));
    let before = world.nodes[0].audit().len();
    let Why::Limit { window, left, retry_at } = why(&world, &asking(&world, 2)) else { panic!() };
    let now = world.clock.now().wall;
    assert_eq!((window, left), (Window::Minute, 1));
    assert!(retry_at > now && retry_at <= now.plus(MINUTE), "{retry_at:?}");
    assert_eq!(world.nodes[0].audit().len(), before, "who asks on and on fills no disk");
    assert!(answered(&world, &asking(&world, 1)));
    // From the log alone, then from what was kept, then from both.
    world.restart(0, LIMITS);
    assert!(matches!(why(&world, &asking(&world, 1)), Why::Limit { left: 0, .. }));
    // What a full disk did not take is kept the next time, with the mark that passes it.
    world.nodes[0].store.refuse_commit.store(true, Ordering::SeqCst);
    usage::save(&world.nodes[0].core.access).unwrap_err();
    world.nodes[0].store.refuse_commit.store(false, Ordering::SeqCst);
    usage::save(&world.nodes[0].core.access).unwrap();
    world.restart(0, LIMITS);
    world.clock.pass(MINUTE);
    assert!(answered(&world, &asking(&world, 1)));
    world.restart(0, LIMITS);
    let day = why(&world, &asking(&world, 2));
    assert!(matches!(day, Why::Limit { window: Window::Day, left: 1, .. }), "{day:?}");
    world.clock.pass(Millis::DAY);
    assert!(answered(&world, &asking(&world, 3)));
}

#[test]
fn a_wrong_clock_neither_frees_nor_locks_out() {
    let world = World::with_key();
    let limits = Limits { per_minute: None, per_day: Some(1) };
    access(&world, 1, vec![KeyGrant { limits, ..KeyGrant::to(client(50)) }]).unwrap();
    let now = world.clock.now().wall.0;
    world.clock.jump_to(now + 300 * Millis::DAY);
    assert!(answered(&world, &ask(&world, 50)));
    world.clock.jump_to(now);
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::Busy);
    world.clock.jump_to(now + Millis::DAY);
    assert!(answered(&world, &ask(&world, 50)));
    // A day back, and right again.
    for day in [0, 1] {
        world.clock.jump_to(now + day * Millis::DAY);
        assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::Busy);
    }
}

/// A client has what its widest grant allows, and a request that is repeated counts once.
#[test]
fn one_grant_that_covers_is_enough() {
    let mut world = World::with_key();
    let of = |to, per_day| KeyGrant {
        limits: Limits { per_minute: None, per_day: Some(per_day) },
        ..KeyGrant::to(to)
    };
    let member = GroupMember { client: public(50), name: "app".parse().unwrap() };
    group(&world, 1, |g| g.members = vec![member]);
    access(&world, 1, vec![of(client(50), 1), of(web(), 3)]).unwrap();
    let first = ask(&world, 50);
    for _ in 0..3 {
        assert!(answered(&world, &first));
    }
    // Its three entries in the log are one use.
    world.restart(0, LIMITS);
    assert!(answered(&world, &ask(&world, 50)) && answered(&world, &ask(&world, 50)));
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::Busy);
}

fn per_day(to: Grantee, items: u32) -> KeyGrant {
    KeyGrant { limits: Limits { per_minute: None, per_day: Some(items) }, ..KeyGrant::to(to) }
}

fn minted(world: &World, n: u8) -> Ask {
    Ask { statements: vec![statement(world, n)], ..ask(world, n) }
}

#[test]
fn members_share_the_limit_of_their_group() {
    let mut world = World::with_key();
    group(&world, 1, |_| {});
    access(&world, 1, vec![per_day(web(), 4), per_day(client(50), 2)]).unwrap();
    assert!(answered(&world, &ask(&world, 52)) && answered(&world, &minted(&world, 53)));
    // A member with a grant of its own takes nothing from the group.
    assert!(answered(&world, &minted(&world, 50)));
    world.restart(0, LIMITS);
    assert!(answered(&world, &minted(&world, 54)));
    usage::save(&world.nodes[0].core.access).unwrap();
    assert!(answered(&world, &minted(&world, 54)));
    world.restart(0, LIMITS);
    for ask in [ask(&world, 52), minted(&world, 55)] {
        assert!(matches!(why(&world, &ask), Why::Limit { left: 0, .. }));
    }
    assert!(answered(&world, &minted(&world, 50)));
    world.clock.pass(Millis::DAY);
    assert!(answered(&world, &minted(&world, 55)));
}

#[test]
fn a_crash_charges_no_other_group() {
    let mut world = World::with_key();
    let batch: GroupName = "batch".parse().unwrap();
    group(&world, 1, |g| g.members.clear());
    group(&world, 1, |g| g.name = batch.clone());
    access(&world, 1, vec![KeyGrant::to(web()), per_day(Grantee::Group(batch), 1)]).unwrap();
    // The statement of one machine is before the stored counts, and that of the other after them.
    assert!(answered(&world, &minted(&world, 53)));
    usage::save(&world.nodes[0].core.access).unwrap();
    assert!(answered(&world, &minted(&world, 53)) && answered(&world, &minted(&world, 54)));
    world.restart(0, LIMITS);
    assert!(answered(&world, &ask(&world, 52)));
    assert_eq!(refused(&world, &ask(&world, 52)), RefusalReason::Busy);
}

#[test]
fn a_crash_frees_nothing_of_unknown_members() {
    let mut world = World::with_key();
    group(&world, 1, |_| {});
    access(&world, 1, vec![KeyGrant::to(web())]).unwrap();
    // The statement is logged before the key has a limit, and not again.
    assert!(answered(&world, &minted(&world, 53)));
    access(&world, 2, vec![per_day(web(), 1)]).unwrap();
    assert!(answered(&world, &minted(&world, 53)));
    world.restart(0, LIMITS);
    assert_eq!(refused(&world, &minted(&world, 54)), RefusalReason::Busy);
}

#[test]
fn nonces_count_towards_no_limit() {
    let world = World::empty();
    let record = world.give_birth(&world.create_to(Purpose::Sign, 2, KEY, 1, Hash::default()));
    access(&world, 1, vec![per_day(client(50), 1)]).unwrap();
    let order = NonceOrder { epoch: record.certificate.public.epoch, count: 1 };
    for _ in 0..2 {
        let mut draw = world.ask_for(vec![order.to_bytes()]);
        draw.head.operation = Operation::SignCommit;
        assert!(answered(&world, &draw));
    }
}

/// Returns a world in which client 50 may use one item a day.
fn limited_world() -> World {
    let world = World::with_key();
    access(&world, 1, vec![per_day(client(50), 1)]).unwrap();
    world
}

#[test]
fn stored_counts_cover_the_log_before_it_is_trimmed() {
    let world = limited_world();
    let (store, core) = (&world.nodes[0].store, &world.nodes[0].core);
    let cover = |end: u64| usage::cover(&core.access, end).unwrap();
    let commits = || store.commits.load(Ordering::SeqCst);
    let marked = store.audit_head().0;
    assert_eq!(cover(marked), marked);
    // A refusal lengthens the log, and changes no count.
    assert_eq!(refused(&world, &ask(&world, 51)), RefusalReason::NotGranted);
    let (length, before) = (store.audit_head().0, commits());
    assert!(length > marked);
    usage::save(&core.access).unwrap();
    assert_eq!((cover(marked), commits()), (marked, before), "nothing needs a write yet");

    store.refuse_commit.store(true, Ordering::SeqCst);
    assert_eq!(cover(length), marked, "a start still needs the later entries");
    store.refuse_commit.store(false, Ordering::SeqCst);
    assert_eq!(cover(length), length);
    let before = commits();
    assert_eq!((cover(length + 1), commits()), (length, before), "all is covered already");
}

#[test]
fn a_count_that_was_not_stored_is_read_from_the_log() {
    let mut world = limited_world();
    assert!(answered(&world, &ask(&world, 50)));
    // Only the next commit fails, since the number of commits then wraps to zero.
    let store = &world.nodes[0].store;
    store.commits.store(usize::MAX, Ordering::SeqCst);
    store.most_commits.store(1, Ordering::SeqCst);
    usage::save(&world.nodes[0].core.access).unwrap_err();
    store.most_commits.store(0, Ordering::SeqCst);
    world.restart(0, LIMITS);
    assert_eq!(refused(&world, &ask(&world, 50)), RefusalReason::Busy);
}

#[test]
fn a_start_deletes_old_counts_and_reports_damaged_ones() {
    let world = limited_world();
    let (store, core) = (&world.nodes[0].store, &world.nodes[0].core);
    let put = |keys: usize, count: &[u8]| {
        let place = |n: usize| tagged(tag::GROUP_USAGE, format!("k{n}\0web\0").as_bytes());
        let add = |batch: Batch, n: usize| batch.put(Tree::Orders, place(n), count.to_vec());
        store.commit((0..keys).fold(Batch::new(), add)).unwrap();
    };
    let of_1970 = [&b"QUSD\0\x01"[..], &[0; 24][..]].concat();
    // A part of a page, and a full one.
    for keys in [2, 2048] {
        put(keys, &of_1970);
        store.refuse_commit.store(true, Ordering::SeqCst);
        assert_eq!(usage::load(&core.access).unwrap_err().kind, FaultKind::Unavailable);
        store.refuse_commit.store(false, Ordering::SeqCst);
        let before = store.commits.load(Ordering::SeqCst);
        usage::load(&core.access).unwrap();
        assert_eq!(store.commits.load(Ordering::SeqCst), before + 1);
        assert!(store.scan(Tree::Orders, &[tag::GROUP_USAGE], None, 1).unwrap().is_empty());
    }
    put(1, &of_1970[..10]);
    assert_eq!(usage::load(&core.access).unwrap_err().kind, FaultKind::DataLoss);
}

#[test]
fn ends_of_access_are_foreseen() {
    let world = World::with_key();
    let counted = |world: &World| {
        let core = &world.nodes[0].core;
        assert!(outlook::count(&Arc::downgrade(&core.keys)).unwrap());
        let listed = views::list_keys(&core.local, &ListKeysRequest::default(), |_| Ok(true))
            .unwrap()
            .keys
            .remove(0);
        let counted = core.keys.outlooks.counted();
        (counted.ending, counted.closed, listed.grants_end > 0, listed.closed)
    };
    assert_eq!(counted(&world), (0, 0, true, false));
    world.clock.pass(61 * Millis::DAY);
    assert_eq!(counted(&world), (1, 0, true, false));
    world.clock.pass(30 * Millis::DAY);
    assert_eq!(counted(&world), (0, 1, false, true));
    access(&world, 1, vec![KeyGrant::to(client(50))]).unwrap();
    assert_eq!(counted(&world), (0, 0, false, false));
}
