//! An export fails, and leaves a table as it was, rather than losing points.

use std::fs;

use process_tests::node::quote_path;
use process_tests::{Sandbox, tools};
use serde_json::json;

use super::fixture::{IcebergFixture, TABLE_FAILED, modification_times};
use super::readers::IcebergReader;
use crate::copy::{FEBRUARY, JANUARY};

const USAGE_ERROR: i32 = 2;

#[test]
fn options_that_do_not_apply_to_tables_are_refused() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    for options in [
        &["--start", "2020-01-01T00:00:00Z"][..],
        &["--end", "2020-01-01T00:00:00Z"],
        &["--timestamps", "ns"],
        &["--keep", "soon"],
        &["--parquet"],
    ] {
        let message = fixture.failing_export(options, USAGE_ERROR);
        assert!(message.contains(options[0]), "{message}");
    }
    let export = [
        "export",
        "--parquet",
        "--db",
        "db",
        "--to",
        "tables",
        "--keep",
        "1d",
    ];
    let mut command = fixture.sandbox.command(&export);
    let output = command
        .args(["--url", fixture.node.url()])
        .output()
        .expect("it runs");
    assert_eq!(output.status.code(), Some(USAGE_ERROR), "{output:?}");
    assert!(!fixture.location.exists());
}

#[test]
fn selecting_a_name_that_neither_the_node_nor_the_location_has_is_an_error() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    for options in [
        &["--db", "misspelt"][..],
        &["--db", "db", "--rp", "misspelt"],
        &["--db", "db", "--measurement", "misspelt"],
    ] {
        let output = fixture.command(options).output().expect("it runs");
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && message.contains("misspelt"),
            "{output:?}"
        );
    }
}

#[test]
fn relative_location_gives_tables_that_are_readable_from_any_directory() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    tools::run(&mut fixture.command_to("./tables/", &[]));
    fixture
        .table("m")
        .assert_rows(&json!([{"time": JANUARY, "v": 1}]));
    fixture.assert_export("1 table, 0 changed, 0 files, ");
}

#[test]
fn wiped_node_does_not_touch_the_tables_of_its_predecessor() {
    let original = IcebergFixture::start();
    original.write("m v=1", JANUARY);
    original.write("n v=1", JANUARY);
    original.export(&[]);
    let before = modification_times(&original.location);
    let mut wiped = IcebergFixture::start();
    wiped.location.clone_from(&original.location);
    // First with a database of the same name, and then without one.
    wiped.write("m v=2", FEBRUARY);
    for _ in 0..2 {
        let message = wiped.failing_export(&["--keep", "0s"], TABLE_FAILED);
        assert!(message.contains("db/autogen/m"), "{message}");
        assert_eq!(modification_times(&original.location), before);
        wiped.execute("DROP DATABASE db");
    }
    original.assert_export("2 tables, 0 changed, 0 files, ");
}

#[test]
fn restored_node_changes_the_tables_of_the_original_only_after_a_takeover() {
    let original = IcebergFixture::start();
    let (table, location) = (original.table("m"), original.location.clone());
    original.write("m v=1", JANUARY);
    let backup = original.sandbox.path().join("backup");
    let backup = backup.to_string_lossy();
    let arguments = ["backup", "--url", original.node.url(), "--to", &backup];
    tools::run(&mut original.sandbox.command(&arguments));
    original.write("m v=2", FEBRUARY);
    original.export(&[]);
    let before = modification_times(&location);

    let sandbox = Sandbox::new()
        .with("iceberg", "location", &quote_path(&location))
        .with("iceberg", "interval", "'0s'");
    let config = sandbox.write_config();
    let restore = ["restore", "--from", &backup, "--config"];
    tools::run(sandbox.command(&restore).arg(config));
    let restored = sandbox.start();
    let export = |target| restored.client().send("POST", target, &[], "");
    let refusal = export("/api/v1/iceberg").expect("a reply").text();
    assert!(refusal.contains("take_over=true"), "{refusal}");
    assert_eq!(modification_times(&location), before);

    for target in ["/api/v1/iceberg?take_over=true", "/api/v1/iceberg"] {
        let reply = export(target).expect("a reply");
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    table.assert_rows(&json!([{"time": JANUARY, "v": 1}]));
    let message = original.failing_export(&[], TABLE_FAILED);
    assert!(message.contains("--take-over"), "{message}");
    original.export(&["--take-over"]);
    original.assert_matches_node("db", "m");
    // A takeover holds for one export only.
    assert_eq!(export("/api/v1/iceberg").expect("a reply").status, 500);
}

/// ClickHouse can write to a table that it finds by its path.
#[test]
fn table_that_another_program_has_committed_to_is_refused() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    let version = table.version();
    let insert = format!(
        "CREATE TABLE foreign_commit ENGINE = IcebergLocal('{}'); \
         INSERT INTO foreign_commit (time, v) SETTINGS allow_insert_into_iceberg = 1 VALUES ('2020-03-01', 9)",
        table.0.display()
    );
    IcebergReader::ClickHouse
        .run_script(&insert)
        .expect("a commit");
    assert!(table.metadata_path(version + 1).exists());

    let before = modification_times(&table.0);
    fixture.write("m v=2", FEBRUARY);
    fixture.write("n v=3", FEBRUARY);
    let message = fixture.failing_export(&["--keep", "0s"], TABLE_FAILED);
    assert!(message.contains("db/autogen/m"), "{message}");
    assert_eq!(modification_times(&table.0), before);
    fixture
        .table("n")
        .assert_rows(&json!([{"time": FEBRUARY, "v": 3}]));
}

#[test]
fn table_with_damaged_metadata_is_refused_and_keeps_its_files() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.write("m v=2", JANUARY);
    let path = table.metadata_path(table.version());
    let intact = fs::read(&path).expect("the metadata");
    for damaged in [&intact[..intact.len() / 2], b"{}", b""] {
        fs::write(&path, damaged).expect("the metadata");
        let before = modification_times(&table.0);
        let message = fixture.failing_export(&["--keep", "0s"], TABLE_FAILED);
        assert!(message.contains("db/autogen/m"), "{message}");
        assert_eq!(modification_times(&table.0), before);
    }
}

#[test]
fn corrupt_file_on_the_node_fails_its_table_and_never_shortens_it() {
    let mut fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.write("m v=2", FEBRUARY);
    fixture.export(&[]);
    fixture.node.stop();
    let file = fixture
        .sandbox
        .data_files(".parquet")
        .pop()
        .expect("the file of February");
    let mut bytes = fs::read(&file).expect("the file");
    bytes[4..60].fill(0);
    fs::write(&file, bytes).expect("the file");
    fixture.node = fixture.sandbox.start();

    fixture.write("m v=3", JANUARY + 1);
    fixture.write("m v=4", FEBRUARY + 1);
    fixture.write("n v=5", JANUARY);
    // The second run finds a node that already knows about the damage.
    for _ in 0..2 {
        let message = fixture.failing_export(&["--keep", "0s"], TABLE_FAILED);
        assert!(message.contains("db/autogen/m"), "{message}");
    }
    let rows = json!([{"time": JANUARY, "v": 1}, {"time": FEBRUARY, "v": 2}]);
    fixture.table("m").assert_rows(&rows);
    fixture
        .table("n")
        .assert_rows(&json!([{"time": JANUARY, "v": 5}]));
}

#[test]
fn files_of_other_programs_in_the_location_are_never_removed() {
    let fixture = IcebergFixture::start();
    let foreign = [
        "notes.txt",
        "db/autogen/notes.txt",
        "other/schema/table/data/part-0.parquet",
        "other/schema/table/data/1-part-0123456789abcdef0123456789abcdef.parquet",
        "other/_tables.json",
    ];
    let foreign = foreign.map(|path| fixture.location.join(path));
    for path in &foreign {
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, "kept").expect("a file");
    }
    fixture.write("m v=1", JANUARY);
    fixture.export(&["--keep", "0s"]);
    fixture.execute("DROP DATABASE db");
    fixture.export(&["--keep", "0s"]);
    assert!(!fixture.table("m").exists());
    for path in &foreign {
        assert!(path.exists(), "{}", path.display());
    }
}

#[test]
fn only_administrators_may_export() {
    let mut fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.execute(
        "CREATE USER admin WITH PASSWORD 'secret' WITH ALL PRIVILEGES; \
         CREATE USER owner WITH PASSWORD 'secret'; GRANT ALL ON db TO owner",
    );
    fixture.sandbox.set("auth", "enabled", "true");
    let fixture = fixture.restart();
    fs::write(fixture.sandbox.path().join("password"), "secret").expect("a file");
    let login = |user| ["--db", "db", "--user", user, "--password-file", "password"];
    let refused = fixture.command(&login("owner")).output().expect("it runs");
    assert!(!refused.status.success(), "{refused:?}");
    assert!(!fixture.table("m").exists());
    fixture.export(&login("admin"));
    assert!(fixture.table("m").exists());
}

#[test]
fn table_with_metadata_from_another_catalog_is_refused_even_after_a_drop() {
    let fixture = IcebergFixture::start();
    let table = fixture.table("m");
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    let foreign = table.0.join("metadata/00002-8a1f6c1e.metadata.json");
    fs::copy(table.metadata_path(1), foreign).expect("the metadata");
    fixture.execute("DROP MEASUREMENT m");
    let message = fixture.failing_export(&["--keep", "0s"], TABLE_FAILED);
    assert!(message.contains("another program"), "{message}");
    assert_eq!(table.data_files().len(), 1);
}

#[test]
fn export_of_a_renamed_database_removes_the_files_under_its_former_name() {
    let fixture = IcebergFixture::start();
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.execute("ALTER DATABASE db RENAME TO renamed");
    let message = fixture.failing_export(&["--db", "db", "--keep", "0s"], TABLE_FAILED);
    assert!(message.contains("renamed to renamed"), "{message}");
    assert_eq!(fixture.table("m").version(), 1);
    fixture.export(&["--db", "renamed"]);
    assert!(fixture.table("m").exists());
    fixture.export(&["--db", "renamed", "--keep", "0s"]);
    assert!(!fixture.location.join("db").exists());
}
