//! The rounds of calls that common operations make. Each round costs a trip to a quorum of the nodes,
//! so a change that adds one must say why here.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use quorate_tests::{
    Cluster, Tap, binary, eventually, left_pending_json, ok, reserved_address, stderr,
};
use serde_json::{Value, json};
use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    os::unix::fs::PermissionsExt,
    process::{Child, Command, Stdio},
    time::Duration,
};

#[test]
#[ignore = "ci"]
fn common_operations_keep_their_rounds() {
    let cluster = Cluster::of(3).threshold(2).start();
    for words in [
        "key create public --purpose decrypt --client client",
        "key create wraps --purpose wrap --client client",
        "key create signs --purpose sign --client client",
        "key create derives --purpose derive --client client",
        "key grant wraps --client client --days 5",
        "mandate give app/ --client client --quota 10",
    ] {
        ok(&cluster.operator(&words.split(' ').collect::<Vec<_>>()));
    }
    let tap = Tap::before(&cluster, &["client", "operator-1"]);
    commands(&cluster, &tap);
    transit(&cluster, &tap);
}

#[test]
#[ignore = "ci"]
fn before_and_after_costs_no_round() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let run = |home, line: &str| cluster.quorate(home, &Vec::from_iter(line.split(' ')), b"");
    let propose = |line: &str| {
        let proposed = left_pending_json(&run("operator-1", &format!("--output json {line}")));
        proposed["order"].as_str().unwrap().to_owned()
    };
    let mut grant = String::new();
    for (line, code) in [
        ("key create k --purpose decrypt --client client", 0),
        ("key grant k --client client --days 5", 0),
        ("cooling-off set 2d", 0),
        ("key grant k --client client --days 9", 8),
    ] {
        grant = propose(line);
        let approved = run("operator-2", &format!("order approve {grant} --yes"));
        assert_eq!(approved.status.code(), Some(code), "{approved:?}");
    }
    let (rule, tap) = (propose("cooling-off set 3d"), Tap::before(&cluster, &["operator-3"]));
    let table = fs::read_to_string("cluster/performance/rounds_of_orders.txt").unwrap();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let (words, rounds) = line.split_once(" =>").unwrap();
        let words = words.replace("RULE", &rule).replace("GRANT", &grant);
        // A slow or lagging node causes further calls. Any one pass proves the rounds.
        eventually(line, || {
            let passed = tap.attempt(rounds, || run("operator-3", &words));
            passed.inspect_err(|offences| println!("{offences}")).is_ok_and(|output| {
                output.status.success() && (ok(&output) + &stderr(&output)).contains("place of")
            })
        });
    }
}

fn commands(cluster: &Cluster, tap: &Tap) {
    let run = |rounds: &str, words: &str, input: &[u8]| {
        let words: Vec<_> = words.split(' ').collect();
        let out = tap.expect(rounds, || cluster.client(&words, input));
        assert!(out.status.success(), "{words:?}: {}", stderr(&out));
        out
    };
    let sealed = run("GetRoster GetKey KeyState", "encrypt --key public", b"x").stdout;
    let wrapped = run("GetRoster GetKey KeyState | Evaluate", "encrypt --key wraps", b"x");
    assert!(stderr(&wrapped).contains("may use wraps until"), "the grants were read too");
    run("GetRoster GetKey KeyState | Evaluate", "datakey --key wraps", b"");
    run("Evaluate", "decrypt", &wrapped.stdout);
    run("GetRoster GetKey | Evaluate", "derive --key derives --key-version newest", b"x");
    // The first request draws the nonces.
    let signature = run("GetRoster GetKey | Evaluate | Evaluate", "sign --key signs", b"x").stdout;
    let file = cluster.home("signature");
    fs::write(&file, signature).unwrap();
    let verify = format!("verify --key signs --signature {}", file.display());
    run("GetRoster GetKey KeyState", &verify, b"x");
    forget_pins(cluster);
    run("GetRoster GetKey | Evaluate", "decrypt", &sealed);
}

fn transit(cluster: &Cluster, tap: &Tap) {
    for periodic in ["Status", "Changes"] {
        tap.ignore(periodic);
    }
    let plain = json!({ "plaintext": "eA==" });
    let creator = Transit::start(cluster);
    let sealed = ["a", "b", "c"].map(|key| creator.post(&format!("encrypt/{key}"), &plain));
    let sealed = sealed.map(|data| json!({ "ciphertext": data["ciphertext"] }));
    drop(creator);

    let gateway = Transit::start(cluster);
    // The first uses of a gateway also fetch the roster and the mount's marker.
    for _ in 0..2 {
        gateway.post("decrypt/a", &sealed[0]);
    }
    // The states are those of the mount and of two generations.
    tap.expect("GetKey KeyState*3 | Evaluate", || gateway.post("decrypt/b", &sealed[1]));
    tap.expect("Evaluate", || gateway.post("encrypt/b", &plain));
    changes(cluster, tap, &gateway);
    // Without pins, the nodes confirm the holder's orders about the mount and the key.
    forget_pins(cluster);
    tap.expect("GetKey KeyState*3 | Call*6 | Evaluate", || gateway.post("decrypt/c", &sealed[2]));
    // The search for a free name drops its guesses, so the number of its look-ups varies.
    for look_up in ["GetKey", "KeyState"] {
        tap.ignore(look_up);
    }
    tap.expect("Submit | Submit | Call*3", || gateway.post("keys/d", &json!({})));
}

fn changes(cluster: &Cluster, tap: &Tap, gateway: &Transit) {
    let table = fs::read_to_string("cluster/performance/rounds.txt").unwrap();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let (words, rounds) = line.split_once(" =>").unwrap();
        let action = || match words.strip_prefix("POST ") {
            Some(path) => drop(gateway.post(path, &json!({}))),
            None => drop(ok(&cluster.operator(&words.split(' ').collect::<Vec<_>>()))),
        };
        // On a stalled machine the status gives `Testify` up early. Any one pass proves the rounds.
        if words != "cluster status" || (0..3).all(|_| tap.attempt(rounds, action).is_err()) {
            tap.expect(rounds, action);
        }
    }
}

fn forget_pins(cluster: &Cluster) {
    let pins = cluster.home("client").join("pins");
    fs::remove_dir_all(&pins).unwrap();
    fs::create_dir(pins).unwrap();
}

/// A Transit gateway that refreshes no key while the test runs.
struct Transit(Child, SocketAddr);

impl Transit {
    const TOKEN: &str = "0123456789abcdef0123456789abcdef";

    fn start(cluster: &Cluster) -> Self {
        let (token, address) = (cluster.home("token"), reserved_address());
        fs::write(&token, Self::TOKEN).unwrap();
        fs::set_permissions(&token, fs::Permissions::from_mode(0o600)).unwrap();
        let mut command = Command::new(binary("quorate-gateway"));
        command.args(["transit", "--key-prefix", "app/", "--listen", &address.to_string()]);
        command.args(["--key-manager", "transit.token=default"]);
        command.args(["--refresh-ms", "60000", "--timeout-ms", "20000"]);
        command.arg("--home").arg(cluster.home("client")).arg("--token-file").arg(token);
        let mut gateway = Self(command.stdout(Stdio::null()).spawn().unwrap(), address);
        while TcpStream::connect(address).is_err() {
            assert!(gateway.0.try_wait().unwrap().is_none(), "the gateway has ended");
            std::thread::sleep(Duration::from_millis(20));
        }
        gateway
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let (mut stream, body) = (TcpStream::connect(self.1).unwrap(), body.to_string());
        let (token, length) = (Self::TOKEN, body.len());
        let head = format!("Host: localhost\r\nX-Vault-Token: {token}\r\nContent-Length: {length}");
        let request = format!(
            "POST /v1/transit/{path} HTTP/1.1\r\n{head}\r\nConnection: close\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).unwrap();
        let mut reply = String::new();
        stream.read_to_string(&mut reply).unwrap();
        assert!(reply.starts_with("HTTP/1.1 200"), "{path}: {reply}");
        let (_, body) = reply.split_once("\r\n\r\n").unwrap();
        serde_json::from_str::<Value>(body).unwrap()["data"].take()
    }
}

impl Drop for Transit {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
