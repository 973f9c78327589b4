//! Constant folding: evaluates arithmetic on literals, `now()`, dates, and the mathematical functions of a select list.
//!
//! The rules are those of InfluxQL, and some are surprising: the quotient of two integers is a float, a division by
//! zero yields 0, a duration is multiplied by the integer part of a float, and a string that looks like a date becomes
//! one next to a duration.

mod literal;
pub(crate) mod math;

#[cfg(test)]
mod tests;

use chrono_tz::Tz;

use crate::ast::{BinaryOp, Expr};
use crate::depth::deeper;
use crate::time_literal::format_nanos;

/// The context of constant folding.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Env {
    /// The value of `now()`, in nanoseconds.
    pub(crate) now: Option<i64>,
    /// The time zone of dates that do not specify one.
    pub(crate) zone: Option<Tz>,
    /// Evaluates mathematical functions of literals.
    pub(crate) math: bool,
}

/// Folds the constant parts of an expression and replaces `now()`.
///
/// A point in time becomes an RFC 3339 string, as InfluxDB prints it. Parentheses around the whole expression are
/// removed.
pub fn reduce(expr: &Expr, now: i64) -> Expr {
    let env = Env {
        now: Some(now),
        ..Env::default()
    };
    fold(expr, env).unwrapped().into_expr()
}

/// Folds the constant parts of a select list item, including mathematical functions. `now()` remains.
pub fn reduce_field(expr: &Expr) -> Expr {
    let env = Env {
        math: true,
        ..Env::default()
    };
    fold(expr, env).unwrapped().into_expr()
}

/// Folds the constant parts of a `GROUP BY` term and removes redundant parentheses. Everything that interprets a term
/// must look at this form: the tree keeps the parentheses so that a statement is printed as it was written.
pub fn reduce_dimension(expr: &Expr) -> Expr {
    fold(expr, Env::default()).unwrapped().into_expr()
}

/// A folded expression: a literal, or an expression that is not constant.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Value {
    Boolean(bool),
    Duration(i64),
    Integer(i64),
    Unsigned(u64),
    Number(f64),
    String(String),
    /// In nanoseconds since 1970; may exceed 64 bits.
    Time(i128),
    Nil,
    Other(Expr),
}

impl Value {
    fn of(mut expr: Expr) -> Self {
        match &mut expr {
            Expr::Boolean(value) => Value::Boolean(*value),
            Expr::Duration(value) => Value::Duration(*value),
            Expr::Integer(value) => Value::Integer(*value),
            Expr::Unsigned(value) => Value::Unsigned(*value),
            Expr::Number(value) => Value::Number(*value),
            Expr::String(value) => Value::String(std::mem::take(value)),
            _ => Value::Other(expr),
        }
    }

    pub(crate) fn into_expr(self) -> Expr {
        match self {
            Value::Boolean(value) => Expr::Boolean(value),
            Value::Duration(value) => Expr::Duration(value),
            Value::Integer(value) => Expr::Integer(value),
            Value::Unsigned(value) => Expr::Unsigned(value),
            Value::Number(value) => Expr::Number(value),
            Value::String(value) => Expr::String(value),
            Value::Time(value) => Expr::String(format_nanos(value)),
            // The tree has no null. A null is never true next to another value.
            Value::Nil => Expr::Boolean(false),
            Value::Other(expr) => expr,
        }
    }

    /// Removes parentheses around the whole expression.
    pub(crate) fn unwrapped(mut self) -> Self {
        match &mut self {
            Value::Other(Expr::Paren(inner)) => Value::of(inner.take()),
            _ => self,
        }
    }

    fn is_literal(&self) -> bool {
        match self {
            Value::Other(expr) => expr.is_literal(),
            _ => true,
        }
    }

    /// The kind of the value in InfluxDB's messages.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Value::Time(_) => "*influxql.TimeLiteral",
            Value::Nil => "*influxql.NilLiteral",
            Value::Other(expr) => expr.kind(),
            literal => literal.clone().into_expr().kind(),
        }
    }
}

pub(crate) fn fold(expr: &Expr, env: Env) -> Value {
    match expr {
        Expr::Binary { op, lhs, rhs } => {
            let (lhs, rhs) = deeper(|| (fold(lhs, env), fold(rhs, env)));
            join(*op, lhs, rhs, env.zone)
        }
        Expr::Call { name, args } => deeper(|| fold_call(name, args, env)),
        Expr::Paren(inner) => parenthesised(deeper(|| fold(inner, env))),
        other => Value::of(other.clone()),
    }
}

/// Joins both sides by the operator, and folds them if the result is a literal.
pub(crate) fn join(op: BinaryOp, lhs: Value, rhs: Value, zone: Option<Tz>) -> Value {
    // The operand that determines the result of a logical operator on its own.
    let decisive = match op {
        BinaryOp::And => Some(Value::Boolean(false)),
        BinaryOp::Or => Some(Value::Boolean(true)),
        _ => None,
    };
    if let Some(decisive) = decisive {
        if lhs == decisive || rhs == decisive {
            return decisive;
        }
        if matches!(lhs, Value::Boolean(_)) {
            return rhs;
        }
        if matches!(rhs, Value::Boolean(_)) {
            return lhs;
        }
    }
    literal::combine(op, &lhs, &rhs, zone).unwrap_or_else(|| {
        Value::Other(Expr::Binary {
            op,
            lhs: Box::new(lhs.into_expr()),
            rhs: Box::new(rhs.into_expr()),
        })
    })
}

/// Keeps parentheses only around operators.
pub(crate) fn parenthesised(inner: Value) -> Value {
    match inner {
        Value::Other(expr @ Expr::Binary { .. }) => Value::Other(Expr::Paren(Box::new(expr))),
        other => other,
    }
}

fn fold_call(name: &str, args: &[Expr], env: Env) -> Value {
    let args: Vec<Value> = args.iter().map(|arg| fold(arg, env)).collect();
    if let Some(now) = env.now
        && name == "now"
        && args.is_empty()
    {
        return Value::Time(i128::from(now));
    }
    if env.math
        && args.iter().all(Value::is_literal)
        && let Some(value) = math::evaluate(name, &args)
    {
        return value;
    }
    Value::Other(Expr::Call {
        name: name.to_string(),
        args: args.into_iter().map(Value::into_expr).collect(),
    })
}
