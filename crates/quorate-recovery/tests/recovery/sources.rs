//! What a lying source, or a plan's author alone, cannot do to a recovery.

use crate::{nodes::*, parcels::*, world::*};
use quorate_crypto::group::{B, decode_point, encode_point};
use quorate_recovery::*;
use quorate_types::*;

/// Returns a key that was born with a threshold of 2, and its epoch with a threshold of 3.
fn raised(world: &mut World) -> (Epoch, Epoch) {
    let mut terms = world.terms("payroll", SUITE, 1);
    let three = terms.committee.clone();
    terms.committee = Committee::new(three.members().to_vec(), 2).unwrap();
    terms.danger_concentrated = true;
    let birth = world.create_as(Hash::default(), terms);
    let later = world.reshare(&birth, three);
    (birth, later)
}

#[test]
fn dealers_never_lower_their_threshold() {
    let mut world = World::new();
    let (birth, later) = raised(&mut world);
    // The author leaves out the later epoch, and shows two old disks.
    world.list(&[1, 2], &[&birth]);
    let ordered = world.recover();
    assert_eq!(ordered.recovery.moves()[0].reshare().unwrap().committee.threshold().get(), 2);
    let (share, rng) = ([later.share(3)], &mut rand::rng());
    let dealt = ordered.consent.deal_shares(&world.cluster, &key(3), &share, NOW, rng);
    assert_eq!(dealt.unwrap(), []);
}

#[test]
fn a_key_returns_with_its_newest_threshold() {
    let mut world = World::new();
    let (birth, later) = raised(&mut world);
    world.files.add(&later.record);
    world.list(&[1, 2], &[&birth]);
    let ordered = world.recover();
    assert_eq!(ordered.recovery.moves()[0].reshare().unwrap().committee.threshold().get(), 3);
    assert!(ordered.recovery.plan().seal().contains(&later.record.certificate.hash()));
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2], &[&birth]), 0, &[&birth]);
}

#[test]
fn a_source_invents_no_committee() {
    let mut world = World::new();
    let payroll = world.create("payroll");
    let mut invented = payroll.public().clone();
    invented.committee = Committee::new(invented.committee.members().to_vec(), 2).unwrap();
    invented.commitments.truncate(2);
    world.files.add(&invented);
    let survey = world.survey();
    assert!(survey.versions()[&payroll.id()].sources().keys().eq([&epoch_id(payroll.public())]));
}

#[test]
fn a_source_adds_no_node() {
    let mut world = World::new();
    world.create_held("payroll");
    let entry = NodeEntry { index: index(6), ..entry(5, 66) };
    let key = receiving_key(&entry.identity).public();
    world.files.add(&SignedBerth::sign(Berth { entry, key }, &crate::world::key(66)));
    let error = world.plan(choices()).unwrap_err().to_string();
    assert!(error.contains("would be node 6, which the roster does not have"), "{error}");
}

#[test]
fn stolen_identities_displace_no_backup() {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&payroll]);
    // One copy sorts before the honest parcel, and one after it.
    for (node, at) in [1, 2, 3].into_iter().flat_map(|node| [(node, 0), (node, u64::MAX)]) {
        let parcel = world.parcel(&generation, node, &[&payroll]);
        world.files.add(&forge(&parcel, &key(node), |contents| {
            contents.header.at = Millis(at);
            let top = &mut contents.pieces[0].commitments[1];
            *top = encode_point(&(decode_point(top).unwrap() + B));
        }));
    }
    let ordered = world.recover();
    Nodes::new(&ordered).recover(&ordered.custodians(&[1, 2]), 0, &[&payroll]);
}

#[test]
fn stray_files_stop_no_dealer() {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    let mut ordered = world.recover();
    let mut other = choices();
    other.now = NOW.plus(1);
    ordered.files.append(world.plan(other).unwrap().1);
    ordered.files.add(&berth(2, 77));
    let consent = Consent::read(&ordered.files, NOW).unwrap();
    assert_eq!(consent.decree().hash(), ordered.recovery.decree().hash());
    assert!(consent.versions().eq([&payroll.id()]));
}
