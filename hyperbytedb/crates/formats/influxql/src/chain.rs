//! Limits the depth of expression trees and balances chains of `AND` and `OR`.
//!
//! A chain such as `host = 'a' OR host = 'b' OR …` may have any number of terms. It becomes a balanced tree, whose
//! depth grows with the logarithm of its length, so visiting, cloning, printing and dropping it need little stack.
//! (Both operators are associative; the printed text is the same.) All other operators are left-associative and count
//! towards [`MAX_EXPR_DEPTH`].

use crate::ast::{BinaryOp, Expr};

/// The maximum depth of an expression tree that the parser accepts, counting nested operators, parentheses and calls.
/// Each level takes at least two bytes of text, and a few hundred bytes of stack while it is visited.
pub const MAX_EXPR_DEPTH: usize = 50_000;

/// An expression and the depth of its tree.
pub(crate) struct ExprWithDepth {
    pub(crate) expr: Expr,
    pub(crate) depth: usize,
}

impl ExprWithDepth {
    pub(crate) fn leaf(expr: Expr) -> Self {
        ExprWithDepth { expr, depth: 1 }
    }

    pub(crate) fn join(self, op: BinaryOp, right: ExprWithDepth) -> Self {
        ExprWithDepth {
            depth: self.depth.max(right.depth) + 1,
            expr: Expr::Binary {
                op,
                lhs: Box::new(self.expr),
                rhs: Box::new(right.expr),
            },
        }
    }

    pub(crate) fn wrap(self, wrap: impl FnOnce(Expr) -> Expr) -> Self {
        ExprWithDepth {
            depth: self.depth + 1,
            expr: wrap(self.expr),
        }
    }
}

/// Joins the terms in pairs until one is left. `terms` must not be empty; an empty list yields `true`.
pub(crate) fn balance(op: BinaryOp, terms: Vec<ExprWithDepth>) -> ExprWithDepth {
    let mut level = terms;
    while level.len() > 1 {
        let mut next_level = Vec::with_capacity(level.len().div_ceil(2));
        let mut remaining = level.into_iter();
        while let Some(left) = remaining.next() {
            next_level.push(match remaining.next() {
                Some(right) => left.join(op, right),
                None => left,
            });
        }
        level = next_level;
    }
    level
        .pop()
        .unwrap_or_else(|| ExprWithDepth::leaf(Expr::Boolean(true)))
}

impl Expr {
    /// Joins terms by `AND` or `OR` into a balanced tree, as the parser does. `None` if there are no terms.
    pub fn chain(op: BinaryOp, terms: Vec<Expr>) -> Option<Expr> {
        if terms.is_empty() {
            return None;
        }
        let terms = terms.into_iter().map(ExprWithDepth::leaf).collect();
        Some(balance(op, terms).expr)
    }
}
