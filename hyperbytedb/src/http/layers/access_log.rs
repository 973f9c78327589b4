//! Logs one line for each request, in InfluxDB's format.
//!
//! The log wraps the service of a port only if it is on, so it costs nothing otherwise. It is outside of all other
//! layers, and sees the request as the client sent it and the response as it is transferred. A line is complete when
//! the response body is dropped, whether it was sent or the client went away.

mod line;
mod redact;
mod writer;

use std::convert::Infallible;
use std::fs::OpenOptions;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use http_body_util::BodyExt;
use http_server::layers::RequestClass;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::{Request, Response};
use tower::{BoxError, Service};

use self::line::{RequestFields, ResponseFields};
use self::writer::LogWriter;
use crate::http::route_table::request_class;
use crate::http::service::{BoxedBody, HttpService};

/// Sets the lines apart from those of the process log, as in InfluxDB.
const STANDARD_ERROR_PREFIX: &str = "[httpd] ";

/// An open access log.
pub struct AccessLog {
    writer: LogWriter,
    prefix: &'static str,
    status_filters: Vec<String>,
    logs_writes: bool,
}

impl AccessLog {
    /// Opens the log's file for appending, or uses standard error if there is no path.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn open(keys: &config::Logging) -> io::Result<Arc<Self>> {
        let (writer, prefix) = match keys.access_log_path.as_str() {
            "" => (LogWriter::start(io::stderr())?, STANDARD_ERROR_PREFIX),
            path => {
                let file = OpenOptions::new().create(true).append(true).open(path)?;
                (LogWriter::start(file)?, "")
            }
        };
        Ok(Arc::new(Self {
            writer,
            prefix,
            status_filters: keys.access_log_status_filters.clone(),
            logs_writes: keys.access_log_writes,
        }))
    }

    /// Returns a service that logs the requests of `inner`.
    #[must_use]
    pub fn wrap(self: &Arc<Self>, inner: HttpService) -> HttpService {
        let log = self.clone();
        HttpService::new(LoggedService { inner, log })
    }

    fn includes(&self, class: RequestClass, status: u16) -> bool {
        let is_included = match class {
            RequestClass::Write => self.logs_writes,
            // Replication is continuous and not a client's doing. Only its failures are of interest.
            RequestClass::Peer => status >= 400,
            RequestClass::Probe | RequestClass::Other => true,
        };
        let mut filters = self.status_filters.iter();
        is_included && (filters.len() == 0 || filters.any(|filter| matches_status(filter, status)))
    }
}

/// Compares a status with a filter of three characters, in which `x` stands for any digit.
fn matches_status(filter: &str, status: u16) -> bool {
    let digits = [status / 100, status / 10 % 10, status % 10];
    filter.bytes().zip(digits).all(|(expected, digit)| {
        expected.eq_ignore_ascii_case(&b'x') || u16::from(expected) == u16::from(b'0') + digit
    })
}

#[derive(Clone)]
struct LoggedService {
    inner: HttpService,
    log: Arc<AccessLog>,
}

impl Service<Request<Incoming>> for LoggedService {
    type Response = Response<BoxedBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<BoxedBody>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        let (head, body) = request.into_parts();
        let mut line = PendingLine {
            log: self.log.clone(),
            started: Instant::now(),
            class: request_class(head.uri.path(), &head.headers),
            request: RequestFields::new(&head, chrono::Local::now().fixed_offset()),
            response: ResponseFields::UNANSWERED,
        };
        let response = self.inner.call(Request::from_parts(head, body));
        Box::pin(async move {
            let response = response.await?;
            line.response = ResponseFields::new(&response);
            Ok(response.map(|body| LoggedBody { body, line }.boxed_unsync()))
        })
    }
}

/// A line that is logged when it is dropped.
struct PendingLine {
    log: Arc<AccessLog>,
    started: Instant,
    class: RequestClass,
    request: RequestFields,
    response: ResponseFields,
}

impl Drop for PendingLine {
    fn drop(&mut self) {
        if self.log.includes(self.class, self.response.status) {
            let elapsed = self.started.elapsed();
            let line = line::format(self.log.prefix, &self.request, &self.response, elapsed);
            self.log.writer.append(&line);
        }
    }
}

/// Counts the bytes of a body.
struct LoggedBody {
    body: BoxedBody,
    line: PendingLine,
}

impl Body for LoggedBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.line.response.bytes += frame.data_ref().map_or(0, Bytes::len);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
