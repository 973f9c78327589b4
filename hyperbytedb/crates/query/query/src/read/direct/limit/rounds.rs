//! Reads the sources of one view in growing rounds, until no group needs more.

use std::borrow::Cow;
use std::collections::VecDeque;

use foldhash::HashMap;
use parking_lot::Mutex;
use storage::{ColumnId, PAGE_ROWS, ReadView, Rows, SeriesId, SeriesSet};

use super::LimitScan;
use super::progress::GroupProgress;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::{RANGE_ROWS, UNIT_ROWS, VALUES_PER_COST_UNIT};
use crate::read::direct::first_last::{RowSource, sources_by_priority, split_source, unit_cost};
use crate::read::direct::source_part::SourcePart;
use crate::read::direct::units::{ScanUnit, ScanUnits, map_units, thread_count};
use crate::scan::{ScanOutput, SeriesEnd};

/// A round takes this many times the rows that have been searched without reaching the limit.
const GROWTH_FACTOR: u64 = 8;
/// The first round assumes that one in this many rows passes a filter.
const ROWS_PER_MATCH: u64 = 4;
/// No further source is opened once the open ones have this many rows. This bounds the lists of their series.
const MAX_OPEN_ROWS: u64 = 8 * RANGE_ROWS;
/// Each round starts its own threads, so it needs this many times the rows that justify them for a whole scan.
const PARALLEL_ROUND_FACTOR: u64 = 8;

type SharedVisitor<'a> = dyn Fn(&Rows) -> Result<(), QueryError> + Sync + 'a;

/// The search for the rows of a [`LimitScan`] in one view.
pub struct RowSearch<'a, 'g> {
    limit_scan: LimitScan,
    output: &'a ScanOutput,
    units: &'a ScanUnits,
    /// Restricted to the groups that are not complete.
    view: Cow<'a, ReadView>,
    /// The number of groups that were complete when the view was last restricted.
    complete_count: usize,
    /// Those that are not open yet, with their priorities, highest first.
    sources: VecDeque<(i64, RowSource)>,
    required: &'a [ColumnId],
    context: &'a QueryContext,
    progress: &'a Mutex<GroupProgress<'g>>,
    /// The fewest rows that a round takes from a series.
    min_step: u64,
    /// The rows of each series that have been searched without reaching the limit.
    searched_rows: HashMap<SeriesId, u64>,
    /// Their sum, and the rows that were merged without a match.
    total_searched_rows: u64,
    /// The work so far, in rows.
    cost: u64,
}

/// What a round has found in one part of a source.
#[derive(Default)]
struct PartOutcome {
    candidate_rows: u64,
    /// The series whose remaining rows in the part are not needed.
    finished: SeriesSet,
}

impl<'a, 'g> RowSearch<'a, 'g> {
    pub fn new(
        limit_scan: LimitScan,
        output: &'a ScanOutput,
        units: &'a ScanUnits,
        view: &'a ReadView,
        progress: &'a Mutex<GroupProgress<'g>>,
        required: &'a [ColumnId],
        context: &'a QueryContext,
    ) -> Self {
        let min_step = if units.has_filter() {
            let expected_rows = limit_scan
                .limit
                .saturating_mul(ROWS_PER_MATCH * progress.lock().group_count() as u64);
            expected_rows.div_ceil(units.series.len().max(1)).max(1)
        } else {
            limit_scan.limit
        };

        Self {
            limit_scan,
            output,
            units,
            view: Cow::Borrowed(view),
            complete_count: 0,
            sources: sources_by_priority(view, limit_scan.end).into(),
            required,
            context,
            progress,
            min_step,
            searched_rows: HashMap::default(),
            total_searched_rows: 0,
            cost: 0,
        }
    }

    /// The highest priority of any unread row; `None` once the search has ended.
    pub fn next_priority(&self) -> Option<i64> {
        self.sources.front().map(|(priority, _)| *priority)
    }

    /// Searches the next source, or several if the search has been long.
    ///
    /// # Errors
    /// As [`LimitScan::read`].
    pub fn read_next_sources(&mut self, visit: &SharedVisitor<'_>) -> Result<(), QueryError> {
        self.exclude_complete_groups();

        let mut parts = self.open_sources()?;
        while !parts.is_empty() {
            if self.total_searched_rows > 0 && self.overflows_page_cache(&parts)? {
                self.min_step = self.min_step.max(UNIT_ROWS);
            }
            parts = self.run_round(&parts, visit)?;
        }
        Ok(())
    }

    /// Returns true if small steps would make the filter decode the same pages in every round. Even a single row of a
    /// series needs its whole page, so a round over many short series decodes all of a file.
    fn overflows_page_cache(&self, parts: &[ScanUnit]) -> Result<bool, QueryError> {
        let Some(filter) = self.units.filter() else {
            return Ok(false);
        };

        let mut bytes = 0;
        for part in parts {
            if let ScanUnit::File(part) = part {
                let page_rows = part.rows.min((part.series_count() * PAGE_ROWS) as u64);
                let row_bytes = self
                    .view
                    .row_bytes(part.file_time_span(), filter.leading_columns())?;
                bytes += page_rows * row_bytes;
            }
        }
        Ok(bytes > self.view.page_cache_bytes())
    }

    fn exclude_complete_groups(&mut self) {
        let progress = self.progress.lock();
        if progress.complete_count() == self.complete_count {
            return;
        }
        self.complete_count = progress.complete_count();

        let series = progress.open_series(&(self.view.series() & &self.units.series));
        if series.is_empty() {
            self.sources.clear();
        } else {
            self.view = Cow::Owned(self.view.for_series(series));
        }
    }

    fn open_sources(&mut self) -> Result<Vec<ScanUnit>, QueryError> {
        let wanted_rows = self
            .total_searched_rows
            .saturating_mul(GROWTH_FACTOR)
            .min(MAX_OPEN_ROWS);

        let mut parts = Vec::new();
        let mut rows = 0;
        while let Some((_, source)) = self.sources.pop_front() {
            self.context.check()?;
            let source_parts =
                split_source(self.units, &self.view, source, RANGE_ROWS, self.context)?;
            self.cost += source_parts
                .iter()
                .map(|part| unit_cost(&self.view, part))
                .sum::<u64>();
            // Opening a source is work even if it has none of the series.
            rows += self.count_rows(&source_parts).max(PAGE_ROWS as u64);
            parts.extend(source_parts);
            if rows >= wanted_rows {
                break;
            }
        }
        Ok(parts)
    }

    /// Reads the next rows of each series in each part. Returns the unread rows that may still be needed.
    fn run_round(
        &mut self,
        parts: &[ScanUnit],
        visit: &SharedVisitor<'_>,
    ) -> Result<Vec<ScanUnit>, QueryError> {
        let mut steps = Vec::new();
        for (index, part) in parts.iter().enumerate() {
            let units = match part {
                ScanUnit::File(part) => self.next_units(part, ScanUnit::File)?,
                ScanUnit::Run(part) => self.next_units(part, ScanUnit::Run)?,
                // Rows that need a merge have no positions, so they are read at once.
                ScanUnit::Merge(_) | ScanUnit::Slice(_) => vec![part.clone()],
            };
            steps.extend(units.into_iter().map(|unit| (index, unit)));
        }

        let rows = self.count_rows(steps.iter().map(|(_, unit)| unit));
        self.charge(rows)?;
        let weighted_rows = self.units.rows.max(rows / PARALLEL_ROUND_FACTOR);
        let threads = thread_count(weighted_rows, &self.units.layout, self.units.threads);
        let outcomes: Vec<Mutex<PartOutcome>> = parts.iter().map(|_| Mutex::default()).collect();
        map_units(&steps, threads, self.context, |(index, unit)| {
            self.read_unit(unit, &outcomes[*index], visit)
        })?;

        let mut remainders = Vec::new();
        let mut searched = Vec::new();
        for (part, outcome) in parts.iter().zip(outcomes) {
            let outcome = outcome.into_inner();
            remainders.extend(match part {
                ScanUnit::File(part) => self
                    .remainder(part, &outcome, &mut searched)?
                    .map(ScanUnit::File),
                ScanUnit::Run(part) => self
                    .remainder(part, &outcome, &mut searched)?
                    .map(ScanUnit::Run),
                ScanUnit::Merge(_) | ScanUnit::Slice(_) => {
                    if outcome.candidate_rows == 0 && self.units.has_filter() {
                        self.total_searched_rows += self.count_rows([part]);
                    }
                    None
                }
            });
        }

        // This changes the steps, so it must wait until all remainders are cut.
        for (series, rows) in searched {
            *self.searched_rows.entry(series).or_default() += rows;
            self.total_searched_rows += rows;
        }
        Ok(remainders)
    }

    /// The number of rows that the current round takes from a series in each part.
    fn step(&self, series: SeriesId) -> u64 {
        let searched = self.searched_rows.get(&series).copied().unwrap_or(0);
        searched.saturating_mul(GROWTH_FACTOR).max(self.min_step)
    }

    fn starts_at_last_row(&self) -> bool {
        self.limit_scan.end == SeriesEnd::Last
    }

    /// The rows of a part that the current round reads.
    fn next_units<P: SourcePart>(
        &self,
        part: &P,
        to_unit: fn(P) -> ScanUnit,
    ) -> Result<Vec<ScanUnit>, QueryError> {
        let mut step = part.end_rows(self.starts_at_last_row(), |series, _| self.step(series));
        if self.total_searched_rows > 0 {
            step = step.skip_nulls(&self.view, self.required)?;
        }
        Ok(step.split(UNIT_ROWS).into_iter().map(to_unit).collect())
    }

    /// Adds a round to the cost, and fails if that is too much for a request that runs inline.
    fn charge(&mut self, rows: u64) -> Result<(), QueryError> {
        let budget = &self.context.scan_budget;
        // The first rows of a source are charged when it is opened.
        let has_grown = self.total_searched_rows > 0;
        if has_grown {
            self.cost += rows;
        }
        budget.check(self.cost / VALUES_PER_COST_UNIT)?;

        // A filter that has rejected so much may reject everything. Giving up now loses little work.
        if self.units.has_filter() && has_grown && rows > PAGE_ROWS as u64 {
            let all_rows = self
                .view
                .estimate_slice_rows(self.view.time)
                .min(self.view.estimated_rows());
            budget.check(self.units.cost_for_rows(self.output, all_rows))?;
        }
        Ok(())
    }

    fn read_unit(
        &self,
        unit: &ScanUnit,
        outcome: &Mutex<PartOutcome>,
        visit: &SharedVisitor<'_>,
    ) -> Result<(), QueryError> {
        self.units
            .visit(&self.view, unit, self.context, &mut |rows| {
                let mut outcome = outcome.lock();
                let positions =
                    self.progress
                        .lock()
                        .record(rows, self.required, &mut outcome.finished);
                outcome.candidate_rows += positions.len() as u64;
                drop(outcome);

                match positions.len() {
                    0 => Ok(()),
                    count if count == rows.len() => visit(rows),
                    _ => visit(&rows.take(&positions, None)?),
                }
            })
    }

    /// The rows of a part that may still be needed after the current round. Adds the rows that the round has searched
    /// without reaching the limit to `searched`.
    fn remainder<P: SourcePart>(
        &self,
        part: &P,
        outcome: &PartOutcome,
        searched: &mut Vec<(SeriesId, u64)>,
    ) -> Result<Option<P>, QueryError> {
        let mut open = part.series_rows();
        // A part that was merely too short is no reason for larger steps.
        if outcome.candidate_rows == open.iter().map(|(_, rows)| rows).sum::<u64>() {
            return Ok(None);
        }

        open.retain(|(series, _)| !outcome.finished.contains(*series));
        searched.extend(
            open.iter()
                .map(|&(series, rows)| (series, rows.min(self.step(series)))),
        );
        let longer_series: SeriesSet = open
            .iter()
            .filter(|(series, rows)| *rows > self.step(*series))
            .map(|(series, _)| *series)
            .collect();
        if longer_series.is_empty() {
            return Ok(None);
        }

        let unread = part
            .for_series(&longer_series)
            .end_rows(!self.starts_at_last_row(), |series, rows| {
                rows - self.step(series)
            });
        let needed = longer_series - self.series_below_cutoff(&unread)?;
        Ok((!needed.is_empty()).then(|| unread.for_series(&needed)))
    }

    /// The series whose next row is too far from the end, because others of their group have supplied enough.
    fn series_below_cutoff(&self, unread: &impl SourcePart) -> Result<SeriesSet, QueryError> {
        let progress = self.progress.lock();
        let next = unread.end_rows(self.starts_at_last_row(), |series, _| {
            u64::from(progress.cutoff(series).is_some())
        });
        if next.series_rows().is_empty() {
            return Ok(SeriesSet::new());
        }

        let rows = next.read(&self.view, &[])?;
        let is_below = |&(series, time): &(SeriesId, i64)| {
            progress
                .cutoff(series)
                .is_some_and(|cutoff| self.limit_scan.end.priority(time) < cutoff)
        };
        Ok(rows
            .series
            .into_iter()
            .zip(rows.times)
            .filter(is_below)
            .map(|(series, _)| series)
            .collect())
    }

    fn count_rows<'u>(&self, units: impl IntoIterator<Item = &'u ScanUnit>) -> u64 {
        let rows = |unit: &ScanUnit| match unit {
            ScanUnit::File(part) => part.rows,
            ScanUnit::Run(part) => part.rows,
            ScanUnit::Merge(part) => part.rows,
            ScanUnit::Slice(slice) => self.view.prorate_slice_rows(*slice),
        };
        units.into_iter().map(rows).sum()
    }
}
