//! The health of a key by its entry in a coordinator's list, which is unverified.

use super::KeySummary;
use quorate_quorum::holders::{Holders, Obstacles};

/// The health of a key, according to its entry in the list.
pub trait Hint {
    /// The versions that nodes report, ascending. Older ones count because their ciphertexts depend
    /// on them.
    fn versions(&self, obstacles: &Obstacles) -> Vec<VersionHint<'_>>;
    /// Returns whether the key should be served: it is not destroyed, and was created or may have
    /// been.
    fn is_expected(&self, obstacles: &Obstacles) -> bool;
    /// The number of nodes that may fail before some version is out of reach.
    fn spare(&self, obstacles: &Obstacles) -> i64;
    /// Returns whether a hybrid key has enough nodes to unwrap, and too few to wrap.
    fn is_read_only(&self, obstacles: &Obstacles) -> bool;
    /// Returns whether an operator should act.
    fn needs_attention(&self, obstacles: &Obstacles) -> bool;
}

impl Hint for KeySummary {
    fn versions(&self, obstacles: &Obstacles) -> Vec<VersionHint<'_>> {
        // Older nodes report no committee for older versions, which must not look like a loss.
        let older = self.older.iter().filter(|v| !v.committee.is_empty()).map(|v| VersionHint {
            version: v.version,
            epoch: v.epoch,
            threshold: v.threshold,
            committee: &v.committee,
            holders: Holders::from_list(v.threshold, &v.committee, &v.serving, obstacles),
            unsettled: &v.unsettled,
        });
        let newest = VersionHint {
            version: self.version,
            epoch: self.epoch,
            threshold: self.threshold,
            committee: &self.committee,
            holders: Holders::from_list(self.threshold, &self.committee, &self.serving, obstacles),
            unsettled: &self.unsettled,
        };
        older.chain([newest]).collect()
    }

    fn is_expected(&self, obstacles: &Obstacles) -> bool {
        let is_unheard = || self.versions(obstacles).iter().any(|v| v.holders.is_unheard());
        !self.is_destroyed() && (self.is_created() || is_unheard())
    }

    fn spare(&self, obstacles: &Obstacles) -> i64 {
        self.versions(obstacles).iter().map(|v| v.holders.spare()).min().unwrap_or(0)
    }

    fn is_read_only(&self, obstacles: &Obstacles) -> bool {
        let holders = Holders::from_list(self.threshold, &self.committee, &self.serving, obstacles);
        (self.threshold as usize..self.wrap_quorum()).contains(&holders.serving().count())
    }

    fn needs_attention(&self, obstacles: &Obstacles) -> bool {
        !self.is_created() || self.versions(obstacles).iter().any(VersionHint::needs_attention)
    }
}

/// The list's entry for one version.
pub struct VersionHint<'a> {
    /// The number of the version.
    pub version: u32,
    /// The number of its current epoch.
    pub epoch: u64,
    /// The threshold of that epoch.
    pub threshold: u32,
    /// The indices of its members.
    pub committee: &'a [u32],
    /// What each member is reported to hold.
    pub holders: Holders,
    /// The nodes at which a move has not ended.
    pub unsettled: &'a [u32],
}

impl VersionHint<'_> {
    /// Returns whether a member lacks its share, or a move has not ended.
    #[must_use]
    pub fn needs_attention(&self) -> bool {
        self.holders.missing().next().is_some() || !self.unsettled.is_empty()
    }
}
