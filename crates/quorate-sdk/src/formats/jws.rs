//! JSON Web Signatures (RFC 7515) and tokens (RFC 7519) with RS256 to RS512, PS256 to PS512,
//! ES256, ES256K, and EdDSA or, by its name in RFC 9864, Ed25519.
//!
//! [`Client::sign_jwt`] issues a token. Any JWT library verifies it and its claims under
//! [`Client::jwks`].

mod times;
mod verify;

pub use times::check_times;

use crate::{
    client::Client,
    error::Error,
    key::{Key, ecdsa::Input, verifying_key::VerifyingKey},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_crypto::rsa::{self, Hash, Padding};
use quorate_types::EncryptionContext;
use serde::Serialize;
use serde_json::Value;

/// A JSON object, such as a header.
pub type Object = serde_json::Map<String, Value>;

/// # Issue JSON web tokens
impl Client {
    /// Issues a token under the version of a key that signs. It adds no claims, not even `exp`.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let claims = serde_json::json!({ "sub": "alice", "exp": 1_900_000_000 });
    /// let token = client.sign_jwt("tokens", &claims).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Invalid`] if the claims are no JSON object, or if `exp`, `nbf` or `iat` is no number of
    /// seconds; otherwise as for [`Client::sign_jws`].
    pub async fn sign_jwt(&self, key: &str, claims: &impl Serialize) -> Result<String, Error> {
        self.sign_jwt_with(key, &Object::new(), claims, &EncryptionContext::default()).await
    }

    /// Issues a token like [`Client::sign_jwt`], with further members in its header, such as `alg`.
    ///
    /// # Errors
    /// The same as for [`Client::sign_jwt`].
    pub async fn sign_jwt_with(
        &self,
        key: &str,
        header: &Object,
        claims: &impl Serialize,
        context: &EncryptionContext,
    ) -> Result<String, Error> {
        let no_object = |_| Error::Invalid("the claims of a token must be a JSON object".into());
        let payload = serde_json::to_vec(claims).map_err(no_object)?;
        check_times(&serde_json::from_slice(&payload).map_err(no_object)?)?;
        let mut header = header.clone();
        header.entry("typ").or_insert_with(|| "JWT".into());
        let mut key = self.key_record(key).await?;
        let (header, payload) = (&header, &payload);
        // The header names the version's public key, so a rotation builds it again too.
        let sign = |key| async move { self.sign_jws(&key, header, payload, context).await };
        self.following_rotations(&mut key, sign).await
    }

    /// Returns the JSON Web Key Set (RFC 7517, §5) of a key's [published
    /// versions](Client::published_keys), the newest first. `algorithm` replaces the default `alg`.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an algorithm that the key lacks, otherwise as for
    /// [`Client::published_keys`].
    pub async fn jwks(&self, key: &str, algorithm: Option<&str>) -> Result<Value, Error> {
        let mut keys = Vec::new();
        for version in self.published_keys(key).await?.iter().rev() {
            keys.push(version.verifying_key()?.to_jwk_with(algorithm)?);
        }
        Ok(serde_json::json!({ "keys": keys }))
    }

    /// Signs a payload in the compact serialization. Adds `alg`, and the key's thumbprint as `kid`,
    /// unless the header has them. A JSON object counts as the claims of a token, whose times must be
    /// numbers of seconds, unless the header has a `typ` that does not end with `jwt`.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a header with `b64` or a wrong `alg`, or if header and payload exceed
    /// [`MAX_SIGN_MESSAGE`](crate::MAX_SIGN_MESSAGE) in base64 and the key is not RSA; otherwise
    /// as for [`Client::sign`].
    pub async fn sign_jws(
        &self,
        key: &Key,
        header: &Object,
        payload: &[u8],
        context: &EncryptionContext,
    ) -> Result<String, Error> {
        let public = key.verifying_key()?;
        let (text, algorithm) = signing_input(&public, header.clone(), payload)?;
        let signature = match public {
            VerifyingKey::Ed25519(_) => {
                self.sign_with_report(key, &[&text], context).await?.0[0].to_vec()
            }
            VerifyingKey::Ecdsa(_) => {
                let inputs = [Input::Message(text.as_bytes())];
                // JWS takes `r ‖ s`, not DER (RFC 7518, §3.4).
                self.sign_ecdsa_with_report(key, &inputs, context).await?.0[0].to_bytes().to_vec()
            }
            VerifyingKey::Rsa(_) => {
                let messages = [rsa_message(algorithm, &text)];
                self.sign_rsa_with_report(key, &messages, context).await?.0.swap_remove(0)
            }
        };
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

/// Returns what an RSA key signs for one of its [algorithms](VerifyingKey::jws_algorithms).
fn rsa_message(algorithm: &str, text: &str) -> rsa::Message {
    let hash = hash_for(algorithm);
    // The salt is as long as the hash (RFC 7518, §3.5).
    let padding = if algorithm.starts_with("PS") { Padding::pss(hash) } else { Padding::Pkcs1 };
    rsa::Message::of(padding, hash, text.as_bytes())
}

/// Returns the hash whose digest nodes log for a token with this header, which is in base64url.
pub(crate) fn stated_hash(header: &str) -> Hash {
    let json = URL_SAFE_NO_PAD.decode(header).unwrap_or_default();
    let header: Value = serde_json::from_slice(&json).unwrap_or_default();
    hash_for(header["alg"].as_str().unwrap_or_default())
}

fn hash_for(algorithm: &str) -> Hash {
    match algorithm {
        "RS384" | "PS384" => Hash::Sha384,
        "RS512" | "PS512" => Hash::Sha512,
        _ => Hash::Sha256,
    }
}

/// Returns the text to sign, and the algorithm that its header states.
fn signing_input(
    key: &VerifyingKey,
    mut header: Object,
    payload: &[u8],
) -> Result<(String, &'static str), Error> {
    // A member that is no text matches no algorithm.
    let stated = header.get("alg").map(|name| name.as_str().unwrap_or_default());
    let algorithm = key.choose_jws_algorithm(stated)?;
    header.insert("alg".into(), algorithm.into());
    // With `b64`, verifiers could take the encoded payload for the payload itself (RFC 7797).
    if header.contains_key("b64") {
        return Err(Error::Invalid("the payload is always encoded: remove the header b64".into()));
    }
    times::check_payload(&header, payload)?;
    header.entry("kid").or_insert_with(|| key.thumbprint().into());
    let header = URL_SAFE_NO_PAD.encode(Value::Object(header).to_string());
    Ok((format!("{header}.{}", URL_SAFE_NO_PAD.encode(payload)), algorithm))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn completed(header: Value) -> Result<Value, Error> {
        let header = header.as_object().unwrap().clone();
        let (text, _) = signing_input(&VerifyingKey::Ed25519([7; 32]), header, b"")?;
        let json = URL_SAFE_NO_PAD.decode(text.trim_end_matches('.')).unwrap();
        Ok(serde_json::from_slice(&json).unwrap())
    }

    #[test]
    fn header_cannot_misstate_the_signature() {
        assert_eq!(
            completed(json!({ "kid": "a" })).unwrap(),
            json!({ "alg": "EdDSA", "kid": "a" })
        );
        assert_eq!(completed(json!({ "alg": "Ed25519" })).unwrap()["alg"], "Ed25519");
        assert!(completed(json!({ "alg": "none" })).is_err());
        assert!(completed(json!({ "b64": false })).is_err());
    }
}
