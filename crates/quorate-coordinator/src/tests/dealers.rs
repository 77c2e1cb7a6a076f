//! Three mock nodes that hold real shares of `payroll`, keep papers, and deal to custodians.

use super::{
    fixtures::{self, OPERATOR, key, node},
    mock,
};
use crate::state::State;
use quorate_crypto::{
    SecretScalar,
    layer::LayerSecret,
    seats::Layout,
    sharing::Polynomial,
    subsets::{SeatSecret, Sharing, dealing::Contributions},
};
use quorate_host::sync::lock;
use quorate_recovery::*;
use quorate_rpc::v1;
use quorate_types::*;
use rand::{SeedableRng, rngs::StdRng};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
};

/// The number of the epoch after a refresh.
const REFRESHED: u64 = 1025;

#[derive(Default)]
pub(crate) struct Dealers(Mutex<Held>);

/// What the nodes hold, and how they behave.
#[derive(Default)]
pub(crate) struct Held {
    /// The one backup order of each node.
    pub(crate) decrees: BTreeMap<u8, VerifiedDecree>,
    /// Whether the nodes have the key's record.
    pub(crate) is_published: bool,
    /// Whether the key is hybrid. It is then never refreshed.
    pub(crate) is_hybrid: bool,
    /// Whether its shares have moved to a second epoch.
    pub(crate) is_refreshed: bool,
    /// The orders that all nodes have applied.
    pub(crate) orders: Vec<SignedOrder>,
    /// The nodes that deal something other than their share.
    pub(crate) liars: BTreeSet<u8>,
    /// The number of parcels that nodes have dealt.
    pub(crate) dealt: usize,
}

impl Held {
    fn birth(&self, cluster: &Cluster) -> VerifiedKey {
        if self.is_hybrid { Dealers::hybrid_birth(cluster) } else { Dealers::birth(cluster) }
    }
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
        let KeyRecord { order, certificate, .. } = fixtures::record(&fixtures::genesis(cluster, 1));
        let mut public = certificate.public;
        public.commitments = polynomial(&public).commit(public.suite.group()).bytes().to_vec();
        certify(order, public).verify(cluster).unwrap()
    }

    fn hybrid_birth(cluster: &Cluster) -> VerifiedKey {
        let mut order = fixtures::genesis(cluster, 1).order().clone();
        let Action::CreateKey(create) = &mut order.action else { panic!("not a genesis") };
        create.committee = create.committee.clone().into_hybrid().unwrap();
        let (committee, signed) = (create.committee.clone(), fixtures::sign(&order));
        let order = VerifiedOrder::verify(cluster, &signed).unwrap().hash();
        let mut public = EpochPublic { order, committee, ..Self::birth(cluster).public().clone() };
        public.commitments.extend(layer::to_words(&seat(0).0.to_bytes()));
        certify(signed, public).verify(cluster).unwrap()
    }

    pub(crate) fn refresh_order(cluster: &Cluster) -> Order {
        let public = Self::birth(cluster).public().clone();
        let reshare = Reshare {
            public_key: *public.public_key(),
            name: public.key,
            version: public.version,
            newest: public.version,
            suite: public.suite,
            purpose: public.purpose,
            committee: public.committee,
            q: 3,
            first_number: REFRESHED,
            grace: 0,
            repeat: None,
            danger_concentrated: true,
            acknowledge_fragile: true,
        };
        Order { predecessor: public.order, ..fixtures::order(cluster, Action::Reshare(reshare)) }
    }

    fn refreshed(cluster: &Cluster) -> KeyRecord {
        let birth = Self::birth(cluster).public().clone();
        let signed = fixtures::sign(&Self::refresh_order(cluster));
        let order = VerifiedOrder::verify(cluster, &signed).unwrap().hash();
        let epoch = EpochName { number: REFRESHED, ..birth.epoch };
        certify(signed, EpochPublic { epoch, parent: Some(birth.epoch), order, ..birth })
    }

    pub(super) fn record(&self, cluster: &Cluster) -> v1::GetKeyResponse {
        let held = self.held();
        let record = held.is_published.then(|| held.birth(cluster).record().to_bytes());
        let newest = held.is_refreshed.then(|| Self::refreshed(cluster).to_bytes());
        let (record, newest) = (record.unwrap_or_default(), newest.unwrap_or_default());
        v1::GetKeyResponse { record, newest, exports: Vec::new() }
    }

    pub(super) fn keys(&self, index: u8) -> v1::ListKeysResponse {
        let epoch = if self.held().is_refreshed { REFRESHED } else { 1 };
        let summary = v1::KeySummary {
            name: "payroll".into(),
            version: 1,
            epoch,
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
                let public = match held.is_refreshed {
                    true => Self::refreshed(cluster).certificate.public,
                    false => held.birth(cluster).public().clone(),
                };
                Reply::Parcel(
                    generation.map(|to| deal(index, cluster, &to, public, lies)),
                    Vec::new(),
                )
            }
            other => panic!("a coordinator has made the call {other:?}"),
        }
    }
}

fn certify(order: SignedOrder, public: EpochPublic) -> KeyRecord {
    let receipts = (1..=3).map(|i| public.sign_receipt(node(i), &key(i))).collect();
    let actives = (1..=3).map(|i| public.sign_active(node(i), &key(i))).collect();
    KeyRecord { order, certificate: Certificate { public, receipts }, actives }
}

fn deal(
    index: u8,
    cluster: &Cluster,
    generation: &Generation,
    public: EpochPublic,
    lies: bool,
) -> Parcel {
    let is_hybrid = public.scheme().is_hybrid();
    let pieces = is_hybrid.then(|| LayerSecret::Hybrid(seat(usize::from(index - 1)).1));
    let share = Share { secret: polynomial(&public).evaluate(node(index)), public, pieces };
    let mut parcels = generation.deal(cluster, &key(index), &[share], Millis(1), &mut rand::rng());
    let mut contents = parcels.remove(0).body().clone();
    if lies && is_hybrid {
        contents.pieces[0].layer[0].numbers[0].digest = Hash::default();
    } else if lies {
        contents.pieces[0].commitments.reverse();
    }
    Parcel::sign(contents, &key(index))
}

/// Returns the public values of the hybrid key, and one of its seats.
fn seat(seat: usize) -> (Sharing, SeatSecret) {
    let (layout, rng) = (Layout::new(2, 3).unwrap(), &mut StdRng::seed_from_u64(1));
    let all = [0, 1, 2].map(|dealer| Contributions::draw(layout, dealer, &[], &key(1), rng));
    let announced = all.each_ref().map(|own| own.announce(true));
    let sharing = Sharing::from_announcements(layout, &announced).unwrap();
    let contents: Vec<_> = all.iter().map(|own| own.content(seat)).enumerate().collect();
    let secret = SeatSecret::from_contributions(&sharing, seat, &contents).unwrap();
    (sharing, secret)
}

fn polynomial(public: &EpochPublic) -> Polynomial {
    let rng = &mut StdRng::seed_from_u64(1);
    Polynomial::random(public.committee.threshold(), &SecretScalar::random(rng), rng).unwrap()
}
