//! Certificate requests of others (PKCS#10, RFC 2986).

use super::{REQUEST, invalid, read::Envelope};
use crate::error::Error;
use der::{AnyRef, Decode, Reader, asn1::BitStringRef};
use rcgen::{PublicKeyData, SignatureAlgorithm};

/// The public key of a certificate request whose signature is valid.
///
/// The request's subject and extensions are dropped unread: they are the requester's own claims.
#[derive(Clone, Debug)]
pub struct Request {
    public_key: Vec<u8>,
    algorithm: &'static SignatureAlgorithm,
}

impl Request {
    /// Reads a request in PEM or DER, and verifies that the key's holder has signed it.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a damaged request, a wrong or weak signature, or a key other than
    /// P-256, P-384, Ed25519 and RSA of 2,048 to 8,192 bits.
    pub fn parse(file: &[u8]) -> Result<Self, Error> {
        let envelope = Envelope::read(file, REQUEST)?;
        let ((key_algorithm, public_key), spki) =
            read_body(&envelope.body).map_err(|_| invalid("the certificate request is damaged"))?;
        // Guess the algorithm from the key's shape. An uncompressed point is 04 ‖ x ‖ y.
        let algorithm = match public_key[..] {
            _ if public_key.len() == 32 => &rcgen::PKCS_ED25519,
            [4, ..] if public_key.len() == 65 => &rcgen::PKCS_ECDSA_P256_SHA256,
            [4, ..] if public_key.len() == 97 => &rcgen::PKCS_ECDSA_P384_SHA384,
            _ => &rcgen::PKCS_RSA_SHA256,
        };
        let request = Self { public_key, algorithm };
        // This confirms the guess, and that the certificate will state exactly the signed key.
        if request.subject_public_key_info() != spki {
            return Err(invalid(
                "the request's key must be RSA (rsaEncryption with NULL, not restricted to PSS), \
                 Ed25519, or an uncompressed point of P-256 or P-384",
            ));
        }
        if !envelope.is_signed_by(&key_algorithm, &request.public_key) {
            return Err(invalid(
                "the request's signature does not verify; SHA-1, RSA below 2,048 bits, and PSS whose \
                 salt is not as long as its hash never do: create the request again with SHA-256",
            ));
        }
        Ok(request)
    }

    pub(super) fn is_rsa(&self) -> bool {
        *self.algorithm == rcgen::PKCS_RSA_SHA256
    }
}

impl PublicKeyData for Request {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

/// The content of a key's `AlgorithmIdentifier`, and the key.
type KeyInfo = (Vec<u8>, Vec<u8>);

/// Returns the `SubjectPublicKeyInfo` of a request, in parts and as a whole.
fn read_body(body: &[u8]) -> der::Result<(KeyInfo, &[u8])> {
    // The CertificationRequestInfo of RFC 2986. Only its key is taken over.
    let spki = AnyRef::from_der(body)?.sequence(|fields| -> der::Result<_> {
        let _version = u8::decode(fields)?;
        let _subject = fields.tlv_bytes()?;
        let spki = fields.tlv_bytes()?;
        // The RFC demands this field, but some programs omit it when it is empty.
        let _attributes = Option::<AnyRef<'_>>::decode(fields)?;
        Ok(spki)
    })?;
    AnyRef::from_der(spki)?.sequence(|parts| {
        let algorithm = AnyRef::decode(parts)?.value().to_vec();
        Ok(((algorithm, BitStringRef::decode(parts)?.raw_bytes().to_vec()), spki))
    })
}
