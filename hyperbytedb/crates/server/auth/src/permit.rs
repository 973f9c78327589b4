//! Authorization at the moment of execution.
//!
//! A request is authorized when it arrives, but its statements may run much later: the client can delay sending the
//! body, or read an earlier result slowly. Meanwhile privileges can be revoked, and databases can swap names.
//!
//! Each statement is therefore authorized again when it runs. Under the same lock, each database name in the statement
//! is pinned, which records the database that the name refers to. A change is applied only if the pins are still valid,
//! and rows are sent only if the pins were valid after the read.

use std::sync::Arc;

use influxql::ast::{Measurement, MeasurementName, Source, Statement};
use query::error::QueryError;
use query::kind::{StatementEffect, statement_kind};
use storage::{Action, DatabasePin, Engine, Schema, StorageError};

use super::authorize::authorize_statement;
use super::privileges::{RequiredPrivilege, required_privileges};
use super::scope::{RequestNames, Scope, ScopeBuilder};
use super::{Forbidden, Identity};

/// The permission to execute one statement.
#[derive(Debug, Clone)]
pub struct Permit {
    /// The user with the current privileges.
    pub identity: Identity,
    /// Empty for admins, who may access any database.
    pub pins: Vec<DatabasePin>,
    /// Set if the statement uses a mapping, or was authorized for single policies. It must then run only as this says.
    pub scope: Option<Arc<Scope>>,
}

impl Permit {
    /// A permit that depends on no database.
    #[must_use]
    pub fn unpinned(identity: Identity) -> Self {
        Self {
            identity,
            pins: Vec::new(),
            scope: None,
        }
    }

    /// Authorizes a statement against the current schema.
    ///
    /// # Errors
    /// When the user no longer has a required privilege.
    pub fn issue(
        identity: &Identity,
        statement: &Statement,
        names: RequestNames<'_>,
        schema: &Schema,
    ) -> Result<Self, Forbidden> {
        let identity = identity.refreshed(schema);
        let user = match &identity {
            Identity::User(user) if !user.admin => user,
            Identity::Anonymous if schema.has_admin() => {
                return Err(Forbidden::AdminCreated);
            }
            _ => return Self::unchecked(identity, statement, names, schema),
        };
        let database = names.database;
        if identity.grant_to_remove(database, schema).is_some()
            && deletes_only_absent_measurements(statement, database, schema)
        {
            // The measurement may exist by the time that the statement runs, so it must not run at all.
            let scope = Some(Arc::new(Scope::without_deletes()));
            return Ok(Self {
                scope,
                ..Self::unpinned(identity)
            });
        }
        if let Some(permit) = Self::scoped(&identity, statement, names, schema)? {
            return Ok(permit);
        }
        authorize_statement(&identity, statement, database)?;
        check_right_to_remove(&identity, statement, database, schema)?;
        let pins = if lists_readable_databases(statement) {
            let databases = user.privileges.keys();
            databases.map(|name| schema.pin(name)).collect()
        } else {
            let requirements = required_privileges(statement, database).into_iter();
            let pins = requirements.filter_map(|requirement| match requirement {
                RequiredPrivilege::Read(name)
                | RequiredPrivilege::Write(name)
                | RequiredPrivilege::All(name) => Some(schema.pin(&name)),
                RequiredPrivilege::Admin => None,
            });
            pins.collect()
        };
        Ok(Self {
            identity,
            pins,
            scope: None,
        })
    }

    /// A permit for an identity that is known to be allowed everything. It only resolves mappings.
    ///
    /// # Errors
    /// When a delete from mapped names has a source that is no measurement.
    pub fn unchecked(
        identity: Identity,
        statement: &Statement,
        names: RequestNames<'_>,
        schema: &Schema,
    ) -> Result<Self, Forbidden> {
        Ok(
            match Self::scoped(&Identity::Server, statement, names, schema)? {
                Some(permit) => Self { identity, ..permit },
                None => Self::unpinned(identity),
            },
        )
    }

    /// Returns `None` if the statement needs no scope.
    fn scoped(
        identity: &Identity,
        statement: &Statement,
        names: RequestNames<'_>,
        schema: &Schema,
    ) -> Result<Option<Self>, Forbidden> {
        let Some(builder) = ScopeBuilder::for_statement(identity, statement, names, schema) else {
            return Ok(None);
        };
        let scope = builder.build(statement).map_err(|(action, name)| {
            missing_privilege(identity, statement, action, &name, schema)
        })?;
        let databases = scope.buckets.iter().map(|(_, database, _)| database);
        let pins = databases
            .chain(&scope.databases)
            .map(|name| schema.pin(name));
        Ok(Some(Self {
            identity: identity.clone(),
            pins: pins.collect(),
            scope: Some(Arc::new(scope)),
        }))
    }

    /// Checks that the names still refer to the databases and buckets that the statement was authorized for.
    ///
    /// # Errors
    /// When one of them was renamed or dropped.
    pub fn verify(&self, engine: &Engine) -> Result<(), QueryError> {
        for pin in &self.pins {
            engine.with_schema(|schema| schema.check_pin(pin))?;
        }
        for (id, database, policy) in self.scope.iter().flat_map(|scope| &scope.buckets) {
            let is_same = engine.with_schema(|schema| {
                let bucket = schema.bucket_by_id(*id);
                bucket.is_some_and(|bucket| bucket.policy.name == *policy)
            });
            if !is_same {
                return Err(StorageError::DatabaseReplaced(database.clone()).into());
            }
        }
        Ok(())
    }
}

/// Returns true for the statements that InfluxDB allows with the right to write alone, although they remove something.
#[must_use]
pub fn removes_something(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Delete(_) | Statement::DropSeries(_) | Statement::DropContinuousQuery { .. }
    )
}

/// Returns true for a delete whose sources all name measurements that do not exist. InfluxDB accepts it from a user who may
/// only write, and it does no harm.
fn deletes_only_absent_measurements(
    statement: &Statement,
    database: &str,
    schema: &Schema,
) -> bool {
    let (Statement::Delete(delete) | Statement::DropSeries(delete)) = statement else {
        return false;
    };
    let mapped = schema
        .mappings_for_database(database)
        .map(|(_, bucket)| bucket.database.name.as_str());
    let databases: Vec<&str> = mapped.chain([database]).collect();
    let is_absent = |source: &Source| match source {
        Source::Measurement(Measurement {
            name: MeasurementName::Name(name),
            database: None,
            ..
        }) => databases
            .iter()
            .all(|database| schema.measurement_tables(database, name).is_empty()),
        _ => false,
    };

    !delete.sources.is_empty() && delete.sources.iter().all(is_absent)
}

/// Checks that a statement which [`removes_something`] comes with the right to read too.
fn check_right_to_remove(
    identity: &Identity,
    statement: &Statement,
    database: &str,
    schema: &Schema,
) -> Result<(), Forbidden> {
    let database = match statement {
        Statement::Delete(_) | Statement::DropSeries(_) => database,
        Statement::DropContinuousQuery { database, .. } => database,
        _ => return Ok(()),
    };

    match identity.missing_right_to_remove(database, None) {
        Some(action) => Err(missing_privilege(
            identity, statement, action, database, schema,
        )),
        None => Ok(()),
    }
}

fn missing_privilege(
    identity: &Identity,
    statement: &Statement,
    action: Action,
    name: &str,
    schema: &Schema,
) -> Forbidden {
    let grant = identity
        .grant_to_remove(name, schema)
        .filter(|_| removes_something(statement));
    let privilege = match (action, grant) {
        (Action::Read, Some(grant)) => {
            format!("READ on {name} too, which an administrator gives with `{grant}`")
        }
        (Action::Read, None) => format!("READ on {name}"),
        (Action::Write, _) => format!("WRITE on {name}"),
    };
    Forbidden::statement(identity, statement, privilege)
}

/// Some `SHOW` statements list the contents of every database that the user may read.
fn lists_readable_databases(statement: &Statement) -> bool {
    statement_kind(statement).effect == StatementEffect::Reads
        && !matches!(statement, Statement::Select(_))
}

impl From<Forbidden> for QueryError {
    fn from(error: Forbidden) -> Self {
        QueryError::Invalid(error.to_string())
    }
}
