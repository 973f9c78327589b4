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
use crate::http::common::request::Received;
use crate::http::common::response::{Answer, json};

/// The number of compaction requests that may run or wait.
const REQUESTS_MAX: usize = 16;
/// The longest time to wait for the end of a compaction. Clients that want to wait longer can repeat the request.
const WAIT_MAX: Duration = Duration::from_secs(300);

/// `GET /api/v1/storage`.
pub fn usage(engine: &Engine) -> Answer {
    // Blocks on writes, as queries do.
    let databases = tokio::task::block_in_place(|| engine.usage(|_| true));
    json(StatusCode::OK, &json!({ "databases": databases }))
}

/// The body of `POST /api/v1/compact`: the files to compact, and how long to wait.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wanted {
    db: Option<String>,
    rp: Option<String>,
    measurement: Option<String>,
    /// RFC 3339: only measurements with files that have later points.
    from: Option<String>,
    /// RFC 3339: only measurements with files that have earlier points.
    to: Option<String>,
    wait_secs: u64,
    /// `ok` confirms a wall clock that the server considers suspect. No files are compacted then.
    clock: Option<String>,
}

/// The result of a compaction; `None` while it is pending.
type End = watch::Receiver<Option<Result<(), StorageError>>>;

/// The compactions that clients have requested.
#[derive(Clone)]
pub struct Compactions {
    /// Allows one compaction at a time.
    turn: Arc<Semaphore>,
    places: Arc<Semaphore>,
    /// The compactions that have not started yet. Identical requests share one.
    waiting: Arc<Mutex<Vec<(Wanted, End)>>>,
}

impl Default for Compactions {
    fn default() -> Self {
        Self {
            turn: Arc::new(Semaphore::new(1)),
            places: Arc::new(Semaphore::new(REQUESTS_MAX)),
            waiting: Arc::default(),
        }
    }
}

impl Compactions {
    /// `POST /api/v1/compact`: flushes memory to files and compacts these until each time partition has a single file.
    /// Returns the remaining work. The status is 202 if the compaction takes longer than `wait_secs`; it then continues
    /// in the background.
    ///
    /// # Errors
    /// When the body is invalid, the database or policy does not exist, too many requests are waiting, or the
    /// compaction fails.
    pub async fn handle(
        &self,
        engine: &Arc<Engine>,
        request: &mut Received,
    ) -> Result<Answer, HttpError> {
        let body = request.plain_body().await?;
        let wanted = Wanted::parse(&body)?;
        if let Some(clock) = &wanted.clock {
            if clock != "ok" {
                return Err(HttpError::Body("clock: expected \"ok\"".to_string()));
            }
            engine.confirm_clock();
            return Ok(usage(engine));
        }
        if let Some(database) = &wanted.db {
            check_exists(engine, database, wanted.rp.as_deref())?;
        }
        let is_wanted = wanted.filter()?;
        let wait = Duration::from_secs(wanted.wait_secs).min(WAIT_MAX);
        let mut end = self.begin(engine, wanted)?;
        let is_done = match tokio::time::timeout(wait, end.wait_for(Option::is_some)).await {
            Err(_) => false,
            Ok(ended) => {
                let merged = ended.ok().and_then(|merged| merged.clone());
                let merged = merged.unwrap_or_else(|| Err(failed()));
                merged.map_err(|error| HttpError::Write(WriteError::Storage(error)))?;
                true
            }
        };
        let left = tokio::task::block_in_place(|| engine.usage(|table| is_wanted(table)));
        let status = match is_done {
            true => StatusCode::OK,
            false => StatusCode::ACCEPTED,
        };
        let body = json!({ "done": is_done, "databases": left });
        Ok(json(status, &body))
    }

    /// Queues a compaction, or joins a queued one for the same files, so that repeated requests do not add work.
    ///
    /// # Errors
    /// When too many others are waiting.
    fn begin(&self, engine: &Arc<Engine>, wanted: Wanted) -> Result<End, HttpError> {
        let is_wanted = wanted.filter()?;
        let mut waiting = self.waiting.lock();
        if let Some((_, end)) = waiting.iter().find(|(own, _)| own.is_of_same(&wanted)) {
            return Ok(end.clone());
        }
        let place = self.places.clone().try_acquire_owned();
        let place = place.map_err(|_| HttpError::CompactionsWait(REQUESTS_MAX))?;
        let (ended, end) = watch::channel(None);
        waiting.push((wanted, end.clone()));
        let (own, engine) = (self.clone(), engine.clone());
        tokio::spawn(async move {
            let merged = own.merge(engine, is_wanted, ended.subscribe(), place);
            // All waiting clients may be gone.
            ended.send_replace(Some(merged.await));
        });
        Ok(end)
    }

    async fn merge(
        self,
        engine: Arc<Engine>,
        is_wanted: impl Fn(&Table) -> bool + Send + 'static,
        end: End,
        _place: OwnedSemaphorePermit,
    ) -> Result<(), StorageError> {
        let _turn = self.turn.acquire().await;
        // Later requests need a new compaction, because points may have been written since.
        self.waiting
            .lock()
            .retain(|(_, own)| !own.same_channel(&end));
        let merge = move || {
            engine.flush()?;
            engine.compact_some(is_wanted)
        };
        let merged = tokio::task::spawn_blocking(merge).await;
        merged.unwrap_or_else(|_| Err(failed()))
    }
}

fn failed() -> StorageError {
    StorageError::Stopped("compaction failed".into())
}

impl Wanted {
    fn parse(body: &[u8]) -> Result<Self, HttpError> {
        if body.is_empty() {
            return Ok(Self::default());
        }
        serde_json::from_slice(body)
            .map_err(|error| HttpError::Body(format!("cannot parse request body: {error}")))
    }

    /// Returns true if both requests select the same files.
    fn is_of_same(&self, other: &Self) -> bool {
        let files = |own: &Self| {
            let Wanted {
                db,
                rp,
                measurement,
                from,
                to,
                ..
            } = own.clone();
            [db, rp, measurement, from, to]
        };
        files(self) == files(other)
    }

    /// The selected measurements.
    fn filter(&self) -> Result<impl Fn(&Table) -> bool + Send + Sync + use<>, HttpError> {
        let time = |name: &str, text: &Option<String>, otherwise: i64| match text {
            None => Ok(otherwise),
            Some(text) => DateTime::parse_from_rfc3339(text)
                .ok()
                .and_then(|time| time.timestamp_nanos_opt())
                .ok_or_else(|| {
                    HttpError::Body(format!("{name}: {text:?} is not an RFC 3339 time"))
                }),
        };
        let from = time("from", &self.from, i64::MIN)?;
        let to = time("to", &self.to, i64::MAX)?;
        let (database, policy) = (self.db.clone(), self.rp.clone());
        let measurement = self.measurement.clone();
        let is_or_any = |wanted: &Option<String>, name: &str| {
            wanted.as_deref().is_none_or(|wanted| wanted == name)
        };
        Ok(move |table: &Table| {
            let name = table.name();
            let is_named = is_or_any(&database, &name.database)
                && is_or_any(&policy, &name.policy)
                && is_or_any(&measurement, &name.measurement);
            let is_of_all_times = from == i64::MIN && to == i64::MAX;
            let has_times = || {
                let files = table.files();
                let mut files = files.iter();
                files.any(|file| file.min_time < to && file.max_time >= from)
            };
            is_named && (is_of_all_times || has_times())
        })
    }
}

#[cfg(test)]
mod tests {
    use storage::EngineConfig;

    use super::*;

    #[tokio::test]
    async fn who_asks_again_waits_for_the_same_end() {
        let directory = tempfile::tempdir().unwrap();
        let engine = Engine::open(EngineConfig::in_directory(directory.path())).unwrap();
        let (engine, compactions) = (Arc::new(engine), Compactions::default());
        let turn = compactions.turn.clone().acquire_owned().await.unwrap();
        let of = |db: &str| Wanted {
            db: Some(db.into()),
            ..Wanted::default()
        };
        let mut ends = Vec::new();
        for _ in 0..3 * REQUESTS_MAX {
            ends.push(compactions.begin(&engine, of("a")).unwrap());
        }
        ends.push(compactions.begin(&engine, of("b")).unwrap());
        assert_eq!(compactions.places.available_permits(), REQUESTS_MAX - 2);
        drop(turn);
        for mut end in ends {
            let ended = end.wait_for(Option::is_some).await.unwrap();
            assert!(matches!(&*ended, Some(Ok(()))));
        }
        assert!(compactions.waiting.lock().is_empty());
    }

    #[test]
    fn a_body_says_which_files_and_mistakes_in_it_are_named() {
        assert!(Wanted::parse(b"").unwrap().filter().is_ok());
        let wanted = br#"{"db":"a","from":"2026-01-01T00:00:00Z","wait_secs":5}"#;
        assert!(Wanted::parse(wanted).unwrap().filter().is_ok());
        let text = |body: &[u8]| match Wanted::parse(body).and_then(|wanted| wanted.filter()) {
            Err(error) => error.to_string(),
            Ok(_) => panic!("invalid body was accepted"),
        };
        assert!(text(br#"{"database":"a"}"#).contains("database"));
        assert!(text(br#"{"to":"yesterday"}"#).contains("to: \"yesterday\""));
    }
}
