//! Checks `SELECT` statements without a schema. The checks run in the order of InfluxDB 1.8's compiler, so that a
//! statement with several errors fails with the same message.

mod argument;
mod bare_subquery;
mod continuous;
mod dimension;
mod error;
mod field;
mod followed;
mod function;

#[cfg(test)]
mod tests;

pub use continuous::validate_continuous_select;
pub use dimension::validate_cardinality_dimension;
pub use error::ValidateError;

use crate::ast::{Expr, Fill, SelectStatement, Source};
use crate::depth::ensure_stack;
use crate::reduce::math::MATH_FUNCTIONS;
use crate::reduce::reduce_field;
use crate::time_range::{ConditionError, split_select_condition};

type Result<T> = std::result::Result<T, ValidateError>;

/// Checks a `SELECT` and its subqueries with `now()` set to the Unix epoch.
///
/// The current time affects the result only if a condition refers to a time centuries away from `now()`. Use
/// [`validate_select_at`] for such statements.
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
    let mut validator = SelectValidator::new(select, now);
    validator.check_clauses(select)?;
    validator.check_body(select)
}

/// The state of validating one `SELECT`.
struct SelectValidator {
    now: i64,
    ascending: bool,
    /// The interval of `GROUP BY time(…)` in nanoseconds; 0 without one.
    interval: i64,
    /// True if the interval is that of the enclosing statement.
    interval_is_inherited: bool,
    fill: Fill,
    limit: u64,
    has_target: bool,
    /// True if this statement, or one around it, would take the times between two ranges for a pause of its series.
    needs_one_range: bool,
    field_count: usize,
    /// The number of calls so far, including nested ones but not mathematical functions.
    call_count: usize,
    /// How many of these calls enclose the current expression.
    call_depth: usize,
    only_selectors: bool,
    has_distinct: bool,
    /// True if the statement also selects plain columns.
    has_columns: bool,
    top_or_bottom: Option<String>,
}

impl SelectValidator {
    fn new(select: &SelectStatement, now: i64) -> Self {
        SelectValidator {
            now,
            ascending: select.sort.first().is_none_or(|field| field.ascending),
            interval: 0,
            interval_is_inherited: false,
            fill: select.fill,
            limit: select.limit,
            has_target: select.target.is_some(),
            needs_one_range: false,
            field_count: 0,
            call_count: 0,
            call_depth: 0,
            only_selectors: true,
            has_distinct: false,
            has_columns: false,
            top_or_bottom: None,
        }
    }

    /// Checks the `WHERE` and `GROUP BY` clauses.
    fn check_clauses(&mut self, select: &SelectStatement) -> Result<()> {
        let zone = select.zone();
        let split = split_select_condition(select.condition.as_ref(), self.now, zone)?;
        if let Some(residual) = &split.residual {
            check_condition(residual)?;
        }
        self.interval = dimension::check_dimensions(select)?;

        self.needs_one_range |=
            self.has_target || self.interval != 0 || select.following_feature().is_some();
        // A subquery would compute its rows from the times between the ranges too.
        let is_subquery = |source: &Source| matches!(source, Source::Subquery(_));
        if split.has_several_ranges
            && (self.needs_one_range || select.sources.iter().any(is_subquery))
        {
            return Err(ConditionError::SeveralRanges.into());
        }
        Ok(())
    }

    /// Checks the items of the select list, their combination, and the subqueries.
    fn check_body(&mut self, select: &SelectStatement) -> Result<()> {
        for item in &select.fields {
            // The column `time` is always present and does not count.
            if matches!(&item.expr, Expr::VarRef { name, .. } if name == "time") {
                continue;
            }
            self.field_count += 1;
            self.check_field(&reduce_field(&item.expr))?;
        }
        self.check_combination()?;
        self.check_following(select)?;
        for source in &select.sources {
            if let Source::Subquery(subquery) = source {
                self.check_subquery(subquery)?;
            }
        }
        Ok(())
    }

    fn check_subquery(&self, select: &SelectStatement) -> Result<()> {
        let mut validator = SelectValidator::new(select, self.now);
        validator.needs_one_range = self.needs_one_range;
        validator.check_clauses(select)?;
        if !select.sort.is_empty() && validator.ascending != self.ascending {
            return Err(ValidateError::Statement(
                "subqueries must be ordered in the same direction as the query itself",
            ));
        }
        validator.ascending = self.ascending;
        // The outer statement would skip the filled nulls anyway.
        if validator.interval != 0 && validator.fill == Fill::Null {
            validator.fill = Fill::None;
        }
        if self.interval != 0 && validator.interval == 0 {
            validator.interval = self.interval;
            validator.interval_is_inherited = true;
        }
        validator.check_body(select)
    }

    fn check_combination(&self) -> Result<()> {
        if self.field_count == 0 {
            return statement_error("at least 1 non-time field must be queried");
        }
        if let Some(function) = &self.top_or_bottom
            && self.call_count > 1
        {
            return Err(ValidateError::SelectorCombined(function.clone()));
        }
        if self.call_count == 0 {
            match self.fill {
                Fill::None => return statement_error("fill(none) must be used with a function"),
                Fill::Linear => {
                    return statement_error("fill(linear) must be used with a function");
                }
                _ => {}
            }
            if self.interval != 0 && !self.interval_is_inherited {
                return statement_error("GROUP BY requires at least one aggregate function");
            }
        }
        if self.has_distinct && (self.call_count != 1 || self.has_columns) {
            return statement_error(
                "aggregate function distinct() cannot be combined with other functions or fields",
            );
        }
        if self.has_columns && !self.only_selectors {
            return statement_error("mixing aggregate and non-aggregate queries is not supported");
        }
        if self.has_columns && self.call_count > 1 {
            return statement_error(
                "mixing multiple selector functions with tags or fields is not supported",
            );
        }
        Ok(())
    }
}

fn statement_error(message: &'static str) -> Result<()> {
    Err(ValidateError::Statement(message))
}

pub(super) fn is_math_function(name: &str) -> bool {
    MATH_FUNCTIONS.contains(&name)
}

/// Checks that a condition contains only mathematical functions.
fn check_condition(expr: &Expr) -> Result<()> {
    match expr {
        Expr::Binary { lhs, rhs, .. } => ensure_stack(|| {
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
            argument::check_arg_count(name, args, expected)?;
            ensure_stack(|| args.iter().try_for_each(check_condition))
        }
        // Inside parentheses, check only the function names. InfluxDB checks nothing there, so `log()` works with its
        // two arguments.
        Expr::Paren(inner) => {
            let mut invalid_call = None;
            inner.walk(&mut |subexpr| {
                if matches!(subexpr, Expr::Call { name, .. } if !is_math_function(name)) {
                    invalid_call.get_or_insert(subexpr);
                }
            });
            invalid_call.map_or(Ok(()), |call| {
                Err(ValidateError::CallInCondition(call.to_string()))
            })
        }
        _ => Ok(()),
    }
}
