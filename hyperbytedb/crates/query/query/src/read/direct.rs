//! The direct reader: reads the necessary rows from files and memory, and reduces them series by series.
//!
//! Rows are sorted by series and time, so the rows of one bucket of a series are adjacent. An aggregate is a loop over
//! a slice, without hashing or string comparisons.

mod accumulate;
mod aggregates;
mod column_groups;
mod counts;
mod distribution;
mod entries;
mod filter;
mod first_last;
mod group_listing;
mod groups;
mod limit;
mod merging;
mod nearest_rows;
mod page_filter;
mod pieces;
mod ranges;
mod rows;
mod samples;
mod series;
mod slices;
mod slots;
mod source_part;
mod statistics;
mod summaries;
mod sums;
mod table_scan;
#[cfg(test)]
mod tests;
mod top_n;
mod unit_list;
mod units;
mod winners;

use std::sync::Arc;
use std::time::Instant;

use storage::{Engine, SeriesSet};

use self::nearest_rows::NarrowedView;
use self::units::ScanUnits;
use super::open::{ViewSource, open_view};
use super::plan::base_plan;
use super::snapshot::Snapshot;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::scan::{
    BatchStream, GroupVisitor, KeptTables, Scan, ScanOutput, ScanPlan, ScanReader, TableName,
    TimeSpan,
};

pub use series::{
    FieldPoints, SelectedSeries, SeriesBatch, SeriesPoints, SeriesRows, SeriesScan, SeriesStream,
};
pub use slices::{GroupSlice, GroupSlices};
pub use table_scan::{
    NewestPoints, PartialAggregates, PointOrder, PointSelection, TableCall, TableColumn,
    TablePeriod, TableRange, TopPoints, aggregate_table, scan_table,
};
pub use winners::Contest;

/// Reads files and memory directly.
#[derive(Clone)]
pub struct DirectReader {
    views: ViewSource,
    max_threads: usize,
}

impl DirectReader {
    /// `max_threads` limits the threads of one query; 0 means one per core.
    #[must_use]
    pub fn new(engine: Arc<Engine>, max_threads: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            views: ViewSource {
                engine,
                snapshot: None,
            },
            max_threads: if max_threads == 0 { cores } else { max_threads },
        }
    }

    /// Keeps a table as it is now for a read of `time`, if the reader has a snapshot that lacks it. Returns false if the fields that the caller
    /// has looked up since `looked_up_at` may not be those of the kept table.
    ///
    /// # Errors
    /// When the policy does not exist, or the table is known to lack points.
    pub fn keep(
        &self,
        table: &TableName,
        time: TimeSpan,
        looked_up_at: Instant,
        context: &QueryContext,
    ) -> Result<bool, QueryError> {
        let Some(snapshot) = &self.views.snapshot else {
            return Ok(true);
        };
        let kept = snapshot.keep(&self.views.engine, table, time, &context.scan_budget)?;
        Ok(kept.is_none_or(|kept| !kept.is_altered_since(looked_up_at)))
    }

    #[must_use]
    pub fn max_threads(&self) -> usize {
        self.max_threads
    }

    #[must_use]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.views.snapshot.as_ref()
    }

    /// A reader of the tables of a snapshot, or else of the present ones.
    #[must_use]
    pub fn at(&self, snapshot: Option<Snapshot>) -> Self {
        let mut reader = self.clone();
        reader.views.snapshot = snapshot;
        reader
    }

    /// Opens a scan; `None` if the measurement does not exist.
    fn open(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanUnits>, QueryError> {
        ScanUnits::open(&self.views, scan, self.max_threads, context)
    }
}

impl ScanReader for DirectReader {
    fn scan(&self, scan: &Scan, context: &QueryContext) -> Result<BatchStream, QueryError> {
        context.check()?;
        let span = tracing::debug_span!("scan", rows = tracing::field::Empty).entered();
        let Some((view, fully_filtered)) = open_view(&self.views, scan, context)? else {
            return Ok(Box::new(std::iter::empty()));
        };
        if let Some(stats) = context.scan_budget.stats() {
            let plan = base_plan(&view);
            stats.record_scan(plan.files, plan.series);
        }
        if view.selection().is_some_and(SeriesSet::is_empty) {
            return Ok(Box::new(std::iter::empty()));
        }

        if fully_filtered
            && let Some(narrowed) = NarrowedView::find(scan, &view, context)?
            && let Some(batches) = narrowed.read(scan, self.max_threads, context)?
        {
            return Ok(batches);
        }

        let units =
            ScanUnits::with_summaries(view, scan, fully_filtered, self.max_threads, context)?;
        context.scan_budget.check(units.cost(&scan.output))?;
        span.record("rows", units.rows as i64);
        ranges::read(scan, &units, self.max_threads, context)
    }

    fn with_snapshot(
        &self,
        tables: &[&TableName],
        reach: TimeSpan,
        planned_at: Instant,
        context: &QueryContext,
    ) -> Result<KeptTables, QueryError> {
        let reader = self.at(Some(Snapshot::new(reach)));
        for table in tables {
            context.check()?;
            if !reader.keep(table, reach, planned_at, context)? {
                return Ok(KeptTables::Altered(table.measurement.clone()));
            }
        }
        Ok(KeptTables::Reader(Arc::new(reader)))
    }

    fn visit_groups(
        &self,
        scan: &Scan,
        context: &QueryContext,
        visit: &mut GroupVisitor<'_>,
    ) -> Result<(), QueryError> {
        group_listing::visit_groups(&self.views, scan, context, visit)
    }

    fn explain(&self, scan: &Scan, context: &QueryContext) -> Result<Option<ScanPlan>, QueryError> {
        Ok(self.open(scan, context)?.map(|units| ScanPlan {
            executor: "direct",
            reason: match scan.output {
                _ if units.limit_scan().is_some() => "series are searched from one end",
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
