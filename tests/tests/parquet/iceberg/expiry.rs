//! Points that are old enough to have expired stay in the tables, whatever happens on the node.

use std::fs;

use process_tests::Sandbox;
use process_tests::clock::FakeClock;
use serde_json::json;

use super::fixture::{IcebergFixture, TABLE_FAILED, assert_no_stray_files, modification_times};
use crate::copy::{DAY_US, now_us};

/// A time in hours after the start of the day ten days ago. Midnight during a test does not move it.
fn hours() -> impl Fn(i64) -> i64 {
    let start = (now_us() / DAY_US - 10) * DAY_US;
    move |hour| start + hour * DAY_US / 24
}

#[test]
fn partly_expired_day_is_updated_and_keeps_its_expired_points() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    let table = fixture.table("m");
    fixture.write("m,host=a v=1,w=0.5", hour(1));
    fixture.write("m,host=b v=2", hour(1));
    fixture.write("m v=3", hour(21));
    fixture.export(&[]);
    fixture.expire_before(hour(12));
    fixture.execute(&format!("DELETE FROM m WHERE time = {}000", hour(21)));
    fixture.write("m v=4", hour(22));
    fixture.export(&["--keep", "0s"]);
    table.assert_rows(&json!([
        {"time": hour(1), "host": "a", "v": 1, "w": 0.5},
        {"time": hour(1), "host": "b", "v": 2},
        {"time": hour(22), "host": "", "v": 4},
    ]));

    // A longer policy lets the node accept the expired point again, which replaces all of its fields.
    fixture.set_retention_days(30);
    fixture.write("m,host=a v=77", hour(1));
    fixture.export(&[]);
    fixture.execute("DROP MEASUREMENT m");
    fixture.export(&["--keep", "0s"]);
    table.assert_rows(&json!([
        {"time": hour(1), "host": "a", "v": 77},
        {"time": hour(1), "host": "b", "v": 2},
    ]));
    fixture.assert_export("1 table, 0 changed, 0 files, ");
    assert_no_stray_files(&table.address());
}

#[test]
fn days_that_the_node_removes_as_time_passes_stay_in_the_table() {
    let mut sandbox = Sandbox::new();
    let clock = FakeClock::install(&mut sandbox);
    let (fixture, hour) = (IcebergFixture::start_in(sandbox), hours());
    fixture.set_retention_days(20);
    fixture.write("m v=1", hour(1));
    fixture.export(&[]);
    clock.set(60 * DAY_US / 1_000_000);
    let fixture = fixture.restart();
    assert!(
        fixture
            .node
            .client()
            .rows("db", "SELECT v FROM m")
            .is_empty()
    );
    fixture.export(&["--keep", "0s"]);
    fixture.write("m v=2", hour(65 * 24));
    fixture.export(&["--keep", "0s"]);
    let rows = json!([{"time": hour(1), "v": 1}, {"time": hour(65 * 24), "v": 2}]);
    fixture.table("m").assert_rows(&rows);
}

#[test]
fn day_that_expired_between_runs_is_kept_when_the_policy_is_extended() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    fixture.write("m v=1", hour(-200));
    fixture.write("m v=2", hour(30));
    fixture.export(&[]);
    fixture.expire_before(hour(0));
    fixture.set_retention_days(30);
    fixture.export(&[]);
    let rows = json!([{"time": hour(-200), "v": 1}, {"time": hour(30), "v": 2}]);
    fixture.table("m").assert_rows(&rows);
}

#[test]
fn expired_point_is_kept_when_another_is_written_in_the_same_microsecond() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    let (client, time) = (fixture.node.client(), hour(1));
    client.write("db", &format!("m v=1 {time}001\nm v=2 {time}002"));
    fixture.export(&[]);
    fixture.expire_before(hour(2));
    fixture.set_retention_days(30);
    client.write("db", &format!("m v=2 {time}002"));
    fixture.export(&[]);
    let rows = json!([{"time": time, "v": 1}, {"time": time, "v": 2}]);
    fixture.table("m").assert_rows(&rows);
}

#[test]
fn expired_points_keep_their_type_and_their_dropped_fields() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    let table = fixture.table("m");
    // The first day expires completely, and the second in part.
    for time in [-20, 1, 21] {
        fixture.write(&format!("m v={time}i,w=true,u={}u", u64::MAX), hour(time));
    }
    fixture.export(&[]);
    fixture.expire_before(hour(12));
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE string");
    fixture.execute("ALTER MEASUREMENT m DROP FIELD w, u");
    let check = |expired_column: &str, live_value| {
        fixture.export(&["--keep", "0s"]);
        let expired =
            |time| json!({"time": hour(time), expired_column: time, "w": true, "u": u64::MAX});
        table.assert_rows(&json!([expired(-20), expired(1), {"time": hour(21), "v": live_value}]));
    };
    check("v_integer", json!("21"));
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE integer");
    check("v", json!(21));
}

#[test]
fn new_tag_is_empty_in_expired_days() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    fixture.write("m,old=a v=1", hour(-20));
    fixture.write("m,old=b v=2", hour(1));
    fixture.export(&[]);
    fixture.expire_before(hour(12));
    fixture.write("m,new=c v=3", hour(21));
    fixture.write("m,new=d v=4", hour(50));
    fixture.export(&["--keep", "0s"]);
    fixture.table("m").assert_rows(&json!([
        {"time": hour(-20), "old": "a", "new": "", "v": 1},
        {"time": hour(1), "old": "b", "new": "", "v": 2},
        {"time": hour(21), "old": "", "new": "c", "v": 3},
        {"time": hour(50), "old": "", "new": "d", "v": 4},
    ]));
    fixture.assert_export("1 table, 0 changed, 0 files, ");
}

/// A node with points at the hours 1, 21 and 30. All are exported, and then the first expires.
fn node_with_expired_point(hour: &impl Fn(i64) -> i64) -> IcebergFixture {
    let fixture = IcebergFixture::start();
    for time in [1, 21, 30] {
        fixture.write(&format!("m v={time}"), hour(time));
    }
    fixture.export(&[]);
    fixture.expire_before(hour(12));
    fixture.export(&[]);
    fixture
}

#[test]
fn drops_and_renames_leave_only_expired_points_under_the_old_name() {
    let hour = hours();
    let row = |time| json!({"time": hour(time), "v": time});
    for (statement, new_directory) in [
        ("ALTER MEASUREMENT m RENAME TO n", Some("db/autogen/n")),
        ("ALTER DATABASE db RENAME TO e", Some("e/autogen/m")),
        ("DROP RETENTION POLICY autogen ON db", None),
        ("DROP DATABASE db", None),
    ] {
        let fixture = node_with_expired_point(&hour);
        fixture.execute(statement);
        fixture.export(&[]);
        fixture.export(&["--keep", "0s"]);
        fixture.table("m").assert_rows(&json!([row(1)]));
        if let Some(directory) = new_directory {
            fixture
                .table_at(directory)
                .assert_rows(&json!([row(21), row(30)]));
        }
    }
}

#[test]
fn points_that_may_have_expired_since_the_last_run_are_kept_when_their_policy_is_dropped() {
    let mut sandbox = Sandbox::new();
    let clock = FakeClock::install(&mut sandbox);
    let (fixture, hour) = (IcebergFixture::start_in(sandbox), hours());
    fixture.set_retention_days(20);
    fixture.write("m v=1", hour(1));
    fixture.write("m v=2", hour(9 * 24));
    fixture.export(&[]);
    clock.set(15 * DAY_US / 1_000_000);
    let fixture = fixture.restart();
    fixture.execute("DROP RETENTION POLICY autogen ON db");
    fixture.export(&["--keep", "0s"]);
    fixture
        .table("m")
        .assert_rows(&json!([{"time": hour(1), "v": 1}]));
}

#[test]
fn recreated_database_cannot_take_over_a_table_with_expired_points() {
    let hour = hours();
    let fixture = node_with_expired_point(&hour);
    let table = fixture.table("m");
    fixture.execute("DROP DATABASE db; CREATE DATABASE db");
    fixture.write("m v=5", hour(1));
    let message = fixture.failing_export(&[], TABLE_FAILED);
    assert!(message.contains("db/autogen/m"), "{message}");
    // The dropped database's younger points are removed all the same.
    table.assert_rows(&json!([{"time": hour(1), "v": 1}]));

    fs::rename(&table.0, fixture.sandbox.path().join("moved")).expect("the table");
    fixture.export(&[]);
    table.assert_rows(&json!([{"time": hour(1), "v": 5}]));
}

#[test]
fn missing_file_with_expired_points_fails_the_export_until_they_are_given_up() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    let table = fixture.table("m");
    fixture.write("m v=1", hour(1));
    fixture.export(&[]);
    let [expired_file] = table.data_files().try_into().expect("one file");
    fixture.expire_before(hour(24));
    fixture.write("m v=2", hour(30));
    fs::remove_file(&expired_file).expect("the file");
    let message = fixture.failing_export(&[], TABLE_FAILED);
    assert!(message.contains("is missing or damaged"), "{message}");

    fs::write(&expired_file, "").expect("an empty file");
    fixture.export(&["--keep", "0s"]);
    table.assert_rows(&json!([{"time": hour(30), "v": 2}]));
    assert_no_stray_files(&table.address());
}

#[test]
fn points_backfilled_after_a_policy_was_extended_can_be_deleted() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    fixture.expire_before(hour(48));
    fixture.set_retention_days(30);
    fixture.write("m v=1", hour(1));
    fixture.write("m v=2", hour(2));
    fixture.export(&[]);
    fixture.execute(&format!("DELETE FROM m WHERE time = {}000", hour(1)));
    fixture.export(&[]);
    fixture.assert_matches_node("db", "m");
}

#[test]
fn expired_points_follow_a_rename_if_the_directory_is_moved() {
    let hour = hours();
    let fixture = node_with_expired_point(&hour);
    fixture.execute("DELETE FROM m");
    fixture.write("m v=5", hour(40));
    fixture.execute("ALTER MEASUREMENT m RENAME TO n");
    fs::rename(fixture.table("m").0, fixture.table("n").0).expect("the table");
    fixture.export(&[]);
    let rows = json!([{"time": hour(1), "v": 1}, {"time": hour(40), "v": 5}]);
    fixture.table("n").assert_rows(&rows);
}

#[test]
fn points_of_a_dropped_policy_do_not_count_as_expired_under_a_shorter_successor() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    fixture.write("m v=1", hour(1));
    fixture.export(&[]);
    fixture.execute("DROP RETENTION POLICY autogen ON db");
    fixture.execute("CREATE RETENTION POLICY autogen ON db DURATION 2d REPLICATION 1 DEFAULT");
    fixture.write("m v=2", now_us());
    fixture.export(&[]);
    fixture.assert_matches_node("db", "m");
}

#[test]
fn points_that_the_node_shows_again_after_each_extension_of_the_policy_are_exported() {
    let (fixture, hour) = (IcebergFixture::start(), hours());
    for index in [1, 9, 17] {
        fixture.write(&format!("m v={index}"), hour(index));
    }
    fixture.compact();
    let mut rows = Vec::new();
    for index in [17, 9, 1] {
        let seconds = (now_us() - hour(index - 4)) / 1_000_000;
        fixture.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {seconds}s SHARD DURATION 1h"
        ));
        fixture.export(&[]);
        rows.push(json!({"time": hour(index), "v": index}));
        fixture.table("m").assert_rows(&json!(rows));
        let before = modification_times(&fixture.location);
        fixture.export(&[]);
        assert_eq!(modification_times(&fixture.location), before);
    }
}
