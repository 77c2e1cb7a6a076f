//! Hybrid keys in use, with real processes: liars, changed ciphertexts, and what a coordinator sees.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::operations::ecdsa::run;
use quorate_client::{
    CiphertextError, Client, Deadline, EncryptionContext, Error, Fault, Home, Key, NodesTransport,
    Report, ToUnwrap, ToWrap,
    transport::{BoxFuture, Details, Question, Replies, ReplyOutcome, Transport},
};
use quorate_crypto::{
    IdentityKey,
    answer::{OpeningSession, ReplyKey},
    hash::Label,
    kem,
    merkle::merkle_root,
    tdh2::hybrid::SLOT_LEN,
};
use quorate_tests::Cluster;
use quorate_types::{
    Answer, CiphertextHead, Format, Hash, Millis, Operation, RefusalReason, RequestHead, RequestId,
    SealedAnswer, SignedRefusal,
    reply_card::{InnerAnswer, ReplyCard},
};
use std::{
    process::Command,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

const PATIENCE: Duration = Duration::from_secs(60);

/// A coordinator that asks the first nodes of its list, and reaches no others.
struct InTurn(NodesTransport, &'static [u16]);

impl Transport for InTurn {
    quorate_tests::forward!(0: rosters, key, evaluate);

    fn party(&self) -> String {
        "relay".into()
    }

    fn evaluate_with(
        &self,
        mut question: Question,
        statements: Vec<Vec<u8>>,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(Replies, Details), Fault>> {
        let open = self.1.iter().map(|node| quorate_types::NodeIndex::new(*node).unwrap());
        let open = open.filter(|node| !question.avoid.contains(node));
        question.committee = open.take(question.want).collect();
        question.want = question.committee.len();
        if question.want == 0 {
            return Box::pin(async { Ok(Default::default()) });
        }
        self.0.evaluate_with(question, statements, deadline)
    }
}

fn nodes(cluster: &Cluster) -> (NodesTransport, IdentityKey) {
    let home = Home::open(cluster.home("client")).unwrap();
    let identity = home.identity(None).unwrap();
    (NodesTransport::new(&identity, home.cluster().roster()).unwrap(), identity)
}

fn reaching(cluster: &Cluster, order: &'static [u16]) -> Client {
    let transport = Arc::new(InTurn(nodes(cluster).0, order));
    let builder = Client::builder().home(cluster.home("client")).timeout(PATIENCE);
    builder.transport(transport).build().unwrap()
}

fn context(value: &str) -> EncryptionContext {
    EncryptionContext::from_pairs([("app", value)]).unwrap()
}

fn liars(report: &Report) -> Vec<u16> {
    report.liars.iter().map(|node| node.index.get()).collect()
}

fn with_keys(cluster: Cluster) -> Cluster {
    run(
        &cluster,
        "operator key create vault --purpose wrap --hybrid --client client
         operator key create inbox --purpose decrypt --hybrid --client client",
    );
    cluster
}

fn become_liar(cluster: &mut Cluster, lie: &str) {
    cluster.kill(2);
    let mut liar = Command::new(env!("CARGO_BIN_EXE_quorate-node-liar"));
    liar.env("LIES_ABOUT", lie);
    cluster.start_node_as(2, liar);
    cluster.wait_until_serving();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_liar_is_named_and_spoils_no_data() {
    let mut cluster = with_keys(Cluster::of(5).threshold(3).start());
    let (crm, item) = (context("crm"), ToWrap { plaintext: b"volume key", other_data: b"vol-7" });
    for lie in ["seat", "partials"] {
        become_liar(&mut cluster, lie);
        let (all, honest) = (reaching(&cluster, &[1, 2, 3, 4, 5]), reaching(&cluster, &[1, 3, 5]));
        let (vault, inbox) = (all.key("vault").await.unwrap(), all.key("inbox").await.unwrap());
        let (sealed, report) = all.encrypt_batch(&vault, &[b"a", b"b"], &crm).await.unwrap();
        assert_eq!(liars(&report), [2], "{lie}");
        let (wrapped, report) = all.wrap(&vault, &[item], &crm).await.unwrap();
        assert_eq!(liars(&report), [2], "{lie}");
        let back = [ToUnwrap { wrapped: &wrapped[0], other_data: item.other_data }];
        let sent = inbox.encrypt(b"b", &crm).unwrap();
        for (client, named) in [(&all, &[2][..]), (&honest, &[])] {
            for ciphertext in [&sealed[1], &sent] {
                let (plain, report) = client.decrypt_with_report(ciphertext, &crm).await.unwrap();
                assert_eq!((&plain[..], &liars(&report)[..]), (&b"b"[..], named), "{lie}");
            }
            let (opened, report) = client.unwrap(&vault, &back, &crm).await.unwrap();
            assert_eq!(opened[0].as_deref().unwrap(), item.plaintext);
            assert_eq!(liars(&report), named, "{lie}");
        }
        // With the liar among the only four, nothing is wrapped. Data still opens.
        let four = reaching(&cluster, &[1, 2, 3, 4]);
        assert!(four.encrypt(&vault, b"c", &crm).await.is_err(), "{lie}");
        assert_eq!(*four.decrypt(&sealed[0], &crm).await.unwrap(), b"a");
        // With the liar among the only three, good data is not called wrong.
        let three = reaching(&cluster, &[1, 2, 3]);
        for ciphertext in [&sealed[1], &sent] {
            let error = three.decrypt(ciphertext, &crm).await.unwrap_err();
            assert!(matches!(error, Error::NoQuorum { .. }), "{lie}: {error}");
        }
        let error = all.decrypt(&sealed[0], &context("hr")).await.unwrap_err();
        assert!(matches!(error, Error::Ciphertext(CiphertextError::Proof)), "{error}");
        let error = honest.encrypt(&vault, b"c", &crm).await.unwrap_err();
        assert!(matches!(error, Error::NoQuorum { needed: 4, got: 3, .. }), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn changed_capsules_fail_alone_and_large_batches_pass() {
    let cluster = with_keys(Cluster::of(5).threshold(3).start());
    let client = crate::operations::ecdsa::patient_client(&cluster);
    let (inbox, crm) = (client.key("inbox").await.unwrap(), context("crm"));
    let good = inbox.encrypt(b"letter", &crm).unwrap();
    let slots = CiphertextHead::split(&good).unwrap().1;
    assert_eq!(good.len(), slots + 5 * SLOT_LEN + 6 + 16);
    let flipped = |at: usize| [&good[..at], &[good[at] ^ 1], &good[at + 1..]].concat();
    // The slots of a ciphertext for another context, under a head that is valid for this one.
    let other = inbox.encrypt(b"secret", &context("hr")).unwrap();
    let moved = [&good[..slots], &other[slots..]].concat();
    let cut = good[..slots + SLOT_LEN].to_vec();
    let batch = [flipped(slots), flipped(slots + 5 * SLOT_LEN - 1), moved, other, cut, good];
    let (mut results, report) = client.decrypt_batch_with_report(&batch, &crm).await.unwrap();
    assert_eq!(*results.pop().unwrap().unwrap(), b"letter");
    let cut = results.pop().unwrap();
    assert!(matches!(cut, Err(Error::Ciphertext(CiphertextError::Truncated(_)))));
    for result in results {
        assert!(matches!(result, Err(Error::Ciphertext(CiphertextError::Proof))));
    }
    assert_eq!(liars(&report), [0; 0]);

    // Each of these takes two requests.
    let texts: Vec<[u8; 1]> = (0..200).map(|byte| [byte]).collect();
    for key in [client.key("vault").await.unwrap(), inbox] {
        let (sealed, _) = client.encrypt_batch(&key, &texts, &crm).await.unwrap();
        let opened = client.decrypt_batch(&sealed, &crm).await.unwrap();
        assert!(opened.into_iter().map(|plain| plain.unwrap()[0]).eq(0..200));
        let stream = std::io::Cursor::new(vec![7; 70_000]);
        let sealed = client.encrypt_stream(&key, stream, Vec::new(), &crm).await.unwrap().writer;
        let opened = client.decrypt_async_stream(&sealed[..], Vec::new(), &crm).await.unwrap();
        assert!(opened.writer == [7; 70_000]);
    }
}

/// Has node 1 answer a request to unwrap, and opens the seal under the curve. That is what a
/// coordinator has, once it has computed the reply key's secret.
async fn behind_the_curve(
    cluster: &Cluster,
    key: &Key,
    card: impl FnOnce([u8; 32], &IdentityKey) -> Option<ReplyCard>,
) -> Result<Vec<u8>, RefusalReason> {
    let ((transport, identity), fingerprint) = (nodes(cluster), key.public().fingerprint);
    let (reply_key, items) = (ReplyKey::generate(&mut rand::rng()), vec![vec![9; 16]]);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let head = RequestHead {
        id: RequestId(rand::random()),
        issued_at: Millis(now.try_into().unwrap()),
        ttl: 60_000,
        client: identity.public(),
        key: key.name().clone(),
        version: key.version(),
        operation: Operation::Wrap,
        context: EncryptionContext::default(),
        reply_key: reply_key.public(),
        prove: false,
        item_count: 1,
        items_root: Hash(merkle_root(&items).unwrap()),
    }
    .to_bytes();
    let question = Question {
        signature: identity.sign(Label::SIG_REQUEST, fingerprint.as_bytes(), &head),
        head: head.into(),
        items: items.into(),
        committee: key.public().committee.indices().take(1).collect(),
        avoid: Vec::new(),
        want: 1,
    };
    let cards = card(reply_key.public(), &identity).iter().map(Format::to_bytes).collect();
    let asked = transport.evaluate_with(question, cards, Deadline::after(PATIENCE));
    let sealed = match asked.await.unwrap().0.answers.remove(0).outcome {
        ReplyOutcome::Sealed(bytes) => SealedAnswer::from_bytes(&bytes).unwrap(),
        ReplyOutcome::Refused(bytes) => {
            return Err(SignedRefusal::from_bytes(&bytes).unwrap().refusal.reason);
        }
    };
    let info = SealedAnswer::session_info(&fingerprint, sealed.key.node, &identity.public());
    let session = OpeningSession::new(&reply_key, &sealed.key.public, &sealed.encapsulated, &info);
    let bound = SealedAnswer::associated_data(&sealed.request, sealed.key.node, &sealed.epoch);
    Ok(session.unwrap().open(sealed.counter, &bound, &sealed.sealed).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn no_answer_of_a_hybrid_key_is_under_the_curve_alone() {
    let cluster = with_keys(Cluster::of(3).threshold(2).start());
    run(&cluster, "operator key create plain --purpose wrap --client client");
    let client = crate::operations::ecdsa::patient_client(&cluster);
    let (vault, plain) = (client.key("vault").await.unwrap(), client.key("plain").await.unwrap());
    let secret = kem::SecretKey::from_seed(&kem::Seed::new([3; 64]));
    let card = |reply_key, signer: &IdentityKey| {
        Some(ReplyCard::sign(&vault.public().fingerprint, reply_key, secret.public(), signer))
    };
    for (key, words) in [(&vault, 3), (&plain, 1)] {
        let seen = behind_the_curve(&cluster, key, card).await.unwrap();
        let inner = InnerAnswer::from_bytes(&seen).unwrap();
        let session = kem::OpeningSession::new(&secret, &inner.capsule);
        let answer = Answer::from_bytes(&session.open(inner.counter, &inner.sealed).unwrap());
        let partials = answer.unwrap().partials;
        assert_eq!(partials.len(), words);
        assert!(!seen.windows(32).any(|window| partials.iter().any(|word| word == window)));
    }
    // A coordinator removes the card, signs one itself, or takes that of another process.
    let relay = IdentityKey::from_seed(&[4; 32]);
    for refused in [
        behind_the_curve(&cluster, &vault, |_, _| None).await,
        behind_the_curve(&cluster, &vault, |reply_key, _| card(reply_key, &relay)).await,
        behind_the_curve(&cluster, &vault, |_, client| card([9; 32], client)).await,
    ] {
        assert_eq!(refused, Err(RefusalReason::ItemsMismatch));
    }
    // A client of an earlier release sends no card.
    let seen = behind_the_curve(&cluster, &plain, |_, _| None).await.unwrap();
    assert_eq!(Answer::from_bytes(&seen).unwrap().partials.len(), 1);
}
