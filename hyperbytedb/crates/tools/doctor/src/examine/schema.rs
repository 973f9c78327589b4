//! Compares databases, retention policies, users and privileges as sets. The new server may have additional ones.

use std::collections::BTreeMap;

use influxql::ast::{Measurement, MeasurementName, Query, SelectStatement, Source, Statement};
use influxql::{parse_duration, parse_query, parse_statement, quote_ident};
use regex::Regex;
use serde_json::Value;

use super::check::Finding;
use super::judge::access_denied_verdict;
use super::{Examination, ExamineError, ExamineOptions, SCRATCH_PREFIX, Side, Stage};
use crate::difference::{Difference, DifferenceKind};
use crate::document::ResponseBody;
use crate::request::Request;
use crate::verdict::Verdict;

/// The name of the subscription through which the old server forwards new points to the new server.
const SHADOW_SUBSCRIPTION: &str = "hyperbytedb";
const MIGRATE_ADVICE: &str = "Copy it with `hyperbytedb migrate run`.";
/// A margin in nanoseconds that is added to the retention cutoff, because points may expire during the comparison.
const EXPIRY_MARGIN: i64 = 3600 * 1_000_000_000;

/// The databases of a server.
#[derive(Debug, Clone, Default)]
pub struct Schema {
    pub databases: BTreeMap<String, DatabaseSchema>,
    /// The databases that are not examined: `_internal`, and those that the user did not select.
    pub ignored_databases: Vec<String>,
    /// Database, name and text.
    pub continuous_queries: Vec<(String, String, String)>,
}

#[derive(Debug, Clone, Default)]
pub struct DatabaseSchema {
    pub policies: Vec<PolicySchema>,
    /// The names of tags by measurement.
    pub tags: BTreeMap<String, Vec<String>>,
}

#[derive(Debug, Clone)]
pub struct PolicySchema {
    pub name: String,
    pub is_default: bool,
    /// In nanoseconds; 0 means infinite.
    pub duration: i64,
    /// The names and types of fields by measurement.
    pub fields: BTreeMap<String, Vec<(String, String)>>,
}

/// Why a statement returned no rows.
pub struct QueryFailure {
    /// The HTTP status, or 0 if there was no response.
    status: u16,
    message: String,
}

/// A row of a result: its series, and its cells by column.
pub struct ResultRow {
    pub series: String,
    cells: BTreeMap<String, Value>,
}

impl ResultRow {
    pub fn text(&self, column: &str) -> &str {
        self.cells
            .get(column)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    pub fn cell(&self, column: &str) -> Value {
        self.cells.get(column).cloned().unwrap_or_default()
    }
}

impl Schema {
    /// Returns the time before which the points read by `statements` may have expired. Returns `None` if all of their
    /// retention policies are infinite.
    #[must_use]
    pub fn retained_since(&self, database: &str, statements: &str, cutoff: i64) -> Option<i64> {
        let query = parse_query(statements).ok()?;
        let sources = source_measurements(&query);
        let durations = sources.iter().filter_map(|measurement| {
            let database = measurement.database.as_deref().unwrap_or(database);
            let policy = measurement.retention_policy.as_deref();
            let policy = self.databases.get(database)?.policy(policy);
            Some(policy?.duration).filter(|duration| *duration > 0)
        });
        let since = cutoff.saturating_sub(durations.min()?);
        Some(since.saturating_add(EXPIRY_MARGIN))
    }

    /// Returns the databases that contain a measurement, in the retention policy it names or else the default one.
    #[must_use]
    pub fn databases_with(&self, measurement: &Measurement) -> Vec<&str> {
        let pattern = match &measurement.name {
            MeasurementName::Regex(pattern) => {
                let translated = re2_syntax::translate_regex(pattern).ok();
                translated.and_then(|pattern| Regex::new(&pattern).ok())
            }
            _ => None,
        };
        let has_measurement = |policy: &PolicySchema| match (&measurement.name, &pattern) {
            (MeasurementName::Name(name), _) => policy.fields.contains_key(name),
            (_, Some(pattern)) => policy.fields.keys().any(|name| pattern.is_match(name)),
            _ => false,
        };
        let databases = self.databases.iter().filter(|(name, database)| {
            let is_named = measurement
                .database
                .as_ref()
                .is_none_or(|qualifier| qualifier == *name);
            let policy = database.policy(measurement.retention_policy.as_deref());
            is_named && policy.is_some_and(has_measurement)
        });
        databases.map(|(name, _)| name.as_str()).collect()
    }

    /// If a request reads a database that is excluded from the examination, returns the name of that database.
    #[must_use]
    pub fn ignored_database(&self, request: &Request) -> Option<&str> {
        let query = parse_query(&request.statements()?).unwrap_or_default();
        let default = request.parameter("db");
        let sources = source_measurements(&query);
        let mut names: Vec<Option<&String>> = sources
            .iter()
            .map(|source| source.database.as_ref().or(default.as_ref()))
            .collect();
        if names.is_empty() {
            names.push(default.as_ref());
        }
        let mut ignored = self.ignored_databases.iter();
        ignored
            .find(|name| names.contains(&Some(name)))
            .map(String::as_str)
    }
}

impl DatabaseSchema {
    /// The retention policy of this name, or the default one.
    pub fn policy(&self, name: Option<&str>) -> Option<&PolicySchema> {
        self.policies.iter().find(|policy| match name {
            Some(name) => policy.name == name,
            None => policy.is_default,
        })
    }
}

/// A `SHOW` statement whose rows are compared between the servers.
#[derive(Clone, Copy)]
struct SchemaListing<'a> {
    name: &'a str,
    statement: &'a str,
    /// The column that names a row.
    key: &'a str,
    /// The columns that must be equal.
    columns: &'a [&'a str],
    /// The advice if the new server lacks something.
    advice: &'a str,
}

impl SchemaListing<'_> {
    /// Each row of `old` must be in `new`.
    fn compare(&self, old: &[ResultRow], new: &[ResultRow]) -> Verdict {
        if old.is_empty() {
            return Verdict::Empty;
        }
        let new: BTreeMap<&str, &ResultRow> =
            new.iter().map(|row| (row.text(self.key), row)).collect();
        let mut differences = Vec::new();
        for row in old {
            let key = row.text(self.key);
            let Some(other) = new.get(key) else {
                differences.push(Difference::new(
                    DifferenceKind::MissingRow,
                    key,
                    key.into(),
                    Value::Null,
                ));
                continue;
            };
            for column in self.columns {
                let old = row.cell(column);
                let new = other.cell(column);
                if old != new {
                    let path = format!("{key}.{column}");
                    differences.push(Difference::new(DifferenceKind::Value, &path, old, new));
                }
            }
        }
        if differences.is_empty() {
            Verdict::Same
        } else {
            Verdict::Differs(differences)
        }
    }
}

impl Examination<'_> {
    /// Runs a statement and returns its rows or its failure.
    pub(super) fn query_rows(
        &mut self,
        side: Side,
        database: &str,
        statement: &str,
    ) -> Result<Result<Vec<ResultRow>, QueryFailure>, ExamineError> {
        let failure = |status, message| Ok(Err(QueryFailure { status, message }));
        let response = match self
            .servers
            .send(side, &Request::query(database, "ns", statement))?
        {
            Ok(response) => response,
            Err(reason) => return failure(0, reason.to_string()),
        };
        let results = match ResponseBody::parse(&response) {
            ResponseBody::Results(results) => results,
            ResponseBody::Error(error) => return failure(response.status, error),
            _ => {
                return failure(
                    response.status,
                    format!("HTTP status {}, and no query result", response.status),
                );
            }
        };
        if let Some(error) = results.iter().find_map(|result| result.error.clone()) {
            return failure(response.status, error);
        }
        let series = results.into_iter().flat_map(|result| result.series);
        let rows = series.flat_map(|series| {
            let name = series.name;
            let columns = series.columns;
            series.values.into_iter().map(move |row| ResultRow {
                series: name.clone(),
                cells: columns.iter().cloned().zip(row).collect(),
            })
        });
        Ok(Ok(rows.collect()))
    }

    /// Runs a statement whose failure aborts the examination.
    pub(super) fn query_required_rows(
        &mut self,
        side: Side,
        statement: &str,
    ) -> Result<Vec<ResultRow>, ExamineError> {
        let rows = self.query_rows(side, "", statement)?;
        let statement = statement.to_string();
        rows.map_err(|failure| ExamineError::Rejected {
            side,
            statement,
            status: failure.status,
            reason: failure.message,
        })
    }

    pub(super) fn compare_schemas(&mut self, options: &ExamineOptions) -> Result<(), ExamineError> {
        self.schema = self.read_schema(options)?;
        if !self.servers.has_old() {
            return Ok(());
        }

        let names: Vec<String> = self.schema.databases.keys().cloned().collect();
        let databases = SchemaListing {
            name: "databases",
            statement: "SHOW DATABASES",
            key: "name",
            columns: &[],
            advice: MIGRATE_ADVICE,
        };
        self.compare_sets(&databases, |row| {
            names.iter().any(|name| name == row.text("name"))
        })?;

        for database in &names {
            let policies = SchemaListing {
                name: &format!("retention policies of {database}"),
                statement: &format!("SHOW RETENTION POLICIES ON {}", quote_ident(database)),
                columns: &["duration", "shardGroupDuration", "default"],
                ..databases
            };
            self.compare_sets(&policies, |_| true)?;
        }

        let users = SchemaListing {
            name: "users",
            statement: "SHOW USERS",
            key: "user",
            columns: &["admin"],
            advice: "Copy them with `hyperbytedb migrate run` from a backup, which contains the password hashes.",
        };
        self.compare_sets(&users, |_| true)?;

        let old = self
            .query_rows(Side::Old, "", users.statement)?
            .unwrap_or_default();
        let new = self
            .query_rows(Side::New, "", users.statement)?
            .unwrap_or_default();
        let mut common_users = old.iter().map(|row| row.text("user")).collect::<Vec<_>>();
        common_users.retain(|name| new.iter().any(|row| row.text("user") == *name));
        for user in common_users {
            let grants = SchemaListing {
                name: &format!("privileges of {user}"),
                statement: &format!("SHOW GRANTS FOR {}", quote_ident(user)),
                key: "database",
                columns: &["privilege"],
                ..users
            };
            self.compare_sets(&grants, |row| {
                names.iter().any(|name| name == row.text("database"))
            })?;
        }

        self.report_deferred_objects()
    }

    fn read_schema(&mut self, options: &ExamineOptions) -> Result<Schema, ExamineError> {
        let side = self.servers.reference_side();
        let mut schema = Schema::default();
        for row in self.query_required_rows(side, "SHOW DATABASES")? {
            let name = row.text("name");
            let is_selected = if options.databases.is_empty() {
                system_databases::is_copied_by_default(name) && !name.starts_with(SCRATCH_PREFIX)
            } else {
                options.databases.iter().any(|selected| selected == name)
            };
            if is_selected {
                let database = self.read_database(side, name)?;
                schema.databases.insert(name.to_string(), database);
            } else {
                schema.ignored_databases.push(name.to_string());
            }
        }

        // Ignore databases that exist only on the new server, as the schema comparison does.
        for row in self.query_required_rows(Side::New, "SHOW DATABASES")? {
            let name = row.text("name").to_string();
            if !schema.databases.contains_key(&name) && !schema.ignored_databases.contains(&name) {
                schema.ignored_databases.push(name);
            }
        }

        let mut selected = options.databases.iter();
        if let Some(name) = selected.find(|name| !schema.databases.contains_key(*name)) {
            let name = name.clone();
            return Err(ExamineError::DatabaseNotFound { side, name });
        }

        let queries = self
            .query_rows(side, "", "SHOW CONTINUOUS QUERIES")?
            .unwrap_or_default();
        let queries = queries
            .iter()
            .filter(|row| schema.databases.contains_key(&row.series));
        schema.continuous_queries = queries
            .map(|row| {
                (
                    row.series.clone(),
                    row.text("name").to_string(),
                    row.text("query").to_string(),
                )
            })
            .collect();
        Ok(schema)
    }

    fn read_database(&mut self, side: Side, name: &str) -> Result<DatabaseSchema, ExamineError> {
        let quoted = quote_ident(name);
        let mut database = DatabaseSchema::default();
        for row in
            self.query_required_rows(side, &format!("SHOW RETENTION POLICIES ON {quoted}"))?
        {
            let name = row.text("name").to_string();
            // Without FROM, InfluxDB lists the fields of the default policy.
            let statement = format!(
                "SHOW FIELD KEYS ON {quoted} FROM {}./.*/",
                quote_ident(&name)
            );
            let mut fields: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
            for row in self.query_required_rows(side, &statement)? {
                let field = (
                    row.text("fieldKey").to_string(),
                    row.text("fieldType").to_string(),
                );
                fields.entry(row.series).or_default().push(field);
            }
            database.policies.push(PolicySchema {
                name,
                is_default: row.cell("default") == Value::Bool(true),
                duration: parse_duration(row.text("duration")).unwrap_or_default(),
                fields,
            });
        }
        for row in self.query_required_rows(side, &format!("SHOW TAG KEYS ON {quoted}"))? {
            let tag = row.text("tagKey").to_string();
            database.tags.entry(row.series).or_default().push(tag);
        }
        Ok(database)
    }

    /// Compares two lists row by row, whatever their order.
    fn compare_sets(
        &mut self,
        listing: &SchemaListing,
        is_examined: impl Fn(&ResultRow) -> bool,
    ) -> Result<(), ExamineError> {
        let old = self.query_rows(Side::Old, "", listing.statement)?;
        let new = self.query_rows(Side::New, "", listing.statement)?;
        let denied = |side, failure: &QueryFailure| {
            access_denied_verdict(side, failure.status, &failure.message)
        };
        let verdict = match (old, new) {
            (Ok(mut old), Ok(new)) => {
                old.retain(is_examined);
                listing.compare(&old, &new)
            }
            (Ok(_), Err(failure)) => denied(Side::New, &failure).unwrap_or_else(|| {
                let error = failure.message.into();
                Verdict::Differs(vec![Difference::new(
                    DifferenceKind::Error,
                    listing.name,
                    Value::Null,
                    error,
                )])
            }),
            (Err(failure), _) => denied(Side::Old, &failure).unwrap_or_else(|| {
                Verdict::Refused(format!("the old server: {}", failure.message))
            }),
        };
        let name = listing.name.to_string();
        let statement = listing.statement.to_string();
        self.findings.push(Finding {
            impact: "Part of the schema is missing on the new server.".to_string(),
            advice: listing.advice.to_string(),
            ..Finding::untimed(Stage::Schema, name, statement, verdict)
        });
        Ok(())
    }

    /// Adds a note about the continuous queries and subscriptions that the new server lacks. They must not run on both
    /// servers at once, so they are migrated last.
    fn report_deferred_objects(&mut self) -> Result<(), ExamineError> {
        for (object_kind, statement) in [
            ("continuous queries", "SHOW CONTINUOUS QUERIES"),
            ("subscriptions", "SHOW SUBSCRIPTIONS"),
        ] {
            let lists = (
                self.query_rows(Side::Old, "", statement)?,
                self.query_rows(Side::New, "", statement)?,
            );
            let (Ok(old), Ok(new)) = lists else { continue };
            let names = |rows: &[ResultRow]| -> Vec<String> {
                let user_defined = rows
                    .iter()
                    .filter(|row| row.text("name") != SHADOW_SUBSCRIPTION);
                user_defined
                    .map(|row| format!("{}.{}", row.series, row.text("name")))
                    .collect()
            };
            let migrated = names(&new);
            let missing: Vec<String> = names(&old)
                .into_iter()
                .filter(|name| !migrated.contains(name))
                .collect();
            if !missing.is_empty() {
                let list = missing.join(", ");
                self.notes.push(format!(
                    "`hyperbytedb migrate finish` will create these {object_kind} on the new server: {list}"
                ));
            }
        }
        Ok(())
    }
}

/// The measurements that statements read, those of subqueries included.
#[must_use]
pub fn source_measurements(query: &Query) -> Vec<&Measurement> {
    let mut pending: Vec<&Source> = Vec::new();
    for statement in &query.statements {
        pending.extend(match statement {
            Statement::Select(select) => &select.sources[..],
            Statement::ShowTagValues(values) => &values.show.sources,
            Statement::ShowTagKeys(keys) => &keys.show.sources,
            Statement::ShowFieldKeys(show) | Statement::ShowSeries(show) => &show.sources,
            _ => &[],
        });
    }
    let mut measurements = Vec::new();
    while let Some(source) = pending.pop() {
        match source {
            Source::Measurement(measurement) => measurements.push(measurement),
            Source::Subquery(inner) => pending.extend(&inner.sources),
        }
    }
    measurements
}

/// Returns the `SELECT` of a continuous query without its `INTO` clause, so that running it writes nothing.
#[must_use]
pub fn select_without_into(query: &str) -> Option<SelectStatement> {
    match parse_statement(query) {
        Ok(Statement::CreateContinuousQuery(query)) => {
            let mut select = *query.select;
            select.target = None;
            Some(select)
        }
        _ => None,
    }
}
