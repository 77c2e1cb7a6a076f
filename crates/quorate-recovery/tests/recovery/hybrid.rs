//! Hybrid keys, whose parts no commitment vouches for.

use crate::{nodes::*, parcels::*, world::*};
use quorate_crypto::{
    hash::{Label, hash32},
    hybrid::OpeningKey,
};
use quorate_recovery::*;
use quorate_types::*;
use std::{fs, path::PathBuf};

const ALL: [u8; 5] = [1, 2, 3, 4, 5];

/// Runs a recovery, and asserts that every node has its old seat under the same public values.
/// Returns the suspects.
#[track_caller]
fn recover(ordered: &Ordered, parcels: &[Parcel], saved: &Epoch) -> Vec<quorate_crypto::PublicKey> {
    let mut nodes = Nodes::new(ordered);
    let report = nodes.recover(parcels, 0, &[saved]);
    for node in ALL {
        let (new, old) = (nodes.share(node, &saved.id()).unwrap(), saved.share(node));
        assert_eq!(new.public.layer_sharing(), old.public.layer_sharing());
        assert!(new.pieces.unwrap().to_stored() == old.pieces.unwrap().to_stored(), "node {node}");
    }
    report.suspects.iter().map(|suspect| suspect.dealer).collect()
}

/// Changes a receiver's number of the first piece's first set, and seals and hashes it rightly. That
/// is set 0 for members 1 to 3.
fn miscount(contents: &mut Contents, receiver: u8, key: &OpeningKey) {
    let capsule = &contents.capsules[usize::from(receiver - 1)].bytes;
    let channel = key.channel(capsule, &info(&contents.header, receiver)).unwrap();
    let piece = &mut contents.pieces[0];
    let sealed = &mut piece.layer[0].numbers[usize::from(receiver - 1)];
    let mut number = channel.open_bytes(&sealed.digest.0, &sealed.bytes).unwrap();
    let mut place = Writer::new();
    piece.share.key.write(&mut place);
    piece.share.version.write(&mut place);
    place.u64(0);
    let place = place.finish();
    assert_eq!(sealed.digest.0, hash32(Label::RECOVERY_NUMBER, &[&place, &number]));
    number[0] ^= 1;
    sealed.digest = Hash(hash32(Label::RECOVERY_NUMBER, &[&place, &number]));
    sealed.bytes = channel.seal_bytes(&sealed.digest.0, &number);
}

/// Adds a member's backup with a wrong part for every custodian.
fn back_up_garbage(world: &mut World, generation: &Generation, node: u8, epoch: &Epoch) {
    let wrong = |c: &mut Contents| (1..=4).for_each(|at| miscount(c, at, &seed(at).opening_key()));
    world.files.add(&forge(&world.parcel(generation, node, &[epoch]), &key(node), wrong));
}

fn start() -> (World, Epoch, Generation) {
    let mut world = World::new();
    let (vault, generation) = (world.create_hybrid("vault", &ALL, 3), world.order_backups(1));
    (world, vault, generation)
}

#[test]
fn seats_come_back_from_disks_and_custodians() {
    let (mut world, vault, generation) = start();
    world.back_up(&generation, &[2, 4, 5], &[&vault]);
    world.list(&[1, 2, 3], &[&vault]);
    let ordered = world.recover();
    let (disks, custodians) = (ordered.disks(&[1, 2, 3], &[&vault]), ordered.custodians(&[2, 4]));
    recover(&ordered, &disks, &vault);
    recover(&ordered, &custodians, &vault);
    recover(&ordered, &[&disks[..1], &custodians].concat(), &vault);
    let too_few = [&disks[..2], &custodians[..1]].concat();
    assert!(!Pool::new(&ordered.recovery, &too_few).suffices(&vault.id()));
}

#[test]
fn a_backup_has_no_commitment_and_needs_four_dealers() {
    let (mut world, vault, generation) = start();
    let layer = world.parcel(&generation, 1, &[&vault]).body().pieces[0].layer.clone();
    assert!(layer.len() == 6 && layer.iter().all(|set| set.commitments.is_empty()));
    for (nodes, dealers, good) in [(&[1, 2, 3][..], 3, 0), (&[5], 4, 1)] {
        world.back_up(&generation, nodes, &[&vault]);
        let survey = world.survey();
        let version = &survey.versions()[&vault.id()];
        assert_eq!(version.backed_up(&generation.hash()), Some((dealers, 4)));
        assert!(version.may_return_from(&generation.hash()));
        assert_eq!(survey.check(&seed(1), NOW).unwrap().good, good);
        assert_eq!(*survey.doubts(), Doubts::default());
    }
}

#[test]
fn a_member_with_wrong_parts_is_noticed_and_passed_over() {
    let (mut world, vault, generation) = start();
    back_up_garbage(&mut world, &generation, 1, &vault);
    world.back_up(&generation, &[2, 4, 5], &[&vault]);
    // One holder contradicts another, so nobody is named.
    let survey = world.survey();
    let check = survey.check(&seed(1), NOW).unwrap();
    assert_eq!((check.good, check.bad, check.faulty.len()), (0, vec![vault.id()], 0));
    assert_eq!(survey.doubts().disputed, [vault.id()].into());
    assert_eq!(survey.versions()[&vault.id()].backed_up(&generation.hash()), Some((3, 4)));

    world.back_up(&generation, &[3], &[&vault]);
    let check = world.survey().check(&seed(1), NOW).unwrap();
    assert_eq!((check.good, check.faulty), (1, [key(1).public()].into()));
}

#[test]
#[ignore = "ci"]
fn a_recovery_blames_the_member_and_not_its_custodians() {
    let (mut world, vault, generation) = start();
    (1..=2).for_each(|liar| back_up_garbage(&mut world, &generation, liar, &vault));
    world.back_up(&generation, &[4, 5], &[&vault]);
    let ordered = world.recover();
    let custodians = ordered.custodians(&[1, 2, 3, 4]);
    let report = Nodes::new(&ordered).run(&custodians, 0);
    assert!(matches!(report.endings[&vault.id()], Ending::Failed(_)), "{report:?}");
    let liars = [key(1).public(), key(2).public()];
    assert!(
        report.suspects.len() == 2 && report.suspects.iter().all(|s| liars.contains(&s.dealer))
    );
    // Member 3 is the only honest holder of the liars' set.
    recover(&ordered, &[ordered.disks(&[3], &[&vault]), custodians].concat(), &vault);
}

#[test]
fn a_check_notices_garbage_under_an_agreed_hash() {
    let (mut world, vault, generation) = start();
    let garble = |c: &mut Contents| c.pieces[0].layer[0].numbers[0].bytes[0] ^= 1;
    world.files.add(&forge(&world.parcel(&generation, 1, &[&vault]), &key(1), garble));
    world.back_up(&generation, &[3, 4, 5], &[&vault]);
    let survey = world.survey();
    let check = survey.check(&seed(1), NOW).unwrap();
    assert_eq!((check.good, check.faulty), (0, [key(1).public()].into()));
    assert_eq!(survey.check(&seed(2), NOW).unwrap().good, 1);
    let ordered = world.recover();
    recover(&ordered, &ordered.custodians(&[1, 2]), &vault);
}

#[test]
fn lying_disks_and_custodians_do_not_lose_a_hybrid_key() {
    let (mut world, vault, generation) = start();
    world.back_up(&generation, &[1, 4, 5], &[&vault]);
    let ordered = world.recover();
    let new_key = receiving_key(&key(12).public());
    let (honest, liar) = (ordered.custodians(&[1, 2, 3]), seed(1).signing_key());
    let garbled = forge(&honest[0], &liar, |c| c.pieces[0].layer[0].numbers[1].bytes[0] ^= 1);
    let replaced = forge(&honest[0], &liar, |contents| miscount(contents, 2, &new_key));
    for (lie, suspects) in [(garbled, vec![liar.public()]), (replaced, vec![])] {
        assert_eq!(recover(&ordered, &[&[lie], &honest[1..]].concat(), &vault), suspects);
    }
    // The disks come first. Of them only the liar has the set of nodes 1 to 3.
    let mut disks = ordered.disks(&[2, 4, 5], &[&vault]);
    disks[0] = forge(&disks[0], &key(2), |contents| miscount(contents, 2, &new_key));
    assert_eq!(recover(&ordered, &[disks, honest].concat(), &vault), [key(2).public()]);
}

/// Senders encrypt to the public values, so a member must not bring back others.
#[test]
fn an_epoch_with_other_public_values_is_no_source() {
    let (mut world, vault, _) = start();
    let mut forged = vault.public().clone();
    forged.commitments[4][0] ^= 1;
    world.files.add(&forged);
    assert_eq!(world.survey().versions()[&vault.id()].sources().len(), 1);
}

/// The file is never written again. If this test fails, users' backups no longer open, or members
/// of two releases contradict each other.
#[test]
fn the_frozen_hybrid_backup_still_restores() {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/frozen/hybrid.qvol");
    let mut files = Remains::default();
    assert_eq!(files.add_volume(&fs::read(path).unwrap()), None);
    let world = World { cluster: files.chains().remove(0), files, clock: NOW };
    let (ordered, survey) = (world.recover(), world.survey());
    let check = survey.check(&seed(1), NOW).unwrap();
    assert_eq!((check.good, check.faulty.len()), (1, 0));
    let mut nodes = Nodes::new(&ordered);
    nodes.run(&ordered.custodians(&[1, 2]), 0);
    let share = nodes.share(1, &(name("vault"), KeyVersion::FIRST)).unwrap();

    let generation = &check.account.generation;
    let again =
        generation.deal(ordered.recovery.cluster(), &key(11), &[share], NOW, &mut Constant(0));
    let frozen = world.files.all().find(|parcel: &Parcel| *parcel.author() == key(1).public());
    let digests = |parcel: &Parcel| {
        let numbers = parcel.body().pieces[0].layer.iter().flat_map(|set| &set.numbers);
        numbers.map(|number| number.digest).collect::<Vec<_>>()
    };
    assert_eq!(digests(&again[0]), digests(&frozen.unwrap()));
}
