//! Bodies that are forms (`application/x-www-form-urlencoded`), which OpenBao takes beside JSON.

use super::{
    document::Document,
    fields::{self, MAX_VALUES, SecretJson},
};
use crate::base::{Failure, FailureKind};
use http::{HeaderMap, header::CONTENT_TYPE};
use serde_json::Value;
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// Parses the body of a request. A form becomes an object of strings.
pub(super) fn parse_body(headers: &HeaderMap, body: &[u8]) -> Result<SecretJson, Failure> {
    if is_form(headers, body) { parse(body) } else { fields::parse(body) }
}

/// Parses a body that will be stored.
pub(super) fn parse_document(headers: &HeaderMap, body: &[u8]) -> Result<Document, Failure> {
    if is_form(headers, body) {
        Ok(Document::from_value(&parse(body)?.0))
    } else {
        Document::parse(body)
    }
}

/// Goes by the first character too, as OpenBao does: `curl --data` calls every body a form.
fn is_form(headers: &HeaderMap, body: &[u8]) -> bool {
    let stated = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    stated.is_some_and(|stated| stated.trim().eq_ignore_ascii_case(FORM))
        && !matches!(fields::trim(body), [] | [b'{' | b'[', ..] | b"null")
}

pub(super) fn parse(body: &[u8]) -> Result<SecretJson, Failure> {
    let mut values: BTreeMap<String, Vec<Zeroizing<String>>> = BTreeMap::new();
    let pairs = body.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
    if pairs.clone().count() > MAX_VALUES {
        let reason = format!("a form has at most {MAX_VALUES} values");
        return Err(Failure::new(FailureKind::TooLarge, reason));
    }
    for pair in pairs {
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        let mut next = || unescape(parts.next().unwrap_or_default());
        let (name, value) = next().zip(next()).ok_or_else(|| Failure::invalid(MALFORMED))?;
        values.entry(name.to_string()).or_default().push(value);
    }
    // OpenBao joins the values of a repeated name.
    let joined = values.into_iter().map(|(name, values)| {
        (name, values.iter().map(|value| value.as_str()).collect::<Vec<_>>().join(","))
    });
    Ok(SecretJson(Value::from_iter(joined)))
}

/// Refuses what Go refuses, and bytes that are no text. Lenient decoders would change a secret.
pub(super) fn unescape(escaped: &[u8]) -> Option<Zeroizing<String>> {
    // The full capacity avoids a reallocation, which would leave an unwiped copy.
    let mut bytes = Zeroizing::new(Vec::with_capacity(escaped.len()));
    let mut rest = escaped.iter().copied();
    while let Some(byte) = rest.next() {
        let mut digit = || u8::try_from(char::from(rest.next()?).to_digit(16)?).ok();
        bytes.push(match byte {
            b';' => return None,
            b'+' => b' ',
            b'%' => digit()? * 16 + digit()?,
            plain => plain,
        });
    }
    Some(Zeroizing::new(std::str::from_utf8(&bytes).ok()?.to_owned()))
}

const FORM: &str = "application/x-www-form-urlencoded";
const MALFORMED: &str =
    "error parsing form data: it must be UTF-8, with each ; and % escaped; or send JSON";
