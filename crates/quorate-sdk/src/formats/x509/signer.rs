//! A quorum's key as a signer of X.509 documents, also behind rcgen's blocking interface.

use super::{
    Document,
    draft::{Blank, Draft},
    invalid,
};
use crate::{
    client::Client,
    error::Error,
    key::{Key, ecdsa::Input, verifying_key::VerifyingKey},
};
use quorate_crypto::{
    curve::Curve,
    rsa::{self, Hash, Padding},
};
use quorate_types::EncryptionContext;
use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};
use std::cell::RefCell;
use tokio::runtime::Handle;

/// A [`SigningKey`] whose signatures a quorum makes. [`Client::with_x509_key`] lends one.
#[derive(Debug)]
pub struct QuorumKey {
    client: Client,
    key: Key,
    context: EncryptionContext,
    public_key: Vec<u8>,
    algorithm: &'static SignatureAlgorithm,
    runtime: Handle,
    /// The cause of the last failure, for which rcgen's error has no room.
    failure: RefCell<Option<Error>>,
}

/// Signing through rcgen.
impl Client {
    /// Calls `work` with the key as rcgen's [`SigningKey`], on a thread that may block.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_sdk::Client) -> Result<(), quorate_sdk::Error> {
    /// use quorate_sdk::x509::rcgen::CertificateParams;
    /// let key = client.key("tls").await?;
    /// let context = Default::default();
    /// let signing = client.with_x509_key(&key, &context, |key| {
    ///     CertificateParams::new(["example.org".to_owned()])?.self_signed(key)
    /// });
    /// let certificate = signing.await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Invalid`] for a secp256k1 key or an error of rcgen, otherwise as for
    /// [`Client::sign`]. The key's version must be the one that signs.
    pub async fn with_x509_key<T: Send + 'static>(
        &self,
        key: &Key,
        context: &EncryptionContext,
        work: impl FnOnce(&QuorumKey) -> Result<T, rcgen::Error> + Send + 'static,
    ) -> Result<T, Error> {
        let Blank { public_key, algorithm } = blank(key)?;
        let signer = QuorumKey {
            client: self.clone(),
            key: key.clone(),
            context: context.clone(),
            public_key,
            algorithm,
            runtime: Handle::current(),
            failure: RefCell::new(None),
        };
        // `sign` waits for the nodes, which a worker of the runtime must never do.
        let task = tokio::task::spawn_blocking(move || {
            work(&signer).map_err(|error| {
                // rcgen's error cannot carry ours, so prefer the one that the signer has stored.
                signer.failure.take().unwrap_or_else(|| invalid(error.to_string()))
            })
        });
        task.await.map_err(Error::internal)?
    }

    pub(super) async fn sign_draft(
        &self,
        key: &Key,
        label: &'static str,
        draft: Draft,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let signature = self.x509_signature(key, &draft.body(), context).await?;
        Ok(Document { label, der: draft.signed(&signature) })
    }

    async fn x509_signature(
        &self,
        key: &Key,
        message: &[u8],
        context: &EncryptionContext,
    ) -> Result<Vec<u8>, Error> {
        // No rotation is followed, since the message already names this version's public key.
        Ok(match key.verifying_key()? {
            VerifyingKey::Ed25519(_) => {
                self.sign_with_report(key, &[message], context).await?.0[0].to_vec()
            }
            VerifyingKey::Ecdsa(_) => {
                let inputs = [Input::Message(message)];
                self.sign_ecdsa_with_report(key, &inputs, context).await?.0[0].to_der()
            }
            VerifyingKey::Rsa(_) => {
                let messages = [rsa::Message::of(Padding::Pkcs1, Hash::Sha256, message)];
                self.sign_rsa_with_report(key, &messages, context).await?.0.swap_remove(0)
            }
        })
    }
}

/// Chooses the signature algorithm of a key's certificates, requests and revocation lists.
pub(super) fn blank(key: &Key) -> Result<Blank, Error> {
    let public = key.verifying_key()?;
    let algorithm = match public {
        VerifyingKey::Ed25519(_) => &rcgen::PKCS_ED25519,
        VerifyingKey::Rsa(_) => &rcgen::PKCS_RSA_SHA256,
        VerifyingKey::Ecdsa(point) if point.curve() == Curve::P256 => {
            &rcgen::PKCS_ECDSA_P256_SHA256
        }
        VerifyingKey::Ecdsa(point) => {
            return Err(invalid(format!(
                "certificates need a key of suite ecdsa-p256 or frost-ed25519, or RSA; {} is on {}",
                key.name(),
                point.curve()
            )));
        }
    };
    Ok(Blank { public_key: public.to_bytes(), algorithm })
}

impl PublicKeyData for QuorumKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for QuorumKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signing = self.client.x509_signature(&self.key, message, &self.context);
        self.runtime.block_on(signing).map_err(|error| {
            // rcgen's error has no room for a cause, so keep ours for `with_x509_key`.
            self.failure.replace(Some(error));
            rcgen::Error::RemoteKeyError
        })
    }
}
