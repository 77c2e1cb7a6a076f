//! RSA-OAEP: local encryption, and decryption by quorum.

use super::Roots;
use crate::{
    client::Client,
    error::{CiphertextError, Error},
    key::Key,
    operation::any_version::Candidates,
    request::{Failed, report::Report},
};
use quorate_crypto::rsa::{Ciphertext, Oaep, PublicKey};
use quorate_types::EncryptionContext;
use zeroize::Zeroizing;

/// # Decrypt and sign with RSA
impl Client {
    /// Decrypts an RSA-OAEP ciphertext. It does not name its version, so this call tries the enabled
    /// ones, from the newest down. Nodes log and count each try as a use. If you have stored the version,
    /// [`Client::decrypt_oaep_with_report`] needs only one:
    ///
    /// ```no_run
    /// use quorate_sdk::{EncryptionContext, rsa::Oaep};
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// let (key, oaep) = (client.key("inbox").await?, Oaep::default());
    /// let (version, ciphertext) = (key.version(), key.encrypt_oaep(&oaep, b"a data key")?);
    ///
    /// let (key, context) = (client.key_version("inbox", version).await?, EncryptionContext::default());
    /// let (plaintext, _) = client.decrypt_oaep_with_report(&key, &oaep, &ciphertext, &context).await?;
    /// assert_eq!(*plaintext, b"a data key");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Ciphertext`], with one text for every ciphertext that does not open;
    /// [`Error::Invalid`] for another kind of key; otherwise as for [`Client::decrypt`].
    pub async fn decrypt_oaep(
        &self,
        key: &str,
        oaep: &Oaep,
        ciphertext: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, Error> {
        let versions = self.versions_to_try(self.key_record(key).await?).await?;
        let context = EncryptionContext::default();
        Ok(self.decrypt_oaep_trying(&versions, oaep, ciphertext, &context).await?.0)
    }

    /// Decrypts under the first of these versions that opens the ciphertext, and returns that version
    /// too. Not a stable interface.
    ///
    /// # Security
    /// Every bad ciphertext is tried with the same versions and gets the same error. So the further tries
    /// tell a caller no more than calls that name those versions would.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_oaep`].
    #[doc(hidden)]
    pub async fn decrypt_oaep_trying(
        &self,
        versions: &Candidates,
        oaep: &Oaep,
        ciphertext: &[u8],
        context: &EncryptionContext,
    ) -> Result<(Zeroizing<Vec<u8>>, Report, Key), Error> {
        let mut failure = Error::internal("there is no version to try");
        for at in 0..versions.count() {
            let key = versions.get(self, at).await?;
            match self.decrypt_oaep_with_report(&key, oaep, ciphertext, context).await {
                Ok((plaintext, report)) => return Ok((plaintext, report, key)),
                Err(error @ Error::Ciphertext(_)) => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    /// Decrypts like [`Client::decrypt_oaep`] under a given version, and reports which nodes answered
    /// and which lied. Nodes see and log the context, but the ciphertext is not bound to it.
    ///
    /// # Errors
    /// The same as for [`Client::decrypt_oaep`].
    pub async fn decrypt_oaep_with_report(
        &self,
        key: &Key,
        oaep: &Oaep,
        ciphertext: &[u8],
        context: &EncryptionContext,
    ) -> Result<(Zeroizing<Vec<u8>>, Report), Error> {
        self.must_be_required(key.name())?;
        let public = key.oaep_public_key()?;
        let items = [Ciphertext::new(&public, ciphertext).map_err(CiphertextError::from)?];
        let work = Roots { public: &public, items: &items, context };
        let (mut roots, report) = self.work(key, &work).await.map_err(Failed::into_error)?;
        let root = roots.pop().ok_or_else(|| Error::internal("the ciphertext has no root"))?;
        // The nodes are done before the padding is read, so none learns the verdict.
        Ok((oaep.unpad(root).map_err(CiphertextError::from)?, report))
    }
}

impl Key {
    /// Returns the public key of an RSA key that decrypts. For its PEM or DER, put it into
    /// [`VerifyingKey::Rsa`](crate::VerifyingKey::Rsa).
    ///
    /// # Errors
    /// [`Error::Invalid`] for another kind of key.
    pub fn oaep_public_key(&self) -> Result<PublicKey, Error> {
        self.rsa_public_key().filter(|_| self.scheme().is_rsa_oaep()).ok_or_else(|| {
            Error::Invalid(format!(
                "{} is a key to {} ({}), and OAEP needs one from `quorate key create NAME --suite \
                 rsa-oaep-2048`",
                self.name(),
                self.public().purpose,
                self.scheme()
            ))
        })
    }

    /// Encrypts a short message with RSA-OAEP, without a node.
    ///
    /// # Errors
    /// [`Error::Invalid`] for another kind of key, and above [`Oaep::max_message`];
    /// [`Error::Refused`] as for [`Key::encrypt`].
    pub fn encrypt_oaep(&self, oaep: &Oaep, plaintext: &[u8]) -> Result<Vec<u8>, Error> {
        let public = self.oaep_public_key()?;
        self.check_encryption()?;
        (oaep.encrypt(&public, plaintext, &mut rand::rng()))
            .map_err(|error| Error::Invalid(error.to_string()))
    }
}
