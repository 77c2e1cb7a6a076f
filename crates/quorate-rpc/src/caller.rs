//! Handles calls without a client certificate: restricts them to the open services, and identifies
//! the caller by a pass.

use crate::{
    connection::{Activity, Anonymous, Peer},
    describe::DESCRIBING,
    server::OpenPort,
    status::{Fault, FaultKind},
};
use http::{HeaderMap, Request, Response};
use quorate_crypto::PublicKey;
use quorate_types::{Fingerprint, Format, Millis, Pass};
use std::{
    convert::Infallible,
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{SystemTime, UNIX_EPOCH},
};
use tonic::{
    Status,
    body::Body,
    metadata::{BinaryMetadataValue, MetadataMap},
};
use tower::Service;

/// The header of a call that holds the caller's [`Pass`].
const HEADER: &str = "quorate-pass-bin";

/// Adds a pass to a call.
pub fn present_pass(metadata: &mut MetadataMap, pass: &Pass) {
    metadata.insert_bin(HEADER, BinaryMetadataValue::from_bytes(&pass.to_bytes()));
}

/// A response extension that marks an answer with nothing but refusals. Such an answer does not
/// show that the caller is a client, so it does not keep an anonymous connection open.
#[derive(Debug, Clone, Copy)]
pub struct Unserved;

/// The checks that an open port applies to a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PassCheck {
    services: &'static [&'static str],
    fingerprint: Fingerprint,
    /// The port's own key, which a pass must name.
    coordinator: PublicKey,
}

impl PassCheck {
    pub(crate) fn new(open: &OpenPort, coordinator: PublicKey) -> Self {
        let OpenPort { services, fingerprint, .. } = *open;
        Self { services, fingerprint, coordinator }
    }

    /// Adds a [`Peer`] to the request if a pass proves one. Returns the connection's activity if a
    /// success of this call should keep the connection open.
    fn identify(&self, request: &mut Request<Body>) -> Result<Option<Arc<Activity>>, Fault> {
        // A gRPC path is `/package.Service/Method`.
        let service = request.uri().path().split('/').nth(1).unwrap_or_default();
        let open = self.services.contains(&service);
        // The service is checked before the pass: not even a valid pass opens the others.
        if !open && !DESCRIBING.contains(&service) {
            return Err(Fault::denied(
                "this service is open to peers with a client certificate only",
            ));
        }
        let caller = self.caller(request.headers())?;
        let Some(Anonymous { addr, activity }) = request.extensions().get().cloned() else {
            return Ok(None);
        };
        if let Some(key) = caller {
            // Services find the caller in the same place as after a client certificate.
            request.extensions_mut().insert(Peer { key, addr });
        }
        // Anyone may call health and reflection, so these calls keep no connection open.
        Ok(open.then_some(activity))
    }

    /// Returns the key that the call's pass proves. An invalid pass is an error, because its owner
    /// would otherwise be refused as a stranger without learning why.
    fn caller(&self, headers: &HeaderMap) -> Result<Option<PublicKey>, Fault> {
        if !headers.contains_key(HEADER) {
            return Ok(None);
        }
        let metadata = MetadataMap::from_headers(headers.clone());
        let value = metadata.get_bin(HEADER).and_then(|value| value.to_bytes().ok());
        let bytes = value.ok_or_else(|| invalid_pass("not base64"))?;
        let pass = Pass::from_bytes(&bytes).map_err(invalid_pass)?;
        // A pass names its coordinator, which therefore cannot reuse it at another one.
        pass.verify(&self.coordinator, now(), &self.fingerprint).map_err(invalid_pass)?;
        Ok(Some(pass.client))
    }
}

fn invalid_pass(reason: impl std::fmt::Display) -> Fault {
    Fault::new(FaultKind::Unauthenticated, format!("{HEADER}: {reason}"))
}

/// The services of a port for peers without a certificate. A port that is not open refuses all
/// calls.
#[derive(Debug, Clone)]
pub(crate) struct OpenServices<S> {
    inner: S,
    check: Option<PassCheck>,
}

impl<S> OpenServices<S> {
    pub(crate) fn new(inner: S, check: Option<PassCheck>) -> Self {
        Self { inner, check }
    }
}

impl<S> Service<Request<Body>> for OpenServices<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let closed = || Fault::denied("this port serves peers with a client certificate only");
        let checked = self.check.ok_or_else(closed).and_then(|check| check.identify(&mut request));
        match checked {
            Ok(None) => Box::pin(self.inner.call(request)),
            Ok(Some(activity)) => {
                // The connection does not count as idle until this guard is dropped.
                let call = activity.begin();
                let answer = self.inner.call(request);
                Box::pin(async move {
                    let response = answer.await?;
                    // gRPC sends the status of an error in the headers, and that of a success in
                    // the trailers.
                    let refused = Status::from_header_map(response.headers()).is_some()
                        || response.extensions().get::<Unserved>().is_some();
                    if !refused {
                        activity.served();
                    }
                    drop(call);
                    Ok(response)
                })
            }
            // A refusal travels as a gRPC status in an ordinary response, and reaches no service.
            Err(fault) => Box::pin(async { Ok(Status::from(fault).into_http()) }),
        }
    }
}

fn now() -> Millis {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
