//! What the log and the metrics say about the input that listeners do not store.

use std::io::Write;
use std::net::{TcpStream, UdpSocket};

use process_tests::{Node, Sandbox, wait};

fn listener_sandbox(section: &str) -> Sandbox {
    Sandbox::new()
        .with(section, "enabled", "true")
        .with(section, "bind_address", "'127.0.0.1:0'")
        .with(section, "database", "'d'")
        .with(section, "batch_timeout", "'10ms'")
}

fn losses(node: &Node) -> u64 {
    let metrics = node.client().get("/metrics").text();
    let sample = metrics
        .lines()
        .find(|line| line.starts_with("hyperbytedb_listener_losses_total{"));
    sample.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

/// Waits until the node has counted `expected_losses`, and has logged each reason once.
fn wait_for_reports(sandbox: &Sandbox, node: &Node, reasons: &[&str], expected_losses: u64) {
    wait::eventually(|| {
        let log = sandbox.log();
        for reason in reasons {
            assert_eq!(log.matches(reason).count(), 1, "{reason}: {log}");
        }
        assert_eq!(losses(node), expected_losses);
    });
}

#[test]
fn each_kind_of_loss_is_logged_once_even_if_one_datagram_has_them_all() {
    let sandbox =
        listener_sandbox("udp").with("cardinality", "max_tag_values_per_measurement", "1");
    let node = sandbox.start();
    node.client().run("CREATE DATABASE d WITH DURATION 30d");
    node.client().write("d", "m,id=a v=1");

    let (lines, reasons): (Vec<&str>, Vec<&str>) = [
        ("m", "missing fields"),
        ("m v=1 soon", "bad timestamp"),
        ("m,time=morning v=1", "invalid tag key"),
        ("m,id=a v=1 1000", "beyond retention policy"),
        ("m,id=b v=1", "max-values-per-tag"),
        ("m,id=a v=true", "field type conflict"),
    ]
    .into_iter()
    .unzip();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let listener = node.listener_addresses("UDP")[0];
    for round in 1..=2 {
        socket
            .send_to(lines.join("\n").as_bytes(), listener)
            .unwrap();
        wait_for_reports(&sandbox, &node, &reasons, round * lines.len() as u64);
    }
}

#[test]
fn input_that_a_connection_loses_is_logged_once_for_all_connections() {
    let sandbox = listener_sandbox("graphite").with("graphite", "max_line_bytes", "100");
    let node = sandbox.start();
    let connect = || TcpStream::connect(node.listener_addresses("Graphite")[0]).unwrap();
    for round in 1..=2 {
        let long_line = format!("{} 1\n", "m".repeat(100));
        connect().write_all(long_line.as_bytes()).unwrap();
        connect().write_all(b"POST /write HTTP/1.1\r\n").unwrap();
        wait_for_reports(
            &sandbox,
            &node,
            &["graphite.max_line_bytes", "speaks HTTP"],
            round * 2,
        );
    }

    let mut unfinished = connect();
    unfinished.write_all(b"m 1").unwrap();
    node.stop();
    assert!(sandbox.log().contains("in the middle of a line"));
}

#[test]
fn field_called_time_is_logged_once_for_each_measurement_over_http_and_udp() {
    let sandbox = listener_sandbox("udp");
    let node = sandbox.start();
    let client = node.client();
    client.run("CREATE DATABASE d");
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let listener = node.listener_addresses("UDP")[0];

    for time in 1..=2 {
        client.write(
            "d",
            &format!("whole v=1 {time}\nnightly time=12.5,v=1 {time}\nweekly v=1,time=3i {time}"),
        );
        let datagram = format!("hourly time=1,v=1 {time}");
        socket.send_to(datagram.as_bytes(), listener).unwrap();
    }
    wait::eventually(|| {
        for measurement in ["nightly", "weekly", "hourly"] {
            let rows = client.rows("d", &format!("SELECT v FROM {measurement}"));
            assert_eq!(rows.len(), 2, "{measurement}");
        }
    });
    node.stop();

    let log = sandbox.log();
    let mut named: Vec<&str> = log
        .lines()
        .filter(|line| line.contains("WARN") && line.contains("a field called time"))
        .filter_map(|line| Some(line.split_once(r#"database="d" measurement="#)?.1))
        .collect();
    named.sort_unstable();
    assert_eq!(
        named,
        [r#""hourly""#, r#""nightly""#, r#""weekly""#],
        "{log}"
    );
}

#[test]
fn values_that_are_never_stored_are_no_losses() {
    let sandbox = listener_sandbox("graphite");
    let node = sandbox.start();
    let mut stream = TcpStream::connect(node.listener_addresses("Graphite")[0]).unwrap();
    stream.write_all(b"m nan\nm inf\nm -inf\nm 1\n").unwrap();

    wait::until("the last line", || {
        (node.client().statistic("graphite", "pointsTx") == 1).then_some(())
    });
    assert_eq!(losses(&node), 0);
}
