//! Replays the files of `steps/`, which random lives seldom reach. Most have once shown a fault.

use crate::{generator, model, run};
use std::{fs, path::PathBuf};

#[test]
#[ignore = "long"]
fn advice_ends_a_schedule_that_recovery_skipped() {
    passes("skipped");
}

#[test]
#[ignore = "long"]
fn a_forbidden_schedule_stops_no_move() {
    passes("forbidden");
}

#[test]
#[ignore = "long"]
fn all_operators_roll_a_withdrawal_back() {
    passes("rollback");
}

#[test]
#[ignore = "long"]
fn returning_node_waits_for_the_owners_end() {
    passes("owner-end-missed");
}

#[test]
#[ignore = "long"]
fn file_that_omits_a_paused_backup_applies() {
    passes("spent-backup");
}

#[test]
#[ignore = "long"]
fn owners_rule_outlasts_new_identities() {
    passes("owner");
}

#[test]
#[ignore = "long"]
fn schedule_outlasts_a_renewal_whose_node_is_rescued() {
    passes("renewed");
}

#[test]
#[ignore = "long"]
fn key_born_without_a_node_is_completed() {
    passes("absent");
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
fn veto_of_a_move_stops_a_rescued_schedule() {
    passes("vetoed-move-rescued");
}

#[test]
#[ignore = "long"]
fn mandate_follows_a_renewal_without_waiting() {
    passes("renewed-mandate");
}

#[test]
#[ignore = "long"]
fn lifted_freeze_stays_lifted_after_recoveries() {
    passes("lifted-freeze");
}

#[test]
#[ignore = "long"]
fn gain_awaits_the_proof_of_its_rule() {
    passes("unproven-rule");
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
fn new_node_revives_no_destroyed_key() {
    passes("destroyed");
}

#[test]
#[ignore = "long"]
fn restore_drops_restrictions_that_had_ended() {
    passes("ended-restrictions");
}

#[test]
#[ignore = "long"]
fn blocked_key_holds_up_no_restriction() {
    passes("blocked-key");
}

#[test]
#[ignore = "long"]
fn plans_work_after_a_removed_schedule() {
    passes("removed-schedule");
}

#[test]
#[ignore = "long"]
fn backup_of_no_key_is_not_safe() {
    passes("empty-backup");
}

#[test]
#[ignore = "long"]
fn reader_is_warned_like_an_operator() {
    passes("reader-doctor");
}

#[test]
#[ignore = "long"]
fn staged_grant_follows_the_proof_of_its_approval_rule() {
    passes("staged-outage");
}

#[test]
#[ignore = "long"]
fn signers_are_warned_of_a_halted_node_that_is_offline() {
    passes("silent-halted-node");
}

#[test]
#[ignore = "long"]
fn confirmation_misses_no_withdrawal_that_was_applied() {
    passes("regranted-in-recovery");
}

#[test]
#[ignore = "long"]
fn guards_run_again_after_the_wait() {
    passes("guarded-renewal");
}

#[test]
#[ignore = "long"]
fn terms_follow_the_replacement_of_a_node() {
    passes("travelling-terms");
}

#[test]
#[ignore = "long"]
fn stuck_renewal_has_a_way_forward() {
    passes("stuck-renewal");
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
fn unfinished_reshare_excuses_no_missing_spare() {
    passes("stalled-spare");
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
fn due_deletion_stops_no_replacement() {
    passes("due-deletion-replaced");
}

#[test]
#[ignore = "long"]
fn grant_that_a_rival_cuts_is_a_finding() {
    passes("cut-by-rival");
}

#[test]
#[ignore = "long"]
fn freeze_of_a_former_operator_outlasts_two_recoveries() {
    passes("frozen-twice-recovered");
}

#[test]
#[ignore = "long"]
fn replacement_renews_a_paused_mandate() {
    passes("paused-mandate-follows");
}

#[test]
#[ignore = "long"]
fn joiners_temporary_rule_ends_with_the_next_apply() {
    passes("guarded-joiner");
}

#[test]
#[ignore = "long"]
fn rsa_rotation_outlasts_its_cooling_off() {
    passes("rsa-cooled");
}

#[test]
#[ignore = "long"]
fn second_of_two_lost_keys_of_one_name_returns() {
    passes("twice-lost");
}

#[test]
#[ignore = "long"]
fn key_that_awaits_deletion_is_refreshed_but_not_rotated() {
    passes("awaits-deletion");
}

#[test]
#[ignore = "long"]
fn author_withdraws_a_stale_removal_of_an_operator() {
    passes("stale-removal");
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
fn replaced_rule_reaches_no_new_node() {
    passes("replaced-rule");
}

#[test]
#[ignore = "long"]
fn late_orders_act_only_if_they_are_current() {
    passes("late");
}

#[test]
#[ignore = "long"]
fn overtaken_orders_are_findings() {
    passes("overtaken");
}

#[test]
#[ignore = "long"]
fn cluster_of_the_last_release_is_upgraded_and_restored() {
    passes("upgrade");
}

#[test]
#[ignore = "long"]
fn strict_mode_admits_what_it_cannot_know() {
    passes("strict-recoveries");
}

#[test]
#[ignore = "long"]
fn owners_rule_awaits_the_own_nodes() {
    passes("own-nodes-offline");
}

#[test]
#[ignore = "long"]
fn home_believes_the_owners_end_from_two_own_nodes() {
    passes("owner-end-unheard");
}

#[test]
#[ignore = "long"]
fn overdue_deletion_needs_consent_to_a_replacement() {
    passes("overdue-deletion");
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
fn outages_leave_reports_incomplete() {
    passes("offline-dealer");
}

#[test]
#[ignore = "long"]
fn grant_of_a_new_disabled_key_waits() {
    passes("new-disabled-key");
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
fn end_of_a_mandate_ends_a_joiners_wait() {
    passes("released-joiner");
}

#[test]
#[ignore = "long"]
fn plan_leaves_the_rules_of_a_deleted_key() {
    passes("deleted-key-rule");
}

#[test]
#[ignore = "long"]
fn plan_defers_a_removal_until_its_substitute_acts() {
    passes("deferred-ungrant");
}

#[test]
#[ignore = "long"]
fn crashed_plan_waits_for_its_own_cooling_off() {
    passes("crash-begins-cooling-off");
}

#[test]
#[ignore = "long"]
fn joiner_is_guarded_by_an_earlier_rule() {
    passes("guard-of-old-rule");
}

#[test]
#[ignore = "long"]
fn plan_vetoes_no_grant_of_a_revoked_client() {
    passes("grant-for-revoked");
}

#[test]
#[ignore = "long"]
fn gain_awaits_the_proof_of_any_restriction() {
    passes("gain-after-unproven-end");
}

#[test]
#[ignore = "long"]
fn first_owners_rule_needs_its_own_nodes() {
    passes("first-owner-rule");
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
fn destroyed_key_counts_for_the_highest_threshold() {
    passes("destroyed-threshold");
}

#[test]
#[ignore = "long"]
fn unproven_group_leaves_its_keys_in_doubt() {
    passes("joined-and-left");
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
fn continued_renewal_overtakes_a_waiting_move() {
    passes("sequel-overtakes-move");
}

#[test]
#[ignore = "long"]
fn advice_for_several_keys_can_be_followed() {
    passes("two-restored-rsa-keys");
}

#[test]
#[ignore = "long"]
fn new_node_gets_the_owners_rule_from_enough_peers() {
    passes("newcomer-without-peers");
}

#[test]
#[ignore = "long"]
fn late_node_takes_an_expired_order_from_its_peers() {
    passes("expired-at-late-node");
}

#[test]
#[ignore = "long"]
fn late_node_follows_a_new_owners_rule() {
    passes("owner-named-again");
}

#[test]
#[ignore = "long"]
fn two_late_nodes_count_their_own_wait() {
    passes("two-late-nodes");
}

#[test]
#[ignore = "long"]
fn late_withdrawal_outlives_a_roster() {
    passes("late-withdrawal");
}

#[test]
#[ignore = "long"]
fn vetoed_grant_still_delays_a_joiner() {
    passes("vetoed-grant-counts");
}

#[test]
#[ignore = "long"]
fn lone_own_node_is_released_by_its_administrator() {
    passes("lone-own-node");
}

#[test]
#[ignore = "long"]
fn destroyed_keys_rule_delays_no_removal() {
    passes("rule-of-destroyed-key");
}

#[test]
#[ignore = "long"]
fn copy_of_a_rule_is_shown_as_its_own_change() {
    passes("shown-guard");
}

#[test]
#[ignore = "long"]
fn plan_leaves_a_schedule_on_its_committee() {
    passes("schedule-left-behind");
}

#[test]
#[ignore = "long"]
fn removal_of_a_revoked_issuer_waits() {
    passes("revoked-issuer-leaves");
}

#[test]
#[ignore = "long"]
fn signers_see_the_wait_for_a_vetoed_mandate() {
    passes("vetoed-mandate-delays");
}

#[test]
#[ignore = "long"]
fn removal_awaits_the_proof_of_its_guard() {
    passes("unproven-guard-of-leaver");
}

#[test]
#[ignore = "long"]
fn proposer_gives_up_a_partial_withdrawal() {
    passes("partial-withdrawal");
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
fn name_stays_reserved_after_a_destruction() {
    passes("reserved-after-destruction");
}

#[test]
#[ignore = "long"]
fn advice_names_the_rule_that_stops_it() {
    passes("rule-stops-replacement");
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
fn later_recovery_reserves_a_freed_name() {
    passes("freed-name-reserved");
}

#[test]
#[ignore = "long"]
fn former_operators_withdrawal_keeps_a_key_disabled() {
    passes("vetoed-swap-rescued");
}

#[test]
#[ignore = "long"]
fn whole_withdrawal_supersedes_its_partial_copy() {
    passes("whole-and-partial");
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
fn veto_of_a_plan_spares_a_waiting_move() {
    passes("plan-beside-move");
}

#[test]
#[ignore = "long"]
fn waiting_grant_brings_a_guard_for_a_joiner() {
    passes("guard-of-waiting-grant");
}

#[test]
#[ignore = "long"]
fn guard_of_a_plans_own_rule_ends_later() {
    passes("guard-of-first-rule");
}

#[test]
#[ignore = "long"]
fn joiner_waits_no_longer_without_a_grant() {
    passes("ungrant-frees-joiner");
}

#[test]
#[ignore = "long"]
fn overtaken_grant_keeps_no_leaver_waiting() {
    passes("revoked-rival-wins");
}

#[test]
#[ignore = "long"]
fn too_few_disks_prove_no_swap_of_members() {
    passes("unproven-join");
}

#[test]
#[ignore = "long"]
fn revoked_leaver_waits_no_longer() {
    passes("revocation-frees-leaver");
}

#[test]
#[ignore = "long"]
fn dropped_regrant_is_a_finding() {
    passes("dropped-regrant");
}

#[test]
#[ignore = "long"]
fn restore_obeys_the_proven_end_of_the_owners_rule() {
    passes("owner-ended-by-leaver");
}

#[test]
#[ignore = "long"]
fn grants_statements_and_exports_end() {
    passes("limits");
}

#[test]
#[ignore = "long"]
fn same_mandate_needs_no_second_wait() {
    passes("mandate-again");
}

#[test]
#[ignore = "long"]
fn expired_grant_delays_a_leaver() {
    passes("expired-grant");
}

#[test]
#[ignore = "long"]
fn plan_announces_no_withdrawn_group() {
    passes("plan-announced");
}

#[test]
#[ignore = "long"]
fn end_of_a_rule_awaits_a_joiner() {
    passes("guard-defers");
}

#[test]
#[ignore = "long"]
fn frozen_holder_gives_no_order() {
    passes("frozen-holder");
}

#[test]
#[ignore = "long"]
fn outdated_share_keeps_a_renewal_open() {
    passes("straggler-renewal");
}

#[test]
#[ignore = "long"]
fn overdue_deletion_keeps_a_renewal_open() {
    passes("lingering-renewal");
}

#[test]
#[ignore = "long"]
fn scheduled_refresh_leaves_a_member_out() {
    passes("scheduled-absence");
}

#[test]
#[ignore = "long"]
fn former_home_without_a_share_is_erased() {
    passes("empty-former-home");
}

#[test]
#[ignore = "long"]
fn destroyed_key_stops_no_renewal() {
    passes("destroyed-halted");
}

#[test]
#[ignore = "long"]
fn move_keeps_the_terms_of_its_release() {
    passes("upgrade-absences");
}

#[test]
#[ignore = "long"]
fn restore_disables_its_only_version() {
    passes("only-version");
}

#[test]
#[ignore = "long"]
fn unsubmitted_deletion_hides_no_loss() {
    passes("unsubmitted-deletion");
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
fn signers_see_the_wait_for_a_withdrawn_grant() {
    passes("withdrawn-grant-wait");
}

#[test]
#[ignore = "long"]
fn revoked_client_keeps_its_pin_of_a_lost_key() {
    passes("pin-of-a-namesake");
}

#[test]
#[ignore = "long"]
fn schedule_is_repeated_and_a_groups_grant_expires() {
    passes("group-grant-expires");
}

#[test]
#[ignore = "long"]
fn limits_hold_at_the_end_of_a_strict_life() {
    passes("trials");
}

#[test]
#[ignore = "long"]
fn holder_cannot_undo_the_operators_orders() {
    passes("precedence");
}

#[test]
#[ignore = "long"]
fn sdk_follows_versions_and_aliases() {
    passes("sdk");
}

#[test]
#[ignore = "long"]
fn a_vetoed_removal_leaves_the_list() {
    passes("listed-leaver");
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
fn no_cached_data_key_outlives_its_key() {
    passes("reused-cache");
}

#[test]
#[ignore = "long"]
fn a_lost_key_wraps_under_no_namesake() {
    passes("reused-wrap");
}

#[test]
#[ignore = "long"]
fn two_late_nodes_count_a_renewals_wait() {
    passes("two-late");
}

#[test]
#[ignore = "long"]
fn a_key_awaits_the_end_of_the_owners_rule() {
    passes("owner-end");
}

#[test]
#[ignore = "long"]
fn a_frozen_holder_orders_nothing() {
    passes("holder-under-freeze");
}

#[test]
#[ignore = "long"]
fn the_last_member_leaves_a_group() {
    passes("empty-group");
}

#[test]
#[ignore = "long"]
fn a_restore_keeps_a_keys_cooling_off() {
    passes("restored-wait");
}

#[test]
#[ignore = "long"]
fn a_file_disables_a_key_with_a_deleted_version() {
    passes("half-disabled");
}

#[test]
#[ignore = "long"]
fn a_file_enables_a_key_with_a_deleted_version() {
    passes("enable-deleted");
}

#[test]
#[ignore = "long"]
fn an_export_keeps_a_mandate_as_it_is() {
    passes("export-hybrid");
}

#[test]
#[ignore = "long"]
fn a_destroyed_version_holds_up_no_move() {
    passes("destroyed-move");
}

#[test]
#[ignore = "long"]
fn a_newcomer_takes_a_restatement_before_a_late_withdrawal() {
    passes("late-restatement");
}

#[test]
#[ignore = "long"]
fn a_restore_may_know_later_absences() {
    passes("later-absences");
}

#[test]
#[ignore = "long"]
fn the_rule_refreshes_every_version() {
    passes("rule-versions");
}

#[test]
#[ignore = "long"]
fn the_rule_refreshes_a_recovered_key_without_a_member() {
    passes("rule-after-recovery");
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

/// A file that two tests name has probably replaced another.
#[test]
fn each_file_has_one_test() {
    for file in fs::read_dir(kept_steps()).unwrap() {
        let file = file.unwrap().path();
        let call = format!("passes({:?})", file.file_stem().unwrap().to_str().unwrap());
        assert_eq!(include_str!("kept.rs").matches(&call).count(), 1, "{call}");
    }
}

#[test]
#[ignore = "long"]
fn a_file_ignores_a_destroyed_versions_committee() {
    passes("moved-past-destroyed");
}

#[test]
#[ignore = "long"]
fn a_refresh_after_a_halt_leaves_out_an_offline_member() {
    passes("halted-refresh");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_still_needs_its_witnesses() {
    passes("overdue-witnesses");
}

#[test]
#[ignore = "long"]
fn an_adopted_key_still_lacks_its_lost_version() {
    passes("adopted-in-part");
}

#[test]
#[ignore = "long"]
fn a_repeated_apply_reports_another_waiting_order() {
    passes("strict-waiting");
}

#[test]
#[ignore = "long"]
fn a_key_is_chosen_by_a_living_version() {
    passes("choose-living");
}

#[test]
#[ignore = "long"]
fn a_repair_waits_for_an_overdue_keys_member() {
    passes("overdue-repair");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_counts_in_proofs() {
    passes("overdue-proof");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_is_deleted_after_two_replacements() {
    passes("overdue-replaced");
}

#[test]
#[ignore = "long"]
fn a_plan_names_the_rule_against_a_schedule() {
    passes("hybrid-schedule");
}

#[test]
#[ignore = "long"]
fn a_plan_ends_the_hybrid_rule_before_its_schedules() {
    passes("classical-schedule");
}

#[test]
#[ignore = "long"]
fn a_destroyed_key_blocks_no_seal() {
    passes("sealed-destroyed");
}

#[test]
#[ignore = "long"]
fn a_move_meets_a_schedule_from_before_a_recovery() {
    passes("former-overdue");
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
fn a_second_recovery_keeps_a_versions_date() {
    passes("first-date");
}

#[test]
#[ignore = "long"]
fn a_cancellation_revives_no_key_without_a_copy() {
    passes("uncopied");
}

#[test]
#[ignore = "long"]
fn a_plan_ends_a_schedule_from_before_a_recovery() {
    passes("former-ended");
}

#[test]
#[ignore = "long"]
fn a_paused_schedule_outlasts_a_plan() {
    passes("paused-schedule");
}

#[test]
#[ignore = "long"]
fn a_mandate_follows_a_finished_raise() {
    passes("mandate-behind");
}

#[test]
#[ignore = "long"]
fn an_export_omits_a_mandate_that_cannot_return() {
    passes("dead-mandate");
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

#[test]
#[ignore = "long"]
fn a_join_waits_although_a_new_node_takes_it() {
    passes("lone-join");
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
fn unrefreshed_rsa_key_keeps_the_recoverys_order() {
    passes("rsa-unrefreshed");
}

#[test]
#[ignore = "long"]
fn signers_refuse_although_one_is_not_asked() {
    passes("unasked-signer");
}

#[test]
#[ignore = "long"]
fn schedules_of_three_versions_are_submitted_in_sequence() {
    passes("three-schedules");
}

#[test]
#[ignore = "long"]
fn used_up_schedule_is_not_paused_after_a_rescue() {
    passes("outsider-schedule");
}

#[test]
#[ignore = "long"]
fn operators_undo_a_join_that_a_new_node_took() {
    passes("lone-join-vetoed");
}

#[test]
#[ignore = "long"]
fn a_node_whose_replacement_expires_returns_for_a_schedule() {
    passes("expired-replacement-schedule");
}

#[test]
#[ignore = "long"]
fn a_renewal_without_a_spare_is_refused_after_a_deletion() {
    passes("no-spare-after-deletion");
}

#[test]
#[ignore = "long"]
fn a_roster_overtakes_the_replacement_of_a_dead_node() {
    passes("overtaken-replacement");
}

#[test]
#[ignore = "long"]
fn a_blocked_key_is_created_while_an_order_waits() {
    passes("blocked-key-beside-wait");
}

#[test]
#[ignore = "long"]
fn a_feed_of_the_last_release_follows_a_recovery() {
    passes("feed-of-earlier-release");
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
fn a_halt_holds_up_the_schedule_of_a_disabled_key() {
    passes("halted-schedule-of-disabled-key");
}

#[test]
#[ignore = "long"]
fn an_overdue_version_of_a_doomed_key_holds_up_a_roster() {
    passes("overdue-version-of-doomed-key");
}

#[test]
#[ignore = "long"]
fn paused_backups_are_renewed_at_a_new_node() {
    passes("backups-renewed-at-newcomer");
}

#[test]
#[ignore = "long"]
fn an_unproven_plan_holds_up_no_other() {
    passes("plan-after-unproven-plan");
}

#[test]
#[ignore = "long"]
fn the_last_release_finishes_an_unproven_plan_first() {
    passes("plan-after-unproven-plan-before-upgrade");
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
fn a_newcomer_of_a_cluster_without_keys_needs_a_majority() {
    passes("newcomer-without-keys");
}

#[test]
#[ignore = "long"]
fn share_status_advises_an_ended_schedule() {
    passes("ended-schedule-in-share-status");
}

#[test]
#[ignore = "long"]
fn a_grant_ends_three_forks_during_an_outage() {
    passes("three-forks");
}

#[test]
#[ignore = "long"]
fn former_members_record_costs_no_proof() {
    passes("former-member");
}

#[test]
#[ignore = "long"]
fn client_that_a_recovery_revokes_is_frozen_by_its_key() {
    passes("freeze-after-signed-revocation");
}

#[test]
#[ignore = "long"]
fn renewal_waits_for_the_node_that_completes_the_majority() {
    passes("renewal-at-a-bare-majority");
}

#[test]
#[ignore = "long"]
fn renewal_of_a_later_version_overtakes_a_waiting_move() {
    passes("resumed-renewal-overtakes-move");
}

#[test]
#[ignore = "long"]
fn failed_renewal_of_two_versions_overtakes_a_waiting_move() {
    passes("failed-renewal-overtakes-move");
}

#[test]
#[ignore = "long"]
fn repeated_order_of_a_renewal_keeps_a_waiting_move() {
    passes("resumed-renewal-keeps-move");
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
fn each_key_of_a_drain_has_its_outcome() {
    passes("missed-drain");
}

#[test]
#[ignore = "long"]
fn signers_are_warned_before_canaries_lock_a_key() {
    passes("locked-by-canaries");
}

#[test]
#[ignore = "long"]
fn keys_serve_exactly_while_demands_are_met() {
    passes("demands");
}

#[test]
#[ignore = "long"]
fn a_hybrid_key_outlasts_a_removal_and_a_drain() {
    passes("stranded-hybrid");
}

#[test]
#[ignore = "long"]
fn an_absence_that_counts_once_does_not_stay() {
    passes("allowed-once");
}

#[test]
#[ignore = "long"]
fn nodes_that_serve_one_group_do_not_disagree() {
    passes("vetoed-removal-at-newcomer");
}

#[test]
#[ignore = "long"]
fn the_rule_finishes_a_reshare_despite_lost_connections() {
    passes("rule-retries-soon");
}

#[test]
fn kept_steps_are_possible() {
    for file in fs::read_dir(kept_steps()).unwrap() {
        let (file, mut model) = (file.unwrap().path(), model::Model::new());
        for line in run::read(&file) {
            let step = generator::parse(&line, &model);
            model.simulate(step.unwrap_or_else(|| panic!("{}: {line}", file.display())));
        }
    }
}

#[test]
#[ignore = "long"]
fn stale_copy_is_not_safe() {
    passes("stale-copy");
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
fn unconfirmed_renewal_hides_no_unfinished_reshare() {
    passes("unfinished-beside-leaver");
}

#[test]
#[ignore = "long"]
fn node_that_missed_its_appointment_is_shown_without_one() {
    passes("missed-appointment");
}

#[test]
#[ignore = "long"]
fn restore_leaves_one_copy_of_its_authors_freeze() {
    passes("authors-part-of-a-freeze");
}

#[test]
#[ignore = "long"]
fn late_nodes_catch_up_before_the_owners_rule_needs_four_peers() {
    passes("sixth-node-after-an-expiry");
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

#[test]
#[ignore = "long"]
fn a_plan_whose_key_another_has_created_is_closed() {
    passes("plan-after-overtaken-creation");
}

fn passes(name: &str) {
    run::replay(&kept_steps().join(format!("{name}.steps")), 0);
}

fn kept_steps() -> PathBuf {
    quorate_tests::repository().join("tests/life/steps")
}
