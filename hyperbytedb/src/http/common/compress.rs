//! Compresses complete response bodies in one step, so that the response has a known length and needs no stream.
//! The compression layer handles all other bodies.

use std::ops::RangeInclusive;

use bytes::Bytes;
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, HeaderMap, HeaderValue, VARY};
use libdeflater::{CompressionLvl, Compressor};

use super::response::{Answer, AnswerBody};

/// The sizes of bodies that are compressed at once. Larger ones would block the thread for too long.
const BYTES: RangeInclusive<usize> = COMPRESSED_BYTES_MIN as usize..=256 << 10;

/// The compression level for streams. Higher levels take up to three times as long and save a tenth of the bytes; the
/// lowest level produces up to twice as many.
pub const COMPRESSION_LEVEL: u8 = 2;

/// The minimum size of a compressed body. Smaller ones are three packets at most, which take less time to
/// send than to compress.
pub const COMPRESSED_BYTES_MIN: u16 = 4_096;

/// Compresses a result if the client accepts gzip. InfluxDB never compresses errors.
#[must_use]
pub fn compress(mut answer: Answer, request: &HeaderMap) -> Answer {
    let AnswerBody::Whole(Some(plain)) = answer.body() else {
        return answer;
    };
    let is_plain = !answer.headers().contains_key(CONTENT_ENCODING);
    let pays = answer.status().is_success() && is_plain && BYTES.contains(&plain.len());
    let packed = (pays && accepts_gzip(request)).then(|| gzip(plain));
    let Some(packed) = packed.flatten() else {
        return answer;
    };
    *answer.body_mut() = AnswerBody::from(packed);
    let headers = answer.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.append(VARY, HeaderValue::from_static("accept-encoding"));
    answer
}

/// libdeflate cannot stream, but its first level is a third faster than that of streams, and leaves fewer bytes.
fn gzip(plain: &Bytes) -> Option<Vec<u8>> {
    let mut compressor = Compressor::new(CompressionLvl::new(1).ok()?);
    let mut packed = vec![0; compressor.gzip_compress_bound(plain.len())];
    let length = compressor.gzip_compress(plain, &mut packed).ok()?;
    packed.truncate(length);
    Some(packed)
}

/// Returns true if the client can read gzip.
#[must_use]
pub fn accepts_gzip(request: &HeaderMap) -> bool {
    let accepted = request.get_all(ACCEPT_ENCODING).iter();
    let mut accepted = accepted.filter_map(|value| value.to_str().ok());
    accepted.any(|value| {
        value.split(',').any(|one| {
            let (name, weight) = one.split_once(';').unwrap_or((one, ""));
            let weight = weight.trim().trim_start_matches("q=");
            let is_refused = weight.parse() == Ok(0.0_f32);
            name.trim().eq_ignore_ascii_case("gzip") && !is_refused
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;
    use hyper::StatusCode;
    use std::io::Read;

    fn compressed(accept: &str, status: StatusCode, bytes: usize) -> Option<usize> {
        let mut request = HeaderMap::new();
        request.insert(ACCEPT_ENCODING, accept.parse().unwrap());
        let mut answer = Answer::new(AnswerBody::from(vec![b'x'; bytes]));
        *answer.status_mut() = status;
        let answer = compress(answer, &request);
        answer.headers().get(CONTENT_ENCODING)?;
        let AnswerBody::Whole(Some(packed)) = answer.into_body() else {
            panic!("expected a complete body");
        };
        let mut plain = Vec::new();
        GzDecoder::new(packed.as_ref())
            .read_to_end(&mut plain)
            .unwrap();
        Some(plain.len())
    }

    #[test]
    fn large_results_are_compressed_for_those_who_accept_it() {
        let ok = StatusCode::OK;
        assert_eq!(compressed("gzip", ok, 10_000), Some(10_000));
        assert_eq!(compressed("br, GZIP;q=0.5", ok, 10_000), Some(10_000));
        assert_eq!(compressed("gzip;q=0", ok, 10_000), None);
        assert_eq!(compressed("identity", ok, 10_000), None);
        assert_eq!(compressed("gzip", ok, 1_000), None);
        assert_eq!(compressed("gzip", StatusCode::BAD_REQUEST, 10_000), None);
    }
}
