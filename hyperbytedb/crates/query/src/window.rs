//! The buckets of `GROUP BY time(every, offset)` in a time zone.
//!
//! [`Buckets::window`] is the only place that computes bucket boundaries. Assigning points to buckets, labelling rows
//! and filling missing rows all use it, so they always agree.

pub mod months;

use chrono_tz::Tz;

use months::Months;

use crate::scan::{TimeBounds, Window};
use crate::zone::{Change, Zone};

/// The earliest time that InfluxDB supports; also means "no lower bound".
pub const MIN_TIME: i64 = i64::MIN + 2;
/// The latest time that InfluxDB supports; also means "no upper bound".
pub const MAX_TIME: i64 = i64::MAX - 1;

/// Divides a time range into buckets.
///
/// In a time zone, a bucket begins where local time is a multiple of `every` plus `offset`. If local time repeats, the
/// first of the two times counts. If local time skips the multiple, the bucket begins when it would have begun without
/// the clock change. A bucket that contains a clock change is therefore longer or shorter by it. InfluxDB has used this
/// rule since 1.8.4 for changes smaller than `every`. Changes by a multiple of `every` do not move any bucket. Any
/// other change by `every` or more ends a bucket and begins another.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Buckets {
    /// In nanoseconds; 0 means a single bucket for the whole range.
    pub every: i64,
    /// In nanoseconds, smaller than `every`, may be negative.
    pub offset: i64,
    /// The length in calendar months; 0 for buckets of the same length. `every` is the mean length then.
    pub months: u32,
    pub timezone: Option<Tz>,
    pub time: TimeBounds,
    pub ascending: bool,
}

/// The effect of a clock change on buckets.
enum Across {
    /// Bucket boundaries do not move.
    Nothing,
    /// Ends a bucket and begins another.
    Cut,
    /// This many nanoseconds of local time repeat, without beginning a bucket.
    Repeated(i64),
    /// This many nanoseconds of local time are skipped.
    Skipped(i64),
}

/// The offset of a time zone from UTC at a time, in nanoseconds.
pub fn zone_offset(zone: Tz, time: i64) -> i64 {
    Zone::of(zone).offset(time)
}

impl Buckets {
    /// The start (included) and end (excluded) of the bucket that contains a time. Without an interval, the whole range
    /// is one bucket.
    #[must_use]
    pub fn window(&self, time: i64) -> (i64, i64) {
        if self.every == 0 {
            return (self.time.min, self.time.max.saturating_add(1));
        }
        if let Some(months) = self.by_months() {
            return months.window(time);
        }
        match self.timezone.map(Zone::of) {
            Some(zone) => (self.start_in(zone, time), self.end_in(zone, time)),
            None => self.without_zone(time),
        }
    }

    /// The number of buckets after the one that starts at `start`, in the statement's order.
    #[must_use]
    pub fn left(&self, start: i64) -> u64 {
        let (last, open) = match self.ascending {
            true => (self.time.max, self.time.max >= MAX_TIME),
            false => (self.time.min, self.time.min <= MIN_TIME),
        };
        if self.every == 0 || open {
            return 0;
        }
        if let Some(months) = self.by_months() {
            return months.number(last).abs_diff(months.number(start));
        }
        // Rounds to the nearest interval, because a clock change makes buckets a little longer or shorter.
        let between = self.window(last).0.abs_diff(start);
        let every = self.every.unsigned_abs();
        between.saturating_add(every / 2) / every
    }

    /// The start of the bucket that `count` others follow.
    #[must_use]
    pub fn with_left(&self, left: u64) -> i64 {
        let before = i64::try_from(left).unwrap_or(i64::MAX);
        if let Some(months) = self.by_months() {
            return match self.ascending {
                true => months.start(months.number(self.time.max).saturating_sub(before)),
                false => months.start(months.number(self.time.min).saturating_add(before)),
            };
        }
        let before = before.saturating_mul(self.every);
        match self.ascending {
            true => {
                self.window(self.window(self.time.max).0.saturating_sub(before))
                    .0
            }
            false => {
                self.window(self.window(self.time.min).0.saturating_add(before))
                    .0
            }
        }
    }

    fn by_months(&self) -> Option<Months> {
        (self.months > 0).then(|| Months {
            length: self.months.into(),
            zone: self.timezone.map(Zone::of),
        })
    }

    /// The number of whole buckets since 1970, by which `fill(linear)` measures distances.
    #[must_use]
    pub fn position(&self, time: i64) -> i64 {
        match self.by_months() {
            Some(months) => months.number(time),
            None => time / self.every,
        }
    }

    /// The distance between two times in buckets. Months count as one each, whatever their length.
    #[must_use]
    pub fn distance(&self, from: i64, to: i64) -> f64 {
        let Some(months) = self.by_months() else {
            return to.wrapping_sub(from) as f64 / self.every as f64;
        };
        let fraction = |time: i64| {
            let (start, end) = months.window(time);
            time.abs_diff(start) as f64 / end.abs_diff(start).max(1) as f64
        };
        (months.number(to) - months.number(from)) as f64 + fraction(to) - fraction(from)
    }

    /// The time range with one more bucket before its first, for functions that need the previous bucket. A range
    /// without a bound keeps none.
    ///
    /// InfluxDB moves the bound by `every`, so a range that begins inside a bucket gets the same part of the previous
    /// one. A range that begins with a bucket gets exactly the previous one, also if a clock change altered its length.
    #[must_use]
    pub fn with_one_more(&self) -> TimeBounds {
        let mut time = self.time;
        if self.ascending && time.min > MIN_TIME {
            let start = self.window(time.min).0;
            time.min = if self.months > 0 || start == time.min {
                self.window(start.saturating_sub(1)).0
            } else {
                time.min.saturating_sub(self.every)
            }
            .max(MIN_TIME);
        } else if !self.ascending && time.max < MAX_TIME {
            let end = self.window(time.max).1;
            time.max = if self.months > 0 || end == time.max + 1 {
                self.window(end).1 - 1
            } else {
                time.max.saturating_add(self.every)
            }
            .min(MAX_TIME);
        }
        time
    }

    fn without_zone(&self, time: i64) -> (i64, i64) {
        let time = time.saturating_sub(self.offset);
        let into = time.rem_euclid(self.every);
        let start = if MIN_TIME.saturating_add(into) >= time {
            MIN_TIME
        } else {
            time - into
        };
        let left = self.every - into;
        let end = if MAX_TIME - left <= time {
            MAX_TIME
        } else {
            time + left
        };
        (
            start.saturating_add(self.offset),
            end.saturating_add(self.offset),
        )
    }

    /// Nanoseconds since the last multiple of the interval, in local time at a fixed offset from UTC.
    fn since_multiple(&self, time: i64, clocks: i64) -> i64 {
        let local = i128::from(time) + i128::from(clocks) - i128::from(self.offset);
        // The remainder is less than `every`, so it fits.
        local.rem_euclid(i128::from(self.every)) as i64
    }

    /// The start of a bucket at a fixed offset from UTC.
    fn start_by(&self, clocks: i64, time: i64) -> i64 {
        let into = self.since_multiple(time, clocks);
        time.saturating_sub(into).max(MIN_TIME)
    }

    /// The end of a bucket at a fixed offset from UTC.
    fn end_by(&self, clocks: i64, time: i64) -> i64 {
        let left = self.every - self.since_multiple(time, clocks);
        time.saturating_add(left).min(MAX_TIME)
    }

    fn across(&self, change: &Change) -> Across {
        let by = change.after - change.before;
        if by % self.every == 0 {
            Across::Nothing
        } else if by.abs() >= self.every {
            Across::Cut
        } else if by < 0 {
            Across::Repeated(-by)
        } else {
            Across::Skipped(by)
        }
    }

    fn start_in(&self, zone: &Zone, time: i64) -> i64 {
        let mut at = time;
        loop {
            let Some(change) = zone.change_until(at) else {
                return self.start_by(zone.offset(at), at);
            };
            let start = self.start_by(change.after, at);
            match self.across(change) {
                Across::Nothing | Across::Skipped(_) if start >= change.at => return start,
                Across::Cut => return start.max(change.at),
                Across::Repeated(by) if start >= change.at.saturating_add(by) => return start,
                Across::Skipped(by) => {
                    let moved = start.saturating_add(by);
                    if (change.at..=at).contains(&moved) {
                        return moved;
                    }
                }
                Across::Nothing | Across::Repeated(_) => {}
            }
            // The bucket began before the clock change.
            at = change.at - 1;
        }
    }

    fn end_in(&self, zone: &Zone, time: i64) -> i64 {
        let mut end = self.end_behind(zone, time);
        for change in zone.changes_after(time) {
            if end < change.at {
                break;
            }
            match self.across(change) {
                Across::Cut => return change.at,
                Across::Nothing if end == change.at => break,
                Across::Skipped(by) if end <= change.at.saturating_add(by) => {
                    // The first local time after the change begins a bucket if it is a multiple of the interval.
                    let shown = end == change.at.saturating_add(by);
                    return if shown { change.at } else { end };
                }
                Across::Nothing | Across::Skipped(_) | Across::Repeated(_) => {}
            }
            end = self.end_behind(zone, change.at);
        }
        end
    }

    /// The end of the bucket that contains a time, ignoring clock changes after that time.
    fn end_behind(&self, zone: &Zone, time: i64) -> i64 {
        let end = self.end_by(zone.offset(time), time);
        let Some(change) = zone.change_until(time) else {
            return end;
        };
        match self.across(change) {
            Across::Repeated(by) if end < change.at.saturating_add(by) => {
                end.saturating_add(self.every).min(MAX_TIME)
            }
            Across::Skipped(by) => {
                let before = end.saturating_sub(self.every);
                let moved = before.saturating_add(by);
                // The skipped local time would begin a bucket, and its replacement is still ahead.
                if before < change.at && moved >= change.at && moved > time {
                    moved
                } else {
                    end
                }
            }
            _ => end,
        }
    }

    /// The time printed for a bucket; 0 for the bucket without a lower bound.
    #[must_use]
    pub fn label(&self, time: i64) -> i64 {
        match self.window(time).0 {
            MIN_TIME => 0,
            start => start,
        }
    }

    /// Returns true if the times are the labels of buckets without a gap, as they usually are. This takes no division
    /// for each time, and does not recognize buckets whose lengths may differ.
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

    /// The same buckets for a reader, which does not support time zones. `None` for months, and if a clock change in
    /// the range moves the buckets.
    #[must_use]
    pub fn as_scan_window(&self) -> Option<Option<Window>> {
        if self.every == 0 {
            return Some(None);
        }
        if self.months > 0 {
            return None;
        }
        let mut clocks = 0;
        if let Some(zone) = self.timezone.map(Zone::of) {
            // The first bucket may begin this long before the range.
            let longest = self.every.saturating_mul(2);
            let min = self.time.min.saturating_sub(longest);
            clocks = zone.offset(min);
            let moves = zone
                .changes_after(min)
                .iter()
                .take_while(|change| change.at <= self.time.max)
                .any(|change| !matches!(self.across(change), Across::Nothing));
            if moves {
                return None;
            }
        }
        Some(Some(Window {
            every: self.every,
            offset: (self.offset - clocks).rem_euclid(self.every),
        }))
    }
}

#[cfg(test)]
mod tests;
