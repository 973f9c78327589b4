//! A schema change that affects writes waits for every connected node, and a refused one stays refused.

use std::time::{Duration, UNIX_EPOCH};

use process_tests::{Cluster, wait};
use serde_json::Value;

use crate::{COUNT, assert_mentions, points, start_with_points};

/// Runs a drop while a follower's database is frozen, and checks that the drop waited for that follower.
fn assert_drop_waits_for_frozen_follower(cluster: &Cluster) {
    let leader = cluster.leader();
    let follower = &cluster.nodes[(leader + 1) % 3];
    cluster.client(leader).run("CREATE DATABASE d");
    let database = follower.database.as_ref().unwrap();
    database.frozen(|| cluster.client(leader).run("DROP DATABASE d"));
    let log = cluster.nodes[leader].sandbox.log();
    let mut warnings = log.lines().filter(|line| line.contains("not applied"));
    assert!(
        warnings.any(|line| line.contains(&follower.address)),
        "{log}"
    );
}

#[test]
fn drop_right_after_bootstrap_waits_for_all_members() {
    let cluster = Cluster::new(3);
    assert_drop_waits_for_frozen_follower(&cluster.start_unsettled());
}

#[test]
fn drop_waits_for_members_between_rare_heartbeats() {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "30");
    let cluster = cluster.start_all();
    let leader = cluster.client(cluster.leader());
    wait::until("the peers' heartbeats are 6 s old", || {
        let now = UNIX_EPOCH.elapsed().unwrap();
        let is_old = |node: &Value| {
            Duration::from_millis(node["last_heartbeat"].as_u64().unwrap()) + Duration::from_secs(6)
                < now
        };
        let response = leader.get("/cluster/nodes").json();
        let nodes = response["nodes"].as_array()?;
        let mut peers = nodes.iter().filter(|node| node["self"] != true);
        peers.all(is_old).then_some(())
    });
    assert_drop_waits_for_frozen_follower(&cluster);
}

#[test]
fn change_that_the_cluster_rejects_has_the_code_of_its_reason_on_every_node() {
    let cluster = Cluster::start(3);
    cluster.client(cluster.leader()).run("CREATE DATABASE d");
    for node in 0..3 {
        for (statement, code) in [
            ("CREATE DATABASE d WITH NAME year", "policy_conflict"),
            (
                "CREATE RETENTION POLICY autogen ON d DURATION 1d REPLICATION 1",
                "already_exists",
            ),
            (
                "CREATE RETENTION POLICY p ON missing DURATION 1d REPLICATION 1",
                "other",
            ),
        ] {
            let reply = cluster.client(node).try_query("", statement).unwrap();
            assert_eq!(reply.header("X-Hyperbytedb-Code"), code, "{}", reply.text());
        }
    }
}

#[test]
fn drop_that_a_leader_refuses_without_a_majority_is_not_applied_when_the_peer_returns() {
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    let leader = cluster.leader();
    let peer = 1 - leader;
    cluster.nodes[peer].kill();

    let reply = cluster
        .client(leader)
        .try_query("", "DROP DATABASE d")
        .unwrap();
    assert_eq!(reply.status, 503);
    assert_mentions(&reply.text(), "the change was not made");
    cluster.client(leader).write("d", &points(100..150));

    cluster.nodes[peer].start();
    cluster.create_database("later");
    cluster.wait_for_count(COUNT, 150);
}

#[test]
fn change_has_an_unknown_outcome_with_a_frozen_replicator_but_not_with_a_stopped_one() {
    let mut cluster = Cluster::new(1).with_elections().start_all();
    cluster.create_database("d");
    let try_drop = |cluster: &Cluster| {
        let reply = cluster.client(0).try_query("", "DROP DATABASE d").unwrap();
        assert_eq!(reply.status, 503);
        reply.text()
    };

    cluster.nodes[0].signal_replicator("STOP");
    assert_mentions(&try_drop(&cluster), "outcome unknown");

    cluster.nodes[0].kill_replicator();
    wait::eventually(|| {
        let refusal = try_drop(&cluster);
        assert_mentions(&refusal, "start hyperbytedb-replicator");
        assert!(!refusal.contains("outcome unknown"), "{refusal}");
    });
}
