//! The time for which a client leaves near signers alone after they have let it down.

use crate::timing::{FIRST_SIGNER_REST, LONGEST_SIGNER_REST};
use std::time::Duration;
use tokio::time::Instant;

/// A rest that doubles while failures follow one another. A node that answers its coordinator and
/// stalls signatures thus delays ever fewer calls.
#[derive(Clone, Copy, Default)]
pub(crate) struct Rest(Option<(Instant, Duration)>);

impl Rest {
    /// Begins a rest, unless one lasts: concurrent calls see the same failure.
    pub(crate) fn begin(&mut self) {
        let length = match self.0 {
            Some((begun, length)) if begun.elapsed() < length => return,
            Some((begun, length)) if begun.elapsed() < length + LONGEST_SIGNER_REST => 2 * length,
            _ => FIRST_SIGNER_REST,
        };
        self.0 = Some((Instant::now(), length.min(LONGEST_SIGNER_REST)));
    }

    pub(crate) fn is_over(&self) -> bool {
        self.0.is_none_or(|(begun, length)| begun.elapsed() >= length)
    }
}
