//! The engines that read exported files. Each runs in a Python process and uses the statements from docs/reference/parquet.md.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};

use process_tests::{environment, setting, tools};
use serde_json::{Map, Value};

const MANUAL: &str = include_str!("../../../docs/reference/parquet.md");
/// The measurement that the manual's statements read.
const DOCUMENTED_DIRECTORY: &str = "copy/db=demo/rp=autogen/measurement=weather";

/// The non-null cells of a row, keyed by column name. `time` is in microseconds.
pub type Row = Map<String, Value>;

pub struct QueryEngine {
    /// The engine's name as it appears in the manual's table.
    pub name: &'static str,
    process: Child,
    output: BufReader<ChildStdout>,
}

impl QueryEngine {
    /// Both versions of DuckDB, and ClickHouse. `make spark` adds Spark.
    pub fn all() -> Vec<Self> {
        let [oldest, current] = tools::DUCKDB_ENVIRONMENTS;
        let library = tools::clickhouse_library();
        let mut engines = vec![
            Self::start("DuckDB", oldest, None),
            Self::start("DuckDB", current, None),
            Self::start("ClickHouse", current, Some(&library)),
        ];
        if setting::env_number("WITH_SPARK", 0) == 1 {
            tools::find_program("java", "default-jre-headless");
            engines.push(Self::start("Spark", "spark", None));
        }
        engines
    }

    /// The current DuckDB.
    pub fn duckdb() -> Self {
        Self::start("DuckDB", "duckdb", None)
    }

    pub fn start(name: &'static str, environment: &str, library: Option<&Path>) -> Self {
        let python = tools::python(environment);
        let mut command = environment::command(python);
        environment::pass_on(&mut command, &["JAVA_HOME"]);
        let mut process = command
            .arg(process_tests::tests_path("tests/parquet/query_engine.py"))
            .arg(name)
            .args(library)
            .env("SPARK_LOCAL_IP", "127.0.0.1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Python starts");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));
        Self {
            name,
            process,
            output,
        }
    }

    pub fn query(&mut self, statement: &str) -> Vec<Row> {
        let input = self.process.stdin.as_mut().expect("a pipe");
        writeln!(input, "{}", Value::from(statement)).expect("the engine runs");
        let mut line = String::new();
        self.output.read_line(&mut line).expect("text");
        let rows = serde_json::from_str::<Vec<Row>>(&line);
        let mut rows = rows.unwrap_or_else(|_| panic!("{} failed: {statement}", self.name));
        for row in &mut rows {
            row.retain(|_, value| !value.is_null());
        }
        rows.sort_by_key(|row| row.get("time").and_then(Value::as_i64));
        rows
    }

    /// Reads a measurement's directory with the statement from the manual. Drops the columns that the engine derives
    /// from directory names.
    pub fn read_copy(&mut self, directory: &Path) -> Vec<Row> {
        let prefix = format!("| {} | `", self.name);
        let line = MANUAL.lines().find_map(|line| line.strip_prefix(&prefix));
        let (statement, _) = line.and_then(|line| line.split_once('`')).expect(&prefix);
        let statement = statement.replace(DOCUMENTED_DIRECTORY, &directory.to_string_lossy());
        let mut rows = self.query(&statement);
        for row in &mut rows {
            row.retain(|name, _| !["db", "rp", "measurement", "date"].contains(&name.as_str()));
        }
        rows
    }

    /// Asserts that each column has one type in all files. Only for DuckDB.
    pub fn assert_types_agree(&mut self, directory: &Path) {
        let conflicts = self.query(&format!(
            "SELECT name FROM parquet_schema('{}/*/*.parquet') GROUP BY name \
             HAVING count(DISTINCT (type, converted_type, logical_type)) > 1",
            directory.display()
        ));
        assert_eq!(conflicts, [], "columns with several types");
    }
}

impl Drop for QueryEngine {
    fn drop(&mut self) {
        // Waiting closes the input, which ends the process. `query` has already reported any failure.
        let _status = self.process.wait();
    }
}

/// The manual's Spark expression that converts the `time` column of the node's data files.
pub fn spark_time_conversion() -> &'static str {
    let mut code = MANUAL.split('`');
    code.find(|code| code.starts_with(".withColumn("))
        .expect("a conversion in the manual")
}
