//! Finds the times in which sources overlap, so that their rows must be merged.

use std::sync::Arc;

use points::TimeSpan;

use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::table::tombstone::ResolvedTombstone;

/// The maximum number of windows. Beyond that, the closest ones are joined.
const MAX_WINDOWS: usize = 16;

/// The times in which sources overlap.
pub fn source_overlaps(
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    time: TimeSpan,
) -> Vec<TimeSpan> {
    let file_ranges = files.iter().map(|file| file.time_span());
    let run_ranges = runs.iter().map(|run| run.time_span());
    let sources: Vec<TimeSpan> = file_ranges.chain(run_ranges).collect();
    clip_and_join(overlaps(&sources), time)
}

/// The time ranges in which a tombstone applies to a source, joined with `extra_windows`.
pub fn merge_windows<'a>(
    tombstones: impl Iterator<Item = &'a ResolvedTombstone>,
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    extra_windows: impl Iterator<Item = TimeSpan>,
    time: TimeSpan,
) -> Vec<TimeSpan> {
    let mut windows: Vec<TimeSpan> = extra_windows.collect();
    for resolved in tombstones {
        // Readers skip the whole column of a field that was dropped after the file was written, so it needs no merge.
        let drops_whole_column = |file: &FileHandle| {
            resolved.definition.fields().is_some()
                && resolved.definition.hides_versions(file.versions())
        };
        let file_ranges = files.iter();
        let file_ranges =
            file_ranges.filter(|file| resolved.applies_to_file(file) && !drops_whole_column(file));
        let file_ranges = file_ranges.map(|file| file.time_span());
        let run_ranges = runs.iter().filter(|run| resolved.applies_to_run(run));
        let run_ranges = run_ranges.map(|run| run.time_span());
        let tombstone = &resolved.definition.tombstone;
        for source in file_ranges.chain(run_ranges) {
            windows.push(tombstone.time_span().intersect(source));
        }
    }
    clip_and_join(windows, time)
}

/// Clips the windows to `time`, then joins them.
fn clip_and_join(windows: Vec<TimeSpan>, time: TimeSpan) -> Vec<TimeSpan> {
    let clipped = windows
        .into_iter()
        .map(|window| window.intersect(time))
        .filter(|window| !window.is_empty());
    join(clipped.collect())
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

/// Joins windows into at most [`MAX_WINDOWS`] sorted, disjoint ranges.
fn join(mut windows: Vec<TimeSpan>) -> Vec<TimeSpan> {
    windows.sort_unstable();
    let mut joined: Vec<TimeSpan> = Vec::new();
    for window in windows {
        match joined.last_mut() {
            Some(previous) if window.first <= previous.last.saturating_add(1) => {
                previous.last = previous.last.max(window.last);
            }
            _ => joined.push(window),
        }
    }
    if joined.len() <= MAX_WINDOWS {
        return joined;
    }

    // The windows after the widest gaps begin the results. Of equal gaps, the later ones stay.
    let mut starts: Vec<usize> = (1..joined.len()).collect();
    starts.sort_by_key(|index| joined[*index].first.abs_diff(joined[index - 1].last));
    let mut starts = starts.split_off(joined.len() - MAX_WINDOWS);
    starts.extend([0, joined.len()]);
    starts.sort_unstable();

    let cover = |pair: &[usize]| TimeSpan::new(joined[pair[0]].first, joined[pair[1] - 1].last);
    starts.windows(2).map(cover).collect()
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

    #[test]
    fn excess_windows_are_joined_without_losing_coverage() {
        let windows: Vec<TimeSpan> = (0..100)
            .map(|i| TimeSpan::new(i * 10, i * 10 + i % 3))
            .collect();
        let joined = join(windows.clone());
        assert!(joined.len() <= MAX_WINDOWS);
        for window in windows {
            assert!(joined.iter().any(|span| span.covers(window)));
        }
    }
}
