//! Connects the management routes of InfluxDB 2.x to HTTP, and signs users in and out.

use api_v2::{ApiError, ApiRequest, ErrorCode, Management, format_body, max_body_bytes};
use auth::{AuthError, Authenticator, Credentials, Identity, SESSION_COOKIE, generate_token};
use http_common::CONSOLE_HEADER;
use hyper::StatusCode;
use hyper::header::{HeaderValue, SET_COOKIE};
use serde_json::json;

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, forwarded_for};
use crate::http::common::response::{HttpResponse, json, no_content, respond};
use crate::http::route_table::{v2_path, without_final_slash};

/// Serves a management route.
///
/// # Errors
/// When the request is invalid, a right is missing, or a change cannot be made now.
pub async fn handle(
    management: &Management,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let path = v2_path(without_final_slash(request.uri.path()));
    let path = path.unwrap_or_default().to_string();
    let body = request.body_within(max_body_bytes(&path)).await?;
    let parameters = request.parameters.iter();
    let request = ApiRequest {
        method: request.method.clone(),
        path: path.clone(),
        parameters: parameters
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect(),
        body,
        identity: request.identity.clone(),
        credentials: Credentials::from_headers(&request.headers),
        address: request.address,
        forwarded_for: forwarded_for(&request.headers),
    };
    // It takes no query slot, so that a token can be revoked while its queries hold them all.
    let management = management.clone();
    let task = tokio::task::spawn_blocking(move || management.handle(request));
    let response = task.await.map_err(|_| HttpError::Internal)??;
    Ok(response.body.map_or_else(no_content, |body| {
        respond(
            response.status,
            "application/json",
            format_body(&path, &body),
        )
    }))
}

/// Rejects a client of a node that has no admin yet.
///
/// # Errors
/// When the client is anonymous.
pub fn require_user(identity: &Identity) -> Result<(), HttpError> {
    if *identity == Identity::Anonymous {
        let message =
            "unauthorized access: create an admin first, for example with POST /api/v2/setup";
        return Err(ApiError::new(ErrorCode::Unauthorized, message).into());
    }
    Ok(())
}

/// `POST /api/v2/signin`.
///
/// # Errors
/// When the request has no correct password in its headers.
pub async fn sign_in(
    authenticator: &Authenticator,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    require_user(&request.identity)?;
    let credentials = Credentials::from_headers(&request.headers).ok_or(AuthError::Missing)?;
    if request.headers.contains_key(CONSOLE_HEADER) {
        return sign_in_console(authenticator, &credentials, request).await;
    }

    let key = match authenticator.sign_in(&credentials).await {
        // Clients that sign in expect a cookie, even where none is needed.
        Err(_) if !authenticator.is_enabled() => generate_token(),
        key => key?,
    };
    Ok(with_cookie(&key, ""))
}

/// Gives the console the key of a session, and no cookie. The body lists the keys that it has. If one is of this node,
/// it gets that again, and so can tell when it has reached all members behind a load balancer.
///
/// If a session would have other rights than the credentials, as for a token or a password that a user shares with a 1.x
/// account, the key is null, and the console goes on sending the credentials.
async fn sign_in_console(
    authenticator: &Authenticator,
    credentials: &Credentials,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let body = request.take_body();
    let identity = &request.identity;

    let key = match credentials {
        Credentials::Password { user, .. } if identity.equals_session_of(user) => {
            match authenticator.find_session(&String::from_utf8_lossy(&body), identity) {
                Some(key) => Some(key.to_string()),
                None => Some(authenticator.sign_in(credentials).await?),
            }
        }
        _ => None,
    };
    Ok(json(StatusCode::OK, &json!({ "session": key })))
}

/// `POST /api/v2/signout`.
///
/// # Errors
/// When the request has no session of this node.
pub fn sign_out(
    authenticator: &Authenticator,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let outcome = authenticator.sign_out(&request.headers);
    if authenticator.is_enabled() {
        outcome?;
    }
    Ok(with_cookie("", "; Max-Age=0"))
}

fn with_cookie(key: &str, lifetime: &str) -> HttpResponse {
    let cookie = format!("{SESSION_COOKIE}={key}; Path=/api/; HttpOnly; SameSite=Strict{lifetime}");
    let mut response = no_content();
    // A key is base64, which is valid in a header.
    if let Ok(cookie) = HeaderValue::try_from(cookie) {
        response.headers_mut().insert(SET_COOKIE, cookie);
    }
    response
}
