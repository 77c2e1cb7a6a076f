//! The failures of TLS in an operator's words, each with its cure.

use quorate_sdk::Millis;
use rustls::{
    AlertDescription as Alert, CertificateError, Error, InconsistentKeys,
    PeerIncompatible as Incompatible, pki_types::UnixTime,
};

/// Explains a failed handshake.
pub(super) fn handshake(error: &Error) -> String {
    let reason = match error {
        Error::NoCertificatesPresented => {
            "the client sent no certificates: give it one that --tls-client-ca or \
             --tls-client-cert admits"
        }
        Error::PeerIncompatible(reason) => incompatible(reason),
        Error::InvalidMessage(_) => {
            "the client does not speak TLS here: turn TLS on in its settings, or use https://"
        }
        Error::NoApplicationProtocol => {
            "the client asks by ALPN for another protocol than h2 or http/1.1: check its port"
        }
        Error::InvalidCertificate(CertificateError::BadSignature) => {
            "the client's signature is invalid: give it the key of its certificate, and with RSA \
             one of 2,048 to 8,192 bits"
        }
        Error::InvalidCertificate(_) => {
            "the client's certificate is damaged or has an unusual key: issue one for RSA, P-256, \
             P-384 or Ed25519"
        }
        Error::AlertReceived(Alert::CertificateExpired) => {
            "the client takes the gateway's certificate for expired: renew --tls-cert, or check the \
             clocks"
        }
        // A client that refuses our certificate in TLS 1.3 may send its alert unencrypted.
        Error::DecryptError
        | Error::AlertReceived(
            Alert::UnknownCA
            | Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate,
        ) => {
            "the client does not trust the gateway's certificate: give the client its authority, \
             and connect by a name or address in its subjectAltName"
        }
        Error::AlertReceived(alert) => {
            return format!("the client has given up with alert {}: see its log", u8::from(*alert));
        }
        _ => "the client breaks the rules of TLS: update it, and look for a proxy in between",
    };
    reason.into()
}

fn incompatible(reason: &Incompatible) -> &'static str {
    match reason {
        Incompatible::NoCipherSuitesInCommon => {
            "no cipher suite in common: let the client use TLS 1.3, or ECDHE with AES-GCM or \
             ChaCha20 for the kind of key in --tls-cert, such as ECDHE-RSA-AES256-GCM-SHA384"
        }
        // A client that offers only RSA key transport names no curve.
        Incompatible::NoKxGroupsInCommon
        | Incompatible::NamedGroupsExtensionRequired
        | Incompatible::NoEcPointFormatsInCommon
        | Incompatible::UncompressedEcPointsRequired => {
            "no key exchange in common: let the client use a cipher suite with ECDHE over X25519, \
             P-256 or P-384, and AES-GCM or ChaCha20"
        }
        Incompatible::NoSignatureSchemesInCommon => {
            "the client cannot verify signatures of the key in --tls-key with SHA-2: update it, or \
             give the gateway an RSA key"
        }
        Incompatible::SupportedVersionsExtensionRequired => {
            "this door's protocol demands TLS 1.3: let the client use it"
        }
        _ => "the client speaks neither TLS 1.2 nor 1.3 with today's extensions: update it",
    }
}

/// Returns the error that selects the alert, and the end of a sentence about the certificate.
pub(super) fn chain(error: &webpki::Error) -> (CertificateError, String) {
    use webpki::Error as Pki;
    let date = |time: &UnixTime| Millis(time.as_secs().saturating_mul(1000));
    let (alert, reason) = match error {
        Pki::CertExpired { not_after, .. } => {
            let reason = format!("expired at {}: renew it", date(not_after));
            return (CertificateError::Expired, reason);
        }
        Pki::CertNotValidYet { not_before, .. } => {
            let reason = format!("begins at {}: check the clocks", date(not_before));
            return (CertificateError::NotValidYet, reason);
        }
        Pki::UnknownIssuer => (
            CertificateError::UnknownIssuer,
            "is from no known authority: add its direct issuer to --tls-client-ca, also if that is an \
             intermediate, or add a self-signed certificate to --tls-client-cert",
        ),
        Pki::InvalidSignatureForPublicKey => (
            CertificateError::BadSignature,
            "is not signed by the authority of that name in --tls-client-ca, or with RSA below \
             2,048 bits: add the right authority, or issue it anew",
        ),
        Pki::UnsupportedSignatureAlgorithmContext(_)
        | Pki::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => (
            CertificateError::BadSignature,
            "is signed with SHA-1 or an unusual algorithm: issue it anew with -sha256, or add it \
             to --tls-client-cert",
        ),
        Pki::RequiredEkuNotFoundContext(_) | Pki::EmptyEkuExtension => (
            CertificateError::InvalidPurpose,
            "is not meant for clients: issue it with extendedKeyUsage=clientAuth",
        ),
        Pki::UnsupportedCriticalExtension => (
            CertificateError::UnhandledCriticalExtension,
            "has an unknown critical extension: issue it without that",
        ),
        Pki::NameConstraintViolation => (
            CertificateError::UnknownIssuer,
            "has a name that its authority may not certify: issue it within the name constraints",
        ),
        _ => (CertificateError::BadEncoding, "is malformed: issue it anew as X.509 v3"),
    };
    (alert, reason.into())
}

/// Explains why the gateway's own certificate and key cannot be used.
pub(super) fn own_certificate(error: &Error) -> &'static str {
    match error {
        Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
            "the first certificate does not belong to --tls-key: put the gateway's own one first"
        }
        Error::InvalidCertificate(_) => {
            "the certificate is damaged or not X.509 v3: issue it with a subjectAltName"
        }
        _ => "--tls-key must be RSA of 2,048 to 4,096 bits, P-256, P-384, P-521 or Ed25519",
    }
}

pub(super) const NO_NAME: &str = "has no name: issue it with a common name, a DNS name or a URI";
pub(super) const OTHER_NAME: &str = "has no name that is admitted: add it with --tls-client-name";
