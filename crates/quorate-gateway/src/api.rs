//! Quorate's own API for any language: gRPC and HTTP/JSON on one socket.
//!
//! `operations.rs`, `records.rs`, `signing.rs`, `oaep.rs`, `streams.rs`, `keys.rs` and `approvals.rs`
//! do the work; `routes.rs` connects both protocols to them.

mod approvals;
mod caller;
mod error;
mod guard;
mod health;
mod items;
mod json;
mod keys;
mod listing;
mod managers;
mod oaep;
mod operations;
mod records;
mod routes;
mod signing;
mod streams;

#[allow(unreachable_pub)] // generated code
mod proto {
    tonic::include_proto!("quorate.gateway.v1");

    pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("quorate.gateway.v1");
}

use crate::base::{Access, Door, Listen, StartError, grpc};
use axum::{Router, middleware};
use guard::Guard;
use managers::Managers;
use proto::{
    approvals_server::{ApprovalsServer, SERVICE_NAME as APPROVALS},
    gateway_server::{GatewayServer, SERVICE_NAME as GATEWAY},
    keys_server::{KeysServer, SERVICE_NAME as KEYS},
    oaep_server::{OaepServer, SERVICE_NAME as OAEP},
    records_server::{RecordsServer, SERVICE_NAME as RECORDS},
    signing_server::{SERVICE_NAME as SIGNING, SigningServer},
};
use std::{path::PathBuf, sync::Arc};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

/// The settings of the door.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    /// Require `Authorization: Bearer TOKEN` with a token from this file, one a line: TOKEN, or NAME TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Serve every process of the machine on a loopback port, without a token, as in a sidecar
    #[arg(long)]
    #[serde(default)]
    allow_anonymous: bool,
    /// Let the callers in --key-manager create and manage keys under this prefix of the client's mandate
    #[arg(long, value_name = "PREFIX")]
    key_prefix: Option<String>,
    /// A caller who may manage keys: api.token=NAME, tls.name=NAME, unix.uid=UID, or gateway=api for all; repeatable
    #[arg(long, value_name = "CLAIM=VALUE")]
    #[serde(default)]
    key_manager: Vec<String>,
}

/// Opens the door.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let managers = Managers::new(settings.key_prefix, &settings.key_manager)?;
    let guard = Arc::new(Guard::new(door.clone(), settings.token_file.as_deref(), managers)?);
    let access = match (&settings.token_file, settings.allow_anonymous) {
        (Some(_), true) => {
            return Err(StartError::config("give either --token-file or --allow-anonymous"));
        }
        (Some(_), false) => Access::Credentials,
        (None, true) => Access::Anonymous,
        (None, false) => Access::Local,
    };
    let listener = settings.listen.bind(access)?;
    let watched = Arc::clone(&guard);
    door.watch_files("credentials", move || watched.reload_fails());

    let gateway = GatewayServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    let records = RecordsServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    let signing = SigningServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    let oaep = OaepServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    let keys = KeysServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    let approvals = ApprovalsServer::new(routes::Grpc).max_decoding_message_size(MAX_MESSAGE);
    // A gRPC service is one more route, so a single guard covers both protocols.
    let services = Router::new()
        .route_service(&format!("/{GATEWAY}/{{method}}"), gateway)
        .route_service(&format!("/{RECORDS}/{{method}}"), records)
        .route_service(&format!("/{SIGNING}/{{method}}"), signing)
        .route_service(&format!("/{OAEP}/{{method}}"), oaep)
        .route_service(&format!("/{KEYS}/{{method}}"), keys)
        .route_service(&format!("/{APPROVALS}/{{method}}"), approvals);
    let guarded = (routes::http().merge(as_grpc(services)))
        .route_layer(middleware::from_fn_with_state(guard, guard::admit));

    let stopped = CancellationToken::new();
    let health = health::service(door.clone(), stopped.clone()).await;
    // Probes and tools carry no token, and learn nothing about keys here.
    let open = Routes::new(health)
        .add_service(reflection().build_v1().map_err(StartError::config)?)
        // The reflection client of Python knows only this version.
        .add_service(reflection().build_v1alpha().map_err(StartError::config)?)
        .into_axum_router()
        .route_layer(middleware::from_fn_with_state(stopped, grpc::end_at_stop));
    door.serve_http(listener, as_grpc(open).merge(guarded).fallback(routes::unknown));
    Ok(())
}

fn as_grpc(services: Router) -> Router {
    (services.route_layer(middleware::map_response(routes::classify_oversized)))
        .route_layer(middleware::from_fn(grpc::keep_protocol))
}

fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

/// Bytes of a request in either encoding. Stock gRPC clients have the same limit for responses.
const MAX_MESSAGE: usize = 4 * 1024 * 1024;
