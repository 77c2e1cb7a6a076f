//! What a recovery would save and lose, for the people who decide about it.

use quorate_crypto::PublicKey;
use quorate_recovery::{
    Choices, Disk, Doubts, Fate, Generation, Rival, Survey, Version, VersionId,
};
use quorate_types::{Cluster, Hash, KeyName, Millis, NodeIndex, VerifiedOrder};
use std::collections::{BTreeMap, BTreeSet};

/// What is at stake in a recovery. Shares on disks count by their nodes' word.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outlook {
    /// The roster chain before the recovery.
    pub cluster: Cluster,
    /// The versions that come back.
    pub saved: Vec<VersionShares>,
    /// Those of them that are RSA keys. Their pieces come back unchanged, so that old copies count
    /// again until the next refresh.
    pub old_pieces: Vec<VersionId>,
    /// The RSA versions of which a plan gives a node a second seat. Empty without a plan.
    pub second_seats: BTreeMap<VersionId, NodeIndex>,
    /// The versions with too few shares.
    pub lost: Vec<VersionShares>,
    /// The keys that stay out, because their deletion was due at these times.
    pub deleted: BTreeMap<KeyName, Millis>,
    /// The keys that come back without the deletion that was ordered for these times.
    pub undeleted: BTreeMap<KeyName, Millis>,
    /// The versions of other keys that stay out, because their own deletion was due at these times.
    pub deleted_versions: BTreeMap<VersionId, Millis>,
    /// The versions that come back, and still await the deletion that was ordered for these times.
    pub doomed_versions: BTreeMap<VersionId, Millis>,
    /// The keys that orders name, and of which no source has a version.
    pub only_ordered: BTreeSet<KeyName>,
    /// The orders of [`Doubts::unproven_orders`] about groups and saved keys.
    pub unproven: Vec<VerifiedOrder>,
    /// The keys with a version that stays out as deleted, although the sources could bring it back.
    pub revivable: BTreeSet<KeyName>,
    /// What was left out, or could not be judged.
    pub doubts: Doubts,
    /// The time of the newest known order. It may be a single one from a home, after a gap.
    pub state_at: Millis,
    /// The time of the newest log entry on a disk or dealing in a backup, by the nodes' clocks; zero
    /// without any. Later withdrawals and keys are known only by chance.
    pub known_until: Millis,
    /// The old disks. Entries that their nodes logged later are lost.
    pub disks: Vec<Disk>,
    /// The generations whose custodians are needed, because the disks are too few.
    pub custodians: Vec<Generation>,
    /// The versions that contest a name or a number. Not a stable interface.
    #[doc(hidden)]
    pub rivals: Vec<Rival>,
}

/// The shares of a key version, in the epoch that has the most.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionShares {
    /// The key and the version.
    pub id: VersionId,
    /// The number of the epoch.
    pub epoch: u64,
    /// The number of shares that it needs.
    pub threshold: usize,
    /// The number of shares on disks or with custodians.
    pub found: usize,
    /// The members whose disks have theirs.
    pub on_disks: Vec<NodeIndex>,
}

impl Outlook {
    pub(super) fn new(
        survey: &Survey,
        fates: &BTreeMap<VersionId, Fate>,
        choices: &Choices,
    ) -> Self {
        let mut outlook = Self {
            cluster: survey.cluster().clone(),
            saved: Vec::new(),
            old_pieces: Vec::new(),
            second_seats: BTreeMap::new(),
            lost: Vec::new(),
            deleted: BTreeMap::new(),
            undeleted: BTreeMap::new(),
            deleted_versions: BTreeMap::new(),
            doomed_versions: BTreeMap::new(),
            only_ordered: BTreeSet::new(),
            unproven: Vec::new(),
            revivable: BTreeSet::new(),
            doubts: survey.doubts().clone(),
            state_at: survey.state_at(),
            known_until: known_until(survey),
            disks: survey.disks().iter().copied().collect(),
            custodians: needed_generations(survey, fates),
            rivals: survey.rivals().to_vec(),
        };
        let saved = fates.iter().filter(|(_, fate)| **fate == Fate::Saved);
        let saved: BTreeSet<&KeyName> = saved.map(|((key, _), _)| key).collect();
        for (id, fate) in fates {
            if matches!(fate, Fate::Deleted(_)) && survey.versions()[id].is_recoverable() {
                outlook.revivable.insert(id.0.clone());
            }
            let shares = || VersionShares::new(id, &survey.versions()[id]);
            match fate {
                Fate::Saved => {
                    outlook.saved.push(shares());
                    let is_rsa = survey.versions()[id].birth().public().scheme().is_rsa();
                    outlook.old_pieces.extend(is_rsa.then(|| id.clone()));
                    let deletion = survey.state(&id.0).version_deletions().remove(&id.1);
                    outlook.doomed_versions.extend(deletion.map(|at| (id.clone(), at)));
                }
                Fate::Deleted(at)
                    if saved.contains(&id.0)
                        || survey.claimed_state(&id.0).deletion != Some(*at) =>
                {
                    outlook.deleted_versions.insert(id.clone(), *at);
                }
                Fate::Deleted(at) => drop(outlook.deleted.insert(id.0.clone(), *at)),
                _ => outlook.lost.push(shares()),
            }
        }
        let is_unproven = |order: &&VerifiedOrder| {
            survey.doubts().unproven_orders.contains(&order.hash())
                && order.order().action.key().is_none_or(|key| saved.contains(key))
        };
        outlook.unproven = survey.orders().filter(is_unproven).cloned().collect();
        let deletion = |key: &KeyName| Some((key.clone(), survey.claimed_state(key).deletion?));
        outlook.undeleted = saved.into_iter().filter_map(deletion).collect();

        let born: BTreeSet<&KeyName> = fates.keys().map(|(key, _)| key).collect();
        let ordered = survey.orders().filter_map(|order| order.order().action.key());
        for key in ordered.filter(|key| !born.contains(key)).collect::<BTreeSet<_>>() {
            let is_revived = choices.revived.contains(key);
            match deletion(key).filter(|(_, at)| *at <= choices.now && !is_revived) {
                Some(deleted) => outlook.deleted.extend([deleted]),
                None => outlook.only_ordered.extend([key.clone()]),
            }
        }
        outlook
    }

    /// Returns the keys for which old disks, backups and seeds must stay: those of which something is
    /// left out or in doubt.
    #[must_use]
    pub fn unsettled(&self) -> BTreeSet<KeyName> {
        let Doubts { lacks_seal, has_fork, unproven_keys, disputed, .. } = &self.doubts;
        let all = self.saved.iter().map(|shares| &shares.id).filter(|_| *lacks_seal || *has_fork);
        let rivals = self.rivals.iter().map(|rival| &rival.version);
        let keys = all.chain(disputed).chain(rivals).map(|(key, _)| key).chain(unproven_keys);
        keys.chain(&self.revivable).cloned().chain(self.left_out()).collect()
    }

    /// Counts the versions whose loss each signer must accept: those with too few shares, and those of
    /// today that give way to a rival. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn losses(&self) -> usize {
        let displaced = self.rivals.iter().filter(|rival| rival.is_current && !rival.is_kept);
        self.lost.len() + displaced.count()
    }

    /// Returns the keys that were not deleted, and of which some version does not come back.
    #[must_use]
    pub fn left_out(&self) -> BTreeSet<KeyName> {
        let versions = self.lost.iter().map(|shares| &shares.id).chain(&self.doubts.ambiguous);
        let keys = versions.map(|(key, _)| key).chain(&self.only_ordered);
        let keys = keys.chain(&self.doubts.unbelieved_keys);
        keys.filter(|key| !self.deleted.contains_key(*key)).cloned().collect()
    }
}

/// Orders do not count here: one from a home or a file says nothing about those before it.
fn known_until(survey: &Survey) -> Millis {
    let generations = survey.papers().generations();
    let dealt =
        generations.iter().filter_map(|account| survey.dealt_at(&account.generation.hash()));
    survey.disks().iter().map(|disk| disk.logged_at).chain(dealt).max().unwrap_or_default()
}

impl VersionShares {
    fn new(id: &VersionId, version: &Version) -> Self {
        let source = version.best_source();
        let public = source.map_or(version.newest().public(), |source| &source.public);
        Self {
            id: id.clone(),
            epoch: public.epoch.number,
            threshold: public.committee.threshold().as_usize(),
            found: source.map_or(0, |source| source.shares()),
            on_disks: source.iter().flat_map(|source| &source.held).copied().collect(),
        }
    }

    /// Returns whether the disks alone are too few.
    #[must_use]
    pub fn needs_custodians(&self) -> bool {
        self.on_disks.len() < self.threshold
    }
}

/// Returns the generations that have a saved version whose disks are too few, oldest first.
pub(super) fn needed_generations(
    survey: &Survey,
    fates: &BTreeMap<VersionId, Fate>,
) -> Vec<Generation> {
    let saved = fates.iter().filter(|(_, fate)| **fate == Fate::Saved);
    let sources = saved.filter_map(|(id, _)| survey.versions().get(id)?.best_source());
    let short = sources.filter(|source| source.needs_custodians());
    let needed: BTreeSet<&Hash> = short.flat_map(|source| source.backed.keys()).collect();
    let mut accounts = survey.papers().generations();
    accounts.retain(|account| needed.contains(&account.generation.hash()));
    // An ended generation counts only for adopted keys, and then it may be the only one.
    if accounts.iter().any(|account| !account.has_ended()) {
        accounts.retain(|account| !account.has_ended());
    }
    accounts.into_iter().map(|account| account.generation.clone()).collect()
}

/// Names a disk or a custodian by the key with which it deals.
pub(super) fn dealer_name(survey: &Survey, dealer: &PublicKey) -> String {
    let key = dealer.to_string();
    if let Some(node) = survey.cluster().entry_of(dealer) {
        return format!("{} ({key:.8})", node.name);
    }
    let generations = survey.papers().generations();
    // One person has another seed in each generation, so the name alone would be ambiguous.
    let custodian = generations.iter().rev().find_map(|account| {
        let card = account.generation.custodians().iter().find(|card| card.author() == dealer)?;
        let (name, number) = (&card.body().name, account.generation.number());
        Some(format!("custodian {name} ({key:.8}, generation {number})"))
    });
    custodian.unwrap_or_else(|| format!("an unknown dealer ({key:.8})"))
}
