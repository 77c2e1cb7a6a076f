//! A signed plan that other orders have overtaken, while a node is offline.

use super::*;

const NEW_KEY: &str = "[keys.new]\nclients = [\"shop\"]\n";
const CREATION: &str =
    "key create new --purpose decrypt --client shop --threshold 3 --allow-absent 1 --yes";
const NO_BACKUP: &str = "[backup]\noff = true\n";

#[test]
#[ignore = "ci"]
fn plan_whose_key_was_created_by_hand_is_closed() {
    let cluster = &mut Cluster::of(5).threshold(3).operators(3).start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 3\n{}",
        clients(cluster, &["shop"])
    );
    cluster.kill(5);
    assert_exit(&apply(cluster, &format!("{head}{NEW_KEY}")), 1);
    assert_exit(&run(cluster, "operator-3", "apply FILE --yes"), 1);
    order(cluster, CREATION);
    assert_closes(cluster);
}

#[test]
#[ignore = "long"]
fn what_needs_an_overtaken_creation_is_planned_anew() {
    let cluster = &mut Cluster::of(5).threshold(3).operators(3).start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 3\n{}",
        clients(cluster, &["shop"])
    );
    let key = "[keys.k]\ncooling_off = \"2d\"\n";
    ok(&apply(cluster, &format!("{head}{key}")));
    cluster.kill(5);
    let grant = "clients = [\"shop\"]\n";
    let mandate = "[mandates.\"app/\"]\nclient = \"shop\"\nquota = 5\n";
    assert_exit(&apply(cluster, &format!("{head}{key}{grant}{NEW_KEY}{mandate}")), 1);
    order(cluster, CREATION);
    let granting = ask(cluster, "plan FILE")["waiting"][0].take();

    let anew = run(cluster, "operator-1", "apply FILE --yes");
    assert!(anew.status.code() == Some(9) && stderr(&anew).contains("planned anew"), "{anew:?}");
    assert!(!stderr(&anew).contains("tries again"), "{anew:?}");
    assert_exit(&run(cluster, "operator-2", "apply FILE --yes"), 8);
    let plan = ask(cluster, "plan FILE");
    assert_eq!(plan["changes"], json!([]));
    // The mandate waits now, and the grant has kept its place in the cooling-off.
    let waiting = plan["waiting"].as_array().unwrap();
    assert!(waiting.len() == 2 && waiting.contains(&granting), "{granting} in {plan}");
}

#[test]
#[ignore = "long"]
fn plan_whose_backup_order_was_replaced_is_closed() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let text = doctor::backup(cluster);
    cluster.kill(3);
    assert_exit(&apply(cluster, &text), 4);
    cluster.start_node(3);
    cluster.wait_until_serving();
    order(cluster, "backup stop");
    write(cluster, NO_BACKUP);
    cluster.kill(3);
    assert_closes(cluster);
}

#[test]
#[ignore = "long"]
fn stale_order_hides_no_missing_proof() {
    let cluster = &mut Cluster::of(5).threshold(3).operators(3).start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 3\n{}[keys.k]\n",
        clients(cluster, &["shop"])
    );
    ok(&apply(cluster, &format!("{head}{}", doctor::backup(cluster))));
    cluster.kill(5);
    assert_exit(&apply(cluster, &format!("{head}clients = [\"shop\"]\n{NO_BACKUP}")), 4);
    order(cluster, "key ungrant k --client shop");
    write(cluster, &format!("{head}{NO_BACKUP}"));
    assert_exit(&run(cluster, "operator-3", "apply FILE --yes"), 4);
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);
}

/// `apply` succeeds without a question, and takes the plan out of the inbox.
#[track_caller]
fn assert_closes(cluster: &Cluster) {
    let closed = run(cluster, "operator-3", "apply FILE");
    assert!(closed.status.success() && stderr(&closed).contains("done the rest"), "{closed:?}");
    assert_eq!(ask(cluster, "order pending"), json!([]));
}
