//! The port for Prometheus and supervisors: `/metrics` and `/healthz` over plain HTTP.
//! The port is read-only and reveals no secret, but it belongs on a private address.

use crate::{state::State, timing};
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::{convert::Infallible, sync::Arc};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

/// The most concurrent connections.
const CONNECTIONS: usize = 16;

/// Serves until `stop` is cancelled.
pub async fn observe(listener: TcpListener, state: Arc<State>, stop: CancellationToken) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => return,
        };
        let Ok((stream, _)) = accepted else {
            // Out of descriptors: accepting again at once would spin.
            sleep(timing::ACCEPT_PAUSE).await;
            continue;
        };
        // Surplus connections are closed at once, so that they cannot use up descriptors.
        let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else { continue };
        let state = Arc::clone(&state);
        tokio::spawn(async move {
            let _slot = slot;
            let _ = timeout(timing::SCRAPE_TIMEOUT, serve(stream, state)).await;
        });
    }
}

async fn serve(stream: TcpStream, state: Arc<State>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let state = Arc::clone(&state);
        async move { Ok::<_, Infallible>(respond(&request, &state)) }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(timing::SCRAPE_TIMEOUT)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    // A scraper that disconnects is not worth a log line.
    let _ = served.await;
}

fn respond<B>(request: &Request<B>, state: &State) -> Response<String> {
    let (status, kind, text) = match request.uri().path() {
        "/metrics" => (StatusCode::OK, OPEN_METRICS, scrape(state)),
        // Absent nodes do not count here, since restarting the coordinator would not bring them
        // back.
        "/healthz" => (StatusCode::OK, PLAIN, "ok\n".to_owned()),
        _ => (StatusCode::NOT_FOUND, PLAIN, "try /metrics or /healthz\n".to_owned()),
    };
    let mut response = Response::new(text);
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

/// Updates the gauges and returns all metrics.
pub(crate) fn scrape(state: &State) -> String {
    for index in state.nodes() {
        let reachable = state.pool.health(index).is_some_and(|h| h.reachable());
        state.metrics.node(index.get(), reachable, state.split(index).is_some());
    }
    state.metrics.overdue(state.overdue_schedules().len());
    state.metrics.text()
}

/// The content type of metrics, without which Prometheus 3 drops the target.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PLAIN: &str = "text/plain; charset=utf-8";
