//! Decodes the JSON responses of `/query`. Numbers keep the digits that the node sent.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io;

use serde::Deserialize;

/// A whole response, or one chunk of it. Absent members are empty.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct QueryResponse {
    pub(super) results: Option<Vec<StatementResult>>,
    pub(super) error: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct StatementResult {
    pub(super) series: Vec<ResultSeries>,
    pub(super) messages: Vec<ResultMessage>,
    pub(super) error: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ResultSeries {
    pub(super) name: String,
    pub(super) tags: BTreeMap<String, String>,
    pub(super) columns: Vec<String>,
    pub(super) values: Vec<Vec<ResultCell>>,
    pub(super) partial: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ResultMessage {
    pub(super) level: String,
    pub(super) text: String,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum ResultCell {
    /// See [`wrap_numbers`].
    Number {
        digits: String,
    },
    Text(String),
    Null,
    Boolean(bool),
    List(Vec<ResultCell>),
}

/// Formats as Go's `%v` does, except that null is empty.
impl Display for ResultCell {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number { digits: text } | Self::Text(text) => formatter.write_str(text),
            Self::Null => Ok(()),
            Self::Boolean(value) => write!(formatter, "{value}"),
            Self::List(cells) => {
                let cells: Vec<String> = cells.iter().map(ToString::to_string).collect();
                write!(formatter, "[{}]", cells.join(" "))
            }
        }
    }
}

impl QueryResponse {
    pub(super) fn parse(json: &[u8]) -> io::Result<Self> {
        let response = serde_json::from_slice::<Self>(&wrap_numbers(json)).ok();
        response
            .filter(|response| response.results.is_some() || !response.error.is_empty())
            .ok_or_else(|| {
                io::Error::other("the response is not a query result; check the host and the port")
            })
    }
}

/// Replaces each number with `{"digits":"…"}`. `serde_json` would convert it, and print it back in another notation.
fn wrap_numbers(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(2 * json.len());
    let mut bytes = json.iter().copied().peekable();
    let mut is_in_string = false;
    while let Some(byte) = bytes.next() {
        if !is_in_string && matches!(byte, b'-' | b'0'..=b'9') {
            let is_in_number =
                |byte: &u8| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-');
            out.extend_from_slice(b"{\"digits\":\"");
            out.push(byte);
            out.extend(std::iter::from_fn(|| bytes.next_if(is_in_number)));
            out.extend_from_slice(b"\"}");
            continue;
        }
        out.push(byte);
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => out.extend(bytes.next()),
            _ => {}
        }
    }
    out
}

type ResponseHandler<'a> = &'a mut dyn FnMut(QueryResponse) -> io::Result<()>;

/// Splits a body into chunks, each of which is one line.
#[derive(Debug, Default)]
pub(super) struct ResponseReader {
    line: Vec<u8>,
}

impl ResponseReader {
    pub(super) fn push(&mut self, bytes: &[u8], handle: ResponseHandler<'_>) -> io::Result<()> {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.finish(handle)?;
            }
        }
        Ok(())
    }

    /// Handles the current line, even if no line break has ended it.
    pub(super) fn finish(&mut self, handle: ResponseHandler<'_>) -> io::Result<()> {
        let line = std::mem::take(&mut self.line);
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        handle(QueryResponse::parse(&line)?)
    }
}
