//! Reads the responses of a node into their types.

use std::time::Duration;

use client::connection::{Connection, ConnectionError};
use client::retry::Repetition;
use hyper::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Longer than the timeouts of requests between nodes.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A response, also as the node sent it: `--json` prints the members of a later release too.
pub struct Response<T> {
    pub body: T,
    pub json: Value,
}

pub fn get<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    time_limit: Duration,
) -> Result<Response<T>, ConnectionError> {
    let json =
        connection.request_json_with(Repetition::Never, Method::GET, path, None, time_limit)?;
    decode(connection, path, json)
}

pub fn post<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    body: &Value,
    time_limit: Duration,
) -> Result<Response<T>, ConnectionError> {
    let json = connection.request_json_with(
        Repetition::Never,
        Method::POST,
        path,
        Some(body),
        time_limit,
    )?;
    decode(connection, path, json)
}

fn decode<T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    json: Value,
) -> Result<Response<T>, ConnectionError> {
    match T::deserialize(&json) {
        Ok(body) => Ok(Response { body, json }),
        Err(error) => Err(ConnectionError::Rejected(format!(
            "the response of {} to {path} is not that of a cluster's node ({error}): check --url",
            connection.redacted_url()
        ))),
    }
}
