//! Checks the statements that follow each series from its last point before the range: those with `fill(hold, …)`,
//! `time_held()` or `increase()`. InfluxDB has none of these, so the messages are our own.

use super::bare_subquery::check_kept_names;
use super::{Result, SelectValidator, ValidateError, is_math_function};
use crate::ast::{Expr, Fill, SelectStatement, Source};
use crate::reduce::reduce_field;

/// The functions that can read a field under `fill(hold, …)`.
const HOLD_FUNCTIONS: &[&str] = &[
    "mean",
    "integral",
    "time_held",
    "min",
    "max",
    "last",
    "increase",
];

impl SelectStatement {
    /// The part of the statement that follows each series from its last point before the range, as messages name it.
    /// `None` for an ordinary statement. Subqueries are not considered.
    #[must_use]
    pub fn following_feature(&self) -> Option<&'static str> {
        if matches!(self.fill, Fill::Hold { .. }) {
            Some("fill(hold)")
        } else if self.calls("time_held") {
            Some("time_held()")
        } else if self.calls("increase") {
            Some("increase()")
        } else {
            None
        }
    }

    fn calls(&self, function: &str) -> bool {
        let is_call = |expr: &Expr| matches!(expr, Expr::Call { name, .. } if name == function);
        self.fields.iter().any(|field| field.expr.any(is_call))
    }
}

impl SelectValidator {
    /// Checks a statement whose select list is valid otherwise.
    pub(super) fn check_following(&self, select: &SelectStatement) -> Result<()> {
        let Some(feature) = select.following_feature() else {
            return Ok(());
        };

        if matches!(select.fill, Fill::Hold { .. }) {
            self.check_held_items(select)?;
        } else if select.calls("time_held") {
            return Err(ValidateError::Statement(
                "time_held() requires fill(hold, limit), which says how long a value lasts at most, e.g.: fill(hold, 1d)",
            ));
        }

        if let Some(obstacle) = self.find_obstacle(select) {
            return Err(ValidateError::Unsupported { feature, obstacle });
        }

        match select.bare_subquery() {
            Some(inner) => check_kept_names(select, inner, feature),
            None => Ok(()),
        }
    }

    /// Checks that every item of the select list has a meaning for values that last.
    fn check_held_items(&self, select: &SelectStatement) -> Result<()> {
        for field in &select.fields {
            let expr = reduce_field(&field.expr);
            if let Some(function) = find_function_without_hold(&expr) {
                return Err(ValidateError::FunctionWithHold {
                    function: function.to_owned(),
                    remedy: remedy(function),
                });
            }
        }

        if self.has_columns {
            return Err(ValidateError::Unsupported {
                feature: "fill(hold)",
                obstacle: "raw fields or tags; select a field with a function such as last(), and a tag with GROUP BY",
            });
        }
        Ok(())
    }

    /// The clause that keeps a statement from following its series, and what to do instead.
    fn find_obstacle(&self, select: &SelectStatement) -> Option<&'static str> {
        let is_subquery = |source: &Source| matches!(source, Source::Subquery(_));
        if select.sources.iter().any(is_subquery) && select.bare_subquery().is_none() {
            Some(
                "this subquery; a subquery must be the only source, and have nothing but names of fields, measurements \
                 and GROUP BY tags, as in FROM (SELECT value FROM kWh GROUP BY entity_id)",
            )
        } else if !self.ascending {
            Some("ORDER BY time DESC, not even that of an outer query; remove DESC")
        } else if select.slimit > 0 || select.soffset > 0 {
            Some("SLIMIT or SOFFSET; select the series with WHERE, or limit them in an outer query")
        } else if matches!(select.fill, Fill::Previous | Fill::Linear) {
            // Only `increase()` gets here, since the other functions need `fill(hold, …)`.
            Some(
                "fill(previous) or fill(linear), which invent use in each time bucket without a reading; use `fill(0)`, \
                 or `fill(hold, 7d)` to get 0 for at most seven days after a reading",
            )
        } else {
            None
        }
    }
}

/// The first function in an expression that reads a field, and cannot do so under `fill(hold, …)`.
fn find_function_without_hold(expr: &Expr) -> Option<&str> {
    let mut found = None;
    expr.walk(&mut |part| {
        let function = match part {
            Expr::Distinct(_) => "distinct",
            Expr::Call { name, args }
                if !is_math_function(name) && !args.first().is_some_and(Expr::has_call) =>
            {
                name.as_str()
            }
            _ => return,
        };
        if !HOLD_FUNCTIONS.contains(&function) {
            found.get_or_insert(function);
        }
    });
    found
}

/// What to use in place of a function that `fill(hold, …)` does not support.
fn remedy(function: &str) -> &'static str {
    match function {
        // People subtract the first reading from the last one, or the smallest from the largest.
        "spread" | "first" => "for what a meter has counted, use increase()",
        _ => {
            "use mean(), integral(), time_held(), min(), max(), last() or increase(), or a transformation of one of them"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::Statement;
    use crate::{normalise, parse_statement, validate_select};

    fn select(text: &str) -> SelectStatement {
        match parse_statement(text) {
            Ok(Statement::Select(select)) => *select,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn hold_is_printed_with_its_limit_and_masked_in_a_fingerprint() {
        let text = "SELECT mean(v) FROM m GROUP BY time(1h) fill(hold, 36h)";

        assert_eq!(select(text).to_string(), text);
        assert_eq!(
            normalise(&parse_statement(text).unwrap()),
            "SELECT mean(v) FROM m GROUP BY time(?) fill(hold, ?)"
        );
    }

    #[test]
    fn hold_without_one_positive_duration_is_a_syntax_error_with_an_example() {
        for arguments in ["", ", 0s", ", -1h", ", 5", ", '1h'", ", 1h, 1h"] {
            let text = format!("SELECT mean(v) FROM m fill(hold{arguments})");

            let message = parse_statement(&text).unwrap_err().to_string();

            assert!(message.ends_with("fill(hold, 1d)"), "{text}: {message}");
        }
    }

    #[test]
    fn statements_that_follow_series_or_use_the_new_words_as_names_are_valid() {
        for text in [
            "SELECT mean(increase), max(time_held) FROM hold WHERE hold = 'a' GROUP BY hold",
            "SELECT integral(v, 1h) / 1000, time_held(v, 1m), round(mean(v)) FROM m fill(hold, 1d)",
            "SELECT time, min(*), max(/v/), last(v), increase(v) FROM m, n fill(hold, 1d) LIMIT 1",
            "SELECT derivative(difference(last(v))) FROM m GROUP BY time(1h) fill(hold, 1d)",
            "SELECT increase(v), count(v) FROM m GROUP BY time(1h) fill(0)",
            "SELECT max(x) FROM (SELECT increase(v) AS x FROM m GROUP BY *) GROUP BY * SLIMIT 1",
        ] {
            assert_eq!(validate_select(&select(text)), Ok(()), "{text}");
        }
    }

    #[test]
    fn refusal_names_the_obstacle_or_the_remedy() {
        for (text, part) in [
            ("SELECT v FROM m fill(hold, 1h)", "raw fields or tags"),
            ("SELECT * FROM m fill(hold, 1h)", "raw fields or tags"),
            ("SELECT last(v), id FROM m fill(hold, 1h)", "raw fields"),
            ("SELECT mean(v) + sum(v) FROM m fill(hold, 1h)", "sum()"),
            ("SELECT top(v, 1) FROM m fill(hold, 1h)", "top()"),
            ("SELECT DISTINCT v FROM m fill(hold, 1h)", "distinct()"),
            ("SELECT count(DISTINCT v) FROM m fill(hold, 1h)", "count()"),
            ("SELECT difference(v) FROM m fill(hold, 1h)", "difference()"),
            (
                "SELECT spread(v) FROM m fill(hold, 1h)",
                "meter has counted",
            ),
            ("SELECT first(v) FROM m fill(hold, 1h)", "meter has counted"),
            (
                "SELECT difference(sum(v)) FROM m GROUP BY time(1h) fill(hold, 1h)",
                "sum()",
            ),
            ("SELECT time_held(v) FROM m", "requires fill(hold, limit)"),
            ("SELECT time_held(v, 0s) FROM m fill(hold, 1h)", "positive"),
            ("SELECT increase(v, 1h) FROM m", "number of arguments"),
            ("SELECT increase(v), id FROM m", "mixing aggregate"),
            ("SELECT increase(v) FROM m, (SELECT v FROM m)", "subquery"),
            ("SELECT increase(v) FROM m ORDER BY time DESC", "DESC"),
            (
                "SELECT x FROM (SELECT last(v) AS x FROM m fill(hold, 1h)) ORDER BY time DESC",
                "DESC",
            ),
            (
                "SELECT sum(x) FROM (SELECT increase(v) AS x FROM m fill(linear)) GROUP BY time(1h)",
                "invent use",
            ),
            ("SELECT increase(v) FROM m SLIMIT 1", "SLIMIT"),
            ("SELECT last(v) FROM m fill(hold, 1h) SOFFSET 1", "SOFFSET"),
        ] {
            let message = validate_select(&select(text)).unwrap_err().to_string();

            assert!(message.contains(part), "{text}: {message}");
        }
    }
}
