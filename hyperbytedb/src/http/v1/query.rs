//! `GET` and `POST /query`.

use std::sync::Arc;
use std::time::Instant;

use http_server::layers::{Authorize, OriginError, UnknownPage};
use hyper::{Method, StatusCode};
use influxql::{Params, parse_query_with_params};
use query::encode::{Epoch, Options};
use query::error::QueryError;
use services::statement_summary::Statements;
use services::statements::Chunk;
use services::statements::{QueryRequest, QueryService};
use tower::{Service, ServiceExt};

use super::params::bound_params;
use super::query_cost;
use super::read_only;
use crate::http::common::error::HttpError;
use crate::http::common::format::Format;
use crate::http::common::request::{Parameters, Received};
use crate::http::common::response::{Answer, AnswerBody, no_content, respond};

/// The default number of rows in a document with `chunked=true`.
const CHUNK_ROWS: usize = 10_000;

/// `time_format=rfc3339` selects text in every format; otherwise `epoch` decides.
fn unit_of_times(parameters: &Parameters) -> Result<Epoch, HttpError> {
    match parameters.get("time_format").unwrap_or_default().trim() {
        "rfc3339" => Ok(Epoch::Text),
        "" | "epoch" => Ok(Epoch::parse(parameters.get("epoch").unwrap_or_default())),
        _ => Err(HttpError::Parameter(
            "Time format must be one of the following: rfc3339,epoch".to_owned(),
        )),
    }
}

/// Parses a query, executes it and starts the response.
///
/// # Errors
/// When parameters are missing or invalid, the query cannot be parsed, or it would make a change that the request must
/// not make. Errors of single statements are part of the response.
pub async fn handle(
    mut service: Authorize<QueryService>,
    request: &mut Received,
    unknown_page: Option<UnknownPage>,
    statements: &Statements,
) -> Result<Answer, HttpError> {
    let pretty = request.asks("pretty");
    let is_post = request.method == Method::POST;
    if is_post {
        let body = request.plain_body().await?;
        request.parameters.add_form(&request.headers, &body)?;
    }
    let parameters = &request.parameters;
    let text = parameters.get("q").unwrap_or_default().trim();
    if text.is_empty() {
        return Err(HttpError::MissingQuery);
    }
    let params = match parameters.get("params") {
        Some(text) => bound_params(text)?,
        None => Params::new(),
    };
    let query = parse_query_with_params(text, &params)
        .inspect_err(|error| statements.not_parsed(error))
        .map_err(|error| HttpError::Parse(error.to_string()))?;
    if parameters.flag("read_only")?
        && let Some(refusal) = read_only::refusal(&query)
    {
        return Err(refusal);
    }
    if unknown_page.is_some() && read_only::refusal(&query).is_some() {
        return Err(OriginError::UnknownPage.into());
    }
    let chunked = parameters.get("chunked") == Some("true");
    let chunk_rows = chunked.then(|| {
        let asked = parameters
            .get("chunk_size")
            .and_then(|text| text.parse::<usize>().ok());
        asked.filter(|rows| *rows > 0).unwrap_or(CHUNK_ROWS)
    });
    let options = Options {
        epoch: unit_of_times(parameters)?,
        pretty,
        chunk_rows,
    };
    let format = Format::of(&request.headers, pretty);
    let began = Instant::now();
    let cost = query_cost::is_wanted(&request.headers).then(Arc::default);
    let content_type = format.encoder(options).content_type();
    let request = QueryRequest {
        identity: request.identity.clone(),
        id: request.id.clone(),
        query: Arc::new(query),
        database: parameters.get("db").unwrap_or_default().to_string(),
        policy: parameters.get("rp").map(str::to_string),
        encoder: Box::new(move || format.encoder(options)),
        chunked,
        read_only: !is_post,
        cost: cost.clone(),
    };
    let mut chunks = service.ready().await?.call(request).await?;
    if parameters.get("async") == Some("true") {
        // The query runs to its end, and its result is discarded.
        tokio::spawn(async move { while chunks.recv().await.is_some() {} });
        return Ok(no_content());
    }
    let body = match chunks.recv().await {
        Some(Chunk::Last(bytes)) => AnswerBody::from(bytes),
        Some(Chunk::Part(bytes)) => AnswerBody::Chunks {
            ready: Some(bytes),
            chunks,
        },
        Some(Chunk::Unavailable(reason)) => return Err(QueryError::Unavailable(reason).into()),
        None => return Err(HttpError::Broken),
    };
    let is_whole = matches!(body, AnswerBody::Whole(_));
    let mut answer = respond(StatusCode::OK, content_type, body);
    if let Some(cost) = cost {
        let took = is_whole.then(|| began.elapsed());
        query_cost::tell(answer.headers_mut(), &cost.figures(), took);
    }
    Ok(answer)
}
