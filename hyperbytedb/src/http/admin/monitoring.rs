//! Routes for operators: `/metrics`, `/api/v1/statements`, `/debug/log-level`.

use hyper::{Method, StatusCode};
use serde_json::json;
use services::monitor::metrics::Scrape;
use services::statement_summary::{Listing, Sort, Statements};

use crate::http::common::error::HttpError;
use crate::http::common::request::Parameters;
use crate::http::common::response::{Answer, json, respond};

/// `GET /metrics`; 404 when `metrics.enabled` is off. `HEAD` only checks access and renders nothing.
///
/// # Errors
/// When metrics are off.
pub fn metrics(method: &Method, scrape: Option<&Scrape>) -> Result<Answer, HttpError> {
    let scrape = scrape.ok_or(HttpError::NotFound)?;
    let kind = "text/plain; version=0.0.4";
    let text = match *method == Method::HEAD {
        true => String::new(),
        false => scrape.text(),
    };
    Ok(respond(StatusCode::OK, kind, text))
}

/// `GET` and `DELETE /api/v1/statements`. The list is empty if the summary is off.
///
/// # Errors
/// When a parameter is invalid.
pub fn statements(
    method: &Method,
    parameters: &Parameters,
    statements: &Statements,
) -> Result<Answer, HttpError> {
    if *method == Method::DELETE {
        if let Some(entries) = statements.entries() {
            entries.reset();
        }
        let kind = "text/plain; charset=utf-8";
        return Ok(respond(StatusCode::OK, kind, "reset".to_string()));
    }
    let listing = listing(parameters)?;
    Ok(json(StatusCode::OK, &listing.of(statements.entries())))
}

fn listing(parameters: &Parameters) -> Result<Listing<'_>, HttpError> {
    let given = |name| parameters.get(name).filter(|value| !value.is_empty());
    let wrong = |text: String| HttpError::Parameter(text);
    let sort = Sort::parse(given("sort_by").unwrap_or_default());
    let ascending = match given("order") {
        None | Some("desc") => false,
        Some("asc") => true,
        Some(_) => return Err(wrong("order must be asc or desc".to_string())),
    };
    let limit = match given("limit") {
        None => Listing::default().limit,
        Some(text) => text
            .parse()
            .map_err(|_| wrong("limit must be a number".to_string()))?,
    };
    Ok(Listing {
        sort: sort.map_err(|error| wrong(error.to_string()))?,
        ascending,
        limit,
        database: parameters.get("db"),
        stmt_type: given("stmt_type"),
    })
}

/// `GET` and `PUT /debug/log-level`: returns the current log level. `PUT` with `?level=` first changes it until the
/// process ends.
///
/// # Errors
/// When the level is invalid.
pub fn log_level(method: &Method, parameters: &Parameters) -> Result<Answer, HttpError> {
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
    fn parameters_of_a_list_are_checked() {
        let status = |query| {
            let parameters = Parameters::of_url(query);
            let answer = statements(&Method::GET, &parameters, &Statements::default());
            answer.map_or_else(|error| error.status(), |answer| answer.status())
        };
        assert_eq!(status(""), StatusCode::OK);
        assert_eq!(
            status("sort_by=count&order=asc&limit=5&db=x&stmt_type=select"),
            StatusCode::OK
        );
        for wrong in ["sort_by=colour", "order=up", "limit=many", "limit=-1"] {
            assert_eq!(status(wrong), StatusCode::BAD_REQUEST, "{wrong}");
        }
    }
}
