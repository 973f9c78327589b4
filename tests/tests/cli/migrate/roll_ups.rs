//! What a migration does to continuous queries and their results.

use std::time::{SystemTime, UNIX_EPOCH};

use process_tests::clock::FakeClock;
use process_tests::{InfluxDb, Sandbox, wait};
use serde_json::{Value, json};

use super::{TargetNode, path_str};

const SECOND_NS: i64 = 1_000_000_000;
const MINUTE_NS: i64 = 60 * SECOND_NS;

fn now_ns() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    since_epoch.as_nanos() as i64
}

/// An InfluxDB whose query sums up `m` in a policy of this duration. It never runs the query itself.
fn influxdb_with_query(duration: &str, interval: &str) -> InfluxDb {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_CONTINUOUS_QUERIES_ENABLED", "false")]);
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().run(&format!(
        "CREATE RETENTION POLICY raw ON d DURATION {duration} REPLICATION 1"
    ));
    influxdb.client().run(&format!(
        "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT sum(v) AS v INTO d.autogen.o FROM d.raw.m GROUP BY time({interval}) END"
    ));
    influxdb
}

fn write_raw(client: &process_tests::Client, lines: &str) {
    let reply = client.send("POST", "/write?db=d&rp=raw", &[], lines);
    assert_eq!(reply.unwrap().status, 204);
}

fn results(target: &TargetNode) -> Value {
    let rows = target.node.client().rows("d", "SELECT v FROM o");
    rows.iter().map(|row| row[1].clone()).collect()
}

/// Returns the start of the next second, once that has begun.
fn next_second_ns() -> i64 {
    let next_ns = (now_ns() / SECOND_NS + 1) * SECOND_NS;
    wait::until("the next second", || {
        (now_ns() >= next_ns).then_some(next_ns)
    })
}

#[test]
fn finish_computes_only_the_results_that_influxdb_could_not() {
    let influxdb = influxdb_with_query("INF", "1s");
    let (old, target) = (influxdb.client(), TargetNode::start());
    let new = target.node.client();
    target.migrate("run", old.url()).assert(0, "equal");
    // From before the migration, and from during it: a result that a client corrects, and one that it deletes.
    let times = [
        now_ns() / SECOND_NS * SECOND_NS - MINUTE_NS,
        next_second_ns(),
    ];
    for time in times {
        for time in [time, time + SECOND_NS] {
            write_raw(old, &format!("m v=1 {time}"));
            old.write("d", &format!("o v=1 {time}"));
        }
        new.write("d", &format!("o v=100 {time}"));
        let _deleted = new.query(
            "d",
            &format!("DELETE FROM o WHERE time = {}", time + SECOND_NS),
        );
    }
    // A client moves to the node, and InfluxDB stores a sum that lacks the client's point.
    let moved_ns = times[1] + 2 * SECOND_NS;
    write_raw(new, &format!("m,client=new v=20 {moved_ns}"));
    write_raw(old, &format!("m v=3 {moved_ns}"));
    while next_second_ns() < moved_ns + 3 * SECOND_NS {}
    old.write("d", &format!("o v=3 {moved_ns}"));
    let files = influxdb.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "1 backfilled");
    assert_eq!(results(&target), json!([100, 100, 23]));
}

#[test]
fn finish_is_refused_when_the_move_has_outlasted_the_raw_policy() {
    let files = influxdb_with_query("1h", "1m").stop();
    let mut sandbox = Sandbox::new();
    let clock = FakeClock::install(&mut sandbox);
    let mut target = TargetNode::start_in(sandbox);
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    target.node.stop();
    clock.set(3 * 3600);
    target.node = target.sandbox.start();
    // Only the node's clock is ahead.
    target.sandbox.launcher.clear();
    target
        .migrate("finish", "")
        .assert(1, "outlasted a retention policy");
    target
        .migrate_with("finish", "", &["--force"])
        .assert(0, "migration finished");
}

#[test]
fn query_cannot_be_dropped_on_the_node_until_the_migration_is_finished() {
    let files = influxdb_with_query("INF", "1m").stop();
    let target = TargetNode::start();
    let (client, statement) = (target.node.client(), "DROP CONTINUOUS QUERY c ON d");
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    assert!(
        client
            .query_error("d", statement)
            .contains("is being migrated")
    );
    target.migrate("finish", "").assert(0, "1 created");
    client.run(statement);
    assert!(client.rows("", "SHOW CONTINUOUS QUERIES").is_empty());
}

#[test]
fn query_that_a_client_created_under_the_same_name_is_kept() {
    let files = influxdb_with_query("INF", "1m").stop();
    let target = TargetNode::start();
    let client = target.node.client();
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    client.run(
        "CREATE CONTINUOUS QUERY c ON d BEGIN SELECT max(v) INTO p FROM m GROUP BY time(1h) END",
    );
    target.migrate("finish", "").assert(0, "which is kept");
    assert!(
        client
            .query("", "SHOW CONTINUOUS QUERIES")
            .to_string()
            .contains("max(v)")
    );
}

/// The database `moved` was copied hours ago and is now dropped. `d` has a corrected result from after that.
fn after_an_earlier_move() -> (InfluxDb, TargetNode) {
    let influxdb = influxdb_with_query("INF", "1m");
    let old = influxdb.client();
    old.run(
        "CREATE DATABASE moved; CREATE RETENTION POLICY raw ON moved DURATION 1h REPLICATION 1",
    );
    old.run(
        "CREATE CONTINUOUS QUERY c ON moved BEGIN SELECT sum(v) INTO moved.autogen.o FROM moved.raw.m GROUP BY time(1m) END",
    );
    let corrected_ns = (now_ns() / MINUTE_NS - 30) * MINUTE_NS;
    write_raw(old, &format!("m v=1 {corrected_ns}"));
    old.write("d", &format!("o v=100 {corrected_ns}"));

    let mut sandbox = Sandbox::new();
    FakeClock::install(&mut sandbox).set(-3 * 3600);
    let mut target = TargetNode::start_in(sandbox);
    target
        .migrate_with("run", old.url(), &["--db=moved"])
        .assert(0, "equal");
    target.node.stop();
    target.sandbox.launcher.clear();
    target.node = target.sandbox.start();

    old.run("DROP DATABASE moved");
    (influxdb, target)
}

#[test]
fn database_that_moved_hours_ago_widens_no_backfill_of_a_forced_finish_without_the_source() {
    let (influxdb, target) = after_an_earlier_move();
    let files = influxdb.stop();
    target
        .migrate("run", path_str(files.path()))
        .assert(0, "equal");
    drop(files);

    target
        .migrate_with("finish", "", &["--force"])
        .assert(3, "without comparing");

    assert_eq!(results(&target), json!([100]));
}

#[test]
fn database_that_moved_hours_ago_neither_blocks_the_finish_nor_widens_the_backfills_of_others() {
    let (influxdb, target) = after_an_earlier_move();
    let files = influxdb.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "cannot be computed");
    assert_eq!(results(&target), json!([100]));
}
