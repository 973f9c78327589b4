//! Makes a statement end at a fixed time, so that two servers return the same points while new ones arrive.

use influxql::ast::{BinaryOp, Expr, SelectStatement, Source, Statement};
use influxql::{deeper, find_zone, parse_query, reduce, split_condition};

/// Replaces `now()` in the conditions of statements, and bounds each `SELECT` that would include newer points. `None`
/// if nothing has to change, or if the text cannot be parsed: then it is best sent as it is.
#[must_use]
pub fn ending_at(text: &str, instant: i64) -> Option<String> {
    let mut query = parse_query(text).ok()?;
    let mut is_changed = false;
    for statement in &mut query.statements {
        is_changed |= match statement {
            Statement::Select(select) => {
                // Bounded first: InfluxDB ends a `SELECT` without a bound at now(), too.
                bound(select, instant) | levels(select, instant)
            }
            Statement::ShowSeries(show) | Statement::ShowFieldKeys(show) => {
                replace(&mut show.condition, instant)
            }
            Statement::ShowTagKeys(keys) => replace(&mut keys.show.condition, instant),
            Statement::ShowTagValues(values) => replace(&mut values.show.condition, instant),
            Statement::ShowMeasurements(show) => replace(&mut show.condition, instant),
            _ => false,
        };
    }
    is_changed.then(|| query.to_string())
}

/// Replaces `now()` in a `SELECT` and its subqueries.
fn levels(select: &mut SelectStatement, instant: i64) -> bool {
    let mut is_changed = replace(&mut select.condition, instant);
    for source in &mut select.sources {
        if let Source::Subquery(inner) = source {
            is_changed |= levels(inner, instant);
        }
    }
    is_changed
}

fn replace(condition: &mut Option<Expr>, instant: i64) -> bool {
    condition
        .as_mut()
        .is_some_and(|condition| replace_now(condition, instant))
}

/// Replaces each side of a comparison that contains `now()` by its value.
fn replace_now(condition: &mut Expr, instant: i64) -> bool {
    let is_now =
        |expr: &Expr| matches!(expr, Expr::Call { name, .. } if name.eq_ignore_ascii_case("now"));
    match condition {
        Expr::Paren(inner) => deeper(|| replace_now(inner, instant)),
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            lhs,
            rhs,
        } => deeper(|| replace_now(lhs, instant) | replace_now(rhs, instant)),
        Expr::Binary { lhs, rhs, .. } => {
            let mut is_changed = false;
            for side in [lhs, rhs] {
                if side.any(is_now) {
                    **side = reduce(side, instant);
                    is_changed = true;
                }
            }
            is_changed
        }
        _ => false,
    }
}

fn bound(select: &mut SelectStatement, instant: i64) -> bool {
    let zone = select.timezone.as_deref().and_then(find_zone);
    let range = split_condition(select.condition.as_ref(), instant, zone);
    if range.is_err() || range.is_ok_and(|(_, range)| range.has_max) {
        return false;
    }
    let end = Expr::Binary {
        op: BinaryOp::LtEq,
        lhs: Box::new(Expr::VarRef {
            name: "time".to_string(),
            cast: None,
        }),
        rhs: Box::new(Expr::Integer(instant)),
    };
    select.condition = Some(match select.condition.take() {
        Some(condition) => Expr::Binary {
            op: BinaryOp::And,
            lhs: Box::new(Expr::Paren(Box::new(condition))),
            rhs: Box::new(end),
        },
        None => end,
    });
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSTANT: i64 = 1_700_000_000_000_000_000;

    #[test]
    fn statements_end_at_one_instant() {
        for (text, wanted) in [
            (
                "select mean(v) from m where time > now() - 1h group by time(1m)",
                Some(
                    "SELECT mean(v) FROM m WHERE (time > '2023-11-14T21:13:20Z') AND time <= 1700000000000000000 GROUP BY time(1m)",
                ),
            ),
            (
                "SELECT v FROM m",
                Some("SELECT v FROM m WHERE time <= 1700000000000000000"),
            ),
            (
                "SELECT max(v) FROM (SELECT v FROM m WHERE time > now() - 1s) WHERE time < now()",
                Some(
                    "SELECT max(v) FROM (SELECT v FROM m WHERE time > '2023-11-14T22:13:19Z') WHERE time < '2023-11-14T22:13:20Z'",
                ),
            ),
            (
                "SHOW TAG VALUES WITH KEY = h WHERE time > now() - 1d",
                Some("SHOW TAG VALUES WITH KEY = h WHERE time > '2023-11-13T22:13:20Z'"),
            ),
            ("select v from m where time >= 5ms and time <= 6ms", None),
            ("SHOW DATABASES", None),
            ("SELECT v FROM", None),
            ("SELECT v FROM m WHERE time > 'nonsense'", None),
        ] {
            assert_eq!(ending_at(text, INSTANT).as_deref(), wanted, "{text}");
        }
    }
}
