//! The HTTP connection through which commands talk to a running node.

mod credentials;
mod not_found;
mod streaming;
mod tls;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use clap::Args;
use http_body_util::{BodyExt, Full};
use http_common::client::{self as http_client, HttpClientError};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER, SET_COOKIE};
use hyper::{HeaderMap, Method, Request, Response, StatusCode};
use observability::secrets::redact_url;
use plumbing::shell::shell_quote;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use url::Url;

pub use self::credentials::{FIRST_ADMIN_ADVICE, is_destructive};
pub use self::not_found::is_from_node;
pub use self::streaming::{StreamingError, StreamingRequest};
use super::body_limit::{TOO_LARGE, proxy_limit_message};
use super::failure::{CHECKS_FAILURE_LINE_HEADER, CODE_HEADER, FailureCode};
use super::retry::{RepeatableRequest, Repetition, WholeResponse};
use super::rows::QueryResponse;
use super::server_url::{DEFAULT_URL, parse_database_url};

pub const FORM_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The maximum wait for the next chunk of a response.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const URL_ADVICE: &str = "check the address, and any proxy in front of the server";
/// The token of a client of 2.x that has none. Without authentication, any token gets the answers of 2.x.
pub const PLACEHOLDER_TOKEN: &str = "none";

/// The node that a command connects to, and the credentials.
#[derive(Debug, Clone, Args)]
pub struct Connection {
    /// URL of the node, or its HOST:PORT. An address saved by `hyperbytedb login` replaces the default
    #[arg(
        long,
        global = true,
        env = "HYPERBYTEDB_URL",
        hide_env_values = true,
        default_value = DEFAULT_URL,
        value_parser = parse_database_url
    )]
    url: Url,
    /// User name, if the node requires authentication. On a terminal, a missing password is asked for
    #[arg(long, global = true)]
    user: Option<String>,
    /// Password of the user. Prefer the environment variable: other users can see command lines
    #[arg(
        long,
        global = true,
        env = "HYPERBYTEDB_PASSWORD",
        hide = true,
        hide_env_values = true
    )]
    password: Option<String>,
    /// File that contains the password
    #[arg(long, global = true)]
    password_file: Option<PathBuf>,
    /// Connect through this Unix socket; the URL still sets the host name
    #[arg(long, global = true)]
    unix_socket: Option<PathBuf>,
    /// PEM file with the node's CA or its own certificate (default: the system's trusted CAs)
    #[arg(long, global = true)]
    ca: Option<PathBuf>,
    /// The certificate in the file of --config, which is trusted along with the system's CAs
    #[arg(long, global = true, hide = true)]
    configured_certificate: Option<PathBuf>,
    /// Headers of every request
    #[arg(skip)]
    headers: Vec<(String, String)>,
    /// A header that takes the place of the user and the password
    #[arg(skip)]
    credential_header: Option<(&'static str, String)>,
    #[arg(skip)]
    server: ServerKind,
    #[arg(skip)]
    accepts_any_certificate: bool,
    #[arg(skip)]
    ignores_stored_login: bool,
    /// Once this is set, no request is sent or repeated
    #[arg(skip)]
    is_cancelled: Arc<AtomicBool>,
}

/// The kind of server at the other end. It determines which login options an error message names.
#[derive(Debug, Clone, Copy, Default)]
enum ServerKind {
    #[default]
    Node,
    InfluxDb,
    /// A node, reached by a command that has its own way to log in. Holds the advice on it.
    NodeWithAdvice(&'static str),
    /// A server that is no database, and to which the connection options do not apply.
    Other,
}

/// Returns true for the statuses with which a server rejects a request's credentials or privileges.
#[must_use]
pub fn is_access_denied(status: u16) -> bool {
    matches!(status, 401 | 403)
}

/// A failed request.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    #[error("{url} does not respond: {message}")]
    Unreachable { url: String, message: String },
    /// Something else has answered, such as a proxy with its maintenance page.
    #[error("{url} does not respond as expected: {message}")]
    WrongServer { url: String, message: String },
    /// The server's certificate was refused.
    #[error("{0}")]
    Untrusted(String),
    /// The request was rejected; holds the node's message.
    #[error("{0}")]
    Rejected(String),
    /// The data of the nodes differs.
    #[error("{0}")]
    DataMismatch(String),
    /// Some nodes could not be compared.
    #[error("{0}")]
    NotCompared(String),
    #[error("the request was cancelled")]
    Cancelled,
}

/// Encodes a value for a URL or a form.
#[must_use]
pub fn encode_parameter(value: &str) -> String {
    url::form_urlencoded::byte_serialize(value.as_bytes()).collect()
}

/// An HTTP response whose body has not been read yet.
pub struct HttpResponse {
    pub status: u16,
    /// The number of seconds after which to retry, if the response contains it.
    pub retry_after: Option<u64>,
    pub headers: HeaderMap,
    /// Why a write or a statement has failed, if the node has said so.
    pub code: Option<FailureCode>,
    pub body: Incoming,
}

/// Sends requests to a node one after another, and reuses the connection while it is open.
pub struct HttpSession {
    connection: Connection,
    runtime: Runtime,
    sender: Option<SendRequest<Full<Bytes>>>,
    /// Whether the last request has got a connection, and so may have reached the server.
    has_connected: bool,
}

impl HttpSession {
    fn unreachable_error(&self, message: impl ToString) -> ConnectionError {
        self.connection.unreachable_error(message)
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.connection.is_cancelled.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The error for a response with a failure status; see [`Connection::rejection_error`].
    #[must_use]
    pub fn rejection_error(&self, status: u16, message: &str) -> ConnectionError {
        self.connection.rejection_error(status, message)
    }

    pub(crate) fn rejection_for_body(
        &self,
        status: u16,
        code: Option<FailureCode>,
        body: &[u8],
    ) -> ConnectionError {
        let message =
            proxy_limit_message(status, code, body).unwrap_or_else(|| error_message(body));
        self.rejection_error(status, &message)
    }

    pub(crate) fn has_connected(&self) -> bool {
        self.has_connected
    }

    /// Makes the next request open a new connection.
    pub(crate) fn disconnect(&mut self) {
        self.sender = None;
    }

    /// Sends a request once, and waits for the response headers. [`crate::retry`] has the methods that repeat it.
    ///
    /// # Errors
    /// When the response does not arrive in time, or is a web page.
    pub fn send(
        &mut self,
        method: Method,
        path: &str,
        content_type: &str,
        body: Bytes,
        time_limit: Duration,
    ) -> Result<HttpResponse, ConnectionError> {
        let request =
            RepeatableRequest::safe(method, path, time_limit).with_body(content_type, body);
        self.send_once(&request, time_limit)
    }

    pub(crate) fn send_once(
        &mut self,
        request: &RepeatableRequest<'_>,
        time_limit: Duration,
    ) -> Result<HttpResponse, ConnectionError> {
        let mut headers = vec![
            (CONTENT_TYPE.to_string(), request.content_type.to_string()),
            // Subcommands act on whole results, so `query.max_row_limit` must not shorten them.
            ("x-hyperbytedb-all-rows".to_string(), "1".to_string()),
            (CHECKS_FAILURE_LINE_HEADER.to_string(), "1".to_string()),
        ];
        headers.extend(
            request
                .flag
                .map(|name| (name.to_string(), "true".to_string())),
        );

        let (method, body) = (request.method.clone(), request.body.clone());
        let response = self.send_with_headers(method, request.path, &headers, body, time_limit)?;
        let numeric_header = |name: &str| response.headers().get(name)?.to_str().ok()?.parse().ok();
        let code = response.headers().get(CODE_HEADER);
        Ok(HttpResponse {
            status: response.status().as_u16(),
            retry_after: numeric_header(RETRY_AFTER.as_str()),
            headers: response.headers().clone(),
            code: code.map(|code| FailureCode::parse(code.as_bytes())),
            body: response.into_body(),
        })
    }

    /// Sends a request with custom headers and waits for the response headers.
    ///
    /// # Errors
    /// When the response does not arrive in time, or is a web page.
    pub fn send_with_headers(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(String, String)],
        body: Bytes,
        time_limit: Duration,
    ) -> Result<Response<Incoming>, ConnectionError> {
        self.has_connected = false;
        let request = self.connection.build_request(method, path, headers, body);
        let request = request.map_err(|error| self.unreachable_error(error))?;
        let cached_sender = self.sender.take().filter(|sender| !sender.is_closed());
        let connection = &self.connection;
        let has_connected = &mut self.has_connected;
        let round_trip = async {
            let mut sender = match cached_sender {
                Some(sender) => sender,
                None => connection.open().await?,
            };
            let ready = sender.ready().await;
            ready.map_err(|error| connection.unreachable_error(error))?;
            *has_connected = true;
            let response = sender.send_request(request).await;
            let response = response.map_err(|error| connection.unreachable_error(error))?;
            Ok::<_, ConnectionError>((response, sender))
        };
        let response = self
            .runtime
            .block_on(async { timeout(time_limit, round_trip).await });
        let (response, sender) = response.map_err(|_| {
            self.unreachable_error(format!("no response within {} s", time_limit.as_secs()))
        })??;
        self.connection.refuse_web_page(&response)?;

        // A server may close a connection whose request it has not read.
        if response.status() != TOO_LARGE {
            self.sender = Some(sender);
        }
        Ok(response)
    }

    /// Posts a URL-encoded form to `/query` and returns the response, which may contain errors. Waits up to
    /// `time_limit` for the response headers.
    ///
    /// # Errors
    /// When the node does not respond in time, or rejects the request.
    pub fn query(
        &mut self,
        form: String,
        time_limit: Duration,
        repetition: Repetition,
    ) -> Result<QueryResponse, ConnectionError> {
        let response = self.send_query(form, time_limit, repetition)?;
        self.decode_query_response(response)
    }

    /// Decodes the response to [`HttpSession::send_query`].
    ///
    /// # Errors
    /// When it has a failure status, or is not the JSON of `/query`.
    pub fn decode_query_response(
        &self,
        response: WholeResponse,
    ) -> Result<QueryResponse, ConnectionError> {
        QueryResponse::decode(self.check_whole(response)?)
            .ok_or_else(|| self.connection.unexpected_response_error("a query result"))
    }

    /// As [`HttpSession::query`], but returns a response of any status.
    ///
    /// # Errors
    /// When the response does not arrive in time.
    pub fn send_query(
        &mut self,
        form: String,
        time_limit: Duration,
        repetition: Repetition,
    ) -> Result<WholeResponse, ConnectionError> {
        let request = RepeatableRequest::safe(Method::POST, "/query", time_limit)
            .with_body(FORM_CONTENT_TYPE, form.into())
            .with_repetition(repetition);
        self.fetch(&request)
    }

    /// Passes the bytes of a response to `on_chunk` as they arrive.
    ///
    /// # Errors
    /// When the response is incomplete, or `on_chunk` fails.
    pub fn read_body(
        &mut self,
        body: Incoming,
        on_chunk: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ConnectionError> {
        self.read_body_within(body, READ_TIMEOUT, on_chunk)
    }

    /// As [`HttpSession::read_body`], but waits at most `time_limit` for each chunk.
    ///
    /// # Errors
    /// When the response is incomplete, or `on_chunk` fails.
    pub fn read_body_within(
        &mut self,
        mut body: Incoming,
        time_limit: Duration,
        on_chunk: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ConnectionError> {
        loop {
            let next = async { timeout(time_limit, body.frame()).await };
            let frame = match self.runtime.block_on(next) {
                Ok(None) => return Ok(()),
                Ok(Some(frame)) => frame.map_err(|error| self.unreachable_error(error))?,
                Err(_) => {
                    return Err(self.unreachable_error("timed out while reading the response"));
                }
            };
            if let Some(bytes) = frame.data_ref() {
                on_chunk(bytes).map_err(|error| ConnectionError::Rejected(error.to_string()))?;
            }
        }
    }

    /// Reads a whole response.
    ///
    /// # Errors
    /// When the response is incomplete or too long.
    pub fn read_to_end(&mut self, body: Incoming) -> Result<Vec<u8>, ConnectionError> {
        let mut buffer = Vec::new();
        self.read_body(body, &mut |bytes| {
            buffer.extend_from_slice(bytes);
            if buffer.len() <= MAX_RESPONSE_BYTES {
                Ok(())
            } else {
                Err(std::io::Error::other("the response is too large"))
            }
        })?;
        Ok(buffer)
    }

    /// Returns the body of a successful response.
    ///
    /// # Errors
    /// When the response reports an error, with the node's message.
    pub fn check_status(&mut self, response: HttpResponse) -> Result<Incoming, ConnectionError> {
        if (200..300).contains(&response.status) {
            return Ok(response.body);
        }
        Err(self.read_rejection(response))
    }

    /// The error for a response with a failure status, with the node's message.
    pub fn read_rejection(&mut self, response: HttpResponse) -> ConnectionError {
        match self.read_to_end(response.body) {
            Ok(body) => self.rejection_for_body(response.status, response.code, &body),
            Err(error) => error,
        }
    }
}

/// The header `Content-Type`, in lower case and without spaces. Empty if there is none.
#[must_use]
pub fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    String::from_utf8_lossy(value.unwrap_or_default())
        .to_ascii_lowercase()
        .replace(' ', "")
}

/// The message in the body of a failure response, in the form of InfluxDB 1.x or 2.x.
pub(crate) fn error_message(body: &[u8]) -> String {
    let value: Option<Value> = serde_json::from_slice(body).ok();
    let message = value.and_then(|value| {
        let message = value["error"].as_str().or(value["message"].as_str());
        message.map(str::to_string)
    });
    message.unwrap_or_else(|| String::from_utf8_lossy(body).trim().to_string())
}

impl Connection {
    /// Creates a connection without credentials. `certificate` is the path of a certificate to trust.
    ///
    /// # Errors
    /// When the URL is invalid.
    pub fn from_url(url: &str, certificate: Option<String>) -> Result<Self, ConnectionError> {
        let url = parse_database_url(url).map_err(|error| {
            ConnectionError::Rejected(format!("{} is not a URL: {error}", redact_url(url)))
        })?;
        Ok(Self {
            url,
            user: None,
            password: None,
            password_file: None,
            unix_socket: None,
            ca: certificate.map(PathBuf::from),
            configured_certificate: None,
            headers: Vec::new(),
            credential_header: None,
            server: ServerKind::Node,
            accepts_any_certificate: false,
            ignores_stored_login: false,
            is_cancelled: Arc::default(),
        })
    }

    /// Turns this into a connection to an InfluxDB, which uses the password file, CA file and error messages of an
    /// [`InfluxLogin`](crate::influx_login::InfluxLogin).
    pub(crate) fn for_influxdb(self, password_file: Option<PathBuf>, ca: Option<PathBuf>) -> Self {
        Self {
            password_file,
            ca,
            server: ServerKind::InfluxDb,
            ..self
        }
    }

    /// Turns this into a connection to a server that is no database, so that errors do not advise `--ca`.
    #[must_use]
    pub fn for_other_server(mut self) -> Self {
        self.server = ServerKind::Other;
        self
    }

    /// Trusts the configured node's certificate along with the system's CAs, unless there is a CA file.
    #[must_use]
    pub fn with_configured_certificate(mut self, path: Option<String>) -> Self {
        self.configured_certificate = path.map(PathBuf::from);
        self
    }

    /// The same connection to another URL.
    #[must_use]
    pub fn with_url(mut self, url: Url) -> Self {
        self.url = url;
        self
    }

    /// Overrides the user and the password. `None` keeps the current value.
    #[must_use]
    pub fn with_credentials(mut self, user: Option<String>, password: Option<String>) -> Self {
        self.user = user.or(self.user);
        self.password = password.or(self.password);
        self
    }

    /// Replaces the credentials, including those from a password file.
    #[must_use]
    pub fn with_login(mut self, user: String, password: String) -> Self {
        self.password_file = None;
        self.with_credentials(Some(user), Some(password))
    }

    /// Replaces the credentials with a token of InfluxDB 2.x.
    #[must_use]
    pub fn with_token(mut self, token: &str) -> Self {
        self.credential_header = Some(("authorization", format!("Token {token}")));
        self
    }

    /// A connection that gets the answers of InfluxDB 2.x below `/api/v2/`, where a password gets those of 1.x. It may
    /// have no rights on other routes.
    ///
    /// # Errors
    /// When the node does not respond, or rejects the credentials.
    pub fn to_v2_client(&self, time_limit: Duration) -> Result<Self, ConnectionError> {
        let state = self.request_json(Method::GET, "/api/v1/session", None, time_limit)?;
        if state["authentication"] == false {
            return Ok(self.clone().with_token(PLACEHOLDER_TOKEN));
        }
        let mut session = self.session()?;
        let sign_in = RepeatableRequest::safe(Method::POST, "/api/v2/signin", time_limit);
        let response = session.fetch(&sign_in)?;
        // A token that serves as the password opens no session, and needs none.
        let cookie = response.headers.get(SET_COOKIE);
        let cookie = cookie.and_then(|cookie| cookie.to_str().ok()?.split(';').next());
        let header = cookie.map(|cookie| ("cookie", cookie.to_string()));
        Ok(Self {
            credential_header: header.or_else(|| self.credential_header.clone()),
            ..self.clone()
        })
    }

    /// Replaces the advice on `--user` in the error for denied access.
    #[must_use]
    pub fn with_login_advice(mut self, advice: &'static str) -> Self {
        self.server = ServerKind::NodeWithAdvice(advice);
        self
    }

    /// Connects through a Unix socket, or with `None` to the URL's host.
    #[must_use]
    pub fn with_unix_socket(mut self, path: Option<PathBuf>) -> Self {
        self.unix_socket = path;
        self
    }

    /// Once the flag is set, requests fail instead of being sent or repeated.
    #[must_use]
    pub fn with_cancellation(mut self, is_cancelled: Arc<AtomicBool>) -> Self {
        self.is_cancelled = is_cancelled;
        self
    }

    #[must_use]
    pub fn unix_socket(&self) -> Option<&Path> {
        self.unix_socket.as_deref()
    }

    /// Turns the check of the server's identity off or on.
    #[must_use]
    pub fn accepting_any_certificate(mut self, accepts: bool) -> Self {
        self.accepts_any_certificate = accepts;
        self
    }

    #[must_use]
    pub fn uses_tls(&self) -> bool {
        self.url.scheme() == "https"
    }

    #[must_use]
    pub fn user(&self) -> Option<String> {
        self.credentials().map(|(user, _)| user)
    }

    /// The options, other than the URL and the password, with which another command connects in the same way.
    #[must_use]
    pub fn login_arguments(&self) -> Vec<String> {
        let paths = [
            ("password-file", &self.password_file),
            ("unix-socket", &self.unix_socket),
            ("ca", &self.ca),
        ];
        let paths = paths
            .into_iter()
            .filter_map(|(name, path)| Some(format!("--{name}={}", path.as_ref()?.display())));
        let user = self
            .given_credentials()
            .map(|(user, _)| format!("--user={user}"));
        user.into_iter().chain(paths).collect()
    }

    /// The options with which a command that is pasted into a shell reaches the same node in the same way.
    #[must_use]
    pub fn shell_options(&self) -> String {
        let mut words = vec!["--url".to_string(), shell_quote(&self.redacted_url())];
        words.extend(self.login_arguments().iter().map(|word| shell_quote(word)));
        words.join(" ")
    }

    /// The same connection for a command that may run in another directory.
    #[must_use]
    pub fn with_absolute_paths(&self) -> Self {
        let mut connection = self.clone();
        let paths = [
            &mut connection.password_file,
            &mut connection.unix_socket,
            &mut connection.ca,
        ];
        for path in paths.into_iter().flatten() {
            // Without a current directory, the path as it was given is the best there is.
            if let Ok(absolute) = std::path::absolute(&*path) {
                *path = absolute;
            }
        }
        connection
    }

    /// The URL without credentials.
    #[must_use]
    pub fn redacted_url(&self) -> String {
        let mut url = self.url.clone();
        // Removing the credentials fails if the URL has no host.
        let _ignored = url.set_username("").and_then(|()| url.set_password(None));
        redact_url(url.as_str())
    }

    /// Adds a header to every request.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_string(), value.to_string()));
        self
    }

    /// Starts a session with the node.
    ///
    /// # Errors
    /// When the async runtime cannot be created, or the password file cannot be read.
    pub fn session(&self) -> Result<HttpSession, ConnectionError> {
        let mut connection = self.clone();
        if let Some(path) = connection.password_file.take() {
            let text = std::fs::read_to_string(&path);
            let text = text.map_err(|error| {
                ConnectionError::Rejected(format!("{}: {error}", path.display()))
            })?;
            connection.password = Some(text.trim_end_matches(['\r', '\n']).to_string());
        }
        Ok(HttpSession {
            connection,
            runtime: self.build_runtime()?,
            sender: None,
            has_connected: false,
        })
    }

    fn build_runtime(&self) -> Result<Runtime, ConnectionError> {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| self.unreachable_error(error))
    }

    /// Sends a request, with a JSON body if there is one, and returns the JSON response, which is null if it is empty.
    /// Waits for up to `time_limit`. Only `GET` counts as safe to repeat.
    ///
    /// # Errors
    /// When the node does not respond in time, rejects the request, or sends something else than JSON.
    pub fn request_json(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        time_limit: Duration,
    ) -> Result<Value, ConnectionError> {
        let repetition = if method == Method::GET {
            Repetition::Safe
        } else {
            Repetition::Unsafe
        };
        self.request_json_with(repetition, method, path, body, time_limit)
    }

    /// As [`Connection::request_json`], but the caller says whether the request may be repeated.
    ///
    /// # Errors
    /// See [`Connection::request_json`].
    pub fn request_json_with(
        &self,
        repetition: Repetition,
        method: Method,
        path: &str,
        body: Option<&Value>,
        time_limit: Duration,
    ) -> Result<Value, ConnectionError> {
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = RepeatableRequest::safe(method, path, time_limit)
            .with_body("application/json", body.into())
            .with_repetition(repetition);

        let mut session = self.session()?;
        let response = session.fetch(&request)?;
        let response_body = session.check_whole(response)?;
        if response_body.is_empty() {
            return Ok(Value::Null);
        }

        serde_json::from_slice(&response_body).map_err(|_| self.unexpected_response_error("JSON"))
    }

    /// No route that commands use returns HTML, but a proxy's maintenance or login page often has the status 200. The
    /// header with the version is no test for a node, because a proxy may hide it.
    fn refuse_web_page(&self, response: &Response<Incoming>) -> Result<(), ConnectionError> {
        let is_page = response.status() == StatusCode::OK
            && content_type(response.headers()).starts_with("text/html");
        if is_page && !matches!(self.server, ServerKind::Other) {
            return Err(self.wrong_server_error(format!("it has sent a web page; {URL_ADVICE}")));
        }
        Ok(())
    }

    /// The error for a successful response that is not `expected`, such as "an export".
    #[must_use]
    pub fn unexpected_response_error(&self, expected: &str) -> ConnectionError {
        self.wrong_server_error(format!("the response is not {expected}; {URL_ADVICE}"))
    }

    fn wrong_server_error(&self, message: String) -> ConnectionError {
        ConnectionError::WrongServer {
            url: self.redacted_url(),
            message,
        }
    }

    /// The error for a server that does not respond.
    #[must_use]
    pub fn unreachable_error(&self, message: impl ToString) -> ConnectionError {
        ConnectionError::Unreachable {
            url: self.redacted_url(),
            message: message.to_string(),
        }
    }

    fn build_request(
        &self,
        method: Method,
        path: &str,
        headers: &[(String, String)],
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, HttpClientError> {
        let (host, port) = http_client::host_and_port(&self.url)?;
        // Behind a proxy, the node's routes may start with a prefix.
        let path = format!("{}{path}", self.url.path().trim_end_matches('/'));
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, format!("{host}:{port}"));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        if let Some((name, value)) = &self.credential_header {
            request = request.header(*name, value);
        } else if let Some((user, password)) = self.credentials() {
            let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
            request = request.header(AUTHORIZATION, format!("Basic {credentials}"));
        }
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        Ok(request.body(Full::new(body))?)
    }

    async fn open(&self) -> Result<SendRequest<Full<Bytes>>, ConnectionError> {
        let Some(path) = &self.unix_socket else {
            let tls = self.uses_tls().then(|| self.tls_config());
            let tls = tls
                .transpose()
                .map_err(|error| self.tls_config_error(&error))?;
            let sender = http_client::connect(&self.url, tls).await;
            return sender.map_err(|error| self.connect_error(&error));
        };
        let connect = async {
            let stream = UnixStream::connect(path).await;
            let stream = stream
                .map_err(|error| self.unreachable_error(format!("{}: {error}", path.display())))?;
            let sender = http_client::handshake(stream).await;
            sender.map_err(|error| self.unreachable_error(error))
        };
        timeout(http_client::CONNECT_TIMEOUT, connect)
            .await
            .map_err(|_| self.unreachable_error(HttpClientError::ConnectTimeout))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_path_and_credentials_are_sent_but_errors_omit_credentials() {
        let connection = Connection::from_url("http://a%40b:p%3Aw@proxy:80/influx/", None).unwrap();
        let request = connection.build_request(Method::GET, "/ping", &[], Bytes::new());
        let request = request.unwrap();
        assert_eq!(request.uri(), "/influx/ping");
        let credentials = BASE64_STANDARD.encode("a@b:p:w");
        let authorization = request.headers()[AUTHORIZATION].to_str().unwrap();
        assert_eq!(authorization, format!("Basic {credentials}"));
        let message = connection.unreachable_error("gone").to_string();
        assert_eq!(message, "http://proxy/influx/ does not respond: gone");
    }
}
