//! Sends SQL to a node.

use std::time::Duration;

use process_tests::client::url_encode;
use process_tests::{Client, Node, Reply, Sandbox};
use serde_json::Value;

/// An engine has a low priority, so on a busy machine it needs minutes for the largest results.
const BODY_TIMEOUT: Duration = Duration::from_secs(600);
/// The password of every user.
pub const PASSWORD: &str = "pw";

/// A client with the URL parameters that it sends with every request.
#[derive(Clone)]
pub struct SqlClient {
    client: Client,
    parameters: Vec<(String, String)>,
}

impl SqlClient {
    pub fn new(node: &Node, database: &str) -> Self {
        Self {
            client: node.client().clone(),
            parameters: vec![("db".to_string(), database.to_string())],
        }
    }

    /// A copy that also sends this parameter.
    pub fn with(&self, name: &str, value: &str) -> Self {
        let mut copy = self.clone();
        copy.parameters.retain(|(existing, _)| existing != name);
        copy.parameters.push((name.to_string(), value.to_string()));
        copy
    }

    pub fn as_user(&self, user: &str) -> Self {
        self.with("u", user).with("p", PASSWORD)
    }

    fn target(&self, path: &str) -> String {
        let encode = |(name, value): &(String, String)| format!("{name}={}", url_encode(value));
        let parameters: Vec<String> = self.parameters.iter().map(encode).collect();
        format!("{path}?{}", parameters.join("&"))
    }

    /// Fails if there is no response, or if it breaks off.
    pub fn try_send(&self, statement: &str) -> Result<Reply, ureq::Error> {
        let headers = [("X-Hyperbytedb-Cost", "true")];
        let target = self.target("/api/v1/sql");
        self.client.send("POST", &target, &headers, statement)
    }

    #[track_caller]
    pub fn send(&self, statement: &str) -> Reply {
        match self.try_send(statement) {
            Ok(reply) => reply,
            Err(error) => panic!("{statement}: {error}"),
        }
    }

    /// Returns the body of a successful response without reading it.
    pub fn open(&self, statement: &str) -> ureq::BodyReader<'static> {
        let config = ureq::Agent::config_builder().proxy(None);
        let agent = config
            .timeout_global(Some(BODY_TIMEOUT))
            .build()
            .new_agent();
        let url = format!("{}{}", self.client.url(), self.target("/api/v1/sql"));
        let response = agent.post(url).send(statement);
        let response = response.unwrap_or_else(|error| panic!("{statement}: {error}"));
        response.into_body().into_reader()
    }

    /// The rows of a statement as JSON objects.
    #[track_caller]
    pub fn objects(&self, statement: &str) -> Vec<Value> {
        let reply = self.send(statement);
        assert_eq!(reply.status, 200, "{statement}: {}", reply.text());
        let mut document = reply.json();
        let Value::Array(rows) = document["data"].take() else {
            panic!("{statement}: {}", reply.text());
        };
        assert_eq!(document["rows"], rows.len(), "{statement}");
        rows
    }

    /// The rows of a statement as a JSON array of arrays.
    #[track_caller]
    pub fn rows(&self, statement: &str) -> Value {
        let cells = |row: &Value| Value::from_iter(row.as_object().unwrap().values().cloned());
        self.objects(statement).iter().map(cells).collect()
    }

    /// The only cell of a result.
    #[track_caller]
    pub fn value(&self, statement: &str) -> Value {
        let rows = self.rows(statement);
        assert!(
            rows.get(0).is_some() && rows.get(1).is_none() && rows[0].get(1).is_none(),
            "{statement}: {rows}"
        );
        rows[0][0].clone()
    }

    /// The strings in the first column of a result.
    #[track_caller]
    pub fn names(&self, statement: &str) -> Vec<String> {
        let rows = self.rows(statement);
        let rows = rows.as_array().unwrap().iter();
        rows.map(|row| row[0].as_str().unwrap().to_string())
            .collect()
    }

    /// The message of a statement that must fail with `status`.
    #[track_caller]
    pub fn error(&self, statement: &str, status: u16) -> String {
        let reply = self.send(statement);
        assert_eq!(reply.status, status, "{statement}: {}", reply.text());
        reply.json()["error"].as_str().unwrap().to_string()
    }

    /// Executes InfluxQL with this client's database and credentials.
    #[track_caller]
    pub fn influxql(&self, statements: &str) -> Value {
        let target = self.with("q", statements).target("/query");
        let reply = self.client.send("POST", &target, &[], ()).unwrap();
        let text = reply.text();
        let is_success = reply.status == 200 && !text.contains("\"error\":");
        assert!(is_success, "{statements}: {text}");
        reply.json()
    }

    #[track_caller]
    pub fn write(&self, lines: &str) {
        let reply = self.client.send("POST", &self.target("/write"), &[], lines);
        let reply = reply.unwrap();
        assert_eq!(reply.status, 204, "{}", reply.text());
    }
}

/// Starts a node with the database `db`, and returns it with a client of that database.
pub fn start_with_database(sandbox: &Sandbox) -> (Node, SqlClient) {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let sql = SqlClient::new(&node, "db");
    (node, sql)
}

/// Flushes all points, and merges the files of each partition.
pub fn compact(node: &Node) {
    let request = r#"{"wait_secs": 50}"#;
    let reply = node.client().send("POST", "/api/v1/compact", &[], request);
    let reply = reply.unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
}

/// The number of `rows`, `series` or `files` that the node read for a response.
#[track_caller]
pub fn cost(reply: &Reply, name: &str) -> u64 {
    let value = reply.header(&format!("x-grafana-meta-add-hyperbytedb-{name}"));
    value.parse().expect("a cost header")
}

/// A string literal, in SQL or InfluxQL.
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"))
}

/// A quoted name, in SQL or InfluxQL.
pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}

/// A tag key, tag value or field key in line protocol.
pub fn escape_key(text: &str) -> String {
    text.replace(',', "\\,")
        .replace(' ', "\\ ")
        .replace('=', "\\=")
}
