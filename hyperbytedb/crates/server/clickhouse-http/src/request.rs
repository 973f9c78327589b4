//! Turns a request into a statement, in two steps: its head before authentication, and its body afterwards.

use std::borrow::Cow;
use std::collections::BTreeMap;

use hyper::HeaderMap;
use sql_syntax::{StatementParts, tokenize};

use crate::error::RequestError;
use crate::parameters::{BOUND_PREFIX, Parameters};
use crate::response::header;
use crate::{format, frames, greeting, multipart};

/// The maximum size of a body after decompression. It holds only a statement and its parameters.
pub const BODY_BYTES_MAX: usize = 1 << 20;

/// The user of a client that sends only a password.
const DEFAULT_USER: &str = "default";
const DEFAULT_TIMEZONE: &str = "UTC";
const TIMEZONE_BYTES_MAX: usize = 64;

/// The first words of the statements that would change a session.
const SESSION_STATEMENTS: [&str; 7] = [
    "SET",
    "USE",
    "BEGIN",
    "START TRANSACTION",
    "COMMIT",
    "ROLLBACK",
    "CREATE TEMPORARY",
];

/// Credentials from ClickHouse's headers or parameters. It has no `Debug`, so that it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

/// The URL and the headers of a request. Their defects are reported by [`RequestHead::into_statement`].
#[derive(Clone)]
pub struct RequestHead {
    /// `None` if the request has no credentials, or has them in `Authorization`.
    pub login: Option<Login>,
    /// The client's name for the request. It may be any text.
    pub query_id: Option<String>,
    /// True if the response must consist of compressed [`frames`].
    pub compresses_response: bool,
    has_compressed_body: bool,
    multipart_boundary: Option<String>,
    database: Option<String>,
    default_format: Option<String>,
    parameters: Parameters,
}

/// A statement with everything that determines its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    pub text: String,
    /// Consists of letters and digits.
    pub format: String,
    /// Empty for none.
    pub database: String,
    /// Values for `{name:Type}` placeholders.
    pub parameters: BTreeMap<String, String>,
    pub settings: BTreeMap<String, String>,
    /// The protocol revision whose `Native` format the client asks for, or 0.
    client_revision: u64,
}

impl RequestHead {
    #[must_use]
    pub fn new(query_string: &str, headers: &HeaderMap) -> Self {
        let mut parameters = Parameters::from_query_string(query_string);
        let [user, key, query_id, database, format, content_type] = [
            header::USER,
            header::KEY,
            header::QUERY_ID,
            header::DATABASE,
            header::FORMAT,
            "content-type",
        ]
        .map(|name| {
            let value = headers.get(name).filter(|value| !value.is_empty())?;
            let text = String::from_utf8_lossy(value.as_bytes());
            if matches!(text, Cow::Owned(_)) {
                parameters.reject(RequestError::NotUtf8(format!("the header {name}")));
            }
            Some(text.into_owned())
        });
        // Every parameter is taken even if a header overrides it, because it would otherwise become a setting.
        let url_login = Login::new(parameters.take("user"), parameters.take("password"));
        let boundary = content_type.as_deref().and_then(multipart::boundary);
        Self {
            login: Login::new(user, key).or(url_login),
            query_id: parameters.take("query_id").or(query_id),
            compresses_response: parameters.take_flag("compress"),
            has_compressed_body: parameters.take_flag("decompress"),
            multipart_boundary: boundary.map(str::to_string),
            database: parameters.take("database").or(database),
            default_format: format.or(parameters.take("default_format")),
            parameters,
        }
    }

    /// Returns true if the URL has the parameter `query`, or a defect that may hide it.
    #[must_use]
    pub fn has_query(&self) -> bool {
        self.parameters.get("query").is_some() || self.parameters.check().is_err()
    }

    /// Refuses what the head alone shows to be unsupported. Clients send the rows of an `INSERT` in encodings that we
    /// cannot read, so call this before decoding the body.
    ///
    /// # Errors
    /// When the head is invalid, or its `query` begins an unsupported statement.
    pub fn check(&self) -> Result<(), RequestError> {
        self.parameters.check()?;
        check_statement_kind(self.parameters.get("query").unwrap_or_default())
    }

    /// Combines the head with the body, from which any `Content-Encoding` has been removed.
    ///
    /// # Errors
    /// When the request is invalid, or asks for something that is not supported.
    pub fn into_statement(mut self, body: &[u8]) -> Result<Statement, RequestError> {
        self.check()?;
        let text = self.read_text(body)?;
        let mut parameters = self.parameters;
        if parameters.take_flag("session_check") {
            return Err(RequestError::Session("session_check"));
        }
        if parameters.take("role").is_some() {
            return Err(RequestError::Role);
        }
        parameters.check()?;
        let format = StatementParts::split(&text)?.format;
        let format = format.or(self.default_format.as_deref());
        let format = format.unwrap_or(format::DEFAULT_FORMAT).to_string();
        format::check_name(&format)?;
        let revision = parameters.get("client_protocol_version");
        Ok(Statement {
            text,
            format,
            database: self.database.unwrap_or_default(),
            client_revision: revision.and_then(|text| text.parse().ok()).unwrap_or(0),
            parameters: parameters.take_bound(),
            settings: parameters.into_settings(),
        })
    }

    /// Joins the parameter `query` and the body. The fields of a multipart body become parameters.
    fn read_text(&mut self, body: &[u8]) -> Result<String, RequestError> {
        let mut body = Cow::Borrowed(body);
        if self.has_compressed_body {
            body = frames::decompress(&body, BODY_BYTES_MAX)?.into();
        }
        if let Some(boundary) = self.multipart_boundary.take() {
            check_size(&body)?;
            self.add_form_fields(&body, &boundary)?;
            body = Cow::default();
        }
        let mut text = self
            .parameters
            .take("query")
            .unwrap_or_default()
            .into_bytes();
        if !text.is_empty() && !body.is_empty() {
            text.push(b'\n');
        }
        text.extend_from_slice(&body[..body.len().min(BODY_BYTES_MAX)]);
        // The rows after an `INSERT` may be binary and long, but that is not the error to report.
        check_statement_kind(&String::from_utf8_lossy(&text))?;
        check_size(&body)?;
        String::from_utf8(text).map_err(|_| RequestError::NotUtf8("the statement".to_string()))
    }

    fn add_form_fields(&mut self, body: &[u8], boundary: &str) -> Result<(), RequestError> {
        for (name, content) in multipart::parts(body, boundary)? {
            if name != "query" && !name.starts_with(BOUND_PREFIX) {
                return Err(RequestError::ExternalTable(name.to_string()));
            }
            self.parameters.add(name, content);
        }
        Ok(())
    }
}

impl Login {
    fn new(user: Option<String>, password: Option<String>) -> Option<Self> {
        (user.is_some() || password.is_some()).then(|| Self {
            user: user.unwrap_or_else(|| DEFAULT_USER.to_string()),
            password: password.unwrap_or_default(),
        })
    }
}

impl Statement {
    /// The time zone in which clients should show times that have none of their own. It is safe in a header.
    #[must_use]
    pub fn timezone(&self) -> &str {
        let is_plausible = |name: &&String| {
            let is_name_part = |byte: u8| byte.is_ascii_alphanumeric() || b"/_+-:".contains(&byte);
            (1..=TIMEZONE_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_name_part)
        };
        // The engine rejects a name that is not a time zone.
        let name = self.settings.get("session_timezone").filter(is_plausible);
        name.map_or(DEFAULT_TIMEZONE, String::as_str)
    }

    /// Makes the greeting of the JDBC driver report `user`. Other statements do not change.
    pub fn name_user_in_greeting(&mut self, user: &str) {
        if let Some(text) = greeting::jdbc_greeting_for_user(&self.text, user) {
            self.text = text;
        }
    }

    /// The result, if this is the greeting of clickhouse-go or Metabase, which the engine cannot answer.
    #[must_use]
    pub fn greeting_answer(&self) -> Option<Vec<u8>> {
        if greeting::resets_role(&self.text) {
            return Some(Vec::new());
        }
        let is_greeting = self.text == greeting::GO_GREETING
            && self.format == "Native"
            && self.client_revision >= greeting::REVISION_MIN;
        is_greeting.then(|| greeting::go_answer(self.timezone()))
    }
}

fn check_size(body: &[u8]) -> Result<(), RequestError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(RequestError::BodyTooLarge(BODY_BYTES_MAX));
    }
    Ok(())
}

/// Names the unsupported statements that clients send by themselves. The engine refuses all others that are not queries.
fn check_statement_kind(text: &str) -> Result<(), RequestError> {
    let starts_with = |keywords: &str| {
        let mut tokens = tokenize(text);
        let mut keywords = keywords.split(' ');
        keywords.all(|keyword| tokens.next().is_some_and(|token| token.is_keyword(keyword)))
    };
    if starts_with("INSERT") {
        return Err(RequestError::Insert);
    }
    if greeting::resets_role(text) {
        return Ok(());
    }
    match SESSION_STATEMENTS
        .into_iter()
        .find(|keywords| starts_with(keywords))
    {
        Some(keywords) => Err(RequestError::Session(keywords)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
