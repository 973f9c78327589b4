//! Visits and classifies expressions.

use crate::ast::{Expr, SelectStatement};
use crate::depth::ensure_stack;

impl Expr {
    /// Calls `visit` for the expression and all subexpressions, outer before inner and left before right.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Expr)) {
        visit(self);
        match self {
            Expr::Call { args, .. } => ensure_stack(|| args.iter().for_each(|arg| arg.walk(visit))),
            Expr::Binary { lhs, rhs, .. } => ensure_stack(|| {
                lhs.walk(visit);
                rhs.walk(visit);
            }),
            Expr::Paren(inner) => ensure_stack(|| inner.walk(visit)),
            _ => {}
        }
    }

    /// Returns true if the expression or any subexpression satisfies `predicate`.
    pub fn any(&self, predicate: impl Fn(&Expr) -> bool) -> bool {
        let mut matched = false;
        self.walk(&mut |expr| matched = matched || predicate(expr));
        matched
    }

    /// The expression inside any number of enclosing parentheses.
    pub fn without_parentheses(&self) -> &Expr {
        let mut expr = self;
        while let Expr::Paren(inner) = expr {
            expr = inner;
        }
        expr
    }

    /// Returns true for `time(…)`, as in `GROUP BY time(1h)`.
    pub fn is_time_call(&self) -> bool {
        matches!(self, Expr::Call { name, .. } if name == "time")
    }

    /// Returns true for a reference to the column `time`, in any case.
    pub fn is_time(&self) -> bool {
        matches!(self, Expr::VarRef { name, .. } if name.eq_ignore_ascii_case("time"))
    }

    /// Returns true if the expression contains a function call. `DISTINCT x` does not count.
    pub fn has_call(&self) -> bool {
        self.any(|expr| matches!(expr, Expr::Call { .. }))
    }

    /// Returns true for a literal.
    pub fn is_literal(&self) -> bool {
        matches!(
            self,
            Expr::Number(_)
                | Expr::Integer(_)
                | Expr::Unsigned(_)
                | Expr::String(_)
                | Expr::Boolean(_)
                | Expr::Duration(_)
                | Expr::Months(_)
                | Expr::Regex(_)
                | Expr::BoundParameter(_)
        )
    }

    /// The kind of the expression in InfluxDB's messages.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Expr::VarRef { .. } => "*influxql.VarRef",
            Expr::Call { .. } => "*influxql.Call",
            Expr::Distinct(_) => "*influxql.Distinct",
            Expr::Wildcard(_) => "*influxql.Wildcard",
            Expr::Number(_) => "*influxql.NumberLiteral",
            Expr::Integer(_) => "*influxql.IntegerLiteral",
            Expr::Unsigned(_) => "*influxql.UnsignedLiteral",
            Expr::String(_) => "*influxql.StringLiteral",
            Expr::Boolean(_) => "*influxql.BooleanLiteral",
            Expr::Duration(_) | Expr::Months(_) => "*influxql.DurationLiteral",
            Expr::Regex(_) => "*influxql.RegexLiteral",
            Expr::BoundParameter(_) => "*influxql.BoundParameter",
            Expr::Binary { .. } => "*influxql.BinaryExpr",
            Expr::Paren(_) => "*influxql.ParenExpr",
        }
    }
}

impl SelectStatement {
    /// Returns true if any item of the select list calls a function. Otherwise, the statement selects raw points.
    pub fn has_call(&self) -> bool {
        self.fields.iter().any(|field| field.expr.has_call())
    }
}
