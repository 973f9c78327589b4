//! Warns of so many uploads that their price is a surprise. S3 bills each one, however small the file is.

use std::time::{Duration, Instant};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// These cost 15 USD a month at AWS.
const MAX_QUIET_UPLOADS_PER_DAY: usize = 100_000;

/// Counts the uploads of data files, a day at a time.
pub(super) struct DailyUploads {
    day_start: Instant,
    count: usize,
    has_warned: bool,
}

impl DailyUploads {
    pub fn new(now: Instant) -> Self {
        Self {
            day_start: now,
            count: 0,
            has_warned: false,
        }
    }

    /// Adds uploads, and warns the first time that a day has too many.
    pub fn record(&mut self, uploads: usize, now: Instant) {
        if self.add(uploads, now) {
            tracing::warn!(
                "more than {MAX_QUIET_UPLOADS_PER_DAY} files were uploaded within a day, and S3 bills each upload; \
                 for fewer, raise flush.max_interval_secs, flush.interval_secs or storage.s3.upload_after, at the \
                 price of an older recovery point (see docs/reference/s3.md)"
            );
        }
    }

    /// Returns true if the warning is due.
    fn add(&mut self, uploads: usize, now: Instant) -> bool {
        if now.saturating_duration_since(self.day_start) >= DAY {
            self.day_start = now;
            self.count = 0;
        }
        self.count += uploads;

        let is_due = self.count > MAX_QUIET_UPLOADS_PER_DAY && !self.has_warned;
        self.has_warned |= is_due;
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The warnings during a week with a flush every ten minutes.
    fn count_warnings(files_per_flush: usize) -> usize {
        let start = Instant::now();
        let mut uploads = DailyUploads::new(start);
        let flush_times = (0..7 * 144).map(|flush| start + DAY / 144 * flush);

        flush_times
            .filter(|now| uploads.add(files_per_flush, *now))
            .count()
    }

    #[test]
    fn warning_comes_once_and_only_above_100_000_uploads_a_day() {
        assert_eq!(count_warnings(694), 0);
        assert_eq!(count_warnings(695), 1);
        assert_eq!(count_warnings(30_000), 1);
    }
}
