//! The binary: exit codes, signals, and what it prints.

use crate::cluster::{KEY, Laid, give_birth, now};
use quorate_ceremony::Subject;
use quorate_node::{Config, kek};
use quorate_store::{Batch, EpochId, Limits, Opening, Record, SledStore, Store, Tree};
use quorate_types::{AuditEntry, Event, Format, KeyName, KeyVersion, Millis, NodeIndex};
use std::{
    fs,
    io::{BufRead, BufReader},
    net::{SocketAddr, TcpListener},
    os::unix::fs::{FileExt, MetadataExt, PermissionsExt},
    path::Path,
    process::{Child, Command, Output, Stdio},
    time::{Duration, Instant},
};

fn node(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-node"));
    command.args(args).env_remove("QUORATE_HOME");
    command
}

fn output(args: &[&str]) -> Output {
    node(args).output().unwrap()
}

fn code(output: &Output) -> i32 {
    output.status.code().unwrap()
}

/// Starts a node, waits until it serves.
fn serve(home: &Path) -> Child {
    let mut child =
        node(&["run", "--home", home.to_str().unwrap()]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("serving") {
        line.clear();
        assert_ne!(lines.read_line(&mut line).unwrap(), 0, "the node did not start");
    }
    // Keeps the pipe open and empty.
    std::thread::spawn(move || lines.lines().for_each(drop));
    child
}

fn signal(child: &Child, name: &str) {
    let pid = child.id().to_string();
    assert!(Command::new("kill").args([name, &pid]).status().unwrap().success());
}

fn wait(mut child: Child) -> i32 {
    let begun = Instant::now();
    loop {
        if let Some(status) = child.try_wait().unwrap() {
            return status.code().unwrap();
        }
        assert!(begun.elapsed() < Duration::from_secs(20), "the node does not end");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn usage_and_configuration_errors_have_distinct_codes() {
    assert_eq!(code(&output(&["run"])), 64);
    assert_eq!(code(&output(&["nonsense"])), 64);
    assert_eq!(code(&output(&["--help"])), 0);
    let manual = output(&["config"]);
    assert_eq!(String::from_utf8(manual.stdout).unwrap(), quorate_node::Config::MANUAL);
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().to_str().unwrap();
    let missing = output(&["run", "--home", home]);
    assert_eq!(code(&missing), 78);
    assert!(String::from_utf8_lossy(&missing.stderr).contains("quorate-node init"));
    fs::write(dir.path().join("node.toml"), "unsafe_mode = true").unwrap();
    assert_eq!(code(&output(&["run", "--home", home])), 78);
}

#[test]
fn init_prints_its_card_and_never_overwrites() {
    let dir = tempfile::tempdir().unwrap();
    let [home, card, kek] = ["n", "public", "kek"].map(|name| dir.path().join(name));
    let args = [
        "init",
        "--home",
        home.to_str().unwrap(),
        "--name",
        "node-1",
        "--endpoint",
        "node-1:7400",
        "--provider",
        "Nordlys Cloud",
        "--home-jurisdiction",
        "NO",
        "--location",
        "DE",
        "--public-out",
        card.to_str().unwrap(),
        "--kek-file",
        kek.to_str().unwrap(),
    ];
    let made = output(&args);
    assert_eq!(code(&made), 0, "{}", String::from_utf8_lossy(&made.stderr));
    assert_eq!(made.stdout, fs::read(&card).unwrap());
    let again = output(&args);
    assert_eq!(code(&again), 78);
    assert!(String::from_utf8_lossy(&again.stderr).contains("never overwritten"));
    // Without a roster it cannot run.
    assert_eq!(code(&output(&["run", "--home", home.to_str().unwrap()])), 78);
}

#[test]
fn new_home_needs_a_named_key_encryption_key() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        node(&Vec::from_iter(line.split(' '))).current_dir(dir.path()).output().unwrap()
    };
    let place = "--name n --endpoint n:1 --provider P --home-jurisdiction NO --location DE";
    let prepare = format!("recovery prepare --home prepared --index 1 --out n.qvol {place}");
    for (home, line) in [("made", &format!("init --home made {place}")), ("prepared", &prepare)] {
        let refused = run(line);
        assert_eq!(code(&refused), 64, "{line}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("--kek-file"));
        assert!(!dir.path().join(home).exists());
        assert_eq!(code(&run(&format!("{line} --kek-file {home}.kek"))), 0);
        assert!(dir.path().join(format!("{home}.kek")).exists());
        assert!(!dir.path().join(home).join("kek").exists());
    }
    // A prepared home keeps its key, and does not pretend to take another.
    for (option, expected) in [("", 0), (" --kek-file prepared.kek", 0), (" --kek-file other", 64)]
    {
        assert_eq!(code(&run(&format!("{prepare}{option}"))), expected, "{option}");
    }
}

#[test]
fn node_drains_on_sigterm_and_refuses_corrupt_store() {
    let laid = Laid::out();
    let home = laid.home(1);
    for name in ["-TERM", "-INT"] {
        let child = serve(&home);
        signal(&child, name);
        assert_eq!(wait(child), 0);
    }
    // Killed: what was written is there, and it starts again.
    let child = serve(&home);
    // No core file, and no other process of this user looks inside.
    let limits = fs::read_to_string(format!("/proc/{}/limits", child.id()));
    if let Ok(limits) = limits {
        let core = limits.lines().find(|l| l.starts_with("Max core file size")).unwrap();
        assert_eq!(core.split_whitespace().filter(|w| *w == "0").count(), 2, "{core}");
    }
    signal(&child, "-KILL");
    let mut child = child;
    child.wait().unwrap();
    let child = serve(&home);
    signal(&child, "-TERM");
    assert_eq!(wait(child), 0);

    let format = home.join("store/format");
    let mut bytes = fs::read(&format).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&format, bytes).unwrap();
    let refused = output(&["run", "--home", home.to_str().unwrap()]);
    assert_eq!(code(&refused), 65, "{}", String::from_utf8_lossy(&refused.stderr));
}

#[test]
fn node_moves_its_key_to_a_program() {
    let laid = Laid::out();
    let (home, dir) = (laid.home(1), laid.dir.path());
    let (vault, next) = (dir.join("vault"), dir.join("kek.new"));
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    let stop = |child| {
        signal(&child, "-TERM");
        assert_eq!(wait(child), 0);
    };
    stop(serve(&home));
    fs::write(&next, format!("command = ['cat', {vault:?}]")).unwrap();
    fs::set_permissions(&next, fs::Permissions::from_mode(0o400)).unwrap();
    let check =
        || code(&output(&["check-kek", "--home", &text(&home), "--kek-command", &text(&next)]));
    fs::write(&vault, [1; 32]).unwrap();
    assert_eq!(check(), 78, "another key");
    fs::write(&vault, fs::read(home.join("kek")).unwrap()).unwrap();
    assert_eq!(check(), 0);
    fs::rename(&next, home.join("kek")).unwrap();
    stop(serve(&home));

    // An old disk chooses no program.
    let offer = text(&dir.join("offer.qvol"));
    let prepare = || node(&["recovery", "prepare", "--from", &text(&home), "--out", &offer]);
    let refused = prepare().output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("from the program [\"cat\""));
    assert_eq!(code(&prepare().env("QUORATE_RUN_KEK_COMMAND", "1").output().unwrap()), 0);

    let init = |file: &Path| {
        let words =
            "init --name n --endpoint n:1 --provider P --home-jurisdiction NO --location DE";
        let mut command = node(&Vec::from_iter(words.split(' ')));
        code(
            &command
                .arg("--home")
                .arg(dir.join("n"))
                .arg("--kek-command")
                .arg(file)
                .output()
                .unwrap(),
        )
    };
    assert_eq!((init(&next), next.exists()), (78, false), "a missing file is not made");
    assert_eq!((init(&home.join("kek")), dir.join("n/kek").exists()), (0, false));

    fs::remove_file(&vault).unwrap();
    let failed = output(&["run", "--home", &text(&home)]);
    assert_eq!(code(&failed), 75);
    assert!(String::from_utf8_lossy(&failed.stderr).contains(&text(&vault)), "cat's own complaint");
}

#[test]
fn trouble_that_passes_asks_for_another_start() {
    let laid = Laid::out();
    let home = laid.home(1);
    let run = || output(&["run", "--home", home.to_str().unwrap()]);
    let running = serve(&home);
    let locked = run();
    assert_eq!(code(&locked), 75, "{}", String::from_utf8_lossy(&locked.stderr));
    signal(&running, "-TERM");
    assert_eq!(wait(running), 0);

    let held = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = held.local_addr().unwrap();
    listen_on(&home, taken);
    let refused = run();
    let text = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(code(&refused), 75, "{text}");
    assert!(text.contains(&format!("cannot listen on {taken}")), "{text}");
}

/// The reader of the log may exit, and tools that rotate logs send SIGHUP.
#[test]
fn lost_log_reader_and_hangup_end_no_node() {
    let laid = Laid::out();
    let home = laid.home(1);
    let mut child =
        node(&["run", "--home", home.to_str().unwrap()]).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap());
    let mut line = String::new();
    while !line.contains("serving") {
        line.clear();
        assert_ne!(lines.read_line(&mut line).unwrap(), 0, "the node did not start");
    }
    drop(lines);
    signal(&child, "-HUP");
    std::thread::sleep(Duration::from_millis(300));
    assert!(child.try_wait().unwrap().is_none(), "SIGHUP has ended the node");
    // It logs that it drains.
    signal(&child, "-TERM");
    assert_eq!(wait(child), 0);
}

/// The damage is in a part of the log that a start leaves to the check after it.
#[test]
#[ignore = "ci"]
fn damaged_old_audit_entry_ends_the_node() {
    let laid = Laid::out();
    let home = laid.home(1);
    // A start reads the entry of the last order, wherever it is.
    fs::remove_dir_all(home.join("orders")).unwrap();
    let child = serve(&home);
    signal(&child, "-TERM");
    assert_eq!(wait(child), 0);
    let store = open_store(&laid);
    // Two segments of 64 MiB, and the beginning of a third.
    for _ in 0..130 {
        store.audit_append_many(vec![vec![0; 64 << 10]; 16]).unwrap();
    }
    // The replay cache looks for requests that are younger than this.
    let hour_ago = Millis(now().0 - 3_600_000);
    store.audit_append(AuditEntry { at: hour_ago, event: Event::Started }.to_bytes()).unwrap();
    store.close().unwrap();

    let segment = home.join("store/audit/audit-00000000000000000000");
    let file = fs::File::options().write(true).open(segment).unwrap();
    file.write_all_at(&[1], 32 << 20).unwrap();
    assert_eq!(wait(serve(&home)), 65);
    let refused = output(&["run", "--home", home.to_str().unwrap()]);
    let text = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(code(&refused), 65, "{text}");
    assert!(
        text.contains("audit-00000000000000000000: entry") && !text.contains("serving"),
        "{text}"
    );
}

#[test]
fn enrolled_node_keeps_its_roster() {
    let laid = Laid::out();
    let home = laid.home(1);
    let given = home.join("given.json");
    fs::rename(home.join("roster.json"), &given).unwrap();
    let [at, roster] = [&home, &given].map(|path| path.to_str().unwrap());
    let enrolled = output(&["enrol", "--home", at, "--roster", roster]);
    assert_eq!(code(&enrolled), 0, "{}", String::from_utf8_lossy(&enrolled.stderr));
    fs::remove_file(&given).unwrap();
    let running = serve(&home);
    signal(&running, "-TERM");
    assert_eq!(wait(running), 0);
}

/// As a unit with `LoadCredential=kek:…` starts it.
#[test]
fn systemd_hands_over_the_key_encryption_key() {
    let laid = Laid::out();
    let (home, credentials) = (laid.home(1), tempfile::tempdir().unwrap());
    let kek = credentials.path().join("kek");
    fs::rename(home.join("kek"), &kek).unwrap();
    // systemd shares root's file through an ACL, which shows as 0440, or gives the user a file of its own.
    let mode = if fs::metadata(&kek).unwrap().uid() == 0 { 0o440 } else { 0o400 };
    fs::set_permissions(&kek, fs::Permissions::from_mode(mode)).unwrap();
    let home = home.to_str().unwrap();
    assert_eq!(code(&output(&["enrol", "--home", home])), 78);
    let handed_over =
        node(&["enrol", "--home", home]).env("CREDENTIALS_DIRECTORY", credentials.path()).output();
    let handed_over = handed_over.unwrap();
    assert_eq!(code(&handed_over), 0, "{}", String::from_utf8_lossy(&handed_over.stderr));
}

/// Keys that a node is measured with.
const MANY: u64 = 10_000;

/// `cargo test --release -p quorate-node --test node -- --ignored 10_000 --nocapture`
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tool: a benchmark, for a release build on an idle machine"]
async fn node_with_10_000_keys_starts_within_bounds() {
    let laid = Laid::out();
    let nodes = laid.start_all().await;
    give_birth(&laid, &nodes).await;
    for node in nodes {
        node.stop().await;
    }
    let home = laid.home(1);
    // The node can share this socket's port, which the kernel gives to nobody else.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.set_reuseaddr(true).unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    listen_on(&home, reserved.local_addr().unwrap());
    let begun = Instant::now();
    multiply(&laid);
    println!("{MANY} keys laid out in {:?}", begun.elapsed());

    let home = home.to_str().unwrap();
    for _ in 0..3 {
        let begun = Instant::now();
        let mut child = node(&["run", "--home", home]).stderr(Stdio::null()).spawn().unwrap();
        while code(&output(&["healthcheck", "--home", home])) != 0 {
            assert!(begun.elapsed() < Duration::from_secs(60), "it does not start");
            std::thread::sleep(Duration::from_millis(20));
        }
        let took = begun.elapsed();
        let status = String::from_utf8(output(&["status", "--home", home]).stdout).unwrap();
        assert!(status.contains(&format!("keys: {}", MANY + 1)), "{status}");
        let (resident, most) = (mebibytes(&child, "VmRSS:"), mebibytes(&child, "VmHWM:"));
        println!("serves after {took:?}, {resident} MiB are resident, {most} were at the most");
        // Unoptimised, the check of every record takes a few times as long.
        let bound = if cfg!(debug_assertions) { 20 } else { 5 };
        assert!(took < Duration::from_secs(bound), "{took:?}");
        assert!(resident < 150, "{resident} MiB are resident");
        child.kill().unwrap();
        child.wait().unwrap();
    }
}

fn listen_on(home: &Path, address: SocketAddr) {
    let file = home.join("node.toml");
    let toml = fs::read_to_string(&file).unwrap();
    let known = toml.replacen("listen = \"127.0.0.1:0\"", &format!("listen = \"{address}\""), 1);
    assert_ne!(known, toml);
    fs::write(file, known).unwrap();
}

/// What `/proc/PID/status` says, in MiB.
fn mebibytes(child: &Child, what: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
    let line = status.lines().find(|l| l.starts_with(what)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

/// Opens the store of node 1.
fn open_store(laid: &Laid) -> SledStore {
    let config = Config::load(&laid.home(1)).unwrap();
    let kek = kek::load(&config.kek).unwrap();
    let opening = Opening {
        node: NodeIndex::new(1).unwrap(),
        cluster: *laid.cluster.fingerprint().as_bytes(),
        identity: kek::open_identity(&config.identity, &kek).unwrap(),
        kek,
        limits: Limits::default(),
        on_poison: None,
    };
    SledStore::open(&config.store, opening).unwrap()
}

/// Gives node 1 the records of its key under many other names, each with an order and an epoch of
/// its own.
fn multiply(laid: &Laid) {
    let store = open_store(laid);
    let head = store.get(Tree::Orders, &named(b'h', KEY)).unwrap().unwrap();
    let order = store.get(Tree::Orders, &[b"o", &head[..]].concat()).unwrap().unwrap();
    let all = |tag: &u8| store.scan(Tree::Records, &named(*tag, KEY), None, 100).unwrap();
    let records: Vec<Record> = b"svrab".iter().flat_map(all).collect();
    let secrets = store.scan(Tree::Secrets, b"", None, 100).unwrap();
    assert!(records.len() >= 5 && !secrets.is_empty(), "the key was born");
    let one = |batch: Batch, i: u64| {
        let name = format!("{KEY}-{i:05}");
        let hash = [&i.to_be_bytes()[..], &[0; 24]].concat();
        let sequence = [b"q", &(1_000_000 + i).to_be_bytes()[..]].concat();
        let batch = batch
            .put(Tree::Orders, [b"o", &hash[..]].concat(), order.to_vec())
            .put(Tree::Orders, sequence, hash.clone())
            .put(Tree::Orders, named(b'h', &name), hash);
        let batch = records.iter().fold(batch, |batch, (key, value)| {
            batch.put(Tree::Records, renamed(key, &name), value.to_vec())
        });
        secrets.iter().fold(batch, |batch, (key, value)| {
            batch.seal(Tree::Secrets, renamed(key, &name), &epoch(key, &name), value.clone())
        })
    };
    for i in (0..MANY).step_by(100) {
        store.commit((i..i + 100).fold(Batch::new(), one)).unwrap();
    }
    store.close().unwrap();
}

fn named(tag: u8, name: &str) -> Vec<u8> {
    [&[tag], name.as_bytes()].concat()
}

/// A record's key with another name in the place of [`KEY`].
fn renamed(key: &[u8], name: &str) -> Vec<u8> {
    [&named(key[0], name), &key[1 + KEY.len()..]].concat()
}

/// The epoch under which a secret is sealed; its number ends the record's key.
fn epoch(key: &[u8], name: &str) -> EpochId {
    let number = u64::from_be_bytes(*key.last_chunk().unwrap());
    let key: KeyName = name.parse().unwrap();
    let subject = Subject { key, version: KeyVersion::FIRST, number };
    EpochId::new(subject.store_epoch().to_vec()).unwrap()
}
