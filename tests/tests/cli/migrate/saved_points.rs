//! A run saves the points that it removes from the node, or removes nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use process_tests::{Cluster, InfluxDb, advice, tools};
use serde_json::{Value, json};

use super::finish::{names, point_count, small_influxdb};
use super::{CommandOutput, DAY_NS, START_NS, TargetNode, path_str};

const NOT_SAVED: &str = "cannot save the points that the run would remove from";

/// Each way to lose the point of `d` in InfluxDB, with the options of the run that then removes it.
const REMOVALS: [(&str, &[&str]); 4] = [
    ("DELETE FROM m", &[]),
    ("DROP RETENTION POLICY autogen ON d", &["--db=d"]),
    ("DROP DATABASE d", &["--db=d"]),
    (
        "ALTER RETENTION POLICY autogen ON d DURATION 1w",
        &["--db=d"],
    ),
];

fn run(influxdb: &InfluxDb, target: &TargetNode, options: &[&str]) -> CommandOutput {
    let options = [&["--skip=users"], options].concat();
    target.migrate_with("run", influxdb.client().url(), &options)
}

fn saved_files(target: &TargetNode) -> Vec<PathBuf> {
    let entries = fs::read_dir(target.sandbox.path().join("removed"));
    let paths = entries.into_iter().flatten();
    paths.map(|entry| entry.unwrap().path()).collect()
}

fn cancel(target: &TargetNode) {
    let arguments = ["migrate", "cancel", "--to", target.node.url()];
    tools::run(&mut target.sandbox.command(&arguments));
}

/// The points of `d`, even if the node has lost that database or its default policy.
fn stored_points(target: &TargetNode) -> Value {
    let reply = target
        .node
        .client()
        .try_query("d", "SELECT v FROM autogen.m");
    reply.unwrap().json()["results"][0]["series"][0]["values"].clone()
}

#[test]
fn run_saves_exactly_the_values_that_it_removes_from_several_shards() {
    const EVERYTHING: &str = "SELECT * FROM /.*/ GROUP BY *";
    let influxdb = small_influxdb();
    let old = influxdb.client();
    let gone: Vec<String> = (0..3)
        .map(|week| {
            let time = START_NS + week * 7 * DAY_NS;
            format!("m,id=gone\\ 1 v={week}.5,n={week}i,s=\"a \\\"b\\\"\n# DDL\" {time}")
        })
        .collect();
    old.write("d", &gone.join("\n"));
    let target = TargetNode::start();
    let client = target.node.client();
    run(&influxdb, &target, &[]).assert(0, "equal");
    run(&influxdb, &target, &[]).assert(0, "equal");
    assert!(!target.sandbox.path().join("removed").exists());

    client.write("d", &format!("m,id=gone\\ 1 n=7i {START_NS}"));
    let before = client.query("d", EVERYTHING);
    let _deleted = old.query("d", "DELETE FROM m WHERE id = 'gone 1'");
    let output = run(&influxdb, &target, &[]);

    output.assert(0, "Removed 3 points of \"d\".\"autogen\"");
    assert_eq!(point_count(client, "d"), 1);
    let [file] = saved_files(&target).try_into().unwrap();
    assert_eq!(
        fs::metadata(&file).unwrap().permissions().mode() & 0o777,
        0o600
    );

    let mut status = target
        .sandbox
        .command(&["migrate", "status", "--json", "--state=state"]);
    let report: Value = serde_json::from_str(&tools::run(&mut status)).unwrap();
    assert_eq!(
        report["saved"],
        json!([{"path": file, "database": "d", "policy": "autogen", "cause": "deleted", "points": 3}])
    );

    // A later run keeps the file, and adds its own.
    let content = fs::read(&file).unwrap();
    let _deleted = old.query("e", "DELETE FROM m");
    run(&influxdb, &target, &[]).assert(0, "Removed 1 point of \"e\"");
    assert_eq!(fs::read(&file).unwrap(), content);
    assert_eq!(saved_files(&target).len(), 2);

    cancel(&target);
    advice::follow(&output.text, "hyperbytedb import");
    assert_eq!(client.query("d", EVERYTHING), before);
}

#[test]
fn each_kind_of_removal_waits_until_its_points_are_saved_and_the_advice_brings_them_back() {
    for (statement, options) in REMOVALS {
        let influxdb = small_influxdb();
        let target = TargetNode::start();
        run(&influxdb, &target, &[]).assert(0, "equal");
        let before = stored_points(&target);
        assert!(before.is_array());
        let _removed = influxdb.client().query("d", statement);

        let obstacle = target.sandbox.path().join("removed");
        fs::write(&obstacle, "not a directory").unwrap();
        run(&influxdb, &target, options).assert(1, NOT_SAVED);
        assert_eq!(stored_points(&target), before, "{statement}");

        let elsewhere = [options, &["--save-removed=it's elsewhere"]].concat();
        let output = run(&influxdb, &target, &elsewhere);
        output.assert(0, "Removed 1 point of \"d\".\"autogen\"");
        assert_eq!(stored_points(&target), Value::Null, "{statement}");

        cancel(&target);
        advice::follow(
            output.text.split("get the copy back").nth(1).unwrap(),
            "hyperbytedb",
        );
        assert_eq!(stored_points(&target), before, "{statement}");
    }
}

#[test]
fn database_whose_points_could_not_be_saved_keeps_its_query_and_survives_the_end_of_the_migration()
{
    for has_client_delete in [false, true] {
        let influxdb = small_influxdb();
        let target = TargetNode::start();
        let client = target.node.client();
        run(&influxdb, &target, &[]).assert(0, "equal");
        influxdb.client().run("DROP DATABASE d");
        if has_client_delete {
            // The run then empties the database, and leaves it to the end of the migration to drop it.
            let _deleted = client.query("d", "DELETE FROM m WHERE time < 0");
        }
        run(&influxdb, &target, &["--db=d", "--save-removed=state"]).assert(1, NOT_SAVED);

        let files = influxdb.stop();
        let finish = target.migrate("finish", path_str(files.path()));

        finish.assert(0, "migration finished");
        assert_eq!(point_count(client, "d"), 1);
        if !has_client_delete {
            assert_eq!(names(client, "SHOW CONTINUOUS QUERIES"), json!(["c"]));
        }
    }
}

#[test]
fn finish_saves_where_the_last_run_did_and_names_that_directory() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    run(&influxdb, &target, &[]).assert(0, "equal");
    let _deleted = influxdb.client().query("d", "DELETE FROM m");
    let files = influxdb.stop();
    let directory = target.sandbox.path().join("elsewhere");

    let output = target.migrate_with("run", path_str(files.path()), &["--save-removed=elsewhere"]);

    output.assert(0, &format!("--save-removed={}", directory.display()));
    let note = format!("points that they removed in {}", directory.display());
    target.migrate("finish", "").assert(0, &note);
}

#[test]
fn policy_is_not_shortened_while_only_a_silent_member_has_some_of_its_points() {
    let influxdb = small_influxdb();
    let mut cluster = Cluster::new(3);
    cluster.set("cluster", "heartbeat_interval_secs", "1");
    let mut cluster = cluster.start_all();
    let leader = cluster.leader();
    let silent = (leader + 1) % 3;
    let run = |cluster: &Cluster| -> CommandOutput {
        let from = influxdb.client().url();
        let to = cluster.client(leader).url();
        let arguments = ["migrate", "run", "--skip=users", "--from", from, "--to", to];
        cluster.nodes[leader]
            .sandbox
            .command(&arguments)
            .output()
            .unwrap()
            .into()
    };
    run(&cluster).assert(0, "equal");
    cluster.wait_for_count("SELECT count(v) FROM d..m", 1);

    cluster.nodes[silent].kill_replicator();
    cluster.client(silent).write("d", "m v=2 2");
    influxdb
        .client()
        .run("ALTER RETENTION POLICY autogen ON d DURATION 1w");
    run(&cluster).assert(1, "has not delivered its writes");

    cluster.nodes[silent].start_replicator();
    cluster.wait_in_sync(leader);
    run(&cluster).assert(0, "Removed 2 points");
}

#[test]
fn point_that_no_line_can_express_is_removed_only_if_the_owner_wants_no_copy() {
    let influxdb = small_influxdb();
    let old = influxdb.client();
    old.run("SELECT v INTO d..\"#comment\" FROM d..m");
    let target = TargetNode::start();
    let count = || {
        target
            .node
            .client()
            .rows("d", "SELECT v FROM \"#comment\"")
            .len()
    };
    run(&influxdb, &target, &[]).assert(0, "equal");
    let _dropped = old.query("d", "DROP MEASUREMENT \"#comment\"");

    run(&influxdb, &target, &[]).assert(1, "line protocol cannot express");
    assert_eq!(count(), 1);

    run(&influxdb, &target, &["--save-removed=none"]).assert(0, "equal");
    assert_eq!(count(), 0);
    assert_eq!(saved_files(&target), Vec::<PathBuf>::new());
}
