//! Finds the times in which sources overlap, so that their rows must be merged.

use std::sync::Arc;

use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::table::tombstone::ResolvedTombstone;

/// The maximum number of windows; further ones are joined.
const MAX_WINDOWS: usize = 16;

/// The times in which sources overlap.
pub fn source_overlaps(
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    time: (i64, i64),
) -> Vec<(i64, i64)> {
    let file_ranges = files.iter().map(|file| (file.min_time, file.max_time));
    let run_ranges = runs.iter().map(|run| (run.min_time, run.max_time));
    let sources: Vec<(i64, i64)> = file_ranges.chain(run_ranges).collect();
    clip_and_join(overlaps(&sources), time)
}

/// The time ranges in which a tombstone applies to a source, joined with `extra_windows`.
pub fn merge_windows<'a>(
    tombstones: impl Iterator<Item = &'a ResolvedTombstone>,
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    extra_windows: impl Iterator<Item = (i64, i64)>,
    time: (i64, i64),
) -> Vec<(i64, i64)> {
    let mut windows: Vec<(i64, i64)> = extra_windows.collect();
    for resolved in tombstones {
        // Readers skip the whole column of a field that was dropped after the file was written, so it needs no merge.
        let drops_whole_column = |file: &FileHandle| {
            resolved.definition.fields().is_some()
                && resolved.definition.hides_versions(file.versions())
        };
        let file_ranges = files.iter();
        let file_ranges =
            file_ranges.filter(|file| resolved.applies_to_file(file) && !drops_whole_column(file));
        let file_ranges = file_ranges.map(|file| (file.min_time, file.max_time));
        let run_ranges = runs.iter().filter(|run| resolved.applies_to_run(run));
        let run_ranges = run_ranges.map(|run| (run.min_time, run.max_time));
        let tombstone = &resolved.definition.tombstone;
        for (min, max) in file_ranges.chain(run_ranges) {
            windows.push((tombstone.min_time.max(min), tombstone.max_time.min(max)));
        }
    }
    clip_and_join(windows, time)
}

/// The parts of windows within a range of time, joined.
fn clip_and_join(windows: Vec<(i64, i64)>, time: (i64, i64)) -> Vec<(i64, i64)> {
    let clipped = windows
        .into_iter()
        .map(|(from, to)| (from.max(time.0), to.min(time.1)))
        .filter(|(from, to)| from <= to);
    join(clipped.collect())
}

/// The times that at least two of the ranges contain.
fn overlaps(sources: &[(i64, i64)]) -> Vec<(i64, i64)> {
    let mut sorted = sources.to_vec();
    sorted.sort_unstable();
    let mut windows = Vec::new();
    let mut max_end = i64::MIN;
    for (index, (min, max)) in sorted.into_iter().enumerate() {
        if index > 0 && min <= max_end {
            windows.push((min, max.min(max_end)));
        }
        max_end = if index == 0 { max } else { max_end.max(max) };
    }
    windows
}

/// Joins windows into at most [`MAX_WINDOWS`] sorted, disjoint ranges.
fn join(mut windows: Vec<(i64, i64)>) -> Vec<(i64, i64)> {
    windows.sort_unstable();
    let mut joined: Vec<(i64, i64)> = Vec::new();
    for (from, to) in windows {
        match joined.last_mut() {
            Some(last) if from <= last.1.saturating_add(1) => last.1 = last.1.max(to),
            _ => joined.push((from, to)),
        }
    }
    while joined.len() > MAX_WINDOWS {
        let gap = |index: usize| i128::from(joined[index + 1].0) - i128::from(joined[index].1);
        let nearest = (0..joined.len() - 1)
            .min_by_key(|index| gap(*index))
            .unwrap_or(0);
        joined[nearest].1 = joined[nearest + 1].1;
        joined.remove(nearest + 1);
    }
    joined
}

/// Splits a range of time into slices of equal length; the last one may be shorter.
pub fn even_slices((low, high): (i64, i64), count: u64) -> Vec<(i64, i64)> {
    let span = i128::from(high) - i128::from(low) + 1;
    let step = (span / i128::from(count.max(1))).max(1);
    let mut slices = Vec::new();
    let mut from = i128::from(low);
    while from <= i128::from(high) {
        let to = (from + step - 1).min(i128::from(high));
        slices.push((from as i64, to as i64));
        from = to + 1;
    }
    slices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlaps_cover_only_shared_time_ranges() {
        assert!(overlaps(&[(0, 9), (10, 19)]).is_empty());
        assert_eq!(overlaps(&[(0, 10), (10, 19)]), [(10, 10)]);
        assert_eq!(
            overlaps(&[(0, 100), (20, 30), (25, 40)]),
            [(20, 30), (25, 40)]
        );
    }

    #[test]
    fn excess_windows_are_joined_without_losing_coverage() {
        let windows: Vec<(i64, i64)> = (0..100).map(|i| (i * 10, i * 10 + i % 3)).collect();
        let joined = join(windows.clone());
        assert!(joined.len() <= MAX_WINDOWS);
        for (from, to) in windows {
            assert!(joined.iter().any(|(a, b)| *a <= from && to <= *b));
        }
    }
}
