//! A cluster of five nodes with fixed keys, and the files that survive it. A trusted dealer makes its
//! shares, so every run has the same bytes.

use quorate_crypto::{
    IdentityKey, PublicKey, SecretScalar,
    hash::Label,
    hybrid::OpeningKey,
    layer::LayerSecret,
    rsa,
    sharing::Polynomial,
    subsets::{self, SeatSecret, dealing::Contributions},
};
use quorate_fixtures::{Genesis, node_entry, operator_entry};
use quorate_recovery::*;
use quorate_types::{
    authority::{Effect, Holds, Lineage, Seal},
    order::NUMBERS_PER_ORDER,
    *,
};
use rand_core::{TryCryptoRng, TryRng};
use std::{collections::BTreeMap, convert::Infallible, sync::LazyLock};

// Node `i` has the seed `10 × (roster version − 1) + i`. Operators have 101 to 106.
pub(crate) use quorate_fixtures::key;

/// The time of the first roster.
pub(crate) const START: Millis = Millis(1_760_000_000_000);
/// The time of plans and dealings.
pub(crate) const NOW: Millis = Millis(START.0 + Millis::DAY);
pub(crate) const ALL: &[u8] = &[1, 2, 3, 4, 5];
pub(crate) const SUITE: Suite = Suite::Tdh2Ristretto255;
/// The secret of every imported key. Its order states the public key, so it cannot depend on that.
const IMPORTED: [u8; 32] = [1; 32];
const PLACES: [&str; 5] = ["CH", "IS", "DE", "CA", "JP"];

pub(crate) static RSA_KEY: LazyLock<rsa::PrivateKey> =
    LazyLock::new(|| rsa::PrivateKey::generate(2048).unwrap());

/// A generator that repeats one byte. Encapsulations hash it with their sender's key.
pub(crate) struct Constant(pub(crate) u8);

impl TryRng for Constant {
    type Error = Infallible;
    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::from_be_bytes([self.0; 4]))
    }
    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(u64::from_be_bytes([self.0; 8]))
    }
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        bytes.fill(self.0);
        Ok(())
    }
}

impl TryCryptoRng for Constant {}

pub(crate) fn key_of(public: &PublicKey) -> IdentityKey {
    static NUMBERS: LazyLock<BTreeMap<PublicKey, u8>> =
        LazyLock::new(|| (1..=120).map(|number| (key(number).public(), number)).collect());
    key(NUMBERS[public])
}

pub(crate) fn receiving_key(node: &PublicKey) -> OpeningKey {
    OpeningKey::from_seed(node.as_bytes())
}

pub(crate) fn index(node: u8) -> NodeIndex {
    NodeIndex::new(node.into()).unwrap()
}

pub(crate) fn name(text: &str) -> KeyName {
    text.parse().unwrap()
}

/// The seed of a custodian. Generation `g` has the custodians `10 × (g − 1) + 1` to `… + 4`.
pub(crate) fn seed(custodian: u8) -> Seed {
    Seed::generate(&mut Constant(custodian))
}

pub(crate) fn card(custodian: u8, place: &str) -> CustodianCard {
    let name = format!("custodian-{custodian}").parse().unwrap();
    seed(custodian).card(name, place.parse().unwrap())
}

pub(crate) fn berth(node: u8, identity: u8) -> SignedBerth {
    let entry = entry(node, identity);
    SignedBerth::sign(Berth { key: receiving_key(&entry.identity).public(), entry }, &key(identity))
}

pub(crate) fn operators(first: u8) -> Vec<OperatorEntry> {
    let entry = |number| operator_entry(&format!("operator-{number}"), number);
    (first..first + 3).map(entry).collect()
}

pub(crate) fn entry(node: u8, identity: u8) -> NodeEntry {
    let place = PLACES[usize::from(node - 1)];
    NodeEntry {
        identity: key(identity).public(),
        ..node_entry(node, &format!("Host{node}"), place)
    }
}

pub(crate) fn choices() -> Choices {
    Choices::new(NOW, [5; 32])
}

/// An epoch of three of five, with its polynomial.
pub(crate) struct Epoch {
    pub(crate) record: KeyRecord,
    pub(crate) secret: SecretScalar,
    polynomial: Polynomial,
    /// For a key with a layer, each seat's secret.
    pieces: Vec<LayerSecret>,
}

impl Epoch {
    fn new(order: &VerifiedOrder, mut public: EpochPublic, secret: SecretScalar) -> Self {
        let t = public.committee.threshold();
        let polynomial = Polynomial::from_share(t, &secret, &order.hash().0).unwrap();
        public.order = order.hash();
        public.commitments = polynomial.commit(public.suite.group()).bytes().to_vec();
        let mut pieces = Vec::new();
        if public.scheme().is_hybrid() {
            pieces = draw_seats(&mut public, &secret);
        } else if public.committee.layer().is_some() {
            let layout = rsa::Layout::new(t.as_usize(), public.committee.size()).unwrap();
            let dealt = RSA_KEY.deal_with_coins(layout, &order.hash().0);
            let sharing = rsa::Sharing::combine(None, [dealt.dealing()]).unwrap();
            public.commitments.extend(layer::to_words(&sharing.to_bytes()));
            let open = |seat| dealt.dealing().open(seat, &dealt.plaintext(seat)).unwrap();
            pieces.extend((0..layout.seats()).map(open).map(LayerSecret::Rsa));
        }
        let members = || public.committee.members().iter().map(|m| (m.index, key_of(&m.identity)));
        let receipts = members().map(|(node, key)| public.sign_receipt(node, &key)).collect();
        let actives = members().map(|(node, key)| public.sign_active(node, &key)).collect();
        let certificate = Certificate { public, receipts };
        let record = KeyRecord { order: order.signed().clone(), certificate, actives };
        Self { record, secret, polynomial, pieces }
    }

    /// Makes a version's first epoch. Its secret depends on the order.
    pub(crate) fn birth(order: &VerifiedOrder, version: u32) -> Self {
        let create = order.create_key_of(KeyVersion::new(version).unwrap()).unwrap();
        let mut bytes = if order.import().is_some() { IMPORTED } else { order.hash().0 };
        // The result is a scalar of every group, whichever end comes first.
        (bytes[0], bytes[1], bytes[31]) = (1, version as u8, 1);
        let public = EpochPublic {
            fingerprint: order.order().fingerprint,
            key: create.name.clone(),
            version: create.version,
            suite: create.suite,
            purpose: create.purpose,
            epoch: EpochName { number: create.first_number, bundle: Hash([0xb0; 32]) },
            parent: None,
            context: Hash([0xc0; 32]),
            order: order.hash(),
            committee: create.committee.clone(),
            commitments: Vec::new(),
        };
        Self::new(order, public, SecretScalar::from_bytes_in(create.suite.group(), &bytes).unwrap())
    }

    pub(crate) fn public(&self) -> &EpochPublic {
        &self.record.certificate.public
    }

    pub(crate) fn id(&self) -> VersionId {
        (self.public().key.clone(), self.public().version)
    }

    pub(crate) fn share(&self, node: u8) -> Share {
        let seat = self.public().committee.seat(index(node));
        let pieces = seat.and_then(|seat| self.pieces.get(seat)).map(copy);
        Share {
            public: self.public().clone(),
            secret: self.polynomial.evaluate(index(node)),
            pieces,
        }
    }
}

/// Adds a hybrid key's public values, and returns its seats. Both depend only on the carrier's key.
fn draw_seats(public: &mut EpochPublic, carrier: &SecretScalar) -> Vec<LayerSecret> {
    let (layout, decrypts) =
        (public.committee.layout().unwrap(), public.purpose == Purpose::Decrypt);
    let draw = |seat: usize| {
        Contributions::draw(
            layout,
            seat,
            &carrier.to_bytes()[..],
            &key(1 + seat as u8),
            &mut Constant(0),
        )
    };
    let all: Vec<_> = (0..layout.seats()).map(draw).collect();
    let announced: Vec<_> = all.iter().map(|own| own.announce(decrypts)).collect();
    let sharing = subsets::Sharing::from_announcements(layout, &announced).unwrap();
    public.commitments.extend(layer::to_words(&sharing.to_bytes()));
    let join = |seat| {
        let contents: Vec<_> = all.iter().map(|own| own.content(seat)).enumerate().collect();
        LayerSecret::Hybrid(SeatSecret::from_contributions(&sharing, seat, &contents).unwrap())
    };
    (0..layout.seats()).map(join).collect()
}

pub(crate) fn copy(secret: &LayerSecret) -> LayerSecret {
    LayerSecret::from_stored(&secret.to_stored()).unwrap()
}

/// Returns a committee of the first roster's nodes.
pub(crate) fn committee(nodes: &[u8], threshold: u16) -> Committee {
    let member = |node: &u8| Member { index: index(*node), identity: key(*node).public() };
    Committee::new(nodes.iter().map(member).collect(), threshold).unwrap()
}

#[derive(Clone)]
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) files: Remains,
    /// The time of the newest order.
    pub(crate) clock: Millis,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::named("test")
    }

    pub(crate) fn named(cluster: &str) -> Self {
        let cluster = Genesis::of((1..=5).map(|node| entry(node, node)))
            .named(cluster)
            .nonce(authority::seal::founding_nonce([7; 32]))
            .written_at(START)
            .operators(2, operators(101))
            .cluster();
        let mut files = Remains::default();
        files.add(&RosterChain(cluster.chain().to_vec()));
        Self { cluster, files, clock: START }
    }

    /// Adds a roster whose seal has these entries.
    pub(crate) fn reseal(&mut self, entries: &[Hash], change: impl FnOnce(&mut Roster)) {
        let seal = Seal::new(&entries.iter().copied().collect()).unwrap();
        let mut roster = self.cluster.roster().clone();
        (roster.previous, roster.nonce) = (self.cluster.roster_hash(), seal.nonce());
        roster.version += 1;
        change(&mut roster);
        let signed = SignedRoster(self.signed(Label::SIG_ROSTER, &roster));
        self.cluster = self.cluster.extended(&[signed]).unwrap().unwrap();
        self.files.add(&RosterChain(self.cluster.chain().to_vec()));
        self.files.add_seal(&seal);
    }

    /// Signs an order that no file has yet.
    pub(crate) fn sign(&mut self, predecessor: Hash, action: Action) -> VerifiedOrder {
        self.clock = self.clock.plus(1000);
        let order = Order {
            fingerprint: *self.cluster.fingerprint(),
            roster_version: self.cluster.roster().version,
            roster_hash: self.cluster.roster_hash(),
            issued_at: self.clock,
            expires_at: self.clock.plus(Millis::DAY),
            nonce: [9; 32],
            predecessor,
            action,
        };
        let signed = SignedOrder(self.signed(Label::SIG_ORDER, &order));
        VerifiedOrder::verify(&self.cluster, &signed).unwrap()
    }

    pub(crate) fn order(&mut self, predecessor: Hash, action: Action) -> VerifiedOrder {
        let order = self.sign(predecessor, action);
        self.files.add(order.signed());
        order
    }

    /// Adds an order about a value that states its effect, as commands write it.
    pub(crate) fn change(&mut self, predecessor: Hash, action: Action, effect: Effect) -> Hash {
        let nonce = Lineage { effect, merges: Vec::new() }.to_nonce([9; 6]);
        let order = Order { nonce, ..self.sign(predecessor, action).order().clone() };
        let signed = SignedOrder(self.signed(Label::SIG_ORDER, &order));
        self.files.add(&signed);
        VerifiedOrder::verify(&self.cluster, &signed).unwrap().hash()
    }

    /// Adds the statements of the first roster's nodes about an order.
    pub(crate) fn acknowledge(&mut self, nodes: &[u8], order: Hash, holds: Holds) {
        for node in nodes {
            let pages =
                Acknowledged::sign(&self.cluster, index(*node), &key(*node), &[(order, holds)]);
            self.files.add(&pages[0]);
        }
    }

    pub(crate) fn terms(&self, key: &str, suite: Suite, version: u32) -> CreateKey {
        let nodes = self.cluster.roster().nodes.iter();
        let members = nodes.map(|node| Member { index: node.index, identity: node.identity });
        CreateKey {
            name: name(key),
            version: KeyVersion::new(version).unwrap(),
            suite,
            purpose: suite.purpose(),
            committee: Committee::new(members.collect(), 3).unwrap(),
            q: 5,
            first_number: 1 + u64::from(version - 1) * NUMBERS_PER_ORDER,
            grants: Vec::new(),
            danger_concentrated: false,
            acknowledge_fragile: false,
            rights: Rights::NONE,
        }
    }

    pub(crate) fn create(&mut self, key: &str) -> Epoch {
        self.create_as(Hash::default(), self.terms(key, SUITE, 1))
    }

    pub(crate) fn create_as(&mut self, predecessor: Hash, terms: CreateKey) -> Epoch {
        let version = terms.version.get();
        let birth = Epoch::birth(&self.order(predecessor, Action::CreateKey(terms)), version);
        self.files.add(&birth.record);
        birth
    }

    pub(crate) fn import_rsa(&mut self, name: &str) -> Epoch {
        let mut create = self.terms(name, Suite::FrostEd25519, 1);
        create.committee = create.committee.with_layer(Some(RSA_KEY.public().into())).unwrap();
        let group = create.suite.group();
        let secret = SecretScalar::from_bytes_in(group, &IMPORTED).unwrap();
        let carrier = Polynomial::from_share(create.committee.threshold(), &secret, &[]).unwrap();
        let public_key = *carrier.commit(group).constant_bytes();
        let import = ImportKey { create, public_key, dealer: key(101).public() };
        let birth = Epoch::birth(&self.order(Hash::default(), Action::ImportKey(import)), 1);
        self.files.add(&birth.record);
        birth
    }

    /// Creates a hybrid key that decrypts.
    pub(crate) fn create_hybrid(&mut self, key: &str, nodes: &[u8], threshold: u16) -> Epoch {
        let committee = committee(nodes, threshold).into_hybrid().unwrap();
        let q = nodes.len().try_into().unwrap();
        self.create_as(Hash::default(), CreateKey { committee, q, ..self.terms(key, SUITE, 1) })
    }

    /// Creates a key that three disks still hold.
    pub(crate) fn create_held(&mut self, key: &str) -> Epoch {
        let birth = self.create(key);
        self.list(&[1, 2, 3], &[&birth]);
        birth
    }

    pub(crate) fn create_every_suite(&mut self) -> Vec<Epoch> {
        let create = |suite: &Suite| {
            let terms = self.terms(&format!("key-{}", suite.code()), *suite, 1);
            self.create_as(Hash::default(), terms)
        };
        Suite::ALL.iter().map(create).collect()
    }

    /// Refreshes an epoch. No file has the order or the record yet.
    pub(crate) fn refresh(&mut self, parent: &Epoch) -> Epoch {
        self.reshare(parent, parent.public().committee.clone())
    }

    pub(crate) fn reshare(&mut self, parent: &Epoch, committee: Committee) -> Epoch {
        let before = parent.public();
        let number = before.epoch.number + NUMBERS_PER_ORDER;
        let reshare = Reshare {
            name: before.key.clone(),
            version: before.version,
            newest: before.version,
            suite: before.suite,
            purpose: before.purpose,
            public_key: *before.public_key(),
            committee: committee.clone(),
            q: committee.size().try_into().unwrap(),
            first_number: number,
            grace: 0,
            repeat: None,
            danger_concentrated: false,
            acknowledge_fragile: false,
        };
        let order = self.sign(before.order, Action::Reshare(reshare));
        let epoch = EpochName { number, bundle: order.hash() };
        let public = EpochPublic { epoch, parent: Some(before.epoch), committee, ..before.clone() };
        Epoch::new(&order, public, parent.secret.clone())
    }

    /// Adds the offers of disks that hold these epochs.
    pub(crate) fn list(&mut self, nodes: &[u8], epochs: &[&Epoch]) {
        for node in nodes {
            self.list_shares(&key(*node), &shares(*node, epochs));
        }
    }

    pub(crate) fn list_shares(&mut self, node: &IdentityKey, shares: &[Share]) {
        shares.iter().for_each(|share| self.files.add(&share.public));
        let inventory = Inventory {
            fingerprint: *self.cluster.fingerprint(),
            log_length: 17,
            logged_at: self.clock,
            shares: shares.iter().map(|share| share.prove(&node.public()).unwrap()).collect(),
        };
        self.files.add(&SignedInventory::sign(inventory, node));
    }

    pub(crate) fn decree(&self, order: BackupOrder) -> SignedDecree {
        let decree = Decree::new(&self.cluster, self.clock, Millis::DAY, Decreed::Backup(order));
        SignedDecree(self.signed(Label::SIG_DECREE, &decree))
    }

    /// Orders backups to two of four custodians.
    pub(crate) fn order_backups(&mut self, number: u8) -> Generation {
        let cards = (1..=4).zip(PLACES).map(|(at, place)| card(10 * (number - 1) + at, place));
        let ends_at = START.plus(365 * Millis::DAY);
        let generation = Generation::new(number.into(), 2, cards.collect(), ends_at).unwrap();
        self.files.add(&Paper::Decree(self.decree(backup_order(generation.clone()))));
        generation
    }

    /// Returns a node's backup, which no file has yet.
    pub(crate) fn parcel(&self, generation: &Generation, node: u8, epochs: &[&Epoch]) -> Parcel {
        let shares = shares(node, epochs);
        generation.deal(&self.cluster, &key(node), &shares, self.clock, &mut Constant(0)).remove(0)
    }

    pub(crate) fn back_up(&mut self, generation: &Generation, nodes: &[u8], epochs: &[&Epoch]) {
        epochs.iter().for_each(|epoch| self.files.add(epoch.public()));
        for node in nodes {
            self.files.add(&self.parcel(generation, *node, epochs));
        }
    }

    pub(crate) fn survey(&self) -> Survey {
        Survey::new(self.cluster.clone(), &self.files, &[])
    }

    /// Plans a recovery onto five new nodes, and returns the plan with its file.
    pub(crate) fn plan(&self, choices: Choices) -> Result<(Plan, Remains), PlanError> {
        let mut file = self.files.clone();
        let identities = 10 * self.cluster.roster().version as u8;
        (1..=5).for_each(|node| file.add(&berth(node, identities + node)));
        let plan = Plan::write(&self.cluster, &mut file, choices)?;
        let mut copy = Remains::default();
        assert_eq!(copy.add_volume(&file.to_volume()), None);
        Ok((plan, copy))
    }

    pub(crate) fn recover(&self) -> Ordered {
        self.recover_with(choices())
    }

    /// Has two operators sign a plan.
    pub(crate) fn recover_with(&self, choices: Choices) -> Ordered {
        let now = choices.now;
        let (plan, mut files) = self.plan(choices).unwrap();
        self.quorum().for_each(|operator| files.add(&plan.sign(&operator)));
        Ordered::new(&self.cluster, files, now)
    }

    fn quorum(&self) -> impl Iterator<Item = IdentityKey> {
        self.cluster.roster().operators[..2].iter().map(|operator| key_of(&operator.key))
    }

    pub(crate) fn signed(&self, label: Label, body: &impl Format) -> Signed {
        let mut signed = Signed::unsigned(body.to_bytes());
        self.quorum().for_each(|key| signed.sign(&key, label, self.cluster.fingerprint()));
        signed
    }
}

/// A recovery that a quorum has signed.
pub(crate) struct Ordered {
    known: Cluster,
    pub(crate) recovery: Recovery,
    pub(crate) consent: Consent,
    pub(crate) files: Remains,
}

impl Ordered {
    pub(crate) fn new(known: &Cluster, files: Remains, now: Millis) -> Self {
        let recovery = Plan::read(known, &files).unwrap().into_recovery(&files).unwrap();
        let consent = Consent::read(&files, now).unwrap();
        Self { known: known.clone(), recovery, consent, files }
    }

    pub(crate) fn deal(&self, node: &IdentityKey, shares: &[Share]) -> Parcel {
        let dealt = self.consent.deal_shares(&self.known, node, shares, NOW, &mut Constant(0));
        dealt.unwrap().remove(0)
    }

    pub(crate) fn disks(&self, nodes: &[u8], epochs: &[&Epoch]) -> Vec<Parcel> {
        nodes.iter().map(|node| self.deal(&key(*node), &shares(*node, epochs))).collect()
    }

    pub(crate) fn custodians(&self, custodians: &[u8]) -> Vec<Parcel> {
        let deal = |custodian: &u8| {
            let seed = seed(*custodian);
            self.consent.deal_backup(&seed, &self.files, NOW, &mut Constant(0)).unwrap().0
        };
        custodians.iter().flat_map(deal).collect()
    }
}

pub(crate) fn backup_order(generation: Generation) -> BackupOrder {
    BackupOrder {
        revision: generation.number().into(),
        generation: Some(generation),
        coverage: Coverage::all(),
        danger_concentrated: false,
        acknowledge_fragile: false,
    }
}

fn shares(node: u8, epochs: &[&Epoch]) -> Vec<Share> {
    epochs.iter().map(|epoch| epoch.share(node)).collect()
}
