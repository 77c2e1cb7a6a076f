//! Single situations, each with the findings that it must have.

use super::{
    doctor,
    reality::{Fault, Reality},
};
use crate::world::{self, NOW, key_name};
use quorate_control::{
    decision::Content,
    diagnostic::{Diagnostic, Severity},
    findings::{Routine, Verdict, added, codes, examine, keys},
    snapshot::{Snapshot, Unknown, health::*},
};
use quorate_types::{
    Action, Disabled, Hash, KeyVersion, Millis, Required, SetAccess, SetKeyState, Tag,
};

fn warnings(snapshot: &Snapshot) -> Vec<Diagnostic> {
    let mut found = doctor(snapshot).findings;
    found.retain(|finding| finding.severity > Severity::Notice);
    found
}

fn names(found: &[Diagnostic]) -> Vec<&'static str> {
    found.iter().map(|finding| finding.code.name).collect()
}

fn with_faults(faults: impl IntoIterator<Item = Fault>) -> Snapshot {
    Reality { faults: faults.into_iter().collect(), ..Reality::healthy() }.observe()
}

#[test]
fn backup_of_no_key_is_not_safe() {
    let mut reality = Reality::healthy();
    assert_eq!(doctor(&reality.observe()).verdict(), Verdict::Safe);
    reality.run(&["backup", "cover", "--key", "typo"]);
    let found = warnings(&reality.observe());
    assert_eq!(names(&found), ["keys_not_backed_up"]);
    assert_eq!(found[0].json()["remedy"]["command"], "quorate backup cover --key '*'");
}

#[test]
fn limits_are_named_from_their_half_and_alarm_in_their_last_tenth() {
    let mut snapshot = Reality::healthy().observe();
    let limits = |snapshot: &Snapshot| -> Vec<_> {
        let found = doctor(snapshot).findings.into_iter().filter(|f| f.code.subject == "limits");
        found.map(|finding| (finding.severity, finding.text())).collect()
    };
    snapshot.orders = Some(500_000);
    assert_eq!(limits(&snapshot), []);
    (snapshot.orders, snapshot.roster.version) = (Some(500_001), 922);
    let key = snapshot.keys.as_mut().unwrap().get_mut(&key_name(0)).unwrap();
    let mut version = key.newest().clone();
    version.terms.version = KeyVersion::new(513).unwrap();
    key.versions.insert(version.terms.version, version);
    let expected = [
        (Severity::Warning, "the cluster has 922 versions of the roster, of at most 1024"),
        (Severity::Notice, "the cluster has 500001 live orders, of at most 1000000"),
        (Severity::Notice, "key k0: over half of the 1024 versions that a key can have are used"),
    ];
    assert_eq!(limits(&snapshot), expected.map(|(severity, text)| (severity, text.to_owned())));
}

#[test]
fn recovery_that_would_fill_half_of_the_relay_is_named() {
    let mut snapshot = Reality::healthy().observe();
    let key = snapshot.keys.as_ref().unwrap()[&key_name(0)].clone();
    let mut with_keys = |count| {
        let named = |at| (format!("tenant-{at}").parse().unwrap(), key.clone());
        snapshot.keys = Ok((0..count).map(named).collect());
        let mut found = doctor(&snapshot).findings;
        found.retain(|finding| finding.code.subject == "limits");
        Vec::from_iter(found.iter().map(|finding| (finding.code.name, finding.severity)))
    };
    assert_eq!(with_keys(1000), []);
    assert_eq!(with_keys(4000), [("relay_too_small", Severity::Notice)]);
}

#[test]
fn no_accepted_risk_hides_a_fork() {
    let everything = codes::catalogue().map(|entry| (entry.code.subject.into(), "any".into()));
    let snapshot = with_faults([Fault::Forked(key_name(0))]);
    let result = examine(&snapshot, Routine::default(), &everything.collect());
    assert_eq!(result.verdict(), Verdict::NotSafe(1));
    assert!(result.findings[0].text().starts_with("the orders about key k0 have forked at node-5"));
}

#[test]
fn retired_key_needs_no_grant() {
    let (mut reality, name) = (Reality::healthy(), key_name(0));
    reality.order(Action::SetAccess(SetAccess { name: name.clone(), revision: 0, grants: vec![] }));
    assert_eq!(names(&warnings(&reality.observe())), ["key_ungranted"]);
    reality.run(&["key", "disable", "k0"]);
    assert_eq!(doctor(&reality.observe()).verdict(), Verdict::Safe);

    let deleted =
        SetKeyState { deletion: Some(NOW.plus(Millis::DAY)), ..SetKeyState::initial(name) };
    reality.order(Action::SetKeyState(SetKeyState { disabled: Disabled::All, ..deleted.clone() }));
    assert_eq!(doctor(&reality.observe()).verdict(), Verdict::Safe);
    reality.order(Action::SetKeyState(deleted));
    assert_eq!(names(&warnings(&reality.observe())), ["deletion_scheduled"]);
}

#[test]
fn grant_that_no_request_meets_is_none() {
    // Nodes serve this after the veto of a change from one value to the other.
    let mut reality = Reality::healthy();
    let mut access = reality.orders.access(&key_name(0)).unwrap().clone();
    let entry = |value: &str| Required { name: "app".into(), value: Some(value.into()) };
    access.grants[0].required = world::VALUES.map(entry).into();
    reality.order(Action::SetAccess(access));
    assert_eq!(names(&warnings(&reality.observe())), ["key_ungranted"]);
}

#[test]
fn key_that_requires_absent_canaries_is_critical() {
    let mut reality = Reality::healthy();
    let tag = Tag { name: "quorate:canaries".parse().unwrap(), value: "required".parse().unwrap() };
    reality.order(Action::SetKeyState(SetKeyState {
        tags: vec![tag],
        ..SetKeyState::initial(key_name(0))
    }));
    assert_eq!(names(&warnings(&reality.observe())), ["key_lacks_canaries"]);
}

#[test]
fn nobody_is_told_to_approve_vetoed_plans() {
    let advises_approval = |is_plan, is_vetoed| {
        let mut snapshot = with_faults([]);
        let restriction = Some(Restriction { effect: "revokes a client".into(), freeze: None });
        let (id, progress) = (Hash([7; 32]), Progress::Signed);
        snapshot.health.inbox =
            Ok(vec![Unfinished { id, progress, is_plan, is_vetoed, restriction, renews: None }]);
        doctor(&snapshot).findings.iter().any(|f| f.advice_text().contains("order approve"))
    };
    assert!(advises_approval(true, false) && !advises_approval(true, true));
    assert!(advises_approval(false, true), "a veto must not hide a plain revocation");
}

#[test]
fn denied_reader_learns_what_is_unchecked() {
    let mut snapshot = with_faults([]);
    (snapshot.health.renewals, snapshot.health.logs) = (Err(Unknown::Denied), Err(Unknown::Denied));
    let result = doctor(&snapshot);
    assert_eq!(
        (result.verdict(), names(&result.unknown)),
        (Verdict::Unknown, vec!["unchecked_denied"])
    );
    assert_eq!(result.unknown[0].json()["fields"]["parts"].to_string(), r#"["renewals","logs"]"#);
}

#[test]
fn coordinator_cannot_hide_a_broken_key() {
    let mut snapshot = with_faults([Fault::LostShare(key_name(0))]);
    snapshot.health.keys = Ok(Vec::new());
    assert_eq!(names(&doctor(&snapshot).unknown), ["unchecked_keys"]);
}

#[test]
fn offline_node_is_reported_once() {
    let found = warnings(&with_faults([Fault::Offline(4)]));
    assert_eq!(names(&found), ["node_offline"]);
    assert!(found[0].advice_text().ends_with("quorate cluster replace 4 --invite"));
}

#[test]
fn recovery_is_the_only_remedy_below_threshold() {
    let mut snapshot = with_faults((1..5).map(Fault::Offline));
    assert!(warnings(&snapshot).iter().all(|finding| finding.advice_text().starts_with("start")));
    for node in &mut snapshot.health.nodes.as_mut().unwrap()[..4] {
        (node.outage, node.fault) = (Some(Outage::Barred), Some("its log is behind".into()));
    }
    let evidence = Some("has forked its log".into());
    snapshot.health.logs = Ok(vec![Log { node: world::node(1), evidence, overdue_at: Vec::new() }]);
    let found = warnings(&snapshot);
    assert_eq!(found.len(), 6, "the key, a log and four nodes");
    for advice in found.iter().map(Diagnostic::advice_text) {
        assert!(advice.ends_with("quorate recovery plan") && !advice.contains("down"), "{advice}");
    }
    assert_eq!(found[2].text(), "node-1 is in quarantine for good: its log is behind");
}

#[test]
fn keys_about_to_be_useless_are_found() {
    let key = |name: &str| KeyHealth { name: name.into(), ..KeyHealth::default() };
    let at = |days: u64| Some(NOW.plus(days * Millis::DAY));
    let all = [
        KeyHealth { grants_end: at(31), ..key("later") },
        KeyHealth { grants_end: at(29), ..key("soon") },
        KeyHealth { grants_end: at(29), is_disabled: true, ..key("retired") },
        KeyHealth { is_ungranted: true, ..key("closed") },
        KeyHealth { is_ungranted: true, deletion: at(20), ..key("deleted") },
    ];
    let found = keys::access(&all, NOW);
    assert_eq!(names(&found), ["deletion_scheduled", "key_ungranted", "grants_expiring"]);
    let named: Vec<_> = found.iter().map(|finding| finding.fields["keys"].to_string()).collect();
    assert_eq!(named, ["deleted", "closed", "soon"]);
}

#[test]
fn prediction_adds_only_new_findings() {
    let mut reality = Reality::healthy();
    let create =
        |n| Action::CreateKey(world::creation(key_name(n), world::committee(&[1, 2, 3], 2)));
    reality.order(create(1));
    let before = reality.observe();
    assert_eq!(added(&before, &before), []);
    reality.order(create(2));
    let texts: Vec<_> = added(&before, &reality.orders).iter().map(Diagnostic::text).collect();
    assert_eq!(texts, ["key k2: nobody may use it"]);

    let (mut after, mut roster) = (before.clone(), before.roster.clone());
    roster.version += 1;
    roster.nodes.remove(0);
    roster.operators.pop();
    after.enact(&before.decide(Content::Roster(roster)));
    assert_eq!(names(&added(&before, &after)), ["no_spare_operator", "key_at_threshold"]);
}
