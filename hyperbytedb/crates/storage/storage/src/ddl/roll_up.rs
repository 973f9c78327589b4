//! The ledgers of jobs, and the values that corrections have written.

use std::collections::HashSet;
use std::sync::Arc;

use crate::catalog::CatalogTransaction;
use crate::catalog::job_ledger::{JobId, JobLedger, RollUpChange};
use crate::ddl::ChangeContext;
use crate::error::Result;
use crate::state::EngineState;
use crate::table::schema::Schema;

pub(crate) fn apply_change(
    state: &EngineState,
    context: &ChangeContext<'_>,
    change: &RollUpChange,
) -> Result<()> {
    match change {
        RollUpChange::Ledger { job, ledger } => store_ledger(state, job, ledger, |transaction| {
            context.commit(state, transaction)
        }),
        RollUpChange::Corrected {
            values,
            makes_stale,
        } => {
            let positions = state.positions.lock();
            let mut transaction = CatalogTransaction::default();
            state.record_corrected(&mut transaction, values);
            if *makes_stale {
                state.record_stale_sources(&mut transaction, values, positions.visible);
            }
            context.commit(state, transaction)
        }
    }
}

/// Replaces a job's ledger, and removes those of the jobs that are gone.
pub(crate) fn store_ledger(
    state: &EngineState,
    job: &JobId,
    ledger: &JobLedger,
    commit: impl FnOnce(CatalogTransaction) -> Result<()>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let jobs = job_ids(&state.schema.read());
    let mut ledgers = state.source_changes.ledgers.lock().clone();
    let mut transaction = CatalogTransaction::default();
    transaction.put_job_ledger(job, ledger);
    ledgers.insert(job.clone(), Arc::new(ledger.clone()));
    for (gone, _) in ledgers.extract_if(.., |id, _| !jobs.contains(id)) {
        transaction.remove_job_ledger(&gone);
    }

    commit(transaction)?;
    *state.source_changes.ledgers.lock() = ledgers;
    Ok(())
}

fn job_ids(schema: &Schema) -> HashSet<JobId> {
    let queries = schema
        .databases
        .values()
        .flat_map(|database| &database.continuous_queries)
        .map(JobId::from);
    let tasks = schema.organization.tasks.keys().copied().map(JobId::Task);
    queries.chain(tasks).collect()
}
