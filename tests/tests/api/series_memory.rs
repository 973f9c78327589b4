//! A node warns before its series fill their memory, and then rejects new ones until its owner acts.

use std::ops::Range;

use process_tests::{Client, Reply, Sandbox};
use test_support::wait;

const KEY: &str = "series_memory_max_mb";

/// A thousand of these series take about 1 MiB.
fn write_requests(client: &Client, ids: Range<usize>) -> Reply {
    let lines: String = ids
        .map(|id| format!("requests,id={id:0470} v=1 1\n"))
        .collect();
    client.try_write("db", &lines).unwrap()
}

fn health(client: &Client, target: &str) -> String {
    let reply = client.get(target);
    assert_eq!(reply.status, 200, "{}", reply.text());
    reply.json()["message"].as_str().unwrap().to_string()
}

#[test]
fn full_node_takes_new_series_again_after_each_remedy_that_it_advises() {
    let mut sandbox = Sandbox::new().with("cardinality", KEY, "1");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE db");
    client.write("db", "climate,room=kitchen v=1 1");

    assert_eq!(write_requests(client, 0..500).status, 204);
    assert_eq!(health(client, "/health"), "ready for queries and writes");

    assert_eq!(write_requests(client, 500..800).status, 204);
    let warning = health(client, "/health");
    assert!(
        warning.contains("will reject points of new series"),
        "{warning}"
    );

    let reply = write_requests(client, 0..1200);
    let rejection = reply.text();
    assert_eq!(reply.status, 400);
    for part in [
        "partial write: series memory limit exceeded (1 MiB)",
        "Drop series",
        KEY,
    ] {
        assert!(rejection.contains(part), "{rejection}");
    }
    client.write("db", "climate,room=kitchen v=2 2");
    let metrics = client.get("/metrics").text();
    assert!(metrics.contains("hyperbytedb_series_memory_limit_bytes 1048576\n"));

    let warning = health(client, "/health");
    assert!(warning.contains("so the node rejects"), "{warning}");
    assert!(
        warning.contains(r#"are "db"."autogen"."requests" (1.0 MiB)"#),
        "{warning}"
    );
    let _document = client.query("db", "DROP SERIES FROM requests WHERE id =~ /[0-4]$/");
    wait::until_true("the warning ends", || {
        !health(client, "/health").contains(KEY)
    });
    assert_eq!(write_requests(client, 2000..2400).status, 204);
    assert_eq!(write_requests(client, 2400..3000).status, 400);

    let node = sandbox.restart_with(node, "cardinality", KEY, "0");
    assert_eq!(write_requests(node.client(), 2400..3000).status, 204);
    assert_eq!(
        health(node.client(), "/health"),
        "ready for queries and writes"
    );
}

#[test]
fn only_an_administrator_sees_the_largest_measurements() {
    let sandbox = Sandbox::new()
        .with("cardinality", KEY, "1")
        .with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    let send = |target: &str, body: String| {
        let target = format!("{target}&u=admin&p=secret");
        node.client()
            .send("POST", &target, &[], body)
            .unwrap()
            .status
    };
    assert_eq!(send("/query?q=CREATE+DATABASE+db", String::new()), 200);
    let lines = (0..800).map(|id| format!("requests,id={id:0470} v=1 1\n"));
    assert_eq!(send("/write?db=db", lines.collect()), 204);

    let public = health(node.client(), "/health");

    assert!(
        public.contains(KEY) && !public.contains("requests"),
        "{public}"
    );
    wait::until_true("the password has been checked", || {
        health(node.client(), "/health?u=admin&p=secret").contains("requests")
    });
}
