//! Finds the bytes that were signed in certificates, tokens and signature files.
//!
//! No signature is verified: the question is whether nodes have signed these bytes.

use super::{Sought, base64, pem_blocks};
use crate::formats::{jws, minisign, ssh::take, x509};
use quorate_crypto::rsa::Hash;
use serde_json::Value;

pub(super) const SSHSIG: &[u8] = b"SSHSIG";
pub(super) const DETACHED: &str =
    "a signature does not contain its message: give the file that was signed";

/// Returns the signed documents in a text.
pub(super) fn find(text: &str) -> Vec<Sought> {
    if minisign::looks_so(text) {
        return minisign(text).into_iter().collect();
    }
    let mut found = Vec::new();
    for (line, label, content) in pem_blocks(text) {
        let sought = if label == "SSH SIGNATURE" {
            Sought::unusable("SSH signature", DETACHED)
        } else if label.contains("CERTIFICATE") || label == "X509 CRL" {
            let damaged = || Sought::unusable(X509, "it is damaged");
            content.as_deref().and_then(der).unwrap_or_else(damaged)
        } else {
            continue;
        };
        found.push(Sought { line: Some(line), ..sought });
    }
    for (line, text) in (1..).zip(text.lines()) {
        let in_line = tokens(text).chain(ssh_certificate(text)).chain(batch_line(text));
        found.extend(in_line.map(|sought| Sought { line: Some(line), ..sought }));
    }
    found
}

/// Reads an X.509 certificate, request or revocation list, which share their outer layer.
pub(super) fn der(bytes: &[u8]) -> Option<Sought> {
    x509::signed_body(bytes).map(|body| Sought::signed(X509, &body))
}

pub(super) fn ssh_namespace(signature: &str) -> Option<String> {
    let (.., bytes) = pem_blocks(signature).find(|(_, label, _)| *label == "SSH SIGNATURE")?;
    // A version of four bytes and the public key precede the namespace.
    let mut rest = bytes.as_deref()?.strip_prefix(SSHSIG)?.get(4..)?;
    take(&mut rest)?;
    String::from_utf8(take(&mut rest)?.to_vec()).ok()
}

fn minisign(text: &str) -> Option<Sought> {
    const WHAT: &str = "minisign signature";
    let signature = minisign::SignatureFile::read(text).ok()?;
    // The second signature covers only bytes that are in this file.
    Some(match signature.global {
        Some((comment, _)) => {
            Sought::signed(WHAT, &[&signature.file[..], comment.as_bytes()].concat())
        }
        None => Sought::unusable(WHAT, DETACHED),
    })
}

/// Finds JSON web tokens and signatures in the compact form.
fn tokens(line: &str) -> impl Iterator<Item = Sought> {
    let words = line.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c));
    words.filter(|word| word.starts_with("eyJ")).filter_map(|word| {
        match word.split('.').collect::<Vec<_>>()[..] {
            [_, "", _, ..] => Some(Sought::unusable("token", DETACHED)),
            [header, payload, _, ..] => {
                let text = format!("{header}.{payload}");
                Some(Sought::signed_over("token", jws::stated_hash(header), text.as_bytes()))
            }
            _ => None,
        }
    })
}

/// Reads an OpenSSH certificate, whose last field signs all before it (PROTOCOL.certkeys).
fn ssh_certificate(line: &str) -> Option<Sought> {
    const WHAT: &str = "SSH certificate";
    let mut words = line.split_ascii_whitespace();
    words.find(|word| word.ends_with("-cert-v01@openssh.com"))?;
    let blob = base64(words.next()?)?;
    // The fields depend on the type of the certified key, so the signature is found from the end.
    let signed_before = |at: usize| {
        let mut rest = &blob[at..];
        let hash = match take(&mut take(&mut rest)?)? {
            b"ssh-ed25519" | b"ecdsa-sha2-nistp256" | b"rsa-sha2-256" => Hash::Sha256,
            b"rsa-sha2-512" => Hash::Sha512,
            _ => return None,
        };
        rest.is_empty().then(|| Sought::signed_over(WHAT, hash, &blob[..at]))
    };
    let unknown =
        || Sought::unusable(WHAT, "it has no signature of Ed25519, P-256 or RSA with SHA-2");
    Some((0..blob.len()).rev().find_map(signed_before).unwrap_or_else(unknown))
}

/// Reads a line of the input or the output of `quorate sign --jsonl`.
fn batch_line(line: &str) -> Option<Sought> {
    let fields: Value = serde_json::from_str(line).ok()?;
    match fields["message"].as_str().and_then(base64) {
        Some(message) => Some(Sought::from_message(&message)),
        None => fields["signature"].is_string().then(|| Sought::unusable("signature", DETACHED)),
    }
}

const X509: &str = "X.509 document";
