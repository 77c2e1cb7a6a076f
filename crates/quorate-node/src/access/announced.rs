//! The grants and groups that wait for their cooling-off.

use crate::{cooling, local::Local};
use quorate_board::Sheet;
use quorate_types::{Action, GroupName, Hash, Order, SetAccess, SetGroup};

/// The announced orders about values, each with the hash of its announcement.
pub(crate) struct Announced(Vec<(Hash, Order)>);

impl Announced {
    pub(crate) fn new(sheet: &Sheet) -> Self {
        let orders = sheet.0.iter().filter_map(|(hash, held)| Some((*hash, held.posting.order()?)));
        let revising = orders.filter(|(_, order)| order.action.revises().is_some());
        Self(revising.map(|(hash, order)| (hash, order.clone())).collect())
    }

    /// Returns the grants that keys may be about to get, also vetoed ones: a veto may have missed
    /// the peers that this node would follow.
    pub(crate) fn grants(&self, local: &Local) -> Vec<&SetAccess> {
        let now = local.now().wall;
        let grants = self.0.iter().filter_map(|(_, order)| match &order.action {
            Action::SetAccess(access) if now <= order.expires_at => Some(access),
            _ => None,
        });
        grants.collect()
    }

    /// Returns a group's revisions after `applied` that can still take effect here.
    pub(crate) fn groups(&self, local: &Local, name: &GroupName, applied: u64) -> Vec<&SetGroup> {
        let groups = self.0.iter().filter_map(|(hash, order)| {
            let Action::SetGroup(group) = &order.action else { return None };
            let is_open = group.name == *name
                && group.revision > applied
                && order.roster_hash == local.cluster().roster_hash()
                && local.now().wall <= order.expires_at
                && !cooling::has_met_veto(local, hash);
            is_open.then_some(group)
        });
        groups.collect()
    }
}
