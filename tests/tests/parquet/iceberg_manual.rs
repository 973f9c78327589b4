//! Runs the examples of docs/reference/iceberg.md. Only the addresses, the bucket and its keys are replaced.

mod trino;
mod trino_cluster;

use process_tests::client::url_encode;
use process_tests::manual::page_blocks;
use process_tests::{Node, Reply, S3Service, Sandbox, binary, environment, tools};
use serde_json::{Value, json};

use crate::iceberg::readers::IcebergReader;

const ADMIN: (&str, &str) = ("authorization", "Token admin:secret");
/// The examples select the points from 2026 on, which leaves out the first one.
const WEATHER: &str = "weather,city=Oslo temperature=30.5 1767225599999999999\n\
    weather,city=Oslo temperature=-2.5 1767225600000000000\n\
    weather,city=Lima temperature=21.5 1767225600000000000\n\
    weather,city=Lima temperature=24.5 1767400000000000000";

/// The rows that each example must return, sorted by city.
fn expected_maxima() -> Value {
    json!([["Lima", 24.5], ["Oslo", -2.5]])
}

/// The page's code blocks with these tags.
fn blocks(tags: &str) -> Vec<String> {
    let blocks = page_blocks("docs/reference/iceberg.md").into_iter();
    let tagged = blocks.filter(|block| block.is_tagged(tags));
    let texts: Vec<String> = tagged.map(|block| block.text).collect();
    assert!(!texts.is_empty(), "the page has no block `{tags}`");
    texts
}

fn replace_bucket(text: &str, service: &S3Service) -> String {
    let (key, secret) = service.credentials();
    let address = service.url().trim_start_matches("http://");
    text.replace("localhost:9000", address)
        .replace("/metrics", "/files")
        .replace("my-key", key)
        .replace("my-secret", secret)
}

/// A node with authentication, set up as the page says, that has exported [`WEATHER`].
struct DocumentedNode {
    node: Node,
    _sandbox: Sandbox,
    service: S3Service,
}

impl DocumentedNode {
    fn start(service: S3Service) -> Self {
        let sandbox = Sandbox::new()
            .with("auth", "enabled", "true")
            .with("write", "unsigned_integers", "true")
            .with_sections(&replace_bucket(&blocks("toml node").concat(), &service));
        let node = sandbox.start();
        node.client()
            .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
        let fixture = Self {
            node,
            _sandbox: sandbox,
            service,
        };
        fixture.query("", "CREATE DATABASE demo");
        fixture.write("demo", "", WEATHER);
        let commands = fixture.examples("sh node").concat();
        tools::run(
            environment::command("bash")
                .arg("-euc")
                .arg(format!("hyperbytedb() {{ \"$0\" \"$@\"; }}\n{commands}"))
                .arg(binary::hyperbytedb())
                .env("HYPERBYTEDB_URL", fixture.node.url())
                .env("XDG_CONFIG_HOME", "/nonexistent"),
        );
        fixture
    }

    /// The page's code blocks with these tags, addressed to this node and its bucket.
    fn examples(&self, tags: &str) -> Vec<String> {
        let adapt = |text: &String| {
            replace_bucket(text, &self.service).replace("localhost:8086", self.node.address())
        };
        blocks(tags).iter().map(adapt).collect()
    }

    fn post(&self, target: &str, body: &str) -> Reply {
        let reply = self.node.client().send("POST", target, &[ADMIN], body);
        let reply = reply.expect("a response");
        assert!(reply.status < 300, "{target}: {}", reply.text());
        reply
    }

    fn write(&self, database: &str, policy: &str, lines: &str) {
        self.post(&format!("/write?db={database}&rp={policy}"), lines);
    }

    /// Returns the series of the first statement's result.
    fn query(&self, database: &str, statements: &str) -> Vec<Value> {
        let target = format!("/query?db={database}&q={}", url_encode(statements));
        let reply = self.post(&target, "");
        let text = reply.text();
        assert!(!text.contains("\"error\""), "{statements}: {text}");
        let series = reply.json()["results"][0]["series"].as_array().cloned();
        series.unwrap_or_default()
    }
}

#[test]
fn examples_for_pyiceberg_duckdb_and_clickhouse_return_the_exported_points() {
    let fixture = DocumentedNode::start(S3Service::s3s());
    for (reader, tags) in [
        (IcebergReader::PyIceberg, "python pyiceberg"),
        (IcebergReader::DuckDB, "sql duckdb"),
        (IcebergReader::ClickHouse, "sql clickhouse"),
    ] {
        for example in fixture.examples(tags) {
            // chDB cannot be a member of a cluster.
            let example = example.replace("icebergS3Cluster('my_cluster', ", "icebergS3(");
            let rows = reader.run_script(&example);
            let mut rows = rows.unwrap_or_else(|error| panic!("{example}\n{error}"));
            rows.sort_by_key(|row| row["city"].to_string());
            let maxima = rows
                .iter()
                .map(|row| [&row["city"], &row["temperature_max"]]);
            let maxima: Vec<_> = maxima.collect();
            assert_eq!(json!(maxima), expected_maxima(), "{example}");
        }
    }
}
