//! Finds the signed integers that are computed from unsigned ones.
//!
//! In InfluxDB, a subtraction or `difference()` of unsigned values is unsigned. Here it is signed, so that it can be
//! negative. Otherwise it must behave as it does there, because statements and their stored results rely on that: its
//! quotients are integers, and an unsigned field accepts it.

use std::collections::BTreeSet;

use influxql::ast::{DataType, Expr, SelectStatement};
use influxql::ensure_stack;

use super::{PlanSource, SelectItem, SelectPlan};
use crate::expression::call_type;

/// Finds [`SelectPlan::signed_inputs`]. The statement must have only the casts that its author has written.
pub(super) fn signed_inputs(
    statement: &SelectStatement,
    sources: &[PlanSource],
) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for source in sources {
        if let PlanSource::Subquery(inner) = source {
            let results = inner
                .fields
                .iter()
                .filter(|item| inner.is_signed_result(item));
            names.extend(results.map(|item| item.name.clone()));
        }
    }

    for field in &statement.fields {
        field.expr.walk(&mut |part| {
            if let Expr::VarRef {
                name,
                cast: Some(DataType::Integer),
            } = part
            {
                names.remove(name);
            }
        });
    }
    names
}

impl SelectPlan {
    /// The names of the columns whose signed integers are computed from unsigned ones.
    pub(crate) fn signed_results(&self) -> BTreeSet<String> {
        self.columns
            .iter()
            .zip(&self.fields)
            .filter(|(_, item)| self.is_signed_result(item))
            .map(|(name, _)| name.clone())
            .collect()
    }

    fn is_signed_result(&self, item: &SelectItem) -> bool {
        item.data_type == Some(DataType::Integer) && self.is_from_unsigned(&item.expr)
    }

    /// Returns true if the integers of an expression in the select list are unsigned, or computed from unsigned ones.
    pub(crate) fn is_from_unsigned(&self, expr: &Expr) -> bool {
        let is_from_unsigned = |part: &Expr| ensure_stack(|| self.is_from_unsigned(part));
        match expr {
            Expr::VarRef { name, cast } => self.is_input_from_unsigned(name, *cast),
            Expr::Paren(inner) => is_from_unsigned(inner),
            Expr::Binary { lhs, rhs, .. } => is_from_unsigned(lhs) || is_from_unsigned(rhs),
            Expr::Call { name, args } => {
                let result = call_type(name, &[Some(DataType::Unsigned)]);
                (name == "difference" || matches!(result, Ok(Some(DataType::Unsigned))))
                    && args.first().is_some_and(is_from_unsigned)
            }
            _ => false,
        }
    }

    /// Like [`SelectPlan::is_from_unsigned`], for a column of the sources.
    pub(crate) fn is_input_from_unsigned(&self, name: &str, data_type: Option<DataType>) -> bool {
        match data_type {
            Some(DataType::Unsigned) => true,
            Some(DataType::Integer) => self.signed_inputs.contains(name),
            _ => false,
        }
    }
}
