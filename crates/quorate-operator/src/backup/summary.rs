//! What a verification keeps of a backup: a few numbers for each key version.

use quorate_crypto::PublicKey;
use quorate_recovery::{Doubts, Papers, Parcel, Survey, VersionId};
use quorate_types::{Cluster, Hash, KeyName, Millis};
use std::collections::{BTreeMap, BTreeSet};

/// The results of the surveys of all keys.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) papers: Papers,
    pub(super) versions: BTreeMap<VersionId, Counted>,
    /// For each generation, the versions that were dealt and whose records are not in the folder.
    pub(super) unrecorded: BTreeSet<(Hash, VersionId)>,
    /// The time at which nodes may have deleted a version.
    deletions: BTreeMap<VersionId, Millis>,
    pub(super) dealt_at: BTreeMap<Hash, Millis>,
    pub(super) state_at: Millis,
    /// All but those about orders.
    pub(super) doubts: Doubts,
}

/// The dealers of one version.
#[derive(Debug)]
pub(super) struct Counted {
    /// The number that a backup of its newest epoch needs.
    pub(super) needed: usize,
    /// For each generation that has any, in the sequence of the generations: those found, and those needed.
    backed_up: Box<[Option<(usize, usize)>]>,
}

/// The nodes that have dealt each version to each generation.
#[derive(Default)]
pub(super) struct Dealers(BTreeMap<(Hash, VersionId), BTreeSet<PublicKey>>);

impl Dealers {
    pub(super) fn add(
        &mut self,
        cluster: &Cluster,
        parcel: &Parcel,
        is_own: impl Fn(&KeyName) -> bool,
    ) {
        let (dealer, body) = (parcel.author(), parcel.body());
        if cluster.entry_of(dealer).is_none() {
            return;
        }
        for share in body.pieces.iter().map(|piece| &piece.share).filter(|s| is_own(&s.key)) {
            let id = (share.key.clone(), share.version);
            self.0.entry((body.header.occasion, id)).or_default().insert(*dealer);
        }
    }
}

impl Summary {
    /// Adds the survey of further keys. All surveys have the same papers.
    pub(super) fn add(&mut self, survey: &Survey, dealers: Dealers) {
        self.papers.clone_from(survey.papers());
        let generations = self.generations();
        // One lying node could invent a version, and make every backup look incomplete.
        let dealt = dealers.0.into_iter().filter(|(_, by)| by.len() > 1).map(|(dealt, _)| dealt);
        let unrecorded =
            Vec::from_iter(dealt.filter(|(_, id)| !survey.versions().contains_key(id)));
        for id in survey.versions().keys().chain(unrecorded.iter().map(|(_, id)| id)) {
            let state = survey.claimed_state(&id.0);
            let times = state.deletion.into_iter().chain(state.version_deletions().remove(&id.1));
            self.deletions.extend(times.min().map(|at| (id.clone(), at)));
        }
        self.unrecorded.extend(unrecorded);
        for (id, version) in survey.versions() {
            let backed_up = generations.iter().map(|hash| version.backed_up(hash)).collect();
            self.versions
                .insert(id.clone(), Counted { needed: version.dealers_needed(), backed_up });
        }
        for (hash, at) in generations.iter().filter_map(|g| Some((*g, survey.dealt_at(g)?))) {
            let newest = self.dealt_at.entry(hash).or_default();
            *newest = at.max(*newest);
        }
        self.state_at = self.state_at.max(survey.state_at());
        let (all, new) = (&mut self.doubts, survey.doubts().clone());
        all.lacks_seal |= new.lacks_seal;
        all.has_fork |= new.has_fork;
        all.other_clusters.extend(new.other_clusters);
        all.unbelieved_keys.extend(new.unbelieved_keys);
        all.ambiguous.extend(new.ambiguous);
        all.faulty_dealers.extend(new.faulty_dealers);
        all.disputed.extend(new.disputed);
    }

    /// Returns a function that gives [`quorate_recovery::Version::backed_up`] for one generation.
    pub(super) fn backed_up(
        &self,
        generation: &Hash,
    ) -> impl Fn(&Counted) -> Option<(usize, usize)> + use<> {
        let position = self.generations().iter().position(|hash| hash == generation);
        move |version| *version.backed_up.get(position?)?
    }

    pub(super) fn is_living(&self, version: &VersionId, now: Millis) -> bool {
        self.deletions.get(version).is_none_or(|at| *at > now)
    }

    fn generations(&self) -> Vec<Hash> {
        self.papers.generations().iter().map(|account| account.generation.hash()).collect()
    }
}
