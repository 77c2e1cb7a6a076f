//! The connection of one call: to the first address that answers, directly or through a proxy.
//!
//! hyper-util's own connector looks a name up anew each time, and races addresses only across IP
//! versions and only until TCP connects.

use super::{cause, proxy::Proxy};
use crate::reach::Route;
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
use tokio::{net::TcpStream, sync::Notify};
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
        let server = &self.server;
        // The call's own limit covers the connection.
        let mut route = Route::new(server.host(), server.port, server.tls.is_some(), Duration::MAX);
        (route.rotation, route.resolved) = (self.rotation, Some(&*self.resolved));
        let link = route.connect(|address, _| server.open(address), |_| 0).await;
        link.map_err(|error| error.to_string())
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
