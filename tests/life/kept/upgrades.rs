//! Clusters that begin with an earlier release.

use super::passes;

#[test]
#[ignore = "long"]
fn cluster_of_the_last_release_is_upgraded_and_restored() {
    passes("upgrade");
}

#[test]
#[ignore = "long"]
fn last_release_completes_a_version_without_a_rule() {
    passes("upgrade-absentee");
}

#[test]
#[ignore = "long"]
fn last_release_lists_a_destroyed_key_as_pending() {
    passes("upgrade-destroyed");
}

#[test]
#[ignore = "long"]
fn move_keeps_the_terms_of_its_release() {
    passes("upgrade-absences");
}

#[test]
#[ignore = "long"]
fn a_feed_of_the_last_release_follows_a_recovery() {
    passes("feed-of-earlier-release");
}

#[test]
#[ignore = "long"]
fn the_last_release_finishes_an_unproven_plan_first() {
    passes("plan-after-unproven-plan-before-upgrade");
}
