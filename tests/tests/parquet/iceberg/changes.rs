//! Schema changes, deletes and renames reach the tables.

use serde_json::json;

use super::fixture::{IcebergFixture, assert_no_stray_files, normalize, rows_from_json};
use super::readers::IcebergReader;
use crate::copy::{DAY_US, FEBRUARY, JANUARY};

#[test]
fn engines_return_the_rows_of_the_node_after_each_kind_of_change() {
    let fixture = IcebergFixture::start();
    let check = || {
        fixture.export(&[]);
        fixture.assert_matches_node("db", "m");
    };
    for n in 0..12 {
        let line = format!("m,host=h{} v={n}i,w={n}.25", n % 3);
        fixture.write(&line, JANUARY + n * DAY_US / 4);
    }
    check();
    fixture.write("m,host=h0 new=true", JANUARY + DAY_US);
    check();
    fixture.write("m,region=eu v=100i", JANUARY + 1);
    check();
    // Each shard group has its own field types.
    fixture.write("m v=\"text\"", FEBRUARY);
    check();
    fixture.write("m v=0.5", FEBRUARY + 30 * DAY_US);
    check();
    // The tag must give its name to the field.
    fixture.write("m region=7i", JANUARY + 2);
    check();
    for statement in [
        "ALTER MEASUREMENT m ALTER FIELD v TYPE string",
        "ALTER MEASUREMENT m ALTER FIELD w TYPE integer FORCE",
        "ALTER MEASUREMENT m DROP FIELD region",
        "DELETE FROM m WHERE time >= '2020-01-02' AND time < '2020-01-03'",
        "DELETE FROM m WHERE host = 'h1' AND time < '2020-01-04'",
        "DROP SERIES FROM m WHERE region = 'eu'",
    ] {
        fixture.execute(statement);
        check();
    }
    assert_no_stray_files(&fixture.table("m").address());
}

/// Engines answer such queries from the counts and bounds in the manifests, which a full read does not use.
#[test]
fn filtered_counts_and_sums_match_influxql() {
    let fixture = IcebergFixture::start();
    let line = |n: i64| {
        let time = (JANUARY + n * 20_000_000) * 1000;
        format!("m,host=h{} v={n}i {time}\n", n % 7)
    };
    let lines: String = (0..20_000).map(line).collect();
    fixture.node.client().write("db", &lines);
    fixture.export(&[]);
    fixture.execute("DELETE FROM m WHERE host = 'h3' AND time > '2020-01-03'");
    fixture.export(&[]);
    let table = fixture.table("m").address();
    for condition in [
        "v >= 0",
        "host = 'h3'",
        "v > 19990",
        "time >= '2020-01-03T00:00:00' AND time <= '2020-01-04T00:00:00'",
    ] {
        let in_utc = |zone: &str| condition.replace(":00'", &format!(":00{zone}'"));
        let influxql = format!("SELECT count(v), sum(v) FROM m WHERE {}", in_utc("Z"));
        let totals = &fixture.node.client().rows("db", &influxql)[0];
        let expected = rows_from_json(&json!([{"n": totals[1], "total": totals[2]}]));
        for reader in IcebergReader::ALL {
            // ClickHouse takes the zone from the column.
            let is_clickhouse = reader == IcebergReader::ClickHouse;
            let condition = in_utc(if is_clickhouse { "" } else { "+00:00" });
            let query = match reader {
                IcebergReader::PyIceberg => format!(
                    "[{{'n': len(v), 'total': sum(v)}} \
                     for v in [{{table}}.scan({condition:?}).to_arrow()['v'].to_pylist()]]"
                ),
                _ => format!(
                    "SELECT count(*) AS n, sum(v) AS total FROM {{table}} WHERE {condition}"
                ),
            };
            let actual = normalize(reader.query(&table, &query));
            assert_eq!(actual, expected, "{reader:?}: {query}");
        }
    }
    let count = &fixture.node.client().rows("db", "SELECT count(v) FROM m")[0][1];
    for reader in [IcebergReader::DuckDB, IcebergReader::ClickHouse] {
        let actual = reader.query(&table, "SELECT count(*) AS n FROM {table}");
        assert_eq!(actual[0]["n"], *count, "{reader:?}");
    }
}

#[test]
fn new_field_writes_one_day_and_new_tag_rewrites_all_days_once() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.write("m v=2", JANUARY + DAY_US);
    fixture.assert_export("1 table, 1 changed, 2 files, ");
    fixture.write("m a=3", FEBRUARY);
    fixture.assert_export("1 table, 1 changed, 1 file, ");
    fixture.write("m,host=x v=4", FEBRUARY);
    fixture.assert_export("1 table, 1 changed, 3 files, ");
    fixture.assert_export("1 table, 0 changed, 0 files, ");
    let table = fixture.table("m");
    table.assert_rows(&json!([
        {"time": JANUARY, "host": "", "v": 1},
        {"time": JANUARY + DAY_US, "host": "", "v": 2},
        {"time": FEBRUARY, "host": "", "a": 3},
        {"time": FEBRUARY, "host": "x", "v": 4},
    ]));
}

#[test]
fn field_ids_stay_with_their_columns_and_are_never_reused() {
    let fixture = IcebergFixture::start();
    let columns = || {
        fixture.export(&["--keep", "0s"]);
        fixture.table("m").columns()
    };
    fixture.write("m,t=x v=1i,w=1", JANUARY);
    let first = columns();
    fixture.write("m,a=y b=2,z=3", FEBRUARY);
    let second = columns();
    for (name, column) in &first {
        assert_eq!(second[name], *column, "{name}");
    }
    fixture.execute("ALTER MEASUREMENT m DROP FIELD z");
    assert!(!columns().contains_key("z"));

    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE float");
    fixture.write("m z=\"again\"", FEBRUARY);
    let third = columns();
    let highest_id = second.values().map(|(id, _)| *id).max().expect("columns");
    assert!(
        third["v"].0 > highest_id && third["z"].0 > highest_id,
        "{third:?}"
    );
    assert_eq!((&*third["v"].1, &*third["z"].1), ("double", "string"));
    for name in ["time", "t", "w", "a", "b"] {
        assert_eq!(third[name], second[name], "{name}");
    }
}

/// ClickHouse refuses a file that has a column which the schema lacks, even if it has no values.
#[test]
fn days_without_values_of_a_removed_column_stay_readable() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.write("m,host=a v=2,dropped=3,altered=4", FEBRUARY);
    for statement in [
        "ALTER MEASUREMENT m DROP FIELD dropped",
        "ALTER MEASUREMENT m ALTER FIELD altered TYPE string",
        "DROP SERIES FROM m WHERE host = 'a'",
    ] {
        fixture.export(&[]);
        fixture.execute(statement);
        fixture.export(&["--keep", "0s"]);
        fixture.assert_matches_node("db", "m");
    }
}

#[test]
fn renamed_measurement_and_database_leave_empty_tables_until_keep_has_passed() {
    let fixture = IcebergFixture::start();
    let rows = json!([{"time": JANUARY, "v": 1}]);
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.execute("ALTER MEASUREMENT m RENAME TO n");
    fixture.export(&[]);
    fixture.table("n").assert_rows(&rows);
    fixture.table("m").assert_rows(&json!([]));

    fixture.execute("ALTER DATABASE db RENAME TO e");
    fixture.export(&[]);
    fixture.table("n").assert_rows(&json!([]));

    fixture.export(&["--keep", "0s"]);
    assert!(!fixture.table("m").exists() && !fixture.table("n").exists());
    fixture.table_at("e/autogen/n").assert_rows(&rows);
}

/// The points have the same time and size, so only their content tells the tables apart.
#[test]
fn tables_follow_measurements_and_databases_that_swap_names() {
    let fixture = IcebergFixture::start();
    let assert_value = |directory: &str, value: i64| {
        let rows = json!([{"time": JANUARY, "v": value}]);
        fixture.table_at(directory).assert_rows(&rows);
    };
    let swap = |kind: &str, first: &str, second: &str| {
        for (from, to) in [(first, "spare"), (second, first), ("spare", second)] {
            fixture.execute(&format!("ALTER {kind} {from} RENAME TO {to}"));
        }
        fixture.export(&[]);
    };
    fixture.execute("CREATE DATABASE e");
    fixture.write("m v=1", JANUARY);
    fixture.write("n v=2", JANUARY);
    fixture.write_to("e", "m v=3", JANUARY);
    fixture.export(&[]);
    swap("MEASUREMENT", "m", "n");
    assert_value("db/autogen/m", 2);
    assert_value("db/autogen/n", 1);
    swap("DATABASE", "db", "e");
    assert_value("db/autogen/m", 3);
    assert_value("e/autogen/m", 2);
    fixture.table("n").assert_rows(&json!([]));
}

#[test]
fn table_has_only_the_new_points_after_a_drop_and_a_write_to_the_same_name() {
    let fixture = IcebergFixture::start();
    fixture.write("m,host=a v=1i", JANUARY);
    fixture.write("m,host=a v=2i", FEBRUARY);
    fixture.export(&[]);
    for (statements, field, expected) in [
        ("DROP MEASUREMENT m", "\"text\"", json!("text")),
        (
            "DROP DATABASE db; CREATE DATABASE db",
            "\"next\"",
            json!("next"),
        ),
        (
            "DROP RETENTION POLICY autogen ON db; \
             CREATE RETENTION POLICY autogen ON db DURATION INF REPLICATION 1 DEFAULT",
            "true",
            json!(true),
        ),
    ] {
        fixture.execute(statements);
        fixture.write(&format!("m v={field}"), JANUARY);
        fixture.export(&[]);
        let rows = json!([{"time": JANUARY, "v": expected}]);
        fixture.table("m").assert_rows(&rows);
    }
}

#[test]
fn emptied_table_is_filled_again_by_a_later_write() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    for (keep, value) in [("1d", 2), ("0s", 3)] {
        fixture.execute("DELETE FROM m");
        fixture.export(&["--keep", keep]);
        assert_eq!(fixture.table("m").exists(), keep == "1d");
        fixture.write(&format!("m v={value}"), JANUARY);
        fixture.export(&[]);
        let rows = json!([{"time": JANUARY, "v": value}]);
        fixture.table("m").assert_rows(&rows);
    }
}

#[test]
fn export_changes_only_the_selected_tables() {
    let fixture = IcebergFixture::start();
    let directories = ["db/autogen/m", "db/autogen/n", "db/year/m", "e/autogen/m"];
    fixture.execute(
        "CREATE DATABASE e; CREATE RETENTION POLICY year ON db DURATION INF REPLICATION 1",
    );
    fixture.write("m v=1", JANUARY);
    fixture.write("n v=1", JANUARY);
    fixture.write_to("e", "m v=1", JANUARY);
    fixture.execute("SELECT * INTO year.m FROM m");
    fixture.assert_export("4 tables, 4 changed, 4 files, ");
    fixture.execute("DROP MEASUREMENT m; DROP MEASUREMENT n; DROP DATABASE e");
    for (selection, remaining) in [
        (
            &["--db", "db", "--measurement", "n"][..],
            [true, false, true, true],
        ),
        (&["--db", "db", "--rp", "year"], [true, false, false, true]),
        (&["--db", "db"], [false, false, false, true]),
        (&[], [false; 4]),
    ] {
        fixture.export(&[selection, &["--keep", "0s"]].concat());
        let existing = directories.map(|directory| fixture.table_at(directory).exists());
        assert_eq!(existing, remaining, "{selection:?}");
    }
}

#[test]
fn internal_database_is_exported_only_on_request() {
    let fixture = IcebergFixture::start();
    fixture.execute("CREATE DATABASE _internal WITH NAME monitor");
    fixture.write_to("_internal", "m v=1", JANUARY);
    let table = fixture.table_at("~5Finternal/monitor/m");
    fixture.assert_export("0 tables, ");
    fixture.export(&["--db", "_internal"]);
    fixture.export(&["--keep", "0s"]);
    table.assert_rows(&json!([{"time": JANUARY, "v": 1}]));
}
