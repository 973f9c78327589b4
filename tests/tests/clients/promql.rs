//! PromQL and Prometheus' HTTP API, below `/prometheus/DB`.

mod comparison;
mod limits;
mod names;
mod programs;
mod requests;
mod rights;
mod version_3;

use std::collections::BTreeMap;

use process_tests::client::url_encode;
use process_tests::protobuf::{bytes_field, snappy, varint};
use process_tests::{Client, Node, Reply, Sandbox};
use serde_json::Value;

const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");
/// The NaN by which Prometheus marks the end of a series.
const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);
/// A valid request for each route that reads.
const READS: [&str; 8] = [
    "query?query=1%2B1",
    "query_range?query=m&start=1&end=2&step=1",
    "series?match[]=nothing",
    "labels",
    "label/id/values",
    "status/buildinfo",
    "metadata",
    "rules",
];

type Labels = BTreeMap<String, String>;

/// What a remote write has of one series. The times are milliseconds.
struct Series {
    labels: Labels,
    samples: Vec<(u64, f64)>,
}

impl Series {
    fn new(name: &str, labels: &[(&str, &str)], samples: Vec<(u64, f64)>) -> Self {
        let labels = labels
            .iter()
            .chain(&[("__name__", name)])
            .filter(|(_, value)| !value.is_empty())
            .map(|(label, value)| (label.to_string(), value.to_string()))
            .collect();
        Self { labels, samples }
    }

    fn encode(&self) -> Vec<u8> {
        let mut message = Vec::new();
        for (label, value) in &self.labels {
            let pair = [
                bytes_field(1, label.as_bytes()),
                bytes_field(2, value.as_bytes()),
            ];
            message.extend(bytes_field(1, &pair.concat()));
        }
        for (time, value) in &self.samples {
            let sample = [&[0x09][..], &value.to_le_bytes(), &[0x10], &varint(*time)];
            message.extend(bytes_field(2, &sample.concat()));
        }
        bytes_field(1, &message)
    }
}

/// The API of one database, or that of a real Prometheus.
struct Api {
    client: Client,
    /// What comes before `/api/v1/`.
    base: String,
    authorization: Option<String>,
}

impl Api {
    fn new(client: &Client, base: &str) -> Self {
        Self {
            client: client.clone(),
            base: base.to_string(),
            authorization: None,
        }
    }

    fn with_authorization(self, header: &str) -> Self {
        Self {
            authorization: Some(header.to_string()),
            ..self
        }
    }

    fn url(&self) -> String {
        format!("{}{}", self.client.url(), self.base)
    }

    fn send(&self, method: &str, route: &str, headers: &[(&str, &str)], body: &[u8]) -> Reply {
        let target = format!("{}/api/v1/{route}", self.base);
        let mut headers = headers.to_vec();
        headers.extend(
            self.authorization
                .as_deref()
                .map(|value| ("Authorization", value)),
        );

        let reply = match body {
            [] => self.client.send(method, &target, &headers, ()),
            body => self.client.send(method, &target, &headers, body),
        };
        reply.unwrap_or_else(|error| panic!("{method} {target}: {error}"))
    }

    fn get(&self, route: &str, parameters: &[(&str, &str)]) -> Reply {
        self.send("GET", &format!("{route}?{}", form(parameters)), &[], &[])
    }

    fn post(&self, route: &str, parameters: &[(&str, &str)]) -> Reply {
        self.send("POST", route, &[FORM], form(parameters).as_bytes())
    }

    fn query(&self, expression: &str, time: &str) -> Reply {
        self.post("query", &[("query", expression), ("time", time)])
    }

    fn try_write(&self, all: &[Series]) -> Reply {
        let message: Vec<u8> = all.iter().flat_map(Series::encode).collect();
        let headers = [
            ("Content-Type", "application/x-protobuf"),
            ("Content-Encoding", "snappy"),
        ];
        self.send("POST", "write", &headers, &snappy(&message))
    }

    fn write(&self, all: &[Series]) {
        let reply = self.try_write(all);
        assert_eq!(reply.status, 204, "{}", reply.text());
    }
}

fn form(parameters: &[(&str, &str)]) -> String {
    let pairs: Vec<String> = parameters
        .iter()
        .map(|(name, value)| format!("{}={}", url_encode(name), url_encode(value)))
        .collect();
    pairs.join("&")
}

/// Starts a node with the database `db`.
fn start(sandbox: &Sandbox) -> (Node, Api) {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let api = Api::new(node.client(), "/prometheus/db");
    (node, api)
}

/// The member `data` of a response that has succeeded.
#[track_caller]
fn data(reply: &Reply) -> Value {
    let mut body = reply.json();
    assert!(reply.status == 200 && body["status"] == "success", "{body}");
    body["data"].take()
}

/// Each series of a result, such as `up{job=a} 1` for a vector, and `up{job=a} 1@60 0@120` for a matrix.
#[track_caller]
fn lines(reply: &Reply) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_string();
    let line = |series: &Value| {
        let mut labels: Labels = serde_json::from_value(series["metric"].clone()).unwrap();
        let name = labels.remove("__name__").unwrap_or_default();
        let pairs: Vec<String> = labels
            .iter()
            .map(|(label, value)| format!("{label}={value}"))
            .collect();
        let values = match series["values"].as_array() {
            Some(samples) => samples
                .iter()
                .map(|sample| format!("{}@{}", text(&sample[1]), sample[0]))
                .collect(),
            None => vec![text(&series["value"][1])],
        };
        format!("{name}{{{}}} {}", pairs.join(","), values.join(" "))
    };

    let result = &data(reply)["result"];
    let mut all: Vec<String> = result.as_array().unwrap().iter().map(line).collect();
    all.sort();
    all
}

/// Checks the status, the `errorType`, and a part of the message.
#[track_caller]
fn assert_error(reply: &Reply, status: u16, error_type: &str, part: &str) {
    let body = reply.json();
    let is_expected = reply.status == status
        && body["status"] == "error"
        && body["errorType"] == error_type
        && body["error"].as_str().unwrap().contains(part);
    assert!(
        is_expected,
        "expected {status} {error_type} {part:?}, got {} {body}",
        reply.status
    );
}
