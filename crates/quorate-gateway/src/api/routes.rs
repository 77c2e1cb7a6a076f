//! Connects gRPC methods and HTTP paths to the same operations.

use super::{
    MAX_MESSAGE,
    caller::Caller,
    error::CallError,
    items::*,
    json,
    proto::{
        approvals_server::Approvals, gateway_server::Gateway, keys_server::Keys, oaep_server::Oaep,
        records_server::Records, signing_server::Signing, *,
    },
    streams::{Direction, Job, stalled},
};
use crate::{
    base::{
        Failure, FailureKind, Meter, body_failure, grpc::is_grpc, json::UniquePairs, json_response,
        read_body,
    },
    timing::STREAM_STALL,
};
use axum::{
    Extension, Router,
    body::Body,
    extract::Request as HttpRequest,
    response::{IntoResponse, Response as HttpResponse},
    routing::post,
};
use http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tokio_stream::StreamExt;
use tonic::{Code, Request, Response, Status, Streaming, codegen::BoxStream};

/// The gRPC services. Their state is the [`Caller`] that the guard attaches to each request.
pub(super) struct Grpc;

type GrpcResult<T> = Result<Response<T>, Status>;

/// Serves each listed method of [`Caller`] as the gRPC method of the same name and at an HTTP path.
/// `$routes` names the function that returns the paths. Methods with streams follow in braces.
macro_rules! calls {
    (
        $service:ident, $routes:ident;
        $($path:literal => $method:ident($request:ty) -> $response:ty,)*
        $({ $($streams:tt)* })?
    ) => {
        #[tonic::async_trait]
        impl $service for Grpc {
            $(async fn $method(&self, request: Request<$request>) -> GrpcResult<$response> {
                let caller = caller(&request);
                let request = request.into_inner();
                let call = caller.run(|| Box::pin(caller.$method(Clone::clone(&request))));
                Ok(caller.door.observe(stringify!($method), call).await?.into())
            })*

            $($($streams)*)?
        }

        fn $routes() -> Router {
            Router::new()$(.route($path, post(async |caller: Extension<Caller>, body: Body| {
                let call = async {
                    let request: $request = json::parse(&read_body(body, MAX_MESSAGE).await?)?;
                    caller.run(|| Box::pin(caller.$method(Clone::clone(&request)))).await
                };
                let result = caller.door.observe(stringify!($method), call).await;
                result.map(|response| json_response(StatusCode::OK, &response))
            })))*
        }
    };
}

calls! {
    Gateway, gateway_routes;
    "/v1/get-key" => get_key(GetKeyRequest) -> GetKeyResponse,
    "/v1/list-keys" => list_keys(ListKeysRequest) -> ListKeysResponse,
    "/v1/encrypt" => encrypt(EncryptRequest) -> EncryptResponse,
    "/v1/decrypt" => decrypt(DecryptRequest) -> DecryptResponse,
    "/v1/reencrypt" => reencrypt(ReencryptRequest) -> EncryptResponse,
    "/v1/generate-data-key" => generate_data_key(GenerateDataKeyRequest) -> GenerateDataKeyResponse,
    "/v1/sign" => sign(SignRequest) -> SignResponse,
    "/v1/verify" => verify(VerifyRequest) -> VerifyResponse,
    "/v1/derive" => derive(DeriveRequest) -> DeriveResponse,
    "/v1/wrap" => wrap(WrapRequest) -> WrapResponse,
    "/v1/unwrap" => unwrap(UnwrapRequest) -> UnwrapResponse,
    "/v1/encrypt-batch" => encrypt_batch(EncryptBatchRequest) -> EncryptBatchResponse,
    "/v1/decrypt-batch" => decrypt_batch(DecryptBatchRequest) -> DecryptBatchResponse,
    "/v1/sign-batch" => sign_batch(SignBatchRequest) -> SignBatchResponse,
    "/v1/derive-batch" => derive_batch(DeriveBatchRequest) -> DeriveBatchResponse,
    {
        type EncryptStreamStream = BoxStream<StreamResponse>;
        type DecryptStreamStream = BoxStream<StreamResponse>;

        async fn encrypt_stream(&self, request: GrpcInput) -> GrpcOutput {
            grpc_stream(Direction::Encrypt, request).await
        }

        async fn decrypt_stream(&self, request: GrpcInput) -> GrpcOutput {
            grpc_stream(Direction::Decrypt, request).await
        }
    }
}

calls! {
    Records, record_routes;
    "/v1/encrypt-each" => encrypt_each(EncryptEachRequest) -> EncryptEachResponse,
    "/v1/decrypt-each" => decrypt_each(DecryptEachRequest) -> DecryptEachResponse,
    "/v1/reencrypt-each" => reencrypt_each(ReencryptEachRequest) -> EncryptEachResponse,
    "/v1/generate-data-key-each" =>
        generate_data_key_each(GenerateDataKeyEachRequest) -> GenerateDataKeyEachResponse,
    "/v1/derive-each" => derive_each(DeriveEachRequest) -> DeriveEachResponse,
}

calls! {
    Signing, signing_routes;
    "/v1/list-signing-keys" => list_signing_keys(ListSigningKeysRequest) -> ListSigningKeysResponse,
    "/v1/get-signing-key" => get_signing_key(GetSigningKeyRequest) -> GetSigningKeyResponse,
    "/v1/sign-message" => sign_message(SignMessageRequest) -> SignatureResponse,
    "/v1/sign-digest" => sign_digest(SignDigestRequest) -> SignatureResponse,
    "/v1/verify-message" => verify_message(VerifyMessageRequest) -> VerifyResponse,
    "/v1/verify-digest" => verify_digest(VerifyDigestRequest) -> VerifyResponse,
}

calls! {
    Oaep, oaep_routes;
    "/v1/list-oaep-keys" => list_oaep_keys(ListOaepKeysRequest) -> ListOaepKeysResponse,
    "/v1/get-oaep-key" => get_oaep_key(GetOaepKeyRequest) -> GetOaepKeyResponse,
    "/v1/encrypt-oaep" => encrypt_oaep(EncryptOaepRequest) -> EncryptResponse,
    "/v1/decrypt-oaep" => decrypt_oaep(DecryptOaepRequest) -> DecryptResponse,
}

calls! {
    Keys, key_routes;
    "/v1/create-key" => create_key(CreateKeyRequest) -> KeyDescription,
    "/v1/describe-key" => describe_key(DescribeKeyRequest) -> KeyDescription,
    "/v1/list-managed-keys" => list_managed_keys(ListManagedKeysRequest) -> ListManagedKeysResponse,
    "/v1/update-key" => update_key(UpdateKeyRequest) -> UpdateKeyResponse,
    "/v1/rotate-key" => rotate_key(RotateKeyRequest) -> RotateKeyResponse,
    "/v1/disable-key" => disable_key(DisableKeyRequest) -> DisableKeyResponse,
    "/v1/enable-key" => enable_key(EnableKeyRequest) -> EnableKeyResponse,
    "/v1/schedule-key-deletion" =>
        schedule_key_deletion(ScheduleKeyDeletionRequest) -> ScheduleKeyDeletionResponse,
    "/v1/cancel-key-deletion" =>
        cancel_key_deletion(CancelKeyDeletionRequest) -> CancelKeyDeletionResponse,
}

calls! {
    Approvals, approval_routes;
    "/v1/get-approval" => get_approval(GetApprovalRequest) -> Approval,
    "/v1/list-approvals" => list_approvals(ListApprovalsRequest) -> ListApprovalsResponse,
    "/v1/cancel-approval" => cancel_approval(CancelApprovalRequest) -> Approval,
}

/// Returns the routes of plain HTTP.
pub(super) fn http() -> Router {
    let stream = |direction| post(move |caller, request| http_stream(direction, caller, request));
    gateway_routes()
        .merge(record_routes())
        .merge(signing_routes())
        .merge(oaep_routes())
        .merge(key_routes())
        .merge(approval_routes())
        .route("/v1/encrypt-stream", stream(Direction::Encrypt))
        .route("/v1/decrypt-stream", stream(Direction::Decrypt))
}

/// Answers a path that has no route. gRPC clients read the status 404 as UNIMPLEMENTED.
pub(super) async fn unknown() -> HttpResponse {
    let message = "no such call; a call is a POST to a path such as /v1/encrypt or /v1/list-keys";
    CallError::from(Failure::new(FailureKind::NotFound, message)).into_response()
}

/// Reports a failure in the protocol of the request with these headers.
pub(super) fn error_response(headers: &HeaderMap, failure: Failure) -> HttpResponse {
    if is_grpc(headers) {
        Status::from(CallError::from(failure)).into_http()
    } else {
        CallError::from(failure).into_response()
    }
}

/// Gives the refusal of an oversized message, which comes from tonic, the metadata of our own errors.
pub(super) async fn classify_oversized(response: HttpResponse) -> HttpResponse {
    match Status::from_header_map(response.headers()) {
        Some(status)
            if status.code() == Code::OutOfRange
                && !status.metadata().contains_key("quorate-error") =>
        {
            Status::from(CallError::from(too_large(&status))).into_http()
        }
        _ => response,
    }
}

fn too_large(status: &Status) -> Failure {
    Failure::new(FailureKind::TooLarge, status.message())
}

type GrpcInput = Request<Streaming<StreamRequest>>;
type GrpcOutput = GrpcResult<BoxStream<StreamResponse>>;

async fn grpc_stream(direction: Direction, request: GrpcInput) -> GrpcOutput {
    let caller = caller(&request);
    let meter = meter(request.extensions());
    let mut messages = request.into_inner();
    // A client may send the key with its first data, and that may take long. The memory of this
    // message still counts, since the job has none of the places for streams yet.
    meter.lift_deadline();
    let first = timeout(STREAM_STALL, messages.message()).await.map_err(|_| stalled())?;
    let StreamRequest { key, data, context, claims, approval } = first?.unwrap_or_default();
    meter.begin_stream();
    // Ignoring a later key or context would let the caller believe that it applies.
    let rest = messages.map(|message| match message {
        Ok(message) if !message.key.is_empty() || !message.context.is_empty() => {
            Err(Failure::invalid("only the first message has a key and a context"))
        }
        Ok(message) if !message.claims.is_empty() || message.approval.is_some() => {
            Err(Failure::invalid("only the first message has claims and an approval"))
        }
        Ok(message) => Ok(message.data),
        Err(status) if status.code() == Code::OutOfRange => Err(too_large(&status)),
        Err(status) => Err(Failure::invalid(status.message())),
    });
    // The first message may carry data too, which goes in front of the rest.
    let pieces = Box::pin(tokio_stream::once(Ok(data)).chain(rest));
    let output = Job { direction, key, context, claims, approval, pieces }.start(caller);
    Ok(Response::new(Box::pin(output.map(|piece| Ok(StreamResponse { data: piece? })))))
}

async fn http_stream(
    direction: Direction,
    Extension(caller): Extension<Caller>,
    request: HttpRequest,
) -> Result<HttpResponse, CallError> {
    // HTTP/1.0 ends a body by closing the connection, so a failure would look like the end.
    if request.version() < Version::HTTP_11 {
        return Err(CallError::invalid("a stream needs HTTP/1.1 or HTTP/2"));
    }
    // The body is the raw data, so the other fields travel in headers.
    let headers = request.headers();
    let key = String::from_utf8_lossy(header_bytes(headers, "quorate-key")).into_owned();
    let UniquePairs(context) = json_header(headers, "Quorate-Context")?;
    let UniquePairs(claims) = json_header(headers, "Quorate-Claims")?;
    let approval = Some(json_header(headers, "Quorate-Approval")?);
    // The first piece may take long, as in `pg_dump | curl`, and hyper keeps it small.
    meter(request.extensions()).begin_stream();
    let mut input =
        request.into_body().into_data_stream().map(|piece| piece.map_err(body_failure)).peekable();
    // Reading sends "100 Continue". A client that sees the response first may never upload.
    let first = timeout(STREAM_STALL, input.peek()).await.map_err(|_| stalled())?;
    if let Some(Err(failure)) = first {
        return Err(failure.clone().into());
    }

    let pieces = Box::pin(input);
    let mut output = Job { direction, key, context, claims, approval, pieces }.start(caller);
    // Refusals come before the first piece, and can still set the status.
    let first = output.next().await.transpose()?;
    // A later failure can only abort the body, which the caller sees as an incomplete transfer.
    let body = Body::from_stream(tokio_stream::iter(first.map(Ok)).chain(output));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

fn caller<T>(request: &Request<T>) -> Caller {
    request.extensions().get::<Caller>().expect("the guard wraps this service").clone()
}

fn meter(extensions: &http::Extensions) -> Meter {
    extensions.get::<Meter>().expect("every connection meters its requests").clone()
}

fn json_header<T: DeserializeOwned>(headers: &HeaderMap, name: &str) -> Result<T, Failure> {
    json::parse(header_bytes(headers, name))
        .map_err(|failure| Failure::invalid(format!("{name}: {failure}")))
}

fn header_bytes<'a>(headers: &'a HeaderMap, name: &str) -> &'a [u8] {
    headers.get(name).map(HeaderValue::as_bytes).unwrap_or_default()
}
