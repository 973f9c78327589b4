//! Decodes the responses of `/query`, and gives their rows to commands that query a server's schema.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::{Deserializer, Value, json};

use super::connection::{ConnectionError, HttpSession, encode_parameter};
use super::retry::Repetition;

const QUERY_TIMEOUT: Duration = Duration::from_secs(120);

/// A response of `/query`, in which statements may have failed.
#[derive(Debug)]
pub struct QueryResponse {
    /// As the server has sent it.
    pub body: Vec<u8>,
    /// An object with the `results` of all chunks. An error of the whole request counts as a result.
    pub document: Value,
}

impl QueryResponse {
    /// Returns `None` unless the body consists of one or more JSON objects, each with results or an error.
    pub(crate) fn decode(body: Vec<u8>) -> Option<Self> {
        if body.trim_ascii().is_empty() {
            return None;
        }

        let mut results = Vec::new();
        for chunk in Deserializer::from_slice(&body).into_iter::<Value>() {
            let mut chunk = chunk.ok()?;
            let has_error = chunk["error"].is_string();
            match chunk.get_mut("results") {
                Some(Value::Array(chunk_results)) => results.append(chunk_results),
                _ if has_error => {}
                _ => return None,
            }
            if has_error {
                results.push(json!({ "error": chunk["error"] }));
            }
        }

        let document = Value::from_iter([("results", results)]);
        Some(Self { body, document })
    }

    pub fn results(&self) -> impl Iterator<Item = &Value> {
        self.document["results"].as_array().into_iter().flatten()
    }

    /// The message of the first failure.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        self.results().find_map(|result| result["error"].as_str())
    }

    /// The rows of all series.
    ///
    /// # Errors
    /// When the response reports an error, which is then prefixed with `statement`.
    pub fn rows(&self, statement: &str) -> Result<Vec<ResultRow>, ConnectionError> {
        if let Some(error) = self.error() {
            return Err(ConnectionError::Rejected(format!("{statement}: {error}")));
        }

        Ok(self
            .results()
            .filter_map(|result| result["series"].as_array())
            .flatten()
            .flat_map(series_rows)
            .collect())
    }
}

/// A row with its values by column.
#[derive(Debug, Default)]
pub struct ResultRow {
    /// The name of its series.
    pub series: String,
    cells: HashMap<String, Value>,
}

impl ResultRow {
    /// The string in a column. Empty if the column is missing, which happens with older server versions.
    pub fn text(&self, column: &str) -> &str {
        let cell = self.cells.get(column);
        cell.and_then(Value::as_str).unwrap_or_default()
    }

    pub fn number(&self, column: &str) -> u64 {
        let cell = self.cells.get(column);
        cell.and_then(Value::as_u64).unwrap_or_default()
    }

    pub fn is_true(&self, column: &str) -> bool {
        self.cells.get(column) == Some(&Value::Bool(true))
    }

    /// The strings in a list value.
    pub fn texts(&self, column: &str) -> Vec<String> {
        let cell = self.cells.get(column).and_then(Value::as_array);
        let texts = cell.into_iter().flatten().filter_map(Value::as_str);
        texts.map(str::to_string).collect()
    }
}

/// Executes a statement that is safe to repeat, and returns all of its rows.
///
/// # Errors
/// When the server is unreachable or rejects the statement. The error includes the statement.
pub fn query_rows(
    session: &mut HttpSession,
    statement: &str,
) -> Result<Vec<ResultRow>, ConnectionError> {
    query_rows_with(Repetition::Safe, session, statement)
}

/// As [`query_rows`], but the caller says whether the statement may be repeated.
///
/// # Errors
/// See [`query_rows`].
pub fn query_rows_with(
    repetition: Repetition,
    session: &mut HttpSession,
    statement: &str,
) -> Result<Vec<ResultRow>, ConnectionError> {
    let form = format!("q={}", encode_parameter(statement));
    let response = session.query(form, QUERY_TIMEOUT, repetition)?;
    response.rows(statement)
}

/// The rows of one series in a response.
pub fn series_rows(series: &Value) -> impl Iterator<Item = ResultRow> {
    let name = series["name"].as_str().unwrap_or_default();
    let columns = series["columns"].as_array().into_iter().flatten();
    let columns: Vec<&str> = columns.filter_map(Value::as_str).collect();
    let rows = series["values"].as_array().into_iter().flatten();
    rows.map(move |row| {
        let cells = row.as_array().into_iter().flatten().cloned();
        let columns = columns.iter().map(ToString::to_string);
        ResultRow {
            series: name.to_string(),
            cells: columns.zip(cells).collect(),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_without_results_or_an_error_is_no_query_response() {
        for body in [
            "",
            "\n",
            "OK",
            "{}",
            "[]",
            r#"{"results":1}"#,
            r#"{"results":[]}{"res"#,
        ] {
            assert!(QueryResponse::decode(body.into()).is_none(), "{body}");
        }
    }

    #[test]
    fn chunks_are_joined_and_an_error_of_the_request_is_kept() {
        let chunk = r#"{"results":[{"series":[{"columns":["name"],"values":[["a"]]}]}]}"#;
        let decode = |body: String| QueryResponse::decode(body.into()).unwrap();

        let whole = decode(format!("{chunk}\n{chunk}\n"));
        assert_eq!(whole.rows("q").unwrap().len(), 2);

        let failed = decode(format!(r#"{chunk}{{"error":"killed"}}"#));
        assert_eq!(failed.rows("q").unwrap_err().to_string(), "q: killed");
    }
}
