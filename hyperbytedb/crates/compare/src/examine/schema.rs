//! Databases, retention policies, users and privileges, compared as sets: the new server may have more.

use std::collections::BTreeMap;

use influxql::ast::{Measurement, MeasurementName, Query, SelectStatement, Source, Statement};
use influxql::{parse_duration, parse_query, parse_statement, quote_ident};
use regex::Regex;
use serde_json::Value;

use super::judge::access_denied;
use super::question::Finding;
use super::{Examination, ExamineError, Options, SCRATCH, Side, Stage};
use crate::difference::{Difference, Kind};
use crate::document::Document;
use crate::request::Request;
use crate::verdict::Verdict;

/// InfluxDB's database of counters about itself.
pub const INTERNAL: &str = "_internal";
/// The subscription by which an old server copies new points to its successor.
const COPYING: &str = "hyperbytedb";
const BRING: &str = "Copy it with `hyperbytedb migrate run`.";
/// Points may expire while they are compared.
const EXPIRING: i64 = 3600 * 1_000_000_000;

/// The databases of a server.
#[derive(Debug, Clone, Default)]
pub struct Schema {
    pub databases: BTreeMap<String, Database>,
    /// The databases that are not examined: `_internal`, and those that the user did not select.
    pub ignored_databases: Vec<String>,
    /// Database, name and text.
    pub continuous_queries: Vec<(String, String, String)>,
}

#[derive(Debug, Clone, Default)]
pub struct Database {
    pub policies: Vec<Policy>,
    /// The names of tags by measurement.
    pub tags: BTreeMap<String, Vec<String>>,
}

#[derive(Debug, Clone)]
pub struct Policy {
    pub name: String,
    pub is_default: bool,
    /// In nanoseconds; 0 means infinite.
    pub duration: i64,
    /// The names and types of fields by measurement.
    pub fields: BTreeMap<String, Vec<(String, String)>>,
}

/// Why a statement returned no rows.
pub struct Failure {
    /// 0 without a response.
    status: u16,
    message: String,
}

/// A row of a result: its series, and its cells by column.
pub struct Row {
    pub series: String,
    cells: BTreeMap<String, Value>,
}

impl Row {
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
    /// The time up to which points that statements read may have expired. `None` if their policies are infinite.
    #[must_use]
    pub fn kept_since(&self, database: &str, statements: &str, instant: i64) -> Option<i64> {
        let query = parse_query(statements).ok()?;
        let read = measurements(&query);
        let durations = read.iter().filter_map(|measurement| {
            let database = measurement.database.as_deref().unwrap_or(database);
            let policy = measurement.retention_policy.as_deref();
            let policy = self.databases.get(database)?.policy(policy);
            Some(policy?.duration).filter(|duration| *duration > 0)
        });
        let since = instant.saturating_sub(durations.min()?);
        Some(since.saturating_add(EXPIRING))
    }

    /// The databases in which a measurement exists, in the retention policy that it names.
    #[must_use]
    pub fn databases_with(&self, measurement: &Measurement) -> Vec<&str> {
        let pattern = match &measurement.name {
            MeasurementName::Regex(pattern) => Regex::new(pattern).ok(),
            _ => None,
        };
        let has_measurement = |policy: &Policy| match (&measurement.name, &pattern) {
            (MeasurementName::Name(name), _) => policy.fields.contains_key(name),
            (_, Some(pattern)) => policy.fields.keys().any(|name| pattern.is_match(name)),
            _ => false,
        };
        let databases = self.databases.iter().filter(|(name, database)| {
            let is_named = measurement
                .database
                .as_ref()
                .is_none_or(|wanted| wanted == *name);
            let policy = database.policy(measurement.retention_policy.as_deref());
            is_named && policy.is_some_and(has_measurement)
        });
        databases.map(|(name, _)| name.as_str()).collect()
    }

    /// A database that a query reads and that is not examined.
    #[must_use]
    pub fn ignored_database(&self, request: &Request) -> Option<&str> {
        let query = parse_query(&request.statements()?).unwrap_or_default();
        let default = request.parameter("db");
        let sources = measurements(&query);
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

impl Database {
    /// The retention policy of this name, or the default one.
    pub fn policy(&self, name: Option<&str>) -> Option<&Policy> {
        self.policies.iter().find(|policy| match name {
            Some(name) => policy.name == name,
            None => policy.is_default,
        })
    }
}

/// A list that both servers have.
#[derive(Clone, Copy)]
struct List<'a> {
    name: &'a str,
    statement: &'a str,
    /// The column that names a row.
    key: &'a str,
    /// The columns that must be equal.
    columns: &'a [&'a str],
    /// The advice if the new server lacks something.
    advice: &'a str,
}

impl List<'_> {
    /// Each row of `old` must be in `new`.
    fn compare(&self, old: &[Row], new: &[Row]) -> Verdict {
        if old.is_empty() {
            return Verdict::Empty;
        }
        let new: BTreeMap<&str, &Row> = new.iter().map(|row| (row.text(self.key), row)).collect();
        let mut differences = Vec::new();
        for row in old {
            let key = row.text(self.key);
            let Some(other) = new.get(key) else {
                differences.push(Difference::new(
                    Kind::MissingRow,
                    key,
                    key.into(),
                    Value::Null,
                ));
                continue;
            };
            for column in self.columns {
                let (old, new) = (row.cell(column), other.cell(column));
                if old != new {
                    let path = format!("{key}.{column}");
                    differences.push(Difference::new(Kind::Value, &path, old, new));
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
    pub(super) fn rows(
        &mut self,
        side: Side,
        database: &str,
        statement: &str,
    ) -> Result<Result<Vec<Row>, Failure>, ExamineError> {
        let failure = |status, message| Ok(Err(Failure { status, message }));
        let reply = match self
            .sides
            .ask(side, &Request::query(database, "ns", statement))?
        {
            Ok(reply) => reply,
            Err(reason) => return failure(0, reason.to_string()),
        };
        let results = match Document::of(&reply) {
            Document::Results(results) => results,
            Document::Error(error) => return failure(reply.status, error),
            _ => {
                return failure(
                    reply.status,
                    format!("HTTP status {}, and no query result", reply.status),
                );
            }
        };
        if let Some(error) = results.iter().find_map(|result| result.error.clone()) {
            return failure(reply.status, error);
        }
        let series = results.into_iter().flat_map(|result| result.series);
        let rows = series.flat_map(|series| {
            let (name, columns) = (series.name, series.columns);
            series.values.into_iter().map(move |row| Row {
                series: name.clone(),
                cells: columns.iter().cloned().zip(row).collect(),
            })
        });
        Ok(Ok(rows.collect()))
    }

    /// Runs a statement whose failure aborts the examination.
    pub(super) fn required_rows(
        &mut self,
        side: Side,
        statement: &str,
    ) -> Result<Vec<Row>, ExamineError> {
        let rows = self.rows(side, "", statement)?;
        let statement = statement.to_string();
        rows.map_err(|failure| ExamineError::Refused {
            side,
            statement,
            status: failure.status,
            reason: failure.message,
        })
    }

    pub(super) fn compare_schemas(&mut self, options: &Options) -> Result<(), ExamineError> {
        self.schema = self.read_schema(options)?;
        if !self.sides.has_old() {
            return Ok(());
        }
        let names: Vec<String> = self.schema.databases.keys().cloned().collect();
        let databases = List {
            name: "databases",
            statement: "SHOW DATABASES",
            key: "name",
            columns: &[],
            advice: BRING,
        };
        self.compare_sets(&databases, |row| {
            names.iter().any(|name| name == row.text("name"))
        })?;
        for database in &names {
            let policies = List {
                name: &format!("retention policies of {database}"),
                statement: &format!("SHOW RETENTION POLICIES ON {}", quote_ident(database)),
                columns: &["duration", "shardGroupDuration", "default"],
                ..databases
            };
            self.compare_sets(&policies, |_| true)?;
        }
        let users = List {
            name: "users",
            statement: "SHOW USERS",
            key: "user",
            columns: &["admin"],
            advice: "Copy them with `hyperbytedb migrate run` from a backup, which contains the password hashes.",
        };
        self.compare_sets(&users, |_| true)?;
        let old = self
            .rows(Side::Old, "", users.statement)?
            .unwrap_or_default();
        let new = self
            .rows(Side::New, "", users.statement)?
            .unwrap_or_default();
        let mut both = old.iter().map(|row| row.text("user")).collect::<Vec<_>>();
        both.retain(|name| new.iter().any(|row| row.text("user") == *name));
        for user in both {
            let rights = List {
                name: &format!("privileges of {user}"),
                statement: &format!("SHOW GRANTS FOR {}", quote_ident(user)),
                key: "database",
                columns: &["privilege"],
                ..users
            };
            self.compare_sets(&rights, |row| {
                names.iter().any(|name| name == row.text("database"))
            })?;
        }
        self.note_what_comes_last()
    }

    fn read_schema(&mut self, options: &Options) -> Result<Schema, ExamineError> {
        let side = self.sides.leading();
        let mut schema = Schema::default();
        for row in self.required_rows(side, "SHOW DATABASES")? {
            let name = row.text("name");
            let is_wanted = match options.databases.is_empty() {
                true => name != INTERNAL && !name.starts_with(SCRATCH),
                false => options.databases.iter().any(|wanted| wanted == name),
            };
            if is_wanted {
                let database = self.read_database(side, name)?;
                schema.databases.insert(name.to_string(), database);
            } else {
                schema.ignored_databases.push(name.to_string());
            }
        }
        // The new server may have more databases, as in the comparison of the schemas.
        for row in self.required_rows(Side::New, "SHOW DATABASES")? {
            let name = row.text("name").to_string();
            if !schema.databases.contains_key(&name) && !schema.ignored_databases.contains(&name) {
                schema.ignored_databases.push(name);
            }
        }
        let mut wanted = options.databases.iter();
        if let Some(name) = wanted.find(|name| !schema.databases.contains_key(*name)) {
            let name = name.clone();
            return Err(ExamineError::NoDatabase { side, name });
        }
        let queries = self
            .rows(side, "", "SHOW CONTINUOUS QUERIES")?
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

    fn read_database(&mut self, side: Side, name: &str) -> Result<Database, ExamineError> {
        let quoted = quote_ident(name);
        let mut database = Database::default();
        for row in self.required_rows(side, &format!("SHOW RETENTION POLICIES ON {quoted}"))? {
            let name = row.text("name").to_string();
            // Without FROM, InfluxDB lists the fields of the default policy.
            let statement = format!(
                "SHOW FIELD KEYS ON {quoted} FROM {}./.*/",
                quote_ident(&name)
            );
            let mut fields: BTreeMap<String, Vec<(String, String)>> = BTreeMap::new();
            for row in self.required_rows(side, &statement)? {
                let field = (
                    row.text("fieldKey").to_string(),
                    row.text("fieldType").to_string(),
                );
                fields.entry(row.series).or_default().push(field);
            }
            database.policies.push(Policy {
                name,
                is_default: row.cell("default") == Value::Bool(true),
                duration: parse_duration(row.text("duration")).unwrap_or_default(),
                fields,
            });
        }
        for row in self.required_rows(side, &format!("SHOW TAG KEYS ON {quoted}"))? {
            let tag = row.text("tagKey").to_string();
            database.tags.entry(row.series).or_default().push(tag);
        }
        Ok(database)
    }

    /// Compares two lists row by row, whatever their order.
    fn compare_sets(
        &mut self,
        list: &List,
        is_examined: impl Fn(&Row) -> bool,
    ) -> Result<(), ExamineError> {
        let old = self.rows(Side::Old, "", list.statement)?;
        let new = self.rows(Side::New, "", list.statement)?;
        let denied =
            |side, failure: &Failure| access_denied(side, failure.status, &failure.message);
        let verdict = match (old, new) {
            (Ok(mut old), Ok(new)) => {
                old.retain(is_examined);
                list.compare(&old, &new)
            }
            (Ok(_), Err(failure)) => denied(Side::New, &failure).unwrap_or_else(|| {
                let error = failure.message.into();
                Verdict::Differs(vec![Difference::new(
                    Kind::Error,
                    list.name,
                    Value::Null,
                    error,
                )])
            }),
            (Err(failure), _) => denied(Side::Old, &failure).unwrap_or_else(|| {
                Verdict::Refused(format!("the old server: {}", failure.message))
            }),
        };
        let (name, statement) = (list.name.to_string(), list.statement.to_string());
        self.findings.push(Finding {
            meaning: "Part of the schema is missing on the new server.".to_string(),
            advice: list.advice.to_string(),
            ..Finding::untimed(Stage::Schema, name, statement, verdict)
        });
        Ok(())
    }

    /// Continuous queries and subscriptions must not run on both servers, so the new one gets them at the end.
    fn note_what_comes_last(&mut self) -> Result<(), ExamineError> {
        for (what, statement) in [
            ("continuous queries", "SHOW CONTINUOUS QUERIES"),
            ("subscriptions", "SHOW SUBSCRIPTIONS"),
        ] {
            let lists = (
                self.rows(Side::Old, "", statement)?,
                self.rows(Side::New, "", statement)?,
            );
            let (Ok(old), Ok(new)) = lists else { continue };
            let names = |rows: &[Row]| -> Vec<String> {
                let own = rows.iter().filter(|row| row.text("name") != COPYING);
                own.map(|row| format!("{}.{}", row.series, row.text("name")))
                    .collect()
            };
            let there = names(&new);
            let missing: Vec<String> = names(&old)
                .into_iter()
                .filter(|name| !there.contains(name))
                .collect();
            if !missing.is_empty() {
                let list = missing.join(", ");
                self.notes.push(format!(
                    "`hyperbytedb migrate finish` will create these {what} on the new server: {list}"
                ));
            }
        }
        Ok(())
    }
}

/// The measurements that statements read, those of subqueries included.
#[must_use]
pub fn measurements(query: &Query) -> Vec<&Measurement> {
    let mut left: Vec<&Source> = Vec::new();
    for statement in &query.statements {
        left.extend(match statement {
            Statement::Select(select) => &select.sources[..],
            Statement::ShowTagValues(values) => &values.show.sources,
            Statement::ShowTagKeys(keys) => &keys.show.sources,
            Statement::ShowFieldKeys(show) | Statement::ShowSeries(show) => &show.sources,
            _ => &[],
        });
    }
    let mut found = Vec::new();
    while let Some(source) = left.pop() {
        match source {
            Source::Measurement(measurement) => found.push(measurement),
            Source::Subquery(inner) => left.extend(&inner.sources),
        }
    }
    found
}

/// The statement of a continuous query without its target, which only reads.
#[must_use]
pub fn reading_part(query: &str) -> Option<SelectStatement> {
    match parse_statement(query) {
        Ok(Statement::CreateContinuousQuery(query)) => {
            let mut select = *query.select;
            select.target = None;
            Some(select)
        }
        _ => None,
    }
}
