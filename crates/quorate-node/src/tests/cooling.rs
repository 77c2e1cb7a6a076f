//! What waits for its cooling-off at a node, and what thieves with a quorum's keys try against it.

mod caps;
mod drain;
mod lasting;
mod liars;
mod rollback;
mod simulation;
mod stolen_keys;

use super::{
    backups::Custodians,
    board::{HOUR, draft, post},
    fixture::*,
};
use crate::{
    access::announced::Announced,
    authority::{answers::holds, widening},
    ceremonies,
    clock::Clock,
    cooling,
    core::Core,
    orders::{self, chains, rosters},
    papers,
};
use quorate_board::{
    Notice,
    cooling::{Announcement, MUST_WAIT, Rule, Veto},
    notice::Remark,
    sheet::MAX_PER_SIGNER,
};
use quorate_ceremony::{Conductor, Pace};
use quorate_fixtures::signed_roster;
use quorate_recovery::{Paper, SignedDecree, identifier};
use quorate_rpc::{Fault, v1::step_result::Outcome};
use quorate_types::{authority::Holds, *};
use std::sync::Arc;

const WAIT: u64 = 4 * HOUR;
const MONTH: u64 = 30 * Millis::DAY;
/// The operators whose keys are stolen, and the honest one.
const THIEVES: [u8; 2] = [101, 102];
const CAROL: u8 = 103;

fn rule(world: &World, at: &[usize], key: Option<&str>, wait: u64) -> Hash {
    // A later rule needs a later time of issue.
    world.clock.pass(1);
    let rule = Rule { key: key.map(|key| key.parse().unwrap()), wait };
    let posting = draft(world, Notice::Rule(rule), HOUR);
    at.iter().for_each(|i| _ = post(&world.nodes[*i].core, &posting, &THIEVES).unwrap());
    posting.hash()
}

fn ruled() -> World {
    let world = World::with_key();
    rule(&world, &[0, 1, 2], None, WAIT);
    world
}

fn announce(world: &World, i: usize, announced: Announcement) -> Result<(), Fault> {
    post(&world.nodes[i].core, &draft(world, Notice::Announcement(announced), MONTH), &[101])
        .map(drop)
}

fn veto(world: &World, i: usize, by: u8, order: Option<Hash>, life: u64) -> Result<(), Fault> {
    let until = world.clock.now().wall.plus(life);
    let veto = Veto { by: public(by), order, until, reason: Remark::default() };
    post(&world.nodes[i].core, &draft(world, Notice::Veto(veto), MONTH), &[by]).map(drop)
}

fn order(world: &World, action: Action, predecessor: Hash) -> SignedOrder {
    let order = Order { expires_at: Millis(START + MONTH), ..world.order(action, predecessor) };
    world.signed(order, &THIEVES)
}

fn access(revision: u64, clients: &[u8]) -> Action {
    let mut access = SetAccess { name: KEY.parse().unwrap(), revision, grants: Vec::new() };
    for client in clients {
        let to = Grantee::Client { client: public(*client), name: "app".parse().unwrap() };
        access.put(KeyGrant { until: Some(Millis(START + 60 * Millis::DAY)), ..KeyGrant::new(to) });
    }
    Action::SetAccess(access)
}

fn group(name: &str, revision: u64, members: &[u8]) -> Action {
    let member = |n: &u8| GroupMember { client: public(*n), name: "app".parse().unwrap() };
    let members = members.iter().map(member).collect();
    Action::SetGroup(SetGroup { revision, members, ..SetGroup::initial(name.parse().unwrap()) })
}

fn hash(world: &World, order: &SignedOrder) -> Hash {
    order::order_hash(world.cluster.fingerprint(), &order.0.body)
}

fn submit(world: &World, i: usize, order: &SignedOrder) -> Result<(), Fault> {
    orders::submit(&world.nodes[i].core.orders, &order.to_bytes()).map(drop)
}

fn is_held(world: &World, i: usize, order: &SignedOrder) -> bool {
    holds(&*world.nodes[i].store, &hash(world, order)).unwrap() == Holds::Whole
}

fn serves(world: &World, client: u8) -> bool {
    let mut ask = world.ask();
    (ask.head.client, ask.signer) = (public(client), client);
    matches!(world.bring(0, &ask).unwrap(), crate::requests::Reply::Sealed(..))
}

#[track_caller]
fn waits<T: std::fmt::Debug>(result: Result<T, Fault>, state: &str) {
    let message = result.unwrap_err().message;
    assert!(message.contains(MUST_WAIT) && message.contains(state), "{message}");
}

fn longest(core: &Core) -> u64 {
    cooling::waits(&core.local).unwrap().longest()
}

fn roster_with(world: &World, change: impl FnOnce(&mut Roster)) -> (Vec<SignedRoster>, Hash) {
    let mut roster = world.cluster.roster().clone();
    (roster.version, roster.previous) = (2, world.cluster.roster_hash());
    change(&mut roster);
    let signed = signed_roster(&roster, world.cluster.fingerprint(), &THIEVES);
    let hash = roster::roster_hash(world.cluster.fingerprint(), &signed.0.body);
    (vec![signed], hash)
}

fn put_roster(world: &World, i: usize, chain: &[SignedRoster]) -> Result<u32, Fault> {
    rosters::put(&world.nodes[i].core.orders, &[chain[0].to_bytes()])
}

#[test]
fn replaced_rule_leaves_the_board_without_a_further_posting() {
    let mut world = World::with_key();
    let rules = [WAIT, HOUR].map(|wait| rule(&world, &[0], None, wait));
    let swept = |world: &World| {
        let core = &world.nodes[0].core;
        crate::postings::sweep::sweep(core).unwrap();
        let sheet = core.local.sheet(quorate_board::Section::Cooling).unwrap();
        (rules.map(|hash| sheet.0.contains_key(&hash)), longest(core))
    };

    assert_eq!(swept(&world), ([true, true], WAIT));
    world.clock.pass(WAIT);
    assert_eq!(longest(&world.nodes[0].core), HOUR);
    assert_eq!(swept(&world), ([false, true], HOUR));
    world.restart(0, LIMITS);
    assert_eq!(swept(&world), ([false, true], HOUR));
}

#[test]
fn grant_waits_from_its_announcement() {
    let world = ruled();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    world.clock.pass(WAIT);
    waits(submit(&world, 0, &grant), "no operator has announced it");
    let few = world.signed(Order::from_bytes(&grant.0.body).unwrap(), &[101]);
    assert!(announce(&world, 0, Announcement::Order(few)).is_err());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    world.clock.pass(WAIT - 1);
    waits(submit(&world, 0, &grant), "1 more seconds");
    assert!(!serves(&world, 51));
    world.clock.pass(1);
    submit(&world, 0, &grant).unwrap();
    assert!(serves(&world, 51));
}

#[test]
fn wall_clock_and_restarts_shorten_no_wait() {
    let mut world = ruled();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    world.clock.pass(WAIT / 2);
    world.clock.jump_to(START + 9 * WAIT);
    waits(submit(&world, 0, &grant), "7200 more seconds");
    world.restart(0, LIMITS);
    waits(submit(&world, 0, &grant), "7200 more seconds");
    world.clock.pass(WAIT / 2);
    submit(&world, 0, &grant).unwrap();
}

#[test]
fn withdrawals_of_a_waiting_order_act_at_once() {
    let world = ruled();
    let swap = order(&world, access(1, &[51]), Hash::default());
    announce(&world, 0, Announcement::Order(swap.clone())).unwrap();
    assert!(!serves(&world, 50) && !serves(&world, 51));
    world.clock.pass(WAIT);
    submit(&world, 0, &swap).unwrap();
    assert!(serves(&world, 51));
    submit(&world, 0, &order(&world, access(2, &[]), hash(&world, &swap))).unwrap();
    assert!(!serves(&world, 51));
}

#[test]
fn only_what_widens_has_to_wait() {
    let world = World::with_key();
    rule(&world, &[0], Some(KEY), WAIT);
    let wait = |action| {
        widening::wait(&world.nodes[0].core.local, &world.order(action, Hash([1; 32]))).unwrap()
    };
    let action = |signed: SignedOrder| Order::from_bytes(&signed.0.body).unwrap().action;
    let Action::Reshare(refresh) =
        action(world.refresh_order(world.record(), &world.record().order))
    else {
        panic!()
    };
    let moved = |change: fn(&mut Vec<Member>), t| {
        let mut members = refresh.committee.members().to_vec();
        change(&mut members);
        Action::Reshare(Reshare {
            committee: Committee::new(members, t).unwrap(),
            ..refresh.clone()
        })
    };
    let Action::CreateKey(second) = action(world.create(KEY, 2, Hash([1; 32]))) else { panic!() };
    let version = |change: fn(&mut CreateKey)| {
        let mut create = second.clone();
        change(&mut create);
        Action::CreateKey(create)
    };
    let name: KeyName = KEY.parse().unwrap();
    let state = SetKeyState { revision: 1, ..SetKeyState::initial(name.clone()) };
    let export = |step| {
        Action::ExportKey(ExportKey { name: name.clone(), version: KeyVersion::FIRST, step })
    };
    let free = [
        moved(|_| (), 2),
        moved(|_| (), 3),
        moved(|members| members[0].identity = public(9), 2),
        version(|_| ()),
        action(world.create("other", 1, Hash::default())),
        access(1, &[50]),
        group("staff", 1, &[51]),
        Action::SetKeyState(SetKeyState { disabled: Disabled::All, ..state.clone() }),
        Action::RevokeClient { client: public(50) },
        export(ExportStep::Close { order: Hash([1; 32]) }),
    ];
    free.into_iter().for_each(|action| assert_eq!(wait(action.clone()), 0, "{action:?}"));
    let (stays, falls) = (Hash([1; 32]), Hash([2; 32]));
    let widening = [
        moved(|members| members[0].index = NodeIndex::new(9).unwrap(), 2),
        version(|create| create.grants[0].client = public(51)),
        version(|create| create.rights.exportable = true),
        access(1, &[51]),
        Action::SetKeyState(SetKeyState { aliases: vec!["pay".parse().unwrap()], ..state }),
        export(ExportStep::Open { recipient: [9; 32], danger_no_cooling_off: true }),
        Action::ResolveFork(ResolveFork { chain: ChainId::Policy, stays, falls }),
    ];
    widening.into_iter().for_each(|action| assert_eq!(wait(action.clone()), WAIT, "{action:?}"));
    // A group waits as soon as a grant to it does.
    let grants = vec![KeyGrant::new(Grantee::Group("staff".parse().unwrap()))];
    let grant =
        order(&world, Action::SetAccess(SetAccess { name, revision: 1, grants }), Hash::default());
    announce(&world, 0, Announcement::Order(grant)).unwrap();
    assert_eq!(wait(group("staff", 1, &[51])), WAIT);
}

#[test]
fn opening_a_further_version_or_engine_waits() {
    let world = World::with_key();
    let second = world.create(KEY, 2, hash(&world, &world.record().order));
    let mut second = Order::from_bytes(&second.0.body).unwrap();
    let Action::CreateKey(create) = &mut second.action else { panic!() };
    create.first_number += order::NUMBERS_PER_ORDER;
    create.grants[0].client = public(51);
    world.give_birth(&world.signed(second, &THIEVES));
    rule(&world, &[0], None, WAIT);
    waits(submit(&world, 0, &order(&world, access(1, &[50, 51]), Hash::default())), "announced");

    let state = |revision, no_first_engine| {
        let mut state = SetKeyState { revision, ..SetKeyState::initial(KEY.parse().unwrap()) };
        let mut demands = state.demands();
        demands.no_first_engine = no_first_engine;
        state.set_demands(demands);
        order(&world, Action::SetKeyState(state), Hash::default())
    };
    submit(&world, 0, &state(1, true)).unwrap();
    waits(submit(&world, 0, &state(2, false)), "announced");
}

#[test]
fn no_ceremony_or_successor_carries_a_waiting_order() {
    let world = World::empty();
    let born = world.give_birth(&world.create_for(3, KEY, 1, Hash::default()));
    rule(&world, &[0, 1, 2], None, WAIT);
    let version = |t, version: u32, before| {
        let mut next =
            Order::from_bytes(&world.create_for(t, KEY, version, before).0.body).unwrap();
        let Action::CreateKey(create) = &mut next.action else { panic!() };
        create.first_number += u64::from(version - 1) * order::NUMBERS_PER_ORDER;
        world.signed(next, &THIEVES)
    };
    let lower = version(2, 2, hash(&world, &born.order));
    let verified = VerifiedOrder::verify(&world.cluster, &lower).unwrap();
    let mut conductor =
        Conductor::new(Arc::new(world.cluster.clone()), verified.clone(), Pace::default()).unwrap();
    let sends = conductor.poll(world.clock.now().wall);
    assert!(!sends.is_empty());
    for send in sends {
        let node = &world.nodes[usize::from(send.ticket.node.get()) - 1];
        let mut results =
            ceremonies::run(&node.core, send.ticket.step, &[send.request.to_vec()]).unwrap();
        let Some(Outcome::Fault(fault)) = results.remove(0).outcome else { panic!("it began") };
        assert!(fault.message.contains(MUST_WAIT), "{}", fault.message);
    }
    let harmless = version(3, 3, verified.hash());
    let page = [VerifiedOrder::verify(&world.cluster, &harmless).unwrap(), verified];
    waits(chains::follow_verified(&world.nodes[0].core.orders, &page), "no operator has announced");
    (0..3).for_each(|i| announce(&world, i, Announcement::Order(lower.clone())).unwrap());
    world.clock.pass(WAIT);
    assert_eq!(world.give_birth(&lower).certificate.public.committee.threshold().get(), 2);
}

#[test]
fn shorter_wait_waits_for_the_longer() {
    let world = ruled();
    let core = &world.nodes[0].core;
    rule(&world, &[0], None, 2 * WAIT);
    assert_eq!(longest(core), 2 * WAIT);
    let vetoed = rule(&world, &[0], None, 0);
    veto(&world, 0, CAROL, Some(vetoed), HOUR).unwrap();
    rule(&world, &[0], None, HOUR);
    world.clock.pass(2 * WAIT - 1);
    assert_eq!(longest(core), 2 * WAIT);
    world.clock.pass(1);
    assert_eq!(longest(core), HOUR);
}

#[test]
fn returning_node_takes_a_threshold_of_peers_word() {
    let world = ruled();
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    let (chain, roster) = roster_with(&world, |next| next.quorum = 3);
    for i in 1..3 {
        announce(&world, i, Announcement::Order(grant.clone())).unwrap();
        announce(&world, i, Announcement::Rosters(chain.clone())).unwrap();
    }
    world.clock.pass(WAIT);
    for (i, is_enough) in [(1, false), (2, true)] {
        submit(&world, i, &grant).unwrap();
        world.vouch_for(0, &[1, 2], &grant);
        assert_eq!(submit(&world, 0, &grant).is_ok(), is_enough);
    }
    for (i, is_enough) in [(1, false), (2, true)] {
        put_roster(&world, i, &chain).unwrap();
        world.vouch(0, &[1, 2], &[roster]);
        assert_eq!(put_roster(&world, 0, &chain).is_ok(), is_enough);
    }
}

#[test]
fn veto_only_doubles_the_wait_of_its_authors_removal() {
    let world = ruled();
    let (removal, _) = roster_with(&world, |next| _ = next.operators.pop());
    let (takeover, _) = roster_with(&world, |next| next.operators[2].key = public(111));
    for chain in [&removal, &takeover] {
        announce(&world, 0, Announcement::Rosters(chain.clone())).unwrap();
    }
    veto(&world, 0, CAROL, None, MONTH).unwrap();
    world.clock.pass(2 * WAIT - 1);
    waits(put_roster(&world, 0, &removal), "1 more seconds");
    world.clock.pass(1);
    waits(put_roster(&world, 0, &takeover), "vetoed");
    assert_eq!(put_roster(&world, 0, &removal).unwrap(), 2);
    // The veto has left with its author, and the next order still waits its whole time.
    rule(&world, &[0], None, 0);
    world.clock.pass(WAIT - 1);
    assert_eq!(longest(&world.nodes[0].core), WAIT);
    world.clock.pass(1);
    assert_eq!(longest(&world.nodes[0].core), 0);
}

#[test]
fn thieves_neither_exhaust_nor_end_a_veto() {
    let world = ruled();
    let refused = (0..MAX_PER_SIGNER).find(|n| {
        let order = Hash(std::array::from_fn(|at| n.to_le_bytes()[at % 4]));
        veto(&world, 0, CAROL, Some(order), MONTH).is_err()
    });
    assert!(refused.is_some());
    veto(&world, 0, CAROL, None, 2 * WAIT).unwrap();
    world.clock.pass(1);
    let end = Veto { by: public(CAROL), order: None, until: Millis(0), reason: Remark::default() };
    assert!(
        post(&world.nodes[0].core, &draft(&world, Notice::Veto(end), MONTH), &THIEVES).is_err()
    );
    let grant = order(&world, access(1, &[50, 51]), Hash::default());
    announce(&world, 0, Announcement::Order(grant.clone())).unwrap();
    world.clock.pass(9 * WAIT);
    waits(submit(&world, 0, &grant), "vetoed");
}

#[test]
fn other_custodians_wait() {
    let world = ruled();
    let decree = Custodians::new().order(&world, 1);
    let mut signed = SignedDecree::unsigned(&decree);
    THIEVES.iter().for_each(|n| signed.sign(&key(*n), world.cluster.fingerprint()));
    let core = &world.nodes[0].core;
    let keep = || {
        let vouchers = papers::Vouchers { nonce: [0; 32], registers: &[] };
        papers::keep(
            &core.papers,
            &core.authority,
            &core.log,
            Paper::Decree(signed.clone()),
            &vouchers,
        )
    };
    assert!(announce(&world, 0, Announcement::Decree(Hash([1; 32]), signed.0.clone())).is_err());
    announce(&world, 0, Announcement::Decree(identifier(&decree), signed.0.clone())).unwrap();
    waits(keep(), "more seconds");
    world.clock.pass(WAIT);
    keep().unwrap();
    let renewed = quorate_recovery::Decree { issued_at: world.clock.now().wall, ..decree };
    assert_eq!(core.papers.get(&core.local).unwrap().wait(&core.local, &renewed).unwrap(), 0);
}

#[test]
fn order_that_would_expire_is_not_announced() {
    let world = ruled();
    let brief = Order {
        expires_at: Millis(START + WAIT),
        ..world.order(access(1, &[51]), Hash::default())
    };
    let fault =
        announce(&world, 0, Announcement::Order(world.signed(brief, &THIEVES))).unwrap_err();
    assert!(fault.message.contains("--order-days 2"), "{fault}");
}

#[test]
fn announced_order_counts_while_it_can_take_effect() {
    for is_roster_replaced in [false, true] {
        let world = ruled();
        let grants = vec![KeyGrant::new(Grantee::Group("staff".parse().unwrap()))];
        let grant = SetAccess { name: KEY.parse().unwrap(), revision: 1, grants };
        for action in [Action::SetAccess(grant), group("staff", 1, &[51])] {
            let for_a_day = world.signed(world.order(action, Hash::default()), &THIEVES);
            announce(&world, 0, Announcement::Order(for_a_day)).unwrap();
        }
        let local = &*world.nodes[0].core.local;
        let announced = Announced::new(&local.sheet(quorate_board::Section::Waiting).unwrap());
        let revisions = |name: &str, applied: u64| {
            announced.groups(local, &name.parse().unwrap(), applied).len()
        };
        assert_eq!(
            [revisions("staff", 0), revisions("staff", 1), revisions("other", 0)],
            [1, 0, 0]
        );
        if is_roster_replaced {
            let (chain, _) = roster_with(&world, |next| next.quorum = 3);
            announce(&world, 0, Announcement::Rosters(chain.clone())).unwrap();
            world.clock.pass(WAIT);
            put_roster(&world, 0, &chain).unwrap();
            assert_eq!(revisions("staff", 0), 0);
        } else {
            world.clock.jump_to(START + Millis::DAY);
            assert_eq!([announced.grants(local).len(), revisions("staff", 0)], [1, 1]);
            world.clock.pass(1);
            assert_eq!([announced.grants(local).len(), revisions("staff", 0)], [0, 0]);
        }
    }
}
