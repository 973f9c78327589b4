//! `--force-new-cluster` beside the other nodes of the old cluster.

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, wait};

use crate::{COUNT, assert_mentions, points, start_with_points};

fn start(count: usize) -> Cluster {
    let mut cluster = Cluster::on_own_addresses(count).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    start_with_points(cluster)
}

#[track_caller]
fn assert_serves(node: &ClusterNode, count: u64) {
    node.wait_for_state("member");
    assert_eq!(node.client().rows("d", COUNT)[0][1], count);
}

#[test]
fn member_goes_on_alone_beside_a_healthy_majority_only_after_its_removal() {
    let mut cluster = start(3);
    // The others have no leader at first.
    let leaver = cluster.leader();
    let removal = format!("cluster remove-node {}", leaver + 1);
    let node = &mut cluster.nodes[leaver];
    node.kill();
    node.run_standalone(|node| {
        node.client().write("d", &points(100..150));
        let reply = node.client().try_query("", "CREATE DATABASE e").unwrap();
        assert_mentions(&reply.text(), "cluster remove-node");
    });

    node.sandbox.set("cluster", "peers", "\"\"");
    node.start_database();
    let refusal = node.refusal_of_new_cluster();
    assert_mentions(&refusal, &removal);
    assert_mentions(&refusal, "stop their replicators");

    node.start_replicator();
    cluster.wait_until_settled();
    cluster.nodes[leaver].run(&removal);
    cluster.nodes[leaver].force_new_cluster();
    cluster.create_database_via(leaver, "alone");
    cluster.create_database_via((leaver + 1) % 3, "together");
    for node in &cluster.nodes {
        assert_serves(node, 150);
    }
    wait::eventually(|| {
        assert_eq!(cluster.nodes[leaver].problems(), [""; 0]);
    });
}

#[test]
fn removed_node_founds_no_cluster_until_every_member_knows_of_its_removal() {
    let mut cluster = Cluster::on_own_addresses(4);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    cluster.wait_until_settled();
    // Neither of the two leads, so that the removal needs no election.
    let leader = cluster.leader();
    let leaver = (leader + 1) % 4;
    let uninformed = (leader + 2) % 4;

    // The removal passes over a silent member, and a replicator learns of it only through its database.
    cluster.nodes[uninformed].signal_replicator("STOP");
    cluster.nodes[uninformed].kill_database();
    wait::until("the member counts as silent", || {
        let is_up = cluster.nodes[leaver].peer_metric("up", &cluster.nodes[uninformed]);
        (is_up == Some(0.0)).then_some(())
    });
    let removal = format!("cluster remove-node {}", leaver + 1);
    cluster.nodes[leaver].run(&removal);
    cluster.nodes[uninformed].signal_replicator("CONT");

    cluster.nodes[leaver].kill_replicator();
    cluster.nodes[leaver]
        .sandbox
        .set("cluster", "peers", "\"\"");
    let refusal = cluster.nodes[leaver].refusal_of_new_cluster();
    assert_mentions(&refusal, "only some members know");
    assert_mentions(&refusal, &cluster.nodes[uninformed].address);

    cluster.nodes[uninformed].start_database();
    cluster.wait_in_sync(uninformed);
    cluster.nodes[leaver].force_new_cluster();
    cluster.create_database_via(leaver, "alone");
    cluster.create_database_via(uninformed, "together");
    for node in &cluster.nodes {
        assert_serves(node, 100);
    }
}

#[test]
fn member_with_another_secret_founds_no_cluster_beside_a_running_replicator() {
    let mut cluster = Cluster::on_own_addresses(2).with_elections();
    cluster.set("cluster", "secret", "\"shared\"");
    let mut cluster = cluster.start_all();
    let node = &mut cluster.nodes[1];
    node.kill();
    node.sandbox.set("cluster", "secret", "\"mistyped\"");
    node.start_database();

    assert_mentions(&node.refusal_of_new_cluster(), "stop that replicator");

    cluster.nodes[0].kill_replicator();
    cluster.nodes[1].force_new_cluster();
    cluster.create_database_via(1, "rebuilt");
}

#[test]
fn emptied_node_founds_no_cluster_beside_the_peer_that_has_the_data() {
    let mut cluster = start(2);
    cluster.nodes[1].wipe();
    cluster.nodes[1].start_database();

    let refusal = cluster.nodes[1].refusal_of_new_cluster();
    assert_mentions(&refusal, &cluster.nodes[0].address);
    assert_mentions(
        &refusal,
        "run this command on the node with the newest data",
    );

    cluster.nodes[1].start_replicator();
    cluster.nodes[0].force_new_cluster();
    cluster.wait_for_count(COUNT, 100);
}

#[test]
fn cluster_of_two_is_rebuilt_beside_its_leader_which_has_just_lost_its_majority() {
    let mut cluster = start(2);
    let leader = cluster.leader();

    cluster.nodes[1 - leader].force_new_cluster();

    cluster.nodes[leader].wait_for_state("excluded");
    assert_serves(&cluster.nodes[1 - leader], 100);

    // The manual's last step, for a node that will not return.
    cluster.nodes[leader].kill();
    let survivor = &cluster.nodes[1 - leader];
    let address = &cluster.nodes[leader].address;
    survivor.run(&format!("cluster remove-node {} {address}", leader + 1));
    wait::eventually(|| {
        assert_eq!(survivor.problems(), [""; 0]);
    });
}

#[test]
fn cluster_that_was_rebuilt_twice_does_not_yield_to_its_first_members() {
    let mut cluster = start(3);
    cluster.nodes[1..]
        .iter_mut()
        .for_each(ClusterNode::kill_replicator);
    for name in ["first", "second"] {
        cluster.nodes[0].force_new_cluster();
        cluster.create_database_via(0, name);
    }
    cluster.client(0).write("d", &points(100..150));

    // The old members are two when they meet the rebuilt node.
    cluster.nodes[0].kill_replicator();
    cluster.nodes[1..]
        .iter_mut()
        .for_each(ClusterNode::start_replicator);
    cluster.create_database_via(1, "old");
    cluster.nodes[0].start_replicator();

    cluster.nodes[1].wait_for_state("excluded");
    cluster.nodes[2].wait_for_state("excluded");
    assert_serves(&cluster.nodes[0], 150);
}
