//! Decompresses request bodies within a size limit.

use std::io::Read;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http_server::layers::BodyMemory;

use super::error::HttpError;

/// The length of a gzip header without optional fields.
const GZIP_HEADER_BYTES: usize = 10;
/// Go's error for truncated data.
const UNEXPECTED_EOF: &str = "unexpected EOF";

/// The number of bytes to inflate between two checks of the memory budget.
const INFLATE_STEP_BYTES: usize = 256 << 10;

/// Inflates a gzip body to at most `limit` bytes. The output counts towards the memory budget shared by all request
/// bodies. An empty body is accepted as is, because some clients label even an empty body as gzip.
///
/// # Errors
/// When the body is not gzip, inflates beyond the limit, or the memory budget is exhausted.
pub fn inflate(
    body: &Bytes,
    limit: usize,
    memory: Option<&BodyMemory>,
) -> Result<Bytes, HttpError> {
    if body.is_empty() {
        return Ok(Bytes::new());
    }
    if body.len() < GZIP_HEADER_BYTES {
        return Err(HttpError::Body(UNEXPECTED_EOF.to_string()));
    }
    if !body.starts_with(&[0x1f, 0x8b, 8]) {
        return Err(HttpError::Body("gzip: invalid header".to_string()));
    }

    let mut decompressed = Vec::with_capacity(body.len().saturating_mul(4).min(INFLATE_STEP_BYTES));
    let mut reservation = memory.map(BodyMemory::empty_reservation);
    let mut decoder = MultiGzDecoder::new(body.as_ref());
    loop {
        // One byte more than the limit tells a body that exceeds it from one that just fits.
        let step_bytes = (limit - decompressed.len())
            .saturating_add(1)
            .min(INFLATE_STEP_BYTES);
        let result = decoder
            .by_ref()
            .take(step_bytes as u64)
            .read_to_end(&mut decompressed);
        let bytes_read = result.map_err(|error| {
            HttpError::Body(match error.kind() {
                std::io::ErrorKind::UnexpectedEof => UNEXPECTED_EOF.to_string(),
                _ => format!("gzip: {error}"),
            })
        })?;

        if decompressed.len() > limit {
            return Err(HttpError::BodyOverSetting(
                "server.max_decompressed_body_size_bytes",
            ));
        }
        if let Some(reservation) = &mut reservation {
            reservation.grow(decompressed.len())?;
        }
        if bytes_read < step_bytes {
            break;
        }
    }

    let decompressed = Bytes::from(decompressed);
    Ok(match reservation {
        Some(reservation) => reservation.attach_to(decompressed),
        None => decompressed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::Write;

    fn gzip(text: &[u8]) -> Bytes {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).unwrap();
        Bytes::from(encoder.finish().unwrap())
    }

    #[test]
    fn inflate_enforces_size_limit() {
        let compressed = gzip(&vec![b'x'; 100_000]);
        assert_eq!(inflate(&compressed, 100_000, None).unwrap().len(), 100_000);
        assert!(matches!(
            inflate(&compressed, 99_999, None),
            Err(HttpError::BodyOverSetting(_))
        ));
        assert!(matches!(
            inflate(&Bytes::from("cpu v=1"), 10, None),
            Err(HttpError::Body(_))
        ));
        assert!(inflate(&Bytes::new(), 10, None).unwrap().is_empty());
    }
}
