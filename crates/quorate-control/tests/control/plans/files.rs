//! What a file's settings mean, and what a check says about them.

use super::scenario::{compare, decisions, finished, parse};
use crate::world::{self, CLIENTS, key_name};
use quorate_board::freeze::Target;
use quorate_control::{
    desired::{Desired, File, Remark, RemarkKind, Source, Subject, export},
    findings::{codes, findings},
    plan::Plan,
    snapshot::{Doubt, Freeze, RuleName, Snapshot},
};
use quorate_types::{Action, Disabled, KeyVersion, Millis, Purpose, Revised};
use serde_json::json;

/// Returns a file with the usual clients and these tables.
pub(super) fn file(tables: &str) -> Source {
    let clients =
        (0..CLIENTS).map(world::client).map(|c| format!("{} = \"{}\"\n", c.name, c.client));
    parse(&format!(
        "[defaults]\npurpose = 'decrypt'\nthreshold = 3\n[clients]\n{}{tables}",
        clients.collect::<String>()
    ))
}

pub(super) fn planned(cluster: &Snapshot, tables: &str) -> Plan {
    compare(cluster, &file(tables)).1
}

/// Returns a cluster to which these files were applied in turn.
pub(super) fn cluster(files: &[&str]) -> Snapshot {
    files
        .iter()
        .fold(world::founded(), |cluster, tables| finished(&cluster, &planned(&cluster, tables)))
}

pub(super) fn drifts(cluster: &Snapshot, file: &Source) -> bool {
    let (desired, plan) = compare(cluster, file);
    plan.drift(cluster, &desired).is_some()
}

fn authoritative(tables: &str) -> Source {
    parse(&format!("authoritative = true\n{}", file(tables).text))
}

#[test]
fn authoritative_file_must_show_access_and_rules() {
    let issuer =
        format!("[groups.g0]\nissuers.ci = {{ key = '{}', longest = '1h' }}", world::issuer());
    for (tables, subject) in [
        ("[keys.k0]\nclients = ['c0']", Subject::Key(key_name(0))),
        ("[groups.g0]\nmembers = ['c0']", Revised::Group(world::group_name(0)).into()),
        (issuer.as_str(), Revised::Group(world::group_name(0)).into()),
        ("[rules]\nreaders = ['c0']", RuleName::Readers.into()),
        ("[rules]\ncooling_off = '1d'", RuleName::Wait(None).into()),
        ("[rules]\nrefresh_every = '1d'", RuleName::Refresh.into()),
        ("[rules]\nhybrid = true", RuleName::Hybrid.into()),
        ("[rules]\nown_nodes = ['node-1', 'node-2', 'node-3']", RuleName::Owner.into()),
        ("[keys.k0]\nrotate_every = '9d'", Subject::Rotation(key_name(0))),
        (
            "[mandates.'a/']\nclient = 'c0'\nquota = 1",
            RuleName::Mandate("a/".parse().unwrap()).into(),
        ),
    ] {
        let cluster = cluster(&[tables]);
        assert!(!drifts(&cluster, &authoritative(tables)), "{tables}");
        assert!(!drifts(&cluster, &parse(&export(&cluster).unwrap())));
        assert!(drifts(&cluster, &authoritative("")) && !drifts(&cluster, &file("")), "{tables}");
        let (_, plan) = compare(&cluster, &authoritative(""));
        assert_eq!((plan.items.len(), plan.remarks), (0, vec![Remark::Unlisted(subject)]));
    }
    assert!(drifts(&cluster(&[]), &parse("authoritative = true")), "it shows no client");
}

#[test]
fn check_demands_access_unless_the_file_is_partial() {
    let fails = |cluster: &Snapshot, file: &Source| {
        let (desired, plan) = compare(cluster, file);
        plan.check(cluster, &desired).is_some()
    };
    let partial = parse(&format!("authoritative = false\n{}", file("").text));
    for (tables, is_access) in [
        ("[keys.k0]\nclients = ['c0']", true),
        ("[groups.g0]\nmembers = ['c0']", true),
        ("[rules]\nreaders = ['c0']", true),
        ("[mandates.'a/']\nclient = 'c0'\nquota = 1", true),
        ("[rules]\nrefresh_every = '1d'\ncooling_off = '1d'", false),
    ] {
        let cluster = cluster(&[tables]);
        assert_eq!(fails(&cluster, &file("")), is_access, "{tables}");
        assert!(fails(&cluster, &authoritative("")), "{tables}");
        assert!(!fails(&cluster, &file(tables)) && !fails(&cluster, &partial), "{tables}");
    }
    assert!(fails(&cluster(&[]), &parse("[rules]")), "it shows no client");
}

#[test]
fn quick_rollback_round_trips_and_must_shorten_something() {
    let (own, rules) = ("[keys.k0]\ncooling_off = '3d'\n", "[rules]\ncooling_off = '1d'\n");
    let tables = format!("{own}quick_rollback = '1h'\n{rules}quick_rollback = '15min'");
    let cluster = cluster(&[&tables]);
    assert!(!drifts(&cluster, &authoritative(&tables)));
    assert_eq!(export(&cluster).unwrap().matches("quick_rollback").count(), 2);
    let (_, plan) = compare(&cluster, &authoritative(&format!("{own}{rules}")));
    let subjects: Vec<_> = plan.items.iter().map(|item| item.subject.clone()).collect();
    assert_eq!(subjects, [RuleName::Rollback(Some(key_name(0))).into()]);
    assert_eq!(cluster.wait(&plan.items[0].decision), 0);
    assert!(plan.remarks.contains(&Remark::Unlisted(RuleName::Rollback(None).into())));
    let shorter = planned(&cluster, "[rules]\nquick_rollback = '1min'");
    assert_eq!(cluster.wait(&shorter.items[0].decision), 86_400_000);
    for idle in ["[keys.k0]\nquick_rollback = '1h'", "[rules]\nquick_rollback = '1d'"] {
        let mistake = Desired::resolve(&file(idle), &cluster).unwrap_err();
        assert!(mistake.to_string().contains("must be shorter"), "{mistake}");
    }
}

#[test]
fn appended_authoritative_line_is_explained() {
    for table in ["[clients]", "[keys.k]"] {
        let parsed = File::parse("f".as_ref(), format!("{table}\nauthoritative = true\n"));
        assert!(parsed.err().unwrap().to_string().contains("before the first table"));
    }
}

#[test]
fn claim_lists_values_or_accepts_any() {
    let tables = |values| format!("[[keys.k0.grants]]\nclient = 'c0'\nclaims.user = {values}");
    let cluster = cluster(&[&tables("'any'")]);
    assert!(!drifts(&cluster, &authoritative(&tables("'any'"))));
    for values in ["'ada'", "[1]"] {
        let mistake = Desired::resolve(&file(&tables(values)), &cluster).unwrap_err();
        assert!(mistake.to_string().contains("a list"), "{mistake}");
    }
}

#[test]
fn empty_lists_are_refused_in_every_file() {
    let grant = "[[keys.k0.grants]]\nclient = 'c0'";
    let mandate = "[mandates.'a/']\nclient = 'c0'\nquota = 1";
    let lists = [
        (grant, "claims.user = []"),
        (grant, "operations = []"),
        ("[keys.k0]", "nodes = []"),
        (mandate, "suites = []"),
        (mandate, "committees = []"),
        (mandate, "committees = [[]]"),
    ];
    let texts = lists.map(|(table, line)| (file("").text + &format!("{table}\n{line}"), line));
    for (text, line) in texts.into_iter().chain([("[defaults]\nnodes = []".into(), "nodes = []")]) {
        for head in ["", "authoritative = false\n", "authoritative = true\n"] {
            let parsed = File::parse("f".as_ref(), format!("{head}{text}"));
            let resolved = parsed.and_then(|source| Desired::resolve(&source, &cluster(&[])));
            let mistake = resolved.unwrap_err().to_string();
            assert!(mistake.contains("must not be empty") && mistake.ends_with(line), "{mistake}");
        }
    }
}

#[test]
fn only_a_new_key_needs_a_purpose() {
    let cluster = cluster(&["[keys.k0]\npurpose = 'sign'"]);
    let resolve = |default: &str, entry: &str| {
        let text = format!("[defaults]\nthreshold = 3\n{default}\n[keys.k0]\n[keys.k1]\n{entry}");
        let desired =
            Desired::resolve(&parse(&text), &cluster).map_err(|error| error.to_string())?;
        assert!(desired.keys[&key_name(0)].creation.is_none() && desired.remarks.is_empty());
        Ok::<_, String>(desired.keys[&key_name(1)].creation.as_ref().unwrap().purpose)
    };
    for entry in ["", "hybrid = true"] {
        let mistake = resolve("", entry).unwrap_err();
        assert!(mistake.contains("k1 is a new key") && mistake.contains("`wrap`"), "{mistake}");
    }
    for (default, entry, purpose) in [
        ("", "purpose = 'decrypt'", Purpose::Decrypt),
        ("", "suite = 'ecdsa-p256'", Purpose::Sign),
        ("purpose = 'wrap'", "", Purpose::Wrap),
        ("purpose = 'wrap'", "purpose = 'derive'", Purpose::Derive),
        ("purpose = 'wrap'", "suite = 'ecdsa-p256'", Purpose::Sign),
        ("purpose = 'wrap'", "suite = 'voprf-ristretto255'", Purpose::Wrap),
    ] {
        assert_eq!(resolve(default, entry), Ok(purpose), "{default} {entry}");
    }
}

#[test]
fn settings_that_no_plan_changes_are_drift() {
    let cluster = cluster(&["[keys.k0]"]);
    assert!(!drifts(&cluster, &file("[keys.k0]\nallow_absent = 0\nthreshold = 3")));
    for line in [
        "allow_absent = 1",
        "threshold = 4",
        "nodes = ['node-1', 'node-2', 'node-3']",
        "hybrid = true",
        "exportable = true",
        "quick_deletion = true",
        "[rules]\nown_threshold = 3",
    ] {
        assert!(drifts(&cluster, &file(&format!("[keys.k0]\n{line}"))), "{line}");
    }
}

#[test]
fn only_an_explicit_line_enables_a_key() {
    let disabled = cluster(&["[keys.k0]", "[keys.k0]\ndisabled = true", "[keys.k0]"]);
    assert_eq!(disabled.state(&key_name(0)).unwrap().disabled, Disabled::All);
    assert!(drifts(&disabled, &file("[keys.k0]")));
    let plan = planned(&disabled, "[keys.k0]\ndisabled = false");
    assert!(matches!(plan.remarks[..], [Remark::Restores { .. }]));
    assert!(!finished(&disabled, &plan).state(&key_name(0)).unwrap().disabled.any());
}

#[test]
fn enabled_key_keeps_a_deleted_version_disabled() {
    let mut cluster = cluster(&["[keys.k0]", "[keys.k0]\ndisabled = true"]);
    let mut state = cluster.state(&key_name(0)).unwrap().clone();
    let deletions = [(KeyVersion::FIRST, cluster.now.plus(1 << 30))].into();
    state.set_version_deletions(&deletions, cluster.now).unwrap();
    cluster.enact(&cluster.draft(Action::SetKeyState(state)));
    let enabled = finished(&cluster, &planned(&cluster, "[keys.k0]\ndisabled = false"));
    let disabled = &enabled.state(&key_name(0)).unwrap().disabled;
    assert_eq!(*disabled, Disabled::Versions(vec![KeyVersion::FIRST]));
}

#[test]
fn every_version_must_have_the_stated_threshold() {
    let mut cluster = cluster(&["[keys.k0]"]);
    let mut next = world::creation(key_name(0), world::committee(&[1, 2, 3, 4, 5], 4));
    next.version = KeyVersion::new(2).unwrap();
    cluster.enact(&cluster.draft(Action::CreateKey(next)));
    assert!(drifts(&cluster, &file("[keys.k0]\nthreshold = 4")));

    // A destroyed version keeps its committee, which no reshare changes.
    let mut state = cluster.state(&key_name(0)).unwrap().clone();
    let date = cluster.now.plus(1 << 30);
    state.set_version_deletions(&[(KeyVersion::FIRST, date)].into(), cluster.now).unwrap();
    cluster.enact(&cluster.draft(Action::SetKeyState(state)));
    assert!(drifts(&cluster, &file("[keys.k0]\nthreshold = 4")));
    cluster.now = date;
    let remarks = planned(&cluster, "[keys.k0]\nthreshold = 4").remarks;
    assert!(remarks.is_empty(), "{remarks:?}");
}

#[test]
fn key_that_differs_from_the_defaults_is_reported() {
    let (stated, silent) = ("[keys.k0]\nthreshold = 4", "[keys.k0]");
    let (higher, usual) = (cluster(&[stated]), cluster(&[silent]));
    assert!(matches!(planned(&higher, silent).remarks[..], [Remark::UnlistedThreshold { .. }]));
    assert!(!drifts(&higher, &authoritative(silent)));
    for defaults in ["threshold = 4", "nodes = ['node-1', 'node-2', 'node-3']"] {
        let text = file(silent).text.replace("threshold = 3", defaults);
        assert!(!drifts(&usual, &parse(&text)));
        assert!(drifts(&usual, &parse(&format!("authoritative = true\n{text}"))), "{defaults}");
    }
    let remarks = planned(&usual, &format!("{stated}\nnodes = ['node-1', 'node-2']")).remarks;
    let remedy = "quorate share reshare k0 --committee node-1,node-2 --threshold 4";
    assert!(remarks[0].to_string().ends_with(remedy), "{remarks:?}");
}

#[test]
fn default_allow_absent_is_compared() {
    let with_default = |absent: u16, tables: &str| {
        let line = format!("[defaults]\nallow_absent = {absent}");
        parse(&authoritative(tables).text.replace("[defaults]", &line))
    };
    let (strict, lax) = (cluster(&["[keys.k0]"]), cluster(&["[keys.k0]\nallow_absent = 1"]));
    assert!(drifts(&strict, &with_default(1, "[keys.k0]")));
    assert!(drifts(&lax, &with_default(0, "[keys.k0]")));
    assert!(drifts(&lax, &parse(&export(&strict).unwrap())));
    assert!(!drifts(&lax, &with_default(1, "[keys.k0]")));
    assert!(!drifts(&strict, &with_default(1, "[keys.k0]\nallow_absent = 0")));
    let narrow = "[keys.k0]\nnodes = ['node-1', 'node-2', 'node-3', 'node-4']";
    assert!(!drifts(&cluster(&[narrow]), &with_default(1, narrow)), "3 of 4 can spare no node");
    let found = compare(&strict, &with_default(1, "[keys.k0]")).1.remarks[0].diagnostic().json();
    assert_eq!(found["code"], "allow_absent_unlisted");
    assert_eq!(found["fields"], json!({ "key": "k0", "actual": 0, "allow_absent": 1 }));
    assert_eq!(found["remedy"]["command"], "quorate share refresh k0 --allow-absent 1");
}

#[test]
fn owners_rule_that_the_roster_cannot_keep_is_refused() {
    let cluster = cluster(&[]);
    let stated = file("[rules]\nown_nodes = ['node-1', 'node-2']\nown_threshold = 3");
    let desired = Desired::resolve(&stated, &cluster).unwrap();
    let refusal = quorate_control::plan::plan(&cluster, &desired).err().unwrap();
    assert_eq!(refusal.reason, "the owner's rule allows 2 outside nodes in the roster, got 3");
}

#[test]
fn setting_that_a_rule_has_stopped_is_reported() {
    let rotation = "[keys.k0]\nrotate_every = '9d'\n";
    let mandate = "[mandates.'a/']\nclient = 'c0'\nquota = 1\nhybrid = false\n";
    let owner = "[rules]\nown_nodes = ['node-1', 'node-2', 'node-3', 'node-4']\nown_threshold = 4";
    for (rule, end) in [("[rules]\nhybrid = true", "hybrid = false"), (owner, "own_nodes = []")] {
        // The mandate is still what the file states, and its keys are served.
        for (tables, code, is_drift) in [
            (rotation, "stated_rotation_refused", true),
            (mandate, "stated_mandate_refused", false),
        ] {
            let (running, stopped) = (cluster(&[tables]), cluster(&[tables, rule]));
            let codes = |cluster: &Snapshot, rules: &str| {
                let remarks = planned(cluster, &format!("{tables}{rules}")).remarks;
                let kinds = [RemarkKind::ByHand, RemarkKind::Warning];
                let told = remarks.iter().filter(|remark| kinds.contains(&remark.kind()));
                told.map(|remark| remark.diagnostic().code.name).collect::<Vec<_>>()
            };
            assert_eq!(drifts(&stopped, &file(tables)), is_drift);
            assert!(!drifts(&running, &file(tables)));
            assert_eq!(codes(&stopped, ""), [code]);
            assert_eq!(codes(&running, rule), [code], "the plan that brings the rule says so");
            assert!(codes(&stopped, &format!("[rules]\n{end}")).is_empty());
        }
    }
}

#[test]
fn freeze_is_reported() {
    let (mut cluster, target) = (cluster(&["[keys.k0]"]), Target::Key(key_name(0)));
    let freeze =
        Freeze { order: None, node: None, target: target.clone(), by: Vec::new(), until: None };
    cluster.freezes = Ok(vec![freeze.clone(), freeze]);
    assert_eq!(planned(&cluster, "[keys.k0]").remarks, [Remark::Frozen(target)]);
    for (target, is_stated) in [
        (Target::Everything, true),
        (Target::Client(world::client(0).client), true),
        (Target::Client(world::client(9).client), false),
        (Target::Key(key_name(1)), false),
        (Target::Dealings(world::public(1)), false),
    ] {
        cluster.freezes.as_mut().unwrap().iter_mut().for_each(|f| f.target = target.clone());
        let expected = Vec::from_iter(is_stated.then_some(Remark::Frozen(target)));
        assert_eq!(planned(&cluster, "[keys.k0]").remarks, expected);
    }
}

#[test]
fn expired_mandate_stops_no_restriction() {
    let until = world::NOW.plus(Millis::DAY);
    let mandate = format!("[mandates.'a/']\nclient = 'c0'\nquota = 1\nuntil = '{until}'\n");
    let granted = format!("{mandate}[keys.k0]\nclients = ['c0']");
    for files in [vec![&granted[..]], vec![&granted[..], "[mandates.'a/']\nquota = 0"]] {
        let later = Snapshot { now: until.plus(Millis::DAY), ..cluster(&files) };
        let plan = planned(&later, &format!("{mandate}threshold = 4\n[keys.k0]"));
        assert!(plan.restricts() && plan.items.len() == 1);
        assert!(matches!(plan.remarks[..], [Remark::ExpiredMandate(..)]));

        // No rule stops a mandate that has expired.
        let ruled = planned(&later, &format!("{mandate}[keys.k0]\n[rules]\nhybrid = true"));
        assert!(matches!(ruled.remarks[..], [Remark::ExpiredMandate(..)]));

        // An edit of [defaults] changes the mandate's entry too.
        let text = file(&format!("{mandate}[keys.k0]")).text;
        let (_, plan) = compare(&later, &parse(&text.replace("threshold = 3", "threshold = 4")));
        assert!(plan.restricts() && plan.items.len() == 1);
        assert!(plan.remarks.iter().any(|remark| matches!(remark, Remark::ExpiredMandate(..))));
    }
}

#[test]
fn approvals_matter_to_doctor_while_a_key_is_in_use() {
    let is_reported = |lines: &str| {
        let tables = format!("[keys.k0]\napprovals = [{{ approvers = ['c0'] }}]\n{lines}");
        findings(&cluster(&[&tables])).iter().any(|found| found.is(&codes::TOO_FEW_APPROVERS))
    };
    assert!(is_reported("clients = ['c0']"), "nobody approves their own request");
    assert!(is_reported("groups = ['g0']\n[groups.g0]\nmembers = ['c0']"));
    assert!(!is_reported("clients = ['c0', 'c1']"));
    assert!(!is_reported("clients = ['c0']\ndisabled = true"));
}

#[test]
fn retired_key_needs_no_new_versions() {
    let is_reported = |line: &str| {
        let key = format!("[keys.k0]\nrotate_every = '9d'\n{line}");
        let found = findings(&cluster(&[&key, "[rules]\nhybrid = true"]));
        found.iter().any(|found| found.is(&codes::ROTATION_REFUSED))
    };
    assert!(is_reported("") && !is_reported("disabled = true"));
}

#[test]
fn demands_of_a_key_are_checked() {
    let (mut cluster, stated) = (cluster(&["[keys.k0]"]), "[keys.k0]\nrequires = ['canaries']");
    assert!(drifts(&cluster, &file(stated)));
    let mut state = cluster.state(&key_name(0)).unwrap().clone();
    let mut demands = state.demands();
    demands.canaries = true;
    state.set_demands(demands);
    cluster.enact(&cluster.draft(Action::SetKeyState(state)));
    assert!(
        drifts(&cluster, &authoritative("[keys.k0]")) && !drifts(&cluster, &authoritative(stated))
    );
    assert!(export(&cluster).unwrap().contains("requires = [\"canaries\"]"));
}

#[test]
fn grants_that_allow_nothing_are_reported() {
    let cluster = cluster(&[]);
    for line in ["until = '2001-01-01'", "context = ['env=a', 'env=b']"] {
        let tables = format!("[[keys.k0.grants]]\nclient = 'c0'\n{line}");
        assert_eq!(planned(&cluster, &tables).remarks.len(), 1, "{line}");
        assert!(Desired::resolve(&authoritative(&tables), &cluster).is_ok(), "{line}");
    }
}

#[test]
fn doubt_fails_a_check() {
    let mut cluster = cluster(&["[keys.k0]"]);
    cluster.doubts.insert(Doubt::SilentQuorum(key_name(0)));
    assert!(drifts(&cluster, &file("[keys.k0]")));
}

#[test]
fn export_keeps_a_mandate_while_the_hybrid_rule_ends() {
    let mut cluster = cluster(&[
        "[mandates.'a/']\nclient = 'c0'\nquota = 1",
        "[rules]\nhybrid = true\ncooling_off = '1d'",
    ]);
    let steps = planned(&cluster, "[rules]\nhybrid = false").steps();
    assert!(decisions(&steps).all(|end| cluster.submit(end) > 0));
    let (_, plan) = compare(&cluster, &parse(&export(&cluster).unwrap()));
    assert_eq!(plan.proposed().count(), 0);
}

#[test]
fn export_states_approvers_who_have_left() {
    let tables = "[[keys.k0.approvals]]\napprovers = ['operator-3', 'c3']";
    for successor in ["dave", "operator-3"] {
        let mut cluster = cluster(&[tables]);
        cluster.enact(&cluster.draft(Action::RevokeClient { client: world::client(3).client }));
        let operator = &mut cluster.roster.operators[2];
        (operator.name, operator.key) = (successor.parse().unwrap(), world::public(14));
        let (_, plan) = compare(&cluster, &parse(&export(&cluster).unwrap()));
        assert!(plan.items.is_empty());
        assert!(matches!(
            plan.remarks[..],
            [Remark::FormerApprover { .. }, Remark::FormerApprover { .. }]
        ));
    }
}
