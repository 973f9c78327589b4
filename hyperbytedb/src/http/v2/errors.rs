//! Gives errors the form of InfluxDB 2.x, whichever layer produced them.

use api_v2::ErrorCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Request, StatusCode};
use serde_json::json;

use crate::http::common::client::ClientKind;
use crate::http::common::error::ErrorMessage;
use crate::http::common::response::HttpResponse;
use crate::http::route_table::{self, RouteAction};

const ERROR_CODE_HEADER: &str = "x-platform-error-code";

/// What decides the form of the errors of a request below `/api/v2/`.
#[derive(Debug, Clone, Copy)]
pub struct V2ErrorForm {
    /// Applies if the request is refused before its client is identified.
    unidentified_client: ClientKind,
}

impl V2ErrorForm {
    /// Returns `None` for other paths.
    pub fn of<B>(request: &Request<B>) -> Option<Self> {
        route_table::v2_path(request.uri().path()).map(|_| Self {
            unidentified_client: ClientKind::unidentified(request.headers()),
        })
    }

    /// The routes that InfluxDB 1.x has too keep its form unless the client has a token or lacks credentials, and always
    /// keep the member `error`. The others must not have that member, which confuses the Go client.
    pub fn rewrite(self, path: &str, response: &mut HttpResponse) {
        let status = response.status();
        if status.as_u16() < 400 || response.headers().contains_key(ERROR_CODE_HEADER) {
            return;
        }
        let action = route_table::find(path).map(|route| route.action);
        let is_only_v2 = action.is_some_and(|action| {
            use RouteAction::{Management, Setup, SignIn, SignOut};
            matches!(action, Management | Setup | SignIn | SignOut)
        });
        let client = response.extensions().get().copied();
        // Flux comes from the libraries of 2.x, whatever their credentials are.
        let is_v2_client = client.unwrap_or(self.unidentified_client) != ClientKind::V1
            || action == Some(RouteAction::QueryV2);
        if !is_only_v2 && !is_v2_client && status != StatusCode::UNAUTHORIZED {
            return;
        }
        let code = response.extensions().get::<ErrorCode>().copied();
        let code = code.unwrap_or_else(|| ErrorCode::for_status(status)).text();
        let message = match response.extensions().get() {
            Some(ErrorMessage(message)) => message.clone(),
            None => format!("{path}: {code}"),
        };
        let mut body = json!({ "code": code, "message": message });
        if !is_only_v2 {
            body["error"] = message.into();
        }
        *response.body_mut() = format!("{body}\n").into();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.insert(ERROR_CODE_HEADER, HeaderValue::from_static(code));
    }
}
