//! Comparisons with `time`.
//!
//! InfluxQL takes any number for a time, so a slip such as `time >= 2026-09-25` selects the whole history. A query then
//! only shows too much, but a correction would change it all.

use std::ops::{Range, RangeInclusive};
use std::sync::LazyLock;

use chrono::NaiveDate;
use influxql::ast::{BinaryOp, Expr};
use influxql::{find_zone, split_condition};
use points::TimeSpan;
use points::calendar::{HOUR_NS, SECOND_NS};
use regex::Regex;

use super::term::{MAX_DEPTH, without_parentheses};
use crate::error::{StatementError, TimeSlip};
use crate::node::rfc3339;

/// The times until April 1970, which a timestamp in seconds, milliseconds or microseconds gives without its unit.
const EARLY_1970: Range<i64> = 0..10_000_000 * SECOND_NS;
/// The years from 1973 to 2255, in seconds.
const PLAUSIBLE_SECONDS: Range<i64> = 100_000_000..9_000_000_000;
const UNITS: [(&str, i64); 3] = [("s", SECOND_NS), ("ms", 1_000_000), ("u", 1000)];
/// The numbers that count as a year even if no month and day follow.
const RECENT_YEARS: RangeInclusive<i64> = 2001..=2099;
/// A longer duration may be a timestamp with its unit.
const MAX_AGE_NS: i64 = 10 * 366 * 24 * HOUR_NS;
/// Stands for a date whose parts are not in the order of year, month and day.
const DATE_PATTERN: &str = "YYYY-MM-DD";

/// A date and a time of day, whose seconds and zone may be missing.
static CLOCK_TIME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^([0-9-]{10})[ T]([0-9]{1,2}:[0-9]{2})(:[0-9.]+)?(Z|[+-][0-9:]{5})?$")
        .expect("the pattern is valid")
});

/// The times at which `left op right` is true. One side is `time`.
pub fn compared_times(
    op: BinaryOp,
    left: &Expr,
    right: &Expr,
    now: i64,
    zone: Option<&str>,
) -> Result<TimeSpan, StatementError> {
    let bound = if without_parentheses(left).is_time() {
        right
    } else {
        left
    };
    let comparison = with_whole_times(op, left, right, 0)?;
    if let Some(slip) = find_slip(without_parentheses(bound), now) {
        return Err(slip.into());
    }

    let (_, range) = split_condition(Some(&comparison), now, zone.and_then(find_zone))?;
    Ok(TimeSpan::new(range.min, range.max))
}

/// `left op right`, in which each time of day has a form that a query accepts.
fn with_whole_times(
    op: BinaryOp,
    left: &Expr,
    right: &Expr,
    depth: usize,
) -> Result<Expr, StatementError> {
    if depth > MAX_DEPTH {
        return Err(StatementError::TooDeep);
    }

    let complete = |side: &Expr| match without_parentheses(side) {
        Expr::String(text) => Ok(Expr::String(whole_time(text))),
        Expr::Binary { op, lhs, rhs } => with_whole_times(*op, lhs, rhs, depth + 1),
        other => Ok(other.clone()),
    };
    Ok(Expr::Binary {
        op,
        lhs: Box::new(complete(left)?),
        rhs: Box::new(complete(right)?),
    })
}

fn whole_time(text: &str) -> String {
    let Some(parts) = CLOCK_TIME.captures(text) else {
        return text.to_string();
    };

    let seconds = parts.get(3).map_or(":00", |part| part.as_str());
    match parts.get(4) {
        Some(zone) => format!("{}T{}{seconds}{}", &parts[1], &parts[2], zone.as_str()),
        None => format!("{} {}{seconds}", &parts[1], &parts[2]),
    }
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
    duration_without_now(bound).or_else(|| parts.iter().copied().find_map(offset_without_unit))
}

/// `None` if the bound is no time, which the caller's own evaluation reports.
fn evaluate(bound: &Expr, now: i64) -> Option<i64> {
    let time = Expr::VarRef {
        name: "time".to_string(),
        cast: None,
    };
    let comparison = with_whole_times(BinaryOp::Eq, &time, bound, 0).ok()?;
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
            .contains(&(time_ns / SECOND_NS))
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
    let unit_ns = if length_ns < 0 { SECOND_NS } else { HOUR_NS };
    let is_age = (1..=MAX_AGE_NS).contains(&age_ns) && age_ns % unit_ns == 0;
    is_age.then(|| TimeSlip::DurationWithoutNow {
        duration: bound.to_string(),
        age: Expr::Duration(age_ns).to_string(),
        literal: rfc3339(length_ns),
    })
}

/// Recognizes `now() - 30`.
fn offset_without_unit(part: &Expr) -> Option<TimeSlip> {
    let Expr::Binary {
        op: BinaryOp::Add | BinaryOp::Sub,
        lhs,
        rhs,
    } = part
    else {
        return None;
    };

    match **rhs {
        Expr::Integer(number @ 1..SECOND_NS) if lhs.has_call() => {
            Some(TimeSlip::OffsetWithoutUnit(number))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use influxql::parse_correction;

    use super::*;

    const NOW: i64 = 1_790_000_000 * SECOND_NS;
    /// 2026-09-21T07:00:00Z.
    const SEVEN_O_CLOCK: i64 = 1_789_974_000 * SECOND_NS;

    fn first_time(comparison: &str) -> Result<i64, StatementError> {
        let statement = parse_correction(&format!("DELETE WHERE {comparison}")).unwrap();
        let Some(Expr::Binary { op, lhs, rhs }) = &statement.condition else {
            panic!("{comparison} is no comparison");
        };
        compared_times(*op, lhs, rhs, NOW, None).map(|span| span.first)
    }

    #[test]
    fn slip_is_refused_with_a_spelling_that_is_accepted() {
        for (bound, spelling) in [
            ("2026-09-25", "'2026-09-25'"),
            ("(2026/09/25)", "'2026-09-25'"),
            ("2026-09-25 + 1d", "'2026-09-25'"),
            ("20260925", "'2026-09-25'"),
            ("\"2026-09-25\"", "'2026-09-25'"),
            ("2026-09", "'2026-09-01'"),
            ("2026", "'2026-01-01'"),
            ("1758758400", "1758758400s"),
            ("1758758400", "'1970-01-01T00:00:01.758758400Z'"),
            ("1758758400.5", "1758758400s"),
            ("1758758400 - 1s", "1758758400s"),
            ("1758758400000", "1758758400000ms"),
            ("1758758400000000", "1758758400000000u"),
            ("now() - 30", "30ns"),
            ("-7d", "now() - 1w"),
            ("-30s", "now() - 30s"),
            ("-1h", "'1969-12-31T23:00:00Z'"),
            ("36h", "now() - 36h"),
            ("36h", "'1970-01-02T12:00:00Z'"),
        ] {
            for comparison in [format!("time >= {bound}"), format!("{bound} > time")] {
                let message = first_time(&comparison).unwrap_err().to_string();
                assert!(message.contains(spelling), "{comparison}: {message}");
            }
            first_time(&format!("time >= {spelling}")).unwrap();
        }
    }

    #[test]
    fn date_in_another_order_is_refused_without_a_guess() {
        for bound in ["9/10/2026", "25-09-26"] {
            let message = first_time(&format!("time >= {bound}")).unwrap_err();
            assert!(message.to_string().contains(DATE_PATTERN), "{message}");
        }
    }

    #[test]
    fn intended_bound_has_its_meaning() {
        for (bound, time) in [
            ("0", 0),
            ("5", 5),
            ("-5", -5),
            ("1789974000000000000", SEVEN_O_CLOCK),
            ("1789974000000000000 - 1", SEVEN_O_CLOCK - 1),
            ("1789974000 * 1000000000", SEVEN_O_CLOCK),
            ("1789974000s", SEVEN_O_CLOCK),
            ("'2026-09-21 07:00'", SEVEN_O_CLOCK),
            ("'2026-09-21 7:00'", SEVEN_O_CLOCK),
            ("'2026-09-21T07:00'", SEVEN_O_CLOCK),
            ("'2026-09-21T07:00:00'", SEVEN_O_CLOCK),
            ("'2026-09-21 09:00+02:00'", SEVEN_O_CLOCK),
            ("'2026-09-21 07:00:00.000000001'", SEVEN_O_CLOCK + 1),
            ("'2026-09-21 09:00' - (1h + 1h)", SEVEN_O_CLOCK),
            ("now() - 1h", NOW - HOUR_NS),
            ("now() - 3600000000000", NOW - HOUR_NS),
        ] {
            assert_eq!(first_time(&format!("time >= {bound}")).unwrap(), time);
        }
    }
}
