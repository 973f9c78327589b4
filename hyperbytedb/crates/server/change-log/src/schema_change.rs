//! Decides whether a schema change gets a line. Agents repeat their `CREATE` statements whenever they start, and those
//! lines would bury the real changes.

use std::fmt::Display;

use storage::{Database, Engine, Schema, SchemaChange, User};

use crate::describe::describe;
use crate::{Actor, ChangeLine};

/// A schema change that is about to be applied.
pub struct PendingChange<'a> {
    change: &'a SchemaChange,
    line: ChangeLine,
    /// `None` if the change is logged whatever its effect.
    before: Option<Subject>,
}

/// The part of the schema in which a change shows.
#[derive(PartialEq)]
enum Subject {
    Database(Option<Database>),
    User(Option<User>),
    Measurement { exists: bool },
}

impl<'a> PendingChange<'a> {
    /// Returns `None` for the node's own records, such as that of a task's run.
    #[must_use]
    pub fn begin(
        change: &'a SchemaChange,
        actor: &Actor,
        engine: &Engine,
        is_clustered: bool,
    ) -> Option<Self> {
        // A member that lags may drop what it has never seen.
        let is_effect_known = !(is_clustered && drops_points(change));

        engine.with_schema(|schema| {
            Some(Self {
                change,
                line: ChangeLine::new(&describe(change, actor, schema)?, actor, schema),
                before: Subject::find(change, schema).filter(|_| is_effect_known),
            })
        })
    }

    /// Writes the line, unless the change is known to have had no effect. `may_apply_later` is true after an error that
    /// leaves the outcome open.
    pub fn end(self, result: &Result<(), impl Display>, may_apply_later: bool, engine: &Engine) {
        let after = engine.with_schema(|schema| Subject::find(self.change, schema));
        if may_apply_later || self.before.is_none() || self.before != after {
            self.line.write(result);
        }
    }
}

fn drops_points(change: &SchemaChange) -> bool {
    matches!(
        change,
        SchemaChange::DropDatabase { .. }
            | SchemaChange::DropPolicy { .. }
            | SchemaChange::DropMeasurement { .. }
    )
}

impl Subject {
    fn find(change: &SchemaChange, schema: &Schema) -> Option<Self> {
        use SchemaChange::*;

        match change {
            CreateDatabase { name: database, .. }
            | DropDatabase { name: database }
            | CreatePolicy { database, .. }
            | AlterPolicy { database, .. }
            | DropPolicy { database, .. }
            | CreateContinuousQuery { database, .. }
            | DropContinuousQuery { database, .. }
            | Backfill { database, .. }
            | CreateSubscription { database, .. }
            | DropSubscription { database, .. } => {
                Some(Self::Database(find_database(database, schema).cloned()))
            }
            CreateUser { name: user, .. }
            | DropUser { name: user, .. }
            | Grant { user, .. }
            | Revoke { user, .. } => Some(Self::User(schema.user(user).ok().cloned())),
            DropMeasurement { database, name } => Some(Self::Measurement {
                exists: !schema.measurement_tables(database, name).is_empty(),
            }),
            _ => None,
        }
    }
}

/// Dropping the old name of a renamed database changes the record of that database.
fn find_database<'a>(name: &str, schema: &'a Schema) -> Option<&'a Database> {
    let renamed = || {
        let mut databases = schema.databases.values();
        databases.find(|database| database.old_names.contains_key(name))
    };
    schema.databases.get(name).or_else(renamed)
}
