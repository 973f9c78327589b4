//! Warns of a `fill()` that makes `increase()` report use which no meter has counted.

use influxql::ast::{Expr, Fill, SelectStatement, Source};

/// The warning for a statement, if it or one of its subqueries needs one.
pub(super) fn fill_warning(statement: &SelectStatement) -> Option<String> {
    let mut remaining = vec![statement];
    while let Some(select) = remaining.pop() {
        if let Some(fill) = inventing_fill(select) {
            return Some(format!(
                "increase() with fill({fill}) invents use in each time bucket without a reading, because the next \
                 reading counts that use again; use fill(0), or fill(hold, …) with a limit such as fill(hold, 7d)"
            ));
        }

        remaining.extend(select.sources.iter().filter_map(|source| match source {
            Source::Subquery(inner) => Some(inner.as_ref()),
            Source::Measurement(_) => None,
        }));
    }
    None
}

fn inventing_fill(select: &SelectStatement) -> Option<&'static str> {
    let fill = match select.fill {
        Fill::Previous => "previous",
        Fill::Linear => "linear",
        _ => return None,
    };

    let has_time_buckets = select.dimensions.iter().any(|one| is_call(one, "time"));
    let has_increase = select
        .fields
        .iter()
        .any(|field| field.expr.any(|part| is_call(part, "increase")));
    (has_time_buckets && has_increase).then_some(fill)
}

fn is_call(expression: &Expr, function: &str) -> bool {
    matches!(expression, Expr::Call { name, .. } if name == function)
}
