//! An exported copy has every point of the node, and also retains those that have expired on the node.

use std::fs;

use process_tests::node::find_files;
use process_tests::{Sandbox, tools};
use serde_json::json;

use super::copy::{DAY_US, ExportedNode, FEBRUARY, JANUARY, now_us};
use super::engines::QueryEngine;

const HOUR_US: i64 = DAY_US / 24;
const EXPIRY_WARNING: &str = "may have expired rather than been deleted";

/// The start of the day before yesterday.
fn two_days_ago() -> i64 {
    (now_us() / DAY_US - 2) * DAY_US
}

impl ExportedNode {
    /// Expires the points before a time, and removes them as the retention worker eventually would.
    fn expire_before(&self, time_us: i64) {
        let seconds = (now_us() - time_us) / 1_000_000;
        self.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {seconds}s SHARD DURATION 1h"
        ));
        self.execute(&format!("DELETE WHERE time < {time_us}000"));
    }

    /// The values of `v` in the copy, as `DATABASE.MEASUREMENT=VALUE`.
    fn values(&self, duckdb: &mut QueryEngine) -> String {
        let rows = duckdb.query(&format!(
            "SELECT string_agg(db || '.' || measurement || '=' || v::INT, ' ' ORDER BY time, db, measurement) AS found \
             FROM read_parquet('{}/copy/*/*/*/*/*.parquet', union_by_name = true)",
            self.sandbox.path().display()
        ));
        rows[0]["found"].as_str().expect("values").to_string()
    }
}

#[test]
fn partly_expired_day_is_updated_and_keeps_expired_points() {
    let (fixture, mut duckdb) = (ExportedNode::start(), QueryEngine::duckdb());
    let at_hour = |hour| two_days_ago() + hour * HOUR_US;
    let (early, late, last) = (at_hour(1), at_hour(21), at_hour(22));
    fixture.write("m,host=a v=1,w=0.5", early);
    fixture.write("m,host=b v=2", early + 1);
    fixture.write("m v=3", late);
    fixture.export(&[]);
    fixture.expire_before(at_hour(12));
    fixture.write("m v=4", last);
    assert!(fixture.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(fixture.values(&mut duckdb), "db.m=1 db.m=2 db.m=3 db.m=4");

    fixture.set_retention_days(30);
    fixture.execute(&format!("DELETE FROM m WHERE time = {late}000"));
    fixture.write("m,host=a v=77", early);
    fixture.export(&[]);
    fixture.assert_rows(&json!([
        {"time": early, "host": "a", "v": 77, "w": 0.5},
        {"time": early + 1, "host": "b", "v": 2},
        {"time": last, "v": 4},
    ]));

    fixture.execute("DROP MEASUREMENT m");
    assert!(fixture.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(fixture.values(&mut duckdb), "db.m=77 db.m=2");
    assert_eq!(fixture.export(&[]), "0 files, 0 B\n");
}

#[test]
fn day_that_expired_between_exports_is_kept_when_retention_is_extended() {
    let (fixture, day) = (ExportedNode::start(), two_days_ago());
    fixture.write("m v=1", day - 8 * DAY_US);
    fixture.write("m v=2", day + DAY_US);
    fixture.export(&[]);
    fixture.expire_before(day);
    fixture.set_retention_days(30);
    assert!(fixture.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(fixture.values(&mut QueryEngine::duckdb()), "db.m=1 db.m=2");
}

#[test]
fn expired_point_is_kept_when_another_is_written_in_the_same_microsecond() {
    let (fixture, day) = (ExportedNode::start(), two_days_ago());
    let write = |lines: &str| fixture.node.client().write("db", lines);
    write(&format!("m v=1 {day}001\nm v=2 {day}002"));
    fixture.export(&[]);
    fixture.expire_before(day + HOUR_US);
    fixture.set_retention_days(30);
    write(&format!("m v=2 {day}002"));
    fixture.export(&[]);
    let rows = QueryEngine::duckdb().read_copy(&fixture.directory("m"));
    let values = rows.iter().filter_map(|row| row["v"].as_f64());
    assert_eq!((rows.len(), values.sum::<f64>()), (2, 3.0));
}

#[test]
fn policy_shorter_than_one_day_is_exported() {
    let (fixture, now) = (ExportedNode::start(), now_us());
    fixture.expire_before(now - 5 * HOUR_US);
    fixture.write("m v=1", now - 3 * HOUR_US);
    fixture.export(&[]);
    fixture.expire_before(now - 2 * HOUR_US);
    fixture.write("m v=2", now);
    fixture.export(&[]);
    assert_eq!(fixture.values(&mut QueryEngine::duckdb()), "db.m=1 db.m=2");
}

#[test]
fn renames_leave_only_expired_points_under_old_name() {
    let (fixture, mut duckdb) = (ExportedNode::start(), QueryEngine::duckdb());
    let day = two_days_ago();
    fixture.write("m v=1", day + HOUR_US);
    fixture.write("m v=2", day + 21 * HOUR_US);
    fixture.write("m v=3", day + DAY_US);
    fixture.export(&[]);
    fixture.expire_before(day + 12 * HOUR_US);
    fixture.execute("ALTER MEASUREMENT m RENAME TO n");
    fixture.export(&["--start", "2020-01-01T00:00:00Z"]);
    assert_eq!(fixture.values(&mut duckdb), "db.m=1 db.n=2 db.n=3");
    fixture.execute("ALTER DATABASE db RENAME TO e");
    let export = ["export", "--parquet", "--db", "e", "--to", "copy"];
    tools::run(
        fixture
            .sandbox
            .command(&export)
            .args(["--url", fixture.node.url()]),
    );
    assert_eq!(fixture.values(&mut duckdb), "db.m=1 e.n=2 e.n=3");
}

#[test]
fn removed_file_is_restored_and_untracked_day_is_kept() {
    let (fixture, mut duckdb) = (ExportedNode::start(), QueryEngine::duckdb());
    fixture.write("m v=1", JANUARY);
    fixture.write("m v=2", FEBRUARY);
    fixture.export(&[]);
    fs::remove_file(
        fixture
            .directory("m")
            .join("date=2020-01-01/points.parquet"),
    )
    .unwrap();
    let partial = fixture
        .directory("m")
        .join("date=2020-02-01/.points.parquet.part");
    fs::write(&partial, "PAR1").unwrap();
    assert!(fixture.export(&[]).starts_with("1 file, "));
    assert!(!partial.exists());

    fixture.execute("DELETE FROM m WHERE time < '2020-01-02'");
    tools::run(
        &mut fixture
            .sandbox
            .command(&["compact", "--wait", "--url", fixture.node.url()]),
    );
    fs::remove_file(fixture.sandbox.path().join("copy/_export.json")).unwrap();
    assert!(fixture.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(fixture.values(&mut duckdb), "db.m=1 db.m=2");
}

#[test]
fn export_removes_deleted_days_only_within_its_selection() {
    let (fixture, mut duckdb) = (ExportedNode::start(), QueryEngine::duckdb());
    fixture.write("m v=1", JANUARY);
    fixture.write("m v=2", FEBRUARY);
    fixture.write("n v=3", FEBRUARY);
    fixture.export(&[]);
    fixture.execute("DROP MEASUREMENT m");
    fixture.export(&["--measurement", "n"]);
    assert_eq!(fixture.values(&mut duckdb), "db.m=1 db.m=2 db.n=3");
    fixture.export(&["--measurement", "m", "--end", "2020-01-31T23:00:00Z"]);
    assert_eq!(fixture.values(&mut duckdb), "db.m=2 db.n=3");
}

#[test]
fn points_that_may_have_expired_are_kept_when_their_policy_is_dropped() {
    let (fixture, day) = (ExportedNode::start(), two_days_ago());
    fixture.set_retention_days(30);
    fixture.write("m v=1", day - 8 * DAY_US);
    fixture.write("m v=2", day + DAY_US);
    fixture.export(&[]);
    // Simulate weeks without an export by shortening the retention duration recorded in the state file.
    let path = fixture.sandbox.path().join("copy/_export.json");
    let mut state: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let duration = &mut state["policies"]["db"]["autogen"]["duration_ns"];
    assert_eq!(*duration, 30 * DAY_US * 1000);
    *duration = json!(5 * DAY_US * 1000);
    fs::write(path, state.to_string()).unwrap();
    fixture.execute("DROP RETENTION POLICY autogen ON db");
    assert!(fixture.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(fixture.values(&mut QueryEngine::duckdb()), "db.m=1");
}

#[test]
fn split_field_columns_are_merged_when_type_reverts() {
    let (fixture, day) = (ExportedNode::start(), two_days_ago());
    let late = day + 21 * HOUR_US;
    fixture.write("m v=0.75", day);
    fixture.write("m v=2", late);
    fixture.export(&[]);
    fixture.expire_before(day + HOUR_US);
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE integer FORCE");
    fixture.export(&[]);
    fixture.assert_rows(&json!([{"time": day, "v_float": 0.75}, {"time": late, "v": 2}]));
    fixture.expire_before(day + DAY_US);
    fixture.write("m v=3i", day + 2 * DAY_US);
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE float");
    fixture.export(&[]);
    assert_eq!(
        fixture.values(&mut QueryEngine::duckdb()),
        "db.m=1 db.m=2 db.m=3"
    );
}

#[test]
fn points_that_the_node_shows_again_after_each_extension_of_the_policy_are_copied() {
    let (fixture, day) = (ExportedNode::start(), two_days_ago());
    for hour in [1, 9, 17] {
        fixture.write(&format!("m v={hour}"), day + hour * HOUR_US);
    }
    let compact = ["compact", "--wait", "--url", fixture.node.url()];
    tools::run(&mut fixture.sandbox.command(&compact));
    let mut rows = Vec::new();
    for hour in [17, 9, 1] {
        let seconds = (now_us() - day - (hour - 4) * HOUR_US) / 1_000_000;
        fixture.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {seconds}s SHARD DURATION 1h"
        ));
        fixture.export(&[]);
        rows.insert(0, json!({"time": day + hour * HOUR_US, "v": hour}));
        fixture.assert_rows(&json!(rows));
        assert_eq!(fixture.export(&[]), "0 files, 0 B\n");
    }
}

#[test]
fn texts_of_expired_and_live_days_get_their_own_column_once_the_field_has_a_number() {
    let fixture = ExportedNode::start();
    let mut duckdb = QueryEngine::duckdb();
    let day = two_days_ago();
    let early = day + HOUR_US;
    let late = day + 21 * HOUR_US;
    for time in [JANUARY, early, late] {
        fixture.write("m v=\"on\"", time);
    }
    fixture.export(&[]);

    fixture.expire_before(day + 12 * HOUR_US);
    fixture.write("m v=0.5", day + DAY_US);
    fixture.export(&[]);
    let mut expected = json!([
        {"time": JANUARY, "v_string": "on"},
        {"time": early, "v_string": "on"},
        {"time": late, "v_string": "on"},
        {"time": day + DAY_US, "v": 0.5},
    ]);
    assert_eq!(json!(duckdb.read_copy(&fixture.directory("m"))), expected);

    // The node's value replaces the copy's, whatever their types.
    fixture.set_retention_days(30);
    fixture.write("m v=1.5", early);
    fixture.export(&[]);
    expected[1] = json!({"time": early, "v": 1.5});
    assert_eq!(json!(duckdb.read_copy(&fixture.directory("m"))), expected);
    duckdb.assert_types_agree(&fixture.directory("m"));
}

#[test]
fn integer_that_a_float_would_change_gets_its_own_column_once_the_field_has_a_float() {
    const LARGE: i64 = (1 << 53) + 1;
    let fixture = ExportedNode::start();
    let day = two_days_ago();
    fixture.write(&format!("m v={LARGE}i"), JANUARY);
    fixture.write("m v=2i", JANUARY + HOUR_US);
    fixture.export(&[]);

    fixture.write("m v=0.5", day);
    fixture.export(&[]);

    let rows = QueryEngine::duckdb().read_copy(&fixture.directory("m"));
    let expected = json!([
        {"time": JANUARY, "v": LARGE as f64, "v_integer": LARGE},
        {"time": JANUARY + HOUR_US, "v": 2.0},
        {"time": day, "v": 0.5},
    ]);
    assert_eq!(json!(rows), expected);
}

#[test]
fn days_with_a_second_type_are_exported_again_into_the_copy_of_an_earlier_release() {
    let fixture = ExportedNode::start_in(Sandbox::new().with("compaction", "enabled", "false"));
    let day = two_days_ago();
    fixture.write("m v=0.5", JANUARY);
    fixture.node.client().flush();
    fixture.write("m v=1.5", day - 10 * DAY_US);
    fixture.write("m v=true", day);
    fixture.export(&[]);
    fixture.set_retention_days(30);

    // Older exports have the same fingerprints, but without the columns of other types.
    let state_path = fixture.sandbox.path().join("copy/_export.json");
    let state = fs::read_to_string(&state_path).unwrap();
    fs::write(&state_path, state.replace("+v_boolean ", "")).unwrap();
    // Their file of the last day had no boolean either.
    let mut files = find_files(&fixture.directory("m"), ".parquet");
    files.sort();
    fs::copy(&files[1], &files[2]).unwrap();

    assert!(fixture.export(&[]).starts_with("1 file, "));
    assert_eq!(fixture.export(&[]), "0 files, 0 B\n");

    let rows = QueryEngine::duckdb().read_copy(&fixture.directory("m"));
    let expected = json!([
        {"time": JANUARY, "v": 0.5},
        {"time": day - 10 * DAY_US, "v": 1.5},
        {"time": day, "v_boolean": true},
    ]);
    assert_eq!(json!(rows), expected);
}
