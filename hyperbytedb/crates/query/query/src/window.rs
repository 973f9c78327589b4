//! The buckets of `GROUP BY time(every, offset)` in a time zone.
//!
//! [`TimeBuckets::window`] is the only place that computes bucket boundaries. Assigning points to buckets, labelling rows
//! and filling missing rows all use it, so they always agree.

pub mod months;
mod scan_window;

use points::TimeSpan;
use time_zones::{ClockChange, Zone, ZoneOffsets};

use crate::exact_sum::float_difference;
use months::MonthBuckets;
pub use scan_window::{BucketInterval, ScanWindow};

/// The earliest time that InfluxDB supports; also means "no lower bound".
pub const MIN_TIME: i64 = i64::MIN + 2;
/// The latest time that InfluxDB supports; also means "no upper bound".
pub const MAX_TIME: i64 = i64::MAX - 1;
/// Every time that a point can have; also means "no bounds".
pub const ALL_TIMES: TimeSpan = TimeSpan::new(MIN_TIME, MAX_TIME);

/// Divides a time range into buckets.
///
/// In a time zone, a bucket begins whenever local time is a multiple of `every` plus `offset`. How a clock change is
/// handled depends on its size:
///
/// - A change smaller than `every` makes the bucket that contains it longer or shorter by that amount. If a bucket's
///   local start time occurs twice, the first occurrence is used. If it is skipped, the bucket begins when it would
///   have begun without the change. InfluxDB has used this rule since 1.8.4.
/// - A change by a multiple of `every` does not move any bucket.
/// - Any other change ends the current bucket and begins a new one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TimeBuckets {
    /// In nanoseconds; 0 means a single bucket for the whole range.
    pub every: i64,
    /// In nanoseconds, smaller than `every`, may be negative.
    pub offset: i64,
    /// The length in calendar months, or 0 for fixed-length buckets. If it is set, `every` holds the mean length.
    pub months: u32,
    pub timezone: Option<Zone>,
    pub time: TimeSpan,
    pub ascending: bool,
}

/// The effect of a clock change on buckets.
enum ClockChangeEffect {
    /// Bucket boundaries do not move.
    Unaffected,
    /// Ends a bucket and begins another.
    Split,
    /// This many nanoseconds of local time repeat. No bucket begins during the repetition.
    Repeated(i64),
    /// This many nanoseconds of local time are skipped.
    Skipped(i64),
}

/// The offset of a time zone from UTC at a time, in nanoseconds.
pub fn zone_offset(zone: Zone, time: i64) -> i64 {
    zone.offsets().offset(time)
}

impl TimeBuckets {
    /// The start (included) and end (excluded) of the bucket that contains a time. Without an interval, the whole range
    /// is one bucket.
    #[must_use]
    pub fn window(&self, time: i64) -> (i64, i64) {
        if self.every == 0 {
            return (self.time.first, self.time.last.saturating_add(1));
        }
        if let Some(months) = self.month_buckets() {
            return months.window(time);
        }
        match self.timezone.map(Zone::offsets) {
            Some(zone) => (self.start_in_zone(zone, time), self.end_in_zone(zone, time)),
            None => self.utc_window(time),
        }
    }

    fn month_buckets(&self) -> Option<MonthBuckets> {
        (self.months > 0).then(|| MonthBuckets {
            length: self.months.into(),
            zone: self.timezone.map(Zone::offsets),
        })
    }

    /// The number of whole buckets between 1970 and `time`. `fill(linear)` uses it to measure distances.
    #[must_use]
    pub fn position(&self, time: i64) -> i64 {
        match self.month_buckets() {
            Some(months) => months.index(time),
            None => time / self.every,
        }
    }

    /// The distance between two times in buckets. Months count as one each, whatever their length.
    #[must_use]
    pub fn distance(&self, from: i64, to: i64) -> f64 {
        let Some(months) = self.month_buckets() else {
            return float_difference(from, to) / self.every as f64;
        };
        let fraction = |time: i64| {
            let (start, end) = months.window(time);
            time.abs_diff(start) as f64 / end.abs_diff(start).max(1) as f64
        };
        (months.index(to) - months.index(from)) as f64 + fraction(to) - fraction(from)
    }

    /// Extends the time range by the bucket that precedes the first one in the statement's order. Functions that need
    /// the previous bucket use this. An unbounded range is returned unchanged.
    ///
    /// InfluxDB moves the bound by `every`. So if the range begins inside a bucket, the extended range begins at the
    /// same point inside the previous bucket. If the range begins at a bucket boundary, it is extended by exactly the
    /// previous bucket, even if a clock change altered that bucket's length.
    #[must_use]
    pub fn with_previous_bucket(&self) -> TimeSpan {
        let mut time = self.time;
        if self.ascending && time.first > MIN_TIME {
            let start = self.window(time.first).0;
            time.first = if self.months > 0 || start == time.first {
                self.window(start.saturating_sub(1)).0
            } else {
                time.first.saturating_sub(self.every)
            }
            .max(MIN_TIME);
        } else if !self.ascending && time.last < MAX_TIME {
            let end = self.window(time.last).1;
            time.last = if self.months > 0 || end == time.last + 1 {
                self.window(end).1 - 1
            } else {
                time.last.saturating_add(self.every)
            }
            .min(MAX_TIME);
        }
        time
    }

    fn utc_window(&self, time: i64) -> (i64, i64) {
        let time = time.saturating_sub(self.offset);
        let elapsed = time.rem_euclid(self.every);
        let start = if MIN_TIME.saturating_add(elapsed) >= time {
            MIN_TIME
        } else {
            time - elapsed
        };
        let remaining = self.every - elapsed;
        let end = if MAX_TIME - remaining <= time {
            MAX_TIME
        } else {
            time + remaining
        };
        (
            start.saturating_add(self.offset),
            end.saturating_add(self.offset),
        )
    }

    /// Nanoseconds since the last multiple of the interval, in local time at a fixed offset from UTC.
    fn elapsed_in_interval(&self, time: i64, utc_offset: i64) -> i64 {
        let local = i128::from(time) + i128::from(utc_offset) - i128::from(self.offset);
        // The remainder is less than `every`, so it fits.
        local.rem_euclid(i128::from(self.every)) as i64
    }

    /// The start of a bucket at a fixed offset from UTC.
    fn start_at_offset(&self, utc_offset: i64, time: i64) -> i64 {
        let elapsed = self.elapsed_in_interval(time, utc_offset);
        time.saturating_sub(elapsed).max(MIN_TIME)
    }

    /// The end of a bucket at a fixed offset from UTC.
    fn end_at_offset(&self, utc_offset: i64, time: i64) -> i64 {
        let remaining = self.every - self.elapsed_in_interval(time, utc_offset);
        time.saturating_add(remaining).min(MAX_TIME)
    }

    fn change_effect(&self, change: &ClockChange) -> ClockChangeEffect {
        let shift = change.offset_after - change.offset_before;
        if shift % self.every == 0 {
            ClockChangeEffect::Unaffected
        } else if shift.abs() >= self.every {
            ClockChangeEffect::Split
        } else if shift < 0 {
            ClockChangeEffect::Repeated(-shift)
        } else {
            ClockChangeEffect::Skipped(shift)
        }
    }

    fn start_in_zone(&self, zone: &ZoneOffsets, time: i64) -> i64 {
        let mut cursor = time;
        loop {
            let Some(change) = zone.last_change_at(cursor) else {
                return self.start_at_offset(zone.offset(cursor), cursor);
            };
            let start = self.start_at_offset(change.offset_after, cursor);
            match self.change_effect(change) {
                ClockChangeEffect::Unaffected | ClockChangeEffect::Skipped(_)
                    if start >= change.time =>
                {
                    return start;
                }
                ClockChangeEffect::Split => return start.max(change.time),
                ClockChangeEffect::Repeated(shift)
                    if start >= change.time.saturating_add(shift) =>
                {
                    return start;
                }
                ClockChangeEffect::Skipped(shift) => {
                    let shifted_start = start.saturating_add(shift);
                    if (change.time..=cursor).contains(&shifted_start) {
                        return shifted_start;
                    }
                }
                ClockChangeEffect::Unaffected | ClockChangeEffect::Repeated(_) => {}
            }
            // The bucket began before the clock change.
            cursor = change.time - 1;
        }
    }

    fn end_in_zone(&self, zone: &ZoneOffsets, time: i64) -> i64 {
        let mut end = self.end_ignoring_later_changes(zone, time);
        for change in zone.changes_after(time) {
            if end < change.time {
                break;
            }
            match self.change_effect(change) {
                ClockChangeEffect::Split => return change.time,
                ClockChangeEffect::Unaffected if end == change.time => break,
                ClockChangeEffect::Skipped(shift) if end <= change.time.saturating_add(shift) => {
                    // The first local time after the change begins a bucket if it is a multiple of the interval.
                    let starts_at_change = end == change.time.saturating_add(shift);
                    return if starts_at_change { change.time } else { end };
                }
                ClockChangeEffect::Unaffected
                | ClockChangeEffect::Skipped(_)
                | ClockChangeEffect::Repeated(_) => {}
            }
            end = self.end_ignoring_later_changes(zone, change.time);
        }
        end
    }

    /// The end of the bucket that contains a time, ignoring clock changes after that time.
    fn end_ignoring_later_changes(&self, zone: &ZoneOffsets, time: i64) -> i64 {
        let end = self.end_at_offset(zone.offset(time), time);
        let Some(change) = zone.last_change_at(time) else {
            return end;
        };
        match self.change_effect(change) {
            ClockChangeEffect::Repeated(shift) if end < change.time.saturating_add(shift) => {
                end.saturating_add(self.every).min(MAX_TIME)
            }
            ClockChangeEffect::Skipped(shift) => {
                let previous_start = end.saturating_sub(self.every);
                let shifted_start = previous_start.saturating_add(shift);
                // A bucket would have begun in the skipped local time, and its shifted start is still ahead.
                if previous_start < change.time
                    && shifted_start >= change.time
                    && shifted_start > time
                {
                    shifted_start
                } else {
                    end
                }
            }
            _ => end,
        }
    }

    /// The timestamp to print for the bucket that contains `time`. It is 0 if that bucket has no lower bound.
    #[must_use]
    pub fn label(&self, time: i64) -> i64 {
        match self.window(time).0 {
            MIN_TIME => 0,
            start => start,
        }
    }

    /// Returns true if the times are the labels of consecutive buckets, as they usually are. This fast path avoids a
    /// division per timestamp, and returns false for buckets whose lengths may differ.
    #[must_use]
    pub fn are_consecutive(&self, times: &[i64]) -> bool {
        let step = if self.ascending {
            self.every
        } else {
            -self.every
        };
        let is_label = |time: &i64| self.label(*time) == *time;
        self.timezone.is_none()
            && self.months == 0
            && times.first().is_some_and(is_label)
            && times.last().is_some_and(is_label)
            && times.is_sorted_by(|a, b| a.checked_add(step) == Some(*b))
    }

    /// The start of the next bucket after `start`, or of the previous one if descending.
    #[must_use]
    pub fn next(&self, start: i64) -> i64 {
        if self.ascending {
            self.window(start).1
        } else {
            self.window(start.saturating_sub(1)).0
        }
    }

    /// The buckets for a scan reader, as a fixed interval if possible; `None` if the whole range is one bucket.
    #[must_use]
    pub fn scan_window(&self) -> Option<ScanWindow> {
        if self.every == 0 {
            return None;
        }
        if self.months > 0 {
            return Some(ScanWindow::Calendar(*self));
        }
        let mut utc_offset = 0;
        if let Some(zone) = self.timezone.map(Zone::offsets) {
            // The first bucket may begin this long before the range.
            let max_bucket_length = self.every.saturating_mul(2);
            let min = self.time.first.saturating_sub(max_bucket_length);
            utc_offset = zone.offset(min);
            let moves_buckets = zone
                .changes_after(min)
                .iter()
                .take_while(|change| change.time <= self.time.last)
                .any(|change| !matches!(self.change_effect(change), ClockChangeEffect::Unaffected));
            if moves_buckets {
                return Some(ScanWindow::Calendar(*self));
            }
        }
        Some(ScanWindow::Fixed(BucketInterval {
            every: self.every,
            offset: (self.offset - utc_offset).rem_euclid(self.every),
        }))
    }
}

#[cfg(test)]
mod tests;
