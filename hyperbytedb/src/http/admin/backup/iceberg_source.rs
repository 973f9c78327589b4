//! The formats of `/api/v1/export` through which `export --iceberg` reads a node. Each is a call of [`Source`].

use std::str::FromStr;
use std::sync::Arc;

use hyper::StatusCode;
use iceberg::{IcebergError, Source, TableName};
use iceberg_node::{NodeSource, write_day_stream};
use query::error::QueryError;
use serde_json::json;
use storage::Engine;

use super::{Export, incomplete_marker, parse_mark};
use crate::http::common::error::HttpError;
use crate::http::common::request::RequestParameters;
use crate::http::common::response::{HttpResponse, json};

/// `format=iceberg_tables`: lists all names, or describes the measurement given by `db`, `rp` and `measurement`.
pub fn tables(
    engine: &Arc<Engine>,
    parameters: &RequestParameters,
) -> Result<HttpResponse, HttpError> {
    let mut source = NodeSource::new(engine.clone(), Arc::default());
    let name = parameters.get("db").map(|_| parse_name(parameters));
    let name = name.transpose()?;
    let created = parse_number(parameters, "created")?;
    let mark = parse_mark(parameters)?;
    let listing = tokio::task::block_in_place(|| match name {
        Some(name) => source
            .describe(&name, created, mark)
            .map(|table| json!(table)),
        None => source.list().map(|node| json!(node)),
    });
    let unavailable = |error: IcebergError| QueryError::Unavailable(error.to_string());
    Ok(json(StatusCode::OK, &listing.map_err(unavailable)?))
}

/// `format=iceberg_rows`: streams the rows of the day `day`, counted from 1970.
pub(super) fn rows(
    engine: &Arc<Engine>,
    parameters: &RequestParameters,
) -> Result<Export, HttpError> {
    let engine = engine.clone();
    let name = parse_name(parameters)?;
    let day = parse_number(parameters, "day")?.ok_or_else(|| missing("day"))?;
    Ok(Export {
        text: "EXPORT iceberg_rows",
        content_type: "application/vnd.apache.arrow.stream",
        failure_line: incomplete_marker,
        write: Box::new(move |query, send| {
            let mut source = NodeSource::new(engine.clone(), query.cancelled.clone())
                .with_memory_limit(query.max_memory_bytes);
            write_day_stream(&mut source, &name, day, send).map_err(|error| error.to_string())
        }),
    })
}

fn missing(name: &str) -> HttpError {
    HttpError::Parameter(format!("missing required parameter {name:?}"))
}

fn parse_name(parameters: &RequestParameters) -> Result<TableName, HttpError> {
    let required = |name| parameters.get(name).ok_or_else(|| missing(name));
    Ok(TableName {
        database: required("db")?.to_string(),
        policy: required("rp")?.to_string(),
        measurement: required("measurement")?.to_string(),
    })
}

fn parse_number<T: FromStr>(
    parameters: &RequestParameters,
    name: &str,
) -> Result<Option<T>, HttpError> {
    let number = parameters.get(name).map(str::parse).transpose();
    number.map_err(|_| HttpError::Parameter(format!("parameter {name:?} must be a whole number")))
}
