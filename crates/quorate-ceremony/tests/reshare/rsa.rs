//! The pieces of an RSA key in imports and reshares, with dealers that lie about them.

use super::key::*;
use crate::{owner::*, rig::*};
use quorate_ceremony::*;
use quorate_crypto::{
    dealing::{Annex, deal_owned_annexed},
    hash::Label,
    rsa::{self, Item, Message, Padding, PrivateKey, Seats},
};
use quorate_types::*;
use std::sync::LazyLock;

static RSA: LazyLock<PrivateKey> = LazyLock::new(|| PrivateKey::generate(2048).unwrap());

fn add_layer(committee: &mut Committee) {
    *committee = committee.clone().with_layer(Some(RSA.public().into())).unwrap();
}

fn verified(world: &World, order: &Order) -> Result<VerifiedOrder, OrderError> {
    VerifiedOrder::verify(&world.cluster, &sign(order, &[101, 102]))
}

fn owner() -> Owner {
    Owner { key: key(77), secret: RSA.carrier_secret(), suite: Suite::FrostEd25519 }
}

/// Imports the key to 3 of 5, with an annex that `cheat` may change.
fn import(world: &mut World, cheat: impl Fn(&mut Annex)) -> (VerifiedOrder, Outcome) {
    let owner = owner();
    let draft = owner.draft(world, |import| add_layer(&mut import.create.committee));
    let order = verified(world, &draft).unwrap();
    let layout = order.terms().unwrap().committee.layout().unwrap();
    let mut conductor = world.conductor(&order);
    let outcome = world.run(&mut conductor, |world, ticket, request| {
        is_owner(ticket).then(|| {
            let dealer = Dealer::of(&owner, world, &order, request);
            let mut annex = RSA.deal_with_coins(layout, b"coins").annex(0..5);
            cheat(&mut annex);
            let params = dealer.params(3, dealer.list.receivers());
            let dealing = deal_owned_annexed(&params, &owner.secret, Some(&annex)).unwrap();
            Ok(dealer.sign(world, dealing.to_bytes()).to_bytes())
        })
    });
    (order, outcome)
}

pub(crate) fn imported(world: &mut World) -> Key {
    let (order, outcome) = import(world, |_| {});
    let birth = born(outcome);
    Key { newest: birth.clone(), birth, order, earlier: Vec::new() }
}

#[test]
fn absent_member_gets_its_pieces_later() {
    let (world, owner) = (&mut World::new(), owner());
    let draft = owner.draft(world, |import| add_layer(&mut import.create.committee));
    let order = super::absence::allowing(world, draft);
    let layout = order.terms().unwrap().committee.layout().unwrap();
    let mut conductor = world.conductor(&order);
    let birth = born(world.run(&mut conductor, |world, ticket, request| {
        if ticket.node == index(2) {
            return Some(Err(Failure::Unreachable));
        }
        is_owner(ticket).then(|| {
            let dealer = Dealer::of(&owner, world, &order, request);
            let annex = RSA.deal_with_coins(layout, b"coins").annex([0, 2, 3, 4].into_iter());
            let params = dealer.params(3, dealer.list.receivers());
            let dealing = deal_owned_annexed(&params, &owner.secret, Some(&annex)).unwrap();
            Ok(dealer.sign(world, dealing.to_bytes()).to_bytes())
        })
    }));
    let mut key = Key { newest: birth.clone(), birth, order, earlier: Vec::new() };
    signs(world, &key, &[1, 3, 5]);
    super::absence::complete(world, &mut key);
    signs(world, &key, &[2, 4, 5]);
}

/// Checks that these nodes' pieces of the newest epoch give a valid signature.
fn signs(world: &mut World, key: &Key, nodes: &[u16]) {
    let public = &key.newest.certificate.public;
    let sharing = public.rsa_sharing().unwrap();
    let seats = nodes.iter().map(|node| public.committee.seat(index(*node)).unwrap());
    let signers = Seats::new(seats).unwrap();
    let message = Message::of(Padding::Pkcs1, rsa::Hash::Sha256, b"release");
    let item = Item::new(&RSA.public(), &message, &mut world.rng).unwrap();
    let partial = |node: &u16| {
        let pieces = world.nodes[&index(*node)].disk.pieces(&subject(1), key.number()).unwrap();
        pieces.rsa().unwrap().sign(&sharing, signers, &item).unwrap()
    };
    let partials: Vec<_> = nodes.iter().map(partial).collect();
    let signature = rsa::combine(&RSA.public(), &item, &partials).unwrap();
    RSA.public().verify(&message, &signature).unwrap();
}

/// Moves the key to 2 of 5, while node 2 signs its dealing with one bit flipped at `place`.
fn with_liar(place: impl Fn(usize) -> usize) -> Vec<(u16, Blame)> {
    let mut world = World::new();
    let mut held = imported(&mut world);
    signs(&mut world, &held, &[1, 3, 5]);
    let mut draft = held.draft(&world, &To { nodes: &[1, 2, 3, 4, 5], t: 2, q: 4 });
    let Action::Reshare(reshare) = &mut draft.action else { panic!() };
    add_layer(&mut reshare.committee);
    let order = verified(&world, &draft).unwrap();
    let parent = held.newest.verify_epoch(&world.cluster).unwrap();
    let mut conductor = held.conductor(&world, &order);
    let outcome = world.run(&mut conductor, |world, ticket, request| {
        if ticket.step != StepKind::Deal || ticket.node != index(2) {
            return None;
        }
        let mut signed = SignedDealing::from_bytes(&world.carry(ticket, request).unwrap()).unwrap();
        let at = place(signed.dealing.len());
        signed.dealing[at] ^= 1;
        let plan = Plan::reshare(order.clone(), ticket.number, parent.clone()).unwrap();
        let request = DealRequest::from_bytes(request).unwrap();
        let list = PrepareList::verify(&plan, request.answers, request.dealers).unwrap();
        let said = [&list.ctx().0[..], &[0, 2], &signed.hash(list.ctx()).0].concat();
        signed.signature = key(2).sign(Label::SIG_DEALING, plan.fingerprint().as_bytes(), &said);
        Some(Ok(signed.to_bytes()))
    });
    let moved = held.moved(order, outcome);
    signs(&mut world, &held, &[3, 5]);
    moved.culprits
}

#[test]
#[ignore = "ci"]
fn lying_dealer_of_pieces_is_named_and_excluded() {
    // The annex ends the dealing, and begins with the remainder.
    let shape = rsa::Dealing::annex_shape(&RSA.public(), rsa::Layout::new(2, 5).unwrap());
    let culprits = with_liar(|length| length - shape.encoded_len(5) + 100);
    assert!(matches!(culprits[..], [(2, Blame::Dealing(_))]), "{culprits:?}");
    let culprits = with_liar(|length| length - 100);
    assert_eq!(culprits, [(2, Blame::BadValue { receiver: index(5) })]);
}

#[test]
fn owner_of_a_wrong_piece_is_named() {
    let (_, outcome) = import(&mut World::new(), |annex| annex.secrets[2][100] ^= 1);
    let blame = Blame::BadValue { receiver: index(3) };
    assert_eq!(culprit(outcome), (NodeIndex::OWNER.get(), blame));
}

#[test]
fn only_imports_and_faithful_reshares_have_a_layer() {
    let mut world = World::new();
    let genesis = world.draft(None, |create| {
        *create = create_key_of(Suite::FrostEd25519);
        add_layer(&mut create.committee);
    });
    let exportable = owner().draft(&world, |import| {
        import.create.rights.exportable = true;
        add_layer(&mut import.create.committee);
    });
    let other_suite = Owner::of(&mut world, Suite::VoprfRistretto255);
    let other_suite = other_suite.draft(&world, |import| add_layer(&mut import.create.committee));
    for (order, rule) in [
        (genesis, "cannot generate"),
        (exportable, "cannot be exported"),
        (other_suite, "carries no rsa-2048"),
    ] {
        let refusal = verified(&world, &order).unwrap_err().to_string();
        assert!(refusal.contains(rule), "{refusal}");
    }
    let held = imported(&mut world);
    let bare = held.order(&world, &To { nodes: &[1, 2, 3, 4, 5], t: 3, q: 5 });
    let number = bare.terms().unwrap().first_number;
    let parent = held.newest.verify_epoch(&world.cluster).unwrap();
    assert_eq!(Plan::reshare(bare, number, parent), Err(Fault::Parent));
}

#[test]
fn a_later_version_that_is_ordered_again_keeps_its_layer() {
    let world = World::new();
    let second = |import: &mut ImportKey| import.create.version = KeyVersion::new(2).unwrap();
    let head = owner().draft(&world, |import| {
        second(import);
        add_layer(&mut import.create.committee);
    });
    let head = verified(&world, &head).unwrap();
    let again = |has_layer: bool, suite: Suite| {
        let draft = Owner { suite, ..owner() }.draft(&world, |import| {
            second(import);
            import.create.first_number = head.terms().unwrap().numbers().end() + 1;
            if has_layer {
                add_layer(&mut import.create.committee);
            }
        });
        let order = verified(&world, &Order { predecessor: head.hash(), ..draft }).unwrap();
        chain::follow(chain::Heads { head: Some(&head), beside: None }, &order)
    };
    assert_eq!(again(true, Suite::FrostEd25519), Ok(Follow::Next));
    for (has_layer, suite) in [(false, Suite::FrostEd25519), (true, Suite::Tdh2Ristretto255)] {
        let refusal = again(has_layer, suite).unwrap_err().to_string();
        assert!(refusal.contains("of the key's suite and purpose"), "{refusal}");
    }
}

#[test]
fn largest_dealing_fits_its_limit() {
    let key = rsa::PublicKey::new(&[0xc5; 512], &[1, 0, 1]).unwrap();
    for t in 2..=7 {
        let shape = rsa::Dealing::annex_shape(&key, rsa::Layout::new(t, 7).unwrap());
        // The carrier's part has less than 1 KiB.
        assert!(shape.encoded_len(7) + 1024 <= message::MAX_DEALING, "{t} of 7");
    }
}
