//! The times for which a task's runs are scheduled. All are in UTC, in nanoseconds since 1970.

use chrono::{DateTime, Datelike, NaiveDate, NaiveTime};
use croner::Cron;
use croner::parser::CronParser;
use storage::TaskSchedule;

use super::option::OptionError;

pub const SECOND_NS: i64 = 1_000_000_000;
/// Skipped runs are counted one by one, so the count stops at this limit.
const MAX_COUNTED_RUNS: usize = 10_000;
/// InfluxDB aligns intervals to the year 1, which puts weeks on Mondays.
const YEAR_ONE_SECONDS: i64 = -62_135_596_800;

/// A parsed [`TaskSchedule`].
#[derive(Debug, Clone)]
pub enum RunTimes {
    /// An interval of this many seconds.
    Seconds(i64),
    /// An interval of this many calendar months. Runs are at midnight on the first of a month.
    Months(i64),
    Cron(Box<Cron>),
}

/// Where a task continues its schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUp {
    /// The scheduled time of the first run to make.
    pub first_ns: i64,
    /// The number of earlier runs that are left out. Counting stops at 10,000.
    pub skipped: u64,
}

impl RunTimes {
    /// Parses `every` or `cron`. The cron expression `@every DURATION` is an interval too.
    ///
    /// # Errors
    /// When the interval or the cron expression is invalid.
    pub fn parse(schedule: &TaskSchedule) -> Result<Self, OptionError> {
        let text = match schedule {
            TaskSchedule::Every(text) => return Self::parse_interval(text),
            TaskSchedule::Cron(text) => text,
        };
        if let Some(interval) = text.strip_prefix("@every ") {
            return Self::parse_interval(interval.trim());
        }
        if text.contains("TZ=") {
            let cause = "schedules are in UTC, so leave out the time zone";
            return Err(OptionError::Cron(cause.to_string()));
        }
        // As in InfluxDB, a day must match both its fields, and `5/10` is a step that begins at 5.
        let parser = CronParser::builder().dom_and_dow(true).sloppy_ranges(true);
        let cron = parser.build().parse(text);
        let cron = cron.map_err(|error| OptionError::Cron(error.to_string()))?;
        Ok(Self::Cron(Box::new(cron)))
    }

    fn parse_interval(text: &str) -> Result<Self, OptionError> {
        let duration = flux_syntax::parse_duration(text).ok_or(OptionError::Every)?;
        match (duration.months, duration.nanoseconds) {
            (months @ 1.., 0) => Ok(Self::Months(months)),
            (0, length @ 1..) if length % SECOND_NS == 0 => Ok(Self::Seconds(length / SECOND_NS)),
            _ => Err(OptionError::Every),
        }
    }

    /// The first time after `time_ns`, if there is one.
    pub fn after(&self, time_ns: i64) -> Option<i64> {
        self.find(time_ns, true)
    }

    /// The last time at or before `time_ns`, if there is one.
    pub fn latest(&self, time_ns: i64) -> Option<i64> {
        self.find(time_ns, false)
    }

    /// Finds the first run to make, if all from `next_ns` to `newest_ns` are outstanding; `None` if there are none.
    /// Runs more than `catch_up_ns` before `newest_ns` are skipped, except for the latest.
    pub fn catch_up(&self, next_ns: i64, newest_ns: i64, catch_up_ns: i64) -> Option<CatchUp> {
        let oldest_ns = newest_ns.saturating_sub(catch_up_ns);
        if next_ns >= oldest_ns {
            return (next_ns <= newest_ns).then_some(CatchUp {
                first_ns: next_ns,
                skipped: 0,
            });
        }
        let first_ns = self.after(oldest_ns - 1).filter(|ns| *ns <= newest_ns);
        let first_ns = first_ns.or_else(|| self.latest(newest_ns))?;
        let missed = std::iter::successors(Some(next_ns), |ns| self.after(*ns));
        let skipped = missed.take_while(|ns| *ns < first_ns);
        let skipped = skipped.take(MAX_COUNTED_RUNS).count() as u64;
        Some(CatchUp { first_ns, skipped })
    }

    fn find(&self, time_ns: i64, is_after: bool) -> Option<i64> {
        let seconds = time_ns.div_euclid(SECOND_NS);
        let time = DateTime::from_timestamp(seconds, 0)?;
        let align = |count: i64, length: i64| {
            (count.div_euclid(length) + i64::from(is_after)).checked_mul(length)
        };
        let run_seconds = match self {
            Self::Seconds(length) => align(seconds - YEAR_ONE_SECONDS, *length)? + YEAR_ONE_SECONDS,
            Self::Months(length) => {
                let month = i64::from(time.year() - 1) * 12 + i64::from(time.month0());
                let month = i32::try_from(align(month, *length)?).ok()?;
                let day =
                    NaiveDate::from_ymd_opt(month / 12 + 1, month.unsigned_abs() % 12 + 1, 1)?;
                day.and_time(NaiveTime::MIN).and_utc().timestamp()
            }
            Self::Cron(cron) if is_after => {
                cron.find_next_occurrence(&time, false).ok()?.timestamp()
            }
            Self::Cron(cron) => cron.find_previous_occurrence(&time, true).ok()?.timestamp(),
        };
        run_seconds.checked_mul(SECOND_NS)
    }
}

#[cfg(test)]
mod tests {
    use points::calendar::rfc3339;
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<RunTimes, OptionError> {
        RunTimes::parse(&if text.contains([' ', '@']) {
            TaskSchedule::Cron(text.into())
        } else {
            TaskSchedule::Every(text.into())
        })
    }

    /// The next two times after noon on Wednesday, 2025-01-15.
    const NEXT_TIMES: [(&str, &str, &str); 11] = [
        ("1h", "2025-01-15T13:00:00", "2025-01-15T14:00:00"),
        ("1w", "2025-01-20T00:00:00", "2025-01-27T00:00:00"),
        ("3mo", "2025-04-01T00:00:00", "2025-07-01T00:00:00"),
        ("1y", "2026-01-01T00:00:00", "2027-01-01T00:00:00"),
        ("@every 90s", "2025-01-15T12:01:30", "2025-01-15T12:03:00"),
        ("@daily", "2025-01-16T00:00:00", "2025-01-17T00:00:00"),
        ("0 1 * * 0", "2025-01-19T01:00:00", "2025-01-26T01:00:00"),
        ("0 1 * * SUN", "2025-01-19T01:00:00", "2025-01-26T01:00:00"),
        (
            "5/20 * * * * *",
            "2025-01-15T12:00:05",
            "2025-01-15T12:00:25",
        ),
        ("0 0 13 * FRI", "2025-06-13T00:00:00", "2026-02-13T00:00:00"),
        ("0 0 29 2 *", "2028-02-29T00:00:00", "2032-02-29T00:00:00"),
    ];

    #[test]
    fn schedules_give_the_times_of_the_calendar() {
        let start = flux_syntax::parse_time("2025-01-15T12:00:00Z").unwrap();
        for (text, first, second) in NEXT_TIMES {
            let times = parse(text).unwrap();
            let next = times.after(start).unwrap();
            let actual = [next, times.after(next).unwrap()].map(rfc3339);
            assert_eq!(
                actual,
                [first, second].map(|time| format!("{time}Z")),
                "{text}"
            );
        }
    }

    #[test]
    fn schedule_without_whole_seconds_or_a_time_is_refused() {
        for text in [
            "0s",
            "1500ms",
            "1mo1d",
            "soon",
            "61 * * * *",
            "* * *",
            "@every é",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert_eq!(parse("0 0 30 2 *").unwrap().after(0), None);
        assert_eq!(parse("1000000y").unwrap().after(0), None);
    }

    #[test]
    fn old_runs_are_skipped_except_for_the_latest() {
        let first = |now: i64, catch_up: i64| {
            let run = RunTimes::Seconds(60).catch_up(
                60 * SECOND_NS,
                now * SECOND_NS,
                catch_up * SECOND_NS,
            );
            run.map(|run| (run.first_ns / SECOND_NS, run.skipped))
        };
        assert_eq!(first(59, 600), None);
        assert_eq!(first(600, 600), Some((60, 0)));
        assert_eq!(first(600, 300), Some((300, 4)));
        assert_eq!(first(650, 10), Some((600, 9)));
    }

    proptest! {
        #[test]
        fn time_lies_between_two_consecutive_runs(
            time in 0..4_000_000_000 * SECOND_NS,
            index in 0..NEXT_TIMES.len(),
        ) {
            let times = parse(NEXT_TIMES[index].0).unwrap();
            let (latest, next) = (times.latest(time).unwrap(), times.after(time).unwrap());
            prop_assert!(latest <= time && time < next);
            prop_assert_eq!(times.after(latest), Some(next));
            prop_assert_eq!(times.latest(next), Some(next));
        }
    }
}
