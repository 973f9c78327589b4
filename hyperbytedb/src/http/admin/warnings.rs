//! `/api/v1/warnings`: what else statements would change. They are not run.

use hyper::StatusCode;
use serde_json::json;
use services::statements::preview_warnings;
use storage::Engine;

use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};

/// `POST /api/v1/warnings`, with the form of a query.
///
/// # Errors
/// When the statements are missing, or cannot be parsed.
pub async fn preview(
    engine: &Engine,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let body = request.decompressed_body().await?;
    request.parameters.add_form(&request.headers, &body)?;
    let text = request.parameters.get("q").ok_or(HttpError::MissingQuery)?;
    let query = influxql::parse_query(text).map_err(|error| HttpError::Parse(error.to_string()))?;

    let warnings = tokio::task::block_in_place(|| preview_warnings(&query.statements, engine));
    Ok(json(StatusCode::OK, &json!({ "warnings": warnings })))
}
