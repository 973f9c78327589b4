//! Finds out whether a function can reach `http.post`, in its body or through the values that it captured.

use super::{Expr, Kind, Lambda};
use crate::functions::notifications::POST;
use crate::value::{Callable, Value};

/// Captured values may be shared, and so be visited very many times. What is larger counts as sending.
const MAX_VISITS: usize = 10_000;

impl Value {
    /// Returns true unless it is certain that calling this, or a function inside it, sends nothing.
    pub(crate) fn may_send(&self) -> bool {
        Search { visits: 0 }.in_value(self)
    }
}

struct Search {
    visits: usize,
}

impl Search {
    fn in_value(&mut self, value: &Value) -> bool {
        let inner: Vec<&Value> = match value {
            Value::Function(Callable::Builtin(function)) => return function.name == POST,
            Value::Function(Callable::Script(closure)) if self.in_lambda(&closure.lambda) => {
                return true;
            }
            Value::Function(Callable::Script(closure)) => closure.captured.iter().collect(),
            Value::Record(record) => record.values().iter().collect(),
            Value::Array(array) => array.iter().collect(),
            Value::Dictionary(dictionary) => dictionary
                .entries()
                .iter()
                .map(|(_, value)| value)
                .collect(),
            Value::Dynamic(inner) => vec![&**inner],
            _ => return false,
        };

        self.visits += inner.len() + 1;
        self.visits > MAX_VISITS
            || crate::with_stack(|| inner.into_iter().any(|value| self.in_value(value)))
    }

    fn in_lambda(&mut self, lambda: &Lambda) -> bool {
        let mut test = |expr: &Expr| {
            self.visits += 1;
            match &expr.kind {
                Kind::Constant(value) => self.in_value(value),
                Kind::Function(inner) => self.in_lambda(inner),
                _ => self.visits > MAX_VISITS,
            }
        };
        crate::with_stack(|| {
            lambda.result.contains(&mut test)
                || lambda
                    .statements
                    .iter()
                    .any(|statement| statement.value.contains(&mut test))
        })
    }
}
