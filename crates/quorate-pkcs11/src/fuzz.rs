//! The module's parsers, for the targets in `fuzz/`.

use crate::{
    certificate::{self, Certificate},
    gateway::Key,
    http,
    object::Object,
    settings::Settings,
};

/// The skeleton of a certificate, a response, a key, and settings.
pub const SEEDS: [&[u8]; 4] = [
    b"\x30\x17\x30\x15\xa0\0\x02\x01\x07\x30\0\x30\0\x30\x06\x17\x012\x18\x012\x30\0\x30\0",
    b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}",
    br#"{"name":"k","version":1,"algorithm":"ed25519","spki":"MAA=",
        "publicKey":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}"#,
    b"socket = /a\nkeys = b, c\ntimeout_ms = 9",
];

/// Gives the bytes to every parser, and returns whether one of them accepts them.
pub fn parse(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let key = serde_json::from_slice(bytes).ok().as_ref().and_then(Key::from_json);
    // An array instead of `||`, so that every parser runs on every input.
    [
        Certificate::from_der(bytes).is_some(),
        certificate::parse_pem(&text).is_some_and(|chain| !chain.is_empty()),
        matches!(http::parse(bytes), Ok(Some(_))),
        key.is_some_and(|key| Object::PublicKey(key).handle() != 0),
        Settings::parse(&text).is_ok(),
    ]
    .contains(&true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_seeds_cause_no_panic() {
        for seed in SEEDS {
            assert!(parse(seed));
            for index in 0..seed.len() {
                assert!(Certificate::from_der(&seed[..index]).is_none());
                for byte in [0, b'9', 0x7f, 0x80, 0x81, 0x82, 0xff] {
                    parse(&[&seed[..index], &[byte], &seed[index + 1..]].concat());
                }
            }
        }
    }
}
