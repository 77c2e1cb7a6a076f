//! The JSON API of AWS KMS, for programs that let their user set the endpoint.
//!
//! A symmetric `CiphertextBlob` is an ordinary Quorate ciphertext, and the encryption context of AWS
//! is that of Quorate. Operations that change keys need a mandate, and keep all their state in the
//! cluster.

mod aliases;
mod call;
mod crypt;
mod directory;
mod error;
mod key_id;
mod key_pair;
mod keys;
mod lifecycle;
mod mac;
mod oaep;
mod operation;
mod policy;
mod rotation;
mod sign;
mod spec;
mod tags;

use crate::{
    aws::{Authenticator, RepeatWindow, SignedRequest},
    base::{Access, Door, FailureKind, Listen, Peer, StartError},
};
use axum::{
    Extension, Router,
    body::Body,
    extract::{Request, State},
    response::{IntoResponse, Response},
};
use call::Call;
use directory::{Directory, Naming};
use error::KmsError;
use http::request::Parts;
use operation::Operation;
use std::{path::PathBuf, sync::Arc};
use tokio::sync::Semaphore;

/// The settings of the AWS KMS API.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    /// The credentials that callers sign with (`quorate-gateway aws-credentials` creates them)
    #[arg(long, value_name = "FILE")]
    credentials_file: PathBuf,
    #[command(flatten)]
    #[serde(flatten)]
    repeats: RepeatWindow,
    #[command(flatten)]
    #[serde(flatten)]
    naming: Naming,
    /// A credential that may create and change keys, or gateway=aws-kms for all; repeatable
    #[arg(long, value_name = "NAME", requires = "key_prefix")]
    #[serde(default)]
    key_manager: Vec<String>,
}

/// Starts the service.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let authenticator =
        Authenticator::open(&door, "kms", &settings.credentials_file, &settings.repeats)?;
    let directory = Arc::new(Directory::new(settings.naming, door.backend().clone())?);
    if directory.key_prefix().is_some() {
        if settings.key_manager.is_empty() {
            return Err(StartError::config(
                "--key-prefix needs --key-manager, which names the callers who may create and delete \
                 keys: a credential's name, or gateway=aws-kms for all",
            ));
        }
        door.spawn(rotation::run_schedules(door.clone(), Arc::clone(&directory)));
    }
    let managers = settings.key_manager;
    let service = Arc::new(Service { door: door.clone(), authenticator, directory, managers });
    // A header names the operation, so one handler serves every path.
    let router = Router::new().fallback(handle).with_state(service);
    door.serve_http(settings.listen.bind(Access::Credentials)?, router);
    Ok(())
}

struct Service {
    door: Door,
    authenticator: Authenticator,
    directory: Arc<Directory>,
    managers: Vec<String>,
}

async fn handle(
    State(service): State<Arc<Service>>,
    Extension(peer): Extension<Peer>,
    request: Request,
) -> Response {
    // Clients print this id with their errors, and the nodes log it as a claim.
    let id = hex::encode(rand::random::<[u8; 16]>());
    let response = service.answer(&peer, &id, request).await;
    let headers = [("content-type", "application/x-amz-json-1.1"), ("x-amzn-requestid", &id)];
    (headers, response).into_response()
}

impl Service {
    async fn answer(&self, peer: &Peer, id: &str, request: Request) -> Result<Response, KmsError> {
        let (head, body) = request.into_parts();
        let request = self.authenticate(&head, body).await?;
        let operation =
            Operation::from_head(&head).inspect_err(|error| self.door.refuse("other", error))?;
        let performed = async {
            let call = Call::new(self, peer, id, operation, request)?;
            if operation.changes_keys() {
                return self.change_keys(call).await;
            }
            let response = call.backend.looking_again(|| operation.perform(&call)).await?;
            // Only the nodes know whether they would agree, so a dry run asks them as well.
            Ok::<_, KmsError>(if call.is_dry_run { error::dry_run_succeeded() } else { response })
        };
        self.door.observe(operation.name(), performed).await
    }

    async fn change_keys(&self, call: Call) -> Result<Response, KmsError> {
        if self.directory.key_prefix().is_none() {
            return Err(call.operation.needs_mandate());
        }
        if !self.managers.iter().any(|name| *name == call.credential || name == ALL_CALLERS) {
            let text = format!("credential {} is no --key-manager of the gateway", call.credential);
            return Err(KmsError::new(FailureKind::Denied, text));
        }
        let Ok(place) = CHANGES.try_acquire() else {
            return Err(KmsError::new(FailureKind::Throttled, "too many changes wait for nodes"));
        };
        // A change can take two orders, and a caller that leaves must not stop it between them.
        let task = tokio::spawn(async move {
            let _place = place;
            call.operation.perform(&call).await
        });
        task.await.map_err(|error| KmsError::new(FailureKind::Internal, error))?
    }

    async fn authenticate(&self, head: &Parts, body: Body) -> Result<SignedRequest, KmsError> {
        let request = self.authenticator.authenticate::<KmsError>(head, body).await;
        request.inspect_err(|error| self.door.refuse("auth", error))
    }
}

/// The value of `--key-manager` that names every credential.
const ALL_CALLERS: &str = "gateway=aws-kms";
/// The changes in progress. They outlive their connections, so only this bounds them in an outage.
static CHANGES: Semaphore = Semaphore::const_new(64);
