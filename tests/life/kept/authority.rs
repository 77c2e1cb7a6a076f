//! Grants, rules, mandates and freezes, and the reports about them.

use super::passes;

#[test]
#[ignore = "long"]
fn all_operators_roll_a_withdrawal_back() {
    passes("rollback");
}

#[test]
#[ignore = "long"]
fn gain_awaits_the_proof_of_its_rule() {
    passes("unproven-rule");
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
fn guards_run_again_after_the_wait() {
    passes("guarded-renewal");
}

#[test]
#[ignore = "long"]
fn grant_that_a_rival_cuts_is_a_finding() {
    passes("cut-by-rival");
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
fn confirmation_admits_what_it_cannot_know() {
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
fn unproven_group_leaves_its_keys_in_doubt() {
    passes("joined-and-left");
}

#[test]
#[ignore = "long"]
fn advice_for_several_keys_can_be_followed() {
    passes("two-restored-rsa-keys");
}

#[test]
#[ignore = "long"]
fn lone_own_node_is_released_by_its_administrator() {
    passes("lone-own-node");
}

#[test]
#[ignore = "long"]
fn copy_of_a_rule_is_shown_as_its_own_change() {
    passes("shown-guard");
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
fn advice_names_the_rule_that_stops_it() {
    passes("rule-stops-replacement");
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
fn dropped_regrant_is_a_finding() {
    passes("dropped-regrant");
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
fn frozen_holder_gives_no_order() {
    passes("frozen-holder");
}

#[test]
#[ignore = "long"]
fn signers_see_the_wait_for_a_withdrawn_grant() {
    passes("withdrawn-grant-wait");
}

#[test]
#[ignore = "long"]
fn limits_hold_at_the_end_of_a_life() {
    passes("trials");
}

#[test]
#[ignore = "long"]
fn holder_cannot_undo_the_operators_orders() {
    passes("precedence");
}

#[test]
#[ignore = "long"]
fn a_vetoed_removal_leaves_the_list() {
    passes("listed-leaver");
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
fn a_mandate_follows_a_finished_raise() {
    passes("mandate-behind");
}

#[test]
#[ignore = "long"]
fn signers_refuse_although_one_is_not_asked() {
    passes("unasked-signer");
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
fn nodes_that_serve_one_group_do_not_disagree() {
    passes("vetoed-removal-at-newcomer");
}

#[test]
#[ignore = "long"]
fn stale_copy_is_not_safe() {
    passes("stale-copy");
}
