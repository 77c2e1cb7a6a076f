//! What `apply` does with the plans and waiting orders that it finds.

use super::*;
use quorate_tests::left_pending;

/// Has a grant of the key `k` to client `a` wait, and returns the order's hash.
fn waiting_grant(cluster: &Cluster) -> Value {
    let id = propose(cluster, "key grant k --client a")["order"].as_str().unwrap().to_owned();
    assert_exit(&run(cluster, "operator-2", &format!("order approve {id} --yes")), 8);
    let unwanted = ask(cluster, "plan FILE")["unwanted"][0].take();
    assert!(unwanted.as_str().unwrap().starts_with(&id));
    unwanted
}

#[test]
#[ignore = "long"]
fn apply_vetoes_after_signing_and_in_an_outage() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let rest = "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n[rules]\n\
        cooling_off = \"2d\"\n[keys.k]\n";
    let text = clients(cluster, &["a"]) + rest;
    ok(&apply(cluster, &text));
    write(cluster, &(text + "[keys.new]\n"));
    let plan = propose(cluster, "apply FILE --yes")["order"].take();
    let grant = waiting_grant(cluster);
    let again = propose(cluster, "apply FILE --yes");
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
fn incomplete_veto_outranks_a_proposal_and_a_wait() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let rest = "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n[rules]\n\
        cooling_off = \"2d\"\n[keys.k]\n[keys.other]\n";
    let text = clients(cluster, &["a"]) + rest;
    ok(&apply(cluster, &text));
    write(cluster, &(text + "clients = [\"a\"]\n"));
    cluster.kill(3);
    // The first run proposes the plan, and the second begins its wait. Neither veto reaches node 3.
    for (home, plan) in [("operator-1", "until enough operators"), ("operator-2", "all that waits")]
    {
        waiting_grant(cluster);
        let applied = run(cluster, home, "apply FILE --yes");
        assert_exit(&applied, 4);
        let told = stderr(&applied);
        let (_, last) = told.rsplit_once("a veto or rejection is incomplete").expect(&told);
        assert!(last.contains(plan), "{told}");
        eventually("the grant is vetoed", || {
            attempt(cluster, "plan FILE")["unwanted"] == json!([])
        });
    }
}

#[test]
#[ignore = "long"]
fn stale_plan_is_named_and_finished_one_closed() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let head = clients(cluster, &["a", "b"]) + "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n";
    ok(&apply(cluster, &format!("{head}[keys.k]\n")));
    write(cluster, &format!("{head}[keys.k]\nclients = [\"a\"]\n"));
    let id = propose(cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
    assert_eq!(ask(cluster, "order pending")[0]["stage"], "open");
    order(cluster, "key grant k --client b");
    assert_eq!(ask(cluster, "order pending")[0]["stage"], "stale");
    for line in ["order pending", &format!("order pending {id}"), "doctor"] {
        let advice = ok(&run(cluster, "operator-2", line));
        assert!(!advice.contains("order approve"), "{advice}");
    }
    let refused = run(cluster, "operator-2", &format!("order approve {id} --file FILE --yes"));
    assert_exit(&refused, 5);
    assert!(stderr(&refused).contains("it is stale: another order has changed"), "{refused:?}");
    ok(&run(cluster, "operator-1", &format!("order reject {id} --reason stale")));

    // A single command does what is left of a plan.
    cluster.kill(3);
    assert!(!apply(cluster, &format!("{head}[keys.new]\nclients = [\"a\"]\n")).status.success());
    cluster.start_node(3);
    cluster.wait_until_serving();
    order(cluster, "key create new --purpose decrypt --client a --threshold 2");
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);
    let closed = run(cluster, "operator-3", "apply FILE");
    assert!(closed.status.success() && !stderr(&closed).contains("continuing"), "{closed:?}");
    assert_eq!(ask(cluster, "order pending"), json!([]));
}

/// Has all operators apply the file at once, and returns the open plans, oldest first.
fn race(cluster: &Cluster) -> Vec<Value> {
    let start = |home| cluster.start_quorate(home, &["apply", &file(cluster), "--yes"]);
    for command in OPERATORS.map(start) {
        command.wait_with_output().unwrap();
    }
    ask(cluster, "order pending").as_array().unwrap().clone()
}

const OPERATORS: [&str; 3] = ["operator-1", "operator-2", "operator-3"];

#[test]
#[ignore = "ci"]
fn equal_plans_end_in_one() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let head = clients(cluster, &["a"]) + "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n";
    ok(&apply(cluster, &format!("{head}[keys.k]\n")));
    let attempt = |round: usize| {
        let grant = format!("[keys.k]\ngrants = [{{ client = \"a\", per_day = {round} }}]\n");
        write(cluster, &format!("{head}{grant}[keys.new{round}]\nclients = [\"a\"]\n"));
        let plans = race(cluster);
        if plans.len() == OPERATORS.len() {
            return Some(plans);
        }
        // One operator was late enough to see another's plan.
        for home in OPERATORS {
            run(cluster, home, "apply FILE --yes");
        }
        None
    };
    let plans = (1..=10).find_map(attempt).expect("three commands overlap");
    let author = |at: usize| plans[at]["proposed_by"][0].as_str().unwrap();

    // The oldest plan's author approves the next, and withdraws their own.
    assert_exit(&run(cluster, author(0), "apply FILE --yes"), 0);
    assert_no_drift(cluster);
    let planned = ok(&run(cluster, author(0), "plan PART --check"));
    assert!(planned.contains("STALE") && !planned.contains("DIFFERS"), "{planned}");
    assert_exit(&run(cluster, author(2), "apply FILE"), 0);
    assert_eq!(ask(cluster, "order pending"), json!([]));
}

#[test]
#[ignore = "ci"]
fn rotation_shows_the_grants_in_force_and_advises_no_freeze() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let head =
        clients(cluster, &["a"]) + "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n[keys.k]\n";
    ok(&apply(cluster, &format!("{head}clients = [\"a\"]\n")));
    ok(&apply(cluster, &format!("{head}grants = [{{ client = \"a\", per_day = 7 }}]\n")));
    let proposed = run(cluster, "operator-1", "key rotate k");
    let id = ask(cluster, "order pending")[0]["id"].as_str().unwrap().to_owned();
    let approved = run(cluster, "operator-2", &format!("order approve {id} --yes"));
    ok(&approved);
    for text in [left_pending(&proposed), stderr(&approved)] {
        assert!(text.contains("7 items a day") && !text.contains("a without end"), "{text}");
    }
    for output in
        [proposed, run(cluster, "operator-1", "key create other --purpose decrypt --client a")]
    {
        let told = stderr(&output);
        assert!(told.contains("not in effect yet") && !told.contains("freeze"), "{told}");
    }
    let told = stderr(&run(cluster, "operator-1", "key ungrant k --client a"));
    assert!(told.contains("quorate freeze key k"), "{told}");
}
