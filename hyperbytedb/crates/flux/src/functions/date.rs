//! The package `date`. Wherever it takes a time, a duration means that long after now.

use chrono::{Datelike, NaiveDateTime, Timelike};

use super::{Call, Function, Parameter, maybe, required};
use crate::error::{Error, Result};
use crate::time::{Duration, civil};
use crate::value::Value;

const LOCATION: Parameter = maybe("location");
const TIME: &[Parameter] = &[required("t")];
const LOCAL_TIME: &[Parameter] = &[required("t"), LOCATION];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    Function::scalar("date.add", &[required("d"), required("to"), LOCATION], "Moves the clock forward by a duration.",
        |call| call.location()?.add(call.time("to")?, call.duration("d")?).map(Value::Time)),
    Function::scalar("date.sub", &[required("d"), required("from"), LOCATION], "Moves the clock back by a duration.",
        |call| call.location()?.add(call.time("from")?, call.duration("d")?.negated()).map(Value::Time)),
    Function::scalar("date.truncate", &[required("t"), required("unit"), LOCATION],
        "The start of the window of length `unit` that contains a time.",
        |call| call.location()?.truncate(call.time("t")?, call.duration("unit")?).map(Value::Time)),
    Function::scalar("date.scale", &[required("d"), required("n")], "Multiplies a duration.", scale),
    Function::scalar("date.time", LOCAL_TIME, "What the clocks show, as a time in UTC.",
        |call| clock(call).map(Value::Time)),
    Function::scalar("date.year", LOCAL_TIME, "The year.", |call| local(call, |time| time.year().unsigned_abs())),
    Function::scalar("date.quarter", LOCAL_TIME, "The quarter, from 1 to 4.",
        |call| local(call, |time| time.month0() / 3 + 1)),
    Function::scalar("date.month", LOCAL_TIME, "The month, from 1 to 12.", |call| local(call, Datelike::month)),
    Function::scalar("date.week", LOCAL_TIME, "The ISO week, from 1 to 53.",
        |call| local(call, |time| time.iso_week().week())),
    Function::scalar("date.yearDay", LOCAL_TIME, "The day of the year, from 1.", |call| local(call, Datelike::ordinal)),
    Function::scalar("date.monthDay", LOCAL_TIME, "The day of the month, from 1.", |call| local(call, Datelike::day)),
    Function::scalar("date.weekDay", LOCAL_TIME, "The day of the week, from 0 for Sunday.",
        |call| local(call, |time| time.weekday().num_days_from_sunday())),
    Function::scalar("date.hour", LOCAL_TIME, "The hour, from 0 to 23.", |call| local(call, Timelike::hour)),
    Function::scalar("date.minute", LOCAL_TIME, "The minute of the hour.", |call| local(call, Timelike::minute)),
    Function::scalar("date.second", TIME, "The second of the minute.", |call| utc(call, Timelike::second)),
    Function::scalar("date.millisecond", TIME, "The millisecond of the second.",
        |call| utc(call, |time| time.nanosecond() / 1_000_000)),
    Function::scalar("date.microsecond", TIME, "The microsecond of the second.",
        |call| utc(call, |time| time.nanosecond() / 1000)),
    Function::scalar("date.nanosecond", TIME, "The nanosecond of the second.", |call| utc(call, Timelike::nanosecond)),
    Function::constant("date.Sunday", "0, a result of `date.weekDay`.", || Value::Int(0)),
    Function::constant("date.Monday", "1, a result of `date.weekDay`.", || Value::Int(1)),
    Function::constant("date.Tuesday", "2, a result of `date.weekDay`.", || Value::Int(2)),
    Function::constant("date.Wednesday", "3, a result of `date.weekDay`.", || Value::Int(3)),
    Function::constant("date.Thursday", "4, a result of `date.weekDay`.", || Value::Int(4)),
    Function::constant("date.Friday", "5, a result of `date.weekDay`.", || Value::Int(5)),
    Function::constant("date.Saturday", "6, a result of `date.weekDay`.", || Value::Int(6)),
    Function::constant("date.January", "1, a result of `date.month`.", || Value::Int(1)),
    Function::constant("date.February", "2, a result of `date.month`.", || Value::Int(2)),
    Function::constant("date.March", "3, a result of `date.month`.", || Value::Int(3)),
    Function::constant("date.April", "4, a result of `date.month`.", || Value::Int(4)),
    Function::constant("date.May", "5, a result of `date.month`.", || Value::Int(5)),
    Function::constant("date.June", "6, a result of `date.month`.", || Value::Int(6)),
    Function::constant("date.July", "7, a result of `date.month`.", || Value::Int(7)),
    Function::constant("date.August", "8, a result of `date.month`.", || Value::Int(8)),
    Function::constant("date.September", "9, a result of `date.month`.", || Value::Int(9)),
    Function::constant("date.October", "10, a result of `date.month`.", || Value::Int(10)),
    Function::constant("date.November", "11, a result of `date.month`.", || Value::Int(11)),
    Function::constant("date.December", "12, a result of `date.month`.", || Value::Int(12)),
];

fn clock(call: &Call<'_>) -> Result<i64> {
    Ok(call.location()?.clock_at(call.time("t")?))
}

fn local(call: &Call<'_>, part: fn(&NaiveDateTime) -> u32) -> Result<Value> {
    Ok(Value::Int(part(&civil(clock(call)?)).into()))
}

fn utc(call: &Call<'_>, part: fn(&NaiveDateTime) -> u32) -> Result<Value> {
    Ok(Value::Int(part(&civil(call.time("t")?)).into()))
}

fn scale(call: &Call<'_>) -> Result<Value> {
    let (duration, factor) = (call.duration("d")?, call.int("n")?);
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
