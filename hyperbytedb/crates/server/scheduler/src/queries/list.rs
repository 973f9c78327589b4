//! `GET /api/v1/continuous_queries`: the state of all continuous queries for operators.

use std::sync::Arc;

use parking_lot::Mutex;
use points::calendar::rfc3339;
use replication::Cluster;
use serde_json::{Value, json};
use services::statements::{backfills, retention_shortfall};
use storage::{Backfill, Engine};

use super::{ContinuousQueryId, QueryJob};
use crate::stale::report::outdated_intervals;
use crate::table::{JobEntry, JobTable};

/// Lists continuous queries. Cheap to clone.
#[derive(Clone)]
pub struct ContinuousQueryList {
    engine: Arc<Engine>,
    cluster: Option<Arc<Cluster>>,
    pub(crate) table: Arc<Mutex<JobTable<QueryJob>>>,
}

impl ContinuousQueryList {
    #[must_use]
    pub fn new(engine: Arc<Engine>, cluster: Option<Arc<Cluster>>) -> Self {
        let table = Arc::default();
        Self {
            engine,
            cluster,
            table,
        }
    }

    /// Lists all queries, oldest first. Each entry has the query's last and next run, the time range and point count of
    /// the last run, and its error if it failed. In a cluster, the time range and point count are known only for runs
    /// on this node. Blocks the calling thread.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut queries = self.table.lock();
        queries.reload(&self.engine);
        let backfills: Vec<Option<Backfill>> = self.engine.with_schema(|schema| {
            let by_query = backfills::by_query(schema);
            let ids = queries.entries.iter().map(|query| &query.id);
            let backfills = ids.map(|id| {
                by_query
                    .get(&(id.database.as_str(), id.query.name.as_str()))
                    .copied()
            });
            backfills.map(Option::<&Backfill>::cloned).collect()
        });
        let entries = queries
            .entries
            .iter()
            .zip(backfills)
            .map(|(query, backfill)| {
                let mut entry = query_entry(query, self.failure_state(query), &self.engine);
                entry["backfill"] = json!(backfill.as_ref().map(backfill_entry));
                entry
            });
        let idle = queries.idle.iter().map(|(id, reason)| {
            let mut entry = base_entry(id);
            entry["state"] = json!("idle");
            entry["last_error"] = json!(reason);
            entry
        });
        json!({ "continuous_queries": entries.chain(idle).collect::<Vec<_>>() })
    }

    /// Returns the failures of a query, regardless of which node ran it.
    fn failure_state(&self, query: &JobEntry<QueryJob>) -> FailureState {
        let (failures, error) = match &self.cluster {
            Some(cluster) => cluster.run_errors.get(&query.id.database, &query.id.query),
            None => (query.attempts.failures, query.job.error.clone()),
        };
        FailureState { failures, error }
    }
}

/// How the latest runs of a query have gone.
struct FailureState {
    /// The number of consecutive runs that must be retried.
    failures: u32,
    /// The error of the last run. A permanent failure has one too, although it is not retried.
    error: Option<String>,
}

fn base_entry(id: &ContinuousQueryId) -> Value {
    json!({ "database": id.database, "name": id.query.name })
}

fn query_entry(
    query: &JobEntry<QueryJob>,
    FailureState { failures, error }: FailureState,
    engine: &Engine,
) -> Value {
    let candidate = query.job.candidate(failures, engine);
    let now = engine.now_ns();
    let mut entry = base_entry(&query.id);
    entry["state"] = json!(match (query.run.is_some(), failures) {
        (true, _) => "running",
        (false, 0) => "waiting",
        (false, _) => "failing",
    });
    entry["created"] = json!(rfc3339(candidate.created));
    entry["last_run"] = json!(candidate.last_run.map(rfc3339));
    entry["next_run"] = json!(rfc3339(candidate.next_due(now, i64::MIN)));
    if let Some(last_run) = &query.job.last_success {
        entry["from"] = json!(rfc3339(last_run.times.start));
        entry["to"] = json!(rfc3339(last_run.times.end));
        entry["points_written"] = json!(last_run.points);
        entry["duration_seconds"] = json!(last_run.duration.as_secs_f64());
    }
    entry["failures"] = json!(failures);
    entry["last_error"] = json!(error);
    let select = query.job.definition.statement();
    if let Some(warning) = engine.with_schema(|schema| retention_shortfall(select, now, schema)) {
        entry["warning"] = json!(warning);
    }
    let id = &query.id;
    entry["outdated"] = json!(outdated_intervals(
        query.job.stale.job(),
        &id.database,
        &id.query.name,
        engine
    ));
    let unfilled = match query.job.gaps(engine) {
        Ok(gaps) => gaps.unfilled,
        Err(error) => {
            entry["warning"] = json!(error.to_string());
            None
        }
    };
    if let Some(skipped) = unfilled.as_ref().or(query.job.skipped.as_ref()) {
        let statement = query.job.definition.select_for_range(skipped, now);
        entry["left_out"] = json!({
            "from": rfc3339(skipped.start),
            "to": rfc3339(skipped.end),
            "statement": statement.map(|select| select.to_string()).unwrap_or_default(),
        });
    }
    entry
}

fn backfill_entry(backfill: &Backfill) -> Value {
    let progress = &backfill.progress;
    json!({
        "state": backfills::state(backfill),
        "from": progress.times.map(|(from, _)| rfc3339(from)),
        "to": progress.times.map(|(_, to)| rfc3339(to)),
        "computed_until": progress.times.map(|_| rfc3339(progress.done_ns)),
        "percent": backfills::percent(backfill),
        "points_written": progress.points,
        "last_error": backfills::error(backfill),
    })
}
