//! The rules and the lists of single actions.

use super::*;
use quorate_types::{
    access::MAX_ACCESS_BYTES,
    order::{MAX_GRANT_LIFE, ORDER_CLOCK_SLACK, check_rules},
    reshare::{MAX_GRACE, MAX_SCHEDULE},
};

/// Returns the text of the refusal, which is empty if there is none.
fn refusal(action: Action) -> String {
    let order = Order { predecessor: Hash([1; 32]), ..order(&cluster(), action) };
    verify(&cluster(), &order).err().map(|error| error.to_string()).unwrap_or_default()
}

#[test]
fn lists_of_grants_and_groups_have_one_form() {
    let grants: [fn(&mut Vec<KeyGrant>); 6] = [
        |grants| grants.reverse(),
        |grants| grants[1].operations.push(Operation::Decrypt),
        |grants| grants[1].operations = vec![Operation::SignCommit],
        |grants| grants[1].required.reverse(),
        |grants| grants[1].required[0].name.clear(),
        |grants| grants[1].claims.push(required_claim()),
    ];
    for (case, change) in grants.iter().enumerate() {
        let mut access = access();
        change(&mut access.grants);
        assert_ne!(refusal(Action::SetAccess(access)), "", "{case}");
    }
    let groups: [fn(&mut SetGroup); 3] = [
        |group| group.members.push(group.members[0].clone()),
        |group| group.issuers.push(group.issuers[0].clone()),
        |group| group.issuers[0].longest = 59,
    ];
    for (case, change) in groups.iter().enumerate() {
        let mut group = group();
        change(&mut group);
        assert_ne!(refusal(Action::SetGroup(group)), "", "{case}");
    }
    assert_eq!([Action::SetAccess(access()), Action::SetGroup(group())].map(refusal), ["", ""]);
}

#[test]
fn each_limit_is_itself_allowed() {
    let until = NOW.plus(MAX_SCHEDULE);
    let repeat = Repeat { every: 60, times: 1024, until };
    let mut create = create_key();
    create.grants[0].expires_at = NOW.plus(MAX_GRANT_LIFE);
    create.rights.exportable = true;
    let mut import = import_key();
    import.create.rights.exportable = true;
    let actions = [
        Action::Reshare(Reshare { grace: MAX_GRACE, repeat: Some(repeat), ..reshare() }),
        Action::RotateKey(RotateKey { until, ..rotate_key() }),
        Action::CreateKey(create),
        Action::ImportKey(import),
    ];
    assert_eq!(actions.map(refusal), [""; 4]);
    assert!(repeat.due_by(NOW, NOW) > NOW);
    assert_eq!(
        membership().check(&group(), &public(52), Millis(NOW.0 - ORDER_CLOCK_SLACK)),
        Ok(())
    );

    // Each grant adds up to 200 bytes of a name, until the list has the largest size.
    let grant = |n: usize| KeyGrant {
        required: vec![Required { name: "n".into(), value: None }],
        ..KeyGrant::new(Grantee::Group(format!("g{n:03}").parse().unwrap()))
    };
    let (mut grants, mut w) = ((0..256).map(grant).collect::<Vec<_>>(), Writer::new());
    w.list(&grants);
    let room = MAX_ACCESS_BYTES - w.finish().len();
    (0..room).for_each(|at| grants[at % 256].required[0].name.push('n'));
    assert_eq!(refusal(Action::SetAccess(SetAccess { grants, ..access() })), "");
}

#[test]
fn imports_and_schedules_obey_the_rules_of_new_keys() {
    let import = |change: fn(&mut CreateKey)| {
        let mut import = import_key();
        change(&mut import.create);
        refusal(Action::ImportKey(import))
    };
    assert!(import(|c| c.version = version(1025)).contains("1024 versions"));
    assert!(
        import(|c| c.committee = c.committee.clone().into_hybrid().unwrap())
            .contains("cannot be imported")
    );
    // An order that ends a schedule has no terms, so only its own rules refuse it.
    let end = |change: fn(&mut CreateKey)| {
        let mut rotate = RotateKey { times: 0, ..rotate_key() };
        change(&mut rotate.create);
        refusal(Action::RotateKey(rotate))
    };
    assert!(end(|c| c.first_number = u64::MAX - 5).contains("begin at 1"));
    assert!(end(|c| c.committee = with_rsa(c.committee.clone())).contains("cannot generate RSA"));
    let exportable_hybrid = |c: &mut CreateKey| {
        (c.committee, c.rights.exportable) = (c.committee.clone().into_hybrid().unwrap(), true);
    };
    assert!(end(exportable_hybrid).contains("cannot be exported"));
    assert_eq!(Action::CreateKey(create_key()).create_key_of(version(2)), None);
}

#[test]
fn no_node_with_the_owners_index_receives_an_import() {
    let mut roster = genesis();
    roster.nodes[4].index = NodeIndex::OWNER;
    let members = roster.nodes.iter().map(|n| Member { index: n.index, identity: n.identity });
    let mut import = import_key();
    import.create.committee = Committee::new(members.collect(), 3).unwrap();
    let refused = check_rules(&order(&cluster(), Action::ImportKey(import)), &roster).unwrap_err();
    assert!(refused.to_string().contains("its index is the owner's"), "{refused}");
}

#[test]
fn later_versions_keep_a_committee_that_passes_by_the_letter() {
    let mut roster = genesis();
    for (node, code) in roster.nodes.iter_mut().zip(["GB", "UK", "GB"]) {
        node.home = code.parse().unwrap();
    }
    let create = CreateKey { version: version(2), acknowledge_fragile: true, ..create_key() };
    assert_eq!(check_rules(&order(&cluster(), Action::CreateKey(create)), &roster), Ok(()));
}

#[test]
fn export_needs_a_predecessor_a_recipient_and_signed_shares() {
    assert_eq!(refusal(Action::ExportKey(export_key())), "");
    assert!(verify(&cluster(), &order(&cluster(), Action::ExportKey(export_key()))).is_err());
    let step = ExportStep::Open { recipient: [0; 32], danger_no_cooling_off: false };
    assert!(refusal(Action::ExportKey(ExportKey { step, ..export_key() })).contains("small order"));
    let share = quorate_crypto::SecretScalar::from_bytes(&[5; 32]).unwrap();
    let sealed =
        SealedShare::seal(sealed_share().scope, &share, &key(2), &mut rand::rng()).unwrap();
    assert!(sealed.verifies(&public(2)) && !sealed.verifies(&public(3)));
}

#[test]
fn earlier_names_give_the_same_answers() {
    let SetAccess { grants, .. } = access();
    assert!(grants[0].to.is(&grants[0].to) && !grants[0].to.is(&grants[1].to));
    assert!(grants[1].limits.any() && !grants[0].limits.any());
    assert!(group().has(&public(51)) && !group().has(&public(52)));
    assert!(key_state().disabled.has(version(1)) && !key_state().disabled.has(version(2)));
}
