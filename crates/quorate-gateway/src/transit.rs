//! The Transit API of Vault and OpenBao (docs/gateways/transit.md).
//!
//! A request is routed by its path (`route`), authenticated (`auth`), parsed (`fields`), and then
//! handled by `kv`, `system` or the `engine`, whose `catalog` maps names to keys. Status codes,
//! field names and several error texts are OpenBao's, because clients match on them.

mod auth;
mod batch;
mod catalog;
mod cipher;
mod convergent;
mod engine;
mod fields;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod ignored;
mod keys;
mod kv;
mod mounts;
mod orders;
mod policy;
mod reply;
mod route;
mod signature_options;
mod signing;
mod system;
mod tools;
mod versioned;

use crate::base::{
    Door, Failure, FailureKind, Listen, Peer, StartError, is_from_browser, read_body,
};
use auth::{Authenticator, Caller, Credentials};
use axum::{
    Extension, Router,
    extract::{Request, State},
    response::{IntoResponse, Response},
};
use catalog::Catalog;
use engine::{Call, Engine, KeyRequest};
use fields::Fields;
use http::{HeaderMap, StatusCode};
use orders::OrderFolder;
use quorate_client::Millis;
use reply::Reply;
use route::{Protected, Route};
use std::{path::PathBuf, sync::Arc, time::SystemTime};

/// The settings of the Transit gateway.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    #[command(flatten)]
    #[serde(flatten)]
    credentials: Credentials,
    /// The path under /v1/ at which clients expect the Transit engine [default: transit]
    #[arg(long, value_name = "PATH")]
    mount: Option<String>,
    /// The prefix of the gateway's mandate, under which callers create and manage keys and mounts
    #[arg(long, value_name = "PREFIX")]
    key_prefix: Option<String>,
    /// Let only the caller with this claim, such as transit.token=ops, change keys and mounts; repeatable
    #[arg(long, value_name = "CLAIM=NAME")]
    #[serde(default)]
    key_manager: Vec<String>,
    /// A folder in which requests to create or rotate a key wait as orders for operators to sign
    #[arg(long, value_name = "DIR")]
    orders_dir: Option<PathBuf>,
    /// Answer 202 in place of 403 for such an order, though most clients take that for a success
    #[arg(long, env = "QUORATE_ORDERS_ACCEPTED", value_parser = clap::builder::BoolishValueParser::new())]
    #[serde(default)]
    orders_accepted: bool,
    /// Serve a key/value engine at /v1/kv, with its secrets in this folder, which must exist
    #[arg(long, value_name = "DIR")]
    kv_dir: Option<PathBuf>,
    /// The key, with the purpose wrap, that protects the secrets in --kv-dir
    #[arg(long, value_name = "NAME")]
    kv_key: Option<String>,
}

/// Checks the settings and starts to serve.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let mount = settings.mount.as_deref().unwrap_or("transit");
    // The key-value store is optional, and always mounted at `kv`.
    let secrets = match (settings.kv_dir, &settings.kv_key) {
        (None, None) => None,
        (Some(_), _) if mount.trim_matches('/').split('/').next() == Some("kv") => {
            return Err(StartError::config("--kv-dir needs the path kv, which --mount has taken"));
        }
        (Some(dir), Some(key)) => Some(kv::Secrets::open(&door, dir, key)?),
        _ => return Err(StartError::config("give both --kv-dir and --kv-key")),
    };
    let mount = route::check_mount(mount).map_err(StartError::config)?.to_owned();
    settings
        .key_prefix
        .as_deref()
        .map(catalog::check_prefix)
        .transpose()
        .map_err(StartError::config)?;
    // The variable may be meant for another gateway of the machine, so this is no error.
    if settings.orders_accepted && settings.orders_dir.is_none() {
        tracing::warn!("--orders-accepted has no effect without --orders-dir");
    }
    let engine = Engine {
        catalog: Catalog::new(door.backend().clone(), settings.key_prefix, mount),
        orders: settings
            .orders_dir
            .map(|dir| OrderFolder::open(dir, settings.orders_accepted))
            .transpose()?,
        managers: engine::parse_managers(&settings.key_manager).map_err(StartError::config)?,
        has_kv: secrets.is_some(),
        door: door.clone(),
    };
    let transit = Arc::new(Transit {
        authenticator: Authenticator::open(
            &door,
            &settings.credentials,
            settings.listen.is_mutual(),
        )?,
        engine,
        secrets,
        door: door.clone(),
    });
    let listener = settings.listen.bind(settings.credentials.access())?;
    // axum's routes know neither the method LIST nor a name with slashes in the middle of a path.
    door.serve_http(listener, Router::new().fallback(handle).with_state(transit));
    Ok(())
}

/// The state that all requests share.
struct Transit {
    door: Door,
    authenticator: Arc<Authenticator>,
    engine: Engine,
    secrets: Option<kv::Secrets>,
}

async fn handle(
    State(transit): State<Arc<Transit>>,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Response {
    let path = route::normalize(request.uri().path());
    let route =
        Route::new(request.method(), &path, request.uri().query(), transit.engine.mount(&path));
    let result = match route {
        // As in OpenBao, probes need no token for these three routes.
        Route::Health => Ok(system::health(transit.door.backend(), request.uri()).await),
        Route::SealStatus => Ok(system::seal_status(transit.door.backend()).await),
        Route::Leader => Ok(system::leader()),
        // A web page can reach a loopback port, and could guess credentials there.
        _ if is_from_browser(request.headers()) => Err(transit.authenticator.refuse_browser()),
        Route::Auth(path) => Box::pin(transit.authenticator.answer(path, &peer, request)).await,
        // The token is checked before the body is read, so that strangers cost little.
        Route::Protected(route) => {
            let caller = transit.authenticator.admit(request.headers(), route.label()).await;
            match caller {
                Ok(caller) => {
                    let work = transit.dispatch(route, &caller, &peer, request);
                    transit.door.observe(route.label(), work).await
                }
                Err(failure) => Err(failure),
            }
        }
    };
    result.unwrap_or_else(Reply::from).into_response()
}

impl Transit {
    async fn dispatch(
        &self,
        route: Protected<'_>,
        caller: &Caller,
        peer: &Peer,
        request: Request,
    ) -> Result<Reply, Failure> {
        // A caller that asks for a wrapped response would pass the plain one on to somebody else.
        if request.headers().get("x-vault-wrap-ttl").is_some_and(|ttl| !ttl.is_empty()) {
            return Err(unsupported("response wrapping is not supported"));
        }
        let (head, body) = request.into_parts();
        let body = fields::parse(&read_body(body, MAX_BODY).await?)?;
        let fields = Fields::new(&body.0)?;
        match route {
            Protected::Key(..)
            | Protected::ListKeys
            | Protected::Mount(..)
            | Protected::Random(_)
            | Protected::Hash(_) => {
                let claims = caller.claims();
                let call = Call { head: &head, peer, claims: &claims, fields };
                self.engine.perform(route, call).await
            }
            Protected::Kv(operation, path) => {
                let Some(secrets) = &self.secrets else { return Ok(unknown_path()) };
                // Clients that rely on namespaces would overwrite one another's secrets.
                if names_namespace(&head.headers) {
                    return Err(unsupported("the key/value engine has no namespaces"));
                }
                // The nodes see both a read and a deletion as a decryption. A claim tells which.
                let claims = [caller.claims(), vec![("transit.operation", route.label())]].concat();
                secrets.perform(operation, path, &body.0, &self.door.client(peer, claims)?).await
            }
            Protected::Refused(reason) => Err(unsupported(reason)),
            Protected::WrongMethod => {
                Ok(Reply::error(StatusCode::METHOD_NOT_ALLOWED, "unsupported operation"))
            }
            Protected::Unknown => Ok(unknown_path()),
        }
    }
}

/// Returns whether a request is for a namespace other than the root.
fn names_namespace(headers: &HeaderMap) -> bool {
    let name = headers.get("x-vault-namespace");
    name.is_some_and(|name| !matches!(name.as_bytes(), b"" | b"/" | b"root" | b"root/"))
}

fn unknown_path() -> Reply {
    Reply::error(StatusCode::NOT_FOUND, "unsupported path")
}

fn unsupported(reason: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Unsupported, reason)
}

fn now() -> Millis {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Millis(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX))
}

/// The largest request body in bytes, which is also OpenBao's default.
const MAX_BODY: usize = 32 << 20;
