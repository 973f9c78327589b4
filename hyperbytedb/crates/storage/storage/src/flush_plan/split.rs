//! Decides how the rows of a flush are split into files. Does no I/O.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use points::TimeSpan;

use crate::files::TimeSlot;

/// The approximate maximum number of files that a flush writes for the sparse partitions of one measurement. Years of
/// history would otherwise produce thousands of small files.
const MAX_SMALL_FILES: usize = 16;
/// The same for a stretch of them that overlaps no file, as when a history arrives. Scattered corrections do overlap
/// files, and must not become one that overlaps years.
const MAX_STRETCH_FILES: usize = 2;
/// A partition with at least this many rows gets a file of its own.
const MIN_ROWS_FOR_OWN_FILE: usize = 8192;

/// The rules for splitting a measurement by time, in nanoseconds.
#[derive(Debug, Clone)]
pub(crate) struct SplitRules {
    pub partition_ns: i64,
    /// The maximum time span of one file.
    pub max_span_ns: i64,
    /// Partitions in this time range get their own files, since they are still receiving points.
    pub active_range: TimeSpan,
    /// The time spans of the measurement's files.
    pub existing_files: Vec<TimeSpan>,
}

/// The rows that a flush has in one partition.
#[derive(Debug, Clone, Copy)]
struct Partition {
    index: i64,
    rows: usize,
    /// The times of its first and its last row.
    time: TimeSpan,
}

impl SplitRules {
    /// Groups the partitions of rows with these times into one range per file. Uses the narrowest ranges that keep the
    /// number of small files within its limits.
    pub fn group_partitions(&self, times: impl Iterator<Item = i64>) -> Vec<RangeInclusive<i64>> {
        let partitions = self.count_rows(times);
        let level = self.narrowest_level(&partitions, MAX_SMALL_FILES);

        let mut files = Vec::new();
        let mut others = Vec::new();
        for stretch in partitions.chunk_by(|one, next| self.are_in_one_stretch(one, next)) {
            let stretch_level = self.narrowest_level(stretch, MAX_STRETCH_FILES);
            if stretch_level > level {
                files.extend(self.files_at(&others, level).map(index_range));
                files.extend(self.files_at(stretch, stretch_level).map(index_range));
                others.clear();
            } else {
                others.extend_from_slice(stretch);
            }
        }
        files.extend(self.files_at(&others, level).map(index_range));
        files
    }

    fn count_rows(&self, times: impl Iterator<Item = i64>) -> Vec<Partition> {
        let mut partitions = BTreeMap::new();
        for time in times {
            let index = time.div_euclid(self.partition_ns);
            let time = TimeSpan::new(time, time);
            let partition = partitions.entry(index).or_insert(Partition {
                index,
                rows: 0,
                time,
            });
            partition.rows += 1;
            partition.time = partition.time.hull(time);
        }
        partitions.into_values().collect()
    }

    fn needs_own_file(&self, partition: &Partition) -> bool {
        let start = partition.index.saturating_mul(self.partition_ns);
        let end = start.saturating_add(self.partition_ns);
        let is_active = end > self.active_range.first && start <= self.active_range.last;
        partition.rows >= MIN_ROWS_FOR_OWN_FILE || is_active
    }

    fn are_in_one_stretch(&self, one: &Partition, next: &Partition) -> bool {
        let time = one.time.hull(next.time);
        !self.needs_own_file(one)
            && !self.needs_own_file(next)
            && !time.overlaps(self.active_range)
            && !self.existing_files.iter().any(|file| file.overlaps(time))
    }

    /// The partitions of each file, if the small ones in a slot of this level share one.
    fn files_at<'a>(
        &self,
        partitions: &'a [Partition],
        level: u32,
    ) -> impl Iterator<Item = &'a [Partition]> {
        let length = TimeSlot { level, index: 0 }.length(self.partition_ns);
        partitions.chunk_by(move |one, next| {
            !self.needs_own_file(one)
                && !self.needs_own_file(next)
                && one.time.first.div_euclid(length) == next.time.first.div_euclid(length)
        })
    }

    /// The lowest level of slots that gives at most so many small files, or else the highest that is allowed.
    fn narrowest_level(&self, partitions: &[Partition], max_small_files: usize) -> u32 {
        let small_files = |slot: TimeSlot| {
            self.files_at(partitions, slot.level)
                .filter(|file| !self.needs_own_file(&file[0]))
                .count()
        };

        let mut slot = TimeSlot { level: 0, index: 0 };
        while let Some(wider) = slot.wider()
            && wider.length(self.partition_ns) <= self.max_span_ns
            && small_files(slot) > max_small_files
        {
            slot = wider;
        }
        slot.level
    }
}

fn index_range(file: &[Partition]) -> RangeInclusive<i64> {
    file[0].index..=file[file.len() - 1].index
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits corrections, all of which overlap a file.
    fn split(
        partitions: impl IntoIterator<Item = (i64, usize)>,
        max_span_ns: i64,
    ) -> Vec<(i64, i64)> {
        split_beside(&[TimeSpan::ALL], partitions, max_span_ns)
    }

    fn split_beside(
        existing_files: &[TimeSpan],
        partitions: impl IntoIterator<Item = (i64, usize)>,
        max_span_ns: i64,
    ) -> Vec<(i64, i64)> {
        let rules = SplitRules {
            partition_ns: 100,
            max_span_ns,
            active_range: TimeSpan::new(2_000_000, 2_000_200),
            existing_files: existing_files.to_vec(),
        };
        let times = partitions
            .into_iter()
            .flat_map(|(index, rows)| std::iter::repeat_n(index * 100 + 50, rows));
        rules
            .group_partitions(times)
            .into_iter()
            .map(RangeInclusive::into_inner)
            .collect()
    }

    #[test]
    fn stretch_of_old_small_partitions_gets_at_most_two_files() {
        for first in -70..70 {
            for last in first..first + 100 {
                // The previous flush has ended within the first partition.
                let earlier = TimeSpan::new(i64::MIN, first * 100 + 49);
                let files = split_beside(&[earlier], (first..=last).map(|day| (day, 1)), i64::MAX);

                assert!(files.len() <= 2, "{files:?}");
                assert!(
                    files.iter().all(|(from, to)| (*from < 0) == (*to < 0)),
                    "{files:?}"
                );
                assert!(
                    files
                        .into_iter()
                        .flat_map(|(from, to)| from..=to)
                        .eq(first..=last)
                );
            }
        }
    }

    #[test]
    fn stretch_ends_at_a_file_at_a_large_partition_and_at_the_longest_span() {
        let days = |days: &[i64]| days.iter().map(|day| (*day, 1)).collect::<Vec<_>>();
        let existing = [TimeSpan::new(300, 399), TimeSpan::new(1000, 90_000)];
        assert_eq!(
            split_beside(&existing, days(&[0, 1, 2, 4, 5, 6, 20, 21, 800]), i64::MAX),
            [(0, 2), (4, 6), (20, 20), (21, 21), (800, 800)]
        );

        let with_large = (0..7).map(|day| (day, if day == 3 { MIN_ROWS_FOR_OWN_FILE } else { 1 }));
        assert_eq!(
            split_beside(&[], with_large, i64::MAX),
            [(0, 2), (3, 3), (4, 6)]
        );
        assert_eq!(split_beside(&[], days(&[0, 1, 2]), 700).len(), 3);
    }

    #[test]
    fn few_corrected_partitions_get_one_file_each() {
        let days = (0..16).map(|day| (day * 3, 1));
        assert_eq!(split(days, i64::MAX).len(), 16);
    }

    #[test]
    fn many_small_partitions_share_files() {
        let files = split((0..15_000).map(|day| (day, 1)), i64::MAX);
        assert_eq!(
            files,
            [(0, 4095), (4096, 8191), (8192, 12_287), (12_288, 14_999)]
        );
        // The maximum span of the policy limits the width of files.
        let files = split((0..15_000).map(|day| (day, 1)), 51_200);
        assert_eq!(files.len(), 30);
    }

    #[test]
    fn large_or_active_partitions_get_their_own_files() {
        let rows = |day| match day {
            100 => MIN_ROWS_FOR_OWN_FILE,
            _ => 1,
        };
        let files = split((0..400).map(|day| (day, rows(day))), i64::MAX);
        let expected = [(64, 99), (100, 100), (101, 127)];
        assert!(
            files.windows(3).any(|window| window == expected),
            "{files:?}"
        );
        let files = split((19_900..20_100).map(|day| (day, 1)), i64::MAX);
        let single_days = files.iter().filter(|(from, to)| from == to);
        let single_days: Vec<i64> = single_days.map(|(day, _)| *day).collect();
        assert_eq!(single_days, [20_000, 20_001, 20_002]);
        assert!(files.len() <= 3 + MAX_SMALL_FILES, "{files:?}");
    }
}
