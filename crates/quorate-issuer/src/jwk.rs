//! The text of a key set (RFC 7517), in the forms in which providers really publish it.
//!
//! The library's parser drops a key for a malformed member that verification does not need, and
//! takes numbers only in their canonical form.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey};
use serde::Deserialize;
use serde_json::Value;

/// A public key for signatures.
#[derive(Debug)]
pub(crate) struct Key {
    pub(crate) id: Option<String>,
    pub(crate) algorithm: Option<Algorithm>,
    pub(crate) key: DecodingKey,
}

/// Parses a key set. Keys of other kinds are skipped, as RFC 7517 asks in section 5.
pub(crate) fn parse(bytes: &[u8]) -> Result<Vec<Key>, String> {
    #[derive(Deserialize)]
    struct Set {
        keys: Vec<Value>,
    }
    let set: Set = serde_json::from_slice(bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes))
        .map_err(|_| "the key set is no JSON object with a list `keys`")?;
    Ok(set.keys.into_iter().filter_map(signature_key).collect())
}

/// Replaces the `alg` Ed25519 (RFC 9864) in a header or key. The library's EdDSA has only that curve.
pub(crate) fn use_library_name(object: &mut Value) {
    if object["alg"] == "Ed25519" {
        object["alg"] = "EdDSA".into();
    }
}

fn signature_key(mut jwk: Value) -> Option<Key> {
    // A SPIFFE bundle has the keys of its tokens as `jwt-svid`, beside its authorities' `x509-svid`.
    if !(jwk["use"].is_null() || jwk["use"] == "sig" || jwk["use"] == "jwt-svid") {
        return None;
    }
    use_library_name(&mut jwk);
    let algorithm = match &jwk["alg"] {
        Value::Null => None,
        name => Some(name.as_str()?.parse().ok()?),
    };
    // A key set is public, so everybody could sign with a symmetric key in it.
    let key = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
        ("RSA", _) => {
            DecodingKey::from_rsa_raw_components(&number(&jwk["n"])?, &number(&jwk["e"])?)
        }
        ("EC", Some("P-256")) => point(&jwk, 32)?,
        ("EC", Some("P-384")) => point(&jwk, 48)?,
        ("OKP", Some("Ed25519")) => {
            DecodingKey::from_ed_components(&URL_SAFE_NO_PAD.encode(bytes(&jwk["x"])?)).ok()?
        }
        _ => return None,
    };
    Some(Key { id: jwk["kid"].as_str().map(str::to_owned), algorithm, key })
}

/// Returns a point whose coordinates have `size` bytes each, with or without their leading zeros.
fn point(jwk: &Value, size: usize) -> Option<DecodingKey> {
    let coordinate = |name: &str| {
        let digits = number(&jwk[name])?;
        let zeros = vec![0; size.checked_sub(digits.len())?];
        Some(URL_SAFE_NO_PAD.encode([zeros, digits].concat()))
    };
    DecodingKey::from_ec_components(&coordinate("x")?, &coordinate("y")?).ok()
}

/// Decodes a positive number, without the zero that Java puts first (RFC 7518, section 6.3.1.1).
fn number(member: &Value) -> Option<Vec<u8>> {
    let mut digits = bytes(member)?;
    let first = digits.iter().position(|&byte| byte != 0)?;
    Some(digits.split_off(first))
}

/// Decodes base64 in either alphabet, with or without padding.
fn bytes(member: &Value) -> Option<Vec<u8>> {
    let text = member.as_str()?.trim_end_matches('=').replace('+', "-").replace('/', "_");
    URL_SAFE_NO_PAD.decode(text).ok()
}

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
