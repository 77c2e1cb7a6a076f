//! Recoveries in which everybody is honest.

use crate::{nodes::*, world::*};
use quorate_recovery::*;
use quorate_types::*;

#[test]
fn three_disks_rescue_every_suite() {
    let mut world = World::new();
    let keys = world.create_every_suite();
    let keys: Vec<&Epoch> = keys.iter().collect();
    world.list(&[1, 3, 5], &keys);
    let ordered = world.recover();
    let report = Nodes::new(&ordered).recover(&ordered.disks(&[1, 3, 5], &keys), 0, &keys);
    assert_eq!(report.suspects, []);
}

#[test]
fn custodians_restore_every_suite() {
    let mut world = World::new();
    let (keys, generation) = (world.create_every_suite(), world.order_backups(1));
    let keys: Vec<&Epoch> = keys.iter().collect();
    world.back_up(&generation, &[2, 3, 4], &keys);
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.custodians(&[2, 4]), 0, &keys);
}

#[test]
fn disks_and_custodians_of_one_epoch_combine() {
    let mut world = World::new();
    let (keys, generation) = (world.create_every_suite(), world.order_backups(1));
    let keys: Vec<&Epoch> = keys.iter().collect();
    world.back_up(&generation, &[1, 4], &keys);
    world.list(&[2], &keys);
    let ordered = world.recover();
    let parcels = [ordered.custodians(&[1, 3]), ordered.disks(&[2], &keys)].concat();
    Nodes::new(&ordered).recover(&parcels, 0, &keys);
}

#[test]
fn any_k_custodians_suffice_and_no_fewer() {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3, 4, 5], &[&payroll]);
    let ordered = world.recover();
    for first in 1..=4 {
        let report = Nodes::new(&ordered).run(&ordered.custodians(&[first, first]), 0);
        assert_eq!(report.endings[&payroll.id()], Ending::AwaitsDealers);
        for second in first + 1..=4 {
            Nodes::new(&ordered).recover(&ordered.custodians(&[first, second]), 0, &[&payroll]);
        }
    }
}

#[test]
fn snapshots_count_only_within_one_epoch() {
    let mut world = World::new();
    let first = world.create("payroll");
    let second = world.refresh(&first);
    world.files.add(&second.record);
    world.list(&[1, 2], &[&first]);
    world.list(&[3, 4], &[&second]);
    assert_eq!(world.plan(choices()).unwrap_err(), PlanError::Nothing);

    world.list(&[5], &[&first]);
    let ordered = world.recover();
    let mut parcels =
        [ordered.disks(&[1, 2], &[&first]), ordered.disks(&[3, 4], &[&second])].concat();
    assert!(!Pool::new(&ordered.recovery, &parcels).suffices(&first.id()));
    parcels.extend(ordered.disks(&[5], &[&first]));
    Nodes::new(&ordered).recover(&parcels, 0, &[&first]);
}

#[test]
fn an_epoch_without_a_record_is_a_source() {
    let mut world = World::new();
    let first = world.create("payroll");
    let second = world.refresh(&first);
    world.list(&[2, 3, 4], &[&second]);
    let ordered = world.recover();
    assert_eq!(ordered.recovery.plan().survey().versions()[&first.id()].newest().name().number, 1);
    Nodes::new(&ordered).recover(&ordered.disks(&[2, 3, 4], &[&second]), 0, &[&first]);
}

#[test]
fn a_refresh_does_not_outdate_a_backup() {
    let mut world = World::new();
    let (first, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&first]);
    let second = world.refresh(&first);
    world.files.add(&second.record);
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.custodians(&[1, 2]), 0, &[&second]);
}

#[test]
fn a_new_conductor_finishes_any_interrupted_run() {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    let ordered = world.recover();
    let first = ordered.recovery.moves()[0].reshare().unwrap().first_number;
    for rounds in 0..=3 {
        for (later, is_same) in [([3, 4, 5], true), ([1, 2, 3], false)] {
            let mut nodes = Nodes::new(&ordered);
            nodes.run_for(rounds, &ordered.disks(&[3, 4, 5], &[&payroll]), 0);
            nodes.recover(&ordered.disks(&later, &[&payroll]), 0, &[&payroll]);
            let skipped = !is_same && (1..3).contains(&rounds);
            let number = nodes.share(1, &payroll.id()).unwrap().public.epoch.number;
            assert_eq!(number, first + u64::from(skipped));
        }
    }
}

#[test]
fn an_absent_node_needs_permission() {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    let ordered = world.recover();
    let parcels = ordered.disks(&[1, 2, 3], &[&payroll]);
    let mut nodes = Nodes::new(&ordered).with_liar(4, Lie::Silent);
    let absent = Ending::Failed([(index(4), "it is down".to_owned())].into());
    assert_eq!(nodes.run(&parcels, 0).endings[&payroll.id()], absent);
    nodes.recover(&parcels, 1, &[&payroll]);

    let mut nodes = Nodes::new(&ordered).with_liar(4, Lie::Silent).with_liar(5, Lie::Silent);
    assert!(matches!(nodes.run(&parcels, 2).endings[&payroll.id()], Ending::Failed(_)));
}

#[test]
fn a_recovered_key_is_recovered_again() {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    let first = world.recover();
    let mut nodes = Nodes::new(&first);
    let report = nodes.recover(&first.disks(&[1, 2, 3], &[&payroll]), 0, &[&payroll]);
    let Ending::Recovered(record) = &report.endings[&payroll.id()] else { panic!("{report:?}") };

    let cluster = first.recovery.cluster().clone();
    let mut world = World { cluster, files: first.files.clone(), clock: NOW };
    world.files.add(&**record);
    world.files.add(first.recovery.holds()[0].signed());
    let shares = |node| [nodes.share(node, &payroll.id()).unwrap()];
    (3..=5).for_each(|node| world.list_shares(&key(10 + node), &shares(node)));
    let second = world.recover();
    assert_eq!(second.recovery.moves()[0].order().predecessor, first.recovery.moves()[0].hash());
    assert_eq!(second.recovery.holds()[0].key_state().unwrap().revision, 3_000_000);
    let parcels: Vec<_> = (3..=5).map(|node| second.deal(&key(10 + node), &shares(node))).collect();
    Nodes::new(&second).recover(&parcels, 0, &[&payroll]);
}

#[test]
fn keys_with_many_grants_fit_their_calls() {
    let mut world = World::new();
    let grant = |number: u8| Grant {
        client: key(number).public(),
        name: format!("an-application-with-a-long-name-{number}").parse().unwrap(),
        expires_at: NOW,
    };
    let mut grants: Vec<Grant> = (0..=255).map(grant).collect();
    grants.sort_by_key(|grant| grant.client);
    let create = |number| {
        let terms = world.terms(&format!("key-{number}"), SUITE, 1);
        world.create_as(Hash::default(), CreateKey { grants: grants.clone(), ..terms })
    };
    let keys: Vec<Epoch> = (0..=MAX_ITEMS).map(create).collect();
    let keys: Vec<&Epoch> = keys.iter().collect();
    world.list(&[1, 2, 3], &keys);
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &keys), 0, &keys);
}
