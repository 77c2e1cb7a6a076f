//! The proxy for an External Key Store of AWS KMS, after version 1.0.3 of the *AWS KMS External Key
//! Store Proxy API Specification*.
//!
//! An external key is a key that wraps, so AWS needs a quorum both to encrypt and to decrypt. The
//! metadata of each request reaches the nodes as claims.

mod answers;
mod ciphertext;
mod console;
mod error;
mod health;
mod keys;
mod metadata;
mod route;
mod usage;

pub(crate) use console::ConsoleFile;

use crate::{
    aws::{Authenticator, RepeatWindow, SignedRequest, XKS_SERVICE},
    base::{Access, Door, Failure, FailureKind, Listen, Peer, StartError, keep_caller},
};
use answers::Answers;
use axum::{
    Extension, Router,
    extract::{Request, State},
    response::{IntoResponse, Response},
    routing::get,
};
use error::XksError;
use health::Fleet;
use http::Method;
use quorate_sdk::Purpose;
use route::{Route, UriPath};
use std::{num::NonZeroU32, path::PathBuf, sync::Arc};
use tokio::sync::Semaphore;

/// The settings of the XKS proxy.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    /// The credentials that AWS signs with (`quorate-gateway xks-credentials` creates them)
    #[arg(long, value_name = "FILE")]
    credentials_file: PathBuf,
    #[command(flatten)]
    #[serde(flatten)]
    repeats: RepeatWindow,
    /// The part of the URI path before /kms/xks/v1, such as /production
    #[arg(long, value_name = "PATH")]
    path_prefix: Option<String>,
    /// A test key that wraps; each health check then encrypts and decrypts with it
    #[arg(long, value_name = "NAME")]
    health_key: Option<String>,
    /// The number of proxies behind the endpoint, as reported to AWS [default: 1]
    #[arg(long, value_name = "N")]
    fleet_size: Option<NonZeroU32>,
}

/// Starts the proxy.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    if settings.listen.tls_client_ca.is_some() && settings.listen.tls_client_name.is_empty() {
        return Err(StartError::config(
            "--tls-client-ca needs --tls-client-name: Amazon certifies all its customers",
        ));
    }
    if let Some(name) = &settings.health_key {
        door.check_key(name, Purpose::Wrap);
    }
    let proxy = Proxy {
        path: UriPath::new(settings.path_prefix.as_deref())?,
        authenticator: Authenticator::open(
            &door,
            XKS_SERVICE,
            &settings.credentials_file,
            &settings.repeats,
        )?,
        answers: Answers::new(settings.repeats.window()),
        fleet: Fleet::watch(&door, &settings),
        in_flight: Semaphore::new(MAX_IN_FLIGHT),
        door: door.clone(),
    };
    // Load balancers cannot sign. The metrics port has `/readyz` for the cluster's state.
    let router = Router::new().route("/ping", get(async || "ok\n")).fallback(handle);
    door.serve_http(settings.listen.bind(Access::Credentials)?, router.with_state(Arc::new(proxy)));
    Ok(())
}

struct Proxy {
    door: Door,
    path: UriPath,
    authenticator: Authenticator,
    answers: Answers,
    fleet: Fleet,
    in_flight: Semaphore,
}

/// An authenticated request.
struct Call {
    door: Door,
    peer: Peer,
    request: SignedRequest,
}

async fn handle(
    State(proxy): State<Arc<Proxy>>,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Result<Response, XksError> {
    let admitted = proxy.admit(request).await;
    let (route, request) = admitted.inspect_err(|error| proxy.door.refuse("auth", error))?;
    let call = Call { door: proxy.door.clone(), peer, request };
    // AWS disconnects after 250 ms. The first use of a key may take longer, since it fetches the
    // key's certificate. If that were cancelled, every retry would be a first use again.
    let task = tokio::spawn(keep_caller(async move {
        let outcome = proxy.door.observe(route.operation(), proxy.perform(&route, &call)).await;
        outcome.map_err(XksError::from).into_response()
    }));
    Ok(task.await.map_err(|error| Failure::new(FailureKind::Internal, error))?)
}

impl Proxy {
    async fn admit(&self, request: Request) -> Result<(Route, SignedRequest), XksError> {
        let (head, body) = request.into_parts();
        // AWS's test client expects errors in this order: path, signature, body, key.
        let route = self.path.route(head.uri.path()).ok_or(XksError::Path)?;
        if head.method != Method::POST {
            return Err(XksError::Method);
        }
        Ok((route, self.authenticator.authenticate::<XksError>(&head, body).await?))
    }

    async fn perform(&self, route: &Route, call: &Call) -> Result<Response, Failure> {
        // Tasks outlive their connections, so only this limit bounds them during an outage.
        let Ok(_permit) = self.in_flight.try_acquire() else {
            self.answers.expect_retry(&call.request);
            return Err(Failure::new(FailureKind::Throttled, "too many requests wait for nodes"));
        };
        let work = self.door.backend().looking_again(|| async {
            match route {
                Route::Health => self.fleet.health(call).await,
                Route::Metadata(key) => keys::describe(call, key).await,
                Route::Encrypt(key) => keys::encrypt(call, key).await,
                Route::Decrypt(key) => keys::decrypt(call, key).await,
            }
        });
        let outcome = self.answers.once(&call.request, work).await;
        outcome.map_err(|failure| metadata::with_request_id(failure, call))
    }
}

/// The most requests in progress. AWS's quota of 1,800 a second, at 250 ms each, needs 450.
const MAX_IN_FLIGHT: usize = 1024;
