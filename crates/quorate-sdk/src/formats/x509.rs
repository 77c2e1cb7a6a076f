//! X.509 with a key that nobody holds: certificate requests, roots, certificates, revocation lists.
//!
//! The key is over P-256 or Ed25519, or is RSA, which signs with PKCS#1 v1.5 and SHA-256. Except
//! with RSA, nodes get each certificate as a message, so the grant needs only `sign`. For anything
//! that a [`Profile`] cannot express, [`Client::with_x509_key`] hands the key to [`rcgen`].

mod authority;
mod body;
mod bundle;
mod certificate;
mod constraints;
mod distinguished;
mod draft;
mod elements;
mod names;
mod profile;
mod read;
mod renewal;
mod request;
mod revocation;
mod revocation_file;
mod signer;
mod summary;
#[cfg(test)]
mod tests;

pub use authority::Authority;
#[doc(hidden)]
pub use body::validity;
pub use bundle::MAX_BUNDLE;
pub use names::{Name, Subject};
pub use profile::{Profile, Usage};
pub use rcgen;
pub use read::MAX_FILE;
pub use renewal::Renewal;
pub use request::Request;
pub use revocation::{RevocationList, Revoked};
pub use revocation_file::{MAX_LIST, Scope};
pub use signer::QuorumKey;
pub use summary::Summary;

use crate::{
    client::Client,
    error::Error,
    key::{Key, verifying_key::pem},
};
use draft::{Draft, ISSUER, REQUEST_SUBJECT, SUBJECT, unwritable};
use quorate_types::EncryptionContext;
use signer::blank;

/// A signed certificate, certificate request or revocation list.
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
        let unsigned = params.serialize_request(&blank(key)?).map_err(unwritable)?;
        let subject = profile.full_subject().to_der();
        let draft = Draft::new(unsigned.der()).with(REQUEST_SUBJECT, &subject);
        self.sign_draft(key, REQUEST, draft, context).await
    }

    /// Creates a certificate that the key signs for itself. With [`Usage::Authority`] it is a root.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// use quorate_sdk::x509::{Profile, Usage};
    ///
    /// let mut profile = Profile::new([Usage::Authority]);
    /// profile.subject = Some("O=Example,CN=Example Root".parse()?);
    /// let key = client.key("root").await?;
    /// let root = client.self_signed_certificate(&key, &profile, &Default::default()).await?;
    /// print!("{}", root.to_pem());
    /// # Ok(())
    /// # }
    /// ```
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
        let unsigned = params.self_signed(&blank(key)?).map_err(unwritable)?;
        let subject = profile.full_subject().to_der();
        let draft = Draft::new(unsigned.der()).with(ISSUER, &subject).with(SUBJECT, &subject);
        self.sign_draft(key, CERTIFICATE, draft, context).await
    }

    /// Certifies the public key of a request. `authority` holds the certificate of `key`.
    ///
    /// Everything else comes from the profile, so a requester cannot add a name or a right. The
    /// caller must have checked that the requester owns the profile's names.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the authority has another key, or if it or one above it ends before
    /// the certificate or may not certify it; otherwise as for [`Client::certificate_request`].
    pub async fn issue_certificate(
        &self,
        key: &Key,
        authority: &Authority,
        request: &Request,
        profile: &Profile,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let now = (self.0.clock)();
        let chain = authority.chain_of(key, now)?;
        chain.check(profile, now)?;
        let mut params = profile.certificate_params(now)?;
        // TLS 1.2 can encrypt its secret to an RSA server key.
        if request.is_rsa() && profile.usages.contains(&Usage::Server) {
            params.key_usages.push(rcgen::KeyUsagePurpose::KeyEncipherment);
        }
        let issuer = rcgen::Issuer::new(chain.issuer(), blank(key)?);
        let unsigned = params.signed_by(request, &issuer).map_err(unwritable)?;
        let subject = profile.full_subject().to_der();
        let draft = Draft::new(unsigned.der()).with(ISSUER, chain.name()).with(SUBJECT, &subject);
        self.sign_draft(key, CERTIFICATE, draft, context).await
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
