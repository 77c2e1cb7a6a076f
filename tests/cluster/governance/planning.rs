//! A cluster that is run from one file: `plan`, `apply` and `doctor`, with three operators.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod beside;
mod cooling;
mod doctor;
mod earlier;
mod inbox;
mod mandates;
mod mistakes;
mod newcomer;
mod outages;
mod overtaken;
mod pairs;
mod refresh;
mod rollback;
mod traffic;

use quorate_tests::{Cluster, eventually, json, left_pending_json, ok, stderr};
use serde_json::{Value, json};
use std::{fs, process::Output, time::Duration};

/// Runs a command line in a home. `FILE` stands for the cluster's file, and `PART` for a copy that is
/// partial unless it says otherwise.
fn run(cluster: &Cluster, home: &str, line: &str) -> Output {
    let (file, part) = (file(cluster), cluster.home(&format!("{home}.toml")).display().to_string());
    if line.contains("PART") {
        let text = fs::read_to_string(&file).unwrap();
        let first = if text.contains("authoritative") { "" } else { "authoritative = false\n" };
        fs::write(&part, format!("{first}{text}")).unwrap();
    }
    let resolve = |word| match word {
        "FILE" => file.as_str(),
        "PART" => part.as_str(),
        other => other,
    };
    let words: Vec<_> = line.split(' ').map(resolve).collect();
    cluster.quorate(home, &words, b"")
}

#[track_caller]
fn ask(cluster: &Cluster, line: &str) -> Value {
    json(&run(cluster, "operator-1", &format!("--output json {line}")))
}

/// Returns the report of a command that leaves its order to a second operator.
#[track_caller]
fn propose(cluster: &Cluster, line: &str) -> Value {
    left_pending_json(&run(cluster, "operator-1", &format!("--output json {line}")))
}

/// Does [`ask`] for a loop: a command that fails without a report yields `null`.
fn attempt(cluster: &Cluster, line: &str) -> Value {
    let output = run(cluster, "operator-1", &format!("--output json {line}"));
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Returns the first report of `doctor` for which every party has answered in time.
fn checked(cluster: &Cluster, home: &str, line: &str) -> Value {
    let mut report = Value::Null;
    eventually("everything is checked", || {
        let output = run(cluster, home, &format!("--output json {line}"));
        report = serde_json::from_slice(&output.stdout).unwrap_or_default();
        report["unknown"] == json!([])
    });
    report
}

/// An order counts as waiting until its veto has reached the last node.
fn await_no_waiting(cluster: &Cluster) {
    eventually("nothing waits", || attempt(cluster, "order waiting")["orders"] == json!([]));
}

fn file(cluster: &Cluster) -> String {
    cluster.home("cluster.toml").display().to_string()
}

fn write(cluster: &Cluster, text: &str) {
    fs::write(file(cluster), text).unwrap();
}

/// Makes a home for each name, and returns the table `[clients]`.
fn clients<N: AsRef<str>>(cluster: &Cluster, names: &[N]) -> String {
    let roster = cluster.home("operator-1/roster.json").display().to_string();
    let lines = names.iter().map(AsRef::as_ref).map(|name| {
        let dir = cluster.home(name).display().to_string();
        let made =
            ask(cluster, &format!("client keygen --dir {dir} --name {name} --roster {roster}"));
        format!("{name} = {}\n", made["key"])
    });
    format!("[clients]\n{}", lines.collect::<String>())
}

/// Writes the file, and has one operator propose and another approve it.
#[track_caller]
fn apply(cluster: &Cluster, text: &str) -> Output {
    write(cluster, text);
    assert_eq!(propose(cluster, "apply FILE --yes")["stage"], "open");
    run(cluster, "operator-2", "apply FILE --yes")
}

/// Proposes an order as the first operator, and approves it as the second.
#[track_caller]
fn order(cluster: &Cluster, line: &str) {
    let id = propose(cluster, line)["order"].as_str().unwrap().to_owned();
    ok(&run(cluster, "operator-2", &format!("order approve {id} --yes")));
}

/// Rotates a node's identity, under a cooling-off of at most a few seconds.
fn renew(cluster: &Cluster, node: u16) {
    let (card, code) = crate::membership::renewal::prepare(cluster, node);
    let line = format!("cluster renew node-{node} {code} --yes --accept-no-spare");
    run(cluster, "operator-1", &format!("{line} {card}"));
    run(cluster, "operator-2", &line);
    eventually("the former identity is erased", || {
        run(cluster, "operator-1", "cluster renew --yes --accept-no-spare");
        // Before the switch there is nothing to erase, which is a success too.
        !cluster.home(&format!("node-{node}/next")).exists()
            && crate::membership::renewal::administer(cluster, node, "erase-former")
                .status
                .success()
    });
}

#[track_caller]
fn assert_exit(output: &Output, code: i32) {
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{stdout}{}", stderr(output));
}

/// A node that lags can leave a point unknown for a while, or still list an order as due.
#[track_caller]
fn assert_no_drift(cluster: &Cluster) {
    let mut check = None;
    eventually("the nodes agree", || {
        let output = check.insert(run(cluster, "operator-3", "--output json plan PART --check"));
        let plan: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        plan["unknown"][0].is_null() && plan["waiting"][0].is_null()
    });
    assert_exit(&check.unwrap(), 0);
}

/// Encrypts the word "secret". A client finds only the keys that are granted to it.
#[track_caller]
fn seal(cluster: &Cluster, key: &str) -> Vec<u8> {
    let sealed = cluster.quorate("operator-1", &["encrypt", "--key", key], b"secret");
    ok(&sealed);
    sealed.stdout
}

/// Returns whether a client can decrypt. Any failure but a refusal panics.
#[track_caller]
fn opens(cluster: &Cluster, client: &str, sealed: &[u8]) -> bool {
    let output = cluster.quorate(client, &["decrypt"], sealed);
    if !output.status.success() {
        assert_exit(&output, 3);
    }
    output.stdout == b"secret"
}

/// Twenty keys of which the last is granted to nobody, a group, and a mandate.
fn twenty_keys(clients: &str) -> String {
    let keys = (0..17).map(|n| format!("[keys.k{n}]\nclients = [\"c{}\"]\n", n % 10));
    let rest = r#"
        [groups.billing]
        members = ["c1", "c2"]
        [keys.invoices]
        groups = ["billing"]
        rotate_every = "90d"
        [keys.releases]
        purpose = "sign"
        grants = [{ client = "c3", until = "2099-01-31", per_day = 10 }]
        approvals = [{ approvers = ["operator-2", "operator-3"] }]
        [keys.unused]
        [mandates."app/"]
        client = "c9"
        quota = 5
    "#;
    let keys: String = keys.collect();
    format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 3\nallow_absent = 1\n{clients}{keys}{rest}"
    )
}

#[test]
#[ignore = "ci"]
fn twenty_keys_take_one_apply_and_approval() {
    let mut cluster = Cluster::of(5).operators(3).log_filter("info").start();
    let names: Vec<_> = (0..10).map(|n| format!("c{n}")).collect();
    let text = twenty_keys(&clients(&cluster, &names));
    cluster.kill(5);
    let cluster = &cluster;
    write(cluster, &text);
    let drift = run(cluster, "operator-3", "plan PART --check");
    assert_exit(&drift, 6);
    assert!(String::from_utf8_lossy(&drift.stdout).contains("no answer from node-5"));

    let id = propose(cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
    assert_eq!(propose(cluster, "apply FILE --yes")["order"], id);
    assert_eq!(ask(cluster, "key list"), json!([]));
    other_file_signs_nothing(cluster, &text, &id);
    ok(&run(cluster, "operator-2", &format!("order approve {id} --file FILE --yes")));
    assert_eq!(ask(cluster, "key list").as_array().unwrap().len(), 20);
    assert_no_drift(cluster);
    assert_eq!(ask(cluster, "apply FILE --yes")["done"], true);
    assert_eq!(ask(cluster, "order pending"), json!([]));

    let [k1, invoices, unused] = ["k1", "invoices", "unused"].map(|key| seal(cluster, key));
    assert!(opens(cluster, "c1", &k1) && !opens(cluster, "c2", &k1));
    assert!(opens(cluster, "c2", &invoices) && !opens(cluster, "c3", &invoices));
    assert!(!opens(cluster, "c0", &unused) && !opens(cluster, "client", &unused));

    // An application's key is no drift, and no file states it.
    ok(&run(cluster, "c9", "key create app/own --purpose decrypt"));
    assert_eq!(ask(cluster, "plan PART --check")["left_alone"], json!(["client client"]));
    write(cluster, &format!("{text}[keys.\"app/own\"]\n"));
    let refused = run(cluster, "operator-1", "apply FILE --yes");
    assert!(stderr(&refused).contains("an application has made app/own"), "{}", stderr(&refused));

    assert_exit(&run(cluster, "operator-1", "plan FILE --export"), 2);
    fs::remove_file(file(cluster)).unwrap();
    ok(&run(cluster, "operator-1", "plan FILE --export"));
    assert_eq!(ask(cluster, "plan PART --check")["left_alone"], json!([]));
    assert!(!fs::read_to_string(file(cluster)).unwrap().contains("app/own"));

    // A file with one new key leaves 20 keys, 11 clients, the group and the mandate as they are.
    ok(&apply(cluster, "[keys.late]\npurpose = \"decrypt\"\nthreshold = 3\nallow_absent = 1\n"));
    assert_eq!(ask(cluster, "plan PART --check")["left_alone"].as_array().unwrap().len(), 33);
    assert!(opens(cluster, "c1", &k1) && opens(cluster, "c9", &seal(cluster, "app/own")));
    write(cluster, &text);
    assert_no_drift(cluster);

    let line = text.lines().find(|line| line.starts_with("c0 = ")).unwrap();
    let revoked = text.replace(line, "").replace("[\"c0\"]", "[]") + "[revoked]\n" + line;
    let k0 = seal(cluster, "k0");
    assert!(opens(cluster, "c0", &k0));
    ok(&apply(cluster, &revoked));
    assert!(!opens(cluster, "c0", &k0));
    assert_no_drift(cluster);
}

fn other_file_signs_nothing(cluster: &Cluster, text: &str, id: &str) {
    write(cluster, &text.replace("[keys.k4]\nclients = [\"c4\"]", "[keys.k4]"));
    let refused = run(cluster, "operator-2", &format!("order approve {id} --file FILE --yes"));
    assert_exit(&refused, 5);
    let told = stderr(&refused);
    assert!(told.contains("only in the plan:") && told.contains("client c4: k4"), "{told}");
    let pending = ask(cluster, "order pending");
    assert_eq!(pending.as_array().unwrap().len(), 1);
    assert_eq!(pending[0]["signed_by"], json!(["operator-1"]));
    write(cluster, text);
}

#[test]
#[ignore = "ci"]
fn check_fails_on_access_that_the_file_omits() {
    let cluster = &Cluster::of(3).threshold(2).start();
    cluster.key("payroll");
    ok(&run(cluster, "operator-1", "plan FILE --export"));
    ok(&run(cluster, "operator-1", "plan FILE --check"));
    let exported = fs::read_to_string(file(cluster)).unwrap();
    let (shortened, _) = exported.split_once("[keys.payroll]").unwrap();
    write(cluster, shortened);
    assert_exit(&run(cluster, "operator-1", "plan FILE --check"), 6);
    assert!(!exported.contains("\"off\""), "nobody has decided that: {exported}");

    // The plan takes effect, and the client still has the key that the file omits.
    write(cluster, &format!("{shortened}[groups.staff]\nmembers = [\"client\"]\n"));
    let applied = run(cluster, "operator-1", "apply FILE --yes");
    assert_exit(&applied, 9);
    assert!(stderr(&applied).contains("marks BY HAND or UNLISTED"), "{}", stderr(&applied));
    eventually("the plan is done", || attempt(cluster, "plan FILE")["changes"] == json!([]));

    let unstated = shortened.replace("authoritative = true", "");
    write(cluster, &unstated);
    let checked = run(cluster, "operator-1", "plan FILE --check");
    assert_exit(&checked, 6);
    assert!(stderr(&checked).contains("authoritative = false"), "{}", stderr(&checked));
    assert_exit(&run(cluster, "operator-1", "apply FILE --yes"), 0);
    assert_exit(&run(cluster, "operator-1", "plan PART --check"), 0);
}
