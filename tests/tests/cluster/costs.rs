//! The work of routine operations does not grow with a cluster's history.

use std::path::PathBuf;
use std::time::Duration;

use process_tests::cluster::ClusterNode;
use process_tests::random::{SeededRng, seed};
use process_tests::{Cluster, wait};

use crate::metric;

const HOUR_NS: u64 = 3_600_000_000_000;
const SMALL_TABLES: usize = 20;
/// A large sync can take over a minute while other processes keep the processors busy.
const SYNC_TIMEOUT: Duration = Duration::from_secs(300);

/// The bytes that the database has read from files, as a multiple of the size of its data files.
fn file_readings(node: &ClusterNode) -> f64 {
    let pid = node.database.as_ref().unwrap().pid();
    let counters = std::fs::read_to_string(format!("/proc/{pid}/io")).unwrap();
    let bytes_read = counters
        .lines()
        .find_map(|line| line.strip_prefix("rchar: "));

    let file_bytes: u64 = node
        .sandbox
        .data_files(".parquet")
        .iter()
        .map(|file| file.metadata().unwrap().len())
        .sum();
    bytes_read.unwrap().parse::<f64>().unwrap() / file_bytes as f64
}

/// Starts a cluster of one node with 512 quiet days in one file, and some small tables. A second node is configured.
pub fn start_with_history(builds: [Option<PathBuf>; 2]) -> Cluster {
    let mut cluster = Cluster::new(2);
    cluster.set_peers(&[0]);
    cluster.set("compaction", "rest_secs", "1");
    cluster.set("compaction", "interval_secs", "1");
    for (node, build) in cluster.nodes.iter_mut().zip(builds) {
        node.sandbox.other_build = build;
    }
    cluster.nodes[0].start();
    cluster.wait_until_settled();
    cluster.create_database("d");

    let mut rng = SeededRng::new(seed());
    let mut lines = Vec::new();
    for time in (0..512 * 24).step_by(3).map(|hour| hour * HOUR_NS) {
        for host in 0..40 {
            let fields = ["v", "w"].map(|name| format!("{name}={}i", rng.below(1 << 30)));
            lines.push(format!("m,host=h{host} {} {time}", fields.join(",")));
        }
    }
    lines.extend((0..SMALL_TABLES).map(|table| format!("small{table} v={table}i 1")));
    for batch in lines.chunks(10_000) {
        cluster.client(0).write("d", &batch.join("\n"));
    }

    cluster.nodes[0].run("compact --wait");
    wait::eventually(|| {
        let files = cluster.nodes[0].sandbox.data_files(".parquet");
        assert_eq!(files.len(), SMALL_TABLES + 1);
    });
    cluster
}

/// Adds the second node, and waits until its initial sync has ended.
pub fn add_second_node(cluster: &mut Cluster) {
    cluster.nodes[1].start();
    let command = format!("cluster add-node 2 {}", cluster.nodes[1].address);
    cluster.nodes[0].run(&command);

    wait::until_within("the end of the sync", SYNC_TIMEOUT, || {
        (cluster.nodes[1].member_state() == "member").then_some(())
    });
}

pub fn assert_same_history(cluster: &Cluster) {
    let [source, copy] = [0, 1].map(|node| {
        cluster
            .client(node)
            .query("d", "SELECT count(*), sum(*) FROM /./")
    });
    assert_eq!(
        source["results"][0]["series"].as_array().unwrap().len(),
        SMALL_TABLES + 1
    );
    assert_eq!(copy, source);
}

#[test]
fn new_node_gets_a_file_of_many_days_in_few_readings_and_entries() {
    let mut cluster = start_with_history([None, None]);
    let readings_before = file_readings(&cluster.nodes[0]);

    add_second_node(&mut cluster);

    let readings = file_readings(&cluster.nodes[0]) - readings_before;
    assert!(readings < 25.0, "the file was read {readings} times");

    // The source also replicates the writes that its WAL still has, which are no part of the sync. It counts each a moment
    // after the new node has stored it.
    let [source, copy] = [&cluster.nodes[0], &cluster.nodes[1]];
    wait::eventually(|| {
        let replicated = source.peer_metric("entries_total", copy).unwrap();
        let entries = metric(copy, "wal_last_sequence") - replicated;
        assert!(entries < (SMALL_TABLES + 20) as f64, "{entries} entries");
    });
    assert_same_history(&cluster);
}

#[test]
fn deletes_that_match_no_series_of_a_file_do_not_make_a_node_read_it_again() {
    let mut cluster = start_with_history([None, None]);
    add_second_node(&mut cluster);
    cluster.wait_in_sync(0);
    let readings_before = file_readings(&cluster.nodes[0]);

    for host in 0..3 {
        cluster.change_schema(
            0,
            "d",
            &format!("DELETE FROM m WHERE host = 'retired{host}'"),
        );
        cluster.wait_in_sync(0);
    }

    let readings = file_readings(&cluster.nodes[0]) - readings_before;
    assert!(readings < 2.0, "the file was read {readings} times");
}

fn peak_mebibytes(node: &ClusterNode) -> u64 {
    node.database.as_ref().unwrap().peak_mib()
}

#[test]
fn source_of_a_sync_never_has_a_whole_page_of_long_texts_in_memory() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set_peers(&[0]);
    cluster.nodes[0].start();
    cluster.wait_until_settled();
    cluster.create_database("d");
    let padding = "x".repeat(9_000);
    for first in (0..8_000).step_by(500) {
        let lines: Vec<String> = (first..first + 500)
            .map(|time| format!("m,source=b v=1,body=\"{time}{padding}\" {time}"))
            .collect();
        cluster.client(0).write("d", &lines.join("\n"));
    }
    cluster.client(0).write(
        "d",
        "m,source=a v=1,body=\"ok\" 0\nm,source=a v=1,body=\"ok\" 8000",
    );
    cluster.nodes[0].run("compact --wait");

    cluster.nodes[0].kill_database();
    cluster.nodes[0].sandbox.set("server", "memory_mb", "256");
    cluster.nodes[0].start_database();
    cluster.wait_until_settled();
    let peak_before = peak_mebibytes(&cluster.nodes[0]);

    add_second_node(&mut cluster);

    let growth = peak_mebibytes(&cluster.nodes[0]) - peak_before;
    assert!(growth < 64, "{growth} MiB for 69 MiB of texts");
    cluster.wait_for_count(crate::COUNT, 8_002);
}
