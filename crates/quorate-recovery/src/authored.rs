//! Statements that one party signs, and the hashes that identify this crate's formats.

use quorate_crypto::{
    IdentityKey, PublicKey, Signature,
    hash::{Label, hash32},
    hybrid::{KEY_LEN, SealingKey},
};
use quorate_types::{CodecError, Format, Hash, Part, Reader, Writer};

/// A statement with its author's signature, which decoding checks. Whether that author counts is for
/// the reader to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authored<T> {
    body: T,
    author: PublicKey,
    signature: Signature,
}

impl<T: Format> Authored<T> {
    /// Signs a statement. One that is about a cluster contains the fingerprint itself.
    pub fn sign(body: T, key: &IdentityKey) -> Self {
        let signature = key.sign(Label::SIG_RECOVERY, &[0; 32], &body.to_bytes());
        Self { body, author: key.public(), signature }
    }

    /// Returns the statement.
    pub fn body(&self) -> &T {
        &self.body
    }

    /// Returns the key that signed it.
    pub fn author(&self) -> &PublicKey {
        &self.author
    }
}

impl<T: Format> Part for Authored<T> {
    fn write(&self, w: &mut Writer) {
        self.body.write(w);
        self.author.write(w);
        self.signature.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let (body, author, signature) = (T::read(r)?, PublicKey::read(r)?, Part::read(r)?);
        author
            .verify(Label::SIG_RECOVERY, &[0; 32], &body.to_bytes(), &signature)
            .map_err(|_| CodecError::invalid(T::KIND, "is not signed by its author"))?;
        Ok(Self { body, author, signature })
    }
}

impl<T: Format> Format for Authored<T> {
    const KIND: &'static str = T::KIND;
    const VERSION: u16 = T::VERSION;
}

/// Returns the hash that identifies a value. Its kind keeps different formats apart.
pub fn identifier(value: &impl Format) -> Hash {
    Hash(hash32(Label::RECOVERY_HASH, &[&value.to_bytes()]))
}

pub(crate) fn read_sealing_key(r: &mut Reader<'_>) -> Result<SealingKey, CodecError> {
    SealingKey::from_bytes(&r.array::<KEY_LEN>("sealing key")?)
        .ok_or_else(|| CodecError::invalid("sealing key", "is no key of X-Wing"))
}

pub(crate) fn unknown(what: &'static str, tag: u8) -> CodecError {
    CodecError::invalid(what, format!("{tag} is not known here"))
}
