//! The routes below `sys/`, with which clients check a server.

use super::{now, reply::Reply, route::parameter};
use crate::base::Door;
use http::{StatusCode, Uri};
use serde_json::json;

/// Reports a gateway without a quorum or its store as sealed, the state that load balancers already avoid.
pub(super) async fn health(door: &Door, uri: &Uri) -> Reply {
    let sealed = is_sealed(door).await;
    let (option, default) = if sealed {
        ("sealedcode", StatusCode::SERVICE_UNAVAILABLE)
    } else {
        ("activecode", StatusCode::OK)
    };
    // The Go client asks for 299, so that it gets a body instead of an error.
    let status = parameter(uri.query(), option)
        .and_then(|code| code.parse::<StatusCode>().ok())
        .filter(|status| !status.is_informational());
    let cluster = door.backend().client().cluster();
    let body = json!({
        "initialized": true, "sealed": sealed, "standby": false,
        "replication_performance_mode": "disabled", "replication_dr_mode": "disabled",
        "server_time_utc": now().0 / 1000, "version": VERSION,
        "cluster_name": cluster.roster().cluster.as_str(),
        "cluster_id": cluster.fingerprint().short(),
    });
    Reply::bare(status.unwrap_or(default), body)
}

pub(super) async fn seal_status(door: &Door) -> Reply {
    let sealed = is_sealed(door).await;
    let cluster = door.backend().client().cluster();
    let body = json!({
        "type": "quorate", "storage_type": "quorate", "initialized": true, "sealed": sealed,
        // These numbers count unseal keys, and a gateway has none.
        "t": 0, "n": 0, "progress": 0, "nonce": "",
        "recovery_seal": false, "migration": false, "version": VERSION, "commit_date": "",
        "cluster_name": cluster.roster().cluster.as_str(),
        "cluster_id": cluster.fingerprint().short(),
    });
    Reply::bare(StatusCode::OK, body)
}

/// Reports that gateways elect no leader. `bao status` fails without this route.
pub(super) fn leader() -> Reply {
    Reply::bare(StatusCode::OK, json!({ "ha_enabled": false }))
}

async fn is_sealed(door: &Door) -> bool {
    // Right after the start, this waits for the first check.
    door.backend().health().await;
    !door.backend().is_ready() || door.has_store_fault()
}

/// The release of OpenBao that the tests compare with. Clients choose features by this number.
const VERSION: &str = concat!("2.7.2+quorate-", env!("CARGO_PKG_VERSION"));
