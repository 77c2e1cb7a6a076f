//! Interprets a coordinator's list of keys. The list is unverified, so the results are only hints.

use quorate_client::KeySummary;

/// The health of a key, according to its entry in the list.
pub(crate) trait Hint {
    /// The versions that nodes report, ascending. Older ones count because their ciphertexts depend
    /// on them.
    fn versions(&self) -> Vec<VersionHint<'_>>;
    /// The number of nodes that may fail before some version is out of reach.
    fn spare(&self) -> i64;
    /// Returns whether an operator should act.
    fn needs_attention(&self) -> bool;
}

impl Hint for KeySummary {
    fn versions(&self) -> Vec<VersionHint<'_>> {
        // Older nodes report no committee for older versions, which must not look like a loss.
        let older = self.older.iter().filter(|v| !v.committee.is_empty()).map(|v| VersionHint {
            version: v.version,
            epoch: v.epoch,
            threshold: v.threshold,
            committee: &v.committee,
            serving: &v.serving,
            unsettled: &v.unsettled,
        });
        let newest = VersionHint {
            version: self.version,
            epoch: self.epoch,
            threshold: self.threshold,
            committee: &self.committee,
            serving: &self.serving,
            unsettled: &self.unsettled,
        };
        older.chain([newest]).collect()
    }

    fn spare(&self) -> i64 {
        self.versions().iter().map(VersionHint::spare).min().unwrap_or(0)
    }

    fn needs_attention(&self) -> bool {
        self.state != "active" || self.versions().iter().any(VersionHint::needs_attention)
    }
}

/// The list's entry for one version.
pub(crate) struct VersionHint<'a> {
    pub(crate) version: u32,
    pub(crate) epoch: u64,
    pub(crate) threshold: u32,
    pub(crate) committee: &'a [u32],
    serving: &'a [u32],
    pub(crate) unsettled: &'a [u32],
}

impl VersionHint<'_> {
    /// Counts the members that report serving this version.
    pub(crate) fn serving(&self) -> usize {
        // Only members hold shares of this epoch, whatever another node reports.
        self.serving.iter().filter(|n| self.committee.contains(n)).count()
    }

    pub(crate) fn spare(&self) -> i64 {
        i64::try_from(self.serving()).unwrap_or(i64::MAX) - i64::from(self.threshold)
    }

    /// The members that do not serve this version.
    pub(crate) fn missing(&self) -> impl Iterator<Item = u32> + '_ {
        self.committee.iter().copied().filter(|n| !self.serving.contains(n))
    }

    pub(crate) fn needs_attention(&self) -> bool {
        self.missing().next().is_some() || !self.unsettled.is_empty()
    }
}
