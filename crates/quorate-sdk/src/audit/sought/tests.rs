use super::*;
use crate::{
    audit::{Coverage, Doubt, Trace, Use, UseEntry, Verdict, find::Search},
    formats::{minisign, ssh},
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{
    CiphertextHead, Claims, Decision, EpochName, Fingerprint, Hash, HeadWithClaims, KeyVersion,
    Millis, NodeIndex, RequestHead, Suite, request::RequestId,
};

fn ciphertext(fill: u8) -> Vec<u8> {
    let key = "payroll".parse().unwrap();
    let header = CiphertextHeader::new(
        Suite::Tdh2Ristretto255,
        &Fingerprint([1; 32]),
        key,
        KeyVersion::FIRST,
    );
    [CiphertextHead { header, kem: [fill; 240] }.to_bytes(), vec![9; 40]].concat()
}

fn read(file: impl AsRef<[u8]>) -> Vec<Sought> {
    Sought::from_file(file.as_ref(), &["git".into()]).unwrap()
}

fn in_lines(bytes: &[u8]) -> String {
    let text = STANDARD.encode(bytes);
    text.as_bytes().chunks(64).map(|line| format!("{}\n", str::from_utf8(line).unwrap())).collect()
}

#[test]
fn ciphertexts_are_recognized_in_every_wrapping() {
    // The filling yields both `+` and `/` in base64.
    let bytes = ciphertext(0xfb);
    let (text, lines) = (STANDARD.encode(&bytes), in_lines(&bytes));
    let age = format!("age-encryption.org/v1\n-> quorate v1\n{lines}--- mac\n");
    let metadata = STANDARD.encode(format!(r#"{{"external_data":{{"c":"{text}"}}}}"#));
    let texts = [
        format!("vault:v1:{text}"),
        format!("-----BEGIN QUORATE CIPHERTEXT-----\r\n{lines}-----END QUORATE CIPHERTEXT-----"),
        format!(r#"{{"Blob":"{}"}}"#, text.replace('/', "\\/").replace('+', "\\u002B")),
        text.replace('/', "_").replace('+', "-"),
        format!("17,\\x{}", hex::encode(&bytes)),
        format!(r#"{{"meta":{{"key_provider":"{metadata}"}}}}"#),
        format!("-----BEGIN AGE ENCRYPTED FILE-----\n{}-----END AGE", in_lines(age.as_bytes())),
    ];
    let utf16 =
        [0xfeff].into_iter().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    let binaries = [bytes.clone(), [age.as_bytes(), &[0xff; 9]].concat(), utf16];
    let expected = [(Operation::Decrypt, ItemDigest::new(&bytes[..bytes.len() - 40]))];
    for file in texts.map(String::into_bytes).into_iter().chain(binaries) {
        let found = read(&file);
        assert!(found.len() == 1 && found[0].digests == expected, "{}", file.escape_ascii());
    }
    let record = read([b"k8s:enc:kms:v2:\xff", &bytes[..]].concat());
    assert!(record[0].digests == expected && record[1].what == Sought::WHOLE_FILE);
}

#[test]
fn damaged_lines_and_bare_signatures_are_obstacles() {
    let text = STANDARD.encode(ciphertext(1));
    let found = read(format!("\"{text}\"\n\n\"{}\"\n", &text[..100]));
    let found: Vec<_> = found.iter().map(|s| (s.line, s.obstacle.is_some())).collect();
    assert_eq!(found, [(Some(1), false), (Some(3), true)]);
    let signatures = [ssh::signature(&[7; 32], "n", &[9; 64]), STANDARD.encode([0xff; 64])];
    assert_eq!(Sought::ssh_namespace(&signatures[0]).unwrap(), "n");
    for file in signatures.map(String::into_bytes).into_iter().chain([vec![0xff; 64]]) {
        assert_eq!(read(file)[0].obstacle, Some(signed::DETACHED));
    }
    assert_eq!(read("x".repeat(63) + "\n")[0].obstacle, None);
}

#[test]
fn signed_bytes_are_recovered_from_documents() {
    let has = |file: &str, message: &[u8]| {
        read(file)[0].digests.contains(&(Operation::Sign, ItemDigest::new(message)))
    };
    assert!(has("a file", b"a file") && !has("a file", b"another"));
    assert!(has("a file", &ssh::message("git", &b"a file"[..]).unwrap()));
    assert!(has("a file", &minisign::message(&b"a file"[..]).unwrap()));
    assert!(has("Bearer eyJh.eyJi.c2ln\n", b"eyJh.eyJi"));
    assert!(has(r#"{"id":1,"message":"YQ=="}"#, b"a"));
    let body = ssh_strings(&[b"ssh-ed25519-cert-v01@openssh.com", &[3; 32]]);
    let signature = ssh_strings(&[&ssh_strings(&[b"ssh-ed25519", &[4; 64]])]);
    let blob = STANDARD.encode([&body[..], &signature].concat());
    assert!(has(&format!("ssh-ed25519-cert-v01@openssh.com {blob} alice"), &body));
}

/// Returns a use of a key with `t = 2`, for which each node has logged this message or nothing.
fn signature(logged: &[Option<&str>]) -> Use {
    let client: PublicKey = IdentityKey::generate(&mut rand::rng()).public();
    let head = RequestHead {
        id: RequestId([0; 16]),
        issued_at: Millis(1),
        ttl: 1,
        client,
        key: "release".parse().unwrap(),
        version: KeyVersion::FIRST,
        operation: Operation::Sign,
        context: Default::default(),
        reply_key: [0; 32],
        prove: false,
        item_count: 1,
        items_root: Hash::default(),
    };
    let entries = (1..).zip(logged).map(|(node, message)| UseEntry {
        node: NodeIndex::new(node).unwrap(),
        identity: quorate_crypto::IdentityKey::from_seed(&[node as u8; 32]).public(),
        index: 1,
        at: Millis(1),
        decision: Decision::Granted(EpochName { number: 1, bundle: Hash::default() }),
        digests: message.map(|message| [ItemDigest::new(message.as_bytes())].into()),
        is_unwitnessed: false,
    });
    Use {
        id: Hash::default(),
        at: Millis(1),
        key: head.key.clone(),
        version: head.version,
        request: Some(HeadWithClaims { head, claims: Claims::default() }),
        export: None,
        tally: None,
        entries: entries.collect(),
        threshold: Some(2),
        coverage: Coverage::Quorum,
    }
}

fn trace(sought: Sought, used: Use) -> Trace {
    let sought = [sought];
    let mut search = Search::new(&sought, false);
    search.add(used);
    search.finish(&[]).traces.remove(0)
}

#[test]
fn one_lying_node_neither_hides_nor_frames() {
    let (evil, fine) = (Some("evil"), Some("fine"));
    let cases: [(&[_], _, &[_]); 7] = [
        (&[evil, evil], Verdict::Found, &[]),
        (&[fine, fine], Verdict::NotFound, &[]),
        (&[evil, evil, fine], Verdict::Found, &[]),
        (&[evil, fine], Verdict::CannotTell, &[Doubt::Disputed]),
        (&[fine, None], Verdict::CannotTell, &[Doubt::WithoutDigests]),
        (&[None, None], Verdict::CannotTell, &[Doubt::WithoutDigests]),
        (&[fine, fine, None], Verdict::NotFound, &[]),
    ];
    for (logged, verdict, doubts) in cases {
        let trace = trace(Sought::from_message(b"evil"), signature(logged));
        assert_eq!(trace.verdict(), verdict, "{logged:?}");
        assert!(trace.doubts.iter().eq(doubts), "{logged:?}");
    }
}

#[test]
fn doubts_reach_only_what_they_concern() {
    let sealed = || Sought::from_ciphertext(&ciphertext(1)).unwrap();
    assert_eq!(trace(sealed(), signature(&[None, None])).verdict(), Verdict::NotFound);
    let export = Use { request: None, export: Some(Hash::default()), ..signature(&[None, None]) };
    assert_eq!(trace(sealed(), export.clone()).verdict(), Verdict::NotFound);
    let export = Use { key: "payroll".parse().unwrap(), ..export };
    assert_eq!(trace(sealed(), export).doubts, [Doubt::Exported].into());
}
