//! Nodes whose clocks jump or are wrong from the start. The later write must win nevertheless.

use process_tests::clock::FakeClock;
use process_tests::{Cluster, wait};

use crate::assert_mentions;

/// Three nodes, the third of which has its own clock.
fn cluster_with_fake_clock() -> (Cluster, FakeClock) {
    let mut cluster = Cluster::new(3).with_elections();
    let clock = FakeClock::install(&mut cluster.nodes[2].sandbox);
    (cluster, clock)
}

/// How far the third node's clock is ahead in milliseconds, as seen by the first node.
fn clock_offset_ms(cluster: &Cluster) -> Option<i64> {
    let metrics = cluster.client(0).get("/cluster/metrics").json();
    let peers = metrics["peers"].as_array()?.iter();
    let mut third = peers.filter(|peer| peer["addr"] == cluster.nodes[2].address.as_str());
    third.next()?["clock_offset_ms"].as_i64()
}

fn read_value(cluster: &Cluster, index: usize) -> Option<i64> {
    let rows = cluster.client(index).rows("d", "SELECT v FROM g");
    rows.first()?[1].as_i64()
}

/// Writes a value through the third node, and then another one through the first.
fn assert_later_write_wins(cluster: &Cluster, round: i64) {
    cluster.client(2).write("d", &format!("g v={round}i 1000"));
    wait::until("the value is everywhere", || {
        let has_value = |index| read_value(cluster, index) == Some(round);
        (0..3).all(has_value).then_some(())
    });
    cluster
        .client(0)
        .write("d", &format!("g v={}i 1000", round + 1));
    wait::until("the later value is everywhere", || {
        let has_value = |index| read_value(cluster, index) == Some(round + 1);
        (0..3).all(has_value).then_some(())
    });
}

#[test]
fn later_write_wins_after_clock_jump() {
    let (cluster, clock) = cluster_with_fake_clock();
    let cluster = cluster.start_all();
    cluster.create_database("d");
    for (shift, round) in [(3600, 10), (-3600, 20), (0, 30)] {
        clock.set(shift);
        wait::until("the clock has jumped", || {
            (clock_offset_ms(&cluster)?.abs_diff(shift * 1000) < 60_000).then_some(())
        });
        assert_later_write_wins(&cluster, round);
        // Repeat the check, because ordering errors are most likely right after the jump.
        assert_later_write_wins(&cluster, round + 2);
    }
    cluster.change_schema(2, "d", "DELETE FROM g");
    for index in 0..3 {
        wait::until("the delete is applied", || {
            read_value(&cluster, index).is_none().then_some(())
        });
    }
}

#[test]
fn later_write_wins_after_start_with_skewed_clock() {
    let (cluster, clock) = cluster_with_fake_clock();
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    for (shift, round) in [(3600, 10), (-3600, 20)] {
        cluster.nodes[2].kill();
        clock.set(shift);
        cluster.nodes[2].start();
        // Write immediately, before the node has compared its clock with its peers.
        assert_later_write_wins(&cluster, round);
    }
    wait::eventually(|| {
        assert_mentions(&cluster.client(2).get("/health").text(), "clock");
    });
}
