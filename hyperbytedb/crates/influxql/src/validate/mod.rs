//! Checks `SELECT` statements without a schema. The checks run in the order of InfluxDB 1.8's compiler, so that a
//! statement with several errors fails with the same message.

mod argument;
mod dimension;
mod error;
mod field;
mod function;

#[cfg(test)]
mod tests;

pub use dimension::validate_count_dimension;
pub use error::ValidateError;

use crate::ast::{Expr, Fill, SelectStatement, Source};
use crate::depth::deeper;
use crate::reduce::math::MATH_FUNCTIONS;
use crate::reduce::reduce_field;
use crate::time_range::split_condition;

type Result<T> = std::result::Result<T, ValidateError>;

/// Checks a `SELECT` and its subqueries as if it were 1970.
///
/// The current time matters only for conditions on times centuries away from `now()`; use [`validate_select_at`] for
/// these.
///
/// # Errors
/// When the statement is invalid, with InfluxDB's message for the first error.
pub fn validate_select(select: &SelectStatement) -> Result<()> {
    validate_select_at(select, 0)
}

/// Checks a `SELECT` and its subqueries; `now` is in nanoseconds since 1970.
///
/// # Errors
/// When the statement is invalid, with InfluxDB's message for the first error.
pub fn validate_select_at(select: &SelectStatement, now: i64) -> Result<()> {
    let mut checker = Checker::new(select, now);
    checker.check_clauses(select)?;
    checker.check_body(select)
}

/// The state of the checks of one `SELECT`.
struct Checker {
    now: i64,
    ascending: bool,
    /// The interval of `GROUP BY time(…)` in nanoseconds; 0 without one.
    interval: i64,
    /// True if the interval is that of the enclosing statement.
    inherited: bool,
    fill: Fill,
    limit: u64,
    has_target: bool,
    fields: usize,
    /// The number of calls so far, including nested ones but not mathematical functions.
    calls: usize,
    only_selectors: bool,
    has_distinct: bool,
    /// True if the statement also selects plain columns.
    has_columns: bool,
    top_bottom: Option<String>,
}

impl Checker {
    fn new(select: &SelectStatement, now: i64) -> Self {
        Checker {
            now,
            ascending: select.sort.first().is_none_or(|field| field.ascending),
            interval: 0,
            inherited: false,
            fill: select.fill,
            limit: select.limit,
            has_target: select.target.is_some(),
            fields: 0,
            calls: 0,
            only_selectors: true,
            has_distinct: false,
            has_columns: false,
            top_bottom: None,
        }
    }

    /// Checks the `WHERE` and `GROUP BY` clauses.
    fn check_clauses(&mut self, select: &SelectStatement) -> Result<()> {
        let zone = select.zone();
        let (rest, _) = split_condition(select.condition.as_ref(), self.now, zone)?;
        if let Some(rest) = rest {
            check_condition(&rest)?;
        }
        self.interval = dimension::check_dimensions(select)?;
        Ok(())
    }

    /// Checks the items of the select list, their combination, and the subqueries.
    fn check_body(&mut self, select: &SelectStatement) -> Result<()> {
        for item in &select.fields {
            // The column `time` is always present and does not count.
            if matches!(&item.expr, Expr::VarRef { name, .. } if name == "time") {
                continue;
            }
            self.fields += 1;
            self.check_field(&reduce_field(&item.expr))?;
        }
        self.check_combination()?;
        for source in &select.sources {
            if let Source::Subquery(subquery) = source {
                self.check_subquery(subquery)?;
            }
        }
        Ok(())
    }

    fn check_subquery(&self, select: &SelectStatement) -> Result<()> {
        let mut checker = Checker::new(select, self.now);
        checker.check_clauses(select)?;
        if !select.sort.is_empty() && checker.ascending != self.ascending {
            return Err(ValidateError::Statement(
                "subqueries must be ordered in the same direction as the query itself",
            ));
        }
        checker.ascending = self.ascending;
        // The outer statement would skip the filled nulls anyway.
        if checker.interval != 0 && checker.fill == Fill::Null {
            checker.fill = Fill::None;
        }
        if self.interval != 0 && checker.interval == 0 {
            checker.interval = self.interval;
            checker.inherited = true;
        }
        checker.check_body(select)
    }

    fn check_combination(&self) -> Result<()> {
        if self.fields == 0 {
            return statement("at least 1 non-time field must be queried");
        }
        if let Some(function) = &self.top_bottom
            && self.calls > 1
        {
            return Err(ValidateError::SelectorCombined(function.clone()));
        }
        if self.calls == 0 {
            match self.fill {
                Fill::None => return statement("fill(none) must be used with a function"),
                Fill::Linear => return statement("fill(linear) must be used with a function"),
                _ => {}
            }
            if self.interval != 0 && !self.inherited {
                return statement("GROUP BY requires at least one aggregate function");
            }
        }
        if self.has_distinct && (self.calls != 1 || self.has_columns) {
            return statement(
                "aggregate function distinct() cannot be combined with other functions or fields",
            );
        }
        if self.has_columns && !self.only_selectors {
            return statement("mixing aggregate and non-aggregate queries is not supported");
        }
        if self.has_columns && self.calls > 1 {
            return statement(
                "mixing multiple selector functions with tags or fields is not supported",
            );
        }
        Ok(())
    }
}

fn statement(message: &'static str) -> Result<()> {
    Err(ValidateError::Statement(message))
}

pub(super) fn is_math_function(name: &str) -> bool {
    MATH_FUNCTIONS.contains(&name)
}

/// Checks that a condition contains only mathematical functions.
fn check_condition(expr: &Expr) -> Result<()> {
    match expr {
        Expr::Binary { lhs, rhs, .. } => deeper(|| {
            check_condition(lhs)?;
            check_condition(rhs)
        }),
        Expr::Call { name, args } => {
            if !is_math_function(name) {
                return Err(ValidateError::CallInCondition(expr.to_string()));
            }
            // `log()` accepts one argument here, as in InfluxDB.
            let expected = if matches!(name.as_str(), "atan2" | "pow") {
                2
            } else {
                1
            };
            argument::check_count(name, args, expected)?;
            deeper(|| args.iter().try_for_each(check_condition))
        }
        // InfluxDB checks nothing inside parentheses, where `log()` therefore works with its two arguments.
        Expr::Paren(inner) => {
            let mut invalid = None;
            inner.walk(&mut |part| {
                if matches!(part, Expr::Call { name, .. } if !is_math_function(name)) {
                    invalid.get_or_insert(part);
                }
            });
            invalid.map_or(Ok(()), |call| {
                Err(ValidateError::CallInCondition(call.to_string()))
            })
        }
        _ => Ok(()),
    }
}
