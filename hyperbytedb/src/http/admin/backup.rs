//! `/api/v1/backup` and `/api/v1/export`: download the stored data, either as files or as line protocol.

mod iceberg_source;
mod logging;

use std::collections::HashMap;
use std::fs::File;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use chrono::DateTime;
use client::failure::CHECKS_FAILURE_LINE_HEADER;
use correction_protocol::PointsLine;
use export_formats::{
    DigestGranularity, ExportRequest, FileContext, INCOMPLETE_MARKER, TimeUnit, expired_before,
    is_measurement_unknown, list_days, write_digests, write_lines, write_parquet, write_points,
};
use http_server::server::LAST_BACKUP_TIME;
use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use metrics::gauge;
use ownership::Mark;
use parking_lot::Mutex;
use proto::frame::header;
use query::error::QueryError;
use replication::{Cluster, Duty, check_duty};
use serde_json::json;
use services::statements::{ExportRead, ExportWriter, ReadResponse, ReadService, ResponseChunk};
use services::write::WriteError;
use storage::backup::Backup;
use storage::{Engine, SeriesPredicate, StorageError, TableName, TimeSpan};
use tokio::sync::mpsc;

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::{HttpResponse, json, no_content, respond};

/// The maximum number of concurrent backups. Each one retains files that could otherwise be deleted.
const MAX_BACKUPS: usize = 4;
/// The time for which a backup is retained after its last request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
const CHUNK_BYTES: usize = 1 << 20;
/// The number of chunks that may wait for the client.
const CHUNK_QUEUE_CAPACITY: usize = 4;

pub(super) fn storage_error(error: StorageError) -> HttpError {
    HttpError::Write(WriteError::Storage(error))
}

/// Fails if the database does not exist, or if a policy is given and does not exist.
pub(super) fn check_exists(
    engine: &Engine,
    database: &str,
    policy: Option<&str>,
) -> Result<(), HttpError> {
    let result = engine.with_schema(|schema| {
        let database = schema.database(database)?;
        policy.map_or(Ok(()), |name| database.policy(Some(name)).map(|_| ()))
    });
    result.map_err(storage_error)
}

/// The backups in progress.
#[derive(Clone, Default)]
pub struct ActiveBackups {
    by_id: Arc<Mutex<HashMap<String, ActiveBackup>>>,
    has_completed_one: Arc<AtomicBool>,
}

struct ActiveBackup {
    backup: Arc<Backup>,
    last_request: Instant,
}

impl ActiveBackups {
    /// Handles `/api/v1/backup`. `POST` with an optional `database` starts a backup and returns its manifest, or that of
    /// the backup that has the optional `id` already. `GET` with `id` and `file` returns one file of the backup. `DELETE` with `id` ends the backup; the client adds
    /// `copied=true` to confirm that it has copied all files.
    ///
    /// # Errors
    /// When the database, backup or file does not exist, or the memtables cannot be flushed.
    pub async fn handle(
        &self,
        engine: &Arc<Engine>,
        cluster: Option<&Cluster>,
        request: &HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let parameters = &request.parameters;
        let id = parameters.get("id").unwrap_or_default();
        match request.method {
            Method::POST => {
                let database = parameters.get("database").map(str::to_string);
                let warning = match cluster {
                    Some(cluster) => cluster.staleness(Duration::ZERO).await,
                    None => None,
                };
                let is_repeated = self.by_id.lock().contains_key(id);
                let response = self.begin(engine.clone(), id, database, warning).await;
                if !is_repeated {
                    logging::log_backup(request, &response, engine);
                }
                response
            }
            Method::DELETE => {
                let removed = self.by_id.lock().remove(id);
                if let Some(active) = removed
                    && parameters.get("copied") == Some("true")
                {
                    self.record_completion(&active.backup);
                }
                Ok(no_content())
            }
            _ => {
                let backup = {
                    let mut backups = self.by_id.lock();
                    let active = backups.get_mut(id).ok_or(HttpError::NotFound)?;
                    active.last_request = Instant::now();
                    active.backup.clone()
                };

                let file = parameters.get("file").unwrap_or_default();
                let file = tokio::task::block_in_place(|| backup.fetch_file(file));
                let file = file.map_err(storage_error)?.ok_or(HttpError::NotFound)?;
                Ok(file_response(file))
            }
        }
    }

    /// Whether a client has copied a backup of all databases since the node started.
    #[must_use]
    pub fn has_completed_one(&self) -> bool {
        self.has_completed_one.load(Ordering::Relaxed)
    }

    fn record_completion(&self, backup: &Backup) {
        // A backup of a single database does not cover the others.
        if backup.manifest.database.is_none() {
            self.has_completed_one.store(true, Ordering::Relaxed);
            gauge!(LAST_BACKUP_TIME).set(backup.manifest.taken_ns as f64 / 1e9);
        }
    }

    /// Ends a backup and releases its files once it has received no request for `IDLE_TIMEOUT`.
    async fn end_when_idle(self, id: String) {
        loop {
            let idle = self
                .by_id
                .lock()
                .get(&id)
                .map(|active| active.last_request.elapsed());
            match idle {
                None => return,
                Some(idle) if idle >= IDLE_TIMEOUT => {
                    self.by_id.lock().remove(&id);
                    return;
                }
                Some(idle) => tokio::time::sleep(IDLE_TIMEOUT.saturating_sub(idle)).await,
            }
        }
    }

    async fn begin(
        &self,
        engine: Arc<Engine>,
        id: &str,
        database: Option<String>,
        warning: Option<String>,
    ) -> Result<HttpResponse, HttpError> {
        let id = match id {
            "" => uuid::Uuid::new_v4().simple().to_string(),
            id => id.to_string(),
        };
        if !self.by_id.lock().contains_key(&id) {
            self.take_backup(engine, &id, database).await?;
        }

        let backups = self.by_id.lock();
        let active = backups.get(&id).ok_or(HttpError::NotFound)?;
        let mut body = json!({ "id": id, "manifest": active.backup.manifest });
        if let Some(warning) = warning {
            body["warning"] = warning.into();
        }
        Ok(json(StatusCode::OK, &body))
    }

    async fn take_backup(
        &self,
        engine: Arc<Engine>,
        id: &str,
        database: Option<String>,
    ) -> Result<(), HttpError> {
        if self.by_id.lock().len() >= MAX_BACKUPS {
            return Err(HttpError::TooManyBackups(MAX_BACKUPS));
        }

        let result = tokio::task::spawn_blocking(move || engine.backup(database.as_deref())).await;
        let backup =
            result.unwrap_or_else(|_| Err(StorageError::Stopped("a backup failed".into())));
        let active = ActiveBackup {
            backup: Arc::new(backup.map_err(storage_error)?),
            last_request: Instant::now(),
        };

        // Another attempt of the same request may have been quicker, and its files may be in use.
        self.by_id.lock().entry(id.to_string()).or_insert(active);
        tokio::spawn(self.clone().end_when_idle(id.to_string()));
        Ok(())
    }
}

/// `GET /api/v1/export`: exports the points selected by `db`, `rp`, `measurement`, `start` and `end` (RFC 3339).
///
/// The response depends on the `format` parameter:
///
/// - `lines` (default): line protocol. Unless `lponly` is set, it includes the statements that create the databases.
/// - `days`: a JSON list of the days on which each measurement has data.
/// - `parquet`: the points of one measurement in one policy, or the text `no points` if there are none. Times are in
///   microseconds, or in nanoseconds with `timestamps=ns`. With `partitioned=true`, column names avoid the keys that
///   `export --parquet` uses in its directory names.
/// - `points`: the points of one measurement in one policy, for the planning of a correction.
/// - `expiry`: for each policy, the time in nanoseconds before which points may have expired.
/// - `history`: whether this node continues the history of a copy that has `mark`, and the copy's next mark.
/// - `wait`: waits for the earlier writes to other members, and names the nodes whose writes may not have arrived.
/// - `iceberg_tables` and `iceberg_rows`: see [`iceberg_source`].
///
/// The headers name this node, so that a command notices if a proxy spreads its requests over several.
///
/// # Errors
/// When the database, policy or measurement does not exist, or a parameter is invalid.
pub async fn export(
    reads: &ReadService,
    engine: &Arc<Engine>,
    cluster: Option<&Cluster>,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let mut response = match request.parameters.get("format") {
        Some("wait") => wait_for_earlier_writes(cluster).await,
        _ => {
            let response = export_selection(reads, engine, request).await;
            logging::log_export(request, &response, engine);
            response?
        }
    };

    let headers = response.headers_mut();
    if let Ok(id) = HeaderValue::from_str(&engine.identity().catalog_id.to_string()) {
        headers.insert(header::DB_ID, id);
    }
    if let Some(cluster) = cluster {
        headers.insert(header::NODE_ID, HeaderValue::from(cluster.config.node_id));
    }
    Ok(response)
}

async fn wait_for_earlier_writes(cluster: Option<&Cluster>) -> HttpResponse {
    let nodes = match cluster {
        Some(cluster) => cluster.wait_for_earlier_writes().await,
        None => None,
    };
    json(StatusCode::OK, &json!({ "undelivered_from": nodes }))
}

async fn export_selection(
    reads: &ReadService,
    engine: &Arc<Engine>,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let format = request.parameters.get("format").unwrap_or("lines");
    match format {
        "iceberg_tables" => return iceberg_source::tables(engine, &request.parameters),
        "iceberg_rows" => {
            return iceberg_source::rows(engine, &request.parameters)?
                .send(reads, request)
                .await;
        }
        _ => {}
    }

    let selection = parse_selection(&request.parameters)?;
    // An incremental Parquet export may ask for a day of a policy that has been dropped. That is not an error: the
    // response just contains no points.
    let policy = if format == "parquet" {
        None
    } else {
        selection.policy.as_deref()
    };
    check_exists(engine, &selection.database, policy)?;

    // A table that has lost all its files would be left out without an error.
    let complete = engine.check_no_lost_file(|table| {
        let is_selected = |filter: &Option<String>, name| filter.as_ref().is_none_or(|f| f == name);
        table.database == selection.database
            && is_selected(&selection.policy, &table.policy)
            && is_selected(&selection.measurement, &table.measurement)
    });
    complete.map_err(storage_error)?;
    if selection.time.is_empty() {
        return Err(HttpError::Parameter("start is after end".to_string()));
    }

    match format {
        "lines" if is_measurement_unknown(engine, &selection) => {
            let name = selection.measurement.unwrap_or_default();
            return Err(HttpError::Parameter(format!(
                "measurement not found: {name}"
            )));
        }
        "lines" => {}
        "expiry" => {
            let times = expired_before(engine, &selection.database).map_err(storage_error)?;
            return Ok(json(StatusCode::OK, &json!(times)));
        }
        "history" => {
            check_no_writes_missing(engine)?;
            let mark = parse_mark(&request.parameters)?;
            let history = tokio::task::block_in_place(|| engine.history(mark));
            return Ok(json(
                StatusCode::OK,
                &json!(history.map_err(storage_error)?),
            ));
        }
        "days" => {
            check_no_writes_missing(engine)?;
            let day_list = tokio::task::block_in_place(|| list_days(engine, &selection));
            let day_list = day_list.map_err(storage_error)?;
            return Ok(json(StatusCode::OK, &json!(day_list)));
        }
        "parquet" => {
            let export = export_parquet(engine.clone(), selection, &request.parameters)?;
            return export.send(reads, request).await;
        }
        "points" => {
            let export = export_points(engine.clone(), selection, &request.parameters)?;
            return export.send(reads, request).await;
        }
        other => {
            let message = format!("invalid format {other:?}: use lines, days, expiry or parquet");
            return Err(HttpError::Parameter(message));
        }
    }

    let engine = engine.clone();
    let export = Export {
        text: "EXPORT lines",
        content_type: "text/plain; charset=utf-8",
        failure_line: incomplete_marker,
        write: Box::new(move |query, send| {
            let result = write_lines(&engine, &selection, query.max_memory_bytes, send);
            result.map(drop).map_err(|error| error.to_string())
        }),
    };
    export.send(reads, request).await
}

/// An incremental export would remove the points that this node has yet to fetch.
fn check_no_writes_missing(engine: &Engine) -> Result<(), HttpError> {
    let readable = check_duty(engine, Duty::ReadPoints);
    readable.map_err(|error| QueryError::Unavailable(error.to_string()))?;
    engine.check_no_gap().map_err(storage_error)
}

fn parse_mark(parameters: &RequestParameters) -> Result<Option<Mark>, HttpError> {
    let mark = parameters.get("mark").map(str::parse).transpose();
    mark.map_err(|_| {
        HttpError::Parameter("parameter \"mark\" must be 16 hexadecimal digits".into())
    })
}

/// Returns digests of the selected values: per measurement, or per field of each series with `by=field`.
///
/// # Errors
/// When the database does not exist, or a parameter is invalid.
pub async fn digest(
    reads: &ReadService,
    engine: &Arc<Engine>,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let selection = parse_selection(&request.parameters)?;
    check_exists(engine, &selection.database, None)?;
    let granularity = match request.parameters.get("by").unwrap_or("measurement") {
        "measurement" => DigestGranularity::Measurement,
        "field" => DigestGranularity::Field,
        other => {
            let message =
                format!("invalid value {other:?} for parameter \"by\": use measurement or field");
            return Err(HttpError::Parameter(message));
        }
    };
    let engine = engine.clone();
    let export = Export {
        text: "EXPORT digest",
        content_type: "application/x-ndjson",
        failure_line: |error| format!("{}\n", json!({ "error": error })),
        write: Box::new(move |query, send| {
            write_digests(
                &engine,
                &selection,
                granularity,
                query.max_memory_bytes,
                send,
            )
            .map_err(|error| error.to_string())
        }),
    };
    export.send(reads, request).await
}

fn export_parquet(
    engine: Arc<Engine>,
    selection: ExportRequest,
    parameters: &RequestParameters,
) -> Result<Export, HttpError> {
    let (Some(policy), Some(measurement)) = (selection.policy, selection.measurement) else {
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
        database: selection.database,
        policy,
        measurement,
    };
    Ok(Export {
        text: "EXPORT parquet",
        content_type: "application/vnd.apache.parquet",
        failure_line: incomplete_marker,
        write: Box::new(move |query, send| {
            let result = write_parquet(
                &engine,
                &name,
                selection.time,
                unit,
                context,
                query.max_memory_bytes,
                send,
            );
            result.map_err(|error| error.to_string())
        }),
    })
}

fn export_points(
    engine: Arc<Engine>,
    selection: ExportRequest,
    parameters: &RequestParameters,
) -> Result<Export, HttpError> {
    parameters.required("rp")?;
    parameters.required("measurement")?;
    check_no_writes_missing(&engine)?;

    let invalid = |cause: String| HttpError::Parameter(format!("invalid tags: {cause}"));
    let series = match parameters.get("tags") {
        Some(json) => {
            let predicate: SeriesPredicate =
                serde_json::from_str(json).map_err(|error| invalid(error.to_string()))?;
            Some(
                predicate
                    .filter()
                    .map_err(|error| invalid(error.to_string()))?,
            )
        }
        None => None,
    };

    Ok(Export {
        text: "EXPORT points",
        content_type: "application/x-ndjson",
        failure_line: |error| PointsLine::Error(error.to_string()).to_text(),
        write: Box::new(move |query, send| {
            write_points(
                &engine,
                &selection,
                series.as_ref(),
                query.max_memory_bytes,
                send,
            )
            .map_err(|error| error.to_string())
        }),
    })
}

pub(super) fn parse_selection(parameters: &RequestParameters) -> Result<ExportRequest, HttpError> {
    let text = |name: &str| {
        let value = parameters.get(name).filter(|text| !text.is_empty());
        value.map(str::to_string)
    };
    let time = |name: &str, default: i64| match text(name) {
        None => Ok(default),
        Some(text) => DateTime::parse_from_rfc3339(&text)
            .ok()
            .and_then(|time| time.timestamp_nanos_opt())
            .ok_or_else(|| {
                HttpError::Parameter(format!("{name}: {text:?} is not an RFC 3339 time"))
            }),
    };
    Ok(ExportRequest {
        database: text("db").unwrap_or_default(),
        policy: text("rp"),
        measurement: text("measurement"),
        time: TimeSpan::new(time("start", i64::MIN)?, time("end", i64::MAX)?),
        lines_only: parameters.get("lponly") == Some("true"),
    })
}

/// A format in which points are streamed. See [`ExportRead`] for the members.
struct Export {
    text: &'static str,
    content_type: &'static str,
    failure_line: fn(&str) -> String,
    write: ExportWriter,
}

impl Export {
    async fn send(
        self,
        reads: &ReadService,
        request: &HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let read = ExportRead {
            identity: request.identity.clone(),
            id: request.id.clone(),
            database: request.parameters.get("db").unwrap_or_default().to_string(),
            text: self.text,
            write: self.write,
            failure_line: self.failure_line,
            checks_failure_line: request.headers.contains_key(CHECKS_FAILURE_LINE_HEADER),
        };
        Ok(respond(
            StatusCode::OK,
            self.content_type,
            reads.read(read).await?,
        ))
    }
}

/// No Parquet file or Arrow stream ends with this line, so their readers notice the error too.
fn incomplete_marker(error: &str) -> String {
    format!("\n{INCOMPLETE_MARKER}: {error}\n")
}

/// Sends a file of a backup from a blocking thread, at the pace at which the client reads.
fn file_response(mut file: File) -> HttpResponse {
    let (sender, chunks) = mpsc::channel(CHUNK_QUEUE_CAPACITY);
    tokio::task::spawn_blocking(move || {
        loop {
            let mut chunk = Vec::with_capacity(CHUNK_BYTES);
            match file
                .by_ref()
                .take(CHUNK_BYTES as u64)
                .read_to_end(&mut chunk)
            {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) => return tracing::error!(%error, "cannot read a backup file"),
            }
            if sender
                .blocking_send(ResponseChunk::Part(chunk.into()))
                .is_err()
            {
                return;
            }
        }
        let _disconnected = sender.blocking_send(ResponseChunk::Last(Bytes::new()));
    });
    respond(
        StatusCode::OK,
        "application/octet-stream",
        ReadResponse::pending(chunks),
    )
}
