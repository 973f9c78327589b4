//! The engines that read Iceberg tables. Starting one takes seconds, so all tests share one process for each engine.
//! A request carries everything that it needs, including the keys for the bucket.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};

use process_tests::{S3Service, environment, tools};
use serde_json::{Value, json};

use crate::engines::Row;

/// Where an engine finds a table.
#[derive(Debug, Clone)]
pub struct TableAddress(Value);

impl TableAddress {
    /// The table in a directory, which is an absolute path or `s3://files/...`.
    pub fn path(directory: &str) -> Self {
        Self(json!({"name": directory, "catalog": null, "bucket": null}))
    }

    /// A table of the REST catalog at `url`. With an empty `token`, no credentials are sent.
    pub fn catalog(url: &str, token: &str, namespace: &str, table: &str) -> Self {
        let catalog = json!({"url": url, "token": token, "namespace": namespace});
        Self(json!({"name": table, "catalog": catalog, "bucket": null}))
    }

    /// Tells the engine which service holds the table's files.
    pub fn in_bucket(mut self, service: &S3Service) -> Self {
        let (key, secret) = service.credentials();
        self.0["bucket"] = json!({"url": service.url(), "key": key, "secret": secret});
        self
    }

    /// Sends the requests for the bucket to a proxy.
    pub fn through(mut self, proxy_url: &str) -> Self {
        self.0["bucket"]["url"] = json!(proxy_url);
        self
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IcebergReader {
    PyIceberg,
    DuckDB,
    ClickHouse,
}

impl IcebergReader {
    pub const ALL: [Self; 3] = [Self::PyIceberg, Self::DuckDB, Self::ClickHouse];

    /// All rows of a table, in the order of [`sort_rows`].
    pub fn read(self, table: &TableAddress) -> Vec<Row> {
        let rows = self.try_read(table);
        rows.unwrap_or_else(|error| panic!("{self:?} cannot read {table:?}: {error}"))
    }

    pub fn try_read(self, table: &TableAddress) -> Result<Vec<Row>, String> {
        let mut rows = self.send(&json!({"query": null, "table": table.0}))?;
        sort_rows(&mut rows);
        Ok(rows)
    }

    /// Runs a query in which `{table}` stands for the table. For pyiceberg, it is a Python expression that gives an
    /// Arrow table or a list of dictionaries.
    pub fn query(self, table: &TableAddress, query: &str) -> Vec<Row> {
        let rows = self.send(&json!({"query": query, "table": table.0}));
        rows.unwrap_or_else(|error| panic!("{self:?} cannot run {query} on {table:?}: {error}"))
    }

    /// Runs SQL statements and returns the rows of the last. For pyiceberg, runs a program and returns its variable
    /// `result`.
    pub fn run_script(self, script: &str) -> Result<Vec<Row>, String> {
        self.send(&json!({"script": script}))
    }

    fn send(self, request: &Value) -> Result<Vec<Row>, String> {
        static PROCESSES: [OnceLock<Mutex<ReaderProcess>>; 3] = [const { OnceLock::new() }; 3];
        let process =
            PROCESSES[self as usize].get_or_init(|| Mutex::new(ReaderProcess::start(self)));
        let mut process = process.lock().unwrap_or_else(PoisonError::into_inner);
        let mut response = process.exchange(request);
        if let Some(error) = response["error"].as_str() {
            return Err(error.to_string());
        }
        let mut rows: Vec<Row> = serde_json::from_value(response["rows"].take()).expect("rows");
        for row in &mut rows {
            row.retain(|_, value| !value.is_null());
        }
        Ok(rows)
    }
}

/// Sorts the cells of each row by name, and the rows by time and then by their other cells.
pub fn sort_rows(rows: &mut [Row]) {
    rows.iter_mut().for_each(Row::sort_keys);
    rows.sort_by_cached_key(|row| {
        let time = row.get("time").and_then(Value::as_i64);
        (time, json!(row).to_string())
    });
}

/// Ends when the test program does, because its input is then closed.
struct ReaderProcess {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl ReaderProcess {
    fn start(reader: IcebergReader) -> Self {
        let python = tools::python("iceberg");
        let library = (reader == IcebergReader::ClickHouse).then(tools::clickhouse_library);
        let mut child = environment::command(python)
            // -B: writes no bytecode to the source tree.
            .arg("-B")
            .arg(process_tests::tests_path("tests/parquet/iceberg_reader.py"))
            .arg(format!("{reader:?}"))
            .args(library)
            // ClickHouse only reads local tables below its working directory.
            .current_dir(std::env::temp_dir())
            .env("AWS_REGION", "us-east-1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Python starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Self { child, output }
    }

    fn exchange(&mut self, request: &Value) -> Value {
        let input = self.child.stdin.as_mut().expect("a pipe");
        writeln!(input, "{request}").expect("the engine runs");
        let mut line = String::new();
        self.output.read_line(&mut line).expect("text");
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("{request} gave {line:?}"))
    }
}
