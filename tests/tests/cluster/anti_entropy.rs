//! Nodes detect missing data and fetch it from each other.

use std::fs::{self, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use process_tests::cluster::{DISK, HEAL, Member, wipe};
use process_tests::random::Random;
use process_tests::{Cluster, Writers, tools, wait};
use serde_json::Value;

fn has_rows(count: u64) -> impl Fn(&Value) -> bool {
    move |answer| answer["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
}

/// Nodes that flush to files and compare their data as often as possible.
fn eager(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count);
    cluster.set("flush", "interval_secs", "1");
    cluster.set("cluster", "anti_entropy_interval_secs", "1");
    cluster
}

/// Writes until all earlier entries have left the WALs, so that missing data can only come from files.
fn push_out_of_logs(cluster: &Cluster) {
    let log = |node: &Member| -> Option<Value> {
        let config = node.sandbox.write_config().display().to_string();
        let asked = ["inspect", "wal", "--json", "--config", &config];
        let shown = node.sandbox.command(&asked).output().unwrap();
        serde_json::from_slice(&shown.stdout).ok()
    };
    let nodes = &cluster.nodes[..2];
    let last = |node: &Member| log(node)?["last"].as_u64();
    let before: Vec<u64> = nodes.iter().filter_map(last).collect();
    assert_eq!(before.len(), 2, "what was written is in the logs");
    cluster.create_database("noise");
    let mut random = Random::new(1);
    for batch in 0..8 {
        let line = |row: i64| {
            let text: String = (0..50)
                .map(|_| format!("{:x}", random.between(0, u64::MAX - 1)))
                .collect();
            format!("m s=\"{text}\" {}", batch * 8_000 + row)
        };
        let lines: Vec<String> = (0..8_000).map(line).collect();
        cluster.client(0).write("noise", &lines.join("\n"));
    }
    wait::until("the logs are truncated", HEAL, || {
        let has_left = |(node, before): (&Member, &u64)| {
            let first = log(node).map(|log| log["first"].as_u64());
            first.is_some_and(|first| first.is_none_or(|first| first > *before))
        };
        nodes.iter().zip(&before).all(has_left).then_some(())
    });
    cluster.change(0, "noise", "DROP DATABASE noise");
}

#[test]
fn a_node_that_lost_all_its_disks_becomes_whole_under_load() {
    let mut cluster = eager(3).started();
    cluster.create_database("d");
    let lines: Vec<String> = (0..50_000_i64)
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
    cluster.wait_alike("d", "SELECT count(v) FROM old", has_rows(50_000));
    cluster.change(1, "d", "DELETE FROM old WHERE h = 'h7'");
    cluster.change(2, "d", "DROP MEASUREMENT gone");
    push_out_of_logs(&cluster);
    let urls = cluster.urls()[..2].to_vec();
    let writers = Writers::start(2, &urls, "d", |writer, number| {
        format!("m,w={writer} v={number} {number}")
    });
    writers.go_on_for(Duration::from_secs(1));
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &DISK);
    writers.go_on_for(Duration::from_secs(1));
    cluster.nodes[2].start();
    writers.go_on_for(Duration::from_secs(2));
    let written = writers.stop();
    cluster.wait_alike("d", "SELECT count(v) FROM old", has_rows(49_000));
    for at in 0..3 {
        cluster.wait_equal(at);
    }
    for query in ["SELECT * FROM old", "SELECT * FROM gone", "SHOW SERIES"] {
        cluster.wait_alike("d", query, |_| true);
    }
    cluster.assert_holds("d", "SELECT v FROM m", &written.acknowledged);
}

#[test]
fn what_neither_hints_nor_logs_have_comes_out_of_files() {
    let mut cluster = eager(2);
    cluster.set("hinted_handoff", "enabled", "false");
    let mut cluster = cluster.started();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
    cluster.nodes[1].kill();
    for time in 2..=100 {
        cluster.client(0).write("d", &format!("m v={time} {time}"));
    }
    // Entries that are no longer kept for a peer become a gap once it has waited for long enough.
    std::thread::sleep(Duration::from_secs(4));
    cluster.nodes[1].start();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(100));
    cluster.wait_equal(1);
}

/// All data was written to the node that loses its disk. Its WAL, which the other nodes had followed, is gone, and
/// their own WALs were always empty.
#[test]
fn a_node_that_lost_its_disk_never_answers_with_less_than_there_is() {
    let mut cluster = eager(3).started();
    cluster.create_database("d");
    let lines: Vec<String> = (0..20_000).map(|row| format!("m v={row} {row}")).collect();
    cluster.client(2).write("d", &lines.join("\n"));
    let query = "SELECT count(v) FROM m";
    cluster.wait_alike("d", query, has_rows(20_000));
    for with_replicator in [true, false] {
        let lost = &mut cluster.nodes[2];
        lost.kill_database();
        if with_replicator {
            lost.kill_replicator();
            wipe(lost.sandbox.path(), &["replicator"]);
        }
        wipe(lost.sandbox.path(), &["data", "wal", "meta"]);
        lost.start_database();
        if with_replicator {
            lost.start_replicator();
        }
        let answer = wait::until("it answers", HEAL, || {
            let reply = lost.client().try_query("d", query).ok()?;
            let answer = reply.json();
            // Before the node has the schema, the database does not exist there.
            let is_answer = reply.status == 200 && answer["results"][0]["error"].is_null();
            is_answer.then_some(answer)
        });
        assert!(has_rows(20_000)(&answer), "{answer}");
        cluster.wait_equal(2);
    }
}

/// Simulates a virtual machine that is reset to a snapshot. Other nodes have entries of its WAL that it now replaces
/// with different ones.
#[test]
fn a_node_whose_disks_were_set_back_gets_and_gives_everything() {
    let mut cluster = eager(3).started();
    cluster.create_database("d");
    cluster.client(2).write("d", "m v=1 1");
    let query = "SELECT count(v) FROM m";
    cluster.wait_alike("d", query, has_rows(1));
    let home = cluster.nodes[2].sandbox.path().to_path_buf();
    let copy = home.join("copy");
    cluster.nodes[2].kill();
    fs::create_dir(&copy).unwrap();
    for part in DISK {
        let mut copying = Command::new("cp");
        tools::run(copying.arg("-a").arg(home.join(part)).arg(&copy));
    }
    cluster.nodes[2].start();
    for time in 2..=50 {
        cluster.client(2).write("d", &format!("m v={time} {time}"));
    }
    cluster.wait_alike("d", query, has_rows(50));
    cluster.nodes[2].kill();
    wipe(&home, &DISK);
    for part in DISK {
        fs::rename(copy.join(part), home.join(part)).unwrap();
    }
    cluster.nodes[2].start_database();
    for time in 51..=60 {
        cluster.client(2).write("d", &format!("m v={time} {time}"));
    }
    cluster.nodes[2].start_replicator();
    cluster.wait_alike("d", query, has_rows(60));
    for at in 0..3 {
        cluster.wait_equal(at);
    }
}

/// No writes follow that would reveal the missing data to the others.
#[test]
fn a_node_that_lost_its_log_alone_is_sent_what_was_in_it() {
    let mut cluster = Cluster::new(2);
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster.set("flush", "interval_secs", "3600");
    let mut cluster = cluster.started();
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=1 1\nm v=2 2");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
    cluster.nodes[1].kill();
    wipe(cluster.nodes[1].sandbox.path(), &["wal"]);
    cluster.nodes[1].start();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
    let log = cluster.nodes[1].sandbox.log();
    assert!(log.contains("does not belong to the catalog"), "{log}");
}

/// The largest data file of a node.
fn largest_file(sandbox: &process_tests::Sandbox) -> PathBuf {
    let files = sandbox.data_files(".parquet").into_iter();
    let largest = files.max_by_key(|file| fs::metadata(file).map_or(0, |found| found.len()));
    largest.expect("a data file")
}

#[test]
fn a_lost_file_and_a_flipped_bit_are_found_and_mended() {
    let mut cluster = eager(3).started();
    cluster.create_database("d");
    let lines: Vec<String> = (0..20_000)
        .map(|row| format!("m,h=h{} v={},w={row}i {row}", row % 10, row * 7 % 1000))
        .collect();
    cluster.client(0).write("d", &lines.join("\n"));
    let query = "SELECT count(v), sum(v), sum(w) FROM m GROUP BY h";
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(20_000));
    let expected = cluster.client(0).query("d", query);
    for at in 0..3 {
        wait::until("the points are in a file", HEAL, || {
            let files = cluster.nodes[at].sandbox.data_files(".parquet");
            (!files.is_empty()).then_some(())
        });
    }
    cluster.wait_equal(0);
    for (at, flips) in [(1, true), (2, false)] {
        cluster.nodes[at].kill();
        let file = largest_file(&cluster.nodes[at].sandbox);
        match flips {
            false => fs::remove_file(&file).unwrap(),
            true => {
                let mut file = OpenOptions::new()
                    .read(true)
                    .write(true)
                    .open(&file)
                    .unwrap();
                let (place, mut byte) = (SeekFrom::Start(2000), [0]);
                file.seek(place).unwrap();
                file.read_exact(&mut byte).unwrap();
                file.seek(place).unwrap();
                file.write_all(&[byte[0] ^ 4]).unwrap();
            }
        }
        cluster.nodes[at].start();
    }
    for at in 0..3 {
        cluster.wait_equal(at);
    }
    cluster.wait_alike("d", query, |answer| *answer == expected);
    for at in [1, 2] {
        let log = cluster.nodes[at].sandbox.log();
        assert!(log.contains("file quarantined"), "{log}");
    }
}

/// Tombstones are purged once all nodes have the older data, and the deleted points do not reappear.
#[test]
fn deletes_are_forgotten_everywhere_and_nothing_comes_back() {
    let mut cluster = eager(3).started();
    cluster.create_database("d");
    cluster.client(0).write("d", "m,h=a v=1 1\nm,h=b v=2 2");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
    cluster.change(1, "d", "DELETE FROM m WHERE h = 'a'");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
    let purged = |cluster: &Cluster, at: usize| {
        let text = cluster.client(at).get("/metrics").text();
        let line = text
            .lines()
            .find(|line| line.starts_with("hyperbytedb_tombstones "));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok()) == Some(0.0)
    };
    // Tombstones are purged once in 60 rounds.
    wait::until("no delete is kept", HEAL * 3, || {
        cluster.client(0).write("d", "n v=1");
        std::thread::sleep(Duration::from_millis(200));
        (0..3).all(|at| purged(&cluster, at)).then_some(())
    });
    cluster.nodes[2].kill();
    wipe(cluster.nodes[2].sandbox.path(), &DISK);
    cluster.nodes[2].start();
    cluster.wait_equal(2);
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
}
