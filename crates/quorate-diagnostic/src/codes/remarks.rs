//! The remarks of `plan` and `apply`. A subject is the field of their JSON that has the sentence.

codes! {
    "undoes" {
        RESTRICTION_REVERSED "restriction_reversed" Warning Lasting
            "order {id} of {time} restricted {subject}, and this plan reverses that"
            => Advice::None;
        RULE_RELAXED "rule_relaxed" Warning Lasting
            "order {id} of {time} last set {subject}, and this plan relaxes that" => Advice::None;
        VETOED_ORDER_REPEATED "vetoed_order_repeated" Warning Lasting
            "an operator vetoed order {id} about {subject}, and this plan asks again for all or part of it"
            => Advice::None;
        VETOED_PLAN_REPEATED "vetoed_plan_repeated" Warning Lasting
            "an operator vetoed plan {id}, and this plan does the same" => Advice::None;
        DRAIN_REVERSED "drain_reversed" Warning Lasting
            "{subject} would put shares on {name}, which may have been left out on purpose, as by \
             a drain" => Advice::None;
    }
    "unwanted" {
        ORDER_UNWANTED "order_unwanted" Warning Lasting
            "order {id} would change {subject} against the file"
            => Manual("`quorate apply` vetoes it");
        VETO_POSTPONED "veto_postponed" Warning Lasting
            "order {id} would change {subject} against the file, but a veto would give back what \
             it has taken from the earlier holder"
            => Manual("`quorate apply` stops it once this plan has its signatures, so get those \
                before its wait ends");
    }
    "by_hand" {
        STATED_KEY_DELETED "stated_key_deleted" Warning Lasting "{key} is deleted, or is to be"
            => Manual("take it out of the file, or `quorate key cancel-deletion {key}`");
        STATED_KEY_LOST "stated_key_lost" Warning Lasting
            "{key} was lost in a recovery, and is not created anew"
            => Manual("recover it, take it out of the file, or `quorate key create {key} \
                --purpose PURPOSE --client NAME --reuse-lost-name`");
        STATED_KEY_DISABLED "stated_key_disabled" Warning Lasting "{key} is disabled"
            => Manual("state disabled = true, or disabled = false to enable it");
        COMMITTEE_DIFFERS "committee_differs" Warning Lasting
            "a present or scheduled version of {key} is on {actual_threshold} of {*actual_nodes}"
            => Manual("correct the file, or `quorate share reshare {key}[ --committee {nodes}][ \
                --threshold {threshold}]`");
        ALLOW_ABSENT_DIFFERS "allow_absent_differs" Warning Lasting
            "{key} has allow_absent = {actual}"
            => Manual("correct the file, or `quorate share refresh {key} --allow-absent \
                {allow_absent}`");
        SCHEME_DIFFERS "scheme_differs" Warning Lasting "{key} is {scheme}"
            => Manual("see `quorate key rotate --help`");
        RIGHTS_DIFFER "rights_differ" Warning Lasting "{key} was made with other rights, which stay"
            => CORRECT_FILE;
        DEMANDS_DIFFER "demands_differ" Warning Lasting "{key} has {line}" => STATE_DEMANDS;
        STATED_ROTATION_REFUSED "stated_rotation_refused" Warning Lasting
            "''rotate_every'' of {key} has no effect, since nodes refuse its next version under \
             the {rule} rule"
            => Manual("remove the line, or order versions that meet the rule with `quorate key \
                schedule-rotation {key} --every {every}`");
        OWN_NODES_MISSING "own_nodes_missing" Warning Lasting
            "own_threshold has no effect without own_nodes"
            => Manual("name the nodes, or remove the line");
        STATED_SEEDS_SPENT "stated_seeds_spent" Warning Lasting
            "backups are paused since a recovery"
            => Manual("each custodian makes a new seed with quorate custodian keygen, and the \
                new cards replace those in the file");
        SEEDS_LAST_LONGER "seeds_last_longer" Warning Lasting
            "''lasts'' applies only to new seeds, and the custodians' present ones last until \
             {until}" => Advice::None;
        BACKUP_WAIVER_DIFFERS "backup_waiver_differs" Warning Lasting
            "the backup has {waiver} = {actual}, which changes only with new seeds" => CORRECT_FILE;
        CHANGE_DEFERRED "change_deferred" Warning Lasting
            "a change of {subject} needs an order that still cools off"
            => Manual("run `quorate apply` after the wait");
        GAINS_DEFERRED "gains_deferred" Warning Lasting
            "the file changes grants that still cool off, so of its changes to grants only losses \
             are planned" => Manual("run `quorate apply` again once they are done");
        CHANGE_LEFT_OUT "change_left_out" Warning Lasting
            "the change of {subject} is left out, so that it delays no restriction: {cause}"
            => Advice::None;
    }
    "unknown" {
        PART_UNOBSERVED "part_unobserved" Warning Transient "{part} could not be read: {cause}"
            => Advice::None;
        ANSWERS_INCONCLUSIVE "answers_inconclusive" Warning Transient "{doubt}" => Advice::None;
    }
    "unlisted" {
        ENTRY_UNLISTED "entry_unlisted" Warning Lasting "the file does not show {subject}"
            => Advice::None;
        CLIENT_UNLISTED "client_unlisted" Warning Lasting "the file does not show client {client}"
            => Advice::None;
        RIGHT_UNLISTED "right_unlisted" Warning Lasting
            "the file does not show that key {key} has {right} = true" => Advice::None;
        DEMANDS_UNLISTED "demands_unlisted" Warning Lasting "{key} has {line}" => STATE_DEMANDS;
        COMMITTEES_UNLISTED "committees_unlisted" Warning Lasting
            "the file does not show that mandate {prefix} omits some nodes, as after a drain"
            => Manual("state its ''committees''");
        THRESHOLD_UNLISTED "threshold_unlisted" Warning Lasting
            "the file does not show that key {key} has threshold = {actual}, and not that of \
             [defaults]" => Advice::None;
        NODE_UNLISTED "node_unlisted" Warning Lasting
            "the file does not show that key {key} is on {name}, which [defaults] omits"
            => Advice::None;
        ALLOW_ABSENT_UNLISTED "allow_absent_unlisted" Warning Lasting
            "the file does not show that key {key} has allow_absent = {actual}, and not that of \
             [defaults]"
            => Manual("state it in the key's entry, or `quorate share refresh {key} --allow-absent \
                {allow_absent}`");
    }
    "warnings" {
        STATED_MANDATE_REFUSED "stated_mandate_refused" Warning Lasting
            "nodes refuse new keys of mandate {prefix} under the {rule} rule" => CORRECT_FILE;
        THRESHOLD_NOT_DEFAULT "threshold_not_default" Notice Lasting
            "the file does not show that key {key} has threshold = {actual}, and not that of \
             [defaults]" => Advice::None;
        SEEDS_END_SOONER "seeds_end_sooner" Notice Lasting
            "''lasts'' applies only to new seeds, and the custodians' present ones last until \
             {until}" => Advice::None;
        STATED_APPROVER_UNKNOWN "stated_approver_unknown" Notice Lasting
            "approver {approver} of {key} is neither an operator nor a client of the file"
            => Advice::None;
        STATED_ENTRY_FROZEN "stated_entry_frozen" Notice Lasting
            "{subject} is frozen, which no file changes" => Manual("see `quorate freeze list`");
        STATED_MANDATE_EXPIRED "stated_mandate_expired" Notice Lasting
            "mandate {prefix} allows nothing: its end, {until}, has passed" => Advice::None;
        STATED_VERSIONS_DISABLED "stated_versions_disabled" Notice Lasting
            "some versions of {key} are disabled, which no file changes"
            => Manual("see `quorate key enable --help`");
        STATED_GRANT_EXPIRED "stated_grant_expired" Notice Lasting
            "the grant of {key} to {grantee} allows nothing: its end, {until}, has passed"
            => Advice::None;
        STATED_GRANT_UNSATISFIABLE "stated_grant_unsatisfiable" Notice Lasting
            "the grant of {key} to {grantee} allows nothing: its context demands two values of \
             one name" => Advice::None;
        ACCESS_INTERRUPTED "access_interrupted" Notice Lasting
            "no single grant covers all that client {client} keeps of {key}, so some of its \
             requests may be refused until the plan is finished" => Advice::None;
        REFRESH_RULE_BEGINS "refresh_rule_begins" Notice Lasting
            "the refresh rule locks out clients of release 0.1.1 or earlier"
            => Run("`quorate doctor` names those that have lately called");
        REFRESH_RULE_ENDS "refresh_rule_ends" Notice Lasting
            "earlier clients that the refresh rule has locked out stay so"
            => Manual("`quorate share refresh --all` admits them again");
    }
}

const CORRECT_FILE: Advice = Manual("correct the file");
const STATE_DEMANDS: Advice = Manual("state that, or see `quorate key require --help`");
