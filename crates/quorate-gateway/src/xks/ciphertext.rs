//! The bytes that AWS stores with a ciphertext, and those that the tag covers. AWS keeps ciphertexts
//! for years: a change needs a new value of `FORMAT`.

use crate::base::{Failure, FailureKind};
use quorate_sdk::KeyVersion;
use sha2::{Digest, Sha256};

/// The `ciphertextMetadata`: `u8 format ‖ u32 key version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) version: KeyVersion,
}

impl Header {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        [&[FORMAT][..], &self.version.get().to_be_bytes()].concat()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let version = bytes.strip_prefix(&[FORMAT])?.try_into().ok()?;
        Some(Self { version: KeyVersion::new(u32::from_be_bytes(version))? })
    }

    /// Returns the data that AES-GCM authenticates: `u16 length ‖ aad ‖ u8 length ‖ header`. The
    /// lengths keep a caller from moving bytes from one field to the other.
    pub(super) fn frame(self, aad: &[u8]) -> Result<Vec<u8>, Failure> {
        let aad_length = u16::try_from(aad.len()).map_err(|_| {
            Failure::new(
                FailureKind::TooLarge,
                "additionalAuthenticatedData has at most 65535 bytes",
            )
        })?;
        Ok([&aad_length.to_be_bytes(), aad, &[HEADER_LENGTH], &self.to_bytes()].concat())
    }
}

/// Returns the ciphertext data integrity value of appendix C, by which AWS detects flipped bits.
pub(super) fn integrity_value(
    aad: &[u8],
    header: &[u8],
    iv: &[u8],
    ciphertext: &[u8],
    tag: &[u8],
) -> [u8; 32] {
    Sha256::digest([aad, header, iv, ciphertext, tag].concat()).into()
}

const FORMAT: u8 = 1;
const HEADER_LENGTH: u8 = 5;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::mutants;

    #[test]
    fn header_and_framing_are_pinned() {
        let header = Header { version: KeyVersion::new(258).unwrap() };
        assert_eq!(header.to_bytes(), [1, 0, 0, 1, 2]);
        assert_eq!(Header::from_bytes(&[1, 0, 0, 1, 2]), Some(header));
        assert_eq!(header.frame(b"ab").unwrap(), b"\x00\x02ab\x05\x01\x00\x00\x01\x02");
        for bytes in [&[][..], &[2, 0, 0, 0, 1], &[1, 0, 0, 0, 0], &[1, 0, 0, 0, 1, 0]] {
            assert_eq!(Header::from_bytes(bytes), None);
        }
    }

    #[test]
    fn the_integrity_value_of_appendix_c() {
        let value = integrity_value(
            b"project=nile,department=marketing",
            b"key_version=1",
            &hex::decode("1ccae5470f39700254779031").unwrap(),
            &hex::decode("821c642b5b71783367deaf18").unwrap(),
            &hex::decode("bc1c4dda7707d6812447c5955e99b261").unwrap(),
        );
        let expected = "a8703f2260bd8791ec2d15ea0b23e65a0631eedcf2a13a65cc82db3f47cf5ec7";
        assert_eq!(hex::encode(value), expected);
    }

    #[test]
    fn mutated_headers_fail_or_round_trip() {
        for bytes in mutants(&[1, 0, 0, 1, 2]) {
            assert!(Header::from_bytes(&bytes).is_none_or(|header| header.to_bytes() == bytes));
        }
    }
}
