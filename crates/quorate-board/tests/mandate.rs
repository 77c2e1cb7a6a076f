//! Holders' orders, against `docs/protocol/vectors/mandate.json`.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_board::{
    Notice, SignedPosting, VerifiedPosting,
    call::{Call, Reply},
    mandate::Ruling,
};
use quorate_crypto::IdentityKey;
use quorate_types::{mandate::Warrant, *};
use serde_json::Value;

fn vectors() -> (Value, Cluster) {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocol/vectors/mandate.json");
    let vectors: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let cluster = Cluster::from_genesis(&[parse(&vectors["roster"])]).unwrap();
    (vectors, cluster)
}

fn parse<T: Format>(text: &Value) -> T {
    let bytes = hex::decode(text.as_str().unwrap()).unwrap();
    let value = T::from_bytes(&bytes).unwrap();
    assert_eq!(value.to_bytes(), bytes);
    value
}

#[test]
fn only_orders_within_their_mandate_verify() {
    let (vectors, cluster) = vectors();
    for (name, case) in vectors["valid"].as_object().unwrap() {
        let order = VerifiedOrder::verify(&cluster, &parse(&case["order"])).expect(name);
        assert_eq!(hex::encode(order.hash().0), case["hash"], "{name}");
        assert!(order.is_mandated() && order.is_signed_under(cluster.roster()));
    }
    for (name, case) in vectors["invalid"].as_object().unwrap() {
        let refused = VerifiedOrder::verify(&cluster, &parse(&case["order"]));
        assert!(matches!(refused, Err(OrderError::Rule(_))), "{name}: {refused:?}");
    }
}

#[test]
fn holder_signs_the_bytes_of_the_vector() {
    let (vectors, cluster) = vectors();
    let signed: SignedPosting = parse(&vectors["mandate"]);
    let posting = VerifiedPosting::verify(&cluster, &signed).unwrap();
    let Notice::Mandate(mandate) = posting.notice() else { panic!("no mandate") };
    let holder = IdentityKey::from_seed(&[50; 32]);
    let warrant = Warrant::new(signed.0, holder.public(), None).unwrap();
    assert_eq!((warrant.mandate(), warrant.posting_hash()), (mandate, posting.hash()));
    assert_eq!(hex::encode(posting.hash().0), vectors["mandate_hash"]);
    for (name, seat) in vectors["seats"].as_object().unwrap() {
        assert_eq!(*seat, mandate.seat_of(&name.parse().unwrap()));
    }
    assert_eq!([mandate.part(0), mandate.part(1)], [51, 50]);

    let expected: SignedOrder = parse(&vectors["valid"]["create"]["order"]);
    let order = Order::from_bytes(&expected.0.body).unwrap();
    assert_eq!(warrant.sign(order, &holder), expected);
}

#[test]
fn report_answers_only_its_own_call() {
    let (vectors, cluster) = vectors();
    let call = parse::<Call>(&vectors["call"]).to_bytes();
    let Reply::Report(report) = parse(&vectors["reply"]) else { panic!("no report") };
    assert!(report.answers(&call, cluster.fingerprint(), cluster.roster()));
    assert!(!report.answers(&call[1..], cluster.fingerprint(), cluster.roster()));
    assert_eq!(report.body.verdict.as_ref().unwrap().ruling, Ruling::Held);
    assert_eq!(report.body.facts.as_ref().unwrap().first_number, 1025);
}
