//! `POST /api/v1/prom/write` and `/api/v1/prom/read`.

use std::collections::BTreeSet;

use auth::{Identity, may_read};
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use query::error::QueryError;
use services::prometheus::{
    ReadRequest, SymbolRequest, WriteRequest, decode, encode, execute_read, to_batch,
};
use services::statements::QueryService;
use services::write::{WriteDestination, WriteService};
use storage::{Engine, OldNamePolicy};

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, no_content, respond};
use crate::http::common::target::RequestTarget;

/// Stores the samples of a remote write. NaN and infinite values are skipped, because an error would make Prometheus
/// repeat the request forever.
///
/// # Errors
/// When the database does not exist or the body is invalid.
pub async fn write(
    service: &WriteService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let version = detect_version(&request.headers)?;
    let target = check_write(&request.parameters, &request.identity, engine)?;
    let (body, limit) = (request.take_body(), request.max_decompressed_bytes());
    let decoded = match version {
        RemoteWriteVersion::V1 => SymbolRequest {
            samples: decode::<WriteRequest>(&body, limit)?,
            histograms: BTreeSet::new(),
        },
        RemoteWriteVersion::V2 => SymbolRequest::decode(&body, limit)?,
    };
    let series = decoded.samples.timeseries.iter();
    let sample_count: usize = series.map(|series| series.samples.len()).sum();
    let (batch, dropped) = to_batch(decoded.samples);
    if dropped > 0 {
        tracing::debug!(
            dropped,
            "skipped samples with an invalid value or timestamp"
        );
    }
    let destination = WriteDestination::new(target.database, target.policy, OldNamePolicy::Forward);
    service
        .store(request.identity.clone(), destination, batch)
        .await?;
    Ok(match version {
        RemoteWriteVersion::V1 => no_content(),
        RemoteWriteVersion::V2 => v2_response(sample_count - dropped, &decoded.histograms),
    })
}

/// The version of a remote write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RemoteWriteVersion {
    V1,
    V2,
}

/// Determines the protocol version from the `Content-Type`. Trying to decode the body cannot tell: a message of either
/// version also decodes as the other version, and then has no samples.
fn detect_version(headers: &HeaderMap) -> Result<RemoteWriteVersion, HttpError> {
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let parameters = content_type.unwrap_or_default().split(';').skip(1);
    let mut messages = parameters.filter_map(|parameter| parameter.trim().strip_prefix("proto="));
    match messages.next().map(|message| message.trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => Ok(RemoteWriteVersion::V1),
        Some("io.prometheus.write.v2.Request") => Ok(RemoteWriteVersion::V2),
        Some(_) => Err(HttpError::UnsupportedMediaType(
            "only remote write 1.0 and 2.0 are supported: send prometheus.WriteRequest or io.prometheus.write.v2.Request",
        )),
    }
}

/// The response to a version 2 write, with the counts of stored samples. Senders drop whatever was not stored and
/// continue.
fn v2_response(samples: usize, histograms: &BTreeSet<String>) -> HttpResponse {
    let mut response = match histograms.first() {
        None => no_content(),
        Some(first) => {
            let text = format!(
                "samples were stored, but native histograms are not supported ({} metric(s), such as {first}): \
                 configure Prometheus to also scrape classic histograms (always_scrape_classic_histograms)\n",
                histograms.len()
            );
            respond(StatusCode::BAD_REQUEST, "text/plain; charset=utf-8", text)
        }
    };
    for (name, count) in [
        ("x-prometheus-remote-write-samples-written", samples),
        ("x-prometheus-remote-write-histograms-written", 0),
        ("x-prometheus-remote-write-exemplars-written", 0),
    ] {
        response
            .headers_mut()
            .insert(name, HeaderValue::from(count));
    }
    response
}

/// Validates the head of a remote write and returns its target.
///
/// # Errors
/// When a check of the request head fails.
pub fn check_write(
    parameters: &RequestParameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<RequestTarget, HttpError> {
    RequestTarget::from_db_params(parameters)?.authorize_write(identity, engine)
}

/// Validates the head of a remote read and returns its target.
///
/// # Errors
/// Like [`check_write`].
pub fn check_read(
    parameters: &RequestParameters,
    identity: &Identity,
) -> Result<RequestTarget, HttpError> {
    let target = RequestTarget::from_db_params(parameters)?;
    may_read(identity, &target.database)?;
    Ok(target)
}

/// Serves a remote read.
///
/// # Errors
/// When the database does not exist, the body is invalid, or a query fails.
pub async fn read_samples(
    service: &QueryService,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let target = check_read(&request.parameters, &request.identity)?;
    let (body, identity) = (request.take_body(), request.identity.clone());
    let request: ReadRequest = decode(&body, request.max_decompressed_bytes())?;
    let encoded = service
        .run_blocking(move |service| {
            let result = execute_read(
                &request,
                &identity,
                &target.database,
                target.policy.as_deref(),
                service,
            );
            Ok::<_, QueryError>(result.and_then(|response| encode(&response)))
        })
        .await??;
    let mut response = respond(StatusCode::OK, "application/x-protobuf", encoded);
    let headers = response.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_detected_from_content_type() {
        let version = |content_type: &'static str| {
            let content_type = [(CONTENT_TYPE, HeaderValue::from_static(content_type))];
            detect_version(&HeaderMap::from_iter(content_type)).ok()
        };
        assert_eq!(
            detect_version(&HeaderMap::new()).ok(),
            Some(RemoteWriteVersion::V1)
        );
        for (content_type, expected) in [
            ("application/x-protobuf", Some(RemoteWriteVersion::V1)),
            (
                "application/x-protobuf; proto=prometheus.WriteRequest",
                Some(RemoteWriteVersion::V1),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                Some(RemoteWriteVersion::V2),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v3.Request",
                None,
            ),
        ] {
            assert_eq!(version(content_type), expected, "{content_type}");
        }
    }

    #[test]
    fn v2_response_counts_samples_and_rejects_histograms() {
        let samples_written = |response: &HttpResponse| {
            response.headers()["x-prometheus-remote-write-samples-written"].clone()
        };
        let complete = v2_response(7, &BTreeSet::new());
        assert_eq!(
            (complete.status(), samples_written(&complete)),
            (StatusCode::NO_CONTENT, "7".parse().unwrap())
        );
        let partial = v2_response(7, &["latency".into()].into());
        assert_eq!(partial.status(), StatusCode::BAD_REQUEST);
        assert_eq!(samples_written(&partial), "7");
    }
}
