//! A node's statement of all that vetoes have ended. It outlasts the vetoes' postings and authors.

use quorate_types::{CodecError, Format, Hash, Part, Reader, Writer};

/// The most hashes that a node remembers: 128 KiB.
pub const MAX_VETOED: usize = 4096;

/// The hashes of vetoed orders, rosters, backup orders and postings, ascending.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Vetoed(pub Vec<Hash>);

impl Vetoed {
    /// What a node signs it for. The list only grows, so a replay is harmless and it needs no nonce.
    pub const QUESTION: &'static [u8] = b"";

    /// Returns whether it has this hash.
    #[must_use]
    pub fn contains(&self, hash: &Hash) -> bool {
        self.0.binary_search(hash).is_ok()
    }
}

impl Part for Vetoed {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let hashes: Vec<Hash> = r.list(MAX_VETOED, "vetoed hashes")?;
        // A repeated hash would count as several peers' word.
        if !hashes.is_sorted_by(|a, b| a < b) {
            return Err(CodecError::invalid("vetoed hashes", "must ascend"));
        }
        Ok(Self(hashes))
    }
}

impl Format for Vetoed {
    const KIND: &'static str = "QVTD";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statement_keeps_its_bytes_and_repeats_nothing() {
        let vetoed = Vetoed(vec![Hash([9; 32])]);
        assert_eq!(hex::encode(vetoed.to_bytes()), format!("5156544400010001{}", "09".repeat(32)));
        assert_eq!(Vetoed::from_bytes(&vetoed.to_bytes()), Ok(vetoed));
        assert!(Vetoed::from_bytes(&Vetoed(vec![Hash([9; 32]); 2]).to_bytes()).is_err());
    }
}
