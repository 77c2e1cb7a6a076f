//! A client reads only its own requests, by every command that reads logs.

use super::{ending, name_readers, query, run};
use crate::operations::ecdsa::{fails, run as script};
use quorate_tests::{Cluster, json, ok, stderr};
use std::fs;

#[test]
#[ignore = "ci"]
fn client_reads_only_its_own_requests() {
    let cluster = &Cluster::of(3).threshold(2).start();
    script(
        cluster,
        "client client keygen --name partner --dir partner --roster client/roster.json
        operator client add partner/client.card
        operator key create rows --purpose decrypt --client client --client partner
        mkdir partner/journal
        echo row > row
        client encrypt --key rows --context case=oncology row --out theirs
        client decrypt --context case=oncology --legal-authority Court --legal-reference 7 theirs
        client encrypt --key rows --context case=own row --out own",
    );
    let partner = |line: &str| run(cluster, "partner", line);
    let path = |name: &str| cluster.home(name).display().to_string();
    ok(&partner(&format!("decrypt --context case=own {}", path("own"))));

    for line in [
        "query --key rows",
        "query --key rows --since 1h",
        "query --key rows --last 5 --direct",
        "query --client client",
        "query --check",
        "query --legal",
        "find theirs",
        "export",
        "export --key rows --cursor cursor",
        "watch --key rows",
    ] {
        fails(
            cluster,
            &format!("timeout 120 \"$QUORATE\" --home partner audit {line}"),
            3,
            "`readers`",
        );
    }
    assert_eq!(partner("audit tail 1").status.code(), Some(3));

    for filter in ["", "--client partner", "--client partner --key rows --last 5"] {
        let uses = query(cluster, "partner", filter);
        assert!(uses.len() == 1 && uses[0]["context"]["case"] == "own", "{filter}: {uses:?}");
    }
    let browsed = partner("--output json audit query");
    assert!(json(&browsed)["only_own"] == true && stderr(&browsed).contains("only this client's"));
    let report = ending(6, &partner("--output json audit reconcile"));
    assert!(report["matched"] == 1 && report["denied_keys"][0] == "rows", "{report}");
    let custody =
        json(&partner(&format!("--output json who-owns rows --statement {}", path("page"))));
    assert_eq!(custody["last_uses"].as_array().unwrap().len(), 1, "{custody}");
    let page = fs::read_to_string(path("page")).unwrap();
    assert!(page.contains("own requests are shown") && !page.contains("Court"), "{page}");

    name_readers(cluster, &["partner"]);
    for home in ["operator-1", "partner"] {
        assert_eq!(query(cluster, home, "--key rows --check").len(), 2, "{home}");
        assert_eq!(json(&run(cluster, home, "--output json audit query"))["only_own"], false);
    }
    let report = ending(5, &partner("--output json audit reconcile --since 1h"));
    assert_eq!(report["foreign"]["total"], 1, "{report}");
    ending(7, &partner(&format!("--output json audit find {}", path("row"))));
    name_readers(cluster, &[]);
    assert_eq!(partner("audit query --key rows").status.code(), Some(3));
}
