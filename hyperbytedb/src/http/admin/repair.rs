//! `/api/v1/repair`: the steps of `hyperbytedb repair`.

use std::sync::Arc;

use change_log::{Actor, ChangeLine};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use storage::Engine;

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json};

/// What a request asks for.
enum Step {
    Verify { first_id: u64 },
    Report,
    Upload { path: String, offset: u64 },
    GiveUp,
}

/// `POST` with `step=verify`, `report` or `give_up`, and `PUT` with `file` and `offset`.
///
/// # Errors
/// When a parameter or the body is invalid, or the engine refuses the step.
pub async fn handle(
    engine: &Arc<Engine>,
    request: &mut HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let step = Step::parse(&request.method, &request.parameters)?;
    let body = request.decompressed_body().await?;

    let engine = engine.clone();
    let actor = request.actor();
    let answer = tokio::task::spawn_blocking(move || step.run(&engine, &actor, &body))
        .await
        .map_err(|_| HttpError::Internal)??;
    Ok(json(StatusCode::OK, &answer))
}

impl Step {
    fn parse(method: &Method, parameters: &RequestParameters) -> Result<Self, HttpError> {
        if method == Method::PUT {
            let path = parameters.get("file").ok_or_else(|| {
                HttpError::Parameter("missing required parameter \"file\"".to_string())
            })?;
            return Ok(Self::Upload {
                path: path.to_string(),
                offset: parse_number(parameters, "offset")?,
            });
        }

        match parameters.get("step") {
            Some("verify") => Ok(Self::Verify {
                first_id: parse_number(parameters, "first_id")?,
            }),
            Some("report") => Ok(Self::Report),
            Some("give_up") => Ok(Self::GiveUp),
            _ => Err(HttpError::Parameter(
                "parameter \"step\" must be verify, report or give_up".to_string(),
            )),
        }
    }

    fn run(self, engine: &Engine, actor: &Actor, body: &[u8]) -> Result<Value, HttpError> {
        let answer = match self {
            Self::Verify { first_id } => engine.verify_files(first_id).map(|files| json!(files)),
            Self::Report => engine.report_damage().map(|report| json!(report)),
            Self::Upload { path, offset } => engine
                .upload_copy(&path, offset, body)
                .map(|is_done| json!({ "done": is_done })),
            Self::GiveUp => {
                let paths: Vec<String> = serde_json::from_slice(body).map_err(|error| {
                    HttpError::Body(format!("the body must be a JSON array of paths: {error}"))
                })?;
                let given_up = engine.give_up_files(&paths);
                let what = format!("DROP FILES {}", paths.join(", "));
                engine
                    .with_schema(|schema| ChangeLine::new(&what, actor, schema))
                    .write(&given_up);
                given_up.map(|paths| json!(paths))
            }
        };
        Ok(answer?)
    }
}

/// A missing parameter is 0.
fn parse_number(parameters: &RequestParameters, name: &str) -> Result<u64, HttpError> {
    parameters
        .get(name)
        .map_or(Ok(0), str::parse)
        .map_err(|_| HttpError::Parameter(format!("parameter {name:?} must be a whole number")))
}
