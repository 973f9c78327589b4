//! The copy of a database that InfluxDB has dropped, and that an agent has created again, stays until the owner decides.

use process_tests::{InfluxDb, tools, wait};

use super::finish::{point_count, small_influxdb};
use super::{CommandOutput, START_NS, TargetNode, path_str};

const REFUSED: &str = "none of the earlier shards of [\"d\"]";
const REPLACED: &str = "replaces the copy in";

fn run(influxdb: &InfluxDb, target: &TargetNode, options: &[&str]) -> CommandOutput {
    let options = [&["--skip=users"], options].concat();
    target.migrate_with("run", influxdb.client().url(), &options)
}

/// Gives `d` two points in place of its one.
fn recreate(influxdb: &InfluxDb) {
    influxdb.client().run("DROP DATABASE d; CREATE DATABASE d");
    influxdb.client().write("d", "m v=1 1\nm v=2 2");
}

#[test]
fn copy_survives_every_step_but_a_run_that_names_it_and_a_second_drop_ends_the_refusal() {
    let influxdb = small_influxdb();
    let url = influxdb.client().url();
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");
    recreate(&influxdb);

    target.migrate("plan", url).assert(0, "a run is refused");
    let subscribe = [
        "shadow",
        "subscribe",
        "--from",
        url,
        "--to",
        target.node.url(),
    ];
    let output = target.sandbox.command(&subscribe).output().unwrap();
    CommandOutput::from(output).assert(1, REFUSED);
    tools::run(target.sandbox.command(&subscribe).arg("--db=d"));
    run(&influxdb, &target, &[]).assert(1, REFUSED);
    run(&influxdb, &target, &["--db=e"]).assert(1, REFUSED);
    run(&influxdb, &target, &["--db=d", "--rp=autogen"]).assert(1, REFUSED);

    // This run records no shard of `d`, so the next one is still refused.
    run(&influxdb, &target, &["--db=e", "--force"]).assert(0, "equal");
    run(&influxdb, &target, &[]).assert(1, "drop the database in InfluxDB again");

    influxdb.client().run("DROP DATABASE d");
    let files = influxdb.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "\"d\" keeps its points");
    assert_eq!(point_count(target.node.client(), "d"), 1);
}

#[test]
fn finish_of_another_database_is_refused_until_it_is_forced() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");
    recreate(&influxdb);
    target
        .migrate("finish", "")
        .assert(1, "--force, which also replaces the copy");
    let files = influxdb.stop();
    let finish = |options: &[&str]| target.migrate_with("finish", path_str(files.path()), options);

    finish(&["--db=e"]).assert(1, REFUSED);
    assert_eq!(point_count(target.node.client(), "d"), 1);

    finish(&["--db=e", "--force"]).assert(0, REPLACED);
    assert_eq!(point_count(target.node.client(), "d"), 2);
}

#[test]
fn advised_name_replaces_the_copy_for_good_even_with_an_empty_database() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    run(&influxdb, &target, &["--db=d:old"]).assert(0, "equal");
    influxdb.client().run("DROP DATABASE d; CREATE DATABASE d");

    run(&influxdb, &target, &[]).assert(1, "--db d:old");
    run(&influxdb, &target, &["--db=d:old"]).assert(0, REPLACED);

    assert_eq!(point_count(target.node.client(), "old"), 0);
    run(&influxdb, &target, &[]).assert(0, "equal");
}

/// Drops the shards of a database, as their expiry would.
fn drop_shards(influxdb: &InfluxDb, database: &str) {
    let shards = influxdb.client().query("", "SHOW SHARDS");
    let all_series = shards["results"][0]["series"].as_array().unwrap();
    let series = all_series.iter().find(|series| series["name"] == database);
    for shard in series.unwrap()["values"].as_array().unwrap() {
        influxdb.client().run(&format!("DROP SHARD {}", shard[0]));
    }
}

#[test]
fn only_a_shard_that_cannot_have_expired_in_its_own_policy_causes_the_refusal() {
    for exists_on_node in [false, true] {
        // InfluxDB looks for expired shards only every half hour.
        let influxdb = InfluxDb::start();
        let old = influxdb.client();
        old.run("CREATE DATABASE d; CREATE RETENTION POLICY hour ON d DURATION 1h REPLICATION 1");
        old.run(
            "CREATE DATABASE e; CREATE RETENTION POLICY unused ON e DURATION INF REPLICATION 1",
        );
        old.write("d", "m v=1 1");
        old.write("e", "m v=1 1");
        old.run("ALTER RETENTION POLICY autogen ON e DURATION 1w");
        let target = TargetNode::start();
        if exists_on_node {
            target.node.client().run("CREATE DATABASE e");
        }
        run(&influxdb, &target, &[]).assert(0, "equal");

        drop_shards(&influxdb, "e");
        run(&influxdb, &target, &[]).assert(0, "equal");

        recreate(&influxdb);
        run(&influxdb, &target, &[]).assert(1, REFUSED);
    }
}

#[test]
fn database_that_is_created_again_with_a_short_duration_keeps_its_copy() {
    for exists_on_node in [false, true] {
        let influxdb = small_influxdb();
        let target = TargetNode::start();
        if exists_on_node {
            target.node.client().run("CREATE DATABASE d");
        }
        run(&influxdb, &target, &[]).assert(0, "equal");

        influxdb
            .client()
            .run("DROP DATABASE d; CREATE DATABASE d WITH DURATION 7d");
        influxdb.client().write("d", "status v=1");

        run(&influxdb, &target, &[]).assert(1, REFUSED);
        assert_eq!(point_count(target.node.client(), "d"), 1);
    }
}

#[test]
fn owner_who_lets_all_shards_expire_with_a_shorter_duration_finishes_with_the_advised_name() {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_RETENTION_CHECK_INTERVAL", "100ms")]);
    let old = influxdb.client();
    old.run("CREATE DATABASE d; CREATE DATABASE e");
    old.write("d", "m v=1 1");
    old.write("e", "m v=1 1");
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");

    old.run("ALTER RETENTION POLICY autogen ON d DURATION 1w");
    wait::until("the shard has expired", || {
        let shards = old.query("", "SHOW SHARD GROUPS").to_string();
        (!shards.contains("\"d\"")).then_some(())
    });
    let files = influxdb.stop();
    let finish = |options: &[&str]| target.migrate_with("finish", path_str(files.path()), options);

    finish(&[]).assert(1, "name all of it with --db");
    let output = finish(&["--db=d"]);
    output.assert(0, "Removed 1 point");
    output.assert(0, "migration finished");
}

/// Gives a database all those shards that a step records because they are the newest.
fn write_many_shards(influxdb: &InfluxDb, database: &str) {
    const WEEK_NS: i64 = 7 * 86_400 * 1_000_000_000;
    let lines: Vec<String> = (0..33)
        .map(|week| format!("m v=1 {}", START_NS - week * WEEK_NS))
        .collect();
    influxdb.client().write(database, &lines.join("\n"));
}

#[test]
fn database_whose_newest_shard_was_in_a_dropped_policy_is_still_the_same() {
    let influxdb = small_influxdb();
    let old = influxdb.client();
    write_many_shards(&influxdb, "e");
    old.run("CREATE RETENTION POLICY debug ON d DURATION INF REPLICATION 1");
    old.run("SELECT v INTO d.debug.m FROM d.autogen.m");
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");

    old.run("DROP RETENTION POLICY debug ON d");
    old.write("d", &format!("m v=2 {}", START_NS + 1));

    run(&influxdb, &target, &[]).assert(0, "equal");
    assert_eq!(point_count(target.node.client(), "d"), 2);
}

#[test]
fn copy_is_guarded_although_another_database_has_all_the_newest_shards() {
    let influxdb = small_influxdb();
    write_many_shards(&influxdb, "e");
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");

    recreate(&influxdb);

    run(&influxdb, &target, &[]).assert(1, REFUSED);
    assert_eq!(point_count(target.node.client(), "d"), 1);
}
