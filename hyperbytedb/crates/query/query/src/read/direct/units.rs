//! Splits a scan into units of work that threads process independently. A unit holds rows from a file, rows from
//! memory, or merged rows from sources that overlap.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::Array;
use parking_lot::Mutex;
use storage::long_work;
use storage::{
    ColumnId, FilePart, FileSection, MergePart, ReadPlan, ReadView, Rows, RunPart, SeriesId,
    SeriesSet, SummaryPart, SummaryPlan, TimeSpan,
};

use super::counts;
use super::filter::{RowFilter, set_indices};
use super::first_last::{self, SeriesEnd, required_end};
use super::limit::LimitScan;
use super::summaries;
use super::unit_list::{UnitList, examine_overlaps, should_stream};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{
    COUNT_UNIT_ROWS, MIN_PARALLEL_VALUES, VALUES_PER_COST_UNIT, rows_per_unit,
};
use crate::read::layout::ColumnLayout;
use crate::read::open::{ViewSource, open_view};
use crate::scan::{AggregateCall, Scan, ScanOutput};
use crate::scan_budget::ScanBudget;

/// How much slower an aggregate is, at worst, if it must buffer its values.
const SLOW_AGGREGATE_FACTOR: u64 = 8;

/// A unit of work: rows that are read together.
pub enum ScanUnit {
    File(FilePart),
    /// Some series of files that overlap other sources and may need merging.
    Merge(MergePart),
    Run(RunPart),
    /// A time slice in which sources overlap.
    Slice(TimeSpan),
}

/// The units of a scan, and the state needed to read them.
pub struct ScanUnits {
    pub view: ReadView,
    pub layout: ColumnLayout,
    /// Empty if the scan uses summaries. Also empty if only the first or last rows of each series are read, in which
    /// case units are created on demand.
    pub list: Vec<ScanUnit>,
    /// The files of an aggregate whose units are not in `list`, but are created while they are read.
    pub streamed: Vec<FileSection>,
    /// The summaries that replace rows of an aggregate.
    pub summaries: Vec<SummaryPart>,
    /// If the scan uses summaries, the units of each time range that they do not cover.
    pub gaps: Vec<ScanUnits>,
    /// The approximate number of rows in all units. A summarized block counts as a row.
    pub rows: u64,
    /// The number of threads that read the units.
    pub threads: usize,
    /// Set if the scan needs only the first or only the last values of each series.
    end: Option<SeriesEnd>,
    /// Set if only the first or last rows of each group are needed.
    limit_scan: Option<LimitScan>,
    /// The part of the filter that the selection of series does not cover.
    filter: Option<RowFilter>,
}

impl ScanUnits {
    /// Lists the units of a scan for at most `max_threads` threads. If `series` is given, only those series are read;
    /// the list need not be sorted. Returns `None` if the measurement does not exist.
    ///
    /// # Errors
    /// When the database or the policy does not exist, a file is missing or corrupt, or listing the units takes too
    /// long for a request that runs inline.
    pub fn open(
        views: &ViewSource,
        scan: &Scan,
        series: Option<Vec<SeriesId>>,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Option<Self>, QueryError> {
        let Some((mut view, fully_filtered)) = open_view(views, scan, context)? else {
            return Ok(None);
        };
        if let Some(series) = series {
            let mut series: SeriesSet = series.into_iter().collect();
            if let Some(selected) = view.selection() {
                series &= selected;
            }
            view.select(series);
        }
        Self::with_summaries(view, scan, fully_filtered, max_threads, context).map(Some)
    }

    /// As [`ScanUnits::from_view`], but uses summaries where they help.
    ///
    /// # Errors
    /// As [`ScanUnits::open`].
    pub fn with_summaries(
        view: ReadView,
        scan: &Scan,
        fully_filtered: bool,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let layout = ColumnLayout::new(scan, &view);
        if fully_filtered
            && required_end(&scan.output).is_none()
            && let Some(plan) = summaries::plan(&view, &scan.output, &layout)
        {
            return Self::from_summaries((view, layout), plan, scan, max_threads, context);
        }
        Self::from_layout((view, layout), scan, fully_filtered, max_threads, context)
    }

    fn from_summaries(
        (view, layout): (ReadView, ColumnLayout),
        plan: SummaryPlan,
        scan: &Scan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let open_gap = |gap| {
            Self::from_layout(
                (view.within(gap), layout.clone()),
                scan,
                true,
                max_threads,
                context,
            )
        };
        let gaps: Vec<Self> = plan
            .gaps
            .into_iter()
            .map(open_gap)
            .collect::<Result<_, _>>()?;
        let blocks: u64 = plan.parts.iter().map(|part| part.blocks).sum();
        let rows = blocks + gaps.iter().map(|gap| gap.rows).sum::<u64>();
        Ok(Self {
            threads: thread_count(rows, &layout, max_threads),
            view,
            layout,
            list: Vec::new(),
            streamed: Vec::new(),
            summaries: plan.parts,
            gaps,
            rows,
            end: None,
            limit_scan: None,
            filter: None,
        })
    }

    /// As [`ScanUnits::open`], but without summaries, for a view whose series are already selected. `fully_filtered` is
    /// true if that selection covers the scan's whole filter.
    ///
    /// # Errors
    /// As [`ScanUnits::open`].
    pub fn from_view(
        view: ReadView,
        scan: &Scan,
        fully_filtered: bool,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let layout = ColumnLayout::new(scan, &view);
        Self::from_layout((view, layout), scan, fully_filtered, max_threads, context)
    }

    fn from_layout(
        (mut view, layout): (ReadView, ColumnLayout),
        scan: &Scan,
        fully_filtered: bool,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let filter = match &scan.filter {
            Some(filter) if !fully_filtered => {
                Some(RowFilter::new(&filter.condition, &layout, context))
            }
            _ => None,
        };

        let mut end = None;
        let mut limit_scan = None;
        if filter.is_none() {
            end = required_end(&scan.output);
            limit_scan = LimitScan::for_scan(scan, &view);
        }

        let thread_count = |rows: u64| thread_count(rows, &layout, max_threads);
        let may_stream =
            matches!(scan.output, ScanOutput::Aggregates { .. }) && should_stream(&view, context);
        if end.is_none() && limit_scan.is_none() {
            examine_overlaps(&view, may_stream, context)?;
        }
        view.skip_duplicate_free_overlaps();

        let list_units = |plan: ReadPlan, max_rows: u64| {
            UnitList::new(&view, plan, max_rows, may_stream.then_some(max_threads))
        };
        let UnitList {
            list,
            streamed,
            rows,
        } = match end {
            Some(_) => UnitList::on_demand(first_last::read_cost(view.series().len())),
            None if let Some(limit_scan) = limit_scan => {
                UnitList::on_demand(limit_scan.max_rows(&view))
            }
            // Counting reads few values, so its units can be larger than the CPU cache.
            None if filter.is_none() && counts::is_count_only(&scan.output) => {
                list_units(view.separate_read_plan(), COUNT_UNIT_ROWS)?
            }
            None => {
                let unit_rows = rows_per_unit(layout.fields.len());
                let units = list_units(view.read_plan(unit_rows)?, unit_rows)?;
                let threads = thread_count(units.rows);
                if units.list.len() + units.streamed.len() < threads {
                    let rows_per_thread = units.rows.div_ceil(threads as u64);
                    list_units(view.read_plan(rows_per_thread)?, rows_per_thread)?
                } else {
                    units
                }
            }
        };

        let threads = thread_count(rows);
        Ok(Self {
            view,
            layout,
            list,
            streamed,
            summaries: Vec::new(),
            gaps: Vec::new(),
            rows,
            threads,
            end,
            limit_scan,
            filter,
        })
    }

    /// The cost of executing the scan. One cost unit is the time to add one row to a result.
    #[must_use]
    pub fn cost(&self, output: &ScanOutput) -> u64 {
        match output {
            ScanOutput::Aggregates { calls, .. } => {
                let is_slow = |call: &AggregateCall| !call.function.has_constant_state();
                let factor = 1 + SLOW_AGGREGATE_FACTOR * u64::from(calls.iter().any(is_slow));
                self.rows * factor * self.layout.fields.len().max(1) as u64 / VALUES_PER_COST_UNIT
            }
            ScanOutput::Rows { .. } => self.rows,
        }
    }

    /// The end of each series to read, if the scan needs only first or only last values.
    #[must_use]
    pub fn end(&self) -> Option<SeriesEnd> {
        self.end
    }

    /// The limited read, if only the first or last rows of each group are needed.
    #[must_use]
    pub fn limit_scan(&self) -> Option<LimitScan> {
        self.limit_scan
    }

    /// Returns true if rows must be read to filter them.
    #[must_use]
    pub fn has_filter(&self) -> bool {
        self.filter.is_some()
    }

    /// Reads the rows of one unit that are in the view's time range and match the filter. Each returned set of rows is
    /// sorted by series and time.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn read(&self, unit: &ScanUnit, budget: &ScanBudget) -> Result<Vec<Arc<Rows>>, QueryError> {
        if let (ScanUnit::File(unit), Some(filter)) = (unit, &self.filter) {
            return self.read_filtered_file_part(unit, filter, budget);
        }
        let columns = self.layout.column_ids();
        let row_sets = match unit {
            ScanUnit::Slice(slice) => vec![self.view.merge_slice(*slice, &columns)?.into()],
            ScanUnit::File(unit) => vec![self.read_file_part(unit, &columns)?],
            ScanUnit::Merge(unit) => {
                let row_sets = self.view.read_merge_part(unit, &columns)?;
                row_sets.into_iter().map(Arc::new).collect()
            }
            ScanUnit::Run(unit) => vec![Arc::new(self.read_run_part(unit, &columns))],
        };
        let filtered = row_sets
            .into_iter()
            .map(|rows| self.count_and_filter(rows, budget));
        filtered.collect()
    }

    fn read_filtered_file_part(
        &self,
        unit: &FilePart,
        filter: &RowFilter,
        budget: &ScanBudget,
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        let part = filter.skip_pages(unit, &self.view)?;
        if part.rows == 0 {
            return Ok(Vec::new());
        }
        // The whole unit is asked, because a range that was cut no longer knows its times.
        if unit.is_within_time_range()
            && let Some(rows) = filter.read(&part, &self.view, &self.layout, budget)?
        {
            return Ok(vec![Arc::new(rows)]);
        }
        let rows = self.read_file_part(&part, &self.layout.column_ids())?;
        Ok(vec![self.count_and_filter(rows, budget)?])
    }

    fn count_and_filter(
        &self,
        rows: Arc<Rows>,
        budget: &ScanBudget,
    ) -> Result<Arc<Rows>, QueryError> {
        budget.add(rows.len() as u64, rows.data_bytes() as u64);
        self.apply_filter(rows)
    }

    /// Reads a time slice of the view, or of some of its series.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn read_slice(
        &self,
        view: &ReadView,
        slice: TimeSpan,
        budget: &ScanBudget,
    ) -> Result<Arc<Rows>, QueryError> {
        let rows = view.merge_slice(slice, &self.layout.column_ids())?;
        self.count_and_filter(Arc::new(rows), budget)
    }

    fn read_file_part(
        &self,
        unit: &FilePart,
        columns: &[ColumnId],
    ) -> Result<Arc<Rows>, QueryError> {
        if let Some(end) = self.end
            && let Some(rows) = first_last::read_file_ends(&self.view, unit, end, columns)?
        {
            return Ok(Arc::new(rows));
        }
        let rows = self.view.read_part(unit, columns)?;
        Ok(Arc::new(if self.view.windows.is_empty() {
            rows
        } else {
            self.view.outside_windows(rows)
        }))
    }

    fn read_run_part(&self, unit: &RunPart, columns: &[ColumnId]) -> Rows {
        let ends = self
            .end
            .and_then(|end| first_last::read_run_ends(unit, end, columns));
        ends.unwrap_or_else(|| unit.read(columns))
    }

    /// Returns the unit's run part if it can be read in place, which requires that it is in memory and needs no
    /// filtering.
    #[must_use]
    pub fn as_in_place_run<'a>(&self, unit: &'a ScanUnit) -> Option<&'a RunPart> {
        match unit {
            ScanUnit::Run(unit) if self.end.is_none() && self.filter.is_none() => Some(unit),
            _ => None,
        }
    }

    fn apply_filter(&self, rows: Arc<Rows>) -> Result<Arc<Rows>, QueryError> {
        let Some(filter) = &self.filter else {
            return Ok(rows);
        };
        let mask = filter.mask(&rows, &self.view, &self.layout)?;
        Ok(if mask.count_set_bits() < rows.len() {
            Arc::new(rows.take(&set_indices(&mask), None))
        } else {
            rows
        })
    }
}

fn thread_count(rows: u64, layout: &ColumnLayout, max_threads: usize) -> usize {
    match rows * layout.fields.len().max(1) as u64 {
        0..MIN_PARALLEL_VALUES => 1,
        _ => max_threads,
    }
}

/// Applies `work` to every unit on up to `threads` threads, and returns the results in the order of the units.
///
/// # Errors
/// Returns the first error of any unit. Also fails if the query is cancelled or times out.
pub fn map_units<U: Sync, T: Send>(
    units: &[U],
    threads: usize,
    context: &QueryContext,
    work: impl Fn(&U) -> Result<T, QueryError> + Sync,
) -> Result<Vec<T>, QueryError> {
    let run_unit = |unit: &U| {
        context.check()?;
        work(unit)
    };
    let threads = threads.min(units.len());
    if threads <= 1 {
        return units.iter().map(run_unit).collect();
    }
    let next = AtomicUsize::new(0);
    let results: Mutex<Vec<(usize, Result<T, QueryError>)>> = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                long_work::move_to_idle_processor();
                long_work::begin();
                loop {
                    let index = next.fetch_add(1, Ordering::Relaxed);
                    let Some(unit) = units.get(index) else {
                        return;
                    };
                    let result = run_unit(unit);
                    let failed = result.is_err();
                    results.lock().push((index, result));
                    if failed {
                        next.store(units.len(), Ordering::Relaxed);
                    }
                }
            });
        }
    });
    let mut results = results.into_inner();
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Returns true if a row has a value in one of the columns.
pub fn has_any_value(columns: &[arrow_array::ArrayRef], row: usize) -> bool {
    columns.iter().any(|column| !column.is_null(row))
}
