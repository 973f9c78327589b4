//! The owner has gone back to InfluxDB, and switches again.

use std::fs;
use std::process::Command;

use process_tests::node::find_files;
use process_tests::{InfluxDb, Sandbox, tools, wait};
use serde_json::{Value, json};

use super::{failure, files_with, notice, on_volume, start_influxdb_again, values};
use crate::first_start::influxdb_files::{USUAL_PLACES, quoted_lines, run_quoted_command};

/// A container that has taken over the value 1 and received 2, after which InfluxDB has received 3.
fn switched_back() -> Sandbox {
    let files = files_with("m v=1 1");
    let sandbox = on_volume(files.path(), &[]);
    let node = sandbox.start();
    node.client().write("d", "m v=2 2");
    node.stop();

    start_influxdb_again(&sandbox)
        .client()
        .write("d", "m v=3 3");
    sandbox
}

/// The command with this option that the refusal of a start names.
fn refused_command(sandbox: &Sandbox, option: &str) -> Command {
    let message = failure(sandbox);
    let command = quoted_lines(&message, "hyperbytedb ")
        .into_iter()
        .find(|command| command.ends_with(option))
        .expect(&message);

    run_quoted_command(sandbox, &format!("    {command}"))
}

fn follow_refusal(sandbox: &Sandbox, option: &str) -> String {
    tools::run(&mut refused_command(sandbox, option))
}

#[test]
fn container_refuses_an_outdated_copy_and_its_first_command_keeps_the_points_of_both_servers() {
    let sandbox = switched_back();

    let output = follow_refusal(&sandbox, "--again");

    let node = sandbox.start();
    assert_eq!(values(node.client()), json!([1, 2, 3]));
    assert_eq!(notice(&node)["warning"], Value::Null);
    assert!(output.contains("The earlier copy is now in"), "{output}");
}

#[test]
fn second_command_keeps_the_copy_until_influxdb_takes_points_again() {
    let sandbox = switched_back();

    follow_refusal(&sandbox, "--keep-copy");

    let node = sandbox.start();
    assert_eq!(values(node.client()), json!([1, 2]));
    assert_eq!(notice(&node)["warning"], Value::Null);
    node.stop();

    start_influxdb_again(&sandbox)
        .client()
        .write("d", "m v=4 4");
    assert!(failure(&sandbox).contains("has run again"));
}

#[test]
fn node_that_has_required_credentials_still_does_after_a_second_copy() {
    let files = files_with("m v=1 1");
    let mut sandbox = on_volume(files.path(), &[]);
    sandbox.set("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER anna WITH PASSWORD 'secret' WITH ALL PRIVILEGES");
    node.stop();
    sandbox.unset("auth", "enabled");
    start_influxdb_again(&sandbox)
        .client()
        .write("d", "m v=3 3");

    let command = refused_command(&sandbox, "--again").output().unwrap();

    let output = String::from_utf8([command.stdout, command.stderr].concat()).unwrap();
    let (_, password) = output
        .split_once("operator with the password ")
        .expect(&output);
    let node = sandbox.start();
    let status = |login: &str| {
        node.client()
            .get(&format!("/query?db=d&q=SELECT+v+FROM+m{login}"))
            .status
    };
    assert_eq!(status(""), 401);
    assert_eq!(status(&format!("&u=operator&p={}", &password[..32])), 200);
}

#[test]
fn second_copy_keeps_a_longer_duration_of_the_first_and_fails_if_a_value_differs() {
    let influxdb = InfluxDb::start();
    influxdb
        .client()
        .run("CREATE DATABASE d WITH DURATION 7d NAME week");
    let now_ns = jiff::Timestamp::now().as_nanosecond();
    influxdb.client().write("d", &format!("m v=2 {now_ns}"));
    let files = influxdb.stop();
    let sandbox = on_volume(files.path(), &[]);
    let node = sandbox.start();
    node.client()
        .run("ALTER RETENTION POLICY week ON d DURATION INF");
    node.client()
        .write("d", &format!("m v=1 1\nm v=20 {now_ns}"));
    node.stop();
    start_influxdb_again(&sandbox)
        .client()
        .write("d", &format!("m v=3 {}", now_ns + 1));

    let command = refused_command(&sandbox, "--again").output().unwrap();

    assert_eq!(command.status.code(), Some(3), "{command:?}");
    let output = String::from_utf8([command.stdout, command.stderr].concat()).unwrap();
    assert!(
        output.contains("InfluxDB's value in place of 1 different value")
            && output.contains("Keep it"),
        "{output}"
    );
    assert_eq!(values(sandbox.start().client()), json!([1, 2, 3]));
}

#[test]
fn container_starts_if_influxdb_has_stored_only_its_statistics() {
    let files = files_with("m v=1 1");
    let sandbox = on_volume(files.path(), &[]);
    sandbox.start().stop();
    let influxdb = start_influxdb_again(&sandbox);
    influxdb.client().run("CREATE DATABASE _internal");
    influxdb.client().write("_internal", "runtime v=1");
    drop(influxdb);

    let node = sandbox.start();

    assert_eq!(values(node.client()), json!([1]));
    assert!(notice(&node)["warning"].to_string().contains("meta.db"));
}

#[test]
fn file_that_influxdb_has_set_aside_stays_behind_until_it_is_renamed_as_advised() {
    let influxdb = InfluxDb::start_with(&[("INFLUXDB_DATA_CACHE_SNAPSHOT_MEMORY_SIZE", "1")]);
    influxdb.client().run("CREATE DATABASE d");
    influxdb.client().write("d", "m v=1 1");
    wait::until("InfluxDB has moved the point to a file", || {
        let segments = find_files(&influxdb.directory().join("wal/d"), ".wal");
        let is_wal_empty = segments
            .iter()
            .all(|file| file.metadata().is_ok_and(|file| file.len() == 0));
        find_files(influxdb.directory(), ".tsm")
            .pop()
            .filter(|_| is_wal_empty)
    });
    let files = influxdb.stop();
    let sandbox = on_volume(files.path(), &[]);
    let file = find_files(&sandbox.path().join(USUAL_PLACES[1]), ".tsm").remove(0);
    let set_aside = file.with_added_extension("bad");
    fs::rename(&file, &set_aside).unwrap();

    let node = sandbox.start();
    assert_eq!(values(node.client()), json!([]));
    let notes = notice(&node)["report"]["notes"].to_string();
    assert!(
        notes.contains("It is intact")
            && notes.contains(&format!("rename it to {},", file.display())),
        "{notes}"
    );
    node.stop();

    fs::rename(set_aside, file).unwrap();
    follow_refusal(&sandbox, "--again");
    assert_eq!(values(sandbox.start().client()), json!([1]));
}

#[test]
fn second_copy_has_the_selection_of_the_first_and_other_databases_do_not_stop_a_start() {
    let files = files_with("m v=1 1");
    let sandbox = on_volume(files.path(), &[]);
    let options = "migrate-volume --into volume/hyperbytedb --db d:e --meta-dir volume/meta --data-dir volume/data --wal-dir volume/wal";
    tools::run(&mut sandbox.command(&options.split(' ').collect::<Vec<_>>()));
    let influxdb = start_influxdb_again(&sandbox);
    influxdb.client().run("CREATE DATABASE other");
    influxdb.client().write("other", "m v=2 2");
    sandbox.start().stop();
    influxdb.client().write("d", "m v=3 3");
    drop(influxdb);

    follow_refusal(&sandbox, "--again");

    let node = sandbox.start();
    assert_eq!(node.client().rows("", "SHOW DATABASES"), [[json!("e")]]);
    assert_eq!(node.client().rows("e", "SELECT v FROM m").len(), 2);
}
