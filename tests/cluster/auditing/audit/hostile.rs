//! Nodes 1 and 2 of a committee with `t = 3` are hostile, and so is the coordinator.

use super::{
    SETTLED, ending, identity, name_readers, query,
    relay::{Relay, derive},
    run, totals,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_audit::{LogCheckpoint, Note, TreeHead, VerifierKey, leaf_hash};
use quorate_client::{
    Client, Home, IdentityKey,
    audit::{Unread, UseFilter},
    transport::SignedBytes,
};
use quorate_crypto::hash::Label;
use quorate_tests::{Cluster, eventually, ok};
use quorate_types::{
    AuditEntry, Event, Fingerprint, Format, LogReceipt,
    uses::{PageEntry, UsePage},
};
use std::{fs, process::Command, sync::OnceLock};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn hidden_and_stolen_uses_are_attributed() {
    let mut cluster = Cluster::of(5).threshold(3).clocks().start();
    ok(&run(&cluster, "operator-1", "key create ids --purpose derive --client client"));
    name_readers(&cluster, &["client"]);
    let journals = [cluster.home("first"), cluster.home("second")];
    let relay = |cluster: &Cluster| Relay::new(cluster, &[1, 2, 3]);
    assert!(derive(relay(&cluster).client(&cluster).journal(&journals[0]), "honest").await);
    false_pages_are_attributed(&cluster).await;
    captured_queries_are_refused(&cluster).await;

    // The two nodes take part in three uses, and then put back logs without them.
    restart_hostile(&mut cluster, |home, image| {
        assert!(Command::new("cp").args(["-a", home, image]).status().unwrap().success())
    });
    cluster.wait_until_serving();
    assert!(derive(relay(&cluster).client(&cluster).journal(&journals[0]), "hidden").await);
    let mut stripping = relay(&cluster);
    stripping.strips_receipts = true;
    assert!(derive(stripping.client(&cluster).journal(&journals[1]), "stripped").await);
    assert!(derive(relay(&cluster).client(&cluster), "stolen").await);
    restart_hostile(&mut cluster, |home, image| {
        fs::remove_dir_all(home).unwrap();
        fs::rename(image, home).unwrap();
    });
    cluster.pass(SETTLED);
    eventually("all logs", || {
        run(&cluster, "client", "audit query --until 1d --check").status.success()
    });

    let flagged = query(&cluster, "client", "--flagged");
    assert_eq!(
        flagged.iter().map(|used| &used["context"]["case"]).collect::<Vec<_>>(),
        ["hidden", "stripped", "stolen"]
    );
    assert!(flagged.iter().all(|used| used["granted_at"] == 1 && used["entries"][0]["node"] == 3));

    let [first, second] = journals.each_ref().map(|path| path.to_str().unwrap());
    let report =
        ending(5, &cluster.client(&["--output", "json", "audit", "reconcile", first, second], b""));
    assert_eq!(totals(&report), [1, 0, 4], "{report}");
    assert_eq!(report["impersonated"]["items"][0]["context"]["case"], "stolen");
    assert_eq!(report["without_receipt"].as_array().unwrap().len(), 3);
    let unlogged = report["unlogged"]["items"].as_array().unwrap();
    assert!(
        unlogged
            .iter()
            .all(|answer| ["node-1", "node-2"].contains(&answer["node"]["name"].as_str().unwrap()))
    );
    let receipt =
        LogReceipt::from_bytes(&STANDARD.decode(unlogged[0]["receipt"].as_str().unwrap()).unwrap())
            .unwrap();
    let signer = identity(&cluster, receipt.node.get()).public();
    receipt.verify(&fingerprint(&cluster), &signer).unwrap();
    assert_eq!(flagged[0]["id"], receipt.request.to_string());
    let text =
        String::from_utf8(cluster.operator(&["audit", "reconcile", first, second]).stdout).unwrap();
    assert!(text.contains("FINDING. Answers that a node did not log: 4"), "{text}");
}

fn restart_hostile(cluster: &mut Cluster, change: impl Fn(&str, &str)) {
    for node in [1, 2] {
        cluster.stop(node);
        let home = cluster.home(&format!("node-{node}")).display().to_string();
        change(&home, &format!("{home}-image"));
        cluster.start_node(node);
    }
}

async fn false_pages_are_attributed(cluster: &Cluster) {
    let dropped = unread(cluster, |page| edit(page, |page| page.entries.clear())).await;
    assert!(!dropped.is_proven_fault && dropped.reason.contains("relay"), "{dropped:?}");
    let first = OnceLock::new();
    let replayed = unread(cluster, move |page| *page = first.get_or_init(|| page.clone()).clone());
    assert_eq!(replayed.await, dropped);

    let node = identity(cluster, 1);
    let fingerprint = fingerprint(cluster);
    let lies: [(&str, Lie); 3] = [
        ("does not include", |page, _, _| page.entries[0].leaf[13] ^= 1),
        ("does not advance", |page, _, _| page.rest = 0..1),
        ("invented entry 0", invent),
    ];
    for (reason, lie) in lies {
        let node = node.clone();
        let found = unread(cluster, move |page| {
            edit(page, |page| lie(page, &node, &fingerprint));
            page.1 = node.sign(Label::SIG_USE_PAGE, fingerprint.as_bytes(), &page.0);
        })
        .await;
        assert!(found.is_proven_fault && found.reason.contains(reason), "{found:?}");
    }
}

type Lie = fn(&mut UsePage, &IdentityKey, &Fingerprint);

/// Presents a well-formed log whose only entry is a request that the client never signed.
fn invent(page: &mut UsePage, node: &IdentityKey, fingerprint: &Fingerprint) {
    let mut entry = AuditEntry::from_bytes(&page.entries[0].leaf).unwrap();
    let Event::Request { head, .. } = &mut entry.event else { panic!("no request") };
    head[6] ^= 1;
    let leaf = entry.to_bytes();
    let key = VerifierKey::for_node(fingerprint.as_bytes(), 1, node.public().as_bytes());
    let text = LogCheckpoint::new(key.name(), TreeHead { size: 1, root: leaf_hash(&leaf) }).text();
    let mut note = Note::new(text.clone()).unwrap();
    note.add(key.signature(node.sign_note(&text).unwrap().0.to_vec()));
    page.checkpoint = note.to_string();
    page.entries = vec![PageEntry { index: 0, leaf }];
    page.proof.clear();
}

/// A client sends a query that an operator signed.
async fn captured_queries_are_refused(cluster: &Cluster) {
    let operator = Client::builder().home(cluster.home("operator-1"));
    let operator =
        operator.transport(std::sync::Arc::new(Relay::new(cluster, &[]))).build().unwrap();
    let error = operator.use_cursor().await.unwrap_err();
    assert!(error.to_string().contains("queries come from their reader"), "{error}");
}

/// Reads the logs twice while the pages of node 1 are changed, and returns the second complaint.
async fn unread(
    cluster: &Cluster,
    tamper: impl Fn(&mut SignedBytes) + Send + Sync + 'static,
) -> Unread {
    let mut relay = Relay::new(cluster, &[]);
    relay.tamper = Box::new(tamper);
    let client = relay.client(cluster).build().unwrap();
    let mut unread = Vec::new();
    for _ in 0..2 {
        let mut uses = client.uses(&UseFilter::default()).await.unwrap();
        assert_eq!(uses.next_batch().await.unwrap().unwrap().len(), 1);
        unread = uses.unread();
    }
    assert!(unread.len() == 1 && unread[0].node.index.get() == 1, "{unread:?}");
    unread.remove(0)
}

fn edit(signed: &mut SignedBytes, change: impl FnOnce(&mut UsePage)) {
    let mut page = UsePage::from_bytes(&signed.0).unwrap();
    change(&mut page);
    signed.0 = page.to_bytes();
}

fn fingerprint(cluster: &Cluster) -> Fingerprint {
    *Home::open(cluster.home("client")).unwrap().cluster().fingerprint()
}
