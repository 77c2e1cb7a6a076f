//! Writes keys straight into the stores of stopped nodes, since 100,000 ceremonies take too long.
//!
//! Orders, certificates and shares are valid, so the keys decrypt and move. The dealings, which only a
//! late member would read, are filler of the real size. The audit logs get no entries.

use quorate_ceremony::{
    Attempt, EpochHistory, SecretKind,
    message::{Certified, Receipt},
    state::{Dealt, Live},
};
use quorate_client::Home;
use quorate_crypto::{IdentityKey, SecretScalar, hash::Label, sharing::Polynomial};
use quorate_node::{Config, kek};
use quorate_store::{Batch, EpochId, Limits, Opening, SledStore, Store, Tree};
use quorate_types::{
    placement::{Placement, Shape},
    *,
};
use std::{collections::BTreeMap, path::Path, time::UNIX_EPOCH};

/// Places the keys `k0000000` and following, 3 of 5 or 2 of 3, in the cluster below `root`. Fills the
/// stores of the first `nodes` nodes.
pub(crate) fn seed(root: &Path, keys: u64, nodes: usize) {
    seed_on(root, keys, nodes, u16::MAX);
}

/// Does [`seed`], and places the keys only on the nodes up to `last`.
pub(super) fn seed_on(root: &Path, keys: u64, nodes: usize, last: u16) {
    let home = Home::open(root.join("operator-1")).unwrap();
    let cluster = home.cluster();
    let mut identities = BTreeMap::new();
    let mut stores = Vec::new();
    for entry in &cluster.roster().nodes {
        let config = Config::load(&root.join(entry.name.as_str())).unwrap();
        let kek = kek::load(&config.kek).unwrap();
        let identity = kek::open_identity(&config.identity, &kek).unwrap();
        identities.insert(entry.index, identity.clone());
        if stores.len() < nodes {
            let opening = Opening {
                node: entry.index,
                cluster: *cluster.fingerprint().as_bytes(),
                identity,
                kek,
                limits: Limits::default(),
                on_poison: None,
            };
            stores.push((entry.index, SledStore::open(&config.store, opening).unwrap()));
        }
    }
    let client = Home::open(root.join("client")).unwrap().identity(None).unwrap();
    let operator = |number| Home::open(root.join(format!("operator-{number}"))).unwrap();
    let operators = (1..=cluster.roster().quorum).map(|n| operator(n).identity(None).unwrap());
    let dealer = Dealer { cluster, operators: operators.collect(), client, identities };
    let mut placement = Placement::new(cluster.roster(), |node| (node.get() <= last).then_some(0));
    let (t, n) = if cluster.roster().nodes.len() < 5 { (2, 3) } else { (3, 5) };
    for first in (0..keys).step_by(350) {
        let make = |number| {
            dealer.key(number, placement.place(Shape::new(t, n), &mut rand::rng()).unwrap())
        };
        let keys: Vec<Key> = (first..keys.min(first + 350)).map(make).collect();
        std::thread::scope(|scope| {
            for (node, store) in &stores {
                let batch = keys.iter().fold(Batch::new(), |batch, key| key.put(batch, *node));
                scope.spawn(move || store.commit(batch).unwrap());
            }
        });
    }
}

/// Holds the private keys of all parties.
struct Dealer<'a> {
    cluster: &'a Cluster,
    operators: Vec<IdentityKey>,
    client: IdentityKey,
    identities: BTreeMap<NodeIndex, IdentityKey>,
}

struct Key {
    number: u64,
    record: KeyRecord,
    polynomial: Polynomial,
}

impl Dealer<'_> {
    fn key(&self, number: u64, committee: Committee) -> Key {
        let rng = &mut rand::rng();
        let polynomial =
            Polynomial::random(committee.threshold(), &SecretScalar::random(rng), rng).unwrap();
        let fingerprint = *self.cluster.fingerprint();
        let key: KeyName = format!("k{number:07}").parse().unwrap();
        let order = self.order(key.clone(), committee.clone());
        let public = EpochPublic {
            fingerprint,
            key,
            version: KeyVersion::FIRST,
            suite: Suite::Tdh2Ristretto255,
            purpose: Purpose::Decrypt,
            epoch: EpochName { number: 1, bundle: Hash([1; 32]) },
            parent: None,
            context: Hash([2; 32]),
            order: order::order_hash(&fingerprint, &order.0.body),
            committee,
            commitments: polynomial.commit(Suite::Tdh2Ristretto255.group()).bytes().to_vec(),
        };
        let members = || public.committee.indices();
        let receipts = members().map(|i| public.sign_receipt(i, &self.identities[&i])).collect();
        let actives = members().map(|i| public.sign_active(i, &self.identities[&i])).collect();
        let record = KeyRecord { order, certificate: Certificate { public, receipts }, actives };
        Key { number, record, polynomial }
    }

    fn order(&self, name: KeyName, committee: Committee) -> SignedOrder {
        let now = Millis(UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000);
        let grant = Grant {
            client: self.client.public(),
            name: "client".parse().unwrap(),
            expires_at: Grant::endless(now),
        };
        let create = CreateKey {
            name,
            version: KeyVersion::FIRST,
            suite: Suite::Tdh2Ristretto255,
            purpose: Purpose::Decrypt,
            q: committee.size().try_into().unwrap(),
            committee,
            first_number: 1,
            grants: vec![grant],
            danger_concentrated: false,
            acknowledge_fragile: false,
            rights: Rights::NONE,
        };
        let order = Order {
            fingerprint: *self.cluster.fingerprint(),
            roster_version: self.cluster.roster().version,
            roster_hash: self.cluster.roster_hash(),
            issued_at: now,
            expires_at: now.plus(Millis::DAY),
            nonce: [0; 32],
            predecessor: Hash::default(),
            action: Action::CreateKey(create),
        };
        let mut signed = Signed::unsigned(order.to_bytes());
        self.operators
            .iter()
            .for_each(|key| signed.sign(key, Label::SIG_ORDER, &order.fingerprint));
        SignedOrder(signed)
    }
}

impl Key {
    /// Adds the records that a genesis leaves at a node, as `quorate-node/src/records/tag.rs` lists them.
    fn put(&self, batch: Batch, node: NodeIndex) -> Batch {
        let public = &self.record.certificate.public;
        let name = public.key.as_str().as_bytes();
        let sequence = (1000 + self.number).to_be_bytes();
        let batch = batch
            .put(Tree::Orders, [b"o", &public.order.0[..]].concat(), self.record.order.to_bytes())
            .put(Tree::Orders, [b"q", &sequence[..]].concat(), public.order.0)
            .put(Tree::Orders, [b"h", name].concat(), public.order.0);
        let Some(seat) = public.committee.indices().position(|member| member == node) else {
            return batch;
        };
        let version = |tag: u8| [&[tag], name, &[0], &1_u32.to_be_bytes()].concat();
        let attempt = |tag: u8| [&version(tag)[..], &1_u64.to_be_bytes()].concat();
        let subject = Subject { key: public.key.clone(), version: public.version, number: 1 };
        let epoch = EpochId::new(subject.store_epoch()).unwrap();
        let share = self.polynomial.evaluate(node).to_bytes().to_vec();
        batch
            .put(Tree::Records, version(b's'), self.history(seat).to_bytes())
            .put(Tree::Records, version(b'v'), 1_u64.to_be_bytes())
            .put(Tree::Records, version(b'r'), self.record.to_bytes())
            .put(Tree::Records, attempt(b'a'), self.attempt(seat).to_bytes())
            .put(Tree::Records, attempt(b'b'), vec![0; BUNDLE_BYTES])
            .seal(Tree::Secrets, attempt(SecretKind::CeremonyKey as u8), &epoch, vec![1; 32])
            .seal(Tree::Secrets, attempt(SecretKind::Share as u8), &epoch, share)
    }

    fn history(&self, seat: usize) -> EpochHistory {
        let KeyRecord { order, certificate, actives } = self.record.clone();
        let epoch = Some(certificate.public.epoch);
        EpochHistory {
            active: Some(Certified { order, certificate, active: actives[seat] }),
            in_force: epoch,
            live: vec![Live { number: 1, parent: None, dealt: true, epoch, active: true }],
            ..EpochHistory::default()
        }
    }

    fn attempt(&self, seat: usize) -> Attempt {
        let Certificate { public, receipts } = self.record.certificate.clone();
        let NodeSignature { node, signature } = receipts[seat];
        let answer = |node| PrepareAnswer {
            node,
            number: 1,
            order: public.order,
            ceremony_key: [0; 32],
            commitment: Some([0; 32]),
            signature,
        };
        let dealt = Dealt {
            prepared: answer(node),
            answers: public.committee.indices().map(answer).collect(),
            dealers: public.committee.indices().collect(),
            dealing: Some(SignedDealing {
                dealer: node,
                dealing: vec![0; DEALING_BYTES],
                signature,
            }),
        };
        Attempt::Active(
            Box::new(dealt),
            Box::new(Receipt { public, signature: receipts[seat] }),
            None,
        )
    }
}

const DEALING_BYTES: usize = 510;
/// Five signed dealings, five prepare answers, and their framing.
const BUNDLE_BYTES: usize = 5 * (DEALING_BYTES + 70) + 5 * 171 + 35;
