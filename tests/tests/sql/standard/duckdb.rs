//! A DuckDB that keeps running, since its start takes longer than all the statements of a test.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};

use process_tests::{environment, tests_path, tools};
use serde_json::{Value, json};

pub struct DuckDb(Child);

impl DuckDb {
    pub fn start() -> Self {
        let mut python = environment::command(tools::python("duckdb"));
        python.arg(tests_path("tests/sql/standard/duckdb_answers.py"));
        python.stdin(Stdio::piped()).stdout(Stdio::piped());
        Self(python.spawn().unwrap())
    }

    /// The rows of the last of the statements.
    pub fn rows(&mut self, statements: &str) -> Value {
        writeln!(self.0.stdin.as_mut().unwrap(), "{}", json!(statements)).unwrap();

        // Nothing follows the line, so the reader cannot take in a part of the next one.
        let mut reader = BufReader::new(self.0.stdout.as_mut().unwrap());
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap_or_else(|_| panic!("DuckDB failed at {statements}"))
    }
}

impl Drop for DuckDb {
    fn drop(&mut self) {
        // This closes its input, at which it ends.
        let _ = self.0.wait();
    }
}
