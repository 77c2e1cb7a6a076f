//! The demonstration's dishonest parties. The real node and coordinator contain none of this code.

use crate::{error::Failure, timing};
use quorate_client::{
    CoordinatorTransport, Error, Home, Key,
    transport::{BoxFuture, Question, Records, Replies, Transport},
};
use quorate_coordinator::server::read_key;
use quorate_crypto::{
    IdentityKey, SecretScalar, group::encode_point, hash::Label, merkle::merkle_root,
};
use quorate_node::{Evaluator, Honest, Items};
use quorate_quorum::Pool;
use quorate_rpc::{
    Deadline, Fault, MAX_REQUEST_BYTES, bounded,
    v1::{NodeEvaluateRequest, SealRequest, node_client::NodeClient},
};
use quorate_types::{
    CiphertextHead, EncryptionContext, Format, Hash, KeyName, KeyRecord, KeyVersion, Operation,
    RequestHead, RequestId, authority::Seal,
};
use rand::Rng;
use std::path::Path;

/// A node that computes its partials with a random share: valid points, but wrong.
#[derive(Debug, Default)]
pub(super) struct Liar(Honest);

impl Evaluator for Liar {
    fn partials(&self, _: &SecretScalar, items: &Items) -> Vec<[u8; 32]> {
        self.0.partials(&SecretScalar::random(&mut rand::rng()), items)
    }
}

/// What a dishonest coordinator changes.
#[derive(Clone, Copy)]
pub(super) enum Trick {
    /// It replaces the public key in an otherwise genuine record.
    SwapKey,
    /// It leaves this node out, until the client itself says whom to ask.
    PassOver(u16),
}

/// The real coordinator, with one trick.
pub(super) struct EvilCoordinator {
    real: CoordinatorTransport,
    trick: Trick,
}

impl EvilCoordinator {
    pub(super) fn new(home: &Home, trick: Trick) -> Result<Self, Failure> {
        let identity = home.identity(None).map_err(Error::from)?;
        let all = CoordinatorTransport::all(&identity, home.cluster().roster(), &[])?;
        let real = all
            .into_iter()
            .next()
            .ok_or_else(|| Failure::new("the roster names no coordinator"))?;
        Ok(Self { real, trick })
    }
}

impl Transport for EvilCoordinator {
    fn party(&self) -> String {
        self.real.party()
    }

    fn rosters(&self, deadline: Deadline) -> BoxFuture<'_, Result<Vec<Vec<u8>>, Fault>> {
        self.real.rosters(deadline)
    }

    fn seal_part(
        &self,
        request: SealRequest,
        known: Seal,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<u8>, Fault>> {
        self.real.seal_part(request, known, deadline)
    }

    fn key(
        &self,
        name: KeyName,
        version: Option<KeyVersion>,
        fresh: bool,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<Records>, Fault>> {
        Box::pin(async move {
            let records = self.real.key(name, version, fresh, deadline).await?;
            let Trick::SwapKey = self.trick else { return Ok(records) };
            let false_key = encode_point(&SecretScalar::random(&mut rand::rng()).public());
            let swap = |records: &Records| {
                let mut record = KeyRecord::from_bytes(&records.birth).ok()?;
                // The first commitment is the public key.
                record.certificate.public.commitments[0] = false_key;
                Some(Records { birth: record.to_bytes(), ..Records::default() })
            };
            Ok(records.iter().filter_map(swap).collect())
        })
    }

    fn evaluate(
        &self,
        mut question: Question,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Replies, Fault>> {
        if let (Trick::PassOver(index), true) = (self.trick, question.avoid.is_empty()) {
            question.avoid.extend(question.committee.iter().filter(|node| node.get() == index));
        }
        self.real.evaluate(question, deadline)
    }
}

/// Asks every node, with the coordinator's own TLS key, for a decryption in the client's
/// name. Returns how many nodes responded, and how many of them refused.
pub(super) async fn forged_request(
    victim: &Home,
    coordinator: &Path,
    key: &Key,
) -> Result<(usize, usize), Failure> {
    let attacker = read_key(&coordinator.join("tls.key")).map_err(Failure::new)?;
    let client = victim.identity(None).map_err(Error::from)?.public();
    let roster = victim.cluster().roster();
    let fingerprint = victim.cluster().fingerprint();

    let context = EncryptionContext::default();
    // Use a valid ciphertext, so that the signature is the request's only flaw.
    let sealed = key.encrypt(b"wanted", &context)?;
    let (head, _) = CiphertextHead::split(&sealed).map_err(Failure::new)?;
    let items = vec![head.to_bytes()];
    let mut id = [0; 16];
    rand::rng().fill_bytes(&mut id);
    // The head names the victim as its client, with a reply key that the attacker has chosen.
    let head = RequestHead {
        id: RequestId(id),
        issued_at: crate::time::now(),
        ttl: 30_000,
        client,
        key: key.name().clone(),
        version: key.version(),
        operation: Operation::Decrypt,
        context,
        reply_key: quorate_crypto::answer::ReplyKey::generate(&mut rand::rng()).public(),
        prove: false,
        item_count: 1,
        items_root: Hash(merkle_root(&items).map_err(Failure::new)?),
    }
    .to_bytes();
    let signature = forge(&attacker, fingerprint.as_bytes(), &head);

    // Connect with the coordinator's key, which the nodes accept for TLS.
    let pool = Pool::from_roster(roster, &attacker).map_err(Failure::new)?;
    let deadline = Deadline::after(timing::DEMO_FORGERY_TIMEOUT);
    let outcome = pool
        .ask_all(&pool.indices(), deadline, |_, channel| {
            let message = NodeEvaluateRequest {
                head: head.clone(),
                signature: signature.clone(),
                items: items.clone(),
                ..Default::default()
            };
            async move {
                let mut node = bounded!(NodeClient::new(channel), MAX_REQUEST_BYTES);
                node.evaluate(deadline.request(message)?).await?;
                Ok(())
            }
        })
        .await;
    // Nodes that are switched off count neither as refusals nor as answers.
    let refused = outcome.failures.iter().filter(|(_, f)| f.kind.is_decision()).count();
    Ok((refused + outcome.answers.len(), refused))
}

/// Signs with the attacker's key, since it lacks the client's.
fn forge(attacker: &IdentityKey, fingerprint: &[u8; 32], head: &[u8]) -> Vec<u8> {
    attacker.sign(Label::SIG_REQUEST, fingerprint, head).0.to_vec()
}
