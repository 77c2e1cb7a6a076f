//! Opens one receiver's values, and checks them against their commitments (Feldman 1987).

use super::{Header, Parcel, Piece, SealedNumber, ShareId, addressed_to, binding, layer::digest};
use quorate_crypto::{
    SecretScalar, ShareIndex, Threshold,
    hybrid::{CAPSULE_LEN, Channel, OpeningKey, SEALED_LEN},
    rsa::deposit::Secret,
    sharing::Commitments,
};
use quorate_types::Suite;

/// One receiver's end of a parcel.
pub(crate) struct Opener {
    /// `None` if the dealer gave this receiver no usable capsule: then all its values are wrong.
    channel: Option<Channel>,
    receiver: ShareIndex,
}

impl Opener {
    pub(crate) fn new(
        header: &Header,
        capsule: &[u8; CAPSULE_LEN],
        receiver: ShareIndex,
        key: &OpeningKey,
    ) -> Self {
        Self { channel: key.channel(capsule, &header.info(receiver)), receiver }
    }

    pub(crate) fn from_parcel(parcel: &Parcel, receiver: ShareIndex, key: &OpeningKey) -> Self {
        match addressed_to(&parcel.body().capsules, receiver) {
            Some(capsule) => Self::new(&parcel.body().header, capsule, receiver, key),
            None => Self { channel: None, receiver },
        }
    }

    pub(super) fn receiver(&self) -> ShareIndex {
        self.receiver
    }

    /// Returns a sealed number of a layer's set, if it is the one that its hash names.
    pub(crate) fn open_number(&self, place: &[u8], sealed: &SealedNumber) -> Option<Secret> {
        let number = self.channel.as_ref()?.open_bytes(&sealed.digest.0, &sealed.bytes)?;
        (digest(place, &number) == sealed.digest).then_some(number)
    }

    /// Returns the receiver's value of a piece, if it is right.
    pub(crate) fn open_piece(&self, piece: &Piece, threshold: Threshold) -> Option<SecretScalar> {
        let sealed = addressed_to(&piece.values, self.receiver)?;
        self.open(&piece.share, piece.suite, &piece.decode(threshold)?, sealed)
    }

    /// Returns a sealed value, if it lies on the committed polynomial.
    pub(crate) fn open(
        &self,
        share: &ShareId,
        suite: Suite,
        commitments: &Commitments,
        sealed: &[u8; SEALED_LEN],
    ) -> Option<SecretScalar> {
        let binding = binding(share, suite, commitments.bytes());
        let value = self.channel.as_ref()?.open(&binding, suite.group(), sealed)?;
        commitments.verify_share(self.receiver, &value).then_some(value)
    }
}
