//! Reads the first or the last rows of each group, for `LIMIT`. Reads only the ends of the series, and only
//! from sources that may contain such rows.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{ColumnId, ReadView, Rows, SeriesId, SeriesSet};

use super::first_last::{self, SeriesEnd};
use super::groups::{NO_GROUP, SeriesGroups};
use super::source_part::SourcePart;
use super::units::{ScanUnit, ScanUnits, map_units};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{SINGLE_ROW_COST, VALUES_PER_COST_UNIT};
use crate::scan::{Scan, ScanOutput};

/// The factor by which the per-series row limit grows if too few of the rows read so far have a requested field.
const GROWTH_FACTOR: u64 = 16;

/// A scan that reads only the first or last `limit` rows of each group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitScan {
    end: SeriesEnd,
    /// The maximum number of rows to return for each group.
    limit: u64,
}

impl LimitScan {
    /// Plans a limited read for a scan without a filter; `None` if the scan needs all rows, or if reading only the ends
    /// of its series would be no faster.
    #[must_use]
    pub fn for_scan(scan: &Scan, view: &ReadView, series_count: u64) -> Option<Self> {
        let ScanOutput::Rows {
            limit: Some(limit),
            top_n: None,
            ..
        } = scan.output
        else {
            return None;
        };
        let end = if scan.descending {
            SeriesEnd::Last
        } else {
            SeriesEnd::First
        };
        let cost = limit.saturating_add(SINGLE_ROW_COST);
        let cost = cost.saturating_mul(series_count);
        (cost < view.estimate_slice_rows(view.time)).then_some(Self { end, limit })
    }

    /// The maximum number of rows that are read from each source.
    #[must_use]
    pub fn max_rows(self, series_count: u64) -> u64 {
        self.limit.saturating_mul(series_count)
    }

    /// Passes the rows to `visit`, and possibly more.
    ///
    /// Sources are read starting with the one closest to the requested end. Once a group has enough rows, it is not
    /// read from sources that are further from that end.
    ///
    /// # Errors
    /// When a file is missing or corrupt, the scan reads too much for a request that runs inline, or `visit` fails.
    pub fn read(
        self,
        units: &ScanUnits,
        groups: &SeriesGroups,
        context: &QueryContext,
        visit: impl Fn(&Rows) -> Result<(), QueryError> + Sync,
    ) -> Result<(), QueryError> {
        let mut lists = units.lists.iter();
        lists.try_for_each(|list| self.read_view(units, &list.view, groups, context, &visit))
    }

    fn read_view(
        self,
        units: &ScanUnits,
        whole: &ReadView,
        groups: &SeriesGroups,
        context: &QueryContext,
        visit: &(impl Fn(&Rows) -> Result<(), QueryError> + Sync),
    ) -> Result<(), QueryError> {
        let columns = units.layout.column_ids();
        let budget = &context.scan_budget;
        let mut view = Cow::Borrowed(whole);
        let mut progress = Mutex::new(GroupProgress::new(self, groups));
        let mut total_cost = 0;

        for (priority, source) in first_last::sources_by_priority(whole, self.end) {
            if progress.get_mut().mark_complete(priority) {
                let mut remaining = view.series() & &units.series;
                remaining -= progress.get_mut().complete_series(&remaining);
                if remaining.is_empty() {
                    break;
                }
                view = Cow::Owned(view.for_series(remaining));
            }

            let source_units = first_last::split_source(units, &view, source, context)?;
            total_cost += source_units
                .iter()
                .map(|unit| first_last::unit_cost(&view, unit))
                .sum::<u64>();
            budget.check(total_cost / VALUES_PER_COST_UNIT)?;

            map_units(&source_units, units.threads, context, |unit| {
                let mut record = |rows: &Rows| {
                    progress.lock().record(rows);
                    visit(rows)
                };
                let row_sets = match unit {
                    ScanUnit::File(part)
                        if self.limit
                            <= units.piece_rows(&view, part.file_time_span(), context)? =>
                    {
                        self.read_part(part, &view, &columns)?
                    }
                    ScanUnit::Run(part) => self.read_part(part, &view, &columns)?,
                    unit => return units.visit(&view, unit, context, &mut record),
                };
                row_sets.iter().try_for_each(|rows| {
                    budget.add(rows.len() as u64, rows.data_bytes() as u64);
                    record(rows)
                })
            })?;
        }
        Ok(())
    }

    /// Reads the first or last rows of each series in a part. Reads more rows of a series if its rows lack all
    /// requested fields or fall in a merge window.
    fn read_part<P: SourcePart>(
        self,
        part: &P,
        view: &ReadView,
        columns: &[ColumnId],
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        let mut result = Vec::new();
        let mut remaining = part.for_series(
            &part
                .series_rows()
                .iter()
                .map(|(series, _)| *series)
                .collect(),
        );
        let mut limit = self.limit;
        loop {
            let ends = remaining.take_end_rows(self.end == SeriesEnd::Last, limit);
            let rows = ends.read(view, columns)?;
            let complete = self.complete_series(&rows, &remaining, &ends);
            let incomplete = remaining
                .series_rows()
                .into_iter()
                .map(|(series, _)| series);
            let incomplete: SeriesSet = incomplete
                .filter(|series| !complete.contains(*series))
                .collect();
            if incomplete.is_empty() {
                result.push(Arc::new(rows));
                return Ok(result);
            }
            let complete_ranges = rows
                .by_series()
                .filter(|(series, _)| complete.contains(*series));
            let complete_ranges: Vec<_> = complete_ranges.map(|(_, range)| range).collect();
            result.push(Arc::new(rows.take_ranges(&complete_ranges, None)?));
            remaining = remaining.for_series(&incomplete);
            limit = limit.saturating_mul(GROWTH_FACTOR);
        }
    }

    /// The series for which enough rows, or all rows, have been read.
    fn complete_series<P: SourcePart>(self, rows: &Rows, part: &P, ends: &P) -> SeriesSet {
        let mut complete: SeriesSet = part
            .series_rows()
            .into_iter()
            .zip(ends.series_rows())
            .filter(|((_, total_rows), (_, rows_read))| total_rows == rows_read)
            .map(|((series, _), _)| series)
            .collect();
        for (series, range) in rows.by_series() {
            if range.len() as u64 >= self.limit
                && range.filter(|row| has_value(rows, *row)).count() as u64 >= self.limit
            {
                complete.insert(series);
            }
        }
        complete
    }
}

/// Returns true if a row has a value in one of the columns.
fn has_value(rows: &Rows, row: usize) -> bool {
    rows.columns
        .iter()
        .any(|column| column.values.is_valid(row))
}

/// Tracks the rows found so far for each group.
struct GroupProgress<'a> {
    limit_scan: LimitScan,
    groups: &'a SeriesGroups,
    /// For each group, the priorities of the up to `limit` rows that are nearest to the end, closest first.
    priority: HashMap<u32, Vec<i64>>,
    /// True for groups that need nothing from other sources.
    complete: Vec<bool>,
}

impl<'a> GroupProgress<'a> {
    fn new(limit_scan: LimitScan, groups: &'a SeriesGroups) -> Self {
        Self {
            limit_scan,
            groups,
            priority: HashMap::new(),
            complete: vec![false; groups.count()],
        }
    }

    fn record(&mut self, rows: &Rows) {
        let limit = usize::try_from(self.limit_scan.limit).unwrap_or(usize::MAX);
        for (series, range) in rows.by_series() {
            let group = self.groups.get(series);
            if group == NO_GROUP || self.complete[group as usize] {
                continue;
            }
            let closest = self.priority.entry(group).or_default();
            let with_value = range.filter(|row| has_value(rows, *row));
            closest.extend(with_value.map(|row| self.limit_scan.end.priority(rows.times[row])));
            closest.sort_unstable_by(|a, b| b.cmp(a));
            closest.truncate(limit);
        }
    }

    /// Marks a group as complete if it already has `limit` rows with a higher priority than `source_priority`.
    /// Returns true if any group was marked.
    fn mark_complete(&mut self, source_priority: i64) -> bool {
        let open_groups = self.priority.len();
        let limit = self.limit_scan.limit;
        let complete = &mut self.complete;
        self.priority.retain(|group, closest| {
            let is_complete = closest.len() as u64 >= limit
                && closest.last().is_none_or(|last| *last > source_priority);
            complete[*group as usize] |= is_complete;
            !is_complete
        });
        self.priority.len() < open_groups
    }

    /// The given series that belong to complete groups.
    fn complete_series(&self, series: &SeriesSet) -> SeriesSet {
        let is_complete = |series: &SeriesId| {
            let complete = self.complete.get(self.groups.get(*series) as usize);
            complete.is_none_or(|complete| *complete)
        };
        series.iter().filter(is_complete).collect()
    }
}
