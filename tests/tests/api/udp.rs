//! Points in UDP datagrams.

use std::net::UdpSocket;

use process_tests::{Client, Sandbox, wait};
use serde_json::{Value, json};

fn udp_sandbox() -> Sandbox {
    Sandbox::new()
        .with("udp", "enabled", "true")
        .with("udp", "bind_address", "\"127.0.0.1:0\"")
        .with("udp", "batch_timeout", "\"20ms\"")
}

fn connect_udp(sandbox: &Sandbox) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    socket.connect(sandbox.udp_address()).expect("the listener");
    socket
}

/// A counter of the listener.
fn counter(client: &Client, name: &str) -> u64 {
    let vars = client.get("/debug/vars").json();
    let group = vars
        .as_object()
        .and_then(|vars| vars.iter().find(|(key, _)| key.starts_with("udp:")));
    let (_, group) = group.expect("the counters of the listener");
    group["values"][name]
        .as_u64()
        .unwrap_or_else(|| panic!("{name}: {group}"))
}

fn rows(client: &Client, database: &str, query: &str) -> Vec<Value> {
    let reply = client.try_query(database, query).expect("a reply");
    let rows = reply.json()["results"][0]["series"][0]["values"].clone();
    rows.as_array().cloned().unwrap_or_default()
}

#[test]
fn datagrams_are_stored_in_auto_created_database() {
    let sandbox = udp_sandbox();
    let node = sandbox.start();
    let (client, socket) = (node.client(), connect_udp(&sandbox));
    for n in 0..200 {
        let lines = format!("m,host=a v={n} {n}\nm,host=b v={n},text=\"x\" {n}\n");
        socket.send(lines.as_bytes()).unwrap();
        // The system drops datagrams while the socket's buffer is full.
        wait::until("the datagram", || {
            (counter(client, "pointsRx") == 2 * (n + 1)).then_some(())
        });
    }
    let result = wait::until("the points", || {
        let result = rows(client, "udp", "SELECT count(v), count(text), sum(v) FROM m");
        (result.first()?[1] == json!(400)).then_some(result)
    });
    assert_eq!(result, [json!([0, 400, 200, 39_800])]);
    wait::until("the counters", || {
        (counter(client, "pointsTx") == 400).then_some(())
    });
    assert!(counter(client, "batchesTx") <= 200);
    assert_eq!(counter(client, "pointsDropped"), 0);
    let stats = client.query("", "SHOW STATS FOR 'udp'")["results"][0]["series"][0].clone();
    assert_eq!(stats["name"], json!("udp"));
    assert_eq!(stats["tags"]["bind"], json!(sandbox.udp_address()));
}

/// A point without a timestamp is stamped with its arrival time, so two such points remain distinct.
#[test]
fn points_without_timestamp_stay_distinct() {
    let sandbox = udp_sandbox();
    let node = sandbox.start();
    let socket = connect_udp(&sandbox);
    for n in 0..5 {
        socket.send(format!("m v={n}").as_bytes()).unwrap();
    }
    wait::until("five points", || {
        (rows(node.client(), "udp", "SELECT v FROM m").len() == 5).then_some(())
    });
}

#[test]
fn bad_datagrams_are_counted_and_skipped() {
    let sandbox = udp_sandbox();
    let node = sandbox.start();
    let (client, socket) = (node.client(), connect_udp(&sandbox));
    client.run("CREATE DATABASE udp");
    client.write("udp", "m v=1 1");
    let bad_datagrams: [&[u8]; 6] = [
        b"",
        b"nonsense",
        b"m v=\"never closed",
        &[0xff; 1400],
        b"m v=\"text\" 2",
        b"m,time=x v=1",
    ];
    for datagram in bad_datagrams {
        socket.send(datagram).unwrap();
    }
    // The valid lines of a datagram are stored.
    socket.send(b"m v=\nm v=3 3").unwrap();
    wait::until("the good point", || {
        (rows(client, "udp", "SELECT v FROM m").len() == 2).then_some(())
    });
    assert_eq!(counter(client, "pointsParseFail"), 4);
    // A field type conflict, and a tag named time.
    wait::until("two dropped points", || {
        (counter(client, "pointsDropped") == 2).then_some(())
    });
    client.run("DROP DATABASE udp");
    wait::until("a new database", || {
        socket.send(b"m v=4 4").unwrap();
        (rows(client, "udp", "SELECT v FROM m") == [json!([4, 4])]).then_some(())
    });
}

#[test]
fn precision_and_policy_come_from_config() {
    let sandbox = udp_sandbox()
        .with("udp", "precision", "\"s\"")
        .with("udp", "database", "\"db\"")
        .with("udp", "retention_policy", "\"week\"");
    let node = sandbox.start();
    let (client, socket) = (node.client(), connect_udp(&sandbox));
    client
        .run("CREATE DATABASE db; CREATE RETENTION POLICY week ON db DURATION 5200w REPLICATION 1");
    socket.send(b"m v=1 1700000000").unwrap();
    let result = wait::until("the point", || {
        Some(rows(client, "db", "SELECT v FROM week.m")).filter(|rows| !rows.is_empty())
    });
    assert_eq!(result, [json!([1_700_000_000_000_000_000_i64, 1])]);
}

/// Datagrams that arrived before shutdown are stored.
#[test]
fn shutdown_stores_received_datagrams() {
    let sandbox = udp_sandbox().with("udp", "batch_timeout", "\"1h\"");
    let node = sandbox.start();
    let socket = connect_udp(&sandbox);
    for n in 0..50 {
        socket.send(format!("m v={n} {n}").as_bytes()).unwrap();
    }
    node.stop();
    let node = sandbox.start();
    assert_eq!(
        rows(node.client(), "udp", "SELECT count(v) FROM m"),
        [json!([0, 50])]
    );
}

#[test]
fn invalid_udp_settings_are_reported() {
    let sandbox = udp_sandbox()
        .with("udp", "bind_address", "\"nowhere\"")
        .with("udp", "precision", "\"x\"")
        .with("udp", "batch_timeout", "\"soon\"")
        .with("udp", "batch_size", "0");
    let output = sandbox.run_until_exit().output;
    for key in ["bind_address", "precision", "batch_timeout", "batch_size"] {
        assert!(output.contains(&format!("udp.{key}: ")), "{key}: {output}");
    }
}

#[test]
fn datagrams_and_requests_to_the_old_name_of_a_database_cause_one_warning_for_each_name() {
    let sandbox = udp_sandbox();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE udp; ALTER DATABASE udp RENAME TO second; ALTER DATABASE second RENAME TO third");

    for database in ["third", "second", "second"] {
        client.write(database, "m v=1");
    }
    connect_udp(&sandbox).send(b"m v=2").unwrap();

    wait::eventually(|| {
        let log = sandbox.log();
        let warnings: Vec<&str> = log
            .lines()
            .filter(|line| line.contains("still use the old name"))
            .collect();
        assert_eq!(warnings.len(), 2, "{log}");
        assert!(
            warnings[0].contains("second") && warnings[1].contains("udp"),
            "{log}"
        );
    });
}
