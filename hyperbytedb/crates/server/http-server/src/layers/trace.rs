//! Creates a span for every request and logs a line for every response. Neither contains query text or bodies.
//!
//! Spans are at debug level, because creating one for each request would make the layers a third more expensive even if
//! nobody reads it. Log lines therefore include the details that identify their request.
//!
//! These rules apply to the whole process:
//!
//! - Work that moves to a blocking thread takes its span along.
//! - The literals of a statement never appear in spans, and appear in log lines only at debug level or finer.
//! - Passwords and tokens are never recorded.

use std::sync::LazyLock;
use std::task::{Context, Poll};
use std::time::Instant;

use daemon::throttle::CauseThrottle;
use hyper::{Method, Request, Response, Uri};
use observability::secrets::redact_generated_tokens;
use parking_lot::Mutex;
use tower::{Layer, Service};
use tracing::instrument::Instrumented;
use tracing::{Instrument, Span};

use super::{FinishFuture, FinishResponse, RequestId};

/// Limits the warnings by status and route, since anybody can cause a 5xx. Like the log, it belongs to the process.
static WARNINGS: LazyLock<Mutex<CauseThrottle<(u16, &'static str)>>> =
    LazyLock::new(Mutex::default);

/// Maps a path to one of a fixed set of routes.
type RouteOfPath = fn(&str) -> &'static str;

/// Wraps services in [`Trace`].
#[derive(Debug, Clone, Copy)]
pub struct TraceLayer {
    route_of: RouteOfPath,
}

impl TraceLayer {
    #[must_use]
    pub fn new(route_of: RouteOfPath) -> Self {
        Self { route_of }
    }
}

impl<S> Layer<S> for TraceLayer {
    type Service = Trace<S>;

    fn layer(&self, inner: S) -> Trace<S> {
        Trace {
            inner,
            route_of: self.route_of,
        }
    }
}

/// See [`TraceLayer`].
#[derive(Debug, Clone)]
pub struct Trace<S> {
    inner: S,
    route_of: RouteOfPath,
}

impl<S, In, Out> Service<Request<In>> for Trace<S>
where
    S: Service<Request<In>, Response = Response<Out>>,
{
    type Response = Response<Out>;
    type Error = S::Error;
    type Future = Instrumented<FinishFuture<S::Future, RequestLog>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let mut log = RequestLog {
            id: request.extensions().get().cloned(),
            method: request.method().clone(),
            uri: request.uri().clone(),
            route_of: self.route_of,
            started: Instant::now(),
            span: Span::none(),
        };
        let span = tracing::debug_span!(
            "request",
            id = log.id(),
            method = log.method.as_str(),
            path = log.path(),
            status = tracing::field::Empty,
        );
        log.span = span.clone();
        // Layers that need not wait do their work in `call`.
        let response = span.in_scope(|| self.inner.call(request));
        FinishFuture::new(response, log).instrument(span)
    }
}

/// Logs a response.
#[derive(Debug)]
pub struct RequestLog {
    id: Option<RequestId>,
    method: Method,
    uri: Uri,
    route_of: RouteOfPath,
    started: Instant,
    span: Span,
}

impl RequestLog {
    fn id(&self) -> Option<&str> {
        self.id.as_ref().map(|id| &*id.0)
    }

    fn is_warning_due(&self, status: u16) -> bool {
        let route = (self.route_of)(self.uri.path());
        WARNINGS.lock().is_due((status, route))
    }

    fn path(&self) -> String {
        redact_generated_tokens(self.uri.path())
    }
}

impl<Out, E> FinishResponse<Result<Response<Out>, E>> for RequestLog {
    type Output = Result<Response<Out>, E>;

    fn finish(self, result: Self::Output) -> Self::Output {
        let response = result?;
        let status = response.status().as_u16();
        let elapsed_ms = || self.started.elapsed().as_secs_f64() * 1e3;
        if response.status().is_server_error() && self.is_warning_due(status) {
            let id = self.id();
            let method = self.method.as_str();
            let path = self.path();
            tracing::warn!(
                id,
                method,
                path,
                status,
                milliseconds = elapsed_ms(),
                "request completed"
            );
        } else {
            tracing::debug!(status, milliseconds = elapsed_ms(), "request completed");
        }
        // Record the status on the span only now, so that the log line above does not show it twice.
        self.span.record("status", i64::from(status));
        Ok(response)
    }
}
