//! X.509 with a key that nobody holds: certificate requests, roots, and issued certificates.
//!
//! The key is over P-256 or Ed25519. Nodes get each certificate as a message, so the grant needs
//! only `sign`. For anything that a [`Profile`] cannot express, such as a revocation list,
//! [`Client::with_x509_key`] hands the key to [`rcgen`].

mod authority;
mod body;
mod certificate;
mod constraints;
mod names;
mod profile;
mod read;
mod request;
mod signer;
#[cfg(test)]
mod tests;

pub use authority::Authority;
#[doc(hidden)]
pub use body::validity;
pub use names::{Name, Subject};
pub use profile::{Profile, Usage};
pub use rcgen;
pub use read::MAX_FILE;
pub use request::Request;
pub use signer::QuorumKey;

use crate::{
    client::Client,
    error::Error,
    key::{Key, verifying_key::pem},
};
use quorate_types::EncryptionContext;

/// A signed certificate or certificate request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    label: &'static str,
    der: Vec<u8>,
}

impl Document {
    /// Returns the binary encoding.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the text encoding.
    #[must_use]
    pub fn to_pem(&self) -> String {
        pem(self.label, &self.der)
    }
}

/// X.509 requests and certificates.
impl Client {
    /// Creates a PKCS#10 request, with which an authority can certify the key. It asks for the
    /// profile's subject, names and usages.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a contradictory profile, otherwise as for [`Client::with_x509_key`].
    pub async fn certificate_request(
        &self,
        key: &Key,
        profile: &Profile,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let params = profile.request_params()?;
        let request =
            self.with_x509_key(key, context, move |key| params.serialize_request(key)).await?;
        Ok(Document { label: REQUEST, der: request.der().to_vec() })
    }

    /// Creates a certificate that the key signs for itself. With [`Usage::Authority`] it is a root.
    ///
    /// # Errors
    /// The same as for [`Client::certificate_request`].
    pub async fn self_signed_certificate(
        &self,
        key: &Key,
        profile: &Profile,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let params = profile.self_signed_params((self.0.clock)())?;
        let certificate =
            self.with_x509_key(key, context, move |key| params.self_signed(key)).await?;
        Ok(Document { label: CERTIFICATE, der: certificate.der().to_vec() })
    }

    /// Certifies the public key of a request. `authority` holds the certificate of `key`.
    ///
    /// Everything else comes from the profile, so a requester cannot add a name or a right. The
    /// caller must have checked that the requester owns the profile's names.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the authority has another key, lacks a key identifier or repeats an
    /// attribute in its subject, or if it or one above it ends before the certificate or may not
    /// certify it; otherwise as for [`Client::certificate_request`].
    pub async fn issue_certificate(
        &self,
        key: &Key,
        authority: &Authority,
        request: &Request,
        profile: &Profile,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        // Otherwise the result would not verify under the authority's certificate.
        let Some(chain) = authority.chain(&key.verifying_key()?.to_spki_der()) else {
            return Err(invalid(format!(
                "the authority's certificate has another public key than {} version {}: check \
                 both; after a rotation, the new version needs its own certificate",
                key.name(),
                key.version()
            )));
        };
        let now = (self.0.clock)();
        let mut params = profile.certificate_params(now)?;
        // TLS 1.2 can encrypt its secret to an RSA server key.
        if request.is_rsa() && profile.usages.contains(&Usage::Server) {
            params.key_usages.push(rcgen::KeyUsagePurpose::KeyEncipherment);
        }
        let issuer = chain.issuer_for(&params, now)?;
        let request = request.clone();
        let signing = self.with_x509_key(key, context, move |key| {
            params.signed_by(&request, &rcgen::Issuer::new(issuer, key))
        });
        Ok(Document { label: CERTIFICATE, der: signing.await?.der().to_vec() })
    }
}

/// Returns the bytes that the signature of a certificate, request or revocation list covers.
pub(crate) fn signed_body(der: &[u8]) -> Option<Vec<u8>> {
    read::Envelope::from_der(der).map(|envelope| envelope.body)
}

fn invalid(rule: impl Into<String>) -> Error {
    Error::Invalid(rule.into())
}

const CERTIFICATE: &str = "CERTIFICATE";
const REQUEST: &str = "CERTIFICATE REQUEST";
