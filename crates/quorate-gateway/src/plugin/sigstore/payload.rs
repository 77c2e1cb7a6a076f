//! The data of a call that signs or verifies: a message on stdin, a digest in the options, or both.

use crate::{
    base::Scheme,
    plugin::{Result, read_stdin},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_client::{MAX_SIGN_MESSAGE, ecdsa::Input};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::io::{self, Read};

/// The data in the form that the nodes get.
pub(super) enum Payload {
    Message(Vec<u8>),
    Digest([u8; 32]),
}

impl Payload {
    pub(super) fn read(scheme: Scheme, call: &Value, options: &Value) -> Result<Self> {
        let options = &options["messageOptions"];
        if !scheme.is_ecdsa() {
            return Self::for_ed25519(options);
        }
        // Zero stands for no choice.
        let hash = options["hashFunc"].as_u64().or(call["initOptions"]["hashFunc"].as_u64());
        if !matches!(hash, None | Some(0 | GO_SHA256)) {
            return Err("an ECDSA key of Quorate signs with SHA-256 only".into());
        }
        let payload = Self::from_stream(io::stdin())?;
        let Some(digest) = options["digest"].as_str() else { return Ok(payload) };
        let digest: [u8; 32] =
            BASE64_STANDARD.decode(digest)?.try_into().map_err(|_| "a digest has 32 bytes")?;
        // The digest decides. If its message came too, nodes get that, and need no grant for digests.
        Ok(if payload.as_input().digest() == digest { payload } else { Self::Digest(digest) })
    }

    fn for_ed25519(options: &Value) -> Result<Self> {
        let message = read_stdin(MAX_SIGN_MESSAGE)?;
        // With a digest, stdin may be empty. A signature of nothing must not pass for any file.
        if message.is_empty() && !options["digest"].is_null() {
            return Err(
                "Quorate needs the message: it makes no Ed25519ph signature of a digest".into()
            );
        }
        Ok(Self::Message(message))
    }

    /// Keeps a message that nodes accept, and hashes a longer one in constant memory.
    fn from_stream(mut stream: impl Read) -> io::Result<Self> {
        let mut piece = read_piece(&mut stream)?;
        if piece.len() <= MAX_SIGN_MESSAGE {
            return Ok(Self::Message(piece));
        }
        let mut hash = Sha256::new();
        while !piece.is_empty() {
            hash.update(&piece);
            piece = read_piece(&mut stream)?;
        }
        Ok(Self::Digest(hash.finalize().into()))
    }

    pub(super) fn as_input(&self) -> Input<'_> {
        match self {
            Self::Message(message) => Input::Message(message),
            Self::Digest(digest) => Input::Digest(digest),
        }
    }
}

fn read_piece(stream: impl Read) -> io::Result<Vec<u8>> {
    let mut piece = Vec::new();
    // The extra byte tells a message at the limit from one that exceeds it.
    stream.take(MAX_SIGN_MESSAGE as u64 + 1).read_to_end(&mut piece)?;
    Ok(piece)
}

/// The number of SHA-256 in Go's package `crypto`.
const GO_SHA256: u64 = 5;
