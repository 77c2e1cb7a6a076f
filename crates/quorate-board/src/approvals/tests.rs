use super::*;
use crate::{Notice, notice::Remark};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{
    Committee, EncryptionContext, Hash, KeyVersion, Member, NodeIndex, Operation, Part, Reader,
    Writer,
};

fn public(n: u8) -> PublicKey {
    IdentityKey::from_seed(&[n; 32]).public()
}

fn committee(n: u8, t: u8) -> Committee {
    let member = |i: u8| Member { index: NodeIndex::new(i.into()).unwrap(), identity: public(i) };
    Committee::new((1..=n).map(member).collect(), t.into()).unwrap()
}

#[test]
fn two_sets_of_binders_share_an_honest_member() {
    for (n, t) in (2..=9).flat_map(|n| (2..=n).map(move |t| (n, t))) {
        let needed = binders(&committee(n, t));
        let shared = |size: usize| (2 * size).saturating_sub(n.into());
        assert!(needed <= usize::from(n) && shared(needed) >= usize::from(t), "{t} of {n}");
        assert!(shared(needed - 1) < usize::from(t), "fewer suffice for {t} of {n}");
    }
}

#[test]
fn long_messages_are_shown_by_their_digests() {
    let (long, longer) = (vec![7; 4096], vec![7; 4097]);
    let messages = [&longer[..], &long, &long, &long, &long, &long];
    let items = Item::from_messages(&messages);
    let shown: Vec<bool> = items.iter().map(|item| matches!(item, Item::Message(_))).collect();
    assert_eq!(shown, [false, true, true, true, true, false]);
    assert_eq!(items[5].digest(), items[1].digest());
}

#[test]
fn notices_keep_their_bytes() {
    let (key, of) = (public(1), Hash([0xaa; 32]));
    let approvers = vec![Approver { key, name: "a".parse().unwrap(), is_operator: true }];
    let rule =
        Rule { key: "k".parse().unwrap(), grantee: None, needed: 1, approvers, replaces: vec![of] };
    let asked = Use {
        nonce: [0xbb; 32],
        requester: key,
        name: Some("c".parse().unwrap()),
        key: "k".parse().unwrap(),
        version: KeyVersion::FIRST,
        committee: committee(2, 2),
        operation: Operation::Sign,
        context: EncryptionContext::default(),
        items: vec![Item::Message(b"m".to_vec()), Item::Digest([0xcc; 32]), Item::Blinded],
        approvers: vec![key],
        needed: 1,
        reason: Remark::new("r").unwrap(),
    };
    let mut members = Writer::new();
    asked.committee.write(&mut members);
    let (members, public) = (hex::encode(members.finish()), hex::encode(key.as_bytes()));
    let [aa, bb, cc] = ["aa", "bb", "cc"].map(|byte| byte.repeat(32));
    let pinned = [
        (
            Notice::ApprovalRule(rule),
            format!("40 000000016b 00 01 0001{public}000000016101 0001{aa}"),
        ),
        (
            Notice::Use(asked),
            format!(
                "41 {bb} {public} 010000000163 000000016b 00000001 {members} 02 0000 \
                 0003 01000000016d 02{cc} 03 0001{public} 01 0000000172"
            ),
        ),
        (
            Notice::Binding(Binding { of, requester: key, ticket: Hash([0xbb; 32]) }),
            format!("42 {aa} {public} {bb}"),
        ),
        (
            Notice::UseRejection(Rejection { of, by: key, reason: Remark::new("r").unwrap() }),
            format!("43 {aa} {public} 0000000172"),
        ),
    ];
    for (notice, pinned) in pinned {
        let mut w = Writer::new();
        notice.write(&mut w);
        let bytes = w.finish();
        assert_eq!(hex::encode(&bytes), pinned.replace(' ', ""));
        assert_eq!(Notice::read(&mut Reader::new(&bytes)).unwrap(), notice);
    }
}
