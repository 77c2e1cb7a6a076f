//! Verification of AWS Signature Version 4 in the `Authorization` header, as appendix A of the XKS
//! specification describes it.
//!
//! Neither protocol has query strings or paths that need escaping, so this module refuses the first
//! and takes the path as it arrived. A signature always covers the body.

use crate::timing::MAX_SKEW;
use hmac::{Hmac, KeyInit, Mac};
use http::request::Parts;
use sha2::{Digest, Sha256};
use std::time::{Duration, SystemTime};
use zeroize::Zeroizing;

/// The reason for which a request is not authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("the request has no Authorization header")]
    Missing,
    #[error("the signature is incomplete: {0}")]
    Malformed(&'static str),
    #[error("the signature's scope must have the day of X-Amz-Date and the service {0}")]
    Scope(&'static str),
    #[error("X-Amz-Date is more than 5 minutes from the gateway's clock")]
    Expired,
    #[error("the access key id is not in the gateway's credentials")]
    UnknownAccessKey,
    #[error(
        "the signature does not match: check the secret access key, and that no proxy changes the \
         Host header or the path"
    )]
    Mismatch,
}

/// The signature of a request. Its form, scope and time are checked; its value is not.
pub(crate) struct Authorization<'a> {
    pub(crate) access_key_id: &'a str,
    pub(crate) region: &'a str,
    head: &'a Parts,
    timestamp: &'a str,
    /// `day/region/service/aws4_request`
    scope: &'a str,
    signed_headers: &'a str,
    pub(super) signature: [u8; 32],
    pub(super) signed_at: SystemTime,
}

impl<'a> Authorization<'a> {
    /// Checks all that needs neither the secret nor the body.
    pub(crate) fn parse(
        head: &'a Parts,
        service: &'static str,
        now: SystemTime,
    ) -> Result<Self, Rejection> {
        let header = header_text(head, "authorization").ok_or(Rejection::Missing)?;
        // Credential=ACCESS_KEY_ID/DATE/REGION/SERVICE/aws4_request
        let (access_key_id, scope) =
            field(header, "Credential=")?.split_once('/').ok_or(Rejection::Scope(service))?;
        let signed_headers = field(header, "SignedHeaders=")?;
        check_coverage(head, signed_headers)?;
        let mut signature = [0; 32];
        hex::decode_to_slice(field(header, "Signature=")?, &mut signature)
            .map_err(|_| Rejection::Malformed("Signature must have 64 hexadecimal digits"))?;

        let timestamp = header_text(head, "x-amz-date").unwrap_or_default();
        let signed_at = parse_timestamp(timestamp)
            .ok_or(Rejection::Malformed("X-Amz-Date must look like 20270131T235959Z"))?;
        // The limit applies in both directions: a future date would extend the signature's life.
        if now.duration_since(signed_at).unwrap_or_else(|ahead| ahead.duration()) > MAX_SKEW {
            return Err(Rejection::Expired);
        }
        // A signing key that was derived for another day or service must be useless here.
        let region = scope.split('/').nth(1).unwrap_or_default();
        if scope != format!("{}/{region}/{service}/aws4_request", &timestamp[..8]) {
            return Err(Rejection::Scope(service));
        }
        Ok(Self {
            access_key_id,
            region,
            head,
            timestamp,
            scope,
            signed_headers,
            signature,
            signed_at,
        })
    }

    /// Returns whether the signature covers a header.
    pub(super) fn covers(&self, header: &str) -> bool {
        self.signed_headers.split(';').any(|name| name == header)
    }

    /// Verifies the signature, in constant time.
    pub(crate) fn verify(&self, secret: &str, body: &[u8]) -> Result<(), Rejection> {
        let request_hash = hex::encode(Sha256::digest(self.canonical_request(body)?));
        let string_to_sign = [ALGORITHM, self.timestamp, self.scope, &request_hash].join("\n");
        // key = HMAC(HMAC(HMAC(HMAC("AWS4" ‖ secret, day), region), service), "aws4_request")
        let mut key = Zeroizing::new([b"AWS4", secret.as_bytes()].concat());
        for part in self.scope.split('/') {
            key = Zeroizing::new(hmac(&key, part).finalize().into_bytes().to_vec());
        }
        hmac(&key, &string_to_sign).verify_slice(&self.signature).map_err(|_| Rejection::Mismatch)
    }

    fn canonical_request(&self, body: &[u8]) -> Result<String, Rejection> {
        // Signers differ in the headers that they cover, so the list comes from the request.
        let mut headers = String::new();
        for name in self.signed_headers.split(';') {
            let value = canonical_value(self.head, name)
                .ok_or(Rejection::Malformed("a signed header is missing or is not text"))?;
            headers.extend([name, ":", &value, "\n"]);
        }
        let Parts { method, uri, .. } = self.head;
        // `check_coverage` has refused every request with a query.
        let query = "";
        let body_hash = hex::encode(Sha256::digest(body));
        Ok([method.as_str(), uri.path(), query, &headers, self.signed_headers, &body_hash]
            .join("\n"))
    }
}

/// Returns one of the fields that follow the algorithm in the `Authorization` header.
fn field<'a>(header: &'a str, prefix: &str) -> Result<&'a str, Rejection> {
    let Some((ALGORITHM, fields)) = header.split_once(' ') else {
        return Err(Rejection::Malformed("the algorithm must be AWS4-HMAC-SHA256"));
    };
    let value = fields.split(',').find_map(|field| field.trim().strip_prefix(prefix));
    value.ok_or(Rejection::Malformed("it needs Credential, SignedHeaders and Signature"))
}

/// Requires the signature to cover everything that gives the request its meaning.
fn check_coverage(head: &Parts, signed_headers: &str) -> Result<(), Rejection> {
    let names = signed_headers.split(';');
    let is_signed = |header| names.clone().any(|name| name == header);
    // Repeating the name of a long header would multiply the bytes to be hashed.
    let is_lower_case = !signed_headers.contains(|c: char| c.is_ascii_uppercase());
    if !is_lower_case || !names.clone().is_sorted_by(|a, b| a < b) {
        return Err(Rejection::Malformed("SignedHeaders must be sorted, in lower case, each once"));
    }
    if !is_signed("x-amz-date") || !(is_signed("host") || is_signed(":authority")) {
        return Err(Rejection::Malformed("Host and X-Amz-Date must be signed"));
    }
    // Otherwise a GenerateDataKeyWithoutPlaintext could be sent again as a GenerateDataKey.
    if head.headers.contains_key("x-amz-target") && !is_signed("x-amz-target") {
        return Err(Rejection::Malformed("X-Amz-Target must be signed"));
    }
    // The canonical request has an empty query, so no signature would cover this one.
    if head.uri.query().is_some_and(|query| !query.is_empty()) {
        return Err(Rejection::Malformed("the URL must have no query string"));
    }
    Ok(())
}

/// Returns a header's values joined by commas, with each run of spaces reduced to one.
fn canonical_value(head: &Parts, name: &str) -> Option<String> {
    if !head.headers.contains_key(name) {
        // HTTP/2 has the host in the URI.
        let authority = head.uri.authority().filter(|_| matches!(name, "host" | ":authority"));
        return authority.map(ToString::to_string);
    }
    let mut values = Vec::new();
    for value in head.headers.get_all(name) {
        let words = std::str::from_utf8(value.as_bytes()).ok()?.split_ascii_whitespace();
        values.push(words.collect::<Vec<_>>().join(" "));
    }
    Some(values.join(","))
}

fn header_text<'a>(head: &'a Parts, name: &str) -> Option<&'a str> {
    head.headers.get(name)?.to_str().ok()
}

/// Parses `YYYYMMDDTHHMMSSZ`.
fn parse_timestamp(text: &str) -> Option<SystemTime> {
    // With this shape the text is ASCII, so no slice of it can panic, here or in the caller.
    let shape = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    if !shape.eq(*b"00000000T000000Z") {
        return None;
    }
    let two_digits = |at: usize| text[at..at + 2].parse::<u8>().ok();
    let month = time::Month::try_from(two_digits(4)?).ok()?;
    let day =
        time::Date::from_calendar_date(text[..4].parse().ok()?, month, two_digits(6)?).ok()?;
    let moment = day.with_hms(two_digits(9)?, two_digits(11)?, two_digits(13)?).ok()?;
    let seconds = u64::try_from(moment.assume_utc().unix_timestamp()).ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}

fn hmac(key: &[u8], message: &str) -> Hmac<Sha256> {
    Hmac::new_from_slice(key).expect("HMAC takes keys of any length").chain_update(message)
}

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

#[cfg(test)]
mod tests;
