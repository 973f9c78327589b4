//! Nodes detect missing data and fetch it from each other.

use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::time::Duration;

use process_tests::clock::FakeClock;
use process_tests::cluster::{ClusterNode, STATE_DIRS, wipe};
use process_tests::random::SeededRng;
use process_tests::{Cluster, WriterPool, environment, setting, tools, wait};
use serde_json::Value;

fn has_count(count: u64) -> impl Fn(&Value) -> bool {
    move |response| response["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
}

/// Configures a cluster whose nodes flush and run anti-entropy every second.
fn eager_sync_cluster(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count).with_elections();
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    cluster
}

/// Writes filler data until all earlier entries have been truncated from the WALs. After that, a node can get its
/// missing data only from data files.
fn truncate_wals(cluster: &Cluster) {
    let wal_info = |node: &ClusterNode| -> Option<Value> {
        let config = node.sandbox.write_config().display().to_string();
        let arguments = ["inspect", "wal", "--json", "--config", &config];
        let output = node.sandbox.command(&arguments).output().unwrap();
        serde_json::from_slice(&output.stdout).ok()
    };
    let nodes = &cluster.nodes[..2];
    let last_position = |node: &ClusterNode| wal_info(node)?["last"].as_u64();
    let last_positions: Vec<u64> = nodes.iter().filter_map(last_position).collect();
    assert_eq!(last_positions.len(), 2, "the writes are in the WALs");
    cluster.create_database("noise");
    let mut rng = SeededRng::new(1);
    let texts: Vec<String> = (0..8_000).map(|_| rng.text(800)).collect();
    for batch in 0..8 {
        let lines: Vec<String> = texts
            .iter()
            .zip(batch * 8_000..)
            .map(|(text, time)| format!("m s=\"{text}\" {time}"))
            .collect();
        cluster.client(0).write("noise", &lines.join("\n"));
    }
    wait::until("the WALs are truncated", || {
        let is_truncated = |(node, last_position): (&ClusterNode, &u64)| {
            let first = wal_info(node).map(|wal| wal["first"].as_u64());
            first.is_some_and(|first| first.is_none_or(|first| first > *last_position))
        };
        nodes
            .iter()
            .zip(&last_positions)
            .all(is_truncated)
            .then_some(())
    });
    cluster.change_schema(0, "noise", "DROP DATABASE noise");
}

#[test]
fn wiped_node_resyncs_under_load() {
    let mut cluster = eager_sync_cluster(3).start_all();
    cluster.create_database("d");
    let rows = setting::size(15_000, 50_000);
    let lines: Vec<String> = (0..rows)
        .map(|row| {
            format!(
                "old,h=h{} v={row},s=\"x{}\" {}",
                row % 50,
                row % 7,
                row * 3_600_000_000
            )
        })
        .collect();
    cluster.client(0).write("d", &lines.join("\n"));
    cluster.client(1).write("d", "gone v=1 1");
    cluster.wait_converged("d", "SELECT count(v) FROM old", has_count(rows));
    cluster.change_schema(1, "d", "DELETE FROM old WHERE h = 'h7'");
    cluster.change_schema(2, "d", "DROP MEASUREMENT gone");
    truncate_wals(&cluster);
    let urls = cluster.urls()[..2].to_vec();
    let writers = WriterPool::start(2, &urls, "d", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    })
    .paced();
    writers.run_for(Duration::from_secs(1));
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &STATE_DIRS);
    writers.run_for(Duration::from_secs(1));
    cluster.nodes[2].start();
    writers.run_for(Duration::from_secs(2));
    let writes = writers.stop();
    cluster.wait_converged("d", "SELECT count(v) FROM old", has_count(rows - rows / 50));
    for index in 0..3 {
        cluster.wait_in_sync(index);
    }
    for query in ["SELECT * FROM old", "SELECT * FROM gone", "SHOW SERIES"] {
        cluster.wait_converged("d", query, |_| true);
    }
    cluster.assert_contains("d", "SELECT v FROM m", &writes.acknowledged);
}

#[test]
fn gap_without_hints_is_repaired_from_files() {
    let mut cluster = eager_sync_cluster(2);
    cluster.set("hinted_handoff", "enabled", "false");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
    cluster.nodes[1].kill();
    for time in 2..=100 {
        cluster.client(0).write("d", &format!("m v={time} {time}"));
    }

    // With hinted handoff off, entries are kept for an unreachable peer only until a timeout. Then they become a gap,
    // and the peer's cursor moves past them.
    let peer_metric =
        |cluster: &Cluster, name| cluster.nodes[0].peer_metric(name, &cluster.nodes[1]);
    wait::eventually(|| {
        let cursor = peer_metric(&cluster, "answered");
        assert!(cursor >= Some(100.0), "{cursor:?}");
    });

    cluster.nodes[1].start();
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(100));
    cluster.wait_in_sync(1);
    wait::eventually(|| {
        let gap_end = peer_metric(&cluster, "gap_end");
        assert!(gap_end >= Some(100.0), "{gap_end:?}");
    });
}

/// All data is written through the node that then loses its disk. The other nodes replicated its WAL, but that WAL is
/// now gone, and their own WALs never held any entries.
#[test]
fn wiped_node_never_returns_partial_results() {
    let mut cluster = eager_sync_cluster(3).start_all();
    cluster.create_database("d");
    let lines: Vec<String> = (0..20_000).map(|row| format!("m v={row} {row}")).collect();
    cluster.client(2).write("d", &lines.join("\n"));
    let query = "SELECT count(v) FROM m";
    cluster.wait_converged("d", query, has_count(20_000));
    for wipe_replicator in [true, false] {
        let wiped = &mut cluster.nodes[2];
        wiped.kill_database();
        if wipe_replicator {
            wiped.kill_replicator();
            wipe(wiped.sandbox.path(), &["replicator"]);
        }
        wipe(wiped.sandbox.path(), &["data", "wal", "meta"]);
        wiped.start_database();
        if wipe_replicator {
            wiped.start_replicator();
        }
        let response = wait::until("the node serves queries", || {
            let reply = wiped.client().try_query("d", query).ok()?;
            let response = reply.json();
            // Before the node has the schema, the database does not exist there.
            let is_success = reply.status == 200 && response["results"][0]["error"].is_null();
            is_success.then_some(response)
        });
        assert!(has_count(20_000)(&response), "{response}");
        cluster.wait_in_sync(2);
    }
}

/// Simulates a virtual machine that is reset to a snapshot. The node then reuses WAL positions for new entries,
/// although its peers have already received different entries at those positions.
#[test]
fn node_restored_from_snapshot_converges_with_peers() {
    let mut cluster = eager_sync_cluster(3).start_all();
    cluster.create_database("d");
    cluster.client(2).write("d", "m v=1 1");
    let query = "SELECT count(v) FROM m";
    cluster.wait_converged("d", query, has_count(1));
    let home = cluster.nodes[2].sandbox.path().to_path_buf();
    let snapshot_dir = home.join("copy");
    cluster.nodes[2].kill();
    fs::create_dir(&snapshot_dir).unwrap();
    for subdir in STATE_DIRS {
        let mut cp = environment::command("cp");
        tools::run(cp.arg("-a").arg(home.join(subdir)).arg(&snapshot_dir));
    }
    cluster.nodes[2].start();
    for time in 2..=50 {
        cluster.client(2).write("d", &format!("m v={time} {time}"));
    }
    cluster.wait_converged("d", query, has_count(50));
    cluster.nodes[2].kill();
    wipe(&home, &STATE_DIRS);
    for subdir in STATE_DIRS {
        fs::rename(snapshot_dir.join(subdir), home.join(subdir)).unwrap();
    }
    cluster.nodes[2].start_database();
    for time in 51..=60 {
        cluster.client(2).write("d", &format!("m v={time} {time}"));
    }
    cluster.nodes[2].start_replicator();
    cluster.wait_converged("d", query, has_count(60));
    for index in 0..3 {
        cluster.wait_in_sync(index);
    }
}

/// The node must recover even though no later write reveals to its peer that data is missing.
#[test]
fn node_that_lost_only_wal_recovers_from_peer() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster.set("flush", "interval_secs", "3600");
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1\nm v=2 2");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(2));
    cluster.nodes[1].kill();
    wipe(cluster.nodes[1].sandbox.path(), &["wal"]);
    cluster.nodes[1].start();
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(2));
    let log = cluster.nodes[1].sandbox.log();
    assert!(log.contains("does not belong to the catalog"), "{log}");
}

/// The largest data file of a node.
fn largest_file(sandbox: &process_tests::Sandbox) -> PathBuf {
    let files = sandbox.data_files(".parquet").into_iter();
    let largest = files.max_by_key(|file| fs::metadata(file).map_or(0, |metadata| metadata.len()));
    largest.expect("a data file")
}

#[test]
fn lost_file_and_flipped_bit_are_repaired() {
    let mut cluster = eager_sync_cluster(3).start_all();
    cluster.create_database("d");
    let lines: Vec<String> = (0..20_000)
        .map(|row| format!("m,h=h{} v={},w={row}i {row}", row % 10, row * 7 % 1000))
        .collect();
    cluster.client(0).write("d", &lines.join("\n"));
    let query = "SELECT count(v), sum(v), sum(w) FROM m GROUP BY h";
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(20_000));
    let expected = cluster.client(0).query("d", query);
    for node in &cluster.nodes {
        wait::until("the points are in a file", || {
            let files = node.sandbox.data_files(".parquet");
            (!files.is_empty()).then_some(())
        });
    }
    cluster.wait_in_sync(0);
    for (index, flip_bit) in [(1, true), (2, false)] {
        cluster.nodes[index].kill();
        let file = largest_file(&cluster.nodes[index].sandbox);
        if flip_bit {
            let mut file = OpenOptions::new()
                .read(true)
                .write(true)
                .open(&file)
                .unwrap();
            let (offset, mut byte) = (SeekFrom::Start(2000), [0]);
            file.seek(offset).unwrap();
            file.read_exact(&mut byte).unwrap();
            file.seek(offset).unwrap();
            file.write_all(&[byte[0] ^ 4]).unwrap();
        } else {
            fs::remove_file(&file).unwrap();
        }
        cluster.nodes[index].start();
    }
    for index in 0..3 {
        cluster.wait_in_sync(index);
    }
    cluster.wait_converged("d", query, |response| *response == expected);
    for index in [1, 2] {
        let log = cluster.nodes[index].sandbox.log();
        assert!(log.contains("file quarantined"), "{log}");
    }
}

/// Tombstones are purged once all nodes have the data that precedes them. The deleted points must not reappear.
#[test]
fn tombstones_are_purged_without_resurrecting_points() {
    let mut cluster = eager_sync_cluster(3);
    let sandboxes = cluster.nodes.iter_mut().map(|node| &mut node.sandbox);
    let clocks: Vec<FakeClock> = sandboxes.map(FakeClock::install).collect();
    let mut cluster = cluster.start_all();
    cluster.create_database("d");
    cluster.client(0).write("d", "m,h=a v=1 1\nm,h=b v=2 2");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(2));
    cluster.change_schema(1, "d", "DELETE FROM m WHERE h = 'a'");
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
    // A file that was flushed before the delete needs its tombstone, and would be rewritten only after ten minutes.
    for node in &cluster.nodes {
        node.run("compact --wait");
    }
    let is_purged = |cluster: &Cluster, index: usize| {
        let text = cluster.client(index).get("/metrics").text();
        let line = text
            .lines()
            .find(|line| line.starts_with("hyperbytedb_tombstones "));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok()) == Some(0.0)
    };
    // Tombstones are purged once every 60 anti-entropy intervals. Running nodes would distrust a jump of their clocks.
    cluster.nodes.iter_mut().for_each(ClusterNode::kill);
    clocks.iter().for_each(|clock| clock.set(60));
    let mut cluster = cluster.start_all();
    wait::until("all tombstones are purged", || {
        cluster.client(0).write("d", "n v=1");
        std::thread::sleep(Duration::from_millis(200));
        (0..3).all(|index| is_purged(&cluster, index)).then_some(())
    });
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &STATE_DIRS);
    cluster.nodes[2].start();
    cluster.wait_in_sync(2);
    cluster.wait_converged("d", "SELECT count(v) FROM m", has_count(1));
}
