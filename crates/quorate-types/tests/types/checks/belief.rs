//! Seals, belief and admission after operators or nodes have left.

use super::*;
use quorate_crypto::hash::{Label, hash32};
use quorate_types::{
    authority::{
        About, Acknowledgement,
        belief::{Belief, has_current_signers, lineup, stands_without_seal},
        proof::{Admission, Claim, admission, stated_effect},
        query::Committees,
        seal::{changes_signers, founding_nonce},
    },
    order::ORDER_CLOCK_SLACK,
};

const REVOKE: fn() -> Action = || Action::RevokeClient { client: public(50) };

fn first_nodes(count: usize) -> impl FnOnce(&mut Roster) {
    move |roster| (0..count).for_each(|at| roster.nodes[at].identity = public(30 + at as u8))
}

/// Returns an epoch after the first of [`record`], with this committee of five.
fn moved(cluster: &Cluster, t: u16) -> KeyRecord {
    let reshare = Reshare { committee: committee(&[1, 2, 3, 4, 5], t), q: 4, ..reshare() };
    let order = verify(cluster, &order(cluster, Action::Reshare(reshare.clone()))).unwrap();
    let mut public = record(cluster).certificate.public;
    (public.parent, public.order) = (Some(public.epoch), order.hash());
    (public.epoch.number, public.committee) = (reshare.first_number, reshare.committee);
    public.commitments.truncate(t.into());
    record_of(order.signed().clone(), public)
}

#[test]
fn former_signers_make_no_epoch_beyond_the_seal() {
    let first = cluster();
    let birth = record(&first).verify(&first).unwrap();
    let [refresh, change] = [3, 2].map(|t| moved(&first, t).verify_epoch(&first).unwrap());
    let believed = |entries: &[Hash], has_operator_left: bool, nodes: usize| {
        let seal = sealing(entries);
        let cluster = next(&first, Some(&seal), |roster| {
            third_operator(if has_operator_left { 104 } else { 103 })(roster);
            first_nodes(nodes)(roster);
        });
        let belief = Belief::new(&cluster, &seal);
        [belief.birth(&birth), belief.epoch(&birth, &refresh), belief.epoch(&birth, &change)]
    };
    assert_eq!(believed(&[], false, 2), [true, true, true]);
    assert_eq!(believed(&[], false, 3), [false, false, true]);
    assert_eq!(believed(&[], true, 0), [false, true, false]);
    assert_eq!(believed(&[lineup(change.public())], true, 0), [false, true, true]);
    let certificates = [birth.record(), change.record()].map(|record| record.certificate.hash());
    assert_eq!(believed(&certificates, true, 5), [true, false, true]);
    assert!(!Belief::new(&first, &sealing(&certificates)).is_sealed(&certificates[0]));
}

#[test]
fn invalid_signature_makes_no_current_signer() {
    let (first, mut record) = (cluster(), moved(&cluster(), 3));
    record.actives[4].signature.0[5] ^= 1;
    let (epoch, later) = (record.verify_epoch(&first).unwrap(), next(&first, None, first_nodes(1)));
    assert_eq!([3, 4].map(|needed| has_current_signers(&later, &epoch, needed)), [true, false]);
    // Nor does a replacement acknowledge for its predecessor.
    let (members, acknowledged) = (&epoch.public().committee, [1, 2, 3].map(index).into());
    assert_eq!(Claim::Gives.shortfall(members, later.roster(), &acknowledged).unwrap().got, 2);
}

#[test]
fn order_stands_by_its_roster_or_by_its_signers() {
    let (first, seal) = (cluster(), sealing(&[]));
    let old = verify(&first, &order(&first, REVOKE())).unwrap();
    let left = next(&first, Some(&seal), third_operator(104));
    assert!(!stands_without_seal(&left, &old));
    assert!(stands_without_seal(&next(&left, None, third_operator(103)), &old));
    let sealed = next(&first, Some(&seal), |_| {});
    assert!(stands_without_seal(&next(&sealed, None, third_operator(104)), &old));
    let between = next(&left, None, third_operator(103));
    let new = verify(&between, &order(&between, REVOKE())).unwrap();
    assert!(stands_without_seal(&next(&between, None, third_operator(105)), &new));
}

#[test]
fn without_proof_a_late_order_only_takes_away() {
    use Admission::{Unproven, Whole, Withdrawals};
    let first = cluster();
    let (later, left) = (next(&first, None, |_| {}), next(&first, None, third_operator(104)));
    let admitted = |cluster: &Cluster, order: &Order, now, is_acknowledged| {
        let (seal, order) = (cluster.seal(), verify(&first, order).unwrap());
        admission(cluster, Belief::new(cluster, &seal), &order, now, is_acknowledged)
    };
    let revoke = order(&first, REVOKE());
    let before = |ms| admitted(&later, &revoke, Millis(NOW.0 - ms), false);
    assert_eq!([ORDER_CLOCK_SLACK, ORDER_CLOCK_SLACK + 1].map(before), [Whole, Unproven]);
    assert_eq!(
        [false, true].map(|proven| admitted(&left, &revoke, NOW, proven)),
        [Unproven, Whole]
    );

    let state =
        |deletion| order(&first, Action::SetKeyState(SetKeyState { deletion, ..key_state() }));
    let end = order(&first, Action::RotateKey(RotateKey { times: 0, ..rotate_key() }));
    assert!(stated_effect(&end).withdraws && !stated_effect(&end).gives);
    let add = Action::AddClient { name: "app".parse().unwrap(), client: public(50) };
    let add = marked(order(&first, add));
    assert_eq!(add.chain(), None);
    let late = [state(None), state(Some(NOW)), end, add].map(|o| admitted(&later, &o, NOW, false));
    assert_eq!(late, [Whole, Withdrawals, Unproven, Unproven]);
}

#[test]
fn removed_operator_asks_only_about_the_roster() {
    let left = next(&cluster(), None, third_operator(104));
    let (roster, show) = (About::Orders(Vec::new(), Committees::All), About::Show(Hash([1; 32])));
    let may_ask = |about: &About| [101, 103, 50].map(|key| about.is_open_to(&left, &public(key)));
    assert_eq!([may_ask(&roster), may_ask(&show)], [[true, true, false], [true, false, false]]);
    assert!(roster.reads_all_keys() && !show.reads_all_keys());
    let answer = Acknowledgement { committees: None, ..crate::authority::acknowledgement().body };
    assert_eq!(Acknowledgement::from_bytes(&answer.to_bytes()), Ok(answer));
}

#[test]
fn seal_holds_until_a_signer_changes() {
    let (first, seal) = (cluster(), sealing(&[]));
    let state = |c: &Cluster| [c.refuses_first_engine(), c.is_sealed(), c.trusts_former_signers()];
    let sealed = next(&first, Some(&seal), |_| {});
    assert_eq!([state(&first), state(&sealed)], [[false; 3], [true, true, false]]);
    let left = next(&sealed, None, third_operator(104));
    for cluster in [&left, &next(&sealed, None, first_nodes(1))] {
        assert_eq!(state(cluster), [true, false, true]);
    }
    assert!(!changes_signers(first.roster(), sealed.roster()));
    assert_eq!([first.seal().missing(), sealed.seal().missing()], [None, Some(0)]);

    // Neither another nonce nor the repeated one of a sealed founding is a seal.
    let founded = cluster_of(&Roster { nonce: founding_nonce([7; 32]), ..genesis() });
    for cluster in [next(&first, None, |r| r.nonce = [8; 32]), next(&founded, None, |_| {})] {
        assert_eq!(cluster.sealing_roster().version, 1);
    }
    // A review seals and changes no signer.
    let later = next(&next(&left, Some(&seal), first_nodes(1)), None, |_| {});
    assert_eq!(later.since_review()[..2], [sealed.roster_hash(), left.roster_hash()]);
}

#[test]
fn parts_of_a_seal_ascend() {
    let entries = [Hash([1; 32]), Hash([2; 32])];
    let whole = sealing(&entries);
    assert_eq!(whole.missing_for(&Hash([0; 32])), None);
    let hash = |part: &[u8]| hash32(Label::SEAL_PART, &[part]);
    let takes = |parts: &[&[u8]]| {
        let mut seal = Seal::named(founding_nonce(hash(parts[0])));
        (0..).zip(parts).all(|(number, part)| seal.add(number, part).is_ok())
    };
    let list = |kind: &[u8], items: &[&[u8]]| {
        [kind, &[0, 1, 0, items.len() as u8], &items.concat()].concat()
    };
    for (second, is_valid) in [([2; 32], true), ([1; 32], false)] {
        let page = list(b"QSPG", &[&[1; 32], &second]);
        let heading = |first: [u8; 32]| [first, hash(&page)].concat();
        assert_eq!(takes(&[&list(b"QSSM", &[&heading([1; 32])]), &page]), is_valid);
        assert_eq!(takes(&[&list(b"QSSM", &[&heading([1; 32]), &heading(second)])]), is_valid);
    }
}
