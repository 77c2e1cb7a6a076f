//! The public key of a signing key, in the formats of other programs.

use crate::{
    error::Error,
    key::{Key, ecdsa},
};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use der::{AnyRef, Decode, Encode, asn1::BitStringRef, oid::ObjectIdentifier};
use quorate_crypto::{curve::Curve, rsa};
use quorate_types::Operation;
use serde_json::{Value, json};
use spki::{AlgorithmIdentifierRef, SubjectPublicKeyInfoRef};

/// The public key of one version of a signing key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[allow(clippy::large_enum_variant, reason = "with a box the type would not be Copy")]
pub enum VerifyingKey {
    /// An Ed25519 key (RFC 8032).
    Ed25519([u8; 32]),
    /// An ECDSA key.
    Ecdsa(ecdsa::PublicKey),
    /// An RSA key.
    Rsa(rsa::PublicKey),
}

impl Key {
    /// Returns the public key under which this version's signatures verify.
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not sign.
    pub fn verifying_key(&self) -> Result<VerifyingKey, Error> {
        self.must_allow(Operation::Sign)?;
        if let Some(key) = self.rsa_public_key() {
            return Ok(VerifyingKey::Rsa(key));
        }
        Ok(match self.ecdsa_public_key() {
            Some(point) => VerifyingKey::Ecdsa(point),
            None => VerifyingKey::Ed25519(*self.public_key()),
        })
    }
}

impl VerifyingKey {
    /// Reads a `SubjectPublicKeyInfo` as [`Self::to_spki_der`] writes it.
    ///
    /// # Errors
    /// [`Error::Invalid`] for damaged bytes, and for a key that no suite has.
    pub fn from_spki_der(der: &[u8]) -> Result<Self, Error> {
        let unknown = || {
            Error::Invalid(
                "not a public key of Ed25519, P-256, secp256k1 or RSA: give the DER that \
                 `openssl pkey -pubout -outform DER` writes"
                    .into(),
            )
        };
        let info = SubjectPublicKeyInfoRef::from_der(der).map_err(|_| unknown())?;
        let bytes = info.subject_public_key.raw_bytes();
        let mut candidates = Vec::from_iter(bytes.try_into().ok().map(Self::Ed25519));
        if info.algorithm.oid == RSA_ENCRYPTION {
            let key = rsa::PublicKey::from_pkcs1_der(bytes);
            candidates.push(Self::Rsa(key.map_err(|error| Error::Invalid(error.to_string()))?));
        }
        let points = [Curve::P256, Curve::Secp256k1].map(|c| ecdsa::PublicKey::from_sec1(c, bytes));
        candidates.extend(points.into_iter().flatten().map(Self::Ecdsa));
        // Encoding it again checks the algorithm and its parameters.
        candidates.into_iter().find(|key| key.to_spki_der() == der).ok_or_else(unknown)
    }

    /// Returns the 32 bytes of an Ed25519 key, the uncompressed point of an ECDSA key, or the DER
    /// of PKCS#1's `RSAPublicKey`.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        match self {
            Self::Ed25519(key) => key.to_vec(),
            Self::Ecdsa(point) => point.to_uncompressed().to_vec(),
            Self::Rsa(key) => key.to_pkcs1_der(),
        }
    }

    /// Returns the `SubjectPublicKeyInfo` (RFC 8410, RFC 5480, RFC 3279).
    #[must_use]
    pub fn to_spki_der(&self) -> Vec<u8> {
        match self {
            Self::Ed25519(key) => [&ED25519_SPKI_PREFIX[..], key].concat(),
            Self::Ecdsa(point) => point.to_spki_der(),
            Self::Rsa(key) => {
                rsa_spki(&key.to_pkcs1_der()).expect("a key is far below DER's limit")
            }
        }
    }

    /// Returns the `SubjectPublicKeyInfo` as `openssl pkey -pubout` writes it.
    #[must_use]
    pub fn to_pem(&self) -> String {
        pem("PUBLIC KEY", &self.to_spki_der())
    }

    /// Returns the JSON Web Key (RFC 7517), whose `kid` is the [thumbprint](Self::thumbprint).
    #[must_use]
    pub fn to_jwk(&self) -> Value {
        let mut jwk = self.required_members();
        jwk["alg"] = self.jws_algorithm().into();
        jwk["kid"] = self.thumbprint().into();
        jwk["use"] = "sig".into();
        jwk
    }

    /// Returns the SHA-256 thumbprint of the JSON Web Key (RFC 7638), in base64url.
    #[must_use]
    pub fn thumbprint(&self) -> String {
        URL_SAFE_NO_PAD.encode(ecdsa::digest(self.required_members().to_string().as_bytes()))
    }

    /// Returns the JSON Web Key with a chosen `alg`. Verifiers compare it with that of a token.
    ///
    /// # Errors
    /// [`Error::Invalid`] unless the algorithm is one of [`Self::jws_algorithms`].
    pub fn to_jwk_with(&self, algorithm: Option<&str>) -> Result<Value, Error> {
        let mut jwk = self.to_jwk();
        jwk["alg"] = self.choose_jws_algorithm(algorithm)?.into();
        Ok(jwk)
    }

    /// Returns the default `alg` of this key's JSON Web Signatures.
    #[must_use]
    pub fn jws_algorithm(&self) -> &'static str {
        self.jws_algorithms()[0]
    }

    /// Returns every `alg` that this key's JSON Web Signatures may state, the default first.
    #[must_use]
    pub fn jws_algorithms(&self) -> &'static [&'static str] {
        match self {
            // RFC 9864 deprecates the first name, but many verifiers know only that.
            Self::Ed25519(_) => &["EdDSA", "Ed25519"],
            Self::Ecdsa(point) if point.curve() == Curve::P256 => &["ES256"],
            Self::Ecdsa(_) => &["ES256K"],
            Self::Rsa(_) => &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
        }
    }

    pub(crate) fn choose_jws_algorithm(&self, wanted: Option<&str>) -> Result<&'static str, Error> {
        let known = self.jws_algorithms();
        let found = known.iter().copied().find(|name| wanted.is_none_or(|wanted| wanted == *name));
        found.ok_or_else(|| {
            Error::Invalid(format!("the header's alg must be {} for this key", known.join(" or ")))
        })
    }

    /// Returns SSH's name for the key's type. OpenSSH has none for secp256k1.
    #[must_use]
    pub fn ssh_algorithm(&self) -> Option<&'static str> {
        match self {
            Self::Ed25519(_) => Some("ssh-ed25519"),
            Self::Ecdsa(point) => (point.curve() == Curve::P256).then_some("ecdsa-sha2-nistp256"),
            Self::Rsa(_) => Some("ssh-rsa"),
        }
    }

    /// Returns the key in SSH's wire format (RFC 8709, RFC 5656, RFC 4253); `None` for secp256k1.
    #[must_use]
    pub fn to_ssh_blob(&self) -> Option<Vec<u8>> {
        let algorithm = self.ssh_algorithm()?.as_bytes();
        Some(match self {
            Self::Ed25519(key) => ssh_strings(&[algorithm, key]),
            Self::Ecdsa(point) => ssh_strings(&[algorithm, b"nistp256", &point.to_uncompressed()]),
            Self::Rsa(key) => rsa_ssh_blob(key),
        })
    }

    /// Returns a line for `authorized_keys`; `None` for secp256k1.
    #[must_use]
    pub fn to_openssh(&self, comment: &str) -> Option<String> {
        let blob = STANDARD.encode(self.to_ssh_blob()?);
        // A line break would let the comment add a second key to the file.
        let comment = comment.replace(char::is_control, " ");
        Some(format!("{} {blob} {comment}", self.ssh_algorithm()?))
    }

    fn required_members(&self) -> Value {
        // A thumbprint needs the members sorted, also if serde_json keeps their order.
        match self {
            Self::Ed25519(key) => {
                json!({ "crv": "Ed25519", "kty": "OKP", "x": URL_SAFE_NO_PAD.encode(key) })
            }
            Self::Ecdsa(point) => json!({
                "crv": point.curve().as_str(),
                "kty": "EC",
                "x": URL_SAFE_NO_PAD.encode(&point.to_uncompressed()[1..33]),
                "y": URL_SAFE_NO_PAD.encode(&point.to_uncompressed()[33..]),
            }),
            Self::Rsa(key) => json!({
                "e": URL_SAFE_NO_PAD.encode(key.exponent()),
                "kty": "RSA",
                "n": URL_SAFE_NO_PAD.encode(key.modulus()),
            }),
        }
    }
}

pub(crate) fn rsa_ssh_blob(key: &rsa::PublicKey) -> Vec<u8> {
    ssh_strings(&[b"ssh-rsa", &mpint(&key.exponent()), &mpint(key.modulus())])
}

fn rsa_spki(pkcs1: &[u8]) -> der::Result<Vec<u8>> {
    let algorithm = AlgorithmIdentifierRef { oid: RSA_ENCRYPTION, parameters: Some(AnyRef::NULL) };
    let subject_public_key = BitStringRef::from_bytes(pkcs1)?;
    SubjectPublicKeyInfoRef { algorithm, subject_public_key }.to_der()
}

/// Encodes DER as PEM (RFC 7468).
pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters without padding.
    let lines: String = der.chunks(48).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

/// Joins the parts of a key or signature, each after its length (RFC 4251, §5).
pub(crate) fn ssh_strings(parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    for part in parts {
        out.extend(
            u32::try_from(part.len()).expect("keys, namespaces and hashes are short").to_be_bytes(),
        );
        out.extend_from_slice(part);
    }
    out
}

/// Encodes an unsigned big-endian number as the content of SSH's `mpint`.
pub(crate) fn mpint(number: &[u8]) -> Vec<u8> {
    let mut digits: Vec<u8> = number.iter().copied().skip_while(|byte| *byte == 0).collect();
    // The top bit is the sign.
    if digits.first().is_some_and(|byte| *byte >= 0x80) {
        digits.insert(0, 0);
    }
    digits
}

const RSA_ENCRYPTION: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
/// `SEQUENCE { SEQUENCE { OID 1.3.101.112 }, BIT STRING }`, up to the key itself.
const ED25519_SPKI_PREFIX: [u8; 12] =
    [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thumbprint_matches_rfc_8037() {
        let x = URL_SAFE_NO_PAD.decode("11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo").unwrap();
        let key = VerifyingKey::Ed25519(x.try_into().unwrap());
        assert_eq!(key.to_jwk()["kid"], "kPrK_qmxVWaYVA9wwBF6Iuo3vVzz7TxHCTwXBygrS4k");
    }

    #[test]
    fn spki_is_read_only_with_its_own_algorithm() {
        let rsa = VerifyingKey::Rsa(rsa::PublicKey::new(&[0xc1; 256], &[1, 0, 1]).unwrap());
        // Each position is that of the last byte of the algorithm's identifier.
        for (key, at) in [(rsa, 16), (VerifyingKey::Ed25519([7; 32]), 8)] {
            let mut der = key.to_spki_der();
            assert_eq!(VerifyingKey::from_spki_der(&der).unwrap(), key);
            assert!((0..der.len()).all(|end| VerifyingKey::from_spki_der(&der[..end]).is_err()));
            der[at] ^= 0x0b;
            assert!(VerifyingKey::from_spki_der(&der).is_err());
        }
    }

    /// RFC 8410 §10.1.
    #[test]
    fn pem_matches_rfc_8410() {
        let key = hex::decode("19bf44096984cdfe8541bac167dc3b96c85086aa30b6b6cb0c5c38ad703166e1");
        let expected = "-----BEGIN PUBLIC KEY-----\n\
                        MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n\
                        -----END PUBLIC KEY-----\n";
        assert_eq!(VerifyingKey::Ed25519(key.unwrap().try_into().unwrap()).to_pem(), expected);
    }

    #[test]
    fn comment_cannot_add_an_authorized_key() {
        let line = VerifyingKey::Ed25519([7; 32]).to_openssh("a\nssh-ed25519 AAAA").unwrap();
        assert_eq!(line.lines().count(), 1);
    }
}
