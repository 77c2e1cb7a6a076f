//! Vetoes whose effect is unknown, or differs between the nodes.

use super::{add_node, announced, carol, listed, order, until_stage};
use quorate_client::{
    Operator,
    operator::{Current, Via},
};
use quorate_crypto::IdentityKey;
use quorate_tests::{
    Cluster, Defect, Tap, eventually, json, left_pending, left_pending_json, ok, stderr,
};
use quorate_types::{
    Action, GroupName, KeyName, Revised,
    authority::{Lineage, lineage::prefix},
};
use serde_json::{Value, json};

#[test]
#[ignore = "ci"]
fn veto_that_cannot_be_checked_is_no_success() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, &["key", "create", "k", "--purpose=decrypt", "--client=client"]));
    ok(&order(&cluster, &["key", "ungrant", "k", "--client", "client"]));
    ok(&order(&cluster, &["cooling-off", "set", "1h"]));
    let grant = announced(&cluster, &order(&cluster, &["key", "grant", "k", "--client", "client"]));
    let tap = Tap::before(&cluster, &["operator-3"]);

    for unread in [1, 3] {
        tap.set_defect(Defect::NoLists(unread));
        for what in [&grant, "--all"] {
            let unchecked = carol(&cluster, &["order", "veto", what]);
            assert_eq!(unchecked.status.code(), Some(4), "{}", stderr(&unchecked));
            assert!(stderr(&unchecked).contains("not be read at node 1"), "{}", stderr(&unchecked));
            let report: Value = serde_json::from_slice(&unchecked.stdout).unwrap();
            assert_eq!((&report["done"], &report["holders"]), (&json!(false), &json!([1, 2, 3])));
        }
    }
    assert_eq!(carol(&cluster, &["order", "veto", "--end"]).status.code(), Some(4));
    until_stage(&cluster, &grant, "vetoed");

    tap.set_defect(Defect::None);
    ok(&carol(&cluster, &["order", "veto", &grant]));
}

#[test]
#[ignore = "ci"]
fn late_veto_says_so_in_an_outage() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    ok(&order(&cluster, &["key", "create", "k", "--purpose=decrypt", "--client=client"]));
    let proposed = left_pending_json(&carol(&cluster, &["cooling-off", "set", "1h"]));
    let rule = proposed["order"].as_str().unwrap();
    ok(&cluster.operator(&["order", "approve", rule, "--yes"]));
    cluster.kill(3);

    let late = carol(&cluster, &["order", "veto", rule]);
    assert_eq!(late.status.code(), Some(1), "{}", stderr(&late));
    assert!(stderr(&late).contains("too late"), "{}", stderr(&late));
}

#[test]
#[ignore = "ci"]
fn who_owns_omits_what_a_vetoed_order_has_withdrawn() {
    let cluster = Cluster::of(3).threshold(2).operators(3).start();
    let grant =
        |claim| order(&cluster, &["key", "grant", "k", "--client", "client", "--claim", claim]);
    ok(&order(&cluster, &["key", "create", "k", "--purpose=decrypt", "--client=client"]));
    ok(&grant("user=ada"));
    ok(&order(&cluster, &["cooling-off", "set", "1h"]));
    assert!(ok(&cluster.operator(&["who-owns", "k"])).contains("user=ada"));
    ok(&carol(&cluster, &["order", "veto", &announced(&cluster, &grant("user=bob"))]));

    assert_eq!(json(&carol(&cluster, &["who-owns", "k"]))["access"]["grants"], json!([]));
    let page = cluster.home("k.html").display().to_string();
    let report = cluster.operator(&["who-owns", "k", "--statement", &page]);
    assert!(!ok(&report).contains("user=ada"), "{}", ok(&report));
    assert!(stderr(&report).contains("the statement also lists"), "{}", stderr(&report));
    ok(&cluster.operator(&["who-owns", "--verify", &page]));

    let doubt = "the nodes have not confirmed these grants";
    assert!(!stderr(&report).contains(doubt), "{}", stderr(&report));
    let unasked = cluster.operator(&["--unproven", "who-owns", "k"]);
    assert!(ok(&unasked).contains("user=ada"), "{}", ok(&unasked));
    assert!(stderr(&unasked).contains(doubt), "{}", stderr(&unasked));
}

#[test]
#[ignore = "long"]
fn one_grant_ends_many_forks_at_late_nodes_too() {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let grant = |cluster: &Cluster, user: &str| {
        let claim = format!("user={user}");
        order(cluster, &["key", "grant", "k", "--client", "client", "--claim", &claim])
    };
    ok(&order(&cluster, &["key", "create", "k", "--purpose=decrypt", "--client=client"]));
    ok(&grant(&cluster, "ada"));
    ok(&order(&cluster, &["cooling-off", "set", "1s"]));
    ok(&carol(&cluster, &["order", "veto", "--all"]));
    cluster.kill(3);

    // Each of these withdraws Ada's access, and stays a fork. An order can name only two of them.
    for user in ["bob", "cy", "dee", "eve"] {
        grant(&cluster, user);
    }
    let hash = |order: &Value| order["order"].as_str().unwrap().to_owned();
    let vetoed = Vec::from_iter(listed(&cluster).iter().map(hash));
    assert_eq!(vetoed.len(), 4);
    carol(&cluster, &["order", "veto", "--end"]);
    grant(&cluster, "fay");
    let subject = Revised::Access(KeyName::new("k").unwrap());
    let shown = |cluster: &Cluster| ok(&cluster.operator(&["who-owns", "k"]));
    eventually("the grant acts", || shown(&cluster).contains("user=fay"));
    eventually("it is not called overtaken", || listed(&cluster)[4]["stage"] == "applied");
    let base = value(&cluster, &subject).base.unwrap();
    let newest = [&vetoed[3], &vetoed[2]].map(|hash| prefix(&hash.parse().unwrap()));
    assert_eq!(Lineage::from_order(base.order()).unwrap().merges, newest);

    // The late node gets the grant before the announcements of the forks.
    cluster.start_node(3);
    cluster.wait_until_serving();
    eventually("it has all announcements", || {
        let at_all = |order: &Value| order["nodes"].as_array().unwrap().len() == 3;
        let orders = listed(&cluster);
        vetoed.iter().all(|hash| orders.iter().any(|o| o["order"] == *hash && at_all(o)))
    });
    eventually("it sees no fork", || {
        let current = value(&cluster, &subject);
        current.reported_by.len() == 3 && !current.is_forked()
    });
    assert!(shown(&cluster).contains("user=fay"), "{}", shown(&cluster));
}

/// Starts a cluster in which Ann's join has acted only at node 4. Returns it with the order's hash.
fn join_at_one_node() -> (Cluster, String) {
    let mut cluster = Cluster::of(3).threshold(2).operators(3).start();
    let ann = IdentityKey::from_seed(&[7; 32]).public().to_string();
    ok(&order(&cluster, &["client", "add", "ann", &ann]));
    ok(&order(
        &cluster,
        &["key", "create", "k", "--purpose=decrypt", "--client=client", "--client=ann"],
    ));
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
    eventually("the new node has taken the join", || members(&cluster).contains("ann"));
    (cluster, join)
}

fn current(cluster: &Cluster) -> Current {
    value(cluster, &Revised::Group(GroupName::new("web").unwrap()))
}

fn value(cluster: &Cluster, subject: &Revised) -> Current {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let operator = Operator::open(cluster.home("operator-1"), None, &Via::default()).unwrap();
        operator.current(subject).await.unwrap()
    })
}

fn members(cluster: &Cluster) -> String {
    ok(&cluster.operator(&["group", "list"]))
}

#[test]
#[ignore = "long"]
fn vetoed_join_stays_out_if_only_its_node_answers() {
    let (mut cluster, join) = join_at_one_node();
    let vetoed = carol(&cluster, &["order", "veto", &join]);
    assert!(stderr(&vetoed).contains("too late"), "{}", stderr(&vetoed));
    (1..=3).for_each(|node| cluster.kill(node));

    let current = current(&cluster);
    let Action::SetGroup(group) = &current.value else { panic!("{current:?}") };
    assert_eq!(Vec::from_iter(group.members.iter().map(|m| m.name.as_str())), ["client"]);
    assert_eq!(Vec::from_iter(current.forks.iter().map(|fork| fork.hash().to_string())), [join]);
}

#[test]
#[ignore = "long"]
fn vetoed_join_at_one_node_stays_out_of_the_next_order() {
    let (cluster, join) = join_at_one_node();
    let vetoed = carol(&cluster, &["order", "veto", "--all"]);
    assert!(
        stderr(&vetoed).contains(&format!("applied order {}", &join[..8])),
        "{}",
        stderr(&vetoed)
    );
    ok(&carol(&cluster, &["order", "veto", "--end"]));
    // The new node still has the member, so her removal is no typing error.
    let file = cluster.home("removal.order").display().to_string();
    left_pending(&cluster.operator(&["group", "remove", "web", "ann", "--order-out", &file]));

    ok(&order(&cluster, &["group", "remove", "web", "client"]));
    assert!(!members(&cluster).contains("ann"), "{}", members(&cluster));
    eventually("no node has the member", || {
        let removal = cluster.operator(&["group", "remove", "web", "ann"]);
        removal.status.code() == Some(2) && stderr(&removal).contains("ann is no member")
    });
}

/// Starts a cluster in which node 4 has taken an order that repeats Ann's vetoed join. Returns it with
/// the order's file.
fn repeated_join() -> (Cluster, String) {
    let (mut cluster, _) = join_at_one_node();
    ok(&carol(&cluster, &["order", "veto", "--all"]));
    ok(&carol(&cluster, &["order", "veto", "--end"]));
    // The only node that answers has applied the join, and cannot tell that the veto covered it.
    (1..=3).for_each(|node| cluster.kill(node));
    let file = cluster.home("removal.order").display().to_string();
    left_pending(&cluster.operator(&["group", "remove", "web", "client", "--order-out", &file]));
    left_pending(&cluster.quorate("operator-2", &["order", "sign", &file, "--yes"], b""));
    assert_eq!(cluster.operator(&["order", "submit", &file]).status.code(), Some(4));
    (1..=3).for_each(|node| cluster.start_node(node));
    cluster.wait_until_serving();
    (cluster, file)
}

#[test]
#[ignore = "long"]
fn repeated_join_is_no_base_and_its_short_id_vetoes_it() {
    let (cluster, _) = repeated_join();
    assert!(!members(&cluster).contains("ann"), "{}", members(&cluster));
    let waiting = ok(&cluster.operator(&["order", "waiting", "--all"]));
    assert!(waiting.contains("and is vetoed at others"), "{waiting}");

    let removal = current(&cluster).forks[0].hash().to_string();
    let late = carol(&cluster, &["order", "veto", &removal[..8]]);
    assert_eq!(late.status.code(), Some(1), "{}", stderr(&late));
    let waiting = json(&carol(&cluster, &["order", "waiting"]));
    let vetoes = waiting["vetoes"].as_array().unwrap();
    assert!(vetoes.iter().any(|veto| veto["order"] == removal), "{waiting}");
}

#[test]
#[ignore = "long"]
fn order_that_repeats_a_vetoed_join_waits_again() {
    let (cluster, file) = repeated_join();
    let removal = announced(&cluster, &cluster.operator(&["order", "submit", &file]));
    let count = |stage: &str| {
        let order = listed(&cluster).into_iter().find(|order| order["order"] == removal).unwrap();
        order["nodes"].as_array().unwrap().iter().filter(|node| node["stage"] == stage).count()
    };
    eventually("it waits at the nodes that lack the join", || count("waits") == 3);
    carol(&cluster, &["order", "veto", &removal]);
    assert_eq!(count("vetoed"), 3);
    assert!(!members(&cluster).contains("ann"), "{}", members(&cluster));
}
