//! Gives errors the form that Iceberg's clients parse, whichever layer they come from.

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{StatusCode, Uri};
use iceberg_node::CatalogError;
use serde_json::json;

use crate::http::common::error::{ErrorMessage, HttpError};
use crate::http::common::format::ResponseFormat;
use crate::http::common::response::HttpResponse;

const BASE_PATH: &str = "/iceberg";
/// Clients post here if they are given a `credential` instead of a `token`.
const TOKEN_PATH: &str = "/v1/oauth/tokens";

/// A response extension with the exception that a client should raise, if the status does not imply it.
#[derive(Clone, Copy)]
struct ExceptionType(&'static str);

pub(super) fn catalog_error_response(error: CatalogError) -> HttpResponse {
    let exception = match error {
        CatalogError::NamespaceNotFound(_) => Some("NoSuchNamespaceException"),
        // Also if the namespace is missing: only then does Java take `db.m.snapshots` for a metadata table of `db.m`.
        CatalogError::TableNotFound { .. } => Some("NoSuchTableException"),
        CatalogError::ViewNotFound(_) => Some("NoSuchViewException"),
        _ => None,
    };
    let mut response = HttpError::from(error).to_response(ResponseFormat::default());
    if let Some(exception) = exception {
        response.extensions_mut().insert(ExceptionType(exception));
    }
    response
}

/// Replaces the body of an error response, if its request was for the catalog.
pub fn rewrite_error(uri: &Uri, response: &mut HttpResponse) {
    let status = response.status();
    if !status.is_client_error() && !status.is_server_error() {
        return;
    }
    let path = uri.path().strip_prefix(BASE_PATH);
    let Some(path) = path.filter(|path| path.is_empty() || path.starts_with('/')) else {
        return;
    };
    let exception = response.extensions().get::<ExceptionType>();
    let body = json!({"error": {
        "message": message(path, response),
        "type": exception.map_or(exception_for(status), |exception| exception.0),
        "code": status.as_u16(),
    }});
    *response.body_mut() = format!("{body}\n").into();
    let content_type = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, content_type);
}

fn message(path: &str, response: &HttpResponse) -> String {
    let original = response.extensions().get();
    match (response.status(), original) {
        (StatusCode::UNAUTHORIZED | StatusCode::METHOD_NOT_ALLOWED, _) if path == TOKEN_PATH => {
            "this catalog issues no OAuth tokens; set the client's token to USER:PASSWORD instead"
                .to_string()
        }
        (_, Some(ErrorMessage(message))) => message.clone(),
        (StatusCode::METHOD_NOT_ALLOWED, None) => {
            "this catalog is read-only; to change a table, change its measurement on the node"
                .to_string()
        }
        (StatusCode::NOT_FOUND, None) => {
            format!("the catalog has no such path; the URL for clients ends in {BASE_PATH}")
        }
        (status, None) => status.to_string(),
    }
}

fn exception_for(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UNAUTHORIZED => "NotAuthorizedException",
        StatusCode::FORBIDDEN => "ForbiddenException",
        StatusCode::NOT_FOUND => "NotFoundException",
        StatusCode::METHOD_NOT_ALLOWED | StatusCode::NOT_IMPLEMENTED => {
            "UnsupportedOperationException"
        }
        StatusCode::SERVICE_UNAVAILABLE => "ServiceUnavailableException",
        _ if status.is_client_error() => "BadRequestException",
        _ => "InternalServerError",
    }
}
