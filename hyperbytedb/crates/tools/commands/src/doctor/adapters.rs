//! Adapters that give the comparison access to the servers, the clock and the terminal.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use client::connection::{Connection, ConnectionError, HttpSession};
use client::output::{CommandError, format_count, warn};
use doctor::examine::{
    DOCTOR_USER_AGENT, Environment, MAX_RESPONSE_BYTES, RequestFailure, Server, Stage,
};
use doctor::request::{Request, Response};
use hyper::Method;
use hyper::header::USER_AGENT;

/// The timeout for the response headers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// A server that is queried over HTTP.
pub struct HttpServer {
    connection: Connection,
    session: HttpSession,
}

impl HttpServer {
    /// Prepares a connection, which the first request opens.
    ///
    /// # Errors
    /// When the async runtime cannot be created, or a password file cannot be read.
    pub fn new(connection: &Connection) -> Result<Self, ConnectionError> {
        Ok(Self {
            session: connection.session()?,
            connection: connection.clone(),
        })
    }

    fn send_request(&mut self, request: &Request) -> Result<Option<Response>, ConnectionError> {
        let method = Method::from_bytes(request.method.as_bytes());
        let method = method.map_err(|error| ConnectionError::Rejected(error.to_string()))?;
        let mut headers = request.headers.clone();
        if request.header(USER_AGENT.as_str()).is_empty() {
            headers.push((USER_AGENT.to_string(), DOCTOR_USER_AGENT.to_string()));
        }

        let started_at = Instant::now();
        let body = request.body.clone().into();
        let response = self.session.send_with_headers(
            method,
            &request.target,
            &headers,
            body,
            RESPONSE_TIMEOUT,
        )?;

        let (head, content) = response.into_parts();
        let mut body = Vec::new();
        let read_result = self.session.read_body(content, &mut |bytes| {
            body.extend_from_slice(bytes);
            if body.len() <= MAX_RESPONSE_BYTES {
                Ok(())
            } else {
                Err(std::io::Error::other("the response is too large"))
            }
        });
        if body.len() > MAX_RESPONSE_BYTES {
            // The connection still has unread data, so it cannot be reused.
            self.session = self.connection.session()?;
            return Ok(None);
        }
        read_result?;

        let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        let headers = head.headers.iter();
        Ok(Some(Response {
            status: head.status.as_u16(),
            headers: headers
                .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
                .collect(),
            body,
            elapsed: started_at.elapsed(),
        }))
    }
}

impl Server for HttpServer {
    fn send(&mut self, request: &Request) -> Result<Response, RequestFailure> {
        match self.send_request(request) {
            Ok(response) => response.ok_or(RequestFailure::ResponseTooLarge),
            // The caller adds the URL to the message.
            Err(
                ConnectionError::Unreachable { message, .. }
                | ConnectionError::WrongServer { message, .. },
            ) => Err(RequestFailure::NoResponse(message)),
            Err(error) => Err(RequestFailure::NoResponse(error.to_string())),
        }
    }
}

/// The system clock, the terminal and Ctrl-C handling.
pub struct TerminalEnvironment {
    is_cancelled: Arc<AtomicBool>,
    is_terminal: bool,
}

impl TerminalEnvironment {
    /// With `needs_cleanup`, Ctrl-C stops the comparison instead of killing the process.
    ///
    /// # Errors
    /// When the async runtime cannot be created.
    pub fn new(needs_cleanup: bool) -> Result<Self, CommandError> {
        let is_cancelled = Arc::new(AtomicBool::new(false));
        if needs_cleanup {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let flag = Arc::clone(&is_cancelled);
            thread::spawn(move || {
                let signal = runtime.block_on(tokio::signal::ctrl_c());
                if signal.is_ok() {
                    flag.store(true, Ordering::Relaxed);
                    warn("stopping; the temporary databases are being dropped");
                }
            });
        }
        Ok(Self {
            is_cancelled,
            is_terminal: std::io::stderr().is_terminal(),
        })
    }
}

impl Environment for TerminalEnvironment {
    fn now(&self) -> i64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
    }

    fn sleep(&mut self, duration: Duration) {
        thread::sleep(duration);
    }

    fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn report_progress(&mut self, stage: Stage, request_count: usize) {
        if self.is_terminal {
            let requests = format_count(request_count as u64, "request");
            warn(&format!("{}: {requests}", stage.name()));
        }
    }
}
