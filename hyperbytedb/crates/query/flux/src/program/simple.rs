//! Recognizes the functions that InfluxDB's `map` evaluates a column at a time.
//!
//! It has another implementation for these *simple* functions, which keeps the order of the columns and has
//! three-valued logic. This module reads the syntax tree, since a resolved constant such as `math.pi` looks like a
//! literal.

use flux_syntax::{Expr, ExprKind, Function};

/// Returns true if a function only returns a record that is built from members of `r`, literal numbers, strings, times
/// and booleans, operators, `if` and `float()`. The caller must check that no variable hides `float` or a boolean.
pub(super) fn has_simple_syntax(function: &Function) -> bool {
    let ExprKind::Record { base, properties } = &function.body.result.kind else {
        return false;
    };

    function.parameters.len() == 1
        && function.body.statements.is_empty()
        && base.as_ref().is_none_or(|base| is_named(base, "r"))
        && properties.iter().all(|member| is_simple(&member.value))
}

fn is_simple(expr: &Expr) -> bool {
    crate::with_stack(|| match &expr.kind {
        ExprKind::Int(_)
        | ExprKind::UInt(_)
        | ExprKind::Float(_)
        | ExprKind::Bool(_)
        | ExprKind::String(_)
        | ExprKind::Time(_) => true,
        ExprKind::Identifier(name) => matches!(&**name, "true" | "false"),
        ExprKind::Member { object, .. } => is_named(object, "r"),
        ExprKind::Call(call) => {
            is_named(&call.callee, "float")
                && call.arguments.iter().all(|given| is_simple(&given.value))
        }
        ExprKind::Unary { .. }
        | ExprKind::Binary { .. }
        | ExprKind::Logical { .. }
        | ExprKind::If { .. } => {
            let mut are_all_simple = true;
            expr.for_each_child(&mut |child| are_all_simple = are_all_simple && is_simple(child));
            are_all_simple
        }
        _ => false,
    })
}

fn is_named(expr: &Expr, wanted: &str) -> bool {
    matches!(&expr.kind, ExprKind::Identifier(name) if &**name == wanted)
}
