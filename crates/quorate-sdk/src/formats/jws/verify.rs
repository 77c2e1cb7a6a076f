//! The local verification of JSON Web Signatures.

use super::{Object, rsa_message};
use crate::{
    error::Error,
    key::{Key, ecdsa, verifying_key::VerifyingKey},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_crypto::frost;

/// The most bytes of a token that is verified.
const MAX_TOKEN: usize = 1024 * 1024;

impl Key {
    /// Verifies a token in the compact serialization under this version, and returns its payload.
    /// **It checks no claim**, not even `exp`.
    ///
    /// # Errors
    /// [`Error::Signature`] for a damaged token or one above 1 MiB, a false signature, an `alg` that
    /// the key lacks, or a header with `crit` or `b64`; [`Error::WrongPurpose`].
    pub fn verify_jws(&self, token: &str) -> Result<Vec<u8>, Error> {
        let payload =
            payload(&self.verifying_key()?, token).map_err(|text| self.mismatch(&text))?;
        self.check_verification().map(|()| payload)
    }
}

fn payload(key: &VerifyingKey, token: &str) -> Result<Vec<u8>, String> {
    if token.len() > MAX_TOKEN {
        return Err(format!("a token has at most {MAX_TOKEN} bytes"));
    }
    let damaged = "a token is a JSON header, a payload and a signature in base64url, between dots";
    let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| damaged);
    let (text, signature) = token.rsplit_once('.').ok_or(damaged)?;
    let (header, payload) = text.split_once('.').ok_or(damaged)?;
    let header: Object = serde_json::from_slice(&decode(header)?).map_err(|_| damaged)?;
    // Either member changes what the signature means (RFC 7515, §4.1.11; RFC 7797).
    if header.contains_key("crit") || header.contains_key("b64") {
        return Err("the header has crit or b64: use a verifier that knows the extension".into());
    }
    let stated = header.get("alg").and_then(|name| name.as_str()).unwrap_or_default();
    let algorithm = key.choose_jws_algorithm(Some(stated)).map_err(|error| error.to_string())?;
    if !is_signed(key, algorithm, text, &decode(signature)?) {
        return Err("the token's signature is false".into());
    }
    Ok(decode(payload)?)
}

fn is_signed(key: &VerifyingKey, algorithm: &str, text: &str, signature: &[u8]) -> bool {
    let pair = <&[u8; 64]>::try_from(signature).ok();
    match key {
        VerifyingKey::Ed25519(key) => {
            pair.is_some_and(|pair| frost::verify(key, text.as_bytes(), pair).is_ok())
        }
        VerifyingKey::Ecdsa(key) => pair
            .and_then(|pair| ecdsa::Signature::from_bytes(pair).ok())
            .is_some_and(|signature| ecdsa::verify(key, text.as_bytes(), &signature).is_ok()),
        VerifyingKey::Rsa(key) => key.verify(&rsa_message(algorithm, text), signature).is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8037, A.4.
    const TOKEN: &str = "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc.hgyY0il_MGCjP0Jz\
                         lnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg";

    #[test]
    fn token_verifies_only_whole_and_with_the_keys_algorithm() {
        let x = URL_SAFE_NO_PAD.decode("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo").unwrap();
        let key = VerifyingKey::Ed25519(x.try_into().unwrap());
        assert_eq!(payload(&key, TOKEN).unwrap(), b"Example of Ed25519 signing");
        assert!((0..TOKEN.len()).all(|end| payload(&key, &TOKEN[..end]).is_err()));
        assert!(payload(&key, &TOKEN.replace("RXhh", "RXhi")).unwrap_err().contains("false"));
        for (header, reason) in [
            (r#"{"alg":"none"}"#, "alg must be"),
            ("{}", "alg must be"),
            (r#"{"alg":"EdDSA","crit":["x"]}"#, "crit"),
        ] {
            let token = format!("{}.e30.", URL_SAFE_NO_PAD.encode(header));
            assert!(payload(&key, &token).unwrap_err().contains(reason), "{header}");
        }
    }
}
