//! Exports and `SELECT … INTO` on a node that has yet to get points which another node has acknowledged.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use process_tests::client::url_encode;
use process_tests::export_marks::strip_marks;
use process_tests::fault_proxy::{FaultProxy, LinkFaults};
use process_tests::http_faults::HttpFaultProxy;
use process_tests::node::find_files;
use process_tests::{Client, Cluster, tools, wait};
use serde_json::Value;

use crate::{COUNT, assert_mentions, daily_points, start_with_points};

const PUNCTUAL: usize = 0;
const LAGGING: usize = 2;
const COPY: &str = "SELECT * INTO spare FROM m GROUP BY *";
/// In seconds, like the next one. No test waits for this to pass.
const LONG_WAIT: u32 = 3600;
const SHORT_WAIT: u32 = 6;

/// Starts three nodes with one query slot each and 100 points on one day. Returns the link over which points reach the
/// last node. Schema changes and clients reach it directly.
fn start_cluster(wait_secs: u32) -> (Cluster, Arc<FaultProxy>) {
    start_with_link(Cluster::new(3).with_elections(), wait_secs)
}

fn start_with_link(mut cluster: Cluster, wait_secs: u32) -> (Cluster, Arc<FaultProxy>) {
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    cluster.set(
        "cluster",
        "heartbeat_miss_threshold",
        &wait_secs.to_string(),
    );
    cluster.set("cluster", "anti_entropy_enabled", "false");
    cluster.set("server", "max_concurrent_queries", "1");

    let lagging = &mut cluster.nodes[LAGGING];
    let link = FaultProxy::start("127.0.0.1", &lagging.address);
    lagging.address = link.address().to_string();
    lagging
        .sandbox
        .set("cluster", "cluster_addr", &format!("{:?}", link.address()));
    cluster.set_peers(&[0, 1, 2]);

    (start_with_points(cluster), Arc::new(link))
}

/// Writes points that the last node does not get until the link is healed.
fn write_late(cluster: &Cluster, link: &FaultProxy, lines: &str) {
    link.set(LinkFaults::BLOCKED, LinkFaults::default());
    cluster.client(PUNCTUAL).write("d", lines);
}

fn export_arguments(format: &str, location: &Path) -> String {
    format!("export --{format} --db d --to {}", location.display())
}

fn read_files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    find_files(directory, "")
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

fn results(client: &Client, statements: &str) -> Value {
    client.try_query("d", statements).unwrap().json()["results"].take()
}

/// Copies `m` to a new measurement, and calls `action` with the statement's id while it runs. Returns its result.
fn while_copy_runs(client: &Client, target: &str, action: impl FnOnce(&Value)) -> Value {
    let statement = format!("SELECT * INTO {target} FROM m");
    thread::scope(|scope| {
        let copy = scope.spawn(|| results(client, &statement));
        let row = wait::until("the copy is listed", || {
            assert!(!copy.is_finished(), "the copy has not waited");
            client
                .rows("", "SHOW QUERIES")
                .into_iter()
                .find(|row| row[1].as_str().unwrap().contains(target))
        });

        action(&row[0]);
        copy.join().unwrap()[0].take()
    })
}

#[test]
fn export_that_may_follow_a_peer_waits_for_its_points_and_lists_again() {
    let (cluster, link) = start_cluster(LONG_WAIT);
    let lagging = &cluster.nodes[LAGGING];
    let link_to_heal = link.clone();
    let heal_when_export_waits = move |head: &str, _: &[u8]| {
        if head.contains("format=wait") {
            link_to_heal.heal();
        }
        None
    };
    let address = lagging.database.as_ref().unwrap().address();
    let proxy = HttpFaultProxy::with_interceptor(address, 0, Box::new(heal_when_export_waits));

    for (format, has_mark, days) in [
        ("parquet", true, 1..4),
        ("iceberg", true, 4..7),
        ("parquet", false, 7..10),
        ("iceberg", false, 10..13),
    ] {
        let location = tempfile::tempdir().unwrap();
        let arguments = export_arguments(format, location.path());
        write_late(&cluster, &link, &daily_points(days));
        cluster.nodes[PUNCTUAL].run(&arguments);
        if !has_mark {
            strip_marks(location.path());
        }

        let measurement = format!("after_{format}_{has_mark}");
        write_late(&cluster, &link, &format!("{measurement} v=1 1"));

        let mut command = lagging.sandbox.command(&[]);
        let report = tools::run(
            command
                .args(arguments.split(' '))
                .args(["--url", &proxy.url()]),
        );

        assert!(!report.contains("removed"), "{report}");
        let files = find_files(location.path(), ".parquet");
        assert_mentions(&format!("{files:?}"), &measurement);
    }
}

#[test]
fn export_from_a_node_that_keeps_lagging_changes_nothing_unless_it_takes_over() {
    let (cluster, link) = start_cluster(SHORT_WAIT);
    let lagging = &cluster.nodes[LAGGING];
    write_late(&cluster, &link, &daily_points(1..4));
    let run_on_lagging = |arguments: &str| {
        let mut command = lagging.sandbox.command(&[]);
        command
            .args(arguments.split(' '))
            .args(["--url", lagging.client().url()]);
        command.output().unwrap()
    };

    for format in ["parquet", "iceberg"] {
        let location = tempfile::tempdir().unwrap();
        let arguments = export_arguments(format, location.path());
        cluster.nodes[PUNCTUAL].run(&arguments);
        let files = read_files(location.path());
        // This table has no writer yet, and is exported first.
        lagging
            .client()
            .write("d", &format!("after_{format} v=1 1"));

        let refusal = run_on_lagging(&arguments);
        assert_eq!(refusal.status.code(), Some(1), "{refusal:?}");
        assert_mentions(&String::from_utf8_lossy(&refusal.stderr), "node 1 at");
        assert!(read_files(location.path()) == files, "{format} has changed");

        let takeover = run_on_lagging(&format!("{arguments} --take-over"));
        assert_mentions(
            &String::from_utf8_lossy(&takeover.stdout),
            "3 files removed",
        );
    }
}

#[test]
fn select_into_waits_for_earlier_writes_without_a_slot_unless_it_has_a_time_condition() {
    let (cluster, link) = start_cluster(LONG_WAIT);
    let client = cluster.client(LAGGING);
    write_late(&cluster, &link, "m new_field=1 1000");

    for source in ["m WHERE time >= 0", "(SELECT v FROM m WHERE time >= 0)"] {
        let rows = client.rows("d", &format!("SELECT * INTO part FROM {source}"));
        assert_eq!(rows[0][1], 100);
    }

    let killed = while_copy_runs(client, "killed", |id| {
        client.run(&format!("KILL QUERY {id}"))
    });
    assert_eq!(killed["error"], "query interrupted");

    let complete = while_copy_runs(client, "complete", |_| {
        assert_eq!(client.rows("d", COUNT)[0][1], 100);
        link.heal();
    });
    assert_eq!(complete["series"][0]["values"][0][1], 101, "{complete}");
    assert_eq!(complete["messages"], Value::Null);
}

#[test]
fn select_into_on_a_stale_node_or_beside_a_silent_member_copies_and_stops_the_drop() {
    let (mut cluster, link) = start_cluster(SHORT_WAIT);
    let script = format!("{COPY}; DROP MEASUREMENT m");
    let assert_drop_is_stopped = |client: &Client, reason: &str| {
        let results = results(client, &script);
        assert_mentions(&results[0]["error"].to_string(), reason);
        assert_eq!(results[1]["error"], "not executed");
        assert_eq!(client.rows("d", "SELECT count(v) FROM spare")[0][1], 100);
    };

    write_late(&cluster, &link, &daily_points(1..4));
    assert_drop_is_stopped(cluster.client(LAGGING), "has yet to deliver");

    cluster.nodes[LAGGING].kill_replicator();
    assert_drop_is_stopped(cluster.client(LAGGING), "cut off");

    // This waits for an election, if one is needed.
    cluster.change_schema(PUNCTUAL, "", "CREATE DATABASE other");
    let script = format!("{COPY}; {COUNT}; DROP MEASUREMENT m");
    let response = results(cluster.client(PUNCTUAL), &script);
    assert_mentions(&response[2]["error"].to_string(), "nothing was removed");
    let copy = &response[0];
    assert_eq!(copy["series"][0]["values"][0][1], 103);
    assert_mentions(&copy["messages"].to_string(), "node 3 at");
}

#[test]
fn select_into_fails_even_in_csv_if_the_member_with_the_missing_writes_falls_silent() {
    let (mut cluster, link) = start_cluster(SHORT_WAIT);
    write_late(&cluster, &link, &daily_points(1..4));
    wait::until("the node knows that it lags", || {
        let reply = cluster.client(LAGGING).get("/ready?max_lag=1s");
        reply.text().contains("has yet to deliver").then_some(())
    });
    cluster.nodes[PUNCTUAL].kill_replicator();

    let target = format!("/query?db=d&q={}", url_encode(COPY));
    let headers = [("Accept", "application/csv")];
    let reply = cluster
        .client(LAGGING)
        .send("POST", &target, &headers, ())
        .unwrap();

    assert_eq!(reply.status, 400);
    assert_mentions(&reply.text(), "the copy may be incomplete");
}

#[test]
fn select_into_waits_for_the_backlog_of_a_live_peer_but_not_for_a_disconnected_member() {
    let (mut cluster, link) = start_cluster(LONG_WAIT);
    cluster.nodes[1].kill_replicator();
    // A replicator that has never heard from a member need not wait to take it for disconnected.
    let lagging = &mut cluster.nodes[LAGGING];
    lagging.kill();
    // Its wait then leaves a busy peer more time to report the backlog.
    lagging
        .sandbox
        .set("cluster", "heartbeat_interval_secs", "2");
    lagging.start();
    cluster.create_database_via(LAGGING, "other");
    let client = cluster.client(LAGGING);

    let copy = &results(client, COPY)[0];
    assert_eq!(copy["series"][0]["values"][0][1], 100, "{copy}");
    assert_mentions(&copy["messages"].to_string(), &cluster.nodes[1].address);

    write_late(&cluster, &link, &daily_points(1..4));
    let error = results(client, COPY)[0]["error"].to_string();
    assert_mentions(&error, "the copy may be incomplete");
}

#[test]
fn consecutive_copies_share_one_wait_and_its_warning_until_another_statement() {
    /// With heartbeats every second.
    const WAIT: Duration = Duration::from_secs(4);
    // A wait for each would outlast the client's patience.
    const COPIES: usize = (wait::DEADLINE.as_secs() / WAIT.as_secs()) as usize + 15;
    let cluster = Cluster::new(3);
    let (mut cluster, _link) = start_with_link(cluster, LONG_WAIT);
    // A leader without its database would cause an election.
    let leader = cluster.leader();
    cluster.nodes[(leader + 1) % 3].kill_database();
    let warnings = |statements: &[&str]| -> Vec<bool> {
        let results = results(cluster.client(leader), &statements.join("; "));
        (0..statements.len())
            .map(|index| {
                results[index]["messages"]
                    .to_string()
                    .contains("may lack points")
            })
            .collect()
    };

    assert_eq!(warnings(&[COPY; COPIES]), [true; COPIES]);

    let started = Instant::now();
    assert_eq!(warnings(&[COPY, COUNT, COPY]), [true, false, true]);
    assert!(
        started.elapsed() >= 2 * WAIT,
        "the last copy has not waited"
    );
}

#[test]
fn select_into_stops_waiting_at_the_query_timeout() {
    let mut cluster = Cluster::new(2).with_elections();
    cluster.set(
        "cluster",
        "heartbeat_miss_threshold",
        &LONG_WAIT.to_string(),
    );
    let mut cluster = start_with_points(cluster);
    let copier = &mut cluster.nodes[1];
    let database = copier.database.take().unwrap();
    copier.database = Some(copier.sandbox.restart_with(
        database,
        "server",
        "query_timeout_secs",
        "2",
    ));
    cluster.wait_until_settled();
    cluster.nodes[0].kill();

    assert_mentions(
        &cluster.client(1).query_error("d", COPY),
        "server.query_timeout_secs",
    );
}
