//! Lets gRPC clients of Python, C++, Ruby and PHP use a Unix socket without a special option.
//!
//! Their shared core sends the socket's escaped path as the authority, such as `run%2Fapi.sock`.
//! RFC 3986 permits that, but the crate `http` refuses `%` in a host, and the stream is reset before
//! any handler sees it. So this adapter turns each `%` of that header into `-` as the bytes arrive.
//!
//! The core writes the header as a plain literal (RFC 7541, section 6.2), and no length changes, so
//! the adapter needs neither a buffer nor HPACK's tables.

use crate::base::Stream;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, ReadBuf};

/// Wraps a connection. Bodies and everything of HTTP/1 pass unchanged.
pub(super) fn repair(stream: Stream) -> Stream {
    let (inner, writer) = tokio::io::split(stream);
    Box::new(tokio::io::join(Reader { inner, scanner: Scanner::new() }, writer))
}

struct Reader<R> {
    inner: R,
    scanner: Scanner,
}

impl<R: AsyncRead + Unpin> AsyncRead for Reader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let start = buffer.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(context, buffer))?;
        self.scanner.scan(&mut buffer.filled_mut()[start..]);
        Poll::Ready(Ok(()))
    }
}

/// The position among the frames of a connection (RFC 9113, section 4.1).
enum Scanner {
    Preface {
        matched: usize,
    },
    NotHttp2,
    FrameHeader {
        bytes: [u8; 9],
        filled: usize,
    },
    /// Only a HEADERS frame has a `field`.
    Payload {
        left: usize,
        field: Option<Field>,
    },
}

impl Scanner {
    const NEXT_FRAME: Self = Self::FrameHeader { bytes: [0; 9], filled: 0 };

    fn new() -> Self {
        Self::Preface { matched: 0 }
    }

    fn scan(&mut self, mut input: &mut [u8]) {
        while !input.is_empty() {
            let used = self.step(input);
            input = &mut input[used..];
        }
    }

    /// Consumes bytes or moves to the next state, and returns how many it has consumed.
    fn step(&mut self, input: &mut [u8]) -> usize {
        match self {
            Self::NotHttp2 => return input.len(),
            Self::Preface { matched } if *matched == PREFACE.len() => *self = Self::NEXT_FRAME,
            Self::Preface { matched } if input[0] != PREFACE[*matched] => *self = Self::NotHttp2,
            Self::Preface { matched } => {
                *matched += 1;
                return 1;
            }
            // A frame begins with the length of its payload in 24 bits, followed by its type.
            Self::FrameHeader { bytes: [high, middle, low, kind, ..], filled: 9 } => {
                let left = u32::from_be_bytes([0, *high, *middle, *low]) as usize;
                *self = Self::Payload { left, field: (*kind == HEADERS).then_some(Field::Name(0)) };
            }
            Self::FrameHeader { bytes, filled } => {
                bytes[*filled] = input[0];
                *filled += 1;
                return 1;
            }
            Self::Payload { left: 0, .. } => *self = Self::NEXT_FRAME,
            Self::Payload { left, field } => {
                let used = input.len().min(*left);
                // Only HEADERS frames have a `field`. Other payloads pass unchanged.
                *field = field.map(|field| input[..used].iter_mut().fold(field, Field::step));
                *left -= used;
                return used;
            }
        }
        // The state has changed without consuming a byte.
        0
    }
}

/// The position in the search for the authority in a frame.
#[derive(Clone, Copy)]
enum Field {
    /// The number of bytes of [`NAME`] that have matched.
    Name(usize),
    /// The second byte of a length of 127 or more comes next.
    LongLength,
    /// The number of bytes of the value that are left.
    Value(u8),
    Done,
}

impl Field {
    fn step(self, byte: &mut u8) -> Self {
        match (self, *byte) {
            (Self::Name(matched), _) if NAME.get(matched) == Some(byte) => Self::Name(matched + 1),
            (Self::Name(matched), _) if matched < NAME.len() => {
                // After a mismatch the search restarts, and this byte may begin the name.
                Self::Name((*byte == NAME[0]).into())
            }
            // The name has matched. Next is the value's length (RFC 7541, section 5.1).
            (Self::Name(_), length @ ..=126) => Self::Value(length),
            (Self::Name(_), 127) => Self::LongLength,
            (Self::LongLength, more @ ..=127) => Self::Value(127 + more),
            (Self::Value(left @ 1..), _) => {
                if *byte == b'%' {
                    *byte = b'-';
                }
                Self::Value(left - 1)
            }
            // The value has ended, is in Huffman code, or is too long for a host.
            _ => Self::Done,
        }
    }
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// A type of frame.
const HEADERS: u8 = 1;
/// The name after its length. That is a line feed, which no header's value may contain.
const NAME: &[u8] = b"\x0a:authority";

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, value: &[u8]) -> Vec<u8> {
        let payload = [b"%\x40", NAME, value, b"%"].concat();
        [&[0, 0, payload.len().try_into().unwrap(), kind, 0, 0, 0, 0, 1], &payload[..]].concat()
    }

    fn scanned(mut bytes: Vec<u8>, piece: usize) -> Vec<u8> {
        let mut scanner = Scanner::new();
        bytes.chunks_mut(piece).for_each(|piece| scanner.scan(piece));
        bytes
    }

    #[test]
    fn only_the_authority_changes_however_reads_fall() {
        let connection = |preface: &[u8], escape: u8| {
            let empty = vec![0; 9];
            let data = frame(0, b"\x02a%");
            let huffman = frame(HEADERS, b"\x82a%");
            let short = frame(HEADERS, &[2, b'a', escape]);
            let long = frame(HEADERS, &[&[127, 3][..], &[escape; 130]].concat());
            [preface.to_vec(), empty, short, data, huffman, long].concat()
        };
        for piece in 1..300 {
            assert_eq!(scanned(connection(PREFACE, b'%'), piece), connection(PREFACE, b'-'));
            assert_eq!(scanned(connection(b"POST /", b'%'), piece), connection(b"POST /", b'%'));
        }
    }

    #[test]
    fn mutated_frames_lose_only_percent_signs() {
        for bytes in crate::mutation::mutants(&[PREFACE, &frame(HEADERS, b"\x02a%")].concat()) {
            let output = scanned(bytes.clone(), 1);
            assert!(
                bytes.iter().zip(&output).all(|(old, new)| old == new || [*old, *new] == *b"%-")
            );
            assert_eq!(output, scanned(bytes, 100));
        }
    }
}
