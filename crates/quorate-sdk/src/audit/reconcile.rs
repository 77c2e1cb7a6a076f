//! The comparison of clients' journals with the nodes' logs, one hour of the journals at a time.

use super::{Outcome, Reconciliation, UnloggedAnswer, Use, Uses, logs::Logs};
use crate::{
    client::Client,
    disk::journal::{HOUR, Journals},
    error::Error,
};
use quorate_types::{Hash, JournalRecord, KeyName, Member, Millis, uses::UseSelection};
use std::{collections::HashMap, ops::Range, path::PathBuf};

/// The keys and the period that a reconciliation covers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReconcileScope {
    /// Names or aliases. Empty for the journals' keys, and every use by the journals' clients.
    pub keys: Vec<KeyName>,
    /// The start of the period. The default is the time of the oldest record.
    pub since: Option<Millis>,
    /// The first time after the period.
    pub until: Option<Millis>,
}

/// The comparison of journals with the nodes' logs.
impl Client {
    /// Compares journals with the logs of all nodes. Each path is a journal's folder or one of its
    /// files. Clients may keep writing to them. Reading the files blocks the calling thread.
    ///
    /// # Errors
    /// [`Error::Io`] for an unreadable journal; [`Error::Invalid`] if the period is empty, or if
    /// neither journals nor scope name keys and a start; [`Error::Party`] if no log can be read.
    pub async fn reconcile(
        &self,
        journals: &[PathBuf],
        scope: &ReconcileScope,
    ) -> Result<Reconciliation, Error> {
        self.learn_nodes().await?;
        let mut comparison = Comparison::new(self, journals, scope).await?;
        // The end stays open by default, because a thief can date a request ahead.
        let (mut start, end) = (comparison.report.since, scope.until.unwrap_or(Millis(u64::MAX)));
        if start >= end {
            return Err(Error::Invalid("the period ends before it or the journals begin".into()));
        }
        while start < end {
            // Hours without records join the period before them.
            let next =
                comparison.journals.hour_after(start).map_or(end, |hour| Millis(hour * HOUR));
            comparison.compare(start..next.min(end)).await?;
            start = next;
        }
        comparison.require_keys().await?;
        Ok(Reconciliation { damaged: comparison.journals.damaged(), ..comparison.report })
    }
}

struct Comparison<'a> {
    client: &'a Client,
    scope: &'a ReconcileScope,
    journals: Journals,
    report: Reconciliation,
    /// The former identities whose logs could not be read.
    lost: Vec<quorate_crypto::PublicKey>,
}

impl<'a> Comparison<'a> {
    async fn new(
        client: &'a Client,
        paths: &[PathBuf],
        scope: &'a ReconcileScope,
    ) -> Result<Self, Error> {
        let cluster = client.cluster();
        let journals = Journals::open(paths, *cluster.fingerprint())?;
        // The scope defaults to the keys in the journals, from their earliest record on.
        let mut keys = if scope.keys.is_empty() { journals.keys.clone() } else { [].into() };
        for name in &scope.keys {
            keys.insert(client.logged_name(name).await?);
        }
        let since = scope.since.or(journals.clients.values().min().copied());
        let Some(since) = since.filter(|_| !keys.is_empty()) else {
            let text = "the journals have no record about this cluster; if that is right, name the keys and the start";
            return Err(Error::Invalid(text.into()));
        };
        let now = (client.0.clock)();
        let reads_all = client.reads_all_uses().await?;
        let report = Reconciliation {
            denied_keys: if reads_all { [].into() } else { keys.clone() },
            since,
            until: scope.until.map_or(now, |until| until.min(now)),
            keys,
            clients: journals.clients.clone(),
            reads_all,
            ..Reconciliation::default()
        };
        Ok(Self { client, scope, journals, report, lost: Vec::new() })
    }

    async fn compare(&mut self, period: Range<Millis>) -> Result<(), Error> {
        // The journals come first: every answer in them was logged before the logs are read.
        let mut requests = self.journals.requests(period.start)?;
        requests.retain(|_, record| {
            period.contains(&record.at) && self.report.keys.contains(&record.key)
        });
        self.report.requests += requests.len() as u64;
        for answer in requests.values().flat_map(|record| &record.answers) {
            if answer.receipt.is_none() {
                *self.report.without_receipt.entry(answer.node).or_default() += 1;
            }
        }
        // From logs to journals: every logged use needs a record that explains it.
        let mut selection = UseSelection::default();
        // A query names at most one key. For more, read all and let `concerns` filter.
        selection.key = self.report.keys.first().filter(|_| self.scope.keys.len() == 1).cloned();
        selection.client = (!self.report.reads_all).then(|| self.client.identity());
        selection.since = Some(period.start);
        selection.until = Some(period.end);
        let mut uses = Uses::new(self.client, selection, &super::UseFilter::default(), None);
        while let Some(batch) = uses.next_batch().await? {
            let mut unexplained = Vec::new();
            for used in batch {
                if let Some(record) = requests.get_mut(&used.id) {
                    self.report.matched += 1;
                    self.report.confirmed += remove_logged(record, &used);
                } else if self.concerns(&used) {
                    unexplained.push(used);
                }
            }
            self.classify(unexplained)?;
        }
        // From journals to logs: the answers that are left have shown no entry so far.
        self.find_unlogged(&mut uses.logs, requests).await;
        // Each period reads its own former logs. One that any could not read is a gap in the whole.
        self.lost.extend(uses.logs.lost());
        let departed = uses.logs.cluster.departed().into_iter().map(|node| node.identity);
        let kept: Vec<_> = departed.filter(|identity| !self.lost.contains(identity)).collect();
        let (since, until) = (Some(self.report.since), Some(self.report.until));
        self.report.departed = super::Departed::find(&uses.logs.cluster, since, until, &[], &kept);
        for unread in uses.unread() {
            // Each period reads the logs again. List each kind of failure once for a node.
            if !self.report.unread.iter().any(|known| {
                known.node == unread.node && known.is_proven_fault == unread.is_proven_fault
            }) {
                self.report.unread.push(unread);
            }
        }
        Ok(())
    }

    fn concerns(&self, used: &Use) -> bool {
        // A thief may use a key that the identity's owner never does.
        let client = used.tally.as_ref().map_or(used.client(), |tally| tally.party.identity());
        let is_own = client.is_some_and(|client| self.report.clients.contains_key(&client));
        self.report.keys.contains(&used.key) || (is_own && self.scope.keys.is_empty())
    }

    fn classify(&mut self, unexplained: Vec<Use>) -> Result<(), Error> {
        if !unexplained.is_empty() {
            // A running client may have sent these requests after its journal was read.
            self.journals.refresh()?;
        }
        for used in unexplained {
            if used.tally.is_some() {
                self.report.tallies.push(used);
                continue;
            }
            // Only an export has no request, and no journal records exports.
            let Some(request) = &used.request else {
                self.report.exports.push(used);
                continue;
            };
            if self.journals.contains(request.head.issued_at, &used.id)? {
                continue;
            }
            match self.report.clients.get(&request.head.client) {
                // A journal proves nothing about the time before its first record.
                Some(first) if used.at < *first => self.report.before_journal.push(used),
                // The client's key has signed a request that none of its journals contains.
                Some(_) => self.report.impersonated.push(used),
                None if used.outcome() == Outcome::Granted => self.report.foreign.push(used),
                None => self.report.attempts.push(used),
            }
        }
        Ok(())
    }

    /// Asks the nodes once more for the answers without an entry, and reports those that remain.
    async fn find_unlogged(&mut self, logs: &mut Logs, requests: HashMap<Hash, JournalRecord>) {
        let mut records: Vec<_> =
            requests.into_values().filter(|r| !r.answers.is_empty()).collect();
        records.sort_by_key(|record| record.at);
        let found = logs.find(records.iter().map(|r| (r.at, r.request)).collect(), 0).await;
        let cluster = &logs.cluster;
        for mut record in records {
            let used = found.get(&record.request);
            self.report.confirmed += used.map_or(0, |used| remove_logged(&mut record, used));
            // A client has asked only for its own entries.
            let is_visible =
                self.report.reads_all || record.client == self.client.identity() || used.is_some();
            let JournalRecord { request, at, key, operation, answers, .. } = record;
            for answer in answers {
                let node = answer.node;
                let member = cluster
                    .entry_of(&node)
                    .map(|entry| Member { index: entry.index, identity: node });
                // A missing entry is a finding only if the reader could have seen it.
                if !is_visible || !member.is_some_and(|member| logs.covers(&member, at)) {
                    *self.report.unchecked.entry(node).or_default() += 1;
                    continue;
                }
                // Anyone can write a journal, so a receipt is verified again before it is a proof.
                let receipt = answer.receipt.filter(|r| {
                    r.request == request && r.verify(cluster.fingerprint(), &node).is_ok()
                });
                self.report.unlogged.push(UnloggedAnswer {
                    node,
                    request,
                    at,
                    key: key.clone(),
                    operation,
                    receipt,
                });
            }
        }
    }

    /// Fails for a name in the scope that no key has, which a search over all keys would not notice.
    async fn require_keys(&self) -> Result<(), Error> {
        for key in self.report.keys.iter().filter(|_| !self.scope.keys.is_empty()) {
            let mut selection = UseSelection::default();
            selection.key = Some(key.clone());
            // The cursor is not needed. This query only shows whether nodes know the key.
            match Logs::new(self.client, selection).end().await {
                // The key is among the denied ones.
                Err(error) if error.is_denied() && !self.report.reads_all => {}
                other => drop(other?),
            }
        }
        Ok(())
    }
}

/// Removes the answers that their nodes have logged at the promised index, and counts them.
fn remove_logged(record: &mut JournalRecord, used: &Use) -> u64 {
    let before = record.answers.len();
    // Without a receipt no index was promised, so any grant by that node counts.
    record.answers.retain(|answer| {
        !used.entries.iter().any(|entry| {
            entry.is_granted()
                && entry.identity == answer.node
                && answer.receipt.as_ref().is_none_or(|receipt| receipt.index == entry.index)
        })
    });
    (before - record.answers.len()) as u64
}
