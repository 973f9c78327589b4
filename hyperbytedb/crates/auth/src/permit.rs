//! Authorization at the moment of execution.
//!
//! A request is authorized when it arrives, but its statements may run much later: the client can delay sending the
//! body, or read an earlier result slowly. Meanwhile privileges can be revoked, and databases can swap names.
//!
//! Each statement is therefore authorized again when it runs. Under the same lock, each database name in the statement
//! is pinned, which records the database that the name refers to. A change is applied only if the pins are still valid,
//! and rows are sent only if the pins were valid after the read.

use influxql::ast::Statement;
use query::error::QueryError;
use query::kind::{StatementEffect, statement_kind};
use storage::{DatabasePin, Engine, Schema};

use super::authorize::authorize_statement;
use super::privileges::{RequiredPrivilege, required_privileges};
use super::{Forbidden, Identity};

/// The permission to execute one statement.
#[derive(Debug, Clone)]
pub struct Permit {
    /// The user with the current privileges.
    pub identity: Identity,
    /// Empty for admins, who may access any database.
    pub pins: Vec<DatabasePin>,
}

impl Permit {
    /// A permit that depends on no database.
    #[must_use]
    pub fn unpinned(identity: Identity) -> Self {
        Self {
            identity,
            pins: Vec::new(),
        }
    }

    /// Authorizes a statement against the current schema. `database` is the default for names without one.
    ///
    /// # Errors
    /// When the user no longer has a required privilege.
    pub fn issue(
        identity: &Identity,
        statement: &Statement,
        database: &str,
        schema: &Schema,
    ) -> Result<Self, Forbidden> {
        let identity = identity.refreshed(schema);
        let user = match &identity {
            Identity::User(user) if !user.admin => user,
            Identity::Anonymous if schema.has_admin() => {
                return Err(Forbidden::AdminCreated);
            }
            _ => return Ok(Self::unpinned(identity)),
        };
        authorize_statement(&identity, statement, database)?;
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
        Ok(Self { identity, pins })
    }

    /// Checks that the names still refer to the databases that the statement was authorized for.
    ///
    /// # Errors
    /// When one of them was renamed or dropped.
    pub fn verify(&self, engine: &Engine) -> Result<(), QueryError> {
        for pin in &self.pins {
            engine.with_schema(|schema| schema.check_pin(pin))?;
        }
        Ok(())
    }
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
