//! What a run writes, what it keeps for readers of older snapshots, and what it removes.

use std::fs;

use process_tests::Sandbox;
use process_tests::clock::FakeClock;
use serde_json::json;

use super::fixture::{
    IcebergFixture, assert_no_stray_files, modification_times, normalize, rows_from_json,
};
use super::readers::IcebergReader;
use crate::copy::{DAY_US, FEBRUARY, JANUARY, now_us};

const HOUR_SECS: i64 = 3600;

#[test]
fn run_without_changes_writes_nothing_even_after_a_restart() {
    let fixture = IcebergFixture::start();
    fixture.write("m,host=a v=1", JANUARY);
    fixture.write("m,host=a v=2", now_us());
    fixture.assert_export("1 table, 1 changed, 2 files, ");
    let before = modification_times(&fixture.location);
    assert_eq!(fixture.export(&[]), "1 table, 0 changed, 0 files, 0 B\n");
    let fixture = fixture.restart();
    assert_eq!(fixture.export(&[]), "1 table, 0 changed, 0 files, 0 B\n");
    assert_eq!(modification_times(&fixture.location), before);
}

#[test]
fn day_with_the_same_points_in_other_files_is_not_uploaded_again() {
    let fixture = IcebergFixture::start_in(Sandbox::new());
    for host in ["b", "a", "c"] {
        fixture.write(&format!("m,host={host} v=1"), JANUARY);
        fixture.export(&[]);
    }
    let before = fixture.table("m").data_files();
    fixture.write("m,host=a v=1", JANUARY);
    fixture.compact();
    let summary = fixture.export(&[]);
    assert!(summary.ends_with(" 0 files, 0 B\n"), "{summary}");
    assert_eq!(fixture.table("m").data_files(), before);
}

#[test]
fn time_filter_selects_only_the_files_of_its_days() {
    let fixture = IcebergFixture::start();
    // The first and the last microsecond of the two days before 1970 and the four after.
    for day in -2..4 {
        fixture.write("m v=1", day * DAY_US);
        fixture.write("m v=1", (day + 1) * DAY_US - 1);
    }
    fixture.export(&[]);
    for (condition, files, rows) in [
        (
            "time >= '1970-01-02T00:00:00Z' AND time < '1970-01-03T00:00:00Z'",
            1,
            2,
        ),
        (
            "time >= '1970-01-01T23:59:59.999999Z' AND time <= '1970-01-02T00:00:00Z'",
            2,
            2,
        ),
        ("time < '1969-12-31T00:00:00Z'", 1, 2),
        ("time >= '1970-01-05T00:00:00Z'", 0, 0),
    ] {
        let scan = format!("{{table}}.scan({:?})", condition.replace('Z', "+00:00"));
        let query = format!(
            "[{{'files': len(list({scan}.plan_files())), 'rows': len({scan}.to_arrow())}}]"
        );
        let actual = IcebergReader::PyIceberg.query(&fixture.table("m").address(), &query);
        assert_eq!(
            json!(actual),
            json!([{"files": files, "rows": rows}]),
            "{condition}"
        );
    }
}

#[test]
fn earlier_snapshot_is_readable_with_its_own_schema() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    fixture.write("m v=1i", JANUARY);
    fixture.write("m v=2i", FEBRUARY);
    fixture.export(&[]);
    let snapshot = table.metadata()["current-snapshot-id"].clone();
    fixture.execute("DELETE FROM m WHERE time < '2020-01-02'");
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE string");
    fixture.export(&[]);
    table.assert_rows(&json!([{"time": FEBRUARY, "v": "2"}]));

    let expected = rows_from_json(&json!([{"time": JANUARY, "v": 1}, {"time": FEBRUARY, "v": 2}]));
    for reader in IcebergReader::ALL {
        let query = match reader {
            IcebergReader::PyIceberg => {
                format!("{{table}}.scan(snapshot_id={snapshot}).to_arrow()")
            }
            IcebergReader::DuckDB => {
                format!(
                    "FROM iceberg_scan('{}', snapshot_from_id = {snapshot})",
                    table.0.display()
                )
            }
            IcebergReader::ClickHouse => {
                format!("SELECT * FROM {{table}} SETTINGS iceberg_snapshot_id = {snapshot}")
            }
        };
        assert_eq!(
            normalize(reader.query(&table.address(), &query)),
            expected,
            "{reader:?}"
        );
    }
}

#[test]
fn deleted_points_are_physically_gone_one_day_after_the_run_that_removed_them() {
    let mut fixture = IcebergFixture::start();
    // The node is already running, so only the exports see this clock.
    let clock = FakeClock::install(&mut fixture.sandbox);
    let export_at_hour = |hour: i64| {
        clock.set(hour * HOUR_SECS);
        fixture.export(&[]);
    };
    let (table, dropped) = (fixture.table("m"), fixture.table("dropped"));
    let stored_values = || {
        let files = format!("{}/**/*.parquet", fixture.location.display());
        let query = format!("SELECT list(DISTINCT v ORDER BY v) AS v FROM '{files}'");
        IcebergReader::DuckDB.query(&table.address(), &query)[0]["v"].clone()
    };
    fixture.write("m,host=a v=1i", JANUARY);
    fixture.write("m,host=b v=2i", JANUARY);
    fixture.write("dropped v=3i", JANUARY);
    export_at_hour(-100);
    fixture.execute("DELETE FROM m WHERE host = 'b'; DROP MEASUREMENT dropped");
    export_at_hour(-50);
    export_at_hour(-27);
    assert_eq!(stored_values(), json!([1, 2, 3]));
    assert_no_stray_files(&table.address());

    export_at_hour(-25);
    assert_eq!(stored_values(), json!([1]));
    assert!(!dropped.exists());
    assert_no_stray_files(&table.address());
    table.assert_rows(&json!([{"time": JANUARY, "host": "a", "v": 1}]));
}

#[test]
fn number_of_files_does_not_grow_with_the_runs_when_nothing_is_kept() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    let counts: Vec<usize> = (0..8)
        .map(|value| {
            fixture.write(&format!("m v={value}"), JANUARY);
            fixture.export(&["--keep", "0s"]);
            assert_eq!(table.data_files().len(), 1);
            modification_times(&table.0).len()
        })
        .collect();
    assert_eq!(counts[4], counts[7], "{counts:?}");
    assert_no_stray_files(&table.address());
    table.assert_rows(&json!([{"time": JANUARY, "v": 7}]));
}

#[test]
fn missing_files_are_written_again() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    let rows = json!([{"time": JANUARY, "v": 1}, {"time": FEBRUARY, "v": 2}]);
    fixture.write("m v=1", JANUARY);
    fixture.write("m v=2", FEBRUARY);
    fixture.export(&[]);
    fs::remove_file(&table.data_files()[0]).expect("a data file");
    fixture.assert_export("1 table, 1 changed, 1 file, ");
    table.assert_rows(&rows);

    let derived = [
        table.0.join("metadata/version-hint.text"),
        fixture.location.join("db/_tables.json"),
    ];
    for path in &derived {
        fs::remove_file(path).expect("a file");
    }
    fixture.export(&[]);
    assert!(derived.iter().all(|path| path.exists()));

    fs::remove_dir_all(&table.0).expect("the table");
    fixture.assert_export("1 table, 1 changed, 2 files, ");
    table.assert_rows(&rows);
}
