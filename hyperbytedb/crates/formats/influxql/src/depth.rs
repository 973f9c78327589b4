//! Support for deeply nested expressions: recursive functions allocate more stack when necessary, and dropping an
//! expression is iterative.

use crate::ast::Expr;

/// A new stack segment is allocated when fewer bytes than this are left. The code that runs between two calls of
/// [`ensure_stack`] must need less.
const STACK_RED_ZONE: usize = 128 << 10;
/// The size of an additional stack segment, in bytes.
const STACK_SEGMENT_SIZE: usize = 2 << 20;

/// Runs one step of a recursion over an expression, on a new stack segment if little is left of the current one. Every
/// function that recurses into subexpressions must do so through this function.
pub fn ensure_stack<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_RED_ZONE, STACK_SEGMENT_SIZE, step)
}

impl Expr {
    /// Takes the expression and leaves a placeholder.
    #[must_use]
    pub fn take(&mut self) -> Expr {
        std::mem::replace(self, Expr::Boolean(false))
    }

    /// Moves the children that have children themselves into `nested`.
    fn take_nested(&mut self, nested: &mut Vec<Expr>) {
        let mut take = |child: &mut Expr| {
            if child.has_children() {
                nested.push(child.take());
            }
        };
        match self {
            Expr::Binary { lhs, rhs, .. } => {
                take(lhs);
                take(rhs);
            }
            Expr::Paren(inner) => take(inner),
            Expr::Call { args, .. } => args.iter_mut().for_each(take),
            _ => {}
        }
    }

    fn has_children(&self) -> bool {
        matches!(
            self,
            Expr::Binary { .. } | Expr::Paren(_) | Expr::Call { .. }
        )
    }
}

impl Drop for Expr {
    fn drop(&mut self) {
        let mut nested = Vec::new();
        self.take_nested(&mut nested);
        while let Some(mut expr) = nested.pop() {
            expr.take_nested(&mut nested);
        }
    }
}

impl Clone for Expr {
    fn clone(&self) -> Expr {
        let clone_child = |child: &Expr| Box::new(ensure_stack(|| child.clone()));
        match self {
            Expr::VarRef { name, cast } => Expr::VarRef {
                name: name.clone(),
                cast: *cast,
            },
            Expr::Call { name, args } => Expr::Call {
                name: name.clone(),
                args: ensure_stack(|| args.clone()),
            },
            Expr::Distinct(name) => Expr::Distinct(name.clone()),
            Expr::Wildcard(kind) => Expr::Wildcard(*kind),
            Expr::Number(value) => Expr::Number(*value),
            Expr::Integer(value) => Expr::Integer(*value),
            Expr::Unsigned(value) => Expr::Unsigned(*value),
            Expr::String(value) => Expr::String(value.clone()),
            Expr::Boolean(value) => Expr::Boolean(*value),
            Expr::Duration(value) => Expr::Duration(*value),
            Expr::Months(months) => Expr::Months(*months),
            Expr::Regex(regex) => Expr::Regex(regex.clone()),
            Expr::BoundParameter(name) => Expr::BoundParameter(name.clone()),
            Expr::Binary { op, lhs, rhs } => Expr::Binary {
                op: *op,
                lhs: clone_child(lhs),
                rhs: clone_child(rhs),
            },
            Expr::Paren(inner) => Expr::Paren(clone_child(inner)),
        }
    }
}

impl PartialEq for Expr {
    fn eq(&self, other: &Expr) -> bool {
        match (self, other) {
            (
                Expr::VarRef { name, cast },
                Expr::VarRef {
                    name: other_name,
                    cast: other_cast,
                },
            ) => name == other_name && cast == other_cast,
            (
                Expr::Call { name, args },
                Expr::Call {
                    name: other_name,
                    args: other_args,
                },
            ) => name == other_name && ensure_stack(|| args == other_args),
            (Expr::Wildcard(a), Expr::Wildcard(b)) => a == b,
            (Expr::Number(a), Expr::Number(b)) => a == b,
            (Expr::Integer(a), Expr::Integer(b)) | (Expr::Duration(a), Expr::Duration(b)) => a == b,
            (Expr::Unsigned(a), Expr::Unsigned(b)) => a == b,
            (Expr::Months(a), Expr::Months(b)) => a == b,
            (Expr::Boolean(a), Expr::Boolean(b)) => a == b,
            (Expr::Distinct(a), Expr::Distinct(b))
            | (Expr::String(a), Expr::String(b))
            | (Expr::Regex(a), Expr::Regex(b))
            | (Expr::BoundParameter(a), Expr::BoundParameter(b)) => a == b,
            (
                Expr::Binary { op, lhs, rhs },
                Expr::Binary {
                    op: other_op,
                    lhs: other_lhs,
                    rhs: other_rhs,
                },
            ) => op == other_op && ensure_stack(|| lhs == other_lhs && rhs == other_rhs),
            (Expr::Paren(a), Expr::Paren(b)) => ensure_stack(|| a == b),
            _ => false,
        }
    }
}
