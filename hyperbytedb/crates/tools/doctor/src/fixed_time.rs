//! Makes a statement end at a fixed time, so that two servers return the same points while new ones arrive.

use influxql::ast::{BinaryOp, Expr, SelectStatement, Source, Statement};
use influxql::{ensure_stack, find_zone, parse_query, reduce, split_select_condition};

/// Replaces `now()` in the conditions of statements, and bounds each `SELECT` that would include newer points. `None`
/// if nothing has to change, or if the text cannot be parsed, in which case it should be sent unchanged.
#[must_use]
pub fn with_cutoff(text: &str, cutoff: i64) -> Option<String> {
    let mut query = parse_query(text).ok()?;
    let mut is_changed = false;
    for statement in &mut query.statements {
        is_changed |= match statement {
            Statement::Select(select) => {
                // Add the bound before replacing `now()`. InfluxDB implicitly ends an unbounded `SELECT` at `now()`.
                add_upper_bound(select, cutoff) | replace_now_in_select(select, cutoff)
            }
            Statement::ShowSeries(show) | Statement::ShowFieldKeys(show) => {
                replace_now_in_condition(&mut show.condition, cutoff)
            }
            Statement::ShowTagKeys(keys) => {
                replace_now_in_condition(&mut keys.show.condition, cutoff)
            }
            Statement::ShowTagValues(values) => {
                replace_now_in_condition(&mut values.show.condition, cutoff)
            }
            Statement::ShowMeasurements(show) => {
                replace_now_in_condition(&mut show.condition, cutoff)
            }
            _ => false,
        };
    }
    is_changed.then(|| query.to_string())
}

/// Replaces `now()` in a `SELECT` and its subqueries.
fn replace_now_in_select(select: &mut SelectStatement, cutoff: i64) -> bool {
    let mut is_changed = replace_now_in_condition(&mut select.condition, cutoff);
    for source in &mut select.sources {
        if let Source::Subquery(inner) = source {
            is_changed |= replace_now_in_select(inner, cutoff);
        }
    }
    is_changed
}

fn replace_now_in_condition(condition: &mut Option<Expr>, cutoff: i64) -> bool {
    condition
        .as_mut()
        .is_some_and(|condition| replace_now(condition, cutoff))
}

/// Replaces each side of a comparison that contains `now()` by its value.
fn replace_now(condition: &mut Expr, cutoff: i64) -> bool {
    let is_now =
        |expr: &Expr| matches!(expr, Expr::Call { name, .. } if name.eq_ignore_ascii_case("now"));
    match condition {
        Expr::Paren(inner) => ensure_stack(|| replace_now(inner, cutoff)),
        Expr::Binary {
            op: BinaryOp::And | BinaryOp::Or,
            lhs,
            rhs,
        } => ensure_stack(|| replace_now(lhs, cutoff) | replace_now(rhs, cutoff)),
        Expr::Binary { lhs, rhs, .. } => {
            let mut is_changed = false;
            for side in [lhs, rhs] {
                if side.any(is_now) {
                    **side = reduce(side, cutoff);
                    is_changed = true;
                }
            }
            is_changed
        }
        _ => false,
    }
}

fn add_upper_bound(select: &mut SelectStatement, cutoff: i64) -> bool {
    let zone = select.timezone.as_deref().and_then(find_zone);
    let split = split_select_condition(select.condition.as_ref(), cutoff, zone);
    if split.is_err() || split.is_ok_and(|split| split.range.has_max) {
        return false;
    }
    let upper_bound = Expr::Binary {
        op: BinaryOp::LtEq,
        lhs: Box::new(Expr::VarRef {
            name: "time".to_string(),
            cast: None,
        }),
        rhs: Box::new(Expr::Integer(cutoff)),
    };
    select.condition = Some(match select.condition.take() {
        Some(condition) => Expr::Binary {
            op: BinaryOp::And,
            lhs: Box::new(Expr::Paren(Box::new(condition))),
            rhs: Box::new(upper_bound),
        },
        None => upper_bound,
    });
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    const CUTOFF: i64 = 1_700_000_000_000_000_000;

    #[test]
    fn cutoff_replaces_now_function_and_becomes_the_upper_time_bound() {
        for (text, expected) in [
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
            assert_eq!(with_cutoff(text, CUTOFF).as_deref(), expected, "{text}");
        }
    }
}
