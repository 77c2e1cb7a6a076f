//! A program moves the shares of all keys, and exports one.

use quorate_client::{
    CarriedOut, KeyName, Millis, Operator, Purpose,
    admin::{
        Admin, AdminError, Change, DraftedMove, KeyMoves, ManyMoves, NewExport, NewKey, NewShares,
        Threshold,
    },
    crypto::RecipientKey,
    operator::Via,
    types::NodeIndex,
};
use quorate_tests::{Cluster, ok};
use std::{io, sync::mpsc, time::SystemTime};

#[test]
#[ignore = "ci"]
fn sdk_moves_many_keys_and_exports_one() {
    let cluster = Cluster::of(5).threshold(3).start();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        let admin = Admin::new(&operator);
        for name in ["a", "b", "vault"] {
            let mut key = NewKey::new(name.parse().unwrap(), Purpose::Decrypt);
            key.threshold = Threshold::Exactly(3);
            key.rights.exportable = name == "vault";
            Box::pin(admin.execute(&admin.create_key(&key).await.unwrap())).await.unwrap();
        }
        let keys = admin.existing_keys().await.unwrap();
        assert_eq!(keys, ["a", "b", "vault"]);
        Box::pin(refresh_and_resume(admin, &keys)).await;
        Box::pin(refuse_unknown_nodes(admin, &keys)).await;
        Box::pin(draft_a_drain(admin, &operator, &keys)).await;
        Box::pin(export(admin)).await;
    });
}

#[test]
#[ignore = "ci"]
fn moves_follow_a_roster_submitted_elsewhere() {
    let cluster = Cluster::of(5).threshold(3).start();
    cluster.key("demo");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let open = || Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        let operators = (open(), open());
        let (drafter, mover) = (Admin::new(&operators.0), Admin::new(&operators.1));
        // With this call each operator fetches the roster, which it does only once by itself.
        let keys = drafter.existing_keys().await.unwrap();
        assert_eq!(mover.existing_keys().await.unwrap(), keys);
        ok(&cluster.operator(&["cluster", "remove", "5"]));

        let many = shrinking(Change::Follow);
        let drafts = drafter.draft_moves(&keys, &many, |_| Ok(()), |_| {}).await.unwrap();
        assert!(matches!(&drafts.done[..], [key] if key.drafted.len() == 1), "{drafts:?}");
        let moves = mover.move_keys(&keys, &many, |_| {}).await.unwrap();
        assert!(matches!(&moves.done[..], [key] if key.moved.len() == 1), "{moves:?}");
    });
}

#[test]
#[ignore = "ci"]
fn repair_without_its_node_is_a_failure() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    cluster.key("demo");
    cluster.kill(4);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        let mut many = ManyMoves::new(Change::Repair(index(4)));
        many.shares.tolerance.allow_absent = 1;
        let batch = Admin::new(&operator).move_keys(&["demo".into()], &many, |_| {}).await.unwrap();
        let [(_, AdminError::NotRepaired { node, moves, .. })] = &batch.failed[..] else {
            panic!("{batch:?}")
        };
        assert_eq!((*node, moves.moved.len(), batch.done.len()), (index(4), 1, 0));
    });
}

async fn refresh_and_resume(admin: Admin<'_>, keys: &[String]) {
    let begun = Millis(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() * 1000);
    let mut many = ManyMoves::new(Change::Refresh);
    many.at_once = 2;
    let moved = |done: &[KeyMoves]| {
        let mut names: Vec<_> =
            done.iter().filter(|key| !key.is_untouched()).map(|key| key.key.to_string()).collect();
        names.sort();
        names
    };
    // A failed key does not stop the other, and a repeated one moves once.
    let first = ["no name", "a", "a"].map(String::from);
    let batch = sendable(admin.move_keys(&first, &many, |_| {})).await.unwrap();
    assert_eq!(moved(&batch.done), ["a"]);
    assert!(matches!(&batch.failed[..], [(name, AdminError::Invalid(_))] if name == "no name"));

    let batch = admin.move_keys(&["mistyped".into()], &many, |_| {}).await.unwrap();
    assert!(batch.done.is_empty());
    assert!(matches!(&batch.failed[..], [(_, AdminError::NoKey(_))]), "{batch:?}");

    many.skip_moved_since = many.resume_point(begun);
    let mut finished = 0;
    let batch =
        admin.move_keys(keys, &many, |progress| finished = progress.finished).await.unwrap();
    assert!(batch.failed.is_empty(), "{:?}", batch.failed);
    assert_eq!(moved(&batch.done), ["b", "vault"]);
    assert_eq!(finished, 3);
}

async fn refuse_unknown_nodes(admin: Admin<'_>, keys: &[String]) {
    let changes = [
        Change::Repair(index(9)),
        Change::Drain { from: index(9), to: None },
        Change::Drain { from: index(1), to: Some(index(9)) },
    ];
    for change in changes {
        let many = ManyMoves::new(change.clone());
        let refusals = [
            admin.move_keys(keys, &many, |_| {}).await.map(drop),
            admin.draft_moves(keys, &many, |_| Ok(()), |_| {}).await.map(drop),
            admin.reshare(&"a".parse().unwrap(), &NewShares::new(change)).await.map(drop),
        ];
        for refusal in refusals {
            assert!(matches!(refusal, Err(AdminError::UnknownNode(9, _))), "{refusal:?}");
        }
    }
}

async fn draft_a_drain(admin: Admin<'_>, operator: &Operator, keys: &[String]) {
    let many = shrinking(Change::Drain { from: index(5), to: None });
    let members =
        async |name: &KeyName| operator.key_in_force(name).await.unwrap().public().committee.size();
    let full = |_: &DraftedMove| Err(io::ErrorKind::StorageFull.into());
    let batch = admin.draft_moves(&keys[..1], &many, full, |_| {}).await.unwrap();
    assert!(matches!(&batch.failed[..], [(_, AdminError::NotStored(_))]), "{batch:?}");

    let (sender, stored) = mpsc::channel();
    let store = move |drafted: &DraftedMove| sender.send(drafted.clone()).map_err(io::Error::other);
    let twice = [keys, keys].concat();
    let batch = sendable(admin.draft_moves(&twice, &many, store, |_| {})).await.unwrap();
    assert_eq!(batch.done.len(), 3, "{:?}", batch.failed);
    assert!(batch.done.iter().all(|key| key.drafted.len() == 1));
    let stored: Vec<DraftedMove> = stored.try_iter().collect();
    assert_eq!(stored.len(), 3);
    for drafted in &stored {
        assert_eq!(members(&drafted.key).await, 5);
        let outcome = Box::pin(admin.submit(&drafted.order)).await.unwrap();
        assert!(matches!(outcome, CarriedOut::Moved(_)));
        assert_eq!(members(&drafted.key).await, 4);
    }
    let again = admin.draft_moves(keys, &many, |_| Ok(()), |_| {}).await.unwrap();
    assert!(again.failed.is_empty() && again.done.iter().all(KeyMoves::is_untouched));
}

async fn export(admin: Admin<'_>) {
    let recipient = RecipientKey::from_bytes(&[7; 32]).unwrap();
    let mut new = NewExport::new(recipient.public());
    new.danger_no_cooling_off = true;
    let refused = admin.export_key(&"a".parse().unwrap(), &new).await;
    assert!(matches!(refused, Err(AdminError::NotExportable(_))));

    let vault: KeyName = "vault".parse().unwrap();
    assert!(admin.find_export("vault", &new.recipient).await.unwrap().is_none());
    Box::pin(admin.execute(&admin.export_key(&vault, &new).await.unwrap())).await.unwrap();
    let order = admin.find_export("vault", &new.recipient).await.unwrap().unwrap();
    let shares = admin.reconstruct(&order, &recipient).await.unwrap();
    assert!(shares.liars.is_empty());
    assert_eq!(shares.result.unwrap().used.len(), 3);

    let close = admin.close_export(&vault, order.hash(), None).await.unwrap();
    Box::pin(admin.execute(&close)).await.unwrap();
    assert!(!admin.reconstruct(&order, &recipient).await.is_ok_and(|shares| shares.result.is_ok()));
}

/// Accepts the risks of a smaller committee.
fn shrinking(change: Change) -> ManyMoves {
    let mut many = ManyMoves::new(change);
    many.shares.tolerance.danger_concentrated = true;
    many.shares.tolerance.acknowledge_fragile = true;
    many
}

fn index(node: u16) -> NodeIndex {
    NodeIndex::new(node).unwrap()
}

/// A program must be able to spawn the call.
fn sendable<F: Future + Send>(call: F) -> F {
    call
}
