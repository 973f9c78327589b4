//! Reads scans that are too large to buffer. Each range is read only after the previous one has been returned.
//!
//! A range consists of several groups, or of a time slice of the rows of one group. A range that turns out to be too
//! large when it is opened or read is split further, so estimates need not be accurate. An aggregate
//! with very many results is split even if it would fit.

mod many_results;

use std::ops::Range;
use std::sync::Arc;

use arrow_array::RecordBatch;
use storage::{ReadView, SeriesId, SeriesSet, TimeSpan};

use self::many_results::{count_ranges, estimate_results, is_worth_splitting};
use super::aggregates::aggregate;
use super::rows::{ROW_BYTES, read_sorted_rows, share_bytes};
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::memory_budget::available_bytes;
use crate::read::cost::RANGE_ROWS;
use crate::scan::{AggregateCall, BatchStream, Scan, ScanOutput, ScanWindow};

/// The maximum number of rows in a range if the scan has a field filter. The filter usually removes most of them.
const FILTERED_RANGE_ROWS: u64 = 8 * RANGE_ROWS;
/// The number of parts into which a range is split if it exceeds its memory.
const SHRINK_FACTOR: u64 = 4;
/// The approximate number of rows in the first range of a scan with a `LIMIT`.
const FIRST_RANGE_ROWS: u64 = 50_000;
/// In a scan with a `LIMIT`, each range may be this many times larger than the previous one.
const GROWTH_FACTOR: u64 = 4;

struct ScanRange {
    groups: Range<usize>,
    time: TimeSpan,
    max_rows: u64,
}

/// Reads a scan range by range.
struct RangeReader {
    /// The view of the whole scan. All ranges are read from it, so that they see one state of the table.
    view: Arc<ReadView>,
    /// Set if the view's selection covers the scan's whole filter.
    fully_filtered: bool,
    scan: Scan,
    /// The maximum number of threads.
    threads: usize,
    context: QueryContext,
    /// The series, group by group. Empty if the scan has no dimensions.
    members: Vec<SeriesId>,
    /// Where each group begins in `members`, and where the last one ends.
    offsets: Vec<usize>,
    /// The remaining ranges in reverse order.
    pending: Vec<ScanRange>,
    /// The batches of the current range.
    batches: Option<BatchStream>,
    /// The group that is being read in time slices, and the number of rows that it may still return under its `LIMIT`.
    limited_group: Option<(usize, u64)>,
}

/// Executes a scan at once if it fits, and otherwise in ranges. `units` are the units of the whole scan.
///
/// # Errors
/// When a file is corrupt, or a limit of the query is reached.
pub fn read(
    scan: &Scan,
    units: &ScanUnits,
    threads: usize,
    context: &QueryContext,
) -> Result<BatchStream, QueryError> {
    let (limit, is_large) = match &scan.output {
        // A top-N result is small, unless nearly every point is in a bucket of its own.
        ScanOutput::Rows { limit, top_n, .. } => {
            (*limit, units.rows > RANGE_ROWS && top_n.is_none())
        }
        ScanOutput::Aggregates { .. } => (None, false),
    };
    let new_reader = || RangeReader::new(scan, units, threads, context);
    if is_large || parts_for_memory(scan, units, 1, context)? > 1 {
        let (mut reader, whole) = new_reader();
        reader.pending.push(whole);
        return Ok(Box::new(reader));
    }

    // There are no more groups than series, and counting those costs nothing.
    let max_results = estimate_results(scan, units, units.series.len());
    if count_ranges(max_results) > 1 && can_split(&scan.output) {
        let (mut reader, whole) = new_reader();
        if reader.split_by_results(&whole, units) {
            return Ok(Box::new(reader));
        }
    }

    match read_at_once(scan, limit, units, context) {
        Err(error @ QueryError::MemoryLimit { .. }) if can_split(&scan.output) => {
            let (mut reader, whole) = new_reader();
            reader.shrink(&whole, units, error)?;
            Ok(Box::new(reader))
        }
        result => result,
    }
}

fn read_at_once(
    scan: &Scan,
    limit: Option<u64>,
    units: &ScanUnits,
    context: &QueryContext,
) -> Result<BatchStream, QueryError> {
    match &scan.output {
        ScanOutput::Rows { fields, tags, .. } => {
            Ok(read_sorted_rows(scan, fields, tags, limit, units, context)?.batches)
        }
        ScanOutput::Aggregates { window, calls } => aggregate(scan, *window, calls, units, context),
    }
}

/// Returns false for the aggregates that callers compute from rows if they exceed the memory limit. Callers can do that
/// only before the first batch.
fn can_split(output: &ScanOutput) -> bool {
    let ScanOutput::Aggregates { window, calls } = output else {
        return true;
    };
    let is_plain = |call: &AggregateCall| {
        call.function.has_constant_state() && !(call.with_time && window.is_some())
    };
    !matches!(window, Some(ScanWindow::Calendar(_))) && calls.iter().all(is_plain)
}

/// The number of parts that the rows of `group_count` groups need in order to fit in their share of the memory. 1 if
/// only reading them can tell.
fn parts_for_memory(
    scan: &Scan,
    units: &ScanUnits,
    group_count: usize,
    context: &QueryContext,
) -> Result<u64, QueryError> {
    let ScanOutput::Rows {
        limit, top_n: None, ..
    } = scan.output
    else {
        return Ok(1);
    };
    if units.has_filter() || units.limit_scan().is_some() {
        return Ok(1);
    }
    let view = &units.view;
    let row_bytes = view.row_bytes(view.time, &units.layout.column_ids())? + ROW_BYTES as u64;
    let max_rows = (share_bytes(context) as u64 / row_bytes).max(1);
    // Rows beyond the limit are dropped while they are read.
    let is_limited = |limit: u64| limit.saturating_mul(group_count as u64) <= max_rows / 2;
    if units.rows <= max_rows || limit.is_some_and(is_limited) {
        return Ok(1);
    }
    let rows = units.rows.min(estimate_selected_rows(view));
    // A quarter of each part is left for rows that are spread unevenly.
    Ok(if rows > max_rows {
        (rows + rows / 3) / max_rows + 1
    } else {
        1
    })
}

/// Assumes that all series have equally many rows.
fn estimate_selected_rows(view: &ReadView) -> u64 {
    let total = view.table_series_count().max(1);
    let selected = view.selection().map_or(total, SeriesSet::len);
    view.estimated_rows().saturating_mul(selected) / total
}

impl Iterator for RangeReader {
    type Item = Result<RecordBatch, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(batch) = self.batches.as_mut().and_then(Iterator::next) {
                if let (Ok(batch), Some((_, remaining))) = (&batch, &mut self.limited_group) {
                    *remaining = remaining.saturating_sub(batch.num_rows() as u64);
                }
                return Some(batch);
            }
            // The next range needs the memory.
            self.batches = None;
            let range = self.pending.pop()?;
            if let Err(error) = self.open_range(&range) {
                self.pending.clear();
                return Some(Err(error));
            }
        }
    }
}

impl RangeReader {
    /// Returns a reader without ranges, and the range of all groups.
    fn new(
        scan: &Scan,
        all_units: &ScanUnits,
        threads: usize,
        context: &QueryContext,
    ) -> (Self, ScanRange) {
        let mut members = Vec::new();
        let mut offsets = vec![0];
        if scan.dimensions.is_empty() {
            offsets.push(0);
        } else {
            all_units.view.table.with_series(|index| {
                index.visit_groups(&all_units.series, &scan.dimensions, &mut |_, ids| {
                    members.extend(ids);
                    offsets.push(members.len());
                });
            });
        }

        let whole = ScanRange {
            groups: 0..offsets.len() - 1,
            time: scan.time,
            max_rows: match &scan.output {
                ScanOutput::Aggregates { .. } => u64::MAX,
                ScanOutput::Rows { limit: Some(_), .. } => FIRST_RANGE_ROWS,
                ScanOutput::Rows { .. } if all_units.has_filter() => FILTERED_RANGE_ROWS,
                ScanOutput::Rows { .. } => RANGE_ROWS,
            },
        };

        let reader = Self {
            view: all_units.view.clone(),
            fully_filtered: !all_units.has_filter(),
            scan: scan.clone(),
            threads,
            context: context.clone(),
            members,
            offsets,
            pending: Vec::new(),
            batches: None,
            limited_group: None,
        };
        (reader, whole)
    }

    /// Opens a range, or splits it and schedules the parts.
    fn open_range(&mut self, range: &ScanRange) -> Result<(), QueryError> {
        self.context.check()?;
        let Some(limit) = self.remaining_limit(range) else {
            return Ok(());
        };

        let scan = Scan {
            time: range.time,
            ..self.scan.clone()
        };
        let context = &self.context;
        let units = self.open_units(&scan, range)?;
        // Pages of a file are selected as a whole, so a time slice may have far fewer rows than its units.
        let estimated_rows = units.rows.min(units.view.estimated_rows());
        let count = parts_for_memory(&scan, &units, range.groups.len(), context)?
            .max(estimated_rows.div_ceil(range.max_rows));
        if count > 1 && self.split(range, &units, count) {
            return Ok(());
        }
        match read_at_once(&scan, limit, &units, &self.context) {
            Ok(batches) => self.batches = Some(batches),
            Err(error @ QueryError::MemoryLimit { .. }) => self.shrink(range, &units, error)?,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The series of a range's groups.
    fn members(&self, range: &ScanRange) -> &[SeriesId] {
        &self.members[self.offsets[range.groups.start]..self.offsets[range.groups.end]]
    }

    /// Lists the units of a range.
    fn open_units(&self, scan: &Scan, range: &ScanRange) -> Result<ScanUnits, QueryError> {
        let mut view = if range.time.covers(self.view.time) {
            ReadView::clone(&self.view)
        } else {
            self.view.within(range.time)
        };
        if !scan.dimensions.is_empty() {
            view.select(self.members(range).iter().copied().collect());
        }

        ScanUnits::with_summaries(view, scan, self.fully_filtered, self.threads, &self.context)
    }

    /// Returns the row limit for each group of a range. The outer `None` means that the range's only group has already
    /// reached its limit.
    #[allow(clippy::option_option)]
    fn remaining_limit(&mut self, range: &ScanRange) -> Option<Option<u64>> {
        let ScanOutput::Rows {
            limit: Some(limit), ..
        } = self.scan.output
        else {
            return Some(None);
        };
        if range.groups.len() != 1 {
            return Some(Some(limit));
        }
        match self.limited_group {
            Some((group, 0)) if group == range.groups.start => None,
            Some((group, remaining)) if group == range.groups.start => Some(Some(remaining)),
            _ => {
                self.limited_group = Some((range.groups.start, limit));
                Some(Some(limit))
            }
        }
    }

    /// Splits a range that has exceeded its memory with `error`. Returns the error if the range cannot be split, or if
    /// others hold so much that no range of a useful size would fit.
    fn shrink(
        &mut self,
        range: &ScanRange,
        units: &ScanUnits,
        error: QueryError,
    ) -> Result<(), QueryError> {
        let has_room = share_bytes(&self.context) <= available_bytes(&self.context);
        if has_room && self.split(range, units, SHRINK_FACTOR) {
            Ok(())
        } else {
            Err(error)
        }
    }

    /// Schedules the parts of an aggregate that has many results. Returns false if it is better computed at once.
    fn split_by_results(&mut self, whole: &ScanRange, units: &ScanUnits) -> bool {
        let results = estimate_results(&self.scan, units, whole.groups.len() as u64);
        let count = count_ranges(results);
        if count <= 1 {
            return false;
        }

        let parts = self.parts(whole, units, count);
        let members: Vec<_> = parts.iter().map(|part| self.members(part)).collect();
        is_worth_splitting(units, &members, results) && self.split(whole, units, count)
    }

    /// Schedules about `count` parts of a range. Returns false if the range cannot be split.
    fn split(&mut self, range: &ScanRange, units: &ScanUnits, count: u64) -> bool {
        let parts = self.parts(range, units, count);
        let is_split = parts.len() > 1;
        if is_split {
            self.pending.extend(parts.into_iter().rev());
        }
        is_split
    }

    /// The parts of a range, in the order in which they must be read.
    fn parts(&self, range: &ScanRange, units: &ScanUnits, count: u64) -> Vec<ScanRange> {
        let groups = range.groups.len();
        if groups > 1 {
            let step = (groups as u64 / count).max(1) as usize;
            let starts = range.groups.clone().step_by(step);
            return starts
                .map(|start| ScanRange {
                    groups: start..(start + step).min(range.groups.end),
                    ..*range
                })
                .collect();
        }

        let ScanOutput::Rows { limit, .. } = self.scan.output else {
            return Vec::new();
        };
        let mut slices = units.view.split_time_range(count);
        // A remainder of a few nanoseconds would be the first slice of a descending scan, again and again.
        if slices.len() as u64 > count
            && let (Some(remainder), Some(last)) = (slices.pop(), slices.last_mut())
        {
            last.last = remainder.last;
        }
        if self.scan.descending {
            slices.reverse();
        }

        let new_range = |time: TimeSpan, max_rows| ScanRange {
            groups: range.groups.clone(),
            time,
            max_rows,
        };
        match (limit, slices.as_slice()) {
            // The first slice is usually sufficient. If it is not, the rest is split again.
            (Some(_), [head, .., tail]) => {
                let rest = if self.scan.descending {
                    TimeSpan::new(tail.first, head.first - 1)
                } else {
                    TimeSpan::new(head.last + 1, tail.last)
                };
                let next_max_rows = range.max_rows.saturating_mul(GROWTH_FACTOR).min(RANGE_ROWS);
                vec![
                    new_range(*head, range.max_rows),
                    new_range(rest, next_max_rows),
                ]
            }
            _ => slices
                .into_iter()
                .map(|slice| new_range(slice, range.max_rows))
                .collect(),
        }
    }
}
