//! Splits the filtered rows of a scan into units that threads process one by one: rows from files, from memory, and
//! merged rows where sources overlap.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::Array;
use parking_lot::Mutex;
use storage::long_work;
use storage::{
    ColumnId, Engine, FilePart, MergePart, ReadPlan, ReadView, Rows, RunPart, SeriesId, SeriesSet,
    StorageError,
};

use super::counts;
use super::ends::{self, End, end_of};
use super::filter::{Filter, places_of};
use super::nearest::Nearest;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{AGGREGATED_VALUES, COUNTED_ROWS, VALUES_FOR_THREADS, rows_of_unit};
use crate::read::layout::Layout;
use crate::read::open::open;
use crate::scan::{Aggregate, Output, Scan};
use crate::scan_budget::ScanBudget;

/// The maximum factor by which a function is slower if it must retain the values.
const SLOWER: u64 = 8;

/// Rows that are read at once.
pub enum ScanUnit {
    File(FilePart),
    /// Series of files that overlap with other sources.
    Merge(MergePart),
    Run(RunPart),
    /// A time slice in which sources overlap.
    Slice((i64, i64)),
}

/// Everything that is necessary to read units.
pub struct ScanUnits {
    pub view: ReadView,
    pub layout: Layout,
    /// Empty if only rows at the ends of series are read, because those units are listed on demand.
    pub list: Vec<ScanUnit>,
    /// The approximate number of rows in all units.
    pub rows: u64,
    /// The number of threads that read the units.
    pub threads: usize,
    /// The end of each series that contains every requested value.
    end: Option<End>,
    /// The rows of each group that are read if its other rows are not needed.
    nearest: Option<Nearest>,
    /// The part of the filter that the selection of series does not cover.
    filter: Option<Filter>,
}

impl ScanUnits {
    /// Lists the units of a scan for at most `threads_max` threads, optionally restricted to some series in any order;
    /// `None` if the measurement does not exist.
    ///
    /// # Errors
    /// When the database or the policy does not exist, a file is missing or corrupt, or listing the units takes too
    /// long for a request that runs inline.
    pub fn open(
        engine: &Engine,
        scan: &Scan,
        series: Option<Vec<SeriesId>>,
        threads_max: usize,
        budget: &ScanBudget,
    ) -> Result<Option<Self>, QueryError> {
        let Some((mut view, settled)) = open(engine, scan, budget)? else {
            return Ok(None);
        };
        if let Some(series) = series {
            let mut series: SeriesSet = series.into_iter().collect();
            if let Some(selected) = view.selection() {
                series &= selected;
            }
            view.select(series);
        }
        let layout = Layout::new(scan, &view)?;
        let filter = match scan.filter.as_ref().filter(|_| !settled) {
            Some(filter) => Some(Filter::new(filter, &layout)?),
            None => None,
        };
        let end = end_of(&scan.output).filter(|_| filter.is_none());
        let values = |rows: u64| rows * layout.fields.len().max(1) as u64;
        let threads = |rows: u64| match values(rows) {
            0..VALUES_FOR_THREADS => 1,
            _ => threads_max,
        };
        let nearest = Nearest::of(scan, &view).filter(|_| filter.is_none());
        if end.is_none() && nearest.is_none() {
            view.examine_overlaps(|rows| budget.check(rows / AGGREGATED_VALUES))?;
        }
        view.skip_known_overlaps();
        let (list, rows) = match end {
            Some(_) => (Vec::new(), ends::cost(view.series().len())),
            None if let Some(nearest) = nearest => (Vec::new(), nearest.rows(&view)),
            // Rows that are only counted need not fit into the cache together.
            None if filter.is_none() && counts::are_all(&scan.output) => {
                Self::list(&view, view.apart(), COUNTED_ROWS)?
            }
            None => {
                let unit_rows = rows_of_unit(layout.fields.len());
                let (list, rows) = Self::list(&view, view.read_plan(unit_rows)?, unit_rows)?;
                if list.len() < threads(rows) {
                    let each = rows.div_ceil(threads(rows) as u64);
                    Self::list(&view, view.read_plan(each)?, each)?
                } else {
                    (list, rows)
                }
            }
        };
        let threads = threads(rows);
        Ok(Some(Self {
            view,
            layout,
            list,
            rows,
            threads,
            end,
            nearest,
            filter,
        }))
    }

    /// Lists all units of the view, with about `rows_max` rows each, and returns the approximate number of all rows.
    fn list(
        view: &ReadView,
        plan: ReadPlan,
        rows_max: u64,
    ) -> Result<(Vec<ScanUnit>, u64), QueryError> {
        let mut list = Vec::new();
        let mut rows = plan.run_rows;
        for file in &plan.files {
            for unit in view.file_parts(file, rows_max)? {
                rows += unit.rows;
                list.push(ScanUnit::File(unit));
            }
        }
        for unit in plan.parts {
            rows += unit.rows;
            list.push(ScanUnit::Merge(unit));
        }
        for run in &view.runs {
            for unit in view.run_parts(run, rows_max) {
                rows += unit.rows;
                list.push(ScanUnit::Run(unit));
            }
        }
        for slice in view.slices_of(&plan.windows) {
            rows += view.rows_of_slice(slice);
            list.push(ScanUnit::Slice(slice));
        }
        Ok((list, rows))
    }

    /// The cost of executing the scan, in rows that are added to a result.
    #[must_use]
    pub fn cost(&self, output: &Output) -> u64 {
        match output {
            Output::Aggregates { calls, .. } => {
                let is_slow = |call: &Aggregate| !call.function.is_running();
                let times = 1 + SLOWER * u64::from(calls.iter().any(is_slow));
                self.rows * times * self.layout.fields.len().max(1) as u64 / AGGREGATED_VALUES
            }
            Output::Rows { .. } => self.rows,
        }
    }

    /// The end of each series that contains every requested value.
    #[must_use]
    pub fn end(&self) -> Option<End> {
        self.end
    }

    /// The rows of each group that are read if its other rows are not needed.
    #[must_use]
    pub fn nearest(&self) -> Option<Nearest> {
        self.nearest
    }

    /// Returns true if rows must be read to filter them.
    #[must_use]
    pub fn has_filter(&self) -> bool {
        self.filter.is_some()
    }

    /// Reads one unit: rows in the view's time range that match the filter, as lists that are each sorted by series and
    /// time.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn read(&self, unit: &ScanUnit, budget: &ScanBudget) -> Result<Vec<Arc<Rows>>, QueryError> {
        if let (ScanUnit::File(unit), Some(filter)) = (unit, &self.filter)
            && let Some(rows) = filter.read(unit, &self.view, &self.layout, budget)?
        {
            return Ok(vec![Arc::new(rows)]);
        }
        let columns = self.layout.column_ids();
        let read = match unit {
            ScanUnit::Slice(slice) => vec![self.view.merge_slice(*slice, &columns)?.into()],
            ScanUnit::File(unit) => vec![self.file_part(unit, &columns)?],
            ScanUnit::Merge(unit) => {
                let read = self.view.read_merge_part(unit, &columns)?;
                read.into_iter().map(Arc::new).collect()
            }
            ScanUnit::Run(unit) => vec![Arc::new(self.run_part(unit, &columns))],
        };
        let counted = read.into_iter().map(|rows| self.counted(rows, budget));
        counted.collect()
    }

    fn counted(&self, rows: Arc<Rows>, budget: &ScanBudget) -> Result<Arc<Rows>, QueryError> {
        budget.add(rows.len() as u64, rows.data_bytes() as u64);
        Ok(self.filtered(rows)?)
    }

    /// Reads a time slice of the view, or of some of its series.
    ///
    /// # Errors
    /// When a file is missing or corrupt.
    pub fn slice(
        &self,
        view: &ReadView,
        slice: (i64, i64),
        budget: &ScanBudget,
    ) -> Result<Arc<Rows>, QueryError> {
        let rows = view.merge_slice(slice, &self.layout.column_ids())?;
        self.counted(Arc::new(rows), budget)
    }

    fn file_part(&self, unit: &FilePart, columns: &[ColumnId]) -> Result<Arc<Rows>, QueryError> {
        if let Some(end) = self.end
            && let Some(rows) = ends::of_file(&self.view, unit, end, columns)?
        {
            return Ok(Arc::new(rows));
        }
        let rows = self.view.read_part(unit, columns)?;
        Ok(Arc::new(match self.view.windows.is_empty() {
            true => rows,
            false => self.view.outside_windows(rows),
        }))
    }

    fn run_part(&self, unit: &RunPart, columns: &[ColumnId]) -> Rows {
        let ends = self.end.and_then(|end| ends::of_run(unit, end, columns));
        ends.unwrap_or_else(|| unit.read(columns))
    }

    /// Returns a unit that can be read in place: it is in memory, and none of its rows must be filtered.
    #[must_use]
    pub fn in_place<'a>(&self, unit: &'a ScanUnit) -> Option<&'a RunPart> {
        match unit {
            ScanUnit::Run(unit) if self.end.is_none() && self.filter.is_none() => Some(unit),
            _ => None,
        }
    }

    fn filtered(&self, rows: Arc<Rows>) -> Result<Arc<Rows>, StorageError> {
        let Some(filter) = &self.filter else {
            return Ok(rows);
        };
        let mask = filter.mask(&rows, &self.view, &self.layout);
        Ok(match mask.count_set_bits() < rows.len() {
            true => Arc::new(rows.take(&places_of(&mask), None)),
            false => rows,
        })
    }
}

/// Applies `work` to every unit and returns the results in the order of the units. Uses several threads if there is
/// much to do.
///
/// # Errors
/// The first error of any unit, or that of a stopped query.
pub fn for_each<T: Send>(
    list: &[ScanUnit],
    threads: usize,
    context: &QueryContext,
    work: impl Fn(&ScanUnit) -> Result<T, QueryError> + Sync,
) -> Result<Vec<T>, QueryError> {
    let one = |unit: &ScanUnit| {
        context.check()?;
        work(unit)
    };
    let threads = threads.min(list.len());
    if threads <= 1 {
        return list.iter().map(one).collect();
    }
    let next = AtomicUsize::new(0);
    let done: Mutex<Vec<(usize, Result<T, QueryError>)>> = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                long_work::seek_idle_processor();
                long_work::begin();
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(unit) = list.get(at) else {
                        return;
                    };
                    let result = one(unit);
                    let failed = result.is_err();
                    done.lock().push((at, result));
                    if failed {
                        next.store(list.len(), Ordering::Relaxed);
                    }
                }
            });
        }
    });
    let mut done = done.into_inner();
    done.sort_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Returns true if a row has a value in one of the columns.
pub fn has_any(columns: &[arrow_array::ArrayRef], row: usize) -> bool {
    columns.iter().any(|column| !column.is_null(row))
}
