//! Tests what happens when a client uses the old name of a renamed database or measurement. Ordinary writes are
//! forwarded to the new name. Other operations are refused if they would overwrite renamed data or silently do nothing.

use std::collections::BTreeMap;

use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, Cluster, Node, Sandbox, wait};
use serde_json::{Value, json};

const EXPORT: &str = "# DDL\nCREATE DATABASE d WITH NAME autogen\nCREATE DATABASE d WITH NAME year\n# DML\n\
                      # CONTEXT-DATABASE:d\n# CONTEXT-RETENTION-POLICY:autogen\nm v=1 5\nother v=1 5\n\
                      # CONTEXT-RETENTION-POLICY:year\nother v=2 5\n";

/// The last column of all series of a result.
fn last_column(client: &Client, database: &str, statement: &str) -> Value {
    let response = client.query(database, statement);
    let series = response["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten();
    let rows = series.flat_map(|series| series["values"].as_array().unwrap());
    rows.filter_map(|row| row.as_array()?.last().cloned())
        .collect()
}

/// Starts a node with the point `m v=9 5` in database `d`. Importing [`EXPORT`] would overwrite that point.
fn start(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m v=9 5");
    node
}

/// Runs an import, and returns its exit status and standard error.
fn import(sandbox: &Sandbox, node: &Node, content: &str, options: &[&str]) -> (i32, String) {
    let path = sandbox.path().join("export.txt");
    std::fs::write(&path, content).unwrap();
    let import = [
        "import",
        "--url",
        node.url(),
        "--path",
        path.to_str().unwrap(),
    ];
    let output = sandbox
        .command(&[&import, options].concat())
        .output()
        .unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[test]
fn import_into_old_database_name_is_rejected_until_released() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("ALTER DATABASE d RENAME TO keep");
    for (content, options) in [(EXPORT, &[][..]), ("m v=1 5\n", &["--db", "d"])] {
        let (status, stderr) = import(&sandbox, &node, content, options);
        assert!(
            status == 1 && stderr.contains("was renamed"),
            "{status}: {stderr}"
        );
    }
    for target in [
        "/api/v1/import?db=d",
        "/write?db=d&forward=false",
        "/api/v2/write?bucket=d&forward=false",
    ] {
        assert_eq!(
            client.send("POST", target, &[], "m v=1 5").unwrap().status,
            409,
            "{target}"
        );
    }
    client.run("DROP DATABASE d");
    assert_eq!(import(&sandbox, &node, EXPORT, &[]).0, 0);
    assert_eq!(last_column(client, "d", "SELECT v FROM m"), json!([1]));
    assert_eq!(
        last_column(client, "keep", "SELECT v FROM /.*/"),
        json!([9])
    );
}

#[test]
fn import_rejects_only_lines_with_old_measurement_name() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().run("ALTER MEASUREMENT m ON d RENAME TO keep");
    let (status, stderr) = import(&sandbox, &node, EXPORT, &[]);
    assert!(
        status == 3 && stderr.contains("1 line was rejected"),
        "{status}: {stderr}"
    );
    assert_eq!(
        last_column(node.client(), "d", "SELECT v FROM keep, m, other"),
        json!([9, 1])
    );
}

#[test]
fn export_can_be_imported_under_another_name_but_databases_are_never_merged() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    assert_eq!(
        import(&sandbox, &node, EXPORT, &["--db", "copy"]),
        (0, String::new())
    );
    assert_eq!(
        last_column(client, "copy", "SELECT v FROM m, year.other"),
        json!([1, 2])
    );
    let two_databases = format!("{EXPORT}# CONTEXT-DATABASE:e\nm v=7 5\n");
    let (status, stderr) = import(&sandbox, &node, &two_databases, &["--db", "copy"]);
    assert!(
        status == 1 && stderr.contains("merge"),
        "{status}: {stderr}"
    );
    assert_eq!(last_column(client, "copy", "SELECT v FROM m"), json!([1]));
    assert_eq!(last_column(client, "d", "SELECT v FROM /.*/"), json!([9]));
    assert_eq!(client.rows("d", "SHOW RETENTION POLICIES").len(), 1);
}

#[test]
fn continuous_query_does_not_overwrite_renamed_target() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE DATABASE rollup");
    client.write("d", "m v=1 0\nother v=2 0");
    client.write("rollup", "m max=9 0");
    client.run("CREATE CONTINUOUS QUERY q ON d BEGIN SELECT max(v) INTO rollup..:MEASUREMENT FROM /.*/ GROUP BY time(1h) END");
    client.run("ALTER MEASUREMENT m ON rollup RENAME TO keep; BACKFILL CONTINUOUS QUERY q ON d");
    wait::until("the refusal is reported", || {
        let backfills = client.query("d", "SHOW BACKFILLS").to_string();
        backfills.contains("was renamed").then_some(())
    });
    assert_eq!(
        last_column(client, "rollup", "SELECT max FROM /.*/"),
        json!([9, 2])
    );
}

#[test]
fn last_line_wins_across_old_and_new_names() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("ALTER MEASUREMENT m ON d RENAME TO n; ALTER MEASUREMENT n ON d RENAME TO o");
    let mut rng = SeededRng::new(seed_or(43));
    let mut expected = BTreeMap::from([(("", 5), 9)]);
    for round in 0..10 {
        let mut lines = String::new();
        for value in round * 100..round * 100 + 40 {
            let name = ["m", "n", "o"][rng.below(3)];
            let (tags, time) = (["", ",h=a"][rng.below(2)], rng.below(6));
            lines.push_str(&format!("{name}{tags} v={value} {time}\n"));
            expected.insert((tags, time), value);
        }
        client.write("d", &lines);
        let stored = last_column(client, "d", "SELECT v FROM o GROUP BY *");
        assert_eq!(stored, json!(Vec::from_iter(expected.values())), "{lines}");
    }
}

#[test]
fn old_name_still_forwards_when_its_target_is_replaced() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "x v=1 1");
    let _results = node.client().query(
        "d",
        "ALTER MEASUREMENT m RENAME TO b; DROP MEASUREMENT b; ALTER MEASUREMENT x RENAME TO b",
    );
    node.client().write("d", "m v=2 2");
    node.kill();
    let node = sandbox.start();
    node.client().write("d", "m v=3 3");
    assert_eq!(
        last_column(node.client(), "d", "SHOW MEASUREMENTS"),
        json!(["b"])
    );
    assert_eq!(
        last_column(node.client(), "d", "SELECT v FROM b"),
        json!([1, 2, 3])
    );
}

#[test]
fn delete_by_old_name_and_alter_that_would_block_writes_are_rejected() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    let client = node.client();
    client.run("ALTER MEASUREMENT m ON d RENAME TO n; ALTER DATABASE d RENAME TO e");
    for (statement, reason) in [
        ("DELETE FROM m", "renamed to \"n\""),
        ("DELETE FROM n, m WHERE time < 9", "renamed to \"n\""),
        ("DROP SERIES FROM m", "renamed to \"n\""),
        ("DROP RETENTION POLICY autogen ON d", "renamed to \"e\""),
        ("DROP CONTINUOUS QUERY q ON d", "renamed to \"e\""),
        ("ALTER MEASUREMENT n RENAME TO \"#x\"", "invalid name"),
        ("ALTER MEASUREMENT n RENAME TO \"x\\\\\"", "invalid name"),
        (
            "ALTER MEASUREMENT n ALTER FIELD v TYPE unsigned",
            "write.unsigned_integers",
        ),
    ] {
        let error = client.query_error("e", statement);
        assert!(error.contains(reason), "{error}");
    }
    let delete_body = r#"{"start":"1970-01-01T00:00:00Z","stop":"2000-01-01T00:00:00Z","predicate":"_measurement=\"m\""}"#;
    let reply = client
        .send("POST", "/api/v2/delete?bucket=e", &[], delete_body)
        .unwrap();
    assert!(reply.text().contains("was renamed"), "{}", reply.text());
    client.run("ALTER MEASUREMENT n ON e RENAME TO \"a b,c\"");
    client.write("e", "a\\ b\\,c v=1 6");
    assert_eq!(
        last_column(client, "e", "SELECT v FROM /.*/"),
        json!([9, 1])
    );
}

#[test]
fn overwritten_value_of_old_type_stays_hidden_after_recovery() {
    let sandbox = Sandbox::new();
    let node = start(&sandbox);
    node.client().write("d", "m v=8 6\nm v=7 7");
    node.stop();
    let node = sandbox.start();
    let _report = node
        .client()
        .query("d", "ALTER MEASUREMENT m ALTER FIELD v TYPE integer");
    node.client().write("d", "m v=1i 5");
    node.stop();
    let node = sandbox.start();
    node.client().write("d", "m v=2i 6");
    node.kill();
    process_tests::cluster::wipe(sandbox.path(), &["meta"]);
    let config = sandbox.write_config().display().to_string();
    let mut recover = sandbox.command(&["recover", "--from", "files", "--config", &config]);
    assert!(recover.output().unwrap().status.success());
    let node = sandbox.start();
    for _before_and_after_compaction in 0..2 {
        assert_eq!(
            last_column(node.client(), "d", "SELECT v FROM m"),
            json!([1, 2, 7])
        );
        assert_eq!(
            last_column(node.client(), "d", "SELECT sum(v) FROM m"),
            json!([10])
        );
        let mut compact = sandbox.command(&["compact", "--wait", "--url", node.url()]);
        assert!(compact.output().unwrap().status.success());
    }
}

#[test]
fn restarted_node_applies_rename_before_accepting_writes() {
    let mut cluster = Cluster::new(3).with_elections();
    // An election must end well within the time that a restarted node waits for the schema.
    cluster.set("cluster", "raft_heartbeat_interval_ms", "100");
    cluster.set("cluster", "raft_election_timeout_ms", "500");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_converged("d", "SELECT v FROM m", |result| {
        result.to_string().contains("values")
    });
    cluster.nodes[2].kill();
    // Wait for a leader with an idempotent change. During an election, a change can be applied yet return an error.
    cluster.change_schema(0, "", "CREATE DATABASE d");
    cluster
        .client(0)
        .run("ALTER MEASUREMENT m ON d RENAME TO n");
    // Kill the leader, so that the restarted node is ready for writes before it can learn of the rename.
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    cluster.nodes[2].start();
    cluster.client(2).write("d", "n v=2 2");
    // Make the node apply the rename first. Only then would a point stored in the wrong measurement become visible.
    cluster.change_schema(2, "", "CREATE DATABASE later");
    assert_eq!(
        last_column(cluster.client(2), "d", "SELECT v FROM n WHERE time = 2"),
        json!([2])
    );
    assert_eq!(
        last_column(cluster.client(2), "d", "SHOW MEASUREMENTS"),
        json!(["n"])
    );
}
