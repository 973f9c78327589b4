//! Three nodes, each with a database and a replicator. Points written to one node can be read from all, whichever
//! process dies in the meantime.

use std::io::{self, BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::clock::second_ahead;
use process_tests::cluster::Cluster;
use process_tests::disk::SmallDisk;
use process_tests::node::quote_path;
use process_tests::random::{SeededRng, seed};
use process_tests::{WriterPool, setting, wait};
use serde_json::json;

use crate::assert_given_up_by_replicator;

fn has_count(count: u64) -> impl Fn(&serde_json::Value) -> bool {
    move |response| response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
}

#[test]
fn writes_and_deletes_replicate_to_all_nodes() {
    let cluster = Cluster::start(3);
    cluster.client(1).run("CREATE DATABASE d");
    for index in 0..3 {
        // Each node must accept writes immediately, no matter which node created the database.
        cluster.client(index).write(
            "d",
            &format!("m,node={index} v={index},s=\"text\" {}", index + 1),
        );
    }
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(3));
    cluster
        .client(2)
        .run("CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1");
    let delete = "DELETE FROM m WHERE node = '0'";
    let response = cluster.client(0).query("d", delete);
    assert!(response["results"][0]["error"].is_null(), "{response}");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(2));
    cluster.wait_converged("d", "SHOW RETENTION POLICIES", |response| {
        response["results"][0]["series"][0]["values"]
            .as_array()
            .map(Vec::len)
            == Some(2)
    });
    let arguments = ["cluster", "status", "--url", &cluster.urls()[1]];
    wait::eventually(|| {
        let output = cluster.nodes[1].run("cluster status");
        assert_eq!(output.lines().count(), 5, "{output}");
        assert!(output.ends_with(" is the leader\n"), "{output}");
    });
    let watch_args = [&arguments[..], &["--watch", "1"]].concat();
    let mut watcher = cluster.nodes[0].sandbox.command(&watch_args);
    let mut watcher = watcher.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(watcher.stdout.take().unwrap()).lines();
    let is_leader_line = |line: &io::Result<String>| {
        line.as_ref()
            .is_ok_and(|line| line.ends_with(" is the leader"))
    };
    assert_eq!(lines.filter(is_leader_line).take(2).count(), 2);
    // The watcher exits because its output pipe is closed.
    assert!(watcher.wait().unwrap().success());
    cluster.client(0).run("DROP DATABASE d");
    cluster.wait_converged("", "SHOW DATABASES", |response| {
        !response.to_string().contains("\"d\"")
    });
}

/// Demonstrates the consistency limits described in docs/cluster/clustering.md, as seen by a user who assumes stronger
/// guarantees.
#[test]
fn stale_reads_and_lost_updates_occur_as_documented() {
    const QUERY: &str = "SELECT v FROM m";
    let cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=0 1");
    let value = |response: &serde_json::Value| {
        let row = &response["results"][0]["series"][0]["values"][0];
        row[1].as_f64()
    };
    cluster.wait_converged("d", QUERY, |response| value(response) == Some(0.0));

    // Two nodes write to the same point before either write replicates. Each reads its own value, and one is lost.
    let paused_nodes = &cluster.nodes[..2];
    for node in paused_nodes {
        node.signal_replicator("STOP");
    }
    for index in 0..2 {
        cluster
            .client(index)
            .write("d", &format!("m v={} 1", index + 1));
    }
    let read = |index: usize| value(&cluster.client(index).query("d", QUERY));
    assert_eq!(
        [read(0), read(1), read(2)],
        [Some(1.0), Some(2.0), Some(0.0)]
    );
    let status_args = [
        "cluster",
        "status",
        "--wait-equal",
        "1",
        "--url",
        &cluster.urls()[2],
    ];
    let output = cluster.nodes[2]
        .sandbox
        .command(&status_args)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(5), "nodes differ");
    for node in paused_nodes {
        node.signal_replicator("CONT");
    }
    cluster.wait_converged("d", QUERY, |response| value(response) > Some(0.0));
}

#[test]
fn restarted_node_catches_up() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.client(0).run("CREATE DATABASE d");
    cluster.client(0).write("d", "m v=1 1\nold v=1 1");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
    cluster.nodes[2].kill();
    for time in 2..=200 {
        cluster
            .client(time % 2)
            .write("d", &format!("m v={time} {time}"));
    }
    let response = cluster.client(1).query("d", "DROP MEASUREMENT old");
    assert!(response["results"][0]["error"].is_null(), "{response}");
    cluster.client(0).run("CREATE DATABASE e");
    cluster.client(0).write("e", "m v=1 1");
    cluster.nodes[2].start();
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(200));
    cluster.wait_converged("d", "SHOW MEASUREMENTS", |response| {
        !response.to_string().contains("old")
    });
    cluster.wait_converged("e", "SELECT count(v) FROM m", has_count(1));
}

#[test]
fn without_quorum_ddl_fails_but_writes_and_queries_work() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let lines_before = cluster.nodes[0].replicator_log().lines().count();
    let start = Instant::now();
    let rejection = cluster
        .client(0)
        .try_query("", "CREATE DATABASE e")
        .unwrap();
    assert_given_up_by_replicator(&rejection);
    assert!(!rejection.header("retry-after").is_empty());
    // The status must be 503, not 404: the database may exist on other nodes, and agents drop a batch on 404.
    let unknown_db_reply = cluster.client(0).try_write("unknown", "m v=1 1").unwrap();
    assert_eq!(unknown_db_reply.status, 503, "{}", unknown_db_reply.text());
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
    let reply = cluster
        .client(0)
        .send("POST", "/write?db=d&consistency=quorum", &[], "m v=2 2")
        .unwrap();
    assert_eq!(reply.status, 503);
    assert!(reply.text().contains("outcome unknown"), "{}", reply.text());
    // Unreachable peers are logged, but not on every attempt.
    let line_count = cluster.nodes[0].replicator_log().lines().count() - lines_before;
    assert!(
        line_count < 100,
        "{line_count} lines in {:?}",
        start.elapsed()
    );
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(2));
    let reply = wait::until("a write on two nodes", || {
        let reply = cluster
            .client(0)
            .send("POST", "/write?db=d&consistency=all", &[], "m v=3 3");
        reply.ok().filter(|reply| reply.status == 204)
    });
    assert_eq!(reply.status, 204);
}

/// Points written to a recreated database must not be dropped with the old one, whichever nodes drop and create it.
#[test]
fn write_is_kept_when_another_node_has_just_recreated_the_database() {
    let cluster = Cluster::start(3);
    cluster.create_database("d");
    for round in 1..=10 {
        cluster.client(2).run("DROP DATABASE d");
        cluster.client(2).run("CREATE DATABASE d");
        cluster
            .client(0)
            .write("d", &format!("m v={round} {round}"));
        cluster.wait_converged("d", "SELECT v FROM m", |response| {
            response["results"][0]["series"][0]["values"] == json!([[round, round]])
        });
    }
}

#[test]
fn without_replicator_node_accepts_writes_but_not_ddl() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    cluster.nodes[0].kill_replicator();
    let rejection = cluster
        .client(0)
        .try_query("", "CREATE DATABASE e")
        .unwrap();
    let message = rejection.text();
    assert_eq!(rejection.status, 503, "{message}");
    assert!(
        message.contains("the replicator of this node does not respond"),
        "{message}"
    );
    cluster.client(0).write("d", "m v=1 1");
    cluster.nodes[0].start_replicator();
    cluster.change_schema(0, "", "CREATE DATABASE e");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
}

#[test]
fn peer_lag_survives_replicator_restart() {
    let mut cluster = Cluster::new(2).with_elections().start_all();
    cluster.create_database("d");
    cluster.nodes[1].kill();
    cluster.client(0).write("d", "m v=1 1");
    let lag = |cluster: &Cluster| {
        let metrics = cluster.client(0).get("/cluster/metrics").json();
        metrics["peers"][0]["lag_seconds"].as_f64()
    };
    wait::until("it is behind", || {
        lag(&cluster).filter(|seconds| *seconds > 4.0)
    });
    cluster.nodes[0].kill_replicator();
    cluster.nodes[0].start_replicator();
    let start = Instant::now();
    wait::until("the lag includes the time before the restart", || {
        let since_start = start.elapsed().as_secs_f64();
        lag(&cluster).filter(|seconds| *seconds > since_start + 3.0)
    });
}

/// Entries that cannot be stored in a peer's hint log stay in the database's WAL.
#[test]
fn no_write_is_lost_when_the_disk_for_hints_is_full_as_root() {
    let mut cluster = Cluster::new(2).with_elections();
    let mount_point = cluster.nodes[0].sandbox.path().join("small");
    let disk = SmallDisk::mount(&mount_point, 64);
    let hints = quote_path(&mount_point.join("hints"));
    cluster.nodes[0]
        .sandbox
        .set("cluster", "replication_log_dir", &hints);
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.nodes[1].kill();
    disk.fill();
    let text = "x".repeat(1000);
    for time in 1..=200 {
        let line = format!("m v={time},s=\"{time}{text}\" {time}");
        cluster.client(0).write("d", &line);
    }
    wait::until("the node reports degraded hints", || {
        let metrics = cluster.client(0).get("/cluster/metrics").json();
        metrics["degraded"]
            .to_string()
            .contains("hints")
            .then_some(())
    });
    cluster.nodes[1].start();
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(200));
    // Stop the node before its disk is unmounted.
    cluster.nodes[0].kill();
    drop(disk);
}

#[test]
fn processes_that_are_killed_lose_no_acknowledged_write() {
    let mut rng = SeededRng::new(seed());
    let seconds = repetitions("CLUSTER_SECONDS", 10) as u64;
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    let writers = WriterPool::start(4, &cluster.urls(), "d", |writer, number| {
        format!("m,w={writer} v={number} {number}\nsame f{writer}={number} 1")
    });
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < deadline {
        let index = rng.below(3);
        let node = &mut cluster.nodes[index];
        match rng.below(3) {
            0 => {
                node.kill_database();
                node.start_database();
            }
            1 => {
                node.kill_replicator();
                node.start_replicator();
            }
            _ => {
                node.kill();
                node.start();
            }
        }
    }
    let writes = writers.stop();
    assert!(writes.acknowledged.len() > 20, "{writes:?}");
    cluster.wait_for_points("d", "SELECT v FROM m", &writes.acknowledged);
    for query in ["SELECT count(v) FROM m", "SELECT * FROM same"] {
        cluster.wait_converged("d", query, |response| {
            response["results"][0]["series"][0]["values"].is_array()
        });
    }
}

#[test]
fn batch_larger_than_the_message_limit_is_replicated() {
    let mut cluster = Cluster::new(2);
    cluster.nodes[1]
        .sandbox
        .set("server", "max_body_size_bytes", "100000");
    let cluster = cluster.start_all();
    cluster.create_database("d");
    // Write a batch that is too large for a single message between nodes.
    let rows = 4_000_000;
    let mut lines = GzEncoder::new(Vec::new(), Compression::fast());
    for row in 0..rows {
        writeln!(lines, "m v=1 {row}").unwrap();
    }
    let lines = lines.finish().unwrap();
    let gzip = [("Content-Encoding", "gzip")];
    let reply = cluster
        .client(0)
        .send("POST", "/write?db=d", &gzip, lines.as_slice());
    assert_eq!(reply.unwrap().status, 204);
    cluster.client(0).write("d", "m v=1 -1");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(rows + 1));
}

/// The number of repetitions: from an environment variable, or a small default.
fn repetitions(variable: &str, default: usize) -> usize {
    setting::env_number(variable, default as u64) as usize
}

#[test]
fn write_sees_database_just_created_on_other_node() {
    let cluster = Cluster::start(3);
    for round in 0..repetitions("CLUSTER_CREATES", 100) {
        let name = format!("d{round}");
        let (creator, writer) = (round % 3, (round + 1) % 3);
        cluster
            .client(creator)
            .run(&format!("CREATE DATABASE {name}"));
        cluster.client(writer).write(&name, "m v=1 1");
    }
}

/// Runs under load, and compares write latencies with and without the kills.
#[test]
fn no_write_is_lost_when_the_replicator_is_killed_repeatedly() {
    let mut cluster = Cluster::new(3).with_elections().start_all();
    cluster.create_database("d");
    let kills = repetitions("CLUSTER_KILLS", 5);
    let lines = |writer: usize, number: u64| format!("m,w={writer} v={number} {number}");
    let urls = [cluster.urls().swap_remove(0)];
    cluster.create_database("calm");
    let half_period = Duration::from_millis(250);
    let baseline = WriterPool::start(4, &urls, "calm", lines);
    baseline.run_for(half_period * 2 * kills as u32);
    let baseline = baseline.stop();
    let writers = WriterPool::start(4, &urls, "d", lines);
    for _ in 0..kills {
        cluster.nodes[0].kill_replicator();
        writers.run_for(half_period);
        cluster.nodes[0].start_replicator();
        writers.run_for(half_period);
    }
    let writes = writers.stop();
    assert!(writes.failures.is_empty(), "{:?}", writes.failures);
    eprintln!(
        "{kills} kills: p99 {:?}, undisturbed {:?}; {} writes, undisturbed {}",
        writes.percentile(99),
        baseline.percentile(99),
        writes.acknowledged.len(),
        baseline.acknowledged.len(),
    );
    let count = writes.acknowledged.len() as u64;
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(count));
}

#[test]
fn continuous_query_runs_on_one_node_and_fails_over() {
    let mut cluster = Cluster::new(3);
    cluster.set("continuous_queries", "run_interval", "\"100ms\"");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    let query = "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT count(v) INTO sums FROM m GROUP BY time(1s) END";
    cluster.client(1).run(query);
    let from = second_ahead().as_secs();
    // One point every 100 ms for 8 s, written in advance.
    let times = (0..80).map(|step| from * 1_000_000_000 + step * 100_000_000);
    let lines: Vec<String> = times.map(|time| format!("m v=1 {time}")).collect();
    cluster.client(2).write("d", &lines.join("\n"));
    let query_status = |cluster: &Cluster, index: usize| {
        let response = cluster
            .client(index)
            .get("/api/v1/continuous_queries")
            .json();
        response["continuous_queries"][0].clone()
    };
    let is_runner =
        |cluster: &Cluster, index: usize| !query_status(cluster, index)["points_written"].is_null();
    let find_runner = |cluster: &Cluster| {
        let mut alive = (0..3).filter(|index| cluster.nodes[*index].database.is_some());
        alive.find(|index| is_runner(cluster, *index))
    };
    let first = wait::until("a node runs it", || find_runner(&cluster));
    // All nodes know the last run.
    for index in 0..3 {
        wait::until("the last run is replicated", || {
            (!query_status(&cluster, index)["last_run"].is_null()).then_some(())
        });
        assert_eq!(
            is_runner(&cluster, index),
            index == first,
            "node {}",
            index + 1
        );
    }

    // The node stops while points remain to be counted, unless the machine is very slow.
    cluster.wait_converged("d", "SELECT first(count) FROM sums", has_count(10));
    cluster.nodes[first].kill();
    let second = wait::until("another node runs it", || find_runner(&cluster));
    assert_ne!(first, second);
    cluster.wait_converged("d", "SELECT last(count) FROM sums", |response| {
        response["results"][0]["series"][0]["values"][0] == json!([(from + 7) * 1_000_000_000, 10])
    });

    // The results of its last run may be only on its disk.
    cluster.nodes[first].start();
    cluster.wait_converged("d", "SELECT sum(count) FROM sums", has_count(80));
}

/// The periodic sync comes long after the writes have timed out.
#[test]
fn quorum_write_syncs_the_wal_at_once_on_all_nodes() {
    let mut cluster = Cluster::new(2);
    cluster.set("wal", "sync", "\"interval\"");
    cluster.set("wal", "sync_interval_ms", "60000");
    let replication = "cluster.replication";
    cluster.nodes[1]
        .sandbox
        .set(replication, "mode", "\"sync_quorum\"");
    let cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.wait_in_sync(0);

    for (index, parameter) in [(0, "&consistency=quorum"), (0, "&consistency=all"), (1, "")] {
        let target = format!("/write?db=d{parameter}");
        let reply = cluster
            .client(index)
            .send("POST", &target, &[], "m v=1")
            .unwrap();
        assert_eq!(reply.status, 204, "{target}: {}", reply.text());
    }
}
