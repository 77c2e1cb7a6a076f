//! Certificates that every TLS library verifies, for clients without a roster.
//!
//! A coordinator's identity is an Ed25519 key, but most gRPC libraries offer no Ed25519 in a
//! handshake, and all of them verify a name and a chain up to a root. So a coordinator presents a
//! certificate for a P-256 key, signed by its private root. Both keys are derived from the
//! identity, so they survive restarts without being stored. Each start signs the certificates
//! again, and ECDSA signatures are random: compare roots by their key, not by their bytes.
//!
//! Clients that offer Ed25519 get a certificate for the identity key, signed by the same root.
//! Quorate's clients check only the key, and others verify the chain.

use crate::tls::{Presenter, TlsError, TlsIdentity, certificate_params};
use quorate_crypto::{
    IdentityKey,
    hash::{Label, hash32},
};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, Issuer, KeyUsagePurpose,
    PublicKeyData, SerialNumber,
};
use rustls::{
    SignatureScheme,
    crypto::aws_lc_rs::sign::any_ecdsa_type,
    pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use std::sync::Arc;
use zeroize::Zeroizing;

/// A coordinator's certificates for clients of any TLS library. They depend only on the identity
/// and the dialled names, so a root that was fetched once verifies them after every start.
#[derive(Debug, Clone)]
pub struct TlsRoot {
    certificate: Vec<u8>,
    issued: Arc<PresentIssued>,
}

impl TlsRoot {
    /// Signs certificates for the DNS names and IP addresses that clients dial. The root's key and
    /// name depend on the identity alone.
    ///
    /// # Errors
    /// [`TlsError`]: a name that no certificate can hold, our bug or a broken build.
    pub fn new(identity: &IdentityKey, names: &[String]) -> Result<Self, TlsError> {
        let mut params = CertificateParams::new(Vec::<String>::new())?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Quorate coordinator");
        // Clients make their passes for this key.
        params.distinguished_name.push(DnType::CommonName, identity.public().to_string());
        // A path length of zero forbids intermediate authorities.
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        // The root's key ignores the names, so a client's copy of the root survives their change.
        let root = derive_key(identity, Label::TLS_ROOT, &[])?;
        let certificate = params.self_signed(&root)?.der().to_vec();
        let issuer = Issuer::new(params, root);

        let mut params = certificate_params(&identity.public(), names)?;
        params.use_authority_key_identifier_extension = true;
        // Certificates with different names need different serial numbers (RFC 5280, 4.1.2.2).
        // rcgen derives the number from the key, so the P-256 key depends on the names.
        let server = derive_key(identity, Label::TLS_SERVER, names)?;
        let p256 = params.signed_by(&server, &issuer)?;
        // The identity key never changes, so its certificate is numbered by the P-256 key too.
        let number = server.der_bytes().iter().skip(1).take(16).copied().collect::<Vec<u8>>();
        params.serial_number = Some(SerialNumber::from(number));
        let presenter = TlsIdentity::new(identity)?.presenter();
        let ed25519 = params.signed_by(&presenter, &issuer)?;
        let issued = PresentIssued {
            ed25519: Arc::new(CertifiedKey::new(vec![ed25519.into()], presenter.key())),
            p256: Arc::new(CertifiedKey::new(vec![p256.into()], server.key())),
        };
        Ok(Self { certificate, issued: Arc::new(issued) })
    }

    /// Returns the root's certificate in DER.
    #[must_use]
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    pub(crate) fn issued(&self) -> Arc<PresentIssued> {
        Arc::clone(&self.issued)
    }
}

/// P-256 in PKCS #8 without the public key, up to the 32 bytes of the scalar (RFC 5915, RFC 5958).
const P256_PKCS8: [u8; 35] = [
    0x30, 0x41, 0x02, 0x01, 0x00, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01,
    0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x04, 0x27, 0x30, 0x25, 0x02, 0x01,
    0x01, 0x04, 0x20,
];

/// Derives a P-256 key from an identity by testing candidates (FIPS 186-5, A.2.2).
fn derive_key(
    identity: &IdentityKey,
    label: Label,
    names: &[String],
) -> Result<Presenter, TlsError> {
    let seed = identity.seed();
    let candidate = |attempt: u8| {
        let mut parts = vec![&seed[..], std::slice::from_ref(&attempt)];
        parts.extend(names.iter().map(String::as_bytes));
        let scalar = Zeroizing::new(hash32(label, &parts));
        let der = Zeroizing::new([&P256_PKCS8[..], &scalar[..]].concat());
        any_ecdsa_type(&PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(&der[..])))
    };
    // One candidate in 2³² is not below the group's order, and the library refuses it.
    let key = candidate(0).or_else(|_| candidate(1))?;
    Ok(Presenter::p256(key).ok_or(rcgen::Error::CouldNotParseKeyPair)?)
}

/// Presents each client the certificate that it can verify.
#[derive(Debug)]
pub(crate) struct PresentIssued {
    pub(crate) ed25519: Arc<CertifiedKey>,
    pub(crate) p256: Arc<CertifiedKey>,
}

impl ResolvesServerCert for PresentIssued {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let offers = |scheme| hello.signature_schemes().contains(&scheme);
        // Ed25519 comes first, because a client that offers both may expect the roster's key.
        if offers(SignatureScheme::ED25519) {
            Some(Arc::clone(&self.ed25519))
        } else if offers(SignatureScheme::ECDSA_NISTP256_SHA256) {
            Some(Arc::clone(&self.p256))
        } else {
            None
        }
    }
}
