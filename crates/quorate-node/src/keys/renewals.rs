//! Finds the shares whose committees have an identity that has left the roster, and so keep its
//! renewal open. The same pass finds the hybrid version whose seating renewals will use up first.

use super::{Keys, committees::has_dealt};
use crate::{
    records::{self, Read, RecordError, Scan, tag},
    sync::lock,
};
use quorate_ceremony::Standing;
use quorate_rpc::Fault;
use quorate_store::{Store, Tree};
use quorate_types::{
    Cluster, EpochPublic, Format,
    renewal_report::{FormerMember, MAX_FORMER, RenewalReport, SeatingUse},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

/// The latest report, which takes a reading of every key, with the count of changes before it.
#[derive(Default)]
pub(crate) struct RenewalCache(Mutex<Option<(u64, RenewalReport)>>);

/// Answers a canonical `RenewalQuery` with an attested `RenewalReport`. Blocks.
pub(crate) fn answer(keys: &Keys, question: &[u8]) -> Result<Vec<u8>, Fault> {
    let report = report(keys).map_err(|error| error.fault(&keys.local))?;
    if report.former.len() > MAX_FORMER {
        return Err(Fault::unavailable("too many renewals are open to list them; move the keys"));
    }
    Ok(keys.local.attest(question, report).to_bytes())
}

/// Reports on the shares that the store has now.
pub(crate) fn report(keys: &Keys) -> Read<RenewalReport> {
    let mut latest = lock(&keys.renewals.0);
    // The roster is read first, so that no share is missing which the node took under an older one.
    let cluster = keys.local.cluster();
    let changes = keys.committees.changes();
    if let Some((at, known)) = &*latest
        && (*at, known.roster) == (changes, cluster.roster_hash())
    {
        return Ok(known.clone());
    }
    let (report, is_moving) = read(&*keys.local.store, &cluster)?;
    // The count notices that a move begins or ends, but not each share that arrives meanwhile.
    *latest = (!is_moving).then(|| (changes, report.clone()));
    Ok(report)
}

/// Returns the report, and whether the node takes part in an unfinished ceremony.
fn read(store: &dyn Store, cluster: &Cluster) -> Read<(RenewalReport, bool)> {
    let mut report =
        RenewalReport { roster: cluster.roster_hash(), former: Vec::new(), fullest_seating: None };
    if cluster.departed().is_empty() {
        return Ok((report, false));
    }
    let (mut former, mut is_moving) = (BTreeMap::new(), false);
    for record in Scan::new(store, Tree::Records, tag::EPOCHS) {
        let (place, bytes) = record?;
        let epochs = Standing::from_bytes(&bytes).map_err(|_| RecordError::Damaged("standing"))?;
        is_moving |= has_dealt(&epochs);
        let mut counted = BTreeSet::new();
        for public in held_epochs(store, &place, &epochs)? {
            let members = public.committee.members().iter();
            for member in members.filter(|member| !cluster.names(member.index, &member.identity)) {
                let identity = member.identity;
                let first = || FormerMember { identity, versions: 0, example: (&public).into() };
                let entry = former.entry(*identity.as_bytes()).or_insert_with(first);
                entry.versions += u32::from(counted.insert(identity));
            }
            let seatings = report.fullest_seating.take().into_iter().chain(seating_use(&public));
            report.fullest_seating = seatings.min_by_key(SeatingUse::room);
        }
    }
    report.former = former.into_values().collect();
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

fn seating_use(public: &EpochPublic) -> Option<SeatingUse> {
    Some(SeatingUse {
        key: public.key.clone(),
        version: public.version,
        holders: public.committee.seating()?.holders().len().try_into().ok()?,
        seats: public.committee.size().try_into().ok()?,
    })
}
