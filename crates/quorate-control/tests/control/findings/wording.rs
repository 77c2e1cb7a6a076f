//! The words of lists and rows on which a signer relies.

use super::dangers::{client, give_mandate, healthy, key, order, replace_client, version};
use crate::world::{self, group_name, key_name};
use quorate_control::{
    diagnostic::{Diagnostic, Field},
    diff::{Change, Direction, Fact, Party, Reach, Subject},
    findings::codes,
    predict::predict,
    replay::{Count, Replay},
    rows,
    snapshot::{Doubt, Snapshot},
};
use quorate_crypto::rsa;
use quorate_types::{
    Action, Grantee, Hash, KeyGrant, KeyVersion, Layer, Required, Revised, SetAccess, SetGroup,
};

fn change(subject: Subject, before: Option<Fact>, after: Option<Fact>) -> Change {
    Change { subject, before, after, direction: Direction::Both, reach: Reach::Whole }
}

fn new(s: &Snapshot, subject: Subject, fact: Fact) -> String {
    rows::changes(s, &[change(subject, None, Some(fact))])[0].text()
}

#[test]
fn lists_are_cut_after_five_names() {
    let text = |code, last| Diagnostic::new(code).with("keys", Field::names('a'..=last)).text();
    assert!(text(&codes::KEY_UNGRANTED, 'e').starts_with("keys a, b, c, d, e:"));
    assert!(text(&codes::KEY_UNGRANTED, 'f').starts_with("6 keys (a, b, c, d, e, …):"));
    assert!(text(&codes::ROTATION_ENDED, 'e').ends_with("d, e has run out"));
}

#[test]
fn rows_keep_the_sequence_of_each_key_and_say_gains_only_of_access() {
    let (s, grant) = (world::founded(), KeyGrant::new(client(0)));
    let of = |key| Subject::Grant(key_name(key), Party::from(&grant.to));
    let (has, millis) = (|| Some(Fact::Grant(grant.clone())), |n| Some(Fact::Duration(n)));
    let (gain, loss) = (|key| change(of(key), None, has()), |key| change(of(key), has(), None));
    let wait = |before, after| change(Subject::Wait(None), before, after);
    let changes = [
        vec![gain(0), gain(1), loss(2), gain(2)],
        vec![wait(None, millis(1)), wait(millis(1), millis(2)), wait(millis(2), None)],
    ];
    let rows = rows::changes(&s, &changes.concat());
    let verbs = Vec::from_iter(rows.iter().map(|row| row.verb));
    assert_eq!(verbs, ["GAINS", "LOSES", "GAINS", "SETS", "SETS", "ENDS"]);
    assert!(rows[0].keys.len() == 2 && rows.iter().all(|row| !row.outlasts_veto));
}

#[test]
fn rows_name_whom_and_what_a_change_reaches() {
    let (s, group) = (&mut healthy(), Grantee::Group(group_name(0)));
    let members = vec![world::client(0), world::client(1)];
    order(s, Action::SetGroup(SetGroup { members, ..SetGroup::initial(group_name(0)) }));
    let mut grant = KeyGrant::new(group.clone());
    let access = SetAccess { name: key_name(0), revision: 0, grants: vec![grant.clone()] };
    order(s, Action::SetAccess(access));
    replace_client(s);
    let joins = |s: &Snapshot, number| {
        new(s, Subject::Member(group_name(0), world::client(number).client), Fact::Present)
    };
    assert!(joins(s, 9).starts_with("client c0, a") && joins(s, 0).starts_with("client c0 ("));
    assert!(joins(s, 2).ends_with(": k0"));
    key(s).is_mandated = true;
    give_mandate(s, &group);
    assert!(joins(s, 2).contains("g0, and keys under app/") && !joins(s, 2).contains("k0"));

    grant.required.push(Required { name: "a-b".into(), value: Some(String::new()) });
    let layer = Layer::Rsa(Box::new(rsa::PublicKey::new(&[0xff; 256], &[1, 0, 1]).unwrap()));
    let committee = world::committee(&[1, 2, 3], 2).with_layer(Some(layer));
    version(s).terms.committee = committee.unwrap();
    let text = new(s, Subject::Grant(key_name(0), Party::from(&group)), Fact::Grant(grant));
    assert!(text.contains("WITH RSA, ANY CIPHERTEXT OPENS"), "{text}");
    assert!(text.starts_with(r#"group g0 (c1) [with context a-b=""]"#), "{text}");
    for number in [0, 1 << 41] {
        version(s).terms.first_number = number;
        let fact = Fact::Version(version(s).terms.clone(), None);
        let text = new(s, Subject::Version(key_name(0), KeyVersion::FIRST), fact);
        assert_eq!(text.contains("EPOCHS BEGIN"), number > 0);
    }
}

#[test]
fn rows_tell_no_effect_from_no_knowledge() {
    let s = &mut healthy();
    let same = s.draft(Action::SetAccess(s.access(&key_name(0)).unwrap().clone()));
    let kept = |s: &Snapshot| rows::rows(s, &predict(s, &[same.clone().into()]));
    assert_eq!(kept(s)[0].verb, "KEEPS");
    s.enact(&same);
    assert!(kept(s).is_empty());
    s.doubts = [Doubt::Order(Hash::default()), Doubt::Unread(Revised::Access(key_name(0)))].into();
    assert_eq!(rows::gaps(s).len(), 1);

    let client = world::client(0).client;
    let prediction = predict(s, &[s.draft(Action::RevokeClient { client }).into()]);
    let mut replay = Replay::new(s, prediction).unwrap();
    let starts =
        |replay: &Replay| Vec::from_iter(replay.rows().iter().map(|r| r.what[..10].to_owned()));
    assert_eq!(starts(&replay), ["no request"]);
    replay.gaps.insert("a log".into());
    assert_eq!(starts(&replay), ["incomplete"]);
    replay.counts.insert(client, Count { requests: 1, ..Count::default() });
    assert_eq!(starts(&replay), ["would have", "incomplete"]);
    let keys = [key_name(0)].into();
    replay.counts.insert(client, Count { requests: 1, uncertain: 1, keys, ..Count::default() });
    assert_eq!(starts(&replay), ["may have r", "incomplete"]);
}
