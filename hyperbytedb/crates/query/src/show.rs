//! The `SHOW …` statements that the schema answers.

mod cardinality;
mod casts;
mod predicate;
mod series;
mod tags;

use std::collections::BTreeSet;
use std::sync::Arc;

use influxql::ast::{Expr, Measurement, MeasurementName, Source, Statement};
use influxql::{TimeRange, split_condition};
use points::duration::go_duration;

use crate::context::QueryContext;
use crate::error::QueryError;
use crate::expression::column::{Column, ColumnBuilder};
use crate::expression::compile_regex;
use crate::expression::value::Value;
use crate::output::{SeriesChunk, SeriesKey};
use crate::plan::sources::place;
use crate::read::SERIES_FOUND;
use crate::scan::TimeBounds;
use crate::schema::{PolicyInfo, SchemaView};

/// The context of a `SHOW` statement.
pub(super) struct Show<'a> {
    pub schema: &'a dyn SchemaView,
    pub context: &'a QueryContext,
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

/// Answers a `SHOW` of databases, policies, measurements, tags, fields, series or their cardinalities.
///
/// # Errors
/// [`QueryError`] with InfluxDB's message.
pub fn execute(
    statement: &Statement,
    schema: &dyn SchemaView,
    context: &QueryContext,
) -> Result<Vec<SeriesChunk>, QueryError> {
    let show = Show { schema, context };
    if shows_series(statement) {
        schema.await_deletes();
        let series = schema.series_in_all();
        context.scan_budget.check(series / SERIES_FOUND)?;
    }
    Ok(match statement {
        Statement::ShowDatabases => show.databases(),
        Statement::ShowRetentionPolicies { database } => show.policies(database.as_deref())?,
        Statement::ShowMeasurements(statement) => show.measurements(statement)?,
        Statement::ShowSeries(statement) => show.series(statement)?,
        Statement::ShowFieldKeys(statement) => show.field_keys(statement)?,
        Statement::ShowTagKeys(statement) => show.tag_keys(statement)?,
        Statement::ShowTagValues(statement) => show.tag_values(statement)?,
        Statement::ShowSeriesCardinality(statement) => show.series_cardinality(statement)?,
        Statement::ShowMeasurementCardinality(statement) => {
            show.measurement_cardinality(statement)?
        }
        Statement::ShowTagKeyCardinality(statement) => show.tag_key_cardinality(statement)?,
        Statement::ShowFieldKeyCardinality(statement) => show.field_key_cardinality(statement)?,
        Statement::ShowTagValuesCardinality(statement) => show.tag_values_cardinality(statement)?,
        other => return Err(QueryError::misplaced(other)),
    })
}

/// Builds the rows of a result without times.
pub(super) fn chunk(name: &str, columns: &[&str], values: Vec<Column>) -> SeriesChunk {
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

pub(super) fn strings<'s>(texts: impl IntoIterator<Item = &'s str>) -> Column {
    Column::String(arrow_array::StringArray::from_iter_values(texts))
}

/// Applies `LIMIT` and `OFFSET`. A limit of 0 means no limit.
fn page<T>(mut items: Vec<T>, limit: u64, offset: u64) -> Vec<T> {
    let offset = usize::try_from(offset).unwrap_or(usize::MAX);
    items.drain(..offset.min(items.len()));
    if limit > 0 {
        items.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    }
    items
}

/// The number of items to compute for a page, including the skipped ones.
fn most(limit: u64, offset: u64) -> usize {
    match limit {
        0 => usize::MAX,
        limit => usize::try_from(limit.saturating_add(offset)).unwrap_or(usize::MAX),
    }
}

/// The time range of a condition; `None` if the condition does not restrict the time.
fn bounds(range: TimeRange) -> Option<TimeBounds> {
    (range.has_min || range.has_max).then_some(TimeBounds {
        min: range.min,
        max: range.max,
    })
}

/// Measurements by name or pattern; all measurements if none is given.
pub(super) enum Names {
    All,
    Some(Vec<Name>),
}

pub(super) enum Name {
    Is(String),
    Matches(regex::Regex),
}

impl Names {
    fn of<'s>(measurements: impl Iterator<Item = &'s Measurement>) -> Result<Names, QueryError> {
        let mut names = Vec::new();
        for measurement in measurements {
            names.push(match &measurement.name {
                MeasurementName::Name(name) => Name::Is(name.clone()),
                MeasurementName::Regex(pattern) => Name::Matches(compile_regex(pattern)?),
                MeasurementName::BackReference => Name::Is(String::new()),
            });
        }
        Ok(if names.is_empty() {
            Names::All
        } else {
            Names::Some(names)
        })
    }

    /// The names in order, or `None` if there are patterns among them.
    fn exact(&self) -> Option<BTreeSet<&str>> {
        let Names::Some(names) = self else {
            return None;
        };
        let exact = names.iter().map(|name| match name {
            Name::Is(text) => Some(text.as_str()),
            Name::Matches(_) => None,
        });
        exact.collect()
    }

    fn contains(&self, name: &str) -> bool {
        match self {
            Names::All => true,
            Names::Some(names) => names.iter().any(|one| match one {
                Name::Is(text) => text == name,
                Name::Matches(pattern) => pattern.is_match(name),
            }),
        }
    }
}

fn measurements_of(sources: &[Source]) -> impl Iterator<Item = &Measurement> {
    sources.iter().filter_map(|source| match source {
        Source::Measurement(measurement) => Some(measurement),
        Source::Subquery(_) => None,
    })
}

impl Show<'_> {
    /// The database of the `ON` clause, or that of the request.
    fn database(&self, on: Option<&str>) -> Result<String, QueryError> {
        let name = on.filter(|name| !name.is_empty());
        let name = name.unwrap_or(&self.context.database);
        if name.is_empty() {
            return Err(QueryError::DatabaseRequired);
        }
        Ok(name.to_owned())
    }

    fn existing_database(&self, on: Option<&str>) -> Result<String, QueryError> {
        let name = self.database(on)?;
        match self.schema.policies(&name) {
            Some(_) => Ok(name),
            None => Err(QueryError::DatabaseNotFound(name)),
        }
    }

    /// The database and policy of the first measurement in the statement, or the defaults.
    fn policy(&self, on: Option<&str>, sources: &[Source]) -> Result<(String, String), QueryError> {
        let mut measurement = measurements_of(sources).next().cloned().unwrap_or_default();
        if measurement.database.is_none() {
            measurement.database = Some(self.database(on)?);
        }
        place(&measurement, self.schema, self.context)
    }

    /// The retention policy that the statement's measurements name, to which the lists are then restricted. `None` if
    /// no policy is named, or more than one.
    fn named_policy(
        &self,
        database: &str,
        sources: &[Source],
    ) -> Result<Option<String>, QueryError> {
        let named = measurements_of(sources).filter_map(|one| one.retention_policy.as_deref());
        let named: BTreeSet<&str> = named.filter(|name| !name.is_empty()).collect();
        let policies = self.schema.policies(database).unwrap_or_default();
        let missing = |name: &&&str| !policies.iter().any(|policy| policy.name == **name);
        if let Some(missing) = named.iter().find(missing) {
            return Err(QueryError::PolicyNotFound((*missing).to_owned()));
        }
        Ok(match named.len() {
            1 => named.first().map(|name| (*name).to_owned()),
            _ => None,
        })
    }

    /// The existing measurements that match, in one policy or in any, sorted. Exact names are looked up directly,
    /// because listing every measurement may take long.
    fn named(&self, database: &str, policy: Option<&str>, wanted: &Names) -> Vec<String> {
        if let Some(mut exact) = wanted.exact() {
            exact.retain(|name| self.schema.has_measurement(database, policy, name));
            return exact.into_iter().map(str::to_owned).collect();
        }
        let mut names = self.schema.measurements(database, policy);
        names.retain(|name| wanted.contains(name));
        names
    }

    fn split(&self, condition: Option<&Expr>) -> Result<(Option<Expr>, TimeRange), QueryError> {
        split_condition(condition, self.context.now_ns, None)
            .map_err(|error| QueryError::Invalid(error.to_string()))
    }

    /// The condition of a statement that does not accept conditions on time.
    fn timeless(
        &self,
        condition: Option<&Expr>,
        statement: &str,
    ) -> Result<Option<Expr>, QueryError> {
        if condition.is_some_and(|condition| condition.any(Expr::is_time)) {
            return Err(QueryError::Invalid(format!(
                "{statement} doesn't support time in WHERE clause"
            )));
        }
        Ok(self.split(condition)?.0)
    }

    fn databases(&self) -> Vec<SeriesChunk> {
        let mut names = self.schema.databases();
        names.retain(|name| self.context.asker.sees(name));
        // Without databases, the result consists of the heading alone.
        let columns = match names.is_empty() {
            true => Vec::new(),
            false => vec![strings(names.iter().map(String::as_str))],
        };
        vec![chunk("databases", &["name"], columns)]
    }

    fn policies(&self, on: Option<&str>) -> Result<Vec<SeriesChunk>, QueryError> {
        let database = self.database(on)?;
        let policies = self
            .schema
            .policies(&database)
            .ok_or(QueryError::DatabaseNotFound(database))?;
        let durations: Vec<String> = policies
            .iter()
            .map(|p| go_duration(p.duration_ns))
            .collect();
        let shards: Vec<String> = policies
            .iter()
            .map(|p| go_duration(p.shard_duration_ns))
            .collect();
        let limits = |of: fn(&PolicyInfo) -> i64| -> Vec<String> {
            policies.iter().map(|p| go_duration(of(p))).collect()
        };
        let (future, past) = (limits(|p| p.future_limit_ns), limits(|p| p.past_limit_ns));
        let mut replicas = ColumnBuilder::new(None);
        let mut defaults = ColumnBuilder::new(None);
        for policy in &policies {
            replicas.push(&Value::Integer(policy.replication.cast_signed()));
            defaults.push(&Value::Boolean(policy.default));
        }
        Ok(vec![chunk(
            "",
            &[
                "name",
                "duration",
                "shardGroupDuration",
                "replicaN",
                "default",
                // InfluxDB 1.12 has these before `default`, which Chronograf looks for in the fifth column.
                "futureWriteLimit",
                "pastWriteLimit",
            ],
            vec![
                strings(policies.iter().map(|p| p.name.as_str())),
                strings(durations.iter().map(String::as_str)),
                strings(shards.iter().map(String::as_str)),
                replicas.finish(),
                defaults.finish(),
                strings(future.iter().map(String::as_str)),
                strings(past.iter().map(String::as_str)),
            ],
        )])
    }
}
