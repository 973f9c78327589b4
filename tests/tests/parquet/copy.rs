//! Repeated runs of `export --parquet` maintain a copy that every engine reads correctly.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use process_tests::s3_service::S3Service;
use process_tests::{Node, Sandbox, environment, tools};
use serde_json::{Value, json};

use super::engines::QueryEngine;

pub const DAY_US: i64 = 86_400_000_000;
/// Noon of 2020-01-01 and of 2020-02-01, in microseconds.
pub const JANUARY: i64 = 1_577_880_000_000_000;
pub const FEBRUARY: i64 = JANUARY + 31 * DAY_US;

/// A node with the database `db`, and a directory to which it is exported.
pub struct ExportedNode {
    pub node: Node,
    pub sandbox: Sandbox,
}

impl ExportedNode {
    pub fn start() -> Self {
        Self::start_in(Sandbox::new())
    }

    pub fn start_in(sandbox: Sandbox) -> Self {
        let node = sandbox.start();
        node.client().run("CREATE DATABASE db");
        Self { node, sandbox }
    }

    pub fn write(&self, line: &str, time_us: i64) {
        let line = format!("{line} {time_us}000");
        self.node.client().write("db", &line);
    }

    pub fn execute(&self, statement: &str) {
        eprintln!("{statement}");
        let response = self.node.client().query("db", statement);
        assert!(!response.to_string().contains("\"error\""), "{response}");
    }

    /// Sets the retention policy's duration, so that older points expire.
    pub fn set_retention_days(&self, days: i64) {
        self.execute(&format!(
            "ALTER RETENTION POLICY autogen ON db DURATION {days}d"
        ));
    }

    fn command(&self, options: &[&str]) -> Command {
        eprintln!("export {options:?}");
        let export = ["export", "--parquet", "--db", "db", "--to", "copy"];
        let arguments = [&export[..], &["--url", self.node.url()], options].concat();
        self.sandbox.command(&arguments)
    }

    pub fn export(&self, options: &[&str]) -> String {
        tools::run(&mut self.command(options))
    }

    /// Runs an export that is killed just before it renames its `nth` file, if it writes that many.
    pub fn export_until_killed(&self, nth: u64) {
        let export = self.command(&[]);
        let strace = tools::find_program("strace", "strace");
        let inject = format!("inject=/^rename:signal=KILL:when={nth}");
        let mut command = self
            .sandbox
            .command_for(&strace, &["-e", "trace=/^rename", "-e", &inject]);
        command.arg(export.get_program()).args(export.get_args());
        let Output { status, stderr, .. } = command.output().expect("strace runs");
        let log = String::from_utf8_lossy(&stderr);
        assert!(
            status.success() || log.contains("killed by SIGKILL"),
            "{log}"
        );
    }

    pub fn directory(&self, measurement: &str) -> PathBuf {
        let relative = format!("copy/db=db/rp=autogen/measurement={measurement}");
        self.sandbox.path().join(relative)
    }

    /// Asserts that every engine reads these rows of `m`, and that its files agree on column types.
    pub fn assert_rows(&self, expected: &Value) {
        let mut engines = QueryEngine::all();
        engines[0].assert_types_agree(&self.directory("m"));
        for engine in &mut engines {
            let rows = json!(engine.read_copy(&self.directory("m")));
            assert_eq!(with_floats(&rows), with_floats(expected), "{}", engine.name);
        }
    }
}

/// Converts all numbers to floats for comparison, because ClickHouse prints the float 1.0 as `1`.
fn with_floats(value: &Value) -> Value {
    match value {
        Value::Number(number) => json!(number.as_f64()),
        Value::Array(values) => values.iter().map(with_floats).collect(),
        Value::Object(row) => row
            .iter()
            .map(|(name, cell)| (name, with_floats(cell)))
            .collect(),
        other => other.clone(),
    }
}

pub fn now_us() -> i64 {
    let now = std::time::UNIX_EPOCH.elapsed().expect("a time after 1970");
    i64::try_from(now.as_secs()).expect("seconds") * 1_000_000
}

#[test]
fn files_outside_the_export_range_are_rewritten_when_a_field_is_widened() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1i", JANUARY);
    fixture.export(&[]);
    fixture.write("m v=2.5,w=true", FEBRUARY);
    fixture.export(&["--start", "2020-02-01T00:00:00Z"]);
    fixture.assert_rows(&json!([
        {"time": JANUARY, "v": 1},
        {"time": FEBRUARY, "v": 2.5, "w": true},
    ]));
}

#[test]
fn new_field_does_not_rewrite_earlier_files() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.write("m,host=a v=2,w=3", FEBRUARY);
    assert!(fixture.export(&[]).starts_with("1 file, "));
}

#[test]
fn columns_named_like_directory_keys_survive() {
    let fixture = ExportedNode::start();
    fixture.write(
        "m,date=a,DB=b,measurement=c,tag_date=d rp=1,Date=2,Time=3",
        JANUARY,
    );
    fixture.export(&[]);
    fixture.assert_rows(&json!([{
        "time": JANUARY, "tag_date_": "a", "tag_DB": "b", "tag_measurement": "c", "tag_date": "d",
        "field_rp": 1, "field_Date": 2, "field_Time": 3,
    }]));
    // A single-file export has no partition directories, so its columns keep their names.
    let single_file_url = "/api/v1/export?db=db&rp=autogen&measurement=m&format=parquet";
    let path = fixture.sandbox.path().join("single.parquet");
    fs::write(&path, fixture.node.client().get(single_file_url).body).unwrap();
    let rows = QueryEngine::duckdb().query(&format!("SELECT date FROM '{}'", path.display()));
    assert_eq!(json!(rows), json!([{"date": "a"}]));
}

#[test]
fn fields_named_like_internal_columns_are_exported_under_their_names() {
    let fixture = ExportedNode::start();
    fixture.write("m _version=3i,__tag__a=4", JANUARY);
    fixture.node.client().flush();

    fixture.export(&[]);

    let rows = QueryEngine::duckdb().read_copy(&fixture.directory("m"));
    assert_eq!(
        json!(rows),
        json!([{"time": JANUARY, "_version": 3, "__tag__a": 4.0}])
    );
}

#[test]
fn export_of_a_single_file_has_the_unflushed_points() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1", JANUARY);

    let url = "/api/v1/export?db=db&rp=autogen&measurement=m&format=parquet";
    let path = fixture.sandbox.path().join("single.parquet");
    fs::write(&path, fixture.node.client().get(url).body).unwrap();
    let rows = QueryEngine::duckdb().query(&format!("SELECT v FROM '{}'", path.display()));
    assert_eq!(json!(rows), json!([{"v": 1.0}]));
}

#[test]
fn duckdb_distinguishes_fields_differing_only_in_case() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.write("m V=2,v=3", FEBRUARY);
    fixture.export(&[]);
    let expected = json!([{"time": JANUARY, "v_1": 1.0}, {"time": FEBRUARY, "V": 2.0, "v_1": 3.0}]);
    for environment in tools::DUCKDB_ENVIRONMENTS {
        let mut duckdb = QueryEngine::start("DuckDB", environment, None);
        assert_eq!(json!(duckdb.read_copy(&fixture.directory("m"))), expected);
    }
}

#[test]
fn next_export_repairs_a_killed_one_after_a_type_change_is_reverted() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1i", JANUARY);
    fixture.write("m v=2i", FEBRUARY);
    fixture.export(&[]);
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE string");
    fixture.export_until_killed(3);
    fixture.execute("ALTER MEASUREMENT m ALTER FIELD v TYPE integer");
    fixture.export(&[]);
    fixture.assert_rows(&json!([{"time": JANUARY, "v": 1}, {"time": FEBRUARY, "v": 2}]));
}

#[test]
fn killed_export_leaves_no_visible_partial_file() {
    let fixture = ExportedNode::start();
    fixture.write("m v=1", JANUARY);
    fixture.export(&[]);
    fixture.write("m v=2", JANUARY);
    fixture.export_until_killed(2);
    let entries = fs::read_dir(fixture.directory("m").join("date=2020-01-01")).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, [".points.parquet.part", "points.parquet"]);
    fixture.assert_rows(&json!([{"time": JANUARY, "v": 1}]));
}

#[test]
fn export_in_microseconds_fails_if_an_expired_day_is_stored_in_nanoseconds() {
    let fixture = ExportedNode::start();
    fixture
        .node
        .client()
        .write("db", &format!("m v=1 {JANUARY}001"));
    fixture.write("m v=2", now_us());
    fixture.export(&["--timestamps", "ns"]);
    fixture.set_retention_days(30);
    let output = fixture.command(&[]).output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{message}");
    assert!(message.contains("date=2020-01-01") && message.contains("--timestamps ns"));
    fixture.export(&["--timestamps", "ns"]);
    QueryEngine::duckdb().assert_types_agree(&fixture.directory("m"));
}

#[test]
fn expired_day_in_s3_is_converted_to_the_new_field_type_only_once() {
    let bucket = S3Service::s3s();
    let fixture = ExportedNode::start_in(bucket.configure(Sandbox::new()));
    let config = fixture.sandbox.write_config();
    let export = || {
        let export = [
            "export",
            "--parquet",
            "--db",
            "db",
            "--to",
            "s3://files/copy",
        ];
        let mut command = fixture.sandbox.command(&export);
        tools::run(
            command
                .args(["--url", fixture.node.url(), "--config"])
                .arg(&config),
        )
    };
    fixture.write("a:b v=1i", JANUARY);
    export();
    fixture.write("a:b v=2.5", now_us());
    fixture.set_retention_days(30);
    assert!(export().starts_with("2 files, "));
    assert_eq!(export(), "0 files, 0 B\n");
    let key = "copy/db=db/rp=autogen/measurement=a%3Ab/date=2020-01-01/points.parquet";
    let path = fixture.sandbox.path().join("january.parquet");
    fs::write(&path, bucket.read(key)).unwrap();
    let rows = QueryEngine::duckdb().query(&format!("SELECT v FROM '{}'", path.display()));
    assert_eq!(json!(rows), json!([{"v": 1.0}]));
}

/// The `old_copy` fixture was written by an earlier version that did not record an export's columns. It is the result
/// of two exports: one after writing the January point `m,date=a,x=b v=1i,w=0.5`, and one after writing the February
/// point `m,date=c v=2.5`.
#[test]
fn expired_days_of_earlier_version_are_repaired_without_loss() {
    let fixture = ExportedNode::start();
    let old_copy = process_tests::tests_path("tests/parquet/old_copy");
    let location = fixture.sandbox.path().join("copy");
    tools::run(
        environment::command("cp")
            .arg("-r")
            .arg(old_copy)
            .arg(&location),
    );
    // Edit the export's state file so that it refers to this node's database.
    let listing = fixture
        .node
        .client()
        .get("/api/v1/export?db=db&format=days")
        .json();
    let state_path = location.join("_export.json");
    let mut state: Value = serde_json::from_slice(&fs::read(&state_path).unwrap()).unwrap();
    state["databases"]["db"] = listing["created"].clone();
    fs::write(state_path, state.to_string()).unwrap();

    let now = now_us();
    fixture.set_retention_days(30);
    fixture.write("m,x=d v=4,w=\"text\",x=5i", now);
    let output = fixture.export(&[]);
    assert!(output.contains("now in the column w_float"), "{output}");
    fixture.assert_rows(&json!([
        {"time": JANUARY, "tag_date": "a", "tag_x": "b", "v": 1, "w_float": 0.5},
        {"time": FEBRUARY, "tag_date": "c", "v": 2.5},
        {"time": now, "tag_x": "d", "v": 4, "w": "text", "x": 5},
    ]));
    assert_eq!(fixture.export(&[]), "0 files, 0 B\n");
}
