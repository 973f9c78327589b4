//! Routes for operators: `/metrics`, `/api/v1/statements`, `/debug/log-level`.

use hyper::{Method, StatusCode};
use serde_json::json;
use services::monitor::metrics::ScrapeHandler;
use services::statement_summary::{SortKey, StatementRecorder, SummaryRequest};

use crate::http::common::error::HttpError;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::{HttpResponse, json, respond};

/// `GET /metrics`; 404 when `metrics.enabled` is off. `HEAD` only checks access and renders nothing.
///
/// # Errors
/// When metrics are off.
pub fn metrics(method: &Method, scrape: Option<&ScrapeHandler>) -> Result<HttpResponse, HttpError> {
    let scrape = scrape.ok_or(HttpError::NotFound)?;
    let content_type = "text/plain; version=0.0.4";
    let text = if *method == Method::HEAD {
        String::new()
    } else {
        scrape.render()
    };
    Ok(respond(StatusCode::OK, content_type, text))
}

/// `GET` and `DELETE /api/v1/statements`. The list is empty if the summary is off.
///
/// # Errors
/// When a parameter is invalid.
pub fn statements(
    method: &Method,
    parameters: &RequestParameters,
    recorder: &StatementRecorder,
) -> Result<HttpResponse, HttpError> {
    if *method == Method::DELETE {
        if let Some(entries) = recorder.entries() {
            entries.reset();
        }
        let content_type = "text/plain; charset=utf-8";
        return Ok(respond(StatusCode::OK, content_type, "reset".to_string()));
    }
    let request = parse_summary_request(parameters)?;
    Ok(json(StatusCode::OK, &request.to_json(recorder.entries())))
}

fn parse_summary_request(parameters: &RequestParameters) -> Result<SummaryRequest<'_>, HttpError> {
    let non_empty = |name| parameters.get(name).filter(|value| !value.is_empty());
    let invalid = |message: String| HttpError::Parameter(message);
    let sort = SortKey::parse(non_empty("sort_by").unwrap_or_default());
    let ascending = match non_empty("order") {
        None | Some("desc") => false,
        Some("asc") => true,
        Some(_) => return Err(invalid("order must be asc or desc".to_string())),
    };
    let limit = match non_empty("limit") {
        None => SummaryRequest::default().limit,
        Some(text) => text
            .parse()
            .map_err(|_| invalid("limit must be a number".to_string()))?,
    };
    Ok(SummaryRequest {
        sort: sort.map_err(|error| invalid(error.to_string()))?,
        ascending,
        limit,
        database: parameters.get("db"),
        stmt_type: non_empty("stmt_type"),
    })
}

/// `GET` and `PUT /debug/log-level`: returns the current log level. `PUT` with `?level=` first changes it until the
/// process ends.
///
/// # Errors
/// When the level is invalid.
pub fn log_level(
    method: &Method,
    parameters: &RequestParameters,
) -> Result<HttpResponse, HttpError> {
    if *method == Method::PUT {
        let level = parameters.get("level").unwrap_or_default();
        observability::tracing::set_level(level)
            .map_err(|error| HttpError::Parameter(format!("level: {error}")))?;
        tracing::warn!(level, "log level changed");
    }
    let level = observability::tracing::level();
    Ok(json(StatusCode::OK, &json!({ "level": level })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statement_list_validates_parameters() {
        let status = |query| {
            let parameters = RequestParameters::from_query_string(query);
            let response = statements(&Method::GET, &parameters, &StatementRecorder::default());
            response.map_or_else(|error| error.status(), |response| response.status())
        };
        assert_eq!(status(""), StatusCode::OK);
        assert_eq!(
            status("sort_by=count&order=asc&limit=5&db=x&stmt_type=select"),
            StatusCode::OK
        );
        for invalid in ["sort_by=colour", "order=up", "limit=many", "limit=-1"] {
            assert_eq!(status(invalid), StatusCode::BAD_REQUEST, "{invalid}");
        }
    }
}
