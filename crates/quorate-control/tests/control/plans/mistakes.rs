//! What a file must not state, and what its words leave to the cluster.

use super::{
    files::{cluster, drifts, file, planned},
    scenario::{compare, parse},
};
use crate::world::{self, key_name};
use quorate_control::{
    desired::{Desired, File, export},
    plan::plan,
};
use quorate_crypto::rsa;
use quorate_types::Action;

#[test]
fn mistake_is_explained() {
    let mut cluster = cluster(&["[keys.k1]"]);
    cluster.keys.as_mut().unwrap().get_mut(&key_name(1)).unwrap().is_mandated = true;
    for (tables, advice) in [
        ("[accept]\nweather = 'fine'", "there is no risk `weather`"),
        ("[accept]\nbackup = ' '", "accepted with a reason"),
        ("[keys.k0]\ntreshold = 3", "did you mean `threshold`?"),
        ("[keys.k0]\nthreshold = '3'", "a whole number, without quotes"),
        ("[keys.k0]\nthreshold = 70000", "out of range"),
        ("[keys.k0]\nclients = 'c0'", "a list in brackets"),
        ("[keys.k0]\nthreshold =\u{a0}3", "a no-break space"),
        ("[keys.k0]\npurpose = \u{201c}sign\u{201d}", "typographic quotes"),
        ("[keys.k0]\ngroups = ['g0']", "no entry in [groups] for `g0`"),
        ("[[keys.k0.grants]]\nclient = 'c0'\noperations = ['sign']", "no such operation"),
        ("[rules]\nown_nodes = ['node-9']", "there is no node `node-9`"),
        ("[keys.k1]", "an application has made k1"),
    ] {
        let parsed = File::parse("f".as_ref(), file("").text + tables);
        let mistake = parsed.and_then(|source| Desired::resolve(&source, &cluster)).unwrap_err();
        assert!(mistake.to_string().contains(advice), "{mistake}");
    }
}

#[test]
fn new_keys_and_mandates_are_held_to_the_rules() {
    let hybrid = "[rules]\nhybrid = true\n";
    let owner = "[rules]\nown_nodes = ['node-1', 'node-2', 'node-3']\nown_threshold = 4\n";
    for entry in ["[keys.k0]", "[mandates.'a/']\nclient = 'c0'\nquota = 1"] {
        for (rule, kept, broken, reason) in [
            (hybrid, "", "hybrid = false", "require hybrid keys"),
            (owner, "threshold = 4", "", "a threshold of at least 4"),
        ] {
            // The rule is in force, or comes with the same file.
            for (before, stated) in [(cluster(&[rule]), ""), (cluster(&[]), rule)] {
                let refusal = |line: &str| {
                    let source = file(&format!("{stated}{entry}\n{line}"));
                    plan(&before, &Desired::resolve(&source, &before).unwrap()).err()
                };
                assert_eq!(refusal(kept), None);
                assert!(refusal(broken).unwrap().reason.contains(reason), "{rule}{entry}");
            }
        }
    }
}

#[test]
fn only_the_owners_site_may_be_needed_without_a_waiver() {
    let mut cluster = cluster(&[]);
    cluster.roster.nodes[..3].iter_mut().for_each(|node| node.location = "CH".parse().unwrap());
    for (own, is_waived) in [
        ("'node-1', 'node-2', 'node-3'", true),
        ("'node-3', 'node-4', 'node-5'", false),
        ("", false),
    ] {
        let source = file(&format!("[rules]\nown_nodes = [{own}]\n[keys.k0]\nthreshold = 4"));
        let desired = Desired::resolve(&source, &cluster).unwrap();
        let create = desired.keys[&key_name(0)].creation.as_ref().unwrap();
        assert_eq!(create.acknowledge_fragile, is_waived, "{own}");
    }
}

#[test]
fn mandate_keeps_its_committee_until_the_file_states_another() {
    let mandate = "[mandates.'a/']\nclient = 'c0'\nquota = 1\n";
    assert_eq!(planned(&cluster(&[mandate]), &format!("{mandate}threshold = 4")).items.len(), 1);
    let few =
        cluster(&[&format!("{mandate}committees = [['node-1', 'node-2', 'node-3', 'node-4']]")]);
    assert!(planned(&few, mandate).items.is_empty());
    let defaults = "[defaults]\nnodes = ['node-1', 'node-2', 'node-3', 'node-5']";
    let moved = parse(&file(mandate).text.replace("[defaults]", defaults));
    assert_eq!(compare(&few, &moved).1.items.len(), 1);
}

#[test]
fn rsa_key_of_the_stated_size_is_no_drift() {
    let (mut cluster, public) =
        (cluster(&[]), rsa::PublicKey::new(&[0xc5; 256], &[1, 0, 1]).unwrap());
    let committee = world::committee(&[1, 2, 3, 4, 5], 3).with_layer(Some(public.into())).unwrap();
    cluster.enact(&cluster.draft(Action::CreateKey(world::creation(key_name(0), committee))));
    assert!(!drifts(&cluster, &parse(&export(&cluster).unwrap())));
}

#[test]
fn only_days_and_times_that_exist_are_read() {
    for day in ["1970-01-01", "2000-02-29", "2027-02-28", "2028-02-29", "2027-04-30", "9999-12-31"]
    {
        assert_eq!(
            quorate_control::time::date(day).unwrap().to_string(),
            format!("{day} 00:00:00Z")
        );
    }
    let days = "2027-02-29 2100-02-29 2028-02-30 2027-04-31 2027-01-32 2027-01-00 2027-13-01 \
                2027-00-01 1969-12-31 10000-01-01 2027-01 2027-01-01-01";
    days.split(' ').for_each(|day| assert_eq!(quorate_control::time::date(day), None, "{day}"));
    let at = |clock: &str| quorate_control::time::timestamp(&format!("2025-10-09T{clock}"));
    for clock in ["08:53:20", "08:53:20Z", "10:53:20+02:00", "07:23:20-01:30"] {
        assert_eq!(at(clock), Some(world::NOW), "{clock}");
    }
    assert_eq!(at("08:53:20.5"), Some(world::NOW.plus(500)));
    assert_eq!(at("23:59:60"), quorate_control::time::date("2025-10-10"));
    for clock in ["24:00", "08:60", "08:53:61", "08:53:20.123x", "08:53Z1", "08:53+24:00", "08"] {
        assert_eq!(at(clock), None, "{clock}");
    }
}
