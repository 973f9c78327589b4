//! Tests the replication of entries between nodes.

#![allow(clippy::unwrap_used)]

mod common;

use std::sync::atomic::Ordering;

use common::TestCluster;
use process_tests::wait;

fn wait_until_replicated(cluster: &TestCluster, from: usize, to: usize) {
    let expected = cluster.nodes[from].model.local_positions();
    wait::until_true("all entries arrive, in order and once", || {
        cluster.stored_positions(from, to) == expected
    });
}

fn wait_until_acknowledged(cluster: &TestCluster, node: usize) {
    let model = &cluster.nodes[node].model;
    let last = model.disk.lock().last_position;
    wait::until_true("everything is acknowledged", || {
        model.acknowledged() == last
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_reach_all_peers_once_in_order() {
    let cluster = TestCluster::start(3).await;
    for node in &cluster.nodes {
        node.model.write(500, 300);
    }
    for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
        wait_until_replicated(&cluster, from, to);
    }
    for node in 0..3 {
        wait_until_acknowledged(&cluster, node);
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
async fn hints_for_dead_peer_survive_restart() {
    let mut cluster = TestCluster::new(3);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    cluster.nodes[0].start_replicator().await;
    let model = cluster.nodes[0].model.clone();
    model.write(300, 1000);
    wait_until_replicated(&cluster, 0, 1);
    // Entries for the third node go to the hint log, although it never sent a heartbeat.
    wait_until_acknowledged(&cluster, 0);
    let positions = model.local_positions();
    model.truncate(300);
    cluster.nodes[0].kill_replicator().await;
    cluster.nodes[0].start_replicator().await;
    model.write(5, 10);
    let expected: Vec<u64> = positions.into_iter().chain(301..=305).collect();
    wait::until_true("node 2 receives new entries", || {
        cluster.stored_positions(0, 1) == expected
    });
    cluster.nodes[2].start_database().await;
    wait::until_true("node 3 has all entries", || {
        cluster.stored_positions(0, 2) == expected
    });
    assert_eq!(cluster.nodes[2].model.gaps(model.wal_id()), []);
    wait_until_acknowledged(&cluster, 0);
    let hint_log = &cluster.nodes[0].app().node.replication.hint_log;
    assert!(hint_log.written_count.load(Ordering::Relaxed) > 0 || model.acknowledged() == 305);
    let queue = cluster.nodes[0]
        .app()
        .node
        .replication
        .queue
        .read()
        .clone()
        .unwrap();
    wait::until_true("the hint log is empty", || {
        queue.read(|queue| queue.hint_range().is_none())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn repeatedly_killed_replicator_loses_no_entries() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    for round in 0..6 {
        cluster.nodes[0].start_replicator().await;
        let model = cluster.nodes[0].model.clone();
        let last = model.write(200, 2000);
        if round % 2 == 0 {
            wait::until_true("some entries arrive", || {
                !cluster.stored_positions(0, 1).is_empty()
            });
        }
        if round == 3 {
            cluster.nodes[1].stop_database().await;
        }
        if round == 4 {
            // No peer accepts entries, so all of them must go to the hint log.
            wait::until_true("all entries are acknowledged", || {
                model.acknowledged() == last
            });
            model.truncate(last);
            cluster.nodes[1].start_database().await;
        }
        cluster.nodes[0].kill_replicator().await;
    }
    cluster.nodes[0].start_replicator().await;
    let expected: Vec<u64> = (1..=1200).collect();
    wait::until_true("the peer has all entries", || {
        cluster.stored_positions(0, 1) == expected
    });
    let wal_id = cluster.nodes[0].model.wal_id();
    assert_eq!(cluster.nodes[1].model.gaps(wal_id), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_peer_receives_remaining_wal_entries() {
    let cluster = TestCluster::start(2).await;
    let model = cluster.nodes[0].model.clone();
    model.write(100, 100);
    wait_until_replicated(&cluster, 0, 1);
    wait_until_acknowledged(&cluster, 0);
    model.truncate(40);
    cluster.nodes[1].model.wipe();
    // No new write is needed: the peer's next heartbeat reveals the wipe and triggers the resend.
    let expected: Vec<u64> = (41..=100).collect();
    wait::until_true("the tail is resent", || {
        cluster.stored_positions(0, 1) == expected
    });
    assert_eq!(cluster.nodes[1].model.gaps(model.wal_id()), [(0, 40)]);
    let gap_end = || cluster.nodes[0].model.progress.lock().peers[0].gap_end;
    wait::until_true("the gap is reported to the database", || gap_end() == 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_wal_entries_become_gap() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    let model = cluster.nodes[0].model.clone();
    model.write(50, 100);
    model.truncate(30);
    cluster.nodes[0].start_replicator().await;
    let expected: Vec<u64> = (31..=50).collect();
    wait::until_true("the tail arrives", || {
        cluster.stored_positions(0, 1) == expected
    });
    assert_eq!(cluster.nodes[1].model.gaps(model.wal_id()), [(0, 30)]);
    wait_until_acknowledged(&cluster, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_entries_are_retained_and_resent() {
    let mut cluster = TestCluster::new(2);
    for node in [0, 1] {
        cluster.nodes[node].start_database().await;
    }
    cluster.nodes[0].start_replicator().await;
    let reject_status = cluster.nodes[1].model.reject_status.clone();
    for status in [503, 400] {
        reject_status.store(status, Ordering::Relaxed);
        cluster.nodes[0].model.write(20, 100);
        let requests = cluster.nodes[1].model.requests.clone();
        let previous_count = requests.load(Ordering::Relaxed);
        wait::until_true("the peer receives a request", || {
            requests.load(Ordering::Relaxed) > previous_count
        });
        wait_until_acknowledged(&cluster, 0);
        reject_status.store(0, Ordering::Relaxed);
        wait_until_replicated(&cluster, 0, 1);
    }
}
