//! Reads the entries of a log page by page, and checks each page while the next one arrives.

use super::Problem;
use crate::witnesses::log::{LogEntry, Logs};
use quorate_audit::TreeHead;
use quorate_host::cores::spread;
use quorate_sdk::Error;
use quorate_witness::{Flaw, NodeLog, Timeline};
use std::{collections::BTreeMap, sync::Arc};

/// The check of all entries under one checkpoint.
pub(super) struct EntryCheck {
    pub(super) log: NodeLog,
    pub(super) tree: TreeHead,
    pub(super) timeline: Timeline,
    pub(super) signatures: bool,
}

/// The progress of an [`EntryCheck`].
#[derive(Default)]
pub(super) struct Checked {
    /// The number of entries that were read.
    pub(super) count: u64,
    /// The index at which reading has stopped.
    pub(super) end: u64,
    /// The index of the first entry that is flawed or was skipped.
    pub(super) first_problem: Option<u64>,
    pub(super) problems: Vec<Problem>,
    /// The number of entries with each flaw, and their first indices.
    flaws: BTreeMap<Flaw, (u64, Vec<u64>)>,
}

impl EntryCheck {
    /// Checks the entries from index `from` on.
    pub(super) async fn run(self, logs: &Logs, from: u64) -> Checked {
        let mut checked = Checked { end: from, ..Checked::default() };
        let size = self.tree.size;
        if from < size
            && let Err(error) = Arc::new(self).read(logs, &mut checked).await
        {
            // The text may come from a hostile party, and goes to terminals.
            let reason = error.to_string().replace(char::is_control, " ");
            checked.problems.push(Problem::Unread(checked.end..size, reason));
        }
        // Flaws that were found before a failed read are reported too.
        for (flaw, (count, first)) in std::mem::take(&mut checked.flaws) {
            checked.problems.push(Problem::Entries { flaw, count, first });
        }
        checked
    }

    async fn read(self: Arc<Self>, logs: &Logs, checked: &mut Checked) -> Result<(), Error> {
        // A node could hide entries by calling them archived, so they are never skipped silently.
        let first = logs.state(self.log.node).await?.first.min(self.tree.size);
        if first > checked.end {
            checked.problems.push(Problem::Archived(checked.end..first));
            checked.first_problem = Some(checked.end);
            checked.end = first;
        }
        let mut next = self.page(logs, checked.end).await;
        while let Some(page) = next? {
            checked.count += page.len() as u64;
            checked.end += page.len() as u64;
            let check = Arc::clone(&self);
            // The check runs on other threads during the next fetch, and is awaited after it.
            let flaws = tokio::task::spawn_blocking(move || check.flaws(&page));
            next = self.page(logs, checked.end).await;
            for (index, flaw) in flaws.await.expect("checking an entry does not panic") {
                // Indices ascend, so this keeps the lowest, from which the next run checks again.
                checked.first_problem.get_or_insert(index);
                let (count, first) = checked.flaws.entry(flaw).or_default();
                *count += 1;
                first.extend((first.len() < LISTED).then_some(index));
            }
        }
        Ok(())
    }

    /// Fetches entries that are proven under the checkpoint; `None` at its end.
    async fn page(&self, logs: &Logs, from: u64) -> Result<Option<Vec<LogEntry>>, Error> {
        if from >= self.tree.size {
            return Ok(None);
        }
        let page = logs.entries(self.log.node, &self.tree, from, PAGE).await?;
        // An empty page before the end would keep `read` at the same index forever.
        if page.is_empty() {
            return Err(Error::coordinator("the cluster", "sent an empty page of a log"));
        }
        Ok(Some(page))
    }

    fn flaws(&self, page: &[LogEntry]) -> Vec<(u64, Flaw)> {
        // Without the fingerprint, the check skips the clients' signatures.
        let cluster = self.signatures.then_some(&self.log.cluster);
        let flaw = |entry: &LogEntry| {
            Some((entry.index, self.timeline.check(entry.index, &entry.bytes, cluster).err()?))
        };
        spread(page, |_, entries| entries.iter().map(flaw).collect())
            .into_iter()
            .flatten()
            .collect()
    }
}

/// The most entries that a node sends at once.
const PAGE: u32 = 4096;

/// The most indices that a finding lists.
const LISTED: usize = 10;
