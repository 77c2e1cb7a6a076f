//! Three mock nodes that hold real shares of `payroll`, keep papers, and deal to custodians.

use super::{
    fixtures::{self, OPERATOR, key, node},
    mock,
};
use crate::state::State;
use quorate_crypto::{SecretScalar, sharing::Polynomial};
use quorate_host::sync::lock;
use quorate_recovery::*;
use quorate_rpc::v1;
use quorate_types::*;
use rand::{SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

#[derive(Default)]
pub(crate) struct Dealers(Mutex<Held>);

/// What the nodes hold, and how they behave.
#[derive(Default)]
pub(crate) struct Held {
    /// The one backup order of each node.
    pub(crate) decrees: BTreeMap<u8, VerifiedDecree>,
    /// Whether the nodes have the key's record.
    pub(crate) is_published: bool,
    /// The orders that all nodes have applied.
    pub(crate) orders: Vec<SignedOrder>,
    /// The nodes that deal something other than their share.
    pub(crate) liars: BTreeSet<u8>,
    /// The number of parcels that nodes have dealt.
    pub(crate) dealt: usize,
}

impl Dealers {
    pub(crate) fn start() -> (&'static Self, Arc<State>) {
        let dealers: &Self = Box::leak(Box::default());
        (dealers, mock::start_dealers(dealers))
    }

    pub(crate) fn held(&self) -> MutexGuard<'_, Held> {
        lock(&self.0)
    }

    /// Gives these nodes an order that covers the keys of a pattern, for 2 of 3 custodians.
    pub(crate) fn order_backups(&self, cluster: &Cluster, pattern: &str, nodes: &[u8]) {
        let cards = [("ann", "CH"), ("bob", "DE"), ("cat", "FR")].map(|(name, place)| {
            Seed::generate(&mut rand::rng()).card(name.parse().unwrap(), place.parse().unwrap())
        });
        let order = BackupOrder {
            revision: 1,
            generation: Some(Generation::new(1, 2, cards.into(), Millis(7_000)).unwrap()),
            coverage: Coverage::new(vec![pattern.parse().unwrap()]).unwrap(),
            danger_concentrated: false,
            acknowledge_fragile: false,
        };
        let decree = Decree::new(cluster, Millis(1_000), Millis::DAY, Decreed::Backup(order));
        let mut signed = SignedDecree::unsigned(&decree);
        signed.sign(&key(OPERATOR), cluster.fingerprint());
        let decree = VerifiedDecree::verify(cluster, &signed).unwrap();
        self.held().decrees.extend(nodes.iter().map(|index| (*index, decree.clone())));
    }

    pub(crate) fn birth(cluster: &Cluster) -> VerifiedKey {
        let mut record = fixtures::record(&fixtures::genesis(cluster, 1));
        let mut public = record.certificate.public;
        public.commitments = polynomial(&public).commit(public.suite.group()).bytes().to_vec();
        let receipts = (1..=3).map(|i| public.sign_receipt(node(i), &key(i))).collect();
        record.actives = (1..=3).map(|i| public.sign_active(node(i), &key(i))).collect();
        record.certificate = Certificate { public, receipts };
        record.verify(cluster).unwrap()
    }

    pub(super) fn record(&self, cluster: &Cluster) -> v1::GetKeyResponse {
        let record = self.held().is_published.then(|| Self::birth(cluster).record().to_bytes());
        v1::GetKeyResponse { record: record.unwrap_or_default(), ..Default::default() }
    }

    pub(super) fn keys(&self, index: u8) -> v1::ListKeysResponse {
        let summary = v1::KeySummary {
            name: "payroll".into(),
            version: 1,
            epoch: 1,
            serving: vec![index.into()],
            ..Default::default()
        };
        let keys = Vec::from_iter(self.held().is_published.then_some(summary));
        v1::ListKeysResponse { keys, next: String::new() }
    }

    pub(super) fn arrivals(&self, index: u8, after: Option<u64>) -> v1::ArrivalsResponse {
        let held = self.held();
        let last = held.orders.len() as u64;
        let later = held.orders.iter().skip(after.unwrap_or(last) as usize);
        let orders = later.map(Format::to_bytes).collect();
        let page = v1::ArrivalsPage { node: index.into(), orders, last, has_more: false };
        v1::ArrivalsResponse { pages: vec![page] }
    }

    pub(super) fn answer(&self, index: u8, cluster: &Cluster, call: &[u8]) -> Reply {
        let mut held = self.held();
        let decree = held.decrees.get(&index).cloned();
        match Call::from_bytes(call).unwrap() {
            Call::Read(_) => {
                let obeys = decree.map(|decree| decree.hash());
                let (roster, papers) = (cluster.roster_hash(), Vec::from_iter(obeys));
                let register = Register { roster, papers, obeys, is_receiving: false };
                let (fingerprint, identity) = (cluster.fingerprint(), key(index));
                Reply::Register(Attested::sign(node(index), call, register, fingerprint, &identity))
            }
            Call::Fetch(_) => {
                Reply::Papers(Vec::from_iter(decree.map(|d| Paper::Decree(d.signed().clone()))))
            }
            Call::Keep { paper: Paper::Decree(signed), nonce, vouchers } => {
                let (question, roster) = (Call::Read(nonce).to_bytes(), cluster.roster());
                let vouchers = vouchers.iter();
                if vouchers.filter(|v| v.answers(&question, cluster.fingerprint(), roster)).count()
                    > 1
                {
                    held.decrees.insert(index, VerifiedDecree::verify(cluster, &signed).unwrap());
                }
                Reply::Done
            }
            Call::Back(..) => {
                held.dealt += 1;
                let generation = decree.and_then(|d| d.backup()?.generation.clone());
                let lies = held.liars.contains(&index);
                Reply::Parcel(generation.map(|to| deal(index, cluster, &to, lies)), Vec::new())
            }
            other => panic!("a coordinator has made the call {other:?}"),
        }
    }
}

fn deal(index: u8, cluster: &Cluster, generation: &Generation, lies: bool) -> Parcel {
    let public = Dealers::birth(cluster).public().clone();
    let share = Share { secret: polynomial(&public).evaluate(node(index)), public };
    let mut parcels = generation.deal(cluster, &key(index), &[share], Millis(1), &mut rand::rng());
    let mut contents = parcels.remove(0).body().clone();
    if lies {
        contents.pieces[0].commitments.reverse();
    }
    Parcel::sign(contents, &key(index))
}

fn polynomial(public: &EpochPublic) -> Polynomial {
    let rng = &mut StdRng::seed_from_u64(1);
    Polynomial::random(public.committee.threshold(), &SecretScalar::random(rng), rng).unwrap()
}
