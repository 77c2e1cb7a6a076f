//! Ends the streams of health and reflection when a port stops. Callers keep them open without any
//! work in progress, so each would hold up the drain to its limit.

use http::{HeaderMap, Request, Response};
use hyper::body::{Body as HttpBody, Bytes, Frame};
use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
};
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};
use tonic::{Status, body::Body, server::NamedService};
use tower::Service;

/// A service whose responses end when the token is cancelled.
#[derive(Clone)]
pub(crate) struct UntilStop<S> {
    inner: S,
    stop: CancellationToken,
}

impl<S> UntilStop<S> {
    pub(crate) fn new(inner: S, stop: &CancellationToken) -> Self {
        Self { inner, stop: stop.clone() }
    }
}

impl<S: NamedService> NamedService for UntilStop<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for UntilStop<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let answered = CancellationToken::new();
        let response =
            self.inner.call(request.map(|body| EndingBody::wrap(body, answered.clone(), None)));
        let stop = self.stop.clone();
        Box::pin(async {
            Ok(response
                .await?
                .map(|body| EndingBody::wrap(body, stop, Some(answered.drop_guard()))))
        })
    }
}

/// A body that ends with UNAVAILABLE, instead of waiting for more, once `stop` has completed.
struct EndingBody {
    body: Body,
    stop: Pin<Box<WaitForCancellationFutureOwned>>,
    /// A response ends its request's body when it is dropped. Reflection reads that in a task of
    /// its own, which would keep the stream open.
    _request: Option<DropGuard>,
}

impl EndingBody {
    fn wrap(body: Body, stop: CancellationToken, request: Option<DropGuard>) -> Body {
        Body::new(Self { body, stop: Box::pin(stop.cancelled_owned()), _request: request })
    }
}

impl HttpBody for EndingBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        // The last status is set before the stop, so looking in this order cannot miss it.
        let has_stopped = self.stop.as_mut().poll(context).is_ready();
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if frame.is_ready() || !has_stopped {
            return frame;
        }
        self.body = Body::empty();
        let mut trailers = HeaderMap::new();
        // This fails only for a message that is no valid header.
        let _ = Status::unavailable("the server is stopping").add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
