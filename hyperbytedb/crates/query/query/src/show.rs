//! The `SHOW …` statements that are executed against the schema.

mod cardinality;
mod casts;
mod groups;
mod predicate;
mod series;
mod series_keys;
mod tags;

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{Expr, Measurement, MeasurementName, Source, Statement};
use influxql::{TimeRange, split_condition};
use points::duration::format_go_duration;
use storage::IndexBudget;

use self::series_keys::list_series;
use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::TextPattern;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::value::Value;
use crate::output::{SeriesChunk, SeriesKey, StatementOutput};
use crate::plan::sources::resolve_policy;

use crate::scan::TimeSpan;
use crate::schema::{PolicyInfo, SchemaView};

/// The context of a `SHOW` statement.
pub(super) struct ShowContext<'a> {
    pub schema: &'a dyn SchemaView,
    pub context: &'a QueryContext,
    /// Limits the searches in the series index while the request runs inline.
    pub budget: IndexBudget,
}

/// Returns true if a statement lists or counts existing series.
fn shows_series(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::ShowMeasurements(_)
            | Statement::ShowSeries(_)
            | Statement::ShowFieldKeys(_)
            | Statement::ShowTagKeys(_)
            | Statement::ShowTagValues(_)
            | Statement::ShowSeriesCardinality(_)
            | Statement::ShowMeasurementCardinality(_)
            | Statement::ShowTagKeyCardinality(_)
            | Statement::ShowFieldKeyCardinality(_)
            | Statement::ShowTagValuesCardinality(_)
    )
}

/// Executes a `SHOW` of databases, policies, measurements, tags, fields, series or their cardinalities.
///
/// # Errors
/// [`QueryError`] with InfluxDB's message, or [`QueryError::ScanLimit`] if a request that runs inline takes too long.
pub fn execute<'a>(
    statement: &Statement,
    schema: &'a dyn SchemaView,
    context: &'a QueryContext,
) -> Result<StatementOutput<'a>, QueryError> {
    if shows_series(statement) {
        schema.await_deletes();
    }
    let budget = context.index_budget();
    let show = ShowContext {
        schema,
        context,
        budget,
    };
    if let Statement::ShowSeries(statement) = statement {
        return list_series(show, statement).map(StatementOutput::Listing);
    }

    let result = dispatch(&show, statement);
    // A search that has exhausted the budget returns an incomplete result, which must not leave this function.
    show.check_budget()?;
    result
}

fn dispatch(
    show: &ShowContext<'_>,
    statement: &Statement,
) -> Result<StatementOutput<'static>, QueryError> {
    let complete = StatementOutput::Series;
    Ok(match statement {
        Statement::ShowDatabases => complete(show.databases()),
        Statement::ShowRetentionPolicies { database } => {
            complete(show.policies(database.as_deref())?)
        }
        Statement::ShowMeasurements(statement) => complete(show.measurements(statement)?),
        Statement::ShowFieldKeys(statement) => complete(show.field_keys(statement)?),
        Statement::ShowTagKeys(statement) => complete(show.tag_keys(statement)?),
        Statement::ShowTagValues(statement) => complete(show.tag_values(statement)?),
        Statement::ShowSeriesCardinality(statement) => show.series_cardinality(statement)?,
        Statement::ShowMeasurementCardinality(statement) => {
            show.measurement_cardinality(statement)?
        }
        Statement::ShowTagKeyCardinality(statement) => show.tag_key_cardinality(statement)?,
        Statement::ShowFieldKeyCardinality(statement) => show.field_key_cardinality(statement)?,
        Statement::ShowTagValuesCardinality(statement) => show.tag_values_cardinality(statement)?,
        other => return Err(QueryError::wrong_executor(other)),
    })
}

/// Builds the rows of a result without times.
pub(super) fn result_chunk(name: &str, columns: &[&str], values: Vec<Column>) -> SeriesChunk {
    SeriesChunk {
        key: Arc::new(SeriesKey {
            name: name.to_owned(),
            tags: Vec::new(),
        }),
        columns: Arc::new(columns.iter().map(|name| (*name).to_owned()).collect()),
        times: None,
        values,
    }
}

pub(super) fn string_column<'s>(texts: impl IntoIterator<Item = &'s str>) -> Column {
    Column::String(arrow_array::StringArray::from_iter_values(texts))
}

/// Applies `LIMIT` and `OFFSET`. A limit of 0 means no limit.
fn paginate<T>(mut items: Vec<T>, limit: u64, offset: u64) -> Vec<T> {
    let offset = usize::try_from(offset).unwrap_or(usize::MAX);
    items.drain(..offset.min(items.len()));
    if limit > 0 {
        items.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    }
    items
}

/// The number of items to compute for a `LIMIT` and `OFFSET`, including those that the offset skips.
fn page_end(limit: u64, offset: u64) -> usize {
    match limit {
        0 => usize::MAX,
        limit => usize::try_from(limit.saturating_add(offset)).unwrap_or(usize::MAX),
    }
}

/// The time range of a condition; `None` if the condition does not restrict the time.
fn time_bounds(range: TimeRange) -> Option<TimeSpan> {
    (range.has_min || range.has_max).then_some(TimeSpan::new(range.min, range.max))
}

/// Measurements by name or pattern; all measurements if none is given.
pub(super) enum MeasurementFilter {
    All,
    AnyOf(Vec<NameMatcher>),
}

pub(super) enum NameMatcher {
    Exact(String),
    Regex(TextPattern),
}

impl MeasurementFilter {
    fn new<'s>(
        measurements: impl Iterator<Item = &'s Measurement>,
    ) -> Result<MeasurementFilter, QueryError> {
        let mut names = Vec::new();
        for measurement in measurements {
            names.push(match &measurement.name {
                MeasurementName::Name(name) => NameMatcher::Exact(name.clone()),
                MeasurementName::Regex(pattern) => NameMatcher::Regex(TextPattern::new(pattern)?),
                MeasurementName::BackReference => NameMatcher::Exact(String::new()),
            });
        }
        Ok(if names.is_empty() {
            MeasurementFilter::All
        } else {
            MeasurementFilter::AnyOf(names)
        })
    }

    /// The names in order, or `None` if there are patterns among them.
    fn exact_names(&self) -> Option<BTreeSet<&str>> {
        let MeasurementFilter::AnyOf(names) = self else {
            return None;
        };
        let exact = names.iter().map(|name| match name {
            NameMatcher::Exact(text) => Some(text.as_str()),
            NameMatcher::Regex(_) => None,
        });
        exact.collect()
    }

    fn contains(&self, name: &str) -> bool {
        match self {
            MeasurementFilter::All => true,
            MeasurementFilter::AnyOf(names) => names.iter().any(|matcher| match matcher {
                NameMatcher::Exact(text) => text == name,
                NameMatcher::Regex(pattern) => pattern.is_match(name),
            }),
        }
    }
}

fn source_measurements(sources: &[Source]) -> impl Iterator<Item = &Measurement> {
    sources.iter().filter_map(|source| match source {
        Source::Measurement(measurement) => Some(measurement),
        Source::Subquery(_) => None,
    })
}

impl ShowContext<'_> {
    /// Fails if the statement must stop. Loops over measurements call this for each of them.
    fn check(&self) -> Result<(), QueryError> {
        self.context.check()?;
        self.check_budget()
    }

    fn check_budget(&self) -> Result<(), QueryError> {
        self.context.check_search(&self.budget)
    }

    /// The database of the `ON` clause, or that of the request.
    fn database(&self, on_database: Option<&str>) -> Result<String, QueryError> {
        let name = on_database.filter(|name| !name.is_empty());
        let name = name.unwrap_or(&self.context.database);
        if name.is_empty() {
            return Err(QueryError::DatabaseRequired);
        }
        Ok(name.to_owned())
    }

    fn existing_database(&self, on_database: Option<&str>) -> Result<String, QueryError> {
        let name = self.database(on_database)?;
        match self.schema.policies(&name) {
            Some(_) => Ok(name),
            None => Err(QueryError::DatabaseNotFound(name)),
        }
    }

    /// The database and policy of the first measurement in the statement, or the defaults.
    fn policy(
        &self,
        on_database: Option<&str>,
        sources: &[Source],
    ) -> Result<(String, String), QueryError> {
        let mut measurement = source_measurements(sources)
            .next()
            .cloned()
            .unwrap_or_default();
        if measurement.database.is_none() {
            measurement.database = Some(self.database(on_database)?);
        }
        resolve_policy(&measurement, self.schema, self.context)
    }

    /// Returns the retention policy named in the statement's sources. The result is restricted to that policy. Returns
    /// `None` if the sources name no policy or more than one.
    fn named_policy(
        &self,
        database: &str,
        sources: &[Source],
    ) -> Result<Option<String>, QueryError> {
        let policy_names = source_measurements(sources)
            .filter_map(|measurement| measurement.retention_policy.as_deref());
        let policy_names: BTreeSet<&str> = policy_names.filter(|name| !name.is_empty()).collect();
        let policies = self.schema.policies(database).unwrap_or_default();
        let is_missing = |name: &&&str| !policies.iter().any(|policy| policy.name == **name);
        if let Some(missing) = policy_names.iter().find(is_missing) {
            return Err(QueryError::PolicyNotFound((*missing).to_owned()));
        }
        Ok(match policy_names.len() {
            1 => policy_names.first().map(|name| (*name).to_owned()),
            _ => None,
        })
    }

    /// The existing measurements that match, in one policy or in any, sorted. Exact names are looked up directly,
    /// because listing every measurement may take long.
    fn matching_measurements(
        &self,
        database: &str,
        policy: Option<&str>,
        filter: &MeasurementFilter,
    ) -> Vec<String> {
        if let Some(mut exact) = filter.exact_names() {
            exact.retain(|name| self.schema.has_measurement(database, policy, name));
            return exact.into_iter().map(str::to_owned).collect();
        }
        let mut names = self.schema.measurements(database, policy);
        names.retain(|name| filter.contains(name));
        names
    }

    fn split_time_range(
        &self,
        condition: Option<&Expr>,
    ) -> Result<(Option<Expr>, TimeRange), QueryError> {
        split_condition(condition, self.context.now_ns, None)
            .map_err(|error| QueryError::Invalid(error.to_string()))
    }

    /// The condition of a statement that does not accept conditions on time.
    fn condition_without_time(
        &self,
        condition: Option<&Expr>,
        statement: &str,
    ) -> Result<Option<Expr>, QueryError> {
        if condition.is_some_and(|condition| condition.any(Expr::is_time)) {
            return Err(QueryError::Invalid(format!(
                "{statement} doesn't support time in WHERE clause"
            )));
        }
        Ok(self.split_time_range(condition)?.0)
    }

    fn databases(&self) -> Vec<SeriesChunk> {
        let mut names = self.schema.databases();
        names.retain(|name| self.context.access.can_list(name));
        // Without databases, the result consists of only the header.
        let columns = if names.is_empty() {
            Vec::new()
        } else {
            vec![string_column(names.iter().map(String::as_str))]
        };
        vec![result_chunk("databases", &["name"], columns)]
    }

    fn policies(&self, on_database: Option<&str>) -> Result<Vec<SeriesChunk>, QueryError> {
        let database = self.database(on_database)?;
        let policies = self
            .schema
            .policies(&database)
            .ok_or(QueryError::DatabaseNotFound(database))?;

        let durations: Vec<String> = policies
            .iter()
            .map(|p| format_go_duration(p.duration_ns))
            .collect();
        let shard_durations: Vec<String> = policies
            .iter()
            .map(|p| format_go_duration(p.shard_duration_ns))
            .collect();
        let limits = |get_limit: fn(&PolicyInfo) -> i64| -> Vec<String> {
            policies
                .iter()
                .map(|p| format_go_duration(get_limit(p)))
                .collect()
        };
        let future = limits(|p| p.future_limit_ns);
        let past = limits(|p| p.past_limit_ns);

        let mut replicas = ColumnBuilder::new(None);
        let mut defaults = ColumnBuilder::new(None);
        for policy in &policies {
            replicas.push(&Value::Integer(policy.replication.cast_signed()));
            defaults.push(&Value::Boolean(policy.default));
        }

        Ok(vec![result_chunk(
            "",
            &[
                "name",
                "duration",
                "shardGroupDuration",
                "replicaN",
                "default",
                // InfluxDB 1.12 puts these before `default`, but Chronograf expects `default` in the fifth column.
                "futureWriteLimit",
                "pastWriteLimit",
            ],
            vec![
                string_column(policies.iter().map(|p| p.name.as_str())),
                string_column(durations.iter().map(String::as_str)),
                string_column(shard_durations.iter().map(String::as_str)),
                replicas.finish(),
                defaults.finish(),
                string_column(future.iter().map(String::as_str)),
                string_column(past.iter().map(String::as_str)),
            ],
        )])
    }
}
