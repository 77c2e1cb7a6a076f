//! Encryption with either kind of key: locally to the public key of a key that decrypts, or under
//! one-time keys that a quorum computes for a key that wraps.

use crate::{
    ciphertext::payload, client::Client, error::Error, key::Key, operation::wrap::KeyInput,
    request::report::Report,
};
use quorate_crypto::{SecretBytes, stream::Sealer, wrap::draw_nonce};
use quorate_types::{
    CiphertextHeader, EncryptionContext, Format, Purpose, ciphertext::WrappedHead,
};
use rand::CryptoRng;

/// A ciphertext's head, and the key of its payload.
struct NewHead {
    head: Vec<u8>,
    key: SecretBytes<32>,
}

/// # Encrypt and decrypt
impl Client {
    /// Encrypts a message in memory under a key that decrypts or wraps. The same `context` is
    /// needed to decrypt; it is not in the ciphertext.
    ///
    /// For a key that decrypts this is [`Key::encrypt`], which is local and needs no grant. A key
    /// that wraps needs a quorum and a grant; its ciphertexts are 192 bytes shorter.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let key = client.key("payroll").await?;
    /// let context = quorate_sdk::EncryptionContext::from_pairs([("app", "payroll")])?;
    /// let ciphertext = client.encrypt(&key, b"a secret", &context).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does neither; [`Error::Refused`] for a
    /// [retired version](Key#retired-versions); otherwise as for [`Client::decrypt`].
    pub async fn encrypt(
        &self,
        key: &Key,
        plaintext: &[u8],
        context: &EncryptionContext,
    ) -> Result<Vec<u8>, Error> {
        let (mut ciphertexts, _) = self.encrypt_batch(key, &[plaintext], context).await?;
        ciphertexts.pop().ok_or_else(|| Error::internal("the message has no ciphertext"))
    }

    /// Encrypts many messages under one context, in order, all or none. For a key that wraps, one
    /// request carries up to 1,024 messages (fewer if `t` is above 28), and the report names the
    /// nodes that answered or lied.
    ///
    /// ```no_run
    /// # use quorate_sdk::{Client, EncryptionContext, Key};
    /// # async fn example(client: Client, key: Key, context: EncryptionContext) -> Result<(), quorate_sdk::Error> {
    /// let (ciphertexts, _) = client.encrypt_batch(&key, &["first", "second"], &context).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The same as for [`Client::encrypt`].
    pub async fn encrypt_batch(
        &self,
        key: &Key,
        plaintexts: &[impl AsRef<[u8]>],
        context: &EncryptionContext,
    ) -> Result<(Vec<Vec<u8>>, Report), Error> {
        if key.public().purpose != Purpose::Wrap {
            self.0.require_believed(key).await?;
            self.0.renew_overdue(key).await;
            // `Key::encrypt` refuses keys that sign or derive.
            let ciphertexts = plaintexts.iter().map(|p| key.encrypt(p.as_ref(), context));
            return Ok((ciphertexts.collect::<Result<_, _>>()?, Report::default()));
        }
        let plaintexts: Vec<&[u8]> = plaintexts.iter().map(AsRef::as_ref).collect();
        let (heads, report) = self.wrapped_heads(key, &plaintexts, context).await?;
        let ciphertexts =
            heads.into_iter().zip(plaintexts).map(|(NewHead { head, key }, plaintext)| {
                payload::seal(head, Sealer::new(&key), plaintext)
            });
        Ok((ciphertexts.collect::<Result<_, _>>()?, report))
    }

    /// Creates the head of a new ciphertext and the sealer of its payload, for either kind of key.
    pub(super) async fn begin_stream(
        &self,
        key: &Key,
        context: &EncryptionContext,
    ) -> Result<(Vec<u8>, Sealer, Report), Error> {
        if key.public().purpose != Purpose::Wrap {
            self.0.require_believed(key).await?;
            self.0.renew_overdue(key).await;
            let (head, sealer) = key.encapsulate(context)?;
            return Ok((head, sealer, Report::default()));
        }
        // A stream's plaintext is not known yet, so its nonce depends on the generator alone.
        let (mut heads, report) = self.wrapped_heads(key, &[&[]], context).await?;
        let NewHead { head, key } =
            heads.pop().ok_or_else(|| Error::internal("no key was made"))?;
        Ok((head, Sealer::new(&key), report))
    }

    /// Creates heads of new ciphertexts under a key that wraps, with the keys of their payloads.
    async fn wrapped_heads(
        &self,
        key: &Key,
        plaintexts: &[&[u8]],
        context: &EncryptionContext,
    ) -> Result<(Vec<NewHead>, Report), Error> {
        let public = key.public();
        let fingerprint = *self.cluster().fingerprint();
        let name = public.key.clone();
        let header = CiphertextHeader::new(public.suite, &fingerprint, name, public.version);
        // Every stream counts its chunk nonces from zero, so each message needs its own key.
        let inputs = key_inputs(&header.to_bytes(), plaintexts, &mut rand::rng());
        let (keys, report) = self.sealing_keys(key, &inputs, context).await?;
        let heads = inputs.into_iter().zip(keys).map(|(inputs, key)| {
            // With the commitment, decryption can recognize the right key without proofs.
            let commitment = *key.commitment();
            let head = WrappedHead { header: header.clone(), nonce: inputs.nonce, commitment };
            NewHead { head: head.to_bytes(), key: key.into_key() }
        });
        Ok((heads.collect(), report))
    }
}

/// Draws a nonce for each plaintext. Different plaintexts get different ones even if `rng` repeats
/// itself, as it does in a cloned virtual machine.
fn key_inputs(header: &[u8], plaintexts: &[&[u8]], rng: &mut impl CryptoRng) -> Vec<KeyInput> {
    let nonces = plaintexts.iter().map(|plaintext| draw_nonce(plaintext, &[], rng));
    nonces.map(|nonce| KeyInput { header: header.to_vec(), nonce }).collect()
}

impl Key {
    /// Refuses a key that cannot encrypt, so that no ciphertext is decrypted in vain. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As [`Key::encrypt`], unless the key wraps: then the nodes decide.
    #[doc(hidden)]
    pub fn must_seal(&self) -> Result<(), Error> {
        if self.public().purpose == Purpose::Wrap {
            return Ok(());
        }
        self.must_take_heads()?;
        self.check_encryption()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{SeedableRng, rngs::StdRng};

    #[test]
    fn nonce_depends_on_generator_and_plaintext() {
        let nonce = |seed, plaintext: &[u8]| {
            key_inputs(b"header", &[plaintext], &mut StdRng::seed_from_u64(seed))[0].nonce
        };
        assert_eq!(nonce(1, b"a"), nonce(1, b"a"));
        assert_ne!(nonce(1, b"a"), nonce(1, b"b"));
        assert_ne!(nonce(1, b"a"), nonce(2, b"a"));
    }
}
