//! When `cluster status --wait-equal` succeeds, the next node may be stopped. It flushes only what it must.

use process_tests::cluster::wipe;
use process_tests::{Cluster, WriterPool, wait};

use crate::rolling::{WAIT_EQUAL, restart};
use crate::{COUNT, assert_mentions, metric, points, start_with_points};

fn restart_without_raft_log(cluster: &mut Cluster, index: usize) {
    restart(&mut cluster.nodes[index], |node| {
        wipe(node.sandbox.path(), &["replicator/raft"]);
    });
}

#[test]
fn rolling_restart_that_loses_each_raft_log_keeps_a_majority() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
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
    let mut cluster = start_with_points(Cluster::new(2).with_elections());
    cluster.nodes[0].run(WAIT_EQUAL);
    restart_without_raft_log(&mut cluster, 1);

    let cannot_vote = format!("{}: cannot vote until", cluster.nodes[1].address);
    for node in &cluster.nodes {
        let refusal = wait::until("the data is equal", || {
            let refusal = node.refusal("cluster status --wait-equal 0");
            refusal.contains(": equal").then_some(refusal)
        });
        assert_mentions(&refusal, &cannot_vote);

        let replicas = node.client().get("/cluster/replicas?flush=true").json();
        assert_mentions(&replicas["raft"]["problems"].to_string(), "no leader");
    }

    assert_eq!(cluster.nodes[0].voter_count(), 1);
}

fn start_without_timed_flushes(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("flush", "interval_secs", "3600");
    let cluster = start_with_points(cluster);
    cluster.nodes[0].run(WAIT_EQUAL);
    cluster
}

fn count_flushes(cluster: &Cluster) -> [u64; 2] {
    [0, 1].map(|index| metric(&cluster.nodes[index], "flush_runs_total") as u64)
}

#[test]
fn waiting_for_a_silent_node_flushes_and_compares_the_others_only_at_the_timeout() {
    let mut cluster = start_without_timed_flushes(3);
    cluster.nodes[2].kill();
    let before = count_flushes(&cluster);
    let writers = WriterPool::start(1, &cluster.urls()[..1], "d", |_, number| {
        format!("live v={number} {number}")
    });

    let refusal = cluster.nodes[0].refusal("cluster status --wait-equal 5");

    assert!(!writers.stop().acknowledged.is_empty());
    let is_compared =
        |node: usize| !refusal.contains(&format!("{}: not compared", cluster.nodes[node].address));
    assert!(is_compared(1) && !is_compared(2), "{refusal}");
    // A write that is under way makes the nodes differ, which costs a second flush.
    let flushes = count_flushes(&cluster)[0] - before[0];
    assert!((1..=3).contains(&flushes), "{flushes} flushes");
}

#[test]
fn repeated_comparison_flushes_later_writes_only_if_they_overwrite_compared_ones() {
    let cluster = start_without_timed_flushes(2);
    let compare = |as_of: &str| {
        wait::eventually(|| {
            let target = format!("/cluster/replicas?flush=true&will_repeat=true&as_of={as_of}");
            let replicas = cluster.client(0).get(&target).json();
            assert_eq!(replicas["peers"][0]["state"], "equal");
            assert_ne!(replicas["as_of"], "0");
            replicas["as_of"].as_str().unwrap().to_string()
        })
    };
    let moment = compare("0");
    let before = count_flushes(&cluster);

    cluster.client(0).write("d", &points(90..110));
    cluster.wait_for_count(COUNT, 110);
    compare(&moment);
    assert_eq!(count_flushes(&cluster), before);

    cluster.client(0).flush();
    compare(&moment);
    assert_eq!(count_flushes(&cluster)[1], before[1] + 1);

    // A last round does not back off.
    cluster.client(0).write("d", &points(80..120));
    cluster.wait_for_count(COUNT, 120);
    cluster.client(0).flush();
    let target = format!("/cluster/replicas?flush=true&as_of={moment}");
    assert_eq!(
        cluster.client(0).get(&target).json()["peers"][0]["state"],
        "equal"
    );
}
