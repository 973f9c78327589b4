//! The ways in which the nodes of one configuration could come to serve two different sets of data.

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, Prometheus, wait};

use crate::{COUNT, assert_mentions, points, start_with_points};

const CREATE_STRANGER: &str = "CREATE USER stranger WITH PASSWORD 'y' WITH ALL PRIVILEGES";

/// Three stopped nodes, of which the first has run alone and has `points(0..100)`.
fn cluster_around_standalone_node() -> Cluster {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.nodes[0].run_standalone(|node| {
        node.client().run("CREATE DATABASE d");
        node.client().write("d", &points(0..100));
    });
    cluster
}

#[test]
fn points_that_a_standalone_node_has_deleted_stay_deleted_in_its_cluster() {
    let mut cluster = cluster_around_standalone_node();
    cluster.nodes[0].run_standalone(|node| {
        node.client().write("d", &points(100..200));
        let _result = node.client().query("d", "DELETE FROM m WHERE time >= 110");
        // The flushes discard the tombstone, but not the WAL segment with the points.
        for number in [300, 301] {
            node.client().write("d", &points(number..number + 1));
            node.run("compact --wait");
        }
    });
    let cluster = cluster.start_all();
    cluster.wait_in_sync(0);
    cluster.wait_for_count(COUNT, 112);
}

#[test]
fn empty_nodes_found_no_cluster_beside_a_database_whose_replicator_hangs() {
    let mut cluster = cluster_around_standalone_node();
    cluster.nodes[0].start();
    wait::until("the replicator", || {
        cluster.nodes[0].replicator_metric("gaps")
    });
    cluster.nodes[0].signal_replicator("STOP");
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    let prometheus = Prometheus::with_alerts(&cluster);
    prometheus.wait_for_alert("NodeNotMember");
    wait::until("the status names the peer", || {
        assert!(!cluster.nodes.iter().any(ClusterNode::is_ready));
        let status = cluster.nodes[1].run("cluster status");
        status.contains("may have data").then_some(())
    });
    cluster.nodes[0].signal_replicator("CONT");
    cluster.wait_for_count(COUNT, 100);
    prometheus.wait_for_no_page();
}

#[test]
fn cluster_of_rebuilt_nodes_yields_to_the_survivor_and_its_points_can_be_merged() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    let prometheus = Prometheus::with_alerts(&cluster);
    cluster.nodes[0].kill();
    for index in [1, 2] {
        cluster.nodes[index].wipe();
    }
    for index in [1, 2] {
        cluster.nodes[index].start();
    }
    cluster.create_database_via(1, "d");
    cluster.create_database_via(1, "young");
    cluster.client(1).write("d", &points(100..150));
    cluster.client(1).write("young", &points(0..1));
    wait::eventually(|| {
        assert_mentions(&cluster.client(1).get("/health").text(), "founded without");
    });
    prometheus.wait_for_alert("ClusterUnconfirmed");

    cluster.nodes[0].start();
    for index in [1, 2] {
        cluster.nodes[index].wait_for_state("excluded");
        let reply = cluster.client(index).try_write("d", "m v=1").unwrap();
        assert_mentions(&reply.text(), "hyperbytedb restore --merge");
    }
    for alert in ["NodeNotMember", "PeerRejected"] {
        prometheus.wait_for_alert(alert);
    }
    assert!(cluster.nodes[0].is_ready());
    let removal = format!("cluster remove-node 1 {}", cluster.nodes[0].address);
    assert_mentions(&cluster.nodes[1].refusal(&removal), "stop it first");
    let merge = cluster.nodes[1].move_data_aside();
    cluster.nodes[2].wipe();
    cluster.nodes[0].force_new_cluster();
    cluster.nodes[1..].iter_mut().for_each(ClusterNode::start);
    cluster.wait_for_voters();
    cluster.nodes[0].run(&merge);
    cluster.wait_for_count(COUNT, 150);
    assert_eq!(cluster.client(0).rows("young", COUNT)[0][1], 1);
    prometheus.wait_for_no_page();
}

#[test]
fn older_standalone_node_takes_over_from_a_cluster_that_was_founded_without_it() {
    let mut cluster = cluster_around_standalone_node();
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.create_database_via(1, "d");
    cluster.nodes[0].start();
    cluster.nodes[1].wait_for_state("excluded");
    cluster.nodes[0].wait_for_state("member");
    cluster.nodes[1..].iter_mut().for_each(ClusterNode::wipe);
    cluster.nodes[1..].iter_mut().for_each(ClusterNode::start);
    cluster.wait_for_count(COUNT, 100);
}

#[test]
fn node_of_the_old_cluster_yields_to_one_that_was_restored_without_it() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    cluster.nodes[0].run("backup --to backup");
    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    cluster.nodes[0].restore("backup".as_ref());
    cluster.nodes[1].wipe();
    cluster.nodes[..2].iter_mut().for_each(ClusterNode::start);
    cluster.wait_for_count(COUNT, 100);
    cluster.nodes[2].start();
    cluster.nodes[2].wait_for_state("excluded");
    cluster.nodes[2].kill();
    cluster.wait_for_count(COUNT, 100);
}

#[test]
fn empty_database_without_its_replicator_does_not_prevent_founding() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].start_database();
    cluster.nodes[1..].iter_mut().for_each(ClusterNode::start);
    cluster.nodes[1].wait_for_state("member");
    wait::eventually(|| {
        let health = cluster.client(1).get("/health").text();
        assert_mentions(&health, &cluster.nodes[0].address);
    });
}

#[test]
fn member_that_is_restored_from_a_backup_serves_nothing_until_it_is_emptied() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    cluster.nodes[2].run("backup --to backup");
    cluster.change_schema(0, "d", "DELETE FROM m WHERE time < 10");
    cluster.nodes[2].restore("backup".as_ref());
    cluster.client(0).write("d", &points(100..200));
    cluster.nodes[2].start();
    wait::until("the node names the remedy", || {
        assert!(!cluster.nodes[2].is_ready());
        let status = cluster.nodes[2].run("cluster status");
        status.contains("Bring a node back").then_some(())
    });
    assert_eq!(
        cluster.client(2).try_write("d", "m v=1").unwrap().status,
        503
    );
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    cluster.wait_for_count(COUNT, 190);
}

#[test]
fn nobody_creates_the_first_administrator_until_every_node_has_been_seen() {
    let mut cluster = Cluster::new(3);
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"shared\"");
    cluster.nodes[0].start();
    cluster.nodes[1].start();
    cluster.nodes[0].wait_for_state("member");
    let reply = cluster.client(0).try_query("", CREATE_STRANGER).unwrap();
    assert_mentions(&reply.text(), &cluster.nodes[2].address);
    assert_eq!(reply.status, 503);
    cluster.nodes[2].start();
    cluster.change_schema(0, "", CREATE_STRANGER);
}
