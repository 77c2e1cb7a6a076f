//! The entry points of the targets in `fuzz/`. They are no stable interface.

pub use crate::{
    aws::fuzz::sigv4, kmip::fuzz::ttlv, ssh_agent::fuzz::ssh_agent, transit::fuzz::transit,
};

/// A well-formed input for each entry point, from which a fuzzer starts.
pub const SEEDS: [&[u8]; 4] = [
    b"host: a\nx-amz-date: 19700101T000000Z\nauthorization: AWS4-HMAC-SHA256 \
      Credential=A/19700101/eu/kms/aws4_request, SignedHeaders=host;x-amz-date, \
      Signature=0000000000000000000000000000000000000000000000000000000000000000",
    // A payload with CBC, PKCS5, data and an IV.
    b"B\0\x79\x01\0\0\0\x58B\0\x2b\x01\0\0\0\x20\
      B\0\x11\x05\0\0\0\x04\0\0\0\x01\0\0\0\0B\0\x5f\x05\0\0\0\x04\0\0\0\x03\0\0\0\0\
      B\0\xc2\x08\0\0\0\x10sixteen bytes...B\0\x3d\x08\0\0\0\x10sixteen bytes...",
    b"\x0d\0\0\0\x14\0\0\0\x0bssh-ed25519\0\0\0\x01k\0\0\0\x0dSSHSIG\0\0\0\x03git\0\0\0\0",
    br#"keys/a/rotate?list=true
    {"ciphertext": "vault:v1:YQ==", "context": "YQ==", "key_version": "1", "derived": true}"#,
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_hold_around_the_seeds() {
        for (check, seed) in [sigv4, ttlv, ssh_agent, transit].into_iter().zip(SEEDS) {
            for position in 0..seed.len() {
                check(&seed[..=position]);
                for byte in [0, 1, 9, 12, b'/', b'9', 0xff] {
                    check(&[&seed[..position], &[byte], &seed[position + 1..]].concat());
                }
            }
        }
    }
}
