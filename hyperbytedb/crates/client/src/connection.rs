//! The connection of commands to a running node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use certificates::{ClientFiles, Content, TlsError};
use clap::Args;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, RETRY_AFTER};
use hyper::{Method, Request, Response};
use observability::secrets::redact_url;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use serde_json::Value;
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use url::Url;

use super::server_url::parse_database_url;

const ANSWER_BYTES_MAX: usize = 256 << 20;
/// The longest pause within a response.
const SILENCE: Duration = Duration::from_secs(120);

/// The node that a command connects to, and the credentials.
#[derive(Debug, Clone, Args)]
pub struct Connection {
    /// URL of the node, or its HOST:PORT
    #[arg(
        long,
        global = true,
        env = "HYPERBYTEDB_URL",
        hide_env_values = true,
        default_value = "http://127.0.0.1:8086",
value_parser = parse_database_url
    )]
    url: Url,
    /// User name, if the node requires authentication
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
    /// Headers of every request
    #[arg(skip)]
    headers: Vec<(&'static str, &'static str)>,
    #[arg(skip)]
    server: ServerKind,
}

/// The kind of server at the other end. Each has its own options for credentials, which errors must name.
#[derive(Debug, Clone, Copy, Default)]
enum ServerKind {
    #[default]
    Node,
    InfluxDb,
}

/// Returns true for the statuses with which a server rejects a request's credentials or privileges.
#[must_use]
pub fn is_access_denied(status: u16) -> bool {
    matches!(status, 401 | 403)
}

/// A failed request.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    #[error("{url} does not answer: {message}")]
    Unreachable { url: String, message: String },
    /// The request was rejected; holds the node's message.
    #[error("{0}")]
    Refused(String),
    /// The data of the nodes differs.
    #[error("{0}")]
    Different(String),
    /// The contents of some nodes are unknown.
    #[error("{0}")]
    NotCompared(String),
}

/// Encodes a value for a URL or a form.
#[must_use]
pub fn encode_parameter(value: &str) -> String {
    url::form_urlencoded::byte_serialize(value.as_bytes()).collect()
}

/// An HTTP response whose body has not been read yet.
pub struct Reply {
    pub status: u16,
    /// The number of seconds after which to retry, if the response contains it.
    pub retry_after: Option<u64>,
    /// The number of lines in a write that were not stored, if the node has counted them.
    pub refused: Option<u64>,
    pub body: Incoming,
}

/// Sends requests to a node one after another, and reuses the connection while it is open.
pub struct Session {
    connection: Connection,
    runtime: Runtime,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Session {
    fn unreachable(&self, message: impl ToString) -> ConnectionError {
        self.connection.unreachable(message)
    }

    /// The error for a response with a failure status; see [`Connection::refusal`].
    #[must_use]
    pub fn refusal(&self, status: u16, message: &str) -> ConnectionError {
        self.connection.refusal(status, message)
    }

    /// Sends a request and waits for the head of the response.
    ///
    /// # Errors
    /// When the response does not arrive in time.
    pub fn send(
        &mut self,
        method: Method,
        path: &str,
        kind: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Reply, ConnectionError> {
        let headers = [(CONTENT_TYPE.to_string(), kind.to_string())];
        let answer = self.exchange(method, path, &headers, body, limit)?;
        let number = |name: &str| answer.headers().get(name)?.to_str().ok()?.parse().ok();
        Ok(Reply {
            status: answer.status().as_u16(),
            retry_after: number(RETRY_AFTER.as_str()),
            refused: number("x-hyperbytedb-refused"),
            body: answer.into_body(),
        })
    }

    /// Sends a request with custom headers and waits for the head of the response.
    ///
    /// # Errors
    /// When the response does not arrive in time.
    pub fn exchange(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(String, String)],
        body: Bytes,
        limit: Duration,
    ) -> Result<Response<Incoming>, ConnectionError> {
        let request = self.connection.request(method, path, headers, body);
        let request = request.map_err(|message| self.unreachable(message))?;
        let held = self.sender.take().filter(|sender| !sender.is_closed());
        let connection = &self.connection;
        let answering = async {
            let mut sender = match held {
                Some(sender) => sender,
                None => connection.open().await?,
            };
            let ready = sender.ready().await;
            ready.map_err(|error| error.to_string())?;
            let answer = sender.send_request(request).await;
            Ok::<_, String>((answer.map_err(|error| error.to_string())?, sender))
        };
        let answer = self
            .runtime
            .block_on(async { timeout(limit, answering).await });
        let (answer, sender) = answer
            .map_err(|_| self.unreachable(format!("no response within {} s", limit.as_secs())))?
            .map_err(|message| self.unreachable(message))?;
        self.sender = Some(sender);
        Ok(answer)
    }

    /// Executes the statements in a form and returns the response, which may contain errors. Waits for its head for up
    /// to `limit`.
    ///
    /// # Errors
    /// When the node does not respond in time, or rejects the request.
    pub fn query(&mut self, form: String, limit: Duration) -> Result<Vec<u8>, ConnectionError> {
        let kind = "application/x-www-form-urlencoded";
        let reply = self.send(Method::POST, "/query", kind, form.into(), limit)?;
        let body = self.accepted(reply)?;
        self.read_whole(body)
    }

    /// Passes the bytes of a response to `take` as they arrive.
    ///
    /// # Errors
    /// When the response is incomplete, and the errors of `take`.
    pub fn read(
        &mut self,
        mut body: Incoming,
        take: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ConnectionError> {
        loop {
            let next = async { timeout(SILENCE, body.frame()).await };
            let frame = match self.runtime.block_on(next) {
                Ok(None) => return Ok(()),
                Ok(Some(frame)) => frame.map_err(|error| self.unreachable(error))?,
                Err(_) => return Err(self.unreachable("timed out while reading the response")),
            };
            if let Some(bytes) = frame.data_ref() {
                take(bytes).map_err(|error| ConnectionError::Refused(error.to_string()))?;
            }
        }
    }

    /// Reads a whole response.
    ///
    /// # Errors
    /// When the response is incomplete or too long.
    pub fn read_whole(&mut self, body: Incoming) -> Result<Vec<u8>, ConnectionError> {
        let mut whole = Vec::new();
        self.read(body, &mut |bytes| {
            whole.extend_from_slice(bytes);
            match whole.len() <= ANSWER_BYTES_MAX {
                true => Ok(()),
                false => Err(std::io::Error::other("the response is too large")),
            }
        })?;
        Ok(whole)
    }

    /// Returns the body of a successful response.
    ///
    /// # Errors
    /// When the response reports an error, with the node's message.
    pub fn accepted(&mut self, reply: Reply) -> Result<Incoming, ConnectionError> {
        if (200..300).contains(&reply.status) {
            return Ok(reply.body);
        }
        let answer = self.read_whole(reply.body)?;
        let value: Option<Value> = serde_json::from_slice(&answer).ok();
        let told = value.and_then(|value| value["error"].as_str().map(str::to_string));
        let text = || String::from_utf8_lossy(&answer).trim().to_string();
        Err(self.refusal(reply.status, &told.unwrap_or_else(text)))
    }
}

impl Connection {
    /// A connection without credentials to a node whose certificate is in a file.
    ///
    /// # Errors
    /// When the URL is invalid.
    pub fn to(url: &str, certificate: Option<String>) -> Result<Self, ConnectionError> {
        let url = parse_database_url(url).map_err(|error| {
            ConnectionError::Refused(format!("{} is not a URL: {error}", redact_url(url)))
        })?;
        Ok(Self {
            url,
            user: None,
            password: None,
            password_file: None,
            unix_socket: None,
            ca: certificate.map(PathBuf::from),
            headers: Vec::new(),
            server: ServerKind::Node,
        })
    }

    /// The same connection, with the files and the error texts of an [`InfluxLogin`](crate::influx_login::InfluxLogin).
    pub(crate) fn for_influxdb(self, password_file: Option<PathBuf>, ca: Option<PathBuf>) -> Self {
        Self {
            password_file,
            ca,
            server: ServerKind::InfluxDb,
            ..self
        }
    }

    /// The same connection to another URL.
    #[must_use]
    pub fn at(mut self, url: Url) -> Self {
        self.url = url;
        self
    }

    /// The same connection with other credentials, if there are any.
    #[must_use]
    pub fn as_user(mut self, user: Option<String>, password: Option<String>) -> Self {
        self.user = user.or(self.user);
        self.password = password.or(self.password);
        self
    }

    /// The URL without credentials.
    #[must_use]
    pub fn name(&self) -> String {
        let mut url = self.url.clone();
        // Removing them fails for a URL without a host.
        let _unchanged = url.set_username("").and_then(|()| url.set_password(None));
        redact_url(url.as_str())
    }

    /// Adds a header to every request.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &'static str) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Starts a session with the node.
    ///
    /// # Errors
    /// When this process lacks resources for it, or the password file cannot be read.
    pub fn session(&self) -> Result<Session, ConnectionError> {
        let mut connection = self.clone();
        if let Some(path) = connection.password_file.take() {
            let text = std::fs::read_to_string(&path);
            let text = text.map_err(|error| {
                ConnectionError::Refused(format!("{}: {error}", path.display()))
            })?;
            connection.password = Some(text.trim_end_matches(['\r', '\n']).to_string());
        }
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| self.unreachable(error))?;
        Ok(Session {
            connection,
            runtime,
            sender: None,
        })
    }

    /// Sends a request, with a JSON body if there is one, and returns the JSON response. Waits for up to `limit`.
    ///
    /// # Errors
    /// When the node does not respond in time, or rejects the request.
    pub fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Value, ConnectionError> {
        let mut session = self.session()?;
        let body = body.map(Value::to_string).unwrap_or_default();
        let reply = session.send(method, path, "application/json", body.into(), limit)?;
        let body = session.accepted(reply)?;
        let answer = session.read_whole(body)?;
        Ok(serde_json::from_slice(&answer).unwrap_or(Value::Null))
    }

    /// The error of a server that does not answer.
    #[must_use]
    pub fn unreachable(&self, message: impl ToString) -> ConnectionError {
        ConnectionError::Unreachable {
            url: self.name(),
            message: message.to_string(),
        }
    }

    /// The error for a response with a failure status. If access was denied, it names the server and the options that
    /// supply its credentials, because a command may talk to two servers.
    #[must_use]
    pub fn refusal(&self, status: u16, message: &str) -> ConnectionError {
        if !is_access_denied(status) {
            return ConnectionError::Refused(format!("{status}: {message}"));
        }
        let (server, prefix, variable) = match self.server {
            ServerKind::Node => ("the node", "--", "HYPERBYTEDB_PASSWORD"),
            ServerKind::InfluxDb => ("InfluxDB", "--from-", "INFLUX_PASSWORD"),
        };
        let user = match status {
            401 => "a user",
            _ => "a user who has that privilege",
        };
        ConnectionError::Refused(format!(
            "{server} at {} rejected the request ({status}: {message}); specify {user} with {prefix}user, and pass the \
             password in {variable} or with {prefix}password-file",
            self.name()
        ))
    }

    /// The credentials from the options, otherwise those from the URL.
    fn credentials(&self) -> Option<(String, String)> {
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let password = self.password.clone();
        match (&self.user, self.url.username()) {
            (Some(user), _) => Some((user.clone(), password.unwrap_or_default())),
            (None, "") => None,
            (None, user) => {
                let given = password.or_else(|| self.url.password().map(decoded));
                Some((decoded(user), given.unwrap_or_default()))
            }
        }
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(String, String)],
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, String> {
        let (host, port) = http_client::address_of(&self.url)?;
        // Behind a proxy, the node's routes may start with a prefix.
        let path = format!("{}{path}", self.url.path().trim_end_matches('/'));
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, format!("{host}:{port}"));
        for (name, value) in headers {
            request = request.header(name, value);
        }
        if let Some((user, password)) = self.credentials() {
            let credentials = BASE64_STANDARD.encode(format!("{user}:{password}"));
            request = request.header(AUTHORIZATION, format!("Basic {credentials}"));
        }
        for (name, value) in &self.headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body));
        request.map_err(|error| error.to_string())
    }

    async fn open(&self) -> Result<SendRequest<Full<Bytes>>, String> {
        let Some(path) = &self.unix_socket else {
            let tls = match self.url.scheme() {
                "https" => Some(self.tls().map_err(|error| error.to_string())?),
                _ => None,
            };
            return http_client::connect(&self.url, tls).await;
        };
        let opening = async {
            let stream = UnixStream::connect(path).await;
            let stream = stream.map_err(|error| format!("{}: {error}", path.display()))?;
            http_client::handshake(stream).await
        };
        timeout(http_client::CONNECT_TIMEOUT, opening)
            .await
            .map_err(|_| "connection timed out")?
    }

    fn tls(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let files = ClientFiles {
            authorities: self.ca.clone(),
        };
        let content = Content::read(&files.paths())?;
        files.config(&content, None).map(Arc::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_may_have_credentials_and_a_path_and_errors_show_neither_password() {
        let connection = Connection::to("http://a%40b:p%3Aw@proxy:80/influx/", None).unwrap();
        let request = connection.request(Method::GET, "/ping", &[], Bytes::new());
        let request = request.unwrap();
        assert_eq!(request.uri(), "/influx/ping");
        let credentials = BASE64_STANDARD.encode("a@b:p:w");
        let sent = request.headers()[AUTHORIZATION].to_str().unwrap();
        assert_eq!(sent, format!("Basic {credentials}"));
        let told = connection.unreachable("gone").to_string();
        assert_eq!(told, "http://proxy/influx/ does not answer: gone");
    }
}
