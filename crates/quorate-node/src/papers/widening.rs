//! Decides which backup orders have to wait for their cooling-off.

use super::Kept;
use crate::{cooling, local::Local};
use quorate_recovery::{BackupOrder, Decree, Decreed, Pattern};
use quorate_rpc::Fault;

impl Kept {
    /// Returns the milliseconds for which a decree has to wait: it names other custodians than the
    /// one that the node took last, or more keys.
    pub(crate) fn wait(&self, local: &Local, decree: &Decree) -> Result<u64, Fault> {
        let Decreed::Backup(after) = &decree.decreed else { return Ok(0) };
        let before = self.taken.and_then(|hash| self.papers.decree(&hash)?.backup());
        let is_within = |before: &BackupOrder| {
            before.generation == after.generation
                && after.coverage.patterns().iter().all(|pattern| covers(before, pattern))
        };
        if after.generation.is_none() || before.is_some_and(is_within) {
            return Ok(0);
        }
        Ok(cooling::waits(local)?.among(|key| after.coverage.includes(key)))
    }
}

fn covers(order: &BackupOrder, pattern: &Pattern) -> bool {
    if let Pattern::Key(name) = pattern {
        return order.coverage.includes(name);
    }
    order.coverage.patterns().iter().any(|own| match (own, pattern) {
        (Pattern::All, _) => true,
        (Pattern::Prefix(own), Pattern::Prefix(new)) => new.as_str().starts_with(own.as_str()),
        _ => false,
    })
}
