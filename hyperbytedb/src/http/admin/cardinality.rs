//! `/api/v1/cardinality`: series counts, and the tags that contribute most to them.

use hyper::StatusCode;
use serde_json::json;
use services::cardinality::{Asked, cardinality};
use storage::Engine;

use super::backup::storage_error;
use crate::http::common::error::HttpError;
use crate::http::common::request::Parameters;
use crate::http::common::response::{Answer, json};

const TOP: usize = 50;
const TOP_MAX: usize = 10_000;

/// `GET /api/v1/cardinality?db=…&rp=…&measurement=…&top=…`.
///
/// # Errors
/// When the database does not exist, or a parameter is invalid.
pub fn count(engine: &Engine, parameters: &Parameters) -> Result<Answer, HttpError> {
    let top = match parameters.get("top") {
        None => TOP,
        Some(text) => text
            .parse()
            .ok()
            .filter(|top| *top <= TOP_MAX)
            .ok_or_else(|| {
                HttpError::Parameter(format!("top: {text:?} is not a number from 0 to {TOP_MAX}"))
            })?,
    };
    let asked = Asked {
        database: parameters.get("db").unwrap_or_default(),
        policy: parameters.get("rp"),
        measurement: parameters.get("measurement"),
        top,
    };
    // Blocks on writes, as queries do.
    let counted = tokio::task::block_in_place(|| cardinality(engine, &asked));
    Ok(json(
        StatusCode::OK,
        &json!(counted.map_err(storage_error)?),
    ))
}
