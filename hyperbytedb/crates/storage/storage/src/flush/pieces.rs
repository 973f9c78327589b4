//! Cuts the rows of a flush into pieces whose texts can be merged at once. Does no I/O.

use std::ops::Range;

use points::TimeSpan;

use crate::memtable::run::SortedRun;
use crate::rows::push_range;
use crate::series::SeriesId;
use crate::series::tag_index::SeriesSet;

/// The rows that each run has of some series and times.
pub(super) type Piece = Vec<Vec<Range<usize>>>;

/// The rows of `series` within `time`, in the order of `series` and then of time. Only a piece with a single point may
/// have more than `max_text_bytes`.
pub(super) fn cut(
    runs: &[SortedRun],
    series: &[SeriesId],
    time: TimeSpan,
    max_text_bytes: usize,
) -> Vec<Piece> {
    let piece = select(runs, series, time);
    let is_one_point = series.len() == 1 && time.first == time.last;
    if is_one_point || fits(runs, &piece, max_text_bytes) {
        return vec![piece];
    }

    let halves = if series.len() > 1 {
        let (first, second) = series.split_at(series.len() / 2);
        [(first, time), (second, time)]
    } else {
        let middle = time
            .first
            .saturating_add_unsigned(time.last.abs_diff(time.first) / 2);
        [
            (series, TimeSpan::new(time.first, middle)),
            (series, TimeSpan::new(middle + 1, time.last)),
        ]
    };
    halves
        .into_iter()
        .flat_map(|(series, time)| cut(runs, series, time, max_text_bytes))
        .collect()
}

pub(super) fn text_bytes(runs: &[SortedRun]) -> usize {
    runs.iter().map(|run| run.text_bytes).sum()
}

fn select(runs: &[SortedRun], series: &[SeriesId], time: TimeSpan) -> Piece {
    let series: SeriesSet = series.iter().copied().collect();
    let select_in_run = |run: &SortedRun| {
        let mut ranges = Vec::new();
        for rows in run.series_rows(Some(&series)) {
            rows.visit_time_ranges(&run.rows, &[time], &mut |range| {
                push_range(&mut ranges, range);
            });
        }
        ranges
    };
    runs.iter().map(select_in_run).collect()
}

fn fits(runs: &[SortedRun], piece: &Piece, max_text_bytes: usize) -> bool {
    // Nearly all flushes end here, and need not look at each range of each column.
    if text_bytes(runs) <= max_text_bytes {
        return true;
    }

    let bytes: usize = runs
        .iter()
        .zip(piece)
        .flat_map(|(run, ranges)| ranges.iter().map(|rows| run.rows.text_bytes(rows.clone())))
        .sum();
    bytes <= max_text_bytes
}
