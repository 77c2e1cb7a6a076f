//! Nodes that join, leave, return late, or get new identities.

use super::passes;

#[test]
#[ignore = "long"]
fn returning_node_waits_for_the_owners_end() {
    passes("owner-end-missed");
}

#[test]
#[ignore = "long"]
fn owners_rule_outlasts_new_identities() {
    passes("owner");
}

#[test]
#[ignore = "long"]
fn mandate_follows_a_renewal_without_waiting() {
    passes("renewed-mandate");
}

#[test]
#[ignore = "long"]
fn new_node_revives_no_destroyed_key() {
    passes("destroyed");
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
fn due_deletion_stops_no_replacement() {
    passes("due-deletion-replaced");
}

#[test]
#[ignore = "long"]
fn replacement_renews_a_paused_mandate() {
    passes("paused-mandate-follows");
}

#[test]
#[ignore = "long"]
fn author_withdraws_a_stale_removal_of_an_operator() {
    passes("stale-removal");
}

#[test]
#[ignore = "long"]
fn replaced_rule_reaches_no_new_node() {
    passes("replaced-rule");
}

#[test]
#[ignore = "long"]
fn overdue_deletion_needs_consent_to_a_replacement() {
    passes("overdue-deletion");
}

#[test]
#[ignore = "long"]
fn end_of_a_mandate_ends_a_joiners_wait() {
    passes("released-joiner");
}

#[test]
#[ignore = "long"]
fn joiner_is_guarded_by_an_earlier_rule() {
    passes("guard-of-old-rule");
}

#[test]
#[ignore = "long"]
fn continued_renewal_overtakes_a_waiting_move() {
    passes("sequel-overtakes-move");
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
fn waiting_grant_brings_a_guard_for_a_joiner() {
    passes("guard-of-waiting-grant");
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
fn revoked_leaver_waits_no_longer() {
    passes("revocation-frees-leaver");
}

#[test]
#[ignore = "long"]
fn expired_grant_delays_a_leaver() {
    passes("expired-grant");
}

#[test]
#[ignore = "long"]
fn end_of_a_rule_awaits_a_joiner() {
    passes("guard-defers");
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
fn two_late_nodes_count_a_renewals_wait() {
    passes("two-late");
}

#[test]
#[ignore = "long"]
fn a_newcomer_takes_a_restatement_before_a_late_withdrawal() {
    passes("late-restatement");
}

#[test]
#[ignore = "long"]
fn an_overdue_key_is_deleted_after_two_replacements() {
    passes("overdue-replaced");
}

#[test]
#[ignore = "long"]
fn a_join_waits_although_a_new_node_takes_it() {
    passes("lone-join");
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
fn an_overdue_version_of_a_doomed_key_holds_up_a_roster() {
    passes("overdue-version-of-doomed-key");
}

#[test]
#[ignore = "long"]
fn a_newcomer_of_a_cluster_without_keys_needs_a_majority() {
    passes("newcomer-without-keys");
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
fn each_key_of_a_drain_has_its_outcome() {
    passes("missed-drain");
}

#[test]
#[ignore = "long"]
fn a_hybrid_key_outlasts_a_removal_and_a_drain() {
    passes("stranded-hybrid");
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
fn late_nodes_catch_up_before_the_owners_rule_needs_four_peers() {
    passes("sixth-node-after-an-expiry");
}
