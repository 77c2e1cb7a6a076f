//! Founding, renewal and recovery through a relay, by the commands of their pages.

#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of `#[test]` functions")]

mod codes;
mod dialogue;
mod faults;
mod interruptions;
mod leading;
mod proxy;
pub(crate) mod reader;
mod releases;
mod replacement;
mod runbooks;
mod small_team;
mod team;

use self::reader::Reader;
use crate::{
    installation::deployment::{INSTALL, NODES, USE, page, sections},
    keys::holders::assert_has,
};

const FOUND: &str = "2. Bootstrap the cluster";
const START: &str = "3. Start the servers";
const MAKE_SAFE: &str = "4. Enable backups, share refresh and the time lock";
const FIRST_KEY: &str = "5. Create the first key";
/// The sections of `docs/operate/deployment.md` that only these tests follow.
pub(crate) const GUIDED_FOUNDING: [&str; 4] = [FOUND, START, MAKE_SAFE, FIRST_KEY];

const THREE_DISKS: &str = "Three disks are lost";
const RANSOMWARE: &str = "Ransomware";
/// The sections of `docs/recover/disaster-recovery.md` that these tests follow.
pub(crate) const GUIDED_RECOVERIES: [&str; 2] = [THREE_DISKS, RANSOMWARE];

const MOST_FOUNDING_COMMANDS: usize = 30;
const MOST_RECOVERY_COMMANDS: usize = 20;
const OTHERS: [&str; 8] =
    ["alice", "bob", "carol", "dave", "erin", "frank", "shop", "coordinator-3"];
const MANDATE: &str = "[mandates.\"shop/\"]\nclient = \"shop\"\nquota = 10\n";
/// The exit code of a check that has findings.
const FINDINGS: i32 = 6;

#[test]
#[ignore = "ci"]
fn pages_found_renew_and_recover_a_cluster() {
    let Some(mut reader) = found_with_data() else { return };
    assert_later_operator_gets_the_settings(&reader);
    reader.must("alice", &format!("printf '{MANDATE}' >>cluster.toml"));
    apply_until_empty(&reader);

    reader.follow(sections(&page("operate/identity-rotation"), &["Rotate a node's identity"]));
    assert_decrypts(&reader);
    // The renewal has signed the mandate anew, which may still cool off.
    let plan = reader.must("alice", "quorate plan");
    assert!(!plan.contains("to propose this"), "{plan}");
    reader.repeat("alice", "quorate plan --check", |code, _| code == 0);

    fetch_backup(&reader);
    NODES[..3].iter().for_each(|node| wipe(&mut reader, node, "quorate-node"));
    assert_ne!(reader.run("shop", "quorate decrypt invoice.qrt").0, 0);
    reader.take_counts();
    let runbook = page("recover/disaster-recovery");
    reader.follow_until(sections(&runbook, &[THREE_DISKS]), "quorate apply");
    assert_decrypts(&reader);
    let (code, lacking) = reader.run("alice", "quorate plan --check");
    assert_eq!(code, FINDINGS, "{lacking}");
    ["shop/", "invoices"].iter().for_each(|part| assert_has(&lacking, part));
    reader.finish();
    let (commands, _) = reader.take_counts();
    assert!(commands <= MOST_RECOVERY_COMMANDS, "{commands}");
    assert_has(&runbook, &format!("**{commands} commands**"));

    reader.repeat("alice", "quorate plan", |code, text| {
        code == 0 && !text.contains("shop/") && !text.contains("invoices")
    });
    assert_has(&reader.must("alice", "quorate plan"), "each custodian makes a new seed");
    replace_seeds(&reader);
    apply_until_empty(&reader);
    reader.repeat("alice", "quorate doctor --check", |code, _| code == 0);
    reader.must("shop", "quorate key create shop/a --purpose decrypt");
}

#[test]
#[ignore = "long"]
fn new_coordinator_relays_a_restore() {
    let Some(mut reader) = found_with_data() else { return };
    fetch_backup(&reader);
    NODES.iter().for_each(|node| wipe(&mut reader, node, "quorate-node"));
    for coordinator in ["coordinator-1", "coordinator-2"] {
        wipe(&mut reader, coordinator, "quorate-coordinator");
    }
    reader.must("coordinator-3", "apt install ./quorate-coordinator_*.deb");
    // A spare custodian joins when the leader has stopped collecting, and must not wait for a receipt.
    let runbook = page("recover/disaster-recovery")
        .replace("--custodian erin", "--custodian erin --custodian frank")
        .replace("shop$ scp", "frank$ quorate join $INVITATION\nshop$ scp");
    reader.follow(sections(&runbook, &[RANSOMWARE]));
    assert_decrypts(&reader);
    assert_has(&reader.must("bob", "quorate cluster status"), "coordinator-3");
}

/// Follows the founding page, and checks its counts.
fn found_with_data() -> Option<Reader> {
    let (mut reader, page) = (Reader::new(&OTHERS)?, page("operate/deployment"));
    reader.follow(sections(&page, &[INSTALL]));
    reader.take_counts();
    reader.follow(sections(&page, &[FOUND, START]));
    reader.repeat("alice", "quorate cluster status", |_, text| text.contains("5 serve"));
    let (code, diagnosis) = reader.run("alice", "quorate doctor --check");
    assert_eq!(code, FINDINGS, "{diagnosis}");
    assert_has(&diagnosis, "no backup");
    for operator in ["alice", "bob"] {
        shorten_wait(&reader, operator);
    }
    reader.follow(sections(&page, &[MAKE_SAFE]));
    let (commands, prompts) = reader.take_counts();
    assert!(commands <= MOST_FOUNDING_COMMANDS, "{commands}");
    let counts = format!("**{commands} commands and {prompts} prompts**");
    assert!(page.contains(&counts), "the page does not say {counts}");
    add_first_key(&mut reader, &page);
    Some(reader)
}

/// Nodes count a wait by their running time, so no clock of a test can skip it.
fn shorten_wait(reader: &Reader, operator: &str) {
    // Without the quotation marks, the pattern can also match the base64 of a custodian's card.
    reader.must(operator, r#"grep '"48h"' cluster.toml && sed -i 's/"48h"/"2s"/' cluster.toml"#);
}

fn add_first_key(reader: &mut Reader, page: &str) {
    reader.follow_until(sections(page, &[FIRST_KEY]), "quorate apply");
    let (_, key) = reader.keys.last().unwrap().split_once('=').unwrap();
    let (tables, _) = page.split_once("```toml\n").unwrap().1.split_once("```").unwrap();
    let tables = tables.replace("KEY", key);
    let edit =
        format!(r"sed -i '/^\[clients\]/d' cluster.toml; printf '\n{tables}' >>cluster.toml");
    reader.must("alice", &edit);
    reader.follow(sections(page, &[USE]));
}

/// Has both operators apply alice's file, and waits out the cooling-off.
fn apply_until_empty(reader: &Reader) {
    reader.must("bob", "scp alice:cluster.toml .");
    for (operator, codes) in [("alice", &[9][..]), ("bob", &[0, 8])] {
        let (code, text) = reader.run(operator, "quorate apply --yes");
        assert!(codes.contains(&code), "{operator}: {code}\n{text}");
    }
    reader.repeat("alice", "quorate plan --check", |code, _| code == 0);
}

/// Puts the cards of new seeds into alice's file.
fn replace_seeds(reader: &Reader) {
    let file = reader.must("alice", "cat cluster.toml");
    let mut parts: Vec<String> = file.split("'''").map(str::to_owned).collect();
    let custodians = [("dave", "IS"), ("erin", "NZ"), ("frank", "JP")];
    for (card, (name, place)) in parts.iter_mut().skip(1).step_by(2).zip(custodians) {
        let keygen = format!("custodian keygen --name {name} --jurisdiction {place} --out card");
        reader.must(name, &format!("quorate {keygen}"));
        *card = format!("\n{}", reader.must(name, "cat card"));
    }
    reader.must("alice", &format!("cat >cluster.toml <<'END'\n{}\nEND", parts.join("'''")));
}

fn assert_later_operator_gets_the_settings(reader: &Reader) {
    reader.must(
        "bob",
        "quorate operator keygen --dir later --name gil --roster .quorate/roster.json",
    );
    let settings = reader.must("bob", "cat later/quorate.toml");
    assert_eq!(settings, reader.must("alice", "cat .quorate/quorate.toml"));
    assert_has(&settings, "threshold = 3");
}

/// Does what a daily job does.
fn fetch_backup(reader: &Reader) {
    reader.must("alice", "quorate backup status --wait && quorate backup fetch backup");
}

fn wipe(reader: &mut Reader, machine: &str, unit: &str) {
    reader.machines.stop(machine, unit).unwrap();
    reinstall(reader, machine, unit);
}

/// Leaves a machine as its package's installation does.
fn reinstall(reader: &Reader, machine: &str, unit: &str) {
    reader.must(machine, "rm -rf /var/lib/quorate-* /etc/quorate /usr/local/bin/*");
    reader.must(machine, &format!("apt install ./{unit}_*.deb"));
}

fn assert_decrypts(reader: &Reader) {
    assert_has(&reader.must("shop", "quorate decrypt invoice.qrt"), "invoice 42: 1,200 EUR");
}
