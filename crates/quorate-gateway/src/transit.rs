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
mod document;
mod engine;
mod fields;
mod form;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod ignored;
mod keys;
mod kv;
mod managers;
mod mounts;
mod oaep;
mod old;
mod orders;
mod policy;
mod reply;
mod route;
mod signature_options;
mod signing;
mod system;
mod tools;
mod versioned;

use crate::{
    base::{
        Door, Failure, FailureKind, Listen, Peer, StartError, StoreSettings, is_from_browser,
        read_body,
    },
    timing::now,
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
pub(crate) use kv::note_needs;
use kv::{SecretRequest, Secrets, Target};
use managers::Managers;
use old::{OldKeys, OldSettings};
use orders::OrderFolder;
use quorate_records::{Error as StoreError, Location, Missing, Store};
use reply::Reply;
use route::{Protected, Route, Verb};
use std::{fs, path::PathBuf, sync::Arc};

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
    /// A caller who may change keys and mounts: a claim such as transit.token=ops, or gateway=transit for all; repeatable
    #[arg(long, value_name = "CLAIM=NAME")]
    #[serde(default)]
    key_manager: Vec<String>,
    /// A directory in which requests to create or rotate a key wait as orders for operators to sign
    #[arg(long, value_name = "DIR")]
    orders_dir: Option<PathBuf>,
    /// Answer 202 in place of 403 for such an order, though most clients take that for a success
    #[arg(long, env = "QUORATE_ORDERS_ACCEPTED", value_parser = clap::builder::BoolishValueParser::new())]
    #[serde(default)]
    orders_accepted: bool,
    /// The directory or the postgres:// database for revoked tokens and key/value secrets; replicas
    /// share it
    #[arg(long, value_name = "DIR|URL")]
    store: Option<Location>,
    #[command(flatten)]
    #[serde(flatten)]
    store_settings: StoreSettings,
    /// Without --store: the directory of key/value secrets, which must exist
    #[arg(long, value_name = "DIR")]
    kv_dir: Option<PathBuf>,
    /// Serve key/value engines, whose secrets this key protects; its purpose is wrap
    #[arg(long, value_name = "NAME")]
    kv_key: Option<String>,
    #[command(flatten)]
    #[serde(flatten)]
    old: OldSettings,
}

/// Checks the settings and starts to serve.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let mount = settings.mount.as_deref().unwrap_or("transit");
    if settings.kv_key.is_some() && mount.trim_matches('/').split('/').next() == Some("kv") {
        return Err(StartError::config("--kv-key needs the path kv, which --mount has taken"));
    }
    let (store, secrets) = open_stores(&settings, &door).await?;
    let mount = route::check_mount(mount).map_err(StartError::config)?.to_owned();
    settings
        .key_prefix
        .as_deref()
        .map(catalog::check_prefix)
        .transpose()
        .map_err(StartError::config)?;
    let managers = Managers::new(&settings.key_manager, settings.key_prefix.is_some())
        .map_err(StartError::config)?;
    // The variable may be meant for another gateway of the machine.
    if settings.orders_accepted
        && settings.orders_dir.is_none()
        && std::env::var_os("QUORATE_ORDERS_ACCEPTED").is_none()
    {
        return Err(StartError::config("--orders-accepted needs --orders-dir: remove it"));
    }
    let engine = Engine {
        old_keys: OldKeys::open(&door, &settings.old, &mount)?,
        catalog: Catalog::new(door.backend().clone(), settings.key_prefix, mount),
        orders: settings
            .orders_dir
            .map(|dir| OrderFolder::open(dir, settings.orders_accepted))
            .transpose()?,
        managers,
        secrets,
        door: door.clone(),
    };
    let transit = Arc::new(Transit {
        authenticator: Authenticator::open(
            &door,
            &settings.credentials,
            settings.listen.is_mutual(),
            store,
        )
        .await?,
        engine,
        door: door.clone(),
    });
    let listener = settings.listen.bind(settings.credentials.access())?;
    // axum's routes know neither the method LIST nor a name with slashes in the middle of a path.
    door.serve_http(listener, Router::new().fallback(handle).with_state(transit));
    Ok(())
}

/// Keeps a store under watch, and returns a folder's first fault.
async fn watch(door: &Door, store: &Store, secrets: Option<&Secrets>) -> Option<StoreError> {
    let watched = (store.clone(), secrets.map(|secrets| Arc::clone(&secrets.key_check)));
    let check = move || {
        let watched = watched.clone();
        async move {
            match watched {
                (_, Some(key)) => key.check(None).await,
                (store, None) => store.check().await,
            }
        }
    };
    door.watch_store(store, check).await.err()
}

/// Opens `--store`, and the key/value engines if they have a key.
async fn open_stores(
    settings: &Settings,
    door: &Door,
) -> Result<(Option<Store>, Option<Secrets>), StartError> {
    let key = settings.kv_key.as_deref();
    let store = match (&settings.store, &settings.kv_dir, key) {
        (Some(_), Some(_), _) => {
            return Err(StartError::config("--store replaces --kv-dir: copy that folder into it"));
        }
        (Some(location), ..) => settings.store_settings.open(door, location.clone(), key, false)?,
        _ if settings.store_settings.is_given() => {
            return Err(StartError::config("--store-key and --create-store need --store"));
        }
        (None, None, None) => return Ok((None, None)),
        (None, Some(dir), Some(_)) => {
            // It is never created: in an empty folder, clients would replace the keys that they miss.
            fs::read_dir(dir).map_err(|error| StartError::io(dir.display(), &error))?;
            door.store(dir.clone().into(), Missing::Adopt, None)?
        }
        _ => {
            return Err(StartError::config(
                "give both --kv-dir and --kv-key, or --store and --kv-key",
            ));
        }
    };
    let secrets = key.map(|key| Secrets::new(door, store.clone(), key)).transpose()?;
    if let Some(error @ StoreError::Uncreated(_)) = watch(door, &store, secrets.as_ref()).await {
        return Err(StartError::config(error));
    }
    Ok((settings.store.is_some().then_some(store), secrets))
}

/// The state that all requests share.
struct Transit {
    door: Door,
    authenticator: Arc<Authenticator>,
    engine: Engine,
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
        Route::Health => Ok(system::health(&transit.door, request.uri()).await),
        Route::SealStatus => Ok(system::seal_status(&transit.door).await),
        Route::Leader => Ok(system::leader()),
        // A web page can reach a loopback port, and could guess credentials there.
        _ if is_from_browser(request.headers()) => Err(transit.authenticator.refuse_browser()),
        Route::Auth(path) => Box::pin(transit.authenticator.answer(path, &peer, request)).await,
        // The token is checked before the body is read, so that strangers cost little.
        Route::Protected(route) => {
            let caller = transit.authenticator.authorize(request.headers(), route.label()).await;
            match caller {
                Ok(caller) => {
                    let verb = Verb::new(request.method(), request.uri().query());
                    let target = transit.find_secrets(&path, verb).await;
                    let found = target.as_ref().ok().and_then(Option::as_ref);
                    let label = found.map_or(route.label(), Target::label);
                    let work =
                        async { transit.dispatch(route, target?, &caller, &peer, request).await };
                    transit.door.observe(label, work).await
                }
                Err(failure) => Err(failure),
            }
        }
    };
    result.unwrap_or_else(Reply::from).into_response()
}

impl Transit {
    /// Returns the key/value mount that serves a normalized path.
    async fn find_secrets(&self, path: &str, verb: Verb) -> Result<Option<Target>, Failure> {
        match (&self.engine.secrets, path.strip_prefix("v1/")) {
            (Some(secrets), Some(inner)) if !self.engine.serves(path).await? => {
                secrets.find(inner.strip_prefix(MOUNT_OF).unwrap_or(inner), verb).await
            }
            _ => Ok(None),
        }
    }

    async fn dispatch(
        &self,
        route: Protected<'_>,
        target: Option<Target>,
        caller: &Caller,
        peer: &Peer,
        request: Request,
    ) -> Result<Reply, Failure> {
        // A caller that asks for a wrapped response would pass the plain one on to somebody else.
        if request.headers().get("x-vault-wrap-ttl").is_some_and(|ttl| !ttl.is_empty()) {
            return Err(unsupported("response wrapping is not supported"));
        }
        let (head, body) = request.into_parts();
        let bytes = read_body(body, MAX_BODY).await?;
        let body = form::parse_body(&head.headers, &bytes)?;
        let claims = caller.claims();
        let call = Call { head: &head, peer, claims: &claims, fields: Fields::new(&body.0)? };
        if let (Some(secrets), Some(target)) = (&self.engine.secrets, target) {
            // Clients that rely on namespaces would overwrite one another's secrets.
            if names_namespace(&head.headers) {
                return Err(unsupported("the key/value engine has no namespaces"));
            }
            if route::normalize(head.uri.path())["v1/".len()..].starts_with(MOUNT_OF) {
                let mut described = target.mount.describe();
                described["path"] = format!("{}/", target.mount.path()).into();
                return Ok(Reply::data(described));
            }
            // The nodes see both a read and a deletion as a decryption. A claim tells which.
            let operation = [("transit.operation", target.label())];
            let client = self.door.client(peer, claims.iter().copied().chain(operation))?;
            let manager = self.engine.managers.check(&claims);
            let body = form::parse_document(&head.headers, &bytes)?;
            return SecretRequest { secrets, target, call, body, client, manager }.perform().await;
        }
        drop(bytes);
        match route {
            Protected::Key(..)
            | Protected::ListKeys
            | Protected::Mount(..)
            | Protected::Random(_)
            | Protected::Hash(_) => self.engine.perform(route, call).await,
            Protected::Refused(reason) => Err(unsupported(reason)),
            Protected::WrongMethod => Ok(Reply::wrong_method()),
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

/// The route at which clients ask for the mount above a path, and so learn its version.
const MOUNT_OF: &str = "sys/internal/ui/mounts/";
/// The largest request body in bytes, which is also OpenBao's default.
const MAX_BODY: usize = 32 << 20;
