//! `/api/v1/files`: lists the data files for programs that read them directly.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, SecondsFormat};
use hyper::StatusCode;
use serde_json::{Value, json};
use storage::{Engine, FileEntry, FileList};

use super::backup::{asked, storage_error};
use crate::http::common::error::HttpError;
use crate::http::common::request::Received;
use crate::http::common::response::{Answer, json};

/// `GET /api/v1/files?db=…&rp=…&measurement=…&start=…&end=…`.
///
/// # Errors
/// When no measurement is given, the database does not exist, or a time is invalid.
pub fn list(engine: &Engine, data_dir: &Path, request: &Received) -> Result<Answer, HttpError> {
    let asked = asked(&request.parameters)?;
    let Some(measurement) = &asked.measurement else {
        let message = "missing required parameter \"measurement\"".to_string();
        return Err(HttpError::Parameter(message));
    };
    let policy = asked.policy.as_deref();
    // Blocks on writes, as queries do.
    let listed = tokio::task::block_in_place(|| {
        engine.list_files(&asked.database, policy, measurement, asked.time)
    });
    let listed = listed.map_err(storage_error)?;
    Ok(json(StatusCode::OK, &document(&listed, data_dir)))
}

/// Rounds nanoseconds down to microseconds. Many programs support nothing finer, and they query the node for later
/// points from the same time on.
fn microseconds(ns: i64) -> i64 {
    ns - ns.rem_euclid(1000)
}

fn time(ns: Option<i64>) -> Value {
    let text = |ns| DateTime::from_timestamp_nanos(ns).to_rfc3339_opts(SecondsFormat::Nanos, true);
    ns.map_or(Value::Null, |ns| text(ns).into())
}

fn document(listed: &FileList, data_dir: &Path) -> Value {
    let files = listed.files.iter().map(|file| {
        json!({
            "path": file.path,
            "rows": file.rows,
            "bytes": file.bytes,
            "first": time(Some(file.min_time)),
            "last": time(Some(file.max_time)),
        })
    });
    json!({
        "data_dir": data_dir,
        "cutoff": time(listed.cutoff),
        "exact_until": time(listed.exact_until.map(microseconds)),
        "columns": columns(&listed.files),
        "files": files.collect::<Vec<_>>(),
    })
}

/// The contents of each column except `time`. A column that some files lack is `optional`.
fn columns(files: &[FileEntry]) -> Vec<Value> {
    let mut columns = BTreeMap::new();
    let mut add = |name: String, described: Value| {
        columns.entry(name).or_insert((described, 0)).1 += 1;
    };
    for file in files {
        for key in &file.tag_keys {
            add(file.tag_column(key), json!({ "tag": key }));
        }
        for column in &file.columns {
            let kind = column.field_type.to_string();
            let described = json!({ "field": column.name, "type": kind });
            add(column.physical.clone(), described);
        }
    }
    let named = columns.into_iter().map(|(name, (mut described, count))| {
        if count < files.len() {
            described["optional"] = true.into();
        }
        described["column"] = name.into();
        described
    });
    named.collect()
}
