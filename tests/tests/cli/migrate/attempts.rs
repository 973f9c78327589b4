//! One migration after another: second attempts, databases that move one at a time, and several servers.

use process_tests::{Client, InfluxDb, advice, tools};
use serde_json::json;

use super::finish::{names, point_count, small_influxdb};
use super::{START_NS, TargetNode, path_str};

/// Runs a step of a migration from a new backup.
fn migrate_backup(target: &TargetNode, influxdb: &InfluxDb, step: &str, options: &[&str]) {
    let backup = tempfile::tempdir().unwrap();
    influxdb.back_up(backup.path(), None);
    target
        .migrate_with(step, path_str(backup.path()), options)
        .assert(0, "equal");
}

fn users(client: &Client) -> Vec<String> {
    let rows = client.rows("", "SHOW USERS");
    let mut users: Vec<String> = rows
        .iter()
        .map(|row| row[0].as_str().unwrap().to_string())
        .collect();
    users.sort();
    users
}

#[test]
fn second_attempt_after_cancel_has_the_users_and_grants_of_influxdb() {
    let (influxdb, target) = (small_influxdb(), TargetNode::start());
    let (old, new) = (influxdb.client(), target.node.client());
    for name in ["root", "leaver", "tidied"] {
        old.run(&format!(
            "CREATE USER {name} WITH PASSWORD 'x' WITH ALL PRIVILEGES"
        ));
    }
    migrate_backup(&target, &influxdb, "run", &[]);
    new.run("DROP DATABASE d; DROP DATABASE e");
    old.run("DROP USER leaver");
    let files = influxdb.stop();
    let files = path_str(files.path());
    target
        .migrate_with("run", files, &["--force", "--skip=users"])
        .assert(0, "migrate cancel");
    target.migrate("finish", files).assert(1, "migrate cancel");

    let cancel = ["migrate", "cancel", "--to", target.node.url()];
    tools::run(&mut target.sandbox.command(&cancel));
    new.run("DROP USER tidied");
    target.migrate("finish", files).assert(0, "finished");
    assert_eq!(users(new), ["anna", "root", "tidied"]);
    assert_eq!(names(new, "SHOW GRANTS FOR anna"), json!(["d"]));
    assert_eq!(point_count(new, "d"), 1);
}

#[test]
fn databases_that_move_one_at_a_time_get_their_grants_and_keep_changes_made_in_between() {
    let (influxdb, target) = (small_influxdb(), TargetNode::start());
    let (old, new) = (influxdb.client(), target.node.client());
    old.run(
        "GRANT ALL ON d TO anna; GRANT READ ON e TO anna; CREATE USER fired WITH PASSWORD 'x';
         CREATE USER leaver WITH PASSWORD 'x'; CREATE USER root WITH PASSWORD 'x' WITH ALL PRIVILEGES;
         CREATE USER demoted WITH PASSWORD 'x' WITH ALL PRIVILEGES",
    );
    migrate_backup(&target, &influxdb, "finish", &["--db=d"]);
    new.run("DROP USER fired; REVOKE ALL PRIVILEGES FROM demoted; REVOKE READ ON d FROM anna");
    old.run("DROP USER leaver");
    migrate_backup(&target, &influxdb, "finish", &["--db=e"]);
    let expected = ["anna", "demoted", "root"];
    let grants = json!([["d", "WRITE"], ["e", "READ"]]);
    assert_eq!(users(new), expected);
    assert_eq!(json!(new.rows("", "SHOW GRANTS FOR anna")), grants);
    let admins = new.rows("", "SHOW USERS");
    assert_eq!(admins.iter().filter(|row| row[1] == true).count(), 1);

    // Another server's user of the same name is another person, and its users say nothing about the first server's.
    let other = InfluxDb::start();
    other
        .client()
        .run("CREATE DATABASE f; CREATE USER anna WITH PASSWORD 'y'; GRANT ALL ON f TO anna");
    other.client().write("f", &format!("m v=1 {START_NS}"));
    migrate_backup(&target, &other, "finish", &[]);
    assert_eq!(users(new), expected);
    assert_eq!(json!(new.rows("", "SHOW GRANTS FOR anna")), grants);
}

#[test]
fn advice_after_a_cancellation_ends_the_subscriptions_and_leads_to_a_current_copy() {
    let (influxdb, target) = (small_influxdb(), TargetNode::start());
    let (old, new) = (influxdb.client(), target.node.client());
    let run = |arguments: &[&str]| tools::run(&mut target.sandbox.command(arguments));
    run(&[
        "shadow",
        "subscribe",
        "--from",
        old.url(),
        "--to",
        target.node.url(),
    ]);
    migrate_backup(&target, &influxdb, "run", &[]);

    let cancellation = run(&["migrate", "cancel", "--to", target.node.url()]);
    let status = run(&["migrate", "status", "--state=state"]);
    for message in [&cancellation, &status] {
        assert!(message.contains("must drop the databases"), "{message}");
    }
    advice::follow(&cancellation, "hyperbytedb shadow unsubscribe");
    assert_eq!(names(old, "SHOW SUBSCRIPTIONS"), json!([]));

    new.run("DROP DATABASE d; DROP DATABASE e");
    assert!(old.rows("d", "DELETE FROM m").is_empty());
    let files = influxdb.stop();
    target
        .migrate("finish", path_str(files.path()))
        .assert(0, "finished");
    assert_eq!([point_count(new, "d"), point_count(new, "e")], [0, 1]);
}
