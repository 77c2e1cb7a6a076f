//! Every format's bytes, pinned. A format that changes needs a new version number, or breaks
//! whatever was signed and stored before.

use crate::fixtures::*;
use quorate_types::*;
use std::{fs, path::PathBuf};

const ACCEPT: &str = "QUORATE_ACCEPT_SNAPSHOTS";

fn snapshot_path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("tests/snapshots/{name}.hex"))
}

/// Compares with `tests/snapshots/<name>.hex`: 32 bytes to a line.
pub(crate) fn pinned(name: &str, bytes: &[u8]) {
    let path = snapshot_path(name);
    let text: String = bytes.chunks(32).map(|line| hex::encode(line) + "\n").collect();
    if std::env::var_os(ACCEPT).is_some() {
        fs::write(&path, text).unwrap();
        return;
    }
    let stored = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        stored == text,
        "the bytes of {name} are not those of {}.\nWhat is signed or stored under the old bytes \
         would no longer verify: give the format a new version. If that is meant, run the test \
         with {ACCEPT}=1 and commit the file.\nexpected:\n{stored}got:\n{text}",
        path.display()
    );
}

pub(crate) fn pinned_format<F: Format + PartialEq + std::fmt::Debug>(name: &str, value: &F) {
    let bytes = value.to_bytes();
    assert_eq!(&F::from_bytes(&bytes).unwrap(), value);
    pinned(name, &bytes);
}

/// Returns a bundle's answer, and a seal that stands for it.
pub(crate) fn bundle_answers() -> (bundle_answer::BundleAnswer, bundle_answer::SealedBundle) {
    use bundle_answer::*;
    let words = RequestWords {
        request: Hash([5; 32]),
        words: vec![[1; 32], [2; 32]].into(),
        hints: vec![[3; 32]],
    };
    let group = AnswerGroup {
        epoch: EpochName { number: 1, bundle: Hash([0xb0; 32]) },
        divisor: quorate_crypto::tdh2::Divisor::new(48),
        answers: vec![words],
        proof: Some([0x77; 64]),
    };
    let sealed = SealedBundle {
        key: AnswerKeyCard::sign(cluster().fingerprint(), index(2), [0x44; 32], NOW, &key(2)),
        encapsulated: [0x55; 32],
        counter: 9,
        capsule: None,
        inner_counter: 7,
        sealed: vec![0x66; 100],
    };
    (BundleAnswer(vec![group]), sealed)
}

#[test]
fn answers_to_bundles() {
    let (answer, sealed) = bundle_answers();
    pinned("bundle-answer", &answer.to_bytes());
    pinned("request-list", &answer.0[0].request_list().0);
    pinned_format("sealed-bundle", &sealed);
    let aad = bundle_answer::SealedBundle::associated_data(index(2), &[8; 32], 7);
    pinned("sealed-bundle-aad", &aad);
}

#[test]
fn log_statements() {
    use log_statement::{LogSearch, LogState};
    let (node, root) = (NodeIndex::new(3).unwrap(), Hash([2; 32]));
    let archive = "/logs".to_owned();
    let state = LogState { node, nonce: [1; 32], at: Millis(5), size: 9, root, first: 4, archive };
    pinned_format("log-state", &state);
    let key = KeyName::new("demo").ok();
    let search = LogSearch { node, root, key, times: 1..2, first: 4, covered: 5..9, hits: vec![7] };
    pinned_format("log-search", &search);
}

#[test]
fn rosters() {
    let cluster = cluster();
    pinned_format("roster", &genesis());
    pinned_format("signed-roster", &cluster.chain()[0]);
    pinned_format("roster-chain", &RosterChain(cluster.chain().to_vec()));
    pinned_format("node-card", &NodeCard::sign(node(3), &key(3)));
    let coordinator = genesis().coordinators.remove(0);
    pinned_format("coordinator-card", &CoordinatorCard::sign(coordinator, &key(120)));
    let operator = genesis().operators.remove(0);
    pinned_format("operator-card", &OperatorCard::sign(operator, &key(101)));
    pinned_format("client-card", &ClientCard::sign("app".parse().unwrap(), &key(50)));
    pinned("bundle", crate::bundle::bundle(&genesis(), &[101, 102]).to_text().as_bytes());
    pinned("fingerprint", cluster.fingerprint().as_bytes());
}

#[test]
fn orders() {
    let cluster = cluster();
    pinned_format("order-create-key", &order(&cluster, Action::CreateKey(create_key())));
    pinned_format("signed-order", &ordered(&cluster, create_key()));
    let derive =
        CreateKey { suite: Suite::VoprfRistretto255, purpose: Purpose::Derive, ..create_key() };
    pinned_format("order-create-key-derive", &order(&cluster, Action::CreateKey(derive)));
    let rights = Rights { exportable: true, quick_deletion: true };
    let with_rights = CreateKey { rights, ..create_key() };
    pinned_format("order-create-key-rights", &order(&cluster, Action::CreateKey(with_rights)));
    pinned_format("order-reshare", &order(&cluster, Action::Reshare(reshare())));
    pinned_format("order-import-key", &order(&cluster, Action::ImportKey(import_key())));
    let mut exportable = import_key();
    exportable.create.rights.exportable = true;
    pinned_format("order-import-key-rights", &order(&cluster, Action::ImportKey(exportable)));
    let close = ExportStep::Close { order: Hash([0xd1; 32]) };
    for (name, step) in [("export-key", export_key().step), ("close-export", close)] {
        let action = Action::ExportKey(ExportKey { step, ..export_key() });
        let order = Order { predecessor: Hash([0xd0; 32]), ..order(&cluster, action) };
        pinned_format(&format!("order-{name}"), &order);
    }
    let repeat = Some(Repeat { every: 86_400, times: 30, until: NOW.plus(90 * Millis::DAY) });
    let schedule = Reshare { repeat, ..reshare() };
    pinned_format("order-schedule", &order(&cluster, Action::Reshare(schedule)));
    pinned_format("order-rotate-key", &order(&cluster, Action::RotateKey(rotate_key())));
    let mut exportable = rotate_key();
    exportable.create.rights.exportable = true;
    pinned_format("order-rotate-key-rights", &order(&cluster, Action::RotateKey(exportable)));
    let end = RotateKey { times: 0, ..rotate_key() };
    pinned_format("order-end-rotation", &order(&cluster, Action::RotateKey(end)));
    let name: PartyName = "app".parse().unwrap();
    let add = Action::AddClient { name, client: public(50) };
    pinned_format("order-add-client", &order(&cluster, add));
    let revoke = Action::RevokeClient { client: public(50) };
    pinned_format("order-revoke-client", &order(&cluster, revoke));
    pinned_format("order-set-key-state", &order(&cluster, Action::SetKeyState(key_state())));
    let all = SetKeyState {
        disabled: Disabled::All,
        deletion: Some(NOW.plus(7 * Millis::DAY)),
        ..SetKeyState { revision: 9, ..SetKeyState::initial(create_key().name) }
    };
    pinned_format("order-delete-key", &order(&cluster, Action::SetKeyState(all)));
    pinned_format("destroyed-receipt", &destroyed());
    pinned_format("order-set-access", &order(&cluster, Action::SetAccess(access())));
    pinned_format("order-set-group", &order(&cluster, Action::SetGroup(group())));
    let of_key = ChainId::Key(create_key().name);
    let of_schedule = ChainId::Rotation(create_key().name);
    let chains = [("policy", ChainId::Policy), ("key", of_key), ("rotation", of_schedule)];
    for (name, chain) in chains {
        pinned_format(&format!("order-resolve-fork-{name}"), &resolve(&cluster, chain, 1, 2));
    }
    // Last, because a run that accepts snapshots writes them above.
    each_action_is_read_back();
}

/// The compiler demands an arm of `Action::write` for a new action, but none of `Action::read`. It
/// demands a row here, and each row must name a snapshot that decodes to its action.
fn each_action_is_read_back() {
    macro_rules! snapshots {
        ($($kind:ident => $name:literal,)*) => {
            for name in [$($name),*] {
                let text = fs::read_to_string(snapshot_path(name)).expect(name);
                let order = Order::from_bytes(&hex::decode(text.replace('\n', "")).unwrap());
                assert_eq!(name, match order.expect(name).action { $(Action::$kind { .. } => $name,)* });
            }
        };
    }
    snapshots! {
        CreateKey => "order-create-key",
        AddClient => "order-add-client",
        RevokeClient => "order-revoke-client",
        Reshare => "order-reshare",
        SetKeyState => "order-set-key-state",
        ImportKey => "order-import-key",
        ExportKey => "order-export-key",
        RotateKey => "order-rotate-key",
        ResolveFork => "order-resolve-fork-key",
        SetAccess => "order-set-access",
        SetGroup => "order-set-group",
    }
}

#[test]
fn certificates() {
    let record = record(&cluster());
    pinned_format("epoch-public", &record.certificate.public);
    pinned_format("certificate", &record.certificate);
    pinned_format("key-record", &record);
    pinned("certificate-hash", record.certificate.hash().as_bytes());
}

#[test]
fn ceremony_contexts() {
    let create = create_key();
    let epoch = EpochName { number: 4, bundle: Hash([0xb1; 32]) };
    let mut context = CeremonyContext {
        fingerprint: *cluster().fingerprint(),
        key: create.name,
        version: create.version,
        suite: create.suite,
        purpose: create.purpose,
        parent: None,
        number: 5,
        committee: create.committee,
        order: Hash([0xd0; 32]),
        roster_version: 1,
        roster_hash: cluster().roster_hash(),
        prepare_list: Hash([0xd1; 32]),
    };
    pinned_format("ceremony-context-genesis", &context);
    context.parent = Some(Parent { epoch, certificate: Hash([0xd2; 32]) });
    pinned_format("ceremony-context-reshare", &context);
    pinned("ceremony-context-hash", context.hash().as_bytes());
}

#[test]
fn requests_and_answers() {
    let fingerprint = *cluster().fingerprint();
    pinned_format("request-head", &request_head());
    pinned_format("request-head-claims", &head_with_claims());
    let derive = RequestHead { operation: Operation::Derive, ..request_head() };
    pinned_format("request-head-derive", &derive);
    let request = RequestHead::hash(&fingerprint, &request_head().to_bytes());
    pinned("request-hash", request.as_bytes());
    pinned("encryption-context", &context().label());
    pinned_format("membership", &membership());
    pinned_format("pass", &pass());
    let entry = Required { name: "app".into(), value: Some("payroll".into()) };
    let limit = Why::Limit { window: Window::Day, left: 3, retry_at: NOW };
    for (name, why) in [
        ("operation", Why::Operation),
        ("required", Why::Required(entry)),
        ("limit", limit),
        ("claim", Why::Claim(required_claim())),
        ("ends", Why::Ends(NOW)),
        ("statement", Why::Statement(quorate_types::group::MembershipError::Ended)),
    ] {
        pinned_format(&format!("refusal-detail-{name}"), &refusal_detail(why));
    }

    let epoch = EpochName { number: 1, bundle: Hash([0xb0; 32]) };
    let card = AnswerKeyCard::sign(&fingerprint, index(2), [0x44; 32], NOW, &key(2));
    let sealed = SealedAnswer {
        key: card,
        request,
        epoch,
        encapsulated: [0x55; 32],
        counter: 9,
        sealed: vec![0x66; 100],
    };
    pinned_format("sealed-answer", &sealed);
    pinned("answer-aad", &SealedAnswer::associated_data(&request, index(2), &epoch));
    pinned("answer-session-info", &SealedAnswer::session_info(&fingerprint, index(2), &public(50)));
    pinned_format("answer", &Answer { partials: vec![[1; 32], [2; 32]], proof: Some([0x77; 64]) });
    let refusal = Refusal {
        node: index(2),
        request,
        at: NOW,
        reason: RefusalReason::InvalidItem,
        item: Some(1),
    };
    pinned_format("signed-refusal", &SignedRefusal::sign(refusal, &fingerprint, &key(2)));
    let record = record(&cluster());
    let proof = PartialContext { public: &record.certificate.public, node: index(2), request };
    pinned("partial-context", &proof.to_bytes());
}

#[test]
fn ciphertext_heads() {
    let header = CiphertextHeader::new(
        Suite::Tdh2Ristretto255,
        cluster().fingerprint(),
        "payroll/2026".parse().unwrap(),
        KeyVersion::FIRST,
    );
    pinned_format("ciphertext-header", &header);
    pinned("ciphertext-head", &CiphertextHead { header, kem: [0x88; 240] }.to_bytes());
}

#[test]
fn signing() {
    use quorate_types::signing::SignerCommitments;
    pinned_format("nonce-order", &nonce_order());
    pinned_format("sign-item", &sign_item());
    let signer = sign_item().signers[1];
    let words = SignerCommitments::pair_to_words(&signer.handle, &signer.commitments);
    pinned("nonce-words", &words.concat());
    assert_eq!(SignerCommitments::from_words(signer.node, &words), Ok(vec![signer]));
    for operation in [Operation::Sign, Operation::SignCommit] {
        let head = RequestHead { operation, ..request_head() };
        pinned_format(&format!("request-head-{operation}"), &head);
    }
    let sign = CreateKey { suite: Suite::FrostEd25519, purpose: Purpose::Sign, ..create_key() };
    pinned_format("order-create-key-sign", &order(&cluster(), Action::CreateKey(sign)));
}

#[test]
fn checkpoints() {
    let sighting = sighting();
    pinned_format("checkpoint", &sighting.newest);
    pinned_format("sighting", &sighting);
    pinned_format("witness", &witness());
}

#[test]
fn inquiries() {
    pinned_format("inquiry", &inquiry());
    pinned_format("peer-report", &peer_report());
}

#[test]
fn audit_entries() {
    let (name, version) = (create_key().name, KeyVersion::FIRST);
    let request = |decision| Event::Request {
        head: request_head().to_bytes(),
        signature: key(50).sign(
            quorate_crypto::hash::Label::SIG_REQUEST,
            cluster().fingerprint().as_bytes(),
            &request_head().to_bytes(),
        ),
        decision,
    };
    let epoch = EpochName { number: 1, bundle: Hash([0xb0; 32]) };
    for (file, event) in [
        ("audit-started", Event::Started),
        ("audit-granted", request(Decision::Granted(epoch))),
        ("audit-refused", request(Decision::Refused(RefusalReason::NotGranted))),
        ("audit-order", Event::Order { order: Hash([0xd0; 32]) }),
        (
            "audit-ceremony",
            Event::Ceremony {
                step: CeremonyStep::Receive,
                key: name,
                version,
                number: 1,
                statement: Hash([0xe0; 32]),
            },
        ),
        ("audit-vouched", Event::Vouched { statement: membership().to_bytes() }),
        ("audit-destroyed", Event::Destroyed { key: create_key().name, order: Hash([0xe2; 32]) }),
        (
            "audit-exported",
            Event::Exported {
                order: Hash([0xd0; 32]),
                key: create_key().name,
                version,
                epoch,
                statement: Hash([0xe2; 32]),
            },
        ),
        (
            "audit-split",
            Event::Split { node: index(2), split: Split::TwoProcesses, evidence: Hash([0xe1; 32]) },
        ),
    ] {
        pinned_format(file, &AuditEntry { at: NOW, event });
    }
}

#[test]
fn item_digests() {
    use quorate_types::digests::{DigestList, ItemDigest};
    let [event] =
        DigestList::events(&[b"a", b"b"].map(|item| ItemDigest::new(item))).try_into().unwrap();
    let leaf = AuditEntry { at: NOW, event }.to_bytes();
    pinned("audit-digests", &leaf);
    pinned_format("digest-list", &DigestList::from_leaf(&leaf).unwrap());
}

#[test]
fn receipts_and_uses() {
    let (fingerprint, request, client) =
        (*cluster().fingerprint(), Hash([7; 32]), key(50).public());
    let receipt =
        LogReceipt::sign(&fingerprint, NodeIndex::new(1).unwrap(), request, 41, NOW, &key(1));
    pinned_format("log-receipt", &receipt);
    let answers = vec![JournalAnswer { node: key(1).public(), receipt: Some(receipt) }];
    let record = JournalRecord {
        fingerprint,
        request,
        at: NOW,
        client,
        key: "payroll".parse().unwrap(),
        operation: Operation::Decrypt,
        answers,
    };
    pinned_format("journal-record", &record);

    let mut selection = uses::UseSelection::default();
    selection.key = Some(record.key);
    selection.since = Some(NOW);
    selection.ids = vec![request];
    let query = uses::UseQuery {
        reader: client,
        nonce: [3; 32],
        selection,
        indices: 5..90,
        newest_first: true,
        limit: 10,
        with_orders: false,
    };
    pinned_format("use-query", &query);
    let page = uses::UsePage {
        query: query.hash(),
        at: NOW,
        window: 30_000,
        checkpoint: "note".into(),
        archived_until: None,
        entries: vec![uses::PageEntry { index: 41, leaf: vec![1, 2] }],
        proof: vec![[4; 32]],
        rest: 5..41,
        orders: Vec::new(),
    };
    pinned_format("use-page", &page);

    let mut cursor = uses::UseCursor::default();
    cursor.positions = vec![(key(1).public(), 42)];
    cursor.waiting = vec![(NOW, request)];
    pinned_format("use-cursor", &cursor);
}

#[test]
fn sealed_shares() {
    pinned_format("sealed-share", &sealed_share());
}

#[test]
fn identities() {
    pinned("identity", &quorate_types::keyfile::plain_bytes(&key(50)));
}

#[test]
fn ecdsa_items_and_statuses() {
    use quorate_types::ecdsa::EcdsaStatus::{self, Accuses, Done, Pairing, Spoiled, Waiting};
    for (name, item) in ["presign", "presigned", "message", "digest"].iter().zip(ecdsa_items()) {
        pinned_format(&format!("ecdsa-{name}"), &item);
    }
    let node = NodeIndex::new(258).unwrap();
    let statuses = [Done, Pairing(node), Waiting(node), Accuses(node), Spoiled];
    pinned("ecdsa-statuses", &statuses.map(EcdsaStatus::to_word).concat());
    for status in statuses {
        let mut word = status.to_word();
        assert_eq!(EcdsaStatus::from_word(&word), Ok(status));
        word[31] = 1;
        assert!(EcdsaStatus::from_word(&word).is_err());
    }
}
