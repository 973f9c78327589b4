//! Runs the queries with which a statement is rewritten and planned.

use std::collections::BTreeSet;
use std::fmt::Display;

use hyperbytedb_engine::error::{code, engine_error};
use hyperbytedb_engine::pushdown::{QueryRunner, ScanPlan};
use hyperbytedb_engine::rewrite::Analyzer;
use sql_protocol::EngineError;

use super::catalog::Catalog;
use super::connection::Connection;
use super::scans::{Scans, current_second};

pub struct PlanningRunner<'a> {
    pub connection: &'a Connection,
    pub scans: &'a Scans,
    pub catalog: &'a Catalog,
}

impl PlanningRunner<'_> {
    /// The query may read the rows that `scans` describes.
    pub fn run(&self, sql: &str, scans: Option<&ScanPlan>) -> Result<String, EngineError> {
        if let Some(plan) = scans {
            self.scans.allow(plan.clone(), current_second());
        }
        let result = self.connection.query(sql);
        match self.scans.finish() {
            Some(failure) => Err(scan_error(failure)),
            None => result,
        }
    }
}

impl Analyzer for PlanningRunner<'_> {
    fn answer(&self, sql: &str) -> Option<String> {
        self.query(sql, None)
    }

    fn analyze(&self, sql: &str) -> Result<String, EngineError> {
        self.run(sql, Some(&ScanPlan::without_rows()))
    }

    fn aggregate_functions(&self) -> Result<&BTreeSet<String>, EngineError> {
        self.catalog.aggregate_functions()
    }
}

impl QueryRunner for PlanningRunner<'_> {
    fn query(&self, sql: &str, scans: Option<&ScanPlan>) -> Option<String> {
        self.run(sql, scans).ok()
    }
}

pub fn scan_error(cause: impl Display) -> EngineError {
    engine_error(
        code::CANNOT_READ_ALL_DATA,
        format!("cannot read rows from the node: {cause}"),
    )
}
