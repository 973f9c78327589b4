//! Starts the nodes of a cluster in any order, restarts them one after another, and deletes the data of their
//! replicators.

use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use process_tests::node::quote_path;
use process_tests::{Client, Cluster, setting, wait};

/// The delay before the last node starts: `CLUSTER_PAUSE` seconds after the others elect a leader, 0 by default.
fn start_delay() -> Duration {
    Duration::from_secs(setting::env_number("CLUSTER_PAUSE", 0))
}

#[test]
fn nodes_start_in_any_order() {
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
        let mut cluster = Cluster::new(3);
        let [first, second, last] = order;
        // The replicator may start before or after its database.
        cluster.nodes[first].start_replicator();
        cluster.nodes[first].start_database();
        cluster.nodes[second].start();
        cluster.wait_for_leader();
        cluster.create_database_via(first, "d");
        cluster.client(second).write("d", "m v=1 1");
        thread::sleep(start_delay());
        cluster.nodes[last].start();
        cluster.client(first).write("d", "m v=2 2");
        cluster.wait_for_count("SELECT count(v) FROM m", 2);
        cluster.change_schema(last, "", "CREATE DATABASE e");
        cluster.client(last).write("e", "m v=1 1");
        cluster.wait_for_count("SELECT count(v) FROM e..m", 1);
    }
}

#[test]
fn mismatch_of_peer_lists_prevents_bootstrap_and_is_logged() {
    let mut cluster = Cluster::new(3).with_elections();
    // The second node knows only itself and the first.
    let first = format!("\"{}\"", cluster.nodes[0].address);
    cluster.nodes[1].sandbox.set("cluster", "peers", &first);
    for index in [0, 1] {
        cluster.nodes[index].start();
    }
    wait::until("the mismatch is logged", || {
        let log = cluster.nodes[0].replicator_log();
        let missing = &cluster.nodes[2].address;
        let mut lines = log.lines();
        lines
            .any(|line| line.contains("peers") && line.contains(missing.as_str()))
            .then_some(())
    });
    assert_eq!(cluster.nodes[0].leader_id(), None);
    // With the corrected configuration, they form the cluster.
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
fn replicator_logs_socket_path_of_missing_database() {
    let mut cluster = Cluster::new(2);
    let node = &mut cluster.nodes[0];
    node.start_database();
    let wrong_dir = node.sandbox.path().join("elsewhere");
    node.sandbox
        .set("cluster", "socket_dir", &quote_path(&wrong_dir));
    node.start_replicator();
    let socket = wrong_dir.join("database.sock").display().to_string();
    wait::until("the socket path is logged", || {
        node.replicator_log().contains(&socket).then_some(())
    });
}

#[test]
fn lost_raft_log_is_reported_with_remedy() {
    let mut cluster = Cluster::new(2).with_elections().start_all();
    cluster.create_database("d");
    let wipe_replicator = |cluster: &mut Cluster, index: usize| {
        let node = &mut cluster.nodes[index];
        node.kill_replicator();
        fs::remove_dir_all(node.sandbox.path().join("replicator")).unwrap();
    };
    // Wipe one of the two replicators. The other one alone is not a majority.
    wipe_replicator(&mut cluster, 1);
    cluster.nodes[1].start_replicator();
    wait::until("the response names the remedy", || {
        let reply = cluster.client(0).try_query("", "CREATE DATABASE e").ok()?;
        reply.text().contains("--force-new-cluster").then_some(())
    });
    for index in [0, 1] {
        wipe_replicator(&mut cluster, index);
    }
    for node in &mut cluster.nodes {
        node.start_replicator();
    }
    wait::until("the logs name it", || {
        let mut nodes = cluster.nodes.iter();
        let is_logged = nodes.all(|node| node.replicator_log().contains("has lost its Raft log"));
        is_logged.then_some(())
    });
}

#[test]
fn wiped_replicator_rejoins_as_new_member() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    let wiped = cluster.leader();
    cluster.nodes[wiped].kill_replicator();
    cluster.client(wiped).write("d", "m v=1 1");
    let directory = cluster.nodes[wiped].sandbox.path().join("replicator");
    fs::remove_dir_all(directory).unwrap();
    cluster.nodes[wiped].start_replicator();
    cluster.wait_for_count("SELECT count(v) FROM m", 1);
    cluster.change_schema(wiped, "", "CREATE DATABASE e");
    // The wiped node must replace its old Raft membership. Until it has, one more failure would cost the majority.
    let third = &cluster.nodes[(wiped + 2) % 3].replicator_address;
    let third = Client::new(&format!("http://{third}"));
    wait::until("three members again", || {
        let metrics = third.get("/metrics").text();
        let has_all_members = metrics.contains("\nhyperbytedb_replicator_raft_members 3\n");
        has_all_members.then_some(())
    });
    cluster.nodes[(wiped + 1) % 3].kill();
    cluster.change_schema(wiped, "", "CREATE DATABASE f");
    cluster.wait_converged("", "SHOW DATABASES", |response| {
        let databases = response.to_string();
        databases.contains("\"e\"") && databases.contains("\"f\"")
    });
}

/// Simulates a client that knows all nodes. When a write fails, it tries the next node, and one of them must accept the
/// write.
#[test]
fn no_write_is_lost_during_a_rolling_restart_with_client_failover() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    let urls = cluster.urls();
    let stopping = AtomicBool::new(false);
    let (write_count, longest) = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let clients: Vec<Client> = urls.iter().map(|url| Client::new(url)).collect();
            let (mut number, mut index, mut longest) = (0_u64, 0, Duration::ZERO);
            while !stopping.load(Ordering::SeqCst) {
                number += 1;
                let start = Instant::now();
                let line = format!("m v={number} {number}");
                let is_written = (0..clients.len()).any(|_| {
                    let reply = clients[index % clients.len()].try_write("d", &line);
                    let is_written = reply.is_ok_and(|reply| reply.status == 204);
                    index += usize::from(!is_written);
                    is_written
                });
                assert!(is_written, "no node took write {number}");
                longest = longest.max(start.elapsed());
            }
            (number, longest)
        });
        for node in &mut cluster.nodes {
            node.database.take().unwrap().stop();
            node.kill_replicator();
            node.start();
            // Restart the next node only after this one has rejoined as leader or follower.
            wait::until("it knows a leader", || node.leader_id());
        }
        stopping.store(true, Ordering::SeqCst);
        writer.join().unwrap()
    });
    eprintln!("{write_count} writes, the longest took {longest:?}");
    cluster.wait_for_count("SELECT count(v) FROM m", write_count);
}

#[test]
fn database_and_replicator_work_together_over_tcp() {
    let mut cluster = Cluster::new(1);
    cluster.set("cluster", "secret", "\"shared\"");
    for key in ["database_grpc_addr", "replicator_grpc_addr"] {
        let address = process_tests::tools::free_address();
        cluster.set("cluster", key, &format!("\"{address}\""));
    }
    let cluster = crate::start_with_points(cluster);
    assert_eq!(cluster.client(0).rows("d", crate::COUNT)[0][1], 100);
}

#[test]
fn member_whose_wal_and_catalog_fail_for_a_moment_catches_up_by_itself() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[2].sandbox.ignore_file_size_signal();
    let cluster = crate::start_with_points(cluster);
    let failing = cluster.nodes[2].database.as_ref().unwrap();

    failing.set_limit("fsize", "0");
    cluster.client(0).write("d", &crate::points(100..200));
    cluster.change_schema(0, "d", "DELETE FROM m WHERE time < 50");
    wait::until("the member fails its probe", || {
        (!cluster.nodes[2].is_ready()).then_some(())
    });

    failing.set_limit("fsize", "unlimited");
    wait::until("the member takes a write", || {
        let reply = failing
            .client()
            .try_write("d", &crate::points(200..300))
            .ok()?;
        (reply.status == 204).then_some(())
    });
    cluster.wait_for_count(crate::COUNT, 250);
    for healthy in &cluster.nodes[..2] {
        assert!(!healthy.sandbox.log().contains("restarting to recover"));
    }
}

/// With this election timeout, the lease in which the new leader refuses votes outlasts its stop. The other node would
/// stand on its own only after more than eleven seconds of silence.
#[test]
fn leader_that_stops_right_after_its_election_still_asks_a_candidate() {
    let cluster = Cluster::start(2);
    let old_leader = cluster.leader();
    let candidate = &cluster.nodes[old_leader];
    let new_leader = &cluster.nodes[1 - old_leader];

    candidate.run("cluster drain");
    let term = wait::until("both nodes know the new term", || {
        let has_new_leader = cluster.leader() != old_leader;
        let term = new_leader.replicator_metric("raft_term")?;
        (has_new_leader && candidate.replicator_metric("raft_term") == Some(term)).then_some(term)
    });

    new_leader.signal_replicator("TERM");
    wait::until("the replicator has stopped", || {
        let has_stopped = new_leader.replicator_metric("raft_term").is_none();
        has_stopped.then_some(())
    });

    // A candidate that nobody has asked stands only after the lease and its own election timeout.
    wait::until_within("the candidate stands", Duration::from_secs(8), || {
        (candidate.replicator_metric("raft_term")? > term).then_some(())
    });
}
