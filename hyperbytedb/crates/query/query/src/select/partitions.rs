//! Finds the columns by which `top(field, tag, …, n)` and `bottom(field, tag, …, n)` partition their values.
//!
//! As in InfluxDB, an argument partitions by the tag of its name, whatever the result shows for it. That may be a field of
//! the same name, or null if a subquery does not return the tag. An argument that is only a field partitions nothing.

use influxql::ast::{DataType, Expr};

use super::source::ColumnRequest;
use crate::plan::{PlanSource, SelectPlan, companion_args};

/// The tag columns that partition the values of a statement, in the order of the arguments. A statement has at most one
/// call of these functions.
pub(super) fn partition_columns(select: &SelectPlan) -> Vec<ColumnRequest> {
    let mut columns = Vec::new();
    for item in &select.fields {
        item.expr.walk(&mut |expr| {
            let tags = companion_args(expr)
                .iter()
                .filter_map(|argument| partition_column(select, argument));
            columns.extend(tags);
        });
    }
    columns
}

fn partition_column(select: &SelectPlan, argument: &Expr) -> Option<ColumnRequest> {
    let Expr::VarRef { name, cast } = argument else {
        return None;
    };

    match cast {
        Some(DataType::Tag) if all_sources_supply_tag(select, name) => Some(ColumnRequest {
            name: name.clone(),
            data_type: *cast,
            hidden: false,
        }),
        None => Some(ColumnRequest::hidden(name)),
        Some(_) => select
            .tag_name(argument)
            .map(|tag| ColumnRequest::hidden(&tag)),
    }
}

/// Returns false if `name::tag` would read a field or nothing from a subquery, which must then be grouped by the tag.
fn all_sources_supply_tag(select: &SelectPlan, name: &str) -> bool {
    select.sources.iter().all(|source| {
        let PlanSource::Subquery(inner) = source else {
            return true;
        };

        match column_types(inner).find(|(column, _)| *column == name) {
            Some((_, data_type)) => data_type == Some(DataType::Tag),
            None => inner.dimensions.iter().any(|key| key == name),
        }
    })
}

/// The names and types of a subquery's columns, including the extra ones of `top()` and `bottom()`.
fn column_types(inner: &SelectPlan) -> impl Iterator<Item = (&str, Option<DataType>)> {
    inner.fields.iter().flat_map(|item| {
        let companions = companion_args(&item.expr)
            .iter()
            .filter_map(|argument| match argument {
                Expr::VarRef { name, cast } => Some((name.as_str(), *cast)),
                _ => None,
            });
        std::iter::once((item.name.as_str(), item.data_type)).chain(companions)
    })
}
