//! The public values of the layer, which are the same in every epoch.

use super::{Word, set_len};
use crate::{
    SecretScalar,
    hash::{Label, hash32},
    kem::{KEY_LEN, PublicKey},
    seats::{Layout, Seats},
};

/// The commitment to each set's secret and, for a key that decrypts, each seat's ML-KEM key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sharing {
    pub(super) layout: Layout,
    pub(super) commitments: Vec<Word>,
    pub(super) seat_keys: Vec<PublicKey>,
}

impl Sharing {
    /// Decodes the values; `None` for another length, and for an invalid key.
    #[must_use]
    pub fn from_bytes(layout: Layout, decrypts: bool, bytes: &[u8]) -> Option<Self> {
        let (commitments, keys) = bytes.split_at_checked(32 * layout.sets().count())?;
        if keys.len() != usize::from(decrypts) * layout.seats() * KEY_LEN {
            return None;
        }
        let seat_keys = keys.chunks(KEY_LEN).map(PublicKey::from_bytes).collect::<Option<_>>()?;
        Some(Self { layout, commitments: commitments.as_chunks().0.to_vec(), seat_keys })
    }

    /// Returns the encoding.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let keys = self.seat_keys.iter().flat_map(PublicKey::as_bytes);
        self.commitments.as_flattened().iter().chain(keys).copied().collect()
    }

    /// Returns `t` and `n`.
    #[must_use]
    pub fn layout(&self) -> Layout {
        self.layout
    }

    /// Returns the ML-KEM key of each seat; none for a key that wraps.
    #[must_use]
    pub fn seat_keys(&self) -> &[PublicKey] {
        &self.seat_keys
    }

    /// Returns whether these bytes are the secret of a set.
    #[must_use]
    pub fn commits_to(&self, set: Seats, secret: &[u8]) -> bool {
        let at = self.layout.sets().position(|known| known == set);
        let commitments: Option<Vec<Word>> = secret.as_chunks().0.iter().map(commit).collect();
        secret.len() == set_len(self.layout)
            && at.zip(commitments).is_some_and(|(at, c)| self.commitments[at] == of_set(set, &c))
    }
}

/// Returns `c` for a contribution; `None` unless it is a scalar, which a backup can split.
pub(super) fn commit(contribution: &Word) -> Option<Word> {
    SecretScalar::from_bytes(contribution).map(|_| hash32(Label::SUBSET_COMMIT, &[contribution]))
}

/// Returns `C_A`.
pub(super) fn of_set(set: Seats, commitments: &[Word]) -> Word {
    hash32(Label::SUBSET_SET, &[&[set.to_byte()], commitments.as_flattened()])
}
