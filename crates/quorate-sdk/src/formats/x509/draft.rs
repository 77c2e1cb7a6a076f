//! Documents that rcgen has laid out and that are not signed yet.
//!
//! rcgen cannot write every name, while verifiers may compare names byte by byte. So the names go
//! into the draft afterwards.

use super::{
    elements::{SEQUENCE, children, element},
    invalid,
};
use crate::error::Error;
use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};

/// A public key that rcgen takes for a signer. It leaves the signature empty.
pub(super) struct Blank {
    pub(super) public_key: Vec<u8>,
    pub(super) algorithm: &'static SignatureAlgorithm,
}

impl PublicKeyData for Blank {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for Blank {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

/// A certificate, request or revocation list without its signature.
pub(super) struct Draft {
    /// The fields of the signed part, each in DER.
    pub(super) fields: Vec<Vec<u8>>,
    algorithm: Vec<u8>,
}

impl Draft {
    pub(super) fn new(der: &[u8]) -> Self {
        let parts = children(der).expect("rcgen writes DER");
        let fields = children(parts[0]).expect("rcgen writes DER");
        Self {
            fields: fields.into_iter().map(<[u8]>::to_vec).collect(),
            algorithm: parts[1].to_vec(),
        }
    }

    pub(super) fn with(mut self, field: usize, der: &[u8]) -> Self {
        self.fields[field] = der.to_vec();
        self
    }

    /// Returns the bytes to sign.
    pub(super) fn body(&self) -> Vec<u8> {
        element(SEQUENCE, &self.fields)
    }

    pub(super) fn signed(self, signature: &[u8]) -> Vec<u8> {
        // A BIT STRING begins with the number of its unused bits.
        element(SEQUENCE, &[self.body(), self.algorithm, element(3, &[&[0][..], signature])])
    }
}

pub(super) fn unwritable(error: rcgen::Error) -> Error {
    invalid(error.to_string())
}

// The positions of fields in a certificate of version 3.
pub(super) const SERIAL: usize = 1;
pub(super) const ISSUER: usize = 3;
pub(super) const VALIDITY: usize = 4;
pub(super) const SUBJECT: usize = 5;
pub(super) const EXTENSIONS: usize = 7;
/// The position of the subject in a request.
pub(super) const REQUEST_SUBJECT: usize = 1;
/// The position of the issuer in a revocation list.
pub(super) const LIST_ISSUER: usize = 2;
