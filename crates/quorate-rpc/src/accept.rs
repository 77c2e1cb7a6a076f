//! The accept loop. It replaces tonic's, which spins on EMFILE, waits endlessly for a silent peer,
//! and accepts any number of connections.

use crate::{
    admission::{Admission, Admitted},
    connection::{Activity, Anonymous, Connection, Peer},
    limits::Limits,
    timing,
    tls::ALPN,
    verify::key_of,
};
use quorate_crypto::PublicKey;
use std::{
    io::{Error, ErrorKind},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;

/// The state that the loop and its handshakes share.
#[derive(Clone)]
pub(crate) struct Acceptor {
    pub(crate) tls: TlsAcceptor,
    pub(crate) admission: Arc<Admission>,
    pub(crate) limits: Limits,
    /// Stops the loop. Open connections may finish their requests.
    pub(crate) stop: CancellationToken,
    /// Cuts the connections that remain.
    pub(crate) kill: CancellationToken,
    pub(crate) ready: mpsc::Sender<Result<Connection<Peer>, Error>>,
    /// The queue for peers without a certificate. Only an open port lets them pass the handshake.
    pub(crate) anonymous: mpsc::Sender<Result<Connection<Anonymous>, Error>>,
    /// The time in which such a peer must make a successful call.
    pub(crate) patience: Duration,
}

impl Acceptor {
    /// Accepts until stopped, then closes the listening socket.
    pub(crate) async fn run(self, listener: TcpListener) {
        loop {
            let accepted = tokio::select! {
                // A flood of connections must not delay the shutdown.
                biased;
                () = self.stop.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((tcp, addr)) => self.admit(tcp, addr),
                Err(error) => self.pause(&error).await,
            }
        }
    }

    /// Starts the handshake of a connection, or closes the connection if a limit is reached.
    fn admit(&self, tcp: TcpStream, addr: SocketAddr) {
        // A dual-stack socket reports IPv4 peers as mapped IPv6 addresses.
        let addr = SocketAddr::new(addr.ip().to_canonical(), addr.port());
        // Count before the handshake, so that a refused peer costs no public-key operation.
        match self.admission.admit(addr.ip()) {
            Ok(admitted) => {
                let this = self.clone();
                // In a separate task, a slow handshake delays no other peer.
                tokio::spawn(async move { this.handshake(tcp, addr, admitted).await });
            }
            // Strangers cause these events at will, so a higher level would flood the log.
            Err(refused) => tracing::debug!(%addr, %refused, "connection refused"),
        }
    }

    async fn handshake(self, tcp: TcpStream, addr: SocketAddr, mut admitted: Admitted) {
        // Nagle's algorithm would delay our small messages. A failure here only costs latency.
        let _ = tcp.set_nodelay(true);
        let handshake = tokio::select! {
            () = self.stop.cancelled() => return,
            // Without a limit, silent peers could hold all handshake slots indefinitely.
            handshake = timeout(self.limits.handshake_timeout, self.tls.accept(tcp)) => handshake,
        };
        // Each early return drops `admitted`, which frees the connection's slot.
        let tls = match handshake {
            Ok(Ok(tls)) => tls,
            Ok(Err(error)) => {
                tracing::debug!(%addr, %error, "handshake failed");
                return;
            }
            Err(_) => {
                tracing::debug!(%addr, "handshake timed out");
                return;
            }
        };
        let Some(shown) = shown_key(&tls) else { return };
        // The limit by identity can apply only now that the handshake has proved a key.
        let admission = match shown {
            Some(key) => admitted.identify(key),
            None => admitted.anonymous(),
        };
        if let Err(refused) = admission {
            tracing::debug!(%addr, key = ?shown, %refused, "connection refused");
            return;
        }
        // The receivers are gone only when the server has stopped.
        if let Some(key) = shown {
            let peer = Peer { key, addr };
            // A peer that has proved a key may stay idle.
            let never = std::future::pending();
            let connection = Connection::new(tls, peer, admitted, &self.limits, self.kill, never);
            let _ = self.ready.send(Ok(connection)).await;
        } else {
            // Slots for anonymous peers are few, so a connection must earn its slot with a call.
            let activity = Arc::<Activity>::default();
            let idle = Arc::clone(&activity).until_idle(self.patience);
            let peer = Anonymous { addr, activity };
            let connection = Connection::new(tls, peer, admitted, &self.limits, self.kill, idle);
            let _ = self.anonymous.send(Ok(connection)).await;
        }
    }

    /// Waits after a failed `accept`, if an immediate retry would fail too.
    async fn pause(&self, error: &Error) {
        self.admission.count_accept_error();
        // These errors concern one peer. Others (EMFILE, ENFILE, ENOBUFS) last until a connection
        // ends.
        let peer_left = [ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset];
        if !peer_left.contains(&error.kind()) {
            tracing::debug!(%error, "accept failed");
            sleep(timing::ACCEPT_PAUSE).await;
        }
    }
}

/// Returns the key that the handshake has verified, or `Some(None)` if the peer showed no
/// certificate. Returns `None` if the peer did not agree on HTTP/2.
fn shown_key(tls: &TlsStream<TcpStream>) -> Option<Option<PublicKey>> {
    let (_, session) = tls.get_ref();
    // A client that offers no ALPN at all completes the handshake without a protocol.
    if session.alpn_protocol() != Some(ALPN) {
        return None;
    }
    match session.peer_certificates() {
        None => Some(None),
        Some([certificate]) => key_of(certificate, &[]).ok().map(Some),
        // The verifier has refused chains already. Still, a chain must never count as anonymous.
        Some(_) => None,
    }
}
