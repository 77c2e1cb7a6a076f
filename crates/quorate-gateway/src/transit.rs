//! The Transit API of Vault and OpenBao (docs/gateways/transit.md).
//!
//! A request is routed by its path (`route`), authenticated (`auth`), parsed (`fields`), and then
//! handled by `cipher`, `signing`, `keys`, `kv`, `tools` or `system`. Status codes, field names and
//! several error texts are OpenBao's, because clients match on them.

mod auth;
mod batch;
mod cipher;
mod fields;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod keys;
mod kv;
mod orders;
mod reply;
mod route;
mod signature_options;
mod signing;
mod system;
mod tools;
mod versioned;

use crate::base::{
    Access, Backend, Door, Failure, FailureKind, Listen, Peer, StartError, is_from_browser,
    read_body,
};
use auth::{Authenticator, Caller};
use axum::{
    Extension, Router,
    extract::{Request, State},
    response::{IntoResponse, Response},
};
use fields::Fields;
use http::StatusCode;
use orders::OrderFolder;
use quorate_client::{Client, Millis};
use reply::Reply;
use route::{KeyOperation, Protected, Route};
use std::{path::PathBuf, sync::Arc, time::SystemTime};

/// The settings of the Transit gateway.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    /// A file with the tokens of callers, one a line: TOKEN, or NAME TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// A file with the roles that may log in by AppRole, one a line: NAME ROLE_ID SECRET_ID
    #[arg(long, value_name = "FILE")]
    approle_file: Option<PathBuf>,
    /// The path under /v1/ at which clients expect the Transit engine [default: transit]
    #[arg(long, value_name = "PATH")]
    mount: Option<String>,
    /// A folder in which requests to create or rotate a key wait as orders for operators to sign
    #[arg(long, value_name = "DIR")]
    orders_dir: Option<PathBuf>,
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
    let transit = Arc::new(Transit {
        authenticator: Authenticator::open(
            settings.token_file.as_deref(),
            settings.approle_file.as_deref(),
        )?,
        mount: route::check_mount(mount).map_err(StartError::config)?.to_owned(),
        orders: settings.orders_dir.map(OrderFolder::open).transpose()?,
        secrets,
        door: door.clone(),
    });
    let watched = Arc::clone(&transit);
    door.watch_files("credentials", move || watched.authenticator.reload_fails());
    let listener = settings.listen.bind(Access::Credentials)?;
    // axum's routes know neither the method LIST nor a name with slashes in the middle of a path.
    door.serve_http(listener, Router::new().fallback(handle).with_state(transit));
    Ok(())
}

/// The state that all requests share.
struct Transit {
    door: Door,
    authenticator: Authenticator,
    mount: String,
    orders: Option<OrderFolder>,
    secrets: Option<kv::Secrets>,
}

/// An authenticated request about one key.
struct KeyRequest<'a> {
    backend: &'a Backend,
    /// A client whose requests name the caller in their claims.
    client: Client,
    /// The key's name or alias, from the path.
    name: &'a str,
    fields: Fields<'a>,
}

async fn handle(
    State(transit): State<Arc<Transit>>,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Response {
    let path = route::normalize(request.uri().path());
    let route = Route::new(request.method(), &path, request.uri().query(), &transit.mount);
    let result = match route {
        // As in OpenBao, probes need no token for these three routes.
        Route::Health => Ok(system::health(transit.door.backend(), request.uri()).await),
        Route::SealStatus => Ok(system::seal_status(transit.door.backend()).await),
        Route::Leader => Ok(system::leader()),
        // A web page can reach a loopback port, and could guess credentials there.
        _ if is_from_browser(request.headers()) => Err(transit.turn_away()),
        Route::Login => transit.login(request).await,
        // The token is checked before the body is read, so that strangers cost little.
        Route::Protected(route) => match transit.authenticator.caller(request.headers(), now()) {
            Some(caller) => {
                let work = transit.dispatch(route, &caller, &peer, request);
                transit.door.observe(route.label(), work).await
            }
            None => Err(transit.turn_away()),
        },
    };
    result.unwrap_or_else(Reply::from).into_response()
}

impl Transit {
    fn turn_away(&self) -> Failure {
        self.door.count("auth", FailureKind::Unauthenticated);
        Failure::new(FailureKind::Unauthenticated, "permission denied")
    }

    async fn login(&self, request: Request) -> Result<Reply, Failure> {
        let body = fields::parse(&read_body(request.into_body(), MAX_LOGIN_BODY).await?)?;
        let fields = Fields::new(&body.0)?;
        let role_id = fields.text("role_id")?.unwrap_or_default();
        let secret_id = fields.text("secret_id")?.unwrap_or_default();
        let Some(caller) = self.authenticator.login(role_id, secret_id, now()) else {
            self.door.count("login", FailureKind::Unauthenticated);
            // OpenBao answers a failed login with 400, not 403. The text fits either mistake.
            return Err(Failure::invalid("invalid role or secret ID"));
        };
        Ok(system::logged_in(&caller))
    }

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
        let backend = self.door.backend();
        match route {
            Protected::Key(operation, mut name) => {
                if matches!(operation, KeyOperation::Sign(None) | KeyOperation::Verify(None)) {
                    name = signature_options::key_name(backend, name, fields).await;
                }
                let client = self.door.client(peer, [caller.claim()])?;
                self.use_key(operation, &KeyRequest { backend, client, name, fields }).await
            }
            Protected::Kv(operation, path) => {
                let Some(secrets) = &self.secrets else { return Ok(unknown_path()) };
                // Clients that rely on namespaces would overwrite one another's secrets.
                if head.headers.get("x-vault-namespace").is_some_and(|name| !name.is_empty()) {
                    return Err(unsupported("the key/value engine has no namespaces"));
                }
                // The nodes see both a read and a deletion as a decryption. A claim tells which.
                let claims = [caller.claim(), ("transit.operation", route.label())];
                secrets.perform(operation, path, &body.0, &self.door.client(peer, claims)?).await
            }
            Protected::ListKeys => keys::list(backend, head.uri.query()).await,
            Protected::Random(path) => tools::random(path, fields),
            Protected::Hash(algorithm) => tools::hash(algorithm, fields),
            Protected::LookupSelf => Ok(system::lookup_self(caller, now())),
            Protected::Refused(reason) => Err(unsupported(reason)),
            Protected::WrongMethod => {
                Ok(Reply::error(StatusCode::METHOD_NOT_ALLOWED, "unsupported operation"))
            }
            Protected::Unknown => Ok(unknown_path()),
        }
    }

    async fn use_key(
        &self,
        operation: KeyOperation,
        request: &KeyRequest<'_>,
    ) -> Result<Reply, Failure> {
        match operation {
            KeyOperation::Encrypt => cipher::encrypt(request).await,
            KeyOperation::Decrypt => cipher::decrypt(request).await,
            KeyOperation::Rewrap => cipher::rewrap(request).await,
            KeyOperation::DataKey { reveal } => cipher::data_key(request, reveal).await,
            KeyOperation::Sign(algorithm) => signing::sign(request, algorithm).await,
            KeyOperation::Hmac(algorithm) => signing::hmac(request, algorithm).await,
            KeyOperation::Verify(algorithm) => signing::verify(request, algorithm).await,
            KeyOperation::Read => keys::read(request).await,
            KeyOperation::Create => keys::create(request, self.orders.as_ref()).await,
            KeyOperation::Rotate => keys::rotate(request, self.orders.as_ref()).await,
        }
    }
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
/// The largest body of a login in bytes. Anybody can send one, so it is small.
const MAX_LOGIN_BODY: usize = 4096;
