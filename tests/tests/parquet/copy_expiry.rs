//! An exported copy has every point of the node, and also retains those that have expired on the node.

use std::fs;

use process_tests::tools;
use serde_json::json;

use super::copy::{DAY_US, ExportedNode, FEBRUARY, JANUARY, now_us};
use super::engines::Engine;

const HOUR_US: i64 = DAY_US / 24;
const EXPIRY_WARNING: &str = "may have expired rather than been deleted";

/// The start of the day before yesterday.
fn earlier_day() -> i64 {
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
    fn values(&self, duckdb: &mut Engine) -> String {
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
    let (copy, mut duckdb) = (ExportedNode::start(), Engine::duckdb());
    let at_hour = |hour| earlier_day() + hour * HOUR_US;
    let (early, late, last) = (at_hour(1), at_hour(21), at_hour(22));
    copy.write("m,host=a v=1,w=0.5", early);
    copy.write("m,host=b v=2", early + 1);
    copy.write("m v=3", late);
    copy.export(&[]);
    copy.expire_before(at_hour(12));
    copy.write("m v=4", last);
    assert!(copy.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(copy.values(&mut duckdb), "db.m=1 db.m=2 db.m=3 db.m=4");

    copy.set_retention_days(30);
    copy.execute(&format!("DELETE FROM m WHERE time = {late}000"));
    copy.write("m,host=a v=77", early);
    copy.export(&[]);
    copy.assert_rows(&json!([
        {"time": early, "host": "a", "v": 77, "w": 0.5},
        {"time": early + 1, "host": "b", "v": 2},
        {"time": last, "v": 4},
    ]));

    copy.execute("DROP MEASUREMENT m");
    assert!(copy.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(copy.values(&mut duckdb), "db.m=77 db.m=2");
    assert_eq!(copy.export(&[]), "0 files, 0 B\n");
}

#[test]
fn day_that_expired_between_exports_survives_lengthened_policy() {
    let (copy, day) = (ExportedNode::start(), earlier_day());
    copy.write("m v=1", day - 8 * DAY_US);
    copy.write("m v=2", day + DAY_US);
    copy.export(&[]);
    copy.expire_before(day);
    copy.set_retention_days(30);
    assert!(copy.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(copy.values(&mut Engine::duckdb()), "db.m=1 db.m=2");
}

#[test]
fn expired_point_survives_point_in_same_microsecond() {
    let (copy, day) = (ExportedNode::start(), earlier_day());
    let write = |lines: &str| copy.node.client().write("db", lines);
    write(&format!("m v=1 {day}001\nm v=2 {day}002"));
    copy.export(&[]);
    copy.expire_before(day + HOUR_US);
    copy.set_retention_days(30);
    write(&format!("m v=2 {day}002"));
    copy.export(&[]);
    let rows = Engine::duckdb().read_copy(&copy.directory("m"));
    let values = rows.iter().filter_map(|row| row["v"].as_f64());
    assert_eq!((rows.len(), values.sum::<f64>()), (2, 3.0));
}

#[test]
fn policy_shorter_than_one_day_is_exported() {
    let (copy, now) = (ExportedNode::start(), now_us());
    copy.expire_before(now - 5 * HOUR_US);
    copy.write("m v=1", now - 3 * HOUR_US);
    copy.export(&[]);
    copy.expire_before(now - 2 * HOUR_US);
    copy.write("m v=2", now);
    copy.export(&[]);
    assert_eq!(copy.values(&mut Engine::duckdb()), "db.m=1 db.m=2");
}

#[test]
fn renames_leave_only_expired_points_under_old_name() {
    let (copy, mut duckdb) = (ExportedNode::start(), Engine::duckdb());
    let day = earlier_day();
    copy.write("m v=1", day + HOUR_US);
    copy.write("m v=2", day + 21 * HOUR_US);
    copy.write("m v=3", day + DAY_US);
    copy.export(&[]);
    copy.expire_before(day + 12 * HOUR_US);
    copy.execute("ALTER MEASUREMENT m RENAME TO n");
    copy.export(&["--start", "2020-01-01T00:00:00Z"]);
    assert_eq!(copy.values(&mut duckdb), "db.m=1 db.n=2 db.n=3");
    copy.execute("ALTER DATABASE db RENAME TO e");
    let export = ["export", "--parquet", "--db", "e", "--to", "copy"];
    tools::run(
        copy.sandbox
            .command(&export)
            .args(["--url", copy.node.url()]),
    );
    assert_eq!(copy.values(&mut duckdb), "db.m=1 e.n=2 e.n=3");
}

#[test]
fn removed_file_is_restored_and_untracked_day_is_kept() {
    let (copy, mut duckdb) = (ExportedNode::start(), Engine::duckdb());
    copy.write("m v=1", JANUARY);
    copy.write("m v=2", FEBRUARY);
    copy.export(&[]);
    fs::remove_file(copy.directory("m").join("date=2020-01-01/points.parquet")).unwrap();
    let partial = copy
        .directory("m")
        .join("date=2020-02-01/.points.parquet.part");
    fs::write(&partial, "PAR1").unwrap();
    assert!(copy.export(&[]).starts_with("1 file, "));
    assert!(!partial.exists());

    copy.execute("DELETE FROM m WHERE time < '2020-01-02'");
    tools::run(
        &mut copy
            .sandbox
            .command(&["compact", "--wait", "--url", copy.node.url()]),
    );
    fs::remove_file(copy.sandbox.path().join("copy/_export.json")).unwrap();
    assert!(copy.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(copy.values(&mut duckdb), "db.m=1 db.m=2");
}

#[test]
fn export_removes_deleted_days_only_within_its_selection() {
    let (copy, mut duckdb) = (ExportedNode::start(), Engine::duckdb());
    copy.write("m v=1", JANUARY);
    copy.write("m v=2", FEBRUARY);
    copy.write("n v=3", FEBRUARY);
    copy.export(&[]);
    copy.execute("DROP MEASUREMENT m");
    copy.export(&["--measurement", "n"]);
    assert_eq!(copy.values(&mut duckdb), "db.m=1 db.m=2 db.n=3");
    copy.export(&["--measurement", "m", "--end", "2020-01-31T23:00:00Z"]);
    assert_eq!(copy.values(&mut duckdb), "db.m=2 db.n=3");
}

#[test]
fn dropped_policy_keeps_possibly_expired_points() {
    let (copy, day) = (ExportedNode::start(), earlier_day());
    copy.set_retention_days(30);
    copy.write("m v=1", day - 8 * DAY_US);
    copy.write("m v=2", day + DAY_US);
    copy.export(&[]);
    // A shorter duration stands in for the weeks that pass without an export.
    let path = copy.sandbox.path().join("copy/_export.json");
    let mut state: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    let duration = &mut state["policies"]["db"]["autogen"]["duration_ns"];
    assert_eq!(*duration, 30 * DAY_US * 1000);
    *duration = json!(5 * DAY_US * 1000);
    fs::write(path, state.to_string()).unwrap();
    copy.execute("DROP RETENTION POLICY autogen ON db");
    assert!(copy.export(&[]).contains(EXPIRY_WARNING));
    assert_eq!(copy.values(&mut Engine::duckdb()), "db.m=1");
}

#[test]
fn split_field_columns_are_merged_when_type_reverts() {
    let (copy, day) = (ExportedNode::start(), earlier_day());
    let late = day + 21 * HOUR_US;
    copy.write("m v=0.75", day);
    copy.write("m v=2", late);
    copy.export(&[]);
    copy.expire_before(day + HOUR_US);
    copy.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE integer FORCE");
    copy.export(&[]);
    copy.assert_rows(&json!([{"time": day, "v_float": 0.75}, {"time": late, "v": 2}]));
    copy.expire_before(day + DAY_US);
    copy.write("m v=3i", day + 2 * DAY_US);
    copy.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE float");
    copy.export(&[]);
    assert_eq!(copy.values(&mut Engine::duckdb()), "db.m=1 db.m=2 db.m=3");
}
