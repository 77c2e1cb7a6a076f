//! The verification of a JSON web token (RFC 7519), by the rules of RFC 8725.

use crate::rules::{Provider, Rules};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{
    AlgorithmFamily, DecodingKey, Header, Validation, dangerous::insecure_decode_claims,
    errors::ErrorKind,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::Millis;
use serde_json::Value;

/// The longest token, in bytes.
pub(crate) const MAX_TOKEN: usize = 16 * 1024;
/// How far a provider's clock may be ahead, in milliseconds.
const CLOCK_SLACK: u64 = 60_000;

/// The reason why a token earns no statement. It contains no text from the token or the rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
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
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        let kind = match refusal {
            Refusal::NoKeys => FaultKind::Unavailable,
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
    let header = header(token)?;
    // The unverified `iss` only selects among the rules. Keys and URLs in the header are ignored.
    let stated: Value = insecure_decode_claims(token).map_err(|_| Refusal::Malformed)?;
    let issuer = stated["iss"].as_str().ok_or(Refusal::Malformed)?;
    let provider = rules.providers.iter().find(|provider| provider.issuer == issuer);
    let provider = provider.ok_or_else(|| unknown_provider(rules, issuer))?;
    let keys = provider.keys.find(&header, now).await.ok_or(Refusal::NoKeys)?;
    let claims = match signed_claims(token, &header, provider, &keys) {
        // Some providers give a new key the id of the old one, or give none.
        Err(Refusal::Signature) => {
            let keys = provider.keys.find_anew(&header, now).await.ok_or(Refusal::NoKeys)?;
            signed_claims(token, &header, provider, &keys)
        }
        result => result,
    }?;
    let expires = expiry(&claims, now)?;
    Ok(Verified { provider, claims, expires })
}

fn unknown_provider(rules: &Rules, issuer: &str) -> Refusal {
    let bare = issuer.trim_end_matches('/');
    let is_near = rules.providers.iter().any(|known| known.issuer.trim_end_matches('/') == bare);
    if is_near { Refusal::Slash } else { Refusal::Provider }
}

fn header(token: &str) -> Result<Header, Refusal> {
    let (first, _) =
        token.split_once('.').filter(|_| token.len() <= MAX_TOKEN).ok_or(Refusal::Malformed)?;
    let bytes = URL_SAFE_NO_PAD.decode(first).map_err(|_| Refusal::Malformed)?;
    let fields: Value = serde_json::from_slice(&bytes).map_err(|_| Refusal::Malformed)?;
    // The library reports `none` like broken JSON, so the algorithm is read first.
    let algorithm = fields["alg"].as_str().and_then(|name| name.parse().ok());
    if algorithm.is_none_or(|a: jsonwebtoken::Algorithm| a.family() == AlgorithmFamily::Hmac) {
        return Err(Refusal::Algorithm);
    }
    jsonwebtoken::decode_header(token).map_err(|_| Refusal::Malformed)
}

fn signed_claims(
    token: &str,
    header: &Header,
    provider: &Provider,
    keys: &[DecodingKey],
) -> Result<Value, Refusal> {
    let mut validation = Validation::new(header.alg);
    // The library skips the check of a claim that is absent, unless it is required.
    validation.set_required_spec_claims(&["iss", "aud", "exp"]);
    validation.set_issuer(&[&provider.issuer]);
    validation.set_audience(&provider.rules.iter().map(|r| &r.audience).collect::<Vec<_>>());
    // The library would read the system's clock. `expiry` takes the time as an argument.
    validation.validate_exp = false;
    for key in keys {
        match jsonwebtoken::decode(token, key, &validation) {
            Ok(data) => return Ok(data.claims),
            Err(error) => match error.kind() {
                ErrorKind::InvalidSignature => {}
                ErrorKind::InvalidAudience => return Err(Refusal::Audience),
                _ => return Err(Refusal::Malformed),
            },
        }
    }
    Err(if keys.is_empty() { Refusal::UnknownKey } else { Refusal::Signature })
}

/// Returns the token's end, if it is valid at `now`.
fn expiry(claims: &Value, now: Millis) -> Result<Millis, Refusal> {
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
