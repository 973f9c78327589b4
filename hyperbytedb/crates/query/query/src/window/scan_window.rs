//! The buckets of a scan.

use super::{MAX_TIME, TimeBuckets};

/// `GROUP BY time(every, offset)`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BucketInterval {
    /// In nanoseconds, positive.
    pub every: i64,
    /// In nanoseconds, in `0..every`.
    pub offset: i64,
}

impl BucketInterval {
    /// The first and the last time of the bucket that contains a time. The outermost buckets are cut short.
    #[must_use]
    pub fn bucket(self, time: i64) -> (i64, i64) {
        let elapsed = match time.rem_euclid(self.every) - self.offset {
            negative @ ..0 => negative + self.every,
            elapsed => elapsed,
        };
        let remaining = self.every - 1 - elapsed;
        (time.saturating_sub(elapsed), time.saturating_add(remaining))
    }
}

/// The buckets by which a scan aggregates.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ScanWindow {
    Fixed(BucketInterval),
    /// Months, or buckets that a clock change shifts. Their boundaries take longer to compute.
    Calendar(TimeBuckets),
}

impl ScanWindow {
    /// The usual length of a bucket, in nanoseconds.
    #[must_use]
    pub fn every(&self) -> i64 {
        match self {
            Self::Fixed(interval) => interval.every,
            Self::Calendar(buckets) => buckets.every,
        }
    }

    /// The first and the last time of the bucket that contains a time.
    #[must_use]
    pub fn bucket(&self, time: i64) -> (i64, i64) {
        match self {
            Self::Fixed(interval) => interval.bucket(time),
            Self::Calendar(buckets) => match buckets.window(time) {
                (start, end) if end >= MAX_TIME => (start, i64::MAX),
                (start, end) => (start, end.saturating_sub(1).max(time)),
            },
        }
    }
}
