//! A node whose databases are exported as Iceberg tables, and checks on those tables.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use process_tests::client::url_encode;
use process_tests::node::find_files;
use process_tests::{Node, Sandbox, tools};
use serde_json::{Value, json};

use super::readers::{IcebergReader, TableAddress, sort_rows};
use crate::copy::now_us;
use crate::engines::Row;

/// The exit status of an export in which a table failed.
pub const TABLE_FAILED: i32 = 3;

/// A node with the database `db`, and the directory to which it is exported.
pub struct IcebergFixture {
    pub node: Node,
    pub sandbox: Sandbox,
    pub location: PathBuf,
}

impl IcebergFixture {
    /// Compaction runs only on request, so that a test decides when the node's files change.
    pub fn start() -> Self {
        Self::start_in(Sandbox::new().with("compaction", "enabled", "false"))
    }

    pub fn start_in(sandbox: Sandbox) -> Self {
        let sandbox = sandbox.with("write", "unsigned_integers", "true");
        let node = sandbox.start();
        node.client().run("CREATE DATABASE db");
        let location = sandbox.path().join("tables");
        Self {
            node,
            sandbox,
            location,
        }
    }

    /// Kills the node and starts it again.
    pub fn restart(mut self) -> Self {
        eprintln!("restart");
        self.node.kill();
        self.node = self.sandbox.start();
        self
    }

    pub fn write(&self, line: &str, time_us: i64) {
        self.write_to("db", line, time_us);
    }

    pub fn write_to(&self, database: &str, line: &str, time_us: i64) {
        let line = format!("{line} {}", time_us * 1000);
        self.node.client().write(database, &line);
    }

    pub fn execute(&self, statement: &str) {
        eprintln!("{statement}");
        let response = self.node.client().query("db", statement);
        assert!(!response.to_string().contains("\"error\""), "{response}");
    }

    pub fn compact(&self) {
        eprintln!("compact");
        let compact = ["compact", "--wait", "--url", self.node.url()];
        tools::run(&mut self.sandbox.command(&compact));
    }

    pub fn set_retention_days(&self, days: i64) {
        self.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {days}d"
        ));
    }

    /// Expires the points before a time, and removes them as the retention worker eventually would.
    pub fn expire_before(&self, time_us: i64) {
        let seconds = (now_us() - time_us) / 1_000_000;
        self.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {seconds}s SHARD DURATION 1h"
        ));
        self.execute(&format!("DELETE WHERE time < {time_us}000"));
    }

    pub fn command_to(&self, location: &str, options: &[&str]) -> Command {
        eprintln!("export {options:?}");
        let export = ["export", "--iceberg", "--to", location];
        let arguments = [&export[..], &["--url", self.node.url()], options].concat();
        self.sandbox.command(&arguments)
    }

    pub fn command(&self, options: &[&str]) -> Command {
        self.command_to(&self.location.to_string_lossy(), options)
    }

    /// Runs an export that must succeed, and returns its standard output and standard error.
    #[track_caller]
    pub fn export(&self, options: &[&str]) -> String {
        tools::run(&mut self.command(options))
    }

    /// Runs an export, and asserts how its summary begins.
    #[track_caller]
    pub fn assert_export(&self, summary: &str) {
        let output = self.export(&[]);
        assert!(output.starts_with(summary), "not {summary}: {output}");
    }

    /// Runs an export that must end with `status`, and returns its standard error.
    #[track_caller]
    pub fn failing_export(&self, options: &[&str], status: i32) -> String {
        let output = self.command(options).output().expect("it runs");
        assert_eq!(output.status.code(), Some(status), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// The table of a measurement in the default policy of `db`.
    pub fn table(&self, measurement: &str) -> TableDirectory {
        self.table_at(&format!("db/autogen/{measurement}"))
    }

    pub fn table_at(&self, directory: &str) -> TableDirectory {
        TableDirectory(self.location.join(directory))
    }

    /// The rows of a measurement according to the node's SQL, with times rounded down to microseconds.
    pub fn sql_rows(&self, database: &str, measurement: &str) -> Vec<Row> {
        let query = url_encode(&format!(
            "SELECT * REPLACE (toUnixTimestamp64Nano(time) AS time) FROM `{measurement}` \
             SETTINGS output_format_json_quote_64bit_integers = 0"
        ));
        let target = format!("/api/v1/sql?db={database}&format=jsonl&q={query}");
        let reply = self.node.client().get(&target);
        assert_eq!(reply.status, 200, "{}", reply.text());
        let parse_row = |line: &str| {
            let mut row: Row = serde_json::from_str(line).expect("a row");
            row.retain(|_, value| !value.is_null());
            row["time"] = json!(row["time"].as_i64().expect("a time").div_euclid(1000));
            row
        };
        normalize(reply.text().lines().map(parse_row).collect())
    }

    /// Asserts that every engine reads the rows that the node's SQL returns.
    #[track_caller]
    pub fn assert_matches_node(&self, database: &str, measurement: &str) {
        let expected = self.sql_rows(database, measurement);
        assert!(!expected.is_empty(), "{measurement} has no points");
        let table = self.table_at(&format!("{database}/autogen/{measurement}"));
        table.assert_rows(&json!(expected));
    }
}

/// The directory of a table, which may not exist.
pub struct TableDirectory(pub PathBuf);

impl TableDirectory {
    pub fn address(&self) -> TableAddress {
        TableAddress::path(&self.0.to_string_lossy())
    }

    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    /// Asserts that every engine reads these rows, in any order.
    #[track_caller]
    pub fn assert_rows(&self, expected: &Value) {
        for reader in IcebergReader::ALL {
            let rows = normalize(reader.read(&self.address()));
            assert_eq!(json!(rows), json!(rows_from_json(expected)), "{reader:?}");
        }
    }

    pub fn version(&self) -> u64 {
        let hint = fs::read_to_string(self.0.join("metadata/version-hint.text"));
        hint.expect("a version hint").parse().expect("a number")
    }

    pub fn metadata_path(&self, version: u64) -> PathBuf {
        self.0.join(format!("metadata/v{version}.metadata.json"))
    }

    pub fn metadata(&self) -> Value {
        let text = fs::read(self.metadata_path(self.version())).expect("the metadata");
        serde_json::from_slice(&text).expect("JSON")
    }

    /// The field id and the type of each column, according to pyiceberg.
    pub fn columns(&self) -> BTreeMap<String, (u64, String)> {
        let query = "[{'name': f.name, 'id': f.field_id, 'type': str(f.field_type)} for f in {table}.schema().fields]";
        let text = |value: &Value| value.as_str().expect("text").to_string();
        let column = |row: Row| {
            let id = row["id"].as_u64().expect("an id");
            (text(&row["name"]), (id, text(&row["type"])))
        };
        let rows = IcebergReader::PyIceberg.query(&self.address(), query);
        rows.into_iter().map(column).collect()
    }

    pub fn data_files(&self) -> Vec<PathBuf> {
        find_files(&self.0, ".parquet")
    }
}

/// Asserts that a table's directory holds exactly the files that its metadata refers to.
#[track_caller]
pub fn assert_no_stray_files(table: &TableAddress) {
    let stray = IcebergReader::PyIceberg.query(table, "stray_files({table})");
    assert_eq!(json!(stray), json!([]));
}

/// Every file below a directory, with the time of its last change.
pub fn modification_times(directory: &Path) -> BTreeMap<PathBuf, SystemTime> {
    let with_time = |path: PathBuf| {
        let time = path.metadata().and_then(|metadata| metadata.modified());
        (path, time.expect("a modification time"))
    };
    let files = find_files(directory, "");
    assert!(!files.is_empty(), "{} is empty", directory.display());
    files.into_iter().map(with_time).collect()
}

/// Converts a JSON array to normalized rows.
pub fn rows_from_json(array: &Value) -> Vec<Row> {
    normalize(serde_json::from_value(array.clone()).expect("an array of objects"))
}

/// Sorts rows, and turns small whole floats into integers, because the node prints the float 1.0 as `1`.
pub fn normalize(mut rows: Vec<Row>) -> Vec<Row> {
    for cell in rows.iter_mut().flat_map(Row::values_mut) {
        if let Some(number) = cell.as_f64()
            && number.fract() == 0.0
            && number.abs() < 1e15
        {
            *cell = json!(number as i64);
        }
    }
    sort_rows(&mut rows);
    rows
}
