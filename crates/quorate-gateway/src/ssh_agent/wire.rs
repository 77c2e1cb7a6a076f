//! The agent's messages, in the encoding of RFC 4251, with Ed25519 as in RFC 8709 and ECDSA as in
//! RFC 5656.

use quorate_client::{Signature, ecdsa};

/// A request that the agent serves.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request<'a> {
    List,
    Sign { public_key: &'a [u8], data: &'a [u8] },
}

impl<'a> Request<'a> {
    /// Parses a message without its length. Returns `None` if it is malformed or not served.
    pub(super) fn parse(message: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(message);
        let request = match reader.array()? {
            [REQUEST_IDENTITIES] => Self::List,
            [SIGN_REQUEST] => {
                let public_key = public_key(reader.string()?)?;
                let data = reader.string()?;
                // The flags only choose a hash function for RSA.
                reader.array::<4>()?;
                Self::Sign { public_key, data }
            }
            _ => return None,
        };
        reader.0.is_empty().then_some(request)
    }
}

/// Passes the blob of a public key on, unless no key of the agent can have its algorithm.
fn public_key(blob: &[u8]) -> Option<&[u8]> {
    matches!(Reader(blob).string()?, ED25519 | P256).then_some(blob)
}

/// Returns the message that lists public keys with their comments.
pub(super) fn identities<'a>(keys: impl ExactSizeIterator<Item = (&'a [u8], &'a str)>) -> Vec<u8> {
    let mut message = vec![IDENTITIES_ANSWER];
    message.extend(length(keys.len()));
    for (public_key, comment) in keys {
        message.extend(string(public_key));
        message.extend(string(comment.as_bytes()));
    }
    // The agent protocol frames a message like a string: its length, then its bytes.
    string(&message)
}

/// Returns the message that carries an Ed25519 signature.
pub(super) fn ed25519_signature(signature: &Signature) -> Vec<u8> {
    sign_response(ED25519, signature)
}

/// Returns the message that carries an ECDSA signature.
pub(super) fn p256_signature(signature: &ecdsa::Signature) -> Vec<u8> {
    sign_response(P256, &ecdsa::ssh_signature(signature))
}

/// Returns the message that refuses a request.
pub(super) fn failure() -> Vec<u8> {
    string(&[FAILURE])
}

fn sign_response(algorithm: &[u8], signature: &[u8]) -> Vec<u8> {
    // Two lengths nest: that of the whole message, and that of the signature's blob.
    string(&[vec![SIGN_RESPONSE], string(&blob(algorithm, signature))].concat())
}

fn blob(algorithm: &[u8], bytes: &[u8]) -> Vec<u8> {
    [string(algorithm), string(bytes)].concat()
}

/// Prefixes bytes with their length. Strings and whole messages both have this form.
pub(super) fn string(bytes: &[u8]) -> Vec<u8> {
    [&length(bytes.len()), bytes].concat()
}

fn length(count: usize) -> [u8; 4] {
    u32::try_from(count).expect("responses are far below 4 GiB").to_be_bytes()
}

/// The bytes that remain to be parsed. Each method returns `None` if they are too few.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    pub(super) fn string(&mut self) -> Option<&'a [u8]> {
        let length = u32::from_be_bytes(self.array()?);
        self.0.split_off(..length as usize)
    }
}

const ED25519: &[u8] = b"ssh-ed25519";
const P256: &[u8] = b"ecdsa-sha2-nistp256";
const FAILURE: u8 = 5;
const REQUEST_IDENTITIES: u8 = 11;
const IDENTITIES_ANSWER: u8 = 12;
const SIGN_REQUEST: u8 = 13;
const SIGN_RESPONSE: u8 = 14;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::mutants;
    use proptest::{prelude::*, test_runner::RngSeed};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn only_whole_requests_parse(key: [u8; 32], data: Vec<u8>, flags: [u8; 4]) {
            let key = blob(ED25519, &key);
            let mut message = [vec![13], string(&key), string(&data), flags.into()].concat();
            let expected = Request::Sign { public_key: &key, data: &data };
            prop_assert_eq!(Request::parse(&message), Some(expected));
            prop_assert!((0..message.len()).all(|end| Request::parse(&message[..end]).is_none()));
            message.push(0);
            prop_assert_eq!(Request::parse(&message), None);
        }
    }

    #[test]
    fn mutated_requests_fail_or_round_trip() {
        let encode = |key: &[u8], data: &[u8]| [vec![13], string(key), string(data)].concat();
        for bytes in mutants(&[encode(&blob(P256, &[7; 32]), b"data"), vec![0; 4]].concat()) {
            if let Some(Request::Sign { public_key, data }) = Request::parse(&bytes) {
                assert_eq!(encode(public_key, data), bytes[..bytes.len() - 4]);
            }
        }
    }
}
