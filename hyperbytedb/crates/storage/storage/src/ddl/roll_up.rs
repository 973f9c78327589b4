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

/// Replaces a job's ledger.
pub(crate) fn store_ledger(
    state: &EngineState,
    job: &JobId,
    ledger: &JobLedger,
    commit: impl FnOnce(CatalogTransaction) -> Result<()>,
) -> Result<()> {
    let _positions = state.positions.lock();
    let abandoned = abandoned_ledgers(state);
    let mut transaction = CatalogTransaction::default();
    for gone in &abandoned {
        transaction.remove_job_ledger(gone);
    }
    transaction.put_job_ledger(job, ledger);
    commit(transaction)?;

    let mut ledgers = state.source_changes.ledgers.lock();
    for gone in &abandoned {
        ledgers.remove(gone);
    }
    ledgers.insert(job.clone(), Arc::new(ledger.clone()));
    Ok(())
}

/// The ledgers whose jobs are gone. They are only looked for once ledgers outnumber jobs, because that reads all jobs.
fn abandoned_ledgers(state: &EngineState) -> Vec<JobId> {
    let schema = state.schema.read();
    let ledgers = state.source_changes.ledgers.lock();
    let query_count: usize = schema
        .databases
        .values()
        .map(|database| database.continuous_queries.len())
        .sum();
    if ledgers.len() <= query_count + schema.organization.tasks.len() {
        return Vec::new();
    }

    let jobs = job_ids(&schema);
    ledgers
        .keys()
        .filter(|job| !jobs.contains(job))
        .cloned()
        .collect()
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
