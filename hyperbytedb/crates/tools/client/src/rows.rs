//! The rows that a statement returns, for commands that query a server's schema.

use std::collections::HashMap;
use std::time::Duration;

use serde_json::Value;

use super::connection::{ConnectionError, HttpSession, encode_parameter};

const QUERY_TIMEOUT: Duration = Duration::from_secs(120);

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

/// Executes a statement and returns all of its rows.
///
/// # Errors
/// When the server is unreachable or rejects the statement. The error includes the statement.
pub fn query_rows(
    session: &mut HttpSession,
    statement: &str,
) -> Result<Vec<ResultRow>, ConnectionError> {
    let response = session.query(format!("q={}", encode_parameter(statement)), QUERY_TIMEOUT)?;
    parse_rows(statement, &response)
}

/// The rows in the body of a response.
///
/// # Errors
/// When the body reports an error, which is then prefixed with `statement`.
pub fn parse_rows(statement: &str, response: &[u8]) -> Result<Vec<ResultRow>, ConnectionError> {
    let response: Value = serde_json::from_slice(response).unwrap_or_default();
    let results = response["results"].as_array().into_iter().flatten();
    let mut rows = Vec::new();
    for result in results.chain([&response]) {
        if let Some(error) = result["error"].as_str() {
            let message = format!("{statement}: {error}");
            return Err(ConnectionError::Rejected(message));
        }
        for series in result["series"].as_array().into_iter().flatten() {
            rows.extend(series_rows(series));
        }
    }
    Ok(rows)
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
