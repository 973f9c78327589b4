//! Finds the times in which sources overlap, so that their rows must be merged.

use std::sync::Arc;

use crate::files::FileHandle;
use crate::memtable::run::SortedRun;
use crate::table::tombstone::ResolvedTombstone;

/// The maximum number of windows; further ones are joined.
const WINDOWS_MAX: usize = 16;

/// The times in which sources overlap.
pub fn overlaps_of(
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    time: (i64, i64),
) -> Vec<(i64, i64)> {
    let of_files = files.iter().map(|file| (file.min_time, file.max_time));
    let of_runs = runs.iter().map(|run| (run.min_time, run.max_time));
    let sources: Vec<(i64, i64)> = of_files.chain(of_runs).collect();
    within(overlaps(&sources), time)
}

/// The times in which a tombstone applies to a source, together with the `further` ones.
pub fn windows_of<'a>(
    stones: impl Iterator<Item = &'a ResolvedTombstone>,
    files: &[Arc<FileHandle>],
    runs: &[SortedRun],
    further: impl Iterator<Item = (i64, i64)>,
    time: (i64, i64),
) -> Vec<(i64, i64)> {
    let mut windows: Vec<(i64, i64)> = further.collect();
    for held in stones {
        // Readers leave out columns of fields that were dropped after everything in a file.
        let is_whole = |file: &FileHandle| {
            held.stone.fields().is_some() && held.stone.hides_versions(file.versions())
        };
        let of_files = files.iter();
        let of_files = of_files.filter(|file| held.concerns_file(file) && !is_whole(file));
        let of_files = of_files.map(|file| (file.min_time, file.max_time));
        let of_runs = runs.iter().filter(|run| held.concerns_run(run));
        let of_runs = of_runs.map(|run| (run.min_time, run.max_time));
        let stone = &held.stone.tombstone;
        for (min, max) in of_files.chain(of_runs) {
            windows.push((stone.min_time.max(min), stone.max_time.min(max)));
        }
    }
    within(windows, time)
}

/// The parts of windows within a range of time, joined.
fn within(windows: Vec<(i64, i64)>, time: (i64, i64)) -> Vec<(i64, i64)> {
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
    let mut reach = i64::MIN;
    for (at, (min, max)) in sorted.into_iter().enumerate() {
        if at > 0 && min <= reach {
            windows.push((min, max.min(reach)));
        }
        reach = if at == 0 { max } else { reach.max(max) };
    }
    windows
}

/// Sorted and disjoint ranges, at most [`WINDOWS_MAX`] of them.
fn join(mut windows: Vec<(i64, i64)>) -> Vec<(i64, i64)> {
    windows.sort_unstable();
    let mut joined: Vec<(i64, i64)> = Vec::new();
    for (from, to) in windows {
        match joined.last_mut() {
            Some(last) if from <= last.1.saturating_add(1) => last.1 = last.1.max(to),
            _ => joined.push((from, to)),
        }
    }
    while joined.len() > WINDOWS_MAX {
        let gap = |at: usize| i128::from(joined[at + 1].0) - i128::from(joined[at].1);
        let nearest = (0..joined.len() - 1).min_by_key(|at| gap(*at)).unwrap_or(0);
        joined[nearest].1 = joined[nearest + 1].1;
        joined.remove(nearest + 1);
    }
    joined
}

/// Splits a range of time into slices of equal length; the last one may be shorter.
pub fn even_slices((low, high): (i64, i64), pieces: u64) -> Vec<(i64, i64)> {
    let span = i128::from(high) - i128::from(low) + 1;
    let step = (span / i128::from(pieces.max(1))).max(1);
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
    fn only_the_times_that_two_sources_share_are_windows() {
        assert!(overlaps(&[(0, 9), (10, 19)]).is_empty());
        assert_eq!(overlaps(&[(0, 10), (10, 19)]), [(10, 10)]);
        assert_eq!(
            overlaps(&[(0, 100), (20, 30), (25, 40)]),
            [(20, 30), (25, 40)]
        );
    }

    #[test]
    fn many_windows_become_few_and_lose_nothing() {
        let windows: Vec<(i64, i64)> = (0..100).map(|i| (i * 10, i * 10 + i % 3)).collect();
        let joined = join(windows.clone());
        assert!(joined.len() <= WINDOWS_MAX);
        for (from, to) in windows {
            assert!(joined.iter().any(|(a, b)| *a <= from && to <= *b));
        }
    }
}
