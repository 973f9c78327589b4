//! Evaluates the mathematical functions on literals.

use super::FoldedValue;

/// The scalar functions. All others are aggregates, selectors, transformations, or unknown.
pub const MATH_FUNCTIONS: &[&str] = &[
    "abs", "sin", "cos", "tan", "asin", "acos", "atan", "atan2", "exp", "log", "ln", "log2",
    "log10", "sqrt", "pow", "floor", "ceil", "round",
];

/// Evaluates a function. Returns `None` if no function has this name and number of arguments, or if the result
/// overflows. Returns `Nil` if the function is not defined for these values.
pub(super) fn evaluate(name: &str, args: &[FoldedValue]) -> Option<FoldedValue> {
    if !MATH_FUNCTIONS.contains(&name) {
        return None;
    }
    match (name, args) {
        ("atan2", [a, b]) => Some(apply_binary_function(a, b, f64::atan2)),
        ("pow", [a, b]) => Some(apply_binary_function(a, b, f64::powf)),
        ("log", [a, b]) => Some(apply_binary_function(a, b, |a, b| a.ln() / b.ln())),
        ("atan2" | "pow" | "log", _) => None,
        ("abs" | "floor" | "ceil" | "round", [FoldedValue::Integer(a)]) => {
            Some(FoldedValue::Integer(if name == "abs" {
                a.checked_abs()?
            } else {
                *a
            }))
        }
        ("abs" | "floor" | "ceil" | "round", [FoldedValue::Unsigned(a)]) => {
            Some(FoldedValue::Unsigned(*a))
        }
        (_, [a]) => Some(match (unary_function(name), as_float(a)) {
            (Some(function), Some(a)) => FoldedValue::Number(function(a)),
            _ => FoldedValue::Nil,
        }),
        _ => None,
    }
}

fn unary_function(name: &str) -> Option<fn(f64) -> f64> {
    Some(match name {
        "abs" => f64::abs,
        "sin" => f64::sin,
        "cos" => f64::cos,
        "tan" => f64::tan,
        "asin" => f64::asin,
        "acos" => f64::acos,
        "atan" => f64::atan,
        "exp" => f64::exp,
        "ln" => f64::ln,
        "log2" => f64::log2,
        "log10" => f64::log10,
        "sqrt" => f64::sqrt,
        "floor" => f64::floor,
        "ceil" => f64::ceil,
        "round" => f64::round,
        _ => return None,
    })
}

fn apply_binary_function(
    a: &FoldedValue,
    b: &FoldedValue,
    function: impl Fn(f64, f64) -> f64,
) -> FoldedValue {
    match (as_float(a), as_float(b)) {
        (Some(a), Some(b)) => FoldedValue::Number(function(a, b)),
        _ => FoldedValue::Nil,
    }
}

fn as_float(value: &FoldedValue) -> Option<f64> {
    match value {
        FoldedValue::Number(value) => Some(*value),
        FoldedValue::Integer(value) => Some(*value as f64),
        FoldedValue::Unsigned(value) => Some(*value as f64),
        _ => None,
    }
}
