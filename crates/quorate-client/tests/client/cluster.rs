//! Five fake nodes in five jurisdictions, two keys, and coordinators that can cheat.

use crate::node::{Behaviour, Node};
use quorate_client::{
    Client, ClientBuilder,
    transport::{
        BoxFuture, Details, KeyStates, NodeSaid, Question, Records, Replies, Reply, Transport,
    },
};
use quorate_crypto::{SecretScalar, Threshold, hash::Label, sharing::Polynomial, tdh2::Divisor};
use quorate_fixtures::{Genesis, next_cluster, node_entries, operator_entry, signed_cluster};
use quorate_rpc::{Deadline, Fault, FaultKind};
use quorate_types::*;
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicUsize, Ordering},
};

pub(crate) use quorate_fixtures::key;

pub(crate) const NOW: Millis = Millis(1_760_000_000_000);
pub(crate) const CLIENT: u8 = 50;

pub(crate) fn index(i: u16) -> NodeIndex {
    NodeIndex::new(i).unwrap()
}

/// A key with two epochs of one secret.
pub(crate) struct KeyMaterial {
    pub(crate) name: KeyName,
    pub(crate) order: SignedOrder,
    /// Moves the shares to the second epoch.
    pub(crate) moves: SignedOrder,
    pub(crate) epochs: [Epoch; 2],
}

pub(crate) struct Epoch {
    pub(crate) public: EpochPublic,
    pub(crate) polynomial: Polynomial,
}

/// The fake cluster, with the behaviour of each node.
pub(crate) struct Fake {
    pub(crate) cluster: Cluster,
    pub(crate) keys: Arc<Vec<KeyMaterial>>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) behaviours: Mutex<[Behaviour; 5]>,
    pub(crate) quirks: Mutex<Quirks>,
}

/// The ways in which the fake gRPC servers deviate from their usual responses.
#[derive(Default)]
pub(crate) struct Quirks {
    /// The number of coming roster chains to which nodes append junk.
    pub(crate) padded_chains: usize,
    /// Whether the step "done" comes without a record.
    pub(crate) omits_record: bool,
    /// If not 0, every list consists of this many empty pages.
    pub(crate) empty_pages: u64,
}

/// 3 of 5; "demo" and "other" decrypt, "ids" derives, "release" signs, "vault" wraps.
pub(crate) fn fake() -> Arc<Fake> {
    fake_of(&genesis())
}

pub(crate) fn fake_of(roster: &Roster) -> Arc<Fake> {
    let cluster = cluster_of(roster);
    let ids = order(&cluster, "ids", 3, Purpose::Derive);
    let release = order(&cluster, "release", 3, Purpose::Sign);
    let vault = order(&cluster, "vault", 3, Purpose::Wrap);
    let keys = Arc::new(vec![
        material(&cluster, "demo", 3),
        material(&cluster, "other", 3),
        material_of(&cluster, ids),
        material_of(&cluster, release),
        material_of(&cluster, vault),
    ]);
    let node = |i| Node::new(index(i), key(i as u8), *cluster.fingerprint(), Arc::clone(&keys));
    Arc::new(Fake {
        nodes: (1..=5).map(node).collect(),
        behaviours: Mutex::default(),
        quirks: Mutex::default(),
        keys,
        cluster,
    })
}

pub(crate) fn genesis() -> Roster {
    let places = [("A", "DE"), ("B", "CH"), ("C", "NO"), ("D", "CA"), ("E", "JP")];
    Genesis::of(node_entries(&places))
        .named("fake")
        .written_at(NOW)
        .operators(1, [operator_entry("operator-1", 101)])
        .roster()
}

pub(crate) fn cluster_of(roster: &Roster) -> Cluster {
    signed_cluster(roster, &[101])
}

/// The next version of a cluster's roster: `change` and the operator's signature.
pub(crate) fn extend(cluster: &Cluster, change: impl FnOnce(&mut Roster)) -> Cluster {
    next_cluster(cluster, &[101], change)
}

/// An operator's order for a key with threshold `t`.
pub(crate) fn order(cluster: &Cluster, name: &str, t: u16, purpose: Purpose) -> SignedOrder {
    let member = |i: u16| Member { index: index(i), identity: key(i as u8).public() };
    let create = CreateKey {
        name: name.parse().unwrap(),
        version: KeyVersion::FIRST,
        suite: purpose.suite(),
        purpose,
        committee: Committee::new((1..=5).map(member).collect(), t).unwrap(),
        q: 5,
        first_number: 1,
        grants: Vec::new(),
        danger_concentrated: false,
        acknowledge_fragile: false,
        rights: Rights::NONE,
    };
    let order = Order {
        fingerprint: *cluster.fingerprint(),
        roster_version: cluster.roster().version,
        roster_hash: cluster.roster_hash(),
        issued_at: NOW,
        expires_at: NOW.plus(Millis::DAY),
        nonce: [9; 32],
        predecessor: Hash::default(),
        action: Action::CreateKey(create),
    };
    let mut signed = Signed::unsigned(order.to_bytes());
    signed.sign(&key(101), Label::SIG_ORDER, cluster.fingerprint());
    SignedOrder(signed)
}

pub(crate) fn material(cluster: &Cluster, name: &str, t: u16) -> KeyMaterial {
    material_of(cluster, order(cluster, name, t, Purpose::Decrypt))
}

/// The key that an order makes, with both its epochs.
pub(crate) fn material_of(cluster: &Cluster, signed: SignedOrder) -> KeyMaterial {
    let verified = VerifiedOrder::verify(cluster, &signed).unwrap();
    let name = verified.create_key().unwrap().name.clone();
    let secret = SecretScalar::random(&mut rand::rng());
    let first = epoch(&verified, &secret, None);
    let moves = reshare(cluster, &verified, &first.public);
    let moved = VerifiedOrder::verify(cluster, &moves).unwrap();
    let second = epoch(&moved, &secret, Some(first.public.epoch));
    KeyMaterial { name, order: signed, moves, epochs: [first, second] }
}

/// The order that refreshes a key.
fn reshare(cluster: &Cluster, born: &VerifiedOrder, public: &EpochPublic) -> SignedOrder {
    let create = born.create_key().unwrap();
    let to = Reshare {
        name: create.name.clone(),
        version: create.version,
        newest: create.version,
        suite: create.suite,
        purpose: create.purpose,
        public_key: *public.public_key(),
        committee: create.committee.clone(),
        q: create.q,
        first_number: 1025,
        grace: 0,
        repeat: None,
        danger_concentrated: false,
        acknowledge_fragile: false,
    };
    let action = Action::Reshare(to);
    let order = Order { action, predecessor: born.hash(), ..born.order().clone() };
    let mut signed = Signed::unsigned(order.to_bytes());
    signed.sign(&key(101), Label::SIG_ORDER, cluster.fingerprint());
    SignedOrder(signed)
}

pub(crate) fn epoch(
    order: &VerifiedOrder,
    secret: &SecretScalar,
    parent: Option<EpochName>,
) -> Epoch {
    let create = order.terms().unwrap();
    let number = create.first_number;
    let t = Threshold::new(create.committee.threshold().get(), 5).unwrap();
    let polynomial = Polynomial::random(t, secret, &mut rand::rng()).unwrap();
    let public = EpochPublic {
        fingerprint: order.order().fingerprint,
        key: create.name.clone(),
        version: create.version,
        suite: create.suite,
        purpose: create.purpose,
        epoch: EpochName { number, bundle: Hash([number as u8; 32]) },
        parent,
        context: Hash([0xc0; 32]),
        order: order.hash(),
        committee: create.committee.clone(),
        commitments: polynomial.commit(create.suite.group()).bytes().to_vec(),
    };
    Epoch { public, polynomial }
}

impl KeyMaterial {
    /// The record of an epoch, with the signatures of all nodes.
    pub(crate) fn record(&self, epoch: usize) -> KeyRecord {
        let order = if epoch == 0 { &self.order } else { &self.moves };
        record_of(order.clone(), self.epochs[epoch].public.clone())
    }
}

pub(crate) fn record_of(order: SignedOrder, public: EpochPublic) -> KeyRecord {
    let receipts = (1..=5).map(|i| public.sign_receipt(index(i), &key(i as u8))).collect();
    let actives = (1..=5).map(|i| public.sign_active(index(i), &key(i as u8))).collect();
    KeyRecord { order, certificate: Certificate { public, receipts }, actives }
}

impl Fake {
    pub(crate) fn behave(&self, node: usize, behaviour: Behaviour) {
        self.behaviours.lock().unwrap()[node - 1] = behaviour;
    }

    fn material(&self, name: &KeyName) -> Option<&KeyMaterial> {
        self.keys.iter().find(|k| k.name == *name)
    }

    /// A client through the given coordinators, with its pins in memory.
    pub(crate) fn client(self: &Arc<Self>, coordinators: &[Arc<Coordinator>]) -> Client {
        self.builder(coordinators).build().unwrap()
    }

    pub(crate) fn builder(self: &Arc<Self>, coordinators: &[Arc<Coordinator>]) -> ClientBuilder {
        let builder =
            Client::builder().identity(key(CLIENT)).cluster(self.cluster.clone()).clock(|| NOW);
        coordinators.iter().fold(builder, |b, c| b.transport(Arc::clone(c) as Arc<dyn Transport>))
    }

    pub(crate) fn coordinator(self: &Arc<Self>, name: &str) -> Arc<Coordinator> {
        Arc::new(Coordinator::honest(name, self))
    }
}

type Tamper<T> = Box<dyn Fn(&mut T) + Send + Sync>;

/// A coordinator: honest unless it is given something to tamper with.
pub(crate) struct Coordinator {
    name: String,
    pub(crate) fake: Arc<Fake>,
    pub(crate) down: bool,
    /// Whether this transport represents the nodes themselves, without a coordinator.
    pub(crate) direct: bool,
    pub(crate) denies_keys: bool,
    /// Shows no record, as to a revoked client.
    pub(crate) denies_caller: bool,
    pub(crate) record: Option<Tamper<KeyRecord>>,
    /// The retire certificate that it shows, once shares have moved.
    pub(crate) newest: std::sync::Mutex<Option<Vec<u8>>>,
    exports: Mutex<Vec<Vec<u8>>>,
    pub(crate) rosters: Vec<Vec<u8>>,
    /// The orders about key states that it serves, each under the key's name and aliases.
    pub(crate) states: Mutex<Vec<SignedOrder>>,
    /// The nodes' reports about the destruction of a key.
    pub(crate) receipts: Mutex<Vec<DestroyedReceipt>>,
    pub(crate) question: Option<Tamper<Question>>,
    /// The divisor that it relays in place of the client's.
    pub(crate) divisor: Option<Divisor>,
    pub(crate) replies: Option<Tamper<Replies>>,
    pub(crate) details: Option<Tamper<Details>>,
    /// The number of questions that it relays before it times out.
    pub(crate) most: usize,
    /// Whether it takes a moment to carry a request for one-time keys.
    pub(crate) wraps_slowly: bool,
    /// The number of relayed questions.
    pub(crate) asked: AtomicUsize,
    /// The number of requests for a key's record.
    pub(crate) keys_asked: AtomicUsize,
}

impl Coordinator {
    pub(crate) fn honest(name: &str, fake: &Arc<Fake>) -> Self {
        Self {
            name: name.into(),
            fake: Arc::clone(fake),
            down: false,
            direct: false,
            denies_keys: false,
            denies_caller: false,
            record: None,
            newest: std::sync::Mutex::default(),
            exports: Mutex::default(),
            rosters: fake.cluster.chain().iter().map(Format::to_bytes).collect(),
            states: Mutex::default(),
            receipts: Mutex::default(),
            question: None,
            divisor: None,
            replies: None,
            details: None,
            most: usize::MAX,
            wraps_slowly: false,
            asked: AtomicUsize::new(0),
            keys_asked: AtomicUsize::new(0),
        }
    }

    /// Sets the export orders that it reports for every key.
    pub(crate) fn tell_exports(&self, orders: Vec<Vec<u8>>) {
        *self.exports.lock().unwrap() = orders;
    }

    fn up(&self) -> Result<(), Fault> {
        if self.down { Err(Fault::unavailable("connection refused")) } else { Ok(()) }
    }

    async fn carry(
        &self,
        mut question: Question,
        divisor: Divisor,
    ) -> Result<(Replies, Details), Fault> {
        self.up()?;
        if self.wraps_slowly
            && HeadWithClaims::from_bytes(&question.head).unwrap().head.operation == Operation::Wrap
        {
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        }
        if self.asked.fetch_add(1, Ordering::Relaxed) >= self.most {
            return Err(Fault::new(FaultKind::DeadlineExceeded, "too little is left"));
        }
        if let Some(tamper) = &self.question {
            tamper(&mut question);
        }
        let behaviours = *self.fake.behaviours.lock().unwrap();
        let (mut replies, mut details) = (Replies::default(), Details::new());
        for (node, behaviour) in self.fake.nodes.iter().zip(behaviours) {
            if question.avoid.contains(&node.index) || replies.answers.len() == question.want {
                continue;
            }
            let number = u32::from(node.index.get());
            let signs = || HeadWithClaims::from_bytes(&question.head).unwrap().head.operation;
            let leaves = behaviour == Behaviour::Leaves && signs() == Operation::Sign;
            if behaviour == Behaviour::Down || leaves {
                replies.failures.push((number, "unreachable".into()));
                continue;
            }
            let outcome = node.evaluate(
                behaviour,
                &question.head,
                &question.signature,
                &question.items,
                self.divisor.unwrap_or(divisor),
            );
            replies.answers.push(Reply { node: number, outcome, also: Vec::new() });
            details.extend(node.detail(behaviour, &question.head).map(|detail| (number, detail)));
        }
        if let Some(tamper) = &self.replies {
            tamper(&mut replies);
        }
        if let Some(tamper) = &self.details {
            tamper(&mut details);
        }
        Ok((replies, details))
    }
}

impl Transport for Coordinator {
    fn party(&self) -> String {
        self.name.clone()
    }

    fn is_relay(&self) -> bool {
        !self.direct
    }

    fn rosters(&self, _: Deadline) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Fault>> {
        Box::pin(async { self.up().map(|()| self.rosters.clone()) })
    }

    fn key(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
        _: bool,
        _: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Records>, Fault>> {
        Box::pin(async move {
            self.up()?;
            self.keys_asked.fetch_add(1, Ordering::Relaxed);
            if self.denies_caller {
                return Err(Fault::stranger());
            }
            let unknown = || Fault::new(FaultKind::NotFound, "no such key");
            if self.denies_keys || version.is_some_and(|v| v != KeyVersion::FIRST) {
                return Err(unknown());
            }
            let mut record = self.fake.material(&name).ok_or_else(unknown)?.record(0);
            if let Some(tamper) = &self.record {
                tamper(&mut record);
            }
            let newest = self.newest.lock().unwrap().clone().unwrap_or_default();
            let exports = self.exports.lock().unwrap().clone();
            Ok(vec![Records { birth: record.to_bytes(), newest, exports }])
        })
    }

    fn key_state(&self, name: KeyName, _: Deadline) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        Box::pin(async move {
            self.up()?;
            let of_name = |signed: &&SignedOrder| {
                let order = Order::from_bytes(&signed.0.body).unwrap();
                let Action::SetKeyState(state) = order.action else { return true };
                state.name == name || state.aliases.contains(&name)
            };
            let states = self.states.lock().unwrap();
            let orders = states.iter().filter(of_name).map(Format::to_bytes).collect();
            let said = |receipt: &DestroyedReceipt| NodeSaid {
                node: receipt.node,
                revision: 1,
                receipt: receipt.to_bytes(),
                reason: String::new(),
            };
            let nodes = self.receipts.lock().unwrap().iter().map(said).collect();
            Ok(KeyStates { orders, nodes })
        })
    }

    fn evaluate(&self, question: Question, _: Deadline) -> BoxFuture<'_, Result<Replies, Fault>> {
        Box::pin(async move { Ok(self.carry(question, Divisor::ONE).await?.0) })
    }

    fn evaluate_divided(
        &self,
        question: Question,
        _: Vec<Vec<u8>>,
        divisor: Divisor,
        _: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        Box::pin(self.carry(question, divisor))
    }
}

pub(crate) fn context() -> EncryptionContext {
    EncryptionContext::new([("app".into(), "payroll".into())].into()).unwrap()
}

/// One coordinator, one client, and a ciphertext under "demo".
pub(crate) async fn sealed(plaintext: &[u8]) -> (Arc<Fake>, Client, Vec<u8>) {
    let fake = fake();
    let client = fake.client(&[fake.coordinator("coordinator")]);
    let ciphertext = client.key("demo").await.unwrap().encrypt(plaintext, &context()).unwrap();
    (fake, client, ciphertext)
}
