//! A node accepts writes while its replicator is away, and a client drops their database through another node.

use process_tests::{Cluster, wait};

use crate::{COUNT, assert_mentions, is_healthy, points, start_with_points};

const NEWER_POINTS: &str = "hyperbytedb_points_newer_than_drop_total";

/// Returns a cluster with its leader. Routine anti-entropy is off, since it would hide that a node lacks points.
fn start(count: usize) -> (Cluster, usize) {
    let mut cluster = Cluster::new(count);
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let cluster = start_with_points(cluster);
    let leader = cluster.leader();
    (cluster, leader)
}

fn wait_until_healthy(cluster: &Cluster) {
    wait::until("all nodes are healthy", || {
        cluster.nodes.iter().all(is_healthy).then_some(())
    });
}

/// Two nodes are late, so that each has a peer that removes the same points.
#[test]
fn nodes_fetch_back_their_writes_to_a_database_that_was_recreated_without_them() {
    let (mut cluster, leader) = start(5);
    let late_nodes = [(leader + 1) % 5, (leader + 2) % 5];
    for late in late_nodes {
        cluster.nodes[late].kill_replicator();
    }

    cluster.change_schema(leader, "", "DROP DATABASE d");
    cluster.change_schema(leader, "", "CREATE DATABASE d");
    cluster.client(late_nodes[0]).write("d", &points(200..210));
    cluster.client(late_nodes[1]).write("d", &points(210..220));
    for late in late_nodes {
        // Once the points are in files, no replay of the WAL can bring them back.
        cluster.client(late).flush();
        cluster.nodes[late].start_replicator();
    }

    cluster.wait_for_count(COUNT, 20);
    wait_until_healthy(&cluster);
}

#[test]
fn writes_that_a_drop_and_a_rename_remove_are_logged_and_counted_but_are_no_gap() {
    let (mut cluster, leader) = start(3);
    let late = (leader + 1) % 3;
    cluster.create_database("staged");
    cluster.client(leader).write("staged", &points(0..3));
    cluster.nodes[late].kill_replicator();

    cluster.change_schema(leader, "", "DROP DATABASE d");
    cluster.change_schema(leader, "", "ALTER DATABASE staged RENAME TO d");
    cluster.client(late).write("d", &points(200..210));
    cluster.nodes[late].start_replicator();
    cluster.wait_for_count(COUNT, 3);

    let metrics = cluster.client(late).get("/metrics").text();
    assert_mentions(&metrics, &format!("\n{NEWER_POINTS} 10\n"));
    let log = cluster.nodes[late].sandbox.log();
    assert_mentions(&log, "a drop has removed points that were written after");
    assert!(!log.contains("fetching them"), "{log}");
    wait_until_healthy(&cluster);
}

#[test]
fn drop_waits_for_a_replicator_that_restarts() {
    let (mut cluster, leader) = start(3);
    let late = (leader + 1) % 3;
    let client = cluster.client(leader).clone();

    // On a busy machine, a restart may take longer than a drop waits.
    wait::until("a drop has waited", || {
        cluster.create_database("doomed");
        cluster.wait_in_sync(leader);
        let log_offset = cluster.nodes[leader].sandbox.log().len();
        cluster.nodes[late].kill_replicator();

        std::thread::scope(|scope| {
            scope.spawn(|| client.run("DROP DATABASE doomed"));
            wait::until("the drop is committed", || {
                let databases = client.query("", "SHOW DATABASES").to_string();
                (!databases.contains("doomed")).then_some(())
            });
            cluster.nodes[late].start_replicator();
        });

        let log = cluster.nodes[leader].sandbox.log().split_off(log_offset);
        (!log.contains("not applied")).then_some(())
    });

    let databases = cluster.client(late).query("", "SHOW DATABASES");
    assert!(!databases.to_string().contains("doomed"), "{databases}");
}
