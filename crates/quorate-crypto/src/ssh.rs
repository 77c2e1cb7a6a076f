//! Signatures by SSH keys, which an agent or a security key holds for an operator.
//!
//! A key signs `label ‖ fingerprint ‖ bytes` as `ssh-keygen -Y sign -n quorate` does (OpenSSH's
//! `PROTOCOL.sshsig`). So the signature passes for no login, and none made for git passes here.
//! `PROTOCOL.u2f` has the formats of security keys. Not a stable interface.

use crate::{
    PublicKey, Verdicts,
    curve::{Curve, CurvePoint},
    ecdsa,
    hash::{Label, hash32},
    sign::{IdentityKey, signed_input},
};
use sha2::{Digest, Sha256, Sha512};
use std::convert::Infallible;

/// The longest application of a security key, in bytes: the room that an [`SshSignature`] has left.
pub const MAX_APPLICATION: usize = 24;

/// The reason for which an SSH key or its signature is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SshError {
    /// The key has another type, or is malformed.
    #[error(
        "an operator's SSH key is of the type ed25519, ecdsa (256 bits), ed25519-sk or ecdsa-sk, \
         and is no certificate"
    )]
    Key,
    /// The application of a security key does not fit.
    #[error(
        "the application of a security key has at most {MAX_APPLICATION} bytes: make the key \
         without `-O application`, or with a shorter one"
    )]
    Application,
    /// The security key has not seen its user.
    #[error("the security key signed without a touch: make the key without `-O no-touch-required`")]
    NoPresence,
    /// The signature is malformed, or not by this key over these bytes.
    #[error("the SSH signature does not verify")]
    Mismatch,
}

/// The first half of an SSH key's SHA-256 fingerprint. A roster names the key by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SshKeyId(pub [u8; 16]);

impl SshKeyId {
    /// Returns the id of a public key in SSH's encoding.
    #[must_use]
    pub fn from_blob(blob: &[u8]) -> Self {
        Self(Sha256::digest(blob)[..16].try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Returns the keys under which a list of Ed25519 signatures carries the two halves of an
    /// [`SshSignature`]. Such a list takes only valid keys. These are mere addresses: anybody can
    /// compute their seeds.
    #[must_use]
    pub fn slots(&self, operator: &PublicKey) -> [PublicKey; 2] {
        static SLOTS: Verdicts<[PublicKey; 2]> = Verdicts::new(256);
        let slot = |half: u8| {
            let seed = hash32(Label::SSH_SLOT, &[operator.as_bytes(), &self.0, &[half]]);
            IdentityKey::from_seed(&seed).public()
        };
        let derive = || Ok::<_, Infallible>([0, 1].map(slot));
        let Ok(slots) = SLOTS.check(&[operator.as_bytes(), &self.0], derive);
        slots
    }
}

/// A valid SSH public key of one of the four types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshKey {
    point: Point,
    /// Present for a security key, which signs it too.
    application: Option<Vec<u8>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Point {
    Ed25519(PublicKey),
    P256(CurvePoint),
}

impl SshKey {
    /// Decodes a public key in SSH's encoding.
    ///
    /// # Errors
    /// [`SshError::Key`], [`SshError::Application`].
    pub fn from_blob(blob: &[u8]) -> Result<Self, SshError> {
        let read = |mut rest: &[u8]| {
            let name = take_string(&mut rest)?;
            let kind = TYPES.iter().position(|known| known.as_bytes() == name)?;
            if kind & P256 != 0 {
                take_string(&mut rest)?;
            }
            let point = take_string(&mut rest)?;
            Self::new(kind, point, take_string(&mut rest).unwrap_or_default())
        };
        // Encoding it again finds another curve's name, a compressed point and trailing bytes.
        let key = read(blob).filter(|key| key.to_blob() == blob).ok_or(SshError::Key)?;
        match &key.application {
            Some(application) if application.len() > MAX_APPLICATION => Err(SshError::Application),
            _ => Ok(key),
        }
    }

    /// Returns the key in SSH's encoding.
    #[must_use]
    pub fn to_blob(&self) -> Vec<u8> {
        let mut blob = strings(&[TYPES[self.kind()].as_bytes()]);
        blob.extend(match &self.point {
            Point::Ed25519(key) => strings(&[key.as_bytes()]),
            Point::P256(point) => strings(&[b"nistp256", &point.to_uncompressed()]),
        });
        blob.extend(self.application.iter().flat_map(|application| strings(&[application])));
        blob
    }

    /// Returns the id by which a roster names the key.
    #[must_use]
    pub fn id(&self) -> SshKeyId {
        SshKeyId::from_blob(&self.to_blob())
    }

    fn new(kind: usize, point: &[u8], application: &[u8]) -> Option<Self> {
        let point = match kind & P256 {
            0 => Point::Ed25519(PublicKey::from_bytes(point.try_into().ok()?).ok()?),
            _ => Point::P256(CurvePoint::from_sec1(Curve::P256, point).ok()?),
        };
        Some(Self { point, application: (kind & SECURITY_KEY != 0).then(|| application.to_vec()) })
    }

    fn kind(&self) -> usize {
        usize::from(matches!(self.point, Point::P256(_))) * P256
            + usize::from(self.application.is_some()) * SECURITY_KEY
    }

    /// Returns the second half of an [`SshSignature`].
    fn pack(&self, state: [u8; 5]) -> [u8; 64] {
        let mut half = [0; 64];
        half[0] = u8::try_from(self.kind()).expect("there are four types");
        match &self.point {
            Point::Ed25519(key) => half[2..34].copy_from_slice(key.as_bytes()),
            Point::P256(point) => half[1..34].copy_from_slice(&point.to_compressed()),
        }
        if let Some(application) = &self.application {
            half[34..39].copy_from_slice(&state);
            half[39] = u8::try_from(application.len()).expect("an application is short");
            half[40..40 + application.len()].copy_from_slice(application);
        }
        half
    }
}

/// An unverified signature with its key, in two halves of the size of an Ed25519 signature.
///
/// The first is `R ‖ S` or `r ‖ s`. The second has the type (1 byte), the key (33), flags (1),
/// counter (4), and the application after its length (1 + 24). Unused bytes are zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SshSignature(pub [[u8; 64]; 2]);

impl SshSignature {
    /// Takes a signature in SSH's encoding, as an agent returns it.
    ///
    /// # Errors
    /// [`SshError::Mismatch`] if it is no signature of the key's type.
    pub fn from_blob(key: &SshKey, blob: &[u8]) -> Result<Self, SshError> {
        let read = |mut rest: &[u8]| {
            take_string(&mut rest).filter(|name| *name == TYPES[key.kind()].as_bytes())?;
            let mut value = take_string(&mut rest)?;
            let signature = match key.point {
                Point::Ed25519(_) => value.try_into().ok()?,
                Point::P256(_) => {
                    [take_scalar(&mut value)?, take_scalar(&mut value)?].concat().try_into().ok()?
                }
            };
            let state = if key.application.is_some() { rest.try_into().ok()? } else { [0; 5] };
            Some(Self([signature, key.pack(state)]))
        };
        read(blob).ok_or(SshError::Mismatch)
    }

    /// Verifies that the key with this id has signed `data`, and a security key only after a touch.
    ///
    /// # Security
    /// The counter is not compared with earlier ones, so a cloned security key goes unnoticed.
    ///
    /// # Errors
    /// [`SshError::Mismatch`], [`SshError::NoPresence`].
    pub fn verify(&self, id: &SshKeyId, data: &[u8]) -> Result<(), SshError> {
        // Nodes ask often whether today's operators have signed an order.
        static VALID: Verdicts<()> = Verdicts::new(16 * 1024);
        VALID.check(&[self.0.as_flattened(), &id.0, data], || {
            let (key, state) = self.unpack().ok_or(SshError::Mismatch)?;
            let message = match &key.application {
                Some(application) => {
                    [&Sha256::digest(application)[..], &state, &Sha256::digest(data)[..]].concat()
                }
                None => data.to_vec(),
            };
            let is_valid = match &key.point {
                Point::Ed25519(public) => public.has_signed(&message, &self.0[0]),
                Point::P256(point) => ecdsa::Signature::from_bytes(&self.0[0])
                    .is_ok_and(|signature| ecdsa::verify(point, &message, &signature).is_ok()),
            };
            if !is_valid || key.id() != *id {
                return Err(SshError::Mismatch);
            }
            if key.application.is_some() && state[0] & USER_PRESENT == 0 {
                return Err(SshError::NoPresence);
            }
            Ok(())
        })
    }

    /// Returns the key, and a security key's flags and counter.
    fn unpack(&self) -> Option<(SshKey, [u8; 5])> {
        let half = &self.0[1];
        let kind = usize::from(half[0]);
        let point = if kind & P256 == 0 { &half[2..34] } else { &half[1..34] };
        let key = SshKey::new(kind, point, half[40..].get(..usize::from(half[39]))?)?;
        let state = half[34..39].try_into().ok()?;
        // Packing it again finds an unknown type and unused bytes that are not zero.
        (key.pack(state) == *half).then_some((key, state))
    }
}

/// Returns the data that an agent is asked to sign.
#[must_use]
pub fn data_to_sign(label: Label, fingerprint: &[u8; 32], bytes: &[u8]) -> Vec<u8> {
    let digest = Sha512::digest(signed_input(label, fingerprint, bytes));
    [&b"SSHSIG"[..], &strings(&[b"quorate", b"", b"sha512", &digest])].concat()
}

/// Encodes SSH `string`s: each follows its length as a big-endian `u32`.
#[must_use]
pub fn strings(parts: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend(u32::try_from(part.len()).expect("keys and digests are short").to_be_bytes());
        bytes.extend_from_slice(part);
    }
    bytes
}

/// Removes an SSH `string` from the front of `rest`.
pub fn take_string<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, tail) = rest.split_first_chunk::<4>()?;
    let (string, tail) = tail.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
    *rest = tail;
    Some(string)
}

/// Removes an `mpint`, which has a leading zero before a high bit and otherwise none.
fn take_scalar(rest: &mut &[u8]) -> Option<[u8; 32]> {
    let number = take_string(rest)?;
    let number = number.strip_prefix(&[0]).unwrap_or(number);
    let mut scalar = [0; 32];
    scalar[32usize.checked_sub(number.len())?..].copy_from_slice(number);
    Some(scalar)
}

/// The types of keys. A position is the sum of [`P256`] and [`SECURITY_KEY`], where they apply.
const TYPES: [&str; 4] = [
    "ssh-ed25519",
    "ecdsa-sha2-nistp256",
    "sk-ssh-ed25519@openssh.com",
    "sk-ecdsa-sha2-nistp256@openssh.com",
];
const P256: usize = 1;
const SECURITY_KEY: usize = 2;

/// The flag that a security key sets after a touch.
const USER_PRESENT: u8 = 1;
