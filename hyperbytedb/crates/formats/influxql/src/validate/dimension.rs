//! Checks `GROUP BY` terms.

use super::{Result, ValidateError};
use crate::ast::{Expr, SelectStatement};
use crate::interval::MEAN_MONTH_NANOS;
use crate::reduce::reduce_dimension;
use crate::time_literal::{looks_like_time, parse_time};
use crate::time_range::ConditionError;

const INVALID_OFFSET_MESSAGE: &str = "time dimension offset must be duration or now()";

/// Returns the interval in nanoseconds; 0 without one.
pub(super) fn check_dimensions(select: &SelectStatement) -> Result<i64> {
    let mut interval = None;
    for dimension in &select.dimensions {
        if let Some(args) = check_dimension(&reduce_dimension(dimension))? {
            interval = Some(check_time(args, interval.is_some(), select)?);
        }
    }
    Ok(interval.unwrap_or(0))
}

/// Checks a reduced `GROUP BY` term of `SHOW … CARDINALITY`.
///
/// # Errors
/// When the term is not a tag, a wildcard or a regular expression.
pub fn validate_cardinality_dimension(dimension: &Expr) -> Result<()> {
    match check_dimension(dimension)? {
        Some(_) => dimension_error("cardinalities can be grouped by tags only, not by time()"),
        None => Ok(()),
    }
}

/// Checks the kind of a reduced term, and returns its arguments if it is `time(…)`.
fn check_dimension(dimension: &Expr) -> Result<Option<&[Expr]>> {
    match dimension {
        time if time.is_time() => {
            dimension_error("time() is a function and expects at least one argument")
        }
        Expr::VarRef { .. } | Expr::Wildcard(_) | Expr::Regex(_) => Ok(None),
        Expr::Call { name, args } if name == "time" => Ok(Some(args)),
        Expr::Call { .. } => dimension_error("only time() calls allowed in dimensions"),
        _ => dimension_error("only time and tag dimensions allowed"),
    }
}

fn dimension_error<T>(message: &'static str) -> Result<T> {
    Err(ValidateError::Dimension(message))
}

fn check_time(args: &[Expr], is_repeated: bool, select: &SelectStatement) -> Result<i64> {
    let (every, offset) = match args {
        [every] => (every, None),
        [every, offset] => (every, Some(offset)),
        _ => return dimension_error("time dimension expected 1 or 2 arguments"),
    };
    let every = match (every, offset) {
        (Expr::Duration(every), _) => every,
        (Expr::Months(months), None) => &(MEAN_MONTH_NANOS * i64::from(*months)),
        (Expr::Months(_), Some(_)) => {
            return dimension_error("months and years begin on the first day and have no offset");
        }
        _ => return dimension_error("time dimension must have duration argument"),
    };
    if is_repeated {
        return dimension_error("multiple time dimensions not allowed");
    }
    match offset {
        None | Some(Expr::Duration(_)) => {}
        Some(Expr::Call { name, .. }) if name != "now" => {
            return dimension_error("time dimension offset function must be now()");
        }
        Some(Expr::Call { args, .. }) if !args.is_empty() => {
            return dimension_error("time dimension offset now() function requires no arguments");
        }
        Some(Expr::Call { .. }) => {}
        Some(Expr::String(text)) if looks_like_time(text) => {
            parse_time(text, select.zone()).ok_or(ConditionError::InvalidTime)?;
        }
        Some(_) => return dimension_error(INVALID_OFFSET_MESSAGE),
    }
    Ok(*every)
}
