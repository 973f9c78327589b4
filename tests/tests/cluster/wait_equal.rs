//! When `cluster status --wait-equal` succeeds, the next node may be stopped.

use process_tests::cluster::{RECOVERY_TIMEOUT, wipe};
use process_tests::{Cluster, wait};

use crate::rolling::{WAIT_EQUAL, restart};
use crate::{assert_mentions, start_with_points};

fn restart_without_raft_log(cluster: &mut Cluster, index: usize) {
    restart(&mut cluster.nodes[index], |node| {
        wipe(node.sandbox.path(), &["replicator/raft"]);
    });
}

#[test]
fn rolling_restart_that_loses_each_raft_log_keeps_a_majority() {
    let mut cluster = start_with_points(Cluster::new(3));
    // The restarted node itself knows least, and another one may remember an old heartbeat.
    for (restarted, asked) in [(0, 0), (1, 2), (2, 2)] {
        cluster.nodes[restarted].run("cluster drain");
        restart_without_raft_log(&mut cluster, restarted);
        assert_mentions(&cluster.nodes[asked].run(WAIT_EQUAL), "is the leader");
    }

    cluster.nodes[0].kill();
    cluster.create_database_via(1, "afterwards");
}

#[test]
fn two_equal_nodes_pass_until_one_cannot_vote_and_no_leader_is_left() {
    let mut cluster = start_with_points(Cluster::new(2));
    cluster.nodes[0].run(WAIT_EQUAL);
    restart_without_raft_log(&mut cluster, 1);

    let cannot_vote = format!("{}: cannot vote until", cluster.nodes[1].address);
    for node in &cluster.nodes {
        let refusal = wait::until("the data is equal", RECOVERY_TIMEOUT, || {
            let refusal = node.refusal("cluster status --wait-equal 0");
            refusal.contains(": equal").then_some(refusal)
        });
        assert_mentions(&refusal, &cannot_vote);

        let replicas = node.client().get("/cluster/replicas?flush=true").json();
        assert_mentions(&replicas["raft"]["problems"].to_string(), "no leader");
    }

    assert_eq!(cluster.nodes[0].voter_count(), 1);
}
