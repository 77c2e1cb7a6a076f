//! The operations that need a quorum, with inputs that are prepared before the measurement.

use crate::{
    error::Failure,
    lab::{
        floor::{self, Floor, operations},
        signing,
    },
};
use quorate_client::{
    Client, EncryptionContext, Error, Key, ToWrap, rsa::Oaep, transport::BoxFuture,
};
use quorate_types::Purpose;
use std::{io, sync::Arc};

/// Ciphertexts that single requests are drawn from.
const POOL: usize = 64;
/// The bytes from which the start of a stream costs little.
pub(super) const LEAST_STREAM: usize = 64 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Decrypts this many ciphertexts in a request, under a key that decrypts or wraps.
    Decrypt(usize),
    Wrap,
    Derive,
    Sign,
    /// Encrypts a stream, and decrypts one.
    Stream,
}

impl Kind {
    /// Returns the operations that a key allows, the most common one first.
    pub(super) fn all(key: &Key, batch: usize) -> Vec<Self> {
        match key.public().purpose {
            Purpose::Decrypt if key.scheme().is_rsa_oaep() => vec![Self::Decrypt(1)],
            Purpose::Decrypt => vec![Self::Decrypt(1), Self::Decrypt(batch)],
            Purpose::Wrap => vec![Self::Decrypt(1), Self::Decrypt(batch), Self::Wrap],
            Purpose::Derive => vec![Self::Derive],
            Purpose::Sign => vec![Self::Sign],
        }
    }
}

pub(super) struct Operation {
    pub(super) key: Key,
    pub(super) kind: Kind,
    message: Vec<u8>,
    ciphertexts: Vec<Arc<[u8]>>,
}

impl Operation {
    pub(super) async fn prepare(
        client: &Client,
        key: &Key,
        kind: Kind,
        size: usize,
    ) -> Result<Arc<Self>, Failure> {
        let message = vec![0x5a; if kind == Kind::Stream { size.max(LEAST_STREAM) } else { size }];
        // Decryption needs ciphertexts, which are made before the clock starts.
        let plaintexts = match kind {
            Kind::Decrypt(items) => vec![&message; POOL.max(items)],
            Kind::Stream => vec![&message],
            Kind::Wrap | Kind::Derive | Kind::Sign => Vec::new(),
        };
        let mut ciphertexts = Vec::new();
        if key.scheme().is_rsa_oaep() {
            if kind != Kind::Decrypt(1) {
                let name = key.name();
                return Err(Failure::usage(format!("{name} decrypts only single RSA ciphertexts")));
            }
            for plaintext in plaintexts {
                ciphertexts.push(key.encrypt_oaep(&Oaep::default(), plaintext)?.into());
            }
        } else if !plaintexts.is_empty() {
            let context = EncryptionContext::default();
            let (sealed, _) = client.encrypt_batch(key, &plaintexts, &context).await?;
            ciphertexts.extend(sealed.into_iter().map(Arc::from));
        }
        Ok(Arc::new(Self { key: key.clone(), kind, message, ciphertexts }))
    }

    /// Returns the request with this number.
    pub(super) fn request(
        self: &Arc<Self>,
        client: &Client,
        number: usize,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let (operation, client) = (Arc::clone(self), client.clone());
        Box::pin(async move { operation.perform(&client, number).await })
    }

    async fn perform(&self, client: &Client, number: usize) -> Result<(), Error> {
        let Self { key, message, ciphertexts, .. } = self;
        let context = &EncryptionContext::default();
        match self.kind {
            Kind::Decrypt(1) if key.scheme().is_rsa_oaep() => {
                let (padding, ciphertext) = (&Oaep::default(), &ciphertexts[number % POOL]);
                client.decrypt_oaep_with_report(key, padding, ciphertext, context).await.map(drop)
            }
            Kind::Decrypt(1) => {
                client.decrypt(&ciphertexts[number % POOL], context).await.map(drop)
            }
            Kind::Decrypt(items) => {
                let results = client.decrypt_batch(&ciphertexts[..items], context).await?;
                // One failed item makes the whole batch count as failed.
                results.into_iter().try_for_each(|result| result.map(drop))
            }
            Kind::Wrap => {
                let item = ToWrap { plaintext: message, other_data: &[] };
                client.wrap(key, &[item], context).await.map(drop)
            }
            Kind::Derive => {
                // The number makes the input of every request distinct.
                let input = [&message[..], &number.to_be_bytes()].concat();
                client.derive_with_report(key, &[&input[..]], context).await.map(drop)
            }
            Kind::Sign => signing::sign(client, key, message, context).await.map(drop),
            Kind::Stream => {
                let plaintext = io::Read::take(io::repeat(0x5a), message.len() as u64);
                client.encrypt_stream(key, plaintext, io::sink(), context).await?;
                let ciphertext = io::Cursor::new(Arc::clone(&ciphertexts[0]));
                client.decrypt_stream(ciphertext, io::sink(), context).await.map(drop)
            }
        }
    }

    pub(super) fn name(&self) -> &'static str {
        match (self.kind, self.key.public().purpose) {
            (Kind::Decrypt(1), Purpose::Wrap) => "unwrap",
            (Kind::Decrypt(_), Purpose::Wrap) => "batch-unwrap",
            (Kind::Decrypt(1), _) => "decrypt",
            (Kind::Decrypt(_), _) => "batch-decrypt",
            (Kind::Wrap, _) => "wrap",
            (Kind::Derive, _) => "derive",
            (Kind::Sign, _) => "sign",
            (Kind::Stream, _) => "stream",
        }
    }

    pub(super) fn items(&self) -> usize {
        if let Kind::Decrypt(items) = self.kind { items } else { 1 }
    }

    /// Returns the numbers of concurrent requests at which tables measure the operation.
    pub(super) fn levels(&self) -> &'static [usize] {
        match self.kind {
            Kind::Stream => &[1],
            Kind::Decrypt(2..) => &[1, 4],
            _ => &[1, 16, 64],
        }
    }

    /// Measures the floor, which blocks for up to some seconds. It leaves out a hybrid key's layer,
    /// and all payloads.
    pub(super) fn floor(&self) -> Floor {
        let t = self.key.public().committee.threshold().get();
        // An RSA decryption takes the same exponentiations as a signature.
        if let Some(public) = self.key.rsa_public_key() {
            return floor::rsa::sign(&public, t);
        }
        match (self.kind, self.key.public().purpose) {
            // A wrap key decrypts with one-time keys, which need proofs only for wrapping.
            (Kind::Decrypt(_) | Kind::Stream, Purpose::Wrap) => {
                operations::one_time_keys(t, self.items(), false)
            }
            (Kind::Decrypt(_) | Kind::Stream, _) => floor::decrypt(t, self.items()),
            // The nodes of a hybrid key prove nothing while they agree.
            (Kind::Wrap, _) => operations::one_time_keys(t, 1, !self.key.scheme().is_hybrid()),
            (Kind::Derive, _) => operations::derive(t),
            (Kind::Sign, _) => match self.key.public().suite.curve() {
                Some(curve) => floor::ecdsa::costs(curve, t).signature,
                None => operations::sign(t),
            },
        }
    }
}
