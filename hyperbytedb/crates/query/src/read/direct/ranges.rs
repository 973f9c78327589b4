//! Reads scans that are too large to buffer. Each range is read only after the previous one has been returned.
//!
//! A range consists of several groups, or of a time slice of one group. A range that turns out to be too large when it
//! is opened is split further, so estimates need not be accurate.

use std::ops::Range;
use std::sync::Arc;

use arrow_array::RecordBatch;
use storage::{Engine, SeriesId, SeriesIndex, TimeSpan};

use super::groups::{NO_GROUP, SeriesGroups};
use super::rows::read_sorted_rows;
use super::units::ScanUnits;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::read::cost::RANGE_ROWS;
use crate::scan::{BatchStream, Scan, ScanOutput};

/// The maximum number of rows in a range if the scan has a field filter. The filter usually removes most of them.
const FILTERED_RANGE_ROWS: u64 = 8 * RANGE_ROWS;
/// Ranges that exceed the memory limit are not split below this number of rows.
const MIN_RANGE_ROWS: u64 = 1_000;
/// The factor by which a range shrinks if its rows still exceed the memory limit after filtering.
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
    engine: Arc<Engine>,
    scan: Scan,
    /// The maximum number of threads.
    threads: usize,
    context: QueryContext,
    /// The series of each group, sorted.
    members: Vec<Vec<SeriesId>>,
    /// The remaining ranges in reverse order.
    pending: Vec<ScanRange>,
    /// The batches of the current range.
    batches: BatchStream,
    /// The group that is being read in time slices, and the number of rows that it may still return under its `LIMIT`.
    limited_group: Option<(usize, u64)>,
}

/// Reads the points of a scan in ranges. `all_units` are the units of the whole scan.
pub fn read_in_ranges(
    engine: Arc<Engine>,
    scan: &Scan,
    all_units: &ScanUnits,
    threads: usize,
    context: &QueryContext,
) -> BatchStream {
    let members = match scan.dimensions.as_slice() {
        [] => vec![Vec::new()],
        dimensions => group_members(&SeriesGroups::new(&all_units.view, dimensions), all_units),
    };
    let max_rows = match &scan.output {
        ScanOutput::Rows { limit: Some(_), .. } => FIRST_RANGE_ROWS,
        _ if all_units.has_filter() => FILTERED_RANGE_ROWS,
        _ => RANGE_ROWS,
    };
    let full_range = ScanRange {
        groups: 0..members.len(),
        time: scan.time,
        max_rows,
    };
    Box::new(RangeReader {
        engine,
        scan: scan.clone(),
        threads,
        context: context.clone(),
        members,
        pending: vec![full_range],
        batches: Box::new(std::iter::empty()),
        limited_group: None,
    })
}

fn group_members(groups: &SeriesGroups, all_units: &ScanUnits) -> Vec<Vec<SeriesId>> {
    let mut members = vec![Vec::new(); groups.values.len()];
    let id_count = all_units.view.table.with_series(SeriesIndex::issued_ids);
    for series in 0..id_count as SeriesId {
        let group = groups.get(series);
        if group != NO_GROUP {
            members[group as usize].push(series);
        }
    }
    members
}

impl Iterator for RangeReader {
    type Item = Result<RecordBatch, QueryError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(batch) = self.batches.next() {
                if let (Ok(batch), Some((_, remaining))) = (&batch, &mut self.limited_group) {
                    *remaining = remaining.saturating_sub(batch.num_rows() as u64);
                }
                return Some(batch);
            }
            let range = self.pending.pop()?;
            if let Err(error) = self.open_range(range) {
                self.pending.clear();
                return Some(Err(error));
            }
        }
    }
}

impl RangeReader {
    /// Opens a range, or splits it and schedules the parts.
    fn open_range(&mut self, range: ScanRange) -> Result<(), QueryError> {
        self.context.check()?;
        let Some(limit) = self.remaining_limit(&range) else {
            return Ok(());
        };
        let scan = Scan {
            time: range.time,
            ..self.scan.clone()
        };
        let members = if self.scan.dimensions.is_empty() {
            None
        } else {
            Some(self.members[range.groups.clone()].concat())
        };
        let (threads, context) = (self.threads, &self.context);
        let opened = ScanUnits::open(&self.engine, &scan, members, threads, &context.scan_budget);
        let Some(units) = opened? else {
            return Ok(());
        };
        // Pages of a file are selected as a whole, so a time slice may have far fewer rows than its units.
        let estimated_rows = units.rows.min(units.view.estimated_rows());
        if estimated_rows > range.max_rows {
            let parts = self.split(&range, &units, estimated_rows);
            if parts.len() > 1 {
                self.pending.extend(parts.into_iter().rev());
                return Ok(());
            }
        }
        if let ScanOutput::Rows { fields, tags, .. } = &scan.output {
            match read_sorted_rows(&scan, fields, tags, limit, &units, &self.context) {
                Ok(batches) => self.batches = batches,
                Err(error @ QueryError::MemoryLimit { .. }) => {
                    let smaller = ScanRange {
                        max_rows: estimated_rows / SHRINK_FACTOR,
                        ..range
                    };
                    let parts = self.split(&smaller, &units, estimated_rows);
                    if smaller.max_rows < MIN_RANGE_ROWS || parts.len() < 2 {
                        return Err(error);
                    }
                    self.pending.extend(parts.into_iter().rev());
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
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

    /// Splits a range that is too large. The parts are returned in the order in which they must be read.
    fn split(&self, range: &ScanRange, units: &ScanUnits, rows: u64) -> Vec<ScanRange> {
        let count = rows / range.max_rows + 1;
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
        let mut slices = units.view.split_time_range(count);
        if self.scan.descending {
            slices.reverse();
        }
        let new_range = |time: TimeSpan, max_rows| ScanRange {
            groups: range.groups.clone(),
            time,
            max_rows,
        };
        match (&self.scan.output, slices.as_slice()) {
            // The first slice is usually sufficient. If it is not, the rest is split again.
            (ScanOutput::Rows { limit: Some(_), .. }, [head, .., tail]) => {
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
