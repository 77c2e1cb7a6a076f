//! An earlier program rejects a whole page of orders for one that it cannot parse.

use quorate_client::Home;
use quorate_rpc::{
    DialOptions, Dialer,
    v1::{ReadHistoryRequest, history_client::HistoryClient},
};
use quorate_tests::Cluster;
use quorate_types::{Format, SignedOrder, mandate::is_mandated};

/// Reads the history at a coordinator and at a node, with and without the header of mandates.
pub(super) fn history_omits_holders_orders(cluster: &Cluster) {
    let home = Home::open(cluster.home("operator-1")).unwrap();
    let roster = home.cluster().roster();
    let (coordinator, node) = (&roster.coordinators[0], &roster.nodes[0]);
    let parties = [(&coordinator.endpoint, coordinator.tls_key), (&node.endpoint, node.identity)];
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let dialer = Dialer::new(&home.identity(None).unwrap(), DialOptions::default()).unwrap();
        for (endpoint, key) in parties {
            let mut history = HistoryClient::new(dialer.channel(endpoint.as_str(), key).unwrap());
            for is_earlier in [false, true] {
                let all = ReadHistoryRequest { topics: vec!["all".into()], ..Default::default() };
                let mut request = tonic::Request::new(all);
                request.metadata_mut().insert("quorate-suites", 5_u16.into());
                if !is_earlier {
                    request.metadata_mut().insert("quorate-mandates", 1_u16.into());
                }
                let orders = history.read(request).await.unwrap().into_inner().orders;
                let is_holders =
                    |o: &Vec<u8>| is_mandated(&SignedOrder::from_bytes(o).unwrap().0.body);
                assert!(!orders.iter().all(is_holders), "operators' orders are there");
                assert_eq!(orders.iter().any(is_holders), !is_earlier, "at {endpoint}");
            }
        }
    });
}
