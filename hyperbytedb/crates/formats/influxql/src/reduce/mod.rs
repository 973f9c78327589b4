//! Constant folding: evaluates arithmetic on literals, `now()`, dates, and the mathematical functions of a select list.
//!
//! The rules are those of InfluxQL, and some are surprising: the quotient of two integers is a float, a division by
//! zero yields 0, a duration is multiplied by the integer part of a float, and a string that looks like a date is
//! treated as a time when it is combined with a duration.

mod literal;
pub(crate) mod math;

#[cfg(test)]
mod tests;

use time_zones::Zone;

use crate::ast::{BinaryOp, Expr};
use crate::depth::ensure_stack;
use crate::time_literal::format_nanos;

/// The context of constant folding.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FoldContext {
    /// The value of `now()`, in nanoseconds.
    pub(crate) now: Option<i64>,
    /// The time zone of dates that do not specify one.
    pub(crate) zone: Option<Zone>,
    /// Evaluates mathematical functions of literals.
    pub(crate) fold_math: bool,
}

/// Folds the constant parts of an expression and replaces `now()`.
///
/// A point in time becomes an RFC 3339 string, as InfluxDB prints it. Parentheses around the whole expression are
/// removed.
pub fn reduce(expr: &Expr, now: i64) -> Expr {
    let context = FoldContext {
        now: Some(now),
        ..FoldContext::default()
    };
    fold(expr, context).strip_parens().into_expr()
}

/// Folds the constant parts of a select list item, including mathematical functions. `now()` remains.
pub fn reduce_field(expr: &Expr) -> Expr {
    let context = FoldContext {
        fold_math: true,
        ..FoldContext::default()
    };
    fold(expr, context).strip_parens().into_expr()
}

/// Folds the constant parts of a `GROUP BY` term and removes redundant parentheses. Call this before interpreting a
/// term: the syntax tree keeps the parentheses so that a statement is printed as it was written.
pub fn reduce_dimension(expr: &Expr) -> Expr {
    fold(expr, FoldContext::default())
        .strip_parens()
        .into_expr()
}

/// A folded expression: a literal, or an expression that is not constant.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FoldedValue {
    Boolean(bool),
    Duration(i64),
    Integer(i64),
    Unsigned(u64),
    Number(f64),
    String(String),
    /// In nanoseconds since 1970; may exceed 64 bits.
    Time(i128),
    Nil,
    NonConstant(Expr),
}

impl FoldedValue {
    fn from_expr(mut expr: Expr) -> Self {
        match &mut expr {
            Expr::Boolean(value) => FoldedValue::Boolean(*value),
            Expr::Duration(value) => FoldedValue::Duration(*value),
            Expr::Integer(value) => FoldedValue::Integer(*value),
            Expr::Unsigned(value) => FoldedValue::Unsigned(*value),
            Expr::Number(value) => FoldedValue::Number(*value),
            Expr::String(value) => FoldedValue::String(std::mem::take(value)),
            _ => FoldedValue::NonConstant(expr),
        }
    }

    pub(crate) fn into_expr(self) -> Expr {
        match self {
            FoldedValue::Boolean(value) => Expr::Boolean(value),
            FoldedValue::Duration(value) => Expr::Duration(value),
            FoldedValue::Integer(value) => Expr::Integer(value),
            FoldedValue::Unsigned(value) => Expr::Unsigned(value),
            FoldedValue::Number(value) => Expr::Number(value),
            FoldedValue::String(value) => Expr::String(value),
            FoldedValue::Time(value) => Expr::String(format_nanos(value)),
            // The AST has no null literal. A comparison with null is never true, so `false` stands in for it.
            FoldedValue::Nil => Expr::Boolean(false),
            FoldedValue::NonConstant(expr) => expr,
        }
    }

    /// Removes parentheses around the whole expression.
    pub(crate) fn strip_parens(mut self) -> Self {
        match &mut self {
            FoldedValue::NonConstant(Expr::Paren(inner)) => FoldedValue::from_expr(inner.take()),
            _ => self,
        }
    }

    fn is_literal(&self) -> bool {
        match self {
            FoldedValue::NonConstant(expr) => expr.is_literal(),
            _ => true,
        }
    }

    /// The kind of the value in InfluxDB's messages.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            FoldedValue::Time(_) => "*influxql.TimeLiteral",
            FoldedValue::Nil => "*influxql.NilLiteral",
            FoldedValue::NonConstant(expr) => expr.kind(),
            literal => literal.clone().into_expr().kind(),
        }
    }
}

pub(crate) fn fold(expr: &Expr, context: FoldContext) -> FoldedValue {
    match expr {
        Expr::Binary { op, lhs, rhs } => {
            let (lhs, rhs) = ensure_stack(|| (fold(lhs, context), fold(rhs, context)));
            fold_binary(*op, lhs, rhs, context.zone)
        }
        Expr::Call { name, args } => ensure_stack(|| fold_call(name, args, context)),
        Expr::Paren(inner) => parenthesise(ensure_stack(|| fold(inner, context))),
        other => FoldedValue::from_expr(other.clone()),
    }
}

/// Joins both sides by the operator, and folds them if the result is a literal.
pub(crate) fn fold_binary(
    op: BinaryOp,
    lhs: FoldedValue,
    rhs: FoldedValue,
    zone: Option<Zone>,
) -> FoldedValue {
    // The value that decides a logical operator regardless of the other operand.
    let short_circuit = match op {
        BinaryOp::And => Some(FoldedValue::Boolean(false)),
        BinaryOp::Or => Some(FoldedValue::Boolean(true)),
        _ => None,
    };
    if let Some(short_circuit) = short_circuit {
        if lhs == short_circuit || rhs == short_circuit {
            return short_circuit;
        }
        if matches!(lhs, FoldedValue::Boolean(_)) {
            return rhs;
        }
        if matches!(rhs, FoldedValue::Boolean(_)) {
            return lhs;
        }
    }
    literal::evaluate_binary(op, &lhs, &rhs, zone).unwrap_or_else(|| {
        FoldedValue::NonConstant(Expr::Binary {
            op,
            lhs: Box::new(lhs.into_expr()),
            rhs: Box::new(rhs.into_expr()),
        })
    })
}

/// Keeps parentheses only around operators.
pub(crate) fn parenthesise(inner: FoldedValue) -> FoldedValue {
    match inner {
        FoldedValue::NonConstant(expr @ Expr::Binary { .. }) => {
            FoldedValue::NonConstant(Expr::Paren(Box::new(expr)))
        }
        other => other,
    }
}

fn fold_call(name: &str, args: &[Expr], context: FoldContext) -> FoldedValue {
    let args: Vec<FoldedValue> = args.iter().map(|arg| fold(arg, context)).collect();
    if let Some(now) = context.now
        && name == "now"
        && args.is_empty()
    {
        return FoldedValue::Time(i128::from(now));
    }
    if context.fold_math
        && args.iter().all(FoldedValue::is_literal)
        && let Some(value) = math::evaluate(name, &args)
    {
        return value;
    }
    FoldedValue::NonConstant(Expr::Call {
        name: name.to_string(),
        args: args.into_iter().map(FoldedValue::into_expr).collect(),
    })
}
