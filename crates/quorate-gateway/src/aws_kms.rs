//! The JSON API of AWS KMS, for programs that let their user set the endpoint.
//!
//! A `CiphertextBlob` is an ordinary Quorate ciphertext, and the encryption context of AWS is that
//! of Quorate. Operations that change keys are refused, since only operators' orders do that.

mod call;
mod crypt;
mod error;
mod key_id;
mod keys;
mod operation;
mod sign;

use crate::{
    aws::{Authenticator, RepeatWindow, SignedRequest},
    base::{Access, Door, Listen, Outcome, Peer, StartError},
};
use axum::{
    Extension, Router,
    body::Body,
    extract::{Request, State},
    response::{IntoResponse, Response},
};
use call::Call;
use error::KmsError;
use http::request::Parts;
use operation::Operation;
use std::{path::PathBuf, sync::Arc};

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
}

/// Starts the service.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let authenticator =
        Authenticator::open(&door, "kms", &settings.credentials_file, &settings.repeats)?;
    let service = Arc::new(Service { door: door.clone(), authenticator });
    // A header names the operation, so one handler serves every path.
    let router = Router::new().fallback(handle).with_state(service);
    door.serve_http(settings.listen.bind(Access::Credentials)?, router);
    Ok(())
}

struct Service {
    door: Door,
    authenticator: Authenticator,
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
        let operation = Operation::from_head(&head)
            .inspect_err(|error| self.door.count("other", error.kind()))?;
        let performed = async {
            let call = Call::new(&self.door, peer, id, operation, request)?;
            let response = perform(operation, &call).await?;
            // Only the nodes know whether they would agree, so a dry run asks them as well.
            Ok::<_, KmsError>(if call.is_dry_run { error::dry_run_succeeded() } else { response })
        };
        self.door.observe(operation.name(), performed).await
    }

    async fn authenticate(&self, head: &Parts, body: Body) -> Result<SignedRequest, KmsError> {
        let request = self.authenticator.authenticate::<KmsError>(head, body).await;
        request.inspect_err(|error| self.door.count("auth", error.kind()))
    }
}

async fn perform(operation: Operation, call: &Call) -> Result<Response, KmsError> {
    match operation {
        Operation::Encrypt => crypt::encrypt(call).await,
        Operation::Decrypt => crypt::decrypt(call).await,
        Operation::ReEncrypt => crypt::reencrypt(call).await,
        Operation::GenerateDataKey => crypt::data_key(call).await,
        Operation::GenerateDataKeyWithoutPlaintext => crypt::data_key_without_plaintext(call).await,
        Operation::GenerateRandom => crypt::random(call),
        Operation::Sign => sign::sign(call).await,
        Operation::Verify => sign::verify(call).await,
        Operation::GetPublicKey => sign::public_key(call).await,
        Operation::DescribeKey => keys::describe(call).await,
        Operation::ListKeys => keys::list(call).await,
        Operation::ListAliases => keys::list_aliases(call).await,
        Operation::ListResourceTags => keys::list_tags(call).await,
    }
}
