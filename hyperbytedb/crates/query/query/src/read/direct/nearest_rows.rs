//! Finds the time of the newest or oldest rows of many series, before it reads any of their fields.
//!
//! A search from one end reads `limit` rows of every series, and so decodes a page of each field for each series. But
//! footers and runs tell when each series ends. If `limit` series reach a certain time, the rows beyond it are not
//! needed, and most series need not be read at all.
//!
//! That time is only a guess, because the rows may lack the selected fields. The guess has been right if the narrowed
//! range yields `limit` rows, so no answer depends on it.

use std::cmp::Reverse;
use std::ops::RangeInclusive;

use storage::{ReadView, TimeSpan};

use super::first_last::{RowSource, read_cost};
use super::limit::LimitScan;
use super::rows::read_sorted_rows;
use super::source_part::SourcePart;
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{RANGE_ROWS, VALUES_PER_COST_UNIT};
use crate::scan::{BatchStream, Scan, ScanOutput, SeriesEnd};

/// Fewer series are read about as quickly as their ends are compared.
const MIN_SERIES: u64 = 16;
/// With a higher limit, the series that remain have rows in nearly all pages.
const MAX_LIMIT: u64 = 1_000;

/// A view that probably has all rows of a scan with a limit.
pub struct NarrowedView {
    view: ReadView,
    end: SeriesEnd,
    limit: u64,
    /// The approximate number of series that have rows in it.
    series_count: u64,
}

/// What the sources that are nearest to one end tell about their series. Times are kept as priorities.
struct SeriesEnds {
    end: SeriesEnd,
    limit: u64,
    /// The ends that are not beyond the cutoff. A series has one in each of its sources.
    nearest: Vec<i64>,
    /// The number of all ends.
    count: u64,
    /// The number of rows that the examined sources certainly have in the view's time range.
    rows: u64,
    /// The furthest time of those sources.
    furthest: i64,
    /// At least `limit` rows are this near to the end, or nearer.
    cutoff: Option<i64>,
}

impl NarrowedView {
    /// Narrows the view of a scan whose filter concerns only tags. Returns `None` unless the scan asks for a few rows of
    /// one group with many series, and narrowing saves most of the work.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the scan reads too much for a request that runs inline.
    pub fn find(
        scan: &Scan,
        view: &ReadView,
        context: &QueryContext,
    ) -> Result<Option<Self>, QueryError> {
        let ScanOutput::Rows {
            limit: Some(limit @ 1..=MAX_LIMIT),
            top_n: None,
            end_rows: None,
            ..
        } = scan.output
        else {
            return Ok(None);
        };
        let series_count = match view.selection() {
            Some(selection) => selection.len(),
            None => view.table_series_count(),
        };
        if !scan.dimensions.is_empty() || series_count < MIN_SERIES.max(2 * limit) {
            return Ok(None);
        }

        let end = if scan.descending {
            SeriesEnd::Last
        } else {
            SeriesEnd::First
        };
        let sources = nearest_sources(view, end);
        // Otherwise all rows of the view would be read and sorted.
        let would_search = LimitScan::for_scan(scan, view, series_count).is_some();
        if would_search && leading_memory_rows(&sources) >= limit {
            return Ok(None);
        }

        let ends = SeriesEnds::examine(view, sources, end, limit, context)?;
        let Some(cutoff) = ends.cutoff else {
            return Ok(None);
        };
        let narrowed = Self {
            view: view.within(match end {
                SeriesEnd::First => TimeSpan::new(i64::MIN, !cutoff),
                SeriesEnd::Last => TimeSpan::new(cutoff, i64::MAX),
            }),
            end,
            limit,
            series_count: ends.nearest.len() as u64,
        };

        let skips_series = 2 * narrowed.series_count <= ends.count;
        let skips_rows = || 2 * narrowed.view.estimated_rows() <= view.estimated_rows();
        let saves_work = skips_series || !would_search && skips_rows();
        let fits = limit * narrowed.series_count <= RANGE_ROWS;
        Ok((saves_work && fits).then_some(narrowed))
    }

    /// Returns the result of the scan, or `None` if the caller must read the whole view after all.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or a limit of the query other than its memory is reached.
    pub fn read(
        self,
        scan: &Scan,
        max_threads: usize,
        context: &QueryContext,
    ) -> Result<Option<BatchStream>, QueryError> {
        let ScanOutput::Rows { fields, tags, .. } = &scan.output else {
            return Ok(None);
        };

        // One series may have very many rows within the range, so they are still searched from the end.
        let search = LimitScan::new(self.end, self.limit);
        let mut units = ScanUnits::for_search(self.view, scan, search, max_threads, context)?;
        units.rows = search.max_rows(self.series_count);
        context.scan_budget.check(units.cost(&scan.output))?;

        match read_sorted_rows(scan, fields, tags, Some(self.limit), &units, context) {
            Ok(rows) if rows.count as u64 == self.limit => Ok(Some(rows.batches)),
            Ok(_) | Err(QueryError::MemoryLimit { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// The files and runs of a view with their times within it. Those that reach furthest towards `end` come first.
fn nearest_sources(view: &ReadView, end: SeriesEnd) -> Vec<(TimeSpan, RowSource)> {
    let files = view
        .files
        .iter()
        .map(|file| (file.time_span(), RowSource::File(file.clone())));
    let runs = view
        .runs
        .iter()
        .map(|run| (run.time_span(), RowSource::Run(run.clone())));

    let mut sources: Vec<_> = files
        .chain(runs)
        .map(|(time, source)| (time.intersect(view.time), source))
        .collect();
    sources.sort_by_key(|(time, _)| Reverse(*priorities(*time, end).end()));
    sources
}

/// The priorities of the times in a span.
fn priorities(time: TimeSpan, end: SeriesEnd) -> RangeInclusive<i64> {
    match end {
        SeriesEnd::First => end.priority(time.last)..=end.priority(time.first),
        SeriesEnd::Last => time.first..=time.last,
    }
}

/// The number of rows in memory that a search meets before its first file. They need no decoding.
fn leading_memory_rows(sources: &[(TimeSpan, RowSource)]) -> u64 {
    sources
        .iter()
        .map_while(|(_, source)| match source {
            RowSource::Run(run) => Some(run.rows.len() as u64),
            RowSource::File(_) | RowSource::Slice(_) => None,
        })
        .sum()
}

impl SeriesEnds {
    /// Examines sources until the next one is beyond the cutoff. The cutoff of any of them is valid for all, so this can
    /// stop wherever a further source might be opened in vain.
    fn examine(
        view: &ReadView,
        sources: Vec<(TimeSpan, RowSource)>,
        end: SeriesEnd,
        limit: u64,
        context: &QueryContext,
    ) -> Result<Self, QueryError> {
        let mut ends = Self {
            end,
            limit,
            nearest: Vec::new(),
            count: 0,
            rows: 0,
            furthest: i64::MAX,
            cutoff: None,
        };

        for (time, source) in sources {
            let priorities = priorities(time, end);
            if ends
                .cutoff
                .is_some_and(|cutoff| *priorities.end() <= cutoff)
            {
                break;
            }

            context.check()?;
            let rows = ends.add_source(view, &source, context)?;
            ends.rows += rows.unwrap_or(0);
            ends.furthest = ends.furthest.min(*priorities.start());
            ends.raise_cutoff();
            if rows.is_none() {
                break;
            }
        }
        Ok(ends)
    }

    /// Adds the ends of a source's series. Returns the number of its rows, or `None` if only reading them could tell how
    /// many are in the view's time range.
    fn add_source(
        &mut self,
        view: &ReadView,
        source: &RowSource,
        context: &QueryContext,
    ) -> Result<Option<u64>, QueryError> {
        let mut rows = 0;
        let mut uncertain_series = 0;
        match source {
            RowSource::File(file) => {
                for part in view.file_parts(file, RANGE_ROWS)? {
                    if !part.is_within_time_range() {
                        // The ends of these series are read from their pages of times.
                        uncertain_series += part.series_count() as u64;
                        let cost = read_cost(uncertain_series) / VALUES_PER_COST_UNIT;
                        context.scan_budget.check(cost)?;
                    }
                    self.add_part(view, &part)?;
                    rows += part.rows;
                }
            }
            RowSource::Run(run) => {
                for part in view.run_parts(run, RANGE_ROWS) {
                    self.add_part(view, &part)?;
                    rows += part.rows;
                }
            }
            RowSource::Slice(_) => return Ok(None),
        }
        Ok((uncertain_series == 0).then_some(rows))
    }

    /// Rows that need a merge are left out, since they may be deleted or be there twice.
    fn add_part(&mut self, view: &ReadView, part: &impl SourcePart) -> Result<(), QueryError> {
        let end = self.end;
        let end_rows = part.end_rows(end == SeriesEnd::Last, |_, _| 1);
        let times = end_rows.read(view, &[])?.times;

        self.count += times.len() as u64;
        self.nearest
            .extend(times.into_iter().map(|time| end.priority(time)));
        Ok(())
    }

    fn raise_cutoff(&mut self) {
        if self.rows >= self.limit {
            self.cutoff = self.cutoff.max(Some(self.furthest));
        }
        if self.nearest.len() as u64 >= self.limit {
            let index = self.nearest.len() - self.limit as usize;
            let (_, priority, _) = self.nearest.select_nth_unstable(index);
            self.cutoff = self.cutoff.max(Some(*priority));
        }

        let cutoff = self.cutoff;
        self.nearest.retain(|priority| Some(*priority) >= cutoff);
    }
}
