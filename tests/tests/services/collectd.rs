//! The collectd listener, compared with that of a real InfluxDB. `COLLECTD_CASES` sets the number of datagrams for each
//! configuration. The tests with a real collectd are in `clients/collectd.rs`.

mod datagrams;

use std::fs;
use std::net::UdpSocket;

use process_tests::node::quote_path;
use process_tests::{Client, InfluxDb, Sandbox, random, setting, tools, wait};
use serde_json::Value;

use self::datagrams::{AUTH_FILE, DatagramGenerator};

/// Few enough to fit into a socket's receive buffer.
const DATAGRAMS_PER_BURST: usize = 40;

/// A node with a collectd listener, whose files `types.db` and `auth_file` do not exist yet.
fn sandbox(security_level: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    let file = |name: &str| quote_path(&sandbox.path().join(name));
    let (types_path, auth_path) = (file("types.db"), file("auth_file"));
    sandbox
        .with("collectd", "enabled", "true")
        .with("collectd", "bind_address", "\"127.0.0.1:0\"")
        .with("collectd", "batch_timeout", "\"50ms\"")
        .with("collectd", "batch_pending", "1000")
        .with("collectd", "typesdb", &types_path)
        .with("collectd", "auth_file", &auth_path)
        .with("collectd", "security_level", &format!("{security_level:?}"))
}

/// Sends all datagrams without loss, and returns the stored series once all their points are among them.
fn ingest(
    client: &Client,
    address: &str,
    datagrams: &[Vec<u8>],
    markers: &[Vec<u8>; 2],
) -> Vec<Value> {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let received_bytes = || client.statistic("collectd", "bytesRx");
    // InfluxDB answers HTTP requests before it opens its listeners. A datagram of one byte stores nothing.
    let mut sent_bytes = wait::until("the listener is open", || {
        socket.send_to(&[0], address).unwrap();
        Some(received_bytes()).filter(|bytes| *bytes > 0)
    });
    for burst in datagrams.chunks(DATAGRAMS_PER_BURST) {
        for datagram in burst {
            sent_bytes += socket.send_to(datagram, address).unwrap() as u64;
        }
        wait::until("the listener receives the burst", || {
            (received_bytes() >= sent_bytes).then_some(())
        });
    }
    // The points of a batch do not all become visible at the same moment, so the first marker may show before others.
    // The second is in a later batch.
    for (index, marker) in markers.iter().enumerate() {
        socket.send_to(marker, address).unwrap();
        wait::until("the marker is stored", || {
            let reply = client.try_query("collectd", "SELECT * FROM /^marker/");
            let is_stored =
                reply.ok()?.json()["results"][0]["series"][0]["values"][index].is_array();
            is_stored.then_some(())
        });
    }
    let response = client.query("collectd", "SELECT * FROM /./ GROUP BY *");
    response["results"][0]["series"].as_array().unwrap().clone()
}

fn assert_same_as_influxdb(mode: &str, security_level: &str) {
    let count = setting::env_number("COLLECTD_CASES", 400);
    let mut generator = DatagramGenerator::new(random::seed_or(1), mode == "split");
    let datagrams: Vec<Vec<u8>> = (0..count).map(|_| generator.datagram()).collect();
    let markers = [0, 1].map(|number| generator.marker(number));

    let mut sandbox = sandbox(security_level);
    sandbox.set("collectd", "parse_multivalue_plugin", &format!("{mode:?}"));
    let types_path = sandbox.path().join("types.db");
    let auth_path = sandbox.path().join("auth_file");
    fs::write(&types_path, generator.types_db()).unwrap();
    fs::write(&auth_path, AUTH_FILE).unwrap();
    let influxdb_address = tools::free_address();
    let influxdb = InfluxDb::start_with(&[
        ("INFLUXDB_COLLECTD_ENABLED", "true"),
        ("INFLUXDB_COLLECTD_BIND_ADDRESS", &influxdb_address),
        ("INFLUXDB_COLLECTD_BATCH_TIMEOUT", "50ms"),
        ("INFLUXDB_COLLECTD_TYPESDB", types_path.to_str().unwrap()),
        ("INFLUXDB_COLLECTD_AUTH_FILE", auth_path.to_str().unwrap()),
        ("INFLUXDB_COLLECTD_SECURITY_LEVEL", security_level),
        ("INFLUXDB_COLLECTD_PARSE_MULTIVALUE_PLUGIN", mode),
    ]);
    let node = sandbox.start();

    let expected = ingest(influxdb.client(), &influxdb_address, &datagrams, &markers);
    let address = node.listener_addresses("collectd")[0].to_string();
    let actual = ingest(node.client(), &address, &datagrams, &markers);
    assert!(expected.len() > 1, "InfluxDB stored only the marker");
    for (actual, expected) in actual.iter().zip(&expected) {
        assert_eq!(actual, expected);
    }
    assert_eq!(actual.len(), expected.len());
}

#[test]
fn random_datagrams_match_influxdb_when_split() {
    assert_same_as_influxdb("split", "none");
}

#[test]
fn random_datagrams_match_influxdb_when_joined() {
    assert_same_as_influxdb("join", "none");
}

#[test]
fn random_datagrams_match_influxdb_at_level_sign() {
    assert_same_as_influxdb("split", "sign");
}

#[test]
fn random_datagrams_match_influxdb_at_level_encrypt() {
    assert_same_as_influxdb("join", "encrypt");
}

#[test]
fn node_refuses_to_start_without_types_or_a_required_auth_file() {
    let sandbox = sandbox("sign");
    let assert_refused = |remedy: &str| {
        let exit = sandbox.run_until_exit();
        assert!(!exit.status.success(), "{}", exit.output);
        assert!(exit.output.contains(remedy), "{}", exit.output);
    };
    assert_refused("set collectd.typesdb");
    fs::write(sandbox.path().join("types.db"), "t value:GAUGE:U:U\n").unwrap();
    assert_refused("set collectd.auth_file");
}
