//! Decides how the rows of a flush are split into files. Does no I/O.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use points::TimeSpan;

use crate::files::TimeSlot;

/// The approximate maximum number of files that a flush writes for the sparse partitions of one measurement. Years of
/// history would otherwise produce thousands of small files.
const MAX_SMALL_FILES: usize = 16;
/// A partition with at least this many rows gets a file of its own.
const MIN_ROWS_FOR_OWN_FILE: usize = 8192;

/// The rules for splitting a measurement by time, in nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SplitRules {
    pub partition_ns: i64,
    /// The maximum time span of one file.
    pub max_span_ns: i64,
    /// Partitions in this time range get their own files, since they are still receiving points.
    pub active_range: TimeSpan,
}

impl SplitRules {
    /// Groups consecutive partitions into one range per file. `partitions` maps each partition to its row count. Uses
    /// the narrowest ranges that keep the number of small files within its limit.
    pub fn group_partitions(&self, partitions: &BTreeMap<i64, usize>) -> Vec<RangeInclusive<i64>> {
        let slot_at = |partition: i64, level: u32| {
            let time = partition.saturating_mul(self.partition_ns);
            let length = TimeSlot { level, index: 0 }.length(self.partition_ns);
            TimeSlot {
                level,
                index: time.div_euclid(length),
            }
        };

        let needs_own_file = |partition: i64, rows: usize| {
            let start = partition.saturating_mul(self.partition_ns);
            let end = start.saturating_add(self.partition_ns);
            let is_active = end > self.active_range.first && start <= self.active_range.last;
            rows >= MIN_ROWS_FOR_OWN_FILE || is_active
        };

        let group_at_level = |level: u32| {
            let mut small_files = 0;
            let mut files: Vec<RangeInclusive<i64>> = Vec::new();
            let mut slot = None;
            for (partition, rows) in partitions {
                let shared_slot =
                    (!needs_own_file(*partition, *rows)).then(|| slot_at(*partition, level));
                match files.last_mut() {
                    Some(last) if shared_slot.is_some() && shared_slot == slot => {
                        *last = *last.start()..=*partition;
                    }
                    _ => {
                        small_files += usize::from(shared_slot.is_some());
                        files.push(*partition..=*partition);
                    }
                }
                slot = shared_slot;
            }
            (files, small_files)
        };

        let mut widest = TimeSlot { level: 0, index: 0 };
        loop {
            let (files, small_files) = group_at_level(widest.level);
            let wider = widest.wider();
            let wider = wider.filter(|slot| slot.length(self.partition_ns) <= self.max_span_ns);
            match wider {
                Some(wider) if small_files > MAX_SMALL_FILES => widest = wider,
                _ => return files,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(
        partitions: impl IntoIterator<Item = (i64, usize)>,
        max_span_ns: i64,
    ) -> Vec<(i64, i64)> {
        let rules = SplitRules {
            partition_ns: 100,
            max_span_ns,
            active_range: TimeSpan::new(2_000_000, 2_000_200),
        };
        let files = rules.group_partitions(&partitions.into_iter().collect());
        let files = files.into_iter();
        files.map(|file| (*file.start(), *file.end())).collect()
    }

    #[test]
    fn few_partitions_get_one_file_each() {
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
