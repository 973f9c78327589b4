//! Proves that a function gives the same result whenever it is called, and has no effect.
//!
//! Only a function of tables can read or write points, and only `system.time` reads the clock. A function is therefore
//! pure if it can reach neither, in its body or through the values that it captured.

use super::{Expr, Kind, Lambda};
use crate::functions::Body;
use crate::value::{Callable, Closure, Value};

/// The most expressions and values to look at. Captured values may be shared, and so be visited very many times.
const MAX_VISITS: usize = 10_000;

impl Closure {
    /// Returns false if that is not certain.
    pub(crate) fn is_pure(&self) -> bool {
        PurityCheck { visits: 0 }.closure(self)
    }
}

struct PurityCheck {
    visits: usize,
}

impl PurityCheck {
    fn closure(&mut self, closure: &Closure) -> bool {
        self.lambda(&closure.lambda) && self.values(&closure.captured)
    }

    fn lambda(&mut self, lambda: &Lambda) -> bool {
        let statements = lambda.statements.iter().map(|statement| &statement.value);
        statements
            .chain([&lambda.result])
            .all(|expr| self.expr(expr))
    }

    fn expr(&mut self, expr: &Expr) -> bool {
        self.visit(|check| {
            let is_pure = match &expr.kind {
                Kind::Constant(value) => check.value(value),
                Kind::Function(lambda) => check.lambda(lambda),
                _ => true,
            };
            is_pure && expr.children().into_iter().all(|inner| check.expr(inner))
        })
    }

    fn values(&mut self, values: &[Value]) -> bool {
        values.iter().all(|value| self.value(value))
    }

    fn value(&mut self, value: &Value) -> bool {
        self.visit(|check| match value {
            Value::Function(Callable::Builtin(function)) => {
                matches!(function.body, Body::Scalar(_)) && function.name != "system.time"
            }
            Value::Function(Callable::Script(closure)) => check.closure(closure),
            Value::Record(record) => check.values(record.values()),
            Value::Array(array) => check.values(array),
            Value::Dictionary(dictionary) => dictionary
                .entries()
                .iter()
                .all(|(_, value)| check.value(value)),
            Value::Dynamic(inner) => check.value(inner),
            _ => true,
        })
    }

    fn visit(&mut self, check: impl FnOnce(&mut Self) -> bool) -> bool {
        self.visits += 1;
        self.visits <= MAX_VISITS && crate::with_stack(|| check(self))
    }
}
