//! Maps databases, retention policies and measurements to the names that one statement of one user sees.
//!
//! ClickHouse has no three-part names, so each policy is a database: `db` is the default policy of `db`, and `db/policy`
//! is any policy. Listings show each policy once, under its shorter name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use auth::{Forbidden, Identity};
use percent_encoding::percent_decode_str;
use query::error::QueryError;
use storage::{Action, Engine, PolicyName, Schema, Table};

use super::QualifiedName;
use super::scope::StatementScope;
use crate::error::SqlError;
use crate::table::{SqlColumn, table_columns};

/// The engine's own databases. A user's database with such a name is reached as `db/policy`.
const ENGINE_DATABASES: [&str; 5] = [
    "system",
    "information_schema",
    "INFORMATION_SCHEMA",
    "_hyperbytedb",
    "_temporary_and_external_tables",
];
/// The database that ClickHouse's clients ask for when their user has chosen none.
const CLIENT_DEFAULT_DATABASE: &str = "default";

/// A retention policy as a database in SQL.
struct PolicyDatabase<'a> {
    database: &'a str,
    policy: &'a str,
    is_listed: bool,
}

pub(crate) struct VisibleTable {
    /// Identifies the measurement even if it is renamed.
    pub table: Arc<Table>,
    pub columns: Vec<SqlColumn>,
}

/// The part of the schema that is both readable by a user and in the scope of a statement.
pub(crate) struct VisibleCatalog {
    /// The user with their current privileges.
    pub user: Identity,
    /// The SQL name of the current database, or the empty string.
    pub current_database: String,
    pub scope: StatementScope,
    pub databases: BTreeSet<String>,
    pub tables: BTreeMap<QualifiedName, VisibleTable>,
}

impl VisibleCatalog {
    /// # Errors
    /// When `database` is given but does not exist or may not be read.
    pub fn new(
        storage: &Engine,
        user: &Identity,
        text: &str,
        parameters: &BTreeMap<String, String>,
        database: &str,
    ) -> Result<Self, SqlError> {
        let mut catalog = Self {
            user: user.clone(),
            current_database: String::new(),
            scope: StatementScope::new(text, parameters, database),
            databases: BTreeSet::new(),
            tables: BTreeMap::new(),
        };
        if catalog.scope.lists_tables {
            storage.await_deletes();
        }
        let tables = storage.with_schema(|schema| catalog.resolve_names(schema, database))?;
        // Tables are inspected after the schema lock is released, because one may stay locked for a long time.
        for (name, table) in tables {
            let is_named = catalog.scope.names.contains(&name.1);
            if storage.has_series(&table) || is_named && !table.fields().is_empty() {
                let columns = table_columns(storage, &table);
                catalog.tables.insert(name, VisibleTable { table, columns });
            }
        }
        Ok(catalog)
    }

    /// Fills in the user and the databases, and returns the tables in scope.
    fn resolve_names(
        &mut self,
        schema: &Schema,
        database: &str,
    ) -> Result<Vec<(QualifiedName, Arc<Table>)>, SqlError> {
        self.user = self.user.refreshed(schema);
        let readable = readable_databases(schema, &self.user);
        self.current_database = current_database(database, &readable, &self.user)?;
        self.scope.names.insert(self.current_database.clone());
        let mut tables = Vec::new();
        for (name, target) in readable {
            let is_named = self.scope.names.contains(&name);
            if !(is_named || self.scope.lists_databases && target.is_listed) {
                continue;
            }
            let mut add = |table: &Arc<Table>| {
                tables.push((
                    (name.clone(), table.name().measurement.clone()),
                    table.clone(),
                ))
            };
            if self.scope.has_all_tables(&name) {
                let all = schema.tables(Some(target.database));
                all.iter()
                    .filter(|table| table.policy() == target.policy)
                    .for_each(&mut add);
            } else if is_named {
                let policy = PolicyName {
                    database: target.database,
                    policy: target.policy,
                };
                let find = |name: &String| schema.find_table(policy, name);
                self.scope.names.iter().filter_map(find).for_each(&mut add);
            }
            self.databases.insert(name);
        }
        Ok(tables)
    }
}

/// The policies that `user` may read, by their names in SQL. The name of a database has no slash.
fn readable_databases<'a>(
    schema: &'a Schema,
    user: &Identity,
) -> BTreeMap<String, PolicyDatabase<'a>> {
    let mut names = BTreeMap::new();
    for database in schema.databases.values() {
        let readable = database
            .buckets()
            .filter(|bucket| user.can_use_bucket(Action::Read, bucket));
        for policy in readable.map(|bucket| bucket.policy) {
            let target = |is_listed| PolicyDatabase {
                database: &database.name,
                policy: &policy.name,
                is_listed,
            };
            let has_short_name = policy.name == database.default_policy
                && !ENGINE_DATABASES.contains(&database.name.as_str());
            if has_short_name {
                names.insert(database.name.clone(), target(true));
            }
            names
                .entry(format!("{}/{}", database.name, policy.name))
                .or_insert(target(!has_short_name));
        }
    }
    names
}

/// Resolves the database of a request. A user who may not read it does not learn whether it exists.
fn current_database(
    requested: &str,
    readable: &BTreeMap<String, PolicyDatabase<'_>>,
    user: &Identity,
) -> Result<String, SqlError> {
    let is_metadata = ENGINE_DATABASES.contains(&requested) && !requested.starts_with('_');
    if is_metadata || readable.contains_key(requested) {
        return Ok(requested.to_string());
    }
    if requested.is_empty() || requested == CLIENT_DEFAULT_DATABASE {
        return Ok(String::new());
    }
    // Superset encodes the name once more than its driver decodes it.
    if let Ok(decoded) = percent_decode_str(requested).decode_utf8()
        && readable.contains_key(&*decoded)
    {
        return Ok(decoded.into_owned());
    }
    let without_policy = requested
        .rsplit_once('/')
        .map_or(requested, |(database, _)| database);
    if user.can_read(requested) || user.can_read(without_policy) {
        return Err(QueryError::DatabaseNotFound(requested.to_string()).into());
    }
    Err(read_forbidden(user, requested))
}

pub(crate) fn read_forbidden(user: &Identity, database: &str) -> SqlError {
    SqlError::Forbidden(Forbidden::Database {
        user: user.display_name(),
        verb: "read from",
        database: database.to_string(),
    })
}
