//! A custodian's check of a backup.

use super::{Survey, VersionId};
use crate::{
    backup::{Finding, GenerationAccount, MAX_NAMED, Note, Seed, SignedNote},
    parcel::{Agreement, Opener},
};
use quorate_crypto::PublicKey;
use quorate_types::{Hash, Millis};
use std::collections::{BTreeMap, BTreeSet};

/// What a custodian has found in a backup.
#[derive(Debug)]
#[non_exhaustive]
pub struct Check {
    /// The generation that has the custodian's seed.
    pub account: GenerationAccount,
    /// The number of key versions with good values from `t` dealers of one epoch. A hybrid
    /// version needs `w` that agree.
    pub good: usize,
    /// The versions that were dealt, and have fewer.
    pub bad: Vec<VersionId>,
    /// The nodes that dealt a wrong value.
    pub faulty: BTreeSet<PublicKey>,
    /// The signed result, for the operators.
    pub note: SignedNote,
}

impl Survey {
    /// Opens all of a custodian's values, and compares them with their commitments. Returns `None` if
    /// no generation has the seed.
    #[must_use]
    pub fn check(&self, seed: &Seed, now: Millis) -> Option<Check> {
        let (account, index) = (self.papers.generations().into_iter().rev())
            .find_map(|account| Some((account, account.generation.index_of(&seed.public())?)))?;
        let (generation, key) = (account.generation.hash(), seed.opening_key());
        let mut faulty = self.doubts.faulty_dealers.clone();
        let mut opened: BTreeMap<VersionId, BTreeMap<Hash, Agreement>> = BTreeMap::new();
        for parcel in self.parcels_for(&generation) {
            let opener = Opener::from_parcel(parcel, index, &key);
            for piece in &parcel.body().pieces {
                let share = &piece.share;
                let epochs = opened.entry((share.key.clone(), share.version)).or_default();
                let Some(source) = self.source(share) else { continue };
                let (k, digests) = (account.generation.threshold(), piece.digests());
                let mut signed = source.polynomials(&generation, share.member).iter();
                if signed
                    .any(|b| b.commitments.bytes() == piece.commitments && b.digests == digests)
                    && opener.open_piece(piece, k).is_some()
                    && opener.open_layer(piece, &source.public, k).is_some()
                {
                    epochs.entry(share.epoch).or_default().add(&source.public.committee, piece);
                } else {
                    faulty.insert(*parcel.author());
                }
            }
        }
        let dealt = opened.len();
        opened.retain(|id, epochs| !self.suffice(id, epochs));
        let bad: Vec<VersionId> = opened.into_keys().collect();
        let good = dealt - bad.len();
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let named = faulty.iter().copied().take(MAX_NAMED).collect();
        let finding = Finding::Checked { good: count(good), bad: count(bad.len()), faulty: named };
        let note = Note { fingerprint: *self.cluster.fingerprint(), generation, at: now, finding };
        let note = SignedNote::sign(note, &seed.signing_key());
        Some(Check { account: account.clone(), good, bad, faulty, note })
    }

    fn suffice(&self, id: &VersionId, epochs: &BTreeMap<Hash, Agreement>) -> bool {
        let Some(version) = self.versions.get(id) else { return false };
        epochs.iter().any(|(epoch, dealt)| {
            let committee = version.sources.get(epoch).map(|source| &source.public.committee);
            committee.is_some_and(|c| dealt.count(c) >= Agreement::needed(c))
        })
    }
}
