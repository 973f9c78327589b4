//! The metrics in `/metrics`, and the statistics in `SHOW STATS`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::process::Stdio;

use process_tests::client::url_encode;
use process_tests::raw::RawConnection;
use process_tests::{Node, Prometheus, Sandbox, environment, tools, wait};
use serde_json::json;

fn scrape(node: &Node) -> String {
    let reply = node.client().get("/metrics");
    assert_eq!(reply.status, 200);
    assert_eq!(reply.headers["content-type"], "text/plain; version=0.0.4");
    reply.text().to_string()
}

/// The names and types in the `# TYPE` lines.
fn families(text: &str) -> BTreeMap<String, String> {
    let lines = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let pairs = lines.filter_map(|line| line.split_once(' '));
    pairs
        .map(|(name, kind)| (name.to_string(), kind.to_string()))
        .collect()
}

/// All samples with their labels, without the values.
fn samples(text: &str) -> BTreeSet<String> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let samples = lines.filter_map(|line| line.rsplit_once(' '));
    samples.map(|(name, _)| name.to_string()).collect()
}

fn sample_value(text: &str, sample: &str) -> f64 {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(sample)?.strip_prefix(' '));
    let line = line.unwrap_or_else(|| panic!("no {sample} in {text}"));
    line.parse().expect("a number")
}

/// Generates a small amount of each kind of activity, including errors.
fn generate_activity(node: &Node) {
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "cpu,host=a v=1\ncpu,host=b v=2");
    let _series = client.query("d", "SELECT mean(v) FROM cpu GROUP BY host");
    let failed = client
        .try_query("d", "SELECT v FROM nosuch..cpu")
        .expect("a reply");
    assert!(failed.text().contains("database not found"));
    let invalid = client.try_query("d", "SELECT").expect("a reply");
    assert_eq!(invalid.status, 400);
    let mut large = RawConnection::connect(node.address()).expect("a connection");
    large
        .send(b"POST /write?db=d HTTP/1.1\r\nHost: test\r\nExpect: 100-continue\r\nContent-Length: 30000000\r\n\r\n")
        .expect("a request on its way");
    assert_eq!(large.read_reply().expect("a reply").status, 413);
}

#[test]
fn exposed_metrics_match_documentation() {
    let sandbox = Sandbox::new().with("graphite", "enabled", "true").with(
        "graphite",
        "bind_address",
        "'127.0.0.1:0'",
    );
    let node = sandbox.start();
    generate_activity(&node);
    let mut documented: BTreeMap<String, String> =
        fs::read_to_string(process_tests::tests_path("../docs/reference/metrics.md"))
            .unwrap()
            .split("## Replicator")
            .next()
            .unwrap()
            .lines()
            .filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
            .map(|(name, rest)| {
                (
                    name.to_string(),
                    rest.split(' ').next().unwrap().to_string(),
                )
            })
            .collect();
    // A standalone node has no member state.
    assert!(documented.remove("hyperbytedb_member_state").is_some());
    // Scrape twice, because the per-route request counter only has a sample after the first scrape.
    let _first = scrape(&node);
    let text = scrape(&node);
    assert_eq!(families(&text), documented);
    let rejected = "hyperbytedb_http_requests_refused_total{reason=\"body_too_large\"}";
    assert_eq!(sample_value(&text, rejected), 1.0);
    assert!(sample_value(&text, "hyperbytedb_http_connections") >= 1.0);
    assert_eq!(
        sample_value(&text, "hyperbytedb_ingestion_points_total"),
        2.0
    );
    assert_eq!(sample_value(&text, "hyperbytedb_series"), 2.0);
    assert_eq!(
        sample_value(&text, "hyperbytedb_series_of_one_database"),
        2.0
    );
    for disk in ["data", "wal", "meta"] {
        let free = format!("hyperbytedb_disk_free_bytes{{disk=\"{disk}\"}}");
        assert!(sample_value(&text, &free) > 0.0);
    }
    assert_eq!(sample_value(&text, "hyperbytedb_wal_backlog_entries"), 1.0);
    assert_eq!(
        sample_value(&text, "hyperbytedb_wal_commit_seconds_count"),
        1.0
    );
    assert!(sample_value(&text, "hyperbytedb_memtable_bytes") > 0.0);
    for sample in [
        "hyperbytedb_query_errors_total{statement=\"select\"}",
        "hyperbytedb_query_errors_total{statement=\"invalid\"}",
    ] {
        assert_eq!(sample_value(&text, sample), 1.0, "{sample}");
    }
}

#[test]
fn metrics_pass_promtool_check() {
    let program = tools::find_program("promtool", "prometheus");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    generate_activity(&node);
    let mut child = environment::command(program)
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(scrape(&node).as_bytes()).unwrap();
    drop(input);
    let output = child.wait_with_output().unwrap();
    let output_text = format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        output.status.success() && output_text.is_empty(),
        "{output_text}"
    );
}

#[test]
fn prometheus_scrapes_node() {
    let sandbox = Sandbox::new().with("cluster", "node_id", "7");
    let node = sandbox.start();
    generate_activity(&node);
    let prometheus = Prometheus::start(&[("node", vec![node.address()])], "groups: []");
    let info = prometheus.wait_for("hyperbytedb_info");
    assert_eq!(info["metric"]["node_id"], json!("7"));
    let writes = "histogram_quantile(0.9, hyperbytedb_write_duration_seconds_bucket)";
    let sample = prometheus.wait_for(writes);
    let seconds: f64 = sample["value"][1].as_str().unwrap().parse().unwrap();
    assert!(seconds > 0.0 && seconds < 30.0, "{sample}");
}

#[test]
fn clients_cannot_create_label_values() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    generate_activity(&node);
    let client = node.client();
    let get_unknown_path = |number: usize| {
        let unknown = client.get(&format!("/nosuch/{number}"));
        assert_eq!(unknown.status, 404);
    };
    get_unknown_path(0);
    let _first = scrape(&node);
    let before = samples(&scrape(&node));
    for number in 0..10_000 {
        let database = format!("db{number}");
        let statement = format!("SELECT f{number} FROM m{number} WHERE t{number} = 'x'");
        let reply = client.try_query(&database, &statement).unwrap();
        assert_eq!(reply.status, 200);
    }
    for number in 0..100 {
        get_unknown_path(number);
        client.run(&format!("CREATE DATABASE made{number}"));
        client.write(
            &format!("made{number}"),
            &format!("m{number},t{number}=a v=1"),
        );
    }
    let text = scrape(&node);
    assert_eq!(samples(&text), before);
    assert_eq!(sample_value(&text, "hyperbytedb_databases"), 101.0);
    assert!(sample_value(&text, "hyperbytedb_statement_digests") <= 1000.0);
}

#[test]
fn metrics_are_served_while_queries_are_queued() {
    // The node would otherwise end the query by itself, once its client has stalled for this long.
    let sandbox = Sandbox::new()
        .with("server", "max_concurrent_queries", "1")
        .with("server", "body_timeout_secs", "3600");
    let node = sandbox.start();
    generate_activity(&node);
    node.client().write("d", "cpu v=1 1");
    // These clients request a large result and never read it. The first one keeps its permit.
    let statement =
        "SELECT count(v) FROM cpu WHERE time >= 0 AND time < 2000000s GROUP BY time(1s) fill(0)";
    let request = format!(
        "GET /query?db=d&q={} HTTP/1.1\r\nhost: node\r\n\r\n",
        url_encode(statement)
    );
    let connections: Vec<TcpStream> = (0..3)
        .map(|_| {
            let mut connection =
                TcpStream::connect(node.url().trim_start_matches("http://")).unwrap();
            connection.write_all(request.as_bytes()).unwrap();
            connection
        })
        .collect();
    let text = wait::until("queries that wait", || {
        let text = scrape(&node);
        (sample_value(&text, "hyperbytedb_queries_waiting") == 2.0).then_some(text)
    });
    assert_eq!(sample_value(&text, "hyperbytedb_queries_running"), 1.0);
    assert_eq!(sample_value(&text, "hyperbytedb_queries_limit"), 1.0);
    drop(connections);
    wait::until("the end of the queries", || {
        let text = scrape(&node);
        let active = sample_value(&text, "hyperbytedb_queries_waiting")
            + sample_value(&text, "hyperbytedb_queries_running")
            + sample_value(&text, "hyperbytedb_http_requests_in_flight");
        // The scrape itself is a request.
        (active == 1.0).then_some(())
    });
}

#[test]
fn metrics_can_be_disabled() {
    let sandbox = Sandbox::new().with("metrics", "enabled", "false");
    let node = sandbox.start();
    generate_activity(&node);
    assert_eq!(node.client().get("/metrics").status, 404);
}

#[test]
fn show_stats_has_subscriber_module() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let stats = node.client().query("", "SHOW STATS FOR 'subscriber'");
    assert_eq!(
        stats["results"][0]["series"][0],
        json!({
            "name": "subscriber",
            "columns": ["createFailures", "pointsWritten", "writeFailures"],
            "values": [[0, 0, 0]],
        })
    );
}

#[test]
fn select_into_counts_as_ingestion() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "cpu v=1 1\ncpu v=2 2");
    let points_written = |text: &str| sample_value(text, "hyperbytedb_ingestion_points_total");
    let before = points_written(&scrape(&node));
    let _count = client.query("d", "SELECT v INTO copy FROM cpu");
    assert_eq!(points_written(&scrape(&node)) - before, 2.0);
}
