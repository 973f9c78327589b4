//! `/api/v1/files`: lists the data files for programs that read them directly.

use std::collections::BTreeMap;
use std::path::Path;

use chrono::{DateTime, SecondsFormat};
use hyper::StatusCode;
use serde_json::{Value, json};
use storage::{Engine, FileEntry, FileList};

use super::backup::{parse_selection, storage_error};
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;
use crate::http::common::response::{HttpResponse, json};

/// `GET /api/v1/files?db=…&rp=…&measurement=…&start=…&end=…`.
///
/// # Errors
/// When no measurement is given, the database does not exist, or a time is invalid.
pub fn list(
    engine: &Engine,
    data_dir: &Path,
    request: &HttpRequest,
) -> Result<HttpResponse, HttpError> {
    let selection = parse_selection(&request.parameters)?;
    let Some(measurement) = &selection.measurement else {
        let message = "missing required parameter \"measurement\"".to_string();
        return Err(HttpError::Parameter(message));
    };
    let policy = selection.policy.as_deref();
    // Like a query, this may have to wait for a write in progress.
    let file_list = tokio::task::block_in_place(|| {
        engine.list_files(&selection.database, policy, measurement, selection.time)
    });
    let file_list = file_list.map_err(storage_error)?;
    Ok(json(StatusCode::OK, &file_list_json(&file_list, data_dir)))
}

/// Rounds nanoseconds down to microseconds, the finest unit that many programs support. Such a program reads the files
/// up to the rounded time, and queries the node for the points from that same time on.
fn floor_to_microseconds(ns: i64) -> i64 {
    ns - ns.rem_euclid(1000)
}

fn time_json(ns: Option<i64>) -> Value {
    let text = |ns| DateTime::from_timestamp_nanos(ns).to_rfc3339_opts(SecondsFormat::Nanos, true);
    ns.map_or(Value::Null, |ns| text(ns).into())
}

fn file_list_json(file_list: &FileList, data_dir: &Path) -> Value {
    let files = file_list.files.iter().map(|file| {
        json!({
            "path": file.path,
            "rows": file.rows,
            "bytes": file.bytes,
            "first": time_json(Some(file.min_time)),
            "last": time_json(Some(file.max_time)),
        })
    });
    json!({
        "data_dir": data_dir,
        "measurement_exists": file_list.has_measurement,
        "cutoff": time_json(file_list.cutoff),
        "exact_until": time_json(file_list.exact_until.map(floor_to_microseconds)),
        "columns": describe_columns(&file_list.files),
        "files": files.collect::<Vec<_>>(),
    })
}

/// Describes what each column except `time` contains. A column that is missing from some files is marked `optional`.
fn describe_columns(files: &[FileEntry]) -> Vec<Value> {
    let mut columns = BTreeMap::new();
    let mut add = |name: String, description: Value| {
        columns.entry(name).or_insert((description, 0)).1 += 1;
    };
    for file in files {
        for key in &file.tag_keys {
            add(file.tag_column(key), json!({ "tag": key }));
        }
        for column in &file.columns {
            let field_type = column.field_type.to_string();
            let description = json!({ "field": column.name, "type": field_type });
            add(column.physical.clone(), description);
        }
    }
    let descriptions = columns.into_iter().map(|(name, (mut description, count))| {
        if count < files.len() {
            description["optional"] = true.into();
        }
        description["column"] = name.into();
        description
    });
    descriptions.collect()
}
