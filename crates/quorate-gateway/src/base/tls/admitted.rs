//! Ends the connection of a client that replaced files no longer admit.
//!
//! TLS checks a certificate only in the handshake, and some clients keep one connection for months.

use super::{Loaded, REFUSAL, SecretFile, StartError, Stream, read_certificates};
use rustls::pki_types::UnixTime;
use std::{
    cell::Cell,
    io,
    path::PathBuf,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;

/// The connection of a client with a certificate.
pub(super) struct Admitted {
    pub(super) stream: TlsStream<Stream>,
    pub(super) files: Arc<SecretFile<Loaded>>,
    pub(super) client_files: Arc<ClientFiles>,
    /// The newest content of the files that is known to admit the client.
    pub(super) by: Arc<Loaded>,
    /// The time of the handshake. Every check uses it, so that an unrelated change of the files ends no
    /// connection whose certificate has expired since.
    pub(super) at: UnixTime,
}

/// Whether each file that admits clients has certificates. Whoever has removed or emptied one may have
/// meant to revoke its last client, so its old content ends as that of a token file does.
pub(super) struct ClientFiles(Vec<SecretFile<bool>>);

impl ClientFiles {
    pub(super) fn follow<'a>(paths: impl Iterator<Item = &'a PathBuf>) -> Result<Self, StartError> {
        // A pipe can be read only once, and never changes.
        let files = paths.filter(|path| path.is_file());
        let files = files
            .map(|path| SecretFile::follow(path, |path| read_certificates(path).map(|_| true)));
        files.collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.0.iter().filter(|file| file.reload_fails()).count() > 0
    }

    pub(super) fn check(&self) -> io::Result<()> {
        if self.0.iter().all(|is_valid| *is_valid.current()) {
            return Ok(());
        }
        let reason =
            "--tls-client-ca or --tls-client-cert is missing or invalid, so no client is admitted";
        Err(io::Error::new(io::ErrorKind::InvalidData, reason))
    }
}

impl Admitted {
    fn check(&mut self) -> io::Result<()> {
        self.client_files.check()?;
        let current = self.files.current();
        if Arc::ptr_eq(&current, &self.by) {
            return Ok(());
        }
        let chain = self.stream.get_ref().1.peer_certificates().unwrap_or_default();
        let (leaf, intermediates) = chain.split_first().ok_or(io::ErrorKind::PermissionDenied)?;
        REFUSAL.sync_scope(Cell::new(None), || {
            current.verifier.verify_client_cert(leaf, intermediates, self.at).map_err(|_| {
                let reason = REFUSAL.with(Cell::take).unwrap_or_default();
                tracing::warn!(reason, "a connection ends, since its client is no longer admitted");
                io::Error::new(io::ErrorKind::PermissionDenied, reason)
            })
        })?;
        self.by = current;
        Ok(())
    }
}

impl AsyncRead for Admitted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        // The check follows the read, which may have waited for hours. A failed read must yield no bytes.
        Poll::Ready(self.check().inspect_err(|_| buffer.set_filled(filled)))
    }
}

impl AsyncWrite for Admitted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
