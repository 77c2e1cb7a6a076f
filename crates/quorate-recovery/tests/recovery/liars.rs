//! Recoveries with lying dealers and lying new nodes.

use crate::{nodes::*, parcels::*, world::*};
use quorate_crypto::{
    group::{decode_point, encode_point},
    hybrid::OpeningKey,
};
use quorate_recovery::*;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];

fn rescue() -> (Epoch, Ordered, Vec<Parcel>) {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    let ordered = world.recover();
    let parcels = ordered.disks(&ALL, &[&payroll]);
    (payroll, ordered, parcels)
}

fn restore() -> (Epoch, Ordered) {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &ALL, &[&payroll]);
    (payroll, world.recover())
}

fn new_nodes(nodes: &[u8]) -> Vec<(u8, OpeningKey)> {
    nodes.iter().map(|node| (*node, receiving_key(&key(10 + node).public()))).collect()
}

#[test]
fn a_backup_of_another_constant_convicts_its_node() {
    let mut world = World::new();
    let (payroll, other) = (world.create("payroll"), world.create("other"));
    let generation = world.order_backups(1);
    let share = payroll.share(1).prove(&key(1).public()).unwrap();
    let parcel = world.parcel(&generation, 1, &[&other]);
    world.files.add(&forge(&parcel, &key(1), |contents| contents.pieces[0].share = share));
    world.back_up(&generation, &[2, 3], &[&payroll]);
    let survey = world.survey();
    assert_eq!(survey.doubts().faulty_dealers, [key(1).public()].into());
    assert_eq!(survey.versions()[&payroll.id()].backed_up(&generation.hash()), Some((2, 3)));
    assert_eq!(survey.check(&seed(1), NOW).unwrap().bad, [payroll.id()]);

    world.back_up(&generation, &[4], &[&payroll]);
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.custodians(&[1, 2]), 0, &[&payroll]);
}

#[test]
fn wrong_values_in_a_backup_are_worked_around() {
    for victims in [&[1][..], &[1, 2, 3, 4]] {
        let mut world = World::new();
        let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
        let keys: Vec<_> = victims.iter().map(|at| (*at, seed(*at).opening_key())).collect();
        world.files.add(&misdeal(&world.parcel(&generation, 1, &[&payroll]), &key(1), &keys));
        world.back_up(&generation, &[2, 3, 4], &[&payroll]);
        for custodian in 1..=4 {
            let check = world.survey().check(&seed(custodian), NOW).unwrap();
            let faulty = victims.contains(&custodian).then(|| key(1).public());
            assert_eq!((check.good, check.faulty), (1, faulty.into_iter().collect()));
        }
        let ordered = world.recover();
        Nodes::new(&ordered).recover(&ordered.custodians(&[1, 2]), 0, &[&payroll]);
    }
}

#[test]
fn custodians_need_not_agree_on_the_honest_nodes() {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    for liar in [1, 2] {
        let parcel = world.parcel(&generation, liar, &[&payroll]);
        world.files.add(&misdeal(&parcel, &key(liar), &[(liar, seed(liar).opening_key())]));
    }
    world.back_up(&generation, &[3], &[&payroll]);
    let ordered = world.recover();
    assert!(!Pool::new(&ordered.recovery, &ordered.custodians(&[1, 2])).suffices(&payroll.id()));
    Nodes::new(&ordered).recover(&ordered.custodians(&[1, 2, 3]), 0, &[&payroll]);
}

#[test]
fn a_disk_that_deals_another_share_is_convicted() {
    let (payroll, ordered, mut parcels) = rescue();
    let pieces = parcels[1].body().pieces.clone();
    parcels[0] = forge(&parcels[0], &key(1), |contents| contents.pieces = pieces);
    parcels[2] = forge(&parcels[2], &key(3), |contents| contents.pieces[0].commitments.reverse());
    let convicted = [1, 3].map(|node| (key(node).public(), Unusable::NotItsShare));
    assert_eq!(*Pool::new(&ordered.recovery, &parcels).unusable(), convicted.into());
    Nodes::new(&ordered).recover(&parcels, 0, &[&payroll]);
}

#[test]
fn disks_with_wrong_values_are_named_and_avoided() {
    let (payroll, ordered, mut parcels) = rescue();
    parcels[0] = misdeal(&parcels[0], &key(1), &new_nodes(&[4]));
    parcels[3] = misdeal(&parcels[3], &key(4), &new_nodes(&ALL));
    let report = Nodes::new(&ordered).recover(&parcels, 0, &[&payroll]);
    let accusers = |node| report.suspects.iter().find(|s| s.dealer == key(node).public()).unwrap();
    assert_eq!(accusers(1).rejected_by, [index(4)].into());
    assert_eq!((accusers(4).rejected_by.len(), report.suspects.len()), (5, 2));
}

#[test]
fn a_lying_custodian_is_worked_around() {
    let (payroll, ordered) = restore();
    let (honest, liar) = (ordered.custodians(&[1, 2, 3]), seed(1).signing_key());
    let wrong_value = misdeal(&honest[0], &liar, &new_nodes(&[2]));
    let no_capsule = forge(&honest[0], &liar, |contents| contents.capsules.clear());
    let wrong_constants = forge(&honest[0], &liar, |contents| {
        contents.pieces.iter_mut().for_each(|piece| piece.commitments.reverse());
    });
    let other_index = forge(&honest[1], &liar, |contents| contents.header.dealer = liar.public());
    for lie in [wrong_value, no_capsule, wrong_constants, other_index] {
        let parcels = [&[lie], &honest[1..]].concat();
        let report = Nodes::new(&ordered).recover(&parcels, 0, &[&payroll]);
        assert!(report.suspects.iter().all(|suspect| suspect.dealer == liar.public()));
    }
}

#[test]
fn a_cancelled_coefficient_does_not_block_a_recovery() {
    let (payroll, ordered, mut parcels) = rescue();
    let top = |at: usize| decode_point(&parcels[at].body().pieces[0].commitments[2]).unwrap();
    // The weights of members 1, 2 and 3 are 3, −3 and 1.
    let difference = top(1) - top(0);
    let cancels = encode_point(&(difference + difference + difference));
    parcels[2] = forge(&parcels[2], &key(3), |c| c.pieces[0].commitments[2] = cancels);
    let report = Nodes::new(&ordered).run(&parcels[..3], 0);
    assert_eq!(report.endings[&payroll.id()], Ending::AwaitsDealers);
    Nodes::new(&ordered).recover(&parcels[..4], 0, &[&payroll]);
}

#[test]
fn a_lying_new_node_counts_as_absent() {
    let (payroll, ordered, parcels) = rescue();
    for lie in [Lie::RejectsAll, Lie::ReportsUsed] {
        let mut nodes = Nodes::new(&ordered).with_liar(5, lie);
        let report = nodes.run(&parcels, 0);
        let Ending::Failed(reasons) = &report.endings[&payroll.id()] else { panic!("{report:?}") };
        assert!(reasons.keys().eq([&index(5)]));
        nodes.recover(&parcels, 1, &[&payroll]);
    }
}

#[test]
fn a_lying_node_cannot_cover_a_lying_disk() {
    let (payroll, ordered, honest) = rescue();
    for lie in [Lie::RejectsAll, Lie::RejectsGood, Lie::ReportsUsed] {
        for (liar, dealers) in [(1, 4), (1, 5), (2, 5), (3, 4)] {
            let (mut parcels, at) = (honest[..dealers].to_vec(), usize::from(liar - 1));
            parcels[at] = misdeal(&parcels[at], &key(liar), &new_nodes(&[2]));
            Nodes::new(&ordered).with_liar(5, lie).recover(&parcels, 1, &[&payroll]);
        }
    }
}

#[test]
fn a_lying_node_cannot_cover_a_lying_custodian() {
    let (payroll, ordered) = restore();
    let mut parcels = ordered.custodians(&[1, 2, 3]);
    parcels[0] = forge(&parcels[0], &seed(1).signing_key(), |c| c.capsules[1].bytes[0] ^= 1);
    for lie in [Lie::RejectsAll, Lie::RejectsGood, Lie::ReportsUsed] {
        Nodes::new(&ordered).with_liar(5, lie).recover(&parcels, 1, &[&payroll]);
    }
}

#[test]
fn numbers_that_a_liar_wasted_are_skipped() {
    let (payroll, ordered, parcels) = rescue();
    let mut nodes = Nodes::new(&ordered).with_liar(5, Lie::ReportsUsed);
    assert!(matches!(nodes.run(&parcels[2..], 0).endings[&payroll.id()], Ending::Failed(_)));
    nodes.recover(&parcels, 1, &[&payroll]);
}

#[test]
fn a_node_refuses_an_item_outside_its_order() {
    let mut world = World::new();
    let (payroll, other) = (world.create_held("payroll"), world.create_held("other"));
    let ordered = world.recover();
    let parcels = ordered.disks(&[1, 2, 3], &[&payroll]);
    let (_, transcript) = Nodes::new(&ordered).run_for(1, &parcels, 0);
    let Call::Receive(delivery) = &transcript[0].0 else { panic!("{transcript:?}") };
    let (delivery, receiving_key) = (delivery.body(), receiving_key(&key(11).public()));
    let open = delivery.open(index(1), &receiving_key);
    let [to_other, to_payroll] = ordered.recovery.moves() else { panic!("two keys move") };
    let birth = |epoch: &Epoch| epoch.record.verify(&world.cluster).unwrap();
    let mut item = delivery.items[0].clone();
    assert!(open(&item, to_payroll, &birth(&payroll)).is_ok());
    assert_eq!(open(&item, to_other, &birth(&other)).unwrap_err(), Refusal::Malformed);
    assert_eq!(open(&item, to_payroll, &birth(&other)).unwrap_err(), Refusal::Malformed);
    item.number -= 1;
    assert_eq!(open(&item, to_payroll, &birth(&payroll)).unwrap_err(), Refusal::Malformed);
}
