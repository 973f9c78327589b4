//! Computes the rows of `SELECT … INTO`.
//!
//! A plain `SELECT` gives each field a single type across all its sources, and casts or omits values of other types.
//! That would lose data here, because people copy whole databases with `INTO …:MEASUREMENT` and then drop the original.
//! If types differ, such a statement is therefore planned separately for each measurement. A copy of raw points is
//! further split into periods within which the measurement's field types do not change.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use influxql::ast::{self, DataType, Expr, Fill, Measurement, MeasurementName, SelectStatement};
use influxql::column_names;
use storage::{FieldSelection, FloatFields};

use super::run_plan;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::output::SelectOutput;
use crate::plan::followed::increase_argument;
use crate::plan::{PlanSource, SelectPlan, plan, plan_within, sources};
use crate::scan::{FieldType, ScanReader, TimeSpan};
use crate::schema::SchemaView;
use crate::select::plan_with_snapshot;
use crate::shard::type_changes_for_copy;
use crate::window::ALL_TIMES;

/// A part of the result of `SELECT … INTO` in which all rows have the same columns.
pub struct SelectIntoPart<'a> {
    pub output: SelectOutput<'a>,
    /// True if integers should be stored as floats where the target field is a float. InfluxDB and earlier releases
    /// computed these aggregates as floats, so the existing targets of continuous queries hold floats and must keep
    /// accepting the results.
    pub widens_integers: bool,
    /// The results that are floats now or at later times. Where integers are widened, these are widened from the start,
    /// wherever a batch or a step of a backfill ends.
    pub float_fields: FloatFields,
    /// True if this continues the measurement of the previous part with other types. A batch with both would widen the
    /// integers of the earlier part.
    pub changes_types: bool,
    /// The columns that depend on an `increase()` whose type the statement leaves open.
    pub totals: BTreeSet<String>,
    /// The columns whose signed integers are computed from unsigned ones.
    pub signed_results: BTreeSet<String>,
}

/// Executes a `SELECT … INTO` and passes its rows to `visit`, which writes them. `target_group_ns` is the shard duration
/// of the target, if that exists.
///
/// # Errors
/// As [`execute_select`](super::execute_select), and the errors of `visit`.
pub fn execute_into(
    statement: &SelectStatement,
    target_group_ns: Option<i64>,
    schema: &dyn SchemaView,
    reader: &dyn ScanReader,
    context: &QueryContext,
    visit: &mut dyn FnMut(SelectIntoPart<'_>) -> Result<(), QueryError>,
) -> Result<(), QueryError> {
    let (combined_plan, reader) = plan_with_snapshot(statement, schema, reader, context)?;
    let reader = &reader;
    let totals = uncast_totals(statement, &combined_plan);

    let target_name = statement.target.as_ref().map(|target| &target.name);
    let keeps_names = target_name == Some(&MeasurementName::BackReference);
    if !keeps_names || !has_conflicting_types(&combined_plan, &mut HashMap::new()) {
        return visit(SelectIntoPart {
            output: run_plan(&combined_plan, reader, context)?,
            widens_integers: false,
            float_fields: match target_name {
                Some(MeasurementName::Name(name)) => {
                    float_fields(statement, &combined_plan, name, schema, context)
                }
                _ => FloatFields::new(),
            },
            changes_types: false,
            totals,
            signed_results: combined_plan.signed_results(),
        });
    }

    // All parts are planned before the first is copied, while the schema is still that of the snapshot.
    let mut parts = Vec::new();
    for (measurement, sources) in split_by_measurement(statement, schema, context)? {
        context.check()?;
        let single_statement = restrict_statement(statement, sources);
        let (floats, plans) = plan_periods(
            &single_statement,
            &measurement,
            target_group_ns,
            schema,
            context,
        )?;
        parts.push((measurement, floats, plans));
    }

    for (measurement, floats, plans) in parts {
        context.check()?;
        for (index, (period, period_plan)) in plans.into_iter().enumerate() {
            let signed_results = period_plan
                .as_ref()
                .unwrap_or(&combined_plan)
                .signed_results();
            let output =
                match period_plan.and_then(|period_plan| run_plan(&period_plan, reader, context)) {
                    // `mean(value)` must skip a measurement whose `value` is a string, as it does in a plain `SELECT`.
                    Err(QueryError::Invalid(_)) => run_plan(
                        &restrict_plan(&combined_plan, &measurement, period),
                        reader,
                        context,
                    )?,
                    other => other?,
                };
            visit(SelectIntoPart {
                output,
                widens_integers: !combined_plan.is_raw(),
                float_fields: floats.clone(),
                changes_types: index > 0,
                totals: totals.clone(),
                signed_results,
            })?;
        }
    }
    Ok(())
}

/// A period, and the plan of a statement within it.
type PeriodPlan = (TimeSpan, Result<SelectPlan, QueryError>);

/// Plans a statement that reads one `measurement` for each of its [`type_periods`]. Also returns its [`float_fields`].
fn plan_periods(
    statement: &SelectStatement,
    measurement: &str,
    target_group_ns: Option<i64>,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<(FloatFields, Vec<PeriodPlan>), QueryError> {
    let (periods, floats) = match plan(statement, schema, context) {
        Ok(single_plan) => (
            type_periods(&single_plan, target_group_ns, schema, context)?,
            float_fields(statement, &single_plan, measurement, schema, context),
        ),
        Err(_) => (vec![ALL_TIMES], FloatFields::new()),
    };

    let plan_period = |period| plan_within(statement, schema, context, period);
    let plans = periods
        .into_iter()
        .map(|period| (period, plan_period(period)))
        .collect();
    Ok((floats, plans))
}

/// Finds [`SelectIntoPart::totals`]. Only the plan has the columns of wildcards, and only the statement tells which casts
/// its author has written.
fn uncast_totals(statement: &SelectStatement, select: &SelectPlan) -> BTreeSet<String> {
    let is_total = |expr: &Expr| expr.any(|part| increase_argument(part).is_some());
    let mut totals: BTreeSet<String> = select
        .columns
        .iter()
        .zip(&select.fields)
        .filter(|(_, item)| is_total(&item.expr))
        .map(|(name, _)| name.clone())
        .collect();
    if totals.is_empty() {
        return totals;
    }

    let has_cast = |argument: &Expr| matches!(argument, Expr::VarRef { cast: Some(cast), .. } if *cast != DataType::AnyField);
    let is_uncast = |expr: &Expr| increase_argument(expr).is_some_and(|field| !has_cast(field));
    let is_time = |expr: &Expr| matches!(expr, Expr::VarRef { name, .. } if name == "time");
    let fields = statement
        .fields
        .iter()
        .filter(|field| !is_time(&field.expr));
    for (name, field) in column_names(statement).iter().skip(1).zip(fields) {
        if !field.expr.any(is_uncast) {
            totals.remove(name);
        }
    }
    totals
}

/// The results of a statement that are floats in its time range or later, for the target `measurement`. `select` is its
/// plan. Earlier floats count only if the target has them. Empty if the types do not change, and for raw points, whose
/// integers stay unless [`type_periods`] joins them to floats.
fn float_fields(
    statement: &SelectStatement,
    select: &SelectPlan,
    measurement: &str,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> FloatFields {
    if select.is_raw() || !has_conflicting_types(select, &mut HashMap::new()) {
        return FloatFields::new();
    }

    let mut unbounded = statement.clone();
    unbounded.condition = None;
    let from_start = TimeSpan::new(select.time.min, ALL_TIMES.last);
    // No buckets are computed.
    let context = QueryContext {
        max_buckets: 0,
        ..context.clone()
    };
    // The statement may not suit the types of other times, or their files may be damaged. That must not fail this one.
    let Ok(later_plan) = plan_within(&unbounded, schema, &context, from_start) else {
        return FloatFields::new();
    };

    let names = later_plan
        .columns
        .into_iter()
        .zip(later_plan.fields)
        .filter(|(_, item)| item.data_type == Some(DataType::Float))
        .map(|(name, _)| name);
    FloatFields::from([(measurement.to_owned(), names.collect())])
}

/// Returns true if a field has more than one type in the tables of a statement, even one that it does not name.
fn has_conflicting_types<'a>(
    select: &'a SelectPlan,
    seen: &mut HashMap<&'a str, FieldType>,
) -> bool {
    select.sources.iter().any(|source| match source {
        PlanSource::Subquery(inner) => has_conflicting_types(inner, seen),
        PlanSource::Table(table) => {
            let mut fields = table.info.fields.iter();
            !table.info.other_types.is_empty()
                || fields
                    .any(|(name, field_type)| seen.entry(name).or_insert(*field_type) != field_type)
        }
    })
}

/// The part of a source that reads one measurement. It borrows its subquery, since a copy of a long one for each of many
/// measurements would not fit into memory.
enum SingleSource<'a> {
    Measurement(Measurement),
    Subquery(&'a SelectStatement, Vec<SingleSource<'a>>),
}

fn restrict_statement(
    statement: &SelectStatement,
    sources: Vec<SingleSource<'_>>,
) -> SelectStatement {
    let sources = sources.into_iter().map(|source| match source {
        SingleSource::Measurement(measurement) => ast::Source::Measurement(measurement),
        SingleSource::Subquery(inner, sources) => {
            ast::Source::Subquery(Box::new(restrict_statement(inner, sources)))
        }
    });
    statement.with_sources(sources.collect())
}

/// Splits the sources of a statement by the name of the measurement that they read.
fn split_by_measurement<'a>(
    statement: &'a SelectStatement,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<BTreeMap<String, Vec<SingleSource<'a>>>, QueryError> {
    let mut by_measurement: BTreeMap<String, Vec<_>> = BTreeMap::new();
    let mut add = |measurement, source| by_measurement.entry(measurement).or_default().push(source);
    for source in &statement.sources {
        match source {
            ast::Source::Subquery(inner) => {
                for (measurement, sources) in split_by_measurement(inner, schema, context)? {
                    add(measurement, SingleSource::Subquery(inner, sources));
                }
            }
            ast::Source::Measurement(pattern) => {
                for table in sources::resolve_tables(pattern, schema, context)? {
                    let exact_source = Measurement {
                        name: MeasurementName::Name(table.measurement.clone()),
                        ..pattern.clone()
                    };
                    add(table.measurement, SingleSource::Measurement(exact_source));
                }
            }
        }
    }
    Ok(by_measurement)
}

/// Restricts a plan to one measurement and period, without changing its types.
fn restrict_plan(select: &SelectPlan, measurement: &str, period: TimeSpan) -> SelectPlan {
    let sources = select.sources.iter().filter_map(|source| match source {
        PlanSource::Table(table) => (table.name.measurement == measurement).then(|| source.clone()),
        PlanSource::Subquery(inner) => {
            let inner = restrict_plan(inner, measurement, ALL_TIMES);
            Some(PlanSource::Subquery(Box::new(inner)))
        }
    });
    let mut restricted = select.with_sources(sources.collect());
    restricted.narrow_time(period);
    restricted
}

/// Splits the time axis wherever a field of the plan's only table changes type. Statements whose rows depend on each
/// other are not split.
fn type_periods(
    select: &SelectPlan,
    target_group_ns: Option<i64>,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<Vec<TimeSpan>, QueryError> {
    let is_copy = select.is_raw()
        && [select.limit, select.offset, select.slimit, select.soffset] == [0; 4]
        && select.fill != Fill::Previous;
    let starts = match select.sources.as_slice() {
        [PlanSource::Table(table)] if is_copy && !table.info.other_types.is_empty() => {
            let time = TimeSpan::new(select.time.min, select.time.max);
            let mut types = Vec::new();
            for period in schema.type_periods(&table.name, time) {
                context.check()?;
                let start = TimeSpan::new(period.first, period.first);
                let fields = schema.fields_in(&table.name, start, FieldSelection::All, context)?;
                types.push((period, fields));
            }
            type_changes_for_copy(types, target_group_ns.unwrap_or(table.shard_duration_ns))
        }
        _ => Vec::new(),
    };
    let mins = std::iter::once(ALL_TIMES.first).chain(starts.iter().copied());
    let maxes = starts.iter().map(|start| start - 1).chain([ALL_TIMES.last]);
    let periods = mins.zip(maxes).map(TimeSpan::from);
    let is_selected =
        |period: &TimeSpan| period.first <= select.time.max && period.last >= select.time.min;
    Ok(periods.filter(is_selected).collect())
}
