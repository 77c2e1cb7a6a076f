//! A thief who conducts ceremonies, with copies of five nodes from five different epochs.
//!
//! A refresh after each copy does not stop it, which is the limit in `SECURITY.md`. A renewal does.

use super::{hybrid, key::*, lure::*, rsa::imported};
use crate::rig::*;
use quorate_ceremony::*;
use quorate_crypto::{
    IdentityKey, SecretScalar,
    layer::LayerSecret,
    rsa::{self, Item, Message, Padding, Pieces, Seats, Sharing},
    subsets::SeatSecret,
};
use quorate_types::*;
use std::sync::Arc;

const HOUR: u64 = 60 * 60 * 1000;
const SCHEDULE: Repeat = Repeat { every: 3600, times: 20, until: Millis(START.0 + 20 * HOUR) };

/// A key of 3 of 5 under a schedule of refreshes, and what the thief has copied.
struct Scene {
    world: World,
    key: Key,
    identities: Vec<IdentityKey>,
    shares: Vec<(NodeIndex, SecretScalar)>,
    layers: Vec<LayerSecret>,
}

impl Scene {
    fn new(create: impl FnOnce(&mut World) -> Key, q: u16) -> Self {
        let mut world = World::new();
        let key = create(&mut world);
        let mut scene = Self { world, key, identities: vec![], shares: vec![], layers: vec![] };
        scene.schedule(q);
        scene
    }

    fn of_each_scheme() -> impl Iterator<Item = Self> {
        let plain = Suite::ALL.iter().map(|suite| Self::new(|w| Key::born_of(w, *suite), 5));
        plain.chain([Self::new(hybrid::hybrid, 5), Self::new(imported, 5)])
    }

    /// Moves the key to the nodes' present identities. The next refresh is then due.
    fn schedule(&mut self, q: u16) {
        let order = refresh(&self.world, &self.key, q, Some(SCHEDULE));
        let conductor = self.key.conductor(&self.world, &order);
        self.conduct(order, conductor);
    }

    fn conduct(&mut self, order: VerifiedOrder, mut conductor: Conductor) {
        let outcome = self.world.run(&mut conductor, |_, _, _| None);
        let moved = self.key.moved(order, outcome);
        assert!(moved.absent.is_empty() && moved.culprits.is_empty());
        self.world.now = self.world.now.plus(HOUR);
    }

    fn copy(&mut self, node: u16) {
        let copied = &self.world.nodes[&index(node)];
        self.identities.push(copied.key.clone());
        self.shares.push((index(node), self.key.share(&self.world, node).unwrap()));
        self.layers.extend(copied.disk.pieces(&subject(1), self.key.number()));
    }

    fn copy_all_and_refresh(mut self) -> Self {
        for node in 1..=5 {
            self.copy(node);
            let (cluster, order) = (Arc::clone(&self.world.cluster), self.key.order.clone());
            let conductor = Conductor::again(cluster, order.clone(), self.key.descent(), PACE);
            self.conduct(order, conductor.unwrap());
        }
        self
    }

    /// Gives a node a new identity and an empty disk, and moves the key.
    fn renew(&mut self, node: u16) {
        let (cluster, identity) = (&self.world.cluster, key(50 + node as u8));
        let mut roster = cluster.roster().clone();
        (roster.version, roster.previous) = (roster.version + 1, cluster.roster_hash());
        roster.nodes[usize::from(node - 1)].identity = identity.public();
        let next = cluster.extended(&[sign_roster(&roster, cluster.fingerprint())]);
        self.world.cluster = Arc::new(next.unwrap().unwrap());
        let home = Node { key: identity, disk: Default::default(), log: Vec::new() };
        self.world.nodes.insert(index(node), home);
        self.schedule(5);
    }

    /// Prepares a scheduled refresh, under the `nth` next number.
    fn lure(&mut self, nth: u64) -> Lure {
        Lure::new(&mut self.world, &self.key, &self.key.order, self.key.number() + nth)
    }

    /// Has each dealer deal to the first `count` copies.
    fn spring(&mut self, lure: &Lure, count: usize) -> Vec<Loot> {
        let copies = lure.exposed(&self.identities[..count]);
        DEALERS.map(|dealer| lure.spring(&mut self.world, dealer, &copies).unwrap()).into()
    }

    /// The dealer's share, if the values that the thief can open determine it.
    fn dealt_share(
        &self,
        Loot { dealing, ceremony_keys }: &Loot,
    ) -> Option<(NodeIndex, SecretScalar)> {
        let open =
            |(node, key): &(NodeIndex, SecretScalar)| (*node, dealing.open(*node, key).unwrap());
        let share = combined(&ceremony_keys.iter().map(open).collect::<Vec<_>>());
        fits(&share, dealing.dealer().get(), &self.key.newest).then(|| (dealing.dealer(), share))
    }

    fn is_key(&self, shares: &[(NodeIndex, SecretScalar)]) -> bool {
        let public = &self.key.birth.certificate.public;
        public.suite.group().mul_base(&combined(shares)).encode() == *public.public_key()
    }

    fn rsa_sharing(&self) -> Option<Sharing> {
        self.key.newest.certificate.public.rsa_sharing()
    }

    fn frozen(&self) -> Vec<u16> {
        (1..=5).filter(|node| self.world.state(*node, 1).frozen.is_some()).collect()
    }

    /// Shows a node a child of `parent` that never was, as the parent of an ordered refresh.
    fn feign(&mut self, node: u16, parent: &KeyRecord, signers: &[u16]) -> Result<Vec<u8>, Fault> {
        let mut public = parent.certificate.public.clone();
        public.parent = Some(public.epoch);
        public.epoch.number += 1;
        let signers = signers.iter().map(|i| (index(*i), &self.identities[usize::from(i - 1)]));
        let receipts = signers.clone().map(|(i, key)| public.sign_receipt(i, key)).collect();
        let actives = signers.map(|(i, key)| public.sign_active(i, key)).collect();
        let certificate = Certificate { public, receipts };
        let newest = Some(KeyRecord { order: parent.order.clone(), certificate, actives });
        let order = refresh(&self.world, &self.key, 5, None);
        let number = order.terms().unwrap().first_number;
        let descent = Descent { birth: self.key.birth.clone(), newest };
        ask_to_prepare(&mut self.world, node, &order, number, descent)
    }

    fn has_share(&self, node: u16) -> bool {
        self.world.state(node, self.key.number()).secrets.share.is_some()
    }
}

/// A dealing of RSA pieces with those for three seats, if the thief can open every piece.
fn dealt_pieces(parent: &Sharing, loot: &Loot) -> Option<(rsa::Dealing, Vec<Pieces>)> {
    let (key, layout, bytes) = (parent.key(), parent.layout(), loot.dealing.annex());
    let dealing = rsa::Dealing::from_bytes(key, layout, bytes).unwrap();
    let open = |(node, secret): &(NodeIndex, SecretScalar)| {
        let plaintext = loot.dealing.open_annex(*node, secret).unwrap();
        dealing.open(usize::from(node.get() - 1), &plaintext).unwrap()
    };
    let opened: Vec<Pieces> = loot.ceremony_keys.iter().map(open).collect();
    let find = |set: Seats| opened.iter().flat_map(Pieces::iter).find(|p| p.0 == set).map(|p| p.1);
    let dealt = Sharing::from_bytes(key, layout, bytes).unwrap();
    let pieces = (0..3).map(|seat| Pieces::from_pieces(&dealt, seat, find).ok());
    Some((dealing, pieces.collect::<Option<_>>()?))
}

/// Signs with nothing but what [`dealt_pieces`] returns for each dealer.
fn assert_forges(parent: &Sharing, dealt: &[(rsa::Dealing, Vec<Pieces>)], world: &mut World) {
    let sharing = Sharing::combine(Some(parent), dealt.iter().map(|d| &d.0)).unwrap();
    let message = Message::of(Padding::Pkcs1, rsa::Hash::Sha256, b"forged");
    let item = Item::new(parent.key(), &message, &mut world.rng).unwrap();
    let partials = [0, 1, 2].map(|seat| {
        let pieces = Pieces::combine(dealt.iter().map(|d| &d.1[seat])).unwrap();
        pieces.sign(&sharing, Seats::new(0..3).unwrap(), &item).unwrap()
    });
    parent.key().verify(&message, &rsa::combine(parent.key(), &item, &partials).unwrap()).unwrap();
}

#[test]
#[ignore = "ci"]
fn without_renewal_old_copies_add_up_to_the_key() {
    for scene in Scene::of_each_scheme() {
        let mut scene = scene.copy_all_and_refresh();
        assert!(!scene.is_key(&scene.shares[..3]));

        // Two old identities open no dealing.
        let lure = scene.lure(1);
        let loot = scene.spring(&lure, 2);
        assert!(loot.iter().all(|loot| scene.dealt_share(loot).is_none()));

        // With a current copy of node 3 they are the key.
        let lure = scene.lure(2);
        let loot = scene.spring(&lure, 3);
        let mut shares: Vec<_> = loot.iter().filter_map(|loot| scene.dealt_share(loot)).collect();
        assert_eq!(shares.len(), 2);
        shares.insert(0, (index(3), scene.key.share(&scene.world, 3).unwrap()));
        assert!(scene.is_key(&shares));

        // So are four old identities, without any share.
        let lure = scene.lure(3);
        let loot = scene.spring(&lure, 4);
        let shares: Vec<_> = loot.iter().map(|loot| scene.dealt_share(loot).unwrap()).collect();
        assert!(scene.is_key(&shares));
        if let Some(parent) = scene.rsa_sharing() {
            let dealt: Vec<_> = loot.iter().map(|l| dealt_pieces(&parent, l).unwrap()).collect();
            assert_forges(&parent, &dealt, &mut scene.world);
        }
        assert!(scene.frozen().is_empty());
    }
}

#[test]
#[ignore = "ci"]
fn a_renewal_after_each_copy_leaves_nothing() {
    for mut scene in Scene::of_each_scheme() {
        let (first, mut lures) = (scene.key.newest.clone(), Vec::new());
        for node in 1..=5 {
            scene.copy(node);
            // The thief keeps an attempt of each committee, until it has enough of its identities.
            lures.push(scene.lure(1));
            scene.renew(node);
            for (lure, dealer) in lures.iter().flat_map(|lure| DEALERS.map(|d| (lure, d))) {
                let copies = lure.exposed(&scene.identities);
                assert_eq!(
                    lure.spring(&mut scene.world, dealer, &copies).err(),
                    Some(Fault::Closed)
                );
            }
        }
        assert_eq!(lures[0].exposed(&scene.identities).len(), 5);
        assert!(!scene.is_key(&scene.shares[..3]));

        // The old identities sign no answer and no epoch of the present committee.
        let lure = scene.lure(1);
        let old: Vec<_> = (1..).zip(&scene.identities).collect();
        let unsigned = Fault::List(ListFault::Unsigned(index(1)));
        assert_eq!(lure.spring(&mut scene.world, 5, &old).err(), Some(unsigned));
        let newest = scene.key.newest.clone();
        let refused = scene.feign(1, &newest, &[1, 2, 3, 4, 5]);
        assert!(matches!(refused, Err(Fault::Certificate(_))), "{refused:?}");
        // An epoch of their own committee is in the past.
        let reply = scene.feign(1, &first, &[1, 2, 3, 4, 5]).unwrap();
        assert!(matches!(PrepareReply::from_bytes(&reply), Ok(PrepareReply::Past(_))));

        // Two current copies beside the five old ones open no dealing.
        scene.copy(1);
        scene.copy(2);
        for loot in scene.spring(&lure, 7) {
            assert!(loot.ceremony_keys.len() == 2 && scene.dealt_share(&loot).is_none());
            assert!(
                scene.rsa_sharing().is_none_or(|parent| dealt_pieces(&parent, &loot).is_none())
            );
        }
        assert!(scene.frozen().is_empty());
        scene.key.is_whole(&scene.world, &[1, 3, 5]);
    }
}

#[test]
fn seats_of_hybrid_keys_add_up_despite_renewals() {
    let mut scene = Scene::new(hybrid::hybrid, 5);
    let sharing = scene.key.birth.certificate.public.hybrid_sharing().unwrap();
    for node in 1..=3 {
        scene.copy(node);
        scene.renew(node);
        let find = |set| scene.layers.iter().find_map(|seat| seat.hybrid()?.of_set(set));
        let has_all = (0..5).all(|seat| SeatSecret::from_sets(&sharing, seat, find).is_ok());
        assert_eq!(has_all, node == 3);
    }
}

#[test]
fn made_up_parent_with_own_signature_freezes_the_key() {
    let mut scene = Scene::new(Key::born, 5).copy_all_and_refresh();
    let newest = scene.key.newest.clone();
    for node in 1..=5 {
        let fault = scene.feign(node, &newest, &[1, 2, 3, 4, 5]).unwrap_err();
        assert!(matches!(fault, Fault::Impersonated(seen) if seen.what == Forgery::Active));
    }
    assert_eq!(scene.frozen(), [1, 2, 3, 4, 5]);
    scene.key.is_whole(&scene.world, &[1, 2, 3]);
}

/// The limit of that alarm: an order with `q < n` needs no signature of the victim.
#[test]
fn made_up_parent_without_it_erases_the_share() {
    let mut scene = Scene::new(Key::born, 4).copy_all_and_refresh();
    let newest = scene.key.newest.clone();
    assert!(scene.has_share(1));
    scene.feign(1, &newest, &[2, 3, 4, 5]).unwrap();
    assert!(!scene.has_share(1) && scene.frozen().is_empty());
}
