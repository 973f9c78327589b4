//! `/api/v1/takeover`: what the owner should know about a takeover, whose log nobody may have read.

use std::fs::File;

use hyper::{Method, StatusCode};
use plumbing::files::is_visible;
use serde_json::json;
use takeover::TakeoverNotice;

use crate::http::common::error::HttpError;
use crate::http::common::response::{HttpResponse, json, no_content};

/// `GET` and `DELETE /api/v1/takeover`.
///
/// # Errors
/// When the dismissal cannot be stored.
pub fn handle(notice: &TakeoverNotice, method: &Method) -> Result<HttpResponse, HttpError> {
    let report = notice
        .report
        .as_ref()
        .filter(|_| !is_visible(&notice.dismissal_file));
    if *method != Method::DELETE {
        let body = json!({ "report": report, "warning": notice.warning });
        return Ok(json(StatusCode::OK, &body));
    }

    if report.is_some() {
        File::create(&notice.dismissal_file).map_err(|error| {
            tracing::error!(%error, "cannot create {}", notice.dismissal_file.display());
            HttpError::Internal
        })?;
    }
    Ok(no_content())
}
