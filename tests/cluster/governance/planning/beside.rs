//! Plans beside what single commands and outages have left behind.

use super::*;

#[test]
fn plan_shows_what_other_versions_gain_and_lose() {
    let cluster = &Cluster::of(3).threshold(2).operators(3).start();
    let clients = clients(cluster, &["shop", "crm"]);
    ok(&apply(cluster, &clients));
    order(cluster, "key create mix --purpose decrypt --client shop");
    let first = seal(cluster, "mix");
    order(cluster, "key rotate mix --client crm --yes");
    order(cluster, "key create brief --purpose decrypt --client shop --grant-days 5");
    assert!(opens(cluster, "shop", &first));

    fs::remove_file(file(cluster)).unwrap();
    ok(&run(cluster, "operator-1", "plan FILE --export"));
    let changes = ask(cluster, "plan FILE")["changes"].to_string();
    for part in ["client crm, also the other versions", "client shop, the versions that it has"] {
        assert!(changes.contains(part), "{changes}");
    }
    assert_exit(&run(cluster, "operator-1", "plan PART --check"), 6);

    // The versions of a new schedule must not outlast the grant that the file states.
    let text = fs::read_to_string(file(cluster)).unwrap();
    ok(&apply(cluster, &text.replace("[keys.brief]\n", "[keys.brief]\nrotate_every = \"90d\"\n")));
    assert_no_drift(cluster);
    assert!(opens(cluster, "crm", &first));
    let refused = cluster.quorate("shop", &["decrypt"], &first);
    assert!(!refused.status.success() && refused.stdout.is_empty());
    let listed = ok(&run(cluster, "operator-1", "client list"));
    assert_eq!(listed.matches("brief until").count(), 1, "{listed}");
}

#[test]
#[ignore = "long"]
fn key_that_cannot_be_made_holds_up_no_loss_and_is_not_made_unasked() {
    let cluster = &mut Cluster::of(3).threshold(2).operators(3).start();
    let head = format!(
        "[defaults]\npurpose = \"decrypt\"\nthreshold = 2\n{}",
        clients(cluster, &["shop"])
    );
    let grant = "grants = [{ client = \"shop\", until = \"2099-01-31\" }]";
    ok(&apply(cluster, &format!("{head}[keys.old]\n{grant}\n")));
    assert!(ok(&run(cluster, "operator-1", "key access old")).contains("2099-01-31 23:59:59"));
    let sealed = seal(cluster, "old");
    order(cluster, "key describe old --alias other");
    write(cluster, &format!("{head}[keys.other]\n"));
    assert!(
        stderr(&run(cluster, "operator-1", "plan FILE")).contains("other is an alias of key old")
    );

    cluster.kill(3);
    let without = format!("{head}[keys.old]\n");
    let stopped = apply(cluster, &format!("{without}[keys.new]\nclients = [\"shop\"]\n"));
    assert!(!stopped.status.success() && !opens(cluster, "shop", &sealed));
    assert!(!run(cluster, "operator-1", "apply FILE --yes").status.success());
    assert_eq!(ask(cluster, "order pending").as_array().unwrap().len(), 1);

    cluster.start_node(3);
    cluster.wait_until_serving();
    write(cluster, &without);
    let other_file = run(cluster, "operator-3", "apply FILE");
    assert!(ok(&other_file).contains("SIGNED") && stderr(&other_file).contains("not continued"));
    assert!(!cluster.quorate("shop", &["encrypt", "--key", "new"], b"x").status.success());
}
