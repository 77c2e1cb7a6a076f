//! The formats from which a key can be imported:
//!
//! * an Ed25519 private key as PKCS#8 (RFC 8410 and RFC 5958), PEM or DER, as `openssl genpkey` and
//!   ring write it;
//! * an Ed25519 private key of OpenSSH (PROTOCOL.key), as `ssh-keygen -N ''` and `PuTTYgen` do;
//! * an ECDSA private key on P-256 or secp256k1 as PKCS#8 or SEC 1, PEM or DER, or of OpenSSH;
//! * an RSA private key as PKCS#8 or PKCS#1, PEM or DER, or of OpenSSH;
//! * a secret key of minisign or signify, with its key id;
//! * 64 bytes: an Ed25519 seed and its public key, as libsodium and Go keep them;
//! * 32 bytes, which can be an Ed25519 seed or a scalar (little-endian, below the group order),
//!   or in a suite of ECDSA the private key (big-endian).
//!
//! Bytes may be written as hexadecimal digits or base64. Encrypted keys are refused with the command
//! that decrypts them. If a file also has the public key, that must match.

mod der;
mod ecdsa;
mod fault;
mod minisign;
mod openssh;
mod pem;

pub use fault::{ImportFileError, KeyFileFault};

use super::OwnedKey;
use ::base64::{Engine as _, engine::general_purpose::STANDARD};
use quorate_crypto::{SecretBytes, SecretScalar, curve::CurvePoint, group::Group, rsa};
use quorate_types::{Scheme, Suite, text};
use std::{fmt, io::Read, path::Path};
use zeroize::Zeroizing;

/// The formats of key files that release 0.1.0 knows. [`KeySource`] has all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyForm {
    /// A scalar of 32 bytes.
    Scalar,
    /// An Ed25519 private key as PKCS#8, or in a format that has no variant here.
    Pkcs8,
    /// An Ed25519 private key of OpenSSH.
    OpenSsh,
}

impl fmt::Display for KeyForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = match self {
            Self::Scalar => KeySource::Scalar,
            Self::Pkcs8 => KeySource::Pkcs8,
            Self::OpenSsh => KeySource::OpenSsh,
        };
        source.fmt(f)
    }
}

/// The format from which a key was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeySource {
    /// A scalar of 32 bytes.
    Scalar,
    /// An Ed25519 seed of 32 bytes, with or without its public key.
    Seed,
    /// An Ed25519 private key as PKCS#8.
    Pkcs8,
    /// An Ed25519 private key of OpenSSH.
    OpenSsh,
    /// A secret key of minisign.
    Minisign,
    /// A secret key of signify.
    Signify,
    /// An ECDSA private key as PKCS#8.
    EcdsaPkcs8,
    /// An ECDSA private key as SEC 1.
    EcdsaSec1,
    /// An ECDSA private key of OpenSSH.
    EcdsaOpenSsh,
    /// An ECDSA private key as 32 big-endian bytes.
    EcdsaNumber,
    /// An RSA private key as PKCS#1.
    RsaPkcs1,
    /// An RSA private key as PKCS#8.
    RsaPkcs8,
    /// An RSA private key of OpenSSH.
    RsaOpenSsh,
    /// An RSA private key that no file has.
    RsaInMemory,
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Scalar => "a scalar",
            Self::Seed => "an Ed25519 seed",
            Self::Pkcs8 => "an Ed25519 key (PKCS#8)",
            Self::OpenSsh => "an Ed25519 key (OpenSSH)",
            Self::Minisign => "an Ed25519 key (minisign)",
            Self::Signify => "an Ed25519 key (signify)",
            Self::EcdsaPkcs8 => "an ECDSA key (PKCS#8)",
            Self::EcdsaSec1 => "an ECDSA key (SEC 1)",
            Self::EcdsaOpenSsh => "an ECDSA key (OpenSSH)",
            Self::EcdsaNumber => "an ECDSA key (a big-endian number)",
            Self::RsaPkcs1 => "an RSA key (PKCS#1)",
            Self::RsaPkcs8 => "an RSA key (PKCS#8)",
            Self::RsaOpenSsh => "an RSA key (OpenSSH)",
            Self::RsaInMemory => "an RSA key in memory",
        })
    }
}

/// The interpretation of 32 bytes without a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// The seed of an Ed25519 key, which RFC 8032 calls the private key.
    Seed,
    /// The secret scalar: little-endian, but big-endian for ECDSA.
    Scalar,
}

/// A parsed key file whose suite is not yet known. It is wiped on drop and never printed.
#[derive(Debug)]
pub struct KeyFile {
    held: Held,
    key_id: Option<[u8; 8]>,
}

#[derive(Debug)]
enum Held {
    Ed25519(OwnedKey),
    Ecdsa(OwnedKey),
    Rsa(OwnedKey),
    /// 32 bytes without a format.
    Bytes(SecretBytes<32>),
}

impl Held {
    fn rsa(
        key: Result<rsa::PrivateKey, rsa::KeyError>,
        source: KeySource,
    ) -> Result<Self, KeyFileFault> {
        Ok(Self::Rsa(OwnedKey::of_rsa(key.map_err(KeyFileFault::Rsa)?, source)))
    }

    fn ecdsa_public_key(&self) -> Option<CurvePoint> {
        if let Self::Ecdsa(key) = self { key.ecdsa_public_key() } else { None }
    }
}

impl KeyFile {
    /// Reads a key file.
    ///
    /// # Errors
    /// [`KeyFileFault`].
    pub fn read(path: &Path) -> Result<Self, KeyFileFault> {
        // The buffer never grows, so no copy of the key remains. One more byte reveals a long file.
        let mut bytes = Zeroizing::new(Vec::with_capacity(MAX_FILE + 1));
        std::fs::File::open(path)?.take(MAX_FILE as u64 + 1).read_to_end(&mut bytes)?;
        Self::parse(&bytes)
    }

    /// Parses the bytes of a key file.
    ///
    /// # Errors
    /// [`KeyFileFault`].
    pub fn parse(bytes: &[u8]) -> Result<Self, KeyFileFault> {
        if bytes.len() > MAX_FILE {
            return Err(KeyFileFault::TooLong);
        }
        let held = |held| Self { held, key_id: None };
        // Binary formats come first, since decoding them as text would fail or change them.
        if matches!(bytes.len(), 32 | 64)
            && let Some(found) = raw(bytes)?
        {
            return Ok(held(found));
        }
        if der::is_format(bytes) {
            return der::read(bytes).map(held);
        }
        let text = text::decode(bytes).map(Zeroizing::new).map_err(|_| KeyFileFault::Form)?;
        let text = text.trim();
        if minisign::is_format(text) {
            let (held, id) = minisign::read(text)?;
            return Ok(Self { held, key_id: Some(id) });
        }
        if let Some(found) = pem::read(text)? {
            return Ok(held(found));
        }
        // Recognise other programs' formats first, or they would only get the general error.
        if let Some(fault) = foreign_format(text) {
            return Err(fault);
        }
        // What remains is one of the binary formats, written as text.
        let digits = digits(text).ok_or(KeyFileFault::Form)?;
        if matches!(digits.len(), 32 | 64) {
            raw(&digits)?.map(held).ok_or(KeyFileFault::Form)
        } else {
            der::read(&digits).map(held)
        }
    }

    /// Returns the key for a suite. Raw bytes need a `reading` if they could be two different keys.
    ///
    /// # Errors
    /// [`KeyFileFault::Ambiguous`] with both public keys, or another fault if the bytes do not fit
    /// `reading`.
    pub fn key(self, suite: Suite, reading: Option<Reading>) -> Result<OwnedKey, KeyFileFault> {
        if let Some(scheme) = self
            .scheme()
            .filter(|own| own.is_rsa() && own.for_purpose(suite.purpose()).suite() != suite)
        {
            return Err(KeyFileFault::OtherScheme(scheme));
        }
        // For an Ed25519 key and another purpose, `OwnedKey::public_key` has the advice.
        if let Some(declared) = self.suite().filter(|own| own.curve() != suite.curve()) {
            return Err(KeyFileFault::OtherSuite(declared));
        }
        if suite.curve().is_some() && reading == Some(Reading::Seed) {
            return Err(KeyFileFault::NoSeed);
        }
        let bytes = match (self.held, reading) {
            (Held::Ed25519(_), Some(Reading::Scalar)) => return Err(KeyFileFault::NoScalar),
            (Held::Rsa(_), Some(_)) => return Err(KeyFileFault::NoReading),
            (Held::Ed25519(key) | Held::Ecdsa(key) | Held::Rsa(key), _) => return Ok(key),
            (Held::Bytes(bytes), _) => bytes,
        };
        let bytes = bytes.expose();
        if let Some(curve) = suite.curve() {
            // Any password of this length would be a valid number, and a weak key.
            let is_text = bytes.iter().all(|b| b.is_ascii_graphic() || b.is_ascii_whitespace());
            if is_text && reading.is_none() {
                return Err(KeyFileFault::Form);
            }
            return ecdsa::key(curve, bytes, None, KeySource::EcdsaNumber);
        }
        match reading {
            Some(Reading::Seed) => Ok(seed(bytes)),
            Some(Reading::Scalar) => scalar(bytes),
            // No other suite has keys with a seed.
            None if suite != Suite::FrostEd25519 => scalar(bytes),
            None => match scalar(bytes) {
                Ok(scalar) => {
                    // Some random seeds are also valid scalars. A guess could import the
                    // wrong key, so the owner must choose.
                    let public =
                        |key: &OwnedKey| Group::Edwards25519.mul_base(&key.secret).encode();
                    Err(KeyFileFault::Ambiguous {
                        seed: public(&seed(bytes)),
                        scalar: public(&scalar),
                    })
                }
                Err(KeyFileFault::Zero) => Err(KeyFileFault::Zero),
                // A random seed is almost never printable, so this is a password or other text.
                Err(_) if bytes.iter().all(|b| b.is_ascii_graphic()) => Err(KeyFileFault::Form),
                // The bytes are no valid scalar, so the seed is the only possible reading.
                Err(_) => Ok(seed(bytes)),
            },
        }
    }

    /// Returns the key, reading raw bytes in the way that gives `public_key`.
    ///
    /// # Errors
    /// [`KeyFileFault::OtherKey`] if neither reading gives that key.
    pub fn key_of(self, suite: Suite, public_key: &[u8; 32]) -> Result<OwnedKey, KeyFileFault> {
        let Held::Bytes(bytes) = &self.held else { return self.key(suite, None) };
        // Only one reading can give the stated public key, so the owner need not choose.
        let number = suite
            .curve()
            .and_then(|curve| ecdsa::key(curve, bytes.expose(), None, KeySource::EcdsaNumber).ok());
        let readings = [scalar(bytes.expose()).ok(), number, Some(seed(bytes.expose()))];
        (readings.into_iter().flatten())
            .find(|key| key.public_key(suite).is_ok_and(|public| public == *public_key))
            .ok_or(KeyFileFault::OtherKey)
    }

    /// Returns the suite that the file's format declares; `None` for 32 bytes without a format.
    #[must_use]
    pub fn suite(&self) -> Option<Suite> {
        match &self.held {
            Held::Ed25519(_) | Held::Rsa(_) => Some(Suite::FrostEd25519),
            other => other.ecdsa_public_key().map(|point| Suite::ecdsa(point.curve())),
        }
    }

    /// Returns the scheme that the file's format declares. For an RSA key, [`Self::suite`] is that
    /// of its carrier.
    #[must_use]
    pub fn scheme(&self) -> Option<Scheme> {
        match &self.held {
            Held::Rsa(key) => key.layer().map(|layer| layer.scheme(Suite::FrostEd25519)),
            _ => self.suite().map(Scheme::Suite),
        }
    }

    /// Returns the id under which minisign and signify know the key.
    #[must_use]
    pub fn key_id(&self) -> Option<[u8; 8]> {
        self.key_id
    }
}

impl OwnedKey {
    /// Reads a key file, and takes 32 raw bytes as a scalar. [`KeyFile`] also accepts seeds.
    ///
    /// # Errors
    /// [`ImportFileError`].
    pub fn read(path: &Path) -> Result<Self, ImportFileError> {
        KeyFile::read(path)?.scalar_or_key()
    }

    /// Parses the bytes of a key file, as [`OwnedKey::read`] does.
    ///
    /// # Errors
    /// [`ImportFileError`].
    pub fn parse(bytes: &[u8]) -> Result<Self, ImportFileError> {
        KeyFile::parse(bytes)?.scalar_or_key()
    }
}

impl KeyFile {
    fn scalar_or_key(self) -> Result<OwnedKey, ImportFileError> {
        match self.held {
            Held::Ed25519(key) => Ok(key),
            Held::Ecdsa(_) | Held::Rsa(_) => Err(ImportFileError::Algorithm),
            Held::Bytes(bytes) => {
                let bytes = bytes.expose();
                let secret =
                    SecretScalar::from_bytes(bytes).ok_or(ImportFileError::NotCanonical)?;
                // Zero is a canonical scalar, but its public key would be the identity.
                if secret.is_zero() {
                    return Err(ImportFileError::Zero);
                }
                Ok(OwnedKey { secret, source: KeySource::Scalar, rsa: None })
            }
        }
    }
}

/// Parses 32 bytes, or 64 bytes that are a seed and its public key.
fn raw(bytes: &[u8]) -> Result<Option<Held>, KeyFileFault> {
    if let Ok(bytes) = <[u8; 32]>::try_from(bytes) {
        return Ok(Some(Held::Bytes(SecretBytes::new(bytes))));
    }
    // PKCS#8 of a secp256k1 key without its public key has exactly 64 bytes.
    if let Ok(held) = der::read(bytes) {
        return Ok(Some(held));
    }
    let Some((first, stated)) = bytes.split_first_chunk::<32>() else { return Ok(None) };
    // 64 characters of text may be the hexadecimal digits of 32 bytes.
    if bytes.is_ascii() && bytes.iter().all(|b| !b.is_ascii_control() || b.is_ascii_whitespace()) {
        return Ok(None);
    }
    match ed25519(first, Some(array(stated)?), KeySource::Seed) {
        // Nothing marks these bytes as a key, so a mismatch suggests another kind of file.
        Err(KeyFileFault::Damaged(_)) => Err(KeyFileFault::NoPair),
        other => other.map(Some),
    }
}

fn scalar(bytes: &[u8; 32]) -> Result<OwnedKey, KeyFileFault> {
    // The first half of an expanded Ed25519 key is clamped, and not reduced.
    let secret = SecretScalar::from_bytes(bytes).or_else(|| SecretScalar::from_pruned(bytes));
    let secret = secret.ok_or(KeyFileFault::NotCanonical)?;
    if secret.is_zero() {
        return Err(KeyFileFault::Zero);
    }
    Ok(OwnedKey { secret, source: KeySource::Scalar, rsa: None })
}

fn seed(bytes: &[u8; 32]) -> OwnedKey {
    OwnedKey { secret: SecretScalar::from_ed25519_seed(bytes), source: KeySource::Seed, rsa: None }
}

/// Creates the key of a seed, and compares it with the public key that the file states, if any.
fn ed25519(
    seed: &[u8; 32],
    stated: Option<[u8; 32]>,
    source: KeySource,
) -> Result<Held, KeyFileFault> {
    let secret = SecretScalar::from_ed25519_seed(seed);
    if secret.is_zero() {
        return Err(KeyFileFault::Zero);
    }
    let public = Group::Edwards25519.mul_base(&secret).encode();
    // Any 32 bytes are a valid seed, so only the public key can reveal damage.
    if stated.is_some_and(|stated| stated != public) {
        return Err(KeyFileFault::Damaged("its public key is not the private key's"));
    }
    Ok(Held::Ed25519(OwnedKey { secret, source, rsa: None }))
}

/// Recognizes files of other programs, so that the error can name them or a conversion.
fn foreign_format(text: &str) -> Option<KeyFileFault> {
    let convert = |what, command| Some(KeyFileFault::Convert { what, command });
    if text.starts_with("PuTTY-User-Key-File-") {
        return convert("a key of PuTTY", "puttygen FILE -O private-openssh-new -o KEY");
    }
    if text.starts_with('{') && text.contains("\"kty\"") {
        if text.contains("\"RSA\"") {
            return convert(
                "a JSON Web Key for RSA",
                "node -p 'crypto.createPrivateKey({key: JSON.parse(fs.readFileSync(0)), format: \
                 \"jwk\"}).export({type: \"pkcs8\", format: \"pem\"})' < FILE > KEY.pem",
            );
        }
        // The bare number no longer shows that it is no Ed25519 seed.
        if text.contains("\"EC\"") {
            return convert(
                "a JSON Web Key for ECDSA, whose number needs --suite",
                "jq -r .d FILE | tr _- /+ | sed 's/$/=/' > NUMBER",
            );
        }
        // The command turns the field `d` from base64url into padded base64.
        return convert("a JSON Web Key", "jq -r .d FILE | tr _- /+ | sed 's/$/=/' > SEED");
    }
    if text.starts_with("LS0tLS1CRUdJTi") {
        return convert("a PEM file in base64", "base64 -d FILE > KEY.pem");
    }
    if text.starts_with("AGE-SECRET-KEY-") {
        return Some(KeyFileFault::Algorithm("an X25519 key of age"));
    }
    let public = ["ssh-", "ecdsa-", "sk-ssh-"].iter().any(|start| text.starts_with(start));
    public.then_some(KeyFileFault::NoPrivateKey("a public key of SSH"))
}

/// Decodes DER, or 32 or 64 bytes, from hexadecimal digits or base64, ignoring whitespace and colons.
fn digits(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let mut packed = Zeroizing::new(String::with_capacity(text.len()));
    packed.extend(text.chars().filter(|c| !c.is_whitespace() && *c != ':'));
    let digits = packed.strip_prefix("0x").unwrap_or(&packed);
    let bytes = match digits.len() {
        // Hexadecimal digits are valid base64 too, so the length decides.
        64 | 128 if digits.bytes().all(|digit| digit.is_ascii_hexdigit()) => hexadecimal(digits)?,
        _ => base64(&packed)?,
    };
    (matches!(bytes.len(), 32 | 64) || der::is_format(&bytes)).then_some(bytes)
}

/// Decodes hexadecimal digits of either case.
fn hexadecimal(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let mut out = Zeroizing::new(Vec::with_capacity(text.len() / 2));
    for pair in text.as_bytes().as_chunks::<2>().0 {
        let high = char::from(pair[0]).to_digit(16)?;
        let low = char::from(pair[1]).to_digit(16)?;
        out.push(u8::try_from(high << 4 | low).ok()?);
    }
    Some(out)
}

fn base64(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    // Decode into a buffer that is wiped, also if decoding fails halfway.
    let mut out = Zeroizing::new(vec![0; text.len()]);
    let length = STANDARD.decode_slice(text.as_bytes(), &mut out).ok()?;
    out.truncate(length);
    Some(out)
}

fn array(bytes: &[u8]) -> Result<[u8; 32], KeyFileFault> {
    bytes.try_into().map_err(|_| KeyFileFault::Damaged("an Ed25519 key has 32 bytes"))
}

/// The size limit of a key file, enough for an OpenSSH key with a long comment.
pub(super) const MAX_FILE: usize = 16 * 1024;

#[cfg(test)]
mod tests;
