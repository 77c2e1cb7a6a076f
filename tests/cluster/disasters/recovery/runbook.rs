//! The runbook's symptoms, in a cluster of five nodes and three operators. The client keeps its pins
//! and is given no file.

use super::{
    PLAINTEXT, Reader, appoint_custodians, assert_opens, desk, file, quorate, restrictions,
    route::{self, BAD_RELEASE, ONE_DISK, RESCUE, RESTORE, ROUTES},
    wait_for_quarantine, wipe_servers,
};
use crate::{
    installation::deployment::{console_steps, sections},
    keys::holders::{assert_has, copy, ends},
    membership::founding::GUIDED_RECOVERIES,
};
use quorate_tests::{Cluster, left_pending, ok, stderr};
use rustix::process::{Signal, kill_process};
use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::Duration,
};

const ALICE: &str = "operator-1";
const BOB: &str = "operator-2";
const SIGNING_SUITES: [&str; 4] = ["frost-ed25519", "ecdsa-p256", "ecdsa-secp256k1", RSA];
const RSA: &str = "rsa-2048";
const WRONG_DIGITS: &str = "0123456789abcdef";
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const NO_QUORUM: i32 = 4;
/// The longest wait for an event, also on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(120);

#[test]
fn every_command_is_on_some_route() {
    let steps = ROUTES.iter().flat_map(|route| route.steps());
    let steps = steps.chain(sections(&route::page(), &GUIDED_RECOVERIES));
    let followed: BTreeSet<String> = steps.map(|step| route::line(&step)).collect();
    let printed = console_steps(&route::page()).iter().map(route::line).collect();
    assert_eq!(followed, printed);
}

#[test]
#[ignore = "long"]
fn one_lost_disk_needs_no_recovery() {
    let (mut cluster, ciphertext) = cluster_with_data();
    cluster.kill(3);
    fs::remove_dir_all(cluster.home("node-3")).unwrap();
    let guide = Reader::new(&mut cluster, &ONE_DISK).stop_after("recovery plan");
    assert_has(&guide, "No recovery is needed");
    assert_has(&guide, "quorate cluster replace");

    let (card, roster) = (cluster.new_node(3, "node-3b"), file(&cluster, "next.roster"));
    let replace = format!("cluster replace 3 --node-file {} --roster-out {roster}", card.display());
    left_pending(&quorate(&cluster, ALICE, &replace));
    left_pending(&quorate(&cluster, BOB, &format!("cluster sign {roster} --yes")));
    ok(&quorate(&cluster, ALICE, &format!("cluster submit {roster}")));
    cluster.give_roster("node-3b");
    cluster.start_node_in(3, "node-3b");
    cluster.wait_until_serving();
    order(&cluster, "cluster apply");
    cluster.kill(1);
    cluster.kill(2);
    assert_opens(&cluster, &ciphertext);
}

#[test]
#[ignore = "ci"]
fn bad_release_needs_only_a_restart() {
    let (mut cluster, ciphertext) = cluster_with_data();
    (1..=5).for_each(|node| cluster.kill(node));
    assert!(!cluster.decrypt(&ciphertext).status.success());
    Reader::new(&mut cluster, &BAD_RELEASE).finish();
    cluster.wait_until_serving();
    assert_opens(&cluster, &ciphertext);
}

#[test]
#[ignore = "long"]
fn older_copies_replace_three_lost_disks() {
    let (mut cluster, ciphertext) = cluster_with_data();
    restrictions::restrict(&cluster);
    (3..=5).for_each(|node| snapshot(&cluster, node));
    order(&cluster, "key rotate files");
    let lost = cluster.encrypt("files", PLAINTEXT.as_bytes());
    assert_opens(&cluster, &lost);
    (3..=5).for_each(|node| roll_back(&mut cluster, node));

    let mut reader = Reader::new(&mut cluster, &RESCUE);
    let guide = reader.stop_after("recovery plan");
    assert_has(&guide, "quorate recovery lead");
    assert_has(&guide, "quorate-node recovery prepare");
    reader.stop_before("recovery plan offers");
    let report = ends(&reader.attempt().output().unwrap(), USAGE);
    assert_has(&report, "LOST, unless more shares turn up: files version 2 (2 of 3 shares)");
    reader.add_option("recovery plan", "--accept-lost-keys");
    reader.add_option("recovery sign", "--accept-lost-keys");

    reader.stop_before("recovery sign");
    let codes = format!("{WRONG_DIGITS}{}", &reader.variable("CODES")[WRONG_DIGITS.len()..]);
    let refusal = refused_attempt(&reader, "CODES", &codes);
    assert_has(&refusal, "none of the given codes is that of node-1");
    reader.stop_before("recovery deal");
    let identity = reader.cluster.home("node-1/identity.key");
    let unretired = fs::read(&identity).unwrap();
    fs::write(reader.cluster.home("node-1/frozen"), "").unwrap();
    let refusal = refused_attempt(&reader, "RECOVERY", WRONG_DIGITS);
    assert_has(&refusal, "nothing was dealt");
    assert_eq!(fs::read(&identity).unwrap(), unretired);

    assert_has(&reader.stop_after("recovery deal"), "has frozen every key");
    fs::remove_file(reader.cluster.home("node-1.new/frozen")).unwrap();
    reader.stop_before("systemctl start");
    for node in [1, 5] {
        let (home, cluster) = (format!("node-{node}.old"), &mut *reader.cluster);
        cluster.start_node_in(node, &home);
        assert!(!cluster.wait_for_end(node, PATIENCE).success());
        assert_has(&fs::read_to_string(cluster.log(&home)).unwrap(), "never serves again");
    }
    reader.stop_before("recovery run");
    let confirm = format!("recovery confirm {} --yes", file(reader.cluster, "recovery"));
    let early = quorate(reader.cluster, ALICE, &confirm);
    assert!(!early.status.success());
    assert_has(&stderr(&early), "run `quorate recovery run`");
    assert_has(&reader.stop_after("bob: quorate recovery confirm"), "KEEP every old disk");
    reader.finish();

    restrictions::assert_rules_are_back(&cluster);
    let [freeze] = &restrictions::freezes(&cluster)[..] else { panic!("not one lasting freeze") };
    order(&cluster, &format!("freeze lift {freeze}"));

    assert_opens(&cluster, &ciphertext);
    assert!(!cluster.decrypt(&lost).status.success());
    assert_opens(&cluster, &cluster.encrypt("files", PLAINTEXT.as_bytes()));
    assert_administrable(&cluster, &ciphertext);
    // That rotation has skipped the number of the lost version.
    let shown = ok(&quorate(&cluster, ALICE, "--output json key show files")).replace(' ', "");
    assert_has(&shown, r#""version":3"#);
    assert_has(&stderr(&cluster.decrypt(&lost)), "version 2");
}

#[test]
#[ignore = "long"]
fn hot_snapshots_bring_back_no_revoked_client() {
    let (mut cluster, ciphertext) = cluster_with_data();
    admit_leaver(&cluster, &ciphertext);
    for node in 1..=5 {
        snapshot(&cluster, node);
        // Peers learn of a restart at once, so later snapshots prove that this one is old.
        cluster.stop(node);
        cluster.start_node(node);
        cluster.wait_until_serving();
    }
    order(&cluster, "client revoke leaver --yes");
    cluster.stop_coordinator();
    (1..=5).for_each(|node| roll_back(&mut cluster, node));
    (1..=5).for_each(|node| cluster.start_node(node));
    cluster.start_coordinator();
    wait_for_quarantine(&cluster, 3);
    assert!(!cluster.decrypt(&ciphertext).status.success());

    let mut reader = Reader::new(&mut cluster, &RESCUE);
    // Bob has submitted the revocation. Alice's copy has only her own signature.
    reader.stays_unconfirmed = true;
    let plan = reader.stop_after("recovery plan offers");
    assert_has(&plan, "you signed this withdrawal");
    assert!(!plan.contains("the nodes lack it"), "{plan}");
    assert_has(&reader.stop_after("recovery sign"), "withdrawals that the plan lacks");
    let first = reader.stop_after("recovery confirm");
    assert_has(&first, "the nodes lack it: repeat it");
    assert_has(&first, "for a withdrawal that the nodes lack: files");
    assert!(!first.contains("erases"), "{first}");
    assert_has(&reader.stop_after("recovery confirm"), "withdrawals found since the plan");
    assert_has(&ends(&reader.cluster.decrypt(&ciphertext), REFUSED), "disabled");
    let again = format!("recovery confirm {} --yes", file(reader.cluster, "recovery"));
    assert_has(&ok(&quorate(reader.cluster, ALICE, &again)), "1 key is enabled");
    assert_leaver_is_out(reader.cluster, &ciphertext);
    reader.finish();
    assert_administrable(&cluster, &ciphertext);
}

#[test]
#[ignore = "long"]
fn paper_and_backup_outlast_ransomware() {
    let (mut cluster, first) = cluster_with_data();
    admit_leaver(&cluster, &first);
    order(&cluster, &appoint_custodians(&cluster));
    // After the cooling-off is set, a mandate would only wait.
    restrictions::back_up_mandate(&cluster);
    let freeze = restrictions::restrict(&cluster);
    order(&cluster, "client revoke leaver --yes");
    let suites = Suites::create(&cluster);
    order(&cluster, "key rotate files");
    snapshot_backup(&cluster);
    let second = cluster.encrypt("files", PLAINTEXT.as_bytes());
    order(&cluster, "share refresh --all");
    [&first, &second].into_iter().for_each(|ciphertext| assert_opens(&cluster, ciphertext));
    let fingerprint = reduce_operators_to_paper(&cluster);
    wipe_servers(&mut cluster);

    let mut reader = Reader::new(&mut cluster, &RESTORE);
    reader.set("FINGERPRINT", &fingerprint);
    reader.stop_before("custodian deal");
    assert_has(&refused_attempt(&reader, "RECOVERY", WRONG_DIGITS), "nothing is dealt");
    reader.stop_before("recovery run");
    interrupt(reader.cluster, reader.attempt());
    assert_has(&reader.stop_after("recovery run"), "9 key versions are back");
    assert_has(&ends(&reader.cluster.decrypt(&first), REFUSED), "disabled");
    let confirm = format!("recovery confirm {} --yes", file(reader.cluster, "recovery"));
    let mistyped = quorate(reader.cluster, ALICE, &format!("{confirm} --drop {WRONG_DIGITS}"));
    assert!(!mistyped.status.success());
    assert_has(&stderr(&mistyped), "no restriction");
    reader.add_option("alice: quorate recovery confirm", &format!("--drop {freeze}"));
    let review = reader.stop_after("recovery confirm");
    for part in ["DROPPED", "burglary", "keys under shop/"] {
        assert_has(&review, part);
    }
    assert!(!review.contains("it acts at once, until"), "{review}");
    assert_has(&review, "has refreshed: rsa-2048");
    assert_old_copies_count(reader.cluster, true);
    // Bob's signature completes the keys' orders, but he has not dropped the freeze.
    assert_has(&ends(&reader.attempt().output().unwrap(), NO_QUORUM), "no key is enabled before");
    assert_has(&ends(&reader.cluster.decrypt(&first), REFUSED), "disabled");
    let listed = ok(&quorate(reader.cluster, BOB, "--output json freeze list"));
    let listed: serde_json::Value = serde_json::from_str(&listed).unwrap();
    let mut freezes = listed["freezes"].as_array().unwrap().iter();
    let proposed = freezes.find_map(|freeze| freeze["order"].as_str()).unwrap();
    ok(&quorate(reader.cluster, BOB, &format!("freeze lift {proposed}")));
    reader.add_option("bob: quorate recovery confirm", &format!("--drop {freeze}"));
    // His first attempt has completed the signatures for the refresh.
    assert!(!reader.stop_after("recovery confirm").contains("RSA pieces come back"));
    assert_old_copies_count(reader.cluster, false);
    reader.finish();

    restrictions::assert_rules_are_back(&cluster);
    assert_eq!(restrictions::freezes(&cluster), [""; 0]);
    assert_opens(&cluster, &second);
    suites.assert_unchanged(&cluster);
    assert_leaver_is_out(&cluster, &first);
    stop_backups(&cluster);
    assert_administrable(&cluster, &first);
}

/// Checks whether the status and `who-owns` report RSA pieces that have come back unchanged.
fn assert_old_copies_count(cluster: &Cluster, is_expected: bool) {
    for line in ["cluster status".to_owned(), format!("who-owns {RSA}")] {
        let report = String::from_utf8(quorate(cluster, ALICE, &line).stdout).unwrap();
        assert_eq!(report.contains("count back to the founding"), is_expected, "{line}: {report}");
    }
}

/// What a client has of the keys that do not decrypt directly.
struct Suites {
    wrapped: Vec<u8>,
    derived: String,
    public_keys: [String; 4],
}

impl Suites {
    fn create(cluster: &Cluster) -> Self {
        for purpose in ["wrap", "derive"] {
            order(cluster, &format!("key create {purpose} --purpose {purpose} --client client"));
        }
        for suite in SIGNING_SUITES.into_iter().filter(|suite| *suite != RSA) {
            order(cluster, &format!("key create {suite} --suite {suite} --client client"));
        }
        create_rsa(cluster);
        Self {
            wrapped: cluster.encrypt("wrap", PLAINTEXT.as_bytes()),
            derived: derive(cluster),
            public_keys: public_keys(cluster),
        }
    }

    fn assert_unchanged(&self, cluster: &Cluster) {
        assert_opens(cluster, &self.wrapped);
        assert_eq!(derive(cluster), self.derived);
        assert_eq!(public_keys(cluster), self.public_keys);
        for key in SIGNING_SUITES {
            let (message, signature) = (PLAINTEXT.as_bytes(), file(cluster, &format!("{key}.sig")));
            // On a busy machine the pairing of ECDSA signers outlasts a call, and the next continues it.
            let sign = || cluster.client(&["sign", "--key", key, "--out", &signature], message);
            let is_final = |out: &std::process::Output| out.status.code() != Some(4);
            ok(&(1..12).map(|_| sign()).find(is_final).unwrap_or_else(sign));
            ok(&cluster.client(&["verify", "--key", key, "--signature", &signature], message));
        }
    }
}

/// Creates an RSA key. Only alice's command has it, so that waits for bob's signature.
fn create_rsa(cluster: &Cluster) {
    let create = ["key", "create", RSA, "--suite", RSA, "--client", "client"];
    let mut alice = cluster.start_quorate(ALICE, &create);
    let mut said = BufReader::new(alice.stderr.take().unwrap()).lines().map(Result::unwrap);
    let proposal = |line: String| Some(line.split_once("quorate order approve ")?.1.to_owned());
    let id = said.find_map(proposal).expect("alice proposes the key");
    left_pending(&quorate(cluster, BOB, &format!("order approve {id} --yes")));
    let rest: Vec<String> = said.collect();
    assert!(alice.wait_with_output().unwrap().status.success(), "{rest:?}");
}

fn derive(cluster: &Cluster) -> String {
    ok(&cluster.client(
        &["derive", "--key", "derive", "--key-version=1", "--encoding", "hex"],
        b"alice@example.org",
    ))
}

fn public_keys(cluster: &Cluster) -> [String; 4] {
    SIGNING_SUITES.map(|key| ok(&quorate(cluster, "client", &format!("key show {key} --pem"))))
}

/// Starts a cluster with the key `files`, and returns a ciphertext that the client has opened.
fn cluster_with_data() -> (Cluster, Vec<u8>) {
    let cluster = Cluster::of(5).threshold(3).operators(3).start();
    order(&cluster, "key create files --purpose decrypt --client client");
    let ciphertext = cluster.encrypt("files", PLAINTEXT.as_bytes());
    assert_opens(&cluster, &ciphertext);
    (cluster, ciphertext)
}

/// Has alice write orders, and bob sign and submit them.
pub(super) fn order(cluster: &Cluster, command: &str) {
    ok(&submit(cluster, command));
}

/// Does [`order`], and returns the result of the submission.
pub(super) fn submit(cluster: &Cluster, command: &str) -> std::process::Output {
    let folder = tempfile::tempdir().unwrap();
    let orders = folder.path().join("orders").display().to_string();
    left_pending(&quorate(cluster, ALICE, &format!("{command} --order-out {orders}")));
    left_pending(&quorate(cluster, BOB, &format!("order sign {orders} --yes")));
    quorate(cluster, BOB, &format!("order submit {orders}"))
}

/// Ends the backups that a recovery has paused, and which prevent new keys until then.
pub(super) fn stop_backups(cluster: &Cluster) {
    super::backup_contents::decide(cluster, "backup stop", &[ALICE, BOB]);
}

/// Adds the client `leaver`, which can use `files`.
pub(super) fn admit_leaver(cluster: &Cluster, ciphertext: &[u8]) {
    let [home, roster] = ["leaver", "client/roster.json"].map(|name| cluster.home(name));
    let (home, roster) = (home.display(), roster.display());
    let keygen = format!("client keygen --name leaver --dir {home} --roster {roster}");
    let printed = ok(&quorate(cluster, "leaver", &keygen));
    order(cluster, &format!("client add leaver {}", printed.lines().next().unwrap()));
    order(cluster, "key grant files --client leaver");
    assert_eq!(ok(&cluster.quorate("leaver", &["decrypt"], ciphertext)), PLAINTEXT);
}

fn assert_leaver_is_out(cluster: &Cluster, ciphertext: &[u8]) {
    // With the new roster it finds the cluster, so the refusal is about its access.
    cluster.give_roster("leaver");
    let refusal = ends(&cluster.quorate("leaver", &["decrypt"], ciphertext), REFUSED);
    assert!(!refusal.contains("disabled"), "{refusal}");
}

/// Copies the home of a running node.
pub(super) fn snapshot(cluster: &Cluster, node: u16) {
    cluster.freeze(node);
    copy(cluster, &format!("node-{node}"), &format!("snapshot-{node}"));
    cluster.thaw(node);
}

/// Copies the coordinator's folder as it is now. `backup fetch` would let it catch up first.
fn snapshot_backup(cluster: &Cluster) {
    kill_process(cluster.coordinator_pid(), Signal::STOP).unwrap();
    copy(cluster, "coordinator/backup", "desk/backup");
    kill_process(cluster.coordinator_pid(), Signal::CONT).unwrap();
}

/// Kills a node, and replaces its home with its snapshot.
fn roll_back(cluster: &mut Cluster, node: u16) {
    cluster.kill(node);
    copy(cluster, &format!("snapshot-{node}"), &format!("node-{node}"));
}

/// Prints the pages of alice and bob, and deletes all operators' homes. Returns the fingerprint on
/// the pages.
fn reduce_operators_to_paper(cluster: &Cluster) -> String {
    for (home, page) in [(ALICE, "alice.page"), (BOB, "bob.page")] {
        ok(&quorate(cluster, home, &format!("operator backup --out {}", file(cluster, page))));
    }
    for home in [ALICE, BOB, "operator-3"] {
        fs::remove_dir_all(cluster.home(home)).unwrap();
    }
    let page = fs::read_to_string(file(cluster, "alice.page")).unwrap();
    page.lines().find_map(|line| line.strip_prefix("fingerprint")).unwrap().trim().to_owned()
}

/// Runs the next line with a wrong variable, checks that it fails and adds no file to the recovery,
/// and returns its output.
fn refused_attempt(reader: &Reader<'_>, variable: &str, value: &str) -> String {
    let files = || fs::read_dir(desk(reader.cluster).join("recovery")).unwrap().count();
    let before = files();
    let output = reader.attempt().env(variable, value).output().unwrap();
    let printed = stderr(&output);
    assert!(!output.status.success(), "{printed}");
    assert_eq!(files(), before, "{printed}");
    printed
}

/// Kills `recovery run` when the nodes have their orders, and shares begin to move.
fn interrupt(cluster: &Cluster, mut run: Command) {
    let mut log = cluster.tail("node-1");
    let mut run = run.stdout(Stdio::null()).spawn().unwrap();
    let order = log.wait_for(&["applied an order", "reshare"], PATIENCE);
    run.kill().unwrap();
    run.wait().unwrap();
    assert!(order.is_some(), "the run has delivered no order to move shares");
}

/// Checks that a recovered cluster is an ordinary one.
fn assert_administrable(cluster: &Cluster, ciphertext: &[u8]) {
    order(cluster, "key rotate files");
    assert_opens(cluster, &cluster.encrypt("files", PLAINTEXT.as_bytes()));
    assert_opens(cluster, ciphertext);
    assert_has(&ok(&quorate(cluster, ALICE, "audit verify")), "all 5 logs are verified");
    assert_has(&ok(&quorate(cluster, ALICE, "cluster status")), "5 serve");
    assert_has(&ok(&quorate(cluster, "client", "who-owns files")), "to use it through its nodes");
}
