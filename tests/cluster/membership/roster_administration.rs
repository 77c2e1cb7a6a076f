//! A program changes and seals the roster through the SDK, without the command.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_client::{
    IdentityKey, Operator, Purpose,
    admin::{
        Admin, AdminError, Change, ManyMoves, NewKey, NewOperator, NextRoster, Notice,
        RosterChangeError, RosterConsent, SealState, SubmittedRoster, Threshold,
    },
    operator::Via,
    types::{
        Format, Hash, Signed, SignedRoster,
        armor::{self, Title},
    },
};
use quorate_tests::{Cluster, ok};
use std::sync::Mutex;

fn open(cluster: &Cluster, home: &str) -> Operator {
    Operator::open(cluster.home(home), None, &Via::default()).unwrap()
}

/// Has two of three operators sign a sealed roster, and submits it.
async fn decide(first: Admin<'_>, second: Admin<'_>, next: NextRoster) -> SubmittedRoster {
    let consent = RosterConsent::default();
    let draft = Box::pin(first.draft_roster(next)).await.unwrap();
    assert!(matches!(draft.seal(), SealState::Drafted(_)), "{:?}", draft.seal());
    let alone = first.sign_roster(&draft).unwrap();
    assert_eq!((alone.signatures, alone.needed), (1, 2));
    let refused = Box::pin(first.submit_roster(&alone.chain, consent)).await;
    assert!(matches!(refused, Err(RosterChangeError::Call(_))), "{refused:?}");

    let review = Box::pin(second.review_roster(alone.chain, consent)).await.unwrap();
    assert_eq!(review.roster(), draft.roster());
    assert!(matches!(review.seal(), SealState::Compared { late, .. } if late.is_empty()));
    let both = second.sign_roster(&review).unwrap();
    assert_eq!((both.signatures, both.needed), (2, 2));
    Box::pin(first.submit_roster(&both.chain, consent)).await.unwrap()
}

#[test]
#[ignore = "ci"]
fn program_seals_and_changes_the_roster() {
    let cluster = Cluster::of(5).threshold(3).operators(3).start();
    let card = std::fs::read_to_string(cluster.new_node(6, "")).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operators = (open(&cluster, "operator-1"), open(&cluster, "operator-2"));
        let (first, second) = (Admin::new(&operators.0), Admin::new(&operators.1));
        let mut key = NewKey::new("payroll".parse().unwrap(), Purpose::Decrypt);
        key.threshold = Threshold::Exactly(3);
        let mut order = first.sign(&Box::pin(first.create_key(&key)).await.unwrap()).unwrap();
        Box::pin(second.cosign(&mut order, |_| true)).await.unwrap();
        Box::pin(first.submit(&order)).await.unwrap();

        let mut next = first.next_roster().await.unwrap();
        let outdated = next.clone();
        assert!(matches!(next.seal_adopting(""), Err(RosterChangeError::Invalid(_))));
        next.seal();
        let sealed = decide(first, second, next).await.cluster;
        assert!(sealed.roster().version == 2 && sealed.is_sealed());
        let stale = Box::pin(first.draft_roster(outdated)).await;
        assert!(matches!(stale, Err(RosterChangeError::Stale)), "{stale:?}");

        // A quorum that is set after an operator is added must not depend on its key either.
        let mut next = first.next_roster().await.unwrap();
        let stranger = IdentityKey::from_seed(&[7; 32]).public();
        next.add_operator(NewOperator::unproven("dora".parse().unwrap(), stranger)).unwrap();
        next.set_quorum(4);
        let locked = Box::pin(first.draft_roster(next)).await;
        assert!(matches!(locked, Err(RosterChangeError::UnprovenKeys { .. })), "{locked:?}");

        let mut next = first.next_roster().await.unwrap();
        next.replace_node(5, armor::read(Title::NODE, &card).unwrap()).unwrap();
        let replaced = decide(first, second, next).await.cluster;
        assert_eq!(replaced.roster().nodes[4].name.as_str(), "node-6");
        assert_eq!(first.plan(|_, _| {}).await.unwrap().moves.len(), 1);

        let follow = ManyMoves::new(Change::Follow);
        let alone = first.move_keys(&["payroll".into()], &follow, |_| {}).await;
        assert!(matches!(alone, Err(AdminError::SeveralMustSign { quorum: 2, .. })), "{alone:?}");
    });
}

#[test]
#[ignore = "ci"]
fn program_cannot_lose_a_key_unawares() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    ok(&cluster.operator(&[
        "key",
        "create",
        "payroll",
        "--purpose=decrypt",
        "--client=client",
        "--committee",
        "1,2,4,5",
    ]));
    let sealed = ok(&cluster.operator(&["cluster", "seal", "--yes"]));
    assert_eq!(sealed.trim_end(), "roster version 2 holds");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = open(&cluster, "operator-1");
        let admin = Admin::new(&operator);
        let mut next = admin.next_roster().await.unwrap();
        next.remove_node(1).unwrap();
        let draft = Box::pin(admin.draft_roster(next.clone())).await.unwrap();
        let chain = admin.sign_roster(&draft).unwrap().chain;

        // The same roster, with a nonce like that of the end of a fork.
        let mut disguised = chain.clone();
        let roster = draft.roster().clone().without(&Hash([7; 32]));
        *disguised.0.last_mut().unwrap() = SignedRoster(Signed::unsigned(roster.to_bytes()));

        // Now the key needs node 1, also for a roster that was written before.
        cluster.kill(2);
        let consent = RosterConsent::default();
        let refusals = [
            Box::pin(admin.draft_roster(next)).await.map(drop),
            Box::pin(admin.review_roster(chain.clone(), consent)).await.map(drop),
            Box::pin(admin.submit_roster(&chain, consent)).await.map(drop),
            Box::pin(admin.review_roster(disguised.clone(), consent)).await.map(drop),
            Box::pin(admin.submit_roster(&disguised, consent)).await.map(drop),
        ];
        for refusal in refusals {
            let Err(RosterChangeError::LosesKeys { keys, .. }) = &refusal else {
                panic!("{refusal:?}")
            };
            let keys: Vec<_> =
                keys.iter().map(|k| (k.key.as_str(), k.version.map(|v| v.get()))).collect();
            assert_eq!(keys, [("payroll", Some(1))]);
        }
        assert_eq!(admin.next_roster().await.unwrap().roster().version, 2);
    });
}

#[test]
#[ignore = "ci"]
fn program_hears_of_an_unsealed_unproven_roster() {
    let cluster = Cluster::of(5).threshold(3).start();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = open(&cluster, "operator-1");
        operator.accept_unproven();
        let notices = Mutex::new(Vec::new());
        let keep = |notice: &Notice| notices.lock().unwrap().push(notice.clone());
        let (admin, consent) = (Admin::new(&operator).on_notice(&keep), RosterConsent::default());
        let mut next = admin.next_roster().await.unwrap();
        next.remove_node(5).unwrap();
        let chain =
            admin.sign_roster(&Box::pin(admin.draft_roster(next)).await.unwrap()).unwrap().chain;
        Box::pin(admin.review_roster(chain.clone(), consent)).await.unwrap();
        Box::pin(admin.submit_roster(&chain, consent)).await.unwrap();
        let notices = notices.lock().unwrap();
        let [
            Notice::Unsealed { .. },
            Notice::Unsealed { .. },
            Notice::RosterUnproven { version, .. },
        ] = &notices[..]
        else {
            panic!("{notices:?}")
        };
        assert_eq!(*version, 2);
    });
}
