//! Continuous queries and backfills count the points that reach the leader late.

use process_tests::cluster::RECOVERY_TIMEOUT;
use process_tests::{Cluster, wait};

use crate::operator::ledger::now_ns;
use crate::{points, start_with_points};

const TOTAL: &str = "SELECT sum(n) FROM rollup";

/// Returns a cluster, its leader, and a follower whose replicator is down.
fn cluster_with_silent_follower() -> (Cluster, usize, usize) {
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set("continuous_queries", "run_interval", "\"1s\"");
    let mut cluster = start_with_points(cluster);
    let leader = cluster.leader();
    let silent = (leader + 1) % 3;
    cluster.nodes[silent].kill_replicator();
    (cluster, leader, silent)
}

#[test]
fn continuous_query_goes_on_without_a_silent_node_and_counts_its_points_later() {
    for leader_fails in [false, true] {
        let (mut cluster, leader, silent) = cluster_with_silent_follower();
        let select = "SELECT count(v) AS n INTO rollup FROM live GROUP BY time(1s)";
        let create = format!("CREATE CONTINUOUS QUERY q ON d BEGIN {select} END");
        cluster.change_schema(leader, "d", &create);
        // The points lie ahead, so that neither is written after its run.
        let time = now_ns() + 5_000_000_000;
        for index in [leader, silent] {
            let line = format!("live,node={index} v=1 {time}");
            cluster.client(index).write("d", &line);
        }
        wait::until("the run", RECOVERY_TIMEOUT, || {
            let rows = cluster.client(leader).rows("d", TOTAL);
            rows.first().filter(|row| row[1] == 1).map(drop)
        });
        if leader_fails {
            cluster.nodes[leader].kill();
        }
        cluster.nodes[silent].start_replicator();
        if leader_fails {
            wait::until("another leader", RECOVERY_TIMEOUT, || {
                (cluster.leader() != leader).then_some(())
            });
            cluster.nodes[leader].start();
        }
        cluster.wait_for_count(TOTAL, 2);
    }
}

#[test]
fn backfill_without_the_points_of_a_silent_node_is_incomplete_and_names_it() {
    let (mut cluster, leader, silent) = cluster_with_silent_follower();
    cluster.client(silent).write("d", &points(100..200));
    let select = "SELECT count(v) AS n INTO rollup FROM m GROUP BY time(1d)";
    let create = format!("CREATE CONTINUOUS QUERY q ON d BACKFILL BEGIN {select} END");
    cluster.change_schema(leader, "d", &create);
    let wait_for_state = |cluster: &Cluster, state: &str| {
        wait::until(state, RECOVERY_TIMEOUT, || {
            let rows = cluster.client(leader).rows("d", "SHOW BACKFILLS");
            (rows[0][1] == state).then(|| format!("{:?}", rows[0]))
        })
    };
    let row = wait_for_state(&cluster, "incomplete");
    for (index, node) in cluster.nodes.iter().enumerate() {
        assert_eq!(row.contains(&node.address), index == silent, "{row}");
    }
    cluster.nodes[silent].start_replicator();
    cluster.wait_in_sync(leader);
    cluster.change_schema(leader, "d", "BACKFILL CONTINUOUS QUERY q ON d");
    wait_for_state(&cluster, "finished");
    cluster.wait_for_count(TOTAL, 200);
}
