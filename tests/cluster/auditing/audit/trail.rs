//! The trail stays true after a client's new identity, a vetoed mistake, and a tampered archive.

use super::{following::Watcher, query, run};
use quorate_client::{Client, EncryptionContext};
use quorate_tests::{Cluster, eventually, json, ok, stderr};
use std::{fs, process::Command};

const OPERATOR: &str = "operator-1";

#[test]
#[ignore = "ci"]
fn name_selects_all_identities() {
    let cluster = &Cluster::of(3).threshold(2).start();
    let path = |name| cluster.home(name).display().to_string();
    let operator = |line: &str| ok(&run(cluster, OPERATOR, line));
    let admit_and_use = |home| {
        let (dir, roster) = (path(home), path("client/roster.json"));
        let keygen = format!("client keygen --name shop --dir {dir} --roster {roster}");
        let card = ok(&run(cluster, home, &keygen)).lines().next().unwrap().to_owned();
        operator(&format!("key grant ids --new-client {card}"));
        for user in ["client", home] {
            ok(&run(cluster, user, "derive --key ids --key-version 1 --encoding hex"));
        }
        card.split_once('=').unwrap().1.to_owned()
    };
    operator("key create ids --purpose derive --client client");
    let old = admit_and_use("old");
    let export = format!("audit export --client shop --cursor {}", path("export.cursor"));
    assert!(operator(&export).contains(&old));
    let (received, cursor) = (path("received"), path("watch.cursor"));
    let watch = ["audit", "watch", "--client", "shop", "--since", "1h", "--cursor", &cursor];
    let program = ["--", "sh", "-c", r#"cat >> "$0""#, &received];
    let _watcher = Watcher(cluster.start_quorate(OPERATOR, &[&watch[..], &program].concat()));
    let watched = || fs::read_to_string(&received).unwrap_or_default();
    let has = |events: &str, event: &str, client: &str| {
        let mut events = events.lines().filter_map(|line| line.parse::<serde_json::Value>().ok());
        events.any(|found| found["event"] == event && found["client"] == client)
    };
    eventually("the first use", || has(&watched(), "use", &old));

    operator("client revoke shop --yes");
    let new = admit_and_use("new");
    let has_new = |events: &str| has(events, "use", &new) && has(events, "order", &new);
    let exported = operator(&export);
    assert!(has_new(&exported) && !has(&exported, "use", &old), "{exported}");
    eventually("the new identity's order and use", || has_new(&watched()));
    let other = query(cluster, "client", "")[0]["client"].as_str().unwrap().to_owned();
    assert!(!has(&watched(), "use", &other) && !has(&exported, "use", &other));
    for (filter, expected) in [
        ("--client shop".to_owned(), vec![&old, &new]),
        ("--client shop --last 1".into(), vec![&new]),
        (format!("--client {}", &old[..8]), vec![&old]),
    ] {
        let uses = query(cluster, OPERATOR, &filter);
        let clients: Vec<_> = uses.iter().map(|used| used["client"].as_str().unwrap()).collect();
        assert_eq!(clients, expected, "{filter}");
    }
    assert_eq!(run(cluster, "client", "audit query --client shop").status.code(), Some(3));
    let future = run(cluster, OPERATOR, "audit query --since 2999-01-01");
    assert_eq!(future.status.code(), Some(2), "{}", stderr(&future));
}

#[test]
#[ignore = "ci"]
fn history_shows_what_a_vetoed_order_took() {
    let cluster = &Cluster::of(3).threshold(2).start();
    let operator = |line: &str| ok(&run(cluster, OPERATOR, line));
    let announce = |line: &str| {
        let told = run(cluster, OPERATOR, line);
        let told = stderr(&told) + &String::from_utf8_lossy(&told.stdout);
        told.split_once("order veto ").unwrap_or_else(|| panic!("{told}")).1[..8].to_owned()
    };
    let line_of = |id: &str, filter: &str| {
        let list = operator(&format!("order list {filter}"));
        list.lines()
            .find(|line| line.starts_with(id))
            .unwrap_or_else(|| panic!("{list}"))
            .to_owned()
    };
    operator("key create bills --purpose decrypt --client client");
    operator("key grant bills --client client --context app=billing --per-day 9");
    operator("cooling-off set 1h");
    let wider = announce("key grant bills --client client --per-day 10");
    operator(&format!("order veto {wider} --reason no"));
    assert!(!line_of(&wider, "--all").contains("TOOK EFFECT"));
    let typo = announce("key grant bills --client client --context app=biling");
    operator(&format!("order veto {typo} --reason typo"));
    let loss = "TOOK EFFECT at once: LOSES client client: with context app=billing, 9 items a day";
    for filter in ["--all", "--key bills", "--since 1h"] {
        let line = line_of(&typo, filter);
        assert!(line.contains(loss) && line.ends_with("(vetoed)"), "{line}");
    }
    assert!(operator(&format!("order show {typo}")).contains(loss));
    assert!(operator("audit export --key bills").contains(loss));

    // A later order is compared with what the vetoed one has left, even if the list omits that.
    operator("key ungrant bills --client client");
    let last = operator("order list --key bills --last 1");
    assert!(last.contains("by operator-1: nothing  (acknowledged"), "{last}");
}

#[test]
#[ignore = "ci"]
fn replaced_restriction_is_shown_once() {
    let cluster = &Cluster::of(3).threshold(2).start();
    let operator = |line: &str| ok(&run(cluster, OPERATOR, line));
    operator("key create bills --purpose decrypt --client client");
    operator("key grant bills --client client --context app=billing");
    operator("cooling-off set 1h --key bills");
    // The second order replaces the first, so it takes nothing that was not lost already.
    for value in ["biling", "billing"] {
        run(cluster, OPERATOR, &format!("key grant bills --client client --context app={value}"));
    }
    let list = operator("order list --key bills");
    assert_eq!(list.matches("(waits)").count(), 2, "{list}");
    assert_eq!(list.matches("TOOK EFFECT").count(), 1, "{list}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "ci"]
async fn searches_state_periods_and_directions_and_refuse_fifos() {
    let cluster = &Cluster::of(3).threshold(2).start();
    let path = |name: &str| cluster.home(name).display().to_string();
    let operator = |line: &str| run(cluster, OPERATOR, line);
    ok(&operator("key create disks --purpose wrap --client client"));
    let builder = || Client::builder().home(cluster.home("client"));
    let (gateway, plain) =
        (builder().state_directions().build().unwrap(), builder().build().unwrap());
    let (key, context) = (gateway.key("disks").await.unwrap(), EncryptionContext::default());
    let (sealed, _) = gateway.encrypt_batch(&key, &[b"a"], &context).await.unwrap();
    fs::write(path("sealed"), &sealed[0]).unwrap();
    let find = format!("audit find {}", path("sealed"));
    let found = ok(&operator(&find));
    assert!(found.contains("word alone, 1 to encrypt and 0 to decrypt\n"), "{found}");
    for client in [&gateway, &plain] {
        client.decrypt(&sealed[0], &context).await.unwrap();
    }
    let found = ok(&operator(&find));
    assert!(found.contains("1 to encrypt and 1 to decrypt, and 1 may be either"), "{found}");
    assert_eq!(query(cluster, OPERATOR, "--operation decrypt").len(), 3, "a claim hides no use");

    for command in [&find, "audit query", "audit export", "order list"] {
        let told = stderr(&operator(&format!("{command} --since 2025-03-01T14:00+0100")));
        assert!(told.contains("period: from 2025-03-01 13:00:00Z until now"), "{command}: {told}");
    }

    let archive = path("archive");
    let logs = json(&operator(&format!("--output json audit archive {archive}")));
    let log = |at: usize| logs["logs"][at]["folder"].as_str().unwrap();
    let bundle = format!("{}/tile/entries/000.p/{}", log(0), logs["logs"][0]["size"]);
    let journal = path("journal");
    fs::create_dir(&journal).unwrap();
    let disk = path("disk");
    ok(&Command::new("cp").args(["-R", &path("node-3/store"), &disk]).output().unwrap());
    let segment = format!("{disk}/audit/audit-{:020}", 0);
    for fifo in
        [bundle, segment, format!("{}/checkpoint", log(1)), path("sealed.sig"), path("journal/a")]
    {
        let _ = fs::remove_file(&fifo);
        ok(&Command::new("mkfifo").arg(fifo).output().unwrap());
    }
    for (command, code) in [
        (format!("{find} --from {archive}"), 5),
        (format!("audit query --from {disk}"), 5),
        (format!("audit archive {archive} --verify"), 5),
        (format!("audit archive {archive}"), 5),
        (format!("audit reconcile {journal}/a"), 1),
    ] {
        let output = operator(&command);
        let told = stderr(&output) + &String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.code() == Some(code) && told.contains("a regular file"),
            "{command}: {told}"
        );
    }
}
