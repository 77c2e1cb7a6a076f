//! The protobuf codec, which distinguishes a caller's malformed message from a bug.
//!
//! tonic answers `INTERNAL` to bytes that do not parse. A server should answer `INVALID_ARGUMENT`,
//! since the caller is at fault. A client uses the same decoder but must not see that code: a peer
//! that answers garbage is broken, and asking another one helps. So the decoder only marks the
//! status, and the server's [`Gate`](crate::gate) translates the mark.

use http::{HeaderMap, HeaderValue};
use prost::{Message, bytes::Buf, encoding::decode_varint};
use std::marker::PhantomData;
use tonic::{
    Code, Status,
    codec::{Codec, DecodeBuf, Decoder},
    metadata::MetadataValue,
};
use tonic_prost::ProstEncoder;

/// A variant of `tonic_prost::ProstCodec` with our [`Decoder`], for the generated code.
#[derive(Debug, Clone)]
pub(crate) struct ProtoCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for ProtoCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for ProtoCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProtoDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProtoDecoder(PhantomData)
    }
}

/// Decodes one message, and marks a failure as the sender's.
#[derive(Debug, Clone)]
pub(crate) struct ProtoDecoder<U>(PhantomData<U>);

impl<U: Message + Default> Decoder for ProtoDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // tonic gathers a message in one piece, so its first chunk is all of it.
        let message = decode(bytes.chunk())?;
        bytes.advance(bytes.remaining());
        Ok(Some(message))
    }
}

/// Decodes a message within the limit on fields.
pub(crate) fn decode<U: Message + Default>(bytes: &[u8]) -> Result<U, Status> {
    // Count the fields before prost allocates anything for them.
    if exceeds(bytes, MAX_FIELDS) {
        return Err(malformed(&format!("more than {MAX_FIELDS} fields")));
    }
    // prost's text names fields and rules, not the bytes that broke them.
    U::decode(bytes).map_err(|error| malformed(&error.to_string()))
}

/// The most fields of one message. An empty item takes two bytes on the wire and 24 in memory, so a
/// limit in bytes is not enough. Valid messages have at most about two thousand fields.
const MAX_FIELDS: usize = 8192;

/// Returns whether a message has more than `max` top-level fields. Malformed input is left to
/// prost.
fn exceeds(mut bytes: &[u8], max: usize) -> bool {
    // Each turn skips one field, so only a message with more than `max` reaches the end.
    for _ in 0..=max {
        if bytes.is_empty() {
            return false;
        }
        let Ok(key) = decode_varint(&mut bytes) else { return false };
        // The low three bits are the wire type: varint, 64 bits, length-delimited or 32 bits.
        let skip = match key & 7 {
            0 => decode_varint(&mut bytes).map(|_| 0),
            1 => Ok(8),
            2 => decode_varint(&mut bytes),
            5 => Ok(4),
            // The start or end of a group. The fields inside count like the others.
            _ => Ok(0),
        };
        let skip = skip.ok().and_then(|skip| usize::try_from(skip).ok());
        let Some(rest) = skip.and_then(|skip| bytes.get(skip..)) else { return false };
        bytes = rest;
    }
    true
}

fn malformed(reason: &str) -> Status {
    let mut status = Status::internal(format!("malformed message: {reason}"));
    status.metadata_mut().insert(MALFORMED, MetadataValue::from_static("1"));
    status
}

/// Turns a marked status into `INVALID_ARGUMENT`.
pub(crate) fn blame_sender(headers: &mut HeaderMap) {
    // The mark is internal, and is removed before the answer leaves.
    if headers.remove(MALFORMED).is_some() {
        headers.insert(Status::GRPC_STATUS, HeaderValue::from(Code::InvalidArgument as i32));
    }
}

const MALFORMED: &str = "quorate-malformed";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::NodeEvaluateRequest;

    #[test]
    fn fields_are_counted_by_the_wire() {
        let request =
            |count| NodeEvaluateRequest { items: vec![vec![]; count], ..Default::default() };
        assert!(!exceeds(&request(10).encode_to_vec(), 10));
        assert!(exceeds(&request(11).encode_to_vec(), 10));
        let large = NodeEvaluateRequest { items: vec![vec![0x0a; 1000]; 9], ..Default::default() };
        assert!(!exceeds(&large.encode_to_vec(), 10));
        // Behind the start of a group, an unknown varint, 64 and 32 bits.
        let hidden: [&[u8]; 4] =
            [&[0x7b], &[0x78, 1], &[0x79, 0, 0, 0, 0, 0, 0, 0, 0], &[0x7d, 0, 0, 0, 0]];
        for first in hidden {
            let bytes = [first, &request(10).encode_to_vec()].concat();
            assert!(exceeds(&bytes, 10), "{first:02x?}");
            assert!(!exceeds(&bytes, 11), "{first:02x?}");
        }
        for cut in [&[0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f][..], &[0x0a], &[0xff; 20], &[]] {
            assert!(!exceeds(cut, 10));
        }
    }
}
