//! Converts the condition of a delete to the form in which tombstones and Raft entries store it.

use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;
use query::error::QueryError;
use query::expression::compile_regex;
use storage::SeriesPredicate;

/// The deepest nesting of `AND` and `OR` within each other that all builds can read again. They read 127 levels of JSON.
/// Each operator takes two and the innermost comparison two more, and the response that starts a backup adds five.
pub(super) const MAX_CONDITION_DEPTH: usize = 60;

/// Translates a pattern for a tombstone. Compiling it refuses one that is too large before anything is deleted.
pub(super) fn stored_pattern(pattern: &str) -> Result<String, QueryError> {
    Ok(compile_regex(pattern)?.as_str().to_owned())
}

/// Converts a condition on tags to the storage engine's predicate, in which `_name` still looks like a tag.
pub(super) fn to_predicate(condition: &Expr) -> Result<SeriesPredicate, QueryError> {
    convert(condition, MAX_CONDITION_DEPTH)
}

fn convert(condition: &Expr, depth_left: usize) -> Result<SeriesPredicate, QueryError> {
    let invalid = || QueryError::Invalid(format!("invalid condition on tags: {condition}"));
    match condition {
        Expr::Paren(inner) => ensure_stack(|| convert(inner, depth_left)),
        Expr::Boolean(true) => Ok(SeriesPredicate::All),
        Expr::Binary { op, .. } if matches!(op, BinaryOp::And | BinaryOp::Or) => {
            let Some(depth_left) = depth_left.checked_sub(1) else {
                return Err(QueryError::Invalid(format!(
                    "the condition has more than {MAX_CONDITION_DEPTH} levels of nested AND and OR: split it into \
                     several deletes"
                )));
            };

            let parts = operands(condition, *op)
                .into_iter()
                .map(|operand| ensure_stack(|| convert(operand, depth_left)))
                .collect::<Result<_, _>>()?;
            Ok(match op {
                BinaryOp::And => SeriesPredicate::And(parts),
                _ => SeriesPredicate::Or(parts),
            })
        }
        Expr::Binary { op, lhs, rhs } => {
            let (key, value) = match (lhs.as_ref(), rhs.as_ref()) {
                (Expr::VarRef { name, cast }, value) | (value, Expr::VarRef { name, cast })
                    if cast.is_none_or(|cast| cast == DataType::Tag) =>
                {
                    (name.clone(), value)
                }
                _ => return Err(invalid()),
            };

            Ok(match (op, value) {
                (BinaryOp::Eq, Expr::String(value)) => SeriesPredicate::Equal(key, value.clone()),
                (BinaryOp::NotEq, Expr::String(value)) => {
                    SeriesPredicate::NotEqual(key, value.clone())
                }
                (BinaryOp::EqRegex, Expr::Regex(pattern)) => {
                    SeriesPredicate::Match(key, stored_pattern(pattern)?)
                }
                (BinaryOp::NotEqRegex, Expr::Regex(pattern)) => {
                    SeriesPredicate::NotMatch(key, stored_pattern(pattern)?)
                }
                _ => return Err(invalid()),
            })
        }
        _ => Err(invalid()),
    }
}

/// The operands of a run of one operator, from left to right, wherever its parentheses are.
fn operands(run: &Expr, operator: BinaryOp) -> Vec<&Expr> {
    let mut operands = Vec::new();
    let mut pending = vec![run];
    while let Some(expr) = pending.pop() {
        match expr {
            Expr::Paren(inner) => pending.push(inner),
            Expr::Binary { op, lhs, rhs } if *op == operator => pending.extend([&**rhs, &**lhs]),
            operand => operands.push(operand),
        }
    }
    operands
}
