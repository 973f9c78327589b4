//! The direct reader: reads the necessary rows from files and memory, and reduces them series by series.
//!
//! Rows are sorted by series and time, so the rows of one bucket of a series are adjacent. An aggregate is a loop over
//! a slice, without hashing or string comparisons.

mod accumulate;
mod aggregates;
mod counts;
mod distribution;
mod filter;
mod first_last;
mod groups;
mod limit;
mod page_filter;
mod ranges;
mod rows;
mod slots;
mod statistics;
mod summaries;
mod sums;
mod table_scan;
mod top_n;
mod units;

use std::sync::Arc;

use storage::Engine;

use self::aggregates::aggregate;
use self::ranges::read_in_ranges;
use self::rows::read_sorted_rows;
use self::units::ScanUnits;
use super::cost::RANGE_ROWS;
use super::plan::base_plan;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{BatchStream, Scan, ScanOutput, ScanPlan, ScanReader};

pub use table_scan::{TableColumn, TableRange, scan_table};

/// Reads files and memory directly.
pub struct DirectReader {
    engine: Arc<Engine>,
    max_threads: usize,
}

impl DirectReader {
    /// `max_threads` limits the threads of one query; 0 means one per core.
    #[must_use]
    pub fn new(engine: Arc<Engine>, max_threads: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            engine,
            max_threads: if max_threads == 0 { cores } else { max_threads },
        }
    }

    /// Opens a scan; `None` if the measurement does not exist.
    fn open(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanUnits>, QueryError> {
        let budget = &context.scan_budget;
        ScanUnits::open(&self.engine, scan, None, self.max_threads, budget)
    }

    /// Executes an open scan.
    fn execute(
        &self,
        scan: &Scan,
        units: &ScanUnits,
        context: &QueryContext,
    ) -> Result<BatchStream, QueryError> {
        match &scan.output {
            ScanOutput::Aggregates { window, calls } => {
                let batch = aggregate(scan, *window, calls, units, context)?;
                Ok(Box::new(batch.into_iter().map(Ok)))
            }
            ScanOutput::Rows {
                fields,
                tags,
                limit,
                top_n,
            } => {
                let read_in_ranges = || {
                    let engine = Arc::clone(&self.engine);
                    read_in_ranges(engine, scan, units, self.max_threads, context)
                };
                let is_large = units.rows > RANGE_ROWS;
                if is_large && top_n.is_none() {
                    return Ok(read_in_ranges());
                }
                match read_sorted_rows(scan, fields, tags, *limit, units, context) {
                    // A top-N result is small, unless nearly every point is in a bucket of its own.
                    Err(QueryError::MemoryLimit { .. }) if is_large => Ok(read_in_ranges()),
                    result => result,
                }
            }
        }
    }
}

impl ScanReader for DirectReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        context.check()?;
        let span = tracing::debug_span!("scan", rows = tracing::field::Empty).entered();
        let Some(units) = self.open(scan, context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        context.scan_budget.check(units.cost(&scan.output))?;
        span.record("rows", units.rows as i64);
        if let Some(stats) = context.scan_budget.stats() {
            let plan = base_plan(&units.view);
            stats.record_scan(plan.files, plan.series);
        }
        self.execute(scan, &units, context)
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        Ok(self.open(scan, context)?.map(|units| ScanPlan {
            executor: "direct",
            reason: match scan.output {
                ScanOutput::Rows { .. } => "raw points are read in storage order",
                ScanOutput::Aggregates { .. } if !units.summaries.is_empty() => {
                    "summaries replace rows where possible"
                }
                ScanOutput::Aggregates { .. } => "sorted rows are aggregated in place",
            },
            rows: units.rows,
            summary_blocks_ns: units.view.summary_block_lengths().collect(),
            ..base_plan(&units.view)
        }))
    }
}
