//! The committees of new keys under the owner's rule (`docs/owner.md`).

use super::{Admin, AdminError};
use crate::backup::account::Backups;
use quorate_types::{Committee, KeyName};

impl Admin<'_> {
    /// Returns whether a committee would lose the key only with the owner's site, and a backup covers
    /// that loss. The rule itself makes a key depend on the site, so this needs no acknowledgement.
    ///
    /// The choice of the committee has just pinned the rule.
    pub(super) async fn excuses_site(
        &self,
        name: &KeyName,
        committee: &Committee,
    ) -> Result<bool, AdminError> {
        let (rule, cluster) = (self.operator.client().known_owner_rule(), self.operator.cluster());
        if !rule.is_some_and(|rule| rule.nodes.is_site_fragile(cluster.roster(), committee)) {
            return Ok(false);
        }
        if Box::pin(Backups::read_signed(self.operator, &[])).await.now_cover(name) {
            return Ok(true);
        }
        Err(AdminError::Invalid(format!(
            "the loss of the owner's site would destroy {name}, and no backup covers it: run \
             `quorate backup start`, or accept that with --acknowledge-fragile"
        )))
    }
}
