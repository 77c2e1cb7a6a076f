//! The parameters of a dealing, on which all parties agree before it is made.

use crate::{
    group::{EncodedPoint, Group},
    index::{MAX_COMMITTEE, ShareIndex, Threshold},
};

/// The reason for which receivers or parameters are invalid. The caller is always at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ParamsError {
    /// There are too few or too many receivers.
    #[error("a dealing has 2 to {MAX_COMMITTEE} receivers, got {0}")]
    Count(usize),
    /// The receivers are not in strictly ascending sequence.
    #[error("receivers must be in ascending order, each once: {0} does not")]
    Order(ShareIndex),
    /// The threshold is higher than the number of receivers.
    #[error("a threshold of {threshold} needs as many receivers, got {receivers}")]
    Threshold {
        /// The threshold that was requested.
        threshold: u16,
        /// The number of receivers.
        receivers: usize,
    },
}

/// The ceremony keys of the receivers, in strictly ascending sequence of their indices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receivers(Vec<(ShareIndex, EncodedPoint)>);

impl Receivers {
    /// Checks and wraps the receivers' keys.
    ///
    /// # Errors
    /// [`ParamsError::Count`], [`ParamsError::Order`].
    pub fn new(receivers: Vec<(ShareIndex, EncodedPoint)>) -> Result<Self, ParamsError> {
        if !(2..=MAX_COMMITTEE).contains(&receivers.len()) {
            return Err(ParamsError::Count(receivers.len()));
        }
        // Strictly ascending indices exclude two ceremony keys for one share.
        match receivers.windows(2).find(|w| w[0].0 >= w[1].0) {
            Some(pair) => Err(ParamsError::Order(pair[1].0)),
            None => Ok(Self(receivers)),
        }
    }

    /// Returns the number of receivers, 2 to [`MAX_COMMITTEE`].
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "never empty")]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the indices and ceremony keys, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (ShareIndex, &EncodedPoint)> {
        self.0.iter().map(|(index, key)| (*index, key))
    }

    /// Returns the ceremony key of a receiver.
    #[must_use]
    pub fn key(&self, index: ShareIndex) -> Option<&EncodedPoint> {
        let at = self.position(index)?;
        self.0.get(at).map(|(_, key)| key)
    }

    pub(super) fn position(&self, index: ShareIndex) -> Option<usize> {
        self.0.binary_search_by_key(&index, |(i, _)| *i).ok()
    }
}

/// The parameters that a dealer's dealing in one ceremony binds.
#[derive(Debug, Clone, Copy)]
pub struct DealingParams<'a> {
    group: Group,
    ctx: [u8; 32],
    dealer: ShareIndex,
    dealer_identity: [u8; 32],
    threshold: Threshold,
    receivers: &'a Receivers,
}

impl<'a> DealingParams<'a> {
    /// Returns the parameters of a dealing.
    ///
    /// `group` is the group of the dealt polynomial; ceremony keys are always over ristretto255.
    /// `ctx` is the ceremony context, which must bind the receivers' ceremony keys.
    ///
    /// # Errors
    /// [`ParamsError::Threshold`] if there are fewer receivers than `threshold`.
    pub fn new(
        group: Group,
        ctx: [u8; 32],
        dealer: ShareIndex,
        dealer_identity: [u8; 32],
        threshold: Threshold,
        receivers: &'a Receivers,
    ) -> Result<Self, ParamsError> {
        // With fewer receivers than the threshold the key could never be used.
        if threshold.as_usize() > receivers.len() {
            let threshold = threshold.get();
            return Err(ParamsError::Threshold { threshold, receivers: receivers.len() });
        }
        Ok(Self { group, ctx, dealer, dealer_identity, threshold, receivers })
    }

    /// Returns the group of the dealt polynomial.
    #[must_use]
    pub const fn group(&self) -> Group {
        self.group
    }

    /// Returns the ceremony context.
    #[must_use]
    pub const fn ctx(&self) -> &[u8; 32] {
        &self.ctx
    }

    /// Returns the dealer's share index.
    #[must_use]
    pub const fn dealer(&self) -> ShareIndex {
        self.dealer
    }

    /// Returns the dealer's identity key.
    #[must_use]
    pub const fn dealer_identity(&self) -> &[u8; 32] {
        &self.dealer_identity
    }

    /// Returns the new threshold.
    #[must_use]
    pub const fn threshold(&self) -> Threshold {
        self.threshold
    }

    /// Returns the receivers with their ceremony keys.
    #[must_use]
    pub const fn receivers(&self) -> &'a Receivers {
        self.receivers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::B;

    fn receivers(indices: &[u16]) -> Result<Receivers, ParamsError> {
        let key = EncodedPoint::new(B).unwrap();
        Receivers::new(indices.iter().map(|i| (ShareIndex::new(*i).unwrap(), key)).collect())
    }

    /// Index 0 needs no test here, because it is no [`ShareIndex`].
    #[test]
    fn repeated_and_unordered_receivers_are_refused() {
        let order = |i| Err(ParamsError::Order(ShareIndex::new(i).unwrap()));
        assert_eq!(receivers(&[1, 2, 2]), order(2));
        assert_eq!(receivers(&[2, 1, 3]), order(1));
        assert_eq!(receivers(&[7]), Err(ParamsError::Count(1)));
        assert_eq!(receivers(&[]), Err(ParamsError::Count(0)));
        let many: Vec<u16> = (1..=65).collect();
        assert_eq!(receivers(&many), Err(ParamsError::Count(65)));
        assert!(receivers(&[1, 5, 65535]).is_ok());
    }

    #[test]
    fn a_threshold_above_the_receivers_is_refused() {
        let three = receivers(&[1, 2, 3]).unwrap();
        let (t, d) = (Threshold::new(4, 4).unwrap(), ShareIndex::new(1).unwrap());
        let group = Group::Ristretto255;
        let error = DealingParams::new(group, [0; 32], d, [0; 32], t, &three).unwrap_err();
        assert_eq!(error, ParamsError::Threshold { threshold: 4, receivers: 3 });
    }
}
