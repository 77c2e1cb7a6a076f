//! Single versions: their wait, their peers' consent, and their destruction despite crashes.

use super::{fixture::*, states::second};
use crate::{
    authority::answers::acknowledged,
    ceremonies,
    clock::Clock,
    deletion::{destroy, inquiry},
    lifecycle::{due, states, target::Target},
    orders::{self, Applied},
    records, views,
};
use quorate_ceremony::{Descent, PrepareRequest, StepKind, fault};
use quorate_rpc::{Fault, v1::step_result::Outcome};
use quorate_store::{Store, Tree};
use quorate_types::{
    authority::{Effect, Holds, Lineage, meet::effect},
    order::{ORDER_CLOCK_SLACK, order_hash},
    version_deletion::VersionReceipt,
    *,
};
use std::sync::{Arc, atomic::Ordering};

const DAY: u64 = Millis::DAY;
const FIRST: KeyVersion = KeyVersion::FIRST;
const ALL: [usize; 3] = [0, 1, 2];

fn name() -> KeyName {
    KEY.parse().unwrap()
}

fn now(world: &World) -> Millis {
    world.clock.now().wall
}

/// The order that follows the state at node `i`, as a command drafts it.
fn next(world: &World, i: usize, edit: impl FnOnce(&mut SetKeyState)) -> SignedOrder {
    stating(world, i, None, edit)
}

/// Like [`next`], with another effect than the true one if `stated` gives one.
fn stating(
    world: &World,
    i: usize,
    stated: Option<Effect>,
    edit: impl FnOnce(&mut SetKeyState),
) -> SignedOrder {
    let held = states::held(&*world.nodes[i].store, &name()).unwrap();
    let initial = (Hash::default(), SetKeyState::initial(name()));
    let (base, before) = held.map_or(initial, |held| (held.hash, held.state));
    let mut after = SetKeyState { revision: before.revision + 1, ..before.clone() };
    edit(&mut after);
    let after = Action::SetKeyState(after);
    let effect = stated.unwrap_or_else(|| effect(&Action::SetKeyState(before), &after));
    let mut order = world.order(after, base);
    order.nonce = Lineage { effect, merges: Vec::new() }.to_nonce([1; 6]);
    (order.issued_at, order.expires_at) = (now(world), now(world).plus(30 * DAY));
    world.signed(order, &[101, 102])
}

fn deletes(version: u32, at: Millis) -> impl FnOnce(&mut SetKeyState) {
    let deletions = [(KeyVersion::new(version).unwrap(), at)].into();
    move |state| state.set_version_deletions(&deletions, Millis(0)).unwrap()
}

fn cancels(state: &mut SetKeyState) {
    state.set_version_deletions(&[].into(), Millis(0)).unwrap();
}

fn submit(world: &World, i: usize, order: &SignedOrder) -> Result<Applied, Fault> {
    orders::submit(&world.nodes[i].core.orders, &order.to_bytes()).map(|(applied, _)| applied)
}

fn apply(world: &World, nodes: &[usize], order: &SignedOrder) {
    nodes.iter().for_each(|i| assert_eq!(submit(world, *i, order), Ok(Applied::Now)));
}

fn rotated() -> (World, SignedOrder) {
    let world = World::with_key();
    let born = VerifiedOrder::verify(&world.cluster, &world.record().order).unwrap();
    let rotation = second(&world, &born, |_| {});
    world.give_birth(&rotation);
    (world, rotation)
}

/// A key with two versions, whose first is deleted at these nodes for the returned time.
fn doomed(nodes: &[usize]) -> (World, Millis) {
    let (world, _) = rotated();
    let at = now(&world).plus(8 * DAY);
    apply(&world, nodes, &next(&world, 0, deletes(1, at)));
    (world, at)
}

fn own_time(world: &World, i: usize) -> Option<Millis> {
    due::time(&*world.nodes[i].store, &Target::version(&name(), FIRST)).unwrap()
}

/// The versions of which node `i` has a secret.
fn versions_with_secrets(world: &World, i: usize) -> Vec<u8> {
    let secrets = world.nodes[i].store.scan(Tree::Secrets, &[], None, 100).unwrap();
    let mut versions: Vec<u8> = secrets.iter().map(|(place, _)| place[place.len() - 9]).collect();
    versions.sort_unstable();
    versions.dedup();
    versions
}

fn receipt(world: &World, i: usize) -> Option<VersionReceipt> {
    let local = &world.nodes[i].core.local;
    let bytes = views::key_state(local, KEY).unwrap().nodes.remove(0).receipt;
    assert!(DestroyedReceipt::from_bytes(&bytes).is_err(), "the key lives");
    let receipt = VersionReceipt::from_bytes(&bytes).ok()?;
    receipt.verify(local.fingerprint(), &local.me.identity).unwrap();
    Some(receipt)
}

/// Lets node `i` ask until a round that it began earlier is over too.
fn try_to_destroy(world: &World, i: usize) {
    for _ in 0..2 {
        world.clock.pass(41_000);
        world.destroy(i).unwrap();
    }
}

#[test]
fn version_is_destroyed_alone_and_for_good() {
    let (world, rotation) = rotated();
    let at = now(&world).plus(8 * DAY);
    apply(&world, &ALL, &next(&world, 0, deletes(1, at)));
    assert_eq!(world.refused(0, &world.ask()).reason, RefusalReason::PendingDeletion);
    // The key can still be changed, and that does not move the time.
    world.clock.jump_to(at.0 - DAY);
    let alias: KeyName = "other".parse().unwrap();
    apply(&world, &ALL, &next(&world, 0, |state| state.aliases = vec![alias.clone()]));
    try_to_destroy(&world, 0);
    assert_eq!((own_time(&world, 0), versions_with_secrets(&world, 0)), (Some(at), vec![1, 2]));

    world.clock.jump_to(at.0);
    for i in ALL {
        world.destroy(i).unwrap();
        assert_eq!(versions_with_secrets(&world, i), [2]);
        assert_eq!(world.refused(i, &world.ask()).reason, RefusalReason::Destroyed);
    }
    let (node, signed) = (&world.nodes[0], receipt(&world, 0).unwrap());
    assert_eq!((signed.versions.len(), signed.of(FIRST).unwrap().at), (1, at));
    let logged = Event::Vouched { statement: signed.to_bytes() };
    assert_eq!(node.audit().iter().filter(|entry| entry.event == logged).count(), 1);
    let store = &*node.store;
    assert_eq!(states::refuses(store, &name(), KeyVersion::new(2).unwrap()).unwrap(), None);
    assert_eq!(states::alias(store, &alias).unwrap(), Some(name()));
    assert_eq!(records::serving_marks(store).unwrap().len(), 1);
    assert_eq!(records::count_shareless(store, &node.core.local.me).unwrap(), 0);

    let cancelled = submit(&world, 0, &next(&world, 0, cancels)).unwrap_err();
    assert!(cancelled.message.contains("nothing brings it back"), "{cancelled}");
    let prepare = PrepareRequest {
        order: world.refresh_order(world.record(), &rotation),
        earlier: Vec::new(),
        number: 4000,
        descent: Some(Box::new(Descent { birth: world.record().clone(), newest: None })),
        scheduled: None,
    };
    let result = ceremonies::run(&node.core, StepKind::Prepare, &[prepare.to_bytes()]).unwrap();
    let Some(Outcome::Fault(refused)) = &result[0].outcome else { panic!("prepared") };
    assert_eq!(refused.code, u32::from(fault::DESTROYED), "{refused:?}");
    // Later states put nothing on the schedule again.
    apply(&world, &[0], &next(&world, 0, |state| state.description = "later".into()));
    assert_eq!(due::page(store, Millis(u64::MAX), None, 10).unwrap(), []);
}

#[test]
fn mistaken_deletions_of_versions_are_refused() {
    let (world, _) = rotated();
    let refusal = |order: SignedOrder| submit(&world, 0, &order).unwrap_err().message;
    let at = now(&world).plus(8 * DAY);
    assert!(refusal(next(&world, 0, deletes(2, at))).contains("no version after 2"));
    assert!(refusal(next(&world, 0, deletes(1, now(&world)))).contains("7 days at least"));
    apply(&world, &[0], &next(&world, 0, deletes(1, at)));
    assert!(refusal(next(&world, 0, deletes(1, now(&world)))).contains("7 days at least"));
    let enables = next(&world, 0, |state| state.disabled = Disabled::Versions(Vec::new()));
    assert!(refusal(enables).contains("stays disabled"));
}

/// As a program of an earlier release would order it.
#[test]
fn list_of_deleted_versions_does_not_change_as_a_mere_tag() {
    let (world, _) = rotated();
    let (at, nothing) = (now(&world).plus(8 * DAY), Some(Effect::default()));
    let refusal = |order: SignedOrder| submit(&world, 0, &order).unwrap_err().message;
    apply(&world, &[0], &next(&world, 0, |s| s.disabled = Disabled::Versions(vec![FIRST])));
    assert!(refusal(stating(&world, 0, nothing, deletes(1, at))).contains("does not state"));
    assert_eq!(own_time(&world, 0), None);
    apply(&world, &[0], &next(&world, 0, deletes(1, at)));
    assert!(refusal(stating(&world, 0, nothing, cancels)).contains("does not state"));
    apply(&world, &[0], &stating(&world, 0, nothing, |s| s.description = "later".into()));
    assert_eq!(own_time(&world, 0), Some(at));
}

#[test]
fn late_order_leaves_a_version_its_week() {
    let (world, at) = doomed(&[0, 1]);
    world.clock.jump_to(at.0);
    // Node 2 learns of the deletion from a later state, whose time is due already.
    apply(&world, &ALL, &next(&world, 0, |state| state.description = "later".into()));
    assert_eq!(own_time(&world, 2), Some(at.plus(7 * DAY - ORDER_CLOCK_SLACK)));
    for i in ALL {
        try_to_destroy(&world, i);
        assert_eq!(versions_with_secrets(&world, i), [1, 2]);
    }
}

#[test]
fn cancellation_at_one_peer_saves_the_version() {
    let (world, at) = doomed(&ALL);
    apply(&world, &[2], &next(&world, 2, cancels));
    world.clock.jump_to(at.plus(32 * DAY).0);
    for i in ALL {
        try_to_destroy(&world, i);
        assert_eq!((own_time(&world, i), versions_with_secrets(&world, i)), (None, vec![1, 2]));
    }
    apply(&world, &[0], &next(&world, 0, |s| s.disabled = Disabled::Versions(Vec::new())));
    world.open(0, &world.bring(0, &world.ask()).unwrap());
}

#[test]
fn fast_clock_destroys_no_version() {
    let (mut world, at) = doomed(&ALL);
    let right = std::mem::replace(&mut world.clock, Arc::new(TestClock::new()));
    world.clock.jump_to(at.0);
    world.restart(0, LIMITS);
    try_to_destroy(&world, 0);
    assert_eq!(receipt(&world, 0), None);
    right.jump_to(now(&world).0);
    try_to_destroy(&world, 0);
    assert!(receipt(&world, 0).is_some());
}

/// Without node 2, for some days. It has two of the three consents that the committee needs.
#[test]
fn silent_member_keeps_a_version_until_operators_confirm() {
    let (world, at) = doomed(&ALL);
    let ask_for = |days: usize| {
        let core = &world.nodes[0].core;
        for _ in 0..days {
            destroy::sweep(&core.deletion).unwrap();
            if let Some(asked) = core.deletion.inquiries.question(&core.local) {
                let report = inquiry::report(&world.nodes[1].core.quarantine, &asked).unwrap().0;
                inquiry::accept_reports(&core.deletion, &[report]).unwrap();
            }
            world.clock.pass(11_000);
            destroy::sweep(&core.deletion).unwrap();
            world.clock.pass(DAY);
        }
    };
    world.clock.jump_to(at.0);
    ask_for(35);
    assert_eq!(receipt(&world, 0), None);
    // Node 1 has consented, so it must not help to prove a cancellation. Node 2 may.
    let cancellation = next(&world, 0, cancels);
    let hash = order_hash(world.cluster.fingerprint(), &cancellation.0.body);
    let holds = |i: usize| {
        let node = world.start_on(i, world.nodes[i].store.image(), LIMITS);
        orders::submit(&node.core.orders, &cancellation.to_bytes()).unwrap();
        acknowledged(&*node.store, &hash).unwrap()
    };
    assert_eq!([holds(1), holds(2)], [Holds::No, Holds::Whole]);

    apply(&world, &[0, 1], &next(&world, 0, deletes(1, now(&world).plus(7 * DAY))));
    ask_for(7 + 10);
    assert_eq!(versions_with_secrets(&world, 0), [2]);
}

#[test]
fn interrupted_destruction_of_a_version_finishes() {
    for most in 1.. {
        let (mut world, at) = doomed(&ALL);
        world.clock.jump_to(at.0);
        let store = Arc::clone(&world.nodes[0].store);
        store.most_commits.store(store.commits.load(Ordering::SeqCst) + most, Ordering::SeqCst);
        let done = world.destroy(0).is_ok();
        assert_eq!(done, receipt(&world, 0).is_some(), "no receipt before it is done");
        store.most_commits.store(0, Ordering::SeqCst);
        world.restart(0, LIMITS);
        assert_eq!(world.refused(0, &world.ask()).reason, RefusalReason::Destroyed);
        // Another time must not take the unfinished work off the schedule.
        apply(&world, &[0], &next(&world, 0, deletes(1, at.plus(20 * DAY))));
        world.destroy(0).unwrap();
        assert_eq!(versions_with_secrets(&world, 0), [2]);
        assert!(receipt(&world, 0).is_some());
        if done {
            assert!(most > 2, "it dies between its commits: {most}");
            break;
        }
    }
}
