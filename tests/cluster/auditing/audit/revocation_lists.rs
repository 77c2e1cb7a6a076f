//! `ca crl` finds the earlier lists in the nodes' logs, whoever has signed them, or refuses.

use super::query;
use crate::operations::ecdsa::{fails, run};
use quorate_tests::Cluster;
use serde_json::Value;

const CRL: &str = "ca crl --key root --issuer root.pem";
const FOUND: &str = "the nodes have signed list";

/// Returns a cluster in which `client` has published a revocation. The signer `other` has the records
/// from before it.
fn with_revocation(nodes: u16) -> Cluster {
    let cluster = Cluster::of(nodes).threshold(2).start();
    run(
        &cluster,
        &format!(
            "client client keygen --name other --dir other --roster client/roster.json
            operator client add other/client.card
            operator key create root --purpose sign --threshold 2 --client client --client other
            client ca root --key root --subject CN=Root --out root.pem
            cp -R client/authorities other/
            client ca revoke 0A --unrecorded --key root
            client {CRL} --out published.crl"
        ),
    );
    cluster
}

fn revoked(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str::<Value>(&run(cluster, &format!("{line} --output json"))).unwrap()["revoked"].take()
}

#[test]
#[ignore = "ci"]
fn second_root_undoes_no_revocation() {
    let cluster = &with_revocation(3);
    let other = "\"$QUORATE\" --home other";
    fails(cluster, &format!("{other} {CRL}"), 2, FOUND);

    run(cluster, &format!("rm -r other/authorities; {other} ca root --key root --subject CN=Root"));
    fails(cluster, &format!("{other} {CRL}"), 2, FOUND);
    assert_eq!(revoked(cluster, &format!("{other} {CRL} --previous published.crl")), 1);
    assert_eq!(revoked(cluster, &format!("{other} {CRL}")), 1);

    // These records know their last list, and have lost its entry.
    fails(cluster, &format!("rm other/authorities/*/revoked/*; {other} {CRL}"), 2, FOUND);
    // A signer sees the lists of the others, and none of their other requests.
    fails(cluster, &format!("{other} audit query --key root --since 1h"), 3, "`readers`");
}

/// The nodes answer that release's search of the whole key with the lists alone, and say so.
#[test]
#[ignore = "tool: `just long upgrade` runs it with the last release in QUORATE_OLD_BINARIES"]
fn last_release_finds_the_revocation_list() {
    let cluster = &with_revocation(3);
    let old = "\"$QUORATE_OLD_BINARIES/quorate\" --home other";
    fails(cluster, &format!("{old} {CRL}"), 2, FOUND);
    fails(
        cluster,
        &format!("{old} audit query --key root --since 1h --check"),
        6,
        "may be missing",
    );
    fails(cluster, &format!("{old} audit query --key root"), 3, "`readers`");
    let line = format!("{old} {CRL} --records taken-over --previous published.crl");
    assert_eq!(revoked(cluster, &line), 1);
}

#[test]
#[ignore = "ci"]
fn unreadable_logs_stop_lists_and_queries() {
    let mut cluster = with_revocation(4);
    let listed = query(&cluster, "operator-1", "--operation sign").pop().unwrap();
    for entry in listed["entries"].as_array().unwrap() {
        cluster.stop(u16::try_from(entry["node"].as_u64().unwrap()).unwrap());
    }
    let line = format!("\"$QUORATE\" --home other {CRL}");
    fails(&cluster, &line, 2, "logs cannot show that the records know the last list");
    assert_eq!(
        revoked(&cluster, &format!("{line} --previous published.crl --accept-incomplete")),
        1
    );
    fails(&cluster, "operator audit query --key root", 6, "2 logs unread");
}

#[test]
#[ignore = "ci"]
fn read_only_home_issues_nothing_unrecorded() {
    let cluster = &with_revocation(3);
    run(
        cluster,
        "client csr --key root --name a.example.org --out a.csr; rm -r client/authorities",
    );
    let issue = |options: &str| {
        format!(
            "unshare -rm sh -ec 'mount --bind client client; mount -o remount,bind,ro client
            \"$QUORATE\" --home client ca issue a.csr --key root --issuer root.pem \
            --name a.example.org --out a.pem {options}'"
        )
    };
    fails(cluster, &issue(""), 2, "the certificate cannot be recorded");
    assert!(!cluster.home("a.pem").exists());
    run(cluster, &issue("--records records"));
    assert!(run(cluster, "client ca list --key root --records records").contains("a.example.org"));
}
