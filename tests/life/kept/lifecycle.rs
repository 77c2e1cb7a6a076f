//! Versions of keys, their deletion and their destruction.

use super::passes;

#[test]
#[ignore = "long"]
fn destroyed_keys_rule_delays_no_removal() {
    passes("rule-of-destroyed-key");
}

#[test]
#[ignore = "long"]
fn name_stays_reserved_after_a_destruction() {
    passes("reserved-after-destruction");
}

#[test]
#[ignore = "long"]
fn unsubmitted_deletion_hides_no_loss() {
    passes("unsubmitted-deletion");
}

#[test]
#[ignore = "long"]
fn sdk_follows_versions_and_aliases() {
    passes("sdk");
}

#[test]
#[ignore = "long"]
fn no_cached_data_key_outlives_its_key() {
    passes("reused-cache");
}

#[test]
#[ignore = "long"]
fn a_versions_date_passes_beside_a_stalled_key() {
    passes("stalled-date");
}

#[test]
#[ignore = "long"]
fn a_void_version_is_retired() {
    passes("void-version");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_still_needs_its_witnesses() {
    passes("overdue-witnesses");
}

#[test]
#[ignore = "long"]
fn a_key_is_chosen_by_a_living_version() {
    passes("choose-living");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_counts_in_proofs() {
    passes("overdue-proof");
}

#[test]
#[ignore = "long"]
fn a_destroyed_key_blocks_no_seal() {
    passes("sealed-destroyed");
}

#[test]
#[ignore = "long"]
fn a_destroyed_key_counts_in_no_proof() {
    passes("dead-committee");
}

#[test]
#[ignore = "long"]
fn a_destruction_outlasts_all_its_nodes() {
    passes("no-tombstone");
}

#[test]
#[ignore = "long"]
fn a_cancellation_revives_no_key_without_a_copy() {
    passes("uncopied");
}

#[test]
#[ignore = "long"]
fn a_destroyed_version_keeps_its_former_members() {
    passes("unrepaired");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_loses_half_of_its_members() {
    passes("overdue-halved");
}
