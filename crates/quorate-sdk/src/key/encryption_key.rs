//! The public part of a key, for senders that have neither a home nor a way to the cluster.

use super::state::{SeenState, must_be_kept};
use crate::{Error, Key, ciphertext::payload};
use quorate_crypto::{
    EncodedPoint,
    seats::Layout,
    stream::Sealer,
    subsets::Sharing,
    tdh2::{self, Binding, hybrid::MAX_SLOTS_LEN},
};
use quorate_types::{
    CiphertextHead, CiphertextHeader, CodecError, EncryptionContext, EpochPublic, Fingerprint,
    Format, KeyName, KeyVersion, Part, Purpose, Reader, Writer,
};
use std::sync::Arc;

/// The values that encryption to one version of a key needs. A move of shares changes none of them.
///
/// # Security
/// Unlike a [`Key`] it carries no certificate. Senders must get it from a source that they trust.
///
/// # Data loss
/// It never expires, and its encoding has no state, so an offline sender goes on encrypting after the
/// key's deletion.
#[derive(Clone, Debug)]
pub struct EncryptionKey {
    cluster: Fingerprint,
    name: KeyName,
    version: KeyVersion,
    point: EncodedPoint,
    hybrid: Option<Sharing>,
    seen: Option<Arc<SeenState>>,
}

impl Key {
    /// Returns the values with which others can encrypt to this key.
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not decrypt. [`Error::Invalid`] for a hybrid
    /// version, which [`EncryptionKey::new`] could not assemble again: use [`Key::sender_key`].
    pub fn encryption_key(&self) -> Result<EncryptionKey, Error> {
        let key = self.sender_key()?;
        if key.is_hybrid() {
            let (name, version) = (self.name(), self.version());
            return Err(Error::Invalid(format!(
                "version {version} of {name} is hybrid, so senders need more than its public key: \
                 use `Key::sender_key`"
            )));
        }
        Ok(key)
    }

    /// Returns the values with which others can encrypt to this key, also if it is hybrid. Pass them
    /// on with [`Format::to_bytes`].
    ///
    /// # Errors
    /// [`Error::WrongPurpose`] for a key that does not decrypt.
    pub fn sender_key(&self) -> Result<EncryptionKey, Error> {
        self.must_take_heads()?;
        let (public, name) = (self.public(), self.name().clone());
        let key =
            EncryptionKey::new(public.fingerprint, name, public.version, public.public_key())?;
        Ok(EncryptionKey { hybrid: self.hybrid().cloned(), seen: self.1.clone(), ..key })
    }
}

/// Refuses an RSA key that decrypts. What was encrypted to its carrier would be lost.
pub(super) fn refuse_rsa(public: &EpochPublic) -> Result<(), Error> {
    if !public.scheme().is_rsa_oaep() {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "{} is an {} key, which takes only short messages with OAEP; files, data keys and other \
         data need a key from `quorate key create NAME --purpose wrap`",
        public.key,
        public.scheme()
    )))
}

impl EncryptionKey {
    /// Assembles a key from the values that its accessors have returned. The version must not be
    /// hybrid: no quorum could decrypt the result.
    ///
    /// # Errors
    /// If `public_key` is not a valid point.
    pub fn new(
        cluster: Fingerprint,
        name: KeyName,
        version: KeyVersion,
        public_key: &[u8; 32],
    ) -> Result<Self, Error> {
        Ok(Self { cluster, name, version, point: decode(public_key)?, hybrid: None, seen: None })
    }

    /// Takes all values from the public part of an epoch, which the caller has verified.
    ///
    /// Not a stable interface.
    #[doc(hidden)]
    pub fn from_public(public: &EpochPublic) -> Result<Self, Error> {
        refuse_rsa(public)?;
        let hybrid = public.hybrid_sharing();
        if hybrid.is_none() && public.scheme().is_hybrid() {
            return Err(CodecError::invalid("keys of the seats", "they are damaged").into());
        }
        let name = public.key.clone();
        Ok(Self {
            hybrid,
            ..Self::new(public.fingerprint, name, public.version, public.public_key())?
        })
    }

    /// Returns whether the version is hybrid.
    #[must_use]
    pub fn is_hybrid(&self) -> bool {
        self.hybrid.is_some()
    }

    /// Returns the fingerprint of the key's cluster.
    #[must_use]
    pub fn cluster(&self) -> &Fingerprint {
        &self.cluster
    }

    /// Returns the key's name.
    #[must_use]
    pub fn name(&self) -> &KeyName {
        &self.name
    }

    /// Returns the key's version.
    #[must_use]
    pub fn version(&self) -> KeyVersion {
        self.version
    }

    /// Returns the public key, a compressed point of ristretto255.
    #[must_use]
    pub fn public_key(&self) -> &[u8; 32] {
        self.point.bytes()
    }

    /// Encrypts a message in the format of [`Key::encrypt`].
    ///
    /// # Errors
    /// [`Error::Invalid`] for more than 256 TiB; [`Error::Refused`] if the [`Key`] that it came from
    /// is known to be retired.
    pub fn encrypt(&self, plaintext: &[u8], context: &EncryptionContext) -> Result<Vec<u8>, Error> {
        let Self { cluster, name, version, point, hybrid, seen } = self;
        must_be_kept(seen.as_deref(), *version)?;
        let binding =
            Binding::new(cluster.as_bytes(), name.as_str().as_bytes(), version.get(), point);
        let (head, sealer) =
            encapsulate((cluster, name, *version), &binding, hybrid.as_ref(), context);
        payload::seal(head, sealer, plaintext)
    }
}

/// The encoding has all values, also those of a hybrid version.
impl Part for EncryptionKey {
    fn write(&self, w: &mut Writer) {
        self.cluster.write(w);
        self.name.write(w);
        self.version.write(w);
        w.raw(self.point.bytes());
        w.bool(self.hybrid.is_some());
        if let Some(sharing) = &self.hybrid {
            w.raw(&[sharing.layout().threshold() as u8, sharing.layout().seats() as u8]);
            w.bytes(&sharing.to_bytes());
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        const SEATS: &str = "keys of the seats";
        let (cluster, name, version) = (Part::read(r)?, Part::read(r)?, Part::read(r)?);
        let point = decode(&r.array("public key")?)?;
        let mut hybrid = None;
        if r.bool("hybrid")? {
            let [t, n] = r.array(SEATS)?.map(usize::from);
            let bytes = r.bytes(2 * MAX_SLOTS_LEN, SEATS)?;
            let layout = Layout::new(t, n).ok().filter(|_| (2..n).contains(&t));
            let sharing = layout.and_then(|layout| Sharing::from_bytes(layout, true, bytes));
            hybrid = Some(sharing.ok_or_else(|| CodecError::invalid(SEATS, "they are damaged"))?);
        }
        Ok(Self { cluster, name, version, point, hybrid, seen: None })
    }
}

impl Format for EncryptionKey {
    const KIND: &'static str = "QENK";
}

fn decode(public_key: &[u8; 32]) -> Result<EncodedPoint, CodecError> {
    EncodedPoint::decode(public_key).map_err(|error| CodecError::invalid("public key", error))
}

/// Draws a payload key. Returns all bytes before the payload, and the sealer of that.
pub(super) fn encapsulate(
    (cluster, name, version): (&Fingerprint, &KeyName, KeyVersion),
    binding: &Binding<'_>,
    hybrid: Option<&Sharing>,
    context: &EncryptionContext,
) -> (Vec<u8>, Sealer) {
    let header = CiphertextHeader::new(Purpose::Decrypt.suite(), cluster, name.clone(), version);
    // The proof covers context and header, so nodes refuse the head if either one differs.
    let (label, bound, rng) = (context.label(), header.to_bytes(), &mut rand::rng());
    let (kem, slots, payload_key) = match hybrid {
        Some(sharing) => tdh2::hybrid::encapsulate(binding, sharing, &label, &bound, rng),
        None => {
            let (kem, payload_key) = tdh2::encapsulate(binding, &label, &bound, rng);
            (kem, Vec::new(), payload_key)
        }
    };
    let head = CiphertextHead { header, kem: kem.to_bytes() };
    ([head.to_bytes(), slots].concat(), Sealer::new(&payload_key))
}
