//! Computes when a continuous query runs, and over which time range.
//!
//! A query runs at the end of each `GROUP BY time` interval, or as often as `RESAMPLE EVERY` says. A run covers the
//! intervals within `FOR`, as in InfluxDB 1.8 (`services/continuous_querier/service.go`).
//!
//! Two rules go beyond InfluxDB, which loses intervals because it lacks them:
//!
//! 1. All boundaries come from [`TimeBuckets`], so a run never begins or ends inside an interval of its own `SELECT`,
//!    whatever the offset and time zone.
//! 2. A run reaches back at least to the interval in which the previous run was due. Every interval is therefore
//!    computed once after it has ended, even if `EVERY` is not a multiple or divisor of the interval.
//!
//! A query that follows its series begins each run one interval earlier. The reading that closes an interval is taken at
//! its end, and often arrives after its run. That change would otherwise be counted in neither interval.

use std::ops::Range;

use influxql::Period;
use query::window::months::MonthBuckets;
use query::window::{ALL_TIMES, TimeBuckets, zone_offset};
use time_zones::Zone;

/// The schedule of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Schedule {
    /// The length of the `GROUP BY time` intervals, greater than 0.
    pub interval: Period,
    /// The offset of the intervals, in nanoseconds.
    pub offset: i64,
    /// `RESAMPLE EVERY`.
    pub resample_every: Option<Period>,
    /// `RESAMPLE FOR`.
    pub resample_for: Option<Period>,
    /// The time zone that determines the start of days and months.
    pub zone: Option<Zone>,
    /// The number of earlier intervals that the result of an interval depends on: 1 for `derivative(mean(v))`.
    pub previous_intervals: u32,
    /// Set if the query has `increase()` or `fill(hold, …)`.
    pub following: Option<Following>,
}

/// How a query follows its series from the points before an interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Following {
    /// The limit of `fill(hold, …)`; 0 if no values hold.
    pub hold_limit_ns: i64,
}

impl Schedule {
    /// The time between two runs.
    #[must_use]
    pub fn run_period(&self) -> Period {
        self.resample_every.unwrap_or(self.interval)
    }

    /// The length of the time range that a run covers.
    fn covered_period(&self) -> Period {
        self.resample_for
            .unwrap_or(self.interval.longer(self.run_period()))
    }

    /// Returns true if the final run for an interval also covers earlier intervals.
    #[must_use]
    pub fn covers_earlier_intervals(&self) -> bool {
        self.covered_period().mean_nanos() > self.interval.mean_nanos()
    }

    /// Returns the earliest time covered by the run whose last interval begins at `start`.
    #[must_use]
    pub fn covered_start(&self, start: i64) -> i64 {
        if !self.covers_earlier_intervals() {
            return start;
        }
        let from = self.subtract_period(self.interval_end(start), self.covered_period());
        self.first_start_from(from).min(start)
    }

    /// The time at which the next run is due, given the [`Schedule::checkpoint_for`] of the previous run.
    #[must_use]
    pub fn next_due(&self, checkpoint: i64) -> i64 {
        self.window(checkpoint, self.run_period()).1
    }

    /// The time to record for a run at `now`: the latest time at which a run was due.
    #[must_use]
    pub fn checkpoint_for(&self, now: i64) -> i64 {
        self.window(now, self.run_period()).0
    }

    /// Returns the time range for a run that was due at `due` and starts at `now`, or `None` if no interval has ended
    /// yet. The range includes any intervals that were missed between `due` and `now`.
    #[must_use]
    pub fn run_range(&self, due: i64, now: i64) -> Option<Range<i64>> {
        let unfinished_start = self.interval_start(self.checkpoint_for(due.saturating_sub(1)));
        let resample_start =
            self.first_start_from(self.subtract_period(due, self.covered_period()));
        let mut start = unfinished_start.min(resample_start);
        if self.following.is_some() {
            let usual_period = self.interval.longer(self.run_period());
            let usual_start = self
                .first_start_from(self.subtract_period(due, usual_period))
                .min(unfinished_start);
            start = start.min(self.interval_start(usual_start.saturating_sub(1)));
        }

        let range = start..self.run_end(now);
        (!range.is_empty()).then_some(range)
    }

    /// The end of the latest interval that a run at `now` computes. If the query runs more than once per interval, the
    /// run includes the current, unfinished interval.
    fn run_end(&self, now: i64) -> i64 {
        let current_start = self.interval_start(now);
        if self.run_period().mean_nanos() >= self.interval.mean_nanos() {
            return current_start;
        }
        self.interval_end(self.subtract_period(now, self.run_period()))
            .max(current_start)
    }

    /// The start of the interval that contains a time.
    #[must_use]
    pub fn interval_start(&self, time: i64) -> i64 {
        self.window(time, self.interval).0
    }

    /// The exclusive end of the interval that contains a time.
    #[must_use]
    pub fn interval_end(&self, time: i64) -> i64 {
        self.window(time, self.interval).1
    }

    /// The start of the first interval that begins at or after a time.
    #[must_use]
    pub fn first_start_from(&self, time: i64) -> i64 {
        let (start, end) = self.window(time, self.interval);
        if start >= time { start } else { end }
    }

    /// The start of the first interval that can be computed without reading any point before `time`.
    #[must_use]
    pub fn first_complete_from(&self, time: i64) -> i64 {
        (0..self.previous_intervals).fold(self.first_start_from(time), |start, _| {
            self.interval_end(start)
        })
    }

    /// The earliest time that the first run after `checkpoint` reads for an interval that has no final result yet.
    #[must_use]
    pub fn first_unread(&self, checkpoint: i64) -> i64 {
        (0..self.previous_intervals).fold(self.interval_start(checkpoint), |start, _| {
            self.interval_start(start.saturating_sub(1))
        })
    }

    /// The longest time for which a value holds; 0 without `fill(hold, …)`.
    #[must_use]
    pub fn hold_limit_ns(&self) -> i64 {
        self.following
            .map_or(0, |following| following.hold_limit_ns)
    }

    /// The start of the interval about `count` intervals after `start`.
    #[must_use]
    pub fn advance(&self, start: i64, count: i64) -> i64 {
        let interval = self.interval.mean_nanos();
        // Add half an interval, since intervals vary in length.
        let length = interval.saturating_mul(count).saturating_add(interval / 2);
        self.interval_start(start.saturating_add(length))
            .max(self.interval_end(start))
    }

    /// The start and end of the `GROUP BY time(period, offset)` bucket that contains a time.
    fn window(&self, time: i64, period: Period) -> (i64, i64) {
        let every = match period {
            Period::Fixed(every) => every,
            Period::Months(months) => return self.month_window(months, time),
        };
        let buckets = TimeBuckets {
            every,
            offset: self.offset % every,
            months: 0,
            timezone: self.zone,
            time: ALL_TIMES,
            ascending: true,
        };
        buckets.window(time)
    }

    /// The start and end of the bucket of `months` calendar months that contains `time`.
    fn month_window(&self, months: u32, time: i64) -> (i64, i64) {
        let (start, end) = self
            .month_buckets(months)
            .window(time.saturating_sub(self.offset));
        let shift = |time: i64| time.saturating_add(self.offset);
        (shift(start), shift(end))
    }

    fn month_buckets(&self, months: u32) -> MonthBuckets {
        MonthBuckets {
            length: months.into(),
            zone: self.zone.map(Zone::offsets),
        }
    }

    /// Subtracts a period from a time, in the wall-clock time of the zone.
    fn subtract_period(&self, time: i64, period: Period) -> i64 {
        match period {
            Period::Months(months) => self.subtract_months(time, months.into()),
            Period::Fixed(length) => {
                let earlier = time.saturating_sub(length);
                let utc_offset = |time| self.zone.map_or(0, |zone| zone_offset(zone, time));
                let offset_change = utc_offset(time) - utc_offset(earlier);
                earlier.saturating_add(if offset_change.abs() < length {
                    offset_change
                } else {
                    0
                })
            }
        }
    }

    fn subtract_months(&self, time: i64, months: i64) -> i64 {
        let buckets = self.month_buckets(1);
        let month = buckets.index(time);
        let offset_in_month = time.saturating_sub(buckets.start(month));
        let start = buckets.start(month - months);
        let end = buckets.start(month - months + 1);
        // The earlier month may be too short to have that day.
        start
            .saturating_add(offset_in_month)
            .min(end.saturating_sub(1))
    }
}

#[cfg(test)]
mod tests;
