//! Prometheus' HTTP API, below `/prometheus/DB` or `/prometheus/DB/POLICY`.

mod parameters;

use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, StatusCode, Uri};
use query::error::QueryError;
use serde_json::{Value, json};
use services::statements::{ListKind, PromqlError, PromqlRequest, ReadService};
use storage::Engine;

use super::common::error::{ErrorKind, ErrorMessage, HttpError};
use super::common::prometheus_path::{BASE_PATH, PrometheusPath};
use super::common::request::HttpRequest;
use super::common::response::{HttpResponse, json, respond};
use super::common::target::RequestTarget;
use super::route_table::PromqlRoute;
use super::v1::remote_read;

/// The release whose language the node follows. Grafana chooses its requests by this number.
const PROMETHEUS_VERSION: &str = "3.14.0";
const JSON: &str = "application/json";

/// # Errors
/// When the user may not read the target, a parameter is invalid, or the query fails.
pub async fn handle(
    route: PromqlRoute,
    service: &ReadService,
    request: &mut HttpRequest,
    engine: &Engine,
) -> Result<HttpResponse, HttpError> {
    // This comes before the form, which must not name another target.
    let target = remote_read::check(&request.parameters, &request.identity, engine)?;
    check_exists(&target, engine).map_err(PromqlError::Query)?;
    if request.method == Method::POST {
        let body = request.decompressed_body().await?;
        request.parameters.add_form(&request.headers, &body)?;
    }

    let given = &request.parameters;
    let question = match route {
        PromqlRoute::Query => parameters::instant_query(given, engine.now_ns())?,
        PromqlRoute::QueryRange => parameters::range_query(given)?,
        PromqlRoute::Series => parameters::list(given, ListKind::Series)?,
        PromqlRoute::Labels => parameters::list(given, ListKind::Labels)?,
        PromqlRoute::LabelValues => {
            let label = PrometheusPath::parse(request.uri.path()).and_then(PrometheusPath::label);
            let label = parameters::unescape_label(&label.ok_or(HttpError::NotFound)?);
            parameters::list(given, ListKind::Values(label))?
        }
        PromqlRoute::BuildInfo => return Ok(success(&build_info())),
        PromqlRoute::Metadata => return Ok(success(&json!({}))),
        PromqlRoute::Rules => return Ok(success(&json!({ "groups": [] }))),
    };

    let read = PromqlRequest {
        identity: request.identity.clone(),
        id: request.id.clone(),
        database: target.database,
        policy: target.policy,
        question,
        limit: parameters::limit(given)?,
        timeout: parameters::timeout(given)?,
    };
    Ok(respond(StatusCode::OK, JSON, service.read(read).await?))
}

fn check_exists(target: &RequestTarget, engine: &Engine) -> Result<(), QueryError> {
    engine.with_schema(|schema| {
        let database = schema.database(&target.database)?;
        database.policy(target.policy.as_deref())?;
        Ok(())
    })
}

fn success(data: &Value) -> HttpResponse {
    json(
        StatusCode::OK,
        &json!({ "status": "success", "data": data }),
    )
}

/// With the member `features`, Grafana would take the node for Mimir.
fn build_info() -> Value {
    json!({
        "version": PROMETHEUS_VERSION,
        "revision": concat!("hyperbytedb-", env!("CARGO_PKG_VERSION")),
        "branch": "",
        "buildUser": "",
        "buildDate": "",
        "goVersion": "",
    })
}

/// Gives an error below `/prometheus/` the form of Prometheus, whichever layer it comes from.
pub fn rewrite_error(uri: &Uri, response: &mut HttpResponse) {
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    if !is_error || !uri.path().starts_with(BASE_PATH) {
        return;
    }

    let is_timeout = response.extensions().get() == Some(&ErrorKind::QUERY_TIMEOUT);
    let error_type = match status {
        StatusCode::UNAUTHORIZED => "unauthorized",
        StatusCode::FORBIDDEN => "forbidden",
        StatusCode::NOT_FOUND => "not_found",
        StatusCode::UNPROCESSABLE_ENTITY => "execution",
        StatusCode::SERVICE_UNAVAILABLE if is_timeout => "timeout",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        _ if status.is_client_error() => "bad_data",
        _ => "internal",
    };
    let message = match response.extensions().get() {
        Some(ErrorMessage(message)) => message.clone(),
        None if status == StatusCode::NOT_FOUND => {
            "there is no such route; the URL for a client is /prometheus/DATABASE".to_string()
        }
        None => status.to_string(),
    };

    let body = json!({ "status": "error", "errorType": error_type, "error": message });
    *response.body_mut() = body.to_string().into();
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
}
