//! The parameters of a request. Each is removed when it is interpreted, and those that remain are settings.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use percent_encoding::percent_decode_str;

use crate::error::RequestError;

/// The prefix of parameters that bind a `{name:Type}` placeholder.
pub const BOUND_PREFIX: &str = "param_";

/// Parameters that clients send by default and that cannot change the rows of a result. docs/reference/sql.md lists them.
const IGNORED: [&str; 16] = [
    // No statement can leave state in a session.
    "session_id",
    "session_timeout",
    "close_session",
    // The start of a result is always held back, and a later error always breaks the connection.
    "wait_end_of_query",
    "buffer_size",
    "http_wait_end_of_query",
    "http_response_buffer_size",
    "http_write_exception_in_output_format",
    "send_progress_in_http_headers",
    "http_headers_progress_interval_ms",
    // `Accept-Encoding` alone selects the compression.
    "enable_http_compression",
    "http_zlib_compression_level",
    // A client that disconnects always cancels its statement.
    "cancel_http_readonly_queries_on_client_close",
    // Clients find out by a probe, or from the greeting, that results have the plain `Native` format.
    "client_protocol_version",
    "quota_key",
    "stacktrace",
];

/// It has no `Debug`, because it may contain a password.
#[derive(Clone, Default)]
pub struct Parameters {
    values: BTreeMap<String, String>,
    /// The first defect. It is reported only after authentication, for which the other parameters are needed.
    error: Option<RequestError>,
}

impl Parameters {
    pub fn from_query_string(query: &str) -> Self {
        let mut parameters = Self::default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            parameters.add(&String::from_utf8_lossy(&decode(name)), &decode(value));
        }
        parameters
    }

    pub fn add(&mut self, name: &str, value: &[u8]) {
        let Ok(value) = str::from_utf8(value) else {
            return self.reject(RequestError::NotUtf8(format!("the parameter {name:?}")));
        };
        match self.values.entry(name.to_string()) {
            Entry::Vacant(entry) => drop(entry.insert(value.to_string())),
            Entry::Occupied(entry) if entry.get() == value => {}
            Entry::Occupied(_) => self.reject(RequestError::ConflictingValues(name.to_string())),
        }
    }

    /// Records a defect, unless there is an earlier one.
    pub fn reject(&mut self, error: RequestError) {
        self.error.get_or_insert(error);
    }

    /// Returns the first defect.
    pub fn check(&self) -> Result<(), RequestError> {
        self.error.clone().map_or(Ok(()), Err)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// Removes a parameter and returns its value, unless that is empty.
    pub fn take(&mut self, name: &str) -> Option<String> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    pub fn take_flag(&mut self, name: &'static str) -> bool {
        match self
            .take(name)
            .map(|value| value.to_ascii_lowercase())
            .as_deref()
        {
            Some("1" | "true") => true,
            None | Some("0" | "false") => false,
            Some(_) => {
                self.reject(RequestError::InvalidFlag(name));
                false
            }
        }
    }

    /// Removes the values for placeholders, and returns them by the names of the placeholders.
    pub fn take_bound(&mut self) -> BTreeMap<String, String> {
        let bound = self
            .values
            .extract_if(.., |name, _| name.starts_with(BOUND_PREFIX));
        bound
            .map(|(name, value)| (name[BOUND_PREFIX.len()..].to_string(), value))
            .collect()
    }

    pub fn into_settings(mut self) -> BTreeMap<String, String> {
        self.values
            .retain(|name, _| !IGNORED.contains(&name.as_str()));
        self.values
    }
}

/// Unlike `form_urlencoded`, this keeps invalid UTF-8, so that it can be refused instead of silently replaced.
fn decode(text: &str) -> Vec<u8> {
    Cow::from(percent_decode_str(&text.replace('+', " "))).into_owned()
}
