//! An operator's signatures on a roster's *sequel*: the moves, schedules and mandates that take keys
//! to its nodes (`docs/protocol/renewal.md`).
//!
//! Every signer derives these papers from the roster and the keys' records, so only signatures travel.
//! As in the inbox, nothing here has authority: nodes check each paper when it is submitted.

use crate::{
    inbox::Signatures,
    notice::{Kind, Section},
    posting::hash_of,
};
use quorate_crypto::PublicKey;
use quorate_types::{CodecError, Hash, Part, Reader, Writer};

/// The most papers in one posting, which its size limits too.
pub const MAX_SIGNED: usize = 1024;

/// One operator's signatures on some of the papers that follow a roster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sequel {
    /// The hash of the roster.
    pub roster: Hash,
    /// The signed papers.
    pub papers: Vec<SignedPaper>,
}

/// An operator's signature on a paper that the reader derives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedPaper {
    /// [`hash_of`] the paper's bytes.
    pub hash: Hash,
    /// The operator's entries among its signatures.
    pub signatures: Signatures,
}

impl Kind for Sequel {
    const SECTION: Section = Section::Inbox;

    fn lasts(&self) -> bool {
        false
    }
}

impl Part for Sequel {
    fn write(&self, w: &mut Writer) {
        self.roster.write(w);
        w.list(&self.papers);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { roster: Part::read(r)?, papers: r.list(MAX_SIGNED, "signed papers")? })
    }
}

impl Part for SignedPaper {
    fn write(&self, w: &mut Writer) {
        self.hash.write(w);
        self.signatures.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { hash: Part::read(r)?, signatures: Part::read(r)? })
    }
}

/// Returns the code by which an administrator names a node's next identity to the signers. It is a
/// hash, so that no signer can copy it from the roster that is to be checked.
#[must_use]
pub fn code(identity: &PublicKey) -> String {
    hash_groups(identity, 5)
}

/// Returns the [`code`] of a guided procedure, which has three more groups, and so 128 bits.
#[must_use]
pub fn long_code(identity: &PublicKey) -> String {
    hash_groups(identity, 8)
}

/// Returns whether a person has typed the [`code`] or the [`long_code`] of an identity, in any case
/// and grouping.
#[must_use]
pub fn is_code_of(typed: &str, identity: &PublicKey) -> bool {
    let is_typed = |code: String| quorate_types::invitation::is_code(typed, &code);
    is_typed(long_code(identity)) || is_typed(code(identity))
}

fn hash_groups(identity: &PublicKey, groups: usize) -> String {
    let digits = hash_of(&[b"QRNW", &identity.as_bytes()[..]].concat()).to_string();
    (0..groups).map(|group| &digits[4 * group..][..4]).collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Notice;
    use quorate_crypto::IdentityKey;

    #[test]
    fn sequel_keeps_its_bytes() {
        let paper = SignedPaper { hash: Hash([2; 32]), signatures: Signatures(Vec::new()) };
        let mut w = Writer::new();
        Notice::Sequel(Sequel { roster: Hash([1; 32]), papers: vec![paper] }).write(&mut w);
        let expected = format!("03{}0001{}0000", "01".repeat(32), "02".repeat(32));
        assert_eq!(hex::encode(w.finish()), expected);
    }

    #[test]
    fn code_names_one_identity_and_no_prefix_passes() {
        let [own, other] = [1, 2].map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
        let code = code(&own);
        assert!(is_code_of(&code.to_uppercase().replace('-', " "), &own));
        assert!(!is_code_of(&code, &other));
        let long = long_code(&own);
        assert!(long.len() == 39 && long.starts_with(&code) && is_code_of(&long, &own));
        assert!(!is_code_of(&format!("{code}{}", &long_code(&other)[24..]), &own));
        assert!(!is_code_of(&code[..19], &own) && !is_code_of("", &own));
    }
}
