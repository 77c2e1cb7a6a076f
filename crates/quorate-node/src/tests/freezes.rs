//! Freezes by operators and by the node's administrator, under a moving clock.

use super::{
    board::{HOUR, draft, freeze, post, replace_operators},
    fixture::*,
};
use crate::{access::freezes, orders::rosters, requests::Reply, setup::init::CARD};
use quorate_board::{
    Notice, Posting,
    freeze::{OwnFreeze, Target, Thaw},
    notice::Remark,
    renewal,
    sequel::Sequel,
};
use quorate_fixtures::signed_roster;
use quorate_types::*;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

/// Returns the first node's signed reason for refusing a use, or `None` if it answers.
fn refusal(world: &World) -> Option<String> {
    match world.bring(0, &world.ask()).unwrap() {
        Reply::Sealed(..) => None,
        Reply::Unmet(RefusalReason::Disabled, _, detail) => {
            let signed = SignedRefusalDetail::from_bytes(&detail).unwrap();
            signed.verify(world.cluster.fingerprint(), &public(1)).unwrap();
            Some(signed.detail.why.to_string())
        }
        other => panic!("{other:?}"),
    }
}

fn give(world: &World, notice: Notice, life: u64, signers: &[u8]) -> Posting {
    let posting = draft(world, notice, life);
    post(&world.nodes[0].core, &posting, signers).unwrap();
    posting
}

fn thaw(lifts: &[&Posting], bars: Option<u8>, by_quorum: bool) -> Notice {
    let lifts = lifts.iter().map(|posting| posting.hash()).collect();
    Notice::Thaw(Thaw { lifts, bars: bars.map(public), by_quorum })
}

fn payroll() -> Target {
    Target::Key(KEY.parse().unwrap())
}

#[test]
fn lone_freeze_stops_its_target_for_a_time() {
    for (target, stops) in [
        (Target::Everything, true),
        (payroll(), true),
        (Target::Client(public(50)), true),
        (Target::Key("other".parse().unwrap()), false),
        (Target::Client(public(51)), false),
    ] {
        let mut world = World::with_key();
        give(&world, freeze(target, "laptop stolen"), 24 * HOUR, &[103]);
        world.restart(0, LIMITS);
        world.clock.pass(24 * HOUR);
        let why = refusal(&world);
        assert_eq!(why.is_some(), stops);
        assert!(why.is_none_or(|why| why.contains("op-3") && why.contains("laptop stolen")));
        world.clock.pass(1);
        assert_eq!(refusal(&world), None);
    }
}

#[test]
fn confirmed_freeze_lasts_until_a_quorum_lifts_it() {
    let world = World::with_key();
    let frozen = give(&world, freeze(payroll(), "audit"), HOUR, &[101, 102]);
    give(&world, thaw(&[&frozen], None, false), 96 * HOUR, &[101]);
    assert!(refusal(&world).is_some(), "one signer cannot take a quorum's freeze back");
    replace_operators(&world);
    world.clock.pass(10 * Millis::DAY);
    assert!(refusal(&world).unwrap().contains("op-1 and op-2"));
    give(&world, thaw(&[&frozen], None, true), HOUR, &[103, 111]);
    assert_eq!(refusal(&world), None);
}

#[test]
fn rogue_operator_cannot_hold_the_cluster() {
    let world = World::with_key();
    let first = give(&world, freeze(Target::Everything, "mine"), 72 * HOUR, &[101]);
    let lift = give(&world, thaw(&[&first], Some(101), true), 48 * HOUR, &[102]);
    assert!(refusal(&world).is_some(), "one other operator lifts nothing");
    post(&world.nodes[0].core, &lift, &[103]).unwrap();
    assert_eq!(refusal(&world), None);
    assert!(post(&world.nodes[0].core, &first, &[101]).is_err(), "a replay changes nothing");
    give(&world, freeze(Target::Everything, "again"), 72 * HOUR, &[101]);
    assert_eq!(refusal(&world), None, "he is barred");
    world.clock.pass(48 * HOUR + 1);
    assert!(refusal(&world).unwrap().contains("again"));
    // The freeze blocks no roster, and his signature ends with his place in it.
    replace_operators(&world);
    assert_eq!(refusal(&world), None);
}

#[test]
fn author_takes_a_freeze_back_alone() {
    let world = World::with_key();
    let frozen = give(&world, freeze(payroll(), "oops"), HOUR, &[101]);
    give(&world, thaw(&[&frozen], None, false), 96 * HOUR, &[102]);
    assert!(refusal(&world).is_some());
    give(&world, thaw(&[&frozen], None, false), 96 * HOUR, &[101]);
    assert_eq!(refusal(&world), None);
}

#[test]
fn no_quorum_lifts_the_administrators_freeze() {
    let world = World::with_key();
    let (access, name) = (&world.nodes[0].core.access, KEY.parse().unwrap());
    let posted = give(&world, freeze(payroll(), "theft"), HOUR, &[101]);
    assert!(freezes::check_export(access, &name).is_err());
    assert!(freezes::check_dealing(access, &name).is_ok(), "an operator blocks no repair");
    let (by, reason) = (Remark::new("ada").unwrap(), Remark::new("alice called").unwrap());
    let until = Some(Millis(START + HOUR));
    access.freezes.set_own(vec![OwnFreeze {
        target: payroll(),
        since: Millis(START),
        until,
        by,
        reason,
    }]);
    give(&world, thaw(&[&posted], None, true), HOUR, &[101, 102, 103]);
    assert!(refusal(&world).unwrap().contains("ada, administrator of node-1"));
    assert!(freezes::check_export(access, &name).is_err());
    assert!(freezes::check_dealing(access, &name).is_err());
    world.clock.pass(HOUR + 1);
    assert_eq!(refusal(&world), None);
    assert!(freezes::check_dealing(access, &name).is_ok());
    freezes::await_confirmation(access);
    assert!(freezes::check_dealing(access, &name).is_err(), "a recovery is not confirmed");
    let lifts = vec![world.cluster.roster_hash()];
    give(&world, Notice::Thaw(Thaw { lifts, bars: None, by_quorum: true }), HOUR, &[101, 102]);
    assert!(freezes::check_dealing(access, &name).is_ok(), "a quorum has confirmed it");
}

#[test]
fn administrators_freeze_stops_its_target_for_a_time() {
    let world = World::with_key();
    let access = &world.nodes[0].core.access;
    for (target, stops) in [
        (Target::Key("other".parse().unwrap()), false),
        (Target::Client(public(51)), false),
        (Target::Client(public(50)), true),
    ] {
        let (by, reason) = (Remark::new("ada").unwrap(), Remark::new("why").unwrap());
        let (since, until) = (Millis(START), Some(Millis(START + HOUR)));
        let own = vec![OwnFreeze { target, since, until, by, reason }];
        assert!(access.freezes.set_own(own.clone()));
        assert!(!access.freezes.set_own(own.clone()), "nothing has changed");
        assert_eq!(refusal(&world).is_some(), stops);
        assert_eq!(freezes::unposted(access).unwrap().0, own);
    }
    world.clock.pass(HOUR + 1);
    assert!(freezes::unposted(access).unwrap().0.is_empty());
}

#[test]
fn halt_covers_its_node_and_a_declared_renewal() {
    let world = World::empty();
    let core = &world.nodes[0].core;
    let is_halted = |members: &[(u16, u8)]| {
        let members = members.iter().map(|(index, n)| Member {
            index: NodeIndex::new(*index).unwrap(),
            identity: public(*n),
        });
        let committee = Committee::new(members.collect(), 2).unwrap();
        freezes::check_receivers(&core.access, &committee).is_err()
    };
    let (others, renewed) = ([(1, 1), (2, 2)], [(1, 1), (2, 2), (3, 13)]);
    give(&world, freeze(Target::Dealings(public(3)), "disk copied"), HOUR, &[101]);
    assert!(is_halted(&[(1, 1), (2, 2), (3, 3)]) && !is_halted(&others));

    let mut next = world.cluster.roster().clone();
    (next.version, next.previous) = (2, world.cluster.roster_hash());
    next.nodes[2].identity = public(13);
    let signed = signed_roster(&next, world.cluster.fingerprint(), &[101, 102]);
    rosters::put(&core.orders, &[signed.to_bytes()]).unwrap();
    assert!(!is_halted(&renewed), "a replacement is another machine");

    let cluster = core.local.cluster();
    let hash = cluster.roster_hash();
    let sequel = Notice::Sequel(Sequel { roster: hash, papers: vec![renewal::declaration(hash)] });
    post(core, &Posting::new(&cluster, Millis(START), HOUR, sequel), &[102]).unwrap();
    assert!(is_halted(&renewed) && !is_halted(&others));
}

#[test]
fn halted_node_names_the_next_identity_that_its_disk_had() {
    let (world, home) = (World::empty(), tempfile::tempdir().unwrap());
    let core = &world.nodes[0].core;
    let card =
        NodeCard::sign(NodeEntry { identity: public(11), ..core.local.me.clone() }, &key(11));
    let next = home.path().join("next");
    fs::create_dir(&next).unwrap();
    fs::write(next.join(CARD), armor::write(armor::Title::NODE, &card)).unwrap();
    let made = UNIX_EPOCH + Duration::from_millis(START + HOUR);
    fs::File::open(next.join(CARD)).unwrap().set_modified(made).unwrap();
    core.access.freezes.home.set(home.path().to_owned()).unwrap();
    let halt = |node: u8| -> Vec<Target> {
        give(&world, freeze(Target::Dealings(public(node)), "disk copied"), 24 * HOUR, &[101]);
        freezes::unposted(&core.access).unwrap().0.into_iter().map(|own| own.target).collect()
    };
    assert!(halt(1).is_empty(), "the identity was made after the halt");
    world.clock.pass(HOUR);
    assert!(halt(2).is_empty(), "this halt is another node's");
    assert_eq!(halt(1), [Target::Dealings(public(11))]);
}

/// A hostile operator and coordinator replay, lift and bar at will. The honest operator's newest freeze
/// holds for exactly its time.
#[test]
fn minority_never_shortens_or_prolongs_a_freeze() {
    for seed in 0..8 {
        let (mut world, mut rng) = (World::with_key(), StdRng::seed_from_u64(seed));
        let (mut freezes, mut end) = (Vec::<Posting>::new(), Millis(0));
        for _ in 0..40 {
            let all: Vec<&Posting> = freezes.iter().collect();
            match rng.random_range(0..6) {
                0 => {
                    let life = rng.random_range(1..=72) * HOUR;
                    let posting = give(&world, freeze(payroll(), "honest"), life, &[101]);
                    end = end.max(posting.expires_at);
                    freezes.push(posting);
                }
                1 => drop(give(
                    &world,
                    thaw(&all, Some(101), rng.random()),
                    96 * HOUR,
                    &[102, 50, 120],
                )),
                2 => all.iter().for_each(|old| drop(post(&world.nodes[0].core, old, &[101, 120]))),
                3 => world.restart(0, LIMITS),
                _ => world.clock.pass(rng.random_range(0..30) * HOUR),
            }
            // Just after a start, the replay cache needs the clock to move.
            world.clock.pass(1);
            let now = world.nodes[0].core.local.now().wall;
            assert_eq!(refusal(&world).is_some(), now <= end, "seed {seed}");
        }
    }
}
