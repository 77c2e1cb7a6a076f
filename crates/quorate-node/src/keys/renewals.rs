//! Finds the shares whose committees have an identity that has left the roster, and so keep its
//! renewal open. The same index shows the hybrid version whose seating renewals will use up first, and
//! the RSA keys whose pieces a recovery has brought back.

use super::Keys;
use crate::{
    journal::Journal,
    records::{self, Read, RecordError, Scan, tag},
    sync::lock,
};
use quorate_ceremony::Standing;
use quorate_recovery::has_saved_pieces;
use quorate_rpc::Fault;
use quorate_store::{Store, Tree};
use quorate_types::{
    Cluster, Committee, EpochPublic, Format,
    renewal_report::{FormerMember, MAX_FORMER, MAX_SAVED, RenewalReport, SeatingUse},
    share_proof::ShareId,
};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    path::PathBuf,
    sync::{Arc, Mutex, OnceLock},
};

/// What the node keeps for its reports.
pub(crate) struct Renewals {
    /// The folder in which a renewal leaves the old home. A node without a home has none.
    pub(crate) former_home: OnceLock<PathBuf>,
    journal: Arc<Journal>,
    index: Mutex<Option<Index>>,
}

impl Renewals {
    pub(crate) fn new(journal: Arc<Journal>) -> Self {
        Self { former_home: OnceLock::new(), journal, index: Mutex::default() }
    }

    /// Returns whether the predecessor's home is still there. Another process erases it.
    pub(crate) fn has_former_home(&self) -> bool {
        self.former_home.get().is_some_and(|folder| folder.try_exists().unwrap_or(true))
    }
}

/// Answers a canonical `RenewalQuery` with an attested `RenewalReport`. Blocks.
pub(crate) fn answer(keys: &Keys, question: &[u8]) -> Result<Vec<u8>, Fault> {
    let mut report = report(keys).map_err(|error| error.fault(&keys.local))?;
    report.has_former_home = keys.renewals.has_former_home();
    if report.former.len() > MAX_FORMER {
        return Err(Fault::unavailable("too many renewals are open to list them; move the keys"));
    }
    Ok(keys.local.attest(question, report).to_bytes())
}

/// Reports on the shares that the store has now. Only the first report of a process reads every version.
pub(crate) fn report(keys: &Keys) -> Read<RenewalReport> {
    let mut slot = lock(&keys.renewals.index);
    // The roster is read first, so that no share is missing which the node took under an older one.
    let (cluster, store) = (keys.local.cluster(), &*keys.local.store);
    if cluster.departed().is_empty() {
        return Ok(Index::default().report(&cluster));
    }
    let changed = keys.renewals.journal.take_versions();
    // After an error the slot is empty, and the next report reads everything again.
    let index = if let Some(mut index) = slot.take() {
        for place in changed {
            let standing = store.get(Tree::Records, &place)?;
            index.update(store, place, standing.as_ref().map(|bytes| &bytes[..]))?;
        }
        index
    } else {
        let mut index = Index::default();
        for record in Scan::new(store, Tree::Records, tag::EPOCHS) {
            let (place, standing) = record?;
            index.update(store, place, Some(&standing))?;
        }
        index
    };
    Ok(slot.insert(index).report(&cluster))
}

/// What a report needs of each version, whatever the roster is.
#[derive(Default)]
struct Index {
    versions: BTreeMap<Vec<u8>, Version>,
    /// Versions share few committees, so each is kept once.
    committees: HashSet<Arc<Committee>>,
}

struct Version {
    /// The shares that the node holds or awaits.
    shares: Box<[(ShareId, Arc<Committee>)]>,
    fullest_seating: Option<Box<SeatingUse>>,
    has_saved_pieces: bool,
}

impl Index {
    fn update(&mut self, store: &dyn Store, place: Vec<u8>, standing: Option<&[u8]>) -> Read<()> {
        self.versions.remove(&place);
        let Some(standing) = standing else { return Ok(()) };
        let epochs =
            Standing::from_bytes(standing).map_err(|_| RecordError::Damaged("standing"))?;
        let held = held_epochs(store, &place, &epochs)?;
        let fullest_seating = held.iter().filter_map(seating_use).min_by_key(SeatingUse::room);
        let has_saved_pieces = held.iter().any(has_saved_pieces);
        let held = held.into_iter().map(|public| (ShareId::from(&public), public.committee));
        let shares = held.chain(awaited(store, &place, &epochs)?).map(|(share, committee)| {
            let committee = committee.without_layer();
            let known = self.committees.get(&committee).cloned();
            let committee = known.unwrap_or_else(|| Arc::new(committee));
            self.committees.insert(Arc::clone(&committee));
            (share, committee)
        });
        let (shares, fullest_seating) = (shares.collect(), fullest_seating.map(Box::new));
        self.versions.insert(place, Version { shares, fullest_seating, has_saved_pieces });
        Ok(())
    }

    fn report(&mut self, cluster: &Cluster) -> RenewalReport {
        self.committees.retain(|committee| Arc::strong_count(committee) > 1);
        let mut former = BTreeMap::new();
        for version in self.versions.values() {
            let mut counted = BTreeSet::new();
            for (share, committee) in &version.shares {
                let members = committee.members().iter();
                for identity in
                    members.filter(|m| !cluster.names(m.index, &m.identity)).map(|m| m.identity)
                {
                    let first = || FormerMember { identity, versions: 0, example: share.clone() };
                    let entry = former.entry(*identity.as_bytes()).or_insert_with(first);
                    entry.versions += u32::from(counted.insert(identity));
                }
            }
        }
        let seatings = self.versions.values().filter_map(|v| v.fullest_seating.as_deref());
        let saved = self.versions.values().filter(|version| version.has_saved_pieces);
        let saved: BTreeSet<_> = saved.filter_map(|v| Some(&v.shares.first()?.0.key)).collect();
        RenewalReport {
            roster: cluster.roster_hash(),
            former: former.into_values().collect(),
            fullest_seating: seatings.min_by_key(|seating| seating.room()).cloned(),
            has_former_home: false,
            saved_pieces: saved.into_iter().take(MAX_SAVED).cloned().collect(),
        }
    }
}

/// Returns the epochs of all such shares in a store, and fails if any record cannot be read.
pub(crate) fn all_held(store: &dyn Store) -> Read<Vec<EpochPublic>> {
    let mut held = Vec::new();
    for record in Scan::new(store, Tree::Records, tag::EPOCHS) {
        let (place, bytes) = record?;
        let epochs = Standing::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
        held.extend(held_epochs(store, &place, &epochs)?);
    }
    Ok(held)
}

/// Returns the epochs of one version of which the node holds a share, served or pending.
fn held_epochs(store: &dyn Store, place: &[u8], epochs: &Standing) -> Read<Vec<EpochPublic>> {
    let mut held = Vec::new();
    for live in &epochs.live {
        let Some(epoch) = live.epoch else { continue };
        // Each attempt of a genesis has a secret of its own, which is no key unless it is served.
        if live.parent.is_some() || epochs.serves().any(|served| served == epoch) {
            held.extend(records::received_epoch(store, place, live.number)?);
        }
    }
    Ok(held)
}

/// Returns the committees of attempts that have brought no share yet, each with the current epoch.
/// Their ceremony keys open a share in any bundle that a thief has recorded.
pub(crate) fn awaited(
    store: &dyn Store,
    place: &[u8],
    epochs: &Standing,
) -> Read<Vec<(ShareId, Committee)>> {
    let mut awaited = Vec::new();
    for live in epochs.live.iter().filter(|live| live.epoch.is_none()) {
        let Some(current) = records::current_epoch(store, place)? else { break };
        let share = ShareId::from(&current);
        let committee = match live.parent {
            _ if live.number == current.epoch.number => Some(current.committee),
            Some(_) => records::ordered_in_attempt(store, place, live.number)?,
            None => None,
        };
        awaited.extend(committee.map(|committee| (share, committee)));
    }
    Ok(awaited)
}

fn seating_use(public: &EpochPublic) -> Option<SeatingUse> {
    Some(SeatingUse {
        key: public.key.clone(),
        version: public.version,
        holders: public.committee.seating()?.holders().len().try_into().ok()?,
        seats: public.committee.size().try_into().ok()?,
    })
}
