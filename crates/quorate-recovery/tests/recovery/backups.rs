//! Seeds, generations, backup orders and custodians' notes.

use crate::{nodes::*, world::*};
use quorate_recovery::*;
use quorate_types::*;

pub(crate) fn destroyed(world: &World, generation: &Generation, custodian: u8) -> SignedNote {
    let (fingerprint, generation) = (*world.cluster.fingerprint(), generation.hash());
    let note = Note { fingerprint, generation, at: NOW, finding: Finding::Destroyed };
    SignedNote::sign(note, &seed(custodian).signing_key())
}

#[test]
fn every_mistyped_character_of_a_seed_is_noticed() {
    let lines: Vec<String> = seed(1).to_paper().iter().map(|line| line.to_string()).collect();
    assert_eq!(Seed::from_paper(&lines).unwrap().public(), seed(1).public());
    for (line, text) in lines.iter().enumerate() {
        for (at, right) in text.char_indices().filter(|(_, c)| c.is_ascii_alphanumeric()) {
            let mut typed = lines.clone();
            typed[line].replace_range(at..=at, if right == '7' { "4" } else { "7" });
            let error = Seed::from_paper(&typed).unwrap_err().to_string();
            assert!(error.contains(&format!("line {}", line + 1)), "{error}");
        }
    }
}

#[test]
fn a_seed_of_another_generation_is_told_so() {
    let mut world = World::new();
    let (payroll, first) = (world.create("payroll"), world.order_backups(1));
    world.order_backups(2);
    world.back_up(&first, &[1, 2, 3], &[&payroll]);
    let Ordered { consent, files, .. } = world.recover();
    let deal = |custodian| consent.deal_backup(&seed(custodian), &files, NOW, &mut Constant(0));
    assert_eq!(deal(11), Err(ConsentError::NoBackup(2)));
    assert_eq!(deal(21), Err(ConsentError::OtherSeed(vec![1, 2])));
    assert!(world.survey().check(&seed(21), NOW).is_none());
}

#[test]
fn custodians_of_two_generations_do_not_add_up() {
    let mut world = World::new();
    let payroll = world.create("payroll");
    for number in [1, 2] {
        let generation = world.order_backups(number);
        world.back_up(&generation, &[1, 2, 3], &[&payroll]);
    }
    let ordered = world.recover();
    assert!(!Pool::new(&ordered.recovery, &ordered.custodians(&[1, 12])).suffices(&payroll.id()));
    Nodes::new(&ordered).recover(&ordered.custodians(&[1, 12, 13]), 0, &[&payroll]);
}

#[test]
fn a_generation_ends_below_k_seeds() {
    let mut world = World::new();
    let (payroll, generation) = (world.create("payroll"), world.order_backups(1));
    world.back_up(&generation, &[1, 2, 3], &[&payroll]);
    // The last one is no custodian.
    for custodian in [1, 2, 21] {
        world.files.add(&Paper::Note(destroyed(&world, &generation, custodian)));
    }
    assert!(world.plan(choices()).is_ok());
    world.files.add(&Paper::Note(destroyed(&world, &generation, 3)));
    assert_eq!(world.plan(choices()).unwrap_err(), PlanError::Nothing);
    let mut choices = choices();
    choices.adopted = vec![name("payroll")];
    assert!(world.plan(choices).is_ok());
}

#[test]
fn custodians_obey_the_rules_for_jurisdictions() {
    let world = World::new();
    let verify = |places: &[&str], k, danger_concentrated, acknowledge_fragile| {
        let cards = (1..).zip(places).map(|(at, place)| card(at, place)).collect();
        let order = backup_order(Generation::new(1, k, cards, NOW).unwrap());
        let decree =
            world.decree(BackupOrder { danger_concentrated, acknowledge_fragile, ..order });
        let verified = VerifiedDecree::verify(&world.cluster, &decree);
        verified.err().map(|error| error.to_string()).unwrap_or_default()
    };
    assert_eq!(verify(&["CH", "IS", "DE"], 2, false, false), "");
    assert!(verify(&["CH", "CH", "IS", "DE"], 2, false, true).contains("would have 2 custodians"));
    assert_eq!(verify(&["CH", "CH", "IS", "DE"], 2, true, false), "");
    assert!(verify(&["CH", "CH", "IS", "DE"], 3, true, false).contains("out of reach"));
    assert_eq!(verify(&["CH", "CH", "IS", "DE"], 3, false, true), "");
}

#[test]
fn no_custodian_counts_twice_or_alone() {
    let twin = seed(1).card("twin".parse().unwrap(), "IS".parse().unwrap());
    let copy = Custodian { name: "copy".parse().unwrap(), ..card(1, "IS").body().clone() };
    let copy = CustodianCard::sign(copy, &seed(2).signing_key());
    for (k, other) in [(2, twin), (2, copy), (1, card(2, "IS")), (3, card(2, "IS"))] {
        assert!(Generation::new(1, k, vec![card(1, "CH"), other], NOW).is_err());
    }
}

#[test]
fn a_backup_order_needs_a_quorum() {
    let mut world = World::new();
    let generation = world.order_backups(1);
    let decree = Decree::from_bytes(&world.decree(backup_order(generation)).0.body).unwrap();
    let mut signed = SignedDecree::unsigned(&decree);
    [101, 90].iter().for_each(|signer| signed.sign(&key(*signer), &decree.fingerprint));
    let too_few = DecreeError::Signatures { needed: 2, got: 1 };
    assert_eq!(VerifiedDecree::verify(&world.cluster, &signed), Err(too_few));
    let foreign = VerifiedDecree::verify(&World::named("other").cluster, &signed);
    assert_eq!(foreign, Err(DecreeError::Cluster(decree.fingerprint)));
}

#[test]
fn former_operators_outrank_no_backup_order() {
    let mut world = World::new();
    world.order_backups(9);
    world.reseal(&[], |roster| roster.operators = operators(104));
    let generation = world.order_backups(1);
    let survey = world.survey();
    let newest = survey.papers().newest_backup().unwrap();
    assert_eq!(newest.backup().unwrap().generation, Some(generation));
    let current = survey.papers().decrees().filter(|d| d.is_signed_under(world.cluster.roster()));
    assert!(current.eq([newest]));
}
