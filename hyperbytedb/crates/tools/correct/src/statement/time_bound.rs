//! Comparisons with `time`.

use std::sync::LazyLock;

use influxql::ast::{BinaryOp, Expr};
use influxql::{find_time_slip, find_zone, split_condition};
use points::TimeSpan;
use regex::Regex;

use super::term::MAX_DEPTH;
use crate::error::StatementError;

/// A date and a time of day, whose seconds and zone may be missing.
static CLOCK_TIME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"^([0-9-]{10})[ T]([0-9]{1,2}:[0-9]{2})(:[0-9.]+)?(Z|[+-][0-9:]{5})?$")
        .expect("the pattern is valid")
});

/// The times at which `left op right` is true. One side is `time`. A slip, such as a date without quotes, is an
/// error.
pub fn compared_times(
    op: BinaryOp,
    left: &Expr,
    right: &Expr,
    now: i64,
    zone: Option<&str>,
) -> Result<TimeSpan, StatementError> {
    let comparison = with_whole_times(op, left, right, 0)?;
    if let Some(slip) = find_time_slip(&comparison, now) {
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

    let complete = |side: &Expr| match side.without_parentheses() {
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

#[cfg(test)]
mod tests {
    use influxql::parse_correction;
    use points::calendar::{HOUR_NS, SECOND_NS};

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
            assert!(message.to_string().contains("YYYY-MM-DD"), "{message}");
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
