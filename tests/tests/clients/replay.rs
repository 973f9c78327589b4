//! Replays requests of clients, and checks the properties of responses on which every client relies.

use process_tests::{Client, Reply};
use serde_json::{Value, json};
use ureq::AsSendBody;

/// The content type of a form.
pub const FORM_CONTENT_TYPE: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");

/// Sends a request and checks the headers that every response needs: the version that clients check, the build, and
/// the request id in both of its headers.
pub fn send(
    client: &Client,
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
    body: impl AsSendBody,
) -> Reply {
    let reply = client
        .send(method, target, headers, body)
        .unwrap_or_else(|error| panic!("{method} {target}: {error}"));
    let version = reply.header("X-Influxdb-Version");
    assert!(
        version.starts_with("1.12.4-"),
        "{method} {target}: {version}"
    );
    assert!(!version.contains("-c") && !version.contains("relay"));
    assert_eq!(reply.header("X-Influxdb-Build"), "OSS", "{target}");
    assert_eq!(reply.header("Request-Id"), reply.header("X-Request-Id"));
    assert!(!reply.header("Request-Id").is_empty(), "{target}");
    reply
}

/// Checks that a write succeeded. Most clients accept only status 204.
pub fn assert_written(reply: &Reply) {
    assert_eq!(reply.status, 204, "{}", reply.text());
    assert!(reply.body.is_empty());
    assert_eq!(reply.header("Content-Type"), "application/json");
}

/// Checks an error: its status, and its message both in the JSON body and in a header.
pub fn assert_error(reply: &Reply, status: u16, message: &str) {
    assert_eq!(reply.status, status, "{}", reply.text());
    assert_eq!(reply.header("Content-Type"), "application/json");
    assert_eq!(reply.json(), json!({ "error": message }));
    assert_eq!(reply.header("X-Influxdb-Error"), message);
}

/// The results of a successful query.
pub fn results(reply: &Reply) -> Vec<Value> {
    assert_eq!(reply.status, 200, "{}", reply.text());
    assert_eq!(reply.header("Content-Type"), "application/json");
    let document = reply.json();
    let results = document["results"].as_array().cloned().unwrap_or_default();
    assert!(!results.is_empty(), "{document}");
    for (id, result) in results.iter().enumerate() {
        assert_eq!(result["statement_id"], json!(id), "{document}");
        assert!(result.get("error").is_none(), "{document}");
    }
    results
}

/// Checks the response to a statement without rows.
pub fn assert_empty_result(reply: &Reply) {
    assert_eq!(results(reply), [json!({ "statement_id": 0 })]);
}

/// The rows of the only series in the first result.
pub fn rows(reply: &Reply) -> Vec<Value> {
    let series = results(reply)[0]["series"].clone();
    assert_eq!(series.as_array().map(Vec::len), Some(1), "{series}");
    series[0]["values"].as_array().cloned().unwrap_or_default()
}
