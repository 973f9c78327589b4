//! What the UDP, Graphite and collectd listeners share: configuration, batching, limits and shutdown.

use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};

use process_tests::disk::SmallDisk;
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, Cluster, Node, Sandbox, tools, wait};
use serde_json::{Value, json};

fn graphite_sandbox() -> Sandbox {
    Sandbox::new()
        .with("graphite", "enabled", "true")
        .with("graphite", "bind_address", "'127.0.0.1:0'")
        .with("graphite", "batch_timeout", "'10ms'")
}

fn connect(node: &Node) -> TcpStream {
    let stream = TcpStream::connect(node.listener_addresses("Graphite")[0]).unwrap();
    stream.set_read_timeout(Some(wait::DEADLINE)).unwrap();
    stream
}

fn send_datagram(address: SocketAddr, text: &str) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(text.as_bytes(), address).unwrap();
}

fn wait_for_statistic(client: &Client, module: &str, name: &str, expected: u64) {
    wait::until(&format!("{module}.{name} = {expected}"), || {
        (client.statistic(module, name) == expected).then_some(())
    });
}

fn values(client: &Client, database: &str, measurement: &str) -> Vec<Value> {
    let rows = client.rows(database, &format!("SELECT value FROM {measurement}"));
    rows.into_iter().map(|row| row[1].clone()).collect()
}

fn assert_closed(stream: &mut TcpStream) {
    match stream.read(&mut [0]) {
        Ok(length) => assert_eq!(length, 0),
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
    }
}

#[test]
fn listeners_from_influxdb_conf_and_both_kinds_of_variables_fill_their_own_databases() {
    let mut sandbox = Sandbox::new();
    let conf = "
        [[udp]]
        enabled = true
        bind-address = '127.0.0.1:0'
        database = 'first'
        [[udp]]
        bind-address = '127.0.0.1:0'
        database = 'overridden'
        [[graphite]]
        enabled = true
        protocol = 'udp'
        bind-address = '127.0.0.1:0'
        templates = ['host.measurement']";
    std::fs::write(sandbox.path().join("influxdb.conf"), conf).unwrap();
    sandbox.launcher = [
        "env",
        "INFLUXDB_CONFIG_PATH=influxdb.conf",
        "INFLUXDB_UDP_1_ENABLED=true",
        "HYPERBYTEDB__UDP__1__DATABASE=second",
    ]
    .map(str::to_string)
    .into();
    let node = sandbox.start();
    let (client, udp) = (node.client(), node.listener_addresses("UDP"));
    send_datagram(udp[0], "m value=1");
    send_datagram(udp[1], "m value=2");
    send_datagram(node.listener_addresses("Graphite")[0], "nas.m 3");
    wait_for_statistic(client, "udp", "pointsTx", 2);
    wait_for_statistic(client, "graphite", "pointsTx", 1);
    for (database, value) in [("first", 1), ("second", 2), ("graphite", 3)] {
        assert_eq!(values(client, database, "m"), [value], "{database}");
    }
    let metrics = client.get("/metrics").text();
    let labels = format!("{{protocol=\"udp\",address=\"udp://{}\"}}", udp[1]);
    for line in [
        format!("hyperbytedb_listener_points_written_total{labels} 1\n"),
        "hyperbytedb_udp_points_total 2\n".to_string(),
    ] {
        assert!(metrics.contains(&line), "{line}: {metrics}");
    }
}

#[test]
fn listener_of_influxdb_without_address_binds_where_http_does() {
    let sandbox = Sandbox::new().with("server", "bind_address", "'0.0.0.0'");
    let config = sandbox.write_config();
    let mut show = sandbox.command(&["config", "show", "--config", config.to_str().unwrap()]);
    show.env("INFLUXDB_GRAPHITE_0_ENABLED", "true");
    show.env("HYPERBYTEDB__UDP__ENABLED", "true");
    let shown = tools::run(&mut show);
    for address in ["0.0.0.0:2003", "127.0.0.1:8089"] {
        assert!(shown.contains(address), "{address}: {shown}");
    }
}

#[test]
fn database_name_that_a_restore_would_reject_prevents_the_start() {
    let sandbox = graphite_sandbox().with("graphite", "database", "'db/policy'");
    let exit = sandbox.run_until_exit();
    assert!(!exit.status.success());
    assert!(
        exit.output.contains("graphite.database: "),
        "{}",
        exit.output
    );
}

/// Connections overwrite their own points in random pieces, while the node is stopped and started.
#[test]
fn last_value_of_every_line_sent_before_a_shutdown_is_stored() {
    let mut rng = SeededRng::new(seed());
    let mut sandbox = graphite_sandbox();
    let mut model = BTreeMap::new();
    for round in 0..3 {
        sandbox.set("graphite", "batch_size", &rng.between(1, 300).to_string());
        sandbox.set("graphite", "batch_pending", &rng.between(1, 4).to_string());
        sandbox.set("graphite", "batch_timeout", ["'1ms'", "'1h'"][round % 2]);
        let node = sandbox.start();
        let mut streams: Vec<_> = (0..4).map(|_| (connect(&node), Vec::new())).collect();
        for _ in 0..3000 {
            let sender = rng.below(streams.len());
            let (second, value) = (rng.between(1, 200), rng.between(0, 1_000_000));
            let (stream, unsent) = &mut streams[sender];
            writeln!(unsent, "m{sender} {value} {second}").unwrap();
            model.insert((sender, second), value);
            let length = rng.below(unsent.len());
            stream.write_all(&unsent[..length]).unwrap();
            unsent.drain(..length);
        }
        for (stream, unsent) in &mut streams {
            stream.write_all(unsent).unwrap();
        }
        // One sender is cut off in the middle of a number, and another ends without a newline.
        streams[0].0.write_all(b"m0 1 20").unwrap();
        streams[1].0.write_all(b"m1 7 200").unwrap();
        model.insert((1, 200), 7);
        streams.truncate(1);
        node.stop();
    }
    let node = sandbox.start();
    for sender in 0..4 {
        let expected = model.range((sender, 0)..(sender + 1, 0));
        let expected = expected.map(|((_, second), value)| json!([second * 1_000_000_000, value]));
        let query = format!("SELECT value FROM m{sender}");
        let rows = node.client().rows("graphite", &query);
        assert_eq!(json!(rows), expected.collect::<Value>(), "m{sender}");
    }
}

#[test]
fn line_above_the_limit_is_skipped_and_the_connection_goes_on() {
    let sandbox = graphite_sandbox().with("graphite", "max_line_bytes", "100");
    let node = sandbox.start();
    let lines = format!("m 1 1\n{} m 2 2\nm 3 3\n", " ".repeat(1 << 20));
    connect(&node).write_all(lines.as_bytes()).unwrap();
    wait_for_statistic(node.client(), "graphite", "pointsTx", 2);
    assert_eq!(values(node.client(), "graphite", "m"), [1, 3]);
    assert_eq!(node.client().statistic("graphite", "pointsParseFail"), 1);
}

#[test]
fn new_connection_at_the_limit_replaces_the_longest_silent_one() {
    let sandbox = graphite_sandbox().with("graphite", "max_connections", "2");
    let node = sandbox.start();
    let mut streams = vec![connect(&node), connect(&node)];
    for (sent, sender) in (1..).zip([1, 0, 2, 0]) {
        if sender == streams.len() {
            streams.push(connect(&node));
        }
        writeln!(streams[sender], "m {sent} {sent}").unwrap();
        wait_for_statistic(node.client(), "graphite", "pointsTx", sent);
    }
    assert_closed(&mut streams[1]);
    assert_eq!(node.client().statistic("graphite", "connsActive"), 2);
    assert_eq!(node.client().statistic("graphite", "connsEvicted"), 1);
}

#[test]
fn form_that_a_web_page_posts_to_the_port_is_not_stored() {
    let sandbox = graphite_sandbox();
    let node = sandbox.start();
    let mut stream = connect(&node);
    let request = "POST / HTTP/1.1\r\nContent-Type: text/plain\r\n\r\nm 1 1\n";
    stream.write_all(request.as_bytes()).unwrap();
    assert_closed(&mut stream);
    connect(&node).write_all(b"m 2 2\n").unwrap();
    wait_for_statistic(node.client(), "graphite", "pointsTx", 1);
    assert_eq!(values(node.client(), "graphite", "m"), [2]);
}

#[test]
fn missing_policy_is_created_without_becoming_the_default_of_an_existing_database() {
    let sandbox = graphite_sandbox().with("graphite", "retention_policy", "'raw'");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE graphite");
    client.write("graphite", "m value=1 1");
    let mut stream = connect(&node);
    stream.write_all(b"m 2 2\n").unwrap();
    wait_for_statistic(client, "graphite", "pointsTx", 1);
    assert_eq!(values(client, "graphite", "m"), [1]);
    assert_eq!(values(client, "graphite", "raw.m"), [2]);

    client.run("DROP DATABASE graphite");
    stream.write_all(b"m 3 3\n").unwrap();
    wait_for_statistic(client, "graphite", "pointsTx", 2);
    assert_eq!(values(client, "graphite", "m"), [3]);
    assert_eq!(values(client, "graphite", "raw.m"), [3]);
}

/// Without their replicators the nodes cannot create the databases, so nothing can be written at first.
#[test]
fn stalled_cluster_slows_tcp_down_counts_dropped_datagrams_and_catches_up() {
    const LINES: u64 = 20_000;
    let mut cluster = Cluster::new(2).with_elections();
    for section in ["graphite", "udp"] {
        cluster.set(section, "enabled", "true");
        cluster.set(section, "bind_address", "'127.0.0.1:0'");
        cluster.set(section, "batch_size", "1");
        cluster.set(section, "batch_pending", "2");
    }
    cluster.set("graphite", "retention_policy", "'raw'");
    let mut cluster = cluster.start_all();
    let mut senders = Vec::new();
    for (index, node) in cluster.nodes.iter_mut().enumerate() {
        node.kill_replicator();
        let mut stream = connect(node.database.as_ref().unwrap());
        let lines = (1..=LINES).map(|second| format!("m{index} 1 {second}\n"));
        let lines: String = lines.collect();
        senders.push(move || stream.write_all(lines.as_bytes()).unwrap());
    }
    let senders: Vec<_> = senders.into_iter().map(std::thread::spawn).collect();
    let first = cluster.nodes[0].database.as_ref().unwrap();
    for sent in 1..=10 {
        let line = format!("m value=1 {sent}");
        send_datagram(first.listener_addresses("UDP")[0], &line);
        wait_for_statistic(first.client(), "udp", "pointsRx", sent);
    }
    // One batch is being written, and two wait.
    wait_for_statistic(first.client(), "udp", "pointsDropped", 7);
    assert!(first.client().statistic("graphite", "pointsRx") < LINES);

    for node in &mut cluster.nodes {
        node.start_replicator();
    }
    for sender in senders {
        sender.join().unwrap();
    }
    wait_for_statistic(cluster.client(0), "udp", "pointsTx", 3);
    for index in 0..2 {
        wait_for_statistic(cluster.client(index), "graphite", "pointsTx", LINES);
    }
    for (database, measurement, count) in [
        ("graphite", "raw.m0", LINES),
        ("graphite", "raw.m1", LINES),
        ("udp", "m", 3),
    ] {
        let query = format!("SELECT count(value) FROM {measurement}");
        cluster.wait_converged(database, &query, |result| {
            result["results"][0]["series"][0]["values"][0][1] == count
        });
    }
}

#[test]
fn points_wait_while_the_disk_is_full_and_are_logged_if_a_shutdown_loses_them_as_root() {
    let sandbox = graphite_sandbox()
        .with("storage", "disk_min_free_mb", "8")
        .with("server", "shutdown_grace_secs", "1");
    let disk = SmallDisk::mount(&sandbox.data_dir(), 32);
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE graphite");
    let fill_disk = || {
        disk.fill();
        wait::until("writes are refused", || {
            let reply = client.try_write("graphite", "probe v=1").unwrap();
            (reply.status == 503).then_some(())
        });
    };
    let mut stream = connect(&node);
    fill_disk();
    stream.write_all(b"m 1 1\n").unwrap();
    wait::until("a retry", || {
        sandbox.log().contains("retrying").then_some(())
    });
    disk.free_space();
    wait_for_statistic(client, "graphite", "pointsTx", 1);
    assert_eq!(values(client, "graphite", "m"), [1]);

    fill_disk();
    stream.write_all(b"m 2 2\nm 3 3\n").unwrap();
    node.stop();
    let log = sandbox.log();
    let mut losses = log.lines().filter(|line| line.contains("were not stored"));
    assert!(losses.any(|line| line.contains("points=2")), "{log}");
}
