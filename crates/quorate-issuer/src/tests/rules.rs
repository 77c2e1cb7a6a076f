//! Tests of the file of rules.

use super::key_set;
use crate::Rules;

const GITHUB: &str = "https://token.actions.githubusercontent.com";

/// Parses one rule of a provider whose keys are in a file, so that nothing is contacted.
fn parse(issuer: &str, keys: &str, rule: &str) -> Result<Rules, String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("keys.json"), keys).unwrap();
    let provider = format!("[[provider]]\nissuer = '{issuer}'\nkeys_file = 'keys.json'");
    let text = format!("{provider}\n[[provider.rule]]\naudience = 'q'\ngroup = 'g'\n{rule}");
    Rules::parse(&text, dir.path())
}

#[test]
fn shared_provider_needs_a_claim_naming_the_owner() {
    let keys = key_set(&[1]).to_string();
    for rule in [
        "",
        "claims.ref = 'refs/heads/main'",
        "claims.sub = 'repo:*'",
        "claims.repository = ['acme/shop', 'acme*']",
    ] {
        assert!(parse(GITHUB, &keys, rule).unwrap_err().contains("anybody can get"), "{rule}");
    }
    for rule in ["claims.sub = 'repo:acme/*'", "claims.repository_id = 42"] {
        parse(GITHUB, &keys, rule).unwrap();
    }
}

#[test]
fn mistakes_in_rules_are_named() {
    for (rule, expected) in [
        ("", "needs a condition"),
        ("claim.sub = 'a'", "unknown field `claim`"),
        ("claims.sub = '*'", "only at its end"),
        ("claims.sub = 'a*b'", "only at its end"),
        ("claims.sub = []", "list is empty"),
        ("claims.kubernetes.io = 'a'", "nested claim"),
        ("claims.sub = 'a'\nlifetime = '59s'", "rule 1: lifetime"),
        ("claims.sub = 'a'\nlifetime = '600'", "rule 1: lifetime"),
    ] {
        let error = parse("own", &key_set(&[1]).to_string(), rule).unwrap_err();
        assert!(error.contains(expected), "{rule}: {error}");
    }
}

#[test]
fn symmetric_keys_do_not_count() {
    let keys = r#"{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}"#;
    assert!(parse("own", keys, "claims.sub = 'a'").unwrap_err().contains("no public key"));
}

#[test]
fn keys_never_come_over_plain_http() {
    let text = "[[provider]]\nissuer = 'http://sso.invalid'\n\
                [[provider.rule]]\naudience = 'q'\ngroup = 'g'\nclaims.sub = 'a'";
    assert!(Rules::parse(text, ".".as_ref()).unwrap_err().contains("use https"));
}
