//! Removes nodes in every condition, and brings them back.

use process_tests::{Cluster, Prometheus, wait};

use crate::{COUNT, assert_mentions, points, start_with_points};

#[test]
fn removal_waits_for_the_writes_that_only_the_departing_node_has() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    let prometheus = Prometheus::with_alerts(&cluster);
    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", &points(100..200));
    let refusal = cluster.nodes[0].refusal("cluster remove-node 3");
    assert_mentions(&refusal, "start its replicator");

    cluster.nodes[2].start_replicator();
    wait::until("the removal", || {
        let output = cluster.nodes[0].command("cluster remove-node 3").output();
        output.unwrap().status.success().then_some(())
    });
    for index in [0, 1] {
        assert_eq!(cluster.client(index).rows("d", COUNT)[0][1], 200);
    }
    let removed = &cluster.nodes[2];
    assert!(!removed.is_ready());
    assert_eq!(
        removed.client().try_write("d", "m v=1").unwrap().status,
        503
    );
    assert_eq!(removed.client().try_query("d", COUNT).unwrap().status, 503);
    removed.wait_for_state("removed");
    prometheus.wait_for_alert("NodeNotMember");
    cluster.nodes[2].kill();
    cluster.nodes[2].start_database();
    assert_eq!(cluster.nodes[2].member_state(), "removed");
}

#[test]
fn two_nodes_shrink_to_one_whichever_leads_and_whichever_is_asked() {
    for (removes_leader, asks_itself) in [(false, false), (true, false), (true, true)] {
        let mut cluster = start_with_points(Cluster::new(2).with_elections());
        let departing = cluster.leader() ^ usize::from(!removes_leader);
        let remaining = 1 - departing;
        cluster.client(departing).write("d", &points(100..200));
        let asked = &cluster.nodes[if asks_itself { departing } else { remaining }];
        asked.run(&format!("cluster remove-node {}", departing + 1));
        cluster.nodes[departing].wipe();
        cluster.create_database_via(remaining, "e");
        assert_eq!(cluster.client(remaining).rows("d", COUNT)[0][1], 200);
        let last = format!("cluster remove-node {}", remaining + 1);
        assert_mentions(&cluster.nodes[remaining].refusal(&last), "last voter");
    }
}

#[test]
fn only_complete_node_is_not_removed_before_the_new_nodes_have_its_points() {
    const DAYS: u64 = 40;
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set_peers(&[0]);
    cluster.nodes[0].start();
    cluster.create_database_via(0, "d");
    for day in 0..DAYS {
        let start = day * 86_400_000_000_000;
        cluster.client(0).write("d", &points(start..start + 20_000));
    }
    cluster.nodes[0].run("compact --wait");
    for index in [1, 2] {
        cluster.nodes[index].start();
        let address = &cluster.nodes[index].address;
        cluster.nodes[0].run(&format!("cluster add-node {} {address}", index + 1));
    }
    wait::until("the removal", || {
        let output = cluster.nodes[0].command("cluster remove-node 1").output();
        output.unwrap().status.success().then_some(())
    });
    cluster.nodes[0].wipe();
    cluster.wait_for_count(COUNT, DAYS * 20_000);
}

#[test]
fn node_that_is_gone_is_removed_with_a_warning_and_its_points_can_be_recovered() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", &points(100..200));
    cluster.nodes[2].kill();
    let output = cluster.nodes[0].run("cluster remove-node 3");
    assert_mentions(&output, "may be lost");

    cluster.nodes[2].start();
    cluster.nodes[2].wait_for_state("removed");
    let add = format!("cluster add-node 3 {}", cluster.nodes[2].address);
    assert_mentions(
        &cluster.nodes[0].refusal(&add),
        "hyperbytedb restore --merge",
    );
    let merge = cluster.nodes[2].move_data_aside();
    cluster.nodes[2].start();
    cluster.nodes[0].run(&add);
    cluster.wait_for_voters();
    cluster.nodes[0].run(&merge);
    cluster.wait_for_count(COUNT, 200);
}

#[test]
fn mistyped_address_or_id_never_removes_a_member() {
    let mut cluster = Cluster::new(3).with_elections();
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let mut cluster = start_with_points(cluster);
    // Its replicator is found through its database, so that nobody dials the default port.
    let mut stranger = Cluster::new(1).with_elections();
    stranger.nodes[0].start_database();
    let (typo, address) = (&stranger.nodes[0].address, cluster.nodes[2].address.clone());
    cluster.nodes[2].kill();
    let refusal = cluster.nodes[0].refusal(&format!("cluster add-node 5 {address}"));
    assert_mentions(&refusal, "the address of node 3");
    cluster.nodes[0].run(&format!("cluster add-node 3 {typo}"));
    cluster.nodes[2].start();
    for node in &cluster.nodes {
        wait::until("its replicator is known", || {
            let nodes = node.client().get("/cluster/nodes").text();
            nodes
                .contains(&stranger.nodes[0].replicator_address)
                .then_some(())
        });
    }
    let typo = typo.clone();
    stranger.nodes[0].kill();

    let refusal = cluster.nodes[0].refusal(&format!("cluster remove-node 2 {typo}"));
    assert_mentions(&refusal, "no node with node_id 2");
    let output = cluster.nodes[0].run(&format!("cluster remove-node 3 {typo}"));
    assert_mentions(&output, &format!("node 3 is a member at {address}"));
    cluster.client(2).write("d", &points(100..200));
    cluster.wait_for_count(COUNT, 200);
    cluster.wait_for_voters();
}
