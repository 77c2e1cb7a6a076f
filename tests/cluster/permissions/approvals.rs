//! People approve single uses of keys, with real processes.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_client::{
    AskApproval, Client, EncryptionContext, KeyVersion, Unapproved, Why,
    board::Inbox,
    ecdsa::Input,
    operator::{Operator, Via},
};
use quorate_tests::{Cluster, exited, json, ok, run, stderr};
use std::{process::Output, sync::Arc, time::Duration};

const ASK: [&str; 4] = ["--ask-approval", "ticket 7", "--approval-wait", "0s"];

fn refusal(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(3), "{}", stderr(output));
    stderr(output)
}

fn operator(cluster: &Cluster, line: &str) -> String {
    ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()))
}

/// Returns the ID of the only entry in Bob's inbox.
fn pending(cluster: &Cluster) -> String {
    let list = json(&cluster.quorate("bob", &["--output", "json", "order", "pending"], b""));
    let [entry] = &list.as_array().unwrap()[..] else { panic!("{list}") };
    entry["id"].as_str().unwrap().into()
}

/// Approves that entry, and returns what the approver has read.
fn approve(cluster: &Cluster, home: &str, code: i32) -> String {
    let output = cluster.quorate(home, &["order", "approve", &pending(cluster), "--yes"], b"");
    exited(&output, code);
    stderr(&output)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn approvers_allow_each_use_once() {
    let cluster = Cluster::of(3).threshold(2).start();
    let (dir, roster) = (cluster.home("bob"), cluster.home("operator-1").join("roster.json"));
    let (home, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let keygen = ["client", "keygen", "--dir", home, "--name", "bob", "--roster", roster];
    ok(&run(&dir, &keygen, b""));
    cluster.key("payroll");
    for key in [
        "release --purpose sign",
        "ids --purpose derive",
        "disks --purpose wrap",
        "ca --suite ecdsa-p256",
    ] {
        operator(&cluster, &format!("key create {key} --client client"));
    }
    let bob = ok(&cluster.quorate("bob", &["client", "id"], b""));
    operator(&cluster, &format!("client add bob {}", bob.trim()));
    let wrapped = cluster.encrypt("disks", b"volume key");
    for key in ["release", "ids", "disks", "ca"] {
        operator(&cluster, &format!("key require-approval {key} --approver bob"));
    }
    commands_ask_and_approve(&cluster);
    programs_wait_for_approvals(&cluster, &wrapped).await;
    operator(&cluster, "key require-approval disks --approver client --approver bob --needed 2");
    let own = stderr(&cluster.client(&[&["decrypt"][..], &ASK].concat(), &wrapped));
    assert!(own.contains("nobody approves their own request"), "{own}");
    operator(&cluster, "key require-approval disks --none");
    assert_eq!(ok(&cluster.decrypt(&wrapped)), "volume key");
    operator(&cluster, "client revoke bob");
    let status = operator(&cluster, "cluster status");
    assert!(status.contains("key payroll needs 2 approvals, and 1 approvers are left"), "{status}");
}

fn commands_ask_and_approve(cluster: &Cluster) {
    let sealed = cluster.encrypt("payroll", b"secret");
    operator(
        cluster,
        "key require-approval payroll --approver operator-1 --approver bob --needed 2",
    );
    assert!(operator(cluster, "key show payroll").contains("2 of operator-1, bob for each use"));
    assert!(refusal(&cluster.decrypt(&sealed)).contains("--ask-approval REASON"));
    let decrypt = || cluster.client(&[&["decrypt"][..], &ASK].concat(), &sealed);
    let asked = refusal(&decrypt());
    let digest = asked.split("SHA-256 ").nth(1).unwrap().lines().next().unwrap();
    let read = approve(cluster, "bob", 9);
    assert!(["client client", "ticket 7", digest].iter().all(|text| read.contains(text)), "{read}");
    assert!(refusal(&decrypt()).contains("too few approvers"));
    approve(cluster, "operator-1", 0);
    assert_eq!(ok(&decrypt()), "secret");
    let log = operator(cluster, "audit query --key payroll");
    assert!(log.contains(r#"quorate.approved-by="bob+operator-1""#), "{log}");
    assert!(refusal(&decrypt()).contains("too few approvers"), "the approval is spent");
    ok(&cluster.quorate("bob", &["order", "reject", &pending(cluster), "--reason", "no"], b""));

    let sign = || cluster.client(&[&["sign", "--key", "release"][..], &ASK].concat(), b"v1\x1b[2J");
    refusal(&sign());
    let read = approve(cluster, "bob", 0);
    assert!(read.contains(r#""v1\x1b[2J""#), "{read}");
    ok(&sign());
}

async fn programs_wait_for_approvals(cluster: &Cluster, wrapped: &[u8]) {
    let bob = Arc::new(Operator::open(cluster.home("bob"), None, &Via::Coordinators).unwrap());
    let client = Client::builder().home(cluster.home("client")).timeout(Duration::from_secs(30));
    let client = client.build().unwrap();
    let asking = |says_yes: bool| {
        let bob = Arc::clone(&bob);
        let ask = AskApproval::new("nightly job").valid_for(Duration::from_secs(300));
        client.with_approvals(ask.on_asked(move |asked| {
            let (bob, id) = (Arc::clone(&bob), asked.id.to_string());
            tokio::spawn(async move {
                let inbox = Inbox::new(&bob);
                let pending = inbox.find(&id).await.unwrap();
                match says_yes {
                    true => inbox.approve(&pending).await.unwrap(),
                    false => inbox.reject(&pending, "not today").await.unwrap(),
                };
            });
        }))
    };
    let context = EncryptionContext::default();
    let rejected = asking(false)
        .derive_version("ids", KeyVersion::FIRST, b"ada", &context)
        .await
        .err()
        .unwrap();
    assert_eq!(rejected.unmet(), Some(Why::Approval(Unapproved::Rejected)));
    let approved = asking(true);
    let (derived, unwrapped) = tokio::join!(
        Box::pin(approved.derive_version("ids", KeyVersion::FIRST, b"ada", &context)),
        Box::pin(approved.decrypt(wrapped, &context))
    );
    derived.unwrap();
    assert_eq!(&unwrapped.unwrap()[..], b"volume key");
    operator(cluster, "key grant ca --client client --operations sign,sign-digest");
    let inputs = [Input::Message(b"certificate"), Input::Digest(&[7; 32])];
    assert_eq!(approved.sign_ecdsa_batch("ca", &inputs).await.unwrap().len(), 2);
    let unasked = client.sign_ecdsa("ca", b"certificate").await.unwrap_err();
    assert_eq!(unasked.unmet(), Some(Why::Approval(Unapproved::Unasked)));
}
