//! `GET` and `POST /api/v1/sql`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use hyper::{Method, StatusCode};
use services::statements::{ReadResponse, ReadService, SqlRequest};
use sql::SqlStatement;
use sql_syntax::tokenize;

use super::common::error::HttpError;
use super::common::query_cost;
use super::common::request::{BOUND_PARAMETER_PREFIX, HttpRequest, RequestParameters, is_form};
use super::common::response::{HttpResponse, respond};

/// `u` and `p` are credentials. `pretty` applies to errors.
const PARAMETERS: [&str; 7] = ["q", "db", "format", "pushdown", "u", "p", "pretty"];

/// A value of the `format` parameter.
struct ResultFormat {
    name: &'static str,
    clickhouse_name: &'static str,
    content_type: &'static str,
}

#[rustfmt::skip]
const FORMATS: [ResultFormat; 5] = [
    ResultFormat { name: "json", clickhouse_name: "JSON", content_type: "application/json" },
    ResultFormat { name: "jsonl", clickhouse_name: "JSONEachRow", content_type: "application/x-ndjson" },
    ResultFormat { name: "csv", clickhouse_name: "CSVWithNames", content_type: "text/csv; charset=utf-8" },
    ResultFormat { name: "arrow", clickhouse_name: "ArrowStream", content_type: "application/vnd.apache.arrow.stream" },
    ResultFormat { name: "parquet", clickhouse_name: "Parquet", content_type: "application/vnd.apache.parquet" },
];

/// Makes ClickHouse's formats follow the conventions of the rest of the API.
const SETTINGS: [(&str, &str); 11] = [
    ("date_time_output_format", "iso"),
    ("date_time_input_format", "best_effort"),
    // Otherwise buckets before 1970 wrap around to 2106, and Arrow gets a bucket's time as an integer.
    ("enable_extended_results_for_datetime_functions", "1"),
    ("format_csv_null_representation", ""),
    (
        "output_format_csv_serialize_tuple_into_separate_columns",
        "0",
    ),
    ("output_format_json_escape_forward_slashes", "0"),
    ("output_format_json_quote_64bit_integers", "0"),
    ("output_format_json_validate_utf8", "1"),
    // The engine holds whole row groups in memory: by default several, of up to 512 MiB each.
    ("output_format_parquet_parallel_encoding", "0"),
    ("output_format_parquet_row_group_size_bytes", "16777216"),
    ("output_format_write_statistics", "0"),
];

/// Runs a statement and starts the response.
///
/// # Errors
/// When a parameter is invalid, or the statement fails before much of its result is ready.
pub async fn handle(
    service: &ReadService,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let text = read_text(request).await?;
    let (statement, format) = parse_statement(text, &request.parameters)?;
    let cost = query_cost::is_requested(&request.headers).then(Arc::default);
    let started = Instant::now();
    let request = SqlRequest {
        identity: request.identity.clone(),
        id: request.id.clone(),
        statement,
        scan_stats: cost.clone(),
    };
    let result = service.read(request).await?;
    let elapsed = matches!(result, ReadResponse::Complete(_)).then(|| started.elapsed());
    let mut response = respond(StatusCode::OK, format.content_type, result);
    if let Some(cost) = cost {
        query_cost::add_headers(response.headers_mut(), &cost.snapshot(), elapsed);
        query_cost::add_pushdown(response.headers_mut(), &cost.pushdown());
    }
    Ok(response)
}

/// Returns the parameter `q`, or else a body that is not a form.
async fn read_text(request: &mut HttpRequest) -> Result<String, HttpError> {
    let mut body = request.decompressed_body().await?;
    if request.method == Method::POST && is_form(&request.headers) {
        request.parameters.add_form(&request.headers, &body)?;
        body.clear();
    }
    match request.parameters.get("q") {
        Some(text) if body.is_empty() => Ok(text.to_string()),
        Some(_) => Err(HttpError::Parameter(
            "send the statement in q or in the body, not in both".to_string(),
        )),
        None if body.is_empty() => Err(HttpError::MissingQuery),
        None => String::from_utf8(body.into())
            .map_err(|_| HttpError::Body("the statement is not valid UTF-8".to_string())),
    }
}

fn parse_statement(
    text: String,
    parameters: &RequestParameters,
) -> Result<(SqlStatement, &'static ResultFormat), HttpError> {
    if let Some(name) = SqlRequest::format_clause(&text)? {
        return Err(HttpError::Parameter(format!(
            "remove FORMAT {name} from the statement; the parameter format selects the format"
        )));
    }
    let name = parameters.get("format").unwrap_or("json");
    let format = FORMATS
        .iter()
        .find(|format| format.name == name)
        .ok_or_else(|| {
            let names = FORMATS.map(|format| format.name).join(", ");
            HttpError::Parameter(format!("format must be one of {names}, not {name:?}"))
        })?;
    if format.name != "json" && has_totals(&text) {
        return Err(HttpError::Parameter(format!(
            "WITH TOTALS needs format=json; {name} has no place for totals, so use WITH ROLLUP"
        )));
    }
    let statement = SqlStatement {
        text,
        format: format.clickhouse_name.to_string(),
        database: parameters.get("db").unwrap_or_default().to_string(),
        parameters: bound_parameters(parameters)?,
        settings: SETTINGS
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .into(),
        skip_pushdown: parameters.get("pushdown").is_some() && !parameters.flag("pushdown")?,
        cast_to_timestamps: format.name == "arrow",
    };
    Ok((statement, format))
}

/// `WITH totals AS (…)` and `WITH totals(a, b) AS (…)` define a common table instead.
fn has_totals(text: &str) -> bool {
    let tokens: Vec<_> = tokenize(text).collect();
    (1..tokens.len()).any(|index| {
        let next = tokens.get(index + 1);
        tokens[index - 1].is_keyword("with")
            && tokens[index].is_keyword("totals")
            && !next.is_some_and(|next| next.is_keyword("as") || next.is_symbol('('))
    })
}

/// Collects the `param_` parameters. Any other unknown parameter is an error: `rp` or `epoch`, for example, would
/// otherwise seem to work.
fn bound_parameters(parameters: &RequestParameters) -> Result<BTreeMap<String, String>, HttpError> {
    let mut bound = BTreeMap::new();
    for (name, value) in parameters.iter() {
        if let Some(placeholder) = name.strip_prefix(BOUND_PARAMETER_PREFIX) {
            bound
                .entry(placeholder.to_string())
                .or_insert_with(|| value.to_string());
        } else if !PARAMETERS.contains(&name) {
            return Err(HttpError::Parameter(format!(
                "unknown parameter {name:?}; use q, db, format, pushdown or param_NAME"
            )));
        }
    }
    Ok(bound)
}
