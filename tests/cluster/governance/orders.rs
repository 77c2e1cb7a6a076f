//! Orders that several operators sign: what each of them is shown, and many at once.

use quorate_tests::{Cluster, left_pending, ok, stderr};
use quorate_types::{
    Action, Format, Order, SignedOrder,
    armor::{self, Title},
};
use serde_json::{Value, json};
use std::{process::Output, time::Duration};

/// A path in the cluster's directory.
fn path(cluster: &Cluster, name: &str) -> String {
    cluster.home(name).to_str().expect("a path").to_owned()
}

fn show(cluster: &Cluster, home: &str, order: &str) -> (String, Value) {
    let text = ok(&cluster.quorate(home, &["order", "show", order], b""));
    let json = cluster.quorate(home, &["--output", "json", "order", "show", order], b"");
    (text, serde_json::from_str(&ok(&json)).expect("one JSON document"))
}

/// Writes the order with the first operator, and has the second one sign and submit it.
fn both(cluster: &Cluster, order: &str, command: &[&str]) -> String {
    let mut command = command.to_vec();
    command.extend(["--order-out", order]);
    left_pending(&cluster.operator(&command));
    let signed = cluster.quorate("operator-2", &["order", "sign", order, "--yes"], b"");
    left_pending(&signed);
    ok(&cluster.quorate("operator-2", &["order", "submit", order], b""));
    stderr(&signed)
}

/// The line after the first that holds `text`, which has the identity of who is named there.
fn identity_of<'a>(shown: &'a str, text: &str) -> &'a str {
    shown.lines().skip_while(|l| !l.contains(text)).nth(1).unwrap_or_default().trim()
}

/// A co-signer has never used the key, or has seen it long ago: what is before is asked of the
/// nodes. Of a replaced node the identities are told, though the index stays.
#[test]
#[ignore = "long"]
fn signers_see_changes_to_the_current_epoch() {
    let mut cluster = Cluster::of(6).threshold(3).operators(3).start();
    let order = path(&cluster, "order");
    both(
        &cluster,
        &order,
        &[
            "key",
            "create",
            "demo",
            "--purpose=decrypt",
            "--client=client",
            "--committee",
            "1,2,3,4,5",
        ],
    );
    // The first operator has the first epoch pinned from here on.
    ok(&cluster.operator(&["who-owns", "demo"]));
    both(&cluster, &order, &["share", "refresh", "demo"]);

    let to = ["share", "reshare", "demo", "--committee", "2,3,4,6", "--order-out", &order];
    let written = left_pending(&cluster.operator(&to));
    assert!(written.contains("JOINS") && written.contains("LEAVES"), "{written}");
    for home in ["operator-1", "operator-3"] {
        let (shown, json) = show(&cluster, home, &order);
        let line = |name: &str| shown.lines().find(|l| l.contains(name)).unwrap_or_default();
        assert!(line("node 6").ends_with("JOINS"), "{home}: {shown}");
        assert!(!line("node 2").contains("JOINS"), "{home}: {shown}");
        assert!(line("node 1").contains("LEAVES, and erases"), "{home}: {shown}");
        assert_eq!((&json["joins"], &json["leaves"]), (&json!([6]), &json!([1, 5])), "{json}");
        assert_eq!(json["before"]["committee"], json!([1, 2, 3, 4, 5]), "{json}");
        assert!(shown.contains("in force now"), "{home}: {shown}");
    }
    let signing = cluster.quorate("operator-3", &["order", "sign", &order, "--yes"], b"");
    assert!(stderr(&signing).contains("JOINS") && stderr(&signing).contains("could use it before"));
    ok(&cluster.quorate("operator-3", &["order", "submit", &order], b""));
    let (shown, _) = show(&cluster, "operator-1", &order);
    assert!(shown.contains("CARRIED OUT") && !shown.contains("JOINS"), "{shown}");

    // Another identity in the place of node 3.
    let (shown, _) = show(&cluster, "operator-2", &order);
    let old = identity_of(&shown, "node 3").to_owned();
    cluster.kill(3);
    let (card, roster) = (cluster.new_node(3, "node-3b"), path(&cluster, "roster"));
    let card = card.to_str().expect("a path");
    let replace = ["cluster", "replace", "3", "--node-file", card, "--roster-out", &roster];
    left_pending(&cluster.operator(&replace));
    left_pending(&cluster.quorate("operator-2", &["cluster", "sign", &roster, "--yes"], b""));
    ok(&cluster.quorate("operator-2", &["cluster", "submit", &roster], b""));
    cluster.give_roster_of("operator-2", "node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    let orders = path(&cluster, "orders");
    left_pending(&cluster.operator(&["cluster", "apply", "--order-out", &orders]));
    let order = format!("{orders}/demo.order");
    for home in ["operator-1", "operator-2", "operator-3"] {
        let (shown, json) = show(&cluster, home, &order);
        assert_eq!((&json["joins"], &json["leaves"]), (&json!([3]), &json!([3])), "{json}");
        let line = |end: &str| shown.lines().find(|l| l.contains(end)).unwrap_or_default();
        assert!(line("JOINS").contains("node-3b"), "{shown}");
        assert!(line("LEAVES; it has left the roster").contains("node-3 ("), "{shown}");
        assert_eq!(identity_of(&shown, "LEAVES"), old, "{shown}");
        assert_ne!(identity_of(&shown, "JOINS"), old, "{shown}");
        // Who ran the node that has left could have been one of them.
        let providers = |all: &Value| all.to_string();
        let gone = line("LEAVES").split(['(', ',']).nth(1).expect("a provider");
        assert!(providers(&json["coalitions_before"]).contains(gone), "{json}");
    }
    // Nobody can be asked: what was seen last is called that, and nothing is made up.
    cluster.stop_coordinator_hard();
    let (shown, _) = show(&cluster, "operator-1", &order);
    assert!(shown.contains("AS THIS HOME SAW IT LAST"), "{shown}");
    std::fs::remove_dir_all(cluster.home("operator-2").join("pins")).expect("it has pins");
    let (shown, json) = show(&cluster, "operator-2", &order);
    assert!(shown.contains("WHAT CHANGES IS NOT KNOWN HERE"), "{shown}");
    assert!(!shown.contains("JOINS") && json["before"]["unknown"].is_string(), "{shown}");
}

#[test]
#[ignore = "ci"]
fn new_key_needs_a_purpose_and_named_clients() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let (order, secret) = (path(&cluster, "order"), path(&cluster, "secret"));
    std::fs::write(&secret, format!("05{:062}", 0)).expect("a file");
    for command in [&["create", "demo"][..], &["import", "demo", "--from", &secret, "--scalar"]] {
        let draft = |options: &[&str]| {
            cluster.operator(&[&["key"], command, &["--order-out", &order], options].concat())
        };
        for (options, advice) in [
            (&["--purpose", "wrap"][..], "--client NAME"),
            (&["--purpose", "wrap", "--yes"], "--no-client"),
            (&["--client", "client"], "choose `wrap`"),
            (&["--client", "client", "--hybrid"], "Choose `decrypt` only if"),
        ] {
            let refused = draft(options);
            assert_eq!(refused.status.code(), Some(2), "{command:?} {options:?}");
            assert!(stderr(&refused).contains(advice), "{}", stderr(&refused));
            assert!(
                !std::path::Path::new(&order).exists(),
                "a refused command has written an order"
            );
        }
        for (option, clients) in [("--no-client", 0), ("--client=client", 1)] {
            left_pending(&draft(&["--purpose", "wrap", option]));
            let text = std::fs::read_to_string(&order).expect("an order");
            let signed: SignedOrder = armor::read(Title::ORDER, &text).expect("an order's text");
            let grants = match Order::from_bytes(&signed.0.body).expect("an order's body").action {
                Action::CreateKey(create) => create.grants,
                Action::ImportKey(import) => import.create.grants,
                other => panic!("the order creates no key: {other:?}"),
            };
            assert_eq!(grants.len(), clients, "{command:?} {option}");
            std::fs::remove_file(&order).expect("a file");
        }
    }

    // The client has the key from its creation, so a grant to it changes nothing.
    both(&cluster, &order, &["key", "create", "demo", "--purpose=decrypt", "--client=client"]);
    let file = path(&cluster, "grant");
    let out =
        cluster.operator(&["key", "grant", "demo", "--client", "client", "--order-out", &file]);
    assert!(ok(&out).contains("unchanged"), "{out:?}");
    assert!(stderr(&out).contains("no order was written"), "{out:?}");
    assert!(!cluster.home("grant").exists());
}

#[test]
#[ignore = "ci"]
fn stale_orders_must_be_written_again() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let order = path(&cluster, "order");
    both(&cluster, &order, &["key", "create", "old", "--purpose=decrypt", "--client=client"]);
    let dir = path(&cluster, "stale");
    std::fs::create_dir(&dir).expect("a directory");
    // The coordinator refuses the creation, and the command itself refuses the grant.
    let create = ["key", "create", "new", "--purpose=decrypt", "--client=client"];
    let grant = ["key", "grant", "old", "--client", "client", "--days", "9"];
    for command in [&create[..], &grant[..]] {
        let file = format!("{dir}/{}.order", command[2]);
        left_pending(&cluster.operator(&[command, &["--order-out", file.as_str()][..]].concat()));
    }
    both(
        &cluster,
        &order,
        &["key", "create", "new", "--purpose=decrypt", "--client=client", "--grant-days", "5"],
    );
    both(&cluster, &order, &["key", "grant", "old", "--client", "client", "--days", "5"]);
    left_pending(&cluster.quorate("operator-2", &["order", "sign", &dir, "--yes"], b""));
    let said = stderr(&cluster.quorate("operator-2", &["order", "submit", &dir], b""));
    assert!(said.contains("2 keys failed") && said.contains("write them again"), "{said}");
    assert!(!said.contains("to finish the rest"), "{said}");
}

fn json_of(out: &Output) -> Value {
    serde_json::from_str(&ok(out)).expect("one JSON document")
}

/// What was under way when somebody was killed may still be being finished.
fn until_it_goes_through(command: impl Fn() -> Output) -> Output {
    for _ in 0..10 {
        let out = command();
        if out.status.success() {
            return out;
        }
        assert!(stderr(&out).contains("run the same command again to finish the rest"));
        std::thread::sleep(Duration::from_millis(500));
    }
    command()
}

/// One question for all of them, and one submission, which can be cut short.
#[test]
#[ignore = "long"]
fn directory_of_orders_is_signed_and_submitted() {
    const KEYS: usize = 12;
    let cluster = Cluster::of(6).threshold(3).operators(3).start();
    let sign = |dir: &str| cluster.quorate("operator-2", &["order", "sign", dir, "--yes"], b"");
    let submit = |dir: &str| {
        let command = ["--output", "json", "order", "submit", dir, "--at-once", "4"];
        cluster.quorate("operator-3", &command, b"")
    };
    let births = path(&cluster, "births");
    std::fs::create_dir(&births).expect("a directory");
    for k in 0..KEYS {
        let (name, file) = (format!("key-{k:02}"), format!("{births}/key-{k:02}.order"));
        let committee = ["--committee", "1,2,3,4,5", "--order-out", &file];
        left_pending(
            &cluster.operator(
                &[
                    &["key", "create", &name, "--purpose=decrypt", "--client=client"],
                    &committee[..],
                ]
                .concat(),
            ),
        );
    }
    let alone = submit(&births);
    assert!(!alone.status.success() && stderr(&alone).contains("12 keys failed"), "{alone:?}");
    // Nobody is there to be asked, and one file is none.
    let asked = cluster.quorate("operator-2", &["order", "sign", &births], b"");
    assert!(stderr(&asked).contains("12 ORDERS: 12 create-key"), "{asked:?}");
    assert!(stderr(&asked).contains("CREATE KEY key-07 version 1"), "{asked:?}");
    assert!(!asked.status.success() && stderr(&asked).contains("say --yes"), "{asked:?}");
    // macOS adds such files to a folder that it copies. They are no orders.
    std::fs::write(format!("{births}/._key-01.order"), b"\0\x05\x16\x07").unwrap();
    let damaged = format!("{births}/x.order");
    std::fs::write(&damaged, "nothing").expect("a file");
    assert!(stderr(&sign(&births)).contains("x.order"));
    std::fs::remove_file(damaged).expect("it is there");
    assert!(stderr(&submit(&births)).contains("12 keys failed"), "nobody has signed anything");
    let signed = left_pending(&sign(&births));
    assert!(signed.starts_with("12 orders signed, 0 were already; all have"), "{signed}");
    assert!(left_pending(&sign(&births)).starts_with("0 orders signed, 12 were already"));
    assert_eq!(json_of(&submit(&births))["done"], KEYS);
    let again = json_of(&submit(&births));
    assert_eq!((&again["done"], &again["before"]), (&json!(0), &json!(KEYS)), "{again}");
    let sealed = cluster.encrypt("key-03", b"sealed");

    // A key with two versions has two orders, the second of which follows the first.
    let rotate = path(&cluster, "rotate");
    both(&cluster, &rotate, &["key", "rotate", "key-03"]);
    let drain = path(&cluster, "drain");
    let to = ["share", "drain", "1", "--to", "6", "--order-out", &drain];
    let written = left_pending(&cluster.operator(&to));
    assert!(written.contains("13 orders written"), "{written}");
    let signing = sign(&drain);
    let shown = stderr(&signing);
    left_pending(&signing);
    assert!(shown.contains("13 ORDERS: 13 reshare"), "{shown}");
    let line = |what: &str| shown.lines().find(|l| l.contains(what)).unwrap_or_default();
    assert!(line("JOINS").contains("node-6 (") && line("JOINS").ends_with("13 keys"), "{shown}");
    assert!(line("LEAVES").contains("node-1 (") && line("LEAVES").ends_with("13 keys"), "{shown}");
    assert!(line("MOVE THE SHARES of 13 keys").contains("key-03 version 2"), "{shown}");
    assert!(shown.contains("could use it before"), "{shown}");

    // Killed half-way, it goes on with what is left.
    let mut log = cluster.tail("coordinator");
    let mut one_by_one =
        cluster.start_quorate("operator-1", &["order", "submit", &drain, "--at-once", "1"]);
    for _ in 0..4 {
        let line = log.wait_for(&["shares have moved"], Duration::from_secs(30));
        assert!(line.is_some(), "no share moves");
    }
    one_by_one.kill().and_then(|()| one_by_one.wait()).expect("it is killed");
    let rest = json_of(&until_it_goes_through(|| submit(&drain)));
    let count = |of: &str| rest[of].as_u64().expect("a number");
    assert!(count("before") >= 3, "{rest}");
    assert_eq!(count("before") + count("done"), 13, "{rest}");
    assert!(rest["keys_per_second"].as_f64().is_some_and(|r| r > 0.0), "{rest}");
    let overview = json_of(&cluster.operator(&["--output", "json", "share", "status"]));
    for key in overview["keys"].as_array().expect("keys") {
        assert_eq!(key["committee"], json!([2, 3, 4, 5, 6]), "{key}");
        assert_eq!(key["serving"], 5, "{key}");
    }
    let shown = ok(&cluster.operator(&["order", "show", &drain]));
    assert!(shown.contains("CARRIED OUT   13 of them already"), "{shown}");
    assert_eq!(cluster.decrypt(&sealed).stdout, b"sealed");

    // Orders of before a change of the roster are named, and none is signed.
    let port = ["cluster", "endpoint", "6", "127.0.0.1:9", "--roster-out"];
    let roster = path(&cluster, "roster");
    left_pending(&cluster.operator(&[&port[..], &[&roster]].concat()));
    left_pending(&cluster.quorate("operator-2", &["cluster", "sign", &roster, "--yes"], b""));
    ok(&cluster.quorate("operator-2", &["cluster", "submit", &roster], b""));
    let old = sign(&drain);
    assert!(stderr(&old).contains("it was made under roster version 1, and 2 holds"), "{old:?}");
    assert!(stderr(&old).contains("nothing is signed"), "{old:?}");
}
