//! `/api/v1/backup` and `/api/v1/export`: all data, as files or as line protocol.

use std::collections::HashMap;
use std::io::Read;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use chrono::DateTime;
use export_formats::{
    Asked, BROKEN_OFF, Each, FileContext, TimeUnit, days, expired_before, is_measurement_unknown,
    write_digests, write_lines, write_parquet,
};
use http_server::server::BACKUP_TAKEN;
use hyper::{Method, StatusCode};
use metrics::gauge;
use parking_lot::Mutex;
use serde_json::json;
use services::statements::Chunk;
use services::write::WriteError;
use storage::backup::Backup;
use storage::{Engine, StorageError, TableName};
use tokio::sync::mpsc;

use crate::http::common::error::HttpError;
use crate::http::common::request::{Parameters, Received};
use crate::http::common::response::{Answer, AnswerBody, json, no_content, respond};

/// The number of concurrent backups. Each one retains files that could otherwise be deleted.
const BACKUPS_MAX: usize = 4;
/// The time for which a backup is kept after the last request for it.
const KEPT: Duration = Duration::from_secs(600);
const CHUNK_BYTES: usize = 1 << 20;
/// The number of chunks that may wait for the client.
const QUEUE: usize = 4;

pub(super) fn storage_error(error: StorageError) -> HttpError {
    HttpError::Write(WriteError::Storage(error))
}

/// Fails if the database does not exist, or lacks the policy if one is given.
pub(super) fn check_exists(
    engine: &Engine,
    database: &str,
    policy: Option<&str>,
) -> Result<(), HttpError> {
    let known = engine.with_schema(|schema| {
        let database = schema.database(database)?;
        policy.map_or(Ok(()), |name| database.policy(Some(name)).map(|_| ()))
    });
    known.map_err(storage_error)
}

/// The backups in progress.
#[derive(Clone, Default)]
pub struct Backups(Arc<Mutex<HashMap<String, Held>>>);

struct Held {
    backup: Arc<Backup>,
    asked: Instant,
}

impl Backups {
    /// `POST /api/v1/backup?database=…` starts a backup and returns its manifest. `GET` with `id` and `file` returns
    /// its files. `DELETE` with `id` ends it; `copied=true` confirms that all files were copied.
    ///
    /// # Errors
    /// When the database, backup or file does not exist, or memory cannot be flushed to files.
    pub async fn handle(
        &self,
        engine: &Arc<Engine>,
        request: &Received,
    ) -> Result<Answer, HttpError> {
        let parameters = &request.parameters;
        let id = parameters.get("id").unwrap_or_default();
        match request.method {
            Method::POST => {
                let database = parameters.get("database").map(str::to_string);
                self.begin(engine.clone(), database).await
            }
            Method::DELETE => {
                let ended = self.0.lock().remove(id);
                // A backup of a single database does not cover the others.
                if let Some(held) = ended
                    && held.backup.manifest.database.is_none()
                    && parameters.get("copied") == Some("true")
                {
                    gauge!(BACKUP_TAKEN).set(held.backup.manifest.taken_ns as f64 / 1e9);
                }
                Ok(no_content())
            }
            _ => {
                let backup = {
                    let mut all = self.0.lock();
                    let held = all.get_mut(id).ok_or(HttpError::NotFound)?;
                    held.asked = Instant::now();
                    held.backup.clone()
                };
                let file = parameters.get("file").unwrap_or_default();
                let path = tokio::task::block_in_place(|| backup.path(file));
                let path = path.map_err(storage_error)?.ok_or(HttpError::NotFound)?;
                let open = std::fs::File::open(&path);
                let mut open = open.map_err(|error| {
                    storage_error(StorageError::io("cannot open file", path, error))
                })?;
                Ok(streamed("application/octet-stream", move |send| {
                    // Keeps the files while the response is being sent.
                    let _backup = backup;
                    loop {
                        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
                        let read = open
                            .by_ref()
                            .take(CHUNK_BYTES as u64)
                            .read_to_end(&mut chunk);
                        match read {
                            Ok(0) => return,
                            Ok(_) if send(chunk.into()) => {}
                            Ok(_) => return,
                            Err(error) => {
                                tracing::error!(%error, "cannot read a backup file");
                                return;
                            }
                        }
                    }
                }))
            }
        }
    }

    /// Ends a backup, and releases its files, once there were no requests for it for a while.
    async fn end_when_idle(self, id: String) {
        loop {
            let idle = self.0.lock().get(&id).map(|held| held.asked.elapsed());
            match idle {
                None => return,
                Some(idle) if idle >= KEPT => {
                    self.0.lock().remove(&id);
                    return;
                }
                Some(idle) => tokio::time::sleep(KEPT.saturating_sub(idle)).await,
            }
        }
    }

    async fn begin(
        &self,
        engine: Arc<Engine>,
        database: Option<String>,
    ) -> Result<Answer, HttpError> {
        if self.0.lock().len() >= BACKUPS_MAX {
            return Err(HttpError::BackupsRun(BACKUPS_MAX));
        }
        let taken = tokio::task::spawn_blocking(move || engine.backup(database.as_deref())).await;
        let backup = taken.unwrap_or_else(|_| Err(StorageError::Stopped("a backup failed".into())));
        let backup = Arc::new(backup.map_err(storage_error)?);
        let id = uuid::Uuid::new_v4().simple().to_string();
        let answer = json!({ "id": id, "manifest": backup.manifest });
        let held = Held {
            backup,
            asked: Instant::now(),
        };
        self.0.lock().insert(id.clone(), held);
        tokio::spawn(self.clone().end_when_idle(id));
        Ok(json(StatusCode::OK, &answer))
    }
}

/// `GET /api/v1/export`: points as line protocol, with the statements that create their databases. The parameters are
/// `db`, `rp`, `measurement`, `start`, `end` (RFC 3339) and `lponly`. `format=days` returns the days of each
/// measurement as JSON. `format=parquet` returns the points of one measurement in one policy, or `no points` if there
/// are none, with times in microseconds, or in nanoseconds with `timestamps=ns`. With `partitioned=true`, no column
/// has the name of a directory key of `export --parquet`. `format=expiry` returns, by policy, the time in nanoseconds
/// before which points may have expired.
///
/// # Errors
/// When the database, policy or measurement does not exist, or a parameter is invalid.
pub fn export(engine: &Arc<Engine>, request: &Received) -> Result<Answer, HttpError> {
    let asked = asked(&request.parameters)?;
    let format = request.parameters.get("format").unwrap_or("lines");
    // An incremental export may request the days of a dropped policy; it gets a response without points.
    let policy = asked.policy.as_deref().filter(|_| format != "parquet");
    check_exists(engine, &asked.database, policy)?;
    if asked.time.0 > asked.time.1 {
        return Err(HttpError::Parameter("start is after end".to_string()));
    }
    match format {
        "lines" if is_measurement_unknown(engine, &asked) => {
            let name = asked.measurement.unwrap_or_default();
            return Err(HttpError::Parameter(format!(
                "measurement not found: {name}"
            )));
        }
        "lines" => {}
        "expiry" => {
            let times = expired_before(engine, &asked.database).map_err(storage_error)?;
            return Ok(json(StatusCode::OK, &json!(times)));
        }
        "days" => {
            let listed = tokio::task::block_in_place(|| days(engine, &asked));
            let listed = listed.map_err(storage_error)?;
            return Ok(json(StatusCode::OK, &json!(listed)));
        }
        "parquet" => return export_parquet(engine.clone(), asked, &request.parameters),
        other => {
            let message = format!("invalid format {other:?}: use lines, days, expiry or parquet");
            return Err(HttpError::Parameter(message));
        }
    }
    let engine = engine.clone();
    Ok(streamed("text/plain; charset=utf-8", move |send| {
        if let Err(error) = write_lines(&engine, &asked, send) {
            tracing::error!(%error, database = asked.database, "export interrupted");
            // Tells the client that the export is incomplete.
            send(Bytes::from(format!("\n{BROKEN_OFF}: {error}\n")));
        }
    }))
}

/// Returns digests of the selected values: per measurement, or per field of each series with `by=field`.
///
/// # Errors
/// When the database does not exist, or a parameter is invalid.
pub fn digest(engine: &Arc<Engine>, request: &Received) -> Result<Answer, HttpError> {
    let asked = asked(&request.parameters)?;
    check_exists(engine, &asked.database, None)?;
    let each = match request.parameters.get("by").unwrap_or("measurement") {
        "measurement" => Each::Measurement,
        "field" => Each::Field,
        other => {
            let message = format!("invalid value {other:?} for by: use measurement or field");
            return Err(HttpError::Parameter(message));
        }
    };
    let engine = engine.clone();
    Ok(streamed("application/x-ndjson", move |send| {
        if let Err(error) = write_digests(&engine, &asked, each, send) {
            tracing::error!(%error, database = asked.database, "digest interrupted");
            send(Bytes::from(format!(
                "{}\n",
                json!({"error": error.to_string()})
            )));
        }
    }))
}

fn export_parquet(
    engine: Arc<Engine>,
    asked: Asked,
    parameters: &Parameters,
) -> Result<Answer, HttpError> {
    let (Some(policy), Some(measurement)) = (asked.policy, asked.measurement) else {
        let message = "format=parquet requires the parameters rp and measurement";
        return Err(HttpError::Parameter(message.to_string()));
    };
    let unit = match parameters.get("timestamps").unwrap_or("us") {
        "us" => TimeUnit::Microsecond,
        "ns" => TimeUnit::Nanosecond,
        other => {
            let message = format!("invalid value {other:?} for timestamps: use us or ns");
            return Err(HttpError::Parameter(message));
        }
    };
    let context = if parameters.flag("partitioned")? {
        FileContext::Partitioned
    } else {
        FileContext::Standalone
    };
    let name = TableName {
        database: asked.database,
        policy,
        measurement,
    };
    Ok(streamed("application/vnd.apache.parquet", move |send| {
        if let Err(error) = write_parquet(&engine, &name, asked.time, unit, context, send) {
            tracing::error!(%error, database = name.database, "export interrupted");
            // No Parquet file ends like this, so that readers notice the error.
            send(Bytes::from(format!("\n{BROKEN_OFF}: {error}\n")));
        }
    }))
}

pub(super) fn asked(parameters: &Parameters) -> Result<Asked, HttpError> {
    let text = |name: &str| {
        let given = parameters.get(name).filter(|text| !text.is_empty());
        given.map(str::to_string)
    };
    let time = |name: &str, otherwise: i64| match text(name) {
        None => Ok(otherwise),
        Some(text) => DateTime::parse_from_rfc3339(&text)
            .ok()
            .and_then(|time| time.timestamp_nanos_opt())
            .ok_or_else(|| {
                HttpError::Parameter(format!("{name}: {text:?} is not an RFC 3339 time"))
            }),
    };
    Ok(Asked {
        database: text("db").unwrap_or_default(),
        policy: text("rp"),
        measurement: text("measurement"),
        time: (time("start", i64::MIN)?, time("end", i64::MAX)?),
        lines_only: parameters.get("lponly") == Some("true"),
    })
}

/// A response whose body is written on a blocking thread, as fast as the client reads. `send` returns false once the
/// client is gone.
fn streamed(
    kind: &'static str,
    write: impl FnOnce(&mut dyn FnMut(Bytes) -> bool) + Send + 'static,
) -> Answer {
    let (sender, chunks) = mpsc::channel(QUEUE);
    tokio::task::spawn_blocking(move || {
        write(&mut |bytes| sender.blocking_send(Chunk::Part(bytes)).is_ok());
    });
    let body = AnswerBody::Chunks {
        ready: None,
        chunks,
    };
    respond(StatusCode::OK, kind, body)
}
