//! A database that InfluxDB has dropped after its copy is removed only if the command line names it.

use process_tests::tools;
use serde_json::json;

use super::finish::{backdate, names, point_count, small_influxdb};
use super::{TargetNode, path_str};

const KEPT: &str = "\"d\" keeps its points";

#[test]
fn dropped_database_keeps_its_points_through_every_step_that_does_not_name_all_of_it() {
    let influxdb = small_influxdb();
    let url = influxdb.client().url();
    let target = TargetNode::start();
    target
        .migrate_with("run", url, &["--db=d", "--skip=users"])
        .assert(0, "equal");
    influxdb.client().run("DROP DATABASE d");

    let subscribe = [
        "shadow",
        "subscribe",
        "--from",
        url,
        "--to",
        target.node.url(),
    ];
    tools::run(&mut target.sandbox.command(&subscribe));

    let files = influxdb.stop();
    let steps: [(&str, &[&str]); 6] = [
        ("plan", &[]),
        ("run", &[]),
        ("run", &["--force"]),
        ("run", &["--db=d", "--db=e", "--start=2000-01-01T00:00:00Z"]),
        ("finish", &["--db=e"]),
        ("verify", &[]),
    ];
    let client = target.node.client();
    for (step, options) in steps {
        let output = target.migrate_with(step, path_str(files.path()), options);
        output.assert(0, KEPT);
        assert!(!output.text.contains("is included"), "{}", output.text);
        assert_eq!(point_count(client, "d"), 1, "{step} {options:?}");
    }
    assert_eq!(names(client, "SHOW DATABASES"), json!(["d", "e"]));
}

#[test]
fn dropped_database_that_only_the_state_file_names_keeps_its_points() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    target
        .migrate_with("run", influxdb.client().url(), &["--db=d", "--skip=users"])
        .assert(0, "equal");
    influxdb.client().run("DROP DATABASE d");

    target
        .migrate_with("finish", "", &["--force"])
        .assert(0, KEPT);
    assert_eq!(point_count(target.node.client(), "d"), 1);
}

#[test]
fn dropped_database_that_is_named_is_announced_and_then_removed() {
    const REMOVED: &str = "removes the copy in \"old\"";
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    let client = target.node.client();
    target
        .migrate_with(
            "run",
            influxdb.client().url(),
            &["--db=d:old", "--db=e", "--skip=users"],
        )
        .assert(0, "leave out its --db");
    influxdb.client().run("DROP DATABASE d");
    let files = influxdb.stop();
    let source = path_str(files.path());

    target.migrate("plan", source).assert(0, "--db=d:old");
    target
        .migrate_with("run", source, &["--db=d:old", "--dry-run"])
        .assert(0, REMOVED);
    assert_eq!(point_count(client, "old"), 1);

    target
        .migrate_with("finish", source, &["--db=d:old"])
        .assert(0, REMOVED);
    assert_eq!(names(client, "SHOW DATABASES"), json!(["e"]));
}

#[test]
fn source_that_predates_the_copy_of_a_database_it_lacks_is_refused_as_outdated() {
    let influxdb = small_influxdb();
    let target = TargetNode::start();
    target
        .migrate_with("run", influxdb.client().url(), &["--db=d", "--skip=users"])
        .assert(0, "equal");
    influxdb.client().run("DROP DATABASE d");
    let files = influxdb.stop();
    backdate(files.path());

    target
        .migrate("finish", path_str(files.path()))
        .assert(1, "would undo newer");
}

#[test]
fn removal_of_a_dropped_policy_is_named_by_the_plan_and_the_report() {
    let influxdb = small_influxdb();
    let old = influxdb.client();
    let target = TargetNode::start();
    let migrate = |step| target.migrate_with(step, old.url(), &["--skip=users"]);
    old.run("CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    migrate("run").assert(0, "equal");

    old.run("DROP RETENTION POLICY archive ON d");
    for step in ["plan", "run"] {
        migrate(step).assert(0, "removes the copy in \"d\".\"archive\"");
    }
}

#[test]
fn subscribing_does_not_shorten_the_policy_of_a_database_that_was_created_again() {
    let influxdb = small_influxdb();
    let old = influxdb.client();
    let target = TargetNode::start();
    target
        .migrate_with("run", old.url(), &["--db=d", "--skip=users"])
        .assert(0, "equal");
    old.run("DROP DATABASE d; CREATE DATABASE d WITH DURATION 1d");

    let subscribe = ["shadow", "subscribe", "--db=d", "--from", old.url()];
    let mut command = target.sandbox.command(&subscribe);
    let output = tools::run(command.args(["--to", target.node.url()]));

    assert!(output.contains("until the next run"), "{output}");
    assert_eq!(point_count(target.node.client(), "d"), 1);
}

#[test]
fn subscribing_removes_neither_a_named_database_nor_a_policy_and_the_next_run_does() {
    let influxdb = small_influxdb();
    let old = influxdb.client();
    let target = TargetNode::start();
    let client = target.node.client();
    let selection = ["--db=d", "--db=e"];
    let run = || {
        target.migrate_with(
            "run",
            old.url(),
            &[&selection[..], &["--skip=users"]].concat(),
        )
    };
    old.run("CREATE RETENTION POLICY archive ON e DURATION INF REPLICATION 1");
    old.run("SELECT v INTO e.archive.m FROM d..m");
    run().assert(0, "equal");
    old.run("DROP DATABASE d; DROP RETENTION POLICY archive ON e");

    let subscribe = [
        "shadow",
        "subscribe",
        "--from",
        old.url(),
        "--to",
        target.node.url(),
    ];
    tools::run(target.sandbox.command(&subscribe).args(selection));

    assert_eq!(point_count(client, "d"), 1);
    assert_eq!(client.rows("e", "SELECT v FROM archive.m").len(), 1);
    assert_eq!(names(client, "SHOW DATABASES"), json!(["d", "e"]));

    run().assert(0, "removes the copy in \"d\"");
    assert_eq!(names(client, "SHOW DATABASES"), json!(["e"]));
    assert_eq!(
        names(client, "SHOW RETENTION POLICIES ON e"),
        json!(["autogen"])
    );
}
