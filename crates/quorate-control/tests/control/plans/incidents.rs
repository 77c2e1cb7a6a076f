//! Plans beside outages, other plans, and decisions that a file's author has not seen.

use super::{
    files::{cluster, drifts, file, planned},
    scenario::{applied, compare, finished, parse, proposal, run, veto},
};
use crate::world::{self, key_name};
use quorate_board::{Notice, cooling::Veto, freeze::Target};
use quorate_control::{
    decision::{Content, Decision},
    desired::{Remark, Subject, export},
    diff::diff,
    plan::{Mismatch, Phase, Plan, Progress, Standing},
    snapshot::{Snapshot, Waiting},
};
use quorate_recovery::Pause;
use quorate_types::{Action, Hash, Revised, mandate::Seat};

const MANDATE: &str = "[mandates.'a/']\nclient = 'c0'\nquota = 9\n";
const WAIT: &str = "[rules]\ncooling_off = '2d'\n";

/// Delivers a plan while no key can be created and no wait ends, and leaves it in the inbox.
fn stopped(cluster: &Snapshot, plan: &Plan) -> Snapshot {
    let fate = |decision: &Decision| match Subject::from_decision(decision) {
        Some(Subject::Key(_)) => Progress::Failed,
        _ => Progress::Waiting,
    };
    let proposals = Ok(vec![proposal(plan.steps(), true)]);
    Snapshot { proposals, ..run(cluster, &plan.steps(), fate, |_| ()) }
}

#[test]
fn failed_key_stops_only_its_dependants() {
    let before = cluster(&[&format!("{MANDATE}[keys.k0]\nclients = ['c0']\nrotate_every = '9d'")]);
    let rest = format!(
        "{WAIT}[mandates.'a/']\nquota = 0\n[keys.k0]\nclients = ['c1']\napprovals = [{{ approvers = ['c3'] }}]\n"
    );
    let plan =
        planned(&before, &format!("{rest}[keys.k1]\ngrants = [{{ client = 'c0', per_day = 5 }}]"));
    let after = stopped(&before, &plan);
    assert!(planned(&after, &rest).items.is_empty());
    assert!(after.access(&key_name(1)).is_none());
}

#[test]
fn corrected_file_supersedes_a_signed_plan() {
    let first = format!("{MANDATE}[[keys.k0.grants]]\nclient = 'c1'\nper_day = 500");
    let after = stopped(&cluster(&[]), &planned(&cluster(&[]), &first));
    for (tables, standing) in [
        (first.clone(), Standing::Same),
        (first.replace("500", "5"), Standing::Superseded),
        (first.replace("'c0'", "'c2'"), Standing::Superseded),
        (format!("{WAIT}{first}"), Standing::Other),
        (String::new(), Standing::Other),
    ] {
        assert_eq!(planned(&after, &tables).unfinished[0].standing, standing, "{tables}");
    }
    assert!(drifts(&after, &file("[mandates.'a/']\nquota = 0")));
}

#[test]
fn grant_that_reads_alike_does_not_match() {
    let grant =
        |terms| planned(&cluster(&[]), &format!("[[keys.k0.grants]]\nclient = 'c0'\n{terms}"));
    let reviewed = grant("context = ['env=prod']\nclaims.ticket = 'any'\nper_day = 2");
    let odd = grant("context = ['env=prod, with claim ticket, 2 items a day']");
    let mismatch = reviewed.mismatch(&cluster(&[]), &proposal(odd.steps(), false));
    assert!(matches!(mismatch, Some(Mismatch::Result { .. })));
}

#[test]
fn plan_with_a_passing_grant_does_not_match() {
    let (before, wanted) = (cluster(&["[keys.k0]"]), "[keys.k0]\nclients = ['c0']");
    let mut steps = planned(&before, "[keys.k0]\nclients = ['c0', 'c3']").steps();
    steps.extend(planned(&applied(&before, &steps), wanted).steps());
    let mismatch = planned(&before, wanted).mismatch(&before, &proposal(steps, false));
    assert!(matches!(mismatch, Some(Mismatch::Detour(_))));
}

#[test]
fn reverted_file_vetoes_and_repeated_one_warns() {
    let (without, with) = ("[keys.k0]", "[keys.k0]\nclients = ['c0']");
    let before = cluster(&[without, WAIT]);
    let mut waiting = stopped(&before, &planned(&before, with));
    assert!(planned(&waiting, with).steps().is_empty());
    assert!(planned(&waiting, "").unwanted.is_empty(), "the file does not name the key");
    let reverted = planned(&waiting, without);
    assert_eq!(reverted.unwanted.len(), 1);
    veto(&mut waiting, &reverted);
    assert!(!drifts(&waiting, &file(without)));
    let again = planned(&waiting, with);
    assert!(again.unfinished.is_empty());
    assert!(again.remarks.iter().any(|remark| matches!(remark, Remark::Vetoed { .. })));
}

#[test]
fn veto_of_a_mandate_follows_its_replacement() {
    let (before, holder) = (cluster(&[MANDATE, WAIT]), |name| MANDATE.replace("c0", name));
    let waiting = stopped(&before, &planned(&before, &holder("c1")));
    let opposed = |plan: Plan| (plan.unwanted.len(), plan.postponed.len());
    assert_eq!(opposed(planned(&waiting, &holder("c1"))), (0, 0));
    assert_eq!(opposed(planned(&waiting, MANDATE)), (1, 0), "the file states what comes back");
    for (tables, vetoes) in
        [(holder("c2"), 1), (MANDATE.replace('9', "5"), 1), (MANDATE.replace('9', "0"), 0)]
    {
        let plan = planned(&waiting, &tables);
        let submitted = stopped(&waiting, &plan);
        assert_eq!(opposed(plan), (0, 1), "{tables}");
        assert_eq!(opposed(planned(&submitted, &tables)), (vetoes, 0), "{tables}");
    }

    // A successor that takes nothing away is vetoed immediately.
    let wider = stopped(&before, &planned(&before, &MANDATE.replace('9', "99")));
    assert_eq!(opposed(planned(&wider, &holder("c2"))), (1, 0));

    // It would act before a later one with a lower quota does.
    let lower = MANDATE.replace('9', "50");
    assert_eq!(opposed(planned(&stopped(&wider, &planned(&wider, &lower)), &lower)), (1, 0));
}

#[test]
fn waiting_roster_does_not_restart_the_wait_of_a_mandate() {
    let before = cluster(&[WAIT]);
    let mut waiting = stopped(&before, &planned(&before, MANDATE));
    let mut roster = before.roster.clone();
    roster.version += 1;
    roster.nodes.remove(0);
    let decision = before.decide(Content::Roster(roster));
    let all = waiting.waiting.as_mut().unwrap();
    all.push(Waiting { order: decision.stamp.order, decision: Some(decision), ..all[0].clone() });
    let plan = planned(&waiting, MANDATE);
    assert!(plan.unwanted.is_empty() && plan.steps().is_empty());
}

#[test]
fn waiting_mandate_prevents_no_rule_against_it() {
    let (before, classical) = (cluster(&[WAIT]), format!("{MANDATE}hybrid = false\n"));
    let waiting = stopped(&before, &planned(&before, &classical));
    let plan = planned(&waiting, &format!("{classical}[rules]\nhybrid = true"));
    assert!(plan.unwanted.is_empty() && plan.proposed().map(|i| i.phase).eq([Phase::Rules]));
    assert!(
        plan.remarks.iter().any(|r| matches!(r, Remark::MandateRefused { .. })),
        "{:?}",
        plan.remarks
    );
}

#[test]
fn equal_open_plan_is_left_over_during_the_wait() {
    let (before, key) =
        (cluster(&["[keys.k0]", WAIT]), |c| format!("[keys.k0]\nclients = ['{c}']"));
    for (tables, other) in [(key("c0"), key("c1")), (MANDATE.into(), MANDATE.replace("c0", "c1"))] {
        let mut waiting = stopped(&before, &planned(&before, &tables));
        let later = Snapshot { now: before.now.plus(1), ..before.clone() };
        let open = [&tables, &other].map(|text| proposal(planned(&later, text).steps(), false));
        waiting.proposals.as_mut().unwrap().extend(open);
        let unfinished = planned(&waiting, &tables).unfinished;
        assert!(
            unfinished.iter().map(|plan| plan.is_leftover).eq([false, true, false]),
            "{tables}"
        );
    }
}

#[test]
fn restriction_overtakes_a_gain_and_goes_alone() {
    for table in ["[keys.k0]\nclients", "[keys.k0]\ngroups = ['g0']\n[groups.g0]\nmembers"] {
        let with = |clients| format!("{table} = [{clients}]\n");
        let before = cluster(&[&with("'c0', 'c1'"), WAIT]);
        let waiting = stopped(&before, &planned(&before, &with("'c0', 'c1', 'c2'")));
        let plan = planned(&waiting, &with("'c0', 'c2'"));
        assert!(plan.unwanted.is_empty() && plan.remarks.contains(&Remark::OnlyLosses));
        let restricted = stopped(&waiting, &plan);
        assert_eq!(restricted.cooling().count(), 0);
        assert!(planned(&restricted, &with("'c0'")).items.is_empty());
        assert_eq!(planned(&restricted, &with("'c0', 'c2'")).proposed().count(), 1);

        // A revocation leaves the gain in its place.
        let entry = format!("c1 = \"{}\"\n", world::client(1).client);
        let text = file(&with("'c0', 'c2'")).text.replace(&entry, "") + "[revoked]\n" + &entry;
        let (_, plan) = compare(&waiting, &parse(&text));
        assert!(plan.unwanted.is_empty() && plan.proposed().map(|i| i.phase).eq([Phase::Revoke]));
    }
}

#[test]
fn failed_revocation_frees_nobody_from_approvals() {
    let tables = |member| {
        format!(
            "[groups.g0]\nmembers = ['{member}']\n[keys.k0]\napprovals = [{{ group = 'g0', approvers = ['c3'] }}]\n"
        )
    };
    let (before, revoked) = (cluster(&[&tables("c0")]), world::client(0).client);
    let entry = format!("c0 = \"{revoked}\"\n");
    let text = file(&tables("c1")).text.replace(&entry, "") + "[revoked]\n" + &entry;
    let steps = compare(&before, &parse(&text)).1.steps();
    let group = applied(&before, &steps[1..]).group(&world::group_name(0)).unwrap().clone();
    assert!(group.contains(&revoked) && group.contains(&world::client(1).client));
}

#[test]
fn former_holder_joins_the_successors_group_after_the_new_mandate() {
    let group = "[groups.g0]\nmembers = []";
    let before = cluster(&[MANDATE, group, WAIT]);
    let handover = planned(&before, &(MANDATE.replace("client = 'c0'", "group = 'g0'") + group));
    let waiting = Snapshot { proposals: Ok(Vec::new()), ..stopped(&before, &handover) };
    let tables = format!("{}[groups.g0]\nmembers = ['c0']", MANDATE.replace("c0", "c1"));
    let phases = Vec::from_iter(planned(&waiting, &tables).items.iter().map(|item| item.phase));
    assert_eq!(phases, [Phase::ChangeMandate, Phase::WidenGroup]);
}

#[test]
fn failed_revocation_stops_only_a_wider_mandate() {
    let tables = |members, quota| {
        format!(
            "[groups.g0]\nmembers = [{members}]\n[mandates.'a/']\ngroup = 'g0'\nquota = {quota}\n"
        )
    };
    let before = cluster(&[&tables("'c0', 'c1'", 5)]);
    let entry = format!("c1 = \"{}\"\n", world::client(1).client);
    for (stated, reached) in [(9, 5), (2, 2)] {
        let text = file(&tables("'c0'", stated)).text.replace(&entry, "") + "[revoked]\n" + &entry;
        let fate = |decision: &Decision| match Subject::from_decision(decision) {
            Some(Subject::Client(_)) => Progress::Failed,
            _ => Progress::InEffect,
        };
        let after = run(&before, &compare(&before, &parse(&text)).1.steps(), fate, |_| ());
        assert_eq!(after.mandates.unwrap().values().next().unwrap().mandate.quota, reached);
    }
}

#[test]
fn renamed_group_undoes_and_restricts_nothing() {
    let tables = |group: &str| {
        format!(
            "[groups.{group}]\nmembers = ['c0']\n[mandates.'a/']\ngroup = '{group}'\nquota = 9\n\
             [keys.k0]\ngroups = ['{group}']\napprovals = [{{ group = '{group}', approvers = ['c3'] }}]"
        )
    };
    let renamed = tables("new") + "\n[groups.old]";
    let before = cluster(&["[keys.k0]\nclients = ['c0']", &tables("old")]);
    let plan = planned(&before, &renamed);
    assert!(plan.items.iter().any(|item| item.phase == Phase::Bridge));
    assert_eq!((plan.stopgap(&before), plan.remarks), (None, vec![]));
    let others = planned(&before, &renamed.replace("'c0'", "'c1'"));
    assert!(matches!(others.remarks[..], [Remark::Relaxes { .. }, Remark::Relaxes { .. }]));
    assert_eq!(others.stopgap(&before), Some(Target::Key(key_name(0))));
}

#[test]
fn stale_checkout_names_the_revocation_it_undoes() {
    let key = |clients| format!("[keys.k0]\nclients = [{clients}]");
    let before = cluster(&[&key("'c0'"), &key(""), &key("'c1'")]);
    let revocation = &before.settings[&Revised::Access(key_name(0))].history[0];
    let stale = planned(&before, &key("'c0'")).remarks;
    assert!(matches!(stale[..], [Remark::Restores { by, .. }] if by.order == revocation.hash));
    assert_eq!(planned(&before, &key("'c1', 'c2'")).remarks, []);
    let ended = cluster(&[MANDATE, "[mandates.'a/']\nquota = 0"]);
    assert!(matches!(planned(&ended, MANDATE).remarks[..], [Remark::Restores { .. }]));
}

#[test]
fn drain_is_kept_or_its_end_reported() {
    let (mut drained, committee) =
        (cluster(&[MANDATE, "[keys.k0]"]), world::committee(&[1, 2, 3, 4], 3));
    let moved =
        world::reshare(&drained.key(&key_name(0)).unwrap().newest().terms, committee.clone());
    drained.enact(&drained.draft(Action::Reshare(moved)));
    let mut mandate = drained.mandates.as_ref().unwrap().values().next().unwrap().mandate.clone();
    (mandate.revision, mandate.seats) = (2, vec![Seat { committee, q: 4 }]);
    drained.enact(&drained.decide(Content::Notice(Notice::Mandate(mandate))));
    assert!(planned(&drained, MANDATE).items.is_empty());
    // A creation that has failed has left no share on the node.
    let failed = world::creation(key_name(2), world::committee(&[1, 2, 3, 4, 5], 3));
    drained.enact(&drained.draft(Action::CreateKey(failed)));
    let failed = drained.keys.as_mut().unwrap().get_mut(&key_name(2)).unwrap();
    failed.versions.values_mut().for_each(|version| version.exists = false);
    for tables in
        [&format!("{MANDATE}committees = [['node-1', 'node-2', 'node-3', 'node-5']]"), "[keys.k1]"]
    {
        let remarks = planned(&drained, tables).remarks;
        assert!(
            remarks.iter().any(|r| matches!(r, Remark::Drained { node, .. } if node == "node-5"))
        );
    }
}

#[test]
fn paused_backup_is_renewed_before_new_keys() {
    world::cases(1, |rng| {
        let mut paused = cluster(&[]);
        paused.enact(&paused.decide(Content::Backup(world::backup(rng))));
        paused.backup.as_mut().unwrap().as_mut().unwrap().pause = Some(Pause::Operators);
        let file = parse(&format!(
            "{}[keys.k0]\npurpose = 'wrap'\nthreshold = 3",
            export(&paused).unwrap()
        ));
        let (_, plan) = compare(&paused, &file);
        assert!(plan.items.iter().map(|item| item.phase).eq([Phase::ChangeBackup, Phase::Create]));
        assert!(!drifts(&finished(&paused, &plan), &file));
    });
}

#[test]
fn signers_are_told_of_each_weaker_rule_and_of_no_other() {
    let relaxes = |files: &[&str], tables: &str| {
        let plan = planned(&cluster(files), tables);
        assert_eq!(plan.items.len(), 1, "{tables}");
        plan.remarks.iter().any(|remark| matches!(remark, Remark::Relaxes { .. }))
    };
    let rollback = "cooling_off = '2d'\nquick_rollback";
    for (name, strict, lax) in [
        ("cooling_off", "'2d'", "'1d'"),
        (rollback, "'2h'", "'1h'"),
        (rollback, "'off'", "'1h'"),
        ("refresh_every", "'1d'", "'2d'"),
        ("refresh_every", "'1d'", "'off'"),
        ("hybrid", "true", "false"),
        ("readers", "['c0']", "['c0', 'c1']"),
    ] {
        let [strict, lax] = [strict, lax].map(|value| format!("[rules]\n{name} = {value}"));
        assert!(relaxes(&[&lax, &strict], &lax) && !relaxes(&[&strict, &lax], &strict), "{lax}");
    }
    let mandate = |group: &str, quota: u32| {
        format!(
            "[groups.g0]\nmembers = ['c0']\n[groups.g1]\nmembers = ['c0']\n\
             [mandates.'a/']\ngroup = '{group}'\nquota = {quota}"
        )
    };
    for (quota, is_weaker) in [(5, false), (9, false), (10, true)] {
        assert_eq!(relaxes(&[&mandate("g0", 9)], &mandate("g1", quota)), is_weaker);
    }
}

#[test]
fn open_plan_is_no_drift_and_is_stale_once_its_revision_is_taken() {
    let key = |client: &str| format!("[keys.k0]\nclients = ['{client}']");
    let mut before = cluster(&["[keys.k0]", &key("c0")]);
    let other = |is_signed| proposal(planned(&before, &key("c1")).steps(), is_signed);
    let (open, signed) = (other(false), other(true));
    let mismatch = |cluster: &Snapshot| planned(cluster, &key("c2")).mismatch(cluster, &open);
    assert!(matches!(mismatch(&before), Some(Mismatch::Result { .. })));
    let later = finished(&before, &planned(&before, &key("c3")));
    assert!(matches!(mismatch(&later), Some(Mismatch::Stale(_))));
    for (plan, is_drift) in [(open, false), (signed, true)] {
        before.proposals = Ok(vec![plan]);
        assert_eq!(drifts(&before, &file(&key("c0"))), is_drift);
    }
}

#[test]
fn vetoed_plan_is_over_and_its_repetition_reported() {
    let (mut before, tables) = (cluster(&[]), "[rules]\nhybrid = true");
    let plan = planned(&before, tables);
    let signed = proposal(plan.steps(), true);
    let id = signed.id;
    before.proposals = Ok(vec![signed]);
    for (order, unfinished) in [(Hash([2; 32]), 1), (id, 0)] {
        let (by, order, until) = (world::public(11), Some(order), world::NOW);
        before.rules.as_mut().unwrap().vetoes.push(Veto {
            by,
            order,
            until,
            reason: Default::default(),
        });
        assert_eq!(planned(&before, tables).unfinished.len(), unfinished);
    }
    assert_eq!(planned(&before, tables).remarks, [Remark::VetoedPlan(id)]);
    assert_eq!(planned(&finished(&before, &plan), tables).remarks, []);
}

#[test]
fn waiting_mandate_limits_no_other_prefix() {
    let before = cluster(&[MANDATE, WAIT]);
    let other = MANDATE.replace("a/", "b/").replace("c0", "c1");
    let waiting = stopped(&before, &planned(&before, &other));
    assert_eq!((waiting.cooling().count(), diff(&before, &waiting)), (1, vec![]));
    let third = planned(&waiting, &MANDATE.replace("a/", "c/")).items.remove(0).decision;
    assert!(matches!(third.value, Content::Notice(Notice::Mandate(new)) if new.revision == 1));
}

#[test]
fn overtaking_plan_keeps_a_gain_that_does_not_wait() {
    let tables = |slow: &str, quick: &str| {
        format!("[keys.k0]\ncooling_off = '2d'\nclients = [{slow}]\n[keys.k1]\nclients = [{quick}]")
    };
    let before = cluster(&[&tables("'c0'", "'c0'")]);
    let waiting = stopped(&before, &planned(&before, &tables("'c0', 'c2'", "'c0'")));
    let plan = planned(&waiting, &tables("'c2'", "'c1'"));
    let phases = Vec::from_iter(plan.items.iter().map(|item| (item.phase, item.withheld)));
    let gain = (Phase::WidenKey, Some(Progress::Deferred));
    assert_eq!(phases, [(Phase::First, None), (Phase::First, None), gain]);
}

#[test]
fn other_life_of_the_same_seeds_is_reported() {
    world::cases(1, |rng| {
        let order = std::iter::repeat_with(|| world::backup(rng)).find(|b| b.generation.is_some());
        let (mut cluster, order) = (cluster(&[]), order.unwrap());
        let ends_at = order.generation.as_ref().unwrap().ends_at();
        cluster.enact(&cluster.decide(Content::Backup(order)));
        for (days, is_longer) in [(365, Some(true)), (366, None), (367, Some(false))] {
            let table = format!("[backup]\nlasts = '{days}d'");
            let file = parse(&export(&cluster).unwrap().replace("[backup]", &table));
            let expected = is_longer.map(|is_longer| Remark::SeedLife { ends_at, is_longer });
            assert_eq!(compare(&cluster, &file).1.remarks, Vec::from_iter(expected));
        }
    });
}

#[test]
fn only_a_schedule_that_was_ended_is_restored() {
    let (old, new) = ("[keys.k0]\nrotate_every = '9d'", "[keys.k0]\nrotate_every = '5d'");
    assert_eq!(planned(&cluster(&[old]), new).remarks, []);
    let remarks = planned(&cluster(&[old, "[keys.k0]"]), new).remarks;
    assert!(matches!(remarks[..], [Remark::Restores { .. }]));
}
