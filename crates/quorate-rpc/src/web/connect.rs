//! The connection of one call: to the first address that answers, directly or through a proxy.
//!
//! hyper-util's own connector looks a name up anew each time, and races addresses only across IP
//! versions and only until TCP connects.

use super::{cause, proxy::Proxy};
use crate::names;
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::connect::{Connected, Connection, proxy::Tunnel},
    rt::TokioIo,
};
use rustls::ClientConfig;
use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpStream, sync::Notify, task::JoinSet};
use tower::{BoxError, Service, service_fn};

/// A server or a proxy.
#[derive(Clone)]
pub(super) struct Server {
    /// The URL, whose path may be a secret.
    pub(super) uri: Uri,
    pub(super) port: u16,
    pub(super) tls: Option<Arc<ClientConfig>>,
}

/// The way to a server.
#[derive(Clone)]
pub(super) struct Connector {
    pub(super) server: Server,
    pub(super) proxy: Option<Proxy>,
    /// The number of addresses that move to the end of the list.
    pub(super) rotation: usize,
    /// Is notified when there are addresses to try.
    pub(super) resolved: Arc<Notify>,
}

/// A connection with or without TLS.
pub(super) struct Link {
    stream: Box<dyn Stream>,
    /// Whether the peer is a proxy that needs the whole URL in a request.
    is_proxied: bool,
}

pub(super) type Connecting = Pin<Box<dyn Future<Output = Result<Link, String>> + Send>>;

impl Server {
    /// Returns the name or address, without the brackets that a URL puts around IPv6.
    pub(super) fn host(&self) -> &str {
        self.uri.host().unwrap_or_default().trim_matches(['[', ']'])
    }

    fn open(&self, address: SocketAddr) -> Connecting {
        match &self.tls {
            Some(tls) => secure(service_fn(move |_: Uri| tcp(address)), tls, &self.uri),
            None => tcp(address),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = Link;
    type Error = String;
    type Future = Connecting;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), String>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Connecting {
        let Some(proxy) = &self.proxy else { return Box::pin(self.clone().dial()) };
        let to_proxy = Self { server: proxy.server.clone(), proxy: None, ..self.clone() };
        let Some(tls) = &self.server.tls else {
            return Box::pin(async move {
                to_proxy.dial().await.map(|link| Link { is_proxied: true, ..link })
            });
        };
        let mut tunnel = Tunnel::new(proxy.server.uri.clone(), to_proxy);
        if let Some(credentials) = &proxy.credentials {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        secure(tunnel, tls, &self.server.uri)
    }
}

impl Connector {
    async fn dial(self) -> Result<Link, String> {
        let (host, port) = (self.server.host(), self.server.port);
        let attempt = |addresses: Vec<SocketAddr>| self.race(addresses);
        let unresolved = |error: io::Error| error.to_string();
        if self.server.tls.is_some() {
            return names::OUTSIDE.connect(host, port, attempt, unresolved).await;
        }
        // Nothing would show that an old address is somebody else's by now.
        let addresses = names::OUTSIDE.resolve(host, port).await.map_err(unresolved)?;
        attempt(addresses).await
    }

    /// Returns the first connection that is ready. The next address is tried when one fails or is
    /// slow (RFC 8305, section 5), so one that drops packets does not use up the time limit.
    async fn race(&self, mut addresses: Vec<SocketAddr>) -> Result<Link, String> {
        self.resolved.notify_one();
        let first = self.rotation % addresses.len().max(1);
        addresses.rotate_left(first);
        let mut waiting = addresses.into_iter();
        let mut attempts = JoinSet::new();
        let mut failure = "the host has no address".to_owned();
        loop {
            if let Some(address) = waiting.next() {
                attempts.spawn(self.server.open(address));
            }
            tokio::select! {
                ended = attempts.join_next() => match ended {
                    None => return Err(failure),
                    Some(Ok(Ok(link))) => return Ok(link),
                    Some(Ok(Err(error))) => failure = error,
                    Some(Err(error)) => failure = error.to_string(),
                },
                () = tokio::time::sleep(ATTEMPT_DELAY), if !waiting.as_slice().is_empty() => {}
            }
        }
    }
}

fn tcp(address: SocketAddr) -> Connecting {
    Box::pin(async move {
        match TcpStream::connect(address).await {
            Ok(stream) => Ok(Link::new(TokioIo::new(stream))),
            Err(error) => Err(error.to_string()),
        }
    })
}

/// Runs TLS with the host of `uri` over a connection from `inner`, which must always be ready.
fn secure<S>(inner: S, tls: &Arc<ClientConfig>, uri: &Uri) -> Connecting
where
    S: Service<Uri, Response = Link>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
{
    let mut connector: HttpsConnector<S> = HttpsConnector::from((inner, Arc::clone(tls)));
    let handshake = connector.call(uri.clone());
    Box::pin(async move {
        match handshake.await {
            Ok(stream) => Ok(Link::new(stream)),
            Err(error) => Err(cause(&*error)),
        }
    })
}

trait Stream: Read + Write + Send + Unpin {}

impl<T: Read + Write + Send + Unpin> Stream for T {}

impl Link {
    fn new(stream: impl Stream + 'static) -> Self {
        Self { stream: Box::new(stream), is_proxied: false }
    }
}

impl Connection for Link {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_proxied)
    }
}

impl Read for Link {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl Write for Link {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// The head start of one address before the next, as RFC 8305 recommends.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::{RootCertStore, crypto::aws_lc_rs};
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
        let uri = Uri::from_static("https://localhost");
        let server = Server { uri, port: 443, tls: Some(Arc::new(config)) };
        let connector = Connector { server, proxy: None, rotation: 0, resolved: Arc::default() };
        let addresses = vec![silent.local_addr().unwrap(), second.local_addr().unwrap()];
        // The first listener never answers the handshake.
        tokio::select! {
            _ = connector.race(addresses) => panic!("no handshake can have ended"),
            accepted = second.accept() => accepted.unwrap().0.shutdown().await.unwrap(),
        }
    }
}
