//! What a recovery takes to be in force.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_board::{
    Held, Notice, Posting, Sheet, SignedPosting, VerifiedPosting,
    cooling::{Rule, Veto},
    freeze::{Freeze, Target, Thaw},
    hybrid,
    lasting::{Lasting, in_force, unexpired},
    notice::Remark,
    owner, refresh,
};
use quorate_crypto::{IdentityKey, hash::Label};
use quorate_types::{Cluster, Format, Hash, Millis, Signed, roster::MAX_NODES};
use std::sync::Arc;

/// The seeds of a quorum of the vector's operators.
const QUORUM: &[u8] = &[101, 102];

fn cluster() -> Cluster {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/protocol/vectors/mandate.json");
    let vectors: serde_json::Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let roster = hex::decode(vectors["roster"].as_str().unwrap()).unwrap();
    Cluster::from_genesis(&[Format::from_bytes(&roster).unwrap()]).unwrap()
}

fn frame(at: u64, notice: Notice, signers: &[u8], has_passed: bool) -> Lasting {
    let cluster = cluster();
    let mut signed = SignedPosting::unsigned(&Posting::new(&cluster, Millis(at), 1, notice));
    for seed in signers {
        let identity = IdentityKey::from_seed(&[*seed; 32]);
        signed.0.sign(&identity, Label::SIG_POSTING, cluster.fingerprint());
    }
    Lasting { signed, has_passed }
}

fn acting(frames: &[&Lasting]) -> Vec<Hash> {
    let frames: Vec<Lasting> = frames.iter().copied().cloned().collect();
    in_force(&cluster(), &frames, Millis(100)).iter().map(|posting| posting.hash()).collect()
}

#[test]
fn only_a_passed_rule_shortens_a_wait() {
    let rule = |at, wait, passed| frame(at, Notice::Rule(Rule { key: None, wait }), QUORUM, passed);
    let (long, waiting, passed) = (rule(1, 9, true), rule(2, 5, false), rule(2, 5, true));
    assert_eq!(acting(&[&long, &waiting]), [long.signed.hash()]);
    assert_eq!(acting(&[&long, &passed, &waiting]), [passed.signed.hash()]);
    assert_eq!(acting(&[&long, &rule(3, 0, true)]), []);
}

#[test]
fn hybrid_keys_are_required_until_the_end_has_passed() {
    let rule = |at, is_required, passed| {
        frame(at, Notice::HybridRule(hybrid::Rule { is_required }), QUORUM, passed)
    };
    let (first, end, again) = (rule(1, true, true), rule(2, false, true), rule(3, true, false));
    assert_eq!(acting(&[&first, &rule(2, false, false)]), [first.signed.hash()]);
    assert_eq!(acting(&[&first, &end]), []);
    assert_eq!(acting(&[&first, &end, &again]), [again.signed.hash()]);
}

#[test]
fn only_a_quorum_ends_the_refresh_rule() {
    let rule =
        |at, every, signers| frame(at, Notice::RefreshRule(refresh::Rule { every }), signers, true);
    let (monthly, yearly) = (rule(1, 30 * 86_400, QUORUM), rule(2, 365 * 86_400, QUORUM));
    assert_eq!(acting(&[&monthly, &rule(2, 0, &QUORUM[..1])]), [monthly.signed.hash()]);
    assert_eq!(acting(&[&monthly, &yearly]), [yearly.signed.hash()]);
    assert_eq!(acting(&[&monthly, &yearly, &rule(3, 0, QUORUM)]), []);
}

#[test]
fn only_a_quorum_lifts_a_freeze() {
    let notice = Freeze { target: Target::Everything, reason: Remark::default(), may_last: true };
    let freeze = frame(1, Notice::Freeze(notice), QUORUM, true);
    let thaw = Thaw { lifts: vec![freeze.signed.hash()], bars: None, by_quorum: true };
    let thaw = |signers| frame(2, Notice::Thaw(thaw.clone()), signers, true);
    assert_eq!(acting(&[&freeze, &thaw(&QUORUM[..1])]), [freeze.signed.hash()]);
    assert_eq!(acting(&[&freeze, &thaw(QUORUM)]), []);
}

#[test]
fn one_signature_acts_until_expired_or_lifted() {
    let (reason, by) = (Remark::default(), IdentityKey::from_seed(&[QUORUM[0]; 32]).public());
    let alone = |notice| frame(1, notice, &QUORUM[..1], false).signed;
    let veto =
        alone(Notice::Veto(Veto { by, order: None, until: Millis(2), reason: reason.clone() }));
    let freeze =
        alone(Notice::Freeze(Freeze { target: Target::Everything, reason, may_last: true }));
    let thaw = Notice::Thaw(Thaw { lifts: vec![freeze.hash()], bars: None, by_quorum: true });
    let acting = |frames: &[Lasting], now| -> Vec<Hash> {
        let postings = [freeze.clone(), veto.clone()].into_iter();
        unexpired(&cluster(), postings, frames, Millis(now)).iter().map(|p| p.hash()).collect()
    };
    assert_eq!(acting(&[], 2), [freeze.hash(), veto.hash()]);
    assert_eq!(acting(&[frame(1, thaw, QUORUM, true)], 2), [veto.hash()]);
    assert_eq!(acting(&[], 3), []);
}

#[test]
fn frame_keeps_its_bytes() {
    let frame = Lasting { signed: SignedPosting(Signed::unsigned(vec![7])), has_passed: true };
    assert_eq!(hex::encode(frame.to_bytes()), "514c504f00010000000107000001");
}

#[test]
fn recovery_keeps_own_nodes_with_their_owner() {
    use quorate_types::{Part, Reader, Writer, owner::OwnerError};
    let cluster = cluster();
    let nodes = &cluster.roster().nodes;
    let threshold = u16::try_from(nodes.len() - 1).unwrap();
    let rule = owner::Rule::new(vec![nodes[0].identity, nodes[1].identity], threshold);
    let first = frame(1, Notice::OwnerRule(rule), QUORUM, true);
    let end = |passed| frame(2, Notice::OwnerRule(owner::Rule::default()), QUORUM, passed);
    assert_eq!(acting(&[&first, &end(false)]), [first.signed.hash()]);

    let mut next = cluster.roster().clone();
    next.version += 1;
    for (node, seed) in next.nodes.iter_mut().zip(201..) {
        node.identity = IdentityKey::from_seed(&[seed; 32]).public();
    }
    let check =
        |next: &_, frames: Vec<Lasting>| owner::check_recovery(&cluster, next, frames.into_iter());
    let own = check(&next, vec![first.clone()]).unwrap().unwrap();
    assert_eq!(own.own(&next), [nodes[0].index, nodes[1].index]);
    next.nodes[0].provider = "Somebody Else".parse().unwrap();
    assert!(matches!(
        check(&next, vec![first.clone(), end(false)]),
        Err(OwnerError::Successor(..))
    ));
    assert_eq!(check(&next, vec![first, end(true)]), Ok(None));

    let (notice, mut w) =
        (Notice::OwnerRule(owner::Rule::new(vec![nodes[0].identity], 4)), Writer::new());
    notice.write(&mut w);
    let bytes = w.finish();
    assert_eq!(
        hex::encode(&bytes),
        format!("180001{}0004", hex::encode(nodes[0].identity.as_bytes()))
    );
    assert_eq!(Notice::read(&mut Reader::new(&bytes)), Ok(notice));
}

/// Returns a rule that names the first two of the four nodes.
fn owner_rule(at: u64, threshold: u16, has_passed: bool) -> Lasting {
    let own = cluster().roster().nodes[..2].iter().map(|node| node.identity).collect();
    frame(at, Notice::OwnerRule(owner::Rule::new(own, threshold)), QUORUM, has_passed)
}

#[test]
fn owner_rule_names_different_nodes_and_a_threshold() {
    let cluster = cluster();
    let is_valid = |own: &[_], threshold| {
        let notice = Notice::OwnerRule(owner::Rule { own: own.to_vec(), threshold });
        Posting::new(&cluster, Millis(1), 1, notice).check().is_ok()
    };
    let seeds = (0..=u8::MAX).take(MAX_NODES + 1);
    let mut keys: Vec<_> = seeds.map(|seed| IdentityKey::from_seed(&[seed; 32]).public()).collect();
    keys.sort_unstable();
    for (count, threshold) in [(0, 0), (2, 2), (MAX_NODES, 2)] {
        assert!(is_valid(&keys[..count], threshold), "{count} nodes, threshold {threshold}");
    }
    for (count, threshold) in [(0, 2), (1, 2), (2, 0), (2, 1), (MAX_NODES + 1, 2)] {
        assert!(!is_valid(&keys[..count], threshold), "{count} nodes, threshold {threshold}");
    }
    assert!(!is_valid(&[keys[0], keys[0]], 2));
    assert!(!is_valid(&[keys[1], keys[0]], 2));
}

#[test]
fn owner_rule_after_an_end_binds_without_a_wait() {
    let rule = owner_rule(2, 3, false);
    for has_passed in [false, true] {
        let end = frame(1, Notice::OwnerRule(owner::Rule::default()), QUORUM, has_passed);
        assert_eq!(acting(&[&end, &rule]), [rule.signed.hash()], "{has_passed}");
    }
}

#[test]
fn owner_rule_binds_only_once_confirmed() {
    let signed = owner_rule(1, 3, false).signed;
    let posting = Arc::new(VerifiedPosting::verify(&cluster(), &signed).unwrap());
    for confirmed in [None, Some(Millis(1))] {
        let held = Held { posting: Arc::clone(&posting), arrived: Millis(1), confirmed };
        let sheet = Sheet([(signed.hash(), held)].into());
        assert_eq!(owner::in_force(&sheet, |_| false).is_some(), confirmed.is_some());
    }
}

#[test]
fn recovery_ignores_an_owner_rule_that_the_last_roster_breaks() {
    let cluster = cluster();
    let mut next = cluster.roster().clone();
    next.version += 1;
    let binds = |threshold| {
        let frames = std::iter::once(owner_rule(1, threshold, true));
        owner::check_recovery(&cluster, &next, frames).map(|own| own.is_some())
    };
    assert_eq!(binds(3), Ok(true));
    // Two outside nodes are one too many for this threshold.
    assert_eq!(binds(2), Ok(false));
}
