//! `/api/v1/cardinality`: series counts, and the tags that contribute most to them.

use hyper::StatusCode;
use serde_json::json;
use services::cardinality::{CardinalityRequest, cardinality};
use storage::Engine;

use super::backup::storage_error;
use crate::http::common::error::HttpError;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::{HttpResponse, json};

const DEFAULT_TOP: usize = 50;
const MAX_TOP: usize = 10_000;

/// `GET /api/v1/cardinality?db=…&rp=…&measurement=…&top=…`.
///
/// # Errors
/// When the database does not exist, or a parameter is invalid.
pub fn count(engine: &Engine, parameters: &RequestParameters) -> Result<HttpResponse, HttpError> {
    let top = match parameters.get("top") {
        None => DEFAULT_TOP,
        Some(text) => text
            .parse()
            .ok()
            .filter(|top| *top <= MAX_TOP)
            .ok_or_else(|| {
                HttpError::Parameter(format!("top: {text:?} is not a number from 0 to {MAX_TOP}"))
            })?,
    };
    let request = CardinalityRequest {
        database: parameters.get("db").unwrap_or_default(),
        policy: parameters.get("rp"),
        measurement: parameters.get("measurement"),
        top,
    };
    // Like a query, this may have to wait for a write in progress.
    let report = tokio::task::block_in_place(|| cardinality(engine, &request));
    Ok(json(StatusCode::OK, &json!(report.map_err(storage_error)?)))
}
