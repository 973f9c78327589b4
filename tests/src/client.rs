//! An HTTP client that accepts any certificate.

use std::io::Read;
use std::time::Duration;

use serde_json::Value;
use ureq::http::{HeaderMap, Request};
use ureq::tls::TlsConfig;
use ureq::{Agent, AsSendBody};

use crate::wait;

/// The largest response that is read.
const MAX_REPLY_BYTES: u64 = 1 << 30;

/// An HTTP client for one server. It reuses its connections.
#[derive(Debug, Clone)]
pub struct Client {
    agent: Agent,
    url: String,
}

/// A response from the server.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Client {
    /// A client for the server at `url`, which must not contain a path.
    #[must_use]
    pub fn new(url: &str) -> Self {
        Self::with_timeout(url, wait::DEADLINE)
    }

    /// As [`Client::new`], for requests that may take longer than usual.
    #[must_use]
    pub fn with_timeout(url: &str, timeout: Duration) -> Self {
        let tls = TlsConfig::builder()
            .disable_verification(true)
            .unversioned_rustls_crypto_provider(crate::https::crypto_provider());
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .tls_config(tls.build())
            .proxy(None)
            .timeout_global(Some(timeout))
            .build();
        Self {
            agent: config.new_agent(),
            url: url.to_string(),
        }
    }

    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Sends a request; `target` is the path with its query string.
    ///
    /// # Errors
    /// When there is no response.
    pub fn send(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: impl AsSendBody,
    ) -> Result<Reply, ureq::Error> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{target}", self.url));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = self.agent.run(request.body(body)?)?;
        let (parts, body) = response.into_parts();
        let mut bytes = Vec::new();
        let reader = body.into_with_config().limit(MAX_REPLY_BYTES).reader();
        { reader }.read_to_end(&mut bytes)?;
        Ok(Reply {
            status: parts.status.as_u16(),
            headers: parts.headers,
            body: bytes,
        })
    }

    /// Sends a GET request; panics if there is no response.
    #[must_use]
    pub fn get(&self, target: &str) -> Reply {
        self.send("GET", target, &[], ())
            .unwrap_or_else(|error| panic!("GET {target}: {error}"))
    }

    /// Writes line protocol with times in nanoseconds.
    ///
    /// # Errors
    /// When there is no response. The points may or may not be stored.
    pub fn try_write(&self, database: &str, lines: &str) -> Result<Reply, ureq::Error> {
        let target = format!("/write?db={}", url_encode(database));
        self.send("POST", &target, &[], lines)
    }

    /// Writes line protocol; panics unless the status is 204.
    pub fn write(&self, database: &str, lines: &str) {
        let reply = self
            .try_write(database, lines)
            .unwrap_or_else(|error| panic!("write: {error}"));
        assert_eq!(reply.status, 204, "write: {}", reply.text());
    }

    /// Executes statements, requesting nanosecond timestamps in the response.
    ///
    /// # Errors
    /// When there is no response.
    pub fn try_query(&self, database: &str, statements: &str) -> Result<Reply, ureq::Error> {
        let target = format!(
            "/query?db={}&epoch=ns&q={}",
            url_encode(database),
            url_encode(statements)
        );
        self.send("POST", &target, &[], ())
    }

    /// Executes statements and returns the response; panics if it contains an error.
    #[must_use]
    pub fn query(&self, database: &str, statements: &str) -> Value {
        let reply = self
            .try_query(database, statements)
            .unwrap_or_else(|error| panic!("{statements}: {error}"));
        let document = reply.json();
        let has_error = document["results"]
            .as_array()
            .is_none_or(|results| results.iter().any(|result| result.get("error").is_some()));
        assert!(
            reply.status == 200 && !has_error,
            "{statements}: {} {document}",
            reply.status
        );
        document
    }

    /// Executes a statement and discards its result; panics on an error.
    pub fn run(&self, statements: &str) {
        let _document = self.query("", statements);
    }

    /// Writes the memtables to files, and compacts nothing.
    pub fn flush(&self) {
        let body = serde_json::json!({"measurement": "no such measurement", "wait_secs": wait::DEADLINE.as_secs()}).to_string();
        let reply = self.send("POST", "/api/v1/compact", &[], body);
        let reply = reply.expect("a reply");
        assert_eq!(reply.status, 200, "{}", reply.text());
    }

    /// The error of a statement; panics if it succeeds.
    #[must_use]
    pub fn query_error(&self, database: &str, statement: &str) -> String {
        let reply = self.try_query(database, statement);
        let document = reply
            .unwrap_or_else(|error| panic!("{statement}: {error}"))
            .json();
        let error = document["results"][0]["error"].as_str();
        error
            .unwrap_or_else(|| panic!("{statement}: {document}"))
            .to_string()
    }

    /// A counter of `SHOW STATS`, summed over all rows of a module; panics if no row has it.
    #[must_use]
    pub fn statistic(&self, module: &str, name: &str) -> u64 {
        let document = self.query("", &format!("SHOW STATS FOR '{module}'"));
        let rows = document["results"][0]["series"].as_array();
        let counters = rows.into_iter().flatten().filter_map(|row| {
            let columns = row["columns"].as_array()?;
            row["values"][0][columns.iter().position(|column| column == name)?].as_u64()
        });
        let sum = counters.reduce(|sum, counter| sum + counter);
        sum.unwrap_or_else(|| panic!("no statistic {module}.{name}: {document}"))
    }

    /// The rows of the first series in the result of the first statement. Empty if there is no series.
    #[must_use]
    pub fn rows(&self, database: &str, statement: &str) -> Vec<Vec<Value>> {
        let document = self.query(database, statement);
        let values = &document["results"][0]["series"][0]["values"];
        let rows = values.as_array().into_iter().flatten();
        rows.map(|row| row.as_array().cloned().unwrap_or_default())
            .collect()
    }
}

impl Reply {
    /// The body as text.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The body as JSON; panics if it is invalid.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{}: not JSON ({error}): {}", self.status, self.text()))
    }

    /// The value of a header, or an empty string.
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }
}

/// Percent-encodes a value of a query string.
#[must_use]
pub fn url_encode(value: &str) -> String {
    let mut out = String::with_capacity(value.len());
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
            out.push(char::from(byte));
        } else {
            out.push_str(&format!("%{byte:02X}"));
        }
    }
    out
}
