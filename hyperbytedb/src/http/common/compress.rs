//! Compresses complete response bodies in one step, so that the response has a known length and needs no stream.
//! The compression layer handles all other bodies.

use std::ops::RangeInclusive;

use bytes::Bytes;
use hyper::Request;
use hyper::header::{ACCEPT_ENCODING, CONTENT_ENCODING, Entry, HeaderMap, HeaderValue, VARY};
use libdeflater::{CompressionLvl, Compressor};

use super::response::{HttpResponse, ResponseBody};

/// The sizes of bodies that are compressed in one step. Larger ones would block the thread for too long.
const INLINE_SIZE_RANGE: RangeInclusive<usize> = MIN_COMPRESSED_BYTES as usize..=256 << 10;

/// The compression level for streams. Higher levels take up to three times as long and save only 10 %; the lowest
/// level produces up to twice as many bytes.
pub const COMPRESSION_LEVEL: u8 = 2;

/// Bodies below this size are not compressed. They fit in three packets, so compressing them takes longer than sending
/// them.
pub const MIN_COMPRESSED_BYTES: u64 = 4_096;

/// Compresses a successful response if the client accepts gzip. InfluxDB never compresses errors.
#[must_use]
pub fn compress(mut response: HttpResponse, request_headers: &HeaderMap) -> HttpResponse {
    let ResponseBody::Full(Some(plain)) = response.body() else {
        return response;
    };
    let is_unencoded = !response.headers().contains_key(CONTENT_ENCODING);
    let is_worthwhile =
        response.status().is_success() && is_unencoded && INLINE_SIZE_RANGE.contains(&plain.len());
    let gzipped = (is_worthwhile && accepts_gzip(request_headers)).then(|| gzip(plain));
    let Some(gzipped) = gzipped.flatten() else {
        return response;
    };
    *response.body_mut() = ResponseBody::from(gzipped);
    let headers = response.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.append(VARY, HeaderValue::from_static("accept-encoding"));
    response
}

/// Compresses with libdeflate. It cannot stream, but at level 1 it is a third faster than the streaming encoder and
/// compresses better.
fn gzip(plain: &Bytes) -> Option<Vec<u8>> {
    let mut compressor = Compressor::new(CompressionLvl::new(1).ok()?);
    let mut gzipped = vec![0; compressor.gzip_compress_bound(plain.len())];
    let length = compressor.gzip_compress(plain, &mut gzipped).ok()?;
    gzipped.truncate(length);
    Some(gzipped)
}

/// Removes from `Accept-Encoding` whatever could forbid an uncompressed response. The compression layer would otherwise
/// turn the status into 406 after the request has had its effect.
#[must_use]
pub fn allow_plain_response<B>(mut request: Request<B>) -> Request<B> {
    let has_weights = |value: &HeaderValue| value.as_bytes().contains(&b';');
    let forbids_plain_response = |encoding: &str| {
        let (name, is_excluded) = parse_encoding(encoding);
        is_excluded && (name == "*" || name.eq_ignore_ascii_case("identity"))
    };

    if let Entry::Occupied(values) = request.headers_mut().entry(ACCEPT_ENCODING) {
        for value in values.into_iter().filter(|value| has_weights(value)) {
            let encodings: Vec<&str> = value
                .to_str()
                .unwrap_or_default()
                .split(',')
                .filter(|encoding| !forbids_plain_response(encoding))
                .collect();
            *value = HeaderValue::try_from(encodings.join(","))
                .unwrap_or(HeaderValue::from_static("identity"));
        }
    }
    request
}

/// The name in an entry of `Accept-Encoding`, and whether its weight is 0.
fn parse_encoding(entry: &str) -> (&str, bool) {
    let (name, weight) = entry.split_once(';').unwrap_or((entry, ""));
    let weight = weight.trim().trim_start_matches(['q', 'Q', '=']);
    (name.trim(), weight.parse() == Ok(0.0_f32))
}

/// Returns true if the client can read gzip.
#[must_use]
pub fn accepts_gzip(request_headers: &HeaderMap) -> bool {
    let accepted = request_headers.get_all(ACCEPT_ENCODING).iter();
    let mut accepted = accepted.filter_map(|value| value.to_str().ok());
    accepted.any(|value| {
        value.split(',').any(|encoding| {
            let (name, is_excluded) = parse_encoding(encoding);
            name.eq_ignore_ascii_case("gzip") && !is_excluded
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::read::GzDecoder;
    use hyper::StatusCode;
    use std::io::Read;

    fn decompressed_length(accept: &str, status: StatusCode, bytes: usize) -> Option<usize> {
        let mut request_headers = HeaderMap::new();
        request_headers.insert(ACCEPT_ENCODING, accept.parse().unwrap());
        let mut response = HttpResponse::new(ResponseBody::from(vec![b'x'; bytes]));
        *response.status_mut() = status;
        let response = compress(response, &request_headers);
        response.headers().get(CONTENT_ENCODING)?;
        let ResponseBody::Full(Some(gzipped)) = response.into_body() else {
            panic!("expected a complete body");
        };
        let mut plain = Vec::new();
        GzDecoder::new(gzipped.as_ref())
            .read_to_end(&mut plain)
            .unwrap();
        Some(plain.len())
    }

    #[test]
    fn large_successful_response_is_compressed_if_the_client_accepts_gzip() {
        let ok = StatusCode::OK;
        assert_eq!(decompressed_length("gzip", ok, 10_000), Some(10_000));
        assert_eq!(
            decompressed_length("br, GZIP;q=0.5", ok, 10_000),
            Some(10_000)
        );
        assert_eq!(decompressed_length("gzip;q=0", ok, 10_000), None);
        assert_eq!(decompressed_length("identity", ok, 10_000), None);
        assert_eq!(decompressed_length("gzip", ok, 1_000), None);
        assert_eq!(
            decompressed_length("gzip", StatusCode::BAD_REQUEST, 10_000),
            None
        );
    }
}
