//! Bootstraps clusters from empty nodes, from a standalone node, and from the last surviving node. Also adds and
//! removes members.

use std::time::Duration;

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, wait};

use crate::assert_mentions;

#[test]
fn cluster_takes_schema_of_first_standalone_node_and_excludes_the_second() {
    let mut cluster = Cluster::new(3);
    // If the third node were to start an election, it must do so while the test is watching.
    cluster.nodes[2]
        .sandbox
        .unset("cluster", "raft_election_timeout_ms");
    for index in [0, 2] {
        cluster.nodes[index].run_standalone(|node| {
            node.client().run("CREATE DATABASE d");
            node.client()
                .run("CREATE RETENTION POLICY year ON d DURATION 5200w REPLICATION 1 DEFAULT");
            node.client()
                .write("d", &format!("old v=1 170000000000000000{index}"));
        });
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
    cluster.wait_for_count("SELECT count(v) FROM new", 2);
    // It also fetches the first node's older data.
    cluster.wait_for_count("SELECT count(v) FROM old", 1);
    let term = wait::until("nothing is missing", || {
        let members = &cluster.nodes[..2];
        let has_no_gaps = |node: &ClusterNode| node.replicator_metric("gaps") == Some(0.0);
        let term = members[0].replicator_metric("raft_term");
        term.filter(|_| members.iter().all(has_no_gaps))
    });
    // The third node must not join, because joining would make it lose its data.
    cluster.nodes[2].start();
    wait::until("the node logs why it cannot join", || {
        let log = cluster.nodes[2].replicator_log();
        log.contains("already belongs to a cluster").then_some(())
    });
    // It stays outside the cluster, serves nothing and does not disturb the others.
    assert!(!cluster.nodes[2].is_ready());
    assert_eq!(
        cluster
            .client(2)
            .try_write("d", "apart v=1")
            .unwrap()
            .status,
        503
    );
    let changed_state = wait::within(Duration::from_secs(6), || {
        let states = cluster.nodes[..2].iter().map(|node| {
            let metric = |name| node.replicator_metric(name);
            (metric("raft_term"), metric("gaps"))
        });
        { states }.find(|state| *state != (Some(term), Some(0.0)))
    });
    assert_eq!(changed_state, None, "term and gaps, before {term} and 0");
    assert_mentions(
        &cluster.nodes[2].replicator_log(),
        "hyperbytedb restore --merge",
    );
    let merge = cluster.nodes[2].move_data_aside();
    cluster.nodes[2].start();
    cluster.wait_for_voters();
    cluster.nodes[0].run(&merge);
    cluster.wait_for_count("SELECT count(v) FROM old", 2);
}

/// A member that runs standalone must not change its schema, because that schema would then differ permanently from
/// the cluster's.
#[test]
fn member_in_standalone_mode_accepts_writes_but_not_ddl() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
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
    cluster.wait_for_count("SELECT count(v) FROM m", 2);
}

fn wait_for_members(cluster: &Cluster, count: usize) {
    wait::until("the expected member count", || {
        let running = cluster.nodes.iter().filter(|node| node.is_running());
        let mut counts = running.map(|node| node.replicator_metric("raft_members"));
        counts
            .all(|members| members == Some(count as f64))
            .then_some(())
    });
}

#[test]
fn members_can_be_added_removed_and_readded() {
    let mut cluster = Cluster::new(4).with_elections();
    let addresses: Vec<String> = cluster
        .nodes
        .iter()
        .map(|node| node.address.clone())
        .collect();
    // The first three nodes know only each other.
    cluster.set_peers(&[0, 1, 2]);
    cluster.nodes[..3].iter_mut().for_each(ClusterNode::start);
    cluster.wait_for_leader();
    cluster.create_database_via(0, "d");
    cluster.nodes[3].start();
    cluster.nodes[1].run(&format!("cluster add-node 4 {}", addresses[3]));
    wait_for_members(&cluster, 4);
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);

    // The third node dies, and the remaining replicators restart.
    cluster.nodes[2].kill();
    for index in [0, 1, 3] {
        cluster.nodes[index].kill_replicator();
        cluster.nodes[index].start_replicator();
    }
    cluster.wait_for_leader();
    assert_mentions(
        &cluster.nodes[0].refusal("cluster remove-node 3"),
        &addresses[2],
    );
    cluster.nodes[0].run(&format!("cluster remove-node 3 {}", addresses[2]));
    wait_for_members(&cluster, 3);

    // The removed node may not rejoin while it has its old data. It refuses writes, which would reach no other node.
    cluster.nodes[2].start();
    wait::until("its writes are refused", || {
        let reply = cluster
            .client(2)
            .send("POST", "/write?db=d", &[], "m v=2 2")
            .ok()?;
        (reply.status == 503 && reply.text().contains("was removed")).then_some(())
    });
    cluster.nodes[2].kill();

    // Once its data is deleted, the node can be added again.
    cluster.nodes[2].wipe();
    cluster.nodes[2].start();
    cluster.nodes[0].run(&format!("cluster add-node 3 {}", addresses[2]));
    wait_for_members(&cluster, 4);
    cluster.wait_for_count("SELECT count(v) FROM m", 1);

    let leader = cluster.leader();
    cluster.nodes[leader].run("cluster drain");
    wait::until("another node leads", || {
        (cluster.leader() != leader).then_some(())
    });
}

/// The first node usually starts the first election and becomes the leader. After it is drained, it must not take the
/// leadership back.
#[test]
fn drained_leader_does_not_regain_leadership() {
    let mut cluster = Cluster::new(4).with_elections().start_all();
    cluster.create_database("d");
    for is_last_round in [false, true] {
        let leader = cluster.leader();
        cluster.nodes[leader].run("cluster drain");
        wait::until("another node leads", || {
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
        // A database still reports the last leader for a while after its replicator has stopped. Only the new replicators
        // can apply a change.
        cluster.create_database("restarted");
        cluster.wait_until_settled();
    }
}

#[test]
fn force_new_cluster_recovers_from_last_node() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
    for index in [1, 2] {
        cluster.nodes[index].kill();
    }
    cluster.nodes[0].force_new_cluster();
    cluster.change_schema(0, "", "CREATE DATABASE e");
    // While a former member has its old data, it belongs to another cluster. Once wiped, it can join the new one.
    cluster.nodes[1].start();
    cluster.nodes[1].wait_for_state("excluded");
    assert!(cluster.nodes[0].is_ready());
    cluster.nodes[1].kill();
    for index in [1, 2] {
        cluster.nodes[index].wipe();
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
