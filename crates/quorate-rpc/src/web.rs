//! HTTP and HTTPS calls to servers outside the cluster: witnesses, webhooks, OIDC providers.
//!
//! Each call has its own connection, a time limit and a limit for the response. It follows no
//! redirect and uses no proxy, so it reaches only the host that the URL names.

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
    net::IpAddr,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    time::Duration,
};
use thiserror::Error;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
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
            Some("https") => (Some(connector(ca_file)?), 443),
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
        Ok(Self { authority: authority.to_string(), host, port, path, tls })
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
        self.call(Method::POST, headers, body, timeout).await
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
        self.call(Method::GET, headers, String::new(), timeout).await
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
        let response = tokio::time::timeout(timeout, self.send(request)).await;
        response.map_err(|_| WebError::Timeout(timeout))?
    }

    async fn send(&self, request: Request<String>) -> Result<WebResponse, WebError> {
        let stream = TcpStream::connect((&*self.host.to_str(), self.port)).await.map_err(broken)?;
        let Some(tls) = &self.tls else { return exchange(stream, request).await };
        exchange(tls.connect(self.host.clone(), stream).await.map_err(broken)?, request).await
    }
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
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<String>,
) -> Result<WebResponse, WebError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    let response = async {
        let (head, mut frames) = sender.send_request(request).await.map_err(broken)?.into_parts();
        let mut body = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut frames).poll_frame(cx)).await {
            body.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
            // Count the bytes as they arrive, since a response need not state its length.
            if body.len() > MAX_RESPONSE {
                return Err(WebError::TooLong);
            }
        }
        Ok(WebResponse { status: head.status.as_u16(), body })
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

fn connector(ca_file: Option<&Path>) -> Result<TlsConnector, WebError> {
    // The first that applies: the given file, OpenSSL's variable, the system's bundle.
    let path = (ca_file.map(Path::to_owned))
        .or_else(|| std::env::var_os("SSL_CERT_FILE").map(PathBuf::from))
        .or_else(|| SYSTEM_ROOTS.iter().map(PathBuf::from).find(|path| path.exists()))
        .ok_or_else(|| WebError::Roots("this system has none; name a CA file".into()))?;
    let text = std::fs::read(&path)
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
    Ok(Arc::new(config).into())
}

/// The bundles of Debian, Red Hat, SUSE, and of Alpine, macOS and the BSDs.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
