//! Resolves the local times that occur twice when clocks are set back, by the order of rows.
//!
//! In a series whose times rise, the rows of the repeated hour step back exactly once. The rows before that step are
//! the earlier occurrence, and the others the later one. In a series that is sorted newest first it is the other way
//! round. Without such a step, or with several, the order proves nothing, and an option must decide.
//!
//! Hourly rows have the same time twice instead of a step. That only counts in a series without other duplicates.

use std::cmp::Ordering;
use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::zone::Instant;

/// Limits the memory for series, and for their repeated hours. Hours beyond the limit remain unresolved.
const ENTRIES_MAX: usize = 1 << 20;

/// One of the two occurrences of a local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occurrence {
    Earlier,
    Later,
}

/// The direction of the times in a series.
struct Trend {
    last: i64,
    rises: u64,
    falls: u64,
    /// True if two successive rows outside of repeated hours have the same time.
    has_duplicates: bool,
}

/// The steps of one kind between successive rows.
#[derive(Default)]
struct Steps {
    count: u64,
    last_line: u64,
}

impl Steps {
    fn record(&mut self, line: u64) {
        self.count += 1;
        self.last_line = line;
    }
}

/// The rows of one series in one repeated hour.
struct RepeatedHour {
    first_line: u64,
    last: i64,
    rises: Steps,
    falls: Steps,
    duplicates: Steps,
}

/// Follows the order of the rows in each series.
#[derive(Default)]
pub struct RepeatedHours {
    trends: HashMap<u64, Trend, RandomState>,
    hours: HashMap<(u64, i32), RepeatedHour, RandomState>,
    first_untracked_line: Option<u64>,
}

impl RepeatedHours {
    pub fn observe(&mut self, series: u64, line: u64, instant: Instant) {
        let last = instant.earliest();
        if let Some(trend) = self.trends.get_mut(&series) {
            trend.rises += u64::from(last > trend.last);
            trend.falls += u64::from(last < trend.last);
            trend.has_duplicates |= instant == Instant::Exact(trend.last);
            trend.last = last;
        } else if self.trends.len() < ENTRIES_MAX {
            self.trends.insert(
                series,
                Trend {
                    last,
                    rises: 0,
                    falls: 0,
                    has_duplicates: false,
                },
            );
        }
        let Instant::Repeated { day, .. } = instant else {
            return;
        };
        if let Some(hour) = self.hours.get_mut(&(series, day)) {
            match last.cmp(&hour.last) {
                Ordering::Greater => hour.rises.record(line),
                Ordering::Less => hour.falls.record(line),
                Ordering::Equal => hour.duplicates.record(line),
            }
            hour.last = last;
        } else if self.hours.len() < ENTRIES_MAX {
            let hour = RepeatedHour {
                first_line: line,
                last,
                rises: Steps::default(),
                falls: Steps::default(),
                duplicates: Steps::default(),
            };
            self.hours.insert((series, day), hour);
        } else {
            self.first_untracked_line.get_or_insert(line);
        }
    }

    /// The occurrence that a row of a repeated hour means; `None` if the order does not show it.
    pub fn occurrence(&self, series: u64, day: i32, line: u64) -> Option<Occurrence> {
        let (trend, hour) = (self.trends.get(&series)?, self.hours.get(&(series, day))?);
        // A few rows out of order, such as this very step, do not hide the direction. Shuffled rows have none.
        if trend.rises.abs_diff(trend.falls) * 4 <= trend.rises + trend.falls {
            return None;
        }
        let is_rising = trend.rises > trend.falls;
        let is_hourly = hour.rises.count + hour.falls.count == 0 && !trend.has_duplicates;
        let reversals = if is_hourly {
            &hour.duplicates
        } else if is_rising {
            &hour.falls
        } else {
            &hour.rises
        };
        let is_earlier = (line < reversals.last_line) == is_rising;
        (reversals.count == 1).then_some(if is_earlier {
            Occurrence::Earlier
        } else {
            Occurrence::Later
        })
    }

    /// The first line whose occurrence the order does not show.
    pub fn first_unresolved_line(&self) -> Option<u64> {
        let hours = self.hours.iter();
        let unresolved =
            hours.filter(|((series, day), _)| self.occurrence(*series, *day, 0).is_none());
        unresolved
            .map(|(_, hour)| hour.first_line)
            .chain(self.first_untracked_line)
            .min()
    }
}
