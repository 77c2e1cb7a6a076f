//! Vetoes whose effect is unknown, or differs between the nodes.

use super::{add_node, announced, carol, order, until_stage};
use quorate_crypto::IdentityKey;
use quorate_tests::{Cluster, Defect, Tap, eventually, ok, stderr};

#[test]
#[ignore = "ci"]
fn veto_that_cannot_be_checked_is_no_success() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, &["key", "create", "k"]));
    ok(&order(&cluster, &["key", "ungrant", "k", "--client", "client"]));
    ok(&order(&cluster, &["cooling-off", "set", "1h"]));
    let grant = announced(&cluster, &order(&cluster, &["key", "grant", "k", "--client", "client"]));
    let tap = Tap::before(&cluster, &["operator-3"]);

    tap.set_defect(Defect::NoLists);
    let unchecked = carol(&cluster, &["order", "veto", &grant]);
    assert_eq!(unchecked.status.code(), Some(4), "{}", stderr(&unchecked));
    assert!(stderr(&unchecked).contains("the veto is posted, but"), "{}", stderr(&unchecked));
    until_stage(&cluster, &grant, "vetoed");

    tap.set_defect(Defect::None);
    ok(&carol(&cluster, &["order", "veto", &grant]));
}

#[test]
#[ignore = "ci"]
fn vetoed_join_at_one_node_stays_out_of_the_next_order() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let ann = IdentityKey::from_seed(&[7; 32]).public().to_string();
    ok(&order(&cluster, &["client", "add", "ann", &ann]));
    ok(&order(&cluster, &["key", "create", "k"]));
    ok(&order(&cluster, &["group", "add", "web", "client"]));
    ok(&order(&cluster, &["cooling-off", "set", "1s", "--key", "k"]));

    // A vetoed grant makes the group's joins wait, except at a node that has never seen it.
    ok(&carol(&cluster, &["order", "veto", "--all"]));
    order(&cluster, &["key", "grant", "k", "--group", "web"]);
    ok(&carol(&cluster, &["order", "veto", "--end"]));
    add_node(&cluster, 4, "NZ");
    cluster.give_roster("node-4");
    cluster.start_node(4);
    cluster.wait_until_serving();
    ok(&order(&cluster, &["cooling-off", "set", "1h", "--key", "k"]));
    let join = announced(&cluster, &order(&cluster, &["group", "add", "web", "ann"]));
    let members = || ok(&cluster.operator(&["group", "list"]));
    eventually("the new node has taken the join", || members().contains("ann"));

    let vetoed = carol(&cluster, &["order", "veto", "--all"]);
    assert!(
        stderr(&vetoed).contains(&format!("applied order {}", &join[..8])),
        "{}",
        stderr(&vetoed)
    );
    ok(&carol(&cluster, &["order", "veto", "--end"]));
    // The new node still has the member, so her removal is no typing error.
    let file = cluster.home("removal.order").display().to_string();
    ok(&cluster.operator(&["group", "remove", "web", "ann", "--order-out", &file]));

    ok(&order(&cluster, &["group", "remove", "web", "client"]));
    assert!(!members().contains("ann"), "{}", members());
    eventually("no node has the member", || {
        let removal = cluster.operator(&["group", "remove", "web", "ann"]);
        removal.status.code() == Some(2) && stderr(&removal).contains("ann is no member")
    });
}
