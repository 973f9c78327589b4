//! Chooses the executor of each scan.
//!
//! The direct reader is the default. A scan goes to ClickHouse if it returns raw points, covers more than
//! `FILTERED_ROWS` rows and has a condition on fields, because ClickHouse can skip pages by their bounds.

use super::clickhouse::ClickHouseReader;
use super::clickhouse::filter::{is_sayable, is_short};
use super::cost::FILTERED_ROWS;
use super::direct::{DirectReader, ScanUnits};
use super::plan::plan_of;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{Batches, Output, Reader, Scan, ScanPlan};

/// The configured executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Executor {
    /// Chooses by the number of rows and the shape of the scan.
    #[default]
    Auto,
    Direct,
    ClickHouse,
}

/// A [`Reader`] that reads files and memory directly, and delegates scans to ClickHouse that it would have to buffer as
/// a whole.
pub struct ChoosingReader {
    direct: DirectReader,
    clickhouse: ClickHouseReader,
    executor: Executor,
}

impl ChoosingReader {
    #[must_use]
    pub fn new(direct: DirectReader, clickhouse: ClickHouseReader, executor: Executor) -> Self {
        Self {
            direct,
            clickhouse,
            executor,
        }
    }

    /// Returns true if ClickHouse is configured as the executor and accepts the condition; the direct reader handles
    /// conditions that are too long for SQL.
    fn always_by_clickhouse(&self, scan: &Scan) -> bool {
        self.executor == Executor::ClickHouse && scan.filter.as_ref().is_none_or(is_short)
    }

    /// Leaves a scan to ClickHouse.
    fn delegate(&self, scan: &Scan, context: &QueryContext) -> Result<Batches, QueryError> {
        if let Some(cost) = context.scan_budget.cost()
            && let Some(plan) = self.clickhouse.explain(scan, context)?
        {
            cost.begin(true, plan.files, plan.series);
        }
        self.clickhouse.scan(scan, context)
    }

    fn leaves_to_clickhouse(&self, scan: &Scan, units: &ScanUnits) -> bool {
        self.executor == Executor::Auto
            && matches!(scan.output, Output::Rows { .. })
            && units.rows > FILTERED_ROWS
            && units.has_filter()
            && scan.filter.as_ref().is_some_and(is_sayable)
            && self.clickhouse.is_available()
    }
}

impl Reader for ChoosingReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<Batches, QueryError> {
        context.check()?;
        let span = tracing::debug_span!("scan", rows = tracing::field::Empty).entered();
        if self.always_by_clickhouse(scan) {
            context.scan_budget.check(u64::MAX)?;
            return self.delegate(scan, context);
        }
        let Some(units) = self.direct.open(scan, context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        context.scan_budget.check(units.cost(&scan.output))?;
        span.record("rows", units.rows as i64);
        if self.leaves_to_clickhouse(scan, &units) {
            return self.delegate(scan, context);
        }
        if let Some(cost) = context.scan_budget.cost() {
            let plan = plan_of(&units.view);
            cost.begin(false, plan.files, plan.series);
        }
        self.direct.answer(scan, &units, context)
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        if self.always_by_clickhouse(scan) {
            return self.clickhouse.explain(scan, context);
        }
        let Some(units) = self.direct.open(scan, context)? else {
            return Ok(None);
        };
        let points = matches!(scan.output, Output::Rows { .. });
        if self.leaves_to_clickhouse(scan, &units) {
            let plan = self.clickhouse.explain(scan, context)?;
            return Ok(plan.map(|plan| ScanPlan {
                reason: "large scan with a field filter",
                ..plan
            }));
        }
        Ok(Some(ScanPlan {
            executor: "direct",
            reason: match (self.executor, points) {
                (Executor::Direct, _) => "query.executor is direct",
                (Executor::ClickHouse, _) => "the condition is too long for SQL",
                (_, true) => "raw points are read in storage order",
                (_, false) => "sorted rows are aggregated in place",
            },
            rows: units.rows,
            ..plan_of(&units.view)
        }))
    }
}
