//! Uses the row order to resolve local times that occur twice when clocks are set back.
//!
//! In a series with ascending times, the local time jumps back exactly once within the repeated hour. The rows before
//! that jump belong to the earlier occurrence, and the remaining rows to the later one. In a series that is sorted
//! newest first, it is the other way round. If there is no jump, or more than one, the order is inconclusive and the
//! user must decide with an option.
//!
//! With one row per hour, the same time appears twice and there is no jump. Such a duplicate counts as the jump only if
//! the series has no other duplicates.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

use super::zone::ParsedTime;

/// The maximum number of series, and of repeated hours, that are tracked. Any further hours remain unresolved.
const MAX_ENTRIES: usize = 1 << 20;

/// One of the two occurrences of a local time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeOccurrence {
    Earlier,
    Later,
}

/// The direction of the times in a series.
#[derive(Default)]
struct SeriesTrend {
    last_time: Option<i64>,
    rises: u64,
    falls: u64,
    /// True if two successive rows outside of repeated hours have the same time.
    has_duplicates: bool,
    /// If the previous row was in a repeated hour: that hour's local day and the line on which it began.
    current_hour: Option<(i32, u64)>,
}

/// Counts the steps of one kind (forward, backward or equal) between successive rows.
#[derive(Default)]
struct StepCounter {
    count: u64,
    last_line: u64,
}

impl StepCounter {
    fn record(&mut self, line: u64) {
        self.count += 1;
        self.last_line = line;
    }
}

/// Successive rows of one series in one repeated hour. If the hour recurs later in the file, it gets a new entry.
#[derive(Default)]
struct RepeatedHour {
    rises: StepCounter,
    falls: StepCounter,
    duplicates: StepCounter,
}

/// Tracks the row order of each series.
#[derive(Default)]
pub struct RepeatedHours {
    trends: HashMap<u64, SeriesTrend, RandomState>,
    /// Keyed by series and first line.
    hours: BTreeMap<(u64, u64), RepeatedHour>,
    first_untracked_line: Option<u64>,
}

impl RepeatedHours {
    pub fn observe(&mut self, series: u64, line: u64, parsed_time: ParsedTime) {
        let time = parsed_time.earliest();
        let is_repeated = matches!(parsed_time, ParsedTime::Repeated { .. });
        let is_full = self.trends.len().max(self.hours.len()) >= MAX_ENTRIES;
        if is_full && is_repeated {
            self.first_untracked_line.get_or_insert(line);
        }
        if is_full && (is_repeated || !self.trends.contains_key(&series)) {
            return;
        }
        let trend = self.trends.entry(series).or_default();
        let step = trend.last_time.replace(time).map(|last| time.cmp(&last));
        trend.rises += u64::from(step == Some(Ordering::Greater));
        trend.falls += u64::from(step == Some(Ordering::Less));
        let ParsedTime::Repeated { day, .. } = parsed_time else {
            trend.has_duplicates |= step == Some(Ordering::Equal);
            trend.current_hour = None;
            return;
        };
        let ongoing_hour = trend
            .current_hour
            .filter(|(current_day, _)| *current_day == day);
        let (_, first_line) = *trend
            .current_hour
            .insert(ongoing_hour.unwrap_or((day, line)));
        let hour = self.hours.entry((series, first_line)).or_default();
        if ongoing_hour.is_none() {
            return;
        }
        match step {
            Some(Ordering::Greater) => hour.rises.record(line),
            Some(Ordering::Less) => hour.falls.record(line),
            Some(Ordering::Equal) => hour.duplicates.record(line),
            None => {}
        }
    }

    /// The occurrence that a row in a repeated hour belongs to; `None` if the row order does not determine it.
    pub fn occurrence(&self, series: u64, line: u64) -> Option<TimeOccurrence> {
        let is_tracked = self
            .first_untracked_line
            .is_none_or(|untracked| line < untracked);
        if !is_tracked {
            return None;
        }
        let trend = self.trends.get(&series)?;
        let (_, hour) = self.hours.range((series, 0)..=(series, line)).next_back()?;
        // Require a clear sort direction. A few out-of-order rows, such as the jump back itself, are tolerated, but
        // shuffled rows are not.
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
            TimeOccurrence::Earlier
        } else {
            TimeOccurrence::Later
        })
    }

    /// The first line whose occurrence the row order does not determine.
    pub fn first_unresolved_line(&self) -> Option<u64> {
        let unresolved = self
            .hours
            .keys()
            .filter(|(series, line)| self.occurrence(*series, *line).is_none());
        unresolved
            .map(|(_, line)| *line)
            .chain(self.first_untracked_line)
            .min()
    }
}
