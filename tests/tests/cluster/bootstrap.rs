//! Bootstraps clusters from empty nodes, from a standalone node, and from the last surviving node. Also adds and
//! removes members.

use std::fs;
use std::process::Output;
use std::time::Duration;

use process_tests::cluster::{ClusterNode, RECOVERY_TIMEOUT};
use process_tests::{Cluster, binary, wait};

fn wait_for_count(cluster: &Cluster, query: &str, count: u64) {
    cluster.wait_converged("d", query, |response| {
        response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
    });
}

#[test]
fn cluster_takes_schema_of_first_standalone_node_and_excludes_the_second() {
    let mut cluster = Cluster::new(3);
    for index in [0, 2] {
        let node = &mut cluster.nodes[index];
        node.sandbox.set("cluster", "enabled", "false");
        node.start_database();
        node.client().run("CREATE DATABASE d");
        node.client()
            .run("CREATE RETENTION POLICY year ON d DURATION 5200w REPLICATION 1 DEFAULT");
        node.client().write("d", "old v=1 1700000000000000000");
        node.database.take().unwrap().stop();
        node.sandbox.set("cluster", "enabled", "true");
    }
    cluster.nodes[0].start();
    cluster.nodes[1].start();
    cluster.wait_for_leader();
    // The empty node adopts the first node's schema, and new writes reach both.
    cluster.wait_converged("d", "SHOW RETENTION POLICIES", |response| {
        response.to_string().contains("year")
    });
    cluster.client(1).write("d", "new v=1 1700000000000000000");
    cluster.client(0).write("d", "new v=2 1700000000000000001");
    wait_for_count(&cluster, "SELECT count(v) FROM new", 2);
    // It also fetches the first node's older data.
    wait_for_count(&cluster, "SELECT count(v) FROM old", 1);
    let term = wait::until("nothing is missing", RECOVERY_TIMEOUT, || {
        let members = &cluster.nodes[..2];
        let has_no_gaps = |node: &ClusterNode| node.replicator_metric("gaps") == Some(0.0);
        let term = members[0].replicator_metric("raft_term");
        term.filter(|_| members.iter().all(has_no_gaps))
    });
    // The third node must not join, because joining would make it lose its data.
    cluster.nodes[2].start();
    wait::until("the node logs why it cannot join", RECOVERY_TIMEOUT, || {
        let log = cluster.nodes[2].replicator_log();
        log.contains("already belongs to a cluster").then_some(())
    });
    let third = cluster.client(2);
    assert_eq!(third.rows("d", "SELECT v FROM old").len(), 1);
    assert_eq!(third.rows("d", "SELECT v FROM new").len(), 0);
    // It stays outside the cluster, keeps its data, accepts writes and does not disturb the others.
    third.write("d", "apart v=1 1700000000000000000");
    let changed_state = wait::within(Duration::from_secs(6), || {
        let states = cluster.nodes[..2].iter().map(|node| {
            let metric = |name| node.replicator_metric(name);
            (metric("raft_term"), metric("gaps"))
        });
        { states }.find(|state| *state != (Some(term), Some(0.0)))
    });
    assert_eq!(changed_state, None, "term and gaps, before {term} and 0");
    for index in [0, 1] {
        assert_eq!(
            cluster.client(index).rows("d", "SELECT v FROM apart").len(),
            0
        );
    }
}

/// A member that runs standalone must not change its schema, because that schema would then differ permanently from
/// the cluster's.
#[test]
fn member_in_standalone_mode_accepts_writes_but_not_ddl() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    wait_for_count(&cluster, "SELECT count(v) FROM m", 1);
    let standalone = &mut cluster.nodes[2];
    standalone.kill();
    standalone.sandbox.set("cluster", "enabled", "false");
    standalone.start_database();
    let rejection = standalone
        .client()
        .try_query("", "CREATE DATABASE e")
        .unwrap();
    let message = rejection.text();
    assert!(message.contains("cluster.enabled = true"), "{message}");
    assert_eq!(standalone.client().rows("d", "SELECT v FROM m").len(), 1);
    standalone.client().write("d", "m v=2 2");
    standalone.kill();
    standalone.sandbox.set("cluster", "enabled", "true");
    standalone.start();
    wait_for_count(&cluster, "SELECT count(v) FROM m", 2);
}

/// Runs `hyperbytedb cluster` against a node.
fn cluster_command(cluster: &Cluster, index: usize, arguments: &[&str]) -> Output {
    let url = &cluster.urls()[index];
    let arguments = [&["cluster"][..], arguments, &["--url", url]].concat();
    let mut command = cluster.nodes[index].sandbox.command(&arguments);
    command.output().unwrap()
}

fn wait_for_members(cluster: &Cluster, count: usize) {
    wait::until("the expected member count", RECOVERY_TIMEOUT, || {
        let running = cluster.nodes.iter().filter(|node| node.is_running());
        let mut counts = running.map(|node| node.replicator_metric("raft_members"));
        counts
            .all(|members| members == Some(count as f64))
            .then_some(())
    });
}

#[test]
fn members_can_be_added_removed_and_readded() {
    let mut cluster = Cluster::new(4);
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| node.address.clone())
        .collect();
    for index in 0..3 {
        // The first three nodes know only each other.
        let others = (0..3).filter(|other| *other != index);
        let others: Vec<&str> = others.map(|other| addresses[other].as_str()).collect();
        let peers = format!("\"{}\"", others.join(", "));
        cluster.nodes[index].sandbox.set("cluster", "peers", &peers);
        cluster.nodes[index].start();
    }
    cluster.wait_for_leader();
    cluster.create_database_via(0, "d");
    cluster.nodes[3].start();
    let added = cluster_command(&cluster, 1, &["add-node", "4", &addresses[3]]);
    assert!(added.status.success(), "{added:?}");
    wait_for_members(&cluster, 4);
    cluster.client(0).write("d", "m v=1 1");
    wait_for_count(&cluster, "SELECT count(v) FROM m", 1);

    // The third node dies, and the remaining replicators restart.
    cluster.nodes[2].kill();
    for index in [0, 1, 3] {
        cluster.nodes[index].kill_replicator();
        cluster.nodes[index].start_replicator();
    }
    cluster.wait_for_leader();
    let rejection = cluster_command(&cluster, 0, &["remove-node", "3"]);
    let stderr = String::from_utf8_lossy(&rejection.stderr).into_owned();
    assert!(
        !rejection.status.success() && stderr.contains(&addresses[2]),
        "{stderr}"
    );
    let removed = cluster_command(&cluster, 0, &["remove-node", "3", &addresses[2]]);
    assert!(removed.status.success(), "{removed:?}");
    wait_for_members(&cluster, 3);

    // The removed node may not rejoin while it has its old data. It refuses writes, which would reach no other node.
    cluster.nodes[2].start();
    wait::until("its writes are refused", RECOVERY_TIMEOUT, || {
        let reply = cluster
            .client(2)
            .send("POST", "/write?db=d", &[], "m v=2 2")
            .ok()?;
        (reply.status == 503 && reply.text().contains("was removed")).then_some(())
    });
    cluster.nodes[2].kill();

    // Once its data is deleted, the node can be added again.
    for subdir in ["data", "wal", "meta", "replicator"] {
        fs::remove_dir_all(cluster.nodes[2].sandbox.path().join(subdir)).unwrap();
    }
    cluster.nodes[2].start();
    let added = cluster_command(&cluster, 0, &["add-node", "3", &addresses[2]]);
    assert!(added.status.success(), "{added:?}");
    wait_for_members(&cluster, 4);
    wait_for_count(&cluster, "SELECT count(v) FROM m", 1);

    let leader = cluster.leader();
    let drained = cluster_command(&cluster, leader, &["drain"]);
    assert!(drained.status.success(), "{drained:?}");
    wait::until("another node leads", RECOVERY_TIMEOUT, || {
        (cluster.leader() != leader).then_some(())
    });
}

/// The first node usually starts the first election and becomes the leader. After it is drained, it must not take the
/// leadership back.
#[test]
fn drained_leader_does_not_regain_leadership() {
    let mut cluster = Cluster::start(4);
    cluster.create_database("d");
    for is_last_round in [false, true] {
        // A database still reports the last leader for a while after its replicator has stopped.
        let leader = wait::until("the leader is drained", RECOVERY_TIMEOUT, || {
            let leader = cluster.leader();
            let output = cluster_command(&cluster, leader, &["drain"]);
            output.status.success().then_some(leader)
        });
        wait::until("another node leads", RECOVERY_TIMEOUT, || {
            (cluster.leader() != leader).then_some(())
        });
        if is_last_round {
            break;
        }
        // Restart all replicators. The first node has the shortest election timeout, so it is again likely to win.
        for node in &mut cluster.nodes {
            node.kill_replicator();
        }
        for node in &mut cluster.nodes {
            node.start_replicator();
        }
        cluster.wait_for_leader();
    }
}

#[test]
fn force_new_cluster_recovers_from_last_node() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    wait_for_count(&cluster, "SELECT count(v) FROM m", 1);
    for index in [1, 2] {
        cluster.nodes[index].kill();
    }
    cluster.nodes[0].kill_replicator();
    let sandbox = &cluster.nodes[0].sandbox;
    let config = sandbox.write_config();
    let forced = sandbox
        .command_for(
            &binary::replicator(),
            &["--force-new-cluster", "--config", &config.to_string_lossy()],
        )
        .output()
        .unwrap();
    assert!(forced.status.success(), "{forced:?}");
    cluster.nodes[0].start_replicator();
    cluster.change_schema(0, "", "CREATE DATABASE e");
    // While a former member has its old data, it belongs to another cluster. Once wiped, it can join the new one.
    cluster.nodes[1].start();
    wait::until("they refuse each other", RECOVERY_TIMEOUT, || {
        let log = cluster.nodes[1].replicator_log();
        log.contains("belongs to another cluster").then_some(())
    });
    cluster.nodes[1].kill();
    for index in [1, 2] {
        for subdir in ["data", "wal", "meta", "replicator"] {
            fs::remove_dir_all(cluster.nodes[index].sandbox.path().join(subdir)).unwrap();
        }
        cluster.nodes[index].start();
    }
    cluster.wait_converged("", "SHOW DATABASES", |response| {
        let databases = response.to_string();
        databases.contains("\"d\"") && databases.contains("\"e\"")
    });
    cluster.client(1).write("e", "m v=1 1");
    cluster.wait_converged("e", "SELECT v FROM m", |response| {
        response["results"][0]["series"].is_array()
    });
}
