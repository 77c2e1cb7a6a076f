//! The checks that commands make against a running cluster.

use quorate_cli::local::LocalCluster;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// Three nodes and a coordinator, with the key `payroll`.
struct Running {
    cluster: LocalCluster,
    dir: TempDir,
}

impl Running {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut cluster = LocalCluster::lay_out(&dir.path().join("c"), 3, 2).expect("homes");
        for index in 1..=3 {
            cluster.start_node(index).await.expect("a node");
        }
        cluster.start_coordinator().await.expect("a coordinator");
        cluster.settle().await.expect("serving nodes");
        let running = Self { cluster, dir };
        running.run("operator-1", "key create payroll --purpose decrypt --client client", 0);
        running
    }

    async fn stop_nodes(&mut self) {
        for index in 1..=3 {
            self.cluster.stop_node(index).await;
        }
    }

    fn expect(&self, home: &str, line: &str, code: i32, words: &str) {
        let text = self.run(home, line, code);
        assert!(text.contains(words), "{line}: {text}");
    }

    /// Asserts a command's exit code, and returns all of its output.
    fn run(&self, home: &str, line: &str, code: i32) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(line.split(' ')).env("QUORATE_HOME", self.cluster.home(home));
        command.env("HOME", self.dir.path());
        let out = command.current_dir(&self.dir).stdin(Stdio::null()).output().expect("it runs");
        let text = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
        assert_eq!(out.status.code(), Some(code), "{line}: {text}");
        text
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_sealed_under_a_doomed_key() {
    let running = Running::start().await;
    running.run("operator-1", "key schedule-deletion payroll --days 14 --yes", 0);
    for command in ["encrypt", "encrypt --jsonl", "datakey", "reencrypt", "reencrypt --jsonl"] {
        let text = running.run("client", &format!("{command} --key payroll"), 3);
        assert!(text.contains("cancel-deletion payroll"), "{command}: {text}");
    }
    running.expect("operator-1", "key enable payroll", 2, "cancel-deletion payroll");
    running.expect("operator-1", "key cancel-deletion payroll", 0, "deletion is cancelled");
}

/// Returns the exit code of a command that does not fail: an order in a file is not in effect.
fn exit_code(line: &str) -> i32 {
    if line.contains("--order-out") || line.starts_with("order sign") { 9 } else { 0 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn option_that_a_key_makes_void_is_refused() {
    let running = Running::start().await;
    running.run("operator-1", "key grant payroll --client client --claim user=ada", 0);
    for line in [
        "key rotate payroll --client client",
        "key rotate payroll --grant-days 5",
        "key schedule-rotation payroll --every 90d --client client",
        "key grant payroll --client client --add-claim usr=bob",
        "encrypt --key payroll --legal-authority court --legal-reference 7",
    ] {
        running.expect("operator-1", line, 2, "has no effect");
    }
    running.expect("operator-1", "--output json key show payroll", 0, r#""version": 1"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsubmitted_and_unproven_orders_are_no_success() {
    let running = Running::start().await;
    running.run("operator-1", "key disable payroll --order-out disable.order", 9);
    running.run("operator-1", "--unproven key describe payroll --tag a=b", 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_rule_and_late_veto_are_no_success() {
    let running = Running::start().await;
    let rule = running.run("operator-1", "--output json cooling-off set 1h", 0);
    let rule = rule.split_once(r#""order": ""#).map(|(_, rest)| &rest[..64]).expect("an ID");
    for id in [rule, &rule[..8]] {
        running.expect("operator-1", &format!("order veto {id}"), 1, "too late");
    }
    running.run("operator-1", "mandate give shop/ --client client --quota 1", 8);
    running.run("operator-1", "cooling-off set 0s", 8);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_in_json_has_all_kinds() {
    let running = Running::start().await;
    running.run("operator-1", "freeze key payroll --reason stolen", 0);
    running.expect("operator-1", "--output json order list", 0, r#""kind": "freeze""#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_fails_if_keys_cannot_be_listed() {
    let mut running = Running::start().await;
    running.run("operator-1", "cluster status --check critical", 0);
    running.stop_nodes().await;
    for command in ["status", "check"] {
        let text = running.run("operator-1", &format!("cluster {command} --check critical"), 6);
        assert!(text.contains("could not check the keys"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orders_of_one_key_share_a_lane() {
    let mut running = Running::start().await;
    for line in [
        "key grant payroll --client client --days 5 --order-out a.order",
        "key schedule-rotation payroll --every 90d --order-out b.order",
        "share refresh payroll --order-out c.order",
    ] {
        running.run("operator-1", line, 9);
    }
    // Each lane reports its first failure under its own name.
    running.stop_nodes().await;
    let text = running.run("operator-1", "order submit .", 1);
    assert!(text.contains("1 key failed") && text.contains("payroll: a.order"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn encrypt_warns_of_a_changed_grant() {
    let running = Running::start().await;
    let encrypt = "encrypt --key payroll --out sealed --context app=crm";
    running.run("operator-1", "key grant payroll --client client --context app=crm", 0);
    assert_eq!(running.run("client", encrypt, 0), "");
    for (order, warning) in [
        ("key grant payroll --client client --days 1", "may use payroll until"),
        ("key grant payroll --client client --context app=web", "needs the context app=web"),
        ("key ungrant payroll --client client", "and not decrypt"),
    ] {
        running.run("operator-1", order, 0);
        running.expect("client", encrypt, 0, warning);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn rotation_warns_that_signing_ends() {
    let running = Running::start().await;
    for (line, warns) in [
        ("key create root --purpose sign --client client", false),
        ("key rotate payroll --order-out payroll.order", false),
        ("order show payroll.order", false),
        ("key rotate root --order-out root.order", true),
        ("order show root.order", true),
        ("key schedule-rotation root --every 90d", true),
        ("key schedule-rotation root --end", false),
        ("key rotate root", true),
        ("key create root --purpose sign --client client --version 3", true),
    ] {
        let text = running.run("operator-1", line, exit_code(line));
        assert_eq!(text.contains("never sign"), warns, "{line}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci"]
async fn rotation_says_what_changes_for_callers() {
    let running = Running::start().await;
    let warnings = |home: &str, line: &str| -> Vec<String> {
        let text = running.run(home, line, exit_code(line));
        let effects = text.lines().filter_map(|l| l.strip_prefix("warning: after a rotation of "));
        effects.map(str::to_owned).collect()
    };
    let warns = |home: &str, line: &str, keys: &str, effect: &str| {
        let found = warnings(home, line);
        let fits = |text: &str| text.starts_with(&format!("{keys}, ")) && text.contains(effect);
        assert!(matches!(&found[..], [text] if fits(text)), "{line}: {found:?}");
    };
    let is_silent = |line: &str| warnings("operator-1", line).is_empty();

    warns("operator-1", "key rotate payroll", "payroll", "age recipients");
    for (key, kind, effect) in [
        ("ids", "--purpose derive", "different secrets"),
        ("root", "--purpose sign", "their own copy"),
        ("inbox", "--suite rsa-oaep-2048", "offline senders"),
    ] {
        assert!(is_silent(&format!("key create {key} --client client {kind}")));
        warns("operator-1", &format!("key rotate {key}"), key, effect);
    }
    for line in [
        "key rotate ids --order-out ids.order",
        "order sign --yes ids.order",
        "key schedule-rotation ids --every 90d",
    ] {
        warns("operator-1", line, "ids", "different secrets");
    }
    assert!(is_silent("key schedule-rotation ids --end"));
    assert!(is_silent("key create disks --client client --purpose wrap"));
    assert!(is_silent("key rotate disks"));

    // A schedule matters even for a key that the same plan creates.
    running.run("operator-1", "plan --export", 0);
    let file = running.dir.path().join("cluster.toml");
    let mut text = std::fs::read_to_string(&file).expect("the exported file");
    for key in ["index", "tags"] {
        text += "\n[keys.";
        text += key;
        text += "]\npurpose = \"derive\"\nclients = [\"client\"]\nrotate_every = \"90d\"\n";
    }
    std::fs::write(&file, text).expect("a writable file");
    warns("operator-1", "apply --yes", "index, tags", "different secrets");

    running.run("operator-1", "mandate give shop/ --client client --quota 1", 0);
    running.run("client", "key create shop/ids --purpose derive", 0);
    warns("client", "key rotate shop/ids", "shop/ids", "different secrets");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn homes_and_names_are_understood() {
    let running = Running::start().await;
    running.expect("client", "dev", 2, "unset QUORATE_HOME");
    let key = running.run("client", "--home=~/c/client client id", 0);
    running.run("operator-1", &format!("group issuer web gate={}", key.trim()), 0);
    running.run("operator-1", "group issuer web gate --revoke", 0);
    running.run("operator-1", "client revoke client", 0);
    running.expect("operator-1", "client list", 0, "formerly payroll");
    running.expect("operator-1", "client revoke client", 2, "already revoked");
}
