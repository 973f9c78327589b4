//! The body of a replication request: a sequence of WAL entries in order. Each is encoded as its position (varint), its
//! length (varint) and its bytes as stored in the WAL. A body above [`COMPRESSION_THRESHOLD`] bytes is compressed into
//! one zstd frame and sent with `Content-Encoding: zstd`.
//!
//! A request covers the positions `(after, through]` of the origin's WAL. Positions without an entry in the body belong
//! to entries that the origin received from other nodes.

use std::io::Read;

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};

/// The content type of this format.
pub const CONTENT_TYPE: &str = "application/vnd.hyperbytedb.entries.v1";
/// The `Content-Encoding` of a compressed body.
pub const ZSTD: &str = "zstd";
/// Bodies larger than this are compressed.
pub const COMPRESSION_THRESHOLD: usize = 4 << 10;
/// The maximum number of entries in a body.
pub const MAX_ENTRIES: usize = 4096;
/// Higher levels save little and cost the sender CPU time.
const ZSTD_LEVEL: i32 = 1;

/// The names of headers, in lower case as in HTTP/2.
pub mod header {
    /// Marks a replicated write: `true`.
    pub const REPLICATED: &str = "x-hyperbytedb-replicated";
    /// The shared secret of the cluster's nodes.
    pub const CLUSTER_SECRET: &str = "x-hyperbytedb-cluster-secret";
    /// The id of the node that the entries come from, in decimal.
    pub const ORIGIN_NODE: &str = "x-hyperbytedb-origin-node";
    /// The id of the WAL that the entries come from, 16 hexadecimal digits.
    pub const ORIGIN_WAL: &str = "x-hyperbytedb-origin-log";
    /// The position that the receiver must already have reached, in decimal.
    pub const AFTER: &str = "x-hyperbytedb-after";
    /// The position that the receiver reaches by storing the request, in decimal.
    pub const THROUGH: &str = "x-hyperbytedb-through";
    /// The cluster of the sender, 32 hexadecimal digits; absent if it does not know one yet.
    pub const CLUSTER: &str = "x-hyperbytedb-cluster";
    /// `true` if the entries up to `after` can no longer be delivered, so the receiver must not wait for those that it
    /// lacks.
    pub const GAP: &str = "x-hyperbytedb-gap";
    /// In a response: the receiver's watermark for this WAL, in decimal.
    pub const WATERMARK: &str = "x-hyperbytedb-watermark";
    /// In a response: the id of the receiver's catalog, 16 hexadecimal digits.
    pub const DB_ID: &str = "x-hyperbytedb-db-id";
    /// In a response: the receiver's node id, in decimal.
    pub const NODE_ID: &str = "x-hyperbytedb-node-id";
    /// In a response: the last position whose entry was dropped because its database or policy does not exist, in
    /// decimal; absent if none was.
    pub const DROPPED: &str = "x-hyperbytedb-dropped";
}

/// An entry and its position in the WAL that it comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub position: u64,
    pub entry: Bytes,
}

/// An encoded body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedBody {
    pub bytes: Bytes,
    /// If true, the `Content-Encoding` is [`ZSTD`].
    pub is_compressed: bool,
}

/// An error in encoding or decoding a body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("the body is truncated in entry {0}")]
    TooShort(usize),
    #[error("entry {0} has position {1}, which is not after the previous entry")]
    OutOfOrder(usize, u64),
    #[error("a number in entry {0} has more than 64 bits")]
    VarintOverflow(usize),
    #[error("the body has more than {0} bytes")]
    TooLong(usize),
    #[error("the body has more than {MAX_ENTRIES} entries")]
    TooManyEntries,
    #[error("the body cannot be decompressed: {0}")]
    Compression(String),
}

/// The maximum number of bytes that a frame takes in a body.
#[must_use]
pub fn max_frame_bytes(entry_bytes: usize) -> usize {
    entry_bytes + 2 * 10
}

/// Encodes entries, compressed if that is worthwhile.
///
/// # Errors
/// When zstd fails.
pub fn encode(frames: &[Frame]) -> Result<EncodedBody, FrameError> {
    let frame_sizes = frames
        .iter()
        .map(|frame| max_frame_bytes(frame.entry.len()));
    let mut plain = Vec::with_capacity(frame_sizes.sum());
    for frame in frames {
        encode_varint(frame.position, &mut plain);
        encode_varint(frame.entry.len() as u64, &mut plain);
        plain.extend_from_slice(&frame.entry);
    }
    if plain.len() <= COMPRESSION_THRESHOLD {
        return Ok(EncodedBody {
            bytes: plain.into(),
            is_compressed: false,
        });
    }
    let compressed = zstd::bulk::compress(&plain, ZSTD_LEVEL)
        .map_err(|error| FrameError::Compression(error.to_string()))?;
    Ok(EncodedBody {
        bytes: compressed.into(),
        is_compressed: true,
    })
}

/// Decodes the entries of a body, which may have at most `max_bytes` bytes after decompression. The entries are slices
/// of the decompressed body, not copies.
///
/// # Errors
/// When the body is malformed or too large. None of its entries may be used then.
pub fn decode(
    body: Bytes,
    is_compressed: bool,
    max_bytes: usize,
) -> Result<Vec<Frame>, FrameError> {
    let plain = if is_compressed {
        decompress(&body, max_bytes)?
    } else {
        body
    };
    if plain.len() > max_bytes {
        return Err(FrameError::TooLong(max_bytes));
    }
    let mut frames = Vec::new();
    let mut offset = 0;
    let mut previous = None;
    while offset < plain.len() {
        let index = frames.len();
        if index == MAX_ENTRIES {
            return Err(FrameError::TooManyEntries);
        }
        let position = read_varint(&plain, &mut offset, index)?;
        if previous.is_some_and(|previous| position <= previous) {
            return Err(FrameError::OutOfOrder(index, position));
        }
        previous = Some(position);
        let length = read_varint(&plain, &mut offset, index)?;
        let end = usize::try_from(length)
            .ok()
            .and_then(|length| offset.checked_add(length))
            .filter(|end| *end <= plain.len())
            .ok_or(FrameError::TooShort(index))?;
        let entry = plain.slice(offset..end);
        offset = end;
        frames.push(Frame { position, entry });
    }
    Ok(frames)
}

fn decompress(body: &[u8], max_bytes: usize) -> Result<Bytes, FrameError> {
    let to_error = |error: std::io::Error| FrameError::Compression(error.to_string());
    let decoder = zstd::stream::read::Decoder::with_buffer(body).map_err(to_error)?;
    let mut plain = Vec::new();
    decoder
        .take(max_bytes as u64 + 1)
        .read_to_end(&mut plain)
        .map_err(to_error)?;
    if plain.len() > max_bytes {
        Err(FrameError::TooLong(max_bytes))
    } else {
        Ok(plain.into())
    }
}

fn read_varint(bytes: &[u8], offset: &mut usize, index: usize) -> Result<u64, FrameError> {
    let mut rest = &bytes[*offset..];
    let number = decode_varint(&mut rest).map_err(|_| match bytes.len() - *offset {
        // Any varint fits in ten bytes, so with that many left the error must be an overflow.
        0..10 => FrameError::TooShort(index),
        _ => FrameError::VarintOverflow(index),
    })?;
    *offset = bytes.len() - rest.len();
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    const MAX_BYTES: usize = 1 << 20;

    fn frames() -> impl Strategy<Value = Vec<Frame>> {
        let entry = (1..u64::MAX >> 12, vec(any::<u8>(), 0..600));
        vec(entry, 0..40).prop_map(|entries| {
            let mut position = 0;
            let frame = |(step, entry): (u64, Vec<u8>)| {
                position += step;
                Frame {
                    position,
                    entry: entry.into(),
                }
            };
            entries.into_iter().map(frame).collect()
        })
    }

    proptest! {
        #[test]
        fn body_round_trips(frames in frames()) {
            let body = encode(&frames).unwrap();
            prop_assert_eq!(body.is_compressed, body_bytes(&frames) > COMPRESSION_THRESHOLD);
            let decoded = decode(body.bytes.clone(), body.is_compressed, MAX_BYTES);
            prop_assert_eq!(decoded, Ok(frames));
        }

        #[test]
        fn truncated_body_is_rejected_or_decodes_to_its_first_frames(frames in frames(), truncate_at in any::<prop::sample::Index>()) {
            prop_assume!(!frames.is_empty());
            let body = encode(&frames).unwrap();
            let truncate_at = truncate_at.index(body.bytes.len());
            // A body that is truncated between two entries is valid; only `through` shows that entries are missing.
            match decode(body.bytes.slice(..truncate_at), body.is_compressed, MAX_BYTES) {
                Ok(decoded) => prop_assert!(decoded.len() < frames.len() && decoded[..] == frames[..decoded.len()]),
                Err(FrameError::TooShort(_) | FrameError::Compression(_)) => {}
                Err(other) => prop_assert!(false, "{}", other),
            }
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in vec(any::<u8>(), 0..300), compressed in any::<bool>()) {
            let _result = decode(bytes.into(), compressed, 1000);
        }
    }

    fn body_bytes(frames: &[Frame]) -> usize {
        let mut plain = Vec::new();
        for frame in frames {
            encode_varint(frame.position, &mut plain);
            encode_varint(frame.entry.len() as u64, &mut plain);
            plain.extend_from_slice(&frame.entry);
        }
        plain.len()
    }

    fn frame(position: u64, entry: &'static [u8]) -> Frame {
        Frame {
            position,
            entry: Bytes::from_static(entry),
        }
    }

    #[test]
    fn oversized_decompressed_body_is_rejected() {
        let zeros = Frame {
            position: 1,
            entry: vec![0; 10 << 20].into(),
        };
        let body = encode(&[zeros]).unwrap();
        assert!(body.bytes.len() < 10_000);
        let result = decode(body.bytes, true, MAX_BYTES);
        assert_eq!(result, Err(FrameError::TooLong(MAX_BYTES)));
        let plain = decode(vec![0; 11].into(), false, 10);
        assert_eq!(plain, Err(FrameError::TooLong(10)));
    }

    #[test]
    fn decode_rejects_bad_order_overflow_and_excess_entries() {
        let body = encode(&[frame(2, b"a"), frame(2, b"b")]).unwrap();
        assert_eq!(
            decode(body.bytes, false, MAX_BYTES),
            Err(FrameError::OutOfOrder(1, 2))
        );
        assert_eq!(
            decode(vec![0xff; 12].into(), false, MAX_BYTES),
            Err(FrameError::VarintOverflow(0))
        );
        let frames: Vec<_> = (1..=MAX_ENTRIES as u64 + 1)
            .map(|n| frame(n, b""))
            .collect();
        let body = encode(&frames).unwrap();
        let result = decode(body.bytes, body.is_compressed, MAX_BYTES);
        assert_eq!(result, Err(FrameError::TooManyEntries));
        let last = encode(&[frame(u64::MAX, b"x")]).unwrap();
        assert_eq!(
            decode(last.bytes, false, MAX_BYTES),
            Ok(vec![frame(u64::MAX, b"x")])
        );
    }
}
