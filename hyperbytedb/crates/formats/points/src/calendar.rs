//! Date arithmetic in the proleptic Gregorian calendar.

use chrono::{DateTime, SecondsFormat};

/// A second in nanoseconds.
pub const SECOND_NS: i64 = 1_000_000_000;
/// A minute in nanoseconds.
pub const MINUTE_NS: i64 = 60 * SECOND_NS;
/// An hour in nanoseconds.
pub const HOUR_NS: i64 = 60 * MINUTE_NS;
/// A day of UTC in nanoseconds.
pub const DAY_NS: i64 = 24 * HOUR_NS;
/// A week of UTC in nanoseconds.
pub const WEEK_NS: i64 = 7 * DAY_NS;

/// The number of days from March 1 of the year 0 to 1970-01-01.
const DAYS_BEFORE_1970: i64 = 719_468;
/// The number of days in an era of 400 years, after which leap days repeat.
const DAYS_PER_ERA: i64 = 146_097;

/// Formats nanoseconds since 1970 as RFC 3339 in UTC, with 0, 3, 6 or 9 decimals.
#[must_use]
pub fn rfc3339(time: i64) -> String {
    DateTime::from_timestamp_nanos(time).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

/// The year, month (from 1) and day (from 1) of a number of days since 1970-01-01. The calculation uses eras that begin
/// on March 1, so that leap days come last.
#[must_use]
pub fn date_from_days(days: i64) -> (i64, u64, u64) {
    let shifted = days + DAYS_BEFORE_1970;
    let era = shifted.div_euclid(DAYS_PER_ERA);
    let day_of_era = shifted.rem_euclid(DAYS_PER_ERA);
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 {
        month_from_march + 3
    } else {
        month_from_march - 9
    };
    let year = year_of_era + era * 400 + i64::from(month <= 2);
    (year, month.unsigned_abs(), day.unsigned_abs())
}

/// Converts days since 1970-01-01 to months since January 1970.
#[must_use]
pub fn month_from_days(days: i64) -> i64 {
    let (year, month, _) = date_from_days(days);
    (year - 1970) * 12 + month.cast_signed() - 1
}

/// Converts months since January 1970 to the first day of that month, in days since 1970-01-01.
#[must_use]
pub fn first_day_of_month(month: i64) -> i64 {
    let months_from_march = month - 2;
    let year = months_from_march.div_euclid(12) + 1970;
    let month = months_from_march.rem_euclid(12);
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let day_of_era =
        365 * year_of_era + year_of_era / 4 - year_of_era / 100 + (153 * month + 2) / 5;
    era * DAYS_PER_ERA + day_of_era - DAYS_BEFORE_1970
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_from_days_matches_known_dates() {
        assert_eq!(date_from_days(0), (1970, 1, 1));
        assert_eq!(date_from_days(-1), (1969, 12, 31));
        assert_eq!(date_from_days(19_782), (2024, 2, 29));
        assert_eq!(date_from_days(-106_752), (1677, 9, 21));
        assert_eq!(date_from_days(106_751), (2262, 4, 11));
    }

    #[test]
    fn first_day_of_month_round_trips() {
        for month in -3_500..3_500 {
            let first = first_day_of_month(month);
            assert_eq!(date_from_days(first).2, 1);
            assert_eq!(month_from_days(first), month);
            assert_eq!(month_from_days(first - 1), month - 1);
        }
        assert_eq!(first_day_of_month(0), 0);
    }

    /// Checks that each date follows the previous one throughout a 400-year era. Eras repeat, so this covers all dates.
    #[test]
    fn consecutive_days_yield_consecutive_dates() {
        let mut previous = date_from_days(-1);
        for day in 0..=DAYS_PER_ERA {
            let date = date_from_days(day);
            let (year, month, day_of_month) = previous;
            let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
            let length = match month {
                2 => 28 + u64::from(is_leap),
                4 | 6 | 9 | 11 => 30,
                _ => 31,
            };
            let next = match (month, day_of_month) {
                (12, 31) => (year + 1, 1, 1),
                (month, last) if last == length => (year, month + 1, 1),
                (month, day_of_month) => (year, month, day_of_month + 1),
            };
            assert_eq!(date, next);
            previous = date;
        }
    }
}
