//! Authorizes InfluxQL for each policy, and translates the names that mappings give to buckets.
//!
//! Both need the same step: finding the bucket behind each name. A `SELECT` or a delete is rewritten to name its buckets
//! in full, so that it cannot reach another one. A `SHOW` spans policies, so it runs on a schema from which all
//! others are hidden.

use std::collections::{BTreeMap, BTreeSet};

use influxql::ast::{
    DeleteSeries, Measurement, MeasurementName, SelectStatement, ShowMeasurements, Source,
    Statement,
};
use query::kind::{StatementExecutor, statement_kind};
use query::schema::{VisibleDatabases, VisiblePolicy};
use storage::{Action, Bucket, ResourceId, Schema};

use super::Identity;
use super::privileges::{RequiredPrivilege, required_privileges};

/// The names in a statement that does not give them itself, and what they mean.
#[derive(Debug, Clone, Copy)]
pub struct RequestNames<'a> {
    pub database: &'a str,
    pub policy: Option<&'a str>,
    /// False if the names are those of real databases and policies already.
    pub uses_mappings: bool,
}

/// What runs in place of a statement.
#[derive(Debug, Clone)]
pub enum ScopedStatement {
    /// The statement itself.
    Show,
    /// The statement with real names.
    Select(Box<Statement>),
    /// A delete for each database, with its real name.
    Deletes(Vec<(String, Statement)>),
}

/// A statement that is confined to buckets.
#[derive(Debug, Clone)]
pub struct Scope {
    pub statement: ScopedStatement,
    /// All that the statement may see of the schema.
    pub visible: VisibleDatabases,
    /// The buckets that were authorized, with the names of their databases and policies.
    pub(crate) buckets: BTreeSet<(ResourceId, String, String)>,
    /// The names that were authorized as whole databases.
    pub(crate) databases: BTreeSet<String>,
}

impl Scope {
    /// The scope of a delete that does nothing.
    pub(crate) fn without_deletes() -> Self {
        Self {
            statement: ScopedStatement::Deletes(Vec::new()),
            visible: VisibleDatabases::new(),
            buckets: BTreeSet::new(),
            databases: BTreeSet::new(),
        }
    }

    /// The statement to run instead of `original`. Deletes are split instead.
    #[must_use]
    pub fn to_run<'a>(&'a self, original: &'a Statement) -> &'a Statement {
        match &self.statement {
            ScopedStatement::Select(with_real_names) => with_real_names,
            ScopedStatement::Show | ScopedStatement::Deletes(_) => original,
        }
    }
}

/// The action that is not allowed, and the name by which the client asked for it.
pub(crate) type Denied = (Action, String);

pub(crate) struct ScopeBuilder<'a> {
    identity: &'a Identity,
    names: RequestNames<'a>,
    schema: &'a Schema,
    /// See [`deletes_from_default_bucket`].
    needs_default_bucket: bool,
    scope: Scope,
}

impl<'a> ScopeBuilder<'a> {
    /// Returns `None` if privileges on whole databases decide about the statement, and it needs no names resolved.
    pub fn for_statement(
        identity: &'a Identity,
        statement: &Statement,
        names: RequestNames<'a>,
        schema: &'a Schema,
    ) -> Option<Self> {
        let is_mapped = || {
            let mut databases = named_databases(statement, names.database).into_iter();
            lists_all_databases(statement)
                || databases.any(|name| schema.mappings_for_database(&name).next().is_some())
        };
        let needs_default_bucket = matches!(statement, Statement::Delete(delete)
            if deletes_from_default_bucket(delete, names.database, schema));
        let is_needed = is_about_points(statement)
            && (identity.has_bucket_rights()
                || needs_default_bucket
                || names.uses_mappings && schema.may_have_mappings() && is_mapped());
        is_needed.then(|| Self {
            identity,
            names,
            schema,
            needs_default_bucket,
            scope: Scope {
                statement: ScopedStatement::Show,
                visible: VisibleDatabases::new(),
                buckets: BTreeSet::new(),
                databases: BTreeSet::new(),
            },
        })
    }

    pub fn build(mut self, statement: &Statement) -> Result<Scope, Denied> {
        let mut rewritten = statement.clone();
        self.scope.statement = match &mut rewritten {
            Statement::Select(select) | Statement::Explain { select, .. } => {
                self.resolve_select(select)?;
                ScopedStatement::Select(Box::new(rewritten))
            }
            Statement::Delete(delete) => {
                ScopedStatement::Deletes(self.split_delete(delete, Statement::Delete)?)
            }
            Statement::DropSeries(delete) => {
                ScopedStatement::Deletes(self.split_delete(delete, Statement::DropSeries)?)
            }
            show => {
                self.reveal_for_show(show)?;
                ScopedStatement::Show
            }
        };
        Ok(self.scope)
    }

    fn resolve(&self, database: &str, policy: Option<&str>) -> Option<Bucket<'a>> {
        if self.names.uses_mappings {
            self.schema.resolve_names(database, policy)
        } else {
            self.schema.databases.get(database)?.bucket(policy)
        }
    }

    /// All policy names under a database name, with their buckets.
    fn policies(&self, database: &str) -> Vec<(&'a str, Bucket<'a>)> {
        let mappings = self.schema.mappings_for_database(database);
        let mappings = mappings.filter(|_| self.names.uses_mappings);
        let mapped: Vec<_> = mappings.map(|(it, bucket)| (&*it.policy, bucket)).collect();
        let record = self.schema.databases.get(database).into_iter();
        let mut policies: Vec<_> = record
            .flat_map(|record| record.buckets())
            .map(|bucket| (&*bucket.policy.name, bucket))
            .filter(|(name, _)| !mapped.iter().any(|(other, _)| other == name))
            .collect();
        policies.extend(mapped);
        policies
    }

    fn pin(&mut self, bucket: &Bucket<'_>) {
        let database = bucket.database.name.clone();
        let policy = bucket.policy.name.clone();
        self.scope.buckets.insert((bucket.id(), database, policy));
    }

    /// Returns the bucket behind a name if the action is allowed on it. A name without a bucket is left to fail later,
    /// provided that the identity could use the whole database and so may learn what is missing.
    fn authorize(
        &mut self,
        action: Action,
        database: &str,
        policy: Option<&str>,
    ) -> Result<Option<Bucket<'a>>, Denied> {
        let bucket = self.resolve(database, policy);
        match &bucket {
            Some(bucket) if self.identity.can_use_bucket(action, bucket) => self.pin(bucket),
            None if self.identity.can_use_database(action, database) => {
                self.scope.databases.insert(database.to_string());
            }
            _ => {
                let name = policy.map_or(database.to_string(), |policy| {
                    format!("{database}.{policy}")
                });
                return Err((action, name));
            }
        }
        Ok(bucket)
    }

    fn resolve_select(&mut self, select: &mut SelectStatement) -> Result<(), Denied> {
        for source in &mut select.sources {
            match source {
                Source::Measurement(source) => self.resolve_measurement(Action::Read, source)?,
                // The parser limits the depth.
                Source::Subquery(inner) => self.resolve_select(inner)?,
            }
        }
        match &mut select.target {
            Some(target) => self.resolve_measurement(Action::Write, target),
            None => Ok(()),
        }
    }

    fn resolve_measurement(
        &mut self,
        action: Action,
        measurement: &mut Measurement,
    ) -> Result<(), Denied> {
        let non_empty = |name: &Option<String>| name.clone().filter(|name| !name.is_empty());
        let mut database = non_empty(&measurement.database).unwrap_or(self.names.database.into());
        let policy = non_empty(&measurement.retention_policy);
        if let Some(bucket) =
            self.authorize(action, &database, policy.as_deref().or(self.names.policy))?
        {
            database.clone_from(&bucket.database.name);
            measurement.database = Some(database.clone());
            measurement.retention_policy = Some(bucket.policy.name.clone());
        }
        // A wildcard selects the tags that a measurement has in any policy, so the unreadable ones must be hidden.
        if let Some(record) = self.schema.databases.get(&database) {
            let identity = self.identity;
            let readable = record
                .buckets()
                .filter(|bucket| identity.can_use_bucket(Action::Read, bucket));
            let policies =
                readable.map(|bucket| visible(&bucket.policy.name, bucket.is_default(), &bucket));
            self.scope
                .visible
                .entry(database)
                .or_insert_with(|| policies.collect());
        }
        Ok(())
    }

    /// The buckets that a source of a delete stands for.
    fn buckets_to_delete_from(&self, policy: Option<&str>) -> Vec<Bucket<'a>> {
        let database = self.names.database;
        if policy.is_none() && self.needs_default_bucket {
            return Vec::from_iter(self.resolve(database, None));
        }

        self.policies(database)
            .into_iter()
            .filter(|(name, _)| policy.is_none_or(|policy| policy == *name))
            .map(|(_, bucket)| bucket)
            .collect()
    }

    /// The identity must be allowed to remove points from each bucket that a source stands for. The sources in one database stay in one statement, so that
    /// a condition that is invalid for one of them deletes from none.
    fn split_delete(
        &mut self,
        delete: &DeleteSeries,
        into_statement: fn(DeleteSeries) -> Statement,
    ) -> Result<Vec<(String, Statement)>, Denied> {
        let database = self.names.database;
        let unchanged = || vec![(database.to_string(), into_statement(delete.clone()))];
        let is_mapped = self.names.uses_mappings
            && self.schema.mappings_for_database(database).next().is_some();
        let missing_on_database = self.identity.missing_right_to_remove(database, None);
        if !is_mapped && !self.needs_default_bucket && missing_on_database.is_none() {
            self.scope.databases.insert(database.to_string());
            return Ok(unchanged());
        }

        let everything = [Source::Measurement(Measurement {
            name: MeasurementName::Regex("^".to_string()),
            ..Measurement::default()
        })];
        let sources = if delete.sources.is_empty() {
            &everything[..]
        } else {
            &delete.sources
        };

        let denied = || (Action::Write, database.to_string());
        let mut by_database: BTreeMap<String, Vec<Source>> = BTreeMap::new();
        for source in sources {
            let Source::Measurement(source) = source else {
                return Err(denied());
            };

            let buckets = self.buckets_to_delete_from(source.retention_policy.as_deref());
            if buckets.is_empty() && !self.identity.can_write(database) {
                return Err(denied());
            }

            for bucket in buckets {
                let policy = Some(bucket.policy.name.as_str());
                let identity = self.identity;
                if let Some(action) =
                    identity.missing_right_to_remove(&bucket.database.name, policy)
                {
                    // A user's privilege belongs to the real database, whatever name has led there.
                    let real_name = &bucket.database.name;
                    let is_grantable = identity.grant_to_remove(real_name, self.schema).is_some();
                    return Err((
                        action,
                        if is_grantable { real_name } else { database }.to_string(),
                    ));
                }
                self.pin(&bucket);
                let source = Measurement {
                    retention_policy: Some(bucket.policy.name.clone()),
                    ..source.clone()
                };
                by_database
                    .entry(bucket.database.name.clone())
                    .or_default()
                    .push(Source::Measurement(source));
            }
        }

        let deletes = by_database.into_iter().map(|(database, sources)| {
            let condition = delete.condition.clone();
            (
                database,
                into_statement(DeleteSeries { sources, condition }),
            )
        });
        Ok(deletes.collect())
    }

    fn reveal_for_show(&mut self, statement: &Statement) -> Result<(), Denied> {
        if !lists_all_databases(statement) {
            for database in named_databases(statement, self.names.database) {
                if !self.reveal(&database, false) {
                    return Err((Action::Read, database));
                }
            }
            return Ok(());
        }
        let schema = self.schema;
        let mapped = schema.mappings().map(|(mapping, _)| &mapping.database);
        let databases: BTreeSet<&String> = schema.databases.keys().chain(mapped).collect();
        for database in databases {
            self.reveal(database, matches!(statement, Statement::ShowDatabases));
        }
        Ok(())
    }

    /// Makes the readable policies under a database name visible, or also the writable ones if `only_names` are listed.
    /// Returns false if the identity has no right on anything there.
    fn reveal(&mut self, database: &str, only_names: bool) -> bool {
        let identity = self.identity;
        let mut policies = self.policies(database);
        let default_name = default_policy_name(database, self.schema);
        policies.retain(|(_, bucket)| {
            identity.can_use_bucket(Action::Read, bucket)
                || only_names && identity.can_use_bucket(Action::Write, bucket)
        });
        let has_database =
            identity.can_read(database) || only_names && identity.can_write(database);
        if policies.is_empty() && !(has_database && self.schema.databases.contains_key(database)) {
            return has_database;
        }
        if !only_names {
            for (_, bucket) in &policies {
                self.pin(bucket);
            }
        }
        let policies = policies.iter();
        let policies =
            policies.map(|(name, bucket)| visible(name, default_name == Some(*name), bucket));
        self.scope
            .visible
            .insert(database.to_string(), policies.collect());
        true
    }
}

/// Returns true for a statement that reads, lists or deletes points, and so can be confined to buckets.
#[must_use]
pub fn is_about_points(statement: &Statement) -> bool {
    statement_kind(statement).executor == StatementExecutor::Query
        || matches!(statement, Statement::Delete(_) | Statement::DropSeries(_))
}

/// Returns true if a `DELETE` leaves out a policy, and so means the default bucket, as in InfluxDB 2.x. In a database that
/// InfluxQL created, it means all policies, as in 1.x.
#[must_use]
pub fn deletes_from_default_bucket(delete: &DeleteSeries, database: &str, schema: &Schema) -> bool {
    let is_bucket_name = match schema.databases.get(database) {
        Some(record) => record.began_as_bucket(),
        None => schema.mappings_for_database(database).next().is_some(),
    };
    let lacks_policy = |source: &Source| match source {
        Source::Measurement(measurement) => measurement.retention_policy.is_none(),
        Source::Subquery(_) => false,
    };

    is_bucket_name && (delete.sources.is_empty() || delete.sources.iter().any(lacks_policy))
}

/// The policy name that applies if a client of 1.x gives none, in the order of [`Schema::resolve_names`].
#[must_use]
pub fn default_policy_name<'a>(database: &str, schema: &'a Schema) -> Option<&'a str> {
    let mapped = schema
        .mappings_for_database(database)
        .find(|(mapping, _)| mapping.is_default);
    let stored_default = || Some(&schema.databases.get(database)?.bucket(None)?.policy.name);
    let first = || Some(&schema.mappings_for_database(database).next()?.0.policy);
    let name = mapped
        .map(|(mapping, _)| &mapping.policy)
        .or_else(stored_default)
        .or_else(first);
    name.map(String::as_str)
}

fn visible(name: &str, is_default: bool, bucket: &Bucket<'_>) -> VisiblePolicy {
    VisiblePolicy {
        name: name.to_string(),
        is_default,
        target: (bucket.database.name.clone(), bucket.policy.name.clone()),
    }
}

fn lists_all_databases(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::ShowDatabases
            | Statement::ShowMeasurements(ShowMeasurements {
                wildcard_database: true,
                ..
            })
    )
}

fn named_databases(statement: &Statement, default: &str) -> Vec<String> {
    let requirements = required_privileges(statement, default).into_iter();
    let names = requirements.filter_map(|requirement| match requirement {
        RequiredPrivilege::Read(name)
        | RequiredPrivilege::Write(name)
        | RequiredPrivilege::All(name) => Some(name),
        RequiredPrivilege::Admin => None,
    });
    names.collect()
}
