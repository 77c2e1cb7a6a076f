//! A recovery as a dealer sees it: an old disk's administrator, or a custodian.

use super::{Berth, Draft, PlanError, berth, only, orders};
use crate::{
    backup::{Generation, Paper, Seed},
    decree::{DecreeError, RecoveryOrder, VerifiedDecree},
    parcel::{Address, Header, Opener, Parcel, Share, Value, deal},
    remains::Remains,
    survey::VersionId,
};
use quorate_crypto::{IdentityKey, PublicKey, ShareIndex};
use quorate_types::{Action, Cluster, Hash, Millis, Order};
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
    moves: BTreeMap<VersionId, ([u8; 32], Address)>,
}

impl Consent {
    /// Verifies a plan's file with its signatures. The dealer has yet to compare [`Self::cluster`] with
    /// what it knows.
    ///
    /// # Errors
    /// [`ConsentError::Plan`], [`ConsentError::Time`].
    pub fn read(files: &Remains, now: Millis) -> Result<Self, ConsentError> {
        let draft: Draft = only(files).ok_or(PlanError::NoPlan)?;
        let before = draft.follows(files).ok_or(PlanError::NoPlan)?;
        let (cluster, decree) = draft.verify(&before, &draft.signatures(&before, files))?;
        decree.decree().check_fresh(now)?;
        let order = decree.recovery().ok_or(PlanError::NoPlan)?.clone();
        let (berths, moves) =
            (berth::new_ones(&before, files), files.all().collect::<Vec<Order>>());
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
            Some(((to.name, to.version), (to.public_key, address)))
        });
        Ok(Self { cluster, decree, order, berths, moves: moves.collect() })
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
        let value = |share: &Share| {
            let (public_key, to) =
                self.moves.get(&(share.public.key.clone(), share.public.version))?;
            share.to_value(&node.public(), to).filter(|_| public_key == share.public.public_key())
        };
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
        let (generation, index) = self.generation_of(seed, files)?;
        let (occasion, key) = (generation.hash(), seed.opening_key());
        let is_backup = |parcel: &Parcel| {
            parcel.body().header.occasion == occasion
                && parcel.belongs_to(&self.cluster)
                && self.cluster.entry_of(parcel.author()).is_some()
        };
        let (mut values, mut faulty) = (BTreeMap::new(), BTreeSet::new());
        let mut refusal = ConsentError::NoBackup(generation.number());
        for parcel in files.all().filter(is_backup) {
            // The capsule binds the header, so nobody can make a parcel look older than it is.
            let Header { roster_version, roster_hash, .. } = parcel.body().header;
            if self.cluster.roster_at(roster_version).map(|(_, hash)| hash) != Some(roster_hash) {
                refusal = ConsentError::OtherRosters(roster_version);
                continue;
            }
            let opener = Opener::from_parcel(&parcel, index, &key);
            for piece in &parcel.body().pieces {
                let share = piece.share.clone();
                let Some((_, to)) = self.moves.get(&(share.key.clone(), share.version)) else {
                    continue;
                };
                // A node can name another's share, and must not displace that node's own piece.
                let id = (share.clone(), *parcel.author());
                match opener.open_piece(piece, generation.threshold()) {
                    Some(secret) => {
                        drop(values.insert(id, Value { share, suite: piece.suite, secret, to }))
                    }
                    None => drop(faulty.insert(*parcel.author())),
                }
            }
        }
        if values.is_empty() && faulty.is_empty() {
            return Err(refusal);
        }
        let values: Vec<_> = values.into_values().collect();
        Ok((self.deal(&seed.signing_key(), Some((occasion, index)), &values, now, rng), faulty))
    }

    fn generation_of(
        &self,
        seed: &Seed,
        files: &Remains,
    ) -> Result<(Generation, ShareIndex), ConsentError> {
        let generation = |paper| match paper {
            Paper::Decree(signed) => {
                VerifiedDecree::verify(&self.cluster, &signed).ok()?.backup()?.generation.clone()
            }
            Paper::Note(_) => None,
        };
        let generations: Vec<Generation> = files.all().filter_map(generation).collect();
        let dealt: BTreeSet<Hash> = files.all().map(|p: Parcel| p.body().header.occasion).collect();
        let own = generations.iter().filter_map(|g| Some((g.clone(), g.index_of(&seed.public())?)));
        own.max_by_key(|(g, _)| (dealt.contains(&g.hash()), g.number())).ok_or_else(|| {
            let numbers: BTreeSet<u32> = generations.iter().map(Generation::number).collect();
            ConsentError::OtherSeed(numbers.into_iter().collect())
        })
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
