//! The agent's messages, in the encoding of RFC 4251, with Ed25519 as in RFC 8709, ECDSA as in
//! RFC 5656 and RSA as in RFC 8332.

use crate::base::{Failure, FailureKind};
use quorate_sdk::{Signature, ecdsa, ssh::RsaAlgorithm};

/// A request that the agent serves.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request<'a> {
    List,
    /// `public_key` may be a certificate.
    Sign {
        public_key: &'a [u8],
        data: &'a [u8],
        flags: u32,
    },
    /// Asks which extensions the agent has.
    Query,
    /// ssh reports that it uses the connection for a login, or forwards it to another machine.
    SessionBind {
        is_forwarding: bool,
    },
}

impl<'a> Request<'a> {
    /// Parses a message without its length. A refusal names the request and what to do instead.
    pub(super) fn parse(message: &'a [u8]) -> Result<Self, Failure> {
        let malformed =
            || Failure::invalid("the message is malformed: is the caller an SSH client?");
        let mut reader = Reader(message);
        let request = match reader.array().ok_or_else(malformed)? {
            [REQUEST_IDENTITIES] => Some(Self::List),
            [SIGN_REQUEST] => Self::sign(&mut reader),
            [EXTENSION] => match reader.string().ok_or_else(malformed)? {
                QUERY => Some(Self::Query),
                SESSION_BIND => Self::session_bind(&mut reader),
                name => {
                    let name = name[..name.len().min(MAX_QUOTED_NAME)].escape_ascii();
                    let message = format!("the agent lacks the extension {name}: do without it");
                    return Err(Failure::new(FailureKind::Unsupported, message));
                }
            },
            [kind] => return Err(Failure::new(FailureKind::Unsupported, refusal(kind))),
        };
        request.filter(|_| reader.0.is_empty()).ok_or_else(malformed)
    }

    fn sign(reader: &mut Reader<'a>) -> Option<Self> {
        let (public_key, data) = (reader.string()?, reader.string()?);
        Some(Self::Sign { public_key, data, flags: u32::from_be_bytes(reader.array()?) })
    }

    /// Host key, session and signature serve only keys that are restricted to destinations, of
    /// which this agent has none (OpenSSH's PROTOCOL.agent).
    fn session_bind(reader: &mut Reader<'a>) -> Option<Self> {
        for _ in 0..3 {
            reader.string()?;
        }
        Some(Self::SessionBind { is_forwarding: reader.array::<1>()? != [0] })
    }
}

fn refusal(kind: u8) -> &'static str {
    match kind {
        17 | 25 => {
            "adding a key is refused: grant a key of the cluster to the gateway, and give a \
             certificate with --certificate"
        }
        9 | 18 | 19 => "removing keys is refused: choose them with --key, or disable them",
        20 | 21 | 26 => "adding or removing a smartcard is refused: use OpenSSH's own agent for it",
        22 | 23 => "locking or unlocking is refused: stop the gateway, or freeze the key",
        _ => "the request is unknown or of SSH 1: the agent lists keys and signs for SSH 2",
    }
}

/// Returns the public key in a certificate, if one of the agent's keys can have its algorithm.
pub(super) fn certified_key(certificate: &[u8]) -> Option<Vec<u8>> {
    let mut reader = Reader(certificate);
    let algorithm = reader.string()?.strip_suffix(b"-cert-v01@openssh.com")?;
    // An ECDSA key has the name of its curve before its point, and an RSA key `e` before `n`.
    let fields = match algorithm {
        ED25519 => 1,
        P256 | RSA => 2,
        _ => return None,
    };
    let _nonce = reader.string()?;
    let mut key = string(algorithm);
    for _ in 0..fields {
        key.extend(string(reader.string()?));
    }
    Some(key)
}

/// Returns the message that lists the agent's extensions.
pub(super) fn extensions() -> Vec<u8> {
    // The first string names the extension that answers.
    let names = [QUERY, QUERY, SESSION_BIND].map(string).concat();
    string(&[vec![EXTENSION_RESPONSE], names].concat())
}

/// Returns the message that confirms a request.
pub(super) fn success() -> Vec<u8> {
    string(&[SUCCESS])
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

/// Returns the message that carries an RSA signature.
pub(super) fn rsa_signature(algorithm: RsaAlgorithm, signature: &[u8]) -> Vec<u8> {
    sign_response(algorithm.name().as_bytes(), signature)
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
const RSA: &[u8] = b"ssh-rsa";
const QUERY: &[u8] = b"query";
const SESSION_BIND: &[u8] = b"session-bind@openssh.com";
const FAILURE: u8 = 5;
const SUCCESS: u8 = 6;
const REQUEST_IDENTITIES: u8 = 11;
const IDENTITIES_ANSWER: u8 = 12;
const SIGN_REQUEST: u8 = 13;
const SIGN_RESPONSE: u8 = 14;
const EXTENSION: u8 = 27;
const EXTENSION_RESPONSE: u8 = 29;
/// Bytes of an extension's name that the log repeats. RFC 4251 permits no longer name.
const MAX_QUOTED_NAME: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::mutants;
    use proptest::{prelude::*, test_runner::RngSeed};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn only_whole_requests_parse(key: [u8; 32], data: Vec<u8>, flags: u32) {
            let key = blob(ED25519, &key);
            let mut message = [vec![13], string(&key), string(&data), flags.to_be_bytes().into()].concat();
            let expected = Request::Sign { public_key: &key, data: &data, flags };
            prop_assert_eq!(Request::parse(&message).ok(), Some(expected));
            prop_assert!((0..message.len()).all(|end| Request::parse(&message[..end]).is_err()));
            message.push(0);
            prop_assert!(Request::parse(&message).is_err());
        }
    }

    #[test]
    fn mutated_requests_fail_or_round_trip() {
        let encode = |key: &[u8], data: &[u8]| [vec![13], string(key), string(data)].concat();
        for bytes in mutants(&[encode(&blob(P256, &[7; 32]), b"data"), vec![0; 4]].concat()) {
            if let Ok(Request::Sign { public_key, data, .. }) = Request::parse(&bytes) {
                assert_eq!(encode(public_key, data), bytes[..bytes.len() - 4]);
            }
        }
    }
}
