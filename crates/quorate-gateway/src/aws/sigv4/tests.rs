//! A request that botocore signed, and changes to it.

use super::*;
use proptest::{prelude::*, test_runner::RngSeed};

const SECRET: &str = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFG";
const BODY: &[u8] = br#"{"KeyId":"files"}"#;
const TIMESTAMP: &str = "20280229T235959Z";
/// The same time in seconds since 1970.
const SIGNED_AT: u64 = 1_835_481_599;
const HEADER: &str = "AWS4-HMAC-SHA256 Credential=EXAMPLE/20280229/eu-west-1/kms/aws4_request, \
    SignedHeaders=host;x-amz-date;x-amz-target;x-note, \
    Signature=614a48574d831b8d83fd39971490296a3b6cfd4c0ad618866753e22cbd85cacd";

fn signed_head() -> Parts {
    let request = http::Request::post("/")
        .header("host", "localhost:4599")
        .header("x-amz-date", TIMESTAMP)
        .header("x-amz-target", "TrentService.DescribeKey")
        .header("x-note", "two   words")
        .header("x-note", "again")
        .header("authorization", HEADER);
    request.body(()).unwrap().into_parts().0
}

fn verify(head: &Parts, body: &[u8], now: u64) -> Result<(), Rejection> {
    let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now);
    Authorization::parse(head, "kms", now)?.verify(SECRET, body)
}

fn verify_with(header: &'static str, value: &str) -> Result<(), Rejection> {
    let mut head = signed_head();
    head.headers.insert(header, value.as_bytes().try_into().unwrap());
    verify(&head, BODY, SIGNED_AT)
}

#[test]
fn a_signature_is_valid_for_five_minutes() {
    for now in [SIGNED_AT - 300, SIGNED_AT, SIGNED_AT + 300] {
        assert_eq!(verify(&signed_head(), BODY, now), Ok(()));
    }
    for now in [SIGNED_AT - 301, SIGNED_AT + 301] {
        assert_eq!(verify(&signed_head(), BODY, now), Err(Rejection::Expired));
    }
}

#[test]
fn the_authority_of_http2_is_the_host() {
    let mut head = signed_head();
    head.headers.remove("host");
    head.uri = "https://localhost:4599/".parse().unwrap();
    assert_eq!(verify(&head, BODY, SIGNED_AT), Ok(()));
}

#[test]
fn the_signature_covers_the_whole_request() {
    let mismatch = Err(Rejection::Mismatch);
    assert_eq!(verify(&signed_head(), b"{}", SIGNED_AT), mismatch);
    assert_eq!(verify_with("host", "localhost"), mismatch);
    assert_eq!(verify_with("x-amz-date", "20280229T235958Z"), mismatch);
    assert_eq!(verify_with("x-amz-target", "TrentService.Decrypt"), mismatch);
    for uri in ["/other", "/?a=b"] {
        let mut head = signed_head();
        head.uri = uri.parse().unwrap();
        assert!(verify(&head, BODY, SIGNED_AT).is_err(), "{uri}");
    }
}

#[test]
fn essential_headers_must_be_signed_once() {
    for (from, to) in
        [("host;", ""), ("x-amz-date;", ""), ("x-amz-target;", ""), ("host", "host;host")]
    {
        let result = verify_with("authorization", &HEADER.replace(from, to));
        assert!(matches!(result, Err(Rejection::Malformed(_))), "{from}: {result:?}");
    }
}

#[test]
fn another_day_or_service_is_refused() {
    for (from, to) in [("/kms/", "/kms-xks-proxy/"), ("20280229", "20280301")] {
        let result = verify_with("authorization", &HEADER.replace(from, to));
        assert_eq!(result, Err(Rejection::Scope("kms")));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(4), ..ProptestConfig::with_cases(2000) })]

    #[test]
    fn a_changed_header_never_verifies(at in HEADER.find('/').unwrap()..HEADER.len(), text in "[g-z0-9/;=é]{1,4}") {
        let changed = [&HEADER[..at], &text, &HEADER[at + 1..]].concat();
        prop_assert_eq!(verify_with("authorization", &changed).is_ok(), changed == HEADER);
    }

    #[test]
    fn another_timestamp_never_verifies(text in "[0-3]{8}T[0-6]{6}Z|[0-9TZ+é]{0,18}") {
        prop_assert!(verify_with("x-amz-date", &text).is_err());
    }
}
