//! Builds the query around the sources: filter, groups, aggregates and order.

use influxql::ast::Expr;
use points::FieldType;

use super::filter::to_sql;
use crate::error::QueryError;
use crate::read::layout::ColumnLayout;
use crate::scan::{AggregateCall, AggregateFunction, BucketInterval, Percent, Scan, ScanOutput};

/// The complete query over the union of `selects`, without settings.
///
/// # Errors
/// When the filter cannot be expressed in SQL.
pub fn query_sql(
    scan: &Scan,
    layout: &ColumnLayout,
    selects: &[String],
) -> Result<String, QueryError> {
    let from = format!("({})", selects.join(" UNION ALL "));
    match &scan.output {
        ScanOutput::Rows {
            fields,
            tags,
            limit,
            ..
        } => {
            let field_alias = |name: &str, field_type| {
                layout
                    .field_index(name, field_type)
                    .map_or("NULL".to_string(), |index| format!("f{index}"))
            };
            let fields: Vec<String> = fields
                .iter()
                .map(|field| field_alias(&field.name, field.field_type))
                .collect();
            let tags = tag_aliases(tags, layout);
            rows_query(scan, layout, &from, &fields, &tags, *limit)
        }
        ScanOutput::Aggregates { window, calls } => {
            aggregate_query(scan, layout, &from, *window, calls)
        }
    }
}

fn tag_aliases(keys: &[String], layout: &ColumnLayout) -> Vec<String> {
    keys.iter()
        .map(|key| {
            layout
                .tag_index(key)
                .map_or("''".to_string(), |index| format!("g{index}"))
        })
        .collect()
}

fn where_clause(
    filter: Option<&Expr>,
    layout: &ColumnLayout,
    extra_condition: &str,
) -> Result<String, QueryError> {
    let mut parts = Vec::new();
    if let Some(filter) = filter {
        parts.push(to_sql(filter, layout)?);
    }
    if !extra_condition.is_empty() {
        parts.push(format!("({extra_condition})"));
    }
    Ok(match parts.as_slice() {
        [] => String::new(),
        parts => format!(" WHERE {}", parts.join(" AND ")),
    })
}

fn rows_query(
    scan: &Scan,
    layout: &ColumnLayout,
    from: &str,
    fields: &[String],
    tags: &[String],
    limit: Option<u64>,
) -> Result<String, QueryError> {
    let dimensions = tag_aliases(&scan.dimensions, layout);
    let not_null_checks: Vec<String> = fields
        .iter()
        .map(|field| format!("isNotNull({field})"))
        .collect();
    let condition = where_clause(scan.filter.as_ref(), layout, &not_null_checks.join(" OR "))?;
    let mut columns: Vec<String> = Vec::new();
    for (index, column) in dimensions.iter().enumerate() {
        columns.push(format!("toString({column}) AS d{index}"));
    }
    columns.push("t AS time".to_string());
    for (index, column) in fields.iter().enumerate() {
        columns.push(format!("{column} AS v{index}"));
    }
    for (index, column) in tags.iter().enumerate() {
        columns.push(format!("toString({column}) AS w{index}"));
    }
    let direction = if scan.descending { " DESC" } else { "" };
    let mut order = dimensions.clone();
    order.push(format!("t{direction}"));
    // Points of different series with equal times are ordered too, so that repeated queries return the same result.
    let nulls = if scan.descending { "LAST" } else { "FIRST" };
    for index in scan.output.leading_text_columns() {
        let column = fields.iter().chain(tags).nth(index);
        order.extend(column.map(|column| format!("{column}{direction} NULLS {nulls}")));
    }
    for tag in (0..layout.tags.len()).map(|index| format!("g{index}")) {
        if !order.contains(&tag) {
            order.push(format!("{tag}{direction}"));
        }
    }
    let limit = match (limit, dimensions.as_slice()) {
        (None, _) => String::new(),
        (Some(rows), []) => format!(" LIMIT {rows}"),
        (Some(rows), dimensions) => format!(" LIMIT {rows} BY {}", dimensions.join(", ")),
    };
    Ok(format!(
        "SELECT {} FROM {from}{condition} ORDER BY {}{limit}",
        columns.join(", "),
        order.join(", ")
    ))
}

fn aggregate_query(
    scan: &Scan,
    layout: &ColumnLayout,
    from: &str,
    window: Option<BucketInterval>,
    calls: &[AggregateCall],
) -> Result<String, QueryError> {
    let dimensions = tag_aliases(&scan.dimensions, layout);
    let fields: Vec<usize> = calls
        .iter()
        .filter_map(|call| layout.field_index(&call.field.name, call.field.field_type))
        .collect();
    let mut not_null_checks: Vec<String> = fields
        .iter()
        .map(|index| format!("isNotNull(f{index})"))
        .collect();
    not_null_checks.dedup();
    let condition = where_clause(scan.filter.as_ref(), layout, &not_null_checks.join(" OR "))?;
    let mut columns: Vec<String> = Vec::new();
    let mut groups: Vec<String> = Vec::new();
    for (index, column) in dimensions.iter().enumerate() {
        columns.push(format!("toString({column}) AS d{index}"));
        groups.push(column.clone());
    }
    if window.is_some() {
        columns.push("b AS time".to_string());
        groups.push("b".to_string());
    } else {
        columns.push(format!("toInt64({}) AS time", scan.time.min));
    }
    for (index, call) in calls.iter().enumerate() {
        let field = layout
            .field_index(&call.field.name, call.field.field_type)
            .map_or("NULL".to_string(), |index| format!("f{index}"));
        columns.push(format!("{} AS v{index}", call_sql(call, &field)));
        if call.with_time {
            let time = time_sql(call, &field, scan.descending);
            columns.push(format!("{time} AS w{index}"));
        }
    }
    let with_clause = window.map_or(String::new(), |window| {
        format!("WITH {} AS b ", bucket_sql(window, scan.time.min))
    });
    let direction = if scan.descending { " DESC" } else { "" };
    let mut order = dimensions;
    if window.is_some() {
        order.push(format!("b{direction}"));
    }
    let group = if groups.is_empty() {
        // Without groups, ClickHouse returns a row even if there is no input.
        " HAVING count() > 0".to_string()
    } else {
        format!(" GROUP BY {}", groups.join(", "))
    };
    let order = if order.is_empty() {
        String::new()
    } else {
        format!(" ORDER BY {}", order.join(", "))
    };
    Ok(format!(
        "{with_clause}SELECT {} FROM {from}{condition}{group}{order}",
        columns.join(", ")
    ))
}

/// The start of the bucket that contains `t`.
fn bucket_sql(window: BucketInterval, min_time: i64) -> String {
    let BucketInterval { every, offset } = window;
    if min_time >= offset {
        format!("t - (t - {offset}) % {every}")
    } else {
        // positiveModulo would return `every` instead of 0 for negative multiples.
        format!("t - ((t - {offset}) % toInt64({every}) + {every}) % toInt64({every})")
    }
}

fn call_sql(call: &AggregateCall, field: &str) -> String {
    let selector_sql = |function: &str, key: &str| {
        format!(
            "if(count({field}) = 0, NULL, {function}If(assumeNotNull({field}), {key}, isNotNull({field})))"
        )
    };
    let is_float = call.field.field_type == FieldType::Float;
    match call.function {
        AggregateFunction::Count => format!("nullIf(toInt64(count({field})), 0)"),
        AggregateFunction::Sum if is_float => format!("sum({field})"),
        AggregateFunction::Sum => format!("sumWithOverflow({field})"),
        AggregateFunction::Mean => format!("avg({field})"),
        AggregateFunction::Min => format!("min({field})"),
        AggregateFunction::Max => format!("max({field})"),
        AggregateFunction::First => selector_sql("argMax", &earliest_key_sql(field)),
        AggregateFunction::Last => selector_sql("argMax", &format!("(t, assumeNotNull({field}))")),
        // Special cases: for a single value, ClickHouse returns infinity instead of NaN. If all values are equal,
        // rounding errors in the means of its partial states would make the result slightly greater than zero.
        AggregateFunction::Stddev => format!(
            "multiIf(count({field}) = 0, NULL, count({field}) = 1, nan, min({field}) = max({field}), 0, \
             stddevSampStable({field}))"
        ),
        AggregateFunction::CountDistinct => format!("nullIf(toInt64(uniqExact({field})), 0)"),
        AggregateFunction::Median => format!(
            "if(count({field}) = 0, NULL, arrayMap(a -> toFloat64(a[intDiv(length(a) + 1, 2)]) + \
             if(length(a) % 2 = 1, 0, toFloat64(a[intDiv(length(a), 2) + 1] - a[intDiv(length(a), 2)]) / 2), \
             [arraySort(groupArrayIf(assumeNotNull({field}), isNotNull({field})))])[1])"
        ),
        AggregateFunction::Percentile(percent) => percentile_sql(percent, field, "t", 1),
        AggregateFunction::Mode => format!(
            "arrayMap(a -> if(countEqual(a.2, arrayMax(a.2)) = 1, a.1[indexOf(a.2, arrayMax(a.2))], NULL), \
             [sumMapIf([assumeNotNull({field})], [toUInt64(1)], isNotNull({field}))])[1]"
        ),
    }
}

/// Sorts the (value, `time`) pairs and returns element `part` of the pair at the percentile's rank: 1 for the value,
/// 2 for the time. The result is NULL if there are too few values.
fn percentile_sql(percent: Percent, field: &str, time: &str, part: u8) -> String {
    format!(
        "if(count({field}) * {percent} / 100 < 0.5, NULL, arrayMap(a -> a[toInt64(floor(length(a) * {percent} / 100 + 0.5))].{part}, \
         [arraySort(groupArrayIf((assumeNotNull({field}), {time}), isNotNull({field})))])[1])"
    )
}

/// A key that makes `argMax` pick the earliest row. If times are equal, the larger value wins.
fn earliest_key_sql(field: &str) -> String {
    format!("(bitNot(t), assumeNotNull({field}))")
}

fn time_sql(call: &AggregateCall, field: &str, descending: bool) -> String {
    let selected_time = match call.function {
        AggregateFunction::Percentile(percent) if descending => {
            return format!("bitNot({})", percentile_sql(percent, field, "bitNot(t)", 2));
        }
        AggregateFunction::Percentile(percent) => return percentile_sql(percent, field, "t", 2),
        AggregateFunction::First => format!("minIf(t, isNotNull({field}))"),
        AggregateFunction::Last => format!("maxIf(t, isNotNull({field}))"),
        AggregateFunction::Min => {
            format!("argMinIf(t, (assumeNotNull({field}), t), isNotNull({field}))")
        }
        _ => format!("argMaxIf(t, (assumeNotNull({field}), bitNot(t)), isNotNull({field}))"),
    };
    format!("if(count({field}) = 0, NULL, {selected_time})")
}
