//! Three nodes, each with a database and a replicator. Points written to one node can be read from all, whichever
//! process dies in the meantime.

use std::io::{self, BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use process_tests::cluster::{Cluster, HEAL};
use process_tests::disk::SmallDisk;
use process_tests::node::quoted;
use process_tests::random::{Random, seed};
use process_tests::{Writers, setting, tools, wait};
use serde_json::json;

fn has_rows(count: u64) -> impl Fn(&serde_json::Value) -> bool {
    move |answer| answer["results"][0]["series"][0]["values"][0][1].as_u64() == Some(count)
}

#[test]
fn what_is_written_to_a_node_is_read_on_all_and_deletes_reach_all() {
    let cluster = Cluster::start(3);
    cluster.client(1).run("CREATE DATABASE d");
    for at in 0..3 {
        // Immediately, regardless of the node that created the database.
        cluster
            .client(at)
            .write("d", &format!("m,node={at} v={at},s=\"text\" {}", at + 1));
    }
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(3));
    cluster
        .client(2)
        .run("CREATE RETENTION POLICY week ON d DURATION 7d REPLICATION 1");
    let delete = "DELETE FROM m WHERE node = '0'";
    let answer = cluster.client(0).query("d", delete);
    assert!(answer["results"][0]["error"].is_null(), "{answer}");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
    cluster.wait_alike("d", "SHOW RETENTION POLICIES", |answer| {
        answer["results"][0]["series"][0]["values"]
            .as_array()
            .map(Vec::len)
            == Some(2)
    });
    let asked = ["cluster", "status", "--url", &cluster.urls()[1]];
    let shown = cluster.nodes[0].sandbox.command(&asked).output().unwrap();
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert_eq!(shown.lines().count(), 5, "{shown}");
    assert!(shown.ends_with(" is the leader\n"), "{shown}");
    let watched = [&asked[..], &["--watch", "1"]].concat();
    let mut watching = cluster.nodes[0].sandbox.command(&watched);
    let mut watching = watching.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(watching.stdout.take().unwrap()).lines();
    let is_told =
        |line: &io::Result<String>| line.as_ref().is_ok_and(|l| l.ends_with(" is the leader"));
    assert_eq!(lines.filter(is_told).take(2).count(), 2);
    // Nobody reads the output any more.
    assert!(watching.wait().unwrap().success());
    cluster.client(0).run("DROP DATABASE d");
    cluster.wait_alike("", "SHOW DATABASES", |answer| {
        !answer.to_string().contains("\"d\"")
    });
}

/// docs/clustering.md documents these limits. This test shows what happens to users who rely on more.
#[test]
fn what_is_not_promised_does_happen() {
    const QUERY: &str = "SELECT v FROM m";
    let cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.client(0).write("d", "m v=0 1");
    let value = |answer: &serde_json::Value| {
        let row = &answer["results"][0]["series"][0]["values"][0];
        row[1].as_f64()
    };
    cluster.wait_alike("d", QUERY, |answer| value(answer) == Some(0.0));

    // Two nodes write to the same point before they hear of each other. Each reads its own value, and one value is
    // lost.
    let replicators = &cluster.nodes[..2];
    for node in replicators {
        node.signal_replicator("STOP");
    }
    for at in 0..2 {
        cluster.client(at).write("d", &format!("m v={} 1", at + 1));
    }
    let read = |at: usize| value(&cluster.client(at).query("d", QUERY));
    assert_eq!(
        [read(0), read(1), read(2)],
        [Some(1.0), Some(2.0), Some(0.0)]
    );
    let status = [
        "cluster",
        "status",
        "--wait-equal",
        "1",
        "--url",
        &cluster.urls()[2],
    ];
    let status = cluster.nodes[2].sandbox.command(&status).output().unwrap();
    assert_eq!(status.status.code(), Some(5), "nodes differ");
    for node in replicators {
        node.signal_replicator("CONT");
    }
    cluster.wait_alike("d", QUERY, |answer| value(answer) > Some(0.0));
}

#[test]
fn a_node_that_was_away_comes_back_with_all_of_it() {
    let mut cluster = Cluster::start(3);
    cluster.client(0).run("CREATE DATABASE d");
    cluster.client(0).write("d", "m v=1 1\nold v=1 1");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
    cluster.nodes[2].kill();
    for time in 2..=200 {
        cluster
            .client(time % 2)
            .write("d", &format!("m v={time} {time}"));
    }
    let deleted = cluster.client(1).query("d", "DROP MEASUREMENT old");
    assert!(deleted["results"][0]["error"].is_null(), "{deleted}");
    cluster.client(0).run("CREATE DATABASE e");
    cluster.client(0).write("e", "m v=1 1");
    cluster.nodes[2].start();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(200));
    cluster.wait_alike("d", "SHOW MEASUREMENTS", |answer| {
        !answer.to_string().contains("old")
    });
    cluster.wait_alike("e", "SELECT count(v) FROM m", has_rows(1));
}

#[test]
fn without_a_majority_the_schema_waits_and_writes_and_queries_go_on() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let lines_before = cluster.nodes[0].replicator_log().lines().count();
    let began = Instant::now();
    let refused = cluster
        .client(0)
        .try_query("", "CREATE DATABASE e")
        .unwrap();
    assert_eq!(refused.status, 503, "{}", refused.text());
    assert!(began.elapsed() < Duration::from_secs(13));
    assert!(!refused.header("retry-after").is_empty());
    // The database may exist elsewhere, and agents drop a batch on 404.
    let unknown = cluster.client(0).try_write("unknown", "m v=1 1").unwrap();
    assert_eq!(unknown.status, 503, "{}", unknown.text());
    cluster.client(0).write("d", "m v=1 1");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
    let quorum = cluster
        .client(0)
        .send("POST", "/write?db=d&consistency=quorum", &[], "m v=2 2")
        .unwrap();
    assert_eq!(quorum.status, 503);
    assert!(
        quorum.text().contains("outcome unknown"),
        "{}",
        quorum.text()
    );
    // Unreachable peers are logged, but not on every attempt.
    let lines = cluster.nodes[0].replicator_log().lines().count() - lines_before;
    assert!(lines < 100, "{lines} lines in {:?}", began.elapsed());
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(2));
    let quorum = wait::until("a write on two nodes", HEAL, || {
        let reply = cluster
            .client(0)
            .send("POST", "/write?db=d&consistency=all", &[], "m v=3 3");
        reply.ok().filter(|reply| reply.status == 204)
    });
    assert_eq!(quorum.status, 204);
}

/// Regardless of the nodes that drop and create the database, points written to the new one must not be dropped with
/// the old one.
#[test]
fn a_write_right_after_a_database_was_made_anew_elsewhere_stays() {
    let cluster = Cluster::start(3);
    cluster.create_database("d");
    for turn in 1..=10 {
        cluster.client(2).run("DROP DATABASE d");
        cluster.client(2).run("CREATE DATABASE d");
        cluster.client(0).write("d", &format!("m v={turn} {turn}"));
        cluster.wait_alike("d", "SELECT v FROM m", |answer| {
            answer["results"][0]["series"][0]["values"] == json!([[turn, turn]])
        });
    }
}

#[test]
fn without_its_replicator_a_node_takes_writes_and_changes_no_schema() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    cluster.nodes[0].kill_replicator();
    let refused = cluster
        .client(0)
        .try_query("", "CREATE DATABASE e")
        .unwrap();
    let told = refused.text();
    assert_eq!(refused.status, 503, "{told}");
    assert!(
        told.contains("the replicator of this node does not respond"),
        "{told}"
    );
    cluster.client(0).write("d", "m v=1 1");
    cluster.nodes[0].start_replicator();
    cluster.change(0, "", "CREATE DATABASE e");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(1));
}

#[test]
fn how_long_a_peer_has_been_behind_is_known_after_a_restart() {
    let mut cluster = Cluster::start(2);
    cluster.create_database("d");
    cluster.nodes[1].kill();
    cluster.client(0).write("d", "m v=1 1");
    let lag = |cluster: &Cluster| {
        let metrics = cluster.client(0).get("/cluster/metrics").json();
        metrics["peers"][0]["lag_seconds"].as_f64()
    };
    wait::until("it is behind", HEAL, || {
        lag(&cluster).filter(|seconds| *seconds > 4.0)
    });
    cluster.nodes[0].kill_replicator();
    cluster.nodes[0].start_replicator();
    let began = Instant::now();
    wait::until("it is so since before the restart", HEAL, || {
        let since_start = began.elapsed().as_secs_f64();
        lag(&cluster).filter(|seconds| *seconds > since_start + 3.0)
    });
}

/// Entries that cannot be stored for a peer stay in the database's WAL.
#[test]
fn a_full_disk_below_the_hints_costs_no_write() {
    let mut cluster = Cluster::new(2);
    let place = cluster.nodes[0].sandbox.path().join("small");
    let disk = match SmallDisk::mount(&place, 64) {
        Ok(disk) => disk,
        Err(reason) => return tools::skip("a full disk below the hints", &reason),
    };
    let hints = quoted(&place.join("hints"));
    cluster.nodes[0]
        .sandbox
        .set("cluster", "replication_log_dir", &hints);
    let mut cluster = cluster.started();
    cluster.create_database("d");
    cluster.nodes[1].kill();
    disk.fill();
    let text = "x".repeat(1000);
    for time in 1..=200 {
        let line = format!("m v={time},s=\"{time}{text}\" {time}");
        cluster.client(0).write("d", &line);
    }
    wait::until("the node says so", HEAL, || {
        let metrics = cluster.client(0).get("/cluster/metrics").json();
        metrics["degraded"]
            .to_string()
            .contains("hints")
            .then_some(())
    });
    cluster.nodes[1].start();
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(200));
    // Stop the node before its disk is unmounted.
    cluster.nodes[0].kill();
    drop(disk);
}

#[test]
fn processes_that_are_killed_lose_nothing_acknowledged() {
    let mut random = Random::new(seed());
    let seconds = times("CLUSTER_SECONDS", 10) as u64;
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    let writers = Writers::start(4, &cluster.urls(), "d", |writer, number| {
        format!("m,w={writer} v={number} {number}\nsame f{writer}={number} 1")
    });
    let until = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < until {
        let at = random.below(3);
        let node = &mut cluster.nodes[at];
        match random.below(3) {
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
    let written = writers.stop();
    assert!(written.acknowledged.len() > 20, "{written:?}");
    for query in ["SELECT count(v) FROM m", "SELECT * FROM same"] {
        cluster.wait_alike("d", query, |answer| {
            answer["results"][0]["series"][0]["values"].is_array()
        });
    }
    cluster.assert_holds("d", "SELECT v FROM m", &written.acknowledged);
}

#[test]
fn a_batch_of_any_size_reaches_the_other_nodes() {
    let mut cluster = Cluster::new(2);
    cluster.nodes[1]
        .sandbox
        .set("server", "max_body_size_bytes", "100000");
    let cluster = cluster.started();
    cluster.create_database("d");
    // The WAL contains more than fits into one message between nodes.
    let rows = 4_000_000;
    let mut lines = GzEncoder::new(Vec::new(), Compression::fast());
    for row in 0..rows {
        writeln!(lines, "m v=1 {row}").unwrap();
    }
    let lines = lines.finish().unwrap();
    let gzip = [("Content-Encoding", "gzip")];
    let written = cluster
        .client(0)
        .send("POST", "/write?db=d", &gzip, lines.as_slice());
    assert_eq!(written.unwrap().status, 204);
    cluster.client(0).write("d", "m v=1 -1");
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(rows + 1));
}

/// The number of repetitions: from an environment variable, or a small default.
fn times(variable: &str, few: usize) -> usize {
    setting::number(variable, few as u64) as usize
}

#[test]
fn a_write_right_after_a_database_was_made_elsewhere_finds_it() {
    let cluster = Cluster::start(3);
    for turn in 0..times("CLUSTER_CREATES", 100) {
        let name = format!("d{turn}");
        let (here, there) = (turn % 3, (turn + 1) % 3);
        cluster.client(here).run(&format!("CREATE DATABASE {name}"));
        cluster.client(there).write(&name, "m v=1 1");
    }
}

/// Under load, comparing write latencies with and without the fault.
#[test]
fn a_replicator_that_is_killed_again_and_again_costs_no_write() {
    let mut cluster = Cluster::start(3);
    cluster.create_database("d");
    let kills = times("CLUSTER_KILLS", 5);
    let lines = |writer: usize, number: u64| format!("m,w={writer} v={number} {number}");
    let urls = [cluster.urls().swap_remove(0)];
    cluster.create_database("calm");
    let half = Duration::from_millis(250);
    let calm = Writers::start(4, &urls, "calm", lines);
    calm.go_on_for(half * 2 * kills as u32);
    let calm = calm.stop();
    let writers = Writers::start(4, &urls, "d", lines);
    for _ in 0..kills {
        cluster.nodes[0].kill_replicator();
        writers.go_on_for(half);
        cluster.nodes[0].start_replicator();
        writers.go_on_for(half);
    }
    let written = writers.stop();
    assert!(written.failed.is_empty(), "{:?}", written.failed);
    eprintln!(
        "{kills} kills: p99 {:?}, undisturbed {:?}; {} writes, undisturbed {}",
        written.percentile(99),
        calm.percentile(99),
        written.acknowledged.len(),
        calm.acknowledged.len(),
    );
    let count = written.acknowledged.len() as u64;
    cluster.wait_alike("d", "SELECT count(v) FROM m", has_rows(count));
}

#[test]
fn continuous_queries_run_on_one_node_and_the_next_one_goes_on() {
    let mut cluster = Cluster::new(3);
    cluster.set("continuous_queries", "run_interval", "\"100ms\"");
    let mut cluster = cluster.started();
    cluster.client(0).run("CREATE DATABASE d");
    let query = "CREATE CONTINUOUS QUERY q ON d BEGIN SELECT count(v) INTO sums FROM m GROUP BY time(1s) END";
    cluster.client(1).run(query);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let from = now.as_secs() + 1;
    // One point every 100 ms for 8 s, written in advance.
    let times = (0..80).map(|at| from * 1_000_000_000 + at * 100_000_000);
    let lines: Vec<String> = times.map(|time| format!("m v=1 {time}")).collect();
    cluster.client(2).write("d", &lines.join("\n"));
    let told = |cluster: &Cluster, at: usize| {
        let answer = cluster.client(at).get("/api/v1/continuous_queries").json();
        answer["continuous_queries"][0].clone()
    };
    let runs = |cluster: &Cluster, at: usize| !told(cluster, at)["points_written"].is_null();
    let running = |cluster: &Cluster| {
        let mut alive = (0..3).filter(|at| cluster.nodes[*at].database.is_some());
        alive.find(|at| runs(cluster, *at))
    };
    let first = wait::until("a node runs it", HEAL, || running(&cluster));
    // All nodes know the last run.
    for at in 0..3 {
        wait::until("its last run travels", HEAL, || {
            (!told(&cluster, at)["last_run"].is_null()).then_some(())
        });
        assert_eq!(runs(&cluster, at), at == first, "node {}", at + 1);
    }
    cluster.nodes[first].kill();
    let second = wait::until("another node runs it", HEAL, || running(&cluster));
    assert_ne!(first, second);
    cluster.wait_alike("d", "SELECT sum(count) FROM sums", has_rows(80));
}
