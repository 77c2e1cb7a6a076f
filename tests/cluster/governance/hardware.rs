//! Operators whose keys are in OpenSSH's agent and in a simulated security key, and a node's key in swtpm.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

use crate::{
    disasters::recovery::{RESTORE_TOGETHER, Reader, appoint_custodians, desk, wipe_servers},
    keys::holders::{assert_has, ends},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_client::Home;
use quorate_crypto::{
    hash::Label,
    ssh::{strings, take_string},
};
use quorate_tests::{Cluster, binary, eventually, left_pending, ok, repository};
use quorate_types::{
    SignedOrder,
    armor::{self, Title},
};
use sha2::{Digest, Sha256};
use std::{
    fs,
    io::{Read, Write},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const CAROL: &str = "operator-3";

#[test]
#[ignore = "ci"]
fn operators_order_and_recover_with_ssh_keys() {
    if Command::new("ssh-keygen").arg("-V").output().is_err() {
        return println!("SKIPPED: OpenSSH is not installed, so nothing was tested with it");
    }
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let desk = Desk::new(&cluster);
    desk.order("key create files --purpose decrypt --client client");
    let ciphertext = cluster.encrypt("files", b"secret");

    // No roster binds a key that cannot sign.
    let bind =
        |key| format!("cluster operator hardware {ALICE} --ssh-key {key}.pub --roster-out next");
    assert_has(&ends(&desk.without_agent(ALICE, &bind("ed25519")), 1), "names no agent");
    assert_has(&ends(&desk.run(ALICE, &bind("absent")), 1), "does not have the key SHA256:");
    desk.is_touched.store(false, Ordering::SeqCst);
    assert_has(&ends(&desk.run(ALICE, &bind("sk")), 1), "without a touch");
    desk.is_touched.store(true, Ordering::SeqCst);

    desk.roster(ALICE, BOB, &format!("hardware {ALICE} --ssh-key sk.pub"));
    desk.roster(BOB, ALICE, &format!("hardware {BOB} --ssh-key ed25519.pub"));
    let shown = ok(&desk.without_agent(ALICE, "cluster show"));
    assert_has(&shown, "operator operator-2 signs with the SSH key SHA256:");
    assert!(!shown.contains(".ssh-"), "{shown}");

    // The identity file, as an earlier release would use it, adds nothing to Bob's signature.
    left_pending(
        &desk.run(BOB, "key create other --purpose decrypt --client client --order-out other"),
    );
    assert_has(&ends(&desk.without_agent(ALICE, "order sign other --yes"), 1), "names no agent");
    sign_with_the_file(&cluster.home(ALICE), &desk.dir.join("other"));
    assert!(!desk.run(BOB, "order submit other").status.success());
    let keys = ok(&desk.run(BOB, "key list"));
    assert!(keys.contains("files") && !keys.contains("other"), "{keys}");

    let custodians = appoint_custodians(&cluster);
    left_pending(&desk.run(ALICE, &format!("{custodians} --order-out backups")));
    left_pending(&desk.run(BOB, "backup sign backups --yes"));
    for line in ["backup submit backups", "backup fetch backup"] {
        ok(&desk.run(BOB, line));
    }
    wipe_servers(&mut cluster);
    let mut reader = Reader::new(&mut cluster, &RESTORE_TOGETHER);
    reader.set("SSH_AUTH_SOCK", desk.socket.to_str().unwrap());
    reader.finish();
    assert_eq!(ok(&cluster.decrypt(&ciphertext)), "secret");

    // Alice signs with her file again, and Carol is replaced by an operator with a P-256 key.
    desk.roster(ALICE, BOB, &format!("hardware {ALICE} --none"));
    ok(&desk.run(CAROL, "operator keygen --dir dora --name dora --ssh-key ecdsa.pub"));
    desk.roster(BOB, ALICE, &format!("replace {CAROL} dora/operator.card"));
    ok(&desk
        .run(CAROL, "operator keygen --dir dora --name dora --roster ../operator-1/roster.json"));
    left_pending(&desk.without_agent(ALICE, "key disable files --order-out last"));
    left_pending(&desk.run("desk/dora", "order sign last --yes"));
    ok(&desk.run("desk/dora", "order submit last"));
    ends(&cluster.decrypt(&ciphertext), 3);
}

#[test]
#[ignore = "ci"]
fn documented_tpm_key_outlasts_power_cuts() {
    if ["swtpm", "tpm2_unseal"].iter().any(|name| Command::new(name).arg("-v").output().is_err()) {
        return println!("SKIPPED: swtpm or tpm2-tools is not installed, so no TPM was tested");
    }
    let page = fs::read_to_string(repository().join("docs/operate/hardware.md")).unwrap();
    let block = |start: &str| {
        let from = page.find(start).unwrap();
        page[from..].split("```").next().unwrap()
    };
    let dir = tempfile::tempdir().unwrap();
    let mut tpm = Tpm::start(dir.path());
    fs::write(dir.path().join("program"), block("command = [\"/usr/bin/tpm2_unseal")).unwrap();
    ok(&tpm.run(
        "chmod 600 program && \"$NODE\" init --home home --kek-file kek --name node-1 \
         --endpoint node-1:7400 --provider Hetzner --home-jurisdiction DE --location DE",
    ));
    for line in block("tpm2_createprimary").lines() {
        // The kernel's resource manager unloads a program's objects, and swtpm has none.
        ok(&tpm.run(&format!("{line} && tpm2_flushcontext --transient-object")));
    }
    let handles = ok(&tpm.run("rm kek ./*.ctx && tpm2_getcap handles-persistent"));
    assert!(!handles.contains("0x81000001"), "the storage root key's handle is taken: {handles}");
    // swtpm locks other keys out at the third cut.
    for _ in 0..5 {
        drop(tpm);
        tpm = Tpm::start(dir.path());
        let checked = tpm.run("\"$NODE\" check-kek --home home --kek-command program");
        assert_has(&ok(&checked), "opens this node");
    }
}

/// A swtpm with its state in a folder. Dropping it cuts its power.
struct Tpm {
    dir: PathBuf,
    process: Child,
}

impl Tpm {
    fn start(dir: &Path) -> Self {
        let mut swtpm = Command::new("swtpm");
        swtpm.args(["socket", "--tpm2", "--flags", "not-need-init,startup-clear"]);
        swtpm.arg("--tpmstate").arg(format!("dir={}", dir.display()));
        for (option, socket) in [("--server", "tpm"), ("--ctrl", "tpm.ctrl")] {
            let _ = fs::remove_file(dir.join(socket));
            swtpm.arg(option).arg(format!("type=unixio,path={}", dir.join(socket).display()));
        }
        let process = swtpm.stderr(Stdio::null()).spawn().unwrap();
        let tpm = Self { dir: dir.to_owned(), process };
        eventually("swtpm", || tpm.run("tpm2_getrandom --hex 1").status.success());
        tpm
    }

    fn run(&self, line: &str) -> Output {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(&self.dir).env("NODE", binary("quorate-node"));
        shell.env("TPM2TOOLS_TCTI", format!("swtpm:path={}", self.dir.join("tpm").display()));
        shell.output().unwrap()
    }
}

impl Drop for Tpm {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn sign_with_the_file(home: &Path, file: &Path) {
    let home = Home::open(home).unwrap();
    let text = fs::read_to_string(file).unwrap();
    let mut order: SignedOrder = armor::read(Title::ORDER, &text).unwrap();
    order.0.sign(&home.identity(None).unwrap(), Label::SIG_ORDER, home.cluster().fingerprint());
    fs::write(file, armor::write(Title::ORDER, &order)).unwrap();
}

/// The folder in which all operators work, with one agent for all their keys.
struct Desk {
    dir: PathBuf,
    agent: Child,
    socket: PathBuf,
    is_touched: Arc<AtomicBool>,
}

impl Desk {
    fn new(cluster: &Cluster) -> Self {
        let dir = desk(cluster);
        let (real, socket) = (dir.join("real"), dir.join("agent"));
        let mut agent = Command::new("ssh-agent");
        let agent = agent.args(["-D", "-a"]).arg(&real).stdout(Stdio::null()).spawn().unwrap();
        let desk = Self { dir, agent, socket, is_touched: Arc::new(true.into()) };
        eventually("the agent", || UnixStream::connect(&real).is_ok());
        let run = |program: &str, args: &[&str]| {
            let mut command = Command::new(program);
            ok(&command
                .args(args)
                .current_dir(&desk.dir)
                .env("SSH_AUTH_SOCK", &real)
                .output()
                .unwrap());
        };
        for (file, kind) in
            [("ed25519", "ed25519"), ("ecdsa", "ecdsa"), ("absent", "ed25519"), ("chip", "ecdsa")]
        {
            run("ssh-keygen", &["-q", "-N", "", "-t", kind, "-f", file]);
        }
        run("ssh-add", &["ed25519", "ecdsa", "chip"]);
        let line = fs::read_to_string(desk.dir.join("chip.pub")).unwrap();
        let chip = STANDARD.decode(line.split(' ').nth(1).unwrap()).unwrap();
        let key = SecurityKey { real, chip, is_touched: desk.is_touched.clone() };
        fs::write(desk.dir.join("sk.pub"), format!("{SK} {}\n", STANDARD.encode(key.blob())))
            .unwrap();
        let listener = UnixListener::bind(&desk.socket).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map(Result::unwrap) {
                let answer = key.answer(&receive(&mut stream));
                stream.write_all(&strings(&[&answer])).unwrap();
            }
        });
        desk
    }

    fn command(&self, home: &str, line: &str) -> Command {
        let mut command = Command::new(binary("quorate"));
        command.arg("--home").arg(self.dir.with_file_name(home)).args(line.split(' '));
        command.current_dir(&self.dir).env_remove("SSH_AUTH_SOCK");
        command
    }

    fn run(&self, home: &str, line: &str) -> Output {
        self.command(home, line).env("SSH_AUTH_SOCK", &self.socket).output().unwrap()
    }

    fn without_agent(&self, home: &str, line: &str) -> Output {
        self.command(home, line).output().unwrap()
    }

    fn order(&self, line: &str) {
        left_pending(&self.run(ALICE, &format!("{line} --order-out order")));
        left_pending(&self.run(BOB, "order sign order --yes"));
        ok(&self.run(BOB, "order submit order"));
    }

    fn roster(&self, first: &str, second: &str, change: &str) {
        left_pending(
            &self.run(first, &format!("cluster operator {change} --yes --roster-out next")),
        );
        left_pending(&self.run(second, "cluster sign next --yes"));
        ok(&self.run(second, "cluster submit next"));
        fs::remove_file(self.dir.join("next")).unwrap();
    }
}

impl Drop for Desk {
    fn drop(&mut self) {
        let _ = self.agent.kill();
        let _ = self.agent.wait();
    }
}

/// An agent that passes requests to the real one, and offers the key `chip` as a security key.
struct SecurityKey {
    real: PathBuf,
    chip: Vec<u8>,
    is_touched: Arc<AtomicBool>,
}

const SK: &str = "sk-ecdsa-sha2-nistp256@openssh.com";

impl SecurityKey {
    fn blob(&self) -> Vec<u8> {
        let mut fields = &self.chip[..];
        take_string(&mut fields);
        [&strings(&[SK.as_bytes()])[..], fields, &strings(&[b"ssh:"])].concat()
    }

    fn answer(&self, request: &[u8]) -> Vec<u8> {
        let mut rest = &request[1..];
        let Some(key) = take_string(&mut rest) else {
            let mut list = self.ask(request);
            list[4] += 1;
            return [list, strings(&[&self.blob(), b""])].concat();
        };
        if key != self.blob() {
            return self.ask(request);
        }
        let state = [u8::from(self.is_touched.load(Ordering::SeqCst)), 0, 0, 0, 9];
        let data = Sha256::digest(take_string(&mut rest).unwrap());
        let data = [&Sha256::digest(b"ssh:")[..], &state, &data[..]].concat();
        let answer = self.ask(&[&request[..1], &strings(&[&self.chip, &data]), &[0; 4]].concat());
        let mut signature = take_string(&mut &answer[1..]).unwrap();
        take_string(&mut signature);
        let signature = [&strings(&[SK.as_bytes()])[..], signature, &state].concat();
        [&answer[..1], &strings(&[&signature])].concat()
    }

    fn ask(&self, request: &[u8]) -> Vec<u8> {
        let mut stream = UnixStream::connect(&self.real).unwrap();
        stream.write_all(&strings(&[request])).unwrap();
        receive(&mut stream)
    }
}

fn receive(stream: &mut UnixStream) -> Vec<u8> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut message = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut message).unwrap();
    message
}
