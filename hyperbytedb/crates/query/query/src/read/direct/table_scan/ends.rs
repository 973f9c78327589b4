//! Reads the first or the last points of each series, in windows that grow from that end of the table.
//!
//! A series is left out of the further windows once it has enough points. One that has stopped, or whose field is
//! sparse, therefore does not make the scan read more of the others.

use std::cmp::Reverse;
use std::collections::HashMap;

use arrow_array::Array;
use storage::{ReadView, Rows, SeriesId, SeriesSet, TimeSpan};

use super::{PointReader, field_columns};
use crate::error::QueryError;
use crate::read::direct::units::ScanUnits;
use crate::scan::{FieldRef, SeriesEnd};

/// Each window is at least this many times as long as the one before.
pub(super) const GROWTH_FACTOR: u64 = 4;

/// The search for the `count` points at one end of each series.
pub(super) struct EndSearch<'a> {
    end: SeriesEnd,
    count: usize,
    /// Only the points that have all these fields count.
    required_fields: &'a [FieldRef],
    sought_fields: &'a [FieldRef],
    /// For the points with each sought field, and then for any points.
    progress: Vec<Progress>,
}

/// How many points of one kind have been found.
#[derive(Clone, Default)]
struct Progress {
    /// The series for which the earlier windows had enough.
    complete: SeriesSet,
    /// The series that have enough with the current window. Its batches are in no order, so they are still read.
    completing: SeriesSet,
    /// The number of points of the series that have some, but not enough.
    counts: HashMap<SeriesId, usize>,
}

impl Progress {
    fn add(&mut self, series: SeriesId, points: usize, needed: usize) {
        let total = points + self.counts.remove(&series).unwrap_or(0);
        if total >= needed {
            self.completing.insert(series);
        } else if total > 0 {
            self.counts.insert(series, total);
        }
    }
}

impl<'a> EndSearch<'a> {
    pub fn new(
        end: SeriesEnd,
        count: usize,
        required_fields: &'a [FieldRef],
        sought_fields: &'a [FieldRef],
    ) -> Self {
        Self {
            end,
            count,
            required_fields,
            sought_fields,
            progress: vec![Progress::default(); sought_fields.len() + 1],
        }
    }

    /// As [`PointReader::read`], for these points and possibly more.
    pub fn read(
        mut self,
        reader: &PointReader<'_>,
        mut rest: ReadView,
        mut visit: impl FnMut(&Rows, &ScanUnits) -> Result<bool, QueryError>,
    ) -> Result<bool, QueryError> {
        let mut open_series = rest.series();
        let mut length = 0_u64;
        while !open_series.is_empty()
            && let Some(source) = nearest_source(&rest, self.end)?
        {
            reader.context.check()?;
            // One more point of each series allows for uneven times.
            let points = (self.count + 1).saturating_mul(open_series.len() as usize);
            let expected =
                expected_length(&rest, source, points).min(source.last.abs_diff(source.first));
            length = length.saturating_mul(GROWTH_FACTOR).max(expected).max(1);
            let (window, remainder) = split_at_end(rest.time, source, length, self.end);

            let goes_on = reader.read(rest.within(window), |rows, units| {
                let positions = self.candidates(rows, units)?;
                Ok(positions.is_empty() || visit(&rows.take(&positions, None)?, units)?)
            })?;
            if !goes_on {
                return Ok(false);
            }
            let Some(remainder) = remainder else {
                return Ok(true);
            };

            open_series -= self.finish_window();
            rest = rest.within(remainder);
            rest.select(open_series.clone());
        }
        Ok(true)
    }

    /// The positions of the rows of a batch that may be among the points, ascending.
    fn candidates(&mut self, rows: &Rows, units: &ScanUnits) -> Result<Vec<u32>, QueryError> {
        let required = field_columns(rows, self.required_fields, units)?;
        let sought = field_columns(rows, self.sought_fields, units)?;
        let mut positions = Vec::new();
        for (series, range) in rows.by_series() {
            for (index, progress) in self.progress.iter_mut().enumerate() {
                if progress.complete.contains(series) {
                    continue;
                }

                let columns = required.iter().chain(sought.get(index));
                let matching = range
                    .clone()
                    .filter(|row| columns.clone().all(|column| column.is_valid(*row)));
                let matching = matching.map(|row| row as u32);
                let earlier = positions.len();
                match self.end {
                    SeriesEnd::First => positions.extend(matching.take(self.count)),
                    SeriesEnd::Last => positions.extend(matching.rev().take(self.count)),
                }
                progress.add(series, positions.len() - earlier, self.count);
            }
        }
        positions.sort_unstable();
        positions.dedup();
        Ok(positions)
    }

    /// Returns the series that need no further window.
    fn finish_window(&mut self) -> SeriesSet {
        for progress in &mut self.progress {
            progress.complete |= std::mem::take(&mut progress.completing);
        }
        let complete = self
            .progress
            .iter()
            .map(|progress| progress.complete.clone());
        complete
            .reduce(|all, series| all & series)
            .unwrap_or_default()
    }
}

/// Splits `time` into a window at one end, which reaches `length` nanoseconds into `source`, and what remains.
fn split_at_end(
    time: TimeSpan,
    source: TimeSpan,
    length: u64,
    end: SeriesEnd,
) -> (TimeSpan, Option<TimeSpan>) {
    let source = source.intersect(time);
    match end {
        SeriesEnd::First => {
            let last = source.first.saturating_add_unsigned(length);
            let remainder = (last < time.last).then(|| TimeSpan::new(last + 1, time.last));
            (TimeSpan::new(time.first, last), remainder)
        }
        SeriesEnd::Last => {
            let first = source.last.saturating_sub_unsigned(length);
            let remainder = (first > time.first).then(|| TimeSpan::new(time.first, first - 1));
            (TimeSpan::new(first, time.last), remainder)
        }
    }
}

/// The time range of the file or run that reaches furthest towards `end`, among those that may have points of the view.
pub(super) fn nearest_source(
    view: &ReadView,
    end: SeriesEnd,
) -> Result<Option<TimeSpan>, QueryError> {
    let priority = |span: TimeSpan| end.priority(span.first).max(end.priority(span.last));
    let runs = view.runs.iter().map(|run| run.time_span());
    let nearest_run = runs.max_by_key(|span| priority(*span));
    let mut files: Vec<_> = view.files.iter().collect();
    files.sort_by_key(|file| Reverse(priority(file.time_span())));
    for file in files {
        if nearest_run.is_some_and(|run| priority(run) >= priority(file.time_span())) {
            break;
        }
        if !view.file_parts(file, u64::MAX)?.is_empty() {
            return Ok(Some(file.time_span()));
        }
    }
    Ok(nearest_run)
}

/// The time in which a source has about `count` points of the view, in nanoseconds.
pub(super) fn expected_length(view: &ReadView, source: TimeSpan, count: usize) -> u64 {
    let share = count as f64 / view.estimate_slice_rows(source).max(1) as f64;
    ((source.last.abs_diff(source.first) as f64 * share) as u64).max(1)
}
