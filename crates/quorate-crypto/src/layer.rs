//! The secret that a node holds beside its share, if the key has a layer.

use crate::{rsa::Pieces, subsets::SeatSecret};
use zeroize::Zeroizing;

/// A member's secret of a layer.
#[derive(Debug)]
#[non_exhaustive]
pub enum LayerSecret {
    /// Pieces of an RSA key's private exponent.
    Rsa(Pieces),
    /// A seat of a hybrid key.
    Hybrid(SeatSecret),
}

impl LayerSecret {
    /// Returns the pieces of an RSA key.
    #[must_use]
    pub fn rsa(&self) -> Option<&Pieces> {
        if let Self::Rsa(pieces) = self { Some(pieces) } else { None }
    }

    /// Returns the seat of a hybrid key.
    #[must_use]
    pub fn hybrid(&self) -> Option<&SeatSecret> {
        if let Self::Hybrid(seat) = self { Some(seat) } else { None }
    }

    /// Returns the form for a node's store.
    #[must_use]
    pub fn to_stored(&self) -> Zeroizing<Vec<u8>> {
        match self {
            Self::Rsa(pieces) => pieces.to_stored(),
            Self::Hybrid(seat) => seat.to_stored(),
        }
    }

    /// Reads what [`Self::to_stored`] wrote.
    #[must_use]
    pub fn from_stored(stored: &[u8]) -> Option<Self> {
        let seat = SeatSecret::from_stored(stored).map(Self::Hybrid);
        seat.or_else(|| Pieces::from_stored(stored).map(Self::Rsa))
    }
}
