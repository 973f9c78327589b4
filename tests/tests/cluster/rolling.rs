//! Restarts or upgrades one node at a time, while clients write.

use std::path::PathBuf;

use process_tests::cluster::ClusterNode;
use process_tests::{Cluster, Prometheus, WriterPool, wait};

use crate::costs::{add_second_node, assert_same_history, start_with_history};
use crate::{COUNT, assert_mentions, start_with_points};

pub const WAIT_EQUAL: &str = "cluster status --wait-equal 60";

/// Each round has its own measurement. Points that are being overwritten differ between nodes at every moment, and
/// those of an earlier round would hide a loss.
fn start_writers(cluster: &Cluster, round: usize) -> WriterPool {
    WriterPool::start(2, &cluster.urls(), "d", move |_, number| {
        format!("live{round} v={number}i {number}")
    })
}

fn stop_writers_and_check(writers: WriterPool, cluster: &Cluster, round: usize) {
    let acknowledged = writers.stop().acknowledged;
    cluster.nodes[0].run(WAIT_EQUAL);
    cluster.assert_contains("d", &format!("SELECT v FROM live{round}"), &acknowledged);
}

pub fn restart(node: &mut ClusterNode, change: impl FnOnce(&mut ClusterNode)) {
    node.database.take().unwrap().stop();
    node.kill();
    change(node);
    node.start();
}

#[test]
fn wait_equal_succeeds_under_writes_unless_a_node_holds_some_back() {
    let mut cluster = start_with_points(Cluster::new(3).with_elections());
    let writers = start_writers(&cluster, 0);
    for node in &mut cluster.nodes {
        restart(node, |_| {});
        node.run(WAIT_EQUAL);
    }
    cluster.nodes[2].kill_replicator();
    cluster.client(2).write("d", "held v=1 1");
    let refusal = cluster.nodes[0].refusal("cluster status --wait-equal 1");
    assert_mentions(&refusal, &cluster.nodes[2].address);
    cluster.nodes[2].start_replicator();
    stop_writers_and_check(writers, &cluster, 0);
}

#[test]
fn status_names_a_wrong_secret() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("cluster", "secret", "\"old\"");
    let mut cluster = start_with_points(cluster);
    restart(&mut cluster.nodes[1], |node| {
        node.sandbox.set("cluster", "secret", "\"new\"");
    });
    Prometheus::with_alerts(&cluster).wait_for_alert("PeerRejected");
    for node in &cluster.nodes {
        wait::eventually(|| {
            assert_mentions(&node.run("cluster status"), "cluster.secret");
        });
    }
    let refusal = cluster.nodes[1].refusal("cluster status --wait-equal 1");
    assert_mentions(&refusal, "cluster.secret");
}

fn earlier_build() -> PathBuf {
    let directory = std::env::var_os("EARLIER_BUILD");
    directory
        .expect("set EARLIER_BUILD (docs/internals/testing.md)")
        .into()
}

#[test]
#[ignore = "needs another build: make rolling"]
fn new_node_syncs_from_the_other_version_in_both_directions() {
    for builds in [[Some(earlier_build()), None], [None, Some(earlier_build())]] {
        let mut cluster = start_with_history(builds);
        cluster.change_schema(0, "d", "DELETE FROM m WHERE host = 'h7'");

        add_second_node(&mut cluster);

        assert_same_history(&cluster);
        let rows = cluster.nodes[1].replicator_metric("agreement_rows_total");
        assert!(rows > Some(50_000.0), "the sync has fetched {rows:?} rows");
        for node in &cluster.nodes {
            node.client().write("d", "unflushed v=1");
            node.run(WAIT_EQUAL);
        }
    }
}

#[test]
#[ignore = "needs another build: make rolling"]
fn upgrade_and_rollback_under_writes_lose_nothing() {
    let earlier = Some(earlier_build());
    let mut cluster = Cluster::new(3).with_elections();
    for node in &mut cluster.nodes {
        node.sandbox.other_build.clone_from(&earlier);
    }
    let mut cluster = start_with_points(cluster);
    let mut remaining = 100;
    // The last round shows that the rollback has left nothing behind that a later upgrade trips over.
    for (round, build) in [None, earlier, None].into_iter().enumerate() {
        let writers = start_writers(&cluster, round);
        for index in 0..3 {
            cluster.nodes[index].run("cluster drain");
            restart(&mut cluster.nodes[index], |node| {
                node.sandbox.other_build.clone_from(&build);
            });
            cluster.nodes[index].run(WAIT_EQUAL);
            for asked in 0..3 {
                remaining -= 1;
                cluster.change_schema(
                    asked,
                    "d",
                    &format!("DELETE FROM m WHERE time = {remaining}"),
                );
                cluster.wait_for_count(COUNT, remaining);
            }
        }
        stop_writers_and_check(writers, &cluster, round);
    }
}
