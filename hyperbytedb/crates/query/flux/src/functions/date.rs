//! The package `date`. Wherever it takes a time, a duration means that long after now.

use chrono::{Datelike, NaiveDateTime, Timelike};

use super::Function;
use super::arguments::Time;
use super::declare::{constants, declare};
use crate::error::{Error, Result};
use crate::time::{Duration, Location, civil};
use crate::value::Value;

pub(super) const CONSTANTS: &[Function] = constants! {
    /// 0, a result of `date.weekDay`.
    "date.Sunday" => Value::Int(0);
    /// 1, a result of `date.weekDay`.
    "date.Monday" => Value::Int(1);
    /// 2, a result of `date.weekDay`.
    "date.Tuesday" => Value::Int(2);
    /// 3, a result of `date.weekDay`.
    "date.Wednesday" => Value::Int(3);
    /// 4, a result of `date.weekDay`.
    "date.Thursday" => Value::Int(4);
    /// 5, a result of `date.weekDay`.
    "date.Friday" => Value::Int(5);
    /// 6, a result of `date.weekDay`.
    "date.Saturday" => Value::Int(6);
    /// 1, a result of `date.month`.
    "date.January" => Value::Int(1);
    /// 2, a result of `date.month`.
    "date.February" => Value::Int(2);
    /// 3, a result of `date.month`.
    "date.March" => Value::Int(3);
    /// 4, a result of `date.month`.
    "date.April" => Value::Int(4);
    /// 5, a result of `date.month`.
    "date.May" => Value::Int(5);
    /// 6, a result of `date.month`.
    "date.June" => Value::Int(6);
    /// 7, a result of `date.month`.
    "date.July" => Value::Int(7);
    /// 8, a result of `date.month`.
    "date.August" => Value::Int(8);
    /// 9, a result of `date.month`.
    "date.September" => Value::Int(9);
    /// 10, a result of `date.month`.
    "date.October" => Value::Int(10);
    /// 11, a result of `date.month`.
    "date.November" => Value::Int(11);
    /// 12, a result of `date.month`.
    "date.December" => Value::Int(12);
};

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Moves the clock forward by a duration.
    "date.add"(d: Duration, to: Time, location: Location) => location.add(to, d).map(Value::Time);
    /// Moves the clock back by a duration.
    "date.sub"(d: Duration, from: Time, location: Location) => location.add(from, d.negated()).map(Value::Time);
    /// The start of the window of length `unit` that contains a time.
    "date.truncate"(t: Time, unit: Duration, location: Location) => location.truncate(t, unit).map(Value::Time);
    /// Multiplies a duration.
    "date.scale"(d: Duration, n: i64) => scale(d, n);
    /// What the clocks show, as a time in UTC.
    "date.time"(t: Time, location: Location) => Ok(Value::Time(location.clock_at(t)));
    /// The year.
    "date.year"(t: Time, location: Location) => part(location.clock_at(t), |time| time.year().unsigned_abs());
    /// The quarter, from 1 to 4.
    "date.quarter"(t: Time, location: Location) => part(location.clock_at(t), |time| time.month0() / 3 + 1);
    /// The month, from 1 to 12.
    "date.month"(t: Time, location: Location) => part(location.clock_at(t), Datelike::month);
    /// The ISO week, from 1 to 53.
    "date.week"(t: Time, location: Location) => part(location.clock_at(t), |time| time.iso_week().week());
    /// The day of the year, from 1.
    "date.yearDay"(t: Time, location: Location) => part(location.clock_at(t), Datelike::ordinal);
    /// The day of the month, from 1.
    "date.monthDay"(t: Time, location: Location) => part(location.clock_at(t), Datelike::day);
    /// The day of the week, from 0 for Sunday.
    "date.weekDay"(t: Time, location: Location) => part(location.clock_at(t), |time| time.weekday().num_days_from_sunday());
    /// The hour, from 0 to 23.
    "date.hour"(t: Time, location: Location) => part(location.clock_at(t), Timelike::hour);
    /// The minute of the hour.
    "date.minute"(t: Time, location: Location) => part(location.clock_at(t), Timelike::minute);
    /// The second of the minute.
    "date.second"(t: Time) => part(t, Timelike::second);
    /// The millisecond of the second.
    "date.millisecond"(t: Time) => part(t, |time| time.nanosecond() / 1_000_000);
    /// The microsecond of the second.
    "date.microsecond"(t: Time) => part(t, |time| time.nanosecond() / 1000);
    /// The nanosecond of the second.
    "date.nanosecond"(t: Time) => part(t, Timelike::nanosecond);
};

/// A part of the date or the time of day. `clock` is already shifted to the location.
fn part(clock: i64, part: fn(&NaiveDateTime) -> u32) -> Result<Value> {
    Ok(Value::Int(part(&civil(clock)).into()))
}

fn scale(duration: Duration, factor: i64) -> Result<Value> {
    match (
        duration.months.checked_mul(factor),
        duration.nanoseconds.checked_mul(factor),
    ) {
        (Some(months), Some(nanoseconds)) => Ok(Value::Duration(Duration {
            months,
            nanoseconds,
        })),
        _ => Err(Error::script("the duration is too long")),
    }
}
