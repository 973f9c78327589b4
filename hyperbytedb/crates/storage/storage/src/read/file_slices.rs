//! Divides a range of rows into slices with few files. Does no I/O.
//!
//! Files are verified before their first row is sent to a peer, and evicted ones are downloaded for that. The peer would
//! not wait for all the files of a long range. An export reads all its files for each batch of series, so it would
//! download them again and again unless they fit into the cache.

use std::sync::Arc;

use points::TimeSpan;
use points::calendar::DAY_NS;

use crate::files::FileHandle;

/// The limits for the files that begin in one slice. Those of a single day may exceed them.
const SLICE_MAX_FILES: usize = 8;
const SLICE_MAX_BYTES: u64 = 4 << 20;

/// As [`split_into_slices`], for those of a table's files that overlap `range`.
pub(crate) fn slices_of(files: &[Arc<FileHandle>], range: TimeSpan) -> Vec<TimeSpan> {
    let starts_and_sizes = files
        .iter()
        .filter(|file| file.time_span().overlaps(range))
        .map(|file| (file.min_time, file.bytes))
        .collect();
    split_into_slices(range, starts_and_sizes)
}

/// Cuts `range` at the starts of days. `files` holds the first time and the size of each file that overlaps it.
#[must_use]
pub fn split_into_slices(range: TimeSpan, mut files: Vec<(i64, u64)>) -> Vec<TimeSpan> {
    let day = |time: i64| time.max(range.first).div_euclid(DAY_NS);
    files.sort_unstable();

    let mut slices = Vec::new();
    let mut first = range.first;
    let mut file_count = 0;
    let mut bytes = 0;
    for day_files in files.chunk_by(|a, b| day(a.0) == day(b.0)) {
        let day_bytes: u64 = day_files.iter().map(|(_, bytes)| bytes).sum();
        let fits =
            file_count + day_files.len() <= SLICE_MAX_FILES && bytes + day_bytes <= SLICE_MAX_BYTES;
        if file_count > 0 && !fits {
            let day_start = day(day_files[0].0) * DAY_NS;
            slices.push(TimeSpan::new(first, day_start - 1));
            first = day_start;
            file_count = 0;
            bytes = 0;
        }

        file_count += day_files.len();
        bytes += day_bytes;
    }

    slices.push(TimeSpan::new(first, range.last));
    slices
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn slices_cover_their_range_once_and_exceed_the_limits_only_for_one_day(
            first in prop_oneof![Just(i64::MIN), -9 * DAY_NS..0],
            files in prop::collection::vec((-9 * DAY_NS..9 * DAY_NS, (0..24_u32).prop_map(|bits| 1_u64 << bits)), 0..40),
        ) {
            let slices = split_into_slices(TimeSpan::new(first, i64::MAX), files.clone());
            prop_assert_eq!(slices[0].first, first);
            prop_assert_eq!(slices[slices.len() - 1].last, i64::MAX);
            prop_assert!(slices.windows(2).all(|pair| pair[0].last + 1 == pair[1].first));

            for slice in slices {
                let (days, sizes): (Vec<i64>, Vec<u64>) = files
                    .iter()
                    .filter(|(time, _)| slice.contains(*time))
                    .map(|(time, bytes)| (time.div_euclid(DAY_NS), *bytes))
                    .unzip();
                let fits = sizes.len() <= SLICE_MAX_FILES && sizes.iter().sum::<u64>() <= SLICE_MAX_BYTES;
                prop_assert!(!slice.is_empty());
                prop_assert!(fits || days.iter().all(|day| *day == days[0]));
            }
        }
    }
}
