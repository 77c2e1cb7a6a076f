//! Claims: their limits, their single encoding, and the conditions that grants set on them.

use crate::fixtures::*;
use quorate_types::{claims::*, request::*, *};

#[test]
fn a_request_without_claims_keeps_its_bytes() {
    let request = HeadWithClaims { head: request_head(), claims: Claims::new() };
    let mut bytes = request.to_bytes();
    assert_eq!(bytes, request_head().to_bytes());
    assert_eq!(HeadWithClaims::from_bytes(&bytes).unwrap(), request);
    // The same request as version 2, with a count of zero.
    bytes[5] = 2;
    bytes.extend([0, 0]);
    assert!(HeadWithClaims::from_bytes(&bytes).is_err());
}

#[test]
fn the_older_decoder_refuses_claims_with_advice() {
    let error = RequestHead::from_bytes(&head_with_claims().to_bytes()).unwrap_err();
    assert!(error.to_string().ends_with("update Quorate"), "{error}");
}

#[test]
fn the_largest_claims_fit_beside_any_context() {
    let value = "v".repeat(MAX_CLAIM_BYTES / MAX_CLAIMS - 2);
    let claims = Claims::from_pairs((0..MAX_CLAIMS).map(|n| (format!("{n:02}"), &value))).unwrap();
    let bytes = HeadWithClaims { head: request_head(), claims }.to_bytes();
    // The margin is for a longer name of the key.
    assert!(bytes.len() + MAX_CONTEXT + 1024 <= MAX_HEAD);
    assert_eq!(claimed_client(&bytes), Ok(request_head().client));
}

#[test]
fn claims_past_a_limit_are_refused() {
    let numbered = |count: usize, length: usize| {
        Claims::from_pairs((0..count).map(|n| (n.to_string(), "v".repeat(length))))
    };
    assert!(numbered(2, MAX_CLAIM_VALUE).is_ok());
    assert!(numbered(3, MAX_CLAIM_VALUE).is_err());
    assert!(numbered(1, MAX_CLAIM_VALUE + 1).is_err());
    assert!(numbered(MAX_CLAIMS + 1, 1).is_err());
    assert!(Claims::from_pairs([("user", "ada"), ("user", "bob")]).is_err());
    for name in ["", "a=b", "a b", "é", &"n".repeat(MAX_CLAIM_NAME + 1)] {
        assert!(Claims::new().with(name, "v").is_err(), "{name}");
        assert!(RequiredClaim::any(name).is_err(), "{name}");
    }
}

#[test]
fn a_required_claim_accepts_each_listed_value() {
    let user = |name: &str| Claims::from_pairs([("user", name)]).unwrap();
    let listed = RequiredClaim::new("user", &["bob", "ada"]).unwrap();
    let accepted = ["ada", "bob", "Ada", "ad", ""].map(|name| listed.is_in(&user(name)));
    assert_eq!(accepted, [true, true, false, false, false]);
    assert_eq!(listed.to_string(), "user=ada or user=bob");
    let any = RequiredClaim::any("user").unwrap();
    assert!(any.is_in(&user("")) && !any.is_in(&Claims::new()));
}

#[test]
fn empty_list_of_values_is_refused() {
    let refusal = RequiredClaim::new("user", &[]).unwrap_err().to_string();
    assert!(refusal.contains("must not be empty"), "{refusal}");
}

#[test]
fn a_value_cannot_imitate_other_output() {
    let claims = Claims::from_pairs([("user", "x\", role=admin\n\x1b[2J\u{202e}")]).unwrap();
    assert_eq!(claims.to_string(), r#"user="x\", role=admin\n\u{1b}[2J\u{202e}""#);
}
