//! Chooses the executor of each scan.
//!
//! The direct reader is the default. A scan goes to ClickHouse if it returns raw points, covers more than
//! `MIN_CLICKHOUSE_FILTER_ROWS` rows and has a condition on fields, because ClickHouse can use min/max statistics to
//! skip pages.

use super::clickhouse::ClickHouseReader;
use super::clickhouse::filter::{fits_sql_limits, is_translatable};
use super::cost::MIN_CLICKHOUSE_FILTER_ROWS;
use super::direct::{DirectReader, ScanUnits};
use super::plan::base_plan;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{BatchStream, Scan, ScanOutput, ScanPlan, ScanReader};

/// The configured executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ExecutorChoice {
    /// Chooses by the number of rows and the shape of the scan.
    #[default]
    Auto,
    Direct,
    ClickHouse,
}

/// A [`ScanReader`] that sends each scan either to the direct reader or to ClickHouse.
pub struct DispatchingReader {
    direct: DirectReader,
    clickhouse: ClickHouseReader,
    executor: ExecutorChoice,
}

impl DispatchingReader {
    #[must_use]
    pub fn new(
        direct: DirectReader,
        clickhouse: ClickHouseReader,
        executor: ExecutorChoice,
    ) -> Self {
        Self {
            direct,
            clickhouse,
            executor,
        }
    }

    /// Returns true if ClickHouse is configured as the executor and accepts the condition; the direct reader handles
    /// conditions that are too long for SQL.
    fn must_use_clickhouse(&self, scan: &Scan) -> bool {
        self.executor == ExecutorChoice::ClickHouse
            && scan.filter.as_ref().is_none_or(fits_sql_limits)
    }

    /// Delegates a scan to ClickHouse.
    fn delegate(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        if let Some(stats) = context.scan_budget.stats()
            && let Some(plan) = self.clickhouse.explain(scan, context)?
        {
            stats.record_scan(true, plan.files, plan.series);
        }
        self.clickhouse.scan(scan, context)
    }

    fn prefers_clickhouse(&self, scan: &Scan, units: &ScanUnits) -> bool {
        self.executor == ExecutorChoice::Auto
            && matches!(scan.output, ScanOutput::Rows { .. })
            && units.rows > MIN_CLICKHOUSE_FILTER_ROWS
            && units.has_filter()
            && scan.filter.as_ref().is_some_and(is_translatable)
            && self.clickhouse.is_available()
    }
}

impl ScanReader for DispatchingReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        context.check()?;
        let span = tracing::debug_span!("scan", rows = tracing::field::Empty).entered();
        if self.must_use_clickhouse(scan) {
            context.scan_budget.check(u64::MAX)?;
            return self.delegate(scan, context);
        }
        let Some(units) = self.direct.open(scan, context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        context.scan_budget.check(units.cost(&scan.output))?;
        span.record("rows", units.rows as i64);
        if self.prefers_clickhouse(scan, &units) {
            return self.delegate(scan, context);
        }
        if let Some(stats) = context.scan_budget.stats() {
            let plan = base_plan(&units.view);
            stats.record_scan(false, plan.files, plan.series);
        }
        self.direct.execute(scan, &units, context)
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        if self.must_use_clickhouse(scan) {
            return self.clickhouse.explain(scan, context);
        }
        let Some(units) = self.direct.open(scan, context)? else {
            return Ok(None);
        };
        let is_raw = matches!(scan.output, ScanOutput::Rows { .. });
        if self.prefers_clickhouse(scan, &units) {
            let plan = self.clickhouse.explain(scan, context)?;
            return Ok(plan.map(|plan| ScanPlan {
                reason: "large scan with a field filter",
                ..plan
            }));
        }
        Ok(Some(ScanPlan {
            executor: "direct",
            reason: match (self.executor, is_raw) {
                (ExecutorChoice::Direct, _) => "query.executor is direct",
                (ExecutorChoice::ClickHouse, _) => "the condition is too long for SQL",
                (_, true) => "raw points are read in storage order",
                (_, false) => "sorted rows are aggregated in place",
            },
            rows: units.rows,
            ..base_plan(&units.view)
        }))
    }
}
