//! `GET /api/v1/continuous_queries`: the state of all continuous queries for operators.

use std::sync::Arc;

use parking_lot::Mutex;
use points::calendar::rfc3339;
use replication::Cluster;
use serde_json::{Value, json};
use services::statements::backfills;
use storage::{Backfill, Engine};

use super::plan::Candidate;
use super::queries::{Id, Known, Queries};

/// Lists continuous queries. Cheap to clone.
#[derive(Clone)]
pub struct ContinuousList {
    pub engine: Arc<Engine>,
    pub cluster: Option<Arc<Cluster>>,
    pub queries: Arc<Mutex<Queries>>,
}

impl ContinuousList {
    /// All queries, oldest first, each with its last run, the time range and number of points of that run, its error if
    /// it failed, and its next run. In a cluster, the time range and the points cover only runs on this node. Blocks the
    /// calling thread.
    #[must_use]
    pub fn json(&self) -> Value {
        let mut queries = self.queries.lock();
        queries.update(&self.engine);
        let now = self.engine.now_ns();
        let backfills: Vec<Option<Backfill>> = self.engine.with_schema(|schema| {
            let all = backfills::by_query(schema);
            let ids = queries.known.iter().map(|known| &known.id);
            let found = ids.map(|id| {
                all.get(&(id.database.as_str(), id.query.name.as_str()))
                    .copied()
            });
            found.map(Option::<&Backfill>::cloned).collect()
        });
        let known = queries.known.iter().zip(queries.candidates(&self.engine));
        let known = known.zip(backfills).map(|((known, candidate), backfill)| {
            let mut entry = entry(known, &candidate, self.last_failure(known), now);
            entry["backfill"] = json!(backfill.as_ref().map(backfill_entry));
            entry
        });
        let idle = queries.idle.iter().map(|(id, reason)| {
            let mut entry = names(id);
            entry["state"] = json!("idle");
            entry["last_error"] = json!(reason);
            entry
        });
        json!({ "continuous_queries": known.chain(idle).collect::<Vec<_>>() })
    }

    /// The number of failures in a row and the error of the last run, on whichever node it ran.
    fn last_failure(&self, known: &Known) -> (u32, Option<String>) {
        match &self.cluster {
            Some(cluster) => cluster.run_errors.get(&known.id.database, &known.id.query),
            None => (known.failures, known.error.clone()),
        }
    }
}

fn names(id: &Id) -> Value {
    json!({ "database": id.database, "name": id.query.name })
}

fn entry(
    known: &Known,
    candidate: &Candidate,
    (failures, error): (u32, Option<String>),
    now: i64,
) -> Value {
    let mut entry = names(&known.id);
    entry["state"] = json!(match (known.is_running, failures) {
        (true, _) => "running",
        (false, 0) => "waiting",
        (false, _) => "failing",
    });
    entry["last_run"] = json!(candidate.last.map(rfc3339));
    entry["next_run"] = json!(rfc3339(candidate.due(now, i64::MIN)));
    if let Some(done) = &known.done {
        entry["from"] = json!(rfc3339(done.times.start));
        entry["to"] = json!(rfc3339(done.times.end));
        entry["points_written"] = json!(done.points);
        entry["duration_seconds"] = json!(done.took.as_secs_f64());
    }
    entry["failures"] = json!(failures);
    entry["last_error"] = json!(error);
    if let Some(skipped) = &known.skipped {
        let statement = known.definition.select(skipped, now);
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
