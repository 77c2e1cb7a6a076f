//! The replacement of lost nodes by invitation, with three operators, of whom two must sign.

use super::dialogue::{Dialogue, cluster_code, invitation, own_code};
use crate::{
    keys::holders::assert_has,
    membership::renewal::{ALICE, BOB, order},
};
use quorate_tests::{Cluster, binary, eventually, ok, reserved_address};
use quorate_types::{
    NodeCard,
    armor::{self, Title},
    invitation::{Guest, Invitation},
};
use std::{fs, process::Command};

const CAROL: &str = "operator-3";
const USAGE: i32 = 2;
const WAITING: i32 = 8;
const PENDING: i32 = 9;
const MISCONFIGURED: i32 = 78;

#[test]
#[ignore = "ci"]
fn replacement_survives_a_stop_at_every_step() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(cluster, "key create k --purpose decrypt --client client"));
    ok(&order(cluster, "mandate give shop/ --client client --quota 1000"));
    let ciphertext = cluster.encrypt("k", b"kept");
    cluster.kill(3);
    assert!(
        !order(cluster, "key create unborn --purpose decrypt --client client").status.success()
    );
    ends(start(cluster, ALICE, "cluster replace node-3"), USAGE, "replace node-3 --invite");

    let line = format!("cluster replace node-3 --invite --endpoint {}", reserved_address());
    let (invited, _) = invite(&mut start(cluster, ALICE, &line), "node-3");
    ends(join(cluster, "node-3", &invited), MISCONFIGURED, "needs a new identity");
    let code = join(cluster, "new-3", &invited).wait_for(own_code);

    // Without a terminal, the command stops at its question. Its repetition needs no administrator.
    let mut alice = start(cluster, ALICE, &line);
    assert_eq!(invite(&mut alice, "node-3").0, invited);
    let mut misled = join(cluster, "new-3", &invited);
    misled.answer(&code);
    ends(misled, 1, "not confirmed");
    assert_eq!(meet(cluster, &mut alice, 3), code);
    ends(alice, USAGE, "--yes");
    let line = format!("{line} --yes");
    let mut alice = start(cluster, ALICE, &line);
    alice.answer(&code);
    ends(alice, PENDING, "signed by 1 of 2");
    ends(start(cluster, ALICE, &line), PENDING, "quorate cluster replace 3 --code CODE");

    cluster.kill(3);
    cluster.start_node_in(3, "new-3");
    ends(start(cluster, BOB, "cluster replace 3 --code 0000 --yes"), 3, "nothing is signed");
    let signing = format!("cluster replace node-3 --code {code} --yes");
    for line in [&signing[..], &signing, "cluster replace node-3"] {
        ends(start(cluster, BOB, line), 0, "node-3 is replaced");
    }
    let mut names = (0..).map(|number| format!("shop/{number}"));
    eventually("the mandate has followed", || {
        cluster
            .client(&["key", "create", &names.next().unwrap(), "--purpose=decrypt"], b"")
            .status
            .success()
    });
    cluster.kill(1);
    eventually("the new node's share serves", || cluster.decrypt(&ciphertext).stdout == b"kept");
}

#[test]
#[ignore = "long"]
fn doctor_has_one_way_through_a_replacement() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(cluster, "key create k --purpose decrypt --client client"));
    ok(&order(cluster, "mandate give shop/ --client client --quota 10"));
    ok(&order(cluster, "share schedule k --every 30d --times 9"));
    cluster.kill(3);
    let advises = |cluster: &Cluster, command: &str, rivals: &[&str]| {
        let mut report = String::new();
        eventually(command, || {
            report = start(cluster, CAROL, "doctor").finish().1;
            report.contains(command)
        });
        assert!(!rivals.iter().any(|rival| report.contains(rival)), "{report}");
    };
    let mut alice = start(cluster, ALICE, "cluster replace 3 --invite --yes");
    let code = meet(cluster, &mut alice, 3);
    ends(alice, PENDING, "signed by 1 of 2");
    cluster.kill(3);
    let signing = "cluster renew node-3 --code";
    advises(cluster, &format!("for it: quorate {signing}"), &["cluster replace", "order approve"]);
    let pending = start(cluster, CAROL, "order pending").finish().1;
    assert!(pending.contains(signing) && pending.matches("quorate ").count() == 1, "{pending}");

    // The roster takes effect, and no key can move.
    let bob = start(cluster, BOB, &format!("{signing} {code} --yes"));
    let rivals = ["--invite\n", "share schedule", "mandate give", "share refresh"];
    advises(cluster, "quorate cluster replace 3 --invite --anew", &rivals);
    advises(cluster, "once the new node serves, quorate cluster renew", &rivals);
    drop(bob);
    cluster.start_node_in(3, "new-3");
    eventually("the replacement ends", || {
        start(cluster, BOB, "cluster renew --yes").finish().0 == 0
    });
    eventually("nothing of it is left", || {
        let report = start(cluster, BOB, "--output json doctor").finish().1;
        let left = ["renewal_open", "schedule_paused", "mandate_stranded", "node_offline"];
        report.contains("no_backup") && !left.iter().any(|code| report.contains(code))
    });
}

#[test]
#[ignore = "long"]
fn two_lost_nodes_are_replaced_under_a_cooling_off() {
    let cluster = &mut Cluster::of(5).threshold(3).operators(3).start();
    ok(&order(cluster, "key create k --purpose decrypt --client client"));
    ok(&order(cluster, "cooling-off set 3s"));
    ends(start(cluster, ALICE, "freeze dealings node-4 --reason stolen"), 0, "hold it");
    let ciphertext = cluster.encrypt("k", b"kept");
    [4, 5].into_iter().for_each(|node| cluster.kill(node));
    let elsewhere = "--provider Neuland --home-jurisdiction NZ --location NZ";
    for (node, site, result) in [(4, "", "is open"), (5, elsewhere, "node-5 is replaced")] {
        let line = format!("cluster replace {node} --yes");
        let mut alice = start(cluster, ALICE, &format!("{line} --invite {site}"));
        let code = meet(cluster, &mut alice, node);
        ends(alice, PENDING, "signed by 1 of 2");
        let mut last = start(cluster, BOB, &format!("{line} --code {code}")).finish();
        eventually("the wait is over", || {
            if last.0 == WAITING {
                last = start(cluster, CAROL, &line).finish();
            }
            last.0 != WAITING
        });
        assert_has(&last.1, result);
    }
    ends(start(cluster, CAROL, "who-owns k"), 0, "Neuland");
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    eventually("the new nodes' shares serve", || cluster.decrypt(&ciphertext).stdout == b"kept");
}

#[test]
#[ignore = "long"]
fn replacement_can_give_up_a_lost_key() {
    let cluster = &mut Cluster::of(4).threshold(2).operators(3).start();
    ok(&order(cluster, "key create k --purpose decrypt --client client"));
    let terms = "--threshold 2 --committee 3,4 --acknowledge-fragile --quick-deletion";
    ok(&order(cluster, &format!("key create lost --purpose decrypt --client client {terms}")));
    ok(&order(cluster, &format!("key create partly --purpose decrypt --client client {terms}")));
    ok(&order(cluster, "key rotate partly --committee 1,2,3 --acknowledge-fragile"));
    let ciphertext = cluster.encrypt("k", b"kept");
    cluster.kill(4);
    let line = "cluster replace 4 --yes";
    ends(start(cluster, ALICE, &format!("{line} --invite")), USAGE, "--accept-lost-keys");
    let mut alice = start(cluster, ALICE, &format!("{line} --invite --accept-lost-keys"));
    let signing = format!("{line} --code {}", meet(cluster, &mut alice, 4));
    ends(alice, PENDING, "signed by 1 of 2");
    ends(start(cluster, BOB, &signing), USAGE, "--accept-lost-keys");
    ends(start(cluster, BOB, &format!("{signing} --accept-lost-keys")), 1, "CANNOT FOLLOW: lost");
    for deletion in ["key schedule-deletion lost", "key schedule-deletion partly --version 1"] {
        for line in ["cluster status", "doctor"] {
            let mut report = String::new();
            eventually(deletion, || {
                report = start(cluster, CAROL, line).finish().1;
                report.contains(&format!("quorate {deletion}."))
            });
            assert!(!report.contains("share refresh"), "{report}");
        }
        ok(&order(cluster, &format!("{deletion} --after 1s --yes")));
    }
    eventually("the replacement ends", || {
        start(cluster, BOB, "cluster renew --yes").finish().0 == 0
    });
    [1, 2].into_iter().for_each(|node| cluster.kill(node));
    eventually("the new node's share serves", || cluster.decrypt(&ciphertext).stdout == b"kept");
}

#[test]
#[ignore = "ci"]
fn only_a_guided_replacement_asks_for_a_code() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    cluster.kill(3);
    let card = cluster.new_node(3, "other").display().to_string();
    ends(
        start(cluster, ALICE, &format!("cluster replace 3 --node-file {card}")),
        PENDING,
        "order approve",
    );
    for line in ["order pending", "doctor"] {
        let advice = start(cluster, BOB, line).finish().1;
        assert!(advice.contains("order approve") && !advice.contains("--code"), "{advice}");
    }
    // There is no key whose move could be signed.
    let mut alice = start(cluster, ALICE, "cluster replace 3 --invite --anew --yes");
    meet(cluster, &mut alice, 3);
    ends(alice, PENDING, "signed by 1 of 2");
    ends(start(cluster, BOB, "order pending"), 0, "quorate cluster renew node-3 --code CODE");
}

#[test]
#[ignore = "ci"]
fn no_file_gives_an_outside_node_an_own_name() {
    let cluster = &mut Cluster::of(5).threshold(4).start();
    ends(start(cluster, ALICE, "cluster owner --own 1,2,3 --threshold 4"), 0, "own");
    cluster.kill(1);
    fs::remove_dir_all(cluster.home("node-1")).unwrap();
    let [same, other] = ["node-1", "rented"]
        .map(|name| format!("--node-file {}", cluster.new_node(1, name).display()));
    let refusal = "node-1 has named an own node";
    ends(start(cluster, ALICE, &format!("cluster replace 1 {same}")), USAGE, refusal);
    ends(start(cluster, ALICE, "cluster remove 1"), 0, "holds");
    ends(start(cluster, ALICE, &format!("cluster add {same}")), USAGE, refusal);
    ends(start(cluster, ALICE, &format!("cluster add {other}")), 0, "holds");
}

#[test]
#[ignore = "ci"]
fn a_name_gives_a_new_machine_no_standing() {
    let cluster = &mut Cluster::of(4).threshold(3).start();
    ends(start(cluster, ALICE, "cluster owner --own 1,2 --threshold 3"), 0, "own");
    cluster.kill(1);
    let elsewhere = "--provider Neuland --home-jurisdiction NZ --location NZ";
    for (rest, advice) in [
        ("1", "add --own"),
        (&format!("1 {elsewhere}")[..], "another --name"),
        (&format!("1 {elsewhere} --own")[..], "at the same provider"),
        ("3 --own", "successor of an own node"),
    ] {
        ends(start(cluster, ALICE, &format!("cluster replace --invite {rest}")), USAGE, advice);
    }

    fs::remove_dir_all(cluster.home("node-1")).unwrap();
    let file = cluster.new_node(1, "node-1");
    let card: NodeCard = armor::read(Title::NODE, &fs::read_to_string(&file).unwrap()).unwrap();
    let code = quorate_board::sequel::code(&card.entry.identity);
    let renew = format!("cluster renew 1 --node-file {} --code {code} --yes", file.display());
    ends(start(cluster, ALICE, &renew), USAGE, "another provider or country");

    let mut alice = start(cluster, ALICE, "cluster replace 1 --invite --own --yes");
    meet(cluster, &mut alice, 1);
    ends(alice, 0, "counts as an own node");
}

/// Has the operator and the administrator read each other their codes, and starts the new node. Returns
/// its code.
fn meet(cluster: &mut Cluster, host: &mut Dialogue, node: u16) -> String {
    let (invited, cluster_code) = invite(host, &format!("node-{node}"));
    let home = format!("new-{node}");
    let mut guest = join(cluster, &home, &invited);
    let code = guest.wait_for(own_code);
    guest.answer(&cluster_code);
    host.answer(&code);
    ends(guest, 0, "Start it now");
    cluster.start_node_in(node, &home);
    code
}

fn invite(host: &mut Dialogue, node: &str) -> (String, String) {
    host.wait_for(|text| invitation(text, node).zip(cluster_code(text)))
}

fn join(cluster: &Cluster, home: &str, invitation: &str) -> Dialogue {
    let parsed = Invitation::from_text(invitation, quorate_rpc::room::now()).unwrap();
    let Guest::Node(site) = parsed.guest else { panic!("the invitation is not a node's") };
    let mut command = Command::new(binary("quorate-node"));
    command.args(["join", invitation, "--listen", site.endpoint.as_str()]);
    for (option, suffix) in [("--home", ""), ("--kek-file", ".kek"), ("--archive", ".archive")] {
        command.arg(option).arg(cluster.home(&format!("{home}{suffix}")));
    }
    Dialogue::start(command)
}

fn start(cluster: &Cluster, home: &str, line: &str) -> Dialogue {
    let mut command = Command::new(binary("quorate"));
    command.arg("--home").arg(cluster.home(home)).args(line.split_whitespace());
    Dialogue::start(command)
}

#[track_caller]
fn ends(command: Dialogue, code: i32, words: &str) {
    let (actual, text) = command.finish();
    assert_eq!(actual, code, "{text}");
    assert_has(&text, words);
}
