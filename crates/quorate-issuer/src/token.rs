//! The verification of a JSON web token (RFC 7519), by the rules of RFC 8725.

use crate::{
    jwk::use_library_name,
    keys::KeySet,
    rules::{Provider, Rules},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, dangerous::insecure_decode_claims};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::Millis;
use serde_json::{Value, json};
use std::sync::Arc;

/// The longest token, in bytes.
pub(crate) const MAX_TOKEN: usize = 16 * 1024;
/// How far a provider's clock may be ahead, in milliseconds.
const CLOCK_SLACK: u64 = 60_000;

/// The reason why a token earns no statement. It contains no text from the token or the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    #[error("the token is no JSON web token of at most 16 KiB with `iss`, `aud` and `exp`")]
    Malformed,
    #[error(
        "the token is not signed with RSA, P-256, P-384 or Ed25519; `none` and HMAC are refused"
    )]
    Algorithm,
    #[error("the token's `iss` is no provider in the issuer's rules")]
    Provider,
    #[error("the token's `iss` and `issuer` in the rules differ by a final slash: mend the rules")]
    Slash,
    #[error("the token names a key that its provider does not publish")]
    UnknownKey,
    #[error("the token's signature is invalid")]
    Signature,
    #[error("the token expired {0} s ago: get a new one, or check the clocks")]
    Expired(u64),
    #[error("the token is not valid for another {0} s: check the clocks")]
    Early(u64),
    #[error(
        "the token is meant for another audience: request it for the one in the issuer's rules"
    )]
    Audience,
    #[error("no rule admits the token's claims; the issuer's log names those that differ")]
    NoRule,
    #[error("the issuer serves another cluster")]
    Cluster,
    #[error("the issuer cannot fetch the keys of the token's provider; its log says why")]
    NoKeys,
    #[error("the issuer's file of rules is invalid; its log says why")]
    InvalidRules,
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        let kind = match refusal {
            Refusal::NoKeys | Refusal::InvalidRules => FaultKind::Unavailable,
            Refusal::NoRule | Refusal::Cluster => FaultKind::PermissionDenied,
            _ => FaultKind::Unauthenticated,
        };
        Self::new(kind, refusal.to_string())
    }
}

/// A token that its provider has signed for an audience of the rules, and that is valid now.
pub(crate) struct Verified<'a> {
    pub(crate) provider: &'a Provider,
    pub(crate) claims: Value,
    pub(crate) expires: Millis,
}

pub(crate) async fn verify<'a>(
    rules: &'a Rules,
    token: &str,
    now: Millis,
) -> Result<Verified<'a>, Refusal> {
    let (header, claims) = read(token)?;
    // The unverified `iss` only selects among the rules. Keys and URLs in the header are ignored.
    let issuer = claims["iss"].as_str().ok_or(Refusal::Malformed)?;
    let provider = rules.providers.iter().find(|provider| provider.issuer == issuer);
    let provider = provider.ok_or_else(|| unknown_provider(rules, issuer))?;
    verify_signature(&provider.keys, token, &header, now).await?;
    check_audience(&claims, |stated| provider.rules.iter().any(|rule| rule.audience == stated))?;
    let expires = expiry(&claims, now)?;
    Ok(Verified { provider, claims, expires })
}

/// Verifies a token's signature with the keys of its provider.
pub(crate) async fn verify_signature(
    set: &Arc<KeySet>,
    token: &str,
    header: &Header,
    now: Millis,
) -> Result<(), Refusal> {
    let keys = set.find(header, now).await.ok_or(Refusal::NoKeys)?;
    match check_signature(token, header, &keys) {
        // Some providers give a new key the id of the old one, or give none.
        Err(Refusal::Signature) => {
            let keys = set.find_anew(header, now).await.ok_or(Refusal::NoKeys)?;
            check_signature(token, header, &keys)
        }
        result => result,
    }
}

fn unknown_provider(rules: &Rules, issuer: &str) -> Refusal {
    let bare = issuer.trim_end_matches('/');
    let is_near = rules.providers.iter().any(|known| known.issuer.trim_end_matches('/') == bare);
    if is_near { Refusal::Slash } else { Refusal::Provider }
}

/// Returns the header and the claims, which are not verified yet.
pub(crate) fn read(token: &str) -> Result<(Header, Value), Refusal> {
    let (first, rest) =
        token.split_once('.').filter(|_| token.len() <= MAX_TOKEN).ok_or(Refusal::Malformed)?;
    let bytes = URL_SAFE_NO_PAD.decode(first).map_err(|_| Refusal::Malformed)?;
    let mut fields: Value = serde_json::from_slice(&bytes).map_err(|_| Refusal::Malformed)?;
    use_library_name(&mut fields);
    // The library reports `none` like broken JSON, so the algorithm is read first.
    let algorithm = fields["alg"].as_str().and_then(|name| name.parse().ok());
    if algorithm.is_none_or(|a: jsonwebtoken::Algorithm| a.family() == AlgorithmFamily::Hmac) {
        return Err(Refusal::Algorithm);
    }
    // No extension is understood (RFC 7515, §4.1.11), and the payload must be encoded (RFC 7797).
    let is_plain = match fields.get("b64") {
        None => fields["crit"].is_null(),
        Some(b64) => *b64 == true && (fields["crit"].is_null() || fields["crit"] == json!(["b64"])),
    };
    if !is_plain {
        return Err(Refusal::Malformed);
    }
    let renamed = format!("{}.{rest}", URL_SAFE_NO_PAD.encode(fields.to_string()));
    let header = jsonwebtoken::decode_header(&renamed).map_err(|_| Refusal::Malformed)?;
    Ok((header, insecure_decode_claims(&renamed).map_err(|_| Refusal::Malformed)?))
}

/// Verifies the text as it was signed. The library's `decode` would refuse the name `Ed25519` in it.
fn check_signature(token: &str, header: &Header, keys: &[DecodingKey]) -> Result<(), Refusal> {
    let (signed, signature) = token.rsplit_once('.').ok_or(Refusal::Malformed)?;
    for key in keys {
        let verified = jsonwebtoken::crypto::verify(signature, signed.as_bytes(), key, header.alg);
        if verified.map_err(|_| Refusal::Malformed)? {
            return Ok(());
        }
    }
    Err(if keys.is_empty() { Refusal::UnknownKey } else { Refusal::Signature })
}

pub(crate) fn check_audience(
    claims: &Value,
    is_ours: impl Fn(&str) -> bool,
) -> Result<(), Refusal> {
    let audiences = match &claims["aud"] {
        Value::Array(audiences) => &audiences[..],
        audience => std::slice::from_ref(audience),
    };
    let audiences: Option<Vec<&str>> = audiences.iter().map(Value::as_str).collect();
    let audiences = audiences.ok_or(Refusal::Malformed)?;
    if audiences.into_iter().any(is_ours) { Ok(()) } else { Err(Refusal::Audience) }
}

/// Returns the token's end, if it is valid at `now`.
pub(crate) fn expiry(claims: &Value, now: Millis) -> Result<Millis, Refusal> {
    // Times are seconds, perhaps with a fraction. The cast saturates.
    let time =
        |value: &Value| value.as_f64().map(|s| (s * 1000.0) as u64).ok_or(Refusal::Malformed);
    let end = time(&claims["exp"])?;
    // No tolerance here: the statement ends with the token, and would be useless.
    if end <= now.0 {
        return Err(Refusal::Expired((now.0 - end) / 1000));
    }
    for start in ["nbf", "iat"].iter().filter_map(|name| claims.get(name)) {
        let ahead = time(start)?.saturating_sub(now.0);
        if ahead > CLOCK_SLACK {
            return Err(Refusal::Early(ahead / 1000));
        }
    }
    Ok(Millis(end))
}
