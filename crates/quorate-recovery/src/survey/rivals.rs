//! Decides between key versions that claim one name.
//!
//! A key that a recovery has lost may turn up after its name, or a version's number, was used again.
//! The one in service stays unless operators choose another. An *era* is the time between two
//! recoveries, named by its first roster version.

use super::{Judge, Survey, VersionId, last_recovery};
use quorate_types::{Cluster, KeyName, KeyRecord, KeyVersion, Millis, VerifiedKey, VerifiedOrder};
use std::collections::{BTreeMap, BTreeSet};

/// A key version that cannot come back together with some other of its name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rival {
    /// The key and the version.
    pub version: VersionId,
    /// The start of its certificate's hash, by which operators choose it.
    pub id: u64,
    /// The time of the order that created it.
    pub ordered_at: Millis,
    /// Whether today's cluster has it.
    pub is_current: bool,
    /// Whether the survey has it, and not its rivals.
    pub is_kept: bool,
}

/// A verified birth under a contested name.
pub(super) struct Claim {
    birth: VerifiedKey,
    id: u64,
    /// The era in which its key was created, if a first version is known.
    founded: Option<u32>,
    is_chosen: bool,
    is_current: bool,
    has_lost: bool,
}

/// Returns the claims to each name that may be contested, and removes the losers from `births`.
pub(super) fn contests(
    cluster: &Cluster,
    judge: &Judge,
    births: &mut Vec<KeyRecord>,
    chosen: &[u64],
) -> BTreeMap<KeyName, Vec<Claim>> {
    let mut first = BTreeMap::new();
    let mut contests: BTreeMap<KeyName, Vec<Claim>> = BTreeMap::new();
    for public in births.iter().map(|record| &record.certificate.public) {
        let is_second = *first.entry((&public.key, public.version)).or_insert(public) != public;
        if is_second || judge.adopts(&public.key) {
            contests.entry(public.key.clone()).or_default();
        }
    }
    for record in &*births {
        if let Some(claims) = contests.get_mut(&record.certificate.public.key)
            && claims.iter().all(|claim| *claim.birth.public() != record.certificate.public)
            && let Ok(birth) = record.verify(cluster)
        {
            let hash = record.certificate.hash();
            let id = u64::from_be_bytes(std::array::from_fn(|at| hash.0[at]));
            let is_chosen = chosen.contains(&id) && judge.birth(&birth);
            let is_current = judge.is_current(&birth);
            claims.push(Claim { birth, id, founded: None, is_chosen, is_current, has_lost: false });
        }
    }
    contests.values_mut().for_each(|claims| decide(cluster, claims));
    births.retain(|KeyRecord { certificate, .. }| {
        let mut claims = contests.get(&certificate.public.key).into_iter().flatten();
        !claims.any(|claim| claim.has_lost && *claim.birth.public() == certificate.public)
    });
    contests
}

/// Lets the best claim's key win, and within that key the best claim to each number.
fn decide(cluster: &Cluster, claims: &mut [Claim]) {
    let born = |claim: &Claim| era(cluster, claim.birth.order());
    claims.sort_by_key(|claim| (claim.version(), born(claim), claim.id));
    let firsts = claims.iter().filter(|claim| claim.version() == KeyVersion::FIRST);
    let foundings: BTreeSet<u32> = firsts.map(born).collect();
    // A key that has won its name back gets its later versions after its rival's creation.
    let current = claims.iter().find(|claim| claim.is_current).map(born);
    for claim in &mut *claims {
        let since = current.filter(|_| claim.is_current && claim.version() > KeyVersion::FIRST);
        claim.founded = foundings.range(..=since.unwrap_or(born(claim))).next_back().copied();
    }
    let best = claims.iter().map(Claim::rank).max();
    let winners = claims.iter().filter(|claim| Some(claim.rank()) == best);
    let keys: BTreeSet<_> = winners.map(|claim| claim.founded).collect();
    for rivals in claims.chunk_by_mut(|a, b| a.version() == b.version()) {
        let rank = |claim: &Claim| keys.contains(&claim.founded).then(|| claim.rank());
        let best = rivals.iter().filter_map(rank).max();
        rivals.iter_mut().for_each(|claim| claim.has_lost = best.is_none() || rank(claim) < best);
    }
}

impl Survey {
    /// Returns the versions that contest a name. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn rivals(&self) -> &[Rival] {
        &self.rivals
    }

    /// Lists the rivals for a name, and keeps the losers' orders away from the winner.
    pub(super) fn end_contest(&mut self, judge: &Judge, key: &KeyName, claims: &[Claim]) {
        for claim in claims.iter().filter(|own| claims.iter().any(|other| own.excludes(other))) {
            let (version, id, is_current) =
                ((key.clone(), claim.version()), claim.id, claim.is_current);
            let is_kept = !claim.has_lost && self.versions.contains_key(&version);
            let ordered_at = claim.birth.order().order().issued_at;
            self.rivals.push(Rival { version, id, ordered_at, is_current, is_kept });
        }
        let (lost, won): (Vec<&Claim>, Vec<&Claim>) = claims.iter().partition(|c| c.has_lost);
        if lost.is_empty() {
            return;
        }
        let is_about = |side: &[&Claim], order: &VerifiedOrder| side.iter().any(|c| c.owns(order));
        let in_service = won.iter().any(|claim| claim.is_current);
        let others = lost.iter().filter(|claim| won.iter().all(|w| w.founded != claim.founded));
        let mut eras: BTreeMap<u32, bool> =
            others.map(|claim| (era(&self.cluster, claim.birth.order()), false)).collect();
        // Former signers can invent a rival, which must not void the orders of a key in service.
        let own = (self.orders_of(key))
            .filter(|order| is_about(&won, order) || in_service && judge.is_sealed(&order.hash()));
        eras.extend(own.map(|order| (era(&self.cluster, order), true)));
        eras.extend(in_service.then(|| (last_recovery(&self.cluster, u32::MAX), true)));
        eras.insert(self.cluster.roster().version + 1, true);
        self.tenures.insert(key.clone(), eras);
        self.drop_orders(|_, order| is_about(&lost, order) && !is_about(&won, order));
    }
}

impl Claim {
    fn version(&self) -> KeyVersion {
        self.birth.public().version
    }

    fn rank(&self) -> (bool, bool) {
        (self.is_chosen, self.is_current)
    }

    fn excludes(&self, other: &Self) -> bool {
        self.id != other.id && (self.version() == other.version() || self.founded != other.founded)
    }

    /// Returns whether an order creates or moves this very version.
    fn owns(&self, order: &VerifiedOrder) -> bool {
        let public = self.birth.public();
        order.hash() == public.order
            || order.reshare().is_some_and(|to| to.name == public.key && public.is_moved_by(to))
    }
}

fn era(cluster: &Cluster, order: &VerifiedOrder) -> u32 {
    last_recovery(cluster, order.order().roster_version)
}
