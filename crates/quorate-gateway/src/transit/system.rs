//! The routes below `sys/` and `auth/`, with which clients check a server and their token.

use super::{
    auth::Caller,
    now,
    reply::{Reply, timestamp},
    route::parameter,
};
use crate::{base::Backend, timing::LOGIN_LIFE};
use http::{StatusCode, Uri};
use quorate_client::Millis;
use serde_json::{Value, json};

/// Reports a gateway without a quorum as sealed, the state that load balancers already avoid.
pub(super) async fn health(backend: &Backend, uri: &Uri) -> Reply {
    let sealed = is_sealed(backend).await;
    let (option, default) = if sealed {
        ("sealedcode", StatusCode::SERVICE_UNAVAILABLE)
    } else {
        ("activecode", StatusCode::OK)
    };
    // The Go client asks for 299, so that it gets a body instead of an error.
    let status = parameter(uri.query(), option)
        .and_then(|code| code.parse::<StatusCode>().ok())
        .filter(|status| !status.is_informational());
    let cluster = backend.client().cluster();
    let body = json!({
        "initialized": true, "sealed": sealed, "standby": false,
        "replication_performance_mode": "disabled", "replication_dr_mode": "disabled",
        "server_time_utc": now().0 / 1000, "version": VERSION,
        "cluster_name": cluster.roster().cluster.as_str(),
        "cluster_id": cluster.fingerprint().short(),
    });
    Reply::bare(status.unwrap_or(default), body)
}

pub(super) async fn seal_status(backend: &Backend) -> Reply {
    let sealed = is_sealed(backend).await;
    let cluster = backend.client().cluster();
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

async fn is_sealed(backend: &Backend) -> bool {
    // Right after the start, this waits for the first check.
    backend.health().await;
    !backend.is_ready()
}

/// Returns the reply to an AppRole login.
pub(super) fn logged_in(caller: &Caller) -> Reply {
    let auth = json!({
        "client_token": *caller.token, "metadata": { "role_name": caller.name },
        "token_type": "batch", "lease_duration": LOGIN_LIFE / 1000, "renewable": false,
        "policies": ["default"], "token_policies": ["default"],
        "accessor": "", "entity_id": "", "orphan": true, "mfa_requirement": null, "num_uses": 0,
    });
    Reply::data(Value::Null).with("auth", auth)
}

pub(super) fn lookup_self(caller: &Caller, now: Millis) -> Reply {
    // The gateway does not know when a token of its file was made.
    let issued_at = caller.logged_in_at.unwrap_or(Millis(0));
    let mut data = json!({
        "id": *caller.token, "display_name": caller.name, "meta": null,
        "type": "service", "path": "auth/token/create", "policies": ["default"],
        "creation_time": issued_at.0 / 1000, "issue_time": timestamp(issued_at),
        "creation_ttl": 0, "ttl": 0, "expire_time": null, "explicit_max_ttl": 0, "renewable": false,
        "accessor": "", "entity_id": "", "orphan": true, "num_uses": 0,
    });
    if caller.logged_in_at.is_some() {
        let expires_at = issued_at.plus(LOGIN_LIFE);
        data["type"] = "batch".into();
        data["path"] = "auth/approle/login".into();
        data["meta"] = json!({ "role_name": caller.name });
        data["creation_ttl"] = (LOGIN_LIFE / 1000).into();
        // Rounding down could give zero, which means that the token never expires.
        data["ttl"] = expires_at.0.saturating_sub(now.0).div_ceil(1000).into();
        data["expire_time"] = timestamp(expires_at).into();
    }
    Reply::data(data)
}

/// The release of OpenBao that the tests compare with. Clients choose features by this number.
const VERSION: &str = concat!("2.7.2+quorate-", env!("CARGO_PKG_VERSION"));
