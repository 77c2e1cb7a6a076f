//! The replay of logged requests before a restriction is signed.

use super::*;
use quorate_client::{Client, EncryptionContext, Error, KeyVersion};

/// More requests than the first page of a replay has.
const REQUESTS: u64 = 120;

fn text(head: &str, app: &str, members: &str) -> String {
    format!(
        "{head}[groups.web]\nmembers = [{members}]\n\
         [keys.ids]\npurpose = \"derive\"\ngroups = [\"web\"]\n\
         [[keys.ids.grants]]\nclient = \"crm\"\ncontext = [\"app={app}\"]\n"
    )
}

/// Returns the first replay that the time limit has not cut short.
fn replayed(cluster: &Cluster, line: &str) -> Value {
    let mut traffic = Value::Null;
    eventually("the replay reads all requests", || {
        traffic = ask(cluster, line)["traffic"].take();
        traffic["complete"] == true
    });
    traffic
}

fn counts(traffic: &Value) -> Value {
    let affected = traffic["affected"].as_array().unwrap().iter();
    affected
        .map(|hit| json!([hit["client"], hit["refused"], hit["requests"], hit["keys"]]))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn plan_and_review_show_the_requests_that_a_typo_would_refuse() {
    let mut cluster = Cluster::of(4).threshold(2).operators(3).start();
    let head = &format!("[defaults]\nthreshold = 2\n{}", clients(&cluster, &["crm", "shop"]));
    ok(&apply(&cluster, &text(head, "billing", "\"shop\"")));
    let context = EncryptionContext::from_pairs([("app", "billing")]).unwrap();
    for (name, times) in [("shop", 2), ("crm", REQUESTS)] {
        let client = Client::open(cluster.home(name)).unwrap();
        for _ in 0..times {
            client.derive_version("ids", KeyVersion::FIRST, b"a", &context).await.unwrap();
        }
    }

    write(&cluster, &text(head, "billing", "\"shop\", \"crm\""));
    assert_eq!(ask(&cluster, "plan FILE")["traffic"], Value::Null, "a gain is not replayed");
    write(&cluster, &text(head, "billing", ""));
    assert_eq!(counts(&replayed(&cluster, "plan FILE")), json!([["shop", 2, 2, ["ids"]]]));
    // The group keeps serving the client that loses its own grant.
    write(&cluster, &text(head, "biling", "\"shop\", \"crm\""));
    let harmless = replayed(&cluster, "plan FILE");
    assert_eq!((counts(&harmless), &harmless["requests"]), (json!([]), &json!(REQUESTS + 2)));

    write(&cluster, &text(head, "biling", "\"shop\""));
    let typo = json!([["crm", REQUESTS, REQUESTS, ["ids"]]]);
    assert_eq!(counts(&replayed(&cluster, "plan FILE")), typo);
    let id = propose(&cluster, "apply FILE --yes")["order"].as_str().unwrap().to_owned();
    assert_eq!(counts(&replayed(&cluster, &format!("order pending {id}"))), typo);

    // An unread log is named, and holds up no signature.
    cluster.kill(4);
    eventually("the plan names the gap", || {
        ok(&run(&cluster, "operator-2", "plan FILE"))
            .contains("TRAFFIC  incomplete: the log of node-4")
    });
    let approved = run(&cluster, "operator-2", "apply FILE --yes");
    assert!(stderr(&approved).contains("TRAFFIC"), "{}", stderr(&approved));
    ok(&approved);
    let refused = Client::open(cluster.home("crm"))
        .unwrap()
        .derive_version("ids", KeyVersion::FIRST, b"a", &context)
        .await;
    assert!(matches!(refused, Err(Error::Refused { .. })));
}
