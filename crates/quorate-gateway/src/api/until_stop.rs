//! Ends the streams of health and reflection when the gateway stops. Callers keep them open without
//! any work in progress, so each would hold up the drain to its limit.

use axum::{
    body::{Body, Bytes, HttpBody},
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use http::HeaderMap;
use hyper::body::Frame;
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};
use tonic::Status;

/// Makes a gRPC call end when the token is cancelled.
pub(super) async fn end_call(
    State(stop): State<CancellationToken>,
    request: Request,
    next: Next,
) -> Response {
    let answered = CancellationToken::new();
    let response =
        next.run(request.map(|body| EndingBody::wrap(body, answered.clone(), None))).await;
    response.map(|body| EndingBody::wrap(body, stop, Some(answered.drop_guard())))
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
    type Error = axum::Error;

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
        let _ = Status::unavailable("the gateway is stopping").add_header(&mut trailers);
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
