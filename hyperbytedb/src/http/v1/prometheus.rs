//! `POST /api/v1/prom/write` and `/api/v1/prom/read`.

use auth::{Identity, may_read};
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, StatusCode};
use query::error::QueryError;
use services::prometheus::{
    ReadRequest, SymbolRequest, WriteRequest, answer, batch_of, decode, encode,
};
use services::statements::QueryService;
use services::write::{Destination, WriteService};
use storage::{Engine, OldNames};

use crate::http::common::error::HttpError;
use crate::http::common::request::{Parameters, Received};
use crate::http::common::response::{Answer, no_content, respond};
use crate::http::common::target::Target;

/// Stores the samples of a remote write. NaN and infinite values are skipped, because an error would make Prometheus
/// repeat the request for ever.
///
/// # Errors
/// When the database does not exist or the body is invalid.
pub async fn write(
    service: &WriteService,
    request: &mut Received,
    engine: &Engine,
) -> Result<Answer, HttpError> {
    let version = version_of(&request.headers)?;
    let target = check_write(&request.parameters, &request.identity, engine)?;
    let (body, limit) = (request.body(), request.plain_bytes_max());
    let received = match version {
        Version::One => SymbolRequest {
            samples: decode::<WriteRequest>(&body, limit)?,
            histograms: Vec::new(),
        },
        Version::Two => decode(&body, limit)?,
    };
    let series = received.samples.timeseries.iter();
    let samples: usize = series.map(|series| series.samples.len()).sum();
    let (batch, dropped) = batch_of(received.samples);
    if dropped > 0 {
        tracing::debug!(
            dropped,
            "skipped samples with an invalid value or timestamp"
        );
    }
    let destination = Destination::new(target.database, target.policy, OldNames::Forward);
    service
        .store(request.identity.clone(), destination, batch)
        .await?;
    Ok(match version {
        Version::One => no_content(),
        Version::Two => counted(samples - dropped, &received.histograms),
    })
}

/// The version of a remote write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

/// Determines the version of a body, which must be known before decoding: each message decodes as the other version,
/// but without samples.
fn version_of(headers: &HeaderMap) -> Result<Version, HttpError> {
    let given = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let parameters = given.unwrap_or_default().split(';').skip(1);
    let mut messages = parameters.filter_map(|one| one.trim().strip_prefix("proto="));
    match messages.next().map(|message| message.trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => Ok(Version::One),
        Some("io.prometheus.write.v2.Request") => Ok(Version::Two),
        Some(_) => Err(HttpError::MediaType(
            "only remote write 1.0 and 2.0 are supported: send prometheus.WriteRequest or io.prometheus.write.v2.Request",
        )),
    }
}

/// The response to version 2, which contains the numbers of stored samples. Senders drop the rest and
/// continue.
fn counted(samples: usize, histograms: &[String]) -> Answer {
    let mut answer = match histograms {
        [] => no_content(),
        [first, ..] => {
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
        answer.headers_mut().insert(name, HeaderValue::from(count));
    }
    answer
}

/// The target of a remote write.
///
/// # Errors
/// When a check fails that does not need the body.
pub fn check_write(
    parameters: &Parameters,
    identity: &Identity,
    engine: &Engine,
) -> Result<Target, HttpError> {
    Target::of_database(parameters)?.for_write(identity, engine)
}

/// The source of a remote read.
///
/// # Errors
/// Like [`check_write`].
pub fn check_read(parameters: &Parameters, identity: &Identity) -> Result<Target, HttpError> {
    let target = Target::of_database(parameters)?;
    may_read(identity, &target.database)?;
    Ok(target)
}

/// Answers a remote read.
///
/// # Errors
/// When the database does not exist, the body is invalid, or a query fails.
pub async fn read_samples(
    service: &QueryService,
    request: &mut Received,
) -> Result<Answer, HttpError> {
    let target = check_read(&request.parameters, &request.identity)?;
    let (body, identity) = (request.body(), request.identity.clone());
    let request: ReadRequest = decode(&body, request.plain_bytes_max())?;
    let packed = service
        .blocking(move |service| {
            let answered = answer(
                &request,
                &identity,
                &target.database,
                target.policy.as_deref(),
                service,
            );
            Ok::<_, QueryError>(answered.and_then(|response| encode(&response)))
        })
        .await??;
    let mut answer = respond(StatusCode::OK, "application/x-protobuf", packed);
    let headers = answer.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_known_before_they_are_misread() {
        let version = |kind: &'static str| {
            let kind = [(CONTENT_TYPE, HeaderValue::from_static(kind))];
            version_of(&HeaderMap::from_iter(kind)).ok()
        };
        assert_eq!(version_of(&HeaderMap::new()).ok(), Some(Version::One));
        for (kind, known) in [
            ("application/x-protobuf", Some(Version::One)),
            (
                "application/x-protobuf; proto=prometheus.WriteRequest",
                Some(Version::One),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v2.Request",
                Some(Version::Two),
            ),
            (
                "application/x-protobuf;proto=io.prometheus.write.v3.Request",
                None,
            ),
        ] {
            assert_eq!(version(kind), known, "{kind}");
        }
    }

    #[test]
    fn what_is_stored_is_counted_and_what_is_not_is_named() {
        let written =
            |answer: &Answer| answer.headers()["x-prometheus-remote-write-samples-written"].clone();
        let all = counted(7, &[]);
        assert_eq!(
            (all.status(), written(&all)),
            (StatusCode::NO_CONTENT, "7".parse().unwrap())
        );
        let some = counted(7, &["latency".into()]);
        assert_eq!(some.status(), StatusCode::BAD_REQUEST);
        assert_eq!(written(&some), "7");
    }
}
