//! What the remains of a cluster prove: its orders, its key versions, and who can still deal them.

mod check;
mod judge;
mod mandated;
mod names;
mod proof;
mod rivals;
mod seats;
mod shares;
mod terms;
mod values;
mod version;

pub use check::Check;
pub use names::last_recovery;
pub use rivals::Rival;
pub use version::{Source, Version, VersionId};

use crate::{
    acknowledged::Acknowledged,
    backup::{Paper, Papers},
    decree::VerifiedDecree,
    parcel::{Parcel, epoch_id},
    remains::{Disk, Remains},
};
use judge::Judge;
use proof::{Evidence, Tally};
use quorate_crypto::PublicKey;
use quorate_types::{
    Cluster, EpochPublic, Hash, KeyName, KeyRecord, KeyVersion, Millis, Revised, SignedOrder,
    VerifiedOrder,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

/// The verified content of [`Remains`].
#[derive(Debug)]
pub struct Survey {
    cluster: Cluster,
    orders: BTreeMap<Hash, VerifiedOrder>,
    /// The hashes of each key's orders.
    by_key: BTreeMap<KeyName, Vec<Hash>>,
    versions: BTreeMap<VersionId, Version>,
    tally: Tally,
    evidence: BTreeMap<Hash, Evidence>,
    /// After a recovery, the roster versions under which each name meant its present key.
    lives: BTreeMap<KeyName, RangeInclusive<u32>>,
    /// For a contested name, the roster versions from which it did or did not mean the key that is kept.
    tenures: BTreeMap<KeyName, BTreeMap<u32, bool>>,
    rivals: Vec<Rival>,
    /// The entries of the newest seal that reserve names.
    reserved: BTreeSet<Hash>,
    values: BTreeMap<Revised, values::Settled>,
    papers: Papers,
    /// The parcels of backups.
    parcels: Vec<Parcel>,
    /// The time of each generation's newest parcel.
    dealt_at: BTreeMap<Hash, Millis>,
    disks: BTreeSet<Disk>,
    doubts: Doubts,
}

/// What a survey has left out, or could not judge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Doubts {
    /// No source has the whole newest seal, so what an earlier one allowed is believed too.
    pub lacks_seal: bool,
    /// A source has a roster chain of this cluster that contradicts the chosen one.
    pub has_fork: bool,
    /// Other clusters whose files are among the sources.
    pub other_clusters: BTreeSet<quorate_types::Fingerprint>,
    /// Keys with a version that rests on former operators or nodes, and that no seal has.
    pub unbelieved_keys: BTreeSet<KeyName>,
    /// The number of orders of former operators that no seal has, and of holders beyond their mandates.
    pub unbelieved_orders: usize,
    /// Versions with two public keys. Neither is used.
    pub ambiguous: BTreeSet<VersionId>,
    /// Nodes that signed a backup of something other than their share.
    pub faulty_dealers: BTreeSet<PublicKey>,
    /// Hybrid versions whose members have backed up different parts of one secret.
    pub disputed: BTreeSet<VersionId>,
    /// Orders that too few nodes acknowledge. They take away, but give and delete nothing.
    pub unproven_orders: BTreeSet<Hash>,
    /// Keys whose state or access the sources do not prove. A confirmation leaves them disabled.
    pub unproven_keys: BTreeSet<KeyName>,
}

impl Survey {
    /// Verifies everything under a roster chain. Keys in `adopted` count whoever made them, and also
    /// in the backup of a generation that has ended.
    #[must_use]
    pub fn new(cluster: Cluster, remains: &Remains, adopted: &[KeyName]) -> Self {
        let pages = (remains.all(), |_: &Hash| true);
        let mut survey = Self::of_state(cluster, remains, adopted, Some(&[]), pages, None);
        let mut parcels = Vec::from_iter(remains.all());
        parcels.retain(|parcel| survey.add_backup(parcel, adopted));
        survey.parcels = parcels;
        survey.compare_dealers();
        survey
    }

    /// Does [`Self::new`] with the IDs of chosen [`Rival`]s. `None` applies the rules by which earlier
    /// releases wrote their plans. It keeps no parcels, so it is not for a custodian's
    /// [check](Self::check). Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn choosing(
        cluster: Cluster,
        remains: &Remains,
        adopted: &[KeyName],
        chosen: Option<&[u64]>,
    ) -> Self {
        let pages = (remains.all(), |_: &Hash| true);
        let survey = Self::of_state(cluster, remains, adopted, chosen, pages, None);
        survey.counting(remains.all(), adopted)
    }

    /// Does [`Self::choosing`] for some of a backup's keys. `remains` has their orders and records. The
    /// pages come with a test for the hashes of those orders, and may be about other keys too, as may the
    /// parcels. `highest` is the other keys' [`Self::highest_threshold`]. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn of_part(
        cluster: Cluster,
        remains: &Remains,
        pages: (impl Iterator<Item = Acknowledged>, impl Fn(&Hash) -> bool),
        parcels: impl Iterator<Item = Parcel>,
        highest: Option<usize>,
    ) -> Self {
        Self::of_state(cluster, remains, &[], Some(&[]), pages, highest).counting(parcels, &[])
    }

    /// Returns the highest threshold of all versions. Orders about no known key need as many
    /// acknowledgements. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn highest_threshold(&self) -> Option<usize> {
        let committees = self.versions.values().map(|v| &v.newest().public().committee);
        committees.map(|committee| committee.threshold().as_usize()).max()
    }

    fn counting(mut self, parcels: impl Iterator<Item = Parcel>, adopted: &[KeyName]) -> Self {
        parcels.for_each(|parcel| _ = self.add_backup(&parcel, adopted));
        self.compare_dealers();
        self
    }

    /// Verifies everything but parcels.
    fn of_state(
        cluster: Cluster,
        remains: &Remains,
        adopted: &[KeyName],
        chosen: Option<&[u64]>,
        (pages, is_wanted): (impl Iterator<Item = Acknowledged>, impl Fn(&Hash) -> bool),
        highest: Option<usize>,
    ) -> Self {
        let judge = Judge::new(&cluster, remains, adopted, chosen.is_some());
        let mut survey = Self {
            cluster,
            orders: BTreeMap::new(),
            by_key: BTreeMap::new(),
            versions: BTreeMap::new(),
            tally: Tally::default(),
            evidence: BTreeMap::new(),
            lives: BTreeMap::new(),
            tenures: BTreeMap::new(),
            rivals: Vec::new(),
            reserved: judge.lost_names(),
            values: BTreeMap::new(),
            papers: Papers::default(),
            parcels: Vec::new(),
            dealt_at: BTreeMap::new(),
            disks: BTreeSet::new(),
            doubts: Doubts { lacks_seal: judge.lacks_seal(), ..Doubts::default() },
        };
        survey.compare_chains(remains);
        let (mut births, later): (Vec<KeyRecord>, Vec<KeyRecord>) = remains
            .all()
            .partition(|record: &KeyRecord| record.certificate.public.parent.is_none());
        let contests =
            chosen.map(|ids| rivals::contests(&survey.cluster, &judge, &mut births, ids));
        let unbelieved: Vec<_> =
            births.iter().filter_map(|record| survey.add_birth(&judge, record)).collect();
        survey.versions.retain(|id, _| !survey.doubts.ambiguous.contains(id));
        drop(births);
        later.into_iter().for_each(|record| survey.add_epoch(&judge, &record));
        let highest = highest.max(survey.highest_threshold());
        survey.tally = Tally::new(&survey.cluster, pages, is_wanted, highest);
        remains.all().for_each(|signed: SignedOrder| survey.add_order(&judge, &signed));
        contests.iter().flatten().for_each(|(key, claims)| survey.end_contest(&judge, key, claims));
        survey.weigh_orders(|hash| judge.is_sealed(hash));
        survey.drop_orders_about_namesakes();
        survey.drop_exceeding_orders();
        survey.settle_values();
        // The recovery that freed a name has accounted for its earlier key.
        let unbelieved = unbelieved.into_iter().filter(|(key, at)| !survey.was_namesake(key, *at));
        survey.doubts.unbelieved_keys = unbelieved.map(|(key, _)| key).collect();
        remains.all().for_each(|public: EpochPublic| survey.add_public(public));
        if chosen.is_some() {
            survey.follow_reshares();
        }
        survey.unite_seatings();
        survey.add_papers(remains);
        remains.all().for_each(|inventory| survey.add_inventory(&inventory));
        survey
    }

    /// Returns the roster chain.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the key versions whose birth is known and believed.
    #[must_use]
    pub fn versions(&self) -> &BTreeMap<VersionId, Version> {
        &self.versions
    }

    /// Iterates over the believed orders.
    pub fn orders(&self) -> impl Iterator<Item = &VerifiedOrder> {
        self.orders.values()
    }

    /// Iterates over the believed orders about one key.
    pub fn orders_of(&self, key: &KeyName) -> impl Iterator<Item = &VerifiedOrder> + use<'_> {
        self.by_key.get(key).into_iter().flatten().map(|hash| &self.orders[hash])
    }

    /// Returns the decrees, and their custodians' notes.
    #[must_use]
    pub fn papers(&self) -> &Papers {
        &self.papers
    }

    /// Returns the disks that have listed their shares.
    #[must_use]
    pub fn disks(&self) -> &BTreeSet<Disk> {
        &self.disks
    }

    /// Returns what was left out.
    #[must_use]
    pub fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    /// Iterates over the versions of one key, oldest first.
    fn versions_of(&self, key: &KeyName) -> impl Iterator<Item = &Version> {
        let versions = self.versions.range((key.clone(), KeyVersion::FIRST)..);
        versions.take_while(move |((name, _), _)| name == key).map(|(_, version)| version)
    }

    /// Removes orders, and returns their number.
    fn drop_orders(&mut self, is_dropped: impl Fn(&Self, &VerifiedOrder) -> bool) -> usize {
        let dropped = self.orders().filter(|order| is_dropped(self, order));
        let dropped: BTreeSet<Hash> = dropped.map(VerifiedOrder::hash).collect();
        self.orders.retain(|hash, _| !dropped.contains(hash));
        self.by_key.values_mut().for_each(|hashes| hashes.retain(|h| !dropped.contains(h)));
        dropped.len()
    }

    fn compare_chains(&mut self, remains: &Remains) {
        for chain in remains.chains() {
            if chain.fingerprint() != self.cluster.fingerprint() {
                self.doubts.other_clusters.insert(*chain.fingerprint());
            } else if chain.extended(self.cluster.chain()).is_err() {
                self.doubts.has_fork = true;
            }
        }
    }

    /// Returns the key and the roster version of a birth that is not believed.
    fn add_birth(&mut self, judge: &Judge, record: &KeyRecord) -> Option<(KeyName, u32)> {
        let public = &record.certificate.public;
        let id = (public.key.clone(), public.version);
        let known = self.versions.get(&id).map(|version| version.birth().public());
        // Most copies differ only in their signatures.
        if known == Some(public) {
            return None;
        }
        let birth = record.verify(&self.cluster).ok()?;
        if !judge.birth(&birth) {
            return Some((id.0, birth.order().order().roster_version));
        }
        if known.is_some() {
            self.doubts.ambiguous.insert(id);
        } else {
            self.insert_order(birth.order().clone());
            self.versions.insert(id, Version::new(birth));
        }
        None
    }

    /// Takes a later record as a source. The newest believed one also decides the new committee.
    fn add_epoch(&mut self, judge: &Judge, record: &KeyRecord) {
        let public = &record.certificate.public;
        let Some(version) = self.versions.get_mut(&(public.key.clone(), public.version)) else {
            return;
        };
        let id = epoch_id(public);
        if version.sources.contains_key(&id) {
            return;
        }
        let epoch = record.verify_epoch(&self.cluster).ok();
        let Some(epoch) = epoch.filter(|epoch| version.birth().includes(epoch)) else { return };
        version.sources.insert(id, Source::new(public.clone()));
        if public.epoch.number > version.newest.name().number
            && judge.epoch(version.birth(), &epoch)
        {
            let order = Some(epoch.order().clone()).filter(|order| judge.order(order));
            version.newest = epoch;
            order.into_iter().for_each(|order| self.insert_order(order));
        }
    }

    /// Takes an epoch without a record as a source: shares that match commitments to the version's public
    /// key are shares of the key. Operators must have ordered its committee, or one liar could invent
    /// dealers and a lower threshold.
    fn add_public(&mut self, public: EpochPublic) {
        let terms = self.orders.get(&public.order).and_then(|order| order.terms_of(public.version));
        let is_ordered =
            terms.is_some_and(|t| (t.name, t.committee) == (&public.key, &public.committee));
        let Some(version) = self.versions.get_mut(&(public.key.clone(), public.version)) else {
            return;
        };
        let birth = version.birth().public();
        if (birth.fingerprint, birth.suite) == (public.fingerprint, public.suite)
            && birth.public_key() == public.public_key()
            && public.committee.continues(&birth.committee)
            && (!birth.scheme().is_hybrid() || birth.layer_sharing() == public.layer_sharing())
            && (is_ordered
                || version.sources.values().any(|s| s.public.committee == public.committee))
        {
            version.sources.entry(epoch_id(&public)).or_insert_with(|| Source::new(public));
        }
    }

    fn add_order(&mut self, judge: &Judge, signed: &SignedOrder) {
        let hash = quorate_types::order::order_hash(self.cluster.fingerprint(), &signed.0.body);
        if self.orders.contains_key(&hash) {
            return;
        }
        match VerifiedOrder::verify(&self.cluster, signed) {
            // A withdrawal goes on acting at the nodes after its signers have left.
            Ok(order) if judge.order(&order) || self.only_narrows(&order) => {
                self.insert_order(order)
            }
            // No seal has kept the grants and withdrawals of a key while it was lost.
            Ok(order) if self.is_returning(judge, &order) => self.insert_order(order),
            Ok(_) => self.doubts.unbelieved_orders += 1,
            Err(_) => {}
        }
    }

    /// Returns whether the holders of a key that returns have applied an order about it.
    fn is_returning(&self, judge: &Judge, order: &VerifiedOrder) -> bool {
        let versions = || order.order().action.key().into_iter().flat_map(|k| self.versions_of(k));
        versions().next().is_some()
            && versions().all(|version| judge.returns(version.birth()))
            && self.is_acknowledged(order)
    }

    fn insert_order(&mut self, order: VerifiedOrder) {
        let (hash, key) = (order.hash(), order.order().action.key().cloned());
        if let (None, Some(key)) = (self.orders.insert(hash, order), key) {
            self.by_key.entry(key).or_default().push(hash);
        }
    }

    /// Takes decrees whoever their operators were. Nobody obeys them after a recovery: they only name
    /// custodians who may have a backup.
    fn add_papers(&mut self, remains: &Remains) {
        // Frames are sorted, so decrees come before notes.
        for paper in remains.all() {
            match paper {
                Paper::Decree(signed) => {
                    if let Ok(decree) = VerifiedDecree::verify(&self.cluster, &signed) {
                        self.papers.add_decree(decree);
                    }
                }
                Paper::Note(note) => drop(self.papers.add_note(note)),
            }
        }
    }
}
