//! Applications that use keys through the SDK.

use super::{World, time::now};
use crate::step::{Name, Node, Nodes, Scheme, User};
use quorate_client::{
    CacheLimits, Claims, Client, DataKeyCache, Deadline, EncryptionContext, Error, Fault, Home,
    Key, KeyName, KeyVersion, NodeIndex, NodesTransport, rsa,
    transport::{BoxFuture, Details, KeyStates, Question, Replies, ReplyOutcome, Transport},
    types::authority::Seal,
};
use quorate_rpc::v1;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

pub(crate) const MESSAGE: &[u8] = b"salaries";
const CACHE: CacheLimits =
    CacheLimits { max_age: Duration::from_secs(3600), max_uses: 1000, max_entries: 64 };

/// What an application has stored with a key version.
pub(crate) struct Data {
    pub(crate) key: Key,
    /// A ciphertext or a derived secret. Of a key that signs, only the public key is kept.
    pub(crate) bytes: Option<Vec<u8>>,
    /// How often each client has decrypted the ciphertext, by its public key.
    pub(crate) decryptions: BTreeMap<String, usize>,
}

pub(crate) struct Application {
    /// Works through the coordinator.
    pub(crate) client: Client,
    pub(crate) cache: DataKeyCache,
    /// Works through the survey.
    surveyor: Client,
    survey: Arc<Survey>,
}

impl Application {
    /// Keeps the client and cache of one that is `running`: applications run for years.
    pub(crate) fn open(
        world: &World,
        user: User,
        operator: &str,
        running: Option<Self>,
    ) -> Result<Self, Error> {
        let home = world.path(&home(user));
        let operator = Home::open(world.path(operator))?;
        let (cluster, identity) = (operator.cluster(), Home::open(&home)?.identity(None)?);
        let survey = Arc::new(Survey {
            reader: NodesTransport::new(&operator.identity(None)?, cluster.roster())?,
            nodes: NodesTransport::new(&identity, cluster.roster())?,
            asked: Mutex::default(),
            served: Mutex::default(),
        });
        let claims = Claims::from_pairs(user.caller().map(|caller| ("caller", caller)))
            .expect("a valid claim");
        let builder = || Client::builder().home(&home).clock(now);
        let (client, cache) = match running {
            Some(Self { client, cache, .. }) => (client, cache),
            None => {
                let client = builder().build()?.with_claims(claims.clone());
                (client.clone(), DataKeyCache::new(client, CACHE)?)
            }
        };
        let state = tempfile::tempdir_in(&world.dir).expect("a scratch folder").keep();
        let surveyor = builder().state(state).cluster(cluster.clone()).transport(survey.clone());
        Ok(Self { client, cache, surveyor: surveyor.build()?.with_claims(claims), survey })
    }

    /// Looks a version up, also one that this user may not see. It follows no state, so the nodes decide.
    pub(crate) async fn key(&self, name: Name, version: u32) -> Result<Key, Error> {
        let version = KeyVersion::new(version).expect("versions begin at 1");
        self.surveyor.version_record(&name.to_string(), version).await
    }

    /// Sends one use to each of these nodes. Returns those that serve it, and its result.
    pub(crate) async fn survey(
        &self,
        nodes: Vec<Node>,
        scheme: Scheme,
        data: &mut Data,
    ) -> (Nodes, Result<bool, Error>) {
        *self.survey.asked.lock().expect("no panic") = nodes;
        let result = data.open(&self.surveyor, scheme).await;
        (std::mem::take(&mut self.survey.served.lock().expect("no panic")), result)
    }
}

pub(crate) fn home(user: User) -> String {
    user.party().map_or("machine".into(), |party| party.to_string())
}

impl Data {
    /// Returns whether a client can decrypt a new ciphertext that has no context.
    pub(crate) async fn opens_without_context(&self, client: &Client) -> bool {
        let none = &EncryptionContext::default();
        let Ok(sealed) = client.encrypt(&self.key, MESSAGE, none).await else { return false };
        client.decrypt(&sealed, none).await.is_ok()
    }

    /// Uses the key, and returns whether the result is right. The first use stores the data.
    pub(crate) async fn open(&mut self, client: &Client, scheme: Scheme) -> Result<bool, Error> {
        let has_context = matches!(scheme, Scheme::Decrypt | Scheme::Hybrid);
        let context = EncryptionContext::from_pairs(has_context.then_some(("app", "life")));
        let (key, context) = (&self.key, &context.expect("a valid context"));
        Ok(match scheme {
            Scheme::Decrypt | Scheme::Wrap | Scheme::Hybrid | Scheme::HybridWrap => {
                let sealed = match &self.bytes {
                    Some(sealed) => sealed,
                    None => self.bytes.insert(client.encrypt(key, MESSAGE, context).await?),
                };
                let opened = client.decrypt(sealed, context).await?;
                *self.decryptions.entry(client.identity().to_string()).or_default() += 1;
                *opened == MESSAGE
            }
            Scheme::RsaOaep => {
                let padding = &rsa::Oaep::default();
                let sealed = match &self.bytes {
                    Some(sealed) => sealed,
                    None => self.bytes.insert(key.encrypt_oaep(padding, MESSAGE)?),
                };
                *client.decrypt_oaep_with_report(key, padding, sealed, context).await?.0 == MESSAGE
            }
            Scheme::Derive => {
                let (secrets, _) = client.derive_with_report(key, &[MESSAGE], context).await?;
                let secret = secrets[0].expose();
                self.bytes.get_or_insert_with(|| secret.into()) == secret
            }
            Scheme::Ed25519 => key
                .verify_signature(MESSAGE, &client.sign(key.name().as_str(), MESSAGE).await?)
                .is_ok(),
            Scheme::P256 | Scheme::Secp256k1 => key
                .verify_ecdsa(MESSAGE, &client.sign_ecdsa(key.name().as_str(), MESSAGE).await?)
                .is_ok(),
            Scheme::Rsa => {
                let message = rsa::Message::of(rsa::Padding::Pkcs1, rsa::Hash::Sha256, MESSAGE);
                key.verify_rsa(&message, &client.sign_rsa(key.name().as_str(), &message).await?)
                    .is_ok()
            }
        })
    }
}

/// A transport that asks every node, where the SDK would stop at a quorum or at a refusal.
/// It reads keys as an operator, so that only the nodes' own checks can refuse a use.
struct Survey {
    reader: NodesTransport,
    nodes: NodesTransport,
    /// The SDK gets the answers in this sequence, and combines the first `t`.
    asked: Mutex<Vec<Node>>,
    served: Mutex<Nodes>,
}

impl Transport for Survey {
    quorate_tests::forward!(reader: rosters, key);

    fn party(&self) -> String {
        self.nodes.party()
    }

    fn is_relay(&self) -> bool {
        false
    }

    fn key_state(
        &self,
        name: KeyName,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<KeyStates, Fault>> {
        self.reader.key_state(name, deadline)
    }

    fn canaries(
        &self,
        request: v1::CanariesRequest,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<v1::CanariesResponse, Fault>> {
        self.reader.canaries(request, deadline)
    }

    fn seal_part(
        &self,
        request: v1::SealRequest,
        known: Seal,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        self.reader.seal_part(request, known, deadline)
    }

    fn evaluate(
        &self,
        question: Question,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Replies, Fault>> {
        Box::pin(async move { Ok(self.evaluate_with(question, Vec::new(), deadline).await?.0) })
    }

    fn evaluate_with(
        &self,
        question: Question,
        statements: Vec<Vec<u8>>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        Box::pin(async move {
            let (mut replies, mut details) = (Replies::default(), Details::new());
            let asked = self.asked.lock().expect("no panic").clone();
            for node in asked {
                let index = NodeIndex::new(node.into()).expect("indices begin at 1");
                if question.avoid.contains(&index) {
                    continue;
                }
                let single = Question { committee: vec![index], want: 1, ..question.clone() };
                let (reply, detail) =
                    self.nodes.evaluate_with(single, statements.clone(), deadline).await?;
                if reply
                    .answers
                    .iter()
                    .any(|answer| matches!(answer.outcome, ReplyOutcome::Sealed(_)))
                {
                    let mut served = self.served.lock().expect("no panic");
                    *served = served.with(node);
                }
                if question.committee.contains(&index) {
                    replies.answers.extend(reply.answers);
                    replies.failures.extend(reply.failures);
                    details.extend(detail);
                }
            }
            Ok((replies, details))
        })
    }
}
