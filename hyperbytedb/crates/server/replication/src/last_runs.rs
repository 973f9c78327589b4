//! Shares the last run of each continuous query between nodes. This lets the next leader continue where the previous
//! one stopped, and lets every node show why a query fails.

use std::collections::HashMap;

use parking_lot::Mutex;
use proto::limits::{MAX_LAST_RUNS, MAX_RUN_ERROR_BYTES};
use proto::v1::{self, RunOutcome};
use storage::{ContinuousQuery, LastRun, Result};

use super::cluster::Cluster;

/// The placeholder last-run time of a query that has never succeeded.
const NEVER: i64 = i64::MIN;

/// The latest outcome of each query that has ever failed on any node, keyed by database and query name. If the query
/// later succeeds, that outcome is kept too, because it must replace the error on the other nodes.
#[derive(Debug, Default)]
pub struct RunErrors(Mutex<HashMap<(String, String), RunOutcome>>);

impl RunErrors {
    /// Records the outcome of a run on this node: the number of consecutive failures, and the error if there was one.
    pub fn record(
        &self,
        database: &str,
        query: &ContinuousQuery,
        failures: u32,
        error: Option<&str>,
        now_ns: i64,
    ) {
        let key = (database.to_string(), query.name.clone());
        let mut outcomes = self.0.lock();
        let previous = outcomes.get(&key);
        if error.is_none() && previous.is_none_or(|previous| previous.error.is_none()) {
            return;
        }
        let truncate =
            |error: &str| error[..error.floor_char_boundary(MAX_RUN_ERROR_BYTES)].to_string();
        let outcome = RunOutcome {
            query_created: query.created.0,
            ended_ns: now_ns,
            failures,
            error: error.map(truncate),
        };
        outcomes.insert(key, outcome);
    }

    /// Returns a query's number of consecutive failures, and the error of its last run.
    #[must_use]
    pub fn get(&self, database: &str, query: &ContinuousQuery) -> (u32, Option<String>) {
        let outcomes = self.0.lock();
        let outcome = outcomes.get(&(database.to_string(), query.name.clone()));
        let outcome = outcome.filter(|outcome| outcome.query_created == query.created.0);
        outcome.map_or((0, None), |outcome| {
            (outcome.failures, outcome.error.clone())
        })
    }

    fn merge(&self, runs: &[v1::LastRun], max_time_ns: i64) {
        let mut outcomes = self.0.lock();
        for (run, outcome) in runs
            .iter()
            .filter_map(|run| Some((run, run.outcome.as_ref()?)))
        {
            let key = (run.database.clone(), run.name.clone());
            let is_older = |existing: &RunOutcome| {
                existing.ended_ns < outcome.ended_ns || existing.ended_ns > max_time_ns
            };
            if outcome.ended_ns <= max_time_ns && outcomes.get(&key).is_none_or(is_older) {
                outcomes.insert(key, outcome.clone());
            }
        }
    }
}

/// The last runs known to this node.
pub fn collect(cluster: &Cluster) -> Vec<v1::LastRun> {
    let mut runs = Vec::new();
    cluster.engine.with_schema(|schema| {
        let mut outcomes = cluster.run_errors.0.lock();
        // The outcomes of dropped queries are discarded.
        let mut previous = std::mem::take(&mut *outcomes);
        for database in schema.databases.values() {
            for query in &database.continuous_queries {
                let key = (database.name.clone(), query.name.clone());
                let last_run_ns = schema.last_runs.get(&key);
                let outcome = previous.remove(&key);
                if last_run_ns.is_none() && outcome.is_none() {
                    continue;
                }
                outcomes.extend(outcome.clone().map(|outcome| (key.clone(), outcome)));
                runs.push(v1::LastRun {
                    database: key.0,
                    name: key.1,
                    at_ns: last_run_ns.copied().unwrap_or(NEVER),
                    outcome,
                });
            }
        }
    });
    runs.truncate(MAX_LAST_RUNS);
    runs
}

/// Records runs and outcomes that are newer than those known to this node.
///
/// # Errors
/// When the catalog cannot be written.
pub fn merge_reported(cluster: &Cluster, reported: &[v1::LastRun]) -> Result<()> {
    let engine = &cluster.engine;
    let skew_ms = cluster.config.max_clock_skew_ms;
    let local_runs = engine.last_runs();
    let local_runs: HashMap<(&str, &str), i64> = local_runs
        .iter()
        .map(|run| ((run.database.as_str(), run.name.as_str()), run.at_ns))
        .collect();
    let skew_ns = i64::try_from(skew_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX);
    let max_time_ns = engine.now_ns().saturating_add(skew_ns);
    cluster.run_errors.merge(reported, max_time_ns);
    let is_newer = |run: &&v1::LastRun| {
        let local_time = local_runs.get(&(run.database.as_str(), run.name.as_str()));
        // A run in the future comes from a wrong clock.
        run.at_ns <= max_time_ns && *local_time.unwrap_or(&NEVER) < run.at_ns
    };
    let newer_runs = reported.iter().filter(is_newer).map(|run| LastRun {
        database: run.database.clone(),
        name: run.name.clone(),
        at_ns: run.at_ns,
    });
    engine.record_last_runs(&newer_runs.collect::<Vec<_>>())
}
