//! The parts that need no cluster. `tests/gateways/test_kmip.py` runs the door with PyKMIP.

use super::{
    attribute::{Attribute, Name},
    error::Reason,
    identifier::DerivedId,
    locate::Search,
    message::Version,
    object::{Material, Object, SYMMETRIC_KEY, Selector, State},
    store::Store,
    tag::{self, Tag},
    ttlv::{Item, Value},
};
use crate::mutation::text_mutants;
use quorate_sdk::KeyVersion;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{fs, path::Path};

async fn open(dir: &Path) -> Result<Store, quorate_records::Error> {
    let missing = quorate_records::Missing::Adopt;
    let store =
        Store::new(quorate_records::Store::new(dir.to_owned().into(), missing, None, None)?);
    store.refresh().await.map(|()| store)
}

fn object(attributes: impl IntoIterator<Item = Item>) -> Object {
    let object = Object::new("../id".into(), "db", SYMMETRIC_KEY, Material::Derived("k".into()), 5);
    object.with_attributes(attributes.into_iter().map(Attribute::from).collect()).unwrap()
}

fn every_type() -> Item {
    let values = [
        Value::Integer(-1),
        Value::LongInteger(2),
        Value::BigInteger([3; 8][..].into()),
        Value::Enumeration(4),
        Value::Boolean(true),
        Value::Text("é".into()),
        Value::Bytes([5][..].into()),
        Value::DateTime(6),
        Value::Interval(7),
        Value::DateTimeExtended(8),
    ];
    tag::ATTRIBUTE_VALUE.structure(values.map(|value| Tag(1).with(value)))
}

fn custom() -> Attribute {
    let name = Name::Custom { vendor: "x".into(), name: "all".into() };
    Attribute { name, value: every_type().value, index: 1 }
}

#[test]
fn encoding_of_every_type_is_pinned() {
    let expected = "42000b01000000a0\
        0000010200000004ffffffff00000000 00000103000000080000000000000002\
        00000104000000080303030303030303 00000105000000040000000400000000\
        00000106000000080000000000000001 0000010700000002c3a9000000000000\
        00000108000000010500000000000000 00000109000000080000000000000006\
        0000010a000000040000000700000000 0000010b000000080000000000000008";
    let expected = hex::decode(expected.replace(' ', "")).unwrap();
    assert_eq!(*every_type().encode(), expected);
    assert_eq!(Item::decode(&expected).unwrap(), every_type());
    assert!((0..expected.len()).all(|end| Item::decode(&expected[..end]).is_err()));
}

#[test]
fn mutated_messages_fail_or_round_trip() {
    let valid = tag::REQUEST_PAYLOAD.structure([custom().to_item(Version(1, 2))]).encode();
    let mut rng = StdRng::seed_from_u64(1);
    let mut decoded = 0;
    for _ in 0..20_000 {
        let mut bytes = valid.to_vec();
        for _ in 0..rng.random_range(1..4) {
            bytes[rng.random_range(0..valid.len())] = rng.random::<u8>() >> rng.random_range(0..8);
        }
        let Ok(item) = Item::decode(&bytes) else { continue };
        decoded += 1;
        assert_eq!(Item::decode(&item.encode()).unwrap(), item);
        for attribute in Attribute::parse_all(&item).unwrap_or_default() {
            for version in [Version(1, 0), Version(2, 1)] {
                assert_eq!(Attribute::parse(&attribute.to_item(version)).unwrap(), attribute);
            }
        }
    }
    assert!((1000..19_000).contains(&decoded), "{decoded}");
}

#[test]
fn deep_nesting_is_refused() {
    let nested = |depth| (0..depth).fold(Tag(1).count(0), |inner, _| Tag(1).structure([inner]));
    assert!(Item::decode(&nested(16).encode()).is_ok());
    assert!(Item::decode(&nested(17).encode()).is_err());
}

#[test]
fn identifier_format_is_pinned() {
    let id = DerivedId { version: KeyVersion::new(3).unwrap(), bits: 256, random: 0xabc };
    let text = "q1-3-256-00000000000000000000000000000abc-33a13ce9428dd4d9";
    assert_eq!(id.to_text(&[7; 32], "db"), text);
    assert_eq!(DerivedId::parse(text), Some(id));
    assert_eq!(DerivedId::parse(&text.replace("256", "1024")), None);
}

#[test]
fn dates_advance_the_state_for_good() {
    let mut key = object([tag::ACTIVATION_DATE.date(10), tag::DEACTIVATION_DATE.date(20)]);
    assert_eq!(
        [9, 10, 20].map(|now| key.state(now)),
        [State::PreActive, State::Active, State::Deactivated]
    );
    assert_eq!(key.destroy(15).unwrap_err().reason, Reason::PermissionDenied);
    for date in [tag::ACTIVATION_DATE, tag::DEACTIVATION_DATE] {
        assert!(key.modify(date.date(99).into(), None, 25).is_err());
        assert!(key.delete(&Selector::All(Name::Standard(date)), 25).is_err());
    }
}

#[test]
fn activation_outlasts_a_clock_set_back() {
    let mut key = object([]);
    key.activate(100).unwrap();
    assert_eq!(key.state(0), State::Active);
}

#[test]
fn revocation_keeps_a_bounded_reason() {
    let long = "é".repeat(10_000);
    let code = tag::REVOCATION_REASON_CODE.enumeration(2);
    let reason = [code.clone(), tag::REVOCATION_MESSAGE.text(&long), Tag(1).text(&long)];
    let payload = tag::REQUEST_PAYLOAD.structure([
        tag::REVOCATION_REASON.structure(reason),
        tag::COMPROMISE_OCCURRENCE_DATE.text(&long),
    ]);
    let mut key = object([]);
    key.revoke(&payload, 10).unwrap();
    assert_eq!(key.state(10), State::Compromised);
    let kept = Value::Structure(vec![code, tag::REVOCATION_MESSAGE.text("é".repeat(256))]);
    assert_eq!(key.value(tag::REVOCATION_REASON), Some(&kept));
    assert_eq!(key.value(tag::COMPROMISE_OCCURRENCE_DATE), None);
}

#[test]
fn locate_understands_masks_and_date_ranges() {
    let key = object([tag::CRYPTOGRAPHIC_USAGE_MASK.count(12)]);
    let finds = |criteria: &[Item]| {
        let payload =
            tag::REQUEST_PAYLOAD.structure([tag::ATTRIBUTES.structure(criteria.to_vec())]);
        Search::parse(&payload).unwrap().matches(&key, 5)
    };
    assert!(finds(&[tag::CRYPTOGRAPHIC_USAGE_MASK.count(4)]));
    assert!(!finds(&[tag::CRYPTOGRAPHIC_USAGE_MASK.count(5)]));
    assert!(finds(&[tag::INITIAL_DATE.date(1), tag::INITIAL_DATE.date(9)]));
    assert!(!finds(&[tag::INITIAL_DATE.date(1)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_format_is_pinned() {
    let dir = tempfile::tempdir().unwrap();
    let path =
        dir.path().join("64be71fb7ce51f2c95fe184ce06d7a698d8e6b3ce0c8aee300b3966113074870.json");
    let record = include_str!("object-v1.json");
    fs::write(&path, record).unwrap();
    let expected = object([]).with_attributes(vec![custom()]).unwrap();
    assert_eq!(open(dir.path()).await.unwrap().get("../id").await.unwrap(), Some(expected));

    fs::write(&path, &record[..100]).unwrap();
    assert!(open(dir.path()).await.err().unwrap().to_string().contains("damaged"));
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_files_are_no_objects() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).await.unwrap().insert(object([]), |_| true).await.unwrap();
    fs::write(dir.path().join("._x.json"), b"\0\x05\x16\x07\xff").unwrap();
    assert_eq!(open(dir.path()).await.unwrap().find(None, |_| true).await.unwrap(), ["../id"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_write_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await.unwrap();
    assert!(open(dir.path()).await.is_err(), "the store is locked");
    store.insert(object([]), |_| true).await.unwrap();
    dir.close().unwrap();
    assert!(store.update("../id", |_| true, |key| key.destroy(6)).await.is_err());
    assert_eq!(store.get("../id").await.unwrap(), Some(object([])));
}

#[tokio::test(flavor = "multi_thread")]
async fn order_within_a_second_outlasts_restarts() {
    let dir = tempfile::tempdir().unwrap();
    for id in ["b", "a", "c"] {
        let mut key = object([]);
        key.id = id.into();
        open(dir.path()).await.unwrap().insert(key, |_| true).await.unwrap();
    }
    assert_eq!(
        open(dir.path()).await.unwrap().find(None, |_| true).await.unwrap(),
        ["c", "a", "b"]
    );
}

#[test]
fn mutated_identifiers_are_never_genuine() {
    let valid =
        DerivedId { version: KeyVersion::FIRST, bits: 256, random: 9 }.to_text(&[7; 32], "db");
    for text in text_mutants(&valid) {
        let is_genuine =
            DerivedId::parse(&text).is_some_and(|id| id.to_text(&[7; 32], "db") == text);
        assert_eq!(is_genuine, text == valid);
    }
}

fn groups(key: &Object) -> Vec<(Value, usize)> {
    let groups = key.attributes(5).into_iter().filter(|group| group.is(tag::OBJECT_GROUP));
    groups.map(|group| (group.value, group.index)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn start_completes_a_pinned_interrupted_change() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).await.unwrap().insert(object([]), |_| true).await.unwrap();
    let pending = dir.path().join("pending.json");
    fs::write(&pending, include_str!("change-v1.json")).unwrap();
    let text = |text: &str| Value::Text(text.into());
    for _ in 0..2 {
        let store = open(dir.path()).await.unwrap();
        assert_eq!(store.find(None, |_| true).await.unwrap(), ["new", "../id"]);
        // Earlier releases stored no index.
        assert_eq!(
            groups(&store.get("../id").await.unwrap().unwrap()),
            [(text("a"), 0), (text("b"), 1)]
        );
        assert_eq!(groups(&store.get("new").await.unwrap().unwrap()), [(text("c"), 2)]);
        assert!(!pending.exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unsettled_change_holds_up_later_ones() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await.unwrap();
    // A folder in the place of the object's file makes its write fail.
    let path =
        dir.path().join("64be71fb7ce51f2c95fe184ce06d7a698d8e6b3ce0c8aee300b3966113074870.json");
    fs::create_dir(&path).unwrap();
    let mut other = object([]);
    other.id = "other".into();
    let pair = [object([]), other];
    store
        .change(|_| true, |change| pair.into_iter().try_for_each(|key| change.insert(key)))
        .await
        .unwrap();
    assert!(store.update("other", |_| true, |key| key.destroy(6)).await.is_err());
    drop(store);
    fs::remove_dir(&path).unwrap();
    assert_eq!(
        open(dir.path()).await.unwrap().find(None, |_| true).await.unwrap(),
        ["other", "../id"]
    );
}

#[test]
fn offset_shifts_the_dates_of_a_replacement() {
    let mut old = object([tag::ACTIVATION_DATE.date(10), tag::DEACTIVATION_DATE.date(30)]);
    let mut new = object([]);
    new.replace(&mut old, Some(5), Vec::new(), 20).unwrap();
    assert_eq!(
        [24, 25, 44, 45].map(|now| new.state(now)),
        [State::PreActive, State::Active, State::Active, State::Deactivated]
    );
    // The replacement of an expired key is of use.
    let mut late = object([]);
    late.replace(&mut old, None, Vec::new(), 50).unwrap();
    assert_eq!((old.state(50), late.state(50)), (State::Deactivated, State::Active));
}
