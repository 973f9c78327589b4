//! `POST /api/v1/prom/write`: Prometheus remote write 1.0 and 2.0.
//!
//! Version 1.0 answers as InfluxDB does: values that cannot be stored are skipped, and the response is 204. Version
//! 2.0 follows its specification: the response counts what was written, and is 400 if anything was not. Senders do not
//! repeat a request after a 400, so the rest of its samples are stored exactly as in 1.0.

use auth::Identity;
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Request};
use points::Precision;
use services::clients::{Receipt, TimeCheck};
use services::prometheus::{RemoteWriteVersion, SkippedData, decode_write};
use services::write::{Consistency, WriteDestination, WriteError, WriteService};
use storage::Engine;

use super::write::{authorize_target, parse_forward_param};
use crate::http::common::error::{ErrorKind, HttpError};
use crate::http::common::format::ResponseFormat;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, no_content};
use crate::http::common::target::RequestTarget;
use crate::http::route_table::{self, RouteAction};

const VERSION_HEADER: &str = "x-prometheus-remote-write-version";
const SAMPLES_WRITTEN: &str = "x-prometheus-remote-write-samples-written";
const HISTOGRAMS_WRITTEN: &str = "x-prometheus-remote-write-histograms-written";
const EXEMPLARS_WRITTEN: &str = "x-prometheus-remote-write-exemplars-written";

/// Validates the head of a remote write, and returns its target and version.
///
/// # Errors
/// When the user may not write, the database does not exist, or the format is not supported.
pub fn check(
    parameters: &RequestParameters,
    headers: &HeaderMap,
    identity: &Identity,
    engine: &Engine,
) -> Result<(RequestTarget, RemoteWriteVersion), HttpError> {
    let requested = RequestTarget::from_db_params(parameters)?;
    let target = authorize_target(requested, parameters, identity, engine)?;
    Ok((target, negotiate(headers)?))
}

/// Stores the samples of a remote write.
///
/// # Errors
/// Like [`check`], and when the body is invalid, its samples find no memory, or the write fails.
pub async fn handle(
    service: &WriteService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    let body = request.take_body();
    let limit = request.max_decompressed_bytes();
    let headers = &request.headers;
    let identity = &request.identity;
    let (target, version) = check(&request.parameters, headers, identity, engine)?;
    let (batch, skipped) = decode_write(version, &body, limit)
        .map_err(|error| check_format(headers).err().unwrap_or(error.into()))?;
    drop(body);
    let memory = request.decoded_memory(0);
    let reservation = memory
        .map(|memory| memory.reserve(batch.memory_bytes()))
        .transpose()?;

    let rows = batch.rows();
    let times = TimeCheck::for_batch(&batch, Precision::Millisecond, engine.now_ns());
    let old_names = parse_forward_param(&request.parameters)?;
    let mut destination = WriteDestination::new(target.database, target.policy, old_names);
    let level = request.parameters.get("consistency").unwrap_or_default();
    destination.consistency = Consistency::parse(level)?;
    let result = service
        .store_reserved(identity.clone(), destination, batch, reservation)
        .await;

    request.receipt = receipt(rows, times, &result);
    match version {
        RemoteWriteVersion::V1 => {
            skipped.v1_result(result)?;
            tracing::debug!(?skipped, "stored a remote write");
            Ok(no_content())
        }
        RemoteWriteVersion::V2 => v2_response(rows, &skipped, result),
    }
}

/// What has become of the `rows` samples that were passed to the engine.
fn receipt(rows: usize, times: TimeCheck, result: &Result<(), WriteError>) -> Receipt {
    let (refused_points, causes) = match result {
        Ok(()) => (0, [].as_slice()),
        Err(WriteError::Partial {
            rejected, causes, ..
        }) => (*rejected, causes.as_slice()),
        Err(_) => return Receipt::default(),
    };

    let mut receipt = Receipt {
        refused_points,
        ..Receipt::default()
    };
    receipt.add_outcome(rows.saturating_sub(refused_points), times, causes);
    receipt
}

/// The response to a version 2 write that has passed `rows` samples to the engine.
fn v2_response(
    rows: usize,
    skipped: &SkippedData,
    result: Result<(), WriteError>,
) -> Result<HttpResponse, HttpError> {
    let kind = if result.is_err() || skipped.has_invalid_samples() {
        ErrorKind("rejected_points")
    } else {
        ErrorKind::UNSUPPORTED_VALUES
    };

    let mut rejections = skipped.rejections();
    let stored = match result {
        Ok(()) => rows,
        Err(WriteError::Partial {
            causes, rejected, ..
        }) => {
            let texts = causes
                .iter()
                .map(|cause| format!("{} sample(s): {}", cause.points, cause.reason));
            rejections.splice(0..0, texts);
            rows.saturating_sub(rejected)
        }
        Err(error) => return Err(error.into()),
    };
    let mut response = if rejections.is_empty() {
        no_content()
    } else {
        let rejections = rejections.join("; ");
        let message = format!("partial write: stored {stored} sample(s) and rejected {rejections}");
        let mut refusal = HttpError::Body(message).to_response(ResponseFormat::default());
        refusal.extensions_mut().insert(kind);
        refusal
    };
    let headers = response.headers_mut();
    headers.insert(SAMPLES_WRITTEN, stored.into());
    headers.insert(HISTOGRAMS_WRITTEN, skipped.stale_histograms.into());
    Ok(response)
}

/// Returns true if the response to this request must have the three counts, whichever layer produces it.
pub fn expects_counts<B>(request: &Request<B>) -> bool {
    let path = request.uri().path();
    // Every request passes here, and few have these endings.
    (path.ends_with("/prom/write") || path.ends_with("/v1/write"))
        && route_table::find(path).is_some_and(|route| route.action == RouteAction::PrometheusWrite)
        && matches!(negotiate(request.headers()), Ok(RemoteWriteVersion::V2))
}

/// Sets the counts that a response lacks to zero. That includes writes with an unknown outcome: the sender repeats
/// them, and adds up the counts of all attempts.
pub fn complete_counts(headers: &mut HeaderMap) {
    for name in [SAMPLES_WRITTEN, HISTOGRAMS_WRITTEN, EXEMPLARS_WRITTEN] {
        headers.entry(name).or_insert(HeaderValue::from_static("0"));
    }
}

/// Determines the version from the `Content-Type`. InfluxDB ignores the headers, so some 1.0 senders set them
/// carelessly. Their format is checked only if their body cannot be decoded.
fn negotiate(headers: &HeaderMap) -> Result<RemoteWriteVersion, HttpError> {
    let parameters = header_text(headers, CONTENT_TYPE.as_str())
        .split(';')
        .skip(1);
    let mut parameters = parameters.filter_map(|parameter| parameter.split_once('='));
    let message = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("proto"));
    let version = match message.map(|(_, value)| value.trim().trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => RemoteWriteVersion::V1,
        Some("io.prometheus.write.v2.Request") => RemoteWriteVersion::V2,
        Some(_) => {
            return Err(HttpError::UnsupportedMediaType(
                "only remote write 1.0 and 2.0 are supported: send prometheus.WriteRequest or io.prometheus.write.v2.Request",
            ));
        }
    };
    if version == RemoteWriteVersion::V2 || header_text(headers, VERSION_HEADER).starts_with("2.") {
        check_format(headers)?;
    }
    Ok(version)
}

/// Checks the media type and the encoding. Like Prometheus, this accepts a request that omits them.
fn check_format(headers: &HeaderMap) -> Result<(), HttpError> {
    let content_type = header_text(headers, CONTENT_TYPE.as_str());
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    if !content_type.is_empty() && !media_type.eq_ignore_ascii_case("application/x-protobuf") {
        return Err(HttpError::UnsupportedMediaType(
            "the Content-Type of a remote write must be application/x-protobuf",
        ));
    }
    let mut encodings = headers.get_all(CONTENT_ENCODING).iter();
    if !encodings.all(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"snappy")) {
        return Err(HttpError::UnsupportedMediaType(
            "the Content-Encoding of a remote write must be snappy",
        ));
    }
    Ok(())
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default()
}
