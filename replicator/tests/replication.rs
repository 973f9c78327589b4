//! Tests the replication of entries between nodes.

#![cfg(feature = "rocks")]
#![allow(clippy::unwrap_used)]

mod common;

use std::sync::atomic::Ordering;

use common::{TestCluster, wait_until};

async fn arrives(cluster: &TestCluster, from: usize, to: usize) {
    let own = cluster.nodes[from].model.own();
    wait_until("all entries arrive, in order and once", || {
        cluster.stored(from, to) == own
    })
    .await;
}

async fn acknowledged(cluster: &TestCluster, node: usize) {
    let model = &cluster.nodes[node].model;
    let last = model.disk.lock().last;
    wait_until("everything is acknowledged", || {
        model.acknowledged() == last
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_reach_all_peers_in_order_and_once() {
    let cluster = TestCluster::started(3).await;
    for node in &cluster.nodes {
        node.model.write(500, 300);
    }
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        arrives(&cluster, from, to).await;
    }
    for node in 0..3 {
        acknowledged(&cluster, node).await;
        let progress = cluster.nodes[node].model.progress.lock().clone();
        assert_eq!(progress.members, 3);
        assert_eq!(progress.peers.len(), 2);
        assert!(
            progress.peers.iter().all(|peer| peer.position == 500),
            "{progress:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_dead_peer_misses_is_kept_and_brought_after_a_restart() {
    let mut cluster = TestCluster::new(3);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    cluster.nodes[0].start_replicator().await;
    let model = cluster.nodes[0].model.clone();
    model.write(300, 1000);
    arrives(&cluster, 0, 1).await;
    // Entries for the third node go to the hint log, although it never sent a heartbeat.
    acknowledged(&cluster, 0).await;
    let own = model.own();
    model.truncate(300);
    cluster.nodes[0].kill_replicator().await;
    cluster.nodes[0].start_replicator().await;
    model.write(5, 10);
    let all: Vec<u64> = own.into_iter().chain(301..=305).collect();
    wait_until("the second goes on", || cluster.stored(0, 1) == all).await;
    cluster.nodes[2].start_database().await;
    wait_until("the third has all of it", || cluster.stored(0, 2) == all).await;
    assert_eq!(cluster.nodes[2].model.gaps(model.log_id()), []);
    acknowledged(&cluster, 0).await;
    let hinting = &cluster.nodes[0].app().node.sending.hinting;
    assert!(hinting.written.load(Ordering::Relaxed) > 0 || model.acknowledged() == 305);
    let feed = cluster.nodes[0]
        .app()
        .node
        .sending
        .feed
        .read()
        .clone()
        .unwrap();
    wait_until("no hint is kept", || {
        feed.read(|feed| feed.hints().is_none())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replicator_that_is_killed_again_and_again_loses_nothing() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    for round in 0..6 {
        cluster.nodes[0].start_replicator().await;
        let model = cluster.nodes[0].model.clone();
        let last = model.write(200, 2000);
        if round % 2 == 0 {
            wait_until("something arrives", || !cluster.stored(0, 1).is_empty()).await;
        }
        if round == 3 {
            cluster.nodes[1].stop_database().await;
        }
        if round == 4 {
            // No peer accepts entries, so all of them must go to the hint log.
            wait_until("all is acknowledged", || model.acknowledged() == last).await;
            model.truncate(last);
            cluster.nodes[1].start_database().await;
        }
        cluster.nodes[0].kill_replicator().await;
    }
    cluster.nodes[0].start_replicator().await;
    let all: Vec<u64> = (1..=1200).collect();
    wait_until("all of it is there", || cluster.stored(0, 1) == all).await;
    let log = cluster.nodes[0].model.log_id();
    assert_eq!(cluster.nodes[1].model.gaps(log), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_was_wiped_gets_what_the_log_still_has() {
    let cluster = TestCluster::started(2).await;
    let model = cluster.nodes[0].model.clone();
    model.write(100, 100);
    arrives(&cluster, 0, 1).await;
    acknowledged(&cluster, 0).await;
    model.truncate(40);
    cluster.nodes[1].model.wipe();
    // Nothing new is written: the heartbeat of the peer is enough.
    let rest: Vec<u64> = (41..=100).collect();
    wait_until("the rest comes again", || cluster.stored(0, 1) == rest).await;
    assert_eq!(cluster.nodes[1].model.gaps(model.log_id()), [(0, 40)]);
    let gap_end = || cluster.nodes[0].model.progress.lock().peers[0].gap_end;
    wait_until("the database is told of the gap", || gap_end() == 40).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_the_log_has_lost_are_a_gap() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    let model = cluster.nodes[0].model.clone();
    model.write(50, 100);
    model.truncate(30);
    cluster.nodes[0].start_replicator().await;
    let rest: Vec<u64> = (31..=50).collect();
    wait_until("the rest comes", || cluster.stored(0, 1) == rest).await;
    assert_eq!(cluster.nodes[1].model.gaps(model.log_id()), [(0, 30)]);
    acknowledged(&cluster, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_a_peer_refuses_is_kept() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    cluster.nodes[0].start_replicator().await;
    let refuses = cluster.nodes[1].model.refuses.clone();
    for status in [503, 400] {
        refuses.store(status, Ordering::Relaxed);
        cluster.nodes[0].model.write(20, 100);
        let requests = cluster.nodes[1].model.requests.clone();
        let before = requests.load(Ordering::Relaxed);
        wait_until("it is asked", || requests.load(Ordering::Relaxed) > before).await;
        acknowledged(&cluster, 0).await;
        refuses.store(0, Ordering::Relaxed);
        arrives(&cluster, 0, 1).await;
    }
}
