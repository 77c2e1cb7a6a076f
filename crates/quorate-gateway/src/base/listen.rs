//! Listening sockets, their settings, and the identity of their peers.

use super::{
    StartError, address,
    tls::{ClientNames, Tls, TlsSettings},
    unix_socket::{Mode, UnixSocket},
};
use crate::timing::MAX_CONNECTION_AGE;
use rustls::{DEFAULT_VERSIONS, SupportedProtocolVersion, version::TLS13};
use serde::Deserialize;
use std::{
    io,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpSocket},
};

// The settings of a door that listens on TCP or on a Unix socket. (clap would show a doc comment
// here as the door's help.)
#[derive(Clone, Debug, Default, clap::Args, Deserialize)]
#[serde(default)]
pub(crate) struct Listen {
    /// Listen on this TCP address; localhost means 127.0.0.1
    #[arg(long, value_name = "IP:PORT", value_parser = address::parse)]
    #[serde(deserialize_with = "address::deserialize")]
    pub(crate) listen: Option<SocketAddr>,
    /// Listen on this Unix socket
    #[arg(long, value_name = "PATH")]
    pub(crate) socket: Option<PathBuf>,
    /// The socket's permissions in octal [default: 600]
    #[arg(long, value_name = "MODE")]
    pub(crate) socket_mode: Option<Mode>,
    /// Serve TLS with this certificate chain (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The certificate's private key (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Require a client certificate from one of these CAs (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_client_ca: Option<PathBuf>,
    /// Require a client certificate, and admit those in this file, such as self-signed ones (PEM)
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_client_cert: Option<PathBuf>,
    /// Accept only client certificates with this common name, DNS name or URI (repeatable)
    #[arg(long, value_name = "NAME")]
    pub(crate) tls_client_name: Vec<String>,
    /// Serve without TLS beyond loopback, behind a proxy that ends TLS
    #[arg(long)]
    pub(crate) allow_plaintext: bool,
    /// The maximum number of connections from one address [default: 1024; no limit for loopback or
    /// with --allow-plaintext]
    #[arg(long, value_name = "N")]
    connections_per_address: Option<NonZeroU16>,
    /// The maximum size of all HTTP and gRPC requests in progress, in MiB [default: 256]
    #[arg(long, value_name = "MIB")]
    request_memory_mib: Option<NonZeroU16>,
    /// End HTTP and gRPC connections over TCP gracefully at this age; 0 for never [default: 600]
    #[arg(long, value_name = "SECONDS")]
    max_connection_age_seconds: Option<u32>,
}

// The settings of a door whose protocol runs on Unix sockets only.
#[derive(Clone, Debug, clap::Args, Deserialize)]
pub(crate) struct Socket {
    /// Listen on this Unix socket
    #[arg(long, value_name = "PATH")]
    pub(crate) socket: PathBuf,
    /// The socket's permissions in octal [default: 600]
    #[arg(long, value_name = "MODE")]
    pub(crate) socket_mode: Option<Mode>,
}

/// A door's kind of authentication, which decides where it may listen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// The door checks a token or a signature in each request.
    Credentials,
    /// The same, and a client certificate is one credential among others.
    CredentialsOrCertificate,
    /// The connection identifies the caller, by a socket's permissions or a client certificate.
    Local,
    /// Any process of the machine may use the door.
    Anonymous,
    /// The door needs the name in a client certificate.
    Certificate,
}

/// The caller, as far as the connection identifies it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    /// The remote address of a TCP connection.
    pub(crate) address: Option<SocketAddr>,
    /// The address whose limits the connection counts against, unless many callers share it.
    pub(super) limited_address: Option<IpAddr>,
    /// Whether a load balancer may stand in between, which gives one caller several addresses.
    pub(crate) may_be_relayed: bool,
    /// The user at the other end of a Unix socket.
    pub(crate) uid: Option<u32>,
    /// The name in the verified client certificate.
    pub(crate) tls_name: Option<String>,
}

/// A connection of any kind.
pub(crate) type Stream = Box<dyn Duplex>;

/// The traits of a [`Stream`].
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// A bound socket with its TLS settings.
pub(crate) struct Listener {
    socket: Bound,
    address: String,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) limits: Limits,
}

/// The settings that limit a listener's callers.
#[derive(Default)]
pub(super) struct Limits {
    connections_per_address: Option<NonZeroU16>,
    request_memory_mib: Option<NonZeroU16>,
    max_connection_age_seconds: Option<u32>,
    is_behind_proxy: bool,
}

enum Bound {
    Tcp(TcpListener),
    Unix(UnixSocket),
}

/// A connection before its TLS handshake, which must not hold up the accepting task.
pub(super) struct Accepted {
    stream: Stream,
    pub(super) peer: Peer,
    tls: Option<Arc<Tls>>,
}

impl Listen {
    /// Binds the socket, unless the settings would expose the door to strangers.
    pub(crate) fn bind(&self, access: Access) -> Result<Listener, StartError> {
        self.bind_with(access, DEFAULT_VERSIONS)
    }

    /// Does the same for a protocol that forbids TLS 1.2.
    pub(crate) fn bind_tls13(&self, access: Access) -> Result<Listener, StartError> {
        static VERSIONS: &[&SupportedProtocolVersion] = &[&TLS13];
        self.bind_with(access, VERSIONS)
    }

    fn bind_with(
        &self,
        access: Access,
        versions: &'static [&'static SupportedProtocolVersion],
    ) -> Result<Listener, StartError> {
        self.check(access).map_err(StartError::config)?;
        let settings = |(cert, key): (PathBuf, PathBuf)| TlsSettings {
            cert,
            key,
            versions,
            client_ca: self.tls_client_ca.clone(),
            client_certs: self.tls_client_cert.clone(),
            client_names: ClientNames {
                accepted: self.tls_client_name.clone(),
                first_only: access == Access::Certificate,
            },
            is_client_optional: access == Access::CredentialsOrCertificate,
        };
        // Load the certificates before binding, so that a bad file never opens the port.
        let files = self.tls_cert.clone().zip(self.tls_key.clone());
        let tls = files.map(settings).map(Tls::open).transpose()?;
        let listener = match (self.listen, &self.socket) {
            (Some(address), None) => Listener::tcp(address)?,
            (None, Some(path)) => Listener::unix(path, self.socket_mode)?,
            _ => return Err(StartError::config("give either --listen IP:PORT or --socket PATH")),
        };
        let limits = Limits {
            connections_per_address: self.connections_per_address,
            request_memory_mib: self.request_memory_mib,
            max_connection_age_seconds: self.max_connection_age_seconds,
            is_behind_proxy: self.allow_plaintext,
        };
        Ok(Listener { tls: tls.map(Arc::new), limits, ..listener })
    }

    /// Returns whether the door asks for client certificates.
    pub(crate) fn is_mutual(&self) -> bool {
        self.tls_client_ca.is_some() || self.tls_client_cert.is_some()
    }

    fn check(&self, access: Access) -> Result<(), &'static str> {
        let has_tls = self.tls_cert.is_some();
        let is_mutual = self.is_mutual();
        // First refuse incomplete options, and then addresses that are too open for this door.
        if has_tls != self.tls_key.is_some() || (is_mutual && !has_tls) {
            return Err("TLS needs both --tls-cert and --tls-key");
        }
        if !is_mutual && !self.tls_client_name.is_empty() {
            return Err("--tls-client-name needs --tls-client-ca");
        }
        if self.socket_mode.is_some() && self.socket.is_none() {
            return Err("--socket-mode needs --socket");
        }
        // The canonical form lets `::ffff:127.0.0.1` count as loopback.
        let is_remote = self.listen.is_some_and(|at| !at.ip().to_canonical().is_loopback());
        match access {
            Access::Certificate if !is_mutual => {
                Err("this door needs mutual TLS: give --tls-cert, --tls-key and --tls-client-ca")
            }
            Access::CredentialsOrCertificate if !is_mutual => {
                Err("--tls-client-optional needs --tls-client-ca or --tls-client-cert")
            }
            Access::Local | Access::Anonymous if is_remote && !is_mutual => Err(
                "anybody who reaches this address could use the keys: give --token-file, listen on a \
                 Unix socket, or require client certificates with --tls-client-ca",
            ),
            Access::Local if self.listen.is_some() && !is_mutual => Err(
                "every user of this machine could use the keys: give --token-file or --tls-client-ca, \
                 listen on a --socket, or in a sidecar give --allow-anonymous",
            ),
            Access::Anonymous if self.listen.is_none() || is_mutual => {
                Err("--allow-anonymous needs --listen on loopback, without client certificates")
            }
            Access::Credentials if is_remote && !has_tls && !self.allow_plaintext => Err(
                "secrets would cross the network unencrypted: give --tls-cert and --tls-key, or \
                 --allow-plaintext behind a proxy that ends TLS",
            ),
            _ => Ok(()),
        }
    }
}

impl Socket {
    pub(crate) fn bind(&self) -> Result<Listener, StartError> {
        Listener::unix(&self.socket, self.socket_mode)
    }
}

impl Listener {
    /// Listens without TLS, at any address.
    pub(crate) fn tcp(address: SocketAddr) -> Result<Self, StartError> {
        let failed = |error| StartError::io(format!("cannot listen on {address}"), &error);
        let listener = bind_tcp(address).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?.to_string();
        Ok(Self { socket: Bound::Tcp(listener), address, tls: None, limits: Limits::default() })
    }

    fn unix(path: &Path, mode: Option<Mode>) -> Result<Self, StartError> {
        let address = path.display().to_string();
        let socket = UnixSocket::bind(path, mode.unwrap_or(Mode::OWNER), BACKLOG)
            .map_err(|error| StartError::io(format!("cannot listen on {address}"), &error))?;
        Ok(Self { socket: Bound::Unix(socket), address, tls: None, limits: Limits::default() })
    }

    /// Returns the socket's path, or its address with the port that it got.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(super) fn is_tcp(&self) -> bool {
        matches!(self.socket, Bound::Tcp(_))
    }

    pub(super) async fn accept(&self) -> io::Result<Accepted> {
        let mut peer = Peer::default();
        let stream: Stream = match &self.socket {
            Bound::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // Responses are small, and would otherwise wait for a delayed acknowledgement.
                stream.set_nodelay(true)?;
                peer.address = Some(address);
                peer.may_be_relayed = self.tls.is_some() || self.limits.is_behind_proxy;
                peer.limited_address = Some(address.ip()).filter(|ip| self.limits.apply_to(*ip));
                Box::new(stream)
            }
            Bound::Unix(socket) => {
                let stream = socket.accept().await?;
                // The kernel reports the user, so the caller cannot choose this claim.
                peer.uid = Some(stream.peer_cred()?.uid());
                Box::new(stream)
            }
        };
        Ok(Accepted { stream, peer, tls: self.tls.clone() })
    }
}

impl Limits {
    pub(super) fn connections_per_address(&self) -> usize {
        self.connections_per_address.map_or(CONNECTIONS_PER_ADDRESS, NonZeroU16::get).into()
    }

    pub(super) fn request_bytes(&self) -> usize {
        usize::from(self.request_memory_mib.map_or(REQUEST_MEMORY_MIB, NonZeroU16::get))
            .saturating_mul(1 << 20)
    }

    pub(super) fn max_connection_age(&self) -> Option<Duration> {
        let stated = self.max_connection_age_seconds.map(|age| Duration::from_secs(age.into()));
        Some(stated.unwrap_or(MAX_CONNECTION_AGE)).filter(|age| !age.is_zero())
    }

    fn apply_to(&self, address: IpAddr) -> bool {
        // Where all callers have one address, its limit would only lower the door's.
        let is_shared = self.is_behind_proxy || address.to_canonical().is_loopback();
        self.connections_per_address.is_some() || !is_shared
    }
}

impl Accepted {
    pub(super) async fn handshake(self) -> io::Result<(Stream, Peer)> {
        let Some(tls) = self.tls else { return Ok((self.stream, self.peer)) };
        let (stream, tls_name) = tls.accept(self.stream).await?;
        Ok((stream, Peer { tls_name, ..self.peer }))
    }
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // A restart must not wait until the old connections have left TIME_WAIT.
    socket.set_reuseaddr(true)?;
    // Accepted connections inherit this, so that vanished peers give their places back.
    socket.set_keepalive(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// A quarter of a door's connections, and twice what AWS needs at its full quota for XKS.
const CONNECTIONS_PER_ADDRESS: u16 = 1024;
/// Room for eight of Transit's largest requests, or 15,000 small ones.
const REQUEST_MEMORY_MIB: u16 = 256;
/// Connections that the kernel queues for a door.
const BACKLOG: u32 = 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_addresses_need_protection() {
        let permitted = |listen: &Listen| {
            [Access::Credentials, Access::Local, Access::Certificate, Access::Anonymous]
                .map(|access| listen.check(access).is_ok())
        };
        let mut listen = Listen { listen: "[::1]:1".parse().ok(), ..Listen::default() };
        assert_eq!(permitted(&listen), [true, false, false, true]);
        listen.listen = "0.0.0.0:1".parse().ok();
        assert_eq!(permitted(&listen), [false; 4]);
        assert_eq!(
            permitted(&Listen { allow_plaintext: true, ..listen.clone() }),
            [true, false, false, false]
        );
        listen.tls_client_ca = Some("ca".into());
        assert_eq!(permitted(&listen), [false; 4], "an authority without TLS protects nothing");
        listen.tls_cert = Some("cert".into());
        listen.tls_key = Some("key".into());
        assert_eq!(permitted(&listen), [true, true, true, false]);
        listen.tls_client_ca = None;
        assert_eq!(permitted(&listen), [true, false, false, false]);
    }
}
