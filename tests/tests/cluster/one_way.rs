//! A node that its peers reach, but that reaches none of them.

use process_tests::cluster::RECOVERY_TIMEOUT;
use process_tests::https::SelfSignedCert;
use process_tests::node::quote_path;
use process_tests::{Cluster, wait};

use crate::{points, start_with_points};

fn assert_leader_stays_beside_a_node_that_cannot_send(count: usize) {
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::on_own_addresses(count);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.avoid_elections();
    cluster.enable_tls(&SelfSignedCert::new(directory.path()));
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let log_length = cluster.nodes[leader].replicator_log().len();

    // The node then trusts none of its peers as a server.
    let other_directory = tempfile::tempdir().unwrap();
    let stranger = SelfSignedCert::new(other_directory.path());
    let node = &mut cluster.nodes[(leader + 1) % count];
    node.kill_replicator();
    node.sandbox
        .set("cluster", "tls_ca_path", &quote_path(&stranger.certificate));
    node.start_replicator();
    node.client().write("d", &points(100..150));

    wait::until("the leader has lagged for long", RECOVERY_TIMEOUT, || {
        let reply = cluster.client(leader).get("/ready?max_lag=6s");
        reply.text().contains("has yet to deliver").then_some(())
    });
    let log = cluster.nodes[leader].replicator_log();
    assert!(!log[log_length..].contains("handing leadership"), "{log}");
    assert_eq!(cluster.leader(), leader);
}

#[test]
fn leader_of_three_does_not_hand_over_to_a_node_that_cannot_send() {
    assert_leader_stays_beside_a_node_that_cannot_send(3);
}

#[test]
fn leader_of_two_does_not_hand_over_to_a_node_that_cannot_send() {
    assert_leader_stays_beside_a_node_that_cannot_send(2);
}
