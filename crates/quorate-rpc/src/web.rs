//! HTTP and HTTPS calls to servers outside the cluster: witnesses, webhooks, OIDC providers.
//!
//! Each call has its own connection, a time limit and a limit for the response. It follows no
//! redirect, so it reaches only the host that the URL names, through the proxy that the environment
//! names for it. The look-up of the name comes before the time limit.

mod connect;
mod proxy;
mod trust;

#[doc(hidden)]
pub use self::trust::{client_tls, danger_client_tls_for_any_name};

use self::{
    connect::{Connector, Server},
    proxy::Proxy,
};
use http::{Method, Request, Uri, header};
use http_body_util::BodyExt;
use hyper::rt::Executor;
use hyper_util::client::legacy::{Client, ResponseFuture};
use rustls::pki_types::ServerName;
use std::{
    fmt,
    net::IpAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, SystemTime},
};
use thiserror::Error;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

/// The largest body of a response, in bytes.
pub const MAX_RESPONSE: usize = 64 * 1024;

/// The reason why a call has no response.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum WebError {
    /// The URL is malformed.
    #[error("a URL is http://HOST[:PORT][/PATH] or https://…, without a user or a password")]
    Url,
    /// No certificate authority could be loaded.
    #[error("no certificate authorities: {0}")]
    Roots(String),
    /// A header's name or value is malformed.
    #[error("a header has characters that HTTP does not allow")]
    Header,
    /// The connection, the handshake or the exchange failed.
    #[error("the connection failed: {0}")]
    Connection(String),
    /// The response did not end in time.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The response exceeds [`MAX_RESPONSE`].
    #[error("the response is longer than {MAX_RESPONSE} bytes")]
    TooLong,
}

/// A response with any status.
#[derive(Debug)]
#[non_exhaustive]
pub struct WebResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The whole body.
    pub body: Vec<u8>,
    /// The pause that the header `Retry-After` asks for.
    pub retry_after: Option<Duration>,
}

/// A URL, with the authorities that may vouch for its host. It prints without its path, since the
/// path of a webhook is often a secret.
#[derive(Clone)]
pub struct WebTarget {
    server: Server,
    /// The pauses before further attempts.
    pauses: &'static [Duration],
    /// The number of failed calls. Each makes the next call begin with another address of the host.
    failures: Arc<AtomicUsize>,
}

impl WebTarget {
    /// Parses a URL. HTTPS trusts the certificates in the PEM file `ca_file`, or else those in
    /// `$SSL_CERT_FILE`, or else the system's.
    ///
    /// # Errors
    /// [`WebError::Url`], [`WebError::Roots`].
    pub fn new(url: &str, ca_file: Option<&Path>) -> Result<Self, WebError> {
        let uri: Uri = url.parse().map_err(|_| WebError::Url)?;
        let (tls, usual_port) = match uri.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => (Some(Arc::new(client_tls(ca_file)?)), 443),
            _ => return Err(WebError::Url),
        };
        let port = port(&uri, usual_port).ok_or(WebError::Url)?;
        let server = Server { uri, port, tls };
        ServerName::try_from(server.host()).map_err(|_| WebError::Url)?;
        Ok(Self { server, pauses: &[], failures: Arc::default() })
    }

    /// Makes each call try again, at most twice and within its time limit, after a failed
    /// connection or a status that usually passes. Only for requests that may arrive twice. Not a
    /// stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn with_retries(self) -> Self {
        Self { pauses: &RETRY_PAUSES, ..self }
    }

    /// Sends a POST and reads the whole response within `timeout`.
    ///
    /// # Errors
    /// [`WebError`]. A status other than 200 is no error.
    pub async fn post(
        &self,
        headers: &[(&str, &str)],
        body: String,
        timeout: Duration,
    ) -> Result<WebResponse, WebError> {
        whole(self.call(Method::POST, headers, body, timeout, MAX_RESPONSE + 1).await?)
    }

    /// Sends a POST, and keeps the first `keep` bytes of a response of any length. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As [`Self::post`].
    #[doc(hidden)]
    pub async fn post_truncating(
        &self,
        headers: &[(&str, &str)],
        body: String,
        timeout: Duration,
        keep: usize,
    ) -> Result<WebResponse, WebError> {
        self.call(Method::POST, headers, body, timeout, keep).await
    }

    /// Sends a GET and reads the whole response within `timeout`.
    ///
    /// # Errors
    /// As [`Self::post`].
    pub async fn get(
        &self,
        headers: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<WebResponse, WebError> {
        whole(self.call(Method::GET, headers, String::new(), timeout, MAX_RESPONSE + 1).await?)
    }

    /// Sends a GET, and keeps the first `keep` bytes of a response of any length. Not a stable
    /// interface.
    ///
    /// # Errors
    /// As [`Self::post`].
    #[doc(hidden)]
    pub async fn get_truncating(
        &self,
        headers: &[(&str, &str)],
        timeout: Duration,
        keep: usize,
    ) -> Result<WebResponse, WebError> {
        self.call(Method::GET, headers, String::new(), timeout, keep).await
    }

    /// Returns whether the network can neither read nor change a call: it uses HTTPS, which a proxy
    /// only relays, or stays at a loopback address, which never goes through a proxy.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        let is_loopback = |address: IpAddr| address.is_loopback();
        self.server.tls.is_some() || self.server.host().parse().is_ok_and(is_loopback)
    }

    async fn call(
        &self,
        method: Method,
        headers: &[(&str, &str)],
        body: String,
        timeout: Duration,
        keep: usize,
    ) -> Result<WebResponse, WebError> {
        let mut request = Request::builder()
            .method(method)
            .uri(self.server.uri.clone())
            .header(header::USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")));
        for (name, value) in headers {
            // As a `str`, a value beyond ASCII would be refused.
            request = request.header(*name, value.as_bytes());
        }
        // The builder defers errors, so an invalid header shows only here.
        let request = request.body(body).map_err(|_| WebError::Header)?;
        let began = Instant::now();
        let mut outcome = self.attempt(request.clone(), timeout, keep).await;
        for &usual in self.pauses {
            let pause = match &outcome {
                Ok(response) if PASSING.contains(&response.status) => {
                    response.retry_after.unwrap_or_default().max(usual)
                }
                Err(WebError::Connection(_)) => usual,
                _ => break,
            };
            let left = timeout.saturating_sub(began.elapsed()).saturating_sub(pause);
            if left.is_zero() {
                break;
            }
            sleep(pause).await;
            outcome = match self.attempt(request.clone(), left, keep).await {
                Err(WebError::Timeout(_)) => Err(WebError::Timeout(timeout)),
                other => other,
            };
        }
        outcome
    }

    async fn attempt(
        &self,
        request: Request<String>,
        timeout: Duration,
        keep: usize,
    ) -> Result<WebResponse, WebError> {
        let proxy = Proxy::select(&self.server, |name: &str| std::env::var(name).ok())?;
        let hint = proxy.as_ref().map(|proxy| {
            let (host, port) = (proxy.server.host(), proxy.server.port);
            format!(" (through the proxy {host}:{port}; NO_PROXY exempts a host)")
        });
        let resolved = Arc::new(Notify::new());
        let connector = Connector {
            server: self.server.clone(),
            proxy,
            rotation: self.failures.load(Ordering::Relaxed),
            resolved: Arc::clone(&resolved),
        };
        let tasks = CancellationToken::new();
        let response = send(connector, request, Tasks(tasks.clone()));
        let _closing = tasks.drop_guard();
        let limit = async {
            resolved.notified().await;
            sleep(timeout).await;
        };
        let outcome = tokio::select! {
            result = receive(response, keep) => {
                result.map_err(|text| WebError::Connection(text + hint.as_deref().unwrap_or("")))
            }
            () = limit => Err(WebError::Timeout(timeout)),
        };
        if !outcome.as_ref().is_ok_and(|response| response.status < 500) {
            self.failures.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }
}

/// Returns the port of a URL, or `None` if its authority is malformed.
fn port(uri: &Uri, usual: u16) -> Option<u16> {
    // Credentials in a URL would not be sent, but would be printed with the authority.
    let authority = uri.authority().filter(|authority| !authority.as_str().contains('@'))?;
    // A port that is out of range must not fall back to the usual one.
    if authority.as_str() == authority.host() { Some(usual) } else { authority.port_u16() }
}

fn send(connector: Connector, mut request: Request<String>, tasks: Tasks) -> ResponseFuture {
    // Inside a tunnel, the proxy's credentials would reach the server.
    if connector.server.tls.is_none()
        && let Some(credentials) = connector.proxy.as_ref().and_then(|p| p.credentials.clone())
    {
        request.headers_mut().insert(header::PROXY_AUTHORIZATION, credentials);
    }
    let client: Client<Connector, String> =
        Client::builder(tasks).pool_max_idle_per_host(0).build(connector);
    client.request(request)
}

async fn receive(response: ResponseFuture, keep: usize) -> Result<WebResponse, String> {
    let (head, mut frames) = response.await.map_err(|error| cause(&error))?.into_parts();
    let mut body = Vec::new();
    while let Some(frame) = frames.frame().await {
        let frame = frame.map_err(|error| cause(&error))?;
        body.extend_from_slice(&frame.into_data().unwrap_or_default());
        // Count the bytes as they arrive, since a response need not state its length.
        if body.len() >= keep {
            body.truncate(keep);
            break;
        }
    }
    let pause = head.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
    Ok(WebResponse { status: head.status.as_u16(), body, retry_after: pause.and_then(retry_after) })
}

/// The tasks of one attempt. They end with it, or a server that stops reading would keep a socket.
#[derive(Clone)]
struct Tasks(CancellationToken);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        let ended = self.0.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = task => {}
                () = ended.cancelled() => {}
            }
        });
    }
}

fn whole(response: WebResponse) -> Result<WebResponse, WebError> {
    if response.body.len() > MAX_RESPONSE { Err(WebError::TooLong) } else { Ok(response) }
}

/// Parses seconds or a date (RFC 9110, section 10.2.3).
fn retry_after(value: &str) -> Option<Duration> {
    value.parse().ok().map(Duration::from_secs).or_else(|| {
        let date = httpdate::parse_http_date(value).ok()?;
        Some(date.duration_since(SystemTime::now()).unwrap_or_default())
    })
}

impl fmt::Display for WebTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.server.tls.is_some() { "https" } else { "http" };
        let authority = self.server.uri.authority().map_or("", |authority| authority.as_str());
        write!(f, "{scheme}://{authority}")
    }
}

impl fmt::Debug for WebTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Returns the text of the innermost error. The outer ones only name the library's layers.
fn cause(mut error: &(dyn std::error::Error + 'static)) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

fn broken(error: impl fmt::Display) -> WebError {
    WebError::Connection(error.to_string())
}

/// The pauses before the second and the third attempt, unless `Retry-After` asks for more.
static RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(750)];
/// The statuses after which another attempt may succeed.
const PASSING: [u16; 6] = [408, 429, 500, 502, 503, 504];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_is_seconds_or_a_date() {
        assert_eq!(retry_after("120"), Some(Duration::from_secs(120)));
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::ZERO));
        let later = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(7200));
        assert!(retry_after(&later).unwrap() > Duration::from_secs(3600));
        assert_eq!(retry_after("soon"), None);
    }
}
