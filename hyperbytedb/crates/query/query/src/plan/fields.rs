//! Expands `*` and `/…/` in select lists and in `GROUP BY`.

use std::collections::BTreeSet;

use influxql::ast::{DataType, Expr, Field, Fill, SelectStatement, Source, WildcardKind};
use influxql::ensure_stack;
use points::special::SPECIAL_FIELD;

use super::size::PlanBudget;
use super::types::SourceColumns;
use crate::error::QueryError;
use crate::expression::TextPattern;

fn is_wildcard(expr: &Expr) -> bool {
    matches!(expr, Expr::Wildcard(_) | Expr::Regex(_))
}

fn has_wildcard_column(select: &SelectStatement) -> bool {
    select
        .fields
        .iter()
        .any(|field| field.expr.any(is_wildcard))
}

/// The names in the select list and in `condition`. Any of them may be a field, even if a tag has it too. `None` if a
/// wildcard or a pattern needs all fields.
pub(super) fn referenced_names<'a>(
    select: &'a SelectStatement,
    condition: Option<&'a Expr>,
) -> Option<BTreeSet<&'a str>> {
    if has_wildcard_column(select) {
        return None;
    }

    let mut names = BTreeSet::new();
    for expr in select
        .fields
        .iter()
        .map(|field| &field.expr)
        .chain(condition)
    {
        expr.walk(&mut |part| {
            if let Expr::VarRef { name, .. } = part {
                names.insert(name.as_str());
            }
        });
    }
    Some(names)
}

/// Returns true if the select list or `condition` names the field that wildcards otherwise leave out.
pub(super) fn names_special_field(select: &SelectStatement, condition: Option<&Expr>) -> bool {
    let is_special =
        |part: &Expr| matches!(part, Expr::VarRef { name, .. } if name == SPECIAL_FIELD);
    select
        .fields
        .iter()
        .map(|field| &field.expr)
        .chain(condition)
        .any(|expr| expr.any(is_special))
}

/// Returns true if a statement and its subqueries pass on whole points with their series. A copy of that kind takes the
/// field that wildcards otherwise leave out. In any other, its rows would get tags as fields, be filled, or use up a limit.
pub(super) fn selects_whole_points(select: &SelectStatement) -> bool {
    let is_all_fields = |field: &Field| {
        matches!(
            field.expr,
            Expr::Wildcard(WildcardKind::Any | WildcardKind::Field)
        )
    };
    let passes_on = |source: &Source| match source {
        Source::Measurement(_) => true,
        Source::Subquery(inner) => selects_whole_points(inner),
    };

    select.fields.iter().all(is_all_fields)
        && select.dimensions.iter().any(is_wildcard)
        && matches!(select.fill, Fill::Null | Fill::None)
        && [select.limit, select.offset, select.slimit, select.soffset] == [0; 4]
        && select.sources.iter().all(passes_on)
}

/// Replaces wildcards and patterns by columns.
///
/// # Errors
/// [`QueryError::Invalid`] where InfluxDB does not allow wildcards, and for invalid patterns. Also fails if the
/// columns exceed the memory limit, or the statement must stop.
pub(super) fn expand_wildcards(
    select: &mut SelectStatement,
    schema: &SourceColumns,
    budget: &mut PlanBudget<'_>,
) -> Result<(), QueryError> {
    let has_wildcard_dimension = select.dimensions.iter().any(is_wildcard);
    if has_wildcard_column(select) {
        let columns = wildcard_columns(select, schema, has_wildcard_dimension);
        let mut fields = Vec::new();
        for field in &select.fields {
            budget.check()?;
            expand_field(field, &columns, budget, &mut fields)?;
        }
        select.fields = fields;
    }

    for field in select
        .fields
        .iter_mut()
        .filter(|field| field.keep_field_names)
    {
        field.alias = first_field_name(&field.expr);
    }

    if has_wildcard_dimension {
        let mut dimensions = Vec::new();
        for dimension in &select.dimensions {
            let pattern = match dimension {
                Expr::Wildcard(_) => None,
                Expr::Regex(pattern) => Some(TextPattern::new(pattern)?),
                other => {
                    dimensions.push(other.clone());
                    continue;
                }
            };
            budget.check()?;

            let matching = schema
                .tags
                .iter()
                .filter(|tag| pattern.as_ref().is_none_or(|p| p.is_match(tag)));
            for name in matching {
                let key = Expr::VarRef {
                    name: name.clone(),
                    cast: None,
                };
                budget.add_column(&key, "")?;
                dimensions.push(key);
            }
        }
        select.dimensions = dimensions;
    }
    Ok(())
}

/// The name of the first field in an expression.
fn first_field_name(expr: &Expr) -> Option<String> {
    let mut first = None;
    expr.walk(&mut |part| {
        if let Expr::VarRef { name, .. } | Expr::Distinct(name) = part {
            first.get_or_insert_with(|| name.clone());
        }
    });
    first
}

/// The columns that `*` stands for: all fields, and all tags that are not grouped by.
fn wildcard_columns(
    select: &SelectStatement,
    schema: &SourceColumns,
    has_wildcard_dimension: bool,
) -> Vec<(String, DataType)> {
    if schema.fields.is_empty() {
        // A statement that selects only tags returns nothing.
        return Vec::new();
    }
    let mut columns: Vec<(String, DataType)> = schema
        .fields
        .iter()
        .map(|(name, data_type)| (name.clone(), *data_type))
        .collect();
    if !has_wildcard_dimension {
        let grouped: BTreeSet<String> = super::dimension_keys(select).into_iter().collect();
        let tags = schema.tags.difference(&grouped);
        columns.extend(tags.map(|tag| (tag.clone(), DataType::Tag)));
    }
    columns.sort();
    columns
}

fn column_ref(name: &str, data_type: DataType) -> Expr {
    Expr::VarRef {
        name: name.to_owned(),
        cast: Some(data_type),
    }
}

fn expand_field(
    field: &Field,
    columns: &[(String, DataType)],
    budget: &mut PlanBudget<'_>,
    out: &mut Vec<Field>,
) -> Result<(), QueryError> {
    match &field.expr {
        Expr::Wildcard(kind) => {
            let matching = columns.iter().filter(|(_, data_type)| match kind {
                WildcardKind::Any => true,
                WildcardKind::Tag => *data_type == DataType::Tag,
                WildcardKind::Field => *data_type != DataType::Tag,
            });
            push_columns(matching, budget, out)?;
        }
        Expr::Regex(pattern) => {
            let pattern = TextPattern::new(pattern)?;
            let matching = columns.iter().filter(|(name, _)| pattern.is_match(name));
            push_columns(matching, budget, out)?;
        }
        Expr::Call { .. } => expand_call(field, columns, budget, out)?,
        Expr::Binary { .. } => {
            if field.expr.any(|e| matches!(e, Expr::Wildcard(_))) {
                return Err(QueryError::Invalid(format!(
                    "unsupported expression with wildcard: {}",
                    field.expr
                )));
            }
            if field.expr.any(|e| matches!(e, Expr::Regex(_))) {
                return Err(QueryError::Invalid(format!(
                    "unsupported expression with regex field: {}",
                    field.expr
                )));
            }
            out.push(field.clone());
        }
        _ => out.push(field.clone()),
    }
    Ok(())
}

fn push_columns<'a>(
    columns: impl Iterator<Item = &'a (String, DataType)>,
    budget: &mut PlanBudget<'_>,
    out: &mut Vec<Field>,
) -> Result<(), QueryError> {
    for (name, data_type) in columns {
        let expr = column_ref(name, *data_type);
        budget.add_column(&expr, "")?;
        out.push(Field {
            expr,
            alias: None,
            keep_field_names: false,
        });
    }
    Ok(())
}

/// Expands `mean(*)` and `derivative(mean(/…/))` to one column for each field whose type the innermost function
/// accepts.
fn expand_call(
    field: &Field,
    columns: &[(String, DataType)],
    budget: &mut PlanBudget<'_>,
    out: &mut Vec<Field>,
) -> Result<(), QueryError> {
    let Some((function, argument)) = innermost_call(&field.expr) else {
        out.push(field.clone());
        return Ok(());
    };
    let pattern = match argument {
        Expr::Wildcard(WildcardKind::Tag) => {
            return Err(QueryError::Invalid(format!(
                "unable to use tag wildcard in {function}()"
            )));
        }
        Expr::Wildcard(_) => None,
        Expr::Regex(pattern) => Some(TextPattern::new(pattern)?),
        _ => {
            out.push(field.clone());
            return Ok(());
        }
    };
    for (name, data_type) in columns {
        let matches = pattern.as_ref().is_none_or(|p| p.is_match(name));
        if matches && accepts_type(function, *data_type) {
            let expr = with_argument(&field.expr, &column_ref(name, *data_type));
            let alias = if field.keep_field_names {
                name.clone()
            } else {
                format!("{}_{name}", field.name())
            };
            budget.add_column(&expr, &alias)?;
            out.push(Field {
                expr,
                alias: Some(alias),
                keep_field_names: false,
            });
        }
    }
    Ok(())
}

fn accepts_type(function: &str, data_type: DataType) -> bool {
    let accepts_any_type = matches!(
        function,
        "count"
            | "first"
            | "last"
            | "distinct"
            | "elapsed"
            | "mode"
            | "sample"
            | "sum_hll"
            | "time_held"
    );
    match data_type {
        DataType::Float | DataType::Integer => true,
        DataType::Unsigned => !matches!(function, "holt_winters" | "holt_winters_with_fit"),
        DataType::String => accepts_any_type,
        DataType::Boolean => accepts_any_type || matches!(function, "min" | "max"),
        DataType::Tag | DataType::AnyField => false,
    }
}

/// The innermost of nested calls and its first argument.
fn innermost_call(expr: &Expr) -> Option<(&str, &Expr)> {
    match expr {
        Expr::Call { name, args } => match args.first()? {
            inner @ Expr::Call { .. } => ensure_stack(|| innermost_call(inner)),
            argument => Some((name, argument)),
        },
        _ => None,
    }
}

/// Replaces the first argument of the innermost of nested calls.
fn with_argument(expr: &Expr, argument: &Expr) -> Expr {
    let Expr::Call { name, args } = expr else {
        return argument.clone();
    };

    let first = args
        .first()
        .map(|first| ensure_stack(|| with_argument(first, argument)));
    let others = args.iter().skip(1).cloned();
    Expr::Call {
        name: name.clone(),
        args: first.into_iter().chain(others).collect(),
    }
}
