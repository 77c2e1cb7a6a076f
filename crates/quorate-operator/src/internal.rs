//! Parts that the command uses one by one.

pub use crate::{
    backup::account::{Backups, KeyBackups},
    draft::{
        access::withdraw,
        batch::run_batch,
        chain::Chain,
        clients::{end_of_grants, find_client, grants},
        committee::{committee, receipts},
        deletions::{delete_versions, keep_versions, not_scheduled},
        hybrid::hybrid_committee,
        refreshes::{cannot_list, is_gap},
        rosters::{CheckedRoster, hash_prefix},
        rotations::next_rotation,
        values::{refuse_pending_deletion, sort_group, sort_state},
        versions::KeyOutline,
    },
    read::findings::{
        Known, age, facts, findings, identities, log_findings, of_keys as key_findings,
    },
    submit::execute::outdated,
    timing::{GRANT_EXPIRY_NOTICE, notice_horizon},
};
pub use quorate_sdk::internal::{draft, first_number};
