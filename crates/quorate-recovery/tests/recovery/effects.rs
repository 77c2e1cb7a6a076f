//! What a plan makes of orders that were signed, and may not have taken effect.

use crate::world::*;
use quorate_recovery::*;
use quorate_types::{
    authority::{Effect, Holds},
    *,
};

const GIVES: Effect = Effect { gives: true, withdraws: false, cancels: false };
const MIXED: Effect = Effect { withdraws: true, ..GIVES };
const CANCELS: Effect = Effect { gives: false, withdraws: false, cancels: true };

/// Returns a world with the key `k`, whose nodes state what they hold.
fn stated() -> (World, Epoch) {
    let mut world = World::new();
    let birth = world.create_held("k");
    world.acknowledge(ALL, birth.public().order, Holds::Whole);
    (world, birth)
}

fn state(revision: u64, deletion: Option<Millis>) -> Action {
    Action::SetKeyState(SetKeyState { revision, deletion, ..SetKeyState::initial(name("k")) })
}

fn access(revision: u64, groups: &[&str]) -> Action {
    let grant = |group: &&str| KeyGrant::new(Grantee::Group(group.parse().unwrap()));
    Action::SetAccess(SetAccess {
        name: name("k"),
        revision,
        grants: groups.iter().map(grant).collect(),
    })
}

fn is_doubted(world: &World) -> bool {
    world.survey().doubts().unproven_keys.contains(&name("k"))
}

fn is_sealed(world: &World, order: &Hash) -> bool {
    world.plan(choices()).unwrap().0.seal().contains(order)
}

fn fate(world: &World, birth: &Epoch) -> Fate {
    world.survey().fates(&choices())[&birth.id()]
}

/// Grants the key to `a` and `b`. Returns an order that replaces `b` by `eve`, and that was vetoed.
fn veto(world: &mut World) -> [Hash; 2] {
    let first = world.change(Hash::default(), access(1, &["a", "b"]), GIVES);
    let vetoed = world.change(first, access(2, &["a", "eve"]), MIXED);
    world.acknowledge(ALL, first, Holds::Whole);
    world.acknowledge(ALL, vetoed, Holds::Withdrawals);
    [first, vetoed]
}

fn restated(world: &World) -> Vec<Action> {
    world.recover().recovery.restatements().iter().map(|o| o.order().action.clone()).collect()
}

#[test]
fn deletion_needs_as_many_nodes_as_destruction() {
    let (mut world, birth) = stated();
    let deletion = world.change(Hash::default(), state(1, Some(NOW)), MIXED);
    for node in 1..=4 {
        assert_eq!(fate(&world, &birth), Fate::Saved, "before node {node}");
        let state = world.survey().state(&name("k"));
        assert_eq!((is_doubted(&world), state.disabled == Disabled::All), (node < 4, node < 4));
        world.acknowledge(&[node], deletion, Holds::Whole);
    }
    assert_eq!((fate(&world, &birth), is_doubted(&world)), (Fate::Deleted(NOW), false));

    world.change(deletion, state(2, None), CANCELS);
    assert_eq!((fate(&world, &birth), is_doubted(&world)), (Fate::Saved, true));
}

#[test]
fn unsubmitted_deletion_excuses_no_lost_key() {
    let (mut world, birth) = stated();
    world.change(Hash::default(), state(1, Some(NOW)), MIXED);
    world.files.remove::<SignedInventory>();
    assert_eq!(fate(&world, &birth), Fate::Lost);
    // Earlier files cannot tell it from a deletion that has destroyed the shares.
    world.files.remove::<Acknowledged>();
    assert_eq!((fate(&world, &birth), is_doubted(&world)), (Fate::Deleted(NOW), true));
}

#[test]
fn unproven_deletion_of_version_only_disables_it() {
    let (mut world, birth) = stated();
    let mut doomed = SetKeyState { revision: 1, ..SetKeyState::initial(name("k")) };
    doomed.set_version_deletions(&[(KeyVersion::FIRST, NOW)].into(), NOW).unwrap();
    world.order(Hash::default(), Action::SetKeyState(doomed));
    for _ in ["with acknowledgements", "without"] {
        assert_eq!(fate(&world, &birth), Fate::Saved);
        let state = world.survey().state(&name("k"));
        assert!(state.version_deletions().is_empty() && state.disabled.has(KeyVersion::FIRST));
        world.files.remove::<Acknowledged>();
    }
}

#[test]
fn vetoed_grant_only_narrows_despite_two_liars() {
    let (mut world, _) = stated();
    let [first, vetoed] = veto(&mut world);
    world.acknowledge(&[1, 2], vetoed, Holds::Whole);
    assert!(is_sealed(&world, &first) && !is_sealed(&world, &vetoed) && !is_doubted(&world));
    assert_eq!(restated(&world), [access(3, &["a"])]);
    assert_eq!(world.survey().doubts().unproven_orders, [vetoed].into());

    world.acknowledge(&[3], vetoed, Holds::Whole);
    assert!(is_sealed(&world, &vetoed) && restated(&world).is_empty());
}

#[test]
fn vetoed_withdrawal_outlasts_its_signers() {
    let (mut world, birth) = stated();
    let [first, _] = veto(&mut world);
    let entries = [birth.record.certificate.hash(), birth.public().order, first];
    world.reseal(&entries, |roster| roster.operators = operators(104));
    assert_eq!(restated(&world), [access(3, &["a"])]);
}

#[test]
fn signed_plan_cannot_lose_a_restatement() {
    let (mut world, _) = stated();
    let [_, vetoed] = veto(&mut world);
    world.create_held("later");
    let mut file = world.recover().files;
    let orders: Vec<SignedOrder> = file.all().collect();
    file.remove::<SignedOrder>();
    let verified = orders.iter().map(|order| VerifiedOrder::verify(&world.cluster, order).unwrap());
    verified.filter(|order| order.hash() != vetoed).for_each(|order| file.add(order.signed()));
    let read = Plan::read(&world.cluster, &file).and_then(|plan| plan.into_recovery(&file));
    assert_eq!(read.unwrap_err(), PlanError::Differs);
}

#[test]
fn doubtful_member_puts_granted_keys_in_doubt() {
    let (mut world, _) = stated();
    let granted = world.change(Hash::default(), access(1, &["a"]), GIVES);
    world.acknowledge(ALL, granted, Holds::Whole);
    let members = vec![GroupMember { client: key(50).public(), name: "eve".parse().unwrap() }];
    let group = SetGroup { revision: 1, members, ..SetGroup::initial("a".parse().unwrap()) };
    let added = world.change(Hash::default(), Action::SetGroup(group), GIVES);
    assert!(!is_sealed(&world, &added) && !is_doubted(&world));
    world.acknowledge(&[1, 2], added, Holds::Whole);
    let stranger = Acknowledged::sign(&world.cluster, index(3), &key(50), &[(added, Holds::Whole)]);
    world.files.add(&stranger[0]);
    assert!(!is_sealed(&world, &added) && is_doubted(&world));
}

#[test]
fn earlier_files_keep_their_grants_in_doubt() {
    let (mut world, _) = stated();
    world.files.remove::<Acknowledged>();
    assert!(!is_doubted(&world));
    let [first, vetoed] = veto(&mut world);
    world.files.remove::<Acknowledged>();
    assert!(is_sealed(&world, &first) && !is_sealed(&world, &vetoed) && is_doubted(&world));
    assert_eq!(restated(&world), [access(3, &["a"])]);
}

#[test]
fn reused_name_inherits_nothing() {
    let (mut world, _) = stated();
    veto(&mut world);
    let deletion = world.change(Hash::default(), state(1, Some(NOW)), MIXED);
    world.acknowledge(ALL, deletion, Holds::Whole);
    world.reseal(&[deletion], |roster| roster.nodes = (1..=5).map(|n| entry(n, 10 + n)).collect());
    let birth = world.create("k");
    (1..=3).for_each(|node| world.list_shares(&key(10 + node), &[birth.share(node)]));
    let survey = world.survey();
    assert!(survey.orders().map(VerifiedOrder::hash).eq([birth.public().order]));
    assert_eq!((fate(&world, &birth), survey.doubts()), (Fate::Saved, &Doubts::default()));
}
