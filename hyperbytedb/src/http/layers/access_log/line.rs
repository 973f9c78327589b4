//! Formats a line of the access log. In Apache's notation, InfluxDB's format is
//! `%h %l %u %t "%r" %>s %b "%{Referer}i" "%{User-agent}i" %L %D`.

use std::fmt::{self, Display, Write};
use std::time::Duration;

use auth::{Credentials, header_token};
use chrono::{DateTime, FixedOffset};
use http_server::layers::{ClientAddress, HeadError, query_string};
use hyper::Response;
use hyper::header::{HeaderValue, REFERER, USER_AGENT};
use hyper::http::request::Parts;
use observability::secrets::redact_generated_tokens;

use super::redact::{redact_query_string, split_at_semicolon_secret};
use crate::http::common::client::ClientKind;

/// The fields that the head of a request determines, already escaped.
pub struct RequestFields {
    hosts: String,
    user: String,
    /// True if the user is the part of `Token a:b` before the colon, which may as well be a part of a token.
    may_be_token: bool,
    time_and_request: String,
    referer_and_agent: String,
}

impl RequestFields {
    pub fn new(head: &Parts, received: DateTime<FixedOffset>) -> Self {
        let referer = head.headers.get(REFERER).map(redact_referer);
        let agent = head.headers.get(USER_AGENT).map(HeaderValue::as_bytes);
        let user = user(head).unwrap_or_default();
        let (user, _) = split_at_semicolon_secret(&user);
        Self {
            hosts: Bare(&hosts(head)).to_string(),
            user: Bare(user.as_bytes()).to_string(),
            may_be_token: header_token(&head.headers).is_some_and(|text| text.starts_with(user)),
            time_and_request: format!(
                "[{}] {}",
                received.format("%d/%b/%Y:%H:%M:%S %z"),
                Quoted(request_line(head).as_bytes()),
            ),
            referer_and_agent: format!(
                "{} {}",
                Quoted(referer.unwrap_or_default().as_bytes()),
                Quoted(agent.unwrap_or_default()),
            ),
        }
    }
}

/// The fields that the response determines.
pub struct ResponseFields {
    pub status: u16,
    /// The size of the body as transferred.
    pub bytes: usize,
    request_id: Option<HeaderValue>,
    is_for_v2_client: bool,
}

impl ResponseFields {
    /// For a client that disconnects before its response begins. The status is nginx's for this case.
    pub const UNANSWERED: Self = Self {
        status: 499,
        bytes: 0,
        request_id: None,
        is_for_v2_client: false,
    };

    pub fn new<B>(response: &Response<B>) -> Self {
        Self {
            status: response.status().as_u16(),
            bytes: 0,
            request_id: response.headers().get("request-id").cloned(),
            is_for_v2_client: response.extensions().get() == Some(&ClientKind::V2),
        }
    }
}

/// The whole line, including its newline.
pub fn format(
    prefix: &str,
    request: &RequestFields,
    response: &ResponseFields,
    elapsed: Duration,
) -> String {
    let request_id = response.request_id.as_ref().map(HeaderValue::as_bytes);
    let is_token = request.may_be_token && response.is_for_v2_client;
    redact_generated_tokens(&format!(
        "{prefix}{} - {} {} {} {} {} {} {}\n",
        request.hosts,
        if is_token { "-" } else { request.user.as_str() },
        request.time_and_request,
        response.status,
        response.bytes,
        request.referer_and_agent,
        Bare(request_id.unwrap_or_default()),
        elapsed.as_micros(),
    ))
}

/// The addresses in `X-Forwarded-For`, and then the client's own. As in Go, that is `@` for a Unix socket.
fn hosts(head: &Parts) -> Vec<u8> {
    let client = head.extensions.get::<ClientAddress>();
    let client = client.map_or("@".to_string(), |client| client.0.to_string());
    let forwarded = head.headers.get_all("x-forwarded-for").iter();
    let forwarded = forwarded.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut hosts: Vec<&[u8]> = forwarded.map(<[u8]>::trim_ascii).collect();
    hosts.push(client.as_bytes());
    hosts.join(&b',')
}

/// The user that the request claims to be, whether or not its password is right.
fn user(head: &Parts) -> Option<String> {
    let query = query_string(&head.uri, &head.extensions);
    if let Ok(Credentials::Password { user, .. }) = Credentials::from_request(head, query) {
        return Some(user);
    }
    if let Some(user) = head.headers.get("x-clickhouse-user") {
        return Some(String::from_utf8_lossy(user.as_bytes()).into_owned());
    }
    let mut parameters = url::form_urlencoded::parse(query.as_bytes());
    let (_, user) = parameters.find(|(name, _)| name == "u" || name == "user")?;
    Some(user.into_owned())
}

/// Empty if the head could not be parsed.
fn request_line(head: &Parts) -> String {
    if head.extensions.get::<HeadError>().is_some() {
        return String::new();
    }
    let query = redact_query_string(query_string(&head.uri, &head.extensions));
    let separator = if query.is_empty() { "" } else { "?" };
    let method = &head.method;
    let path = head.uri.path();
    let version = head.version;
    format!("{method} {path}{separator}{query} {version:?}")
}

fn redact_referer(referer: &HeaderValue) -> String {
    let referer = String::from_utf8_lossy(referer.as_bytes());
    match referer.split_once('?') {
        Some((page, query)) => format!("{page}?{}", redact_query_string(query)),
        None => referer.into_owned(),
    }
}

/// A field that ends at the next space.
struct Bare<'a>(&'a [u8]);

/// A field between double quotes.
struct Quoted<'a>(&'a [u8]);

impl Display for Bare<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_escaped(self.0, b" \"\\", f)
    }
}

impl Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        write_escaped(self.0, b"\"\\", f)?;
        f.write_char('"')
    }
}

/// Writes `delimiters` and all bytes outside of printable ASCII as `\xHH`, so that a client can neither forge a field
/// or a line, nor send commands to the terminal of a reader. An empty field is `-`.
fn write_escaped(text: &[u8], delimiters: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if text.is_empty() {
        return f.write_char('-');
    }
    text.iter().try_for_each(|byte| match byte {
        b' '..=b'~' if !delimiters.contains(byte) => f.write_char(char::from(*byte)),
        _ => write!(f, "\\x{byte:02X}"),
    })
}
