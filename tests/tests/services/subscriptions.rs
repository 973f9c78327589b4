//! Deliveries to the destinations of subscriptions.

mod lifecycle;
mod model;
mod receiver;
mod restored;

use std::net::UdpSocket;

use process_tests::random::{SeededRng, seed_or};
use process_tests::tools::free_address;
use process_tests::{Client, InfluxDb, Sandbox, wait};
use serde_json::json;

/// Reads a subscriber counter from `/debug/vars`.
fn subscriber_counter(client: &Client, name: &str) -> u64 {
    let vars = client.get("/debug/vars").json();
    let value = vars["subscriber"]["values"][name].as_u64();
    value.unwrap_or_else(|| panic!("{name}: {vars}"))
}

/// The number of points that the log reports as lost, over all runs of the node.
fn logged_losses(sandbox: &Sandbox) -> u64 {
    let log = sandbox.log();
    let lines = log.lines().filter(|line| line.contains("not delivered"));
    let words = lines.flat_map(str::split_whitespace);
    let counts = words.filter_map(|word| word.strip_prefix("lost="));
    counts.map(|count| count.parse::<u64>().unwrap()).sum()
}

fn subscribe(client: &Client, name: &str, mode: &str, destinations: &[&str]) {
    let destinations = destinations.join("', '");
    client.run(&format!(
        "CREATE SUBSCRIPTION {name} ON d.autogen DESTINATIONS {mode} '{destinations}'"
    ));
}

#[test]
fn http_and_udp_destinations_receive_accepted_points() {
    let influxdb = InfluxDb::start();
    influxdb.client().run("CREATE DATABASE d");
    let udp_socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    udp_socket
        .set_read_timeout(Some(wait::DEADLINE))
        .expect("a time limit");
    let udp_url = format!("udp://{}", udp_socket.local_addr().expect("its address"));
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    subscribe(client, "s", "ALL", &[influxdb.client().url(), &udp_url]);
    client.write("d", "probe v=1 1");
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
    wait::until("the last point has arrived", || {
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
    let length = udp_socket.recv(&mut datagram).expect("a datagram");
    assert!(datagram[..length].starts_with(b"probe v=1 1\n"));
    client.run("DROP SUBSCRIPTION s ON d.autogen");
    let subscriptions = client.query("", "SHOW SUBSCRIPTIONS");
    assert!(
        !subscriptions.to_string().contains("autogen"),
        "{subscriptions}"
    );
}

#[test]
fn points_are_queued_while_destination_is_down() {
    let address = free_address();
    let (_, port) = address.rsplit_once(':').expect("a port");
    let receiver = Sandbox::new().with("server", "port", port);
    let first_run = receiver.start();
    first_run.client().run("CREATE DATABASE d");
    first_run.stop();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    // Nothing listens on one of the addresses, so the other one takes over.
    let unused_url = format!("http://{}", free_address());
    subscribe(
        client,
        "s",
        "ANY",
        &[&unused_url, &format!("http://{address}")],
    );
    wait::until("a delivery has failed", || {
        client.write("d", "m v=0 0");
        (subscriber_counter(client, "writeFailures") > 0).then_some(())
    });
    for value in 1..100 {
        client.write("d", &format!("m v={value} {value}"));
    }
    let restarted = receiver.start();
    wait::until("all points have arrived", || {
        let rows = restarted.client().rows("d", "SELECT count(v) FROM m");
        (rows.first()?[1] == 100).then_some(())
    });
    let metrics = client.get("/metrics").text();
    assert!(
        metrics.contains("hyperbytedb_subscription_points_lost_total 0"),
        "{metrics}"
    );
}

#[test]
fn mutual_subscriptions_deliver_each_point_once() {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let nodes = [sandboxes[0].start(), sandboxes[1].start()];
    for node in &nodes {
        node.client().run("CREATE DATABASE d");
    }
    for (node, other) in [(0, 1), (1, 0)] {
        subscribe(nodes[node].client(), "s", "ALL", &[nodes[other].url()]);
    }
    let delivered_counts = || {
        nodes
            .each_ref()
            .map(|node| subscriber_counter(node.client(), "pointsWritten"))
    };
    for round in 1..=2 {
        for value in 0..50 {
            nodes[round % 2]
                .client()
                .write("d", &format!("m v={value} {value}"));
        }
        // Each point goes to the other node and comes back once.
        wait::until("the points have reached both nodes", || {
            let are_delivered = |count: &u64| *count >= 50 * round as u64;
            delivered_counts().iter().all(are_delivered).then_some(())
        });
    }
    // If the nodes forwarded points back and forth, each would have been delivered hundreds of times by now.
    assert_eq!(delivered_counts(), [100, 100]);
    for node in &nodes {
        assert_eq!(node.client().rows("d", "SELECT v FROM m").len(), 50);
    }
}

#[test]
fn dead_destinations_share_queue_memory_measured() {
    const DESTINATIONS: u64 = 500;
    const WRITES: u64 = 2_000;
    // The listener never accepts a connection. It only keeps other tests from taking the port.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a listener");
    let dead_url = format!("http://{}", listener.local_addr().expect("its address"));
    let sandbox =
        Sandbox::new()
            .with("wal", "sync", "\"off\"")
            .with("subscriptions", "timeout", "\"100ms\"");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    for number in 0..DESTINATIONS / 250 {
        subscribe(
            client,
            &format!("s{number}"),
            "ALL",
            &[dead_url.as_str(); 250],
        );
    }
    wait::until("every delivery has failed", || {
        client.write("d", "m v=0 0");
        (subscriber_counter(client, "writeFailures") >= DESTINATIONS).then_some(())
    });
    let before = node.resident_bytes();
    for time in 0..WRITES {
        client.write("d", &format!("m v=1 {time}"));
    }
    // Separate queues would need 70 bytes per write and destination, or 70 MB in total.
    let growth = node.resident_bytes().saturating_sub(before);
    assert!(growth < 40 << 20, "{growth} bytes");
}

#[test]
fn partial_write_at_a_destination_loses_only_the_rejected_points() {
    let influxdb = InfluxDb::start();
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let (node, receiver) = (sandboxes[0].start(), sandboxes[1].start());
    let client = node.client();
    client.run("CREATE DATABASE d");
    for destination in [influxdb.client(), receiver.client()] {
        destination.run("CREATE DATABASE d");
        destination.write("d", "conflict v=1i 1");
    }
    subscribe(
        client,
        "s",
        "ALL",
        &[influxdb.client().url(), receiver.url()],
    );
    let lines: Vec<_> = (0..99).map(|time| format!("m v=1 {time}")).collect();
    client.write("d", &format!("conflict v=1.5 2\n{}", lines.join("\n")));
    wait::until("both losses are logged", || {
        (logged_losses(&sandboxes[0]) >= 2).then_some(())
    });
    assert_eq!(logged_losses(&sandboxes[0]), 2);
    assert_eq!(subscriber_counter(client, "pointsWritten"), 198);
}

#[test]
fn destination_with_a_body_limit_loses_only_the_points_that_exceed_it() {
    const BODY_LIMIT: usize = 20_000;
    let limited = Sandbox::new().with("server", "max_body_size_bytes", &BODY_LIMIT.to_string());
    let sandbox = Sandbox::new();
    let (node, receiver) = (sandbox.start(), limited.start());
    let client = node.client();
    client.run("CREATE DATABASE d");
    receiver.client().run("CREATE DATABASE d");
    subscribe(client, "s", "ALL", &[receiver.url()]);
    let mut rng = SeededRng::new(seed_or(1));
    let (mut lines, mut oversized) = (Vec::new(), 0);
    for time in 0..3000 {
        let text = if time % 1000 == 500 {
            oversized += 1;
            "x".repeat(BODY_LIMIT)
        } else {
            "a=\\\"b\\\" 1\n".repeat(rng.below(20))
        };
        lines.push(format!(
            "m fits={},text=\"{text}\" {time}",
            text.len() < BODY_LIMIT
        ));
    }
    for write in lines.chunks(1000) {
        client.write("d", &write.join("\n"));
    }
    wait::until("every point is delivered or lost", || {
        let settled = subscriber_counter(client, "pointsWritten") + logged_losses(&sandbox);
        (settled == 3000).then_some(())
    });
    assert_eq!(logged_losses(&sandbox), oversized);
    assert_eq!(
        receiver.client().rows("d", "SELECT text FROM m"),
        client.rows("d", "SELECT text FROM m WHERE fits = true")
    );
}

#[test]
fn subscriber_gets_no_special_samples_and_none_counts_as_lost() {
    let destination = Sandbox::new();
    let far = destination.start();
    far.client().run("CREATE DATABASE d");
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    subscribe(client, "s", "ALL", &[far.url()]);

    client.write("d", "m __special__=0i 1");
    client.write("d", "m __special__=1i 2\nm __special__=1i,value=5 3");

    let rows = wait::until("the value has arrived", || {
        let rows = far.client().rows("d", "SELECT value, __special__ FROM m");
        rows.iter().any(|row| row[0] == 3).then_some(rows)
    });
    assert_eq!(json!(rows), json!([[3, 5, null]]));
    assert_eq!(logged_losses(&sandbox), 0);
}
