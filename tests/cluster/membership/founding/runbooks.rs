//! The commands of `docs/recover/runbooks.md`, on the cluster that the deployment guide sets up.

use super::{Reader, assert_decrypts, found_with_data, reinstall, wipe};
use crate::{
    installation::deployment::{Step, console_steps, page, sections},
    keys::holders::assert_has,
};

const PAGE: &str = "recover/runbooks";
const COMPROMISED_NODE: &str = "Compromised node";
const COMPROMISED_CLIENT: &str = "Compromised client";
const STOLEN_KEYS: &str = "Stolen operator keys";
const REPLACEMENT: &str = "Replace a node";
const WITH_FILES: &str = "Replace a node with files";
const OUTAGE: &str = "Node back after an outage";
const LOST_COORDINATORS: &str = "Every coordinator is lost";

#[test]
fn every_runbook_command_is_followed() {
    let followed = [
        COMPROMISED_NODE,
        COMPROMISED_CLIENT,
        STOLEN_KEYS,
        REPLACEMENT,
        WITH_FILES,
        OUTAGE,
        LOST_COORDINATORS,
    ];
    assert_eq!(followed.into_iter().flat_map(steps).count(), console_steps(&page(PAGE)).len());
}

#[test]
#[ignore = "long"]
fn incident_runbooks_work_as_printed() {
    let Some(mut reader) = found_with_data() else { return };
    compromise_a_node(&mut reader);
    lose_a_node(&mut reader);
    miss_a_refresh(&mut reader);
    lose_the_coordinators(&mut reader);

    reader.follow(steps(STOLEN_KEYS));
    assert_decrypts(&reader);
    reader.follow(steps(COMPROMISED_CLIENT));
    assert_has(&reader.must("alice", "quorate client list"), "revoked");
}

fn compromise_a_node(reader: &mut Reader) {
    let mut containment = steps(COMPROMISED_NODE);
    let clean_up = containment.iter().position(|step| step.command.contains("freeze lift"));
    let rest = containment.split_off(clean_up.unwrap());
    reader.follow(containment);
    assert_decrypts(reader);
    reinstall(reader, "node-3", "quorate-node");
    reader.take_counts();
    reader.follow(steps(REPLACEMENT));
    assert_has(&page(PAGE), &format!("**{} commands** and no files", reader.take_counts().0));
    reader.follow(rest);
    wait_for_all_shares(reader);
}

fn lose_a_node(reader: &mut Reader) {
    wipe(reader, "node-3", "quorate-node");
    reader.follow(steps(WITH_FILES));
    wait_for_all_shares(reader);
}

fn miss_a_refresh(reader: &mut Reader) {
    reader.follow(console_steps(
        "```console\n\
         node-3# systemctl stop quorate-node\n\
         alice$ quorate share refresh invoices --allow-absent 1 # exits with 9\n\
         bob$ quorate order approve $ORDER\n\
         node-3# systemctl start quorate-node\n\
         alice$ quorate cluster status\n\
         3 node-3 NO serving",
    ));
    reader.follow(steps(OUTAGE));
    wait_for_all_shares(reader);
}

fn lose_the_coordinators(reader: &mut Reader) {
    for coordinator in ["coordinator-1", "coordinator-2"] {
        reader.machines.stop(coordinator, "quorate-coordinator").unwrap();
    }
    reader.must("coordinator-3", "apt install ./quorate-coordinator_*.deb");
    reader.follow(steps(LOST_COORDINATORS));
    reader.repeat("shop", "quorate decrypt invoice.qrt", |code, _| code == 0);
}

fn wait_for_all_shares(reader: &Reader) {
    reader.repeat("alice", "quorate share status", |code, text| {
        code == 0 && text.lines().any(|row| row.starts_with("invoices") && row.contains("5 of 5"))
    });
    assert_decrypts(reader);
}

fn steps(title: &str) -> Vec<Step> {
    sections(&page(PAGE), &[title])
}
