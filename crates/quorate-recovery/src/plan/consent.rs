//! A recovery as a dealer sees it: an old disk's administrator, or a custodian.

use super::{Berth, Draft, PlanError, berth, orders};
use crate::{
    backup::{Generation, Paper, Seed},
    decree::{DecreeError, RecoveryOrder, VerifiedDecree},
    parcel::{
        Address, Depot, Destination, Header, Opener, Parcel, Share, Value, deal, epoch_id,
        may_return,
    },
    remains::Remains,
    survey::VersionId,
};
use quorate_crypto::{IdentityKey, PublicKey, ShareIndex, hybrid::OpeningKey};
use quorate_types::{Action, Cluster, EpochPublic, Hash, KeyRecord, Millis, Order};
use rand_core::CryptoRng;
use std::collections::{BTreeMap, BTreeSet};
use thiserror::Error;

/// The reason for which a dealer deals nothing.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConsentError {
    /// The files have no signed recovery.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The order is not valid now.
    #[error(transparent)]
    Time(#[from] DecreeError),
    /// The recovery is of another cluster.
    #[error("the recovery is of another cluster")]
    OtherCluster,
    /// The recovery's chain lacks a roster that the dealer knows, so former operators may have signed.
    #[error("the recovery does not follow roster version {0}, which this dealer knows")]
    OtherRosters(u32),
    /// No generation in the plan has the seed.
    #[error("this seed is of none of the generations in the recovery: {0:?}")]
    OtherSeed(Vec<u32>),
    /// The plan has no backup for the seed's generation.
    #[error("this seed is of generation {0}, and the recovery has no backup of that generation")]
    NoBackup(u32),
}

/// A signed recovery, verified as far as a dealer must.
#[derive(Debug)]
pub struct Consent {
    cluster: Cluster,
    decree: VerifiedDecree,
    order: RecoveryOrder,
    berths: Vec<Berth>,
    /// The public key and the new committee of each version.
    moves: BTreeMap<VersionId, Destination>,
}

impl Consent {
    /// Verifies a plan's file with its signatures. The dealer has yet to compare [`Self::cluster`] with
    /// what it knows.
    ///
    /// # Errors
    /// [`ConsentError::Plan`], [`ConsentError::Time`].
    pub fn read(files: &Remains, now: Millis) -> Result<Self, ConsentError> {
        // Others add files to the folder, so whatever the signed order does not name is passed over.
        let verify = |draft: Draft| {
            let before = draft.follows(files).ok_or(PlanError::NoPlan)?;
            Ok((draft.verify(&before, &draft.signatures(&before, files))?, before))
        };
        let drafts = files.all().map(verify).max_by_key(|signed: &Result<_, PlanError>| {
            signed.as_ref().ok().map(|((cluster, _), _)| cluster.roster().version)
        });
        let ((cluster, decree), before) = drafts.ok_or(PlanError::NoPlan)??;
        decree.decree().check_fresh(now)?;
        let order = decree.recovery().ok_or(PlanError::NoPlan)?.clone();
        let mut berths = berth::new_ones(&before, files);
        berths.retain(|berth| cluster.roster().nodes.contains(&berth.entry));
        let moves: Vec<Order> = files
            .all()
            .filter(|order: &Order| order.roster_hash == cluster.roster_hash())
            .collect();
        // Shares go to new identities only, and to the very keys that the operators have signed for.
        if !berths.iter().map(|berth| &berth.entry).eq(&cluster.roster().nodes)
            || berth::digest(&berths) != order.berths
            || orders::digest(&moves) != order.moves
        {
            return Err(PlanError::Differs.into());
        }
        let moves = moves.into_iter().filter_map(|order| {
            let Action::Reshare(to) = order.action else { return None };
            let receivers = to.committee.indices().collect();
            let address = Address { threshold: to.committee.threshold(), receivers };
            let (public_key, committee) = (to.public_key, to.committee);
            Some(((to.name, to.version), Destination { public_key, committee, address }))
        });
        Ok(Self { cluster, decree, order, berths, moves: moves.collect() })
    }

    /// Returns when the newest recovery among the files was issued, and when it expires. The times
    /// are not verified, and serve only to explain [`ConsentError::Time`].
    #[must_use]
    pub fn stated_times(files: &Remains) -> Option<(Millis, Millis)> {
        let Draft { decree, .. } = files.all().max_by_key(|draft: &Draft| draft.roster.version)?;
        Some((decree.issued_at, decree.expires_at))
    }

    /// Returns the chain that ends in the roster of the new identities.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the signed order. Its hash names the recovery.
    #[must_use]
    pub fn decree(&self) -> &VerifiedDecree {
        &self.decree
    }

    /// Returns what the order says is at stake.
    #[must_use]
    pub fn order(&self) -> &RecoveryOrder {
        &self.order
    }

    /// Iterates over the versions that may be dealt, ascending.
    pub fn versions(&self) -> impl ExactSizeIterator<Item = &VersionId> {
        self.moves.keys()
    }

    /// Checks that the recovery continues a chain that the dealer knows.
    ///
    /// # Errors
    /// [`ConsentError::OtherCluster`], [`ConsentError::OtherRosters`].
    pub fn check_follows(&self, known: &Cluster) -> Result<(), ConsentError> {
        if known.fingerprint() != self.cluster.fingerprint() {
            return Err(ConsentError::OtherCluster);
        }
        match known.extended(self.cluster.chain()) {
            Ok(new)
                if new.as_ref().unwrap_or(known).roster_hash() == self.cluster.roster_hash() =>
            {
                Ok(())
            }
            _ => Err(ConsentError::OtherRosters(known.roster().version)),
        }
    }

    /// Deals an old disk's proven shares of the ordered versions, in whichever epochs. `known` is the
    /// disk's own roster chain.
    ///
    /// # Errors
    /// As [`Self::check_follows`].
    pub fn deal_shares(
        &self,
        known: &Cluster,
        node: &IdentityKey,
        shares: &[Share],
        now: Millis,
        rng: &mut impl CryptoRng,
    ) -> Result<Vec<Parcel>, ConsentError> {
        self.check_follows(known)?;
        let value = |share: &Share| share.to_rescue(&node.public(), self.address(&share.public)?);
        let values: Vec<_> = shares.iter().filter_map(value).collect();
        Ok(self.deal(node, None, &values, now, rng))
    }

    /// Deals what a custodian holds of the ordered versions, from the backup among `files`. Also returns
    /// the nodes whose values for this custodian are wrong.
    ///
    /// Each node's value is dealt apart, so custodians need not agree on which nodes were honest.
    ///
    /// # Errors
    /// [`ConsentError::OtherSeed`], [`ConsentError::NoBackup`], [`ConsentError::OtherRosters`].
    pub fn deal_backup(
        &self,
        seed: &Seed,
        files: &Remains,
        now: Millis,
        rng: &mut impl CryptoRng,
    ) -> Result<(Vec<Parcel>, BTreeSet<PublicKey>), ConsentError> {
        let generation = |paper| match paper {
            Paper::Decree(signed) => {
                VerifiedDecree::verify(&self.cluster, &signed).ok()?.backup()?.generation.clone()
            }
            Paper::Note(_) => None,
        };
        let generations: BTreeMap<Hash, Generation> =
            files.all().filter_map(generation).map(|g| (g.hash(), g)).collect();
        let numbers: BTreeSet<u32> = generations.values().map(Generation::number).collect();
        let mut refusal = ConsentError::OtherSeed(numbers.into_iter().collect());
        let records = files.all().map(|record: KeyRecord| record.certificate.public);
        let epochs = files.all().chain(records).map(|public| (epoch_id(&public), public)).collect();
        let (mut parcels, mut faulty) = (Vec::new(), BTreeSet::new());
        // Former operators can order another generation with the same cards, so each is dealt.
        for (hash, generation) in &generations {
            let Some(index) = generation.index_of(&seed.public()) else { continue };
            let held = Held { generation, index, key: seed.opening_key(), epochs: &epochs };
            match self.open_backup(&held, files, &mut faulty) {
                Ok(values) => {
                    let custodian = Some((*hash, index));
                    parcels.extend(self.deal(&seed.signing_key(), custodian, &values, now, rng));
                }
                Err(error) => refusal = error,
            }
        }
        if parcels.is_empty() && faulty.is_empty() { Err(refusal) } else { Ok((parcels, faulty)) }
    }

    /// Opens a custodian's values of the ordered versions.
    fn open_backup(
        &self,
        held: &Held<'_>,
        files: &Remains,
        faulty: &mut BTreeSet<PublicKey>,
    ) -> Result<Vec<Value<'_>>, ConsentError> {
        let occasion = held.generation.hash();
        let is_backup = |parcel: &Parcel| {
            parcel.body().header.occasion == occasion && parcel.belongs_to(&self.cluster)
        };
        let mut values = BTreeMap::new();
        let mut refusal = ConsentError::NoBackup(held.generation.number());
        for parcel in files.all().filter(is_backup) {
            // The capsule binds the header, so nobody can make a parcel look older than it is.
            let Header { roster_version, roster_hash, dealer, .. } = parcel.body().header;
            if self.cluster.roster_at(roster_version).map(|(_, hash)| hash) != Some(roster_hash) {
                refusal = ConsentError::OtherRosters(roster_version);
                continue;
            }
            let opener = Opener::from_parcel(&parcel, held.index, &held.key);
            for piece in &parcel.body().pieces {
                let share = piece.share.clone();
                let Some(public) = held.epochs.get(&share.epoch) else { continue };
                let Some(to) = self.address(public) else { continue };
                let is_own = (&public.key, public.version) == (&share.key, share.version)
                    && public.committee.member(share.member).is_some_and(|m| m.identity == dealer);
                let k = held.generation.threshold();
                let opened = opener.open_piece(piece, k).zip(opener.open_layer(piece, public, k));
                let Some((secret, parts)) = opened.filter(|_| is_own) else {
                    faulty.insert(dealer);
                    continue;
                };
                // Whoever steals a node's identity can sign a second polynomial, so all are dealt.
                let id = (share.clone(), piece.commitments.clone(), piece.digests());
                let layer = Depot::of(public).map(|d| d.pass_parts(&parts, piece, &to.committee));
                let (layer, to) = (layer.unwrap_or_default(), &to.address);
                values.insert(id, Value { share, suite: piece.suite, secret, layer, to });
            }
        }
        if values.is_empty() { Err(refusal) } else { Ok(values.into_values().collect()) }
    }

    /// Returns where the shares of an epoch go, if its version is ordered.
    fn address(&self, public: &EpochPublic) -> Option<&Destination> {
        let to = self.moves.get(&(public.key.clone(), public.version))?;
        // A plan's author could lower the threshold by leaving out the records that raised it.
        let keeps_threshold = to.committee.threshold() >= public.committee.threshold();
        let keeps_seats = may_return(&public.committee, &to.committee);
        (to.public_key == *public.public_key() && keeps_threshold && keeps_seats).then_some(to)
    }

    fn deal(
        &self,
        dealer: &IdentityKey,
        custodian: Option<(Hash, ShareIndex)>,
        values: &[Value<'_>],
        now: Millis,
        rng: &mut impl CryptoRng,
    ) -> Vec<Parcel> {
        let keys = self.berths.iter().map(|berth| (berth.entry.index, &berth.key)).collect();
        let header =
            Header::new(&self.cluster, self.decree.hash(), dealer.public(), custodian, now);
        deal(&header, dealer, &keys, values, rng)
    }
}

/// A custodian in one generation.
struct Held<'a> {
    generation: &'a Generation,
    index: ShareIndex,
    key: OpeningKey,
    /// The epochs in the files, by their hashes, which the sealed values bind.
    epochs: &'a BTreeMap<Hash, EpochPublic>,
}
