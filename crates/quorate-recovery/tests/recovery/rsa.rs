//! RSA keys, whose pieces travel beside their carrier's shares.

use crate::{nodes::*, parcels::*, world::*};
use quorate_crypto::{
    hash::{Label, hash32},
    hybrid::OpeningKey,
    rsa::{self, Layout, Message, Padding, Seats},
};
use quorate_recovery::*;
use quorate_types::*;
use std::collections::BTreeSet;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];

/// Runs a recovery, and asserts that every node has its old pieces, and that three of them sign.
#[track_caller]
fn recover(ordered: &Ordered, parcels: &[Parcel], saved: &Epoch) -> Report {
    let mut nodes = Nodes::new(ordered);
    let report = nodes.recover(parcels, 0, &[saved]);
    let shares = ALL.map(|node| nodes.share(node, &saved.id()).unwrap());
    for (node, share) in ALL.into_iter().zip(&shares) {
        let [new, old] =
            [share, &saved.share(node)].map(|s| s.pieces.as_ref().unwrap().to_stored());
        assert!(new == old, "node {node}");
    }
    let (sharing, key) = (shares[0].public.rsa_sharing().unwrap(), RSA_KEY.public());
    let message = Message::of(Padding::Pkcs1, rsa::Hash::Sha256, b"back");
    let item = rsa::Item::new(&key, &message, &mut Constant(0)).unwrap();
    let signers = Seats::new([0, 3, 4]).unwrap();
    let sign = |seat: usize| pieces(&shares[seat]).sign(&sharing, signers, &item);
    let partials: Vec<_> = signers.iter().map(|seat| sign(seat).unwrap()).collect();
    key.verify(&message, &rsa::combine(&key, &item, &partials).unwrap()).unwrap();
    report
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
    piece.share.write(&mut place);
    place.u64(0);
    let place = place.finish();
    assert_eq!(sealed.digest.0, hash32(Label::RECOVERY_NUMBER, &[&place, &number]));
    number[100] ^= 1;
    sealed.digest = Hash(hash32(Label::RECOVERY_NUMBER, &[&place, &number]));
    sealed.bytes = channel.seal_bytes(&sealed.digest.0, &number);
}

fn pieces(share: &Share) -> &rsa::Pieces {
    share.pieces.as_ref().unwrap().rsa().unwrap()
}

fn new_key(node: u8) -> OpeningKey {
    receiving_key(&key(10 + node).public())
}

#[test]
#[ignore = "ci"]
fn rsa_pieces_come_back_from_disks_and_custodians() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.back_up(&generation, &[2, 4, 5], &[&root]);
    world.list(&[1, 2, 3], &[&root]);
    let ordered = world.recover();
    let (disks, custodians) = (ordered.disks(&[1, 2, 3], &[&root]), ordered.custodians(&[2, 4]));
    recover(&ordered, &disks, &root);
    recover(&ordered, &custodians, &root);
    recover(&ordered, &[&disks[..1], &custodians].concat(), &root);
    let too_few = [&disks[..2], &custodians[..1]].concat();
    assert!(!Pool::new(&ordered.recovery, &too_few).suffices(&root.id()));
}

#[test]
fn a_check_covers_the_rsa_pieces() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    let wrong = |contents: &mut Contents| miscount(contents, 1, &seed(1).opening_key());
    world.files.add(&forge(&world.parcel(&generation, 1, &[&root]), &key(1), wrong));
    // Anybody sees that a parcel has only the carrier.
    let bare = |contents: &mut Contents| contents.pieces[0].layer.clear();
    world.files.add(&forge(&world.parcel(&generation, 5, &[&root]), &key(5), bare));
    world.back_up(&generation, &[2, 3], &[&root]);
    let survey = world.survey();
    assert_eq!(survey.doubts().faulty_dealers, [key(5).public()].into());
    let check = survey.check(&seed(1), NOW).unwrap();
    assert_eq!((check.good, check.bad), (0, vec![root.id()]));
    assert_eq!(check.faulty, [key(1).public(), key(5).public()].into());
    assert_eq!(survey.check(&seed(2), NOW).unwrap().good, 1);

    let ordered = world.recover();
    recover(&ordered, &ordered.custodians(&[1, 2, 3]), &root);
}

#[test]
#[ignore = "ci"]
fn liars_do_not_lose_an_rsa_key() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.back_up(&generation, &[1, 4, 5], &[&root]);
    let ordered = world.recover();
    let (honest, liar) = (ordered.custodians(&[1, 2, 3]), seed(1).signing_key());
    // Of these three members, only the first has the set of nodes 1 to 3.
    let garbled = forge(&honest[0], &liar, |c| c.pieces[0].layer[0].numbers[1].bytes[0] ^= 1);
    let replaced = forge(&honest[0], &liar, |contents| miscount(contents, 2, &new_key(2)));
    for (lie, suspects) in [(garbled, vec![liar.public()]), (replaced, vec![])] {
        let report = recover(&ordered, &[&[lie], &honest[1..]].concat(), &root);
        assert_eq!(report.suspects.iter().map(|s| s.dealer).collect::<Vec<_>>(), suspects);
    }

    let mut disks = ordered.disks(&[1, 2, 3, 4], &[&root]);
    for node in [1, 2] {
        let disk = &mut disks[usize::from(node - 1)];
        *disk = forge(disk, &key(node), |contents| miscount(contents, 2, &new_key(2)));
    }
    // One honest member of a set is enough.
    assert!(recover(&ordered, &disks, &root).suspects.is_empty());
    disks[2] = forge(&disks[2], &key(3), |contents| miscount(contents, 2, &new_key(2)));
    let report = Nodes::new(&ordered).run(&disks, 0);
    assert!(matches!(report.endings[&root.id()], Ending::Failed(_)), "{report:?}");
}

#[test]
fn a_new_node_gets_only_its_own_sets() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&root]);
    let ordered = world.recover();
    let parcels = [ordered.disks(&[4], &[&root]), ordered.custodians(&[1])].concat();
    let pieces: Vec<_> = parcels.iter().flat_map(|parcel| &parcel.body().pieces).collect();
    assert_eq!(pieces.len(), 4);
    for piece in pieces {
        let seat = |node: NodeIndex| usize::from(node.get() - 1);
        let receivers = |dealt: &SetDealing| {
            Seats::new(dealt.numbers.iter().map(|number| seat(number.receiver))).unwrap()
        };
        let sets = Layout::new(3, 5).unwrap().sets_of(seat(piece.share.member));
        assert!(piece.layer.iter().map(receivers).eq(sets));
    }
}

/// Moves a key to two of these nodes.
fn moved_to(world: &mut World, parent: &Epoch, nodes: &[u8]) -> Epoch {
    let committee = committee(nodes, 2).continuing(&parent.public().committee).unwrap();
    let moved = world.reshare(parent, committee);
    world.files.add(&moved.record.order);
    world.files.add(&moved.record);
    moved
}

/// With the pieces of another seat, a node's old disk and its new one would be the key.
#[test]
fn a_member_gets_its_own_pieces_back_in_another_seat() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    let saved = moved_to(&mut world, &root, &[1, 2, 3, 4]);
    world.back_up(&generation, &[1, 2], &[&saved]);
    world.list(&[3, 4], &[&saved]);
    moved_to(&mut world, &saved, &[2, 3, 4, 5]);
    let ordered = world.recover();
    let integers = |share: Share| {
        pieces(&share).iter().map(|(_, piece)| piece.to_vec()).collect::<BTreeSet<_>>()
    };
    for parcels in [ordered.disks(&[3, 4], &[&saved]), ordered.custodians(&[1, 2])] {
        let mut nodes = Nodes::new(&ordered);
        nodes.run(&parcels, 0);
        for (new, old) in [(2, 2), (3, 3), (4, 4), (5, 1)] {
            let share = nodes.share(new, &saved.id()).unwrap();
            let sharing = share.public.rsa_sharing().unwrap();
            sharing.verify().unwrap();
            pieces(&share).check(&sharing).unwrap();
            assert!(integers(share) == integers(saved.share(old)), "node {new}");
        }
    }
}

/// A node could give each custodian commitments that fit its number alone.
#[test]
fn custodians_must_have_checked_the_same_commitments() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&root]);
    let ordered = world.recover();
    let mut parcels = ordered.custodians(&[1, 2]);
    assert!(Pool::new(&ordered.recovery, &parcels).suffices(&root.id()));
    let other = |contents: &mut Contents| contents.pieces[0].layer[0].commitments[0] ^= 1;
    parcels[0] = forge(&parcels[0], &seed(1).signing_key(), other);
    assert!(!Pool::new(&ordered.recovery, &parcels).suffices(&root.id()));
}

#[test]
fn old_disks_of_a_larger_committee_do_not_displace_a_backup() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.list(&[1, 2, 3], &[&root]);
    let saved = moved_to(&mut world, &root, &[1, 2, 3, 4]);
    world.back_up(&generation, &[1, 2], &[&saved]);
    let mut file = world.files.clone();
    (1..=4).for_each(|node| file.add(&berth(node, 10 + node)));
    let mut without = choices();
    without.without = [index(5)].into();
    let plan = Plan::write(&world.cluster, &mut file, without).unwrap();
    let Action::Reshare(to) = &plan.moves()[0].action else { panic!("not a move") };
    assert_eq!((to.committee.threshold().get(), to.committee.size()), (2, 4));
}

#[test]
fn an_rsa_key_comes_back_in_the_shape_that_was_saved() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&root]);
    let before = &root.public().committee;
    let stricter = Committee::new(before.members().to_vec(), 4).unwrap();
    let moved = world.reshare(&root, stricter.with_layer(before.layer().cloned()).unwrap());
    world.files.add(&moved.record.order);
    world.files.add(&moved.record);
    let survey = world.survey();
    assert_eq!(survey.versions()[&root.id()].newest().public(), moved.public());

    let mut file = world.files.clone();
    (1..=4).for_each(|node| file.add(&berth(node, 10 + node)));
    let mut without = choices();
    without.without = [index(5)].into();
    let refusal = Plan::write(&world.cluster, &mut file, without).unwrap_err().to_string();
    assert!(refusal.contains("as 3 of 5") && refusal.contains("then move"), "{refusal}");

    let ordered = world.recover();
    recover(&ordered, &ordered.custodians(&[1, 2]), &root);
}

/// Plans a recovery without some nodes. Returns its members, or the refusal.
fn planned(world: &World, without: &[u8], is_waived: bool) -> Result<Vec<u16>, String> {
    let (mut file, mut choices) = (world.files.clone(), choices());
    (1..=5).filter(|n| !without.contains(n)).for_each(|node| file.add(&berth(node, 10 + node)));
    choices.without = without.iter().map(|node| index(*node)).collect();
    choices.danger_concentrated = is_waived;
    let plan = Plan::write(&world.cluster, &mut file, choices).map_err(|e| e.to_string())?;
    // Signers learn of the second seat that they accept.
    let second: Vec<_> = plan.second_seats().into_values().collect();
    assert_eq!(second, Vec::from_iter(is_waived.then(|| index(4))));
    let Action::Reshare(to) = &plan.moves()[0].action else { panic!("not a move") };
    Ok(to.committee.indices().map(NodeIndex::get).collect())
}

/// At two of three, the pieces of two seats are the key.
#[test]
fn second_recovery_gives_no_node_another_seat() {
    let mut world = World::new();
    let (root, generation) = (world.import_rsa("root"), world.order_backups(1));
    let saved = moved_to(&mut world, &root, &[1, 2, 3]);
    world.back_up(&generation, &[1, 2], &[&saved]);
    assert_eq!(planned(&world, &[2], false), Ok(vec![1, 3, 4]));

    // A first recovery, which never finished, has given node 4 the seat of node 1.
    let committee = committee(&[2, 3, 4], 2).continuing(&saved.public().committee).unwrap();
    let order = world.reshare(&saved, committee).record.order;
    let mut order = Order::from_bytes(&order.0.body).unwrap();
    order.nonce[..4].copy_from_slice(b"QRCV");
    world.files.add(&SignedOrder(world.signed(Label::SIG_ORDER, &order)));

    assert_eq!(planned(&world, &[], false), Ok(vec![1, 2, 3]));
    assert_eq!(planned(&world, &[1], false), Ok(vec![2, 3, 4]));
    assert_eq!(planned(&world, &[2], false), Ok(vec![1, 3, 5]));
    let refusal = planned(&world, &[2, 5], false).unwrap_err();
    assert!(refusal.contains("node 4 would get the RSA pieces of a second seat"), "{refusal}");
    assert_eq!(planned(&world, &[2, 5], true), Ok(vec![1, 3, 4]));
}
