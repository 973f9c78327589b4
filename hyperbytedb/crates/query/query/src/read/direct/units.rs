//! Splits a scan into units of work that threads process independently. A unit holds rows from a file, rows from
//! memory, or merged rows from sources that overlap.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::Array;
use parking_lot::Mutex;
use storage::long_work;
use storage::{
    ColumnId, DuplicateCheck, FilePart, MergePart, ReadView, Rows, RunPart, SeriesSet, SummaryPart,
    TimeSpan,
};

use super::column_groups::plan_groups;
use super::counts;
use super::filter::{RowFilter, set_indices};
use super::first_last::{self, required_end};
use super::limit::LimitScan;
use super::source_part::SourcePart;
use super::summaries;
use super::unit_list::{UnitList, examine_overlaps, should_stream, split_by_merging};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{
    COUNT_UNIT_ROWS, MIN_PARALLEL_VALUES, VALUES_PER_COST_UNIT, result_cost, rows_per_unit,
};
use crate::read::layout::ColumnLayout;
use crate::read::open::{ViewSource, open_view};
use crate::scan::{AggregateCall, Scan, ScanOutput, SeriesEnd};
use crate::scan_budget::ScanBudget;

/// How much slower an aggregate is, at worst, if it must buffer its values.
const SLOW_AGGREGATE_FACTOR: u64 = 8;

/// A unit of work: rows that are read together.
#[derive(Clone)]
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
    /// Everything that the scan reads.
    pub view: Arc<ReadView>,
    pub layout: ColumnLayout,
    /// The series that may have rows. It includes those of all lists and summaries.
    pub series: SeriesSet,
    /// Together with the summaries, the lists hold each point of the view once. If only the first or last rows of each
    /// series are read, they have no units, since those are created on demand.
    pub lists: Vec<UnitList>,
    /// The summaries that replace rows of an aggregate.
    pub summaries: Vec<SummaryPart>,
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
    /// Only aggregates take sparse columns as they are, and can read columns in groups.
    is_aggregate: bool,
}

impl ScanUnits {
    /// Lists the units of a scan for at most `max_threads` threads. Returns `None` if the measurement does not exist.
    ///
    /// # Errors
    /// When the database or the policy does not exist, a file is missing or corrupt, or listing the units takes too
    /// long for a request that runs inline.
    pub fn open(
        views: &ViewSource,
        scan: &Scan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Option<Self>, QueryError> {
        let Some((view, fully_filtered)) = open_view(views, scan, context)? else {
            return Ok(None);
        };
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
        let (mut units, views) = Self::without_lists(view, scan, fully_filtered, None, context)?;
        let may_summarize = fully_filtered && units.end.is_none();

        let mut row_views = Vec::new();
        for view in views {
            if may_summarize && let Some(plan) = summaries::plan(&view, &scan.output, &units.layout)
            {
                units.rows += plan.parts.iter().map(|part| part.blocks).sum::<u64>();
                units.summaries.extend(plan.parts);
                row_views.extend(plan.gaps.into_iter().map(Arc::new));
            } else {
                row_views.push(view);
            }
        }
        units.with_lists(row_views, scan, max_threads, context)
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
        let (units, views) = Self::without_lists(view, scan, fully_filtered, None, context)?;
        units.with_lists(views, scan, max_threads, context)
    }

    /// As [`ScanUnits::from_view`], for a scan whose filter concerns only tags. It uses `search` even if the series are
    /// short.
    ///
    /// # Errors
    /// As [`ScanUnits::open`].
    pub fn for_search(
        view: ReadView,
        scan: &Scan,
        search: LimitScan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let (units, views) = Self::without_lists(view, scan, true, Some(search), context)?;
        units.with_lists(views, scan, max_threads, context)
    }

    /// Chooses how to read, unless `search` is given. Also returns the views into which the series are divided by their
    /// need for a merge.
    fn without_lists(
        mut view: ReadView,
        scan: &Scan,
        fully_filtered: bool,
        search: Option<LimitScan>,
        context: &QueryContext,
    ) -> Result<(Self, Vec<Arc<ReadView>>), QueryError> {
        let layout = ColumnLayout::new(scan, &view);
        let filter = match &scan.filter {
            Some(filter) if !fully_filtered => {
                Some(RowFilter::new(&filter.condition, &layout, context))
            }
            _ => None,
        };
        let series = if scan.dimensions.is_empty() {
            view.series()
        } else {
            view.series_in_range()
        };

        let end = required_end(&scan.output).filter(|_| filter.is_none());
        let limit_scan = match end {
            Some(_) => None,
            None => search.or_else(|| LimitScan::for_scan(scan, &view, series.len())),
        };
        let rows = match (end, limit_scan) {
            (Some(_), _) => first_last::read_cost(series.len()),
            (_, Some(limit_scan)) => limit_scan.max_rows(series.len()),
            (None, None) => 0,
        };

        // With a filter, the search from one end may go through all rows.
        let effort = if filter.is_none() && (end.is_some() || limit_scan.is_some()) {
            DuplicateCheck::Quick
        } else {
            DuplicateCheck::Thorough
        };
        examine_overlaps(&mut view, effort, context)?;

        let view = Arc::new(view);
        let views = split_by_merging(&view);
        let units = Self {
            view,
            layout,
            series,
            lists: Vec::new(),
            summaries: Vec::new(),
            rows,
            threads: 1,
            end,
            limit_scan,
            filter,
            is_aggregate: matches!(scan.output, ScanOutput::Aggregates { .. }),
        };
        Ok((units, views))
    }

    fn with_lists(
        mut self,
        views: Vec<Arc<ReadView>>,
        scan: &Scan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        for view in views {
            let list = self.list_units(view, scan, max_threads, context)?;
            self.rows += list.rows;
            self.lists.push(list);
        }

        self.threads = match self.limit_scan {
            // Each of its rounds decides whether it needs them.
            Some(_) => max_threads,
            None => thread_count(self.rows, &self.layout, max_threads),
        };
        Ok(self)
    }

    fn list_units(
        &self,
        view: Arc<ReadView>,
        scan: &Scan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<UnitList, QueryError> {
        if self.end.is_some() || self.limit_scan.is_some() {
            return Ok(UnitList::on_demand(view));
        }

        let may_stream =
            matches!(scan.output, ScanOutput::Aggregates { .. }) && should_stream(&view, context);
        let stream_threads = may_stream.then_some(max_threads);
        // Counting reads few values, so its units can be larger than the CPU cache.
        if self.filter.is_none() && counts::is_count_only(&scan.output) {
            return UnitList::new(
                &view,
                view.separate_read_plan(),
                COUNT_UNIT_ROWS,
                stream_threads,
                Vec::new(),
            );
        }

        let list_of = |rows: u64, groups| {
            UnitList::new(&view, view.read_plan(rows)?, rows, stream_threads, groups)
        };
        let groups = if self.is_aggregate && self.filter.is_none() {
            plan_groups(&self.layout, &view)?
        } else {
            Vec::new()
        };
        let list = list_of(self.unit_rows(&view)?, groups)?;

        // Threads can share the groups of one unit.
        let threads = thread_count(list.rows, &self.layout, max_threads);
        let has_idle_threads = threads > 1 && list.units.len() + list.streamed.len() < threads;
        if has_idle_threads && list.column_groups.is_empty() {
            return list_of(list.rows.div_ceil(threads as u64), Vec::new());
        }
        Ok(list)
    }

    /// The approximate number of rows in a unit of a list with this view.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn unit_rows(&self, view: &ReadView) -> Result<u64, QueryError> {
        let mut fields = self.layout.fields.len();
        if self.is_aggregate {
            fields = view.typical_row_fields(fields)?;
        }
        Ok(rows_per_unit(fields))
    }

    /// The memory of a row with some columns while this scan reads it from a source of `view` within `time`.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn row_bytes(
        &self,
        view: &ReadView,
        time: TimeSpan,
        columns: &[ColumnId],
    ) -> Result<u64, QueryError> {
        if !self.is_aggregate {
            return Ok(view.row_bytes(time, columns)?);
        }

        let tested_columns = self.filter.as_ref().map_or(0, RowFilter::max_dense_columns);
        Ok(view.sparse_row_bytes(time, columns, tested_columns)?)
    }

    /// The units of all lists, each with the view from which it must be read.
    #[must_use]
    pub fn all(&self) -> Vec<(&ReadView, &ScanUnit)> {
        let lists = self.lists.iter();
        let units = lists.flat_map(|list| list.units.iter().map(|unit| (&*list.view, unit)));
        units.collect()
    }

    /// The cost of executing the scan. One cost unit is the time to add one row to a result.
    #[must_use]
    pub fn cost(&self, output: &ScanOutput) -> u64 {
        self.cost_for_rows(output, self.rows)
    }

    /// What the scan would cost if it read so many rows.
    #[must_use]
    pub fn cost_for_rows(&self, output: &ScanOutput, rows: u64) -> u64 {
        match output {
            ScanOutput::Aggregates { calls, .. } => {
                let is_slow = |call: &AggregateCall| !call.function.has_constant_state();
                let factor = 1 + SLOW_AGGREGATE_FACTOR * u64::from(calls.iter().any(is_slow));
                rows * factor * self.layout.fields.len().max(1) as u64 / VALUES_PER_COST_UNIT
            }
            // A filter or a limit may leave few of the rows.
            ScanOutput::Rows {
                fields,
                tags,
                limit: None,
                top_n: None,
                end_rows: None,
            } if self.filter.is_none() => result_cost(rows, fields.len() + tags.len()).max(rows),
            ScanOutput::Rows { .. } => rows,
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

    #[must_use]
    pub fn filter(&self) -> Option<&RowFilter> {
        self.filter.as_ref()
    }

    /// See [`RowFilter::make_lenient`].
    pub fn make_filter_lenient(&mut self) {
        if let Some(filter) = &mut self.filter {
            filter.make_lenient();
        }
    }

    /// Reads a unit at once, whatever its size. Only [`ScanUnits::visit_while`] may call this, since it bounds the size.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub(super) fn read_piece(
        &self,
        view: &ReadView,
        unit: &ScanUnit,
        budget: &ScanBudget,
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        if let (ScanUnit::File(unit), Some(filter)) = (unit, &self.filter) {
            return self.read_filtered_file_part(view, unit, filter, budget);
        }
        let columns = self.layout.column_ids();
        let row_sets = match unit {
            ScanUnit::Slice(slice) => vec![view.merge_slice(*slice, &columns)?],
            ScanUnit::File(unit) => vec![unit.read(view, &columns)?],
            ScanUnit::Merge(unit) => view.read_merge_part(unit, &columns)?,
            ScanUnit::Run(unit) => vec![unit.read(&columns)?],
        };
        let filtered = row_sets
            .into_iter()
            .map(|rows| self.count_and_filter(Arc::new(rows), budget));
        filtered.collect()
    }

    fn read_filtered_file_part(
        &self,
        view: &ReadView,
        unit: &FilePart,
        filter: &RowFilter,
        budget: &ScanBudget,
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        let part = filter.skip_pages(unit, view)?;
        if part.rows == 0 {
            return Ok(Vec::new());
        }
        if part.is_within_time_range()
            && let Some(rows) = filter.read(&part, view, &self.layout, budget)?
        {
            return Ok(vec![Arc::new(rows)]);
        }

        let columns = self.layout.column_ids();
        let rows = if view.windows.is_empty() {
            view.read_part_to_filter(&part, &columns)?
        } else {
            part.read(view, &columns)?
        };
        Ok(vec![self.count_and_filter(Arc::new(rows), budget)?])
    }

    fn count_and_filter(
        &self,
        rows: Arc<Rows>,
        budget: &ScanBudget,
    ) -> Result<Arc<Rows>, QueryError> {
        budget.add(rows.len() as u64, rows.data_bytes() as u64);
        self.apply_filter(rows)
    }

    /// Returns the unit's run part if it can be read in place, which requires that it is in memory and needs no
    /// filtering.
    #[must_use]
    pub fn as_in_place_run<'a>(&self, unit: &'a ScanUnit) -> Option<&'a RunPart> {
        let ScanUnit::Run(unit) = unit else {
            return None;
        };
        // The sparse columns of a field with several types would be made dense for the whole run, not just for the unit.
        let has_sparse_column = self
            .layout
            .fields
            .iter()
            .filter(|field| field.columns.len() > 1)
            .flat_map(|field| &field.columns)
            .filter_map(|id| unit.run.rows.column(*id))
            .any(|column| column.values.is_sparse());

        (self.end.is_none() && self.filter.is_none() && !has_sparse_column).then_some(unit)
    }

    fn apply_filter(&self, rows: Arc<Rows>) -> Result<Arc<Rows>, QueryError> {
        let Some(filter) = &self.filter else {
            return Ok(rows);
        };
        let mask = filter.mask(&rows, &self.view, &self.layout)?;
        Ok(if filter.should_remove_others(&mask) {
            Arc::new(rows.take(&set_indices(&mask), None)?)
        } else {
            rows
        })
    }
}

/// The number of threads that so many rows justify.
pub fn thread_count(rows: u64, layout: &ColumnLayout, max_threads: usize) -> usize {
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
