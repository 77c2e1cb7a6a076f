//! The check of clients' certificates.

use super::{ClientNames, leaf::Leaf, reasons};
use quorate_sdk::x509;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};
use std::cell::Cell;
use webpki::{EndEntityCert, KeyUsage};

tokio::task_local! {
    /// The reason for the log. The error of a verifier only selects the alert for the client.
    pub(super) static REFUSAL: Cell<Option<String>>;
}

/// Checks issuer and name as part of the handshake, as the XKS specification demands.
#[derive(Debug)]
pub(super) struct Clients {
    pub(super) authorities: RootCertStore,
    /// Certificates that admit their own holder, and vouch for no other.
    pub(super) listed: Vec<CertificateDer<'static>>,
    /// The issuers that a client is told to choose its certificate by.
    pub(super) hints: Vec<DistinguishedName>,
    pub(super) names: ClientNames,
    pub(super) is_optional: bool,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

impl Clients {
    /// Requires an issuer that the gateway's own file lists. OpenSSL gives certificates `CA:TRUE` by
    /// default, so a client could send its own as an intermediate, below one with any name.
    fn check_issuer(&self, leaf: &Leaf, now: UnixTime) -> Result<(), webpki::Error> {
        let adapted: Vec<_> = self.algorithms.all.iter().map(|plain| leaf.adapt(*plain)).collect();
        let algorithms: Vec<_> =
            adapted.iter().map(|adapted| adapted as &dyn SignatureVerificationAlgorithm).collect();
        let roots = &self.authorities.roots;
        let usage = KeyUsage::client_auth();
        let parsed = EndEntityCert::try_from(&leaf.copy)?;
        parsed.verify_for_usage(&algorithms, roots, &[], now, usage, None, None)?;
        Ok(())
    }
}

fn check_validity(certificate: &[u8], time: UnixTime) -> Result<(), webpki::Error> {
    let period = x509::validity(certificate).ok_or(webpki::Error::BadDerTime)?;
    let [not_before, not_after] = [period.start(), period.end()].map(|end| {
        let seconds = end.unix_timestamp().try_into().unwrap_or(0);
        UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds))
    });
    match time {
        _ if time < not_before => Err(webpki::Error::CertNotValidYet { time, not_before }),
        _ if time > not_after => Err(webpki::Error::CertExpired { time, not_after }),
        _ => Ok(()),
    }
}

fn read(certificate: &[u8]) -> Result<Leaf, Error> {
    Leaf::new(certificate).ok_or_else(|| CertificateError::BadEncoding.into())
}

impl ClientCertVerifier for Clients {
    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let leaf = read(certificate)?;
        let checked = if self.listed.iter().any(|listed| listed[..] == certificate[..]) {
            check_validity(certificate, now)
        } else {
            self.check_issuer(&leaf, now)
        };
        let stated = ClientNames::any().find(&leaf.copy);
        let (alert, reason) = match checked {
            Err(error) => reasons::chain(&error),
            // A certificate without any name fails too, so every client of mutual TLS has one.
            Ok(()) if stated.is_none() => {
                (CertificateError::NotValidForName, reasons::NO_NAME.into())
            }
            Ok(()) if self.names.find(&leaf.copy).is_none() => {
                (CertificateError::NotValidForName, reasons::OTHER_NAME.into())
            }
            Ok(()) => return Ok(ClientCertVerified::assertion()),
        };
        let name = stated.map(|name| format!(" for {name:.64}")).unwrap_or_default();
        let reason = format!("the client's certificate{name} {reason}");
        let _ = REFUSAL.try_with(|refusal| refusal.set(Some(reason)));
        Err(alert.into())
    }

    fn client_auth_mandatory(&self) -> bool {
        !self.is_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, &read(certificate)?.copy, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, &read(certificate)?.copy, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
