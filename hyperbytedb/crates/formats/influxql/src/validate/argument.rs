//! Checks the arguments of functions.

use super::{Result, ValidateError};
use crate::ast::Expr;
use crate::duration::format_duration;

pub(super) fn argument_error<T>(message: String) -> Result<T> {
    Err(ValidateError::Argument(message))
}

pub(super) fn check_arg_count(function: &str, args: &[Expr], expected: usize) -> Result<()> {
    if args.len() == expected {
        return Ok(());
    }
    arg_count_error(function, args, expected.to_string())
}

pub(super) fn check_arg_count_between(
    function: &str,
    args: &[Expr],
    min: usize,
    max: usize,
) -> Result<()> {
    if (min..=max).contains(&args.len()) {
        return Ok(());
    }
    let expected = format!("at least {min} but no more than {max}");
    arg_count_error(function, args, expected)
}

pub(super) fn arg_count_error<T>(function: &str, args: &[Expr], expected: String) -> Result<T> {
    Err(ValidateError::ArgumentCount {
        function: function.to_string(),
        expected,
        actual: args.len(),
    })
}

/// Checks the unit of `derivative` and similar functions, if there is one.
pub(super) fn check_unit(
    unit: Option<&Expr>,
    type_error_message: impl Fn(&Expr) -> String,
) -> Result<()> {
    match unit {
        None => Ok(()),
        Some(Expr::Duration(value)) if *value > 0 => Ok(()),
        Some(Expr::Duration(value)) => {
            Err(ValidateError::NonPositiveDuration(format_duration(*value)))
        }
        Some(other) => argument_error(type_error_message(other)),
    }
}

/// Checks `args[1]` of the moving averages and oscillators.
pub(super) fn check_period(function: &str, arg: &Expr) -> Result<()> {
    match arg {
        Expr::Integer(1..) => Ok(()),
        Expr::Integer(_) => argument_error(format!(
            "{function} period must be greater than or equal to 1"
        )),
        _ => argument_error(format!("{function} period must be an integer")),
    }
}

/// Checks `args[2]` of the moving averages and oscillators; -1 means the default.
pub(super) fn check_hold_period(function: &str, arg: Option<&Expr>, min: i64) -> Result<()> {
    match arg {
        None | Some(Expr::Integer(-1)) => Ok(()),
        Some(Expr::Integer(value)) if *value >= min => Ok(()),
        Some(Expr::Integer(_)) => argument_error(format!(
            "{function} hold period must be greater than or equal to {min}"
        )),
        Some(_) => argument_error(format!("{function} hold period must be an integer")),
    }
}

/// Checks `args[3]` of the moving averages and oscillators.
pub(super) fn check_warmup(function: &str, arg: Option<&Expr>, types: &[&str]) -> Result<()> {
    match arg {
        None => Ok(()),
        Some(Expr::String(value)) if types.contains(&value.as_str()) => Ok(()),
        Some(Expr::String(_)) => {
            let types: Vec<String> = types.iter().map(|name| format!("'{name}'")).collect();
            argument_error(format!(
                "{function} warmup type must be one of: {}",
                types.join(" ")
            ))
        }
        Some(_) => argument_error(format!("{function} warmup type must be a string")),
    }
}
