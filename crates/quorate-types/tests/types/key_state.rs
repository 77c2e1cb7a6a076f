//! The rules for orders about a key's state, and the receipts of its destruction.

use crate::fixtures::*;
use quorate_types::*;

fn rule(change: impl FnOnce(&mut SetKeyState)) -> String {
    let mut state = key_state();
    change(&mut state);
    let cluster = cluster();
    let order = order(&cluster, Action::SetKeyState(state));
    match quorate_types::order::check_rules(&order, cluster.roster()) {
        Ok(()) => String::new(),
        Err(error) => error.to_string(),
    }
}

#[test]
fn revision_and_deletion_wait_are_bounded() {
    assert_eq!(rule(|_| {}), "");
    assert!(rule(|s| s.revision = 0).contains("begin at 1"));
    assert!(rule(|s| s.aliases.push(s.name.clone())).contains("must differ from the key's own"));
    let issued_at = order(&cluster(), Action::SetKeyState(key_state())).issued_at;
    let after = |wait: u64| rule(|s| s.deletion = Some(issued_at.plus(wait)));
    assert_eq!((after(0), after(30 * Millis::DAY)), (String::new(), String::new()));
    assert!(after(30 * Millis::DAY + 1).contains("30 days at most"));
    let before = Millis(issued_at.0 - 1);
    assert!(rule(|s| s.deletion = Some(before)).contains("not before its order"));
    let quick = |wait: u64| {
        let deletion = Some(issued_at.plus(wait));
        SetKeyState { deletion, ..key_state() }.is_quick(issued_at)
    };
    assert!(quick(7 * Millis::DAY - 1) && !quick(7 * Millis::DAY));
    assert!(!key_state().is_quick(issued_at));
}

/// Control characters and second encodings are refused.
#[test]
fn descriptions_tags_and_lists_have_one_spelling() {
    let parses = |change: &dyn Fn(&mut SetKeyState)| {
        let mut state = key_state();
        change(&mut state);
        let bytes = order(&cluster(), Action::SetKeyState(state)).to_bytes();
        Order::from_bytes(&bytes).is_ok()
    };
    assert!(parses(&|_| {}));
    assert!(parses(&|s| s.description = "a".repeat(1024)));
    assert!(!parses(&|s| s.description = "a".repeat(1025)));
    assert!(!parses(&|s| s.description = "\u{1b}[2J".into()));
    assert!(!parses(&|s| s.tags.reverse()));
    assert!(!parses(&|s| s.tags[0] = s.tags[1].clone()));
    assert!(!parses(&|s| s.aliases.reverse()));
    let version = |n| KeyVersion::new(n).unwrap();
    assert!(!parses(&|s| s.disabled = Disabled::Versions(vec![version(2), version(1)])));
    assert!(parses(&|s| s.disabled = Disabled::Versions((1..=1024).map(version).collect())));
    assert!(!parses(&|s| s.disabled = Disabled::Versions((1..=1025).map(version).collect())));
    assert!(TagName::new("aws:team/x").is_ok() && TagName::new("a b").is_err());
    assert!(TagValue::new("Lohnbüro").is_ok() && TagValue::new("a\nb").is_err());
}

#[test]
fn receipt_binds_node_cluster_and_key() {
    let receipt = destroyed();
    let cluster = cluster();
    receipt.verify(cluster.fingerprint(), &public(2)).unwrap();
    assert!(receipt.verify(cluster.fingerprint(), &public(3)).is_err());
    assert!(receipt.verify(&Fingerprint([9; 32]), &public(2)).is_err());
    let mut other = receipt.clone();
    other.node = index(3);
    assert!(other.verify(cluster.fingerprint(), &public(2)).is_err());
    let mut other = receipt;
    other.destroyed.key = "another".parse().unwrap();
    assert!(other.verify(cluster.fingerprint(), &public(2)).is_err());
}

#[test]
fn a_key_has_at_most_1024_versions() {
    let cluster = cluster();
    let of = |version: u32| {
        let create = CreateKey { version: KeyVersion::new(version).unwrap(), ..create_key() };
        let order = order(&cluster, Action::CreateKey(create));
        quorate_types::order::check_rules(&order, cluster.roster())
    };
    assert!(of(1024).is_ok());
    assert!(of(1025).unwrap_err().to_string().contains("at most 1024 versions"));
}

#[test]
fn deleted_versions_have_one_spelling_and_make_room() {
    use version_deletion::{TAG, VersionDeletions, from_tag};
    let version = |number: u32| KeyVersion::new(number).unwrap();
    let mut state = SetKeyState::initial("k".parse().unwrap());
    let few = [(1, 70), (2, 70), (3, 70), (4, 9), (5, 70)].map(|(v, at)| (version(v), Millis(at)));
    state.set_version_deletions(&few.into(), Millis(0)).unwrap();
    assert_eq!(state.tags[0].value.as_str(), "4@9 1-3,5@70");
    assert_eq!((state.version_deletions(), state.ordinary_tags().count()), (few.into(), 0));
    assert!(state.disabled.includes(version(5)) && !state.disabled.includes(version(6)));
    for other in ["1,2@7", "2-1@7", "0@7", "1@7 1@8", "1-4294967295@7", "01@7", "1", "@7"] {
        assert_eq!(from_tag(TAG, other), None, "{other}");
    }

    let day = |number: u32| Millis(1_760_000_000_000 + u64::from(number) * Millis::DAY);
    let many: VersionDeletions = (1..=40).map(|number| (version(number), day(number))).collect();
    assert!(state.set_version_deletions(&many, day(0)).is_err());
    state.set_version_deletions(&many, day(39)).unwrap();
    assert_eq!(state.tags[0].value.as_str(), format!("1-39@{} 40@{}", day(39).0, day(40).0));
}
