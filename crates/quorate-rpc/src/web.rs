//! HTTP and HTTPS calls to servers outside the cluster: witnesses, webhooks, OIDC providers.
//!
//! Each call has its own connection, a time limit and a limit for the response. It follows no
//! redirect and uses no proxy, so it reaches only the host that the URL names. The look-up of that
//! name comes before the time limit.

use crate::names;
use http::{Method, Request, Uri, header};
use hyper::{body::Body, client::conn::http1};
use hyper_util::rt::TokioIo;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use std::{
    fmt,
    future::poll_fn,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, SystemTime},
};
use thiserror::Error;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    task::JoinSet,
    time::{Instant, timeout as within},
};
use tokio_rustls::TlsConnector;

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
    authority: String,
    host: ServerName<'static>,
    port: u16,
    path: String,
    tls: Option<TlsConnector>,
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
        // Credentials in a URL would not be sent, but would be printed with the authority.
        let authority = uri.authority().filter(|a| !a.as_str().contains('@'));
        let authority = authority.ok_or(WebError::Url)?;
        let (tls, usual_port) = match uri.scheme_str() {
            Some("http") => (None, 80),
            Some("https") => (Some(Arc::new(client_tls(ca_file)?).into()), 443),
            _ => return Err(WebError::Url),
        };
        // A port that is out of range must not fall back to the usual one.
        let has_port = authority.as_str() != authority.host();
        let port = if has_port { authority.port_u16().ok_or(WebError::Url)? } else { usual_port };
        // A URL puts an IPv6 address in brackets, which a server name does not have.
        let host = authority.host().trim_matches(['[', ']']).to_owned();
        let host = ServerName::try_from(host).map_err(|_| WebError::Url)?;
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        let path = format!("{}{query}", uri.path());
        let authority = authority.to_string();
        Ok(Self { authority, host, port, path, tls, failures: Arc::default() })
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

    /// Returns whether the network can neither read nor change a call: it uses HTTPS, or stays at a
    /// loopback address.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        let is_loopback = |address: IpAddr| address.is_loopback();
        self.tls.is_some() || self.host.to_str().parse().is_ok_and(is_loopback)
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
            .uri(&self.path)
            .header(header::HOST, &self.authority)
            .header(header::USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        // The builder defers errors, so an invalid header shows only here.
        let request = request.body(body).map_err(|_| WebError::Header)?;
        let response = self.send(request, timeout, keep).await;
        if !response.as_ref().is_ok_and(|response| response.status < 500) {
            self.failures.fetch_add(1, Ordering::Relaxed);
        }
        response
    }

    async fn send(
        &self,
        request: Request<String>,
        timeout: Duration,
        keep: usize,
    ) -> Result<WebResponse, WebError> {
        let late = move |_| WebError::Timeout(timeout);
        let attempt = |mut addresses: Vec<SocketAddr>| async move {
            addresses.truncate(MAX_ADDRESSES);
            let first = self.failures.load(Ordering::Relaxed) % addresses.len().max(1);
            addresses.rotate_left(first);
            let began = Instant::now();
            let stream = within(timeout, self.connect(addresses)).await.map_err(late)??;
            Ok::<_, WebError>((stream, timeout.saturating_sub(began.elapsed())))
        };
        let host = self.host.to_str();
        let (stream, left) = if self.tls.is_some() {
            names::OUTSIDE.connect(&host, self.port, attempt, broken).await?
        } else {
            // Nothing would show that an old address is somebody else's by now.
            let addresses = names::OUTSIDE.resolve(&host, self.port).await.map_err(broken)?;
            attempt(addresses).await?
        };
        within(left, exchange(stream, request, keep)).await.map_err(late)?
    }

    /// Returns the first connection that is ready. The next address is tried when one fails or is
    /// slow (RFC 8305, section 5), so one that drops packets does not use up the time limit.
    async fn connect(&self, addresses: Vec<SocketAddr>) -> Result<Box<dyn Stream>, WebError> {
        let mut waiting = addresses.into_iter();
        let mut attempts = JoinSet::new();
        let mut failure = broken("the host has no address");
        loop {
            if let Some(address) = waiting.next() {
                attempts.spawn(open(address, self.host.clone(), self.tls.clone()));
            }
            tokio::select! {
                ended = attempts.join_next() => match ended {
                    None => return Err(failure),
                    Some(Ok(Ok(stream))) => return Ok(stream),
                    Some(Ok(Err(error))) => failure = broken(error),
                    Some(Err(error)) => failure = broken(error),
                },
                () = tokio::time::sleep(ATTEMPT_DELAY), if !waiting.as_slice().is_empty() => {}
            }
        }
    }
}

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

async fn open(
    address: SocketAddr,
    host: ServerName<'static>,
    tls: Option<TlsConnector>,
) -> std::io::Result<Box<dyn Stream>> {
    let stream = TcpStream::connect(address).await?;
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    Ok(Box::new(tls.connect(host, stream).await?))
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
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority)
    }
}

impl fmt::Debug for WebTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

async fn exchange(
    stream: Box<dyn Stream>,
    request: Request<String>,
    keep: usize,
) -> Result<WebResponse, WebError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    let response = async {
        let (head, mut frames) = sender.send_request(request).await.map_err(broken)?.into_parts();
        let mut body = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut frames).poll_frame(cx)).await {
            body.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
            // Count the bytes as they arrive, since a response need not state its length.
            if body.len() >= keep {
                body.truncate(keep);
                break;
            }
        }
        let pause = head.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
        let retry_after = pause.and_then(retry_after);
        Ok::<_, WebError>(WebResponse { status: head.status.as_u16(), body, retry_after })
    };
    tokio::pin!(response);
    // The connection runs inside this future, so the time limit closes it too.
    tokio::select! {
        result = &mut response => result,
        // The response may be complete although the connection has ended badly.
        _ = connection => response.await,
    }
}

fn broken(error: impl fmt::Display) -> WebError {
    WebError::Connection(error.to_string())
}

/// Returns the TLS settings for a server outside the cluster, with the trust of [`WebTarget::new`].
/// Not a stable interface.
///
/// # Errors
/// [`WebError::Roots`].
#[doc(hidden)]
pub fn client_tls(ca_file: Option<&Path>) -> Result<ClientConfig, WebError> {
    // The first that applies: the given file, OpenSSL's variable, the system's bundle.
    let path = (ca_file.map(Path::to_owned))
        .or_else(|| std::env::var_os("SSL_CERT_FILE").map(PathBuf::from))
        .or_else(|| SYSTEM_ROOTS.iter().map(PathBuf::from).find(|path| path.exists()))
        .ok_or_else(|| WebError::Roots("this system has none; name a CA file".into()))?;
    let text = quorate_host::bounded::read(&path, MAX_ROOTS)
        .and_then(|bytes| Ok(quorate_types::text::decode(&bytes)?))
        .map_err(|error| WebError::Roots(format!("{}: {error}", path.display())))?;
    let mut roots = RootCertStore::empty();
    let certificates = CertificateDer::pem_slice_iter(text.as_bytes()).map_while(Result::ok);
    // One certificate that rustls cannot use must not spoil a system's whole bundle.
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() {
        return Err(WebError::Roots(format!("{} has no PEM certificate", path.display())));
    }
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(broken)?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(config)
}

/// The most addresses of one name that are tried.
const MAX_ADDRESSES: usize = 64;
/// The head start of one address before the next, as RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The largest file of certificate authorities, in bytes. A system's bundle has a quarter MiB.
const MAX_ROOTS: u64 = 16 << 20;

/// The bundles of Debian, Red Hat, SUSE, and of Alpine, macOS and the BSDs.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::{io::AsyncWriteExt, net::TcpListener};

    #[tokio::test]
    async fn silent_address_does_not_hide_the_next() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let mut target = WebTarget::new("http://localhost", None).unwrap();
        let addresses = vec![silent.local_addr().unwrap(), second.local_addr().unwrap()];
        // The first listener never answers the handshake.
        target.tls = Some(Arc::new(config).into());
        tokio::select! {
            _ = target.connect(addresses) => panic!("no handshake can have ended"),
            accepted = second.accept() => accepted.unwrap().0.shutdown().await.unwrap(),
        }
    }

    #[test]
    fn pause_is_seconds_or_a_date() {
        assert_eq!(retry_after("120"), Some(Duration::from_secs(120)));
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::ZERO));
        let later = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(7200));
        assert!(retry_after(&later).unwrap() > Duration::from_secs(3600));
        assert_eq!(retry_after("soon"), None);
    }
}
