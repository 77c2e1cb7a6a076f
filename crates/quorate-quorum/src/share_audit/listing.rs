//! Merges the nodes' lists into one page of certified epochs.

use super::{ShareAuditor, invalid_answer};
use quorate_rpc::Fault;
use quorate_types::{
    Cluster, EpochPublic, KeyName, KeyRecord, KeyVersion,
    share_proof::{ShareId, ShareQuery, ShareReport},
};
use std::collections::BTreeMap;
use tokio::task::{JoinSet, yield_now};

/// The newest certified epoch of each key version.
type Epochs = BTreeMap<(KeyName, KeyVersion), EpochPublic>;

impl ShareAuditor {
    /// Lists the epochs after a cursor, and returns the next cursor with them.
    pub(super) async fn list(
        &mut self,
        after: Option<ShareId>,
    ) -> Result<(Epochs, Option<ShareId>), Fault> {
        let query = ShareQuery::List {
            nonce: self.asker.nonce,
            only: self.only.clone(),
            after: after.clone(),
        };
        // Each node knows only its own keys, so ask all of them for the same page.
        let mut calls = JoinSet::new();
        for node in self.responsive() {
            let asker = self.asker.clone();
            let query = query.clone();
            calls.spawn(async move { (node, asker.ask(node, &query).await) });
        }
        // Merge the pages, and note where each one ends.
        let mut epochs = Epochs::new();
        let mut ends = Vec::new();
        for (node, report) in calls.join_all().await {
            match self.merge(&mut epochs, report, after.as_ref()).await {
                Ok(end) => ends.push(end),
                Err(fault) => drop(self.audit.silent.insert(node, fault)),
            }
        }
        if ends.is_empty() {
            return Err(self.audit.silent.values().next().cloned().unwrap_or_else(invalid_answer));
        }
        // Beyond the shortest unfinished list, its node could know keys that the others lack.
        let next = ends.into_iter().flatten().min();
        if let Some(end) = &next {
            epochs.retain(|(key, version), _| (key, *version) <= (&end.key, end.version));
        }
        Ok((epochs, next))
    }

    /// Adds a node's list, and returns its last entry if more follow.
    async fn merge(
        &self,
        epochs: &mut Epochs,
        report: Result<ShareReport, Fault>,
        after: Option<&ShareId>,
    ) -> Result<Option<ShareId>, Fault> {
        let ShareReport::Listed { records, has_more } = report? else {
            return Err(invalid_answer());
        };
        let mut last = None;
        for record in records {
            let share = ShareId::from(&record.certificate.public);
            // Only certified keys beyond the cursor count, so no node can keep the audit running.
            let is_asked = after.is_none_or(|a| (&a.key, a.version) < (&share.key, share.version))
                && self.only.as_ref().is_none_or(|only| *only == share.key);
            if !is_asked || !add(epochs, &self.asker.cluster, record) {
                return Err(invalid_answer());
            }
            last = Some(share);
            // A page has thousands of signatures, and a coordinator relays requests meanwhile.
            yield_now().await;
        }
        Ok(last.filter(|_| has_more))
    }
}

/// Keeps a record's epoch unless it is known or superseded. Returns `false` if it is invalid.
fn add(epochs: &mut Epochs, cluster: &Cluster, record: KeyRecord) -> bool {
    let public = &record.certificate.public;
    let place = (public.key.clone(), public.version);
    // Most nodes list the same epoch, whose signatures are then verified only once.
    if epochs.get(&place).is_some_and(|known| known.epoch >= public.epoch) {
        return true;
    }
    let is_valid = record.verify_epoch(cluster).is_ok();
    if is_valid {
        epochs.insert(place, record.certificate.public);
    }
    is_valid
}
