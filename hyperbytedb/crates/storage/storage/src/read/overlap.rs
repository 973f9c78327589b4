//! Finds the times in which sources overlap, so that their rows must be merged.

use std::sync::Arc;

use points::TimeSpan;

use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::rows::time_spans::join;
use crate::series::tag_index::SeriesSet;

/// The maximum number of windows. Beyond that, the closest ones are joined.
const MAX_WINDOWS: usize = 16;

/// A time range in which a point may be in several sources.
#[derive(Debug, Clone)]
pub struct Overlap {
    pub time: TimeSpan,
    /// Of the selected series, only these may have such points. `None` until the overlap is examined.
    pub series: Option<Arc<SeriesSet>>,
}

impl Overlap {
    /// The part within `time`, if there is one.
    #[must_use]
    pub fn within(&self, time: TimeSpan) -> Option<Self> {
        self.time.overlaps(time).then(|| Self {
            time: self.time.intersect(time),
            series: self.series.clone(),
        })
    }
}

/// The times in which sources overlap.
pub fn source_overlaps(
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    time: TimeSpan,
) -> Vec<TimeSpan> {
    let file_ranges = files.iter().map(|file| file.time_span());
    let run_ranges = runs.iter().flat_map(SortedRun::time_spans);
    let sources: Vec<TimeSpan> = file_ranges.chain(run_ranges).collect();
    clip_and_join(overlaps(&sources), time)
}

/// Clips the windows to `time`, then joins them into at most [`MAX_WINDOWS`] sorted, disjoint ranges.
pub fn clip_and_join(windows: impl IntoIterator<Item = TimeSpan>, time: TimeSpan) -> Vec<TimeSpan> {
    let clipped = windows
        .into_iter()
        .map(|window| window.intersect(time))
        .filter(|window| !window.is_empty());
    join(clipped.collect(), MAX_WINDOWS)
}

/// The time ranges that are covered by at least two sources.
fn overlaps(sources: &[TimeSpan]) -> Vec<TimeSpan> {
    let mut sorted = sources.to_vec();
    sorted.sort_unstable();
    let mut windows = Vec::new();
    let mut max_end = i64::MIN;
    for (index, TimeSpan { first, last }) in sorted.into_iter().enumerate() {
        if index > 0 && first <= max_end {
            windows.push(TimeSpan::new(first, last.min(max_end)));
        }
        max_end = if index == 0 { last } else { max_end.max(last) };
    }
    windows
}

/// Splits a range of time into slices of equal length; the last one may be shorter.
pub fn even_slices(time: TimeSpan, count: u64) -> Vec<TimeSpan> {
    let span = i128::from(time.last) - i128::from(time.first) + 1;
    let step = (span / i128::from(count.max(1))).max(1);
    let mut slices = Vec::new();
    let mut from = i128::from(time.first);
    while from <= i128::from(time.last) {
        let to = (from + step - 1).min(i128::from(time.last));
        slices.push(TimeSpan::new(from as i64, to as i64));
        from = to + 1;
    }
    slices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_time_ranges_are_reported_as_overlaps() {
        let span = TimeSpan::new;
        assert!(overlaps(&[span(0, 9), span(10, 19)]).is_empty());
        assert_eq!(overlaps(&[span(0, 10), span(10, 19)]), [span(10, 10)]);
        assert_eq!(
            overlaps(&[span(0, 100), span(20, 30), span(25, 40)]),
            [span(20, 30), span(25, 40)]
        );
    }
}
