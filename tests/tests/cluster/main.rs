//! Several nodes with their replicators: replication, membership, schema changes and faults.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod anti_entropy;
mod bootstrap;
mod clocks;
mod corrections;
mod costs;
mod cut_off;
mod deep_conditions;
mod delete_reach;
mod diagnosis;
mod dropped_fields;
mod faults;
mod iceberg;
mod incomplete;
mod lagging_copies;
mod late_drops;
mod load_balancer;
mod losses;
mod member_states;
mod merge;
mod mirrors;
mod old_names;
mod one_way;
mod operator;
mod partition;
mod peer_addresses;
mod peer_auth;
mod peer_port;
mod rebuilds;
mod removal;
mod renames;
mod replication;
mod restarts;
mod roll_ups;
mod rolling;
mod schema_changes;
mod secured_rolling;
mod two_clusters;
mod undelivered;
mod unreachable;
mod wait_equal;
mod wrong_server;

use std::net::TcpListener;
use std::ops::Range;

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, Reply};

const COUNT: &str = "SELECT count(v) FROM m";
/// Has to read the values, which a plain count does not.
const READ_ALL: &str = "SELECT count(v) FROM m WHERE v >= 0";

/// One point of the measurement `m` for each number, which is also its time.
fn points(numbers: Range<u64>) -> String {
    let lines = numbers.map(|number| format!("m v={number} {number}"));
    lines.collect::<Vec<_>>().join("\n")
}

/// One point of the measurement `m` on each of these days since 1970.
fn daily_points(days: Range<u64>) -> String {
    const DAY_NS: u64 = 86_400_000_000_000;
    days.map(|day| format!("m v=1 {}\n", day * DAY_NS))
        .collect()
}

/// Starts a cluster whose database `d` has `points(0..100)` on all nodes.
fn start_with_points(cluster: Cluster) -> Cluster {
    let cluster = cluster.start_all();
    cluster.create_database_via(0, "d");
    cluster.client(0).write("d", &points(0..100));
    cluster.wait_for_count(COUNT, 100);
    cluster
}

/// Moves a node's `cluster_addr` to a loopback address of its own, where its main port is not. Returns the default port
/// of replicators there, which peers dial until they have discovered the real one.
fn move_off_main_address(node: &mut ClusterNode) -> TcpListener {
    let port: u16 = node.address.rsplit(':').next().unwrap().parse().unwrap();
    let ip = format!("127.1.{}.{}", port / 256, port % 256);
    node.move_to(format!("{ip}:{port}"));
    TcpListener::bind((ip, proto::config::REPLICATOR_PORT)).unwrap()
}

/// The sum of all series of the database's metric `hyperbytedb_{name}`.
fn metric(node: &ClusterNode, name: &str) -> f64 {
    let name = format!("hyperbytedb_{name}");
    node.client()
        .get("/metrics")
        .text()
        .lines()
        .filter(|line| line.split([' ', '{']).next() == Some(&name))
        .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
        .reduce(|sum, value| sum + value)
        .unwrap_or_else(|| panic!("no metric {name}"))
}

fn is_healthy(node: &ClusterNode) -> bool {
    node.client().get("/health").status == 200
}

#[track_caller]
fn assert_mentions(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in: {text}");
}

/// Checks that the replicator has given up a schema change, before any time limit of the database or the client.
#[track_caller]
fn assert_given_up_by_replicator(reply: &Reply) {
    const REASONS: [&str; 2] = [
        "members respond",
        "the change was sent, but no response arrived",
    ];
    let text = reply.text();
    assert_eq!(reply.status, 503, "{text}");
    assert!(REASONS.iter().any(|reason| text.contains(reason)), "{text}");
}
