//! `/api/v1/iceberg`: the status of the periodic Iceberg export, and an export on request.

use hyper::{Method, StatusCode};
use iceberg_node::ExportStatus;
use serde_json::json;

use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};

/// `GET` returns the status. `POST` first waits for a new export.
///
/// # Errors
/// For `POST`: when `iceberg.location` is not set, the request tries to select tables, or the export does not succeed.
pub async fn handle(
    status: Option<&ExportStatus>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    if request.method == Method::POST {
        let mut names = request.parameters.names();
        let has_parameters = names.any(|name| !["u", "p", "pretty", "take_over"].contains(&name));
        drop(names);
        if has_parameters || !request.take_body().is_empty() {
            return Err(HttpError::Parameter(
                "this route takes no body, and no parameter but take_over; iceberg.databases selects what it exports".into(),
            ));
        }
        let missing = || HttpError::Parameter("iceberg.location is not set on this node".into());
        let take_over = request.parameters.flag("take_over")?;
        status.ok_or_else(missing)?.export_now(take_over).await?;
    }
    let body = match status {
        Some(status) => status.to_json().await,
        None => json!({ "enabled": false }),
    };
    Ok(json(StatusCode::OK, &body))
}
