//! Deliveries to the destinations of subscriptions.

use std::net::UdpSocket;
use std::time::Duration;

use process_tests::tools::{self, free_address};
use process_tests::{Client, InfluxDb, Sandbox, wait};
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(20);

/// A counter of deliveries.
fn counted(client: &Client, name: &str) -> u64 {
    let vars = client.get("/debug/vars").json();
    let value = vars["subscriber"]["values"][name].as_u64();
    value.unwrap_or_else(|| panic!("{name}: {vars}"))
}

fn subscribe(client: &Client, name: &str, mode: &str, destinations: &[&str]) {
    let destinations = destinations.join("', '");
    client.run(&format!(
        "CREATE SUBSCRIPTION {name} ON d.autogen DESTINATIONS {mode} '{destinations}'"
    ));
}

/// Writes until a new subscription is in effect.
fn wait_for_delivery(client: &Client, probe: &str) {
    let before = counted(client, "pointsWritten");
    wait::until("points are delivered", LIMIT, || {
        client.write("d", probe);
        (counted(client, "pointsWritten") > before).then_some(())
    });
}

#[test]
fn an_influxdb_and_a_listener_for_datagrams_get_each_accepted_point() {
    let influxdb = match InfluxDb::start() {
        Ok(influxdb) => influxdb,
        Err(reason) => return tools::cannot_run("subscriptions", &reason),
    };
    influxdb.client().run("CREATE DATABASE d");
    let datagrams = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    datagrams
        .set_read_timeout(Some(LIMIT))
        .expect("a time limit");
    let udp = format!("udp://{}", datagrams.local_addr().expect("its address"));
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    subscribe(client, "s", "ALL", &[influxdb.client().url(), &udp]);
    wait_for_delivery(client, "probe v=1 1");
    for value in 0..500 {
        client.write(
            "d",
            &format!("m,host=a\\ b v={value}i,text=\"x,\\\"y\" 7\nn v={value} {value}"),
        );
    }
    // If a write contains a refused point, the others are still delivered.
    let partial = client
        .try_write("d", "m,host=a\\ b v=1.5 8\nn v=500 500")
        .expect("a reply");
    assert_eq!(partial.status, 400);
    wait::until("the last point has arrived", LIMIT, || {
        let rows = influxdb
            .client()
            .rows("d", "SELECT count(v), last(v) FROM n");
        (rows.first()?[1] == 501).then_some(())
    });
    let rows = influxdb.client().rows("d", "SELECT v, text, host FROM m");
    assert_eq!(rows.len(), 1, "{rows:?}");
    assert_eq!(
        rows[0][1..],
        [json!(499), json!("x,\"y"), json!("a b")],
        "the latest value wins"
    );
    let mut datagram = [0; 65_536];
    let length = datagrams.recv(&mut datagram).expect("a datagram");
    assert!(datagram[..length].starts_with(b"probe v=1 1\n"));
    client.run("DROP SUBSCRIPTION s ON d.autogen");
    let shown = client.query("", "SHOW SUBSCRIPTIONS");
    assert!(!shown.to_string().contains("autogen"), "{shown}");
}

#[test]
fn points_wait_for_a_destination_that_is_away() {
    let address = free_address();
    let (_, port) = address.rsplit_once(':').expect("a port");
    let receiver = Sandbox::new().with("server", "port", port);
    let away = receiver.start();
    away.client().run("CREATE DATABASE d");
    away.stop();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    // Nothing listens on the second address, so the first one takes over.
    let nobody = format!("http://{}", free_address());
    subscribe(client, "s", "ANY", &[&nobody, &format!("http://{address}")]);
    wait::until("a delivery has failed", LIMIT, || {
        client.write("d", "m v=0 0");
        (counted(client, "writeFailures") > 0).then_some(())
    });
    for value in 1..100 {
        client.write("d", &format!("m v={value} {value}"));
    }
    let back = receiver.start();
    wait::until("all points have arrived", LIMIT, || {
        let rows = back.client().rows("d", "SELECT count(v) FROM m");
        (rows.first()?[1] == 100).then_some(())
    });
    let lost = client.get("/metrics").text();
    assert!(
        lost.contains("hyperbytedb_subscription_points_lost_total 0"),
        "{lost}"
    );
}

#[test]
fn servers_that_subscribe_to_each_other_deliver_each_point_once() {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let nodes = [sandboxes[0].start(), sandboxes[1].start()];
    for node in &nodes {
        node.client().run("CREATE DATABASE d");
    }
    for (node, other) in [(0, 1), (1, 0)] {
        subscribe(nodes[node].client(), "s", "ALL", &[nodes[other].url()]);
    }
    wait_for_delivery(nodes[0].client(), "probe v=1 1");
    wait_for_delivery(nodes[1].client(), "probe v=1 1");
    let both = || {
        nodes
            .each_ref()
            .map(|node| counted(node.client(), "pointsWritten"))
    };
    let before = both();
    for round in 1..=2 {
        for value in 0..50 {
            nodes[round % 2]
                .client()
                .write("d", &format!("m v={value} {value}"));
        }
        wait::until("the points have gone round", LIMIT, || {
            let are_there = (0..2).all(|node| both()[node] >= before[node] + 50 * round as u64);
            are_there.then_some(())
        });
    }
    // In an endless loop, each point would have been delivered hundreds of times by now. The first ones may still have
    // been in transit.
    for (after, before) in both().iter().zip(before) {
        assert!(*after < before + 150, "{after} after {before}");
    }
    for node in &nodes {
        assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 50);
    }
}

#[test]
fn subscriptions_with_a_dead_destination_share_their_memory() {
    const DESTINATIONS: u64 = 500;
    const WRITES: u64 = 2_000;
    // It accepts no connection, and keeps its port from other tests.
    let dead = std::net::TcpListener::bind("127.0.0.1:0").expect("a listener");
    let dead = format!("http://{}", dead.local_addr().expect("its address"));
    let sandbox =
        Sandbox::new()
            .with("wal", "sync", "\"off\"")
            .with("subscriptions", "timeout", "\"100ms\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for number in 0..DESTINATIONS / 250 {
        subscribe(client, &format!("s{number}"), "ALL", &[dead.as_str(); 250]);
    }
    wait::until("every delivery has failed", LIMIT, || {
        client.write("d", "m v=0 0");
        (counted(client, "writeFailures") >= DESTINATIONS).then_some(())
    });
    let before = node.resident_bytes();
    for time in 0..WRITES {
        client.write("d", &format!("m v=1 {time}"));
    }
    // A queue for each destination would need 70 bytes for each write, or 70 MB.
    let growth = node.resident_bytes().saturating_sub(before);
    assert!(growth < 40 << 20, "{growth} bytes");
}
