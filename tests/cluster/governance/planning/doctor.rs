//! `quorate doctor`, and the clients that may read what it reads.

use super::*;
use quorate_tests::left_pending;

/// Returns the subjects of the findings with this severity.
fn subjects(report: &Value, severity: &str) -> Vec<String> {
    let findings =
        report["findings"].as_array().unwrap().iter().filter(|f| f["severity"] == severity);
    let mut subjects: Vec<_> = findings.map(|f| f["about"].as_str().unwrap().to_owned()).collect();
    subjects.sort();
    subjects
}

pub(super) fn backup(cluster: &Cluster) -> String {
    let cards = [("dave", "CH"), ("erin", "IS"), ("frank", "NZ")].map(|(name, place)| {
        let card = cluster.home(&format!("{name}.card")).display().to_string();
        let line = format!("custodian keygen --name {name} --jurisdiction {place} --out {card}");
        ok(&run(cluster, "operator-1", &line));
        format!("{name} = '''\n{}'''\n", fs::read_to_string(card).unwrap())
    });
    format!("[backup]\nthreshold = 2\n[backup.custodians]\n{}", cards.concat())
}

fn unprotected_cluster_is_not_safe(cluster: &Cluster) {
    write(cluster, "[accept]\n");
    let output = run(cluster, "operator-1", "doctor FILE --check");
    assert_exit(&output, 6);
    assert!(output.stdout.starts_with(b"NOT SAFE"));
    let report = checked(cluster, "operator-1", "doctor FILE");
    let lacking = ["archive", "backup", "cooling-off", "coordinators", "kek", "refresh"];
    assert_eq!(subjects(&report, "warning"), lacking);
    let findings = report["findings"].as_array().unwrap();
    let rank = |finding: &Value| {
        ["critical", "warning", "notice"].iter().position(|s| finding["severity"] == *s)
    };
    assert!(
        findings.iter().map(rank).is_sorted() && findings.last().unwrap()["severity"] == "notice"
    );
    assert!(findings.iter().all(|finding| !finding["mend"].as_str().unwrap().is_empty()));

    write(cluster, "[accept]\nbackup = \" \"\n");
    let refused = run(cluster, "operator-1", "doctor FILE");
    assert_exit(&refused, 2);
    assert!(stderr(&refused).contains("cluster.toml:2: a risk is accepted with a reason"));
    write(cluster, &format!("cluster = \"{}\"\n", "0".repeat(64)));
    assert!(stderr(&run(cluster, "operator-1", "doctor FILE")).contains("of another cluster"));
    // The second coordinator does not run, and an outage cannot be accepted.
    let reasons = lacking.map(|risk| format!("{risk} = \"a trial\"\n"));
    write(cluster, &format!("[accept]\n{}", reasons.concat()));
    let report = checked(cluster, "operator-1", "doctor FILE");
    assert_eq!(subjects(&report, "warning"), ["coordinators"]);
    assert_eq!(report["accepted"][0]["reason"], "a trial");
}

#[test]
#[ignore = "long"]
fn doctor_names_risks_and_readers_only_read() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).log_filter("info").start();
    unprotected_cluster_is_not_safe(cluster);

    order(cluster, "cluster coordinator remove coordinator-2 --yes");
    let rules = "[rules]\nreaders = [\"ci\"]\nrefresh_every = \"30d\"\ncooling_off = \"48h\"\n";
    let accept = "[accept]\narchive = \"a trial\"\nkek = \"a trial\"\ncoordinators = \"a trial\"\n";
    let key = "[keys.k]\npurpose = \"decrypt\"\nthreshold = 2\nclients = [\"app\"]\n";
    let text = [rules, accept, key, &clients(cluster, &["ci", "app"]), &backup(cluster)].concat();
    ok(&apply(cluster, &text));
    ok(&run(cluster, "ci", "plan FILE"));
    eventually("the key is backed up", || {
        run(cluster, "operator-1", "doctor FILE --check").status.success()
    });
    let report = checked(cluster, "ci", "doctor FILE");
    assert_eq!(report["safe"], true);
    assert_eq!(report["findings"], checked(cluster, "operator-1", "doctor FILE")["findings"]);
    assert_eq!(finding(cluster, "ci", "no_quick_rollback").unwrap()["severity"], "notice");
    let tasks = report["tasks"].as_array().unwrap().iter().map(|task| task["name"].clone());
    let due = ["fetch_backup", "check_seeds", "rehearse_restore", "verify_logs", "rotate_identity"];
    assert_eq!(tasks.filter(|name| name != "replace_seeds").collect::<Value>(), json!(due));
    assert_exit(&run(cluster, "ci", "plan PART --check"), 0);
    for (home, line, gaps) in
        [("operator-1", "--direct doctor", "unchecked"), ("app", "cluster status", "omitted")]
    {
        let report = json(&run(cluster, home, &format!("--output json {line}")));
        assert!(report[gaps].to_string().contains("the content of the backup"), "{report}");
        assert!(!subjects(&report, "warning").contains(&"backups".into()), "{report}");
    }

    write(cluster, &text.replace("[\"app\"]", "[\"app\", \"ci\"]"));
    assert_exit(&run(cluster, "ci", "plan PART --check"), 6);
    let before = ask(cluster, "key list");
    for line in [
        "apply FILE --yes",
        "key grant k --client ci",
        "key create own --purpose decrypt --client ci",
        "share refresh k --yes",
        "freeze key k --reason none",
    ] {
        assert!(!run(cluster, "ci", line).status.success(), "{line}");
    }
    assert_eq!((ask(cluster, "key list"), ask(cluster, "order pending")), (before, json!([])));
    let sealed = seal(cluster, "k");
    assert!(opens(cluster, "app", &sealed) && !opens(cluster, "ci", &sealed));

    let refused = run(cluster, "app", "plan FILE");
    assert_exit(&refused, 3);
    assert!(stderr(&refused).contains("among the file's `readers`"), "{}", stderr(&refused));
    write(cluster, &text);
    assert_exit(&run(cluster, "app", "doctor FILE --check"), 3);
    ok(&apply(cluster, &text.replace("readers = [\"ci\"]", "readers = []")));
    assert_exit(&run(cluster, "ci", "plan FILE"), 3);
}

/// Returns a home's finding with this code, from a report in which everything is checked.
fn finding(cluster: &Cluster, home: &str, code: &str) -> Option<Value> {
    let report = checked(cluster, home, "doctor");
    report["findings"].as_array().unwrap().iter().find(|found| found["code"] == code).cloned()
}

#[test]
#[ignore = "long"]
fn doctor_sees_forks_and_vetoed_plans() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let rival = cluster.home("rival").display().to_string();
    left_pending(&run(
        cluster,
        "operator-1",
        &format!("key create k --purpose decrypt --client client --order-out {rival}"),
    ));
    left_pending(&run(cluster, "operator-3", &format!("order sign {rival} --yes")));
    let text = clients(cluster, &["ci"])
        + "[groups.a]\nmembers = [\"ci\"]\n[groups.b]\nmembers = [\"ci\"]\n\
           [keys.k]\npurpose = \"decrypt\"\nthreshold = 2\ngroups = [\"a\"]\n[rules]\n\
           readers = [\"ci\"]\n";
    ok(&apply(cluster, &text));
    assert_eq!(finding(cluster, "ci", "orders_forked"), None);

    // Every node refuses the rival, so it is in no history, and yet it blocks the key's orders.
    assert!(
        !run(cluster, "operator-3", &format!("--direct order submit {rival}")).status.success()
    );
    let fork = finding(cluster, "ci", "orders_forked").expect("the reader sees the fork");
    assert_eq!(fork["fields"]["key"], "k");
    order(cluster, fork["remedy"]["command"].as_str().unwrap().strip_prefix("quorate ").unwrap());
    eventually("the last node has its end", || finding(cluster, "ci", "orders_forked").is_none());

    order(cluster, "cooling-off set 48h");
    assert_exit(&apply(cluster, &text.replace("[\"a\"]", "[\"b\"]")), 8);
    assert!(finding(cluster, "ci", "restriction_pending").is_some());
    let status = run(cluster, "ci", "--output json cluster status --check");
    let status: Value = serde_json::from_slice(&status.stdout).unwrap();
    assert!(subjects(&status, "warning").contains(&"cooling-off".into()), "{status}");
    let waiting = finding(cluster, "ci", "order_waiting").unwrap();
    let id = waiting["fields"]["id"].as_str().unwrap();
    ok(&run(cluster, "operator-3", &format!("order veto {id} --reason no")));
    let report = ok(&run(cluster, "ci", "doctor"));
    assert!(!report.contains("order approve"), "{report}");
}

#[test]
#[ignore = "ci"]
fn restriction_in_effect_is_not_called_pending() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let text = clients(cluster, &["app"])
        + "[keys.k]\npurpose = \"decrypt\"\nthreshold = 2\nclients = [\"app\"]\n";
    ok(&apply(cluster, &text));
    cluster.kill(3);
    let partly = apply(
        cluster,
        &(text + "disabled = true\n[keys.new]\npurpose = \"decrypt\"\nthreshold = 2\n"),
    );
    assert!(!partly.status.success(), "the new key needs the third node");
    let found = ask(cluster, "doctor")["findings"].to_string();
    assert!(found.contains("orders_unsubmitted") && !found.contains("restriction_"), "{found}");
}

#[test]
#[ignore = "ci"]
fn doctor_wants_a_new_copy_and_says_things_once() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let keys = "[keys.a]\npurpose = \"decrypt\"\nthreshold = 2\n[keys.b]\n\
        purpose = \"decrypt\"\nthreshold = 2\n";
    ok(&apply(cluster, &format!("{keys}{}", backup(cluster))));
    let spare = finding(cluster, "operator-1", "one_spare_node").unwrap();
    assert_eq!(spare["fields"]["keys"], json!(["a", "b"]));
    assert_eq!(spare["remedy"]["command"], "quorate share reshare KEY --committee NODES");
    write(cluster, "[accept]\nrehearsal = \"a trial\"\n");
    assert_eq!(
        checked(cluster, "operator-1", "doctor FILE")["accepted"].as_array().unwrap().len(),
        2
    );
    assert_eq!(ok(&run(cluster, "operator-1", "doctor FILE")).matches("a trial").count(), 1);

    let line = format!("backup fetch {}", cluster.home("copy").display());
    let fetch = || {
        eventually("the copy is whole", || run(cluster, "operator-1", &line).status.success());
        assert_eq!(finding(cluster, "operator-1", "backup_not_fetched"), None);
    };
    // The copy is younger than the roster's date, and older than its effect.
    let proposed = propose(cluster, "cluster coordinator remove coordinator-2 --yes");
    fetch();
    let id = proposed["order"].as_str().unwrap();
    ok(&run(cluster, "operator-2", &format!("order approve {id} --yes")));
    let mut old = None;
    eventually("the copy is outdated", || {
        old = finding(cluster, "operator-1", "backup_not_fetched");
        old.is_some()
    });
    assert!(old.unwrap()["text"].as_str().unwrap().ends_with("predates roster version 2"));
    fetch();

    cluster.stop_coordinator_hard();
    let report = ok(&run(cluster, "operator-1", "doctor"));
    let gaps = ask(cluster, "doctor")["unchecked"].as_array().unwrap().len();
    assert!(gaps > 20 && (1..=5).contains(&report.matches("UNCHECKED").count()), "{report}");

    // The failure names each cause once, where no finding takes its place.
    cluster.start_coordinator();
    cluster.kill(3);
    let checked = run(cluster, "operator-1", "--direct doctor --check critical");
    assert_exit(&checked, 6);
    let causes = String::from_utf8_lossy(&checked.stdout).matches("UNCHECKED").count();
    let named = stderr(&checked).matches("could not check").count();
    assert!((2..=causes).contains(&named), "{checked:?}");
}

#[test]
#[ignore = "ci"]
fn erasure_of_a_tenant_raises_no_warning() {
    let cluster = &Cluster::of(3).threshold(2).start();
    let operator = |line| ok(&run(cluster, "operator-1", line));
    operator("mandate give shop/ --client client --quota 99 --quick-deletion");
    operator("key create payroll --purpose decrypt --client client");
    for name in ["shop/waiting", "shop/destroyed"] {
        ok(&run(cluster, "client", &format!("key create {name} --purpose decrypt")));
    }
    let doctor = || checked(cluster, "operator-1", "doctor");
    let before = subjects(&doctor(), "warning");

    ok(&run(cluster, "client", "key schedule-deletion shop/waiting --days 7 --yes"));
    ok(&run(cluster, "client", "key schedule-deletion shop/destroyed --after 1s --yes"));
    eventually("one key is destroyed", || {
        operator("key list --state destroyed").contains("shop/destroyed")
    });
    assert_eq!(subjects(&doctor(), "warning"), before);
    let console = crate::auditing::console::Console::start(cluster, "operator-1");
    let page = console.wait(|feeds| ["doctor", "keys"].iter().all(|f| feeds[f]["at"].is_number()));
    let deletions = |report: &Value| -> Vec<Value> {
        let findings = report["findings"].as_array().unwrap().iter();
        let found = findings.filter(|finding| finding["code"] == "deletion_scheduled");
        found.map(|finding| json!([finding["severity"], finding["fields"]["keys"]])).collect()
    };
    let erasure = json!(["notice", ["shop/waiting"]]);
    for report in [&doctor(), &ask(cluster, "cluster status"), &page] {
        assert_eq!(deletions(report), std::slice::from_ref(&erasure), "{report}");
    }

    operator("key schedule-deletion payroll --days 7 --yes");
    assert_eq!(deletions(&doctor()), [json!(["warning", ["payroll"]]), erasure]);
}

/// A process that ends with its test.
pub(super) struct Running(pub(super) std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
#[ignore = "long"]
fn doctor_finds_a_coordinator_that_has_missed_all_renewals() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    order(cluster, "key create k --purpose decrypt --client client");
    (1..=3).for_each(|node| renew(cluster, node));
    let start = || {
        let program = quorate_tests::binary("quorate-coordinator");
        let mut spare = cluster.command("coordinator-2", program.to_str().unwrap());
        spare.args(["run", "--home"]).arg(cluster.home("coordinator-2"));
        Running(spare.stderr(std::process::Stdio::null()).spawn().unwrap())
    };
    let spare = start();
    eventually("the spare is found useless", || {
        finding(cluster, "operator-1", "coordinator_cut_off").is_some_and(|found| {
            found["severity"] == "warning" && found["fields"]["name"] == "coordinator-2"
        })
    });
    drop(spare);
    cluster.give_roster("coordinator-2");
    let _spare = start();
    eventually("the advice has helped", || {
        !subjects(&checked(cluster, "operator-1", "doctor"), "warning")
            .contains(&"coordinators".into())
    });
}
