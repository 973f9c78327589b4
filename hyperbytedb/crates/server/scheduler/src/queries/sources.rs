//! Inspects the source tables of a continuous query: which time ranges have points, how far back their retention
//! reaches, and when a field changes its type.

use std::collections::{HashMap, HashSet};
use std::iter::{once, successors};
use std::ops::Range;
use std::sync::Arc;

use influxql::ast::{Measurement, MeasurementName};
use points::FieldType;
use query::error::QueryError;
use query::expression::compile_regex;
use query::shard::type_changes;
use storage::{Engine, Policy, Schema, Table, TableName, TimeSpan, WrittenTimes};

use super::definition::QueryDefinition;
use super::schedule::Schedule;

/// The retention cutoffs of a query's sources. Times are nanoseconds since 1970.
pub struct SourceRetention {
    /// The latest cutoff among the sources. From this time on, all of them still retain their points.
    pub retained_since: i64,
    /// Like `retained_since`, but with the expired points that are kept for the first run of an interval.
    pub kept_since: i64,
    /// Points before this time may be missing, because they expired before a policy's duration was extended.
    pub expired_before: i64,
    /// The shortest duration of their policies; `i64::MAX` if no points expire.
    pub duration_ns: i64,
}

impl SourceRetention {
    #[must_use]
    pub fn new(definition: &QueryDefinition, engine: &Engine) -> Self {
        let sources = definition.sources();
        engine.with_schema(|schema| {
            let policies = || {
                sources
                    .iter()
                    .filter_map(|source| find_policy(source, schema))
            };
            let retained_since = policies().map(|policy| engine.retained_since(policy)).max();
            let kept_since = policies().map(|policy| engine.kept_since(policy)).max();
            let expired_before = policies()
                .filter_map(|policy| policy.expired_before_ns)
                .max();
            let duration_ns = policies()
                .map(|policy| policy.duration_ns)
                .filter(|ns| *ns > 0)
                .min();

            Self {
                retained_since: retained_since.unwrap_or(i64::MIN),
                kept_since: kept_since.unwrap_or(i64::MIN),
                expired_before: expired_before.unwrap_or(i64::MIN),
                duration_ns: duration_ns.unwrap_or(i64::MAX),
            }
        })
    }

    /// Returns true if a query follows series whose earlier points can expire, because a policy has or had a duration.
    #[must_use]
    pub fn endangers_totals(&self, schedule: &Schedule) -> bool {
        let has_duration = self.duration_ns != i64::MAX || self.expired_before != i64::MIN;
        schedule.following.is_some() && has_duration
    }

    /// The start of the first interval that has all its points, and whose result may be replaced.
    #[must_use]
    pub fn repeatable_from(&self, schedule: &Schedule) -> i64 {
        schedule
            .first_complete_from(self.retained_since)
            .max(self.intact_from(schedule))
    }

    /// The start of the first interval whose result may be replaced. Earlier ones may have lost points before a policy was
    /// lengthened, or the points whose values held in them.
    #[must_use]
    pub fn intact_from(&self, schedule: &Schedule) -> i64 {
        if !self.endangers_totals(schedule) {
            return schedule.first_complete_from(self.expired_before);
        }

        let complete_since = self.retained_since.max(self.expired_before);
        schedule.first_start_from(complete_since.saturating_add(schedule.hold_limit_ns()))
    }
}

/// Finds the retention policy of a measurement. Stored queries always name both the database and the policy.
pub fn find_policy<'a>(measurement: &Measurement, schema: &'a Schema) -> Option<&'a Policy> {
    let database = schema.databases.get(measurement.database.as_deref()?)?;
    database
        .policy(measurement.retention_policy.as_deref())
        .ok()
}

/// Where the query writes the results of some intervals.
pub fn result_times(
    definition: &QueryDefinition,
    intervals: &[Range<i64>],
    engine: &Engine,
) -> WrittenTimes {
    let mut results = WrittenTimes::default();
    for table in SourceTables::new(definition, engine).target_tables(definition) {
        let spans = intervals.iter().map(|times| {
            // Other results have the time at which their interval begins.
            let last = times.end - 1;
            if definition.selects_points() {
                TimeSpan::new(times.start, last)
            } else {
                TimeSpan::new(times.start, definition.schedule.interval_start(last))
            }
        });
        results.add(&table, spans);
    }
    results
}

/// The stored queries that write to one of a query's target tables, including that query.
pub fn target_writers(definition: &QueryDefinition, engine: &Engine) -> Vec<QueryDefinition> {
    let tables = |query: &QueryDefinition| SourceTables::new(query, engine).target_tables(query);
    let own_tables: HashSet<TableName> = tables(definition).into_iter().collect();

    let texts: Vec<String> = engine.with_schema(|schema| {
        let databases = schema.databases.values();
        let queries = databases.flat_map(|database| &database.continuous_queries);
        queries.map(|query| query.text.clone()).collect()
    });
    // A query that cannot be parsed never runs. The time of its creation does not change what it writes to.
    texts
        .iter()
        .filter_map(|text| QueryDefinition::parse(text, 0).ok().flatten())
        .filter(|query| tables(query).iter().any(|table| own_tables.contains(table)))
        .collect()
}

/// The existing tables that a query reads.
pub struct SourceTables(Vec<Arc<Table>>);

/// The index of a table and the name of a field in it. The index `None` stands for the field across all tables.
type SourceField = (Option<usize>, String);

impl SourceTables {
    #[must_use]
    pub fn new(definition: &QueryDefinition, engine: &Engine) -> Self {
        let sources = definition.sources().into_iter();
        Self(
            sources
                .filter_map(|source| source_tables(source, engine))
                .flatten()
                .collect(),
        )
    }

    pub fn table_names(&self) -> impl Iterator<Item = Arc<TableName>> {
        self.0.iter().map(|table| table.name())
    }

    /// The tables to which the query writes.
    #[must_use]
    pub fn target_tables(&self, definition: &QueryDefinition) -> Vec<TableName> {
        let Some(target) = definition.target() else {
            return Vec::new();
        };
        let table = |measurement: &String| TableName {
            database: target.database.clone().unwrap_or_default(),
            policy: target.retention_policy.clone().unwrap_or_default(),
            measurement: measurement.clone(),
        };
        match &target.name {
            MeasurementName::Name(name) => vec![table(name)],
            _ => self
                .table_names()
                .map(|source| table(&source.measurement))
                .collect(),
        }
    }

    /// Returns true if a second run would read what the first one has written.
    #[must_use]
    pub fn includes_target(&self, definition: &QueryDefinition) -> bool {
        let targets: HashSet<TableName> = self.target_tables(definition).into_iter().collect();
        self.table_names().any(|name| targets.contains(&name))
    }

    /// The earliest time at or after `time` at which there may be a point.
    #[must_use]
    pub fn next_time(&self, time: i64) -> Option<i64> {
        self.0
            .iter()
            .filter_map(|table| table.next_time(time))
            .min()
    }

    /// For each table, its measurement and the earliest time at which it may have a point.
    pub fn oldest_times(&self) -> impl Iterator<Item = (String, Option<i64>)> {
        self.0
            .iter()
            .map(|table| (table.name().measurement.clone(), table.next_time(i64::MIN)))
    }

    /// Returns true if a field name has several types, at different times or in different tables.
    #[must_use]
    pub fn has_mixed_types(&self) -> bool {
        let mut types = HashMap::new();
        let mut fields = self
            .0
            .iter()
            .flat_map(|table| table.field_types(TimeSpan::ALL));
        fields.any(|(name, field_type)| *types.entry(name).or_insert(field_type) != field_type)
    }

    /// Splits a range of intervals wherever a field changes its type. A statement reads each field as a single type. If
    /// it spanned such a change, it would skip or convert values that separate runs per interval would read unchanged.
    ///
    /// # Errors
    /// When only a file can tell a type, and cannot be read.
    pub fn split_by_types(
        &self,
        schedule: &Schedule,
        times: Range<i64>,
        engine: &Engine,
    ) -> Result<Vec<Range<i64>>, QueryError> {
        if schedule.interval_end(times.start) >= times.end || !self.has_mixed_types() {
            return Ok(vec![times]);
        }
        // All intervals within one period see the same types.
        let period_from = |start: i64| {
            let last = self
                .0
                .iter()
                .map(|table| engine.type_period(table, start).last)
                .min()
                .unwrap_or(i64::MAX);
            let end = schedule
                .interval_start(last.saturating_add(1))
                .max(schedule.interval_end(start));
            start..end.min(times.end)
        };
        let periods = successors(Some(period_from(times.start)), |period| {
            (period.end < times.end).then(|| period_from(period.end))
        });
        let types: Vec<_> = periods
            .map(|period| Ok((period.start, self.field_types(period, engine)?)))
            .collect::<Result<_, QueryError>>()?;

        let changes = type_changes(types);
        let starts = once(times.start).chain(changes.iter().copied());
        let ends = changes.iter().copied().chain([times.end]);
        Ok(starts.zip(ends).map(|(start, end)| start..end).collect())
    }

    /// The type with which a statement reads each field.
    fn field_types(
        &self,
        times: Range<i64>,
        engine: &Engine,
    ) -> Result<Vec<(SourceField, FieldType)>, QueryError> {
        let mut types: HashMap<SourceField, FieldType> = HashMap::new();
        let time = TimeSpan::new(times.start, times.end - 1);
        for (index, table) in self.0.iter().enumerate() {
            let fields = engine.fields_with_expired(table, time, storage::FieldSelection::All)?;
            for (name, field_type) in fields {
                let common_type = types.entry((None, name.clone())).or_insert(field_type);
                *common_type = field_type.min(*common_type);
                types.insert((Some(index), name), field_type);
            }
        }
        Ok(types.into_iter().collect())
    }
}

/// Returns the tables that a source refers to. Regexes are matched after the schema lock is released.
fn source_tables(source: &Measurement, engine: &Engine) -> Option<Vec<Arc<Table>>> {
    let database = source.database.as_deref()?;
    let (policy, mut tables) = engine.with_schema(|schema| {
        let tables = match &source.name {
            MeasurementName::Name(name) => schema.measurement_tables(database, name),
            _ => schema.tables(Some(database)),
        };
        Some((find_policy(source, schema)?.clone(), tables))
    })?;
    tables.retain(|table| table.policy() == policy.name);
    if let MeasurementName::Regex(pattern) = &source.name {
        let pattern = compile_regex(pattern).ok()?;
        tables.retain(|table| pattern.is_match(&table.name().measurement));
    }
    Some(tables)
}
