//! Resolves a `SELECT` against the schema: sources become tables, wildcards become columns, and every reference gets a
//! type.

mod bare_subquery;
mod fields;
pub mod filter;
pub(super) mod followed;
pub(super) mod predicate;
mod size;
pub(super) mod sources;
pub(super) mod types;
mod unsigned;

use std::collections::BTreeSet;

use influxql::ast::{DataType, Expr, Fill, MeasurementName, SelectStatement, Source};
use influxql::{
    Interval, TimeRange, column_names, ensure_stack, reduce_field, split_select_condition,
};
use storage::FieldSelection;
use time_zones::Zone;

pub use self::followed::READING_DELAY_NS;
use self::size::PlanBudget;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::expression_type;
use crate::expression::math::MathFunction;
use crate::scan::{TableName, TimeSpan};
use crate::schema::{SchemaView, TableInfo};
use crate::window::ALL_TIMES;

/// A resolved `SELECT`.
#[derive(Debug, Clone)]
pub struct SelectPlan {
    pub fields: Vec<SelectItem>,
    /// The names of the columns, without `time`.
    pub columns: Vec<String>,
    /// The name of the first column.
    pub time_column: String,
    pub sources: Vec<PlanSource>,
    /// The condition without its time range. Each reference is cast to its column's type, if that is known.
    pub condition: Option<Expr>,
    pub time: TimeRange,
    pub interval: Option<Interval>,
    /// The tag keys of `GROUP BY`, sorted.
    pub dimensions: Vec<String>,
    /// Never [`Fill::Hold`]. The functions compute the values that hold, and their other buckets are empty as usual.
    pub fill: Fill,
    /// The limit of `fill(hold, …)`.
    pub hold_limit_ns: Option<i64>,
    /// Set if the statement follows the series of a bare subquery, whose tables are its sources. These are the tags of
    /// that subquery, sorted. Points that agree in them are one series.
    pub series_tags: Option<Vec<String>>,
    /// The fields of a condition that tests the values that hold, with their types. Empty if the condition concerns only
    /// tags and the field of all functions, so that each point can be tested by itself.
    pub held_condition_fields: Vec<(String, Option<DataType>)>,
    /// The columns of subqueries whose signed integers are computed from unsigned ones. A column that the select list
    /// casts with `::integer` is not among them.
    pub signed_inputs: BTreeSet<String>,
    pub limit: u64,
    pub offset: u64,
    pub slimit: u64,
    pub soffset: u64,
    pub timezone: Option<Zone>,
    pub ascending: bool,
    /// True if the result is written (`INTO`).
    pub has_target: bool,
}

/// One item of the select list.
#[derive(Debug, Clone)]
pub struct SelectItem {
    pub expr: Expr,
    /// The alias, or the name that InfluxDB generates. Names may still repeat.
    pub name: String,
    /// The type of the values; `None` if unknown.
    pub data_type: Option<DataType>,
}

/// A source of rows.
#[derive(Debug, Clone)]
pub enum PlanSource {
    Table(SourceTable),
    Subquery(Box<SelectPlan>),
}

/// A measurement in one retention policy, with its tags and the fields that exist in the time range. Fields that the
/// statement does not name may be missing.
#[derive(Debug, Clone)]
pub struct SourceTable {
    pub name: TableName,
    pub info: TableInfo,
    /// The length of the policy's shard groups, in nanoseconds.
    pub shard_duration_ns: i64,
}

/// Resolves a `SELECT`.
///
/// # Errors
/// [`QueryError`] with InfluxDB's message for statements that cannot be executed as written, unknown databases and
/// policies, and incompatible types.
pub fn plan(
    select: &SelectStatement,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<SelectPlan, QueryError> {
    plan_within(select, schema, context, ALL_TIMES)
}

/// Like [`plan`], but restricts the statement's time range to `period`.
///
/// # Errors
/// As [`plan`].
pub fn plan_within(
    select: &SelectStatement,
    schema: &dyn SchemaView,
    context: &QueryContext,
    period: TimeSpan,
) -> Result<SelectPlan, QueryError> {
    influxql::validate_select_at(select, context.now_ns)
        .map_err(|error| QueryError::Invalid(error.to_string()))?;
    let planner = Planner {
        schema,
        context,
        time: period,
        needs_all_fields: copies_several_tables(select),
        copies_markers: select.target.is_some() && fields::selects_whole_points(select),
        budget: PlanBudget::new(context),
    };
    let range = planner.split_time_range(select)?.1;
    let mut planner = Planner {
        time: TimeSpan::new(range.min, range.max).intersect(period),
        ..planner
    };
    let mut select_plan = planner.plan_select(select, true)?;
    select_plan.narrow_time(period);
    check_buckets(&select_plan, context)?;
    Ok(select_plan)
}

/// The context for resolving a statement.
struct Planner<'a> {
    schema: &'a dyn SchemaView,
    context: &'a QueryContext,
    /// The time range of the outermost statement. Wildcards expand to the columns that exist in it.
    time: TimeSpan,
    needs_all_fields: bool,
    /// Whether wildcards include the field of Prometheus's stale markers, so that a series also ends in its copy.
    copies_markers: bool,
    budget: PlanBudget<'a>,
}

/// Returns true for an `INTO` that may read several tables. The types that it writes depend on whether these differ in the
/// type of any field, named or not.
fn copies_several_tables(select: &SelectStatement) -> bool {
    let reads_one_table = matches!(
        select.sources.as_slice(),
        [Source::Measurement(measurement)] if matches!(measurement.name, MeasurementName::Name(_))
    );
    select.target.is_some() && !reads_one_table
}

impl Planner<'_> {
    /// Splits the condition into its time range and the rest. With `GROUP BY time`, the upper bound defaults to now.
    fn split_time_range(
        &self,
        select: &SelectStatement,
    ) -> Result<(Option<Expr>, TimeRange), QueryError> {
        let now = self.context.now_ns;
        let split = split_select_condition(select.condition.as_ref(), now, select.zone())
            .map_err(|error| QueryError::Invalid(error.to_string()))?;
        let mut range = split.range;
        if select.interval_at(now).is_some() && !range.has_max {
            range.max = now;
        }
        Ok((split.residual, range))
    }

    fn plan_select(
        &mut self,
        select: &SelectStatement,
        is_outermost: bool,
    ) -> Result<SelectPlan, QueryError> {
        let (mut condition, time) = self.split_time_range(select)?;
        let mut statement = reduced(select);

        // A subquery looks up its own names. This statement sees only its result.
        let field_names = fields::referenced_names(&statement, condition.as_ref());
        let selection = match &field_names {
            Some(names) if !self.needs_all_fields => FieldSelection::Named(names),
            _ if self.copies_markers => FieldSelection::All,
            _ if fields::names_special_field(&statement, condition.as_ref()) => FieldSelection::All,
            _ => FieldSelection::Listed,
        };
        let mut sources = self.resolve_sources(&select.sources, selection)?;
        let following_feature = statement.following_feature();
        let series_tags = match following_feature {
            Some(feature) => {
                self.prepare_followed_sources(&statement, feature, selection, &mut sources)?
            }
            None => None,
        };

        let signed_inputs = unsigned::signed_inputs(&statement, &sources);
        let source_columns = types::SourceColumns::from_sources(&sources);
        for field in &mut statement.fields {
            source_columns.check_system_names(&field.expr, false)?;
            source_columns.resolve(&mut field.expr);
        }
        if let Some(condition) = &mut condition {
            source_columns.check_system_names(condition, true)?;
            source_columns.resolve(condition);
        }

        fields::expand_wildcards(&mut statement, &source_columns, &mut self.budget)?;
        let mut dimensions = dimension_keys(&statement);
        dimensions.sort();
        dimensions.dedup();

        let mut names = column_names(&statement);
        let time_column = names.remove(0);
        statement
            .fields
            .retain(|field| !matches!(&field.expr, Expr::VarRef { name, .. } if name == "time"));
        let fields = select_items(&statement)?;

        let mut select_plan = SelectPlan {
            fields,
            columns: names,
            time_column,
            sources,
            condition,
            time,
            interval: statement.interval_at(self.context.now_ns),
            dimensions,
            fill: planned_fill(&statement, is_outermost),
            hold_limit_ns: statement.fill.hold_limit_ns(),
            series_tags,
            held_condition_fields: Vec::new(),
            signed_inputs,
            limit: statement.limit,
            offset: statement.offset,
            slimit: statement.slimit,
            soffset: statement.soffset,
            timezone: statement.zone(),
            ascending: statement.sort.first().is_none_or(|sort| sort.ascending),
            has_target: statement.target.is_some(),
        };
        if let Some(feature) = following_feature {
            followed::check_tables(&select_plan, feature)?;
            select_plan.held_condition_fields = self.held_condition_fields(&select_plan)?;
        }
        if let Some(zone) = select_plan.timezone
            && select_plan.interval.is_some()
        {
            select_plan.pass_zone_to_following_subqueries(zone);
        }
        self.budget.add_inputs(&select_plan)?;
        Ok(select_plan)
    }
}

/// A copy of the statement without its sources, in which constants are folded and `DISTINCT` is a call.
fn reduced(select: &SelectStatement) -> SelectStatement {
    let mut statement = select.with_sources(Vec::new());
    for field in &mut statement.fields {
        field.expr = reduce_field(&field.expr);
        rewrite_distinct(&mut field.expr);
    }
    statement.dimensions = select
        .dimensions
        .iter()
        .map(influxql::reduce_dimension)
        .collect();
    statement
}

/// How the buckets in which a function has no value are filled.
fn planned_fill(statement: &SelectStatement, is_outermost: bool) -> Fill {
    match statement.fill {
        // `INTO` does not write nulls.
        Fill::Null | Fill::Hold { .. } if is_outermost && statement.target.is_some() => Fill::None,
        Fill::Hold { .. } => Fill::Null,
        fill => fill,
    }
}

fn select_items(statement: &SelectStatement) -> Result<Vec<SelectItem>, QueryError> {
    statement
        .fields
        .iter()
        .map(|field| {
            Ok(SelectItem {
                expr: field.expr.clone(),
                name: field.name(),
                data_type: expression_type(&field.expr, &|_, cast| cast)?,
            })
        })
        .collect()
}

fn dimension_keys(statement: &SelectStatement) -> Vec<String> {
    statement
        .dimensions
        .iter()
        .filter_map(|dimension| match dimension {
            Expr::VarRef { name, .. } => Some(name.clone()),
            _ => None,
        })
        .collect()
}

/// `DISTINCT x` is the same as `distinct(x)`.
fn rewrite_distinct(expr: &mut Expr) {
    match expr {
        Expr::Distinct(name) => {
            let name = std::mem::take(name);
            *expr = Expr::Call {
                name: "distinct".to_owned(),
                args: vec![Expr::VarRef { name, cast: None }],
            };
        }
        Expr::Call { args, .. } => ensure_stack(|| args.iter_mut().for_each(rewrite_distinct)),
        Expr::Binary { lhs, rhs, .. } => ensure_stack(|| {
            rewrite_distinct(lhs);
            rewrite_distinct(rhs);
        }),
        Expr::Paren(inner) => ensure_stack(|| rewrite_distinct(inner)),
        _ => {}
    }
}

/// Returns true for aggregates, selectors and transformations, false for functions of a single row.
#[must_use]
pub fn is_series_call(expr: &Expr) -> bool {
    matches!(expr, Expr::Call { name, .. } if MathFunction::from_name(name).is_none())
}

/// Returns the middle arguments of `top(field, …, n)` or `bottom(field, …, n)`. They name the extra fields and tags to
/// return with each selected value.
#[must_use]
pub fn companion_args(expr: &Expr) -> &[Expr] {
    match expr {
        Expr::Call { name, args } if name == "top" || name == "bottom" => {
            args.get(1..args.len().saturating_sub(1)).unwrap_or(&[])
        }
        _ => &[],
    }
}

impl SelectPlan {
    /// Returns a copy of the plan with different sources.
    #[must_use]
    pub fn with_sources(&self, sources: Vec<PlanSource>) -> Self {
        Self {
            sources,
            fields: self.fields.clone(),
            columns: self.columns.clone(),
            time_column: self.time_column.clone(),
            condition: self.condition.clone(),
            dimensions: self.dimensions.clone(),
            series_tags: self.series_tags.clone(),
            held_condition_fields: self.held_condition_fields.clone(),
            signed_inputs: self.signed_inputs.clone(),
            ..*self
        }
    }

    /// Restricts the time range to `period`.
    pub fn narrow_time(&mut self, period: TimeSpan) {
        if period != ALL_TIMES {
            self.time.min = self.time.min.max(period.first);
            self.time.max = self.time.max.min(period.last);
        }
    }

    /// Returns true if the statement selects rows without any aggregate.
    #[must_use]
    pub fn is_raw(&self) -> bool {
        !self.fields.iter().any(|item| item.expr.any(is_series_call))
    }

    /// Returns the tags that are arguments of `top()` or `bottom()` but are not in `GROUP BY`. `INTO` writes them as
    /// tags. Empty if the statement has no `INTO`.
    #[must_use]
    pub fn written_tags(&self) -> Vec<String> {
        let mut tags = Vec::new();
        for item in self.fields.iter().filter(|_| self.has_target) {
            item.expr.walk(&mut |expr| {
                let companion_tags = companion_args(expr)
                    .iter()
                    .filter_map(|argument| self.tag_name(argument));
                tags.extend(companion_tags.filter(|name| !self.dimensions.contains(name)));
            });
        }
        tags.sort();
        tags.dedup();
        tags
    }

    /// The tag that an argument of `top()` or `bottom()` names, even if the argument resolves to a field.
    pub(crate) fn tag_name(&self, argument: &Expr) -> Option<String> {
        let Expr::VarRef { name, cast } = argument else {
            return None;
        };
        (*cast == Some(DataType::Tag) || self.has_tag(name)).then(|| name.clone())
    }

    /// Returns true if a table of the statement or of its subqueries has a tag.
    #[must_use]
    pub fn has_tag(&self, key: &str) -> bool {
        self.sources.iter().any(|source| match source {
            PlanSource::Table(table) => table.info.has_tag(key),
            PlanSource::Subquery(inner) => inner.has_tag(key),
        })
    }
}

/// Enforces the bucket limit on a bounded time range. An unbounded range is truncated when it is filled.
fn check_buckets(select: &SelectPlan, context: &QueryContext) -> Result<(), QueryError> {
    let limit = context.max_buckets;
    let Some(interval) = select.interval else {
        return Ok(());
    };
    if limit == 0 || select.is_raw() || !select.time.has_min {
        return Ok(());
    }
    let buckets = crate::window::TimeBuckets {
        every: interval.every,
        offset: interval.offset,
        months: interval.months,
        timezone: select.timezone,
        time: TimeSpan::new(select.time.min, select.time.max),
        ascending: true,
    };
    let first = buckets.window(select.time.min).0;
    let last = buckets.window(select.time.max.saturating_sub(1)).0;
    let count = last.saturating_sub(first).saturating_add(interval.every) / interval.every;
    let count = usize::try_from(count).unwrap_or(0);
    if count > limit {
        return Err(QueryError::BucketLimit {
            buckets: count,
            limit,
        });
    }
    Ok(())
}
