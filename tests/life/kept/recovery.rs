//! Backups, rescues from disks, and restores.

use super::passes;

#[test]
#[ignore = "long"]
fn advice_ends_a_schedule_that_recovery_skipped() {
    passes("skipped");
}

#[test]
#[ignore = "long"]
fn file_that_omits_a_paused_backup_applies() {
    passes("spent-backup");
}

#[test]
#[ignore = "long"]
fn schedule_outlasts_a_renewal_whose_node_is_rescued() {
    passes("renewed");
}

#[test]
#[ignore = "long"]
fn files_bring_back_what_a_rescue_ended() {
    passes("planned");
}

#[test]
#[ignore = "long"]
fn rsa_ciphertexts_outlast_renewal_and_restore() {
    passes("rsa");
}

#[test]
#[ignore = "long"]
fn veto_of_a_move_stops_a_rescued_schedule() {
    passes("vetoed-move-rescued");
}

#[test]
#[ignore = "long"]
fn lifted_freeze_stays_lifted_after_recoveries() {
    passes("lifted-freeze");
}

#[test]
#[ignore = "long"]
fn late_disks_revive_no_ended_rule() {
    passes("late-ended-rule");
}

#[test]
#[ignore = "long"]
fn renewal_after_a_recovery_minds_a_frozen_member() {
    passes("recovered-frozen");
}

#[test]
#[ignore = "long"]
fn restore_drops_restrictions_that_had_ended() {
    passes("ended-restrictions");
}

#[test]
#[ignore = "long"]
fn backup_of_no_key_is_not_safe() {
    passes("empty-backup");
}

#[test]
#[ignore = "long"]
fn confirmation_misses_no_withdrawal_that_was_applied() {
    passes("regranted-in-recovery");
}

#[test]
#[ignore = "long"]
fn late_disk_brings_a_lost_key_back() {
    passes("late-disk");
}

#[test]
#[ignore = "long"]
fn backup_of_an_earlier_roster_is_restored() {
    passes("earlier-roster");
}

#[test]
#[ignore = "long"]
fn restore_has_the_absences_of_its_backup() {
    passes("restored-absences");
}

#[test]
#[ignore = "long"]
fn recovered_rsa_key_keeps_its_absences() {
    passes("recovered-rsa");
}

#[test]
#[ignore = "long"]
fn creation_after_the_backup_reserves_no_name() {
    passes("unborn-restored");
}

#[test]
#[ignore = "long"]
fn mistyped_backup_outlasts_a_recovery() {
    passes("mistyped-recovered");
}

#[test]
#[ignore = "long"]
fn freeze_of_a_former_operator_outlasts_two_recoveries() {
    passes("frozen-twice-recovered");
}

#[test]
#[ignore = "long"]
fn second_of_two_lost_keys_of_one_name_returns() {
    passes("twice-lost");
}

#[test]
#[ignore = "long"]
fn rescue_reads_a_former_home() {
    passes("former-home");
}

#[test]
#[ignore = "long"]
fn feed_skips_no_order_after_a_recovery() {
    passes("recovered-feed");
}

#[test]
#[ignore = "long"]
fn history_outlives_renewals_replacement_and_restore() {
    passes("history");
}

#[test]
#[ignore = "long"]
fn coordinators_and_gateway_follow_a_recovery() {
    passes("failover");
}

#[test]
#[ignore = "long"]
fn returning_coordinator_gets_the_roster_of_a_recovery() {
    passes("missed-recovery");
}

#[test]
#[ignore = "long"]
fn restore_obeys_a_sealed_grant() {
    passes("sealed-gain");
}

#[test]
#[ignore = "long"]
fn operators_drop_a_joiners_rule_in_a_recovery() {
    passes("guard-recovered");
}

#[test]
#[ignore = "long"]
fn plan_sees_a_key_whose_chain_a_recovery_began_anew() {
    passes("unchained");
}

#[test]
#[ignore = "long"]
fn recovery_ends_although_a_version_is_destroyed() {
    passes("unchained-schedule");
}

#[test]
#[ignore = "long"]
fn custody_has_the_grants_that_a_restore_brings_back() {
    passes("lost-pin");
}

#[test]
#[ignore = "long"]
fn overtaken_end_of_backups_is_not_advised() {
    passes("overtaken-backup-stop");
}

#[test]
#[ignore = "long"]
fn later_operator_repeats_a_recovery() {
    passes("later-operator-repeats-run");
}

#[test]
#[ignore = "long"]
fn few_disks_list_an_ended_rule_again() {
    passes("ended-rule-few-disks");
}

#[test]
#[ignore = "long"]
fn rescue_disables_a_key_whose_deletion_is_unproven() {
    passes("rescued-overdue-deletion");
}

#[test]
#[ignore = "long"]
fn confirmation_without_keys_to_enable_is_complete() {
    passes("confirm-without-keys");
}

#[test]
#[ignore = "long"]
fn restore_disables_a_version_whose_deletion_is_unproven() {
    passes("restored-deleted-version");
}

#[test]
#[ignore = "long"]
fn adopted_key_keeps_its_cooling_off() {
    passes("namesakes-cooling-off");
}

#[test]
#[ignore = "long"]
fn rescue_brings_an_overdue_version_back() {
    passes("rescued-overdue-version");
}

#[test]
#[ignore = "long"]
fn restore_obeys_a_later_cancellation() {
    passes("cancelled-after-backup");
}

#[test]
#[ignore = "long"]
fn later_recovery_reserves_a_freed_name() {
    passes("freed-name-reserved");
}

#[test]
#[ignore = "long"]
fn late_find_needs_another_confirmation() {
    passes("late-find-confirmed");
}

#[test]
#[ignore = "long"]
fn restore_doubts_a_deletion_with_a_signed_cancellation() {
    passes("signed-cancellation");
}

#[test]
#[ignore = "long"]
fn too_few_disks_prove_no_swap_of_members() {
    passes("unproven-join");
}

#[test]
#[ignore = "long"]
fn restore_obeys_the_proven_end_of_the_owners_rule() {
    passes("owner-ended-by-leaver");
}

#[test]
#[ignore = "long"]
fn restore_disables_its_only_version() {
    passes("only-version");
}

#[test]
#[ignore = "long"]
fn recovery_may_obey_a_namesakes_withdrawal() {
    passes("namesake-withdrawal");
}

#[test]
#[ignore = "long"]
fn second_rescue_leaves_an_overdue_version_out() {
    passes("overdue-twice");
}

#[test]
#[ignore = "long"]
fn repeated_run_doubts_an_overdue_key() {
    passes("repeated-overdue");
}

#[test]
#[ignore = "long"]
fn restore_obeys_the_proven_end_of_the_refresh_rule() {
    passes("refresh-ended-by-leaver");
}

#[test]
#[ignore = "long"]
fn repeated_run_proves_a_revived_version() {
    passes("repeated-overdue-version");
}

#[test]
#[ignore = "long"]
fn revoked_client_keeps_its_pin_of_a_lost_key() {
    passes("pin-of-a-namesake");
}

#[test]
#[ignore = "long"]
fn a_lost_key_wraps_under_no_namesake() {
    passes("reused-wrap");
}

#[test]
#[ignore = "long"]
fn a_restore_keeps_a_keys_cooling_off() {
    passes("restored-wait");
}

#[test]
#[ignore = "long"]
fn a_restore_may_know_later_absences() {
    passes("later-absences");
}

#[test]
#[ignore = "long"]
fn the_rule_refreshes_a_recovered_key_without_a_member() {
    passes("rule-after-recovery");
}

#[test]
#[ignore = "long"]
fn an_adopted_key_still_lacks_its_lost_version() {
    passes("adopted-in-part");
}

#[test]
#[ignore = "long"]
fn a_move_meets_a_schedule_from_before_a_recovery() {
    passes("former-overdue");
}

#[test]
#[ignore = "long"]
fn a_second_recovery_keeps_a_versions_date() {
    passes("first-date");
}

#[test]
#[ignore = "long"]
fn a_plan_ends_a_schedule_from_before_a_recovery() {
    passes("former-ended");
}

#[test]
#[ignore = "long"]
fn unrefreshed_rsa_key_keeps_the_recoverys_order() {
    passes("rsa-unrefreshed");
}

#[test]
#[ignore = "long"]
fn used_up_schedule_is_not_paused_after_a_rescue() {
    passes("outsider-schedule");
}

#[test]
#[ignore = "long"]
fn a_version_that_a_restore_left_out_meets_an_outage() {
    passes("left-out-version-in-outage");
}

#[test]
#[ignore = "long"]
fn a_restore_brings_back_only_a_version_that_awaits_deletion() {
    passes("last-version-doomed");
}

#[test]
#[ignore = "long"]
fn paused_backups_are_renewed_at_a_new_node() {
    passes("backups-renewed-at-newcomer");
}

#[test]
#[ignore = "long"]
fn a_destroyed_rsa_version_is_lost_after_a_rescue() {
    passes("destroyed-rsa-version-after-rescue");
}

#[test]
#[ignore = "long"]
fn a_plan_renews_paused_backups_at_a_new_node() {
    passes("backups-planned-at-newcomer");
}

#[test]
#[ignore = "long"]
fn client_that_a_recovery_revokes_is_frozen_by_its_key() {
    passes("freeze-after-signed-revocation");
}

#[test]
#[ignore = "long"]
fn restore_keeps_its_signers_restrictions() {
    passes("remembered-restrictions");
}

#[test]
#[ignore = "long"]
fn restore_keeps_a_restriction_whose_last_signer_has_left() {
    passes("shared-restrictions");
}

#[test]
#[ignore = "long"]
fn restore_leaves_one_copy_of_its_authors_freeze() {
    passes("authors-part-of-a-freeze");
}

#[test]
#[ignore = "long"]
fn signers_of_a_recovery_agree_on_a_withdrawn_freeze() {
    passes("withdrawn-freeze-in-a-backup");
}

#[test]
#[ignore = "long"]
fn a_client_is_frozen_between_confirmations() {
    passes("frozen-between-confirmations");
}
