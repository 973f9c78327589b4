//! The running requests, listed by `SHOW QUERIES` and stopped by `KILL QUERY`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use auth::{Identity, generate_id, may_see_query};
use influxql::ast::Query;
use parking_lot::Mutex;
use query::error::QueryError;
use query::expression::value::Value;
use query::output::SeriesChunk;
use query::output::table::{TableBuilder, count_cell, text_cell};

use super::flux::FluxScript;
use super::request::may_run_inline;

const LOW_MEMORY_MESSAGE: &str = "query stopped: the node is low on memory; narrow the time range or the select \
    list, or try again when fewer queries are running";

/// The ids begin below this number, so that they are short enough to type.
const FIRST_ID_MAX: u64 = 1_000_000_000;

/// All running requests of a process.
#[derive(Debug, Default)]
pub struct RunningQueries(Mutex<QueryRegistry>);

#[derive(Debug)]
struct QueryRegistry {
    last_id: u64,
    running: BTreeMap<u64, RunningEntry>,
}

impl Default for QueryRegistry {
    /// Begins at a random id, so that a `KILL QUERY` which reaches another node, or a restarted one, stops nothing.
    fn default() -> Self {
        Self {
            last_id: generate_id().0 % FIRST_ID_MAX,
            running: BTreeMap::new(),
        }
    }
}

/// The statements of a running request.
#[derive(Debug)]
pub enum RunningText {
    InfluxQl(Arc<Query>),
    Flux {
        text: Arc<str>,
        may_write: bool,
    },
    Promql(String),
    /// SQL, or a text without secrets that stands for a request, such as an export.
    Opaque(String),
}

impl RunningText {
    /// The text with `?` for the literals of InfluxQL, Flux and PromQL.
    pub(super) fn into_normalized(self) -> String {
        match self {
            Self::InfluxQl(query) => {
                let statements = query.statements.iter().map(influxql::normalise);
                statements.collect::<Vec<_>>().join("; ")
            }
            Self::Flux { text, .. } => FluxScript::parse(&text, None)
                .map(|script| script.normalized().to_string())
                .unwrap_or_default(),
            Self::Promql(text) => promql::normalize(&text),
            Self::Opaque(text) => text,
        }
    }

    /// Returns true if the node itself computes the result, and nothing is left half done if it stops.
    fn is_stoppable_read(&self) -> bool {
        match self {
            Self::InfluxQl(query) => may_run_inline(query),
            Self::Flux { may_write, .. } => !may_write,
            Self::Promql(_) => true,
            Self::Opaque(_) => false,
        }
    }
}

#[derive(Debug)]
struct RunningEntry {
    query: RunningText,
    database: String,
    user: Identity,
    started: Instant,
    cancelled: Arc<AtomicBool>,
    killed: Option<KillReason>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KillReason {
    Statement,
    LowMemory,
}

impl RunningEntry {
    fn kill(&mut self, reason: KillReason) {
        self.killed = Some(reason);
        self.cancelled.store(true, Ordering::Relaxed);
    }

    /// Returns the text, if `identity` may see it. Users see their own requests, and admins see all. InfluxQL is also shown
    /// to those who may read every database that it refers to; what SQL or Flux refers to is known only once it runs.
    fn visible_text(&self, identity: &Identity) -> Option<String> {
        let is_own = identity.is_same_user(&self.user);
        match &self.query {
            RunningText::InfluxQl(query) => {
                let database = &self.database;
                let is_visible = is_own
                    || identity.can_read(database) && may_see_query(identity, query, database);
                let statements = query.statements.iter().map(ToString::to_string);
                is_visible.then(|| statements.collect::<Vec<_>>().join(";\n"))
            }
            RunningText::Flux { text, .. } => {
                (is_own || identity.is_admin()).then(|| text.to_string())
            }
            RunningText::Promql(text) | RunningText::Opaque(text) => {
                (is_own || identity.is_admin()).then(|| text.clone())
            }
        }
    }
}

/// Removes its request from the list on drop.
pub struct RunningGuard {
    queries: Arc<RunningQueries>,
    id: u64,
}

impl RunningGuard {
    pub fn set_text(&self, text: RunningText) {
        if let Some(entry) = self.queries.0.lock().running.get_mut(&self.id) {
            entry.query = text;
        }
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.queries.0.lock().running.remove(&self.id);
    }
}

impl RunningQueries {
    /// Lists a request until the returned guard is dropped. The executor must check `cancelled` regularly.
    pub fn register(
        self: &Arc<Self>,
        query: RunningText,
        database: &str,
        user: Identity,
        cancelled: Arc<AtomicBool>,
    ) -> RunningGuard {
        let mut registry = self.0.lock();
        registry.last_id += 1;
        let id = registry.last_id;
        let entry = RunningEntry {
            query,
            database: database.to_string(),
            user,
            started: Instant::now(),
            cancelled,
            killed: None,
        };
        registry.running.insert(id, entry);
        RunningGuard {
            queries: self.clone(),
            id,
        }
    }

    /// Returns true if the request with this id is one of `user`.
    pub fn belongs_to(&self, id: u64, user: &Identity) -> bool {
        let registry = self.0.lock();
        let entry = registry.running.get(&id);
        entry.is_some_and(|entry| user.is_same_user(&entry.user))
    }

    /// Cancels a request; returns false if the id is unknown, or if `user` is neither its user nor an admin.
    pub fn kill(&self, id: u64, user: &Identity) -> bool {
        let mut registry = self.0.lock();
        let entry = registry.running.get_mut(&id);
        let Some(entry) = entry.filter(|entry| user.is_admin() || user.is_same_user(&entry.user))
        else {
            return false;
        };
        entry.kill(KillReason::Statement);
        true
    }

    /// The number of requests that run or wait.
    pub fn count(&self) -> usize {
        self.0.lock().running.len()
    }

    /// Cancels the oldest InfluxQL or Flux request that changes nothing, if it is at least `min_age` old. Returns its id.
    pub fn stop_oldest_read(&self, min_age: Duration) -> Option<u64> {
        let mut registry = self.0.lock();
        let (id, entry) = registry.running.iter_mut().find(|(_, entry)| {
            entry.query.is_stoppable_read()
                && !entry.cancelled.load(Ordering::Relaxed)
                && entry.started.elapsed() >= min_age
        })?;
        entry.kill(KillReason::LowMemory);
        Some(*id)
    }

    /// The message for an error of the request that has the flag `cancelled`. An executor sees only the flag, not why
    /// it was set.
    pub fn error_message(&self, error: &QueryError, cancelled: &Arc<AtomicBool>) -> String {
        let is_cause = |entry: &RunningEntry| {
            entry.killed == Some(KillReason::LowMemory) && Arc::ptr_eq(&entry.cancelled, cancelled)
        };
        if *error == QueryError::Killed && self.0.lock().running.values().any(is_cause) {
            LOW_MEMORY_MESSAGE.to_string()
        } else {
            error.to_string()
        }
    }

    /// Executes `SHOW QUERIES`.
    pub fn show(&self, identity: &Identity) -> Vec<SeriesChunk> {
        const COLUMNS: [&str; 7] = [
            "qid", "query", "database", "duration", "status", "user", "token",
        ];
        let mut table = TableBuilder::new("", &COLUMNS);
        for (id, entry) in &self.0.lock().running {
            let Some(text) = entry.visible_text(identity) else {
                continue;
            };
            table.push(vec![
                count_cell(*id),
                text_cell(text),
                Value::String(entry.database.clone()),
                text_cell(format_elapsed(entry.started.elapsed())),
                text_cell(entry.killed.map_or("running", |_| "killed")),
                text_cell(entry.user.name().unwrap_or_default()),
                text_cell(
                    entry
                        .user
                        .token_id()
                        .map(|id| id.to_string())
                        .unwrap_or_default(),
                ),
            ]);
        }
        vec![table.finish()]
    }
}

/// Formats a duration like Go: `1h2m3s`, `14µs`. It is truncated to whole seconds, or to its largest unit if it is
/// shorter than a second.
fn format_elapsed(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        0 if duration.as_millis() > 0 => format!("{}ms", duration.as_millis()),
        0 if duration.as_micros() > 0 => format!("{}µs", duration.as_micros()),
        0 => format!("{}ns", duration.as_nanos()),
        1..60 => format!("{seconds}s"),
        60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        _ => format!(
            "{}h{}m{}s",
            seconds / 3600,
            seconds % 3600 / 60,
            seconds % 60
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auth::AuthenticatedUser;
    use storage::Privilege;

    fn user(name: &str) -> Identity {
        Identity::User(Arc::new(AuthenticatedUser::unprivileged(name)))
    }

    fn register(queries: &Arc<RunningQueries>, cancelled: &Arc<AtomicBool>) -> RunningGuard {
        let query = influxql::parse_query("SHOW QUERIES; SELECT v FROM m").unwrap();
        queries.register(
            RunningText::InfluxQl(Arc::new(query)),
            "db",
            user("ann"),
            cancelled.clone(),
        )
    }

    #[test]
    fn request_is_listed_and_killable_while_running() {
        let queries = Arc::new(RunningQueries::default());
        let cancelled = Arc::new(AtomicBool::new(false));
        let first = register(&queries, &cancelled);
        let second = register(&queries, &Arc::default());
        assert_eq!(queries.show(&Identity::Server)[0].rows(), 2);
        let listed = queries.show(&Identity::Server)[0].values[1]
            .text(0)
            .map(str::to_string);
        assert_eq!(listed.as_deref(), Some("SHOW QUERIES;\nSELECT v FROM m"));
        let name = queries.show(&Identity::Server)[0].values[5]
            .text(0)
            .map(str::to_string);
        assert_eq!(name.as_deref(), Some("ann"));
        assert!(!queries.kill(first.id, &user("bob")));
        assert!(queries.kill(first.id, &user("ann")));
        assert!(cancelled.load(Ordering::Relaxed));
        assert_eq!(
            queries.show(&Identity::Server)[0].values[4].text(0),
            Some("killed")
        );
        assert_eq!(
            queries.show(&Identity::Server)[0].values[4].text(1),
            Some("running")
        );
        let id = first.id;
        drop(first);
        assert!(!queries.kill(id, &Identity::Server));
        drop(second);
        assert_eq!(queries.show(&Identity::Server)[0].rows(), 0);
    }

    #[test]
    fn id_from_another_process_kills_nothing() {
        let elsewhere = register(&Arc::default(), &Arc::default());
        let queries = Arc::new(RunningQueries::default());
        let _running = register(&queries, &Arc::default());

        assert!(!queries.kill(elsewhere.id, &Identity::Server));
    }

    #[test]
    fn low_memory_stops_reads_oldest_first_and_spares_changes() {
        let queries = Arc::new(RunningQueries::default());
        let requests = ["SELECT v INTO n FROM m", "SELECT v FROM m", "SHOW SERIES"].map(|text| {
            let query = RunningText::InfluxQl(Arc::new(influxql::parse_query(text).unwrap()));
            let cancelled = Arc::<AtomicBool>::default();
            let guard = queries.register(query, "db", Identity::Server, cancelled.clone());
            (guard, cancelled)
        });
        assert_eq!(queries.stop_oldest_read(Duration::MAX), None);
        for (guard, cancelled) in &requests[1..] {
            let message = || queries.error_message(&QueryError::Killed, cancelled);
            assert_eq!(message(), "query interrupted");
            assert_eq!(queries.stop_oldest_read(Duration::ZERO), Some(guard.id));
            assert!(cancelled.load(Ordering::Relaxed));
            assert_eq!(message(), LOW_MEMORY_MESSAGE);
        }
        assert_eq!(queries.stop_oldest_read(Duration::ZERO), None);
    }

    #[test]
    fn show_hides_queries_on_unreadable_databases() {
        let queries = Arc::new(RunningQueries::default());
        let register = |text: &str| {
            let query = influxql::parse_query(text).unwrap();
            queries.register(
                RunningText::InfluxQl(Arc::new(query)),
                "db",
                Identity::Server,
                Arc::default(),
            )
        };
        let _running = [
            register("SELECT v FROM m"),
            register("SELECT v FROM secret..m WHERE k = 'x'"),
            register("SELECT v FROM (SELECT v FROM secret..m)"),
            register("SELECT v INTO secret..n FROM m"),
            register("DROP USER u"),
        ];
        let user = |admin| {
            Identity::User(Arc::new(AuthenticatedUser {
                admin,
                privileges: [("db".to_string(), Privilege::All)].into(),
                ..AuthenticatedUser::unprivileged("p")
            }))
        };
        assert_eq!(queries.show(&user(false))[0].rows(), 1);
        assert_eq!(queries.show(&user(true))[0].rows(), 5);
    }

    #[test]
    fn durations_are_truncated_to_unit() {
        assert_eq!(format_elapsed(Duration::from_nanos(14_900)), "14µs");
        assert_eq!(format_elapsed(Duration::from_millis(1_999)), "1s");
        assert_eq!(format_elapsed(Duration::from_secs(3_723)), "1h2m3s");
    }
}
