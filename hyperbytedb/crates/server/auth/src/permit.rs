//! Authorization at the moment of execution.
//!
//! A request is authorized when it arrives, but its statements may run much later: the client can delay sending the
//! body, or read an earlier result slowly. Meanwhile privileges can be revoked, and databases can swap names.
//!
//! Each statement is therefore authorized again when it runs. Under the same lock, each database name in the statement
//! is pinned, which records the database that the name refers to. A change is applied only if the pins are still valid,
//! and rows are sent only if the pins were valid after the read.

use std::sync::Arc;

use influxql::ast::Statement;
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
        if let Some(permit) = Self::scoped(&identity, statement, names, schema)? {
            return Ok(permit);
        }
        let database = names.database;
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
        let scope = builder
            .build(statement)
            .map_err(|(action, name)| missing_privilege(identity, statement, action, &name))?;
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

/// Checks the statements for which a user needs only the right to write, although they remove something.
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

    match identity.missing_right_to_remove(database, None, schema) {
        Some(action) => Err(missing_privilege(identity, statement, action, database)),
        None => Ok(()),
    }
}

fn missing_privilege(
    identity: &Identity,
    statement: &Statement,
    action: Action,
    name: &str,
) -> Forbidden {
    let privilege = match action {
        Action::Read => format!("READ on {name}"),
        Action::Write => format!("WRITE on {name}"),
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
