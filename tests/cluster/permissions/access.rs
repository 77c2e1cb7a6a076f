//! An ordinary year for those who use keys: grants end, identities are lost, machines come and go, and
//! nobody loses what was encrypted.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{Cluster, json, ok, run, stderr};
use serde_json::Value;
use std::{path::Path, process::Output, time::Duration};

const PLAINTEXT: &[u8] = b"who owns my key?";
const DAY: Duration = Duration::from_secs(86_400);

/// A new identity with a home of its own; gives the `NAME=KEY` that it prints.
fn keygen(cluster: &Cluster, name: &str) -> String {
    let (dir, roster) = (cluster.home(name), cluster.home("operator-1").join("roster.json"));
    let (dir, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let out = run(
        Path::new("/nonexistent"),
        &["client", "keygen", "--dir", dir, "--name", name, "--roster", roster],
        &[],
    );
    ok(&out).lines().next().unwrap().to_owned()
}

fn opens(cluster: &Cluster, home: &str, sealed: &[u8]) {
    let out = cluster.quorate(home, &["decrypt"], sealed);
    assert_eq!(ok(&out).as_bytes(), PLAINTEXT, "{home}");
}

fn refused(out: &Output) -> String {
    assert_eq!(out.status.code(), Some(3), "{}", stderr(out));
    stderr(out)
}

#[test]
#[ignore = "ci"]
fn what_ended_grants_closed_opens_again() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    for (name, purpose) in [("files", "decrypt"), ("release", "sign"), ("ids", "derive")] {
        let create =
            ["key", "create", name, "--purpose", purpose, "--client=client", "--grant-days", "90"];
        assert!(ok(&cluster.operator(&create)).contains("granted to client until 20"));
    }
    ok(&cluster.operator(&["key", "create", "forever", "--purpose=decrypt", "--client=client"]));
    let (sealed, kept) =
        (cluster.encrypt("files", PLAINTEXT), cluster.encrypt("forever", PLAINTEXT));
    let secret =
        ok(&cluster
            .client(&["derive", "--key", "ids", "--key-version=1", "--encoding", "hex"], b"a"));
    ok(&cluster.operator(&["key", "rotate", "files"]));
    // A month before the end whoever encrypts is told, and no earlier.
    assert_eq!(stderr(&cluster.client(&["encrypt", "--key", "files"], PLAINTEXT)), "");
    cluster.pass(65 * DAY);
    for (command, input) in
        [(&["encrypt", "--key", "files"][..], PLAINTEXT), (&["decrypt"][..], &sealed)]
    {
        let out = cluster.client(command, input);
        assert!(out.status.success() && stderr(&out).contains("until 20"), "{}", stderr(&out));
    }
    let notes = |cluster: &Cluster| ok(&cluster.operator(&["key", "list"]));
    assert!(notes(&cluster).contains("a grant ends 20"), "{}", notes(&cluster));
    cluster.pass(300 * DAY);
    assert!(notes(&cluster).contains("nobody may use it: quorate key grant files"));
    opens(&cluster, "client", &kept);
    for (command, key, input) in [
        (&["decrypt"][..], "files", &sealed[..]),
        (&["sign", "--key", "release"][..], "release", b"a"),
        (&["derive", "--key", "ids", "--key-version=1", "--encoding", "hex"][..], "ids", b"a"),
    ] {
        let text = refused(&cluster.client(command, input));
        assert!(
            text.contains("the grant has expired") && text.contains("quorate key grant"),
            "{text}"
        );
        ok(&cluster.operator(&["key", "grant", key, "--client", "client"]));
        ok(&cluster.client(command, input));
    }
    opens(&cluster, "client", &sealed);
    let again =
        ok(&cluster
            .client(&["derive", "--key", "ids", "--key-version=1", "--encoding", "hex"], b"a"));
    assert_eq!(again, secret);
    let shown = json(&cluster.client(&["--output", "json", "key", "access", "files"], &[]));
    assert_eq!(shown["grants"][0]["client"], "client");
    assert_eq!(shown["grants"][0]["until"], Value::Null);
}

#[test]
#[ignore = "ci"]
fn new_identity_decrypts_data_of_a_lost_one() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let key = keygen(&cluster, "second");
    let text = refused(&cluster.quorate("second", &["decrypt"], &sealed));
    assert!(text.contains("quorate client add"), "{text}");
    ok(&cluster.operator(&["client", "add", "second", &key]));
    let text = refused(&cluster.quorate("second", &["decrypt"], &sealed));
    assert!(text.contains("quorate key grant"), "{text}");
    let text = ok(&cluster.operator(&["key", "grant", "demo", "--client", "second"]));
    assert!(text.contains("GAINS         client second"), "{text}");
    opens(&cluster, "second", &sealed);
    opens(&cluster, "client", &sealed);
    // Neither a new version nor a refresh changes who may use it.
    ok(&cluster.operator(&["key", "rotate", "demo"]));
    ok(&cluster.operator(&["share", "refresh", "demo"]));
    let newer = cluster.encrypt("demo", PLAINTEXT);
    opens(&cluster, "second", &newer);
    let text = ok(&cluster.operator(&["key", "ungrant", "demo", "--client", "client"]));
    assert!(text.contains("LOSES         client client"), "{text}");
    refused(&cluster.decrypt(&sealed));
    opens(&cluster, "second", &sealed);
}

#[test]
fn machines_come_and_go_under_one_order() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let issuer = keygen(&cluster, "issuer");
    ok(&cluster.operator(&["group", "issuer", "web", &issuer]));
    let grant = ["key", "grant", "demo", "--group", "web", "--per-minute", "3"];
    ok(&cluster.operator(&grant));
    for n in 1..=3 {
        let name = format!("web-{n}");
        let key = keygen(&cluster, &name);
        let home = cluster.home(&name);
        let issue = ["client", "issue", "--group", "web", "--client", &key, "--into"];
        let issue = [&issue[..], &[home.to_str().unwrap()]].concat();
        ok(&cluster.quorate("issuer", &issue, &[]));
        opens(&cluster, &name, &sealed);
    }
    // The log of a node that answered names machine and issuer.
    let tails = (1..=3).map(|n| ok(&cluster.operator(&["audit", "tail", &n.to_string()])));
    let tails: String = tails.collect();
    assert!(tails.contains("says that web-3") && tails.contains("is in group web"), "{tails}");
    let key = json(&cluster.quorate("web-1", &["--output", "json", "key", "access", "demo"], &[]));
    assert_eq!(key["grants"][0]["group"], "web", "{key}");
    // A day later its word is over, and the next one lets the machine in again.
    cluster.pass(2 * DAY);
    refused(&cluster.quorate("web-1", &["decrypt"], &sealed));
}

#[test]
#[ignore = "ci"]
fn a_machine_renews_its_word_by_itself() {
    let cluster = Cluster::of(3).threshold(2).clocks().start();
    cluster.key("demo");
    let sealed = cluster.encrypt("demo", PLAINTEXT);
    let issuer = keygen(&cluster, "issuer");
    ok(&cluster.operator(&["group", "issuer", "web", &issuer]));
    ok(&cluster.operator(&["key", "grant", "demo", "--group", "web"]));
    let key = keygen(&cluster, "web-1");
    let config = cluster.home("web-1").join("quorate.toml");
    let text = std::fs::read_to_string(&config).unwrap();
    let (program, home) = (quorate_tests::binary("quorate"), cluster.home("issuer"));
    let renew = [
        program.to_str().unwrap(),
        "--home",
        home.to_str().unwrap(),
        "client",
        "issue",
        "--group",
        "web",
        "--client",
        &key,
    ];
    std::fs::write(&config, format!("renew = {renew:?}\n{text}")).unwrap();
    for _ in 0..3 {
        opens(&cluster, "web-1", &sealed);
        cluster.pass(5 * DAY);
    }
    ok(&cluster.operator(&["group", "issuer", "web", &issuer, "--revoke"]));
    refused(&cluster.quorate("web-1", &["decrypt"], &sealed));
}
