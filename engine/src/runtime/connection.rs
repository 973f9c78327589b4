//! A connection to chDB, with errors in the protocol's form.

use std::collections::BTreeMap;

use chdb_rust::admin::QueryAnalysis;
use chdb_rust::error::Error;
use chdb_rust::format::OutputFormat;
use chdb_rust::{QueryParam, QueryParams, QueryResult};
use hyperbytedb_engine::error;
use hyperbytedb_engine::settings::CONFIG_FILE;
use hyperbytedb_engine::statement::Assignment;
use sql_protocol::EngineError;

use super::system_error;

/// chDB's data directory, inside the engine's.
pub const DATA_DIRECTORY: &str = "data";

pub struct Connection {
    inner: chdb_rust::connection::Connection,
    parameters: QueryParams,
}

impl Connection {
    /// The first connection starts chDB, and the last one to close stops it.
    pub fn open_writable() -> Result<Self, EngineError> {
        // A view may have thousands of columns.
        Self::open(&[
            "--max_query_size=1073741824",
            "--max_ast_elements=100000000",
            "--max_expanded_ast_elements=100000000",
        ])
    }

    pub fn open_read_only() -> Result<Self, EngineError> {
        Self::open(&["--readonly=2"])
    }

    fn open(settings: &[&str]) -> Result<Self, EngineError> {
        let path = format!("--path={DATA_DIRECTORY}");
        let config = format!("--config-file={CONFIG_FILE}");
        let arguments = [&[path.as_str(), config.as_str()], settings].concat();
        let inner = chdb_rust::connection::Connection::open(&arguments);
        Ok(Self {
            inner: inner.map_err(|error| system_error("connect to chDB", error))?,
            parameters: QueryParams::new(),
        })
    }

    pub fn inner(&self) -> &chdb_rust::connection::Connection {
        &self.inner
    }

    /// Sets the values of `{name:Type}` for all later queries.
    pub fn bind(&mut self, parameters: &BTreeMap<String, String>) {
        let bind = |bound: QueryParams, (name, value)| bound.bind(name, QueryParam::raw(value));
        self.parameters = parameters.iter().fold(QueryParams::new(), bind);
    }

    /// Returns the result as tab-separated text without escapes.
    pub fn query(&self, sql: &str) -> Result<String, EngineError> {
        Ok(self.run(sql)?.data_utf8_lossy().into_owned())
    }

    /// Runs a statement that writes its result elsewhere, and returns the number of rows in it.
    pub fn execute(&self, sql: &str) -> Result<u64, EngineError> {
        Ok(self.run(sql)?.rows_read())
    }

    fn run(&self, sql: &str) -> Result<QueryResult, EngineError> {
        let format = OutputFormat::TabSeparatedRaw;
        self.inner
            .query_with_params(sql, format, self.parameters.clone())
            .map_err(engine_error)
    }

    pub fn set<'a>(
        &self,
        settings: impl Iterator<Item = &'a Assignment>,
    ) -> Result<(), EngineError> {
        let assignments: Vec<_> = settings.map(|setting| setting.sql.as_str()).collect();
        if !assignments.is_empty() {
            self.query(&format!("SET {}", assignments.join(", ")))?;
        }
        Ok(())
    }

    /// Parses `sql` without running it.
    pub fn classify(&self, sql: &str) -> Result<QueryAnalysis, EngineError> {
        self.inner.classify_query(sql, None).map_err(engine_error)
    }
}

pub fn engine_error(error: Error) -> EngineError {
    error::parse(&error.to_string())
}
