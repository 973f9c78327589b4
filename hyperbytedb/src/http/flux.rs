//! `POST /api/v2/query`.

use std::sync::Arc;
use std::time::Instant;

use api_v2::json::{self, BoundedValue};
use flux::Dialect;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use services::statement_summary::StatementRecorder;
use services::statements::{FluxError, FluxRequest, FluxScript, ReadResponse, ReadService};

use crate::http::common::error::HttpError;
use crate::http::common::query_cost;
use crate::http::common::request::{HttpRequest, has_media_type};
use crate::http::common::response::{HttpResponse, respond};

/// Leaves room for a script of the largest size with every character escaped, and for its `extern`.
const MAX_BODY_BYTES: usize = 8 * flux_syntax::MAX_SCRIPT_BYTES;
/// The memory for the tree of an `extern`, which is enough for a list of 75,000 strings.
const MAX_EXTERN_KIB: usize = 48 << 10;

/// A member that is checked after it has been read, for the sake of a better message.
type SmallValue = BoundedValue<1024>;

/// A request in JSON. Clients send further members, which InfluxDB ignores too.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct QueryBody {
    query: Option<String>,
    #[serde(rename = "type")]
    language: Option<String>,
    dialect: Option<DialectBody>,
    now: Option<String>,
    #[serde(rename = "extern")]
    externs: Option<BoundedValue<MAX_EXTERN_KIB>>,
    params: SmallValue,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct DialectBody {
    header: SmallValue,
    delimiter: SmallValue,
    annotations: SmallValue,
    comment_prefix: SmallValue,
    date_time_format: SmallValue,
}

impl DialectBody {
    fn to_dialect(&self) -> Result<Dialect, FluxError> {
        Ok(Dialect::from_json(&json!({
            "header": self.header.0,
            "delimiter": self.delimiter.0,
            "annotations": self.annotations.0,
            "commentPrefix": self.comment_prefix.0,
            "dateTimeFormat": self.date_time_format.0,
        }))?)
    }
}

/// Runs a script and starts the response.
///
/// # Errors
/// When the request or the script is invalid, would make a change that it must not make, or fails before the first chunk
/// of its result.
pub async fn handle(
    service: &ReadService,
    request: &mut HttpRequest,
    recorder: &StatementRecorder,
) -> Result<HttpResponse, HttpError> {
    let is_script = has_media_type(&request.headers, "application/vnd.flux");
    let mut body = QueryBody::parse(&request.body_within(MAX_BODY_BYTES).await?, is_script)?;
    let started = Instant::now();
    let externs = body.externs.take().map(|tree| tree.0);
    let script = FluxScript::parse(body.script()?, externs.as_ref())
        .inspect_err(|_| recorder.record_invalid_flux())?;
    // The tree is not kept while the request waits for its slot.
    drop(externs);
    let parameters = &request.parameters;
    if parameters.flag("read_only")? && script.may_write() {
        return Err(HttpError::ReadOnlyScript);
    }
    if script.may_write() {
        request.check_may_change()?;
    }
    let cost = query_cost::is_requested(&request.headers).then(Arc::default);
    let request = FluxRequest {
        identity: request.identity.clone(),
        id: request.id.clone(),
        script,
        dialect: body.dialect.take().unwrap_or_default().to_dialect()?,
        now_ns: body.now_ns()?,
        skip_pushdown: parameters.get("pushdown").is_some() && !parameters.flag("pushdown")?,
        scan_stats: cost.clone(),
    };
    let result = service.read(request).await?;
    let elapsed = matches!(result, ReadResponse::Complete(_)).then(|| started.elapsed());
    let mut response = respond(StatusCode::OK, "text/csv; charset=utf-8", result);
    if let Some(cost) = cost {
        query_cost::add_headers(response.headers_mut(), &cost.snapshot(), elapsed);
    }
    Ok(response)
}

impl QueryBody {
    /// As in InfluxDB, a body that is not declared a script is JSON, whatever its media type.
    fn parse(body: &[u8], is_script: bool) -> Result<Self, HttpError> {
        if is_script {
            let script = String::from_utf8(body.to_vec());
            let script =
                script.map_err(|_| HttpError::Body("the script is not valid UTF-8".to_owned()))?;
            return Ok(Self {
                query: Some(script),
                ..Self::default()
            });
        }
        json::parse(body).map_err(|error| {
            HttpError::Body(format!(
                "failed to decode request body: {error}; send JSON with the member query, or a script with \
                 Content-Type: application/vnd.flux"
            ))
        })
    }

    fn script(&self) -> Result<&str, HttpError> {
        let refuse = |message: &str| Err(HttpError::Body(message.to_owned()));
        if !matches!(self.language.as_deref(), None | Some("" | "flux")) {
            return refuse("type must be flux; send InfluxQL to /query, and SQL to /api/v1/sql");
        }
        if self.params.0 != Value::Null && self.params.0 != json!({}) {
            return refuse(
                "params is not supported, as in InfluxDB OSS; send parameters as options in extern",
            );
        }
        match self.query.as_deref() {
            Some(script) if !script.trim().is_empty() => Ok(script),
            _ => refuse("the request has no script; send it in the member query"),
        }
    }

    fn now_ns(&self) -> Result<Option<i64>, HttpError> {
        match self.now.as_deref() {
            // Go's clients send their zero time for a missing one.
            None | Some("" | "0001-01-01T00:00:00Z") => Ok(None),
            Some(text) => flux_syntax::parse_time(text).map(Some).ok_or_else(|| {
                HttpError::Body(
                    "now must be an RFC 3339 time between the years 1678 and 2261".to_owned(),
                )
            }),
        }
    }
}
