//! What `cluster status`, the errors and the logs say about a cluster that does not work.

use process_tests::cluster::ClusterNode;
use process_tests::snapshot::DiskSnapshot;
use process_tests::{Cluster, wait};

use crate::{COUNT, assert_mentions, points, start_with_points};

/// Runs `cluster status` at the node's main port. Returns whether it succeeded, and its output.
fn status(node: &ClusterNode, options: &[&str]) -> (bool, String) {
    let arguments = [&["cluster", "status"], options].concat();
    node.sandbox.run_with_config(&arguments)
}

fn wait_for_status(node: &ClusterNode, options: &[&str], words: &str) -> (bool, String) {
    wait::eventually(|| {
        let (has_passed, text) = status(node, options);
        assert_mentions(&text, words);
        (has_passed, text)
    })
}

#[test]
fn unreachable_database_port_is_explained_and_fails_wait_equal_until_it_is_fixed() {
    let mut cluster = Cluster::new(2).with_elections();
    let _held_port = crate::move_off_main_address(&mut cluster.nodes[1]);
    cluster.set_peers(&[0, 1]);
    let mut cluster = cluster.start_unsettled();

    wait_for_status(&cluster.nodes[0], &[], "check its server.bind_address");
    for (index, words) in [(0, "cannot be delivered"), (1, "cannot deliver writes")] {
        let (has_passed, text) =
            wait_for_status(&cluster.nodes[index], &["--wait-equal", "0"], words);
        assert!(!has_passed, "{text}");
    }

    // No write is needed to clear the errors.
    cluster.nodes[1].kill_database();
    wait_for_status(&cluster.nodes[0], &[], "its database does not respond");
    cluster.nodes[1].sandbox.unset("server", "bind_address");
    cluster.nodes[1].start_database();
    for node in &cluster.nodes {
        let (has_passed, text) = status(node, &["--wait-equal", "60"]);
        assert!(has_passed, "{text}");
        wait::eventually(|| {
            let (_, text) = status(node, &[]);
            assert!(!text.contains('!'), "{text}");
        });
    }
}

#[test]
fn node_without_replicator_says_to_start_it_and_what_works_meanwhile() {
    let mut cluster = Cluster::new(1).with_elections();
    let node = &mut cluster.nodes[0];
    node.start_database();
    let client = node.client();
    let replies = [
        client.try_query("", "CREATE DATABASE d").unwrap().text(),
        client.try_write("d", "m v=1").unwrap().text(),
        status(node, &[]).1,
    ];
    for text in replies {
        assert_mentions(&text, "start hyperbytedb-replicator");
        assert!(!text.contains("still work"), "{text}");
    }
    wait::until("the log says it", || {
        let log = node.sandbox.log();
        log.contains("start hyperbytedb-replicator").then_some(())
    });

    node.start_replicator();
    node.wait_for_state("member");
    node.kill_replicator();
    wait_for_status(node, &[], "writes and queries still work");
}

/// Stops all nodes, so that none of them changes during the snapshot.
fn take_snapshot(cluster: &mut Cluster, index: usize) -> DiskSnapshot {
    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    let snapshot = DiskSnapshot::take(&cluster.nodes[index].sandbox);
    cluster.nodes.iter_mut().for_each(ClusterNode::start);
    cluster.wait_for_leader();
    snapshot
}

/// A reset shows in a WAL that ends before what the peers have of it. Each node writes several times, so that the entries
/// which it receives after a reset cannot make up for that before its replicator has started.
fn write_everywhere(cluster: &Cluster, numbers: std::ops::Range<u64>) {
    const WRITES_PER_NODE: usize = 10;
    let writers = cluster.nodes.iter().cycle();
    for node in writers.take(WRITES_PER_NODE * cluster.nodes.len()) {
        let lines = points(numbers.clone());
        wait::until("all nodes have the write", || {
            let target = "/write?db=d&consistency=all";
            let reply = node
                .client()
                .send("POST", target, &[], lines.as_str())
                .ok()?;
            (reply.status == 204).then_some(())
        });
    }
}

/// Checks the advice on every node, and follows it.
fn rebuild_as_advised(cluster: &mut Cluster, newest: usize, count: u64) {
    for node in &cluster.nodes {
        wait::eventually(|| {
            let (_, text) = status(node, &[]);
            assert_mentions(
                &text,
                "--force-new-cluster on the node with the newest data",
            );
            assert_mentions(&text, "no leader: schema changes are unavailable");
            assert_eq!(node.leader_id(), None);
        });
    }

    let others: Vec<usize> = (0..cluster.nodes.len())
        .filter(|it| *it != newest)
        .collect();
    for index in &others {
        cluster.nodes[*index].wipe();
    }
    cluster.nodes[newest].force_new_cluster();
    for index in others {
        cluster.nodes[index].start();
    }
    cluster.create_database_via(newest, "rebuilt");
    cluster.wait_for_count(COUNT, count);
    for node in &cluster.nodes {
        wait::eventually(|| {
            let (_, text) = status(node, &[]);
            assert_mentions(&text, "is the leader");
            assert!(!text.contains("force-new-cluster"), "{text}");
        });
    }
}

#[test]
fn reset_of_one_node_of_two_is_explained_on_both() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    let snapshot = take_snapshot(&mut cluster, 1);
    write_everywhere(&cluster, 100..110);

    cluster.nodes[1].kill();
    snapshot.apply_to(&cluster.nodes[1].sandbox);
    cluster.nodes[1].start();
    rebuild_as_advised(&mut cluster, 0, 110);
}

#[test]
fn reset_of_all_nodes_to_different_times_is_explained_on_all() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    let mut snapshots = Vec::new();
    for (index, first) in [(0, 100), (1, 110), (2, 120)] {
        write_everywhere(&cluster, first..first + 10);
        snapshots.push(take_snapshot(&mut cluster, index));
    }

    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    for (node, snapshot) in cluster.nodes.iter_mut().zip(snapshots).rev() {
        snapshot.apply_to(&node.sandbox);
        node.start();
    }
    rebuild_as_advised(&mut cluster, 2, 130);
}

#[test]
fn stopped_peer_is_logged_once_and_is_no_reason_to_rebuild() {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let stopped = (leader + 1) % 3;
    let log_offset = cluster.nodes[leader].replicator_log().len();

    cluster.nodes[stopped].kill();
    let address = &cluster.nodes[stopped].address;
    let leader = &cluster.nodes[leader];
    let (_, text) = wait_for_status(leader, &[], &format!("! cannot replicate to {address}"));
    assert!(!text.contains("force-new-cluster"), "{text}");

    // The console shows this list.
    wait::eventually(|| {
        let status = leader.run("cluster status");
        let printed: Vec<&str> = status
            .lines()
            .filter_map(|line| line.strip_prefix("! "))
            .collect();
        let metrics = leader.client().get("/cluster/metrics").json();
        assert_eq!(metrics["problems"], serde_json::json!(printed));
    });

    // On a busy machine, the third node may miss a heartbeat too.
    let count_lines = |log: &str, words: &str| {
        let lines = log.lines().filter(|line| line.contains(address));
        lines.filter(|line| line.contains(words)).count()
    };
    let log = wait::until("the outage is logged", || {
        let log = leader.replicator_log().split_off(log_offset);
        (count_lines(&log, "a peer does not respond") > 0).then_some(log)
    });
    assert_eq!(count_lines(&log, "a peer does not respond"), 1, "{log}");
    assert!(count_lines(&log, "cannot compare") <= 2, "{log}");
    assert!(!log.contains("ERROR"), "{log}");
}

#[test]
fn status_of_a_new_node_names_the_error_of_its_sync_until_that_succeeds() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set_peers(&[0]);
    cluster.nodes[0].start();
    cluster.wait_until_settled();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.nodes[0].run("compact --wait");

    cluster.nodes[1]
        .sandbox
        .set("storage", "disk_min_free_mb", "1000000000");
    cluster.nodes[1].start();
    let command = format!("cluster add-node 2 {}", cluster.nodes[1].address);
    cluster.nodes[0].run(&command);
    let (_, text) = wait_for_status(&cluster.nodes[1], &[], "attempts to fetch points from");
    let (_, error) = text.split_once("have failed: ").unwrap();
    assert_mentions(error.lines().next().unwrap(), "disk_min_free_mb");

    cluster.nodes[1].kill_database();
    cluster.nodes[1]
        .sandbox
        .set("storage", "disk_min_free_mb", "0");
    cluster.nodes[1].start_database();
    cluster.nodes[1].wait_for_state("member");
    let (_, text) = status(&cluster.nodes[1], &[]);
    assert!(!text.contains("attempts"), "{text}");
}
