//! Nodes whose clocks jump or are wrong from the start. The later write must win nevertheless.

use std::time::Duration;

use process_tests::clock::Clock;
use process_tests::cluster::HEAL;
use process_tests::{Cluster, wait};

/// Three nodes, the third of which has its own clock.
fn cluster() -> (Cluster, Clock) {
    let mut cluster = Cluster::new(3);
    let clock = Clock::of(&mut cluster.nodes[2].sandbox);
    (cluster, clock)
}

/// By how many milliseconds the third node's clock is ahead, as seen by the others.
fn ahead_ms(cluster: &Cluster) -> Option<i64> {
    let page = cluster.client(0).get("/cluster/metrics").json();
    let peers = page["peers"].as_array()?.iter();
    let mut third = peers.filter(|peer| peer["addr"] == cluster.nodes[2].address.as_str());
    third.next()?["clock_offset_ms"].as_i64()
}

fn value(cluster: &Cluster, at: usize) -> Option<i64> {
    let rows = cluster.client(at).rows("d", "SELECT v FROM g");
    rows.first()?[1].as_i64()
}

/// Writes a value through the third node, and then another one through the first.
fn check_that_the_later_write_wins(cluster: &Cluster, round: i64) {
    cluster.client(2).write("d", &format!("g v={round}i 1000"));
    wait::until("the value is everywhere", HEAL, || {
        let is_there = |at| value(cluster, at) == Some(round);
        (0..3).all(is_there).then_some(())
    });
    cluster
        .client(0)
        .write("d", &format!("g v={}i 1000", round + 1));
    wait::until("the later value is everywhere", HEAL, || {
        let is_there = |at| value(cluster, at) == Some(round + 1);
        (0..3).all(is_there).then_some(())
    });
}

#[test]
fn a_clock_that_jumps_makes_no_later_write_vanish() {
    let (cluster, clock) = cluster();
    let cluster = cluster.started();
    cluster.create_database("d");
    for (shift, round) in [(3600, 10), (-3600, 20), (0, 30)] {
        clock.set(shift);
        wait::until("the clock has jumped", HEAL, || {
            (ahead_ms(&cluster)?.abs_diff(shift * 1000) < 60_000).then_some(())
        });
        check_that_the_later_write_wins(&cluster, round);
        // The risk is highest right after the jump.
        check_that_the_later_write_wins(&cluster, round + 2);
    }
    cluster.change(2, "d", "DELETE FROM g");
    for at in 0..3 {
        wait::until("the delete holds", HEAL, || {
            value(&cluster, at).is_none().then_some(())
        });
    }
}

#[test]
fn a_node_that_starts_with_a_wrong_clock_makes_none_vanish_either() {
    let (cluster, clock) = cluster();
    let mut cluster = cluster.started();
    cluster.create_database("d");
    for (shift, round) in [(3600, 10), (-3600, 20)] {
        cluster.nodes[2].kill();
        clock.set(shift);
        cluster.nodes[2].start();
        // Immediately, before the node has compared its clock.
        check_that_the_later_write_wins(&cluster, round);
    }
    let limit = Duration::from_secs(20);
    wait::until("the node says that its clock is wrong", limit, || {
        let health = cluster.client(2).get("/health").text();
        health.contains("clock").then_some(())
    });
}
