//! What signers and dealers refuse.

use crate::{nodes::*, world::*};
use quorate_recovery::{volume::Volume, *};
use quorate_types::{authority::Seal, order::MAX_ORDER_LIFE, *};

fn world() -> (World, Epoch) {
    let mut world = World::new();
    let payroll = world.create_held("payroll");
    (world, payroll)
}

/// Returns files in which every frame of one kind has `new` in place of `old`.
fn swap(files: &Remains, kind: &str, old: &[u8], new: &[u8]) -> Remains {
    let (bytes, mut volume) = (files.to_volume(), Volume::default());
    for frame in volume::read(&bytes).0 {
        let at = frame.windows(old.len()).position(|window| window == old);
        match at.filter(|_| frame.starts_with(kind.as_bytes())) {
            Some(at) => volume.push_frame(&[&frame[..at], new, &frame[at + old.len()..]].concat()),
            None => volume.push_frame(frame),
        }
    }
    let mut swapped = Remains::default();
    swapped.add_volume(&volume.finish());
    assert_ne!(swapped.to_volume(), bytes);
    swapped
}

#[test]
fn a_swapped_berth_move_roster_or_seal_is_refused() {
    let (world, _) = world();
    let Ordered { files, recovery, .. } = world.recover();
    let (own, thief) = (key(11).public(), key(90).public());
    let other_key = Berth { key: receiving_key(&thief).public(), entry: entry(1, 11) };
    let other_key = SignedBerth::sign(other_key, &key(11)).to_bytes();
    let other_seal = Seal::new(&[Hash([1; 32])].into()).unwrap().nonce();
    let unsigned = PlanError::Unsigned { needed: 2, got: 0 };
    let (berth, other_berth) = (berth(1, 11).to_bytes(), berth(1, 90).to_bytes());
    let swaps = [
        (swap(&files, "QBTH", &berth, &other_berth), PlanError::Differs),
        (swap(&files, "QBTH", &berth, &other_key), PlanError::Differs),
        (swap(&files, "QORD", own.as_bytes(), thief.as_bytes()), PlanError::Differs),
        (swap(&files, "QPLN", own.as_bytes(), thief.as_bytes()), unsigned.clone()),
        (swap(&files, "QPLN", &recovery.plan().seal().nonce(), &other_seal), unsigned),
    ];
    for (swapped, refusal) in swaps {
        assert_eq!(Plan::read(&world.cluster, &swapped).unwrap_err(), PlanError::Differs);
        assert_eq!(Consent::read(&swapped, NOW).unwrap_err(), ConsentError::Plan(refusal));
    }
}

#[test]
fn only_a_quorum_of_operators_makes_a_recovery() {
    let (world, _) = world();
    let (plan, mut files) = world.plan(choices()).unwrap();
    let (other_plan, _) = world.plan(Choices::new(NOW, [6; 32])).unwrap();
    for signatures in [plan.sign(&key(101)), plan.sign(&key(90)), other_plan.sign(&key(102))] {
        files.add(&signatures);
    }
    assert_eq!(plan.signers(&files), [key(101).public()]);
    let unsigned = PlanError::Unsigned { needed: 2, got: 1 };
    assert_eq!(Consent::read(&files, NOW).unwrap_err(), unsigned.clone().into());
    assert_eq!(plan.into_recovery(&files).unwrap_err(), unsigned);
}

#[test]
fn dealers_refuse_an_expired_or_early_order() {
    let files = world().0.recover().files;
    let refusal = |now| Consent::read(&files, now).err();
    assert_eq!(refusal(NOW.plus(MAX_ORDER_LIFE)), None);
    assert_eq!(refusal(NOW.plus(MAX_ORDER_LIFE + 1)), Some(DecreeError::Expired.into()));
    assert_eq!(refusal(START), Some(DecreeError::Early.into()));
}

#[test]
fn former_operators_cannot_recover_on_a_fork() {
    let (mut world, payroll) = world();
    let (generation, mut former) = (world.order_backups(1), world.clone());
    world.reseal(&[payroll.record.certificate.hash()], |roster| roster.operators = operators(104));
    former.files.add(&world.parcel(&generation, 1, &[&payroll]));
    let fork = former.recover();
    assert_eq!(Plan::read(&world.cluster, &fork.files).unwrap_err(), PlanError::Stale(2));
    let (shares, rng) = ([payroll.share(1)], &mut Constant(0));
    let by_disk = fork.consent.deal_shares(&world.cluster, &key(1), &shares, NOW, rng);
    assert_eq!(by_disk, Err(ConsentError::OtherRosters(2)));
    let by_custodian = fork.consent.deal_backup(&seed(1), &fork.files, NOW, rng);
    assert_eq!(by_custodian, Err(ConsentError::OtherRosters(2)));

    // Their chain is the longer one, and is still not followed.
    former.reseal(&[], |_| ());
    former.reseal(&[], |_| ());
    world.files.append(former.files);
    let (plan, _) = world.plan(choices()).unwrap();
    assert!(plan.survey().doubts().has_fork);
    assert_eq!(plan.roster().previous, world.cluster.roster_hash());
}

#[test]
fn another_cluster_neither_signs_nor_deals() {
    let (ordered, other) = (world().0.recover(), World::named("other").cluster);
    assert_eq!(Plan::read(&other, &ordered.files).unwrap_err(), PlanError::Stale(1));
    assert_eq!(ordered.consent.check_follows(&other), Err(ConsentError::OtherCluster));
}

#[test]
fn a_disk_deals_only_the_ordered_versions() {
    let (mut world, payroll) = world();
    let ordered = world.recover();
    let (unordered, namesake) = (world.create("other"), world.create("payroll"));
    let parcel = ordered.disks(&[1], &[&unordered, &namesake, &payroll]).remove(0);
    let epochs: Vec<_> = parcel.body().pieces.iter().map(|piece| piece.share.epoch).collect();
    assert_eq!(epochs, [epoch_id(payroll.public())]);
}

#[test]
fn a_node_is_left_out_only_by_choice() {
    let (world, payroll) = world();
    let mut files = world.files.clone();
    (1..=4).for_each(|node| files.add(&berth(node, 10 + node)));
    // An old identity is no successor.
    files.add(&berth(5, 5));
    let forgotten = Plan::write(&world.cluster, &mut files.clone(), choices());
    assert_eq!(forgotten.unwrap_err(), PlanError::NoBerth(vec![index(5)]));

    let mut choices = choices();
    choices.without = vec![index(5)];
    let plan = Plan::write(&world.cluster, &mut files, choices).unwrap();
    [101, 102].into_iter().for_each(|operator| files.add(&plan.sign(&key(operator))));
    let ordered = Ordered::new(&world.cluster, files, NOW);
    assert_eq!(ordered.recovery.cluster().roster().nodes.len(), 4);
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &[&payroll]), 0, &[&payroll]);
}

#[test]
fn new_committees_obey_the_rules_for_jurisdictions() {
    let (world, _) = world();
    let mut files = world.files.clone();
    for node in 1..=5 {
        let mut berth = berth(node, 10 + node).body().clone();
        if node <= 3 {
            berth.entry.location = "CH".parse().unwrap();
        }
        files.add(&SignedBerth::sign(berth, &key(10 + node)));
    }
    let mut choices = choices();
    let refusal = Plan::write(&world.cluster, &mut files.clone(), choices.clone()).unwrap_err();
    assert!(refusal.to_string().contains("would hold 3 shares"), "{refusal}");
    (choices.danger_concentrated, choices.acknowledge_fragile) = (true, true);
    assert!(Plan::write(&world.cluster, &mut files, choices).is_ok());
}
