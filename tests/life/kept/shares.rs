//! Refreshes, reshares, repairs and rotations, by order or by schedule.

use super::passes;

#[test]
#[ignore = "long"]
fn a_forbidden_schedule_stops_no_move() {
    passes("forbidden");
}

#[test]
#[ignore = "long"]
fn key_born_without_a_node_is_completed() {
    passes("absent");
}

#[test]
#[ignore = "long"]
fn refresh_rule_completes_a_holders_key() {
    passes("holder-completed");
}

#[test]
#[ignore = "long"]
fn holders_key_awaits_an_ordered_repair() {
    passes("holder-repaired");
}

#[test]
#[ignore = "long"]
fn veto_of_a_move_stops_its_schedule() {
    passes("vetoed-move");
}

#[test]
#[ignore = "long"]
fn unfinished_reshare_excuses_no_missing_spare() {
    passes("stalled-spare");
}

#[test]
#[ignore = "long"]
fn rsa_rotation_outlasts_its_cooling_off() {
    passes("rsa-cooled");
}

#[test]
#[ignore = "long"]
fn key_that_awaits_deletion_is_refreshed_but_not_rotated() {
    passes("awaits-deletion");
}

#[test]
#[ignore = "long"]
fn destroyed_key_counts_for_the_highest_threshold() {
    passes("destroyed-threshold");
}

#[test]
#[ignore = "long"]
fn scheduled_refresh_leaves_a_member_out() {
    passes("scheduled-absence");
}

#[test]
#[ignore = "long"]
fn schedule_is_repeated_and_a_groups_grant_expires() {
    passes("group-grant-expires");
}

#[test]
#[ignore = "long"]
fn a_due_move_awaits_the_end_of_a_halt() {
    passes("overdue-halt");
}

#[test]
#[ignore = "long"]
fn a_due_move_awaits_a_members_thaw() {
    passes("overdue-freeze");
}

#[test]
#[ignore = "long"]
fn a_due_move_outlasts_a_deletion() {
    passes("overdue-move");
}

#[test]
#[ignore = "long"]
fn a_destroyed_version_holds_up_no_move() {
    passes("destroyed-move");
}

#[test]
#[ignore = "long"]
fn the_rule_refreshes_every_version() {
    passes("rule-versions");
}

#[test]
#[ignore = "long"]
fn a_refresh_after_a_halt_leaves_out_an_offline_member() {
    passes("halted-refresh");
}

#[test]
#[ignore = "long"]
fn a_repair_waits_for_an_overdue_keys_member() {
    passes("overdue-repair");
}

#[test]
#[ignore = "long"]
fn a_forbidden_schedule_stays_behind_a_move() {
    passes("owner-schedule");
}

#[test]
#[ignore = "long"]
fn repair_refreshes_every_key_of_the_node() {
    passes("repair-of-all");
}

#[test]
#[ignore = "long"]
fn rotated_rsa_key_claims_no_unsigned_schedule() {
    passes("rsa-scheduled");
}

#[test]
#[ignore = "long"]
fn schedules_of_three_versions_are_submitted_in_sequence() {
    passes("three-schedules");
}

#[test]
#[ignore = "long"]
fn a_halt_holds_up_the_schedule_of_a_disabled_key() {
    passes("halted-schedule-of-disabled-key");
}

#[test]
#[ignore = "long"]
fn share_status_advises_an_ended_schedule() {
    passes("ended-schedule-in-share-status");
}

#[test]
#[ignore = "long"]
fn the_rule_goes_on_after_a_failed_refresh() {
    passes("rule-finishes-refresh");
}

#[test]
#[ignore = "long"]
fn the_rule_finishes_reshares_once_nodes_return() {
    passes("rule-finishes-reshares");
}

#[test]
#[ignore = "long"]
fn a_schedule_goes_on_after_a_failed_repair() {
    passes("schedule-finishes-repair");
}

#[test]
#[ignore = "long"]
fn a_new_version_has_the_ordered_threshold() {
    passes("rotation-keeps-terms");
}

#[test]
#[ignore = "ci"]
fn a_repair_that_misses_its_node_fails() {
    passes("missed-repair");
}

#[test]
#[ignore = "long"]
fn an_absence_that_counts_once_does_not_stay() {
    passes("allowed-once");
}

#[test]
#[ignore = "long"]
fn the_rule_finishes_a_reshare_despite_lost_connections() {
    passes("rule-retries-soon");
}
