//! `/api/v1/takeover`: what the owner should know about a takeover, whose log nobody may have read.

use std::fs::File;
use std::path::PathBuf;

use hyper::{Method, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::http::common::error::HttpError;
use crate::http::common::response::{HttpResponse, json, no_content};

/// What a takeover has brought.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TakeoverReport {
    /// A sentence with the numbers of users, tokens and dashboards.
    pub summary: String,
    /// What has stayed behind, or is inactive.
    pub notes: Vec<String>,
}

/// What the node has found at its start. It is empty for a node that has not taken over.
#[derive(Debug, Clone, Default)]
pub struct TakeoverNotice {
    pub report: Option<TakeoverReport>,
    /// The file that exists once an administrator has dismissed the report.
    pub dismissal_file: PathBuf,
    /// What to do, if InfluxDB has run since. This cannot be dismissed, because points are missing until it is done.
    pub warning: Option<String>,
}

impl TakeoverNotice {
    /// `GET` and `DELETE /api/v1/takeover`.
    ///
    /// # Errors
    /// When the dismissal cannot be stored.
    pub fn handle(&self, method: &Method) -> Result<HttpResponse, HttpError> {
        let report = self
            .report
            .as_ref()
            .filter(|_| !self.dismissal_file.exists());
        if *method != Method::DELETE {
            let body = json!({ "report": report, "warning": self.warning });
            return Ok(json(StatusCode::OK, &body));
        }

        if report.is_some() {
            File::create(&self.dismissal_file).map_err(|error| {
                tracing::error!(%error, "cannot create {}", self.dismissal_file.display());
                HttpError::Internal
            })?;
        }
        Ok(no_content())
    }
}
