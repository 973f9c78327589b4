//! Lets a run save the points that it removes: names those that a change of the schema would take away, and sends them.

use bytes::Bytes;
use export_formats::write_point;
use migration_protocol::{Removal, RemovalCause, RemovedLine, is_shorter};
use points::Table;
use storage::migration::VerifyScope;
use storage::{Engine, Schema, SchemaChange, StorageError, TimeSpan};

use super::SchemaPlan;

/// The size of the text at which a line of the response ends.
const LINE_BYTES: usize = 1 << 20;
/// How much of a series an error quotes.
const EXAMPLE_CHARS: usize = 150;

#[derive(Debug, thiserror::Error)]
pub enum RemovedPointsError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("line protocol cannot express a point of {0}, which only a backup can keep")]
    Inexpressible(String),
}

/// Takes the changes out of a plan that would remove points which the command has not `saved`, and lists those points.
pub fn hold_back(plan: &mut SchemaPlan, schema: &Schema, saved: &[Removal], now_ns: i64) {
    let is_saved = |removal: &Removal| saved.iter().any(|other| other.is_same_step(removal));
    plan.changes.retain(|change| {
        let mut removals = removals_by(change, schema, now_ns);
        removals.retain(|removal| !is_saved(removal));

        let may_apply = removals.is_empty();
        plan.pending_removals.extend(removals);
        may_apply
    });
}

/// The points that a change of a migration takes away.
fn removals_by(change: &SchemaChange, schema: &Schema, now_ns: i64) -> Vec<Removal> {
    let removal = |database: &str, policy: &str, time, cause| Removal {
        scope: VerifyScope {
            database: database.to_string(),
            policy: policy.to_string(),
            time,
            source: None,
        },
        cause,
    };
    let dropped =
        |database, policy| removal(database, policy, TimeSpan::ALL, RemovalCause::Dropped);

    match change {
        SchemaChange::DropDatabase { name } => schema
            .databases
            .get(name)
            .iter()
            .flat_map(|database| &database.policies)
            .map(|policy| dropped(name, &policy.name))
            .collect(),
        SchemaChange::DropPolicy { database, name } => vec![dropped(database, name)],
        SchemaChange::AlterPolicy {
            database,
            name,
            policy,
        } => {
            let existing = schema
                .database(database)
                .and_then(|database| database.policy(Some(name)));
            match (existing, policy.duration_ns) {
                (Ok(existing), Some(duration_ns))
                    if is_shorter(duration_ns, existing.duration_ns) =>
                {
                    let time = TimeSpan::new(i64::MIN, now_ns.saturating_sub(duration_ns));
                    vec![removal(database, name, time, RemovalCause::Shortened)]
                }
                _ => Vec::new(),
            }
        }
        _ => Vec::new(),
    }
}

/// Returns true if it is certain that a database has no points.
pub fn is_empty(engine: &Engine, database: &str) -> bool {
    let drop_database = SchemaChange::DropDatabase {
        name: database.to_string(),
    };
    let removals =
        engine.with_schema(|schema| removals_by(&drop_database, schema, engine.now_ns()));

    removals.iter().all(|removal| {
        let mut has_points = false;
        let outcome = engine.visit_migration_scope(&removal.scope, &mut |table| {
            has_points = table.rows() > 0;
            !has_points
        });
        outcome.is_ok() && !has_points
    })
}

/// Sends the points of a [`Removal`]'s scope as [`RemovedLine`]s, until `send` returns false.
///
/// # Errors
/// When a point cannot be read, or cannot be written as a line.
pub fn write_removed_points(
    engine: &Engine,
    scope: &VerifyScope,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), RemovedPointsError> {
    let mut send = |line: RemovedLine| send(line.to_text().into());
    let mut outcome = Ok(true);
    engine.visit_migration_scope(scope, &mut |table| {
        outcome = send_table(&table, &mut send);
        matches!(outcome, Ok(true))
    })?;

    if outcome? {
        send(RemovedLine::End {});
    }
    Ok(())
}

/// Returns false if the export must stop. A table without rows gets a line too, so that a proxy does not time out while
/// the node looks through points that stay.
fn send_table(
    table: &Table,
    send: &mut dyn FnMut(RemovedLine) -> bool,
) -> Result<bool, RemovedPointsError> {
    let mut row = 0;
    loop {
        let first_row = row;
        let mut text = Vec::new();
        while row < table.rows() && text.len() < LINE_BYTES {
            if !write_point(table, row, &mut text) {
                return Err(inexpressible(table, row));
            }
            row += 1;
        }

        let goes_on = send(RemovedLine::Points {
            text: String::from_utf8(text).map_err(|_| inexpressible(table, first_row))?,
            count: (row - first_row) as u64,
        });
        if !goes_on || row == table.rows() {
            return Ok(goes_on);
        }
    }
}

fn inexpressible(table: &Table, row: usize) -> RemovedPointsError {
    let tags = &table.series[table.series_indexes[row] as usize].0;
    let series = format!("{:?} with the tags {tags:?}", table.measurement);
    RemovedPointsError::Inexpressible(series.chars().take(EXAMPLE_CHARS).collect())
}
