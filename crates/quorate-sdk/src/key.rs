//! A verified version of a key, and local encryption to its public key.

pub mod ecdsa;
pub(crate) mod encryption_key;
pub(crate) mod state;
pub(crate) mod verifying_key;
pub(crate) mod watch;

use crate::{
    ciphertext::payload,
    error::{Error, bad_record},
};
use quorate_crypto::{
    EncodedPoint,
    curve::CurvePoint,
    frost::{AggregateError, PublicShares},
    rsa,
    seats::Layout,
    sharing::Commitments,
    stream::Sealer,
    subsets::{Sharing, agreement},
    tdh2::{Binding, hybrid::SLOT_LEN},
};
use quorate_types::{
    CertificateError, Cluster, CreateKey, EncryptionContext, EpochPublic, Fingerprint, KeyName,
    KeyRecord, KeyVersion, Operation, Purpose, Scheme, VerifiedEpoch, VerifiedKey,
};
use std::{
    io::{Read, Write},
    sync::{Arc, OnceLock},
};

/// One version of a key, verified from the pinned fingerprint. Cheap to clone.
///
/// Encryption and verification are local: they need no node, no coordinator and no grant.
///
/// # Retired versions
/// A `Key` refuses to encrypt and to verify once its client knows that the version is disabled, awaits
/// deletion or is destroyed. The client learns that at every look-up, and hourly in the background for
/// the handles that you keep. So keep the client too, and let its runtime run.
///
/// A handle also refuses once that knowledge is three days old, since a deletion can take effect after
/// seven. A sender without a way to the cluster takes [`Key::sender_key`], and such a verifier
/// [`Key::verifying_key`] or [`Key::allowing_retired`].
#[derive(Clone, Debug)]
pub struct Key(Arc<Inner>, Option<Arc<state::SeenState>>);

#[derive(Debug)]
struct Inner {
    verified: VerifiedKey,
    /// The newest epoch that the client knows.
    epoch: VerifiedEpoch,
    fingerprint: Fingerprint,
    /// The public key `Y`, if the key's group is ristretto255.
    public: Option<EncodedPoint>,
    ecdsa_public_key: Option<CurvePoint>,
    commitments: Commitments,
    /// The public values of the layer, if the version is hybrid.
    hybrid: Option<Sharing>,
    /// The nodes' public shares of a signing key, computed for the first signature.
    public_shares: OnceLock<PublicShares>,
}

impl Key {
    /// Verifies the records that `party` sent: they have this name and version, `m` operators
    /// ordered the key and the epoch, `q` nodes hold it, the public key is that of the birth
    /// certificate, and all points are valid.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn verify(
        cluster: &Cluster,
        record: &KeyRecord,
        newest: Option<&KeyRecord>,
        name: &KeyName,
        version: Option<KeyVersion>,
        party: &str,
    ) -> Result<Self, RecordError> {
        let verified = record.verify(cluster)?;
        let epoch = match newest {
            Some(newest) => newest.verify_epoch(cluster)?,
            None => verified.epoch().clone(),
        };
        // Each record is valid alone, but a party could pair the records of two keys.
        if !verified.has(&epoch) {
            let offence = format!("sent an epoch of key {name} that is of another key");
            return Err(RecordError::Other(Error::coordinator(party, offence)));
        }
        let public = epoch.public();
        // A party could also send the valid record of a key that was not requested.
        if public.key != *name || version.is_some_and(|v| v != public.version) {
            let offence = format!(
                "was asked for key {name} and sent the record of {} version {}",
                public.key, public.version
            );
            return Err(RecordError::Other(Error::coordinator(party, offence)));
        }
        // Signatures cover the points only as bytes, so a verified record can have invalid ones.
        let commitments = public.decode_commitments().map_err(|e| {
            let offence = format!("sent a record of key {name} with bad commitments: {e}");
            RecordError::Other(Error::coordinator(party, offence))
        })?;
        let hybrid = public.hybrid_sharing();
        if hybrid.is_none() && public.scheme().is_hybrid() {
            let offence = format!("sent a record of key {name} with bad keys of its seats");
            return Err(RecordError::Other(Error::coordinator(party, offence)));
        }
        // A signing key is over edwards25519, and has no point to encrypt to.
        let point = commitments.constant().ristretto().copied();
        // Nor has an RSA key: no node would decrypt with its carrier.
        let point = point.filter(|_| !public.scheme().is_rsa());
        let point = point.and_then(|p| EncodedPoint::new(p).ok());
        let inner = Inner {
            fingerprint: *cluster.fingerprint(),
            public: point,
            ecdsa_public_key: commitments.constant().curve_point(),
            commitments,
            hybrid,
            public_shares: OnceLock::new(),
            verified,
            epoch,
        };
        Ok(Self(Arc::new(inner), None))
    }

    /// Returns the key's name.
    #[must_use]
    pub fn name(&self) -> &KeyName {
        &self.public().key
    }

    /// Returns the number of this version.
    #[must_use]
    pub fn version(&self) -> KeyVersion {
        self.public().version
    }

    /// Returns the public values of the newest known epoch: committee, threshold, commitments.
    #[must_use]
    pub fn public(&self) -> &EpochPublic {
        self.0.epoch.public()
    }

    /// Returns the public key, if this is an ECDSA key.
    #[must_use]
    pub fn ecdsa_public_key(&self) -> Option<CurvePoint> {
        self.0.ecdsa_public_key
    }

    /// Returns the public key, if this is an RSA key.
    #[must_use]
    pub fn rsa_public_key(&self) -> Option<rsa::PublicKey> {
        self.public().rsa_public_key()
    }

    /// Returns the key's algorithm. Unlike the suite in [`Key::public`], it tells RSA from Ed25519.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.public().scheme()
    }

    /// Returns the newest epoch that the client has verified.
    #[must_use]
    pub fn epoch(&self) -> &VerifiedEpoch {
        &self.0.epoch
    }

    /// Returns the record of the current epoch, unless that is the key's first one.
    pub(crate) fn newest(&self) -> Option<&KeyRecord> {
        let moved = self.0.epoch.name() != self.0.verified.public().epoch;
        moved.then(|| self.0.epoch.record())
    }

    /// Returns the parameters with which operators ordered this version.
    #[must_use]
    pub fn ordered(&self) -> &CreateKey {
        self.0.verified.create()
    }

    /// Returns the birth certificate, which proves the version's creation.
    #[must_use]
    pub fn record(&self) -> &KeyRecord {
        self.0.verified.record()
    }

    /// Returns the verified order and birth certificate.
    #[must_use]
    pub fn verified(&self) -> &VerifiedKey {
        &self.0.verified
    }

    /// Encrypts a message in memory. The same `context` is needed to decrypt; nodes see it
    /// then, and it is not in the ciphertext.
    ///
    /// The ciphertext is longer by at most 400 bytes, plus 16 bytes for each 64 KiB. A hybrid key
    /// adds 1,120 bytes for each node.
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not decrypt; [`Error::Invalid`] for more than
    /// 256 TiB; [`Error::Refused`] for a [retired version](Key#retired-versions); [`Error::Party`] if
    /// the client cannot tell whether it is one.
    pub fn encrypt(&self, plaintext: &[u8], context: &EncryptionContext) -> Result<Vec<u8>, Error> {
        let (head, sealer) = self.encapsulate(context)?;
        payload::seal(head, sealer, plaintext)
    }

    /// Encrypts a stream of any size in a few MiB of memory, and returns the number of bytes read.
    /// This call blocks; async code uses
    /// [`Client::encrypt_async_stream`](crate::Client::encrypt_async_stream).
    ///
    /// # Errors
    /// The same as for [`Key::encrypt`], and [`Error::Io`] from the reader or writer. After an
    /// error the output
    /// is incomplete and does not decrypt.
    pub fn encrypt_stream(
        &self,
        reader: impl Read + Send,
        mut writer: impl Write + Send,
        context: &EncryptionContext,
    ) -> Result<u64, Error> {
        let (head, sealer) = self.encapsulate(context)?;
        payload::seal_stream(&head, sealer, reader, &mut writer)
    }

    /// Draws a payload key. Returns the ciphertext's head and the sealer of its payload.
    pub(crate) fn encapsulate(
        &self,
        context: &EncryptionContext,
    ) -> Result<(Vec<u8>, Sealer), Error> {
        // Keys that derive or wrap are over ristretto255 too. Encryption to them would succeed, and
        // nodes would refuse to decrypt.
        self.must_take_heads()?;
        self.check_encryption()?;
        let version = (&self.0.fingerprint, self.name(), self.version());
        Ok(encryption_key::encapsulate(version, &self.binding()?, self.hybrid(), context))
    }

    pub(crate) fn hybrid(&self) -> Option<&Sharing> {
        self.0.hybrid.as_ref()
    }

    pub(crate) fn hybrid_layout(&self) -> Option<Layout> {
        self.hybrid().map(Sharing::layout)
    }

    /// Returns the number of nodes that wrapping needs. Unless the key is hybrid and wraps, that is
    /// its threshold.
    #[must_use]
    pub fn wrap_quorum(&self) -> usize {
        match self.hybrid_layout().filter(|_| self.public().purpose == Purpose::Wrap) {
            Some(layout) => agreement(layout),
            None => self.public().committee.threshold().as_usize(),
        }
    }

    /// Returns the bytes that a hybrid key which decrypts adds to each ciphertext; 0 for other keys.
    #[must_use]
    pub fn slots_len(&self) -> usize {
        self.hybrid().map_or(0, |sharing| sharing.seat_keys().len() * SLOT_LEN)
    }

    /// Refuses an operation that the key's purpose forbids, before any node is asked.
    pub(crate) fn must_allow(&self, operation: Operation) -> Result<(), Error> {
        let purpose = self.public().purpose;
        if purpose.allows(operation) {
            return Ok(());
        }
        Err(Error::WrongPurpose { name: self.name().clone(), purpose, operation })
    }

    /// Refuses a key that cannot decrypt the heads of our own ciphertexts.
    pub(crate) fn must_take_heads(&self) -> Result<(), Error> {
        self.must_allow(Operation::Decrypt)?;
        encryption_key::refuse_rsa(self.public())
    }

    /// Returns the cluster, name, version and public key to which ciphertexts are bound.
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that is not over ristretto255.
    pub(crate) fn binding(&self) -> Result<Binding<'_>, Error> {
        let public = self.public();
        encryption_key::refuse_rsa(public)?;
        let point = self.0.public.as_ref().ok_or_else(|| Error::WrongPurpose {
            name: public.key.clone(),
            purpose: public.purpose,
            operation: Operation::Decrypt,
        })?;
        let name = public.key.as_str().as_bytes();
        Ok(Binding::new(self.0.fingerprint.as_bytes(), name, public.version.get(), point))
    }

    pub(crate) fn commitments(&self) -> &Commitments {
        &self.0.commitments
    }

    /// Returns the public shares against which this epoch's signature shares are verified.
    pub(crate) fn public_shares(&self) -> Result<&PublicShares, AggregateError> {
        if let Some(shares) = self.0.public_shares.get() {
            return Ok(shares);
        }
        let committee = &self.public().committee;
        let shares =
            PublicShares::new(committee.threshold(), committee.indices(), &self.0.commitments)?;
        // If two threads race, both have computed the same value.
        Ok(self.0.public_shares.get_or_init(|| shares))
    }

    /// Returns the bytes that pins hold. For an RSA key they are its carrier's, which never signs.
    pub(crate) fn public_key(&self) -> &[u8; 32] {
        self.0.commitments.constant_bytes()
    }
}

/// The reason for which a record is rejected.
pub enum RecordError {
    /// A certificate does not verify, possibly because the client lacks a newer roster.
    Certificate(CertificateError),
    /// The record is malformed or belongs to another key. No newer roster changes that.
    Other(Error),
}

impl RecordError {
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn into_error(self, party: &str, name: &KeyName) -> Error {
        match self {
            Self::Certificate(error) => bad_record(party, name, &error),
            Self::Other(error) => error,
        }
    }
}

impl From<CertificateError> for RecordError {
    fn from(error: CertificateError) -> Self {
        Self::Certificate(error)
    }
}
