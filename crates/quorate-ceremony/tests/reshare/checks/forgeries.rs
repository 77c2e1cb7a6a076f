//! Which signatures in a node's name freeze a key, and which must not.

use super::{SAME, scene::*};
use crate::{
    reshare::{key::*, lure::refresh},
    rig::*,
};
use quorate_ceremony::*;

#[test]
fn only_valid_forgeries_of_unforgotten_epochs_freeze() {
    let mut world = World::new();
    let mut held = created(&mut world);
    held.reshare(&mut world, &SAME);
    let image = world.disk(1).clone();
    // The node holds another epoch of the first number, and none of the second.
    for number in [held.number(), held.number() + 1] {
        let public = made_up(&held.order, Some(&held.birth), number);
        for (what, receipts, actives) in
            [(Forgery::Receipt, &ALL[..], &OTHERS[..]), (Forgery::Active, &OTHERS, &ALL)]
        {
            let valid = record(&held.order, public.clone(), receipts, actives);
            let mut invalid = valid.clone();
            match what {
                Forgery::Active => invalid.actives[0].signature.0[5] ^= 1,
                _ => invalid.certificate.receipts[0].signature.0[5] ^= 1,
            }
            for (record, expected) in [(valid, Some(what)), (invalid, None)] {
                *world.disk(1) = image.clone();
                assert_eq!(retire(&mut world, &held, &record).is_ok(), expected.is_none());
                assert_eq!(forgery(&world), expected, "{number}");
            }
        }
    }
}

#[test]
fn replays_of_a_forgotten_epoch_freeze_nothing() {
    let mut world = World::new();
    let mut held = created(&mut world);
    held.reshare(&mut world, &SAME);
    let (old, number) = (held.newest.clone(), held.number());
    let answers = [world.state(1, number).attempt.unwrap().prepared().clone()];
    held.reshare(&mut world, &SAME);
    assert_eq!(retire(&mut world, &held, &old), Ok(false));
    assert_eq!(world.deal_one(1, number, &answers), Err(Fault::Closed));
    held.newest = old;
    let request = first_attempt(&held, &held.order(&world, &SAME));
    assert!(matches!(prepare(&mut world, &request), Ok(PrepareReply::Past(_))));
}

#[test]
fn descent_may_show_only_the_birth_signed_active() {
    let mut world = World::new();
    let order = world.order(|create| create.q = 4);
    let certificate = world.certified(&order, 1);
    world.activate_one(1, &order, &certificate).unwrap();
    let image = world.disk(1).clone();
    for (public, expected) in
        [(certificate.public, None), (made_up(&order, None, 2), Some(Forgery::Active))]
    {
        let birth = record(&order, public, &OTHERS, &ALL);
        let mut held = Key { newest: birth.clone(), birth, ..made_up_key(&world) };
        refreshed_by_others(&world, &mut held);
        *world.disk(1) = image.clone();
        let request = first_attempt(&held, &held.order(&world, &SAME));
        assert_eq!(prepare(&mut world, &request).is_ok(), expected.is_none());
        assert_eq!(forgery(&world), expected);
    }
}

#[test]
fn member_without_a_share_notices_a_forged_parent() {
    let mut world = World::new();
    let mut held = made_up_key(&world);
    assert_eq!(retire(&mut world, &held, &held.birth), Ok(false));
    refreshed_by_others(&world, &mut held);
    held.newest = record(&held.order, held.newest.certificate.public.clone(), &OTHERS, &ALL);
    let request = first_attempt(&held, &held.order(&world, &SAME));
    assert!(prepare(&mut world, &request).is_err());
    assert_eq!(forgery(&world), Some(Forgery::Active));
}

#[test]
fn new_identity_is_not_its_predecessor() {
    let mut world = World::new();
    let mut held = made_up_key(&world);
    let answers = world.prepare(&held.order, 2);
    replace(&mut world, &[1]);
    assert_eq!(world.prepare_one(1, &held.order, 3), Err(Fault::NotMember));
    assert_eq!(world.deal_one(1, 2, &answers), Err(Fault::NotMember));

    // The predecessor's signatures are no forgeries.
    held.birth = record(&held.order, made_up(&held.order, None, 1), &ALL, &ALL);
    let activated = world.activate_one(1, &held.order, &held.birth.certificate);
    assert_eq!(activated, Err(Fault::NotMember));
    assert_eq!(retire(&mut world, &held, &held.birth), Ok(false));
    let (earlier, mut held) = (World::new(), Key { newest: held.birth.clone(), ..held });
    refreshed_by_others(&earlier, &mut held);
    held.newest = record(&held.order, held.newest.certificate.public.clone(), &ALL, &ALL);
    let request = first_attempt(&held, &refresh(&world, &held, 4, None));
    assert!(matches!(prepare(&mut world, &request), Ok(PrepareReply::Prepared(_))));
}

#[test]
fn forged_answer_in_a_bundle_freezes_the_key() {
    let mut world = World::new();
    let order = world.order(|_| {});
    let mut request = world.bundled(&order, 1);
    let (id, point) = (world.plan(&order, 1).id(), request.answers[1].ceremony_key);
    // An answer that its node has not signed proves nothing against it.
    request.answers[2] = PrepareAnswer::sign(&id, index(3), point, Some([1; 32]), &key(2));
    let unnamed = Fault::NumberUsed { number: 1, equivocators: Vec::new() };
    assert_eq!(world.deal_one(1, 1, &request.answers), Err(unnamed));
    request.answers[0] = PrepareAnswer::sign(&id, index(1), point, Some([1; 32]), &key(1));
    assert!(world.receive_one(1, &request).is_err());
    assert_eq!(forgery(&world), Some(Forgery::CeremonyKey));
}
