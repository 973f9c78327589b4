//! Finds the slips in comparisons with `time`.
//!
//! InfluxQL takes any number for a time, so a slip such as `time >= 2026-09-25` selects the whole history. A query then
//! only shows too much, but a delete or a correction would change it all.

use std::ops::{Range, RangeInclusive};

use chrono::{DateTime, NaiveDate, SecondsFormat};

use crate::ast::{BinaryOp, Expr};
use crate::duration::{DAY, HOUR, MINUTE, SECOND};
use crate::time_range::split_condition;

/// The start of 1971. Every timestamp that has lost its unit lies before it, and hardly any real point does.
pub const YEAR_1971_NS: i64 = 365 * DAY;

/// The times until April 1970, which a timestamp in seconds, milliseconds or microseconds gives without its unit.
const EARLY_1970: Range<i64> = 0..10_000_000 * SECOND;
/// The years from 1973 to 2255, in seconds.
const PLAUSIBLE_SECONDS: Range<i64> = 100_000_000..9_000_000_000;
const UNITS: [(&str, i64); 3] = [("s", SECOND), ("ms", 1_000_000), ("u", 1000)];
/// The numbers that count as a year even if no month and day follow.
const RECENT_YEARS: RangeInclusive<i64> = 2001..=2099;
/// A longer duration may be a timestamp with its unit.
const MAX_AGE_NS: i64 = 10 * 366 * DAY;
/// The times that a number or a duration gives if it was meant as a date, a timestamp in another unit or an age.
pub const NEAR_1970: Range<i64> = -MAX_AGE_NS..YEAR_1971_NS;
/// As in `time > 1`, people write such numbers on purpose, to say "all".
const SMALL_NUMBERS: Range<i64> = -999..1000;
/// Stands for a date whose parts are not in the order of year, month and day.
const DATE_PATTERN: &str = "YYYY-MM-DD";

/// A bound on `time` that almost certainly means another time than was intended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimeSlip {
    #[error(
        "time is compared with {bound}, which is no date, because it has no single quotes; write the date as '{date}'"
    )]
    UnquotedDate { bound: String, date: String },
    #[error(
        "time is compared with {number}, which counts nanoseconds, because it has no unit; write {number}{unit} for \
         {intended}, or '{literal}' if you do mean that time"
    )]
    TimeWithoutUnit {
        number: i64,
        unit: &'static str,
        intended: String,
        literal: String,
    },
    #[error(
        "the bound on time adds or subtracts {0} nanoseconds, because that number has no unit; write {0}ms for milliseconds, \
         {0}s for seconds, {0}d for days, or {0}ns if you do mean nanoseconds"
    )]
    OffsetWithoutUnit(i64),
    #[error(
        "time is compared with {duration}, which counts from 1970; write now() - {age}, or '{literal}' if you do \
         mean that time"
    )]
    DurationWithoutNow {
        duration: String,
        age: String,
        literal: String,
    },
    #[error(
        "time is compared with {bound}, which means {literal}; write a date in single quotes, an age such as now() - 1h, \
         or '{literal}' if you do mean that time"
    )]
    Near1970 { bound: String, literal: String },
}

/// The first slip among the comparisons with `time` in a condition. `now` is the value of `now()` in nanoseconds.
#[must_use]
pub fn find_time_slip(condition: &Expr, now: i64) -> Option<TimeSlip> {
    bounds(condition)
        .into_iter()
        .find_map(|bound| find_slip(bound, now))
}

/// The first bound that lies around 1970, although it is not written as a date. This finds the slips that
/// [`find_time_slip`] cannot explain, but also the small timestamps of tests.
#[must_use]
pub fn find_bound_near_1970(condition: &Expr, now: i64) -> Option<TimeSlip> {
    bounds(condition).into_iter().find_map(|bound| {
        let time = evaluate(bound, now)?;
        let has_date = bound.any(|part| matches!(part, Expr::String(_)));
        let is_suspect = NEAR_1970.contains(&time)
            && !SMALL_NUMBERS.contains(&time)
            && !has_date
            && !bound.has_call();
        is_suspect.then(|| TimeSlip::Near1970 {
            bound: bound.to_string(),
            literal: rfc3339(time),
        })
    })
}

/// All that a condition compares with `time`.
fn bounds(condition: &Expr) -> Vec<&Expr> {
    let mut bounds = Vec::new();
    condition.walk(&mut |part| {
        if let Expr::Binary { lhs, rhs, .. } = part {
            match [lhs, rhs].map(|side| side.without_parentheses()) {
                [time, bound] | [bound, time] if time.is_time() => bounds.push(bound),
                _ => {}
            }
        }
    });
    bounds
}

fn find_slip(bound: &Expr, now: i64) -> Option<TimeSlip> {
    let mut parts = Vec::new();
    bound.walk(&mut |part| parts.push(part));

    let date = date_in_one_word(bound).or_else(|| parts.iter().copied().find_map(calculated_date));
    if let Some(date) = date {
        let bound = bound.to_string();
        return Some(TimeSlip::UnquotedDate { bound, date });
    }

    if evaluate(bound, now).is_some_and(|time| EARLY_1970.contains(&time))
        && let Some(slip) = parts.iter().copied().find_map(time_without_unit)
    {
        return Some(slip);
    }
    duration_without_now(bound).or_else(|| {
        parts
            .iter()
            .copied()
            .find_map(|part| offset_without_unit(part, now))
    })
}

/// `None` if the bound is no time, which the caller's own evaluation reports.
fn evaluate(bound: &Expr, now: i64) -> Option<i64> {
    let time = Expr::VarRef {
        name: "time".to_string(),
        cast: None,
    };
    let comparison = Expr::Binary {
        op: BinaryOp::Eq,
        lhs: Box::new(time),
        rhs: Box::new(bound.clone()),
    };
    let (_, range) = split_condition(Some(&comparison), now, None).ok()?;
    Some(range.min)
}

fn spell_date(year: i64, month: i64, day: i64) -> Option<String> {
    let date = NaiveDate::from_ymd_opt(
        year.try_into().ok()?,
        month.try_into().ok()?,
        day.try_into().ok()?,
    )?;
    (1970..=2261).contains(&year).then(|| date.to_string())
}

/// Recognizes `2026`, `20260925` and `"2026-09-25"`.
fn date_in_one_word(bound: &Expr) -> Option<String> {
    match bound {
        Expr::Integer(year) if RECENT_YEARS.contains(year) => spell_date(*year, 1, 1),
        Expr::Integer(digits) => spell_date(digits / 10_000, digits / 100 % 100, digits % 100),
        Expr::VarRef { name, .. } => {
            name.get(..10)?.parse::<NaiveDate>().ok()?;
            Some(name.clone())
        }
        _ => None,
    }
}

/// Recognizes `2026-09-25`, `2026-09` and `25/09/2026`.
fn calculated_date(part: &Expr) -> Option<String> {
    let (start, last) = split_date(part)?;
    if let Expr::Integer(year) = start {
        return spell_date(*year, last, 1).filter(|_| RECENT_YEARS.contains(year));
    }

    let (Expr::Integer(first @ 1..=9999), second) = split_date(start)? else {
        return None;
    };
    Some(spell_date(*first, second, last).unwrap_or_else(|| DATE_PATTERN.to_string()))
}

/// What stands before the last `-` or `/`, and the small number after it.
fn split_date(part: &Expr) -> Option<(&Expr, i64)> {
    match part {
        Expr::Binary {
            op: BinaryOp::Sub | BinaryOp::Div,
            lhs,
            rhs,
        } => match **rhs {
            Expr::Integer(number @ 1..=9999) => Some((lhs.as_ref(), number)),
            _ => None,
        },
        _ => None,
    }
}

fn time_without_unit(part: &Expr) -> Option<TimeSlip> {
    let number = match *part {
        Expr::Integer(number) => number,
        Expr::Number(number) => number as i64,
        _ => return None,
    };

    let (unit, intended_ns) = UNITS.into_iter().find_map(|(unit, unit_ns)| {
        let time_ns = number.checked_mul(unit_ns)?;
        PLAUSIBLE_SECONDS
            .contains(&(time_ns / SECOND))
            .then_some((unit, time_ns))
    })?;
    Some(TimeSlip::TimeWithoutUnit {
        number,
        unit,
        intended: rfc3339(intended_ns),
        literal: rfc3339(number),
    })
}

/// Recognizes `7d`, and `-30s` as Flux spells it.
fn duration_without_now(bound: &Expr) -> Option<TimeSlip> {
    let Expr::Duration(length_ns) = *bound else {
        return None;
    };

    let age_ns = length_ns.saturating_abs();
    let unit_ns = if length_ns < 0 { SECOND } else { HOUR };
    let is_age = (1..=MAX_AGE_NS).contains(&age_ns) && age_ns % unit_ns == 0;
    is_age.then(|| TimeSlip::DurationWithoutNow {
        duration: bound.to_string(),
        age: Expr::Duration(age_ns).to_string(),
        literal: rfc3339(length_ns),
    })
}

/// Recognizes `now() - 30` and `now() - 30 * 86400`. Programs that count nanoseconds subtract whole minutes, or more than an
/// hour.
fn offset_without_unit(part: &Expr, now: i64) -> Option<TimeSlip> {
    let Expr::Binary {
        op: BinaryOp::Add | BinaryOp::Sub,
        lhs,
        rhs,
    } = part
    else {
        return None;
    };

    let has_unit = rhs.any(|part| {
        matches!(
            part,
            Expr::Duration(_) | Expr::Months(_) | Expr::String(_) | Expr::Call { .. }
        )
    });
    if has_unit || !lhs.has_call() {
        return None;
    }

    let offset = evaluate(rhs, now)?.saturating_abs();
    (offset < HOUR && offset % MINUTE != 0).then_some(TimeSlip::OffsetWithoutUnit(offset))
}

fn rfc3339(time: i64) -> String {
    DateTime::from_timestamp_nanos(time).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}
