//! The state of all continuous queries.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use storage::{ContinuousQuery, Engine, Schema};

use super::definition::Definition;
use super::order::Order;
use super::plan::{Candidate, State};
use super::sources::Retention;

/// The delay after the first failure of a query, which doubles with each further failure.
const REST_MIN: Duration = Duration::from_secs(10);
const REST_MAX: Duration = Duration::from_secs(600);

/// Identifies a query. A query that is dropped and created again has another id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Id {
    pub database: String,
    pub query: ContinuousQuery,
}

impl Id {
    /// The end of the millisecond in which the query was created. The query does not cover intervals that ended before.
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
pub struct Known {
    pub id: Id,
    pub definition: Arc<Definition>,
    pub is_running: bool,
    /// The number of failures since the last successful run.
    pub failures: u32,
    rests_until: Option<Instant>,
    /// The last successful run on this node.
    pub done: Option<Done>,
    /// The error of the last run, if it failed.
    pub error: Option<String>,
    /// The time range that was skipped, because it lay too far back.
    pub skipped: Option<Range<i64>>,
}

/// A successful run.
#[derive(Debug, Clone)]
pub struct Done {
    pub times: Range<i64>,
    /// The number of points written.
    pub points: usize,
    pub took: Duration,
}

/// A failed run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub message: String,
    pub cause: Cause,
}

/// The kinds of failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Some points were rejected, and all others were written.
    Refused,
    /// The statement cannot be executed as it is.
    Invalid,
    /// A privilege, a database or a retention policy is missing. A retry fails until somebody provides it.
    Blocked,
    /// A retry may succeed.
    Passing,
}

impl Failure {
    /// Returns true if a retry would fail in the same way.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self.cause, Cause::Refused | Cause::Invalid)
    }
}

/// All queries, in the order of their creation.
#[derive(Debug, Default)]
pub struct Queries {
    /// Includes the queries that never run.
    ids: Vec<Id>,
    pub known: Vec<Known>,
    /// The dependencies between the queries in `known`.
    pub order: Order,
    /// The queries that never run, with the reason.
    pub idle: Vec<(Id, String)>,
}

impl Known {
    fn new(id: Id, definition: Definition) -> Self {
        Self {
            id,
            definition: Arc::new(definition),
            is_running: false,
            failures: 0,
            rests_until: None,
            done: None,
            error: None,
            skipped: None,
        }
    }

    /// Records the end of a run. Returns true if it is not retried.
    pub fn end(&mut self, ended: Result<Done, Failure>, now: Instant) -> bool {
        self.is_running = false;
        let failure = match ended {
            Ok(done) => {
                self.done = Some(done);
                self.error = None;
                None
            }
            Err(failure) => {
                let is_final = failure.is_final();
                self.error = Some(failure.message);
                Some(is_final)
            }
        };
        if failure == Some(false) {
            let doublings = self.failures.min(16);
            let rest = REST_MIN.saturating_mul(1 << doublings).min(REST_MAX);
            self.failures += 1;
            self.rests_until = Some(now + rest);
            return false;
        }
        self.failures = 0;
        self.rests_until = None;
        true
    }

    fn state(&self, now: Instant) -> State {
        match self.rests_until {
            _ if self.is_running => State::Runs,
            Some(until) if now < until => State::Rests,
            _ => State::Idle,
        }
    }
}

impl Queries {
    /// Reloads the queries if the schema has changed them. The schema is locked only to compare and copy their texts.
    pub fn update(&mut self, engine: &Engine) {
        let Some(ids) = engine.with_schema(|schema| self.changed(schema)) else {
            return;
        };
        let before = std::mem::take(&mut self.known).into_iter();
        let mut before: HashMap<(String, String), Known> = before
            .map(|known| {
                let id = &known.id;
                ((id.database.clone(), id.query.name.clone()), known)
            })
            .collect();
        self.idle.clear();
        for id in &ids {
            let held = before.remove(&(id.database.clone(), id.query.name.clone()));
            if let Some(held) = held.filter(|held| held.id == *id) {
                self.known.push(held);
                continue;
            }
            let id = id.clone();
            match Definition::parse(&id.query.text, id.created_ns()) {
                Ok(Some(definition)) => self.known.push(Known::new(id, definition)),
                Ok(None) => {
                    let reason =
                        "the query has no aggregate over GROUP BY time(…), so it never runs";
                    self.idle.push((id, reason.to_string()));
                }
                Err(error) => self.idle.push((id, error.to_string())),
            }
        }
        self.ids = ids;
        let definitions = self.known.iter().map(|known| &*known.definition);
        self.order = Order::new(&definitions.collect::<Vec<_>>());
    }

    /// All queries, or `None` if they are unchanged.
    fn changed(&self, schema: &Schema) -> Option<Vec<Id>> {
        let mut queries: Vec<(&String, &ContinuousQuery)> = Vec::new();
        for database in schema.databases.values() {
            let own = database.continuous_queries.iter();
            queries.extend(own.map(|query| (&database.name, query)));
        }
        queries.sort_by_key(|(_, query)| query.created);
        let held = self.ids.iter().map(|id| (&id.database, &id.query));
        if held.eq(queries.iter().copied()) {
            return None;
        }
        let ids = queries.into_iter().map(|(database, query)| Id {
            database: database.clone(),
            query: query.clone(),
        });
        Some(ids.collect())
    }

    /// The query with the given id, if it still exists.
    pub fn get_mut(&mut self, id: &Id) -> Option<&mut Known> {
        let older = self
            .known
            .partition_point(|known| known.id.query.created < id.query.created);
        self.known[older..].iter_mut().find(|known| known.id == *id)
    }

    /// The planning state of each query, in the order of `known`.
    #[must_use]
    pub fn candidates(&self, engine: &Engine) -> Vec<Candidate> {
        let moment = Instant::now();
        let candidates = self.known.iter().map(|known| {
            let id = &known.id;
            let key = (id.database.clone(), id.query.name.clone());
            let retention = Retention::new(&known.definition, engine);
            Candidate {
                schedule: known.definition.schedule,
                created: id.created_ns(),
                last: engine.with_schema(|schema| schema.last_runs.get(&key).copied()),
                state: known.state(moment),
                failures: known.failures,
                kept_since: retention.kept_since,
                expired_before: retention.expired_before,
            }
        });
        candidates.collect()
    }
}
