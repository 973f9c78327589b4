//! Decompresses request bodies within a size limit.

use std::io::Read;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http_server::layers::BodyMemory;
use libdeflater::Decompressor;

use super::error::HttpError;

/// The bytes with which each member of a gzip file begins.
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b, 8];
/// A body that claims to inflate by a higher factor gets its memory step by step.
const MAX_TRUSTED_RATIO: usize = 64;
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
    if !body.starts_with(GZIP_MAGIC) {
        return Err(HttpError::Body("gzip: invalid header".to_string()));
    }

    match inflate_at_once(body, limit, memory) {
        Some(decompressed) => Ok(decompressed),
        None => inflate_in_steps(body, limit, memory),
    }
}

/// Inflates with libdeflate, which is quicker but needs the size in advance. Returns `None` in any doubt, so that all
/// errors come from [`inflate_in_steps`].
fn inflate_at_once(body: &[u8], limit: usize, memory: Option<&BodyMemory>) -> Option<Bytes> {
    let (rest, size) = body.split_last_chunk()?;
    let size = u32::from_le_bytes(*size) as usize;
    if size > limit.min(body.len().saturating_mul(MAX_TRUSTED_RATIO)) {
        return None;
    }
    // libdeflate reads only the first member, and reports success whatever follows it.
    if memchr::memmem::rfind(body, GZIP_MAGIC) != Some(0) {
        return None;
    }

    let mut reservation = memory.map(BodyMemory::empty_reservation);
    if let Some(reservation) = &mut reservation {
        reservation.grow(size).ok()?;
    }
    let mut decompressed = vec![0; size];
    let inflated = Decompressor::new().gzip_decompress(body, &mut decompressed);

    let checksum = libdeflater::crc32(&decompressed).to_le_bytes();
    if inflated != Ok(size) || !rest.ends_with(&checksum) {
        return None;
    }
    let decompressed = Bytes::from(decompressed);
    Some(match reservation {
        Some(reservation) => reservation.attach_to(decompressed),
        None => decompressed,
    })
}

fn inflate_in_steps(
    body: &Bytes,
    limit: usize,
    memory: Option<&BodyMemory>,
) -> Result<Bytes, HttpError> {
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

    #[test]
    fn body_of_several_members_is_inflated_whole_even_if_they_are_equal() {
        let line = b"cpu v=1\n";
        assert_eq!(inflate_at_once(&gzip(line), 100, None).unwrap(), line[..]);

        let body = Bytes::from(gzip(line).repeat(3));
        assert_eq!(inflate(&body, 100, None).unwrap(), line.repeat(3));
    }

    #[test]
    fn damaged_or_large_body_gives_the_result_of_the_streaming_decoder() {
        let lines: Vec<String> = (0..20).map(|n| format!("cpu v={n}\n")).collect();
        let text = lines.concat();
        let intact = gzip(text.as_bytes()).to_vec();

        let mut bodies = vec![intact.clone()];
        for position in GZIP_HEADER_BYTES..intact.len() {
            bodies.push(intact[..position].to_vec());
            bodies.push([&intact[..], &intact[..position - 9]].concat());
            bodies.push([&intact[..], &vec![0; position - 9]].concat());
            for bit in 0..8 {
                let mut flipped = intact.clone();
                flipped[position] ^= 1 << bit;
                bodies.push(flipped);
            }
        }

        for body in bodies.into_iter().map(Bytes::from) {
            for limit in [text.len() - 1, text.len(), 1 << 20] {
                let actual = format!("{:?}", inflate(&body, limit, None));
                let expected = format!("{:?}", inflate_in_steps(&body, limit, None));
                assert_eq!(actual, expected, "{body:?}");
            }
        }
    }
}
