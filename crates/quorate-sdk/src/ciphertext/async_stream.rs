//! Async streams of any size, one chunk at a time on the caller's task.
//!
//! Unlike blocking streams these occupy no thread, so a server can run many slow ones at once, and
//! dropping the future ends all work.

use crate::error::Error;
use quorate_crypto::stream::TAG_LEN;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use zeroize::Zeroizing;

/// Cuts `reader` into chunks of `chunk_len`, transforms each with `work`, and writes them. `work`
/// learns whether a chunk is the last; an empty input is one empty last chunk. Returns the number
/// of bytes read.
pub(crate) async fn pump(
    mut reader: impl AsyncRead + Unpin,
    writer: &mut (impl AsyncWrite + Unpin),
    chunk_len: usize,
    mut work: impl FnMut(&mut Vec<u8>, bool) -> Result<(), Error>,
) -> Result<u64, Error> {
    // With room for the tag the buffer never moves, which would leave plaintext behind.
    let mut chunk = Zeroizing::new(Vec::with_capacity(chunk_len + TAG_LEN));
    let mut count = 0;
    loop {
        // Only the byte after a full chunk shows that the chunk is not the last.
        fill(&mut reader, &mut chunk, chunk_len + 1).await?;
        let next = chunk.get(chunk_len).copied();
        chunk.truncate(chunk_len);
        count += chunk.len() as u64;
        work(&mut chunk, next.is_none())?;
        writer.write_all(&chunk).await.map_err(write_error)?;
        let Some(next) = next else { break };
        chunk.clear();
        // The byte that was read ahead begins the next chunk.
        chunk.push(next);
        // A reader and a writer that are always ready would keep other tasks from this thread.
        tokio::task::yield_now().await;
    }
    writer.flush().await.map_err(write_error)?;
    Ok(count)
}

/// Appends to `buffer` until it has `length` bytes or the input ends.
pub(crate) async fn fill(
    reader: &mut (impl AsyncRead + Unpin),
    buffer: &mut Vec<u8>,
    length: usize,
) -> Result<(), Error> {
    let mut filled = buffer.len();
    buffer.resize(length, 0);
    // Pipes and sockets return short reads. Only a read of zero bytes is the end.
    while filled < length {
        match reader.read(&mut buffer[filled..]).await {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(Error::Io { what: "reading the input", error }),
        }
    }
    buffer.truncate(filled);
    Ok(())
}

pub(crate) fn write_error(error: io::Error) -> Error {
    Error::Io { what: "writing the output", error }
}
