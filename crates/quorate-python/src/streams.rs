//! A caller's reader and writer, which only the caller's own thread or task touches.
//!
//! A caller handles events in order. It has therefore written all output before it reads more
//! input, and that bounds the memory.

use crate::{
    call::{Events, Input},
    session::Task,
    values::Secret,
};
use quorate_sdk::{Client, EncryptionContext, Error, Key, Report};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf};

/// Asks for input with the event `read`.
pub(crate) struct Source {
    events: Events,
    input: Input,
    piece: Secret,
    used: usize,
    state: State,
}

#[derive(PartialEq)]
enum State {
    Idle,
    Asked,
    Ended,
}

/// Gives output with the event `write`.
pub(crate) struct Sink(Events);

pub(crate) fn open(task: Task) -> (Client, Source, Sink) {
    let Task { client, events, input, .. } = task;
    let sink = Sink(events.clone());
    (client, Source { events, input, piece: Secret::default(), used: 0, state: State::Idle }, sink)
}

/// Re-encrypts a stream without the threads that the SDK's own call needs.
pub(crate) async fn reencrypt(
    (client, source, sink): (Client, Source, Sink),
    context: &EncryptionContext,
    to: &Key,
    to_context: &EncryptionContext,
) -> Result<Report, Error> {
    // A key that cannot encrypt is refused before anything is decrypted.
    to.must_seal()?;
    let broken = |error| Error::Io { what: "passing the plaintext on", error };
    // The inlet outlives both sides, so only a complete plaintext ends. A truncated one would
    // otherwise become a valid, shorter ciphertext.
    let (mut inlet, outlet) = tokio::io::duplex(PIECE);
    let opening = async {
        let report = client.decrypt_async_stream(source, &mut inlet, context).await?.report;
        inlet.shutdown().await.map_err(broken)?;
        Ok::<_, Error>(report)
    };
    let sealing = async {
        // Nothing is written, and no node is asked, for a ciphertext that does not open.
        let mut outlet = BufReader::new(outlet);
        outlet.fill_buf().await.map_err(broken)?;
        Ok(client.encrypt_async_stream(to, outlet, sink, to_context).await?.report)
    };
    let (mut report, sealed): (Report, Report) = tokio::try_join!(opening, sealing)?;
    report.nodes.extend(sealed.nodes);
    report.liars.extend(sealed.liars);
    Ok(report)
}

impl AsyncRead for Source {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.used == this.piece.0.len() && this.state != State::Ended {
            if this.state == State::Idle {
                this.events.send("read", PIECE);
                this.state = State::Asked;
            }
            // A caller that has left must not pass for the end of the input.
            let piece = ready!(this.input.poll_recv(cx)).ok_or(io::ErrorKind::BrokenPipe)?;
            this.state = if piece.0.is_empty() { State::Ended } else { State::Idle };
            (this.piece, this.used) = (piece, 0);
        }
        let rest = &this.piece.0[this.used..];
        let length = rest.len().min(buffer.remaining());
        buffer.put_slice(&rest[..length]);
        this.used += length;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Sink {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.0.send("write", Secret::new(bytes));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// The bytes of one read. Each read is two changes of thread.
const PIECE: usize = 128 * 1024;
