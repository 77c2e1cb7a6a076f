//! Convergent encryption with a `derive` key: equal plaintexts and contexts give equal ciphertexts.
//!
//! As in SIV (Rogaway and Shrimpton, "A Provable-Security Treatment of the Key-Wrap Problem", 2006),
//! a PRF of context and plaintext is the IV. The rest is our own: the PRF of the IV is the key of
//! this one message, so the gateway learns no key that opens another. With `F` for the threshold PRF
//! (RFC 9497) under the encryption context and a label:
//!
//! ```text
//! iv         = F("iv", SHA-512(plaintext))[..32]
//! key        = F("key", iv)[..32]
//! ciphertext = "QTC1" ‖ iv ‖ AES-256-GCM(key, nonce = 0¹², aad = "QTC1" ‖ iv, plaintext)
//! ```
//!
//! The fixed nonce is safe, since two plaintexts share a key only if their IVs collide. Callers
//! store these ciphertexts and search for them, so nothing here may ever change.

use super::{batch::Results, fields::Bytes, tools::Algorithm};
use crate::base::{Failure, FailureKind, Protocol};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use quorate_sdk::{Client, Derived, Key};

/// The PRF of one key version under one encryption context.
pub(super) struct Convergent<'a> {
    pub(super) client: &'a Client,
    pub(super) key: &'a Key,
    pub(super) context: Vec<(&'static str, String)>,
}

impl Convergent<'_> {
    /// Encrypts with two requests to the quorum.
    pub(super) async fn encrypt(&self, plaintexts: &[Bytes]) -> Result<Vec<Vec<u8>>, Failure> {
        let digests: Vec<_> =
            plaintexts.iter().map(|text| Algorithm::Sha512.digest(text)).collect();
        let outputs = self.derive("iv", &digests).await?;
        let ivs: Vec<_> = outputs.iter().map(|iv| Bytes::new(iv.expose()[..IV].to_vec())).collect();
        let keys = self.derive("key", &ivs).await?;
        let mut ciphertexts = Vec::with_capacity(plaintexts.len());
        for ((plaintext, iv), key) in plaintexts.iter().zip(&ivs).zip(&keys) {
            let head = [MAGIC, iv.as_slice()].concat();
            let mut body = plaintext.clone();
            let tag = cipher(key)?
                .seal_in_place_separate_tag(nonce(), Aad::from(&head), &mut body)
                .map_err(|_| Failure::new(FailureKind::Internal, "the cipher has failed"))?;
            ciphertexts.push([head.as_slice(), body.as_slice(), tag.as_ref()].concat());
        }
        Ok(ciphertexts)
    }

    /// Decrypts ciphertexts that have passed [`is_well_formed`], with one request.
    pub(super) async fn decrypt(&self, ciphertexts: Vec<Bytes>) -> Result<Results<Bytes>, Failure> {
        let ivs: Vec<_> =
            ciphertexts.iter().map(|bytes| Bytes::new(bytes[MAGIC.len()..HEAD].to_vec())).collect();
        let keys = self.derive("key", &ivs).await?;
        let open = |(mut bytes, key): (Bytes, &Derived)| -> Result<Bytes, Failure> {
            let (head, body) = bytes.split_at_mut(HEAD);
            let opened = cipher(key)?.open_in_place(nonce(), Aad::from(&*head), body);
            opened.map(|plaintext| Bytes::new(plaintext.to_vec())).map_err(|_| {
                Failure::new(FailureKind::BadCiphertext, "cipher: message authentication failed")
            })
        };
        Ok(ciphertexts.into_iter().zip(&keys).map(open).collect())
    }

    /// Tries to decrypt any bytes as if they began with our mark, with one request. That succeeds
    /// for a ciphertext of this key whose mark alone is damaged.
    pub(super) async fn recognize(&self, unmarked: &[Bytes]) -> Result<Vec<bool>, Failure> {
        let mark = |bytes: &Bytes| {
            let mut marked = bytes.clone();
            marked.resize(bytes.len().max(HEAD + AES_256_GCM.tag_len()), 0);
            marked[..MAGIC.len()].copy_from_slice(MAGIC);
            marked
        };
        let marked = unmarked.iter().map(mark).collect();
        Ok(self.decrypt(marked).await?.iter().map(Result::is_ok).collect())
    }

    async fn derive(&self, label: &str, inputs: &[Bytes]) -> Result<Vec<Derived>, Failure> {
        let mut pairs = self.context.clone();
        pairs.push(("quorate.convergent", label.to_owned()));
        let context = Protocol::TRANSIT.context_with(pairs)?;
        Ok(self.client.derive_with_report(self.key, inputs, &context).await?.0)
    }
}

pub(super) fn is_well_formed(ciphertext: &[u8]) -> bool {
    ciphertext.starts_with(MAGIC) && ciphertext.len() >= HEAD + AES_256_GCM.tag_len()
}

fn cipher(secret: &Derived) -> Result<LessSafeKey, Failure> {
    UnboundKey::new(&AES_256_GCM, &secret.expose()[..32])
        .map(LessSafeKey::new)
        .map_err(|_| Failure::new(FailureKind::Internal, "the cipher has refused its key"))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; 12])
}

pub(super) const MAGIC: &[u8] = b"QTC1";
/// The bytes of an IV, and of all that precedes the encrypted plaintext.
const IV: usize = 32;
const HEAD: usize = MAGIC.len() + IV;
