//! The certificates that are trusted for servers outside the cluster.

use super::{WebError, broken};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

/// Returns the TLS settings for a server outside the cluster, with the trust of
/// [`WebTarget::new`](super::WebTarget::new). Not a stable interface.
///
/// # Errors
/// [`WebError::Roots`].
#[doc(hidden)]
pub fn client_tls(ca_file: Option<&Path>) -> Result<ClientConfig, WebError> {
    settings(ca_file, true)
}

/// As [`client_tls`], but accepts every certificate of these authorities, whichever host it names.
/// Not a stable interface.
///
/// # Errors
/// [`WebError::Roots`].
#[doc(hidden)]
pub fn danger_client_tls_for_any_name(ca_file: &Path) -> Result<ClientConfig, WebError> {
    settings(Some(ca_file), false)
}

fn settings(ca_file: Option<&Path>, checks_name: bool) -> Result<ClientConfig, WebError> {
    // The first that applies: the given file, OpenSSL's variable, the system's bundle.
    let path = (ca_file.map(Path::to_owned))
        .or_else(|| std::env::var_os("SSL_CERT_FILE").map(PathBuf::from))
        .or_else(|| SYSTEM_ROOTS.iter().map(PathBuf::from).find(|path| path.exists()))
        .ok_or_else(|| WebError::Roots(NO_ROOTS.into()))?;
    let text = quorate_host::bounded::read(&path, MAX_ROOTS)
        .and_then(|bytes| Ok(quorate_types::text::decode(&bytes)?))
        .map_err(|error| WebError::Roots(format!("{}: {error}", path.display())))?;
    let listed: Vec<CertificateDer<'static>> =
        CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok).collect();
    let mut roots = RootCertStore::empty();
    // One certificate that rustls cannot use must not spoil a system's whole bundle.
    roots.add_parsable_certificates(listed.iter().cloned());
    if roots.is_empty() {
        return Err(WebError::Roots(format!("{} has no PEM certificate", path.display())));
    }
    let provider = Arc::new(aws_lc_rs::default_provider());
    let chains = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let verifier = Trust { chains: chains.build().map_err(broken)?, listed, checks_name };
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(broken)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(config)
}

/// The usual verification, and trust in a server's certificate that is itself in the CA file.
///
/// `openssl req -x509` marks a certificate as an authority, and webpki refuses that for a server.
#[derive(Debug)]
struct Trust {
    chains: Arc<WebPkiServerVerifier>,
    listed: Vec<CertificateDer<'static>>,
    checks_name: bool,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_listed = || self.listed.iter().any(|listed| listed[..] == certificate[..]);
        let verdict =
            match self.chains.verify_server_cert(certificate, intermediates, name, ocsp, now) {
                Err(Error::InvalidCertificate(error)) if is_excusable(&error) && is_listed() => {
                    check_name(certificate, name).map(|()| ServerCertVerified::assertion())
                }
                Err(Error::InvalidCertificate(error)) if is_authority(&error) => {
                    Err(CertificateError::UnknownIssuer.into())
                }
                verdict => verdict,
            };
        match verdict {
            // The name is checked last, so the certificate has passed all other checks.
            Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. }))
                if !self.checks_name =>
            {
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

/// Returns whether an error concerns only the issuer or the name. webpki reports these after it has
/// checked the validity period, and a test holds it to that order.
fn is_excusable(error: &CertificateError) -> bool {
    is_authority(error)
        || matches!(
            error,
            CertificateError::UnknownIssuer | CertificateError::NotValidForNameContext { .. }
        )
}

fn is_authority(error: &CertificateError) -> bool {
    let CertificateError::Other(other) = error else { return false };
    matches!(other.0.downcast_ref::<webpki::Error>(), Some(webpki::Error::CaUsedAsEndEntity))
}

/// Checks the name of a listed certificate. Without alternative names, its common name counts.
fn check_name(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
    match verify_server_name(&ParsedCertificate::try_from(certificate)?, name) {
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            presented,
            ..
        })) if presented.is_empty() && has_common_name(certificate, &name.to_str()) => Ok(()),
        verdict => verdict,
    }
}

fn has_common_name(certificate: &CertificateDer<'_>, name: &str) -> bool {
    let Ok(parsed) = webpki::EndEntityCert::try_from(certificate) else { return false };
    // A common name has at most 64 characters, so its length takes one byte.
    let Ok(length @ 1..=64) = u8::try_from(name.len()) else { return false };
    let subject = parsed.subject();
    // The OID 2.5.4.3, and then a UTF8String or a PrintableString.
    [0x0c_u8, 0x13].into_iter().any(|tag| {
        let head = [0x06, 0x03, 0x55, 0x04, 0x03, tag, length];
        subject.windows(head.len() + name.len()).any(|window| {
            window.starts_with(&head) && window[head.len()..].eq_ignore_ascii_case(name.as_bytes())
        })
    })
}

const NO_ROOTS: &str = "this system has none; install `ca-certificates`, or name a CA file";
/// The largest file of certificate authorities, in bytes. A system's bundle has a quarter MiB.
const MAX_ROOTS: u64 = 16 << 20;

/// The bundles of Debian, Red Hat, SUSE, and of Alpine, macOS and the BSDs.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
