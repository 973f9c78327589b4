//! A node notices what it lacks or must not trust, repairs that if it can, and says so if it cannot.

use std::fs;
use std::path::PathBuf;

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, DiskSnapshot, WriterPool, wait};

use crate::{COUNT, READ_ALL, assert_mentions, is_healthy, points, start_with_points};

/// Without routine comparisons, only what a node knows of can be repaired.
fn cluster_without_routine(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster
}

fn wait_for_health(cluster: &Cluster) {
    wait::until("all nodes pass /health", || {
        cluster.nodes.iter().all(is_healthy).then_some(())
    });
}

/// Flips a byte in a node's only data file. Returns its path and its intact content.
fn damage_file(node: &ClusterNode) -> (PathBuf, Vec<u8>) {
    let path = node.sandbox.data_files(".parquet").remove(0);
    let intact = fs::read(&path).unwrap();
    let mut damaged = intact.clone();
    damaged[10] ^= 0xff;
    fs::write(&path, damaged).unwrap();
    (path, intact)
}

#[test]
fn node_reset_to_a_snapshot_is_noticed_without_writes_of_its_own() {
    let mut cluster = cluster_without_routine(3);
    cluster.set("cluster", "raft_snapshot_threshold", "1");
    let mut cluster = start_with_points(cluster);
    cluster.nodes[2].kill();
    let snapshot = DiskSnapshot::take(&cluster.nodes[2].sandbox);
    cluster.nodes[2].start();
    cluster.change_schema(0, "d", "DELETE FROM m WHERE time < 50");
    // More changes than the Raft log retains.
    for days in 1..=110 {
        let alter = format!("ALTER RETENTION POLICY autogen ON d SHARD DURATION {days}d");
        cluster.change_schema(0, "", &alter);
    }
    cluster.client(0).write("d", &points(100..110));
    cluster.wait_in_sync(0);
    cluster.nodes[2].kill();
    snapshot.apply_to(&cluster.nodes[2].sandbox);
    cluster.nodes[2].start();
    cluster.wait_for_count(COUNT, 60);
    cluster.change_schema(2, "", "CREATE DATABASE e");
    cluster.wait_in_sync(2);
}

#[test]
fn returning_node_fetches_the_writes_of_a_silent_origin_while_their_hour_is_written_to() {
    let mut cluster = start_with_points(cluster_without_routine(3));
    cluster.nodes[1].kill();
    cluster.client(2).write("d", &points(100..200));
    cluster.wait_for_count(COUNT, 200);
    cluster.nodes[2].kill();
    let writers = WriterPool::start(1, &cluster.urls()[..1], "d", |_, number| {
        format!("m,h=other w={number} 0")
    });
    cluster.nodes[1].start();
    cluster.wait_for_count(COUNT, 200);
    wait::until("the gap is closed", || {
        is_healthy(&cluster.nodes[1]).then_some(())
    });
    drop(writers.stop());
    cluster.nodes[2].start();
    cluster.client(2).write("d", &points(200..210));
    cluster.wait_for_count(COUNT, 210);
}

#[test]
fn corrupt_file_that_a_query_finds_is_repaired_before_the_good_copy_is_removed() {
    let mut cluster = start_with_points(cluster_without_routine(2));
    // This leaves the digests in the cache.
    cluster.wait_in_sync(0);
    damage_file(&cluster.nodes[0]);
    let reply = cluster.client(0).try_query("d", READ_ALL).unwrap();
    assert_mentions(&reply.text(), "error");
    wait::until("the removal", || {
        let output = cluster.nodes[0].command("cluster remove-node 2").output();
        output.unwrap().status.success().then_some(())
    });
    cluster.nodes[1].kill();
    assert_eq!(cluster.client(0).rows("d", READ_ALL)[0][1], 100);
    assert!(is_healthy(&cluster.nodes[0]));
}

/// Grows a node with a corrupt file into two nodes, and waits until both know of the loss.
fn cluster_that_has_lost_a_file() -> (Cluster, PathBuf, Vec<u8>) {
    let mut cluster = cluster_without_routine(2);
    cluster.nodes[0].run_standalone(|node| {
        node.client().run("CREATE DATABASE d");
        node.client().write("d", &points(0..100));
        node.run("compact --wait");
    });
    let (path, intact) = damage_file(&cluster.nodes[0]);
    let cluster = cluster.start_unsettled();
    for node in &cluster.nodes {
        wait::until("the loss is known", || {
            let health = node.client().get("/health").text();
            (node.is_ready() && health.contains("has lost a file")).then_some(())
        });
        let reply = node.client().try_query("d", COUNT).unwrap();
        assert_mentions(&reply.text(), "accept-loss --db d --measurement m");
        assert_mentions(&reply.text(), "from 1970-01-01T00:00:00Z to");
        assert_mentions(
            &node.refusal("cluster status --wait-equal 1"),
            "has lost a file",
        );
    }
    (cluster, path, intact)
}

#[test]
fn file_that_no_peer_has_fails_all_nodes_until_it_is_put_back() {
    let (cluster, path, intact) = cluster_that_has_lost_a_file();
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, intact).unwrap();
    cluster.wait_for_count(READ_ALL, 100);
    wait_for_health(&cluster);
}

#[test]
fn file_that_no_peer_has_fails_all_nodes_until_its_shard_is_dropped() {
    let (cluster, ..) = cluster_that_has_lost_a_file();
    let shard = cluster.client(1).rows("d", "SHOW SHARDS")[0][0].clone();
    cluster.change_schema(1, "d", &format!("DROP SHARD {shard}"));
    wait_for_health(&cluster);
    cluster.wait_in_sync(0);
}

#[test]
fn accepting_a_loss_needs_all_members_and_keeps_the_other_points_of_its_time() {
    let (mut cluster, ..) = cluster_that_has_lost_a_file();
    cluster.client(1).write("d", "m,h=intact v=1 50");
    let accept = "cluster accept-loss --db d --measurement m";
    let misspelled = "cluster accept-loss --db d --measurement n";
    assert_mentions(&cluster.nodes[0].refusal(misspelled), "not found");

    cluster.nodes[1].kill();
    assert_mentions(&cluster.nodes[0].refusal(accept), &cluster.nodes[1].address);
    assert!(!is_healthy(&cluster.nodes[0]));

    cluster.nodes[1].start();
    cluster.wait_for_leader();
    let output = wait::until("the loss is accepted", || {
        let output = cluster.nodes[1].command(accept).output().unwrap();
        output.status.success().then_some(output.stdout)
    });
    assert_mentions(&String::from_utf8(output).unwrap(), "accepted:");
    cluster.wait_for_count(READ_ALL, 1);
    wait_for_health(&cluster);
    cluster.wait_in_sync(0);
}
