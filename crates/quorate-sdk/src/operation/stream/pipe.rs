//! A pipe for plaintext between two threads. The reader sees the end only if the writer marks it; a
//! dropped writer causes an error.

use std::{
    io::{self, Read, Write},
    sync::mpsc::{Receiver, SyncSender, sync_channel},
};
use zeroize::Zeroizing;

/// The limit for pieces in the pipe. Each write makes one piece.
const PIECES: usize = 16;

enum Piece {
    Bytes(Zeroizing<Vec<u8>>),
    End,
}

/// The writing end of the pipe.
pub(super) struct Inlet(SyncSender<Piece>);

/// The reading end of the pipe.
pub(super) struct Outlet {
    from: Receiver<Piece>,
    piece: Zeroizing<Vec<u8>>,
    at: usize,
    ended: bool,
}

pub(super) fn pipe() -> (Inlet, Outlet) {
    // The bound makes decryption wait for encryption, so little plaintext is in memory.
    let (to, from) = sync_channel(PIECES);
    (Inlet(to), Outlet { from, piece: Zeroizing::default(), at: 0, ended: false })
}

impl Inlet {
    /// Marks the plaintext as complete.
    pub(super) fn end(self) -> io::Result<()> {
        self.0.send(Piece::End).map_err(|_| gone())
    }
}

impl Write for Inlet {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = Piece::Bytes(Zeroizing::new(bytes.to_vec()));
        self.0.send(piece).map_err(|_| gone())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for Outlet {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Skip empty pieces: returning 0 would signal the end.
        while self.at == self.piece.len() && !self.ended {
            match self.from.recv() {
                Ok(Piece::Bytes(piece)) => (self.piece, self.at) = (piece, 0),
                Ok(Piece::End) => self.ended = true,
                Err(_) => {
                    let text = "the plaintext was cut off";
                    return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
                }
            }
        }
        let rest = &self.piece[self.at..];
        let n = rest.len().min(buffer.len());
        buffer[..n].copy_from_slice(&rest[..n]);
        self.at += n;
        Ok(n)
    }
}

fn gone() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the encryption has stopped reading")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::thread;

    #[test]
    fn pipe_delivers_all_bytes_and_the_end() {
        let (mut inlet, mut outlet) = pipe();
        let writer = thread::spawn(move || {
            for i in 0..100_u8 {
                inlet.write_all(&vec![i; 1000]).unwrap();
                inlet.write_all(&[]).unwrap();
            }
            inlet.end().unwrap();
        });
        let mut all = Vec::new();
        outlet.read_to_end(&mut all).unwrap();
        writer.join().unwrap();
        assert_eq!(all.len(), 100_000);
        assert!(all.iter().enumerate().all(|(i, b)| usize::from(*b) == i / 1000));
    }

    #[test]
    fn dropped_writer_is_not_an_end() {
        let (mut inlet, mut outlet) = pipe();
        inlet.write_all(b"some").unwrap();
        drop(inlet);
        let mut all = Vec::new();
        let error = outlet.read_to_end(&mut all).unwrap_err();
        assert_eq!((error.kind(), &all[..]), (io::ErrorKind::UnexpectedEof, &b"some"[..]));
    }

    #[test]
    fn a_writer_learns_that_nobody_reads() {
        let (mut inlet, outlet) = pipe();
        drop(outlet);
        assert_eq!(inlet.write(b"some").unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}
