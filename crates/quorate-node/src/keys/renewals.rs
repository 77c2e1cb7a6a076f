//! Finds the shares whose committees have an identity that has left the roster, and so keep its
//! renewal open. The same pass finds the hybrid version whose seating renewals will use up first, and
//! the RSA keys whose pieces a recovery has brought back.

use super::{Keys, committees::has_dealt};
use crate::{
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
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Mutex, OnceLock},
};

/// What the node keeps for its reports.
#[derive(Default)]
pub(crate) struct Renewals {
    /// The folder in which a renewal leaves the old home. A node without a home has none.
    pub(crate) former_home: OnceLock<PathBuf>,
    /// The latest report, which takes a reading of every key, with the count of changes before it.
    latest: Mutex<Option<(u64, RenewalReport)>>,
}

impl Renewals {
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

/// Reports on the shares that the store has now.
pub(crate) fn report(keys: &Keys) -> Read<RenewalReport> {
    let mut latest = lock(&keys.renewals.latest);
    // The roster is read first, so that no share is missing which the node took under an older one.
    let cluster = keys.local.cluster();
    let changes = keys.committees.changes();
    if let Some((at, known)) = &*latest
        && (*at, known.roster) == (changes, cluster.roster_hash())
    {
        return Ok(known.clone());
    }
    let (report, is_moving) = read(&*keys.local.store, &cluster)?;
    // The count notices that a move begins or ends, but not each secret that comes or goes meanwhile.
    let is_settled = !is_moving && report.former.is_empty() && report.saved_pieces.is_empty();
    *latest = is_settled.then(|| (changes, report.clone()));
    Ok(report)
}

/// Returns the report, and whether the node takes part in an unfinished ceremony.
fn read(store: &dyn Store, cluster: &Cluster) -> Read<(RenewalReport, bool)> {
    let mut report = RenewalReport {
        roster: cluster.roster_hash(),
        former: Vec::new(),
        fullest_seating: None,
        has_former_home: false,
        saved_pieces: Vec::new(),
    };
    if cluster.departed().is_empty() {
        return Ok((report, false));
    }
    let (mut former, mut saved, mut is_moving) = (BTreeMap::new(), BTreeSet::new(), false);
    for record in Scan::new(store, Tree::Records, tag::EPOCHS) {
        let (place, bytes) = record?;
        let epochs = Standing::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
        is_moving |= has_dealt(&epochs);
        let mut counted = BTreeSet::new();
        let held = held_epochs(store, &place, &epochs)?;
        let seatings = report.fullest_seating.take().into_iter();
        let seatings = seatings.chain(held.iter().filter_map(seating_use));
        report.fullest_seating = seatings.min_by_key(SeatingUse::room);
        saved.extend(held.iter().filter(|held| has_saved_pieces(held)).map(|e| e.key.clone()));
        let held = held.into_iter().map(|public| (ShareId::from(&public), public.committee));
        for (share, committee) in held.chain(awaited(store, &place, &epochs)?) {
            let members = committee.members().iter();
            for member in members.filter(|member| !cluster.names(member.index, &member.identity)) {
                let identity = member.identity;
                let first = || FormerMember { identity, versions: 0, example: share.clone() };
                let entry = former.entry(*identity.as_bytes()).or_insert_with(first);
                entry.versions += u32::from(counted.insert(identity));
            }
        }
    }
    report.former = former.into_values().collect();
    report.saved_pieces = saved.into_iter().take(MAX_SAVED).collect();
    Ok((report, is_moving))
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
