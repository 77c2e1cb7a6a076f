//! Plans, and the file that operators apply.

use super::passes;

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
fn joiners_temporary_rule_ends_with_the_next_apply() {
    passes("guarded-joiner");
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
fn plan_vetoes_no_grant_of_a_revoked_client() {
    passes("grant-for-revoked");
}

#[test]
#[ignore = "long"]
fn plan_leaves_a_schedule_on_its_committee() {
    passes("schedule-left-behind");
}

#[test]
#[ignore = "long"]
fn veto_of_a_plan_spares_a_waiting_move() {
    passes("plan-beside-move");
}

#[test]
#[ignore = "long"]
fn guard_of_a_plans_own_rule_ends_later() {
    passes("guard-of-first-rule");
}

#[test]
#[ignore = "long"]
fn plan_announces_no_withdrawn_group() {
    passes("plan-announced");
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
fn a_file_ignores_a_destroyed_versions_committee() {
    passes("moved-past-destroyed");
}

#[test]
#[ignore = "long"]
fn a_repeated_apply_reports_another_waiting_order() {
    passes("strict-waiting");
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
fn a_paused_schedule_outlasts_a_plan() {
    passes("paused-schedule");
}

#[test]
#[ignore = "long"]
fn an_export_omits_a_mandate_that_cannot_return() {
    passes("dead-mandate");
}

#[test]
#[ignore = "long"]
fn a_blocked_key_is_created_while_an_order_waits() {
    passes("blocked-key-beside-wait");
}

#[test]
#[ignore = "long"]
fn an_unproven_plan_holds_up_no_other() {
    passes("plan-after-unproven-plan");
}

#[test]
#[ignore = "long"]
fn a_plan_whose_key_another_has_created_is_closed() {
    passes("plan-after-overtaken-creation");
}
