//! `GET` and `POST /query`.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use client::failure::CODE_HEADER;
use http_common::CONSOLE_HEADER;
use hyper::header::HeaderValue;
use hyper::{HeaderMap, Method, StatusCode};
use influxql::{Params, parse_query_with_params};
use query::encode::{EncodeOptions, Epoch};
use services::statement_summary::StatementRecorder;
use services::statements::{QueryRequest, ReadResponse, ReadService};
use storage::Engine;

use super::params::parse_bound_params;
use super::read_only;
use crate::http::common::error::{HttpError, statement_code};
use crate::http::common::format::ResponseFormat;
use crate::http::common::query_cost;
use crate::http::common::request::{HttpRequest, RequestParameters, has_media_type};
use crate::http::common::response::{HttpResponse, no_content, respond};

/// The default number of rows in a document with `chunked=true`.
const DEFAULT_CHUNK_ROWS: usize = 10_000;

/// Exempts a request from `query.max_row_limit`. Any client can get all rows anyway, by asking for chunks.
const ALL_ROWS_HEADER: &str = "x-hyperbytedb-all-rows";

/// Returns true for the console and the subcommands, which take a result for complete and act on it.
fn needs_all_rows(headers: &HeaderMap) -> bool {
    headers.contains_key(ALL_ROWS_HEADER) || headers.contains_key(CONSOLE_HEADER)
}

/// Determines the format of timestamps. `time_format=rfc3339` selects RFC 3339 text in every response format;
/// otherwise the `epoch` parameter decides.
fn parse_time_format(parameters: &RequestParameters) -> Result<Epoch, HttpError> {
    match parameters.get("time_format").unwrap_or_default().trim() {
        "rfc3339" => Ok(Epoch::Text),
        "" | "epoch" => Ok(Epoch::parse(parameters.get("epoch").unwrap_or_default())),
        _ => Err(HttpError::Parameter(
            "Time format must be one of the following: rfc3339,epoch".to_owned(),
        )),
    }
}

/// As in InfluxDB 2.x, the parameter `q` takes precedence over a body that is declared to be InfluxQL.
fn statements_text<'a>(request: &'a HttpRequest, body: &'a [u8]) -> Result<&'a str, HttpError> {
    match request.parameters.get("q") {
        None if has_media_type(&request.headers, "application/vnd.influxql") => {
            str::from_utf8(body)
                .map_err(|_| HttpError::Body("the statements are not valid UTF-8".to_owned()))
        }
        text => Ok(text.unwrap_or_default()),
    }
}

/// Parses a query, executes it and starts the response.
///
/// # Errors
/// When parameters are missing or invalid, the query cannot be parsed, or it would make a change that the request must
/// not make. Errors in executing an individual statement are reported in the response body instead.
pub async fn handle(
    service: &ReadService,
    engine: &Arc<Engine>,
    request: &mut HttpRequest,
    recorder: &StatementRecorder,
    max_row_limit: usize,
) -> Result<HttpResponse, HttpError> {
    let pretty = request.is_param_true("pretty");
    let is_post = request.method == Method::POST;
    let body = if is_post {
        request.decompressed_body().await?
    } else {
        Bytes::new()
    };
    if is_post {
        request.parameters.add_form(&request.headers, &body)?;
    }

    let parameters = &request.parameters;
    let text = statements_text(request, &body)?.trim();
    if text.is_empty() {
        return Err(HttpError::MissingQuery);
    }
    let params = match parameters.get("params") {
        Some(text) => parse_bound_params(text)?,
        None => Params::new(),
    };
    let query = parse_query_with_params(text, &params)
        .inspect_err(|error| recorder.record_parse_error(error))
        .map_err(|error| HttpError::Parse(error.to_string()))?;
    drop(body);

    if parameters.flag("read_only")?
        && let Some(rejection) = read_only::rejection(&query)
    {
        return Err(rejection);
    }
    let has_change = query.statements.iter().any(read_only::is_change);
    if has_change {
        request.check_may_change()?;
    }

    let chunked = parameters.get("chunked") == Some("true");
    let chunk_rows = chunked.then(|| {
        let requested = parameters
            .get("chunk_size")
            .and_then(|text| text.parse::<usize>().ok());
        requested
            .filter(|rows| *rows > 0)
            .unwrap_or(DEFAULT_CHUNK_ROWS)
    });
    let options = EncodeOptions {
        epoch: parse_time_format(parameters)?,
        pretty,
        chunk_rows,
    };
    let format = ResponseFormat::from_headers(&request.headers, pretty);

    let started = Instant::now();
    let cost = query_cost::is_requested(&request.headers).then(Arc::default);
    let content_type = format.encoder(options).content_type();
    let is_async = parameters.get("async") == Some("true");
    let is_limited =
        max_row_limit > 0 && !chunked && !is_async && !needs_all_rows(&request.headers);
    // Only changes have codes, so a read is spared the allocation.
    let first_error = has_change.then(|| Arc::new(OnceLock::new()));

    let request = QueryRequest {
        actor: request.actor(),
        engine: engine.clone(),
        id: request.id.clone(),
        query: Arc::new(query),
        database: parameters.get("db").unwrap_or_default().to_string(),
        policy: parameters.get("rp").map(str::to_string),
        new_encoder: Box::new(move || format.encoder(options)),
        chunked,
        row_limit: is_limited.then_some(max_row_limit),
        read_only: !is_post,
        is_async,
        scan_stats: cost.clone(),
        first_error: first_error.clone(),
    };

    let result = service.read(request).await?;
    if is_async {
        // The query runs to its end, and its result is discarded.
        return Ok(no_content());
    }

    let is_complete = matches!(result, ReadResponse::Complete(_));
    let mut response = respond(StatusCode::OK, content_type, result);
    if let Some(error) = first_error.as_deref().and_then(OnceLock::get) {
        let code = HeaderValue::from_static(statement_code(error).text());
        response.headers_mut().insert(CODE_HEADER, code);
    }
    if let Some(cost) = cost {
        let elapsed = is_complete.then(|| started.elapsed());
        query_cost::add_headers(response.headers_mut(), &cost.snapshot(), elapsed);
    }
    Ok(response)
}
