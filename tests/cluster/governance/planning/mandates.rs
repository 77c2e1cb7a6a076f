//! What `apply` does with a mandate whose successor cools off.

use super::*;

#[test]
#[ignore = "ci"]
fn apply_gives_no_mandate_back() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let head = clients(cluster, &["a", "b", "c"])
        + "[defaults]\nthreshold = 2\n[rules]\ncooling_off = \"2d\"\n[mandates.\"app/\"]\n";
    let held_by = |client| format!("{head}client = \"{client}\"\nquota = 9\n");
    let assert_barred =
        || assert_exit(&run(cluster, "a", "key create app/second --purpose decrypt"), 3);
    ok(&apply(cluster, &held_by("a")));
    ok(&run(cluster, "a", "key create app/first --purpose decrypt"));
    assert_exit(&apply(cluster, &held_by("b")), 8);
    assert_barred();

    // The veto of b's mandate follows the submission of c's.
    write(cluster, &held_by("c"));
    let unwanted = ask(cluster, "plan FILE")["unwanted"][0].take();
    let proposed = propose(cluster, "apply FILE --yes");
    let mut all = proposed["diagnostics"].as_array().unwrap().iter();
    let found = all.find(|found| found["code"] == "veto_postponed").unwrap();
    assert_eq!(found["fields"]["order"], unwanted);
    assert_eq!(found["remedy"]["command"], "quorate apply");
    assert_barred();
    assert_exit(&run(cluster, "operator-2", "apply FILE --yes"), 8);
    assert_barred();
    eventually("only c's mandate waits", || {
        let waiting = attempt(cluster, "plan FILE")["waiting"].take();
        waiting.as_array().is_some_and(|all| all.len() == 1 && all[0] != unwanted)
    });

    // The end of a mandate needs no veto.
    write(cluster, &format!("{head}quota = 0\n"));
    assert_eq!(propose(cluster, "apply FILE --yes")["stage"], "open");
    assert_barred();
    ok(&run(cluster, "operator-2", "apply FILE --yes"));
    assert_no_drift(cluster);
}
