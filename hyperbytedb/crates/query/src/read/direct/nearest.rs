//! Reads the first or the last rows of each group, for `LIMIT`. Reads only the ends of the series, and only
//! from sources that may contain such rows.

use std::collections::HashMap;
use std::sync::Arc;

use storage::{ColumnId, FilePart, ReadView, Rows, RunPart, SeriesId, SeriesSet};

use super::ends::{self, End};
use super::groups::{Groups, NO_GROUP};
use super::units::{ScanUnit, ScanUnits, for_each};
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{AGGREGATED_VALUES, ROWS_OF_ONE};
use crate::scan::{Output, Scan};

/// The factor by which more rows of a series are read if too few of the previous ones have a requested field.
const GROWTH: u64 = 16;

/// The rows of each group that are nearest to one end of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Nearest {
    end: End,
    /// The number of rows of each group.
    limit: u64,
}

impl Nearest {
    /// The rows that suffice for a scan without a filter; `None` if the scan needs all rows, or reading the ends of
    /// its series is no faster.
    #[must_use]
    pub fn of(scan: &Scan, view: &ReadView) -> Option<Self> {
        let Output::Rows {
            limit: Some(limit),
            best: None,
            ..
        } = scan.output
        else {
            return None;
        };
        let end = if scan.descending {
            End::Last
        } else {
            End::First
        };
        let cost = limit.saturating_add(ROWS_OF_ONE);
        let cost = cost.saturating_mul(view.series().len());
        (cost < view.rows_of_slice(view.time)).then_some(Self { end, limit })
    }

    /// The maximum number of rows that are read of each source.
    #[must_use]
    pub fn rows(self, view: &ReadView) -> u64 {
        self.limit.saturating_mul(view.series().len())
    }

    /// Reads the rows, and possibly more.
    ///
    /// Reads the sources that reach closest to the end first, and skips a group in the others once it has enough rows
    /// that are closer.
    ///
    /// # Errors
    /// When a file is missing or corrupt, or the scan reads too much for a request that runs inline.
    pub fn read(
        self,
        units: &ScanUnits,
        groups: &Groups,
        context: &QueryContext,
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        let columns = units.layout.column_ids();
        let budget = &context.scan_budget;
        let mut view = units.view.clone();
        let mut found = Found::new(self, groups);
        let mut read = Vec::new();
        let mut costs = 0;
        for (reach, source) in ends::sources(&units.view, self.end) {
            if found.settle(reach) {
                let mut left = view.series();
                left -= found.settled(&left);
                if left.is_empty() {
                    break;
                }
                view = view.of(left);
            }
            let list = ends::units_of(&view, source)?;
            costs += list
                .iter()
                .map(|unit| ends::unit_cost(&view, unit))
                .sum::<u64>();
            budget.check(costs / AGGREGATED_VALUES)?;
            let rows = for_each(&list, units.threads, context, |unit| {
                let rows = match unit {
                    ScanUnit::Slice(slice) => return Ok(vec![units.slice(&view, *slice, budget)?]),
                    ScanUnit::File(part) => self.of_part(part, &view, &columns)?,
                    ScanUnit::Run(part) => self.of_part(part, &view, &columns)?,
                    ScanUnit::Merge(_) => return units.read(unit, budget),
                };
                for rows in &rows {
                    budget.add(rows.len() as u64, rows.data_bytes() as u64);
                }
                Ok(rows)
            })?;
            for rows in rows.into_iter().flatten() {
                found.note(&rows);
                read.push(rows);
            }
        }
        Ok(read)
    }

    /// The nearest rows of each series of a part. Reads more rows of a series whose rows lack all requested fields, or
    /// are merged with others.
    fn of_part<P: Part>(
        self,
        part: &P,
        view: &ReadView,
        columns: &[ColumnId],
    ) -> Result<Vec<Arc<Rows>>, QueryError> {
        let mut found = Vec::new();
        let mut left = part.of(&part
            .series_rows()
            .iter()
            .map(|(series, _)| *series)
            .collect());
        let mut limit = self.limit;
        loop {
            let ends = left.ends(self.end == End::Last, limit);
            let rows = ends.read(view, columns)?;
            let enough = self.enough(&rows, &left, &ends);
            let unsettled = left.series_rows().into_iter().map(|(series, _)| series);
            let unsettled: SeriesSet = unsettled
                .filter(|series| !enough.contains(*series))
                .collect();
            if unsettled.is_empty() {
                found.push(Arc::new(rows));
                return Ok(found);
            }
            let settled = rows
                .by_series()
                .filter(|(series, _)| enough.contains(*series));
            let settled: Vec<_> = settled.map(|(_, range)| range).collect();
            found.push(Arc::new(rows.ranges(&settled, None)));
            left = left.of(&unsettled);
            limit = limit.saturating_mul(GROWTH);
        }
    }

    /// The series of which enough rows were read, or all.
    fn enough<P: Part>(self, rows: &Rows, all: &P, ends: &P) -> SeriesSet {
        let mut enough: SeriesSet = all
            .series_rows()
            .into_iter()
            .zip(ends.series_rows())
            .filter(|((_, all), (_, read))| all == read)
            .map(|((series, _), _)| series)
            .collect();
        for (series, range) in rows.by_series() {
            if range.len() as u64 >= self.limit
                && range.filter(|row| has_value(rows, *row)).count() as u64 >= self.limit
            {
                enough.insert(series);
            }
        }
        enough
    }
}

/// Returns true if a row has a value in one of the columns.
fn has_value(rows: &Rows, row: usize) -> bool {
    use arrow_array::Array;
    rows.columns
        .iter()
        .any(|column| column.values.is_valid(row))
}

/// Some rows of some series of one source.
trait Part: Sized {
    fn series_rows(&self) -> Vec<(SeriesId, u64)>;
    fn ends(&self, last: bool, rows: u64) -> Self;
    fn of(&self, series: &SeriesSet) -> Self;
    /// Reads its rows that need no merging.
    fn read(&self, view: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError>;
}

impl Part for FilePart {
    fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        self.series_rows().collect()
    }

    fn ends(&self, last: bool, rows: u64) -> Self {
        self.ends(last, rows)
    }

    fn of(&self, series: &SeriesSet) -> Self {
        self.of(series)
    }

    fn read(&self, view: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError> {
        let rows = view.read_part(self, columns)?;
        Ok(match view.windows.is_empty() {
            true => rows,
            false => view.outside_windows(rows),
        })
    }
}

impl Part for RunPart {
    fn series_rows(&self) -> Vec<(SeriesId, u64)> {
        self.series_rows()
    }

    fn ends(&self, last: bool, rows: u64) -> Self {
        self.ends(last, rows)
    }

    fn of(&self, series: &SeriesSet) -> Self {
        self.of(series)
    }

    fn read(&self, _: &ReadView, columns: &[ColumnId]) -> Result<Rows, QueryError> {
        Ok(self.read(columns))
    }
}

/// The rows that were found of each group.
struct Found<'a> {
    wanted: Nearest,
    groups: &'a Groups,
    /// How close to the end the nearest rows of each group are, closest first.
    nearest: HashMap<u32, Vec<i64>>,
    /// True for groups that need nothing from other sources.
    settled: Vec<bool>,
}

impl<'a> Found<'a> {
    fn new(wanted: Nearest, groups: &'a Groups) -> Self {
        Self {
            wanted,
            groups,
            nearest: HashMap::new(),
            settled: vec![false; groups.values.len()],
        }
    }

    fn note(&mut self, rows: &Rows) {
        let limit = usize::try_from(self.wanted.limit).unwrap_or(usize::MAX);
        for (series, range) in rows.by_series() {
            let group = self.groups.of(series);
            if group == NO_GROUP || self.settled[group as usize] {
                continue;
            }
            let held = self.nearest.entry(group).or_default();
            let with_value = range.filter(|row| has_value(rows, *row));
            held.extend(with_value.map(|row| self.wanted.end.nearness(rows.times[row])));
            held.sort_unstable_by(|a, b| b.cmp(a));
            held.truncate(limit);
        }
    }

    /// Completes the groups that need nothing from sources that reach only this close to the end. Returns true if there
    /// were any.
    fn settle(&mut self, reach: i64) -> bool {
        let before = self.nearest.len();
        let (limit, settled) = (self.wanted.limit, &mut self.settled);
        self.nearest.retain(|group, held| {
            let is_settled =
                held.len() as u64 >= limit && held.last().is_none_or(|last| *last > reach);
            settled[*group as usize] |= is_settled;
            !is_settled
        });
        self.nearest.len() < before
    }

    /// The given series that belong to complete groups.
    fn settled(&self, series: &SeriesSet) -> SeriesSet {
        let is_settled = |series: &SeriesId| {
            let settled = self.settled.get(self.groups.of(*series) as usize);
            settled.is_none_or(|settled| *settled)
        };
        series.iter().filter(is_settled).collect()
    }
}
