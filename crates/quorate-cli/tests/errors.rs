//! Error codes: their reference, and what commands report in an outage.

use quorate_cli::local::LocalCluster;
use quorate_client::{
    Error, Fault, FaultKind, RefusalReason,
    error_codes::{self, Diagnostic},
};
use quorate_rpc::reason::Reason;
use serde_json::{Value, json};
use std::{
    fs,
    path::Path,
    process::{Command, Output, Stdio},
};

/// Returns the rows of the first table below a heading of a reference page.
fn table(page: &str, heading: &str) -> Vec<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(page);
    let text = fs::read_to_string(path).expect("the page");
    let below = text.lines().skip_while(|line| *line != heading);
    let rows = below.skip_while(|line| !line.starts_with("| ---")).skip(1);
    rows.take_while(|line| line.starts_with('|')).map(String::from).collect()
}

fn first_column(rows: &[String]) -> Vec<&str> {
    rows.iter().filter_map(|row| Some(row.split(' ').nth(1)?.trim_matches('`'))).collect()
}

#[test]
fn reference_lists_codes_reasons_and_exit_codes() {
    let rows = error_codes::ALL.iter().map(|code| {
        let remedy = Diagnostic::new(code).remedy();
        let remedy = remedy.map_or("–".into(), |remedy| format!("`{}`", remedy.command));
        let retry = if code.is_retryable { "yes" } else { "no" };
        format!("| `{}` | {retry} | {} | {remedy} |", code.name, code.text)
    });
    assert_eq!(table("errors.md", "## Codes"), rows.collect::<Vec<_>>());
    let reasons = table("errors.md", "## Reasons on the wire");
    assert_eq!(first_column(&reasons), Reason::ALL.map(Reason::as_str));

    let help = Command::new(env!("CARGO_BIN_EXE_quorate")).arg("--help").output().unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    let listed = help.split("Exit codes:").nth(1).unwrap().split("\n\n").next().unwrap();
    let listed: Vec<_> = listed.split_whitespace().filter(|w| w.parse::<u8>().is_ok()).collect();
    assert_eq!(first_column(&table("exit-codes.md", "## The CLI")), listed);
}

#[test]
fn codes_and_kinds_agree_on_retries() {
    use FaultKind::*;
    let kinds = [NotFound, PermissionDenied, Unauthenticated, ResourceExhausted, Unavailable];
    let faults = kinds.into_iter().flat_map(|kind| {
        Reason::ALL.map(|reason| reason.fault(kind, "")).into_iter().chain([Fault::new(kind, "")])
    });
    let refusals = RefusalReason::ALL.iter().copied();
    let errors = (faults.map(|fault| Error::Party { party: "first".into(), fault }))
        .chain(refusals.map(|reason| Error::Refused { reason, nodes: Vec::new(), item: None }));
    for error in errors {
        assert_eq!(error.diagnostic().code.is_retryable, error.is_retryable(), "{error}");
    }
}

fn run(cluster: &LocalCluster, home: &str, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["--output", "json"]).args(line.split(' ')).stdin(Stdio::null());
    command.env("QUORATE_HOME", cluster.home(home)).output().expect("it runs")
}

fn error(cluster: &LocalCluster, home: &str, line: &str) -> Value {
    let stderr = String::from_utf8(run(cluster, home, line).stderr).expect("text");
    let document = serde_json::from_str::<Value>(stderr.lines().last().unwrap_or_default());
    document.unwrap_or_else(|_| panic!("{line}: {stderr}"))["error"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn outage_never_looks_like_an_unknown_key() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = LocalCluster::lay_out(&dir.path().join("c"), 5, 3).unwrap();
    for index in 1..=5 {
        cluster.start_node(index).await.unwrap();
    }
    cluster.start_coordinator().await.unwrap();
    cluster.settle().await.unwrap();
    let on_two = "--committee 1,2 --threshold 2 --acknowledge-fragile --danger-concentrated";
    let create = format!("key create small --purpose sign --client client {on_two}");
    for line in
        [create.as_str(), "key create off --purpose sign --client client", "key disable off"]
    {
        let output = run(&cluster, "operator-1", line);
        assert!(output.status.success(), "{output:?}");
    }
    let disabled = error(&cluster, "client", "sign --key off");
    assert_eq!(disabled["code"], "disabled");
    assert_eq!(disabled["remedy"]["argv"], json!(["quorate", "key", "enable", "off"]));

    cluster.stop_node(1).await;
    cluster.stop_node(2).await;
    let readers =
        [("client", "sign --key"), ("client", "key show"), ("operator-1", "share status")];
    for (home, command) in readers {
        let typo = error(&cluster, home, &format!("{command} smal"));
        assert_eq!([&typo["code"], &typo["fields"]["key"]], ["unknown_key", "smal"], "{typo}");
        assert_eq!(typo["retryable"], false);
        let outage = error(&cluster, home, &format!("{command} small"));
        assert_eq!(outage["code"], "key_unreachable", "{outage}");
    }
    assert_eq!(error(&cluster, "client", "--direct sign --key small")["code"], "key_unreachable");

    let stalled = error(&cluster, "operator-1", "share refresh off");
    assert_eq!(stalled["code"], "no_quorum", "{stalled}");
    assert_eq!(stalled["fields"]["nodes"], json!(["node-1", "node-2"]));
    assert_eq!(error(&cluster, "operator-1", "order approve deadbeef")["code"], "not_found");

    cluster.stop().await;
    for (home, command) in readers {
        let outage = error(&cluster, home, &format!("{command} small"));
        assert_eq!(outage["code"], "unavailable", "{outage}");
        assert_eq!(outage["retryable"], true);
    }
}
