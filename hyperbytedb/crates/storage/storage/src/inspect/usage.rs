//! The disk usage of databases, and the space that is about to be freed. Does no I/O.

use points::TimeSpan;
use points::calendar::DAY_NS;
use serde::Serialize;

use crate::catalog::database::Policy;
use crate::catalog::file::FileEntry;
use crate::files::TimeSlot;

/// The disk usage of a database by policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DatabaseUsage {
    pub database: String,
    /// Deletes that queries still have to check.
    pub tombstones: usize,
    pub policies: Vec<PolicyUsage>,
}

/// The disk usage of a retention policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PolicyUsage {
    pub policy: String,
    /// Measurements that have points.
    pub measurements: usize,
    #[serde(flatten)]
    pub usage: FileUsage,
    /// Rows that are not in a file yet. A point that was written twice may count twice.
    pub unflushed_rows: u64,
    /// The memory that the unflushed rows take.
    pub unflushed_bytes: u64,
    /// Up to 20 measurements with files, the largest first.
    pub largest: Vec<MeasurementUsage>,
}

/// The disk usage of a measurement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MeasurementUsage {
    pub measurement: String,
    pub files: u64,
    pub bytes: u64,
    pub rows: u64,
}

/// The maximum number of measurements that are listed for each policy.
const MAX_LISTED_MEASUREMENTS: usize = 20;

/// Returns the largest measurements, in descending order of size.
#[must_use]
pub fn largest_measurements(mut measurements: Vec<MeasurementUsage>) -> Vec<MeasurementUsage> {
    measurements.retain(|measurement| measurement.files > 0);
    measurements.sort_by(|a, b| {
        let by_size = b.bytes.cmp(&a.bytes);
        by_size.then_with(|| a.measurement.cmp(&b.measurement))
    });
    measurements.truncate(MAX_LISTED_MEASUREMENTS);
    measurements
}

/// The number and size of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct FileUsage {
    pub files: u64,
    pub bytes: u64,
    pub rows: u64,
    /// Files whose times overlap those of another file of the same measurement.
    pub overlapping_files: u64,
    /// Partitions and wider slots with more than one file.
    #[serde(rename = "unsettled_slots")]
    pub uncompacted_slots: u64,
    /// Files in excess of one per slot.
    pub debt_files: u64,
    /// Bytes of files whose points have all expired.
    pub expired_bytes: u64,
    /// Bytes of files whose points will all have expired a day from now.
    pub expiring_bytes: u64,
    /// Bytes of files in which a delete may hide points.
    pub deleted_bytes: u64,
}

impl FileUsage {
    /// Adds the files of a measurement. Each file's flag is true if a delete may hide its points. `max_partition_ns` is
    /// the length of a partition, unless the policy requires shorter ones.
    pub fn add<'a>(
        &mut self,
        files: impl Iterator<Item = (&'a FileEntry, bool)>,
        policy: &Policy,
        now_ns: i64,
        max_partition_ns: i64,
    ) {
        let partition_ns = policy.partition_ns(max_partition_ns);
        let mut times = Vec::new();
        let mut slots = Vec::new();
        for (file, has_deletes) in files {
            self.files += 1;
            self.bytes += file.bytes;
            self.rows += file.rows;
            if has_deletes {
                self.deleted_bytes += file.bytes;
            }
            if file.max_time < policy.cutoff(now_ns) {
                self.expired_bytes += file.bytes;
            } else if file.max_time < policy.cutoff(now_ns.saturating_add(DAY_NS)) {
                self.expiring_bytes += file.bytes;
            }
            times.push(file.time_span());
            slots.push(TimeSlot::containing(file.time_span(), partition_ns));
        }
        self.overlapping_files += count_overlapping(&mut times);
        slots.sort_unstable();
        for files in slots.chunk_by(|a, b| a == b) {
            self.debt_files += files.len() as u64 - 1;
            self.uncompacted_slots += u64::from(files.len() > 1);
        }
    }
}

/// The number of time ranges (both ends included) that overlap another one.
fn count_overlapping(times: &mut [TimeSpan]) -> u64 {
    times.sort_unstable();
    let mut count = 0;
    // The latest end among the ranges seen so far, and whether that range has been counted yet.
    let mut latest_end: Option<(i64, bool)> = None;
    for time in times {
        match &mut latest_end {
            Some((end, is_counted)) if time.first <= *end => {
                count += 1 + u64::from(!*is_counted);
                *is_counted = true;
                *end = (*end).max(time.last);
            }
            latest_end => *latest_end = Some((time.last, false)),
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::database::PolicyChange;
    use crate::clock::Version;

    fn file(id: u64, days: (i64, i64)) -> FileEntry {
        FileEntry {
            id,
            bytes: 10,
            rows: 3,
            min_time: days.0 * DAY_NS,
            max_time: days.1 * DAY_NS - 1,
            ..FileEntry::default()
        }
    }

    #[test]
    fn overlapping_expired_and_deleted_files_are_counted_in_usage() {
        let files = [
            file(1, (0, 1)),
            file(2, (0, 1)),
            file(3, (1, 2)),
            file(4, (5, 6)),
        ];
        let change = PolicyChange {
            duration_ns: Some(3 * DAY_NS),
            ..PolicyChange::default()
        };
        let policy = Policy::new("p", &change, Version::ZERO).unwrap();
        let mut usage = FileUsage::default();
        let files = files.iter().map(|file| (file, file.id == 4));
        usage.add(files, &policy, 4 * DAY_NS + 5, DAY_NS);
        let expected = FileUsage {
            files: 4,
            bytes: 40,
            rows: 12,
            overlapping_files: 2,
            uncompacted_slots: 1,
            debt_files: 1,
            expired_bytes: 20,
            expiring_bytes: 10,
            deleted_bytes: 10,
        };
        assert_eq!(usage, expected);
    }

    #[test]
    fn largest_measurements_are_listed_first() {
        let usage = |name: String, files, bytes| MeasurementUsage {
            measurement: name,
            files,
            bytes,
            rows: 1,
        };
        let mut all: Vec<_> = (0..30)
            .map(|index| usage(format!("m{index:02}"), 1, index))
            .collect();
        all.push(usage("empty".to_string(), 0, 99));
        all.push(usage("a".to_string(), 1, 29));
        let listed = largest_measurements(all);
        assert_eq!(listed.len(), MAX_LISTED_MEASUREMENTS);
        let names: Vec<_> = listed
            .iter()
            .map(|usage| usage.measurement.as_str())
            .collect();
        assert_eq!(names[..3], ["a", "m29", "m28"]);
    }

    #[test]
    fn ranges_inside_a_longer_range_are_counted_as_overlapping() {
        assert_eq!(
            count_overlapping(&mut [(0, 9), (2, 3), (5, 6), (10, 11)].map(TimeSpan::from)),
            3
        );
        assert_eq!(
            count_overlapping(&mut [(0, 1), (2, 3)].map(TimeSpan::from)),
            0
        );
        assert_eq!(
            count_overlapping(&mut [(0, 1), (1, 3), (3, 4)].map(TimeSpan::from)),
            3
        );
    }
}
