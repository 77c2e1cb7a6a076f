//! A client makes and manages its own keys, with real processes.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod earlier;
mod liar;

use crate::disasters::recovery::{
    RESTORE_ALONE, Reader, appoint_custodians, file, quorate, wipe_servers,
};
use quorate_client::{
    Client, EncryptionContext, ErrorKind, MandateError, Purpose, types::Disabled,
};
use quorate_tests::{Cluster, eventually, json, ok, stderr};
use std::process::Output;

fn operator(cluster: &Cluster, line: &str) -> String {
    ok(&quorate(cluster, "operator-1", line))
}

fn holder(cluster: &Cluster, line: &str) -> Output {
    quorate(cluster, "client", line)
}

#[track_caller]
fn assert_refused(output: &Output, words: &str) {
    assert_eq!(output.status.code(), Some(3), "{}", stderr(output));
    assert!(stderr(output).contains(words), "{}", stderr(output));
}

#[test]
fn holder_makes_and_manages_keys_alone() {
    let mut cluster = Cluster::of(4).threshold(2).start();
    let flags = "--quick-deletion --acknowledge-fragile";
    operator(&cluster, &format!("mandate give shop/ --client client --quota 5 {flags}"));
    ok(&holder(&cluster, "key create shop/a --purpose decrypt"));
    let sealed = cluster.encrypt("shop/a", b"secret");
    let unstated = holder(&cluster, "key create shop/b");
    assert_eq!(unstated.status.code(), Some(2));
    assert!(stderr(&unstated).contains("choose `wrap`"), "{}", stderr(&unstated));
    assert_refused(&holder(&cluster, "key create other/a --purpose decrypt"), "no mandate");
    assert_eq!(
        holder(&cluster, "key create shop/b --purpose decrypt --exportable").status.code(),
        Some(2)
    );

    // A node that was away gets the holder's orders like any others.
    operator(
        &cluster,
        &format!("mandate give away/ --client client --quota 1 --allow-absent 1 {flags}"),
    );
    cluster.kill(4);
    ok(&holder(&cluster, "key create away/a --purpose decrypt"));
    let early = cluster.encrypt("away/a", b"early");
    ok(&holder(&cluster, "key rotate away/a"));
    let gaps = |cluster: &Cluster| {
        operator(cluster, "share status away/a").matches("missed the creation").count()
    };
    assert_eq!(gaps(&cluster), 2);
    // A completion needs the refresh rule, and no mandate in force.
    operator(&cluster, "mandate end away/");
    let late = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = Client::open(cluster.home("client")).unwrap();
        Box::pin(client.mandated().create("shop/late", Purpose::Decrypt)).await.unwrap_err()
    });
    assert!(matches!(&late, MandateError::Call(e) if e.kind() == ErrorKind::Unavailable), "{late}");
    assert!(!operator(&cluster, "order list").contains("shop/late"), "it has taken the name");
    ok(&holder(&cluster, "key describe shop/a --description bucket --tag team=shop"));
    ok(&holder(&cluster, "key disable shop/a"));
    let rules = cluster.home("rules.toml");
    std::fs::write(&rules, "[rules]\nrefresh_every = \"30d\"\n").unwrap();
    ok(&cluster.operator(&["apply", rules.to_str().unwrap(), "--yes"]));
    cluster.start_node(4);
    cluster.wait_until_serving();
    assert_refused(&cluster.decrypt(&sealed), "disabled");
    eventually("node 4 has its shares", || gaps(&cluster) == 0);
    assert_eq!(ok(&cluster.decrypt(&early)), "early");
    ok(&holder(&cluster, "key enable shop/a"));
    ok(&holder(&cluster, "key create shop/late --purpose decrypt"));
    ok(&holder(&cluster, "key rotate shop/a"));
    assert!(ok(&holder(&cluster, "key show shop/a")).contains("bucket"));

    // Operators treat the key like their own, and outrank the holder.
    operator(&cluster, "share refresh shop/a");
    operator(&cluster, "cluster seal --yes");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    operator(&cluster, "key disable shop/a --version 2");
    assert_refused(&holder(&cluster, "key enable shop/a"), "operators have disabled");
    assert!(operator(&cluster, "order list").contains("under the mandate for shop/"));
    earlier::history_omits_holders_orders(&cluster);

    operator(&cluster, "group add pods client");
    operator(&cluster, &format!("mandate give pods- --group pods --quota 1 {flags}"));
    tokio::runtime::Runtime::new().unwrap().block_on(Box::pin(race(&cluster)));
    let listed = json(&holder(&cluster, "--output json mandate show shop/"));
    assert_eq!(listed["mandates"][0]["used"], 5, "{listed}");
    assert!(operator(&cluster, "cluster status").contains("5 of its 5 keys"));

    ok(&holder(&cluster, "key schedule-deletion shop/b --after 1s --yes"));
    eventually("the quota has room again", || {
        // Members destroy at different moments. A call that finishes the attempt just before it
        // takes that for a rival's, and reports that the key exists.
        holder(&cluster, "key create shop/z --purpose decrypt");
        holder(&cluster, "key show shop/z").status.success()
    });
    assert_eq!(ok(&cluster.decrypt(&cluster.encrypt("shop/z", b"room"))), "room");
    operator(&cluster, "mandate end shop/");
    assert_refused(&holder(&cluster, "key rotate shop/a"), "no mandate");
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
}

/// Lets calls of the SDK race for one name, and for the quota's last two keys.
async fn race(cluster: &Cluster) {
    let client = Client::open(cluster.home("client")).unwrap();
    let all = async |names: [&'static str; 4]| {
        let calls = names.map(|name| {
            let holder = client.mandated();
            tokio::spawn(async move { holder.create(name, Purpose::Decrypt).await })
        });
        let mut errors = Vec::new();
        for call in calls {
            errors.extend(call.await.unwrap().err());
        }
        errors
    };
    let errors = all(["shop/b"; 4]).await;
    assert!(
        errors.len() == 3 && errors.iter().all(|e| matches!(e, MandateError::Exists(_))),
        "{errors:?}"
    );
    let errors = all(["shop/c", "shop/d", "shop/e", "shop/f"]).await;
    assert!(
        errors.len() == 2 && errors.iter().all(|e| matches!(e, MandateError::Quota(_))),
        "{errors:?}"
    );

    let (holder, context) = (client.mandated(), EncryptionContext::default());
    let key = holder.create("pods-a", Purpose::Decrypt).await.unwrap();
    let sealed = client.encrypt(&key, b"secret", &context).await.unwrap();
    assert_eq!(&client.decrypt(&sealed, &context).await.unwrap()[..], b"secret");
    holder.disable("pods-a").await.unwrap();
    assert_eq!(client.key_state("pods-a").await.unwrap().state.disabled, Disabled::All);
    assert!(matches!(holder.rotate("pods-b").await, Err(MandateError::NoKey(_))));
}

#[test]
#[ignore = "long"]
fn keys_outlast_their_signers_and_a_restore() {
    let mut cluster = Cluster::of(5).threshold(3).start();
    let give = "mandate give pods/ --group pods --quota 9";
    operator(&cluster, "group add pods client");
    operator(&cluster, give);
    operator(&cluster, &appoint_custodians(&cluster));
    ok(&holder(&cluster, "key create pods/a --purpose decrypt"));
    let sealed = cluster.encrypt("pods/a", b"secret");
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(Box::pin(liar::fools_nobody(&cluster, "pods/a", "pods/free")));

    // The only signer of the mandate leaves, and a successor takes over the home.
    let [new, old, roster] = ["new", "operator-1", "client/roster.json"].map(|h| cluster.home(h));
    let (dir, roster) = (new.display(), roster.display());
    ok(&holder(&cluster, &format!("operator keygen --dir {dir} --name new --roster {roster}")));
    let card = format!("{dir}/operator.card");
    let replaced =
        cluster.operator(&["cluster", "operator", "replace", "operator-1", &card, "--yes"]);
    ok(&replaced);
    let told = stderr(&replaced);
    assert!(
        told.contains("backups pause") && told.contains("pauses the mandate for pods/"),
        "{told}"
    );
    cluster.give_roster("new");
    std::fs::rename(&old, cluster.home("former")).unwrap();
    std::fs::rename(&new, &old).unwrap();
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    assert_refused(
        &holder(&cluster, "key create pods/b --purpose decrypt"),
        "quorate mandate renew pods/",
    );
    assert!(operator(&cluster, "cluster status").contains("quorate mandate renew pods/"));
    operator(&cluster, "mandate renew pods/");
    operator(&cluster, "backup cover");
    ok(&holder(&cluster, "key describe pods/a --description kept"));

    let fetch = format!("backup fetch {}", file(&cluster, "backup"));
    operator(&cluster, &fetch);
    wipe_servers(&mut cluster);
    Reader::new(&mut cluster, &RESTORE_ALONE).finish();
    assert_eq!(ok(&cluster.decrypt(&sealed)), "secret");
    operator(&cluster, give);
    operator(&cluster, "backup stop");
    ok(&holder(&cluster, "key rotate pods/a"));
    assert!(ok(&holder(&cluster, "key describe pods/a --tag after=restore")).contains("kept"));
}
