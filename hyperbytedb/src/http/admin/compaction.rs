//! `/api/v1/storage` and `/api/v1/compact`: the disk usage of databases, and compaction on demand.

use std::sync::Arc;
use std::time::Duration;

use chrono::DateTime;
use hyper::StatusCode;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use services::write::WriteError;
use storage::{Engine, StorageError, Table};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use super::backup::check_exists;
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};

/// The number of compaction requests that may run or wait.
const MAX_PENDING_REQUESTS: usize = 16;
/// The longest time to wait for a compaction to finish. Clients that want to wait longer can repeat the request.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// `GET /api/v1/storage`.
pub fn usage(engine: &Engine) -> HttpResponse {
    // Like a query, this may have to wait for a write in progress.
    let databases = tokio::task::block_in_place(|| engine.usage(|_| true));
    json(StatusCode::OK, &json!({ "databases": databases }))
}

/// The body of `POST /api/v1/compact`: the files to compact, and how long to wait.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct CompactionRequest {
    db: Option<String>,
    rp: Option<String>,
    measurement: Option<String>,
    /// An RFC 3339 time. Selects only measurements whose files have points at or after it.
    from: Option<String>,
    /// An RFC 3339 time. Selects only measurements whose files have points before it.
    to: Option<String>,
    wait_secs: u64,
    /// The value `ok` confirms that the wall clock is correct although the server suspects otherwise. Such a request
    /// compacts nothing.
    clock: Option<String>,
}

/// The result of a compaction; `None` while it is pending.
type ResultReceiver = watch::Receiver<Option<Result<(), StorageError>>>;

/// The compactions that clients have requested.
#[derive(Clone)]
pub struct CompactionQueue {
    /// Allows one compaction at a time.
    run_permit: Arc<Semaphore>,
    queue_slots: Arc<Semaphore>,
    /// The compactions that have not started yet. Identical requests share one.
    waiting: Arc<Mutex<Vec<(CompactionRequest, ResultReceiver)>>>,
}

impl Default for CompactionQueue {
    fn default() -> Self {
        Self {
            run_permit: Arc::new(Semaphore::new(1)),
            queue_slots: Arc::new(Semaphore::new(MAX_PENDING_REQUESTS)),
            waiting: Arc::default(),
        }
    }
}

impl CompactionQueue {
    /// `POST /api/v1/compact`: flushes the memtables and compacts until each time partition is in a single file.
    /// Returns the remaining work. The status is 202 if the compaction takes longer than `wait_secs`; it then continues
    /// in the background.
    ///
    /// # Errors
    /// When the body is invalid, the database or policy does not exist, too many requests are waiting, or the
    /// compaction fails.
    pub async fn handle(
        &self,
        engine: &Arc<Engine>,
        request: &mut HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let body = request.decompressed_body().await?;
        let spec = CompactionRequest::parse(&body)?;
        if let Some(clock) = &spec.clock {
            if clock != "ok" {
                return Err(HttpError::Body("clock: expected \"ok\"".to_string()));
            }
            engine.confirm_clock();
            return Ok(usage(engine));
        }
        if let Some(database) = &spec.db {
            check_exists(engine, database, spec.rp.as_deref())?;
        }
        let is_selected = spec.table_filter()?;
        let wait = Duration::from_secs(spec.wait_secs).min(MAX_WAIT);
        let mut receiver = self.enqueue(engine, spec)?;
        let is_done = match tokio::time::timeout(wait, receiver.wait_for(Option::is_some)).await {
            Err(_) => false,
            Ok(received) => {
                let result = received.ok().and_then(|result| result.clone());
                let result = result.unwrap_or_else(|| Err(compaction_failed()));
                result.map_err(|error| HttpError::Write(WriteError::Storage(error)))?;
                true
            }
        };
        let usage = tokio::task::block_in_place(|| engine.usage(|table| is_selected(table)));
        let status = if is_done {
            StatusCode::OK
        } else {
            StatusCode::ACCEPTED
        };
        let body = json!({ "done": is_done, "databases": usage });
        Ok(json(status, &body))
    }

    /// Queues a compaction, or joins a queued one for the same files, so that repeated requests do not add work.
    ///
    /// # Errors
    /// When too many others are waiting.
    fn enqueue(
        &self,
        engine: &Arc<Engine>,
        spec: CompactionRequest,
    ) -> Result<ResultReceiver, HttpError> {
        let is_selected = spec.table_filter()?;
        let mut waiting = self.waiting.lock();
        if let Some((_, receiver)) = waiting
            .iter()
            .find(|(queued, _)| queued.selects_same_files(&spec))
        {
            return Ok(receiver.clone());
        }
        let permit = self.queue_slots.clone().try_acquire_owned();
        let permit = permit.map_err(|_| HttpError::TooManyCompactions(MAX_PENDING_REQUESTS))?;
        let (sender, receiver) = watch::channel(None);
        waiting.push((spec, receiver.clone()));
        let queue = self.clone();
        let engine = engine.clone();
        tokio::spawn(async move {
            let compaction = queue.run_compaction(engine, is_selected, sender.subscribe(), permit);
            // Unlike `send`, `send_replace` succeeds even if all waiting clients have disconnected.
            sender.send_replace(Some(compaction.await));
        });
        Ok(receiver)
    }

    async fn run_compaction(
        self,
        engine: Arc<Engine>,
        is_selected: impl Fn(&Table) -> bool + Send + 'static,
        receiver: ResultReceiver,
        _queue_permit: OwnedSemaphorePermit,
    ) -> Result<(), StorageError> {
        let run_permit = self.run_permit.acquire().await;
        // From now on, new requests cannot share this compaction, because it may miss points written after it started.
        self.waiting
            .lock()
            .retain(|(_, queued)| !queued.same_channel(&receiver));
        let compact = move || {
            engine.flush()?;
            engine.compact_tables(is_selected)?;
            if engine.has_correction_tombstones() {
                // Only a flush discards them, and they count against a limit until then.
                engine.await_deletes();
                engine.flush()?;
            }
            Ok(engine.purge_barrier())
        };
        let result = tokio::task::spawn_blocking(compact).await;
        let purges = result.unwrap_or_else(|_| Err(compaction_failed()))?;

        // The purger may have the files of a large drop before it, for which the next compaction need not wait.
        drop(run_permit);
        let result = tokio::task::spawn_blocking(|| purges.wait()).await;
        result.map_err(|_| compaction_failed())
    }
}

fn compaction_failed() -> StorageError {
    StorageError::Stopped("compaction failed".into())
}

impl CompactionRequest {
    fn parse(body: &[u8]) -> Result<Self, HttpError> {
        if body.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_slice(body)
            .map_err(|error| HttpError::Body(format!("cannot parse request body: {error}")))
    }

    /// Returns true if both requests select the same files.
    fn selects_same_files(&self, other: &Self) -> bool {
        let selection = |request: &Self| {
            let CompactionRequest {
                db,
                rp,
                measurement,
                from,
                to,
                ..
            } = request.clone();
            [db, rp, measurement, from, to]
        };
        selection(self) == selection(other)
    }

    /// Returns a predicate that matches the selected tables.
    fn table_filter(&self) -> Result<impl Fn(&Table) -> bool + Send + Sync + use<>, HttpError> {
        let time = |name: &str, text: &Option<String>, default: i64| match text {
            None => Ok(default),
            Some(text) => DateTime::parse_from_rfc3339(text)
                .ok()
                .and_then(|time| time.timestamp_nanos_opt())
                .ok_or_else(|| {
                    HttpError::Body(format!("{name}: {text:?} is not an RFC 3339 time"))
                }),
        };
        let from = time("from", &self.from, i64::MIN)?;
        let to = time("to", &self.to, i64::MAX)?;
        let database = self.db.clone();
        let policy = self.rp.clone();
        let measurement = self.measurement.clone();
        let matches_filter = |expected: &Option<String>, name: &str| {
            expected.as_deref().is_none_or(|expected| expected == name)
        };
        Ok(move |table: &Table| {
            let name = table.name();
            let name_matches = matches_filter(&database, &name.database)
                && matches_filter(&policy, &name.policy)
                && matches_filter(&measurement, &name.measurement);
            let is_unbounded = from == i64::MIN && to == i64::MAX;
            let overlaps_range = || {
                let files = table.files();
                let mut files = files.iter();
                files.any(|file| file.min_time < to && file.max_time >= from)
            };
            name_matches && (is_unbounded || overlaps_range())
        })
    }
}

#[cfg(test)]
mod tests {
    use storage::EngineConfig;

    use super::*;

    #[tokio::test]
    async fn identical_requests_share_one_compaction() {
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        let (engine, compactions) = (Arc::new(engine), CompactionQueue::default());
        let permit = compactions
            .run_permit
            .clone()
            .acquire_owned()
            .await
            .unwrap();
        let request_for = |db: &str| CompactionRequest {
            db: Some(db.into()),
            ..CompactionRequest::default()
        };
        let mut receivers = Vec::new();
        for _ in 0..3 * MAX_PENDING_REQUESTS {
            receivers.push(compactions.enqueue(&engine, request_for("a")).unwrap());
        }
        receivers.push(compactions.enqueue(&engine, request_for("b")).unwrap());
        assert_eq!(
            compactions.queue_slots.available_permits(),
            MAX_PENDING_REQUESTS - 2
        );
        drop(permit);
        for mut receiver in receivers {
            let result = receiver.wait_for(Option::is_some).await.unwrap();
            assert!(matches!(&*result, Some(Ok(()))));
        }
        assert!(compactions.waiting.lock().is_empty());
    }

    #[test]
    fn request_body_is_parsed_and_errors_identify_the_invalid_field() {
        assert!(
            CompactionRequest::parse(b"")
                .unwrap()
                .table_filter()
                .is_ok()
        );
        let valid_body = br#"{"db":"a","from":"2026-01-01T00:00:00Z","wait_secs":5}"#;
        assert!(
            CompactionRequest::parse(valid_body)
                .unwrap()
                .table_filter()
                .is_ok()
        );
        let error_message = |body: &[u8]| match CompactionRequest::parse(body)
            .and_then(|request| request.table_filter())
        {
            Err(error) => error.to_string(),
            Ok(_) => panic!("invalid body was accepted"),
        };
        assert!(error_message(br#"{"database":"a"}"#).contains("database"));
        assert!(error_message(br#"{"to":"yesterday"}"#).contains("to: \"yesterday\""));
    }
}
