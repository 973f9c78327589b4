//! Starts the nodes of a cluster in any order, restarts them one after another, and deletes the data of their
//! replicators.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use process_tests::cluster::HEAL;
use process_tests::node::quoted;
use process_tests::{Client, Cluster, setting, wait};

fn has_rows(count: u64) -> impl Fn(&serde_json::Value) -> bool {
    move |answer| answer["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
}

/// The delay before the last node starts: `CLUSTER_PAUSE` seconds, or as soon as they have a leader.
fn pause() -> Duration {
    Duration::from_secs(setting::number("CLUSTER_PAUSE", 0))
}

#[test]
fn nodes_start_in_any_order_and_one_may_be_late() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let mut cluster = Cluster::new(3);
        let [first, second, last] = order;
        // The replicator may start before or after its database.
        cluster.nodes[first].start_replicator();
        cluster.nodes[first].start_database();
        cluster.nodes[second].start();
        cluster.wait_for_leader();
        cluster.create_database_at(first, "d");
        cluster.client(second).write("d", "m v=1 1");
        thread::sleep(pause());
        cluster.nodes[last].start();
        cluster.client(first).write("d", "m v=2 2");
        cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
        cluster.change(last, "", "CREATE DATABASE e");
        cluster.client(last).write("e", "m v=1 1");
        cluster.wait_alike("e", "SELECT count(v) FROM m", has_rows(1));
    }
}

#[test]
fn nodes_with_other_lists_of_peers_found_nothing_and_say_so() {
    let mut cluster = Cluster::new(3);
    // The second node knows only itself and the first.
    let first = format!("\"{}\"", cluster.nodes[0].address);
    cluster.nodes[1].sandbox.set("cluster", "peers", &first);
    for at in [0, 1] {
        cluster.nodes[at].start();
    }
    wait::until("the logs tell the difference", HEAL, || {
        let log = cluster.nodes[0].replicator_log();
        let missing = &cluster.nodes[2].address;
        let mut lines = log.lines();
        lines
            .any(|line| line.contains("peers") && line.contains(missing.as_str()))
            .then_some(())
    });
    assert_eq!(cluster.nodes[0].leader(), None);
    // With the corrected configuration, they found the cluster.
    let others = format!(
        "\"{}, {}\"",
        cluster.nodes[0].address, cluster.nodes[2].address
    );
    cluster.nodes[1].kill();
    cluster.nodes[1].sandbox.set("cluster", "peers", &others);
    cluster.nodes[1].start();
    cluster.wait_for_leader();
}

#[test]
fn a_replicator_that_never_finds_its_database_says_where_it_looks() {
    let mut cluster = Cluster::new(2);
    let node = &mut cluster.nodes[0];
    node.start_database();
    let elsewhere = node.sandbox.path().join("elsewhere");
    node.sandbox
        .set("cluster", "socket_dir", &quoted(&elsewhere));
    node.start_replicator();
    let socket = elsewhere.join("database.sock").display().to_string();
    wait::until("the log names the place", HEAL, || {
        node.replicator_log().contains(&socket).then_some(())
    });
}

#[test]
fn lost_logs_of_raft_are_told_with_their_remedy() {
    let mut cluster = Cluster::start(2);
    cluster.create_database("d");
    let lose = |cluster: &mut Cluster, at: usize| {
        let node = &mut cluster.nodes[at];
        node.kill_replicator();
        fs::remove_dir_all(node.sandbox.path().join("replicator")).unwrap();
    };
    // The remaining node is not a majority.
    lose(&mut cluster, 1);
    cluster.nodes[1].start_replicator();
    wait::until("the answer names the remedy", HEAL, || {
        let reply = cluster.client(0).try_query("", "CREATE DATABASE e").ok()?;
        reply.text().contains("--force-new-cluster").then_some(())
    });
    for at in [0, 1] {
        lose(&mut cluster, at);
    }
    for node in &mut cluster.nodes {
        node.start_replicator();
    }
    wait::until("the logs name it", HEAL, || {
        let mut nodes = cluster.nodes.iter();
        let is_told = nodes.all(|node| node.replicator_log().contains("has lost its Raft log"));
        is_told.then_some(())
    });
}

#[test]
fn a_replicator_that_lost_its_disk_is_a_new_member() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    let lost = cluster.leader();
    cluster.nodes[lost].kill_replicator();
    cluster.client(lost).write("d", "m v=1 1");
    let directory = cluster.nodes[lost].sandbox.path().join("replicator");
    fs::remove_dir_all(directory).unwrap();
    cluster.nodes[lost].start_replicator();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
    cluster.change(lost, "", "CREATE DATABASE e");
    // The node must replace its former self in the cluster. Until then, two of three members are missing if another one
    // dies.
    let third = &cluster.nodes[(lost + 2) % 3].replicator_address;
    let third = Client::new(&format!("http://{third}"));
    wait::until("three members again", HEAL, || {
        let metrics = third.get("/metrics").text();
        let is_whole = metrics.contains("\nhyperbytedb_replicator_raft_members 3\n");
        is_whole.then_some(())
    });
    cluster.nodes[(lost + 1) % 3].kill();
    cluster.change(lost, "", "CREATE DATABASE f");
    cluster.wait_alike("", "SHOW DATABASES", |answer| {
        let shown = answer.to_string();
        shown.contains("\"e\"") && shown.contains("\"f\"")
    });
}

/// Simulates a client that knows all nodes. When a write fails, it tries the next node, and one of them must accept the
/// write.
#[test]
fn nodes_restarted_one_after_the_other_refuse_no_client_that_asks_the_next() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    let urls = cluster.urls();
    let stops = AtomicBool::new(false);
    let (written, longest) = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let clients: Vec<Client> = urls.iter().map(|url| Client::new(url)).collect();
            let (mut number, mut at, mut longest) = (0_u64, 0, Duration::ZERO);
            while !stops.load(Ordering::SeqCst) {
                number += 1;
                let began = Instant::now();
                let line = format!("m v={number} {number}");
                let is_written = (0..clients.len()).any(|_| {
                    let sent = clients[at % clients.len()].try_write("d", &line);
                    let is_written = sent.is_ok_and(|reply| reply.status == 204);
                    at += usize::from(!is_written);
                    is_written
                });
                assert!(is_written, "no node took write {number}");
                longest = longest.max(began.elapsed());
            }
            (number, longest)
        });
        for node in &mut cluster.nodes {
            node.database.take().unwrap().stop();
            node.kill_replicator();
            node.start();
            // The next node is restarted once this one leads or follows again.
            wait::until("it knows a leader", HEAL, || node.leader());
        }
        stops.store(true, Ordering::SeqCst);
        writer.join().unwrap()
    });
    eprintln!("{written} writes, the longest took {longest:?}");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(written));
}
