//! What `apply` does with the plans and waiting orders that it finds.

use super::*;

/// Has a grant of the key `k` to client `a` wait, and returns the order's hash.
fn waiting_grant(cluster: &Cluster) -> Value {
    let id = ask(cluster, "key grant k --client a")["order"].as_str().unwrap().to_owned();
    assert_exit(&run(cluster, "operator-2", &format!("order approve {id} --yes")), 8);
    let unwanted = ask(cluster, "plan FILE")["unwanted"][0].take();
    assert!(unwanted.as_str().unwrap().starts_with(&id));
    unwanted
}

#[test]
#[ignore = "ci"]
fn apply_vetoes_after_signing_and_in_an_outage() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let rest = "[defaults]\nthreshold = 2\n[rules]\ncooling_off = \"2d\"\n[keys.k]\n";
    let text = clients(cluster, &["a"]) + rest;
    ok(&apply(cluster, &text));
    write(cluster, &(text + "[keys.new]\n"));
    let plan = ask(cluster, "apply FILE --yes")["order"].take();
    let grant = waiting_grant(cluster);
    let again = ask(cluster, "apply FILE --yes");
    assert_eq!((&again["order"], &again["opposed"]), (&plan, &json!([grant])));
    await_no_waiting(cluster);

    cluster.kill(3);
    assert!(!run(cluster, "operator-2", "apply FILE --yes").status.success());
    waiting_grant(cluster);
    let failed = run(cluster, "operator-3", "apply FILE --yes");
    assert!(!failed.status.success() && stderr(&failed).contains("allow_absent"), "{failed:?}");
    await_no_waiting(cluster);
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);
}

#[test]
#[ignore = "ci"]
fn stale_plan_is_named_and_finished_one_closed() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let head = clients(cluster, &["a", "b"]) + "[defaults]\nthreshold = 2\n";
    ok(&apply(cluster, &format!("{head}[keys.k]\n")));
    write(cluster, &format!("{head}[keys.k]\nclients = [\"a\"]\n"));
    let id = ask(cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
    order(cluster, "key grant k --client b");
    let refused = run(cluster, "operator-2", &format!("order approve {id} --file FILE --yes"));
    assert_exit(&refused, 5);
    assert!(stderr(&refused).contains("it is stale: another order has changed"), "{refused:?}");
    ok(&run(cluster, "operator-1", &format!("order reject {id} --reason stale")));

    // A single command does what is left of a plan.
    cluster.kill(3);
    assert!(!apply(cluster, &format!("{head}[keys.new]\nclients = [\"a\"]\n")).status.success());
    cluster.start_node(3);
    cluster.wait_until_serving();
    order(cluster, "key create new --client a --threshold 2");
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);
    let closed = run(cluster, "operator-3", "--strict apply FILE");
    assert!(closed.status.success() && !stderr(&closed).contains("continuing"), "{closed:?}");
    assert_eq!(ask(cluster, "order pending"), json!([]));
}
