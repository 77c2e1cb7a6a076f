//! The seats that a recovery gives to the new nodes of a hybrid key.

use crate::{nodes::*, world::*};
use quorate_crypto::seats::Seats;
use quorate_recovery::*;
use quorate_types::*;

/// Orders a move, and makes its epoch. No file has the record yet.
fn ordered_move(world: &mut World, parent: &Epoch, nodes: &[u8]) -> Epoch {
    let committee = committee(nodes, 2).continuing(&parent.public().committee).unwrap();
    let moved = world.reshare(parent, committee);
    world.files.add(&moved.record.order);
    moved
}

fn moved(world: &mut World, parent: &Epoch, nodes: &[u8]) -> Epoch {
    let moved = ordered_move(world, parent, nodes);
    world.files.add(&moved.record);
    moved
}

/// Plans a recovery without some nodes, and returns each new member with its seat.
fn seats_without(world: &World, without: &[u8]) -> Result<Vec<(u16, usize)>, PlanError> {
    let (mut file, mut choices) = (world.files.clone(), choices());
    (1..=5).filter(|n| !without.contains(n)).for_each(|node| file.add(&berth(node, 10 + node)));
    choices.without = without.iter().map(|node| index(*node)).collect();
    let plan = Plan::write(&world.cluster, &mut file, choices)?;
    let Action::Reshare(to) = &plan.moves()[0].action else { panic!("not a move") };
    Ok(to.committee.indices().map(|node| (node.get(), to.committee.seat(node).unwrap())).collect())
}

/// Nodes 4 and 5 have taken the seats of 2 and 1. By position or in turn, the first epoch would give
/// them others than the last.
#[test]
fn two_saved_epochs_give_no_node_two_seats() {
    let mut world = World::new();
    let (first, generation) = (world.create_hybrid("vault", &[1, 2, 3], 2), world.order_backups(1));
    let second = moved(&mut world, &first, &[1, 3, 4]);
    let last = moved(&mut world, &second, &[3, 4, 5]);
    world.back_up(&generation, &[1, 2, 3], &[&first]);
    world.list(&[4, 5], &[&last]);
    let ordered = world.recover();
    let seats = [(3, 2), (4, 1), (5, 0)];
    let seat = |node: NodeIndex| seats.iter().find(|(n, _)| index(*n) == node).unwrap().1;
    for parcels in [ordered.custodians(&[1, 2]), ordered.disks(&[4, 5], &[&last])] {
        for piece in parcels.iter().flat_map(|parcel| &parcel.body().pieces) {
            let from =
                &ordered.recovery.plan().survey().source(&piece.share).unwrap().public.committee;
            let sets = from.layout().unwrap().sets_of(from.seat(piece.share.member).unwrap());
            let receivers = |set: &SetDealing| {
                Seats::new(set.numbers.iter().map(|n| seat(n.receiver))).unwrap()
            };
            assert!(piece.layer.iter().map(receivers).eq(sets));
        }
        let mut nodes = Nodes::new(&ordered);
        nodes.run(&parcels, 0);
        for (node, seat) in seats {
            let share = nodes.share(node, &first.id()).unwrap();
            assert_eq!(share.pieces.unwrap().hybrid().unwrap().seat(), seat);
        }
    }
}

/// The plan's author has left out the move in which node 4 got another seat.
#[test]
fn a_disk_deals_no_epoch_that_the_move_forgets() {
    let mut world = World::new();
    let first = world.create_hybrid("vault", &[1, 2, 3], 2);
    world.list(&[1, 2], &[&first]);
    let hidden = moved(&mut world.clone(), &first, &[1, 3, 4]);
    let ordered = world.recover();
    let deal = |epoch: &Epoch| {
        let shares = [epoch.share(1)];
        ordered
            .consent
            .deal_shares(&world.cluster, &key(1), &shares, NOW, &mut Constant(0))
            .unwrap()
    };
    assert_eq!((deal(&first).len(), deal(&hidden).len()), (1, 0));
}

#[test]
fn an_unfinished_move_keeps_its_seats() {
    let mut world = World::new();
    let first = world.create_hybrid("vault", &[1, 2, 3], 2);
    world.list(&[1, 2], &[&first]);
    assert_eq!(seats_without(&world, &[1]), Ok(vec![(2, 1), (3, 2), (4, 0)]));
    ordered_move(&mut world, &first, &[1, 2, 4]);
    assert_eq!(seats_without(&world, &[1]), Ok(vec![(2, 1), (3, 2), (5, 0)]));
    assert_eq!(seats_without(&world, &[3]), Ok(vec![(1, 0), (2, 1), (4, 2)]));
    let refusal = seats_without(&world, &[1, 5]).unwrap_err().to_string();
    assert!(refusal.contains("node 4 would get a second seat"), "{refusal}");
    assert!(refusal.contains("leave fewer nodes out"), "{refusal}");

    // Nobody knows which of two contradicting orders node 4 has followed.
    ordered_move(&mut world, &first, &[2, 3, 4]);
    assert_eq!(seats_without(&world, &[1]), Ok(vec![(2, 1), (3, 2), (5, 0)]));
    assert_eq!(seats_without(&world, &[3]), Ok(vec![(1, 0), (2, 1), (5, 2)]));
    assert_eq!(seats_without(&world, &[]), Ok(vec![(1, 0), (2, 1), (3, 2)]));
}

#[test]
fn a_version_with_too_many_seats_waits_for_another_node() {
    let mut world = World::new();
    let (vault, payroll) =
        (world.create_hybrid("vault", &[1, 2, 3, 4, 5], 3), world.create("payroll"));
    world.list(&[1, 2, 3], &[&vault, &payroll]);
    let births = [&vault, &payroll].map(|epoch| epoch.record.certificate.hash());
    world.reseal(&births, |roster| roster.nodes.truncate(4));
    let fates = world.survey().fates(&choices());
    assert_eq!(fates, [(vault.id(), Fate::Lost), (payroll.id(), Fate::Saved)].into());

    // The first recovery has left the version out of its seal.
    world.reseal(&births[1..], |roster| {
        roster.nodes = (1..=5).map(|node| entry(node, 20 + node)).collect();
    });
    let mut choices = choices();
    choices.adopted = vec![name("vault")];
    let ordered = world.recover_with(choices);
    Nodes::new(&ordered).recover(&ordered.disks(&[1, 2, 3], &[&vault]), 0, &[&vault]);
}
