//! Runs the statement of a request that has passed all layers.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use bytes::Bytes;
use clickhouse_http::{
    BODY_BYTES_MAX, Exception, RequestError, RequestHead, Statement, Summary, code, content_type,
    frames, header,
};
use http_server::layers::Authorizable;
use hyper::header::{HeaderValue, ORIGIN};
use hyper::{Request, StatusCode};
use query::scan_stats::ScanStats;
use replication::Cluster;
use services::monitor::Statistics;
use services::statements::{ReadResponse, ReadService, ResponseChunk, ResponseChunks, SqlRequest};
use sql::{SqlError, SqlStatement};
use tokio::sync::mpsc;
use tower::Service;

use crate::http::common::cors;
use crate::http::common::error::HttpError;
use crate::http::common::format::ResponseFormat;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, respond};
use crate::http::common::retry::RetryAfterMiss;
use crate::http::dispatch::{Dispatcher, count_request, count_response};

/// The services and limits behind ClickHouse's HTTP interface.
#[derive(Clone)]
pub struct ClickHouseBackends {
    pub reads: ReadService,
    /// `None` for a standalone node.
    pub cluster: Option<Arc<Cluster>>,
    pub statistics: Arc<Statistics>,
    /// The node's limit for a body after decompression, in bytes.
    pub max_decompressed_body_bytes: usize,
}

/// The request extension that marks a statement from the ClickHouse port.
#[derive(Clone)]
pub(super) struct StatementCall {
    pub head: RequestHead,
    pub backends: Arc<ClickHouseBackends>,
}

/// The innermost service. It answers statements from the ClickHouse port, and passes all other requests on.
#[derive(Clone)]
pub struct ClickHouseSwitch(pub Dispatcher);

impl Service<Request<Bytes>> for ClickHouseSwitch {
    type Response = HttpResponse;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Bytes>) -> Self::Future {
        match request.extensions_mut().remove::<StatementCall>() {
            Some(call) => Box::pin(async move { Ok(handle(call, request).await) }),
            None => self.0.call(request),
        }
    }
}

/// The error of a statement. `error` decides the status and the metrics, and `exception` is what the client reads.
struct StatementFailure {
    error: HttpError,
    exception: Exception,
}

impl From<HttpError> for StatementFailure {
    fn from(error: HttpError) -> Self {
        let mut exception = Exception::from_status(error.status(), error.to_string());
        match &error {
            HttpError::Sql(error) => exception.code = error.code(),
            // clickhouse-connect sends an `INSERT` in an encoding that we cannot read, so we cannot refuse it by name.
            HttpError::UnsupportedEncoding(_) => {
                exception.message += ". INSERT is not supported in any encoding"
            }
            _ => {}
        }
        Self { error, exception }
    }
}

impl From<SqlError> for StatementFailure {
    fn from(error: SqlError) -> Self {
        HttpError::Sql(error).into()
    }
}

impl From<RequestError> for StatementFailure {
    fn from(error: RequestError) -> Self {
        let exception = Exception::from(error);
        let error = match exception.code {
            code::LIMIT_EXCEEDED => HttpError::BodyTooLarge,
            _ => HttpError::Parameter(exception.message.clone()),
        };
        Self { error, exception }
    }
}

async fn handle(call: StatementCall, request: Request<Bytes>) -> HttpResponse {
    let StatementCall { head, backends } = call;
    let statistics = &backends.statistics;
    count_request(request.uri().path(), request.method(), statistics);
    let body_bytes_max = backends.max_decompressed_body_bytes.min(BODY_BYTES_MAX);
    let mut request = HttpRequest::new(request, body_bytes_max);
    let result = answer_with_retry(&backends, head, &mut request).await;
    let mut response = result.unwrap_or_else(|failure| {
        let mut response = failure.error.to_response(ResponseFormat::default());
        response.extensions_mut().insert(failure.exception);
        response
    });
    if let Some(origin) = request.headers.get(ORIGIN) {
        cors::allow_origin(origin.clone(), response.headers_mut());
    }
    count_response(response.status(), statistics);
    response
}

async fn answer_with_retry(
    backends: &ClickHouseBackends,
    head: RequestHead,
    request: &mut HttpRequest,
) -> Result<HttpResponse, StatementFailure> {
    let Some(retry) = RetryAfterMiss::prepare(backends.cluster.as_deref(), request) else {
        return answer(&backends.reads, head, request).await;
    };
    let failure = match answer(&backends.reads, head.clone(), request).await {
        Err(failure) => failure,
        response => return response,
    };
    let mut request = retry.request_after(&failure.error).await?.ok_or(failure)?;
    answer(&backends.reads, head, &mut request).await
}

async fn answer(
    service: &ReadService,
    head: RequestHead,
    request: &mut HttpRequest,
) -> Result<HttpResponse, StatementFailure> {
    let started = Instant::now();
    let compresses = head.compresses_response;
    head.check()?;
    let statement = head.into_statement(&request.decompressed_body().await?)?;
    let format = statement.format.clone();
    let timezone = statement.timezone().to_string();
    let scan_stats = Arc::<ScanStats>::default();
    let mut result = execute(service, statement, request, scan_stats.clone()).await?;
    if compresses {
        result = compress(result);
    }
    let scanned = scan_stats.snapshot();
    let summary = Summary {
        read_rows: scanned.rows,
        read_bytes: scanned.bytes,
        elapsed: started.elapsed(),
    };
    let mut response = respond(StatusCode::OK, content_type(&format), result);
    for (name, text) in [
        (header::FORMAT, format),
        (header::TIMEZONE, timezone),
        (header::SUMMARY, summary.to_string()),
    ] {
        let value = HeaderValue::try_from(text).map_err(|_| HttpError::Internal)?;
        response.headers_mut().insert(name, value);
    }
    Ok(response)
}

async fn execute(
    service: &ReadService,
    mut statement: Statement,
    request: &HttpRequest,
    scan_stats: Arc<ScanStats>,
) -> Result<ReadResponse, StatementFailure> {
    if let Some(user) = request.identity.name() {
        statement.name_user_in_greeting(user);
    }
    SqlRequest::format_clause(&statement.text)?;
    let greeting_answer = statement.greeting_answer();
    let request = SqlRequest {
        identity: request.identity.clone(),
        id: request.id.clone(),
        statement: SqlStatement {
            text: statement.text,
            format: statement.format,
            database: statement.database,
            parameters: statement.parameters,
            settings: statement.settings,
            skip_pushdown: false,
            cast_to_timestamps: false,
        },
        scan_stats: Some(scan_stats),
    };
    if let Some(answer) = greeting_answer {
        request.check().map_err(SqlError::Forbidden)?;
        return Ok(ReadResponse::Complete(answer.into()));
    }
    Ok(service.read(request).await?)
}

/// Compresses a result to ClickHouse's frames. A stream that ends without its last chunk still does so afterwards.
fn compress(result: ReadResponse) -> ReadResponse {
    match result {
        ReadResponse::Complete(bytes) => ReadResponse::Complete(frames::compress(&bytes).into()),
        ReadResponse::Streaming {
            first_chunk,
            chunks,
        } => {
            let (sender, compressed) = mpsc::channel(1);
            tokio::spawn(compress_chunks(chunks, sender));
            ReadResponse::Streaming {
                first_chunk: frames::compress(&first_chunk).into(),
                chunks: compressed.into(),
            }
        }
    }
}

/// Returns as soon as either side closes. Dropping `chunks` then cancels the statement of a client that has left.
async fn compress_chunks(mut chunks: ResponseChunks, sender: mpsc::Sender<ResponseChunk>) {
    loop {
        let chunk = tokio::select! {
            chunk = chunks.recv() => chunk,
            () = sender.closed() => return,
        };
        let compressed = match chunk {
            Some(ResponseChunk::Part(bytes)) => {
                ResponseChunk::Part(frames::compress(&bytes).into())
            }
            Some(ResponseChunk::Last(bytes)) => {
                ResponseChunk::Last(frames::compress(&bytes).into())
            }
            None => return,
        };
        if sender.send(compressed).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;
    use crate::http::common::response::ResponseBody;

    fn compressed_stream() -> (mpsc::Sender<ResponseChunk>, ResponseBody) {
        let (sender, chunks) = mpsc::channel(2);
        let first_chunk = Bytes::from("a");
        (
            sender,
            compress(ReadResponse::Streaming {
                first_chunk,
                chunks: chunks.into(),
            })
            .into(),
        )
    }

    #[tokio::test]
    async fn compressed_stream_is_complete_only_with_its_last_chunk() {
        let (sender, body) = compressed_stream();
        sender.try_send(ResponseChunk::Part("b".into())).unwrap();
        sender.try_send(ResponseChunk::Last("c".into())).unwrap();
        let bytes = body.collect().await.unwrap().to_bytes();
        assert_eq!(frames::decompress(&bytes, 100).unwrap(), b"abc");

        let (sender, body) = compressed_stream();
        sender.try_send(ResponseChunk::Part("b".into())).unwrap();
        drop(sender);
        assert!(body.collect().await.is_err());
    }

    #[tokio::test]
    async fn dropping_a_compressed_stream_closes_its_silent_source() {
        let (sender, body) = compressed_stream();
        drop(body);
        let closed = tokio::time::timeout(std::time::Duration::from_secs(60), sender.closed());
        assert!(closed.await.is_ok());
    }
}
