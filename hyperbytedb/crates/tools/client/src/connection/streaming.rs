//! Requests whose responses are passed on as they arrive, and which Ctrl-C can cancel.
//!
//! A node cancels a statement when its connection closes. A connection belongs to a task, which makes no progress
//! between calls, so each request gets a runtime of its own. Shutting that down closes the connection at once.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Response};
use tokio::time::timeout;

use super::{Connection, ConnectionError, HttpSession, MAX_RESPONSE_BYTES, error_message};

/// A body to post.
pub struct StreamingRequest<'a> {
    pub path: &'a str,
    pub content_type: &'a str,
    pub body: String,
    /// The maximum wait for the response headers, and for each chunk.
    pub time_limit: Duration,
    /// Whether Ctrl-C cancels only the request. From then on it no longer ends the process.
    pub is_cancellable: bool,
}

/// The reason why a response was not passed on completely.
#[derive(Debug, thiserror::Error)]
pub enum StreamingError {
    #[error(transparent)]
    Connection(#[from] ConnectionError),
    /// The response has a failure status.
    #[error("{error}")]
    Rejected {
        status: u16,
        error: ConnectionError,
        body: Bytes,
    },
    #[error("the result is incomplete: {0}; the node's log may give the cause")]
    Incomplete(String),
    #[error("cannot write the result: {0}")]
    Output(io::Error),
    #[error("cancelled")]
    Cancelled,
}

impl HttpSession {
    /// Posts a request, and passes the bytes of a successful response to `on_chunk`.
    ///
    /// # Errors
    /// Unless `on_chunk` has accepted the whole response.
    pub fn stream(
        &self,
        request: StreamingRequest<'_>,
        on_chunk: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), StreamingError> {
        let connection = &self.connection;
        let runtime = connection.build_runtime()?;
        let outcome = runtime.block_on(async {
            // This lets the runtime discard a Ctrl-C that came too late for the previous request.
            tokio::task::yield_now().await;
            let is_cancellable = request.is_cancellable;
            tokio::select! {
                biased;
                Ok(()) = tokio::signal::ctrl_c(), if is_cancellable => Err(StreamingError::Cancelled),
                outcome = transfer(connection, request, on_chunk) => outcome,
            }
        });
        runtime.shutdown_background();
        outcome
    }
}

async fn transfer(
    connection: &Connection,
    request: StreamingRequest<'_>,
    on_chunk: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<(), StreamingError> {
    let time_limit = request.time_limit;
    let silence = || format!("no response within {} s", time_limit.as_secs());
    let body = timeout(time_limit, post(connection, request)).await;
    let mut body = body.map_err(|_| connection.unreachable_error(silence()))??;
    loop {
        let frame = match timeout(time_limit, body.frame()).await {
            Ok(None) => return Ok(()),
            Ok(Some(Ok(frame))) => frame,
            Ok(Some(Err(error))) => return Err(StreamingError::Incomplete(error.to_string())),
            Err(_) => return Err(StreamingError::Incomplete(silence())),
        };
        if let Some(bytes) = frame.data_ref() {
            on_chunk(bytes).map_err(StreamingError::Output)?;
        }
    }
}

/// Returns the body of a successful response.
async fn post(
    connection: &Connection,
    request: StreamingRequest<'_>,
) -> Result<Incoming, StreamingError> {
    let headers = [(CONTENT_TYPE.to_string(), request.content_type.to_string())];
    let request =
        connection.build_request(Method::POST, request.path, &headers, request.body.into());
    let request = request.map_err(|error| connection.unreachable_error(error))?;
    let mut sender = connection.open().await?;
    let ready = sender.ready().await;
    ready.map_err(|error| connection.unreachable_error(error))?;
    let response = sender.send_request(request).await;
    let response: Response<Incoming> =
        response.map_err(|error| connection.unreachable_error(error))?;
    connection.refuse_web_page(&response)?;

    let status = response.status();
    if status.is_success() {
        return Ok(response.into_body());
    }
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES);
    let body = body.collect().await;
    let body = body
        .map_err(|error| connection.unreachable_error(error))?
        .to_bytes();
    let error = connection.rejection_error(status.as_u16(), &error_message(&body));
    Err(StreamingError::Rejected {
        status: status.as_u16(),
        error,
        body,
    })
}
