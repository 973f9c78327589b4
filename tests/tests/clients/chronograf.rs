//! Chronograf: its host page, its data explorer, its annotations.

use process_tests::client::url_encode;
use process_tests::{Client, Sandbox};
use serde_json::{Value, json};

use crate::replay::{assert_written, results, send};

/// Sends all parameters in the URL, an empty `rp`, and an empty body labelled as JSON.
fn send_query(client: &Client, database: &str, statements: &str) -> Vec<Value> {
    let target = format!(
        "/query?db={database}&epoch=ms&rp=&q={}",
        url_encode(statements)
    );
    results(&send(
        client,
        "POST",
        &target,
        &[("Content-Type", "application/json")],
        "",
    ))
}

#[test]
fn ping_identifies_oss_build() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let ping = send(node.client(), "GET", "/ping", &[], ());
    assert_eq!(ping.status, 204);
    assert_eq!(ping.header("X-Influxdb-Build"), "OSS");
}

#[test]
fn multi_statement_query_of_the_host_page_succeeds() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE telegraf");
    client.write("telegraf", "cpu,host=a,cpu=cpu-total usage_user=1,usage_system=2\nsystem,host=a load1=0.5,uptime=60i\nsystem,host=b load1=0.5,uptime=60i");
    let statements = "SELECT mean(\"usage_user\") + mean(\"usage_system\") FROM \"telegraf\".\"autogen\".\"cpu\" WHERE \"cpu\" = 'cpu-total' AND time > now() - 10m GROUP BY host;\
        SELECT mean(\"load1\") FROM \"telegraf\".\"autogen\".\"system\" WHERE time > now() - 10m GROUP BY host;\
        SELECT non_negative_derivative(mean(uptime)) AS deltaUptime FROM \"telegraf\".\"autogen\".\"system\" WHERE time > now() - 10m GROUP BY host, time(1m) fill(0);\
        SELECT mean(\"Percent_Processor_Time\") FROM win_cpu WHERE time > now() - 10m GROUP BY host;\
        SELECT mean(\"Processor_Queue_Length\") FROM win_system WHERE time > now() - 10m GROUP BY host;\
        SELECT non_negative_derivative(mean(\"System_Up_Time\")) AS deltaUptime FROM win_system WHERE time > now() - 10m GROUP BY host, time(1m) fill(0);\
        SHOW TAG VALUES WITH KEY = \"host\"";
    let statement_results = send_query(client, "telegraf", statements);
    assert_eq!(statement_results.len(), 7);
    assert_eq!(statement_results[0]["series"][0]["values"][0][1], json!(3));
    assert_eq!(
        statement_results[1]["series"].as_array().map(Vec::len),
        Some(2)
    );
    assert_eq!(statement_results[3], json!({"statement_id": 3}));
    assert_eq!(
        statement_results[6]["series"].as_array().map(Vec::len),
        Some(2)
    );
    let layouts = send_query(
        client,
        "telegraf",
        "show series from /^cpu$|^mem$/ where host = 'a'",
    );
    assert_eq!(
        layouts[0]["series"][0]["values"],
        json!([["cpu,cpu=cpu-total,host=a"]])
    );
}

#[test]
fn admin_page_statements_work() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    for statement in [
        "CREATE DATABASE \"my db\"",
        "CREATE RETENTION POLICY \"week\" ON \"my db\" DURATION 1w REPLICATION 1 DEFAULT",
        "ALTER RETENTION POLICY \"week\" ON \"my db\" DURATION 2w REPLICATION 1",
        "CREATE USER \"u\" WITH PASSWORD 'p' WITH ALL PRIVILEGES",
        "DROP USER \"u\"",
    ] {
        assert_eq!(
            send_query(client, "", statement),
            [json!({"statement_id": 0})],
            "{statement}"
        );
    }
    let policies = send_query(client, "", "SHOW RETENTION POLICIES ON \"my db\"");
    let values = &policies[0]["series"][0]["values"];
    // Chronograf reads these columns by position.
    let actual = values[1].as_array().map(|row| &row[..5]);
    let expected = json!(["week", "336h0m0s", "24h0m0s", 1, true]);
    assert_eq!(actual, expected.as_array().map(Vec::as_slice));
    for statement in [
        "SHOW DATABASES",
        "SHOW USERS",
        "SHOW QUERIES",
        "SHOW STATS",
        "SHOW DIAGNOSTICS",
        "SHOW SHARDS",
        "SHOW SHARD GROUPS",
        "SHOW MEASUREMENT CARDINALITY ON \"my db\"",
        "SHOW SERIES CARDINALITY ON \"my db\"",
        "SHOW CONTINUOUS QUERIES",
        "SHOW SUBSCRIPTIONS",
    ] {
        assert_eq!(send_query(client, "", statement).len(), 1, "{statement}");
    }
    let queries = send_query(client, "", "SHOW QUERIES");
    assert_eq!(
        queries[0]["series"][0]["columns"],
        json!([
            "qid", "query", "database", "duration", "status", "user", "token"
        ])
    );
}

/// Annotations are points in a separate database.
#[test]
fn annotations_round_trip() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    let _created = send_query(client, "", "CREATE DATABASE chronograf");
    let line = "annotations,id=ea0aa94b deleted=false,modified_time_ns=1700000000000000001i,start_time=1700000000000000000i,text=\"my\\\"thing\",type=\"\" 1700000000000000000\n";
    assert_written(&send(
        client,
        "POST",
        "/write?db=chronograf&ns=&precision=ns&rp=autogen",
        &[("Content-Type", "application/octet-stream")],
        line,
    ));
    let query = "SELECT * FROM \"annotations\" WHERE \"deleted\" = false AND time >= 1600000000000000000ns AND \"start_time\" <= 1800000000000000000 ORDER BY time DESC";
    let annotations = send_query(client, "chronograf", query);
    assert_eq!(
        annotations[0]["series"][0]["values"][0][5],
        json!("my\"thing")
    );
}
