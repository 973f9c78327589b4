//! A sorted run of a memtable, and the positions of its series.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use points::TimeSpan;
use points::calendar::DAY_NS;

use crate::clock::Version;
use crate::rows::time_spans::{daily_spans, join};
use crate::rows::{ColumnId, Rows};
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// A run stores the offset of each series if it averages at least this many rows per series. Searching for the offsets
/// on every read would touch memory all over the run.
const MIN_ROWS_FOR_OFFSETS: usize = 8;

/// The maximum number of time spans that a run keeps.
const MAX_TIME_SPANS: usize = 8;

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// The rows of a memtable, with the bounds that let readers skip them.
#[derive(Debug, Clone)]
pub struct SortedRun {
    /// Unique within the process.
    pub(crate) id: u64,
    pub rows: Arc<Rows>,
    pub min_time: i64,
    pub max_time: i64,
    /// See [`SortedRun::time_spans`]. `None` if the rows lie within the length of a day.
    time_spans: Option<Arc<[TimeSpan]>>,
    /// The lowest version of any value.
    pub min_version: Version,
    /// The highest version of any value.
    pub max_version: Version,
    pub bytes: usize,
    /// The part of `bytes` that its texts take.
    pub(crate) text_bytes: usize,
    /// The row range of each series; `None` if series have few rows on average.
    series_offsets: Option<Arc<[SeriesRows]>>,
    most_values_per_row: Arc<OnceLock<f64>>,
}

/// The rows of one series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeriesRows {
    pub series: SeriesId,
    from: u32,
    to: u32,
    /// The times of the first and the last row.
    times: TimeSpan,
}

impl SeriesRows {
    #[must_use]
    pub fn rows(&self) -> Range<usize> {
        self.from as usize..self.to as usize
    }

    /// Calls `visit` with the rows in the time `ranges` (sorted and disjoint, both ends included).
    pub fn visit_time_ranges(
        &self,
        rows: &Rows,
        ranges: &[TimeSpan],
        visit: &mut dyn FnMut(Range<usize>),
    ) {
        debug_assert!(ranges.is_sorted_by(|a, b| a.last < b.first));
        let TimeSpan { first, last } = self.times;
        let from = ranges.partition_point(|range| range.last < first);
        let overlapping = ranges[from..]
            .iter()
            .take_while(|range| range.first <= last);
        for range in overlapping {
            let mut part = self.rows();
            if first < range.first {
                part.start += lower_bound(&rows.times[self.rows()], range.first);
            }
            if last > range.last {
                part.end = part.start
                    + lower_bound(&rows.times[part.clone()], range.last.saturating_add(1));
            }
            if !part.is_empty() {
                visit(part);
            }
        }
    }
}

impl SortedRun {
    /// The earliest and the latest time of its rows.
    #[inline]
    #[must_use]
    pub fn time_span(&self) -> TimeSpan {
        TimeSpan::new(self.min_time, self.max_time)
    }

    /// Sorted, disjoint time ranges that hold all rows. One point from a wrong clock thus does not make the run overlap
    /// all files in between.
    pub fn time_spans(&self) -> impl Iterator<Item = TimeSpan> + '_ {
        let whole = self.time_spans.is_none().then(|| self.time_span());
        let parts = self.time_spans.as_deref().unwrap_or_default();
        parts.iter().copied().chain(whole)
    }

    /// Returns true if the run may have rows in a time range.
    #[must_use]
    pub fn overlaps(&self, time: TimeSpan) -> bool {
        self.time_spans().any(|span| span.overlaps(time))
    }

    /// An upper bound for the number of its series.
    #[must_use]
    pub fn max_series_count(&self) -> u64 {
        let offsets = self.series_offsets.as_ref();
        offsets.map_or(self.rows.len(), |offsets| offsets.len()) as u64
    }

    /// The mean number of fields that a row has, in the stretch of rows where it is highest.
    #[must_use]
    pub fn most_values_per_row(&self) -> f64 {
        let count = || most_values_per_row(&self.rows);
        *self.most_values_per_row.get_or_init(count)
    }

    /// The lowest and the highest version of its values.
    #[must_use]
    pub fn versions(&self) -> (Version, Version) {
        (self.min_version, self.max_version)
    }

    /// Returns `None` if there are no rows.
    #[must_use]
    pub fn new(rows: Rows) -> Option<Self> {
        debug_assert!(rows.is_sorted());
        let time = rows.time_bounds()?;
        let series_offsets = series_offsets(&rows);
        let bytes = rows.bytes()
            + series_offsets
                .as_deref()
                .map_or(0, size_of_val::<[SeriesRows]>);
        let (min_version, max_version) = rows.version_bounds();
        let is_long = time.last.abs_diff(time.first) > DAY_NS.cast_unsigned();
        let time_spans = is_long.then(|| join(daily_spans(&rows), MAX_TIME_SPANS).into());
        Some(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            text_bytes: rows.text_bytes(0..rows.len()),
            rows: Arc::new(rows),
            min_time: time.first,
            max_time: time.last,
            time_spans,
            min_version,
            max_version,
            bytes,
            series_offsets,
            most_values_per_row: Arc::default(),
        })
    }

    /// Returns true if a column has a value in a range of time (both ends included).
    #[must_use]
    pub fn has_values(&self, column: ColumnId, time: TimeSpan) -> bool {
        if !self.time_span().overlaps(time) {
            return false;
        }
        let Some(column) = self.rows.column(column) else {
            return false;
        };
        if time.covers(self.time_span()) {
            return true;
        }

        let is_in_time = |row: usize| time.contains(self.rows.times[row]);
        match column.values.sparse_rows() {
            Some(rows) => rows.iter().any(|row| is_in_time(*row as usize)),
            None => (0..self.rows.len()).any(|row| is_in_time(row) && column.values.is_valid(row)),
        }
    }

    /// Returns true if a column has a value with this version or a later one.
    #[must_use]
    pub fn has_later_values(&self, column: ColumnId, version: Version) -> bool {
        if self.max_version < version {
            return false;
        }
        self.rows.column(column).is_some_and(|column| {
            column
                .values
                .present_rows()
                .iter()
                .any(|row| self.rows.value_version(column, *row as usize) >= version)
        })
    }

    /// Iterates over the row range of each series in row order. If `selected` is set, other series are skipped.
    pub fn series_rows<'a>(
        &'a self,
        selected: Option<&'a SeriesSet>,
    ) -> Box<dyn Iterator<Item = SeriesRows> + 'a> {
        match (selected, &self.series_offsets) {
            (None, Some(series_offsets)) => Box::new(series_offsets.iter().copied()),
            (None, None) => Box::new(iter_series_rows(&self.rows)),
            (Some(selected), _) if selected.len() > self.max_series_count() => {
                let all = self.series_rows(None);
                Box::new(all.filter(|rows| selected.contains(rows.series)))
            }
            (Some(selected), Some(series_offsets)) => {
                let mut rest = &series_offsets[..];
                Box::new(selected.iter().filter_map(move |series| {
                    rest = &rest[rest.partition_point(|span| span.series < series)..];
                    rest.first().filter(|span| span.series == series).copied()
                }))
            }
            (Some(selected), None) => {
                let ids = &self.rows.series;
                let mut from = 0;
                Box::new(selected.iter().filter_map(move |series| {
                    from += ids[from..].partition_point(|other| *other < series);
                    let to = from + ids[from..].partition_point(|other| *other == series);
                    (from < to).then(|| series_rows(&self.rows, series, from..to))
                }))
            }
        }
    }

    /// Splits a range of rows by series. Yields each series with its part of the range, in row order.
    pub fn by_series_in(
        &self,
        rows: Range<usize>,
    ) -> Box<dyn Iterator<Item = (SeriesId, Range<usize>)> + '_> {
        let Some(series_offsets) = &self.series_offsets else {
            return Box::new(self.rows.by_series_in(rows));
        };
        let first = series_offsets.partition_point(|span| span.rows().end <= rows.start);
        let overlapping = series_offsets[first..]
            .iter()
            .take_while({
                let end = rows.end;
                move |span| span.rows().start < end
            })
            .map(move |span| {
                let span_rows = span.rows();
                let range = span_rows.start.max(rows.start)..span_rows.end.min(rows.end);
                (span.series, range)
            });
        Box::new(overlapping)
    }
}

/// Iterates over the row range of each series in sorted rows.
pub fn iter_series_rows(rows: &Rows) -> impl Iterator<Item = SeriesRows> + '_ {
    let by_series = rows.by_series();
    by_series.map(|(series, range)| series_rows(rows, series, range))
}

fn series_rows(run_rows: &Rows, series: SeriesId, rows: Range<usize>) -> SeriesRows {
    SeriesRows {
        series,
        from: rows.start as u32,
        to: rows.end as u32,
        times: TimeSpan::new(run_rows.times[rows.start], run_rows.times[rows.end - 1]),
    }
}

fn series_offsets(rows: &Rows) -> Option<Arc<[SeriesRows]>> {
    let max_series = rows.len() / MIN_ROWS_FOR_OFFSETS;
    let mut series_offsets = Vec::new();
    for span in iter_series_rows(rows) {
        if series_offsets.len() == max_series {
            return None;
        }
        series_offsets.push(span);
    }
    Some(series_offsets.into())
}

/// The number of elements before `time` in the ascending `times`. Starts with an interpolated guess, since most points
/// are evenly spaced, and continues with an exponential search.
#[must_use]
pub fn lower_bound(times: &[i64], time: i64) -> usize {
    let Some(first) = times.first() else {
        return 0;
    };
    let last = &times[times.len() - 1];
    if time <= *first {
        return 0;
    }
    if time > *last {
        return times.len();
    }
    let length = |from: i64, to: i64| i128::from(to) - i128::from(from);
    let fraction = length(*first, time) as f64 / length(*first, *last) as f64;
    let guess = ((fraction * (times.len() - 1) as f64) as usize).min(times.len() - 1);
    // Invariant: `times[..low]` are before `time`, and `times[high..]` are not.
    let mut low = 1;
    let mut high = times.len() - 1;
    let mut step = 1;
    if times[guess] < time {
        low = low.max(guess + 1);
        while low + step < high && times[low + step] < time {
            low += step + 1;
            step *= 2;
        }
        high = high.min(low + step);
    } else {
        high = high.min(guess);
        while high > low + step && times[high - step] >= time {
            high -= step;
            step *= 2;
        }
        low = low.max(high.saturating_sub(step));
    }
    low + times[low..high].partition_point(|other| *other < time)
}

fn most_values_per_row(rows: &Rows) -> f64 {
    const STRETCH_ROWS: usize = 1_024;

    let mut full_columns = 0;
    let mut counts = vec![0_usize; rows.len().div_ceil(STRETCH_ROWS)];
    for column in &rows.columns {
        if column.values.null_count() == 0 {
            full_columns += 1;
        } else {
            let count_value = |row: usize, _| counts[row / STRETCH_ROWS] += 1;
            column.values.visit(0..rows.len(), count_value);
        }
    }

    let most_values = counts.into_iter().max().unwrap_or(0);
    f64::from(full_columns) + most_values as f64 / rows.len().min(STRETCH_ROWS) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::Versions;
    use proptest::prelude::*;

    fn run(series: &[(SeriesId, usize)]) -> SortedRun {
        let ids = series
            .iter()
            .flat_map(|(id, count)| std::iter::repeat_n(*id, *count));
        let times = series.iter().flat_map(|(_, count)| 0..*count as i64);
        SortedRun::new(Rows {
            series: ids.collect(),
            times: times.map(|time| time * 10).collect(),
            versions: Versions::Uniform(Version(1)),
            columns: Vec::new(),
        })
        .expect("rows")
    }

    /// Stored offsets and a search of the rows give the same result.
    #[test]
    fn series_lookup_works_with_and_without_offsets() {
        for counts in [vec![(1, 1), (3, 2), (4, 1)], vec![(1, 20), (3, 9), (4, 70)]] {
            let run = run(&counts);
            assert_eq!(
                run.series_offsets.is_some(),
                counts[0].1 > MIN_ROWS_FOR_OFFSETS
            );
            let lookup = |selected: Option<&SeriesSet>| -> Vec<(SeriesId, Range<usize>)> {
                run.series_rows(selected)
                    .map(|span| (span.series, span.rows()))
                    .collect()
            };
            let all: Vec<_> = run.rows.by_series().collect();
            assert_eq!(lookup(None), all);
            let selected: SeriesSet = [0, 1, 2, 4, 9].into();
            assert_eq!(lookup(Some(&selected)), [all[0].clone(), all[2].clone()]);
            let inner_rows = 1..run.rows.len() - 1;
            let (actual, expected) = (
                run.by_series_in(inner_rows.clone()),
                run.rows.by_series_in(inner_rows),
            );
            assert!(actual.eq(expected));
        }
    }

    #[test]
    fn rows_are_split_at_time_range_bounds() {
        let run = run(&[(1, 10), (2, 20)]);
        let rows_in = |ranges: &[TimeSpan]| {
            let mut parts = Vec::new();
            for span in run.series_rows(None) {
                span.visit_time_ranges(&run.rows, ranges, &mut |part| parts.push(part));
            }
            parts
        };
        assert_eq!(rows_in(&[TimeSpan::ALL]), [0..10, 10..30]);
        assert_eq!(
            rows_in(&[(-5, -1), (0, 20), (41, 49), (85, 120), (300, 400)].map(TimeSpan::from)),
            [0..3, 9..10, 10..13, 19..23]
        );
        assert!(rows_in(&[]).is_empty());
    }

    proptest! {
        #[test]
        fn lower_bound_matches_binary_search(
            times in prop::collection::btree_set(prop_oneof![any::<i64>(), 0..300_i64], 0..200),
            probes in prop::collection::vec(prop_oneof![any::<i64>(), 0..300_i64], 1..20),
        ) {
            let times: Vec<i64> = times.into_iter().collect();
            for probe in probes.iter().chain(&times) {
                let expected = times.partition_point(|time| time < probe);
                prop_assert_eq!(lower_bound(&times, *probe), expected);
            }
        }
    }
}
