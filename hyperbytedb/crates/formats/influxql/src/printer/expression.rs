//! Prints expressions.

use std::fmt;

use super::Printer;
use crate::ast::{BinaryOp, Expr, WildcardKind};
use crate::depth::ensure_stack;
use crate::duration::format_months;
use crate::quote::ident_needs_quotes;

/// The number of decimals that InfluxDB up to 1.8 prints for every float.
const DECIMALS: usize = 3;

impl Printer<'_, '_> {
    pub(crate) fn expr(&mut self, expr: &Expr) -> fmt::Result {
        match expr {
            Expr::VarRef { name, cast } => {
                self.ident(name)?;
                match cast {
                    Some(cast) => write!(self.out, "::{}", cast.name()),
                    None => Ok(()),
                }
            }
            Expr::Call { name, args } => {
                self.call_name(name)?;
                self.text("(")?;
                ensure_stack(|| self.list(args, ", ", Self::expr))?;
                self.text(")")
            }
            Expr::Distinct(name) => self.keyword_and_name("DISTINCT ", name),
            Expr::Wildcard(kind) => self.text(match kind {
                WildcardKind::Any => "*",
                WildcardKind::Tag => "*::tag",
                WildcardKind::Field => "*::field",
            }),
            Expr::Number(value) => self.literal(&format_number(*value)),
            Expr::Integer(value) => self.literal(&value.to_string()),
            Expr::Unsigned(value) => self.literal(&value.to_string()),
            Expr::String(value) => self.string(value),
            Expr::Boolean(value) => self.literal(&value.to_string()),
            Expr::Duration(value) => self.duration(*value),
            Expr::Months(months) => self.literal(&format_months(*months)),
            Expr::Regex(regex) => self.regex(regex),
            Expr::BoundParameter(name) => self.keyword_and_name("$", name),
            Expr::Binary { op, lhs, rhs } => ensure_stack(|| self.binary(*op, lhs, rhs)),
            Expr::Paren(inner) => ensure_stack(|| self.in_parens(inner)),
        }
    }

    fn call_name(&mut self, name: &str) -> fmt::Result {
        if name != "distinct" && ident_needs_quotes(name) {
            self.ident(name)
        } else {
            self.text(name)
        }
    }

    fn binary(&mut self, op: BinaryOp, lhs: &Expr, rhs: &Expr) -> fmt::Result {
        self.operand(lhs, |inner| inner.precedence() < op.precedence())?;
        write!(self.out, " {} ", op.symbol())?;
        // `AND` and `OR` chains are balanced trees and need no parentheses.
        let associative = matches!(op, BinaryOp::And | BinaryOp::Or);
        self.operand(rhs, |inner| {
            inner.precedence() <= op.precedence() && !(associative && inner == op)
        })
    }

    /// Prints one side of an operator, adding parentheses if needed. Only trees built without the parser can lack them.
    fn operand(&mut self, expr: &Expr, needs_parens: impl Fn(BinaryOp) -> bool) -> fmt::Result {
        match expr {
            Expr::Binary { op, .. } if needs_parens(*op) => self.in_parens(expr),
            _ => self.expr(expr),
        }
    }

    fn in_parens(&mut self, expr: &Expr) -> fmt::Result {
        self.text("(")?;
        self.expr(expr)?;
        self.text(")")
    }
}

/// Formats a float with at least three decimals, and with as many as necessary to parse back to the same number.
fn format_number(value: f64) -> String {
    let shortest = value.to_string();
    if !value.is_finite() {
        return shortest;
    }
    let (integer_part, decimals) = shortest.split_once('.').unwrap_or((&shortest, ""));
    format!("{integer_part}.{decimals:0<DECIMALS$}")
}
