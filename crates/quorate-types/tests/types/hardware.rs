//! Operators with SSH keys, by the signatures in `docs/protocol/vectors/ssh.json`.

use crate::fixtures::{genesis, key, operator};
use quorate_crypto::{
    hash::Label,
    ssh::{SshError, SshKey, SshKeyId, SshSignature, strings},
};
use quorate_types::{authority::seal::changes_signers, *};
use serde_json::Value;

const FINGERPRINT: Fingerprint = Fingerprint([7; 32]);

fn cases() -> Vec<Value> {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocol/vectors/ssh.json");
    let vectors: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    vectors["cases"].as_array().unwrap().clone()
}

fn bytes(case: &Value, field: &str) -> Vec<u8> {
    hex::decode(case[field].as_str().unwrap()).unwrap()
}

/// Returns a roster whose first operator has the case's key, and a body that this operator signed.
fn signed(case: &Value) -> (Roster, Signed) {
    let ssh_key = SshKey::from_blob(&bytes(case, "public_key")).unwrap();
    let mut roster = genesis();
    roster.operators[0] = operator(1).with_ssh_key(Some(ssh_key.id())).unwrap();
    let mut signed = Signed::unsigned(b"an order".to_vec());
    signed.sign(&key(101), Label::SIG_ORDER, &FINGERPRINT);
    let signature = SshSignature::from_blob(&ssh_key, &bytes(case, "signature")).unwrap();
    roster.operators[0].add_ssh_signature(&mut signed, signature);
    (roster, signed)
}

fn counts(roster: &Roster, signed: &Signed) -> bool {
    roster.operator_signers(signed, Label::SIG_ORDER, &FINGERPRINT) == [key(101).public()]
}

#[test]
fn each_type_counts_unless_untouched() {
    for case in cases() {
        let (roster, signed) = signed(&case);
        assert_eq!(counts(&roster, &signed), case["counts"], "{case}");
        let (entry, mut w) = (&roster.operators[0], Writer::new());
        signed.write(&mut w);
        assert_eq!(w.finish(), bytes(&case, "signed"));
        assert_eq!(
            (case["name"].as_str(), entry.plain_name()),
            (Some(entry.name.as_str()), operator(1).name)
        );
        assert!(
            case["ssh_fingerprint"]
                .as_str()
                .unwrap()
                .starts_with(&entry.ssh_fingerprint().unwrap())
        );
    }
}

#[test]
fn neither_key_counts_alone_or_changed() {
    for case in &cases()[..4] {
        let (roster, whole) = signed(case);
        for entry in whole.signers() {
            let mut signed = Signed::unsigned(whole.body.clone());
            whole
                .signers()
                .iter()
                .filter(|other| *other != entry)
                .for_each(|other| signed.add(*other));
            assert!(!counts(&roster, &signed));
            for byte in 0..64 {
                let mut changed = *entry;
                changed.signature.0[byte] ^= 1;
                signed.add(changed);
                assert!(!counts(&roster, &signed), "byte {byte} of {case}");
            }
        }
    }
}

#[test]
fn ssh_signature_binds_key_label_cluster_and_body() {
    let cases = cases();
    let (roster, original) = signed(&cases[2]);
    // The identity signs each variant anew, as the thief of its file could.
    let is_counted = |mut signed: Signed, label, fingerprint| {
        signed.sign(&key(101), label, &fingerprint);
        !roster.operator_signers(&signed, label, &fingerprint).is_empty()
    };
    assert!(is_counted(original.clone(), Label::SIG_ORDER, FINGERPRINT));
    assert!(!is_counted(original.clone(), Label::SIG_ROSTER, FINGERPRINT));
    assert!(!is_counted(original.clone(), Label::SIG_ORDER, Fingerprint([8; 32])));
    let mut other = original.clone();
    other.body.push(0);
    assert!(!is_counted(other, Label::SIG_ORDER, FINGERPRINT));
    let (stranger, mut other) =
        (SshKey::from_blob(&bytes(&cases[0], "public_key")).unwrap(), original);
    let signature = SshSignature::from_blob(&stranger, &bytes(&cases[0], "signature")).unwrap();
    roster.operators[0].add_ssh_signature(&mut other, signature);
    assert!(!is_counted(other, Label::SIG_ORDER, FINGERPRINT));
}

#[test]
fn other_key_types_and_long_applications_are_refused() {
    let point = key(1).public();
    let read = |parts: &[&[u8]]| SshKey::from_blob(&strings(parts)).map(drop);
    let security_key = b"sk-ssh-ed25519@openssh.com";
    assert_eq!(read(&[security_key, point.as_bytes(), &[b'a'; 24]]), Ok(()));
    assert_eq!(read(&[security_key, point.as_bytes(), &[b'a'; 25]]), Err(SshError::Application));
    assert_eq!(read(&[security_key, point.as_bytes()]), Err(SshError::Key));
    assert_eq!(read(&[b"ssh-ed25519", point.as_bytes(), b"ssh:"]), Err(SshError::Key));
    assert_eq!(read(&[b"ssh-rsa", &[1, 0, 1], &[9; 256]]), Err(SshError::Key));
}

#[test]
fn another_ssh_key_is_another_signer() {
    let (plain, (bound, _)) = (genesis(), signed(&cases()[0]));
    assert!(changes_signers(&plain, &bound) && !bound.keeps(&plain.operators[0]));
    assert_eq!(bound.operators[0].with_ssh_key(None).unwrap(), plain.operators[0]);
}

#[test]
fn roster_has_room_and_distinct_ssh_keys() {
    let bound = |n: u8, id: u8| {
        let entry = OperatorEntry { key: key(200 + n).public(), ..operator(n) };
        entry.with_ssh_key(Some(SshKeyId([id; 16]))).unwrap()
    };
    let check = |operators: Vec<OperatorEntry>| {
        let roster = Roster { quorum: operators.len() as u16, operators, ..genesis() };
        roster.check().map_err(|error| error.to_string())
    };
    assert_eq!(check((1..=21).map(|n| bound(n, n)).collect()), Ok(()));
    assert!(
        check((1..=22).map(|n| bound(n, n)).collect())
            .unwrap_err()
            .contains("not all operators fit")
    );
    assert!(check(vec![bound(1, 1), bound(2, 1)]).unwrap_err().contains("the same SSH key"));
    assert!(check(vec![bound(1, 1), operator(1)]).unwrap_err().contains("operator-1 occurs twice"));
}
