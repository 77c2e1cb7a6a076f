//! Streams of any size in constant memory: one thread reads, one works, one writes.
//!
//! Chunks travel in blocks, so that threads wake seldom and the system is called once for
//! many chunks; blocks are recycled, so that nothing is allocated after the first few.

use crate::error::Error;
use quorate_crypto::stream::{CHUNK_LEN, TAG_LEN};
use std::{
    io::{self, IoSlice, IoSliceMut, Read, Write},
    sync::mpsc::{Receiver, SyncSender, sync_channel},
    thread,
};
use zeroize::Zeroizing;

/// Chunks in a block: 1 MiB.
const BLOCK: usize = 16;
/// The number of blocks in use. With [`BLOCK`] this bounds the memory to 6 MiB.
const BLOCKS: usize = 6;

/// Up to [`BLOCK`] chunks. They are wiped on drop, since they hold plaintext.
struct Block {
    chunks: Vec<Zeroizing<Vec<u8>>>,
    used: usize,
    last: bool,
}

impl Block {
    fn new() -> Self {
        // Room for the tag keeps sealing from reallocating, which would leave plaintext behind.
        let chunk = || Zeroizing::new(Vec::with_capacity(CHUNK_LEN + TAG_LEN));
        Self { chunks: (0..BLOCK).map(|_| chunk()).collect(), used: 0, last: false }
    }

    /// Fills chunks until all are full or the input ends or fails. Returns the bytes read.
    fn fill(&mut self, reader: &mut impl Read, chunk_len: usize) -> (usize, Option<io::Error>) {
        // A recycled block still has the lengths that sealing or opening left.
        self.chunks.iter_mut().for_each(|chunk| chunk.resize(chunk_len, 0));
        self.last = false;
        let mut filled = 0;
        let mut failed = None;
        let mut slices: Vec<_> = self.chunks.iter_mut().map(|c| IoSliceMut::new(c)).collect();
        let mut slices = &mut slices[..];
        while !slices.is_empty() {
            match reader.read_vectored(slices) {
                Ok(0) => break,
                Ok(n) => {
                    filled += n;
                    IoSliceMut::advance_slices(&mut slices, n);
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => {
                    failed = Some(e);
                    break;
                }
            }
        }
        // An empty input is one empty chunk.
        self.used = filled.div_ceil(chunk_len).max(1);
        // Only the last used chunk can be partly filled.
        self.chunks[self.used - 1].truncate(filled - (self.used - 1) * chunk_len);
        (filled, failed)
    }
}

/// Cuts `reader` into chunks of `chunk_len`, transforms each with `work`, and writes them. `work`
/// learns whether a chunk is the last; an empty input is one empty last chunk. Returns the number
/// of bytes read. If `work` fails, no part of that block is written.
pub(crate) fn pump(
    reader: impl Read + Send,
    writer: &mut (impl Write + Send),
    chunk_len: usize,
    mut work: impl FnMut(&mut Vec<u8>, bool) -> Result<(), Error>,
) -> Result<u64, Error> {
    // Each channel has room for all blocks, so passing one on never waits.
    let (read_in, read_out) = sync_channel::<io::Result<Block>>(BLOCKS);
    let (write_in, write_out) = sync_channel::<Block>(BLOCKS);
    let (free_in, free_out) = sync_channel::<Block>(BLOCKS);
    // The reader waits for a free block, so a slow writer slows it down.
    for _ in 0..BLOCKS {
        let _ = free_in.send(Block::new()); // the receiver is in scope
    }
    thread::scope(|scope| {
        let reading = scope.spawn(move || read_blocks(reader, chunk_len, &free_out, &read_in));
        let writing = scope.spawn(move || write_blocks(writer, &write_out, &free_in));
        let worked = work_blocks(&read_out, &write_in, &mut work);
        // Closing the channels ends both threads, also after an error.
        drop((read_out, write_in));
        let written = writing.join().unwrap_or_else(|_| Err(panicked()));
        let count = reading.join().unwrap_or_default();
        // A chunk that fails explains more than the I/O errors that may follow from it.
        let whole = worked?;
        written.map_err(|error| Error::Io { what: "writing the output", error })?;
        // A reader's panic must not pass for the end of the input.
        if whole { Ok(count) } else { Err(Error::Io { what: "reading the input", error: ended() }) }
    })
}

/// Transforms every block. Returns `false` if the reader stopped before the last block.
fn work_blocks(
    incoming: &Receiver<io::Result<Block>>,
    outgoing: &SyncSender<Block>,
    work: &mut impl FnMut(&mut Vec<u8>, bool) -> Result<(), Error>,
) -> Result<bool, Error> {
    for block in incoming {
        let mut block = block.map_err(|error| Error::Io { what: "reading the input", error })?;
        let used = block.used;
        for (i, chunk) in block.chunks[..used].iter_mut().enumerate() {
            work(chunk, block.last && i + 1 == used)?;
        }
        let last = block.last;
        if outgoing.send(block).is_err() || last {
            return Ok(true); // a failed writer reports its own error
        }
    }
    Ok(false)
}

fn write_blocks(
    writer: &mut impl Write,
    incoming: &Receiver<Block>,
    free: &SyncSender<Block>,
) -> io::Result<()> {
    for block in incoming {
        let chunks = &block.chunks[..block.used];
        write_full(writer, &mut chunks.iter().map(|c| IoSlice::new(c)).collect::<Vec<_>>())?;
        let _ = free.send(block); // the reader may have ended
    }
    writer.flush()
}

/// Reads until the input ends or the other threads stop. Returns the number of bytes read.
fn read_blocks(
    mut reader: impl Read,
    chunk_len: usize,
    free: &Receiver<Block>,
    outgoing: &SyncSender<io::Result<Block>>,
) -> u64 {
    let mut count = 0;
    // A full block is held back until the next read shows whether it is the last.
    let mut full = None;
    while let Ok(mut block) = free.recv() {
        let (length, failed) = block.fill(&mut reader, chunk_len);
        count += length as u64;
        if failed.is_none() && length == 0 {
            // Nothing follows; an empty input is one empty chunk.
            let mut last: Block = full.unwrap_or(block);
            last.last = true;
            let _ = outgoing.send(Ok(last)); // the receiver may have failed already
            return count;
        }
        // The input has not ended cleanly, so the held block goes out as an inner one.
        if full.take().is_some_and(|before| outgoing.send(Ok(before)).is_err()) {
            return count;
        }
        // The partly filled block is dropped. Marked as the last, it would turn a failed read into
        // a valid ciphertext of a shorter input.
        if let Some(error) = failed {
            let _ = outgoing.send(Err(error));
            return count;
        }
        // `fill` stops short only at the end of the input, never after a short read.
        if length < BLOCK * chunk_len {
            block.last = true;
            let _ = outgoing.send(Ok(block));
            return count;
        }
        full = Some(block);
    }
    count
}

/// Writes all slices, like the unstable `Write::write_all_vectored`.
fn write_full(writer: &mut impl Write, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
    // Skip empty slices: writing them returns 0, which would look like a failure.
    IoSlice::advance_slices(&mut slices, 0);
    while !slices.is_empty() {
        match writer.write_vectored(slices) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(n) => IoSlice::advance_slices(&mut slices, n),
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(())
}

/// Reads until `buffer` is full or the input ends.
pub(crate) fn read_full(reader: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match reader.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(n) => filled += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(filled)
}

/// Runs blocking I/O outside the runtime's worker threads. A panic becomes an error.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| {
        let error = std::io::Error::other(e.to_string());
        Err(Error::Io { what: "working on the stream", error })
    })
}

fn ended() -> io::Error {
    io::Error::other("the reader panicked")
}

fn panicked() -> io::Error {
    io::Error::other("the writer panicked")
}
