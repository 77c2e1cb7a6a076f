//! Real processes under load: bursts, a full queue, changes while streams are open, and the tables
//! of `quorate bench`.

use quorate_client::{Client, EncryptionContext, Error, ErrorKind};
use quorate_tests::{Cluster, json, ok};
use std::time::Duration;
use tokio::task::JoinSet;

/// Starts `count` decryptions at once, and returns their errors.
async fn burst(client: &Client, sealed: &[u8], count: usize) -> Vec<Error> {
    let call = |client: Client, sealed: Vec<u8>| async move {
        let opened = client.decrypt_with_report(&sealed, &EncryptionContext::default()).await;
        opened.map(|(plaintext, report)| assert!(*plaintext == b"kept" && report.liars.is_empty()))
    };
    let calls: JoinSet<_> = (0..count).map(|_| call(client.clone(), sealed.to_vec())).collect();
    calls.join_all().await.into_iter().filter_map(Result::err).collect()
}

#[tokio::test]
#[ignore = "ci"]
async fn busy_cluster_serves_bursts_and_keeps_its_rules() {
    let mut cluster = Cluster::of(3).threshold(2).start();
    for name in ["decrypt", "wrap", "sign", "derive"] {
        ok(&cluster.operator(&["key", "create", name, "--purpose", name, "--client", "client"]));
    }
    let compare =
        "--output json bench compare --key decrypt,wrap,sign,derive --seconds 0 --batch 8";
    let table = json(&cluster.client(&compare.split(' ').collect::<Vec<_>>(), b""));
    let rows = table["rows"].as_array().unwrap();
    assert_eq!(rows.len(), 19);
    for row in rows {
        assert_eq!(row["measured"]["served"], row["at_once"], "{row}");
        assert!(row["floor"]["total_us"].as_f64() > Some(0.0), "{row}");
    }

    let sealed = cluster.encrypt("decrypt", b"kept");
    let builder =
        || Client::builder().home(cluster.home("client")).timeout(Duration::from_secs(60));
    let client = builder().build().unwrap();
    // The runtime has one thread, so all calls arrive before the first one is answered.
    let refused = burst(&builder().queue(6).build().unwrap(), &sealed, 80).await;
    assert_eq!(refused.len(), 10);
    assert!(refused.iter().all(|error| error.retry_after().is_some()), "{refused:?}");

    let errors = burst(&client, &sealed, 500).await;
    assert!(errors.is_empty(), "{errors:?}");
    cluster.kill(1);
    let errors = burst(&client, &sealed, 20).await;
    assert!(errors.is_empty(), "{errors:?}");
    ok(&cluster.operator(&["client", "revoke", "client"]));
    let errors = burst(&client, &sealed, 20).await;
    assert_eq!(errors.iter().map(Error::kind).collect::<Vec<_>>(), [ErrorKind::Denied; 20]);
}

#[test]
#[ignore = "long"]
fn overload_benchmark_accounts_for_every_request() {
    let cluster = Cluster::of(3).threshold(2).start();
    cluster.key("demo");
    let overload = "--output json bench overload --key demo --seconds 0.2 --batch 8";
    let table = json(&cluster.client(&overload.split(' ').collect::<Vec<_>>(), b""));
    let rows = table["rows"].as_array().unwrap();
    assert_eq!(rows.iter().map(|row| &row["clients"]).collect::<Vec<_>>(), [1, 100]);
    for row in rows.iter().chain([&table["connecting"]]) {
        let offered = 10.0 * row["knee_per_second"].as_f64().unwrap() * 0.2;
        let count = |value: &serde_json::Value| value.as_f64().unwrap();
        let failed: f64 = row["measured"]["failed"].as_object().unwrap().values().map(count).sum();
        let ended = count(&row["measured"]["served"]) + count(&row["refusals"]["served"]) + failed;
        assert!(ended > 0.0 && (offered - ended).abs() <= 1.0, "{row}");
    }
    assert!(table["with_batches"]["measured"]["served"].as_u64() > Some(0), "{table}");
}
