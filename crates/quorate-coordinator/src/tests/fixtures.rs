//! A cluster of three nodes with fixed keys, and signed orders and records for it.

use quorate_crypto::{IdentityKey, hash::Label};
use quorate_fixtures::{Genesis, node_entry, signed_cluster, signed_roster};
use quorate_types::*;

pub(crate) use quorate_fixtures::key;

pub(crate) const CLIENT: u8 = 50;
pub(crate) const OPERATOR: u8 = 101;
pub(crate) const COORDINATOR: u8 = 120;

pub(crate) fn node(index: u8) -> NodeIndex {
    NodeIndex::new(index.into()).unwrap()
}

/// Returns a cluster whose nodes are at these loopback ports.
pub(crate) fn cluster(ports: [u16; 3]) -> Cluster {
    let nodes = (1..).zip(ports).map(|(index, port)| NodeEntry {
        endpoint: format!("127.0.0.1:{port}").parse().unwrap(),
        ..node_entry(index, &format!("provider-{index}"), "CH")
    });
    signed_cluster(&Genesis::of(nodes).written_at(Millis(1)).roster(), &[OPERATOR])
}

pub(crate) fn sign_roster(roster: &Roster, fingerprint: &Fingerprint) -> SignedRoster {
    signed_roster(roster, fingerprint, &[OPERATOR])
}

pub(crate) fn order(cluster: &Cluster, action: Action) -> Order {
    Order {
        fingerprint: *cluster.fingerprint(),
        roster_version: 1,
        roster_hash: cluster.roster_hash(),
        issued_at: Millis(1_000),
        expires_at: Millis(1_000 + Millis::DAY),
        nonce: [3; 32],
        predecessor: Hash::default(),
        action,
    }
}

pub(crate) fn sign(order: &Order) -> SignedOrder {
    let mut signed = Signed::unsigned(order.to_bytes());
    signed.sign(&key(OPERATOR), Label::SIG_ORDER, &order.fingerprint);
    SignedOrder(signed)
}

/// Returns the order that creates a version of the key `payroll`, shared 2 of 3.
pub(crate) fn genesis(cluster: &Cluster, version: u32) -> VerifiedOrder {
    let members = (1..=3).map(|i| Member { index: node(i), identity: key(i).public() });
    let create = CreateKey {
        name: "payroll".parse().unwrap(),
        version: KeyVersion::new(version).unwrap(),
        suite: Suite::Tdh2Ristretto255,
        purpose: Purpose::Decrypt,
        committee: Committee::new(members.collect(), 2).unwrap(),
        q: 3,
        first_number: 1,
        grants: Vec::new(),
        danger_concentrated: true,
        acknowledge_fragile: true,
        rights: Rights::NONE,
    };
    VerifiedOrder::verify(cluster, &sign(&order(cluster, Action::CreateKey(create)))).unwrap()
}

/// Returns the record of a genesis, signed by all nodes. A coordinator never decodes its points.
pub(crate) fn record(order: &VerifiedOrder) -> KeyRecord {
    record_by(order, |index| key(index.try_into().unwrap()))
}

/// Returns the same for members with these identities.
pub(super) fn record_by(order: &VerifiedOrder, identity: fn(u16) -> IdentityKey) -> KeyRecord {
    let create = order.create_key().unwrap();
    let public = EpochPublic {
        fingerprint: order.order().fingerprint,
        key: create.name.clone(),
        version: create.version,
        suite: create.suite,
        purpose: create.purpose,
        epoch: EpochName { number: 1, bundle: Hash([0xb0; 32]) },
        parent: None,
        context: Hash([0xc0; 32]),
        order: order.hash(),
        committee: create.committee.clone(),
        commitments: (1..)
            .map(|byte| [byte; 32])
            .take(create.committee.threshold().as_usize())
            .collect(),
    };
    let receipts =
        create.committee.indices().map(|i| public.sign_receipt(i, &identity(i.get()))).collect();
    let actives =
        create.committee.indices().map(|i| public.sign_active(i, &identity(i.get()))).collect();
    KeyRecord {
        order: order.signed().clone(),
        certificate: Certificate { public, receipts },
        actives,
    }
}
