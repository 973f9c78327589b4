//! Prometheus remote write and remote read, with Snappy-compressed protocol buffers. The metric name becomes the
//! measurement, the sample value the field `value`, and labels become tags. [`points::special`] describes the samples
//! that are no finite numbers.

mod matcher;
mod messages;
mod read;
mod read_request;
mod response;
mod samples;
mod skipped;
mod symbols;
mod wire;
mod write;

pub use messages::ReadRequest;
use prost::Message;
use query::error::QueryError;
pub use read_request::RemoteRead;
pub use skipped::SkippedData;
pub use write::{RemoteWriteVersion, decode_write};

/// The label that holds the metric name.
const NAME_LABEL: &str = points::special::NAME_TAG;

/// The reason why a Prometheus request was refused.
#[derive(Debug, thiserror::Error)]
pub enum PrometheusError {
    #[error("snappy: corrupt input")]
    InvalidSnappy,
    #[error(
        "the body is larger than {0} bytes after decompression (server.max_decompressed_body_size_bytes)"
    )]
    TooLarge(usize),
    #[error("the response is too large for Snappy compression")]
    ResponseTooLarge,
    #[error("proto: {0}")]
    Protobuf(#[from] prost::DecodeError),
    #[error("proto: label reference {0} has no symbol")]
    MissingSymbol(u64),
    /// A message of either version also decodes as an empty one of the other, so its samples would vanish.
    #[error(
        "the body is {message}: send it with Content-Type: application/x-protobuf;proto={message}"
    )]
    WrongVersion { message: &'static str },
    #[error("unknown match type {0}")]
    UnknownMatchType(i64),
    #[error("invalid label matcher: {0}")]
    InvalidPattern(String),
    #[error("{0}")]
    Query(#[from] QueryError),
    #[error("{0}")]
    Forbidden(#[from] auth::Forbidden),
}

/// Decompresses and decodes a message of at most `limit` bytes.
///
/// # Errors
/// When the body is not a Snappy block, is too large, or does not hold a message of this type.
pub fn decode<M: Message + Default>(body: &[u8], limit: usize) -> Result<M, PrometheusError> {
    Ok(M::decode(&*decompress(body, limit)?)?)
}

fn decompress(body: &[u8], limit: usize) -> Result<Vec<u8>, PrometheusError> {
    let length = snap::raw::decompress_len(body).map_err(|_| PrometheusError::InvalidSnappy)?;
    if length > limit {
        return Err(PrometheusError::TooLarge(limit));
    }
    snap::raw::Decoder::new()
        .decompress_vec(body)
        .map_err(|_| PrometheusError::InvalidSnappy)
}

#[cfg(test)]
mod tests {
    use super::messages::WriteRequest;
    use super::*;

    #[test]
    fn decode_rejects_invalid_or_oversized_bodies() {
        let decoded = decode::<WriteRequest>(b"garbage", 1 << 20);
        assert!(matches!(decoded, Err(PrometheusError::InvalidSnappy)));
        // A declared length of almost 4 GiB without any data.
        let decoded = decode::<WriteRequest>(&[0xff, 0xff, 0xff, 0xff, 0x0f], 100);
        assert!(matches!(decoded, Err(PrometheusError::TooLarge(100))));
        let compressed = snap::raw::Encoder::new().compress_vec(&[0xff; 9]).unwrap();
        let decoded = decode::<WriteRequest>(&compressed, 100);
        assert!(matches!(decoded, Err(PrometheusError::Protobuf(_))));
    }
}
