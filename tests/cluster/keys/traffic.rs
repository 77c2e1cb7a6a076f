//! With all nodes up, no call fails because shares are refreshed, reshared or repaired, or because a
//! key is rotated.
//!
//! The Rust SDK, a gateway, the CLI and both engines of the Python package keep calling the key that
//! is being changed, with default timeouts. Each checks its results.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod programs;
mod sdk;

use quorate_client::{AskApproval, rsa};
use quorate_tests::{Cluster, json, ok, run, stderr};
use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

const TEXT: &[u8] = b"who owns my key?";

/// The calls that a key takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Decrypt,
    Wrap,
    Derive,
    Ed25519,
    Ecdsa,
    Rsa,
    Oaep,
}

/// A key, with the options of `key create` and of `key require`.
struct Subject {
    name: &'static str,
    kind: Kind,
    create: &'static str,
    require: &'static str,
}

const fn subject(name: &'static str, kind: Kind, create: &'static str) -> Subject {
    Subject { name, kind, create, require: "" }
}

static SUBJECTS: [Subject; 11] = [
    subject("tokens", Kind::Ed25519, "--purpose sign"),
    Subject { require: "--publish-ahead", ..subject("ahead", Kind::Ed25519, "--purpose sign") },
    Subject {
        require: "--cosignatures 1 --canaries",
        ..subject("payroll", Kind::Decrypt, "--purpose decrypt")
    },
    subject("disks", Kind::Wrap, "--purpose wrap"),
    subject("ids", Kind::Derive, "--purpose derive"),
    subject("archive", Kind::Decrypt, "--purpose decrypt --hybrid"),
    subject("volumes", Kind::Wrap, "--purpose wrap --hybrid"),
    Subject { require: "--cosignatures 1", ..subject("ca", Kind::Ecdsa, "--suite ecdsa-p256") },
    subject("wallet", Kind::Ecdsa, "--suite ecdsa-secp256k1"),
    subject("installer", Kind::Rsa, "--suite rsa-2048"),
    subject("inbox", Kind::Oaep, "--suite rsa-oaep-2048"),
];

/// The changes of a key, which repeat. Node 4 is in every committee. At 4 of 5, two nodes that have
/// finished a rotation leave no version a quorum.
const CHANGES: [&str; 6] = [
    "share refresh",
    "share reshare --committee 4,5,6 --threshold 2",
    "share reshare --committee 2,3,4,5,6 --threshold 4",
    "key rotate",
    "share reshare --committee 1,2,3,4,5 --threshold 3",
    "key rotate",
];

/// A hybrid version keeps its threshold and its number of nodes.
const HYBRID_CHANGES: [&str; 4] = [
    "share refresh",
    "share reshare --committee 1,2,3,4,6",
    "key rotate",
    "share reshare --committee 1,2,3,4,5",
];

type Outcome = Result<(), Box<dyn std::error::Error>>;
/// Makes the calls of one turn with a key. Turns differ in their operations.
type Caller<'a> = Box<dyn FnMut(&Subject, usize) -> Outcome + Send + 'a>;

#[test]
#[ignore = "ci"]
fn no_call_fails_while_keys_change() {
    change_under_traffic(&SUBJECTS[..3], 19);
}

#[test]
#[ignore = "long"]
fn no_call_fails_in_three_hundred_changes() {
    change_under_traffic(&SUBJECTS, 300);
}

fn change_under_traffic(subjects: &'static [Subject], count: usize) {
    let cluster = Cluster::of(6).threshold(3).start();
    sign_canaries(&cluster);
    subjects.iter().for_each(|subject| create(&cluster, subject));
    let mut callers = vec![
        ("the SDK", sdk::caller(&cluster)),
        ("the gateway", programs::gateway(&cluster)),
        ("the CLI", programs::cli(&cluster)),
    ];
    for engine in ["native", "pure"] {
        callers.extend(programs::python(&cluster, engine).map(|caller| (engine, caller)));
    }
    let traffic = &Traffic::default();
    let turns: Vec<_> = callers.iter().map(|_| AtomicUsize::new(0)).collect();
    traffic.direct("the start", subjects);
    thread::scope(|scope| {
        let _end = End(traffic);
        for ((name, caller), turns) in callers.into_iter().zip(&turns) {
            scope.spawn(move || traffic.run(name, caller, turns));
        }
        for (change, keys) in changes(subjects).take(count) {
            println!("{change}");
            traffic.direct(&change, keys);
            await_turns(&turns);
            operator(&cluster, &format!("{change} --yes --acknowledge-fragile"));
            await_turns(&turns);
        }
    });
    println!("{count} changes under {turns:?} turns");
    let failures = traffic.failures.lock().unwrap();
    assert!(failures.is_empty(), "{} calls failed:\n{}", failures.len(), failures.join("\n"));
}

/// Returns each change with the keys that it concerns. A repair follows every sixth round.
fn changes(subjects: &'static [Subject]) -> impl Iterator<Item = (String, &'static [Subject])> {
    (0..).flat_map(move |round: usize| {
        let of_keys = subjects.iter().map(move |subject| {
            let is_hybrid = subject.create.contains("--hybrid");
            let changes: &[&str] = if is_hybrid { &HYBRID_CHANGES } else { &CHANGES };
            let change = format!("{} {}", changes[round % changes.len()], subject.name);
            (change, std::slice::from_ref(subject))
        });
        of_keys.chain((round % 6 == 2).then(|| ("share repair 4".to_owned(), subjects)))
    })
}

#[derive(Default)]
struct Traffic {
    /// The current change, and the keys that callers use. Without keys they end.
    target: Mutex<(String, &'static [Subject])>,
    failures: Mutex<Vec<String>>,
    /// Held during a turn with ECDSA, whose rounds for all callers at once would overload two cores.
    rounds: Mutex<()>,
}

/// Ends the traffic, also if a change fails.
struct End<'a>(&'a Traffic);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.direct("the end", &[]);
    }
}

impl Traffic {
    fn direct(&self, change: &str, keys: &'static [Subject]) {
        *self.target.lock().unwrap() = (change.to_owned(), keys);
    }

    fn run(&self, name: &str, mut caller: Caller<'_>, turns: &AtomicUsize) {
        let mut turns_by_key = BTreeMap::new();
        loop {
            let (change, keys) = self.target.lock().unwrap().clone();
            let Some(at) = turns.load(Ordering::Relaxed).checked_rem(keys.len()) else { return };
            let turn = turns_by_key.entry(keys[at].name).and_modify(|n| *n += 1).or_insert(0);
            let rounds = (keys[at].kind == Kind::Ecdsa).then(|| self.rounds.lock().unwrap());
            let outcome = catch_unwind(AssertUnwindSafe(|| caller(&keys[at], *turn)));
            drop(rounds);
            if let Err(error) = outcome.unwrap_or_else(|_| Err("a result is wrong".into())) {
                let failure = format!("{name} with {} around `{change}`: {error}", keys[at].name);
                println!("{failure}");
                self.failures.lock().unwrap().push(failure);
            }
            turns.fetch_add(1, Ordering::Relaxed);
            // The load stays below the capacity.
            thread::sleep(Duration::from_millis(30));
        }
    }
}

/// Waits until each caller has finished the turn that it is in.
fn await_turns(turns: &[AtomicUsize]) {
    let before: Vec<_> = turns.iter().map(|turns| turns.load(Ordering::Relaxed)).collect();
    let begun = Instant::now();
    while turns.iter().zip(&before).any(|(now, before)| now.load(Ordering::Relaxed) == *before) {
        assert!(begun.elapsed() < Duration::from_secs(300), "a caller hangs: {turns:?}");
        thread::sleep(Duration::from_millis(10));
    }
}

fn operator(cluster: &Cluster, line: &str) -> String {
    ok(&cluster.operator(&line.split(' ').collect::<Vec<_>>()))
}

fn create(cluster: &Cluster, Subject { name, kind, create, require }: &Subject) {
    operator(cluster, &format!("key create {name} --client client {create} --committee 1,2,3,4,5"));
    if !require.is_empty() {
        operator(cluster, &format!("key require {name} {require}"));
    }
    if *kind == Kind::Ecdsa {
        operator(
            cluster,
            &format!("key grant {name} --client client --operations sign,sign-digest"),
        );
    }
}

fn sign_canaries(cluster: &Cluster) {
    let (dir, roster) = (cluster.home("ada"), cluster.home("client").join("roster.json"));
    let (home, roster) = (dir.to_str().unwrap(), roster.to_str().unwrap());
    let keygen = ["client", "keygen", "--dir", home, "--name", "ada", "--roster", roster];
    let printed = ok(&run(&dir, &keygen, b""));
    let ada = printed.split_whitespace().find(|word| word.starts_with("ada=")).unwrap();
    for node in 1..=6 {
        operator(cluster, &format!("canary appoint {node} {ada}"));
        ok(&run(&dir, &["canary", "sign", &node.to_string(), "--yes"], b""));
    }
}

/// The nodes answer a client's request under their new epoch, before the client knows of it.
#[test]
#[ignore = "ci"]
fn following_an_epoch_counts_once_against_limits() {
    let cluster = Cluster::of(3).threshold(3).start();
    operator(
        &cluster,
        "key create payroll --purpose decrypt --client client --acknowledge-fragile",
    );
    operator(&cluster, "key grant payroll --client client --per-day 1");
    let sealed = cluster.encrypt("payroll", TEXT);
    operator(&cluster, "share refresh payroll --yes --acknowledge-fragile");
    assert_eq!(ok(&cluster.decrypt(&sealed)).as_bytes(), TEXT);
}

/// An approval allows one request to sign, so that request must name the epoch in force.
#[test]
#[ignore = "ci"]
fn approved_signatures_outlast_changes_during_the_wait() {
    let cluster = Cluster::of(4).threshold(2).start();
    operator(&cluster, "key create installer --suite rsa-2048 --client client --committee 1,2,3");
    operator(&cluster, "key require-approval installer --approver operator-1");
    let (asked, requests) = mpsc::channel();
    let ask = AskApproval::new("a release").on_asked(move |_| asked.send(()).unwrap());
    let (runtime, client) = sdk::open(&cluster);
    let client = client.with_approvals(ask);
    let approve_all = || {
        let pending = json(&cluster.operator(&["--output", "json", "order", "pending"]));
        for entry in pending.as_array().unwrap() {
            let id = entry["id"].as_str().unwrap();
            let output = cluster.operator(&["order", "approve", id, "--yes"]);
            assert!(output.status.success(), "{}", stderr(&output));
        }
    };
    // An approval names its committee, so after a reshare the client asks for another.
    for (change, approvals) in [("share refresh", 1), ("share reshare --committee 2,3,4", 2)] {
        let client = client.clone();
        let signing = runtime.spawn(async move {
            let message = rsa::Message::of(rsa::Padding::Pkcs1, rsa::Hash::Sha256, TEXT);
            client.sign_rsa("installer", &message).await
        });
        for approval in 0..approvals {
            requests.recv_timeout(Duration::from_secs(60)).expect("the client asks");
            if approval == 0 {
                operator(&cluster, &format!("{change} installer --yes --acknowledge-fragile"));
            }
            approve_all();
        }
        runtime.block_on(signing).unwrap().unwrap();
        assert!(requests.try_recv().is_err(), "the client has asked once more");
    }
}
