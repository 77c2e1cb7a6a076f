//! The five ways to a key in `who-owns` and in its statement, through the real programs.

use quorate_tests::{Cluster, json, ok, stderr};
use serde_json::{Value, json};
use std::{fs, process::Output};

fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    cluster.quorate(home, &line.split(' ').collect::<Vec<_>>(), b"")
}

fn operator(cluster: &Cluster, line: &str) -> Output {
    run(cluster, "operator-1", line)
}

fn declare(cluster: &Cluster, text: &str) {
    fs::write(cluster.home("operator-1/declarations.toml"), text).expect("it can be written");
}

/// Writes a statement with this exit code, and returns its verified content and its page.
#[track_caller]
fn statement(cluster: &Cluster, key: &str, code: i32) -> (Value, String) {
    let file = cluster.home("statement.html");
    let _ = fs::remove_file(&file);
    let written =
        operator(cluster, &format!("--output=json who-owns {key} --statement {}", file.display()));
    assert_eq!(written.status.code(), Some(code), "{}", stderr(&written));
    let live: Value = serde_json::from_slice(&written.stdout).expect("the report is printed");
    let verify = format!("--output=json who-owns --verify {}", file.display());
    let verified = json(&run(cluster, "client", &verify));
    for field in ["headline", "verdict", "ways", "all_coalitions"] {
        assert_eq!(verified[field], live[field], "{field}");
    }
    (verified, fs::read_to_string(file).expect("the page was written"))
}

fn verdicts(report: &Value) -> [&Value; 5] {
    [0, 1, 2, 3, 4].map(|at| &report["ways"][at]["verdict"])
}

#[test]
#[ignore = "ci"]
fn concentrated_key_gets_a_statement_that_says_so() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let (unknown, _) = statement(&cluster, "demo", 0);
    assert_eq!(verdicts(&unknown), ["spread", "unknown", "unknown", "closed", "unknown"]);

    // A client acts alone by design, so its host is named and the command succeeds.
    let client = r#"clients.client = { jurisdictions = ["US"], hosts = ["<b>Cloud"] }"#;
    declare(&cluster, &format!("{client}\nclients.private.hosts = []\noperators.eve.hosts = []"));
    let (hosted, page) = statement(&cluster, "demo", 0);
    assert_eq!(hosted["ways"][4]["alone"], json!(["provider <b>Cloud", "jurisdiction US"]));
    assert!(
        page.contains("as declared, jurisdiction US or provider &#60;b&#62;Cloud")
            && !page.contains("private")
    );
    assert!(stderr(&operator(&cluster, "who-owns demo")).contains("has no operator eve"));

    declare(&cluster, r#"operators.operator-1.jurisdictions = ["fr"]"#);
    let (declared, page) = statement(&cluster, "demo", 1);
    let first = "As declared, jurisdiction FR alone could use demo through its operators.";
    assert!(page.contains(&format!("<p class=\"verdict\">{first}")), "{page}");
    assert_eq!(
        [&declared["verdict"], &declared["concentrated"]],
        [&json!("concentrated"), &json!([])]
    );
    let edited = cluster.home("edited.html");
    fs::write(&edited, page.replace("jurisdiction FR", "jurisdiction FI")).expect("it is written");
    let refused = operator(&cluster, &format!("who-owns --verify {}", edited.display()));
    assert_eq!(refused.status.code(), Some(5));

    declare(&cluster, "operators.operator-1.jurisdictions = [\"France\"]");
    let mistaken = operator(&cluster, "who-owns demo");
    assert_eq!(mistaken.status.code(), Some(2));
    assert!(stderr(&mistaken).contains("declarations.toml:1:"), "{}", stderr(&mistaken));

    declare(&cluster, "");
    let mut start =
        "backup start --threshold 2 --danger-concentrated --acknowledge-fragile".to_owned();
    for name in ["a", "b", "c"] {
        let card = cluster.home(name).display().to_string();
        let mut keygen = std::process::Command::new(quorate_tests::binary("quorate"));
        keygen.args(["custodian", "keygen", "--jurisdiction=DE", "--name", name, "--out", &card]);
        ok(&keygen.output().expect("the program runs"));
        start += &format!(" --custodian {card}");
    }
    ok(&operator(&cluster, &start));
    let (_, page) = statement(&cluster, "demo", 1);
    assert!(page.contains("Jurisdiction DE alone could use demo through its custodians, unseen."));
    let (_, uses) = page.split_once("Last uses").expect("the page lists uses");
    assert!(!uses.to_lowercase().contains("custodian"), "{uses}");
    // Only the statement fails the command.
    assert!(ok(&operator(&cluster, "who-owns demo")).starts_with("Jurisdiction DE alone could"));
}

#[test]
#[ignore = "ci"]
fn concentrated_nodes_fail_the_statement() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    // Both newcomers are at one provider.
    for index in [4, 5] {
        let card = cluster.new_node(index, "");
        ok(&operator(&cluster, &format!("cluster add --node-file {}", card.display())));
    }
    for index in [4, 5] {
        cluster.give_roster(&format!("node-{index}"));
        cluster.start_node(index);
    }
    cluster.wait_until_serving();
    let shape = "--committee 1,4,5 --threshold 2 --danger-concentrated --acknowledge-fragile";
    ok(&operator(&cluster, &format!("key create k --purpose wrap --client client {shape}")));
    assert_eq!(verdicts(&statement(&cluster, "k", 1).0)[0], "concentrated");
}

#[test]
#[ignore = "ci"]
fn mandate_holder_counts_without_a_grant() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    ok(&operator(&cluster, "mandate give shop/ --client=client --quota=5"));
    ok(&run(&cluster, "client", "key create shop/a --purpose decrypt"));
    for key in ["shop/a", "demo"] {
        ok(&operator(&cluster, &format!("key ungrant {key} --client client")));
    }
    assert_eq!(statement(&cluster, "demo", 0).0["ways"][4]["verdict"], "closed");
    assert_eq!(statement(&cluster, "shop/a", 0).0["ways"][4]["unknown"], json!(["client"]));
}
