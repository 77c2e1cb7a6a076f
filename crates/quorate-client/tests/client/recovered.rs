//! After a recovery a client accuses nobody, and its pins give way by themselves.

use crate::{
    cluster::{
        CLIENT, Coordinator, Fake, NOW, context, epoch, extend, fake, index, key, record_of,
    },
    node::Node,
};
use quorate_client::{
    Client, Error, ErrorKind,
    transport::{BoxFuture, KeyStates, Question, Records, Replies, Transport},
};
use quorate_crypto::{IdentityKey, SecretScalar, hash::Label};
use quorate_rpc::{Deadline, Fault, FaultKind, v1::SealRequest};
use quorate_types::{authority::Seal, *};
use std::sync::{Arc, Mutex, MutexGuard};

/// A coordinator that survives the recovery.
struct Survivor(Mutex<Shown>);

struct Shown {
    nodes: Arc<Fake>,
    cluster: Cluster,
    seal: Option<Seal>,
    births: Vec<KeyRecord>,
    states: Vec<SignedOrder>,
    access: Vec<SignedOrder>,
}

fn successor(node: NodeIndex) -> IdentityKey {
    key(10 + node.get() as u8)
}

impl Survivor {
    /// Returns a cluster with the keys "demo" and "other", and its client.
    fn start() -> (Arc<Self>, Client) {
        let nodes = fake();
        let cluster = nodes.cluster.clone();
        let builder = Client::builder().identity(key(CLIENT)).cluster(cluster.clone());
        let births = nodes.keys[..2].iter().map(|key| key.record(0)).collect();
        let shown = Shown { nodes, cluster, seal: None, births, states: vec![], access: vec![] };
        let survivor = Arc::new(Self(Mutex::new(shown)));
        let builder = builder.clock(|| NOW).transport(Arc::clone(&survivor) as Arc<dyn Transport>);
        (survivor, builder.build().unwrap())
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.0.lock().unwrap()
    }

    /// Replaces every node. Saves only version 1 of "demo" and the orders in `carried`.
    fn recover(&self, carried: &[SignedOrder]) {
        let mut shown = self.shown();
        shown.births.truncate(1);
        let hash =
            |order: &SignedOrder| VerifiedOrder::verify(&shown.cluster, order).unwrap().hash();
        let entries = carried.iter().map(hash).chain([shown.births[0].certificate.hash()]);
        let seal = Seal::new(&entries.collect()).unwrap();
        let cluster = extend(&shown.cluster, |roster| {
            roster.nonce = seal.nonce();
            for node in &mut roster.nodes {
                node.identity = successor(node.index).public();
            }
        });
        let keys = Arc::new(Vec::new());
        let node = |i| Node::new(i, successor(i), *cluster.fingerprint(), Arc::clone(&keys));
        let nodes = (1..=5).map(index).map(node).collect();
        let (behaviours, quirks) = (Mutex::default(), Mutex::default());
        let nodes = Arc::new(Fake { cluster: cluster.clone(), keys, nodes, behaviours, quirks });
        let births = shown.births.clone();
        let access = carried.to_vec();
        *shown = Shown { nodes, cluster, seal: Some(seal), births, states: vec![], access };
    }

    fn order(&self, action: Action) -> SignedOrder {
        let cluster = self.shown().cluster.clone();
        let order = Order {
            fingerprint: *cluster.fingerprint(),
            roster_version: cluster.roster().version,
            roster_hash: cluster.roster_hash(),
            issued_at: NOW,
            expires_at: NOW.plus(Millis::DAY),
            nonce: [7; 32],
            predecessor: Hash::default(),
            action,
        };
        let mut signed = Signed::unsigned(order.to_bytes());
        signed.sign(&key(101), Label::SIG_ORDER, cluster.fingerprint());
        SignedOrder(signed)
    }

    fn state(&self, name: &str, revision: u64, aliases: &[&str]) -> SignedOrder {
        let aliases = aliases.iter().map(|alias| alias.parse().unwrap()).collect();
        let initial = SetKeyState::initial(name.parse().unwrap());
        self.order(Action::SetKeyState(SetKeyState { revision, aliases, ..initial }))
    }

    fn access(&self, revision: u64) -> SignedOrder {
        let name = "demo".parse().unwrap();
        self.order(Action::SetAccess(SetAccess { name, revision, grants: Vec::new() }))
    }

    /// Has the current nodes create version 2 of "demo".
    fn rotate(&self) {
        let cluster = self.shown().cluster.clone();
        let first = VerifiedOrder::verify(&cluster, &self.shown().births[0].order).unwrap();
        let member = |node: &NodeEntry| Member { index: node.index, identity: node.identity };
        let order = self.order(Action::CreateKey(CreateKey {
            version: KeyVersion::new(2).unwrap(),
            committee: Committee::new(cluster.roster().nodes.iter().map(member).collect(), 3)
                .unwrap(),
            first_number: 2049,
            ..first.create_key().unwrap().clone()
        }));
        let verified = VerifiedOrder::verify(&cluster, &order).unwrap();
        let public = epoch(&verified, &SecretScalar::random(&mut rand::rng()), None).public;
        let mut record = record_of(order, public.clone());
        if cluster.roster().version > 1 {
            let nodes = || (1..=5).map(index);
            record.actives = nodes().map(|i| public.sign_active(i, &successor(i))).collect();
            record.certificate.receipts =
                nodes().map(|i| public.sign_receipt(i, &successor(i))).collect();
        }
        self.shown().births.push(record);
    }
}

fn ready<'a, T: Send + 'a>(result: Result<T, Fault>) -> BoxFuture<'a, Result<T, Fault>> {
    Box::pin(std::future::ready(result))
}

fn not_found() -> Fault {
    Fault::new(FaultKind::NotFound, "not here")
}

impl Transport for Survivor {
    fn party(&self) -> String {
        "survivor".into()
    }

    fn rosters(&self, _: Deadline) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Fault>> {
        ready(Ok(self.shown().cluster.chain().iter().map(Format::to_bytes).collect()))
    }

    fn seal_part(
        &self,
        request: SealRequest,
        _: Seal,
        _: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        ready(self.shown().seal.as_ref().and_then(|s| s.part(request.part)).ok_or_else(not_found))
    }

    fn key(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
        _: bool,
        _: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Records>, Fault>> {
        let is_asked = |birth: &&KeyRecord| {
            let public = &birth.certificate.public;
            public.key == name && version.is_none_or(|version| version == public.version)
        };
        let birth = self.shown().births.iter().rfind(is_asked).map(Format::to_bytes);
        ready(
            birth.map(|birth| vec![Records { birth, ..Records::default() }]).ok_or_else(not_found),
        )
    }

    fn key_state(&self, _: KeyName, _: Deadline) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        let orders = self.shown().states.iter().map(Format::to_bytes).collect();
        ready(Ok(KeyStates { orders, nodes: Vec::new() }))
    }

    fn access(&self, _: KeyName, _: Deadline) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Fault>> {
        ready(Ok(self.shown().access.iter().map(Format::to_bytes).collect()))
    }

    fn evaluate(
        &self,
        question: Question,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Replies, Fault>> {
        let relay = Coordinator::honest("survivor", &self.shown().nodes);
        Box::pin(async move { relay.evaluate(question, deadline).await })
    }
}

#[tokio::test]
async fn lost_version_gives_way() {
    let (cluster, client) = Survivor::start();
    cluster.rotate();
    let lost = client.key("demo").await.unwrap();
    let ciphertext = client.encrypt(&lost, b"secret", &context()).await.unwrap();
    cluster.recover(&[]);

    let saved = client.key("demo").await.unwrap();
    assert_eq!((lost.version().get(), saved.version().get()), (2, 1));
    assert!(client.is_void(&lost) && !client.is_void(&saved));
    client.encrypt(&saved, b"secret", &context()).await.unwrap();
    let error = client.encrypt(&lost, b"secret", &context()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::UnknownKey, "{error}");
    assert_eq!(error.code(), "version_lost");
    assert_eq!(error.lost_version(), Some((lost.name().clone(), lost.version())));
    let error = client.decrypt(&ciphertext, &context()).await.unwrap_err();
    assert!(error.to_string().contains("lost before a recovery"), "{error}");

    cluster.rotate();
    let again = client.key("demo").await.unwrap();
    assert_eq!(again.version(), lost.version());
    assert_ne!(again.public().public_key(), lost.public().public_key());
    assert!(client.version_status(&lost).await.unwrap().is_retired);
    assert!(!client.version_status(&again).await.unwrap().is_retired);
}

#[tokio::test]
async fn replies_of_new_nodes_accuse_nobody() {
    for (name, kind) in [("demo", ErrorKind::NoQuorum), ("other", ErrorKind::UnknownKey)] {
        let (cluster, client) = Survivor::start();
        let ciphertext = client.key(name).await.unwrap().encrypt(b"secret", &context()).unwrap();
        client.decrypt(&ciphertext, &context()).await.unwrap();
        cluster.recover(&[]);
        let error = client.decrypt(&ciphertext, &context()).await.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
}

#[tokio::test]
async fn lost_key_releases_its_state_and_alias() {
    let (cluster, client) = Survivor::start();
    let before = cluster.state("other", 7, &["prod"]);
    cluster.shown().states = vec![before.clone()];
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "other");
    cluster.recover(&[]);

    assert!(matches!(client.key("prod").await, Err(Error::UnknownKey { .. })));
    assert!(client.pinned_key("prod").unwrap().is_none());
    let states =
        vec![before, cluster.state("demo", 2_000_000, &["prod"]), cluster.state("other", 1, &[])];
    cluster.shown().states = states;
    assert_eq!(client.key("prod").await.unwrap().name().as_str(), "demo");
    assert_eq!(client.key_state("other").await.unwrap().state.revision, 1);
}

#[tokio::test]
async fn saved_key_gets_no_earlier_state() {
    let (cluster, client) = Survivor::start();
    let (first, second) = (cluster.state("demo", 1, &[]), cluster.state("demo", 2, &[]));
    cluster.shown().states = vec![second];
    client.key("demo").await.unwrap();
    client.key_state("demo").await.unwrap();
    cluster.recover(&[]);

    cluster.shown().states = vec![first];
    let error = client.key_state("demo").await.unwrap_err();
    assert!(error.to_string().contains("not back yet"), "{error}");
    let hold = cluster.state("demo", 2_000_000, &[]);
    cluster.shown().states = vec![hold];
    assert_eq!(client.key_state("demo").await.unwrap().state.revision, 2_000_000);
}

#[tokio::test]
async fn only_carried_grants_bind_the_new_nodes() {
    for is_carried in [false, true] {
        let (cluster, client) = Survivor::start();
        let orders = [cluster.access(1), cluster.access(2)];
        cluster.shown().access = orders.to_vec();
        assert_eq!(client.access("demo").await.unwrap().access.revision, 2);
        cluster.recover(&orders[..=usize::from(is_carried)]);

        cluster.shown().access.truncate(1);
        let shown = client.access("demo").await.map(|shown| shown.access.revision);
        let expected = if is_carried { Err(ErrorKind::Tampering) } else { Ok(1) };
        assert_eq!(shown.map_err(|error| error.kind()), expected);
    }
}
