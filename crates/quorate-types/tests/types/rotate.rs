//! Schedules of versions: the rules of the order, and the records of the versions that it creates.

use crate::fixtures::*;
use quorate_types::{
    order::{MAX_GRANT_LIFE, check_rules},
    *,
};

const EVERY: u32 = 90 * 86_400;

fn version(n: u32) -> KeyVersion {
    KeyVersion::new(n).unwrap()
}

fn broken(change: impl FnOnce(&mut RotateKey)) -> String {
    let cluster = cluster();
    let mut rotate = rotate_key();
    change(&mut rotate);
    match check_rules(&order(&cluster, Action::RotateKey(rotate)), cluster.roster()) {
        Err(OrderError::Rule(text)) => text,
        other => panic!("expected a broken rule, got {other:?}"),
    }
}

fn given(rotate: RotateKey) -> (Cluster, VerifiedOrder) {
    let cluster = cluster();
    let signed = sign_order(&order(&cluster, Action::RotateKey(rotate)), &[101, 103]);
    let order = VerifiedOrder::verify(&cluster, &signed).unwrap();
    (cluster, order)
}

#[test]
fn each_version_has_its_date_and_terms() {
    let (_, order) = given(rotate_key());
    assert_eq!(order.order().chain(), Some(ChainId::Rotation(create_key().name)));
    let rotate = order.rotation().unwrap();
    assert_eq!(rotate.last(), 4);
    let due = |n| rotate.due(version(n));
    let step = u64::from(EVERY) * 1000;
    assert_eq!(due(2), Some(rotate.from));
    assert_eq!(due(4), Some(rotate.from.plus(2 * step)));
    for n in [1, 5, u32::MAX] {
        assert_eq!((due(n), order.terms_of(version(n))), (None, None), "version {n}");
        assert_eq!(order.create_key_of(version(n)), None);
    }
    // A schedule has terms only for a given version.
    assert_eq!((order.terms(), order.create_key()), (None, None));
    let terms = order.terms_of(version(3)).unwrap();
    assert_eq!((terms.version, terms.newest), (version(3), version(3)));
    assert_eq!(terms.numbers(), 2049..=3072);
    assert!(terms.is_genesis());
    let create = order.create_key_of(version(3)).unwrap();
    assert_eq!(*create, CreateKey { version: version(3), ..rotate.create.clone() });
    // Other orders have terms for their own version only.
    let (cluster, of) = (cluster(), |n| {
        let signed = ordered(&cluster(), create_key());
        let order = VerifiedOrder::verify(&cluster(), &signed).unwrap();
        order.terms_of(version(n)).map(|terms| terms.version)
    });
    assert_eq!((of(1), of(2)), (Some(version(1)), None), "{}", cluster.fingerprint());
}

#[test]
fn last_due_version_respects_count_and_end() {
    let step = u64::from(EVERY) * 1000;
    let last = |times, until| {
        RotateKey { times, until, ..rotate_key() }.last_in_time().map(KeyVersion::get)
    };
    let from = rotate_key().from;
    assert_eq!(last(3, from.plus(100 * step)), Some(4));
    assert_eq!(last(9, from.plus(2 * step)), Some(4));
    assert_eq!(last(9, from.plus(2 * step - 1)), Some(3));
    assert_eq!(last(9, from), Some(2));
    assert_eq!(last(9, Millis(from.0 - 1)), None);
    assert_eq!(last(0, from.plus(step)), None);
    assert_eq!(last(9, Millis(u64::MAX)), Some(10));
}

#[test]
fn rotation_obeys_key_and_schedule_rules() {
    given(rotate_key());
    assert!(broken(|r| r.create.version = version(1)).contains("needs an order to create it"));
    assert!(broken(|r| r.create.q = 3).contains("q must be 4 to 5"));
    assert!(broken(|r| r.create.first_number = 0).contains("begin at 1"));
    assert!(broken(|r| r.create.first_number = u64::MAX - 5).contains("begin at 1"));
    assert!(broken(|r| r.every = 9).contains("every 10 to"));
    assert!(broken(|r| r.every = u32::MAX).contains("every 10 to"));
    assert!(broken(|r| r.until = NOW.plus(4000 * Millis::DAY)).contains("ten years"));
    assert!(broken(|r| r.from = NOW.plus(4000 * Millis::DAY)).contains("ten years"));
    let late = NOW.plus(MAX_GRANT_LIFE + 1);
    assert!(broken(|r| r.create.grants[0].expires_at = late).contains("ten years"));
    assert!(broken(|r| r.times = 1024).contains("1024 versions"));
    given(RotateKey { times: 1023, ..rotate_key() });
    // An order that ends a schedule needs no valid committee.
    let end = |change: fn(&mut RotateKey)| {
        let mut rotate = RotateKey { times: 0, ..rotate_key() };
        change(&mut rotate);
        check_rules(&order(&cluster(), Action::RotateKey(rotate)), cluster().roster())
    };
    end(|r| r.create.version = version(1025)).unwrap();
    end(|r| r.create.committee = committee(&[1, 2, 3, 4, 90], 3)).unwrap();
    assert!(end(|r| r.create.version = version(1026)).is_err());
    assert!(end(|r| r.create.first_number = 0).is_err());
    let strange = |r: &mut RotateKey| r.create.committee = committee(&[1, 2, 3, 4, 90], 3);
    assert!(broken(strange).contains("node 90 is not in"));
}

/// The record of a scheduled version, signed by all five nodes.
fn born(order: &VerifiedOrder, n: u32, change: impl FnOnce(&mut EpochPublic)) -> KeyRecord {
    let create = order.rotation().unwrap().create.clone();
    let mut public = EpochPublic {
        version: version(n),
        order: order.hash(),
        epoch: EpochName { number: create.first_number, bundle: Hash([0xb0; 32]) },
        ..record(&cluster()).certificate.public
    };
    change(&mut public);
    record_of(order.signed().clone(), public)
}

#[test]
fn scheduled_version_verifies_and_states_its_grants() {
    let (cluster, order) = given(rotate_key());
    for n in 2..=4 {
        let key = born(&order, n, |_| {}).verify(&cluster).unwrap();
        let create = CreateKey { version: version(n), ..rotate_key().create };
        assert_eq!(*key.create(), create);
        assert_eq!(key.epoch().terms().version, version(n));
    }
}

#[test]
fn unordered_version_is_refused_despite_all_signatures() {
    let (cluster, order) = given(rotate_key());
    let what = |record: KeyRecord| match record.verify(&cluster).unwrap_err() {
        CertificateError::NotAsOrdered { what } => what,
        other => panic!("expected another thing than ordered, got {other}"),
    };
    assert_eq!(what(born(&order, 1, |_| {})), "key name or version");
    assert_eq!(what(born(&order, 5, |_| {})), "key name or version");
    let other = |p: &mut EpochPublic| p.key = "other".parse().unwrap();
    assert_eq!(what(born(&order, 3, other)), "key name or version");
    assert_eq!(what(born(&order, 3, |p| p.epoch.number = 2048)), "epoch number");
    assert_eq!(what(born(&order, 3, |p| p.epoch.number = 3073)), "epoch number");
    assert_eq!(what(born(&order, 3, |p| p.order = Hash([1; 32]))), "order");
    // Of another order of the same key, with other versions.
    let create = CreateKey { version: version(5), ..rotate_key().create };
    let (_, another) = given(RotateKey { create, ..rotate_key() });
    let stolen = KeyRecord { order: another.signed().clone(), ..born(&order, 3, |_| {}) };
    assert_eq!(what(stolen), "key name or version");
    // An order that ends a schedule creates no version.
    let (_, end) = given(RotateKey { times: 0, ..rotate_key() });
    assert_eq!(what(born(&end, 2, |_| {})), "action");
}

#[test]
fn schedule_refreshes_only_its_own_versions() {
    let (cluster, plain) = given(rotate_key());
    let marked = |every| {
        let mut draft = plain.order().clone();
        let until = draft.issued_at.plus(Millis::DAY);
        schedule::state_refresh(&mut draft, &schedule::for_new_versions(every, until));
        VerifiedOrder::verify(&cluster, &sign_order(&draft, &[101, 103])).unwrap()
    };
    let refreshed = |order: &VerifiedOrder| {
        let record = born(order, 3, |p| {
            p.parent = Some(p.epoch);
            p.epoch.number += 1;
        });
        record.verify_epoch(&cluster)
    };
    let birth = |order: &VerifiedOrder| born(order, 3, |_| {}).verify(&cluster).unwrap();
    let order = marked(3600);
    assert_eq!(order.order().nonce[..10], *b"QRFR\x00\x01\x00\x00\x0e\x10");
    let epoch = refreshed(&order).unwrap();
    assert!(birth(&order).includes(&epoch) && !epoch.terms().is_birth());
    assert_eq!(birth(&plain).public().public_key(), epoch.public().public_key());
    assert!(!birth(&plain).includes(&epoch), "another order has created the version");
    assert_eq!(epoch.into_birth(), Err(CertificateError::NotAsOrdered { what: "action" }));
    // These state no schedule, so members refresh their versions only under the cluster's rule.
    for other in [&plain, &marked(9)] {
        let epoch = refreshed(other).unwrap();
        assert!(epoch.terms().repeat.is_none() && !birth(&order).includes(&epoch));
    }
}
