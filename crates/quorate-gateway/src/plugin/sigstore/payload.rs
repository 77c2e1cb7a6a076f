//! The data of a call that signs or verifies: a message on stdin, a digest in the options, or both.

use crate::{
    base::{Input, RsaInput, RsaPadding, Scheme},
    plugin::{Result, read_stdin},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::{MAX_SIGN_MESSAGE, rsa::Hash};
use serde_json::Value;
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::io::{self, Read};

/// The data in the form that the nodes get.
pub(super) enum Payload {
    Message(Vec<u8>),
    Digest([u8; 32]),
    Rsa(RsaInput),
}

impl Payload {
    pub(super) fn read(scheme: Scheme, call: &Value, options: &Value) -> Result<Self> {
        let options = &options["messageOptions"];
        // Go takes an empty digest for none.
        let digest = options["digest"].as_str().filter(|digest| !digest.is_empty());
        let digest = digest.map(|digest| BASE64_STANDARD.decode(digest)).transpose()?;
        if scheme == Scheme::Ed25519 {
            return Self::for_ed25519(options["hashFunc"].as_u64(), digest);
        }
        // Zero stands for no choice.
        let hash = options["hashFunc"].as_u64().or(call["initOptions"]["hashFunc"].as_u64());
        if scheme.is_rsa() {
            return Self::for_rsa(hash, digest);
        }
        if !matches!(hash, None | Some(0 | GO_SHA256)) {
            return Err("an ECDSA key of Quorate signs with SHA-256 only".into());
        }
        let payload = Self::from_stream(io::stdin())?;
        let Some(digest) = digest else { return Ok(payload) };
        let digest: [u8; 32] = digest.try_into().map_err(|_| "a digest has 32 bytes")?;
        // The digest decides. If its message came too, nodes get that, and need no grant for digests.
        let is_same = payload.as_input().for_ecdsa()?.digest() == digest;
        Ok(if is_same { payload } else { Self::Digest(digest) })
    }

    /// The protocol has no field for a padding, and cosign verifies PKCS#1 v1.5.
    fn for_rsa(hash: Option<u64>, digest: Option<Vec<u8>>) -> Result<Self> {
        let (hash, streamed) = match hash {
            None | Some(0 | GO_SHA256) => (Hash::Sha256, hash_stream::<Sha256>(io::stdin())?),
            Some(GO_SHA384) => (Hash::Sha384, hash_stream::<Sha384>(io::stdin())?),
            Some(GO_SHA512) => (Hash::Sha512, hash_stream::<Sha512>(io::stdin())?),
            Some(_) => return Err("an RSA key signs with SHA-256, SHA-384 or SHA-512".into()),
        };
        Ok(Self::Rsa(RsaInput::from_digest(RsaPadding::Pkcs1, hash, &digest.unwrap_or(streamed))?))
    }

    fn for_ed25519(hash: Option<u64>, digest: Option<Vec<u8>>) -> Result<Self> {
        let message = read_stdin(MAX_SIGN_MESSAGE)?;
        // With a digest, stdin may be empty. A signature of nothing must not pass for any file.
        match digest.filter(|_| message.is_empty()) {
            None => Ok(Self::Message(message)),
            // Go's `crypto.Signer` passes the message itself as the digest under hash 0.
            Some(unhashed) if hash == Some(0) => Ok(Self::Message(unhashed)),
            Some(_) => {
                Err("Quorate needs the message: it makes no Ed25519ph signature of a digest".into())
            }
        }
    }

    /// Keeps a message that nodes accept, and hashes a longer one in constant memory.
    fn from_stream(mut stream: impl Read) -> io::Result<Self> {
        let piece = read_piece(&mut stream)?;
        if piece.len() <= MAX_SIGN_MESSAGE {
            return Ok(Self::Message(piece));
        }
        let mut digest = [0; 32];
        digest.copy_from_slice(&hash_stream::<Sha256>(piece.as_slice().chain(stream))?);
        Ok(Self::Digest(digest))
    }

    pub(super) fn as_input(&self) -> Input<'_> {
        match self {
            Self::Message(message) => Input::Message(message),
            Self::Digest(digest) => Input::Digest(digest),
            Self::Rsa(input) => Input::Rsa(input),
        }
    }
}

fn hash_stream<D: Digest>(mut stream: impl Read) -> io::Result<Vec<u8>> {
    let mut hash = D::new();
    loop {
        let piece = read_piece(&mut stream)?;
        if piece.is_empty() {
            return Ok(hash.finalize().to_vec());
        }
        hash.update(&piece);
    }
}

fn read_piece(stream: impl Read) -> io::Result<Vec<u8>> {
    let mut piece = Vec::new();
    // The extra byte tells a message at the limit from one that exceeds it.
    stream.take(MAX_SIGN_MESSAGE as u64 + 1).read_to_end(&mut piece)?;
    Ok(piece)
}

// The numbers of hash functions in Go's package `crypto`.
const GO_SHA256: u64 = 5;
const GO_SHA384: u64 = 6;
const GO_SHA512: u64 = 7;
