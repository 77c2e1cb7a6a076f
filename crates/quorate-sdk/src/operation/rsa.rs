//! RSA signatures and decryptions by quorum.
//!
//! A request names exactly `t` signers, who answer in one round. Only if the product of their
//! partials is wrong does the client ask for proofs, which cost several times as much.

pub(crate) mod absences;
mod answers;
mod attempt;
mod input;
mod oaep;

use crate::{
    client::Client,
    error::Error,
    key::Key,
    request::{Call, Failed, Work, approval::Approving, report::Report},
};
use input::Input;
use quorate_board::approvals;
use quorate_crypto::rsa::{Item, Message, PublicKey};
use quorate_rpc::BoxFuture;
use quorate_types::{
    EncryptionContext, Operation,
    rsa_signing::{self, max_items},
};
use std::sync::Arc;

/// RSA signatures.
impl Client {
    /// Signs a digest under the newest version of an RSA key. The signature is verified, and as long
    /// as the modulus.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// use quorate_sdk::rsa::{Hash, Message, Padding};
    ///
    /// let message = Message::of(Padding::Pkcs1, Hash::Sha256, b"v1.2.3 is good");
    /// let signature = client.sign_rsa("installer", &message).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Only the version that has signed verifies it. [`Client::sign_rsa_newest`] shows which one that is:
    ///
    /// ```no_run
    /// use quorate_sdk::rsa::{Hash, Message, Padding};
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let message = Message::of(Padding::Pkcs1, Hash::Sha256, b"v1.2.3 is good");
    /// let (mut key, context) = (client.key("installer").await?, Default::default());
    /// let (signatures, _) = client.sign_rsa_newest(&mut key, &[message.clone()], &context).await?;
    /// let version = key.version();
    ///
    /// let key = client.verification_key("installer", Some(version)).await?;
    /// key.verify_rsa(&message, &signatures[0])?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Invalid`] for another kind of key, or a salt that does not fit the key, otherwise as
    /// for [`Client::sign`].
    pub async fn sign_rsa(&self, key: &str, message: &Message) -> Result<Vec<u8>, Error> {
        let mut key = self.key_record(key).await?;
        let context = EncryptionContext::default();
        let messages = std::slice::from_ref(message);
        let (mut signatures, _) = self.sign_rsa_newest(&mut key, messages, &context).await?;
        signatures.pop().ok_or_else(|| Error::internal("the message has no signature"))
    }

    /// Signs many digests, in order, all or none, with a given version, which must be the one that
    /// signs.
    ///
    /// # Errors
    /// The same as for [`Client::sign_rsa`].
    pub async fn sign_rsa_batch(
        &self,
        key: &Key,
        messages: &[Message],
    ) -> Result<Vec<Vec<u8>>, Error> {
        let context = EncryptionContext::default();
        self.sign_rsa_with_report(key, messages, &context).await.map(|(signatures, _)| signatures)
    }

    /// Signs like [`Client::sign_rsa_with_report`], and follows rotations: if another version
    /// [signs](Client::signing_key), replaces `key` with it and signs again.
    ///
    /// # Errors
    /// The same as for [`Client::sign_rsa`].
    pub async fn sign_rsa_newest(
        &self,
        key: &mut Key,
        messages: &[Message],
        context: &EncryptionContext,
    ) -> Result<(Vec<Vec<u8>>, Report), Error> {
        let sign = |key| async move { self.sign_rsa_with_report(&key, messages, context).await };
        self.following_rotations(key, sign).await
    }

    /// Signs like [`Client::sign_rsa_batch`], and reports which nodes signed and which lied. Nodes
    /// see and log the context; the signature does not cover it.
    ///
    /// # Errors
    /// The same as for [`Client::sign_rsa`].
    pub async fn sign_rsa_with_report(
        &self,
        key: &Key,
        messages: &[Message],
        context: &EncryptionContext,
    ) -> Result<(Vec<Vec<u8>>, Report), Error> {
        let public = key.must_be_rsa()?;
        // Check all messages first, so that nothing is signed and logged for a call that fails.
        let items = (messages.iter())
            .map(|message| Item::new(&public, message, &mut rand::rng()))
            .collect::<Result<Vec<_>, _>>()
            .map_err(|error| Error::Invalid(error.to_string()))?;
        let mut signatures = Vec::with_capacity(items.len());
        let mut report = Report::default();
        // An approved request is the only one, so it asks for proofs at once.
        let most = max_items(&public, matches!(self.2, Approving::Asks(_)));
        for items in items.chunks(most) {
            let signing = Roots { public: &public, items, context };
            let (batch_signatures, batch_report) =
                self.work(key, &signing).await.map_err(Failed::into_error)?;
            signatures.extend(batch_signatures);
            report.merge(batch_report);
        }
        Ok((signatures, report))
    }
}

impl Key {
    /// Verifies an RSA signature of this key.
    ///
    /// # Errors
    /// [`Error::Signature`]; [`Error::WrongPurpose`] or [`Error::Invalid`] for another kind of key.
    pub fn verify_rsa(&self, message: &Message, signature: &[u8]) -> Result<(), Error> {
        self.must_be_rsa()?.verify(message, signature).map_err(|e| self.mismatch(&e))?;
        self.check_verification()
    }

    /// Returns the public key, and refuses another kind of key before any node is asked.
    fn must_be_rsa(&self) -> Result<PublicKey, Error> {
        self.must_allow(Operation::Sign)?;
        self.public().rsa_public_key().ok_or_else(|| self.signs_otherwise("RSA"))
    }
}

/// A request for the roots of a batch.
struct Roots<'a, I> {
    public: &'a PublicKey,
    items: &'a [I],
    context: &'a EncryptionContext,
}

impl<I: Input> Work for Roots<'_, I> {
    type Output = (Vec<I::Root>, Report);

    fn operation(&self) -> Operation {
        I::OPERATION
    }

    fn size(&self) -> usize {
        rsa_signing::WORK * self.items.len()
    }

    fn shown(&self) -> Vec<approvals::Item> {
        self.items.iter().map(|item| approvals::Item::Digest(item.digest())).collect()
    }

    /// Returns no items: they name the signers, so each request builds its own.
    fn items(&self) -> Arc<[Vec<u8>]> {
        Arc::new([])
    }

    fn context(&self) -> &EncryptionContext {
        self.context
    }

    fn attempt<'a>(&'a self, call: Call<'a>) -> BoxFuture<'a, Result<Self::Output, Failed>> {
        let (client, transport) = (call.client, call.transport);
        let attempt = Box::pin(attempt::run(call, self.public, self.items));
        Box::pin(client.distances.around(transport, attempt))
    }
}
