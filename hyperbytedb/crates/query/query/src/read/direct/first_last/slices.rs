//! Cuts the merge windows of a view into slices that grow away from one end of the series.
//!
//! Rows that need a merge have no positions, so a search reads a slice at once. With a small slice at its end, it merges
//! about as many rows as it needs, and not all those of a repeated import.

use storage::{ReadView, SortedRun, TimeSpan};

use crate::scan::SeriesEnd;

/// The approximate number of rows in the nearest slice.
const FIRST_SLICE_ROWS: u64 = 1_000;
/// Each slice looks up every series and decodes its pages again, so it needs this many rows of each to be worth that.
const MIN_SERIES_ROWS: u64 = 32;
/// Each further slice has this many times the rows of all nearer ones.
const GROWTH_FACTOR: u64 = 3;
/// Only so many of the view's own slices are examined. A search that gets further gains little from a cut.
const MAX_EXAMINED_SLICES: usize = 32;

/// One of the view's own slices, with estimates of what it has.
struct WholeSlice {
    time: TimeSpan,
    rows: u64,
    series: u64,
}

/// Disjoint slices that together are [`ReadView::merge_slices`], the nearest to `end` first.
pub fn growing_slices(view: &ReadView, end: SeriesEnd) -> Vec<TimeSpan> {
    let mut whole_slices = view.merge_slices();
    if whole_slices.is_empty() {
        return whole_slices;
    }
    if end == SeriesEnd::Last {
        whole_slices.reverse();
    }

    let further = whole_slices.split_off(whole_slices.len().min(MAX_EXAMINED_SLICES));
    let series_count = view.series().len();
    let nearest = whole_slices.into_iter().map(|time| WholeSlice {
        time,
        rows: view.prorate_slice_rows(time),
        series: series_count.min(count_source_series(view, time)),
    });

    let mut slices = cut_slices(nearest, end);
    slices.extend(further);
    slices
}

/// The most series that one source within `time` may have. The table may have many more that have ended.
fn count_source_series(view: &ReadView, time: TimeSpan) -> u64 {
    let in_files = view
        .files
        .iter()
        .filter(|file| file.time_span().overlaps(time))
        .map(|file| file.series);
    let in_runs = view
        .runs
        .iter()
        .filter(|run| run.overlaps(time))
        .map(SortedRun::max_series_count);
    in_files.chain(in_runs).max().unwrap_or(0)
}

/// Cuts slices, of which the nearest to `end` comes first.
fn cut_slices(whole_slices: impl IntoIterator<Item = WholeSlice>, end: SeriesEnd) -> Vec<TimeSpan> {
    let mut slices = Vec::new();
    let mut nearer_rows = 0;
    for whole in whole_slices {
        let min_rows = FIRST_SLICE_ROWS.max(whole.series * MIN_SERIES_ROWS);
        let mut rest = whole.time;
        let mut rest_rows = whole.rows;
        loop {
            let rows = min_rows.max(nearer_rows * GROWTH_FACTOR);
            // A cut that leaves less than it takes would save little.
            if rest_rows <= 2 * rows || rest.first == rest.last {
                break;
            }

            let (near, far) = split_slice(rest, rows as f64 / rest_rows as f64, end);
            slices.push(near);
            nearer_rows += rows;
            rest = far;
            rest_rows -= rows;
        }

        slices.push(rest);
        nearer_rows += rest_rows;
    }
    slices
}

/// Splits a slice of at least two times into a `share` at `end`, of at most a half, and the rest.
fn split_slice(slice: TimeSpan, share: f64, end: SeriesEnd) -> (TimeSpan, TimeSpan) {
    let TimeSpan { first, last } = slice;
    let length = (last.abs_diff(first) as f64 * share) as u64;
    match end {
        SeriesEnd::First => {
            let cut = first.saturating_add_unsigned(length);
            (TimeSpan::new(first, cut), TimeSpan::new(cut + 1, last))
        }
        SeriesEnd::Last => {
            let cut = last.saturating_sub_unsigned(length);
            (TimeSpan::new(cut, last), TimeSpan::new(first, cut - 1))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whole_slice(time: TimeSpan, rows: u64, series: u64) -> WholeSlice {
        WholeSlice { time, rows, series }
    }

    #[test]
    fn slice_of_short_series_is_not_cut() {
        let time = TimeSpan::new(0, 999_999);

        let slices = cut_slices([whole_slice(time, 500_000, 10_000)], SeriesEnd::Last);

        assert_eq!(slices, [time]);
    }

    #[test]
    fn slices_of_any_length_are_cut_without_gaps_or_overlaps() {
        let wholes = [(5, 5), (5, 6), (-3, 4), (0, 999_999), (i64::MIN, i64::MAX)];
        for whole in wholes.map(TimeSpan::from) {
            for end in [SeriesEnd::First, SeriesEnd::Last] {
                let mut slices = cut_slices([whole_slice(whole, 500_000, 1)], end);
                if end == SeriesEnd::Last {
                    slices.reverse();
                }

                assert!(slices.len() <= 6, "{slices:?}");
                assert!(slices.iter().all(|slice| !slice.is_empty()), "{slices:?}");
                assert!(
                    slices.is_sorted_by(|a, b| a.last + 1 == b.first),
                    "{slices:?}"
                );
                assert_eq!(slices.into_iter().reduce(TimeSpan::hull), Some(whole));
            }
        }
    }

    #[test]
    fn growth_goes_on_across_slices_and_leaves_small_ones_whole() {
        let wholes = [(0, 1_499), (2_000, 9_999), (10_000, 99_999)].map(|(first, last)| {
            whole_slice(TimeSpan::new(first, last), last.abs_diff(first) + 1, 1)
        });

        let slices = cut_slices(wholes, SeriesEnd::First);

        let starts: Vec<i64> = slices.iter().map(|slice| slice.first).collect();
        assert_eq!(starts, [0, 2_000, 10_000, 38_500]);
    }
}
