//! The types of expressions, and the errors for incompatible ones.

use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;
use points::FieldType;

use super::binary::{is_arithmetic, is_bitwise, is_comparison};
use super::math::MathFunction;
use crate::error::QueryError;

/// Converts the type of a field to that of a column.
#[must_use]
pub fn column_type(field_type: FieldType) -> DataType {
    match field_type {
        FieldType::Float => DataType::Float,
        FieldType::Integer => DataType::Integer,
        FieldType::Unsigned => DataType::Unsigned,
        FieldType::String => DataType::String,
        FieldType::Boolean => DataType::Boolean,
    }
}

/// The type of an expression; `None` if it is unknown, such as for a reference to a missing field.
pub type TypeResult = Result<Option<DataType>, QueryError>;

/// The type of an expression; `reference_type` returns the types of its references.
pub fn expression_type(
    expr: &Expr,
    reference_type: &dyn Fn(&str, Option<DataType>) -> Option<DataType>,
) -> TypeResult {
    match expr {
        Expr::VarRef { name, cast } => Ok(reference_type(name, *cast)),
        Expr::Call { name, args } => {
            let args = args
                .iter()
                .map(|arg| ensure_stack(|| expression_type(arg, reference_type)))
                .collect::<Result<Vec<_>, _>>()?;
            call_type(name, &args)
        }
        Expr::Distinct(name) => Ok(reference_type(name, None)),
        Expr::Binary { op, lhs, rhs } => {
            let left = ensure_stack(|| expression_type(lhs, reference_type))?;
            let right = ensure_stack(|| expression_type(rhs, reference_type))?;
            binary_type(expr, *op, lhs, left, rhs, right)
        }
        Expr::Paren(inner) => ensure_stack(|| expression_type(inner, reference_type)),
        Expr::Number(_) => Ok(Some(DataType::Float)),
        Expr::Integer(_) => Ok(Some(DataType::Integer)),
        Expr::Unsigned(_) => Ok(Some(DataType::Unsigned)),
        Expr::String(_) => Ok(Some(DataType::String)),
        Expr::Boolean(_) => Ok(Some(DataType::Boolean)),
        Expr::Duration(_)
        | Expr::Months(_)
        | Expr::Regex(_)
        | Expr::Wildcard(_)
        | Expr::BoundParameter(_) => Ok(None),
    }
}

/// The name of a type in InfluxDB's messages.
pub fn type_name(data_type: Option<DataType>) -> &'static str {
    match data_type {
        Some(DataType::Float) => "float",
        Some(DataType::Integer) => "integer",
        Some(DataType::Unsigned) => "unsigned",
        Some(DataType::String) => "string",
        Some(DataType::Boolean) => "boolean",
        Some(DataType::Tag) => "tag",
        Some(DataType::AnyField) => "field",
        None => "unknown",
    }
}

/// The type of a function's result.
pub fn call_type(name: &str, args: &[Option<DataType>]) -> TypeResult {
    if let Some(function) = MathFunction::from_name(name) {
        return math_type(function, name, args);
    }
    let first = args.first().copied().flatten();
    Ok(match name {
        "mean"
        | "median"
        | "integral"
        | "time_held"
        | "stddev"
        | "derivative"
        | "non_negative_derivative"
        | "moving_average"
        | "exponential_moving_average"
        | "double_exponential_moving_average"
        | "triple_exponential_moving_average"
        | "relative_strength_index"
        | "triple_exponential_derivative"
        | "kaufmans_efficiency_ratio"
        | "kaufmans_adaptive_moving_average"
        | "chande_momentum_oscillator"
        | "holt_winters"
        | "holt_winters_with_fit" => Some(DataType::Float),
        "count" | "count_hll" | "elapsed" => Some(DataType::Integer),
        // Values can fall.
        "difference" | "increase" if first == Some(DataType::Unsigned) => Some(DataType::Integer),
        _ => first,
    })
}

fn math_type(function: MathFunction, name: &str, args: &[Option<DataType>]) -> TypeResult {
    let is_numeric = |data_type: Option<DataType>| {
        matches!(
            data_type,
            Some(DataType::Float | DataType::Integer | DataType::Unsigned) | None
        )
    };
    let argument_error = |ordinal: &str, data_type: Option<DataType>| {
        Err(QueryError::Invalid(format!(
            "invalid argument type for the {ordinal} argument in {name}(): {}",
            type_name(data_type)
        )))
    };
    let first = args.first().copied().flatten();
    if !is_numeric(first) {
        return argument_error("first", first);
    }
    if matches!(function, MathFunction::Atan2 | MathFunction::Pow) {
        let second = args.get(1).copied().flatten();
        if !is_numeric(second) {
            return argument_error("second", second);
        }
    }
    if function.keeps_type() {
        return Ok(first);
    }
    Ok(Some(DataType::Float))
}

fn is_literal(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::Number(_)
            | Expr::Integer(_)
            | Expr::Unsigned(_)
            | Expr::String(_)
            | Expr::Boolean(_)
            | Expr::Duration(_)
            | Expr::Regex(_)
    )
}

/// Returns the type of a binary expression. As in InfluxDB, the quotient of two integers is typed as an integer even
/// though its values are floats, so an outer query truncates them.
pub fn binary_type(
    expr: &Expr,
    op: BinaryOp,
    lhs: &Expr,
    mut left: Option<DataType>,
    rhs: &Expr,
    mut right: Option<DataType>,
) -> TypeResult {
    use DataType::{Integer, Unsigned};
    let mismatch =
        |reason: String| Err(QueryError::Invalid(format!("type error: {expr}: {reason}")));
    let op_text = op.symbol();

    let mixed_operands = match (left, right) {
        (Some(Unsigned), Some(Integer)) => Some((lhs, rhs)),
        (Some(Integer), Some(Unsigned)) => Some((rhs, lhs)),
        _ => None,
    };
    if let Some((unsigned, integer)) = mixed_operands {
        if is_literal(unsigned) {
            return mismatch(format!(
                "cannot use {op_text} with an integer and unsigned literal"
            ));
        }
        if matches!(integer.without_parentheses(), Expr::Integer(0..)) {
            (left, right) = (Some(Unsigned), Some(Unsigned));
        }
    }

    let Some(left) = left else {
        return Ok(right);
    };
    let Some(right) = right else {
        return Ok(Some(left));
    };

    match result_type(op, left, right) {
        Some(result) => Ok(Some(result)),
        None => mismatch(format!(
            "incompatible types: {} and {}",
            type_name(Some(left)),
            type_name(Some(right))
        )),
    }
}

fn result_type(op: BinaryOp, left: DataType, right: DataType) -> Option<DataType> {
    use DataType::{Boolean, Float, Integer, String, Unsigned};
    let is_bitwise = is_bitwise(op);
    let is_arithmetic = is_arithmetic(op);
    if is_comparison(op) {
        return Some(Boolean);
    }
    match (left, right) {
        (Boolean, Boolean) if is_bitwise || matches!(op, BinaryOp::And | BinaryOp::Or) => {
            Some(Boolean)
        }
        (Float, Float | Integer | Unsigned) | (Integer | Unsigned, Float) if is_arithmetic => {
            Some(Float)
        }
        (Integer, Integer) if is_bitwise => Some(Integer),
        (Unsigned, Unsigned) if is_arithmetic && op != BinaryOp::Sub => Some(Unsigned),
        (Integer | Unsigned, Integer | Unsigned) if is_arithmetic => Some(Integer),
        (Integer | Unsigned, Integer | Unsigned) if is_bitwise => Some(Unsigned),
        (String, String) if matches!(op, BinaryOp::EqRegex | BinaryOp::NotEqRegex) => Some(Boolean),
        _ => None,
    }
}
