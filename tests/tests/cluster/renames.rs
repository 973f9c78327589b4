//! `ALTER DATABASE` and `ALTER MEASUREMENT … RENAME TO`.

use std::io::{Read, Write};
use std::net::TcpStream;

use process_tests::client::url_encode;
use process_tests::{Client, Cluster, Node, Sandbox, wait};
use serde_json::{Value, json};

const RENAMES: &str = "ALTER MEASUREMENT m ON d RENAME TO n; ALTER DATABASE d RENAME TO e";

/// Starts a node with one point in a data file and one in the WAL, and then runs [`RENAMES`].
fn start_with_renames(sandbox: &Sandbox) -> Node {
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,h=a v=1 1\nmore v=1 1");
    node.stop();
    let node = sandbox.start();
    node.client().write("d", "m,h=b v=2 2");
    node.client().run(RENAMES);
    node
}

/// The last column of a result.
fn last_column(client: &Client, database: &str, statement: &str) -> Value {
    let rows = client.rows(database, statement).into_iter();
    rows.filter_map(|mut row| row.pop()).collect()
}

#[test]
fn data_moves_to_the_new_name_and_writes_to_the_old_name_are_forwarded() {
    let sandbox = Sandbox::new();
    let node = start_with_renames(&sandbox);
    // Telegraf does this at startup.
    node.client().run("CREATE DATABASE d");
    node.client().write("d", "m,h=a v=3 3\nn,h=a v=4 4");
    node.kill();
    let node = sandbox.start();
    let client = node.client();
    let v2_reply = client.send("POST", "/api/v2/write?bucket=d", &[], "m,h=a v=5 5");
    assert_eq!(v2_reply.unwrap().status, 204);
    assert_eq!(
        last_column(client, "e", "SELECT v FROM n"),
        json!([1, 2, 3, 4, 5])
    );
    assert_eq!(last_column(client, "e", "SELECT v FROM m"), json!([]));
    assert_eq!(last_column(client, "", "SHOW DATABASES"), json!(["e"]));
    assert_eq!(
        last_column(client, "e", "SHOW SERIES"),
        json!(["more", "n,h=a", "n,h=b"])
    );
    assert!(
        client
            .query_error("d", "SELECT v FROM n")
            .contains("database not found")
    );
    let conflict = client.try_write("d", "m v=true 6").unwrap().json();
    assert!(
        conflict["error"]
            .as_str()
            .unwrap()
            .contains("measurement \"n\""),
        "{conflict}"
    );
    for path in ["storage", "cardinality?db=e"] {
        let text = client.get(&format!("/api/v1/{path}")).text();
        assert!(text.contains("\"n\"") && !text.contains("\"m\""), "{text}");
    }

    let _freed = client.query("e", "DROP MEASUREMENT m; DROP DATABASE d");
    assert_eq!(client.try_write("d", "m v=6 6").unwrap().status, 404);
    client.write("e", "m v=true 6");
    assert_eq!(last_column(client, "e", "SELECT v FROM m"), json!([true]));
    assert_eq!(
        last_column(client, "e", "SELECT count(v) FROM n"),
        json!([5])
    );
}

#[test]
fn forwarding_expires_after_configured_time() {
    let sandbox = Sandbox::new().with("write", "rename_forwarding_secs", "1");
    let node = start_with_renames(&sandbox);
    let client = node.client();
    wait::until("the old name is free", || {
        (client.try_write("d", "").unwrap().status == 404).then_some(())
    });
    client.write("e", "m v=9 9");
    assert_eq!(last_column(client, "e", "SELECT v FROM m"), json!([9]));
    assert_eq!(last_column(client, "e", "SELECT v FROM n"), json!([1, 2]));
}

#[test]
fn conflicting_renames_and_writes_are_rejected() {
    let sandbox = Sandbox::new();
    let node = start_with_renames(&sandbox);
    let client = node.client();
    client.run("CREATE DATABASE f");
    client.write("f", "m v=9 1");
    client.run("CREATE CONTINUOUS QUERY q ON e BEGIN SELECT max(v) INTO f.autogen.:MEASUREMENT FROM more GROUP BY time(1h) END");
    let reply = client.get("/api/v1/export?db=e&measurement=m&format=days");
    assert!(reply.text().contains("was renamed"), "{}", reply.text());
    for (statement, reason) in [
        ("ALTER DATABASE e RENAME TO f", "already exists"),
        ("ALTER DATABASE e RENAME TO \"a/b\"", "invalid name"),
        ("ALTER DATABASE d RENAME TO g", "database not found"),
        ("ALTER MEASUREMENT n RENAME TO more", "already exists"),
        ("ALTER MEASUREMENT n RENAME TO n", "already exists"),
        ("ALTER MEASUREMENT n RENAME TO \"\"", "invalid name"),
        ("ALTER MEASUREMENT m RENAME TO x", "measurement not found"),
        ("ALTER MEASUREMENT more RENAME TO m", "named target"),
        (
            "SELECT v INTO e.autogen.:MEASUREMENT FROM f../.*/",
            "was renamed",
        ),
        ("SELECT v * 2 INTO m FROM n GROUP BY *", "was renamed"),
    ] {
        let error = client.query_error("e", statement);
        assert!(error.contains(reason), "{statement}: {error}");
    }
    assert_eq!(last_column(client, "e", "SELECT v FROM n"), json!([1, 2]));
}

#[test]
fn privileges_follow_renamed_database() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE USER root WITH PASSWORD 'p' WITH ALL PRIVILEGES");
    let post = |user: &str, target: &str, body: &str| {
        client
            .send("POST", &format!("{target}&u={user}&p=p"), &[], body)
            .unwrap()
    };
    let run = |statements: &str| {
        let response = post("root", &format!("/query?q={}", url_encode(statements)), "").text();
        assert!(!response.contains("error"), "{response}");
    };
    let write = |user, database: &str| post(user, &format!("/write?db={database}"), "m v=1");
    run("CREATE DATABASE d; CREATE USER w WITH PASSWORD 'p'; CREATE USER r WITH PASSWORD 'p'");
    run("GRANT WRITE ON d TO w; GRANT READ ON d TO r; ALTER DATABASE d RENAME TO secret");
    assert_eq!(
        (write("w", "d").status, write("w", "secret").status),
        (204, 204)
    );
    let rejection = write("r", "d");
    assert_eq!(rejection.status, 403);
    assert!(!rejection.text().contains("secret"));
    run("REVOKE WRITE ON secret FROM w");
    assert_eq!(write("w", "d").status, 403);
    run("GRANT WRITE ON secret TO w; DROP DATABASE d; CREATE DATABASE d");
    assert_eq!(write("w", "d").status, 403);
}

#[test]
fn continuous_queries_follow_renames_in_all_databases() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d; CREATE DATABASE other");
    client.write("d", "m v=1 1");
    client.run("CREATE CONTINUOUS QUERY q ON d BEGIN SELECT sum(v) INTO other..m FROM m GROUP BY time(1h) END");
    client.run("CREATE CONTINUOUS QUERY q ON other BEGIN SELECT max(v) INTO top FROM d..m GROUP BY time(1h) END");
    client.run(RENAMES);
    client.run("BACKFILL CONTINUOUS QUERY q ON e; BACKFILL CONTINUOUS QUERY q ON other");
    for target in ["m", "top"] {
        wait::until("the backfill completes", || {
            (last_column(client, "other", &format!("SELECT * FROM {target}")) == json!([1]))
                .then_some(())
        });
    }
}

#[test]
fn rename_never_silently_truncates_response() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    // The data exceeds the socket buffers, so that the responses block before they reach measurement `m`.
    let text = "x".repeat(200);
    for part in 0..10 {
        let times = part * 30_000..(part + 1) * 30_000;
        let lines: Vec<String> = times.map(|time| format!("a v=\"{text}\" {time}")).collect();
        client.write("d", &lines.join("\n"));
    }
    client.write("d", "m v=\"the end\" 1");
    let streams = ["/query?db=d&q=SELECT+v+FROM+a,m", "/api/v1/export?db=d"].map(|path| {
        let mut stream = TcpStream::connect(node.address()).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
        stream.read_exact(&mut [0; 1_000]).unwrap();
        stream
    });
    client.run("ALTER MEASUREMENT m ON d RENAME TO n");
    let [selected, exported] = streams.map(|stream| std::io::read_to_string(stream).unwrap());
    assert!(selected.contains("was renamed") || selected.contains("the end"));
    assert!(exported.contains("the end"));
}

#[test]
fn subscribers_miss_no_write_after_rename() {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let [node, subscriber] = sandboxes.each_ref().map(Sandbox::start);
    subscriber
        .client()
        .run("CREATE DATABASE d; CREATE DATABASE e");
    let client = node.client();
    let url = subscriber.url();
    client.run(&format!(
        "CREATE DATABASE d; CREATE SUBSCRIPTION s ON d.autogen DESTINATIONS ALL '{url}'"
    ));
    let received = |database, query| subscriber.client().rows(database, query).pop();
    wait::until("points are delivered", || {
        client.write("d", "m v=1 1");
        received("d", "SELECT v FROM m")
    });
    client.run(RENAMES);
    client.write("d", "m v=2 2");
    wait::until("the point is delivered", || {
        received("e", "SELECT v FROM n")
    });
}

#[test]
fn backups_keep_new_names() {
    let sandbox = Sandbox::new();
    let node = start_with_renames(&sandbox);
    let _deleted = node.client().query("e", "DELETE FROM n WHERE h = 'a'");
    let backup_dir = sandbox.path().join("backups").display().to_string();
    let error_output = |arguments: &[&str]| {
        let output = sandbox.command(arguments).output().unwrap();
        (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
    };
    assert_eq!(
        error_output(&["backup", "--to", &backup_dir, "--url", node.url()]),
        None
    );
    let restore_as = |name| {
        error_output(&[
            "restore",
            "--from",
            &backup_dir,
            "--database",
            "e",
            "--as",
            name,
            "--url",
            node.url(),
        ])
    };
    assert!(restore_as("d").unwrap().contains("old name"));
    assert_eq!(restore_as("copy"), None);
    assert_eq!(
        last_column(node.client(), "copy", "SELECT v FROM n"),
        json!([2])
    );
    node.kill();
    let config = sandbox.write_config().display().to_string();
    assert_eq!(
        error_output(&[
            "restore",
            "--from",
            &backup_dir,
            "--force",
            "--config",
            &config
        ]),
        None
    );
    let node = sandbox.start();
    assert_eq!(
        last_column(node.client(), "e", "SELECT v FROM n"),
        json!([2])
    );
}

#[test]
fn writes_to_node_with_stale_schema_are_replicated() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1i 1");
    let has_values = |values: Value| {
        move |response: &Value| response["results"][0]["series"][0]["values"] == values
    };
    cluster.wait_converged("d", "SELECT v FROM m", has_values(json!([[1, 1]])));
    cluster.nodes[2].kill_replicator();
    // Wait for a leader with an idempotent change. During an election, a change can be applied yet return an error.
    cluster.change_schema(0, "", "CREATE DATABASE d");
    cluster.client(0).run(RENAMES);
    let _report = cluster
        .client(1)
        .query("e", "ALTER MEASUREMENT n ALTER FIELD v TYPE string");
    cluster.client(1).write("d", "m v=\"two\" 2");
    cluster.client(2).write("d", "m v=3i 3\nn v=4i 4");
    cluster.nodes[2].start_replicator();
    cluster.wait_converged(
        "e",
        "SELECT v FROM n",
        has_values(json!([[1, "1"], [2, "two"], [3, "3"]])),
    );
    cluster.wait_converged("e", "SELECT v FROM /^n~/", has_values(json!([[4, 4]])));
    (0..3).for_each(|index| cluster.wait_in_sync(index));
    let comparison = cluster.client(0).get("/cluster/replicas?database=e").json();
    assert_eq!(comparison["peers"][0]["measurements"], 2, "{comparison}");
}
