//! The state of all continuous queries.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use storage::{ContinuousQuery, Engine, Schema};

use super::definition::QueryDefinition;
use super::order::DependencyOrder;
use super::plan::{RunCandidate, RunState};
use super::sources::SourceRetention;

/// The delay after the first failure of a query, which doubles with each further failure.
const MIN_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(600);

/// The delay before a retry, given the number of failures before the last one.
pub fn backoff(earlier_failures: u32) -> Duration {
    let factor = 1 << earlier_failures.min(16);
    MIN_BACKOFF.saturating_mul(factor).min(MAX_BACKOFF)
}

/// Identifies a query. A query that is dropped and created again gets a new ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContinuousQueryId {
    pub database: String,
    pub query: ContinuousQuery,
}

impl ContinuousQueryId {
    /// The end of the millisecond in which the query was created. Intervals that ended earlier are not computed.
    #[must_use]
    pub fn created_ns(&self) -> i64 {
        let millis = self.query.created.millis().saturating_add(1);
        i64::try_from(millis.saturating_mul(1_000_000)).unwrap_or(i64::MAX) - 1
    }

    /// Returns true if the query still exists, and no rename has changed it.
    #[must_use]
    pub fn is_current(&self, schema: &Schema) -> bool {
        let database = schema.databases.get(&self.database);
        database.is_some_and(|database| database.continuous_queries.contains(&self.query))
    }
}

/// A query that can run.
#[derive(Debug)]
pub struct TrackedQuery {
    pub id: ContinuousQueryId,
    pub definition: Arc<QueryDefinition>,
    pub is_running: bool,
    /// The number of failures since the last successful run.
    pub failures: u32,
    retry_at: Option<Instant>,
    /// The last successful run on this node.
    pub last_success: Option<CompletedRun>,
    /// The error of the last run, if it failed.
    pub error: Option<String>,
    /// The time range that was skipped because it was too old.
    pub skipped: Option<Range<i64>>,
    /// When the first point was written that has arrived from another node after its run may have begun.
    pub missed_since: Option<i64>,
    /// While runs are being repeated, this takes the place of the recorded last run.
    pub rewound_to: Option<i64>,
}

/// A successful run.
#[derive(Debug, Clone)]
pub struct CompletedRun {
    pub times: Range<i64>,
    /// The number of points written.
    pub points: usize,
    pub duration: Duration,
}

/// A failed run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunFailure {
    pub message: String,
    pub cause: FailureCause,
}

/// The kinds of failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// Some points were rejected, and all others were written.
    PartialWrite,
    /// The statement cannot be executed as it is.
    Invalid,
    /// A privilege, a database or a retention policy is missing. Retries fail until it is granted or created.
    Blocked,
    /// A retry may succeed.
    Transient,
}

impl RunFailure {
    /// Returns true if a retry would fail in the same way.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        matches!(
            self.cause,
            FailureCause::PartialWrite | FailureCause::Invalid
        )
    }
}

/// All queries, in the order of their creation.
#[derive(Debug, Default)]
pub struct QueryRegistry {
    /// The IDs of all queries, including those that never run.
    ids: Vec<ContinuousQueryId>,
    pub runnable: Vec<TrackedQuery>,
    /// The dependencies between the queries in `runnable`.
    pub order: DependencyOrder,
    /// The queries that never run, with the reason.
    pub idle: Vec<(ContinuousQueryId, String)>,
}

impl TrackedQuery {
    fn new(id: ContinuousQueryId, definition: QueryDefinition) -> Self {
        Self {
            id,
            definition: Arc::new(definition),
            is_running: false,
            failures: 0,
            retry_at: None,
            last_success: None,
            error: None,
            skipped: None,
            missed_since: None,
            rewound_to: None,
        }
    }

    /// Makes the runs since `missed_since` due again. A run in progress would undo that when it ends.
    pub fn rewind_if_idle(&mut self) {
        if let Some(written_ns) = self.missed_since.take_if(|_| !self.is_running) {
            let checkpoint = self.definition.schedule.checkpoint_for(written_ns);
            self.rewound_to = self.rewound_to.into_iter().chain([checkpoint]).min();
        }
    }

    /// The time from which runs remain to be repeated.
    #[must_use]
    pub fn unsettled(&self) -> Option<i64> {
        self.missed_since.into_iter().chain(self.rewound_to).min()
    }

    /// The recorded time of the last run.
    #[must_use]
    pub fn recorded_run(&self, engine: &Engine) -> Option<i64> {
        let key = (self.id.database.clone(), self.id.query.name.clone());
        engine.with_schema(|schema| schema.last_runs.get(&key).copied())
    }

    /// Records the end of a run. Returns false if the run will be retried.
    pub fn finish_run(&mut self, outcome: Result<CompletedRun, RunFailure>, now: Instant) -> bool {
        self.is_running = false;
        let is_permanent_failure = match outcome {
            Ok(completed) => {
                self.last_success = Some(completed);
                self.error = None;
                None
            }
            Err(failure) => {
                let is_permanent = failure.is_permanent();
                self.error = Some(failure.message);
                Some(is_permanent)
            }
        };
        if is_permanent_failure == Some(false) {
            self.retry_at = Some(now + backoff(self.failures));
            self.failures += 1;
            return false;
        }
        self.failures = 0;
        self.retry_at = None;
        true
    }

    fn state(&self, now: Instant) -> RunState {
        match self.retry_at {
            _ if self.is_running => RunState::Running,
            Some(retry_at) if now < retry_at => RunState::BackingOff,
            _ => RunState::Idle,
        }
    }
}

impl QueryRegistry {
    /// Reloads the queries if they have changed in the schema. The schema is only locked to compare and copy them.
    pub fn update(&mut self, engine: &Engine) {
        let Some(ids) = engine.with_schema(|schema| self.changed_ids(schema)) else {
            return;
        };
        let previous = std::mem::take(&mut self.runnable).into_iter();
        let mut previous: HashMap<(String, String), TrackedQuery> = previous
            .map(|tracked| {
                let id = &tracked.id;
                ((id.database.clone(), id.query.name.clone()), tracked)
            })
            .collect();
        self.idle.clear();
        for id in &ids {
            let existing = previous.remove(&(id.database.clone(), id.query.name.clone()));
            if let Some(existing) = existing.filter(|existing| existing.id == *id) {
                self.runnable.push(existing);
                continue;
            }
            let id = id.clone();
            match QueryDefinition::parse(&id.query.text, id.created_ns()) {
                Ok(Some(definition)) => self.runnable.push(TrackedQuery::new(id, definition)),
                Ok(None) => {
                    let reason =
                        "the query has no aggregate over GROUP BY time(…), so it never runs";
                    self.idle.push((id, reason.to_string()));
                }
                Err(error) => self.idle.push((id, error.to_string())),
            }
        }
        self.ids = ids;
        let definitions = self.runnable.iter().map(|tracked| &*tracked.definition);
        self.order = DependencyOrder::new(&definitions.collect::<Vec<_>>());
    }

    /// The IDs of all queries, or `None` if they are unchanged.
    fn changed_ids(&self, schema: &Schema) -> Option<Vec<ContinuousQueryId>> {
        let mut queries: Vec<(&String, &ContinuousQuery)> = Vec::new();
        for database in schema.databases.values() {
            let database_queries = database.continuous_queries.iter();
            queries.extend(database_queries.map(|query| (&database.name, query)));
        }
        queries.sort_by_key(|(_, query)| query.created);
        let current = self.ids.iter().map(|id| (&id.database, &id.query));
        if current.eq(queries.iter().copied()) {
            return None;
        }
        let ids = queries
            .into_iter()
            .map(|(database, query)| ContinuousQueryId {
                database: database.clone(),
                query: query.clone(),
            });
        Some(ids.collect())
    }

    /// The query with the given id, if it still exists.
    pub fn get_mut(&mut self, id: &ContinuousQueryId) -> Option<&mut TrackedQuery> {
        let start = self
            .runnable
            .partition_point(|tracked| tracked.id.query.created < id.query.created);
        self.runnable[start..]
            .iter_mut()
            .find(|tracked| tracked.id == *id)
    }

    /// The planning state of each query, in the order of `runnable`.
    #[must_use]
    pub fn candidates(&self, engine: &Engine) -> Vec<RunCandidate> {
        let now = Instant::now();
        let candidates = self.runnable.iter().map(|tracked| {
            let id = &tracked.id;
            let recorded = tracked.recorded_run(engine);
            let retention = SourceRetention::new(&tracked.definition, engine);
            RunCandidate {
                schedule: tracked.definition.schedule,
                created: id.created_ns(),
                last_run: recorded.map(|time| time.min(tracked.rewound_to.unwrap_or(time))),
                state: tracked.state(now),
                failures: tracked.failures,
                retained_since: retention.retained_since,
                expired_before: retention.expired_before,
            }
        });
        candidates.collect()
    }
}
