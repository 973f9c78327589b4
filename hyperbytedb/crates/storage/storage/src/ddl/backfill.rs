//! The backfills of continuous queries. The engine stores their progress; a higher layer computes them.

use crate::catalog::CatalogTransaction;
use crate::catalog::change::BackfillStep;
use crate::catalog::record::{Backfill, BackfillProgress, BackfillState};
use crate::ddl::ChangeContext;
use crate::error::{Result, StorageError};
use crate::state::EngineState;

/// Starts, continues or cancels the backfill of a continuous query.
pub(crate) fn change_backfill(
    state: &EngineState,
    context: &ChangeContext<'_>,
    database: &str,
    query: &str,
    step: &BackfillStep,
) -> Result<()> {
    let _positions = state.positions.lock();
    let current = {
        let schema = state.schema.read();
        let mut backfills = schema.database(database)?.backfills.iter();
        if !schema.has_continuous_query(database, query) {
            return match step {
                // The query was dropped while a backfill step was running.
                BackfillStep::Progress { .. } => Ok(()),
                _ => Err(StorageError::ContinuousQueryNotFound(query.to_string())),
            };
        }
        backfills.find(|backfill| backfill.query == query).cloned()
    };

    let is_running = |backfill: &Backfill| backfill.progress.state == BackfillState::Running;
    let updated = match (step, current) {
        (BackfillStep::Start { if_never_run, .. }, Some(_)) if *if_never_run => return Ok(()),
        (BackfillStep::Start { .. }, Some(current)) if is_running(&current) => {
            return Err(StorageError::BackfillRunning(query.to_string()));
        }
        (BackfillStep::Start { range, .. }, _) => Backfill {
            query: query.to_string(),
            created: state.assign_version(context.version),
            range: *range,
            progress: BackfillProgress::default(),
        },
        (BackfillStep::Progress { created, progress }, Some(current))
            if is_running(&current) && current.created == *created =>
        {
            Backfill {
                progress: progress.clone(),
                ..current
            }
        }
        (BackfillStep::Progress { .. }, _) => return Ok(()),
        (BackfillStep::Cancel, Some(mut current)) if is_running(&current) => {
            current.progress.state = BackfillState::Cancelled;
            current
        }
        (BackfillStep::Cancel, _) => {
            return Err(StorageError::BackfillNotFound(query.to_string()));
        }
    };

    let mut transaction = CatalogTransaction::default();
    transaction.put_backfill(database, &updated);
    context.commit(state, transaction)?;

    if let Some(record) = state.schema.write().databases.get_mut(database) {
        replace_backfill(&mut record.backfills, updated);
    }
    Ok(())
}

/// Replaces the backfill that belongs to the same query. The list stays sorted by creation version.
fn replace_backfill(backfills: &mut Vec<Backfill>, updated: Backfill) {
    match backfills
        .iter_mut()
        .find(|backfill| backfill.query == updated.query && backfill.created == updated.created)
    {
        Some(backfill) => *backfill = updated,
        None => {
            backfills.retain(|backfill| backfill.query != updated.query);
            backfills.push(updated);
        }
    }
}
