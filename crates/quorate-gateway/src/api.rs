//! Quorate's own API for any language: gRPC and HTTP/JSON on one socket.
//!
//! `operations.rs`, `records.rs`, `signing.rs`, `oaep.rs`, `streams.rs`, `keys.rs` and `approvals.rs`
//! do the work; `routes.rs` connects both protocols to them.

mod approvals;
mod caller;
mod error;
mod guard;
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
mod until_stop;

#[allow(unreachable_pub)] // generated code
mod proto {
    tonic::include_proto!("quorate.gateway.v1");

    pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("quorate.gateway.v1");
}

use crate::{
    base::{Access, Backend, Door, Listen, StartError},
    timing::HEALTH_PAUSE,
};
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
use tonic_health::{ServingStatus, server::HealthReporter};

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
    // Without tokens, `bind` refuses an address beyond loopback unless clients need certificates.
    let access = if settings.token_file.is_some() { Access::Credentials } else { Access::Local };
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
    let guarded = routes::http()
        .route_service(&format!("/{GATEWAY}/{{method}}"), gateway)
        .route_service(&format!("/{RECORDS}/{{method}}"), records)
        .route_service(&format!("/{SIGNING}/{{method}}"), signing)
        .route_service(&format!("/{OAEP}/{{method}}"), oaep)
        .route_service(&format!("/{KEYS}/{{method}}"), keys)
        .route_service(&format!("/{APPROVALS}/{{method}}"), approvals)
        .route_layer(axum::middleware::from_fn_with_state(guard, guard::admit));

    let (reporter, health) = tonic_health::server::health_reporter();
    // tonic begins with SERVING, which no probe may see before the first check.
    set_health(&reporter, false).await;
    let stopped = CancellationToken::new();
    // `Door::spawn` would cancel this task before its last report.
    tokio::spawn(report_health(reporter, door.clone(), stopped.clone()));

    // Probes and tools carry no token, and learn nothing about keys here.
    let open = Routes::new(health)
        .add_service(reflection().build_v1().map_err(StartError::config)?)
        // The reflection client of Python knows only this version.
        .add_service(reflection().build_v1alpha().map_err(StartError::config)?)
        .into_axum_router()
        .route_layer(axum::middleware::from_fn_with_state(stopped, until_stop::end_call));
    door.serve_http(listener, open.merge(guarded).fallback(routes::unknown));
    Ok(())
}

fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(proto::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

/// Reports health until the gateway stops, then NOT_SERVING, and then cancels `stopped`.
async fn report_health(reporter: HealthReporter, door: Door, stopped: CancellationToken) {
    tokio::select! {
        () = follow_health(&reporter, door.backend()) => {}
        () = door.stopping() => {}
    }
    set_health(&reporter, false).await;
    stopped.cancel();
}

async fn follow_health(reporter: &HealthReporter, backend: &Backend) {
    // Wait for the first check of the nodes.
    backend.health().await;
    let mut was_ready = false;
    loop {
        let is_ready = backend.is_ready();
        // Every report wakes the callers of `Watch`.
        if is_ready != was_ready {
            set_health(reporter, is_ready).await;
            was_ready = is_ready;
        }
        tokio::time::sleep(HEALTH_PAUSE).await;
    }
}

async fn set_health(reporter: &HealthReporter, is_ready: bool) {
    let status = if is_ready { ServingStatus::Serving } else { ServingStatus::NotServing };
    // In gRPC's health protocol, the empty name stands for the whole server.
    for service in ["", GATEWAY, RECORDS, SIGNING, OAEP, KEYS, APPROVALS] {
        reporter.set_service_status(service, status).await;
    }
}

/// Bytes of a request in either encoding. Stock gRPC clients have the same limit for responses.
const MAX_MESSAGE: usize = 4 * 1024 * 1024;
