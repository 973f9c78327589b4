//! `ALTER MEASUREMENT … DROP FIELD`, on one node and in a cluster.

use process_tests::{Client, Cluster, Sandbox, wait};
use serde_json::{Value, json};

const DROP_FIELD: &str = "ALTER MEASUREMENT m DROP FIELD f";

/// Executes a statement that returns no rows.
fn execute(client: &Client, statement: &str) {
    let response = client.query("d", statement);
    let expected = json!({"results": [{"statement_id": 0}]});
    assert_eq!(response, expected, "{statement}");
}

#[test]
fn dropped_field_is_hidden_and_type_is_released() {
    let sandbox = Sandbox::new().with("flush", "interval_secs", "1");
    let mut node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m,h=a f=1,g=1i 1\nm,h=a f=2 2\nm,h=b f=3 3");
    wait::until("all points are in a file", || {
        let text = client.get("/metrics").text();
        let is_flushed = text.contains("\nhyperbytedb_parquet_files 1\n");
        (is_flushed && text.contains("\nhyperbytedb_memtable_bytes 0\n")).then_some(())
    });
    execute(client, DROP_FIELD);
    for restart in [false, true] {
        if restart {
            node.stop();
            node = sandbox.start();
        }
        let rows = |statement: &str| node.client().rows("d", statement);
        let expected = [[json!(1), json!(1)]];
        assert_eq!(rows("SELECT * FROM m GROUP BY h"), expected);
        assert_eq!(rows("SELECT g FROM m"), expected);
        assert!(rows("SELECT f FROM m").is_empty());
        assert!(rows("SELECT count(f), max(f), last(f) FROM m").is_empty());
        assert!(rows("SELECT g FROM m WHERE f > 0").is_empty());
        assert_eq!(rows("SHOW FIELD KEYS"), [[json!("g"), json!("integer")]]);
        assert_eq!(rows("SHOW SERIES"), [[json!("m,h=a")]]);
        assert_eq!(
            rows("SHOW TAG VALUES WITH KEY = h"),
            [[json!("h"), json!("a")]]
        );
    }
    let client = node.client();
    client.write("d", "m,h=a f=\"text\" 1");
    let expected = [[json!(1), json!("text"), json!(1), json!("a")]];
    assert_eq!(client.rows("d", "SELECT * FROM m"), expected);
}

#[test]
fn drop_field_rejects_unknown_names() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write("d", "m,h=a f=1,g=1 1");
    for (statement, reason) in [
        (
            "ALTER MEASUREMENT m DROP FIELD f, x",
            "field not found: \"x\"",
        ),
        ("ALTER MEASUREMENT m DROP FIELD h", "\"h\" is a tag"),
        ("ALTER MEASUREMENT n DROP FIELD f", "measurement not found"),
        (
            "ALTER MEASUREMENT m ON e DROP FIELD f",
            "database not found",
        ),
    ] {
        let error = client.query_error("d", statement);
        assert!(error.contains(reason), "{statement}: {error}");
    }
    assert_eq!(client.rows("d", "SELECT f, g FROM m").len(), 1);
    execute(client, "ALTER MEASUREMENT m DROP FIELD f, g ON d");
    assert!(client.rows("d", "SHOW MEASUREMENTS").is_empty());
}

/// A node that is disconnected during the drop must not keep the field. Nor may the writes that it accepted while
/// disconnected bring the field back.
#[test]
fn disconnected_node_does_not_resurrect_dropped_field() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m,n=0 f=1,g=1 1");
    let has_count = |count: u64| {
        move |response: &Value| {
            response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
        }
    };
    cluster.wait_converged("d", "SELECT count(f) FROM m", has_count(1));
    cluster.nodes[2].kill_replicator();
    // This write precedes the drop, but reaches the other nodes after it.
    cluster
        .client(2)
        .write("d", "m,n=2 f=2,g=2 2\nm,n=only f=3 3");
    cluster.change_schema(0, "d", DROP_FIELD);
    cluster.client(1).write("d", "m,n=1 f=\"text\",g=3 4");
    cluster.nodes[2].start_replicator();
    cluster.wait_converged("d", "SELECT count(g) FROM m", has_count(3));
    cluster.wait_converged("d", "SELECT f FROM m", |response| {
        response["results"][0]["series"][0]["values"] == json!([[4, "text"]])
    });
    cluster.wait_converged("d", "SHOW FIELD KEYS", |response| {
        let fields = &response["results"][0]["series"][0]["values"];
        *fields == json!([["f", "string"], ["g", "float"]])
    });
    cluster.wait_converged("d", "SHOW SERIES", |response| {
        !response.to_string().contains("only")
    });
    for index in 0..3 {
        cluster.wait_in_sync(index);
    }
}

#[test]
fn delete_condition_may_contain_tag_casts_and_parentheses() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    client.write(
        "d",
        "m,site=a,v=x v=1 1\nm,site=a,v=y v=2 2\nm,site=b,v=y v=3 3",
    );
    for condition in ["site::field = 'a'", "site::string = 'a'"] {
        let error = client.query_error("d", &format!("DELETE FROM m WHERE {condition}"));
        assert!(error.contains("fields not supported"), "{error}");
    }
    let _deleted = client.query(
        "d",
        "DELETE FROM m WHERE v::tag = 'x'; DELETE FROM m WHERE (time) > 2",
    );
    assert_eq!(client.rows("d", "SELECT v::field FROM m"), [[2, 2]]);
}
