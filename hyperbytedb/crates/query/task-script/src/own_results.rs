//! Guesses from its text whether a script reads what it writes. Only a run can tell for certain.
//!
//! Many roll-ups read and write one bucket, and keep their results apart by another measurement or field. When in doubt,
//! a script is taken for one of those. Its run may then be made twice, which a failure of the node can cause too.

use std::collections::HashSet;

use flux::{FIELD, MEASUREMENT};
use flux_syntax::{BinaryOperator, Call, Expr, ExprKind, Script, Statement};

use crate::ScriptBuckets;

/// Returns true if a script reads a bucket that it writes, and nothing suggests that it leaves out its results there.
#[must_use]
pub fn seems_to_read_its_results(source: &str, buckets: &ScriptBuckets) -> bool {
    let is_target = |bucket| buckets.targets.contains(bucket);
    buckets.sources.iter().any(is_target)
        && flux_syntax::parse(source).is_ok_and(|script| {
            ![MEASUREMENT, FIELD]
                .into_iter()
                .any(|column| ColumnUses::find(column, source, &script).keeps_results_apart())
        })
}

/// What a script does with the column of the measurement or of the field. Names are the texts of their expressions.
struct ColumnUses<'a> {
    column: &'a str,
    source: &'a str,
    is_tested: bool,
    selected_names: HashSet<&'a str>,
    assigned_names: HashSet<&'a str>,
}

impl<'a> ColumnUses<'a> {
    fn find(column: &'a str, source: &'a str, script: &Script) -> Self {
        let mut uses = Self {
            column,
            source,
            is_tested: false,
            selected_names: HashSet::new(),
            assigned_names: HashSet::new(),
        };

        let mut pending: Vec<&Expr> = script.statements.iter().map(Statement::value).collect();
        while let Some(expr) = pending.pop() {
            uses.note(expr);
            expr.for_each_child(&mut |child| pending.push(child));
        }
        uses
    }

    fn keeps_results_apart(&self) -> bool {
        self.is_tested
            && !self.assigned_names.is_empty()
            && self.assigned_names.is_disjoint(&self.selected_names)
    }

    fn note(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Binary { first, rest } if self.is_column(first) => match rest.as_slice() {
                [(BinaryOperator::Equal, name)] => {
                    self.is_tested = true;
                    self.selected_names.extend(self.text(name));
                }
                [(BinaryOperator::Add, _), ..] => {}
                _ => self.is_tested = true,
            },
            ExprKind::Record { properties, .. } => {
                for property in properties {
                    if &*property.name.text == self.column && !self.is_column(&property.value) {
                        self.assigned_names.extend(self.text(&property.value));
                    }
                }
            }
            ExprKind::Call(call) => self.note_call(call),
            ExprKind::Pipe { calls, .. } => calls.iter().for_each(|call| self.note_call(call)),
            _ => {}
        }
    }

    fn note_call(&mut self, call: &Call) {
        let argument = |name: &str| {
            call.arguments
                .iter()
                .find(|argument| &*argument.name.text == name)
                .map(|argument| &argument.value)
        };

        // These are the arguments of `contains`, and of `set`.
        if let Some(value) = argument("value") {
            self.is_tested |= self.is_column(value);
            if argument("key").is_some_and(|key| self.is_name_of_column(key)) {
                self.assigned_names.extend(self.text(value));
            }
        }

        let argument_of_to = match self.column {
            MEASUREMENT => "measurementColumn",
            _ => "fieldFn",
        };
        if let Some(names) = argument(argument_of_to) {
            self.assigned_names.extend(self.text(names));
        }
    }

    fn is_column(&self, expr: &Expr) -> bool {
        match &expr.kind {
            ExprKind::Member { name, .. } => &*name.text == self.column,
            ExprKind::Index { index, .. } => self.is_name_of_column(index),
            _ => false,
        }
    }

    fn is_name_of_column(&self, expr: &Expr) -> bool {
        matches!(&expr.kind, ExprKind::String(text) if &**text == self.column)
    }

    fn text(&self, expr: &Expr) -> Option<&'a str> {
        self.source.get(expr.span.range())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONLY_M: &str = r#"filter(fn: (r) => r["_measurement"] == "m")"#;
    const ONLY_V: &str = r#"filter(fn: (r) => contains(value: r._field, set: ["v"]))"#;
    const TO_TOTAL: &str = r#"set(key: "_measurement", value: "total")"#;

    fn guess(steps: &[&str], target: &str) -> bool {
        let source = format!(
            r#"from(bucket: "d") |> range(start: -1h) |> {} |> to(bucket: "{target}")"#,
            steps.join(" |> ")
        );
        seems_to_read_its_results(&source, &ScriptBuckets::find(&source, 0).unwrap())
    }

    #[test]
    fn script_reads_its_results_unless_they_get_a_bucket_or_a_name_that_it_leaves_out() {
        let suffix = r#"map(fn: (r) => ({r with _measurement: r._measurement + "_hourly"}))"#;
        let to_sum = r#"set(key: "_field", value: "sum")"#;
        let with_total = r#"filter(fn: (r) => r._measurement == "m" or r._measurement == "total")"#;

        assert!(!guess(&[ONLY_M], "archive"));
        for steps in [[ONLY_M, TO_TOTAL], [ONLY_M, suffix], [ONLY_V, to_sum]] {
            assert!(!guess(&steps, "d"), "{steps:?}");
        }
        for steps in [
            [ONLY_M, ONLY_V],
            [ONLY_M, to_sum],
            [ONLY_V, suffix],
            [with_total, TO_TOTAL],
        ] {
            assert!(guess(&steps, "d"), "{steps:?}");
        }
    }
}
