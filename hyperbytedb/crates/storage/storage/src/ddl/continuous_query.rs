//! CREATE and DROP CONTINUOUS QUERY, and the times of the last runs.

use crate::catalog::CatalogTransaction;
use crate::catalog::record::{ContinuousQuery, LastRun};
use crate::catalog::run_gaps::RunGaps;
use crate::ddl::{ChangeContext, save_database, save_database_with};
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Creates a continuous query. Creating the same one again is not an error.
pub(crate) fn create_continuous_query(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    query: &ContinuousQuery,
) -> Result<()> {
    let _positions = state.positions.lock();
    let mut record = state.schema.read().database(database)?.clone();
    let existing = record
        .continuous_queries
        .iter()
        .find(|existing| existing.name == query.name);
    match existing {
        Some(existing) if existing.text.to_lowercase() == query.text.to_lowercase() => Ok(()),
        Some(_) => Err(StorageError::ContinuousQueryExists),
        None => {
            record.continuous_queries.push(ContinuousQuery {
                created: state.assign_version(context.version),
                ..query.clone()
            });
            save_database(state, context, record)
        }
    }
}

/// Drops a continuous query. It is not an error if the query does not exist.
pub(crate) fn drop_continuous_query(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    name: &str,
) -> Result<()> {
    let _positions = state.positions.lock();
    let Some(mut record) = state.schema.read().databases.get(database).cloned() else {
        return Ok(());
    };
    let previous_count = record.continuous_queries.len();
    record.continuous_queries.retain(|query| query.name != name);
    if record.continuous_queries.len() == previous_count {
        return Ok(());
    }
    record.backfills.retain(|backfill| backfill.query != name);
    let mut transaction = CatalogTransaction::default();
    transaction.remove_last_run(database, name);
    transaction.remove_backfill(database, name);
    save_database_with(state, context, record, transaction)?;
    state.schema.write().prune_last_runs();
    Ok(())
}

/// Records the last runs of continuous queries, skipping dropped ones. The records become durable with the next commit.
pub(crate) fn record_last_runs(state: &EngineState, runs: &[LastRun]) -> Result<()> {
    let _positions = state.positions.lock();
    let mut transaction = CatalogTransaction::default();
    let mut recorded = Vec::with_capacity(runs.len());
    {
        let schema = state.schema.read();
        for run in runs {
            if schema.has_continuous_query(&run.database, &run.name) {
                transaction.put_last_run(run);
                recorded.push(((run.database.clone(), run.name.clone()), run.at_ns));
            }
        }
    }
    if recorded.is_empty() {
        return Ok(());
    }
    state.catalog.commit_without_sync(transaction)?;
    state.schema.write().last_runs.extend(recorded);
    Ok(())
}

/// Records the gaps of a continuous query, unless it was dropped. The record becomes durable with the next commit.
pub(crate) fn record_run_gaps(
    state: &EngineState,
    database: &str,
    query: &str,
    gaps: &RunGaps,
) -> Result<()> {
    let _positions = state.positions.lock();
    if !state.schema.read().has_continuous_query(database, query) {
        return Ok(());
    }

    let mut transaction = CatalogTransaction::default();
    transaction.put_run_gaps(database, query, gaps);
    state.catalog.commit_without_sync(transaction)?;
    Ok(())
}
