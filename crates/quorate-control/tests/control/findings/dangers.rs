//! Each rule on both sides of its limits, starting from a healthy cluster.

use super::reality::Reality;
use crate::world::{self, NOW, key_name, node, public};
use quorate_board::{Notice, approvals, cooling::Stage, freeze::Target};
use quorate_control::{
    decision::{Content, Decided, Stamp},
    diagnostic::{Advice, Code, Diagnostic},
    findings::{Examination, Routine, Safeguard, added, codes, examine, orders},
    renewal::{Concern, Renewal, concerns},
    snapshot::{Backup, Freeze, Key, Snapshot, Unknown, Version, health::*},
};
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_recovery::{
    Coverage, Decree, Decreed, Finding, Generation, Note, Pause, Seed, SignedDecree, SignedNote,
    VerifiedDecree,
};
use quorate_types::{
    Action, EpochName, Format, Grantee, Hash, KeyVersion, Millis, Part, Reader, Roster, RotateKey,
    SetKeyState, Signed, SignedRoster, Writer, mandate::Seat, owner::OwnNodes, paper,
    share_age::DatedShare, share_proof::ShareId,
};

pub(super) fn healthy() -> Snapshot {
    Reality::healthy().observe()
}

fn examined(s: &Snapshot) -> Examination {
    examine(s, Routine::default(), &[].into())
}

/// Lists the codes of one subject. A warning has one exclamation mark, and a critical finding two.
fn summary(found: &[Diagnostic], subject: &str) -> String {
    let found = found.iter().filter(|finding| finding.code.subject == subject);
    let marked = found.map(|f| format!("{}{}", f.code.name, "!".repeat(f.severity as usize)));
    Vec::from_iter(marked).join(" ")
}

fn about(s: &Snapshot, subject: &str) -> String {
    summary(&examined(s).findings, subject)
}

fn finding(s: &Snapshot, code: &Code) -> Diagnostic {
    examined(s).findings.into_iter().find(|finding| finding.is(code)).unwrap()
}

fn ago(days: u64) -> Millis {
    Millis(NOW.0 - days * Millis::DAY)
}

pub(super) fn order(s: &mut Snapshot, action: Action) {
    s.enact(&s.draft(action));
}

fn status(s: &mut Snapshot, index: usize) -> &mut Node {
    &mut s.health.nodes.as_mut().unwrap()[index - 1]
}

fn listed(s: &mut Snapshot) -> &mut KeyHealth {
    &mut s.health.keys.as_mut().unwrap()[0]
}

fn lose_shares(s: &mut Snapshot, nodes: &[u32]) {
    let shares = &mut listed(s).versions[0];
    (shares.missing, shares.serving) = (1..=5).partition(|index| nodes.contains(index));
}

pub(super) fn key(s: &mut Snapshot) -> &mut Key {
    s.keys.as_mut().unwrap().get_mut(&key_name(0)).unwrap()
}

pub(super) fn version(s: &mut Snapshot) -> &mut Version {
    key(s).versions.get_mut(&KeyVersion::FIRST).unwrap()
}

fn backup(s: &mut Snapshot) -> &mut Backup {
    s.backup.as_mut().unwrap().as_mut().unwrap()
}

fn backups(s: &mut Snapshot) -> &mut BackupHealth {
    s.health.backups.as_mut().unwrap()
}

fn operators(roster: &Roster) -> Vec<IdentityKey> {
    let all = (1..=64).map(|number| IdentityKey::from_seed(&[number; 32]));
    all.filter(|key| roster.is_operator(&key.public())).collect()
}

fn change_roster(s: &mut Snapshot, edit: impl FnOnce(&mut Roster)) {
    (s.roster.version, s.roster.previous) = (s.roster.version + 1, s.cluster.roster_hash());
    edit(&mut s.roster);
    let mut signed = Signed::unsigned(s.roster.to_bytes());
    for key in operators(s.cluster.roster()) {
        signed.sign(&key, Label::SIG_ROSTER, s.cluster.fingerprint());
    }
    s.cluster = s.cluster.extended(&[SignedRoster(signed)]).unwrap().unwrap().into();
}

/// Orders a generation of two of four custodians, 400 days ago. Each note has its age in days.
fn generation(s: &mut Snapshot, number: u32, due: Millis, notes: &[(u64, Finding)]) {
    let (fingerprint, order) = (*s.cluster.fingerprint(), &mut backup(s).order);
    let cards = order.generation.as_ref().unwrap().custodians().to_vec();
    let new = Generation::new(number, 2, cards, due).unwrap();
    let generation = new.hash();
    (order.generation, order.revision) = (Some(new), number.into());
    let decreed = Decreed::Backup(order.clone());
    let mut signed = SignedDecree::unsigned(&Decree::new(&s.cluster, ago(400), 1000, decreed));
    operators(&s.roster).iter().for_each(|key| signed.sign(key, &fingerprint));
    let decree = VerifiedDecree::verify(&s.cluster, &signed).unwrap();
    backups(s).papers.add_decree(decree);
    for (custodian, (days, finding)) in (101..).zip(notes.iter().cloned()) {
        let seed = Seed::from_paper(&paper::write(&IdentityKey::from_seed(&[custodian; 32])));
        let note = Note { fingerprint, generation, at: ago(days), finding };
        backups(s).papers.add_note(SignedNote::sign(note, &seed.unwrap().signing_key())).unwrap();
    }
}

fn checked(days: u64, bad: u32, faulty: &[usize]) -> (u64, Finding) {
    (days, Finding::Checked { good: 1, bad, faulty: faulty.iter().copied().map(public).collect() })
}

pub(super) fn give_mandate(s: &mut Snapshot, holder: &Grantee) {
    world::cases(1, |rng| {
        let mut terms = world::mandate(rng);
        terms.seats = vec![Seat { q: 3, committee: world::committee(&[1, 2, 3], 2) }];
        (terms.holder, terms.quota, terms.grant_within) = (holder.clone(), 10, None);
        s.enact(&s.decide(Content::Notice(Notice::Mandate(terms))));
    });
}

pub(super) fn client(number: usize) -> Grantee {
    let member = world::client(number);
    Grantee::Client { client: member.client, name: member.name }
}

/// Revokes client 0, and gives its name to client 9.
pub(super) fn replace_client(s: &mut Snapshot) {
    order(s, Action::RevokeClient { client: world::client(0).client });
    order(s, Action::AddClient { name: world::client(0).name, client: world::client(9).client });
}

#[test]
fn custodians_must_keep_check_and_replace_their_seeds() {
    let (good, gone) = (|| checked(380, 0, &[]), || (0, Finding::Destroyed));
    let later = NOW.plus(31 * Millis::DAY);
    for (due, notes, expected) in [
        (later, vec![good(), good()], ""),
        (NOW, vec![good(), good()], "generation_due"),
        (ago(1), vec![good(), good()], "generation_overdue!"),
        (later, vec![good()], "too_few_checks"),
        (later, vec![good(), checked(381, 0, &[])], "checks_old!"),
        (later, vec![good(), good(), checked(0, 1, &[])], "custodian_check_failed!"),
        (later, vec![good(), checked(0, 0, &[1])], "dealer_faulty!"),
        (later, vec![good(), good(), gone()], "seeds_destroyed!"),
        (ago(1), vec![gone(); 3], "too_few_seeds!!"),
    ] {
        let s = &mut healthy();
        generation(s, 1, due, &notes);
        assert_eq!(about(s, "backups"), expected);
    }
    for (due, destroyed, expected) in
        [(NOW, 2, "generation_survives"), (ago(1), 2, "generation_survives!"), (NOW, 3, "")]
    {
        let s = &mut healthy();
        generation(s, 1, due, &vec![gone(); destroyed]);
        generation(s, 2, later, &[good(), good()]);
        assert_eq!(about(s, "backups"), expected);
    }
    let s = &mut healthy();
    generation(s, 1, later, &[good(), good()]);
    change_roster(s, |roster| roster.operators[2].key = public(40));
    assert_eq!(about(s, "backups"), "former_operators_can_recover");
    change_roster(s, |roster| roster.operators[1].key = public(39));
    assert_eq!(about(s, "backups"), "former_operators_can_recover!");
    backup(s).pause = Some(Pause::Recovery);
    assert_eq!(about(s, "backups"), "backup_paused_by_recovery!");
}

#[test]
fn copy_and_rehearsal_must_be_recent() {
    let s = &mut healthy();
    generation(s, 1, NOW, &[]);
    let neglected = "seeds_never_checked! backup_not_fetched restore_not_rehearsed";
    assert_eq!(about(s, "rehearsal"), neglected);
    generation(s, 2, NOW, &[checked(0, 0, &[]), checked(0, 0, &[])]);
    s.roster.version = 2;
    for (fetched, fetched_roster, rehearsed, expected) in [
        (30, Some(2), 380, ""),
        (31, Some(2), 0, "backup_not_fetched"),
        (0, Some(1), 0, "backup_not_fetched"),
        (1, None, 0, "backup_not_fetched"),
        (0, None, 381, "restore_not_rehearsed"),
    ] {
        let [backup_fetched, restore_rehearsed] = [fetched, rehearsed].map(ago).map(Some);
        let routine = Routine { backup_fetched, fetched_roster, restore_rehearsed };
        assert_eq!(summary(&examine(s, routine, &[].into()).findings, "rehearsal"), expected);
    }
}

#[test]
fn backup_is_missed_only_where_it_is_due() {
    let s = &mut healthy();
    (backups(s).store, backups(s).disobeying) = (None, vec![node(1)]);
    assert_eq!(about(s, "backups"), "backup_order_unenforced! backup_unreported!");
    backup(s).pause = Some(Pause::Operators);
    assert_eq!(about(s, "backups"), "backup_order_unsigned!");
    backup(s).order.coverage = Coverage::default();
    assert_eq!(about(s, "backup"), "keys_not_backed_up!");
    listed(s).deletion = Some(NOW);
    assert_eq!(about(s, "backup"), "");
    (listed(s).deletion, listed(s).versions) = (None, Vec::new());
    assert_eq!(about(s, "backup"), "");
    s.backup = Err(Unknown::Denied);
    assert_eq!([about(s, "backup"), about(s, "backups")], ["", ""]);
}

#[test]
fn backup_waits_for_a_recovery_only_if_no_node_can_be_started() {
    for (lost, outage, recovers) in [(2, None, false), (3, None, true), (3, Some(OFF), false)] {
        let s = &mut healthy();
        lose_shares(s, &[1, 2, 3][..lost]);
        (status(s, 1).outage, backups(s).store.as_mut().unwrap().backed_up) = (outage, 0);
        assert_eq!(finding(s, &codes::BACKUP_INCOMPLETE).advice == codes::RECOVER, recovers);
        (s.backup, backups(s).is_mentioned) = (Err(Unknown::Denied), true);
        assert_eq!(finding(s, &codes::BACKUP_STATE_UNKNOWN).advice == codes::RECOVER, recovers);
    }
}

const OFF: Outage = Outage::Offline;

#[test]
fn fault_of_a_node_is_reported_once() {
    let s = &mut healthy();
    let has_spares = |s: &Snapshot| examined(s).safeguards.contains(&Safeguard::SpareNodes(2));
    assert!(has_spares(s));
    status(s, 2).fault = Some("its disk is full".into());
    for (lost, is_overdue, expected) in [(3, false, "node_fault!"), (2, false, ""), (3, true, "")] {
        lose_shares(s, &[lost]);
        status(s, 2).is_overdue = is_overdue;
        assert_eq!((about(s, "nodes").as_str(), has_spares(s)), (expected, false));
    }
    lose_shares(s, &[]);
    s.silent.insert(node(2));
    s.health.setups.as_mut().unwrap().remove(&node(2));
    assert_eq!(summary(&examined(s).unknown, "unknown"), "unchecked_nodes!");
    s.health.further_keys = Err(Unknown::CutOff(1));
    assert!(!has_spares(s));
}

#[test]
fn no_node_is_replaced_for_a_coordinator_that_missed_a_recovery() {
    let s = &mut healthy();
    (status(s, 1).outage, status(s, 2).outage) = (Some(OFF), Some(Outage::Barred));
    status(s, 3).outage = Some(Outage::Other("is locked"));
    change_roster(s, |roster| (0..4).for_each(|at| roster.nodes[at].identity = public(40 + at)));
    assert_eq!(about(s, "nodes"), "node_offline! node_barred! node_fault!");
    change_roster(s, |roster| roster.nodes[4].identity = public(44));
    assert_eq!(about(s, "nodes"), "node_fault!");
    assert_eq!(about(s, "recovery"), "coordinator_missed_recovery!!");
}

#[test]
fn key_is_judged_by_the_grants_and_versions_that_exist() {
    let s = &mut healthy();
    let mut access = s.access(&key_name(0)).unwrap().clone();
    access.grants[0].until = Some(NOW);
    order(s, Action::SetAccess(access));
    assert_eq!(about(s, "keys"), "");
    s.now = NOW.plus(1);
    assert_eq!(about(s, "keys"), "key_ungranted!");
    key(s).fork = Some([Hash([1; 32]), Hash([2; 32])]);
    version(s).terms.version = KeyVersion::new(513).unwrap();
    for exists in [true, false] {
        version(s).exists = exists;
        assert_eq!(finding(s, &codes::ORDERS_FORKED).advice == codes::REPEAT_CREATION, !exists);
        assert_eq!(about(s, "limits") == "key_versions_low", exists);
    }
}

#[test]
fn gaps_in_the_cooling_off_are_found() {
    let waiting = |cooling: &Cooling| summary(&orders::waiting(cooling), "cooling-off");
    let mut cooling = Cooling { answered: 2, silent: vec![node(3)], ..Cooling::default() };
    assert_eq!(waiting(&cooling), "");
    cooling.rules = vec![(None, vec![node(1)])];
    assert_eq!(waiting(&cooling), "cooling_off_unenforced! waiting_unreported!");
    (cooling.answered, cooling.silent) = (1, Vec::new());
    for (stage, is_supplied, expected) in [
        (Stage::Due, true, "order_waiting!"),
        (Stage::Due, false, "order_waiting!!"),
        (Stage::Vetoed, true, "order_waiting!!"),
    ] {
        let content = is_supplied.then(|| Content::Roster(world::empty().roster));
        let (order, title, stages) = (Hash::default(), String::new(), [(node(1), stage)].into());
        cooling.orders =
            vec![Announced { order, title, content, stages, due_at: None, needs_operator: false }];
        assert_eq!(waiting(&cooling), expected);
    }
}

#[test]
fn each_freeze_is_ended_in_its_own_way() {
    let mut freeze = ActiveFreeze::default();
    assert_eq!(orders::freeze(&freeze).advice, codes::THAW);
    freeze.is_by_recovery = true;
    assert_eq!(orders::freeze(&freeze).advice, codes::CONFIRM_RECOVERY);
    freeze.order = Some(Hash::default());
    assert_eq!(orders::freeze(&freeze).advice, codes::FREEZE_ACTIVE.advice);
    freeze.halts_dealings = true;
    assert_eq!(orders::freeze(&freeze).advice, codes::LIFT_WHEN_CLOSED);
    (freeze.until, freeze.lacking) = (Some(NOW), vec![node(1)]);
    let found = orders::freezes(&[freeze]);
    assert_eq!(summary(&found, "freezes"), "freeze_active!! freeze_unenforced!!");
}

#[test]
fn open_renewal_has_one_way_on() {
    let (s, name) = (&mut healthy(), world::empty().roster.nodes[0].name.clone());
    let (renews, unmoved, lacking) = (Some(name.clone()), Some(key_name(0)), String::new());
    let open = OpenRenewal { name, since: NOW, is_unconfirmed: false, unmoved, lacking };
    s.health.renewals.as_mut().unwrap().open.push(open);
    status(s, 2).outage = Some(OFF);
    for (lost, expected) in [(4, codes::GIVE_UP_LOST), (3, codes::RENEWAL_OPEN.advice)] {
        lose_shares(s, &[1, 2, 3, 4][..lost]);
        assert_eq!(finding(s, &codes::RENEWAL_OPEN).advice, expected);
    }
    lose_shares(s, &[1, 2]);
    status(s, 1).outage = Some(OFF);
    let offline = |s: &Snapshot| -> Vec<Advice> {
        let found = examined(s).findings.into_iter().filter(|f| f.is(&codes::NODE_OFFLINE));
        found.map(|finding| finding.advice).collect()
    };
    assert_eq!(offline(s), [codes::START_SUCCESSOR, codes::NODE_OFFLINE.advice]);
    assert_eq!(finding(s, &codes::RENEWAL_OPEN).advice, codes::AWAIT_SUCCESSOR);
    let (id, progress, is_plan) = (Hash::default(), Progress::Unsigned, false);
    s.health.inbox =
        Ok(vec![Unfinished { id, progress, is_plan, is_vetoed: false, restriction: None, renews }]);
    assert_eq!(offline(s), [codes::START_OR_SIGN, codes::NODE_OFFLINE.advice]);
}

#[test]
fn unconfirmed_renewal_hides_no_missing_share() {
    for is_unconfirmed in [false, true] {
        let (s, name) = (&mut healthy(), world::empty().roster.nodes[0].name.clone());
        let (unmoved, lacking) = (None, String::new());
        let open = OpenRenewal { name, since: NOW, is_unconfirmed, unmoved, lacking };
        s.health.renewals.as_mut().unwrap().open.push(open);
        lose_shares(s, &[4]);
        assert_eq!(about(s, "keys").contains("share_missing"), is_unconfirmed);
    }
}

#[test]
fn renewal_stops_where_a_key_could_not_follow() {
    let of_first = |s: &Snapshot, canaries: &[u16], needs_spare_canary| {
        let (canaries, without_spare) = (canaries.iter().copied().map(node).collect(), [].into());
        let renewal = Renewal { node: node(1), canaries, needs_spare_canary, without_spare };
        Vec::from_iter(concerns(s, &renewal).unwrap().into_keys())
    };
    let s = &mut healthy();
    for (target, q, expected) in [
        (Target::Dealings(public(2)), 5, Some(Concern::Halted(node(2)))),
        (Target::Dealings(public(1)), 5, None),
        (Target::Key(key_name(0)), 5, Some(Concern::Frozen(node(3)))),
        (Target::Key(key_name(0)), 4, Some(Concern::LeftOut(node(3)))),
        (Target::Key(key_name(1)), 5, None),
    ] {
        let freeze = Freeze { order: None, node: Some(node(3)), target, by: vec![], until: None };
        (s.freezes, version(s).terms.q) = (Ok(vec![freeze]), q);
        assert_eq!(of_first(s, &[1], false), Vec::from_iter(expected));
    }
    let mut state = SetKeyState::initial(key_name(0));
    let mut demands = state.demands();
    demands.canaries = true;
    state.set_demands(demands);
    order(s, Action::SetKeyState(state));
    assert_eq!(of_first(s, &[1, 2, 3], false), [Concern::FewCanaries]);
    assert_eq!(of_first(s, &[1, 2, 3, 4], true), [Concern::FewCanaries]);
    assert!(of_first(s, &[1, 2, 3, 4], false).is_empty() && of_first(s, &[2], true).is_empty());
}

#[test]
fn holder_erases_some_keys_without_a_warning() {
    let (soon, overdue) = (NOW.plus(Millis::DAY), ago(2));
    for (prefix, erased, kept, at, expected) in [
        ("app/", 1, 0, soon, "deletion_scheduled"),
        ("app/", 20, 0, soon, "deletion_scheduled"),
        ("app/", 21, 21, soon, "deletion_scheduled"),
        ("app/", 21, 20, soon, "deletion_scheduled!"),
        ("app/", 1, 0, overdue, "deletion_scheduled!"),
        ("apq/", 1, 0, soon, "deletion_scheduled!"),
    ] {
        let s = &mut healthy();
        give_mandate(s, &client(0));
        let model = listed(s).clone();
        s.health.keys.as_mut().unwrap().extend((0..erased + kept).map(|number| KeyHealth {
            name: format!("{prefix}{number}"),
            deletion: (number < erased).then_some(at),
            ..model.clone()
        }));
        assert_eq!(about(s, "keys"), expected, "{erased} and {kept} under {prefix}");
    }
}

#[test]
fn shares_are_missed_only_before_their_deletion() {
    for (at, expected) in
        [(NOW.plus(1), "key_below_threshold!! deletion_scheduled"), (NOW, "deletion_scheduled")]
    {
        let s = &mut healthy();
        key(s).is_mandated = true;
        listed(s).deletion = Some(at);
        lose_shares(s, &[1, 2, 3]);
        assert_eq!(about(s, "keys"), expected);
    }
}

#[test]
fn mandate_is_watched_for_its_quota_and_its_nodes() {
    let s = &mut healthy();
    give_mandate(s, &client(0));
    for (used, expected) in [(8, ""), (9, "mandate_quota_low"), (10, "mandate_quota_full!")] {
        s.mandates.as_mut().unwrap().values_mut().for_each(|held| held.used = used);
        assert_eq!(about(s, "mandates"), expected);
    }
    for (drained, expected) in [(4, ""), (3, "drain_missed_mandate")] {
        s.health.misplaced = Ok(vec![Misplaced::Drained(node(drained))]);
        assert_eq!(about(s, "drain"), expected);
    }
    let advice = |s: &Snapshot| finding(s, &codes::MANDATE_STRANDED).advice;
    s.roster.nodes[0].identity = public(40);
    assert_eq!((advice(s), about(s, "drain").as_str()), (codes::MANDATE_STRANDED.advice, ""));
    s.roster.version = 2;
    assert_eq!(advice(s), codes::FOLLOW_RENEWAL);
    s.roster.nodes.remove(0);
    assert_eq!(advice(s), codes::MANDATE_STRANDED.advice);
}

#[test]
fn approvals_can_be_given_and_bind_a_successor() {
    let (s, roster) = (&mut healthy(), world::empty().roster);
    replace_client(s);
    let rule = |key, to: Option<usize>, needed| {
        let operators = roster.operators.iter().cloned();
        let approvers =
            operators.map(|o| approvals::Approver { key: o.key, name: o.name, is_operator: true });
        let (key, grantee, approvers) = (key_name(key), to.map(client), approvers.collect());
        let value = approvals::Rule { key, grantee, needed, approvers, replaces: Vec::new() };
        Decided { value, stamp: Stamp::default() }
    };
    for (other, expected) in [
        (rule(0, None, 3), ""),
        (rule(0, None, 4), "too_few_approvers!"),
        (rule(0, Some(9), 1), ""),
        (rule(0, Some(1), 1), "approvals_miss_client!"),
        (rule(1, None, 1), "approvals_miss_client!"),
    ] {
        s.approvals = Ok(vec![rule(0, Some(0), 1), other]);
        assert_eq!(about(s, "approvals"), expected);
    }
    for needed in [1, 2] {
        s.approvals = Ok(vec![rule(0, Some(0), needed)]);
        let advice = finding(s, &codes::APPROVALS_MISS_CLIENT).advice_text();
        assert_eq!(advice.contains("--needed"), needed > 1);
    }
}

#[test]
fn outside_nodes_must_need_the_owner() {
    let s = &mut healthy();
    for (own, lacking, expected) in [
        (3, vec![], ""),
        (2, vec![], "owner_rule_broken! key_needs_no_owner"),
        (3, vec![node(4)], "owner_rule_unenforced!"),
        (3, vec![node(3)], "owner_rule_unenforced!!"),
    ] {
        let own = OwnNodes::new(&s.cluster, &Vec::from_iter((1..=own).map(public)), 3);
        s.rules.as_mut().unwrap().owner = Some(own);
        s.health.unenforced = Ok(vec![Unenforced::Owner(lacking)]);
        assert_eq!(about(s, "owner"), expected);
    }
}

#[test]
fn schedule_is_reported_while_it_should_run() {
    let later = NOW.plus(Millis::DAY);
    for (times, until, deletion, runs) in [
        (5, later, None, true),
        (0, later, None, false),
        (5, NOW, None, false),
        (5, later, Some(later), false),
    ] {
        let s = &mut healthy();
        let mut create = version(s).terms.clone();
        create.version = KeyVersion::new(2).unwrap();
        order(s, Action::RotateKey(RotateKey { create, from: ago(1), every: 3600, times, until }));
        order(
            s,
            Action::SetKeyState(SetKeyState { deletion, ..SetKeyState::initial(key_name(0)) }),
        );
        let mut after = s.clone();
        after.roster.nodes.remove(0);
        assert_eq!(summary(&added(s, &after), "schedules") == "schedule_paused!", runs);
        s.rules.as_mut().unwrap().is_hybrid = true;
        assert_eq!(about(s, "schedules") == "rotation_refused!", runs);
    }
    let s = &mut healthy();
    for (is_rotation, is_over, expected) in [
        (true, true, "rotation_ended!"),
        (true, false, "rotation_ending"),
        (false, true, "refresh_ended!"),
        (false, false, "refresh_ending"),
    ] {
        s.health.schedule_ends = Ok(vec![ScheduleEnd { key: key_name(0), is_rotation, is_over }]);
        assert_eq!(about(s, "schedules"), expected);
    }
}

#[test]
fn old_shares_and_earlier_clients_are_rated_by_their_age() {
    let s = &mut healthy();
    for (days, number, expected) in [(100, 1, ""), (101, 1, "share_old"), (401, 2, "share_old!")] {
        let mut bytes = Writer::new();
        key_name(0).write(&mut bytes);
        KeyVersion::new(number).unwrap().write(&mut bytes);
        EpochName { number: 1, bundle: Hash::default() }.write(&mut bytes);
        let share = ShareId::read(&mut Reader::new(&bytes.finish())).unwrap();
        s.health.oldest_share = Ok(Some(DatedShare { share, since: ago(days) }));
        assert_eq!(about(s, "shares"), expected);
    }
    let old = finding(s, &codes::SHARE_OLD);
    assert!(old.text().contains("k0 version 2") && !old.remedy().unwrap().needs_input);
    status(s, 1).outage = Some(OFF);
    assert!(finding(s, &codes::SHARE_OLD).remedy().unwrap().needs_input);
    s.rules.as_mut().unwrap().refresh = Some(86_400);
    for (days, expected) in [(0, "clients_locked_out!"), (1, "clients_locked_out")] {
        let clients = s.health.earlier_clients.as_mut().unwrap();
        (clients.has_any, clients.last_certain_call) = (true, Some(ago(days)));
        assert_eq!(about(s, "refresh"), expected);
    }
}
