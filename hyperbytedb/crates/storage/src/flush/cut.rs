//! Decides how the rows of a flush are split into files. Pure.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::files::Slot;

/// The approximate maximum number of files that a flush writes for partitions with few rows of one measurement. The
/// history of many years is spread over thousands of partitions.
const SMALL_MAX: usize = 16;
/// A partition with at least this many rows gets a file of its own.
const ROWS_OF_OWN: usize = 8192;

/// The rules for splitting a measurement by time, in nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cut {
    pub partition_ns: i64,
    /// The maximum length of one file.
    pub span_max_ns: i64,
    /// Partitions within these times get files of their own, since more points will come.
    pub present: (i64, i64),
}

impl Cut {
    /// Groups consecutive partitions, given with their row counts, into one file each. The groups are as narrow as the
    /// number of files allows.
    pub fn files(&self, partitions: &BTreeMap<i64, usize>) -> Vec<RangeInclusive<i64>> {
        let at = |partition: i64, level: u32| {
            let time = partition.saturating_mul(self.partition_ns);
            let length = Slot { level, index: 0 }.length(self.partition_ns);
            Slot {
                level,
                index: time.div_euclid(length),
            }
        };
        let is_own = |partition: i64, rows: usize| {
            let start = partition.saturating_mul(self.partition_ns);
            let end = start.saturating_add(self.partition_ns);
            let is_present = end > self.present.0 && start <= self.present.1;
            rows >= ROWS_OF_OWN || is_present
        };
        let cut = |level: u32| {
            let mut small = 0;
            let mut files: Vec<RangeInclusive<i64>> = Vec::new();
            let mut slot = None;
            for (partition, rows) in partitions {
                let own = (!is_own(*partition, *rows)).then(|| at(*partition, level));
                match files.last_mut() {
                    Some(last) if own.is_some() && own == slot => {
                        *last = *last.start()..=*partition;
                    }
                    _ => {
                        small += usize::from(own.is_some());
                        files.push(*partition..=*partition);
                    }
                }
                slot = own;
            }
            (files, small)
        };
        let mut widest = Slot { level: 0, index: 0 };
        loop {
            let (files, small) = cut(widest.level);
            let wider = widest.wider();
            let wider = wider.filter(|slot| slot.length(self.partition_ns) <= self.span_max_ns);
            match wider {
                Some(wider) if small > SMALL_MAX => widest = wider,
                _ => return files,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(
        partitions: impl IntoIterator<Item = (i64, usize)>,
        span_max_ns: i64,
    ) -> Vec<(i64, i64)> {
        let cut = Cut {
            partition_ns: 100,
            span_max_ns,
            present: (2_000_000, 2_000_200),
        };
        let files = cut.files(&partitions.into_iter().collect());
        let files = files.into_iter();
        files.map(|file| (*file.start(), *file.end())).collect()
    }

    #[test]
    fn a_few_partitions_have_a_file_each() {
        let days = (0..16).map(|day| (day * 3, 1));
        assert_eq!(cut(days, i64::MAX).len(), 16);
    }

    #[test]
    fn many_small_partitions_share_files() {
        let files = cut((0..15_000).map(|day| (day, 1)), i64::MAX);
        assert_eq!(
            files,
            [(0, 4095), (4096, 8191), (8192, 12_287), (12_288, 14_999)]
        );
        // As long as the policy allows.
        let files = cut((0..15_000).map(|day| (day, 1)), 51_200);
        assert_eq!(files.len(), 30);
    }

    #[test]
    fn what_is_much_or_still_written_to_lies_apart() {
        let rows = |day| match day {
            100 => ROWS_OF_OWN,
            _ => 1,
        };
        let files = cut((0..400).map(|day| (day, rows(day))), i64::MAX);
        let around = [(64, 99), (100, 100), (101, 127)];
        assert!(files.windows(3).any(|three| three == around), "{files:?}");
        let files = cut((19_900..20_100).map(|day| (day, 1)), i64::MAX);
        let alone = files.iter().filter(|(from, to)| from == to);
        let alone: Vec<i64> = alone.map(|(day, _)| *day).collect();
        assert_eq!(alone, [20_000, 20_001, 20_002]);
        assert!(files.len() <= 3 + SMALL_MAX, "{files:?}");
    }
}
