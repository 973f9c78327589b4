//! Casts in the conditions of `SHOW` statements, which distinguish a tag from a field of the same name.

use influxql::ast::{BinaryOp, DataType, Expr};
use influxql::ensure_stack;

/// The names that a condition casts to tags.
pub(super) fn names_cast_to_tag(condition: &Expr) -> Vec<String> {
    let mut names = Vec::new();
    condition.walk(&mut |part| {
        if let Expr::VarRef {
            name,
            cast: Some(DataType::Tag),
        } = part
        {
            names.push(name.clone());
        }
    });
    names
}

/// Returns true if the expression is a reference with a field cast, that is, any cast other than `::tag`.
pub(super) fn is_cast_to_field(expr: &Expr) -> bool {
    matches!(expr, Expr::VarRef { cast: Some(cast), .. } if *cast != DataType::Tag)
}

/// Replaces each comparison in which an operand has a field cast with the constant `value`.
pub(super) fn replace_field_comparisons(condition: &Expr, value: bool) -> Expr {
    let replace_child =
        |child: &Expr| Box::new(ensure_stack(|| replace_field_comparisons(child, value)));
    match condition {
        Expr::Paren(inner) => Expr::Paren(replace_child(inner)),
        Expr::Binary {
            op: op @ (BinaryOp::And | BinaryOp::Or),
            lhs,
            rhs,
        } => Expr::Binary {
            op: *op,
            lhs: replace_child(lhs),
            rhs: replace_child(rhs),
        },
        Expr::Binary {
            op: BinaryOp::Eq | BinaryOp::NotEq | BinaryOp::EqRegex | BinaryOp::NotEqRegex,
            lhs,
            rhs,
        } if is_cast_to_field(lhs) || is_cast_to_field(rhs) => Expr::Boolean(value),
        other => other.clone(),
    }
}
