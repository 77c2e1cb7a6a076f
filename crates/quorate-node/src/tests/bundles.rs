//! What goes under the common seal of a bundle, and who can open it.

use super::fixture::*;
use crate::requests::{
    Incoming, Reply,
    bundle::{Terms, answer_bundle},
};
use quorate_crypto::{
    answer::{OpeningSession, ReplyKey},
    kem,
    tdh2::Divisor,
};
use quorate_types::{
    bundle_answer::{BundleAnswer, SealedBundle},
    reply_card::ReplyCard,
    *,
};

fn secret() -> kem::SecretKey {
    kem::SecretKey::from_seed(&kem::Seed::new([3; 64]))
}

fn with_card(world: &World, mut ask: Ask) -> Ask {
    let (cluster, signer) = (world.cluster.fingerprint(), key(ask.signer));
    let card = ReplyCard::sign(cluster, ask.head.reply_key, secret().public(), &signer);
    ask.statements.push(card.to_bytes());
    ask
}

/// Returns whether each request was answered under the common seal, and that seal.
fn bring(world: &World, asks: &[Ask], session: Option<[u8; 32]>) -> (Vec<bool>, Vec<u8>) {
    let incoming: Vec<Incoming> = asks.iter().map(Ask::incoming).collect();
    let terms = Terms { divisor: Divisor::ONE, session };
    let (results, sealed) =
        answer_bundle(&world.nodes[0].core.requests, &Vec::from_iter(&incoming), terms);
    let is_enclosed = |reply| matches!(reply, Reply::Bundled);
    (results.into_iter().map(|result| is_enclosed(result.unwrap().reply)).collect(), sealed)
}

/// Opens both seals, and returns the requests that are answered inside.
fn enclosed(world: &World, bytes: &[u8]) -> Vec<Hash> {
    let sealed = SealedBundle::from_bytes(bytes).unwrap();
    let (node, capsule) = (sealed.key.node, sealed.capsule.unwrap());
    let info = SealedAnswer::session_info(world.cluster.fingerprint(), node, &public(50));
    let outer = OpeningSession::new(&world.reply, &sealed.key.public, &sealed.encapsulated, &info);
    let aad =
        SealedBundle::associated_data(node, &kem::session_name(&capsule), sealed.inner_counter);
    let inner = outer.unwrap().open(sealed.counter, &aad, &sealed.sealed).unwrap();
    assert!(BundleAnswer::from_bytes(&inner).is_err(), "the curve alone opens it");
    let plain = kem::OpeningSession::new(&secret(), &capsule).open(sealed.inner_counter, &inner);
    let groups = BundleAnswer::from_bytes(&plain.unwrap()).unwrap().0;
    groups.iter().flat_map(|group| &group.answers).map(|answer| answer.request).collect()
}

#[test]
fn the_common_seal_holds_only_answers_for_its_reply_key() {
    let world = World::with_key();
    let own = [1, 2].map(|id| with_card(&world, world.ask().again(id)));
    let mut other = world.ask().again(3);
    other.head.reply_key = ReplyKey::generate(&mut rand::rng()).public();
    let other = with_card(&world, other);
    let without_card = world.ask().again(4);

    let asks = [own[0].clone(), other.clone(), without_card, own[1].clone()];
    let (is_enclosed, sealed) = bring(&world, &asks, None);
    assert_eq!(is_enclosed, [true, false, false, true]);
    let hash = |ask: &Ask| RequestHead::hash(world.cluster.fingerprint(), &ask.incoming().head);
    assert_eq!(enclosed(&world, &sealed), own.each_ref().map(hash));
    // Whoever comes first gets none of the later answers.
    let (is_enclosed, _) = bring(&world, &[other.again(5), own[0].again(6)], None);
    assert_eq!(is_enclosed, [true, false]);
}

#[test]
fn only_a_session_that_is_named_rightly_omits_its_capsule() {
    let world = World::with_key();
    let ask = with_card(&world, world.ask());
    let capsule = |id, session| {
        SealedBundle::from_bytes(&bring(&world, &[ask.again(id)], session).1).unwrap().capsule
    };
    let name = kem::session_name(&capsule(1, None).unwrap());
    assert_eq!(capsule(2, Some(name)), None);
    assert!(capsule(3, Some([0; 32])).is_some());
    let requests = &world.nodes[0].core.requests;
    assert_eq!(requests.card(&name).as_ref(), ask.statements.last());
    assert_eq!(requests.card(&[0; 32]), None);
}
