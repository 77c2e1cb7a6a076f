//! Forks of the roster chain, and the roster that ends one.
//!
//! Two rosters with the same predecessor split a cluster: each party keeps the roster that arrived
//! first and refuses the second. Operators end the fork with the next roster on the side that they
//! keep. Its nonce is the hash of the abandoned roster; every other roster repeats the genesis
//! roster's nonce, or carries a seal.
//!
//! A party on the abandoned side changes to the other chain only if a quorum of the newest
//! operators that *it* knows has signed that roster too. So each side is given up by its own
//! operators, and operators who have left the cluster decide nothing.

use crate::{
    cluster::roster::{Cluster, Roster, RosterError, SignedRoster, does_not_follow, roster_hash},
    encoding::codec::Format,
    ids::{Hash, Millis},
};
use quorate_crypto::hash::Label;

impl Roster {
    /// Makes this roster the end of a fork. `falls` is the roster on the abandoned side, in the
    /// version where the two sides split.
    #[must_use]
    pub fn without(self, falls: &Hash) -> Self {
        Self { nonce: falls.0, ..self }
    }
}

impl Cluster {
    /// Returns the roster that `next` abandons, if `next` ends a fork.
    #[must_use]
    pub fn falls_by(&self, next: &Roster) -> Option<Hash> {
        // Other rosters repeat the genesis nonce or carry a seal.
        (next.nonce != self.genesis().nonce && !self.seals(next)).then_some(Hash(next.nonce))
    }

    /// Returns the first version in which this chain and another one of the cluster differ, or
    /// `None` if one continues the other.
    #[must_use]
    pub fn fork(&self, other: &Self) -> Option<Fork> {
        // Each roster names its predecessor, so after the first difference all versions differ.
        let versions = self.rosters().iter().zip(other.rosters());
        let mut different = versions.filter(|((_, here), (_, there))| here != there);
        different.next().map(|((roster, here), (_, there))| Fork {
            version: roster.version,
            here: *here,
            there: *there,
        })
    }

    /// Changes to the chain `other`, which conflicts with this one, if it ends the fork between
    /// them.
    pub(crate) fn left_for(&self, other: &[SignedRoster]) -> Result<Self, RosterError> {
        let Some(first) = other.first() else { return Ok(self.clone()) };
        let version = Roster::from_bytes(&first.0.body)?.version;
        let other_hash = roster_hash(self.fingerprint(), &first.0.body);
        // Another genesis is another cluster, not a fork.
        let Some((_, own_hash)) = self.roster_at(version).filter(|_| version > 1) else {
            return does_not_follow(version, "another roster is known in this version");
        };
        // The other chain must contain a roster that resolves this very fork.
        let Some((chain, end_signers)) =
            self.end_of_fork(other, Fork { version, here: own_hash, there: other_hash })
        else {
            return does_not_follow(
                version,
                format!(
                    "another roster is known in this version: {} here, {} there; operators decide \
                 which one is kept: `quorate cluster resolve`",
                    own_hash.short(),
                    other_hash.short()
                ),
            );
        };
        // The abandoned side must agree too. Otherwise removed operators could fork from an old
        // roster and take the cluster back.
        let needed = usize::from(self.roster().quorum);
        if end_signers < needed {
            return does_not_follow(
                version,
                format!(
                    "roster {} would be abandoned, and {end_signers} of the {needed} operators of its \
                 own side have signed that",
                    own_hash.short()
                ),
            );
        }
        Ok(chain)
    }

    /// Verifies `other` from the fork on. Returns the resulting chain, and how many operators of
    /// this chain's newest roster have signed the end of the fork; `None` if the fork has not ended
    /// in favour of `other`.
    fn end_of_fork(&self, other: &[SignedRoster], fork: Fork) -> Option<(Self, usize)> {
        // Go back to the last common roster, whose operators must have signed the other side.
        let mut chain = self.up_to(fork.version - 1);
        other.iter().try_for_each(|next| chain.extend(next)).ok()?;
        // A valid or longer chain is not enough: it must abandon our roster by its hash.
        let end = chain.end_of(fork.version, &fork.here)?;
        // Both sides may have ended the fork in their own favour. Then the later end is valid.
        let own_end = self.end_of(fork.version, &fork.there);
        if own_end.is_some_and(|own_end| own_end.rank() >= end.rank()) {
            return None;
        }
        // `extend` counted the other side's operators. This counts those of our side.
        let signers = self
            .roster()
            .operator_signers(&end.signed.0, Label::SIG_ROSTER, self.fingerprint())
            .len();
        Some((chain, signers))
    }

    /// Returns the roster of this chain that abandons `falls`, which conflicts with it in
    /// `version`. If there are several, the last one is valid.
    fn end_of(&self, version: u32, falls: &Hash) -> Option<End<'_>> {
        self.rosters()
            .iter()
            .zip(self.chain())
            // A roster ends a fork by carrying the abandoned roster's hash as its nonce.
            .filter(|((r, _), _)| r.version > version && r.nonce == falls.0)
            .map(|((r, hash), signed)| End { at: r.written_at, hash: *hash, signed })
            .max_by_key(End::rank)
    }
}

/// The version in which two chains of one cluster split.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fork {
    /// The first version in which the chains differ.
    pub version: u32,
    /// The hash of this chain's roster in that version.
    pub here: Hash,
    /// The hash of the other chain's roster in that version.
    pub there: Hash,
}

/// A roster that ends a fork.
struct End<'a> {
    at: Millis,
    hash: Hash,
    signed: &'a SignedRoster,
}

impl End<'_> {
    /// Returns the rank among several ends of one fork: the highest is valid. The rank depends only
    /// on the roster, so all parties that know the same ends agree.
    fn rank(&self) -> (Millis, Hash) {
        // The hash only breaks a tie between equal times.
        (self.at, self.hash)
    }
}
