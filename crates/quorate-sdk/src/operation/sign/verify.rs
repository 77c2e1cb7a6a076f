//! The local verification of signatures.

use super::Signature;
use crate::{error::Error, key::Key};
use quorate_crypto::frost::{StreamVerifier, verify};
use quorate_types::Operation;
use std::io::{ErrorKind, Read};

impl Key {
    /// Verifies an Ed25519 signature of this key, strictly (RFC 8032, no cofactor).
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not sign; [`Error::Signature`], also for a
    /// [retired version](Key#retired-versions).
    pub fn verify_signature(&self, message: &[u8], signature: &Signature) -> Result<(), Error> {
        self.must_be_ed25519()?;
        verify(self.public_key(), message, signature).map_err(|e| self.mismatch(&e))?;
        self.check_verification()
    }

    /// Verifies like [`Key::verify_signature`], for a message of any length in constant memory.
    ///
    /// # Errors
    /// The same as for [`Key::verify_signature`], and [`Error::Io`] from the reader.
    pub fn verify_stream(&self, message: impl Read, signature: &Signature) -> Result<(), Error> {
        Self::find_stream_signer(std::slice::from_ref(self), message, signature).map(drop)
    }

    /// Does [`Key::verify_stream`] for several versions in one pass over the message, and returns the one
    /// that has signed. Not a stable interface.
    ///
    /// # Errors
    /// The error of the first version.
    #[doc(hidden)]
    pub fn find_stream_signer<'a>(
        versions: &'a [Self],
        mut message: impl Read,
        signature: &Signature,
    ) -> Result<&'a Self, Error> {
        let mut verifiers = Vec::with_capacity(versions.len());
        for key in versions {
            key.must_be_ed25519()?;
            let verifier = StreamVerifier::new(key.public_key(), signature);
            verifiers.push(verifier.map_err(|e| key.mismatch(&e))?);
        }
        let mut buffer = vec![0; 64 * 1024];
        loop {
            match message.read(&mut buffer) {
                Ok(0) => break,
                Ok(length) => verifiers.iter_mut().for_each(|v| v.update(&buffer[..length])),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(Error::Io { what: "the message", error }),
            }
        }
        let mut mismatch = None;
        for (key, verifier) in versions.iter().zip(verifiers) {
            match verifier.finish() {
                Ok(()) => return key.check_verification().map(|()| key),
                Err(error) => mismatch = mismatch.or_else(|| Some(key.mismatch(&error))),
            }
        }
        Err(mismatch.unwrap_or_else(|| Error::internal("there is no version to try")))
    }

    /// Refuses a key of another suite, before any node is asked.
    pub(super) fn must_be_ed25519(&self) -> Result<(), Error> {
        self.must_allow(Operation::Sign)?;
        if self.ecdsa_public_key().is_some() || self.public().rsa_public_key().is_some() {
            return Err(self.signs_otherwise("Ed25519"));
        }
        Ok(())
    }

    /// Returns the error for a call that needs a key for the algorithm `wanted`.
    pub(crate) fn signs_otherwise(&self, wanted: &str) -> Error {
        let (algorithm, calls) = if self.public().rsa_public_key().is_some() {
            ("RSA", "sign_rsa and verify_rsa")
        } else if self.ecdsa_public_key().is_some() {
            ("ECDSA", "sign_ecdsa and verify_ecdsa")
        } else {
            ("Ed25519", "sign and verify_signature")
        };
        let name = self.name();
        Error::Invalid(format!("key {name} signs with {algorithm}, not {wanted}: use {calls}"))
    }

    pub(crate) fn mismatch(&self, error: &impl std::fmt::Display) -> Error {
        Error::Signature {
            name: self.name().clone(),
            version: self.version(),
            reason: error.to_string(),
        }
    }
}
