//! Private keys of OpenSSH (PROTOCOL.key), as `ssh-keygen` and `PuTTYgen` write them.

use super::{Held, KeyFileFault, KeySource, array, ecdsa, ed25519};
use quorate_crypto::{curve::Curve, rsa};
use zeroize::Zeroizing;

/// Parses "openssh-key-v1" with one Ed25519, P-256 or RSA key.
pub(super) fn read(blob: &[u8]) -> Result<Held, KeyFileFault> {
    let mut outer = Strings(blob.strip_prefix(b"openssh-key-v1\0").ok_or(DAMAGED)?);
    let cipher = outer.string()?;
    let kdf = outer.string()?;
    let options = outer.string()?;
    // This field is the number of keys in the file.
    if outer.number()? != 1 {
        return Err(DAMAGED);
    }
    // The public part is never encrypted. Check the algorithm first, so that users do not remove
    // the passphrase from a key that cannot be imported anyway.
    let mut public = Strings(outer.string()?);
    let algorithm = public.string()?;
    match algorithm {
        b"ssh-ed25519" | P256 | RSA => {}
        b"ssh-dss" => return Err(KeyFileFault::Algorithm("a DSA key")),
        other if other.starts_with(b"ecdsa-") => return Err(ecdsa::OTHER_CURVE),
        other if other.starts_with(b"sk-") => {
            return Err(KeyFileFault::NoPrivateKey("a reference to a security token's key"));
        }
        _ => return Err(KeyFileFault::Algorithm("a key of another algorithm")),
    }
    if cipher != b"none" || kdf != b"none" {
        return Err(KeyFileFault::EncryptedOpenSsh);
    }
    if !options.is_empty() {
        return Err(DAMAGED);
    }
    let mut private = Strings(outer.string()?);
    outer.end()?;
    // OpenSSH writes one number twice, to detect a wrong passphrase.
    if private.number()? != private.number()? || private.string()? != algorithm {
        return Err(DAMAGED);
    }
    let held = match algorithm {
        P256 => p256_fields(public, &mut private)?,
        RSA => rsa_fields(public, &mut private)?,
        _ => ed25519_fields(public, &mut private)?,
    };
    private.string()?; // a comment
    // The padding fills a block, which has 8 bytes in OpenSSH and 16 in PuTTYgen.
    let padded = private.0.iter().zip(1..=u8::MAX).all(|(byte, i)| *byte == i);
    if !padded || private.0.len() > 16 {
        return Err(DAMAGED);
    }
    Ok(held)
}

fn ed25519_fields(
    mut public: Strings<'_>,
    private: &mut Strings<'_>,
) -> Result<Held, KeyFileFault> {
    let stated: [u8; 32] = array(public.string()?)?;
    public.end()?;
    let again = private.string()?;
    let pair = private.string()?;
    // OpenSSH's private key is the seed followed by the public key.
    let (seed, public) = pair.split_at_checked(32).ok_or(DAMAGED)?;
    // The format has three copies of the public key.
    if again != stated || public != stated {
        return Err(DAMAGED);
    }
    let seed: Zeroizing<[u8; 32]> = Zeroizing::new(array(seed)?);
    ed25519(&seed, Some(stated), KeySource::OpenSsh)
}

fn p256_fields(mut public: Strings<'_>, private: &mut Strings<'_>) -> Result<Held, KeyFileFault> {
    let curve = public.string()?;
    let stated = public.string()?;
    public.end()?;
    // The private part repeats the public one before the secret number.
    if curve != b"nistp256" || private.string()? != curve || private.string()? != stated {
        return Err(DAMAGED);
    }
    ecdsa::key(Curve::P256, private.string()?, Some(stated), KeySource::EcdsaOpenSsh)
        .map(Held::Ecdsa)
}

fn rsa_fields(mut public: Strings<'_>, private: &mut Strings<'_>) -> Result<Held, KeyFileFault> {
    let (e, modulus) = (public.string()?, public.string()?);
    public.end()?;
    // The private part repeats the two numbers, the modulus first.
    if private.string()? != modulus || private.string()? != e {
        return Err(DAMAGED);
    }
    let d = private.string()?;
    // A coefficient and the two primes follow. Only `d` is dealt, and a test signature checks it.
    (0..3).try_for_each(|_| private.string().map(drop))?;
    let key =
        rsa::PublicKey::new(modulus, e).and_then(|key| rsa::PrivateKey::from_exponent(&key, d));
    Held::rsa(key, KeySource::RsaOpenSsh)
}

/// A reader of SSH's strings: each has its length before it, big-endian.
struct Strings<'a>(&'a [u8]);

impl<'a> Strings<'a> {
    fn number(&mut self) -> Result<u32, KeyFileFault> {
        let (number, rest) = self.0.split_first_chunk::<4>().ok_or(DAMAGED)?;
        self.0 = rest;
        Ok(u32::from_be_bytes(*number))
    }

    fn string(&mut self) -> Result<&'a [u8], KeyFileFault> {
        let length = usize::try_from(self.number()?).map_err(|_| DAMAGED)?;
        let (string, rest) = self.0.split_at_checked(length).ok_or(DAMAGED)?;
        self.0 = rest;
        Ok(string)
    }

    fn end(&self) -> Result<(), KeyFileFault> {
        if self.0.is_empty() { Ok(()) } else { Err(DAMAGED) }
    }
}

const P256: &[u8] = b"ecdsa-sha2-nistp256";
const RSA: &[u8] = b"ssh-rsa";
const DAMAGED: KeyFileFault = KeyFileFault::Damaged("it is no openssh-key-v1 with one key");
