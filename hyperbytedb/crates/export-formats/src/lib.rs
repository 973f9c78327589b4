//! Exports points for other programs: as line protocol in the format of `influx -import`, and as Parquet.

mod days;
mod digest;
mod parquet;

use std::fmt::Write;

use std::sync::Arc;

use bytes::Bytes;
use influxql::quote_ident;
use points::Table;
use storage::{Database, Engine, Policy, StorageError, TableName, TimeSpan};

pub use days::{MeasurementColumns, PolicyLifetime, expired_before, list_days};
pub use digest::{DigestGranularity, write_digests};
pub use export_protocol::*;
pub use parquet::{NO_POINTS, write_parquet};

/// The number of bytes that are buffered before they are sent.
const CHUNK_BYTES: usize = 1 << 20;

/// The selection to export.
#[derive(Debug, Clone)]
pub struct ExportRequest {
    pub database: String,
    pub policy: Option<String>,
    pub measurement: Option<String>,
    /// The time range in nanoseconds since 1970, both ends inclusive.
    pub time: TimeSpan,
    /// Omits the statements that create the database.
    pub lines_only: bool,
}

impl ExportRequest {
    fn includes(&self, name: &TableName) -> bool {
        let matches_filter = |filter: &Option<String>, name: &str| {
            filter.as_deref().is_none_or(|selected| selected == name)
        };
        matches_filter(&self.policy, &name.policy)
            && matches_filter(&self.measurement, &name.measurement)
    }
}

/// A table, and the name that it had when the export started. A rename during the export does not change this name.
type ExportedTable = (Arc<TableName>, Arc<storage::Table>);

/// Returns the database and its selected tables, sorted by policy and measurement.
fn selected_tables(
    engine: &Engine,
    request: &ExportRequest,
) -> Result<(Database, Vec<ExportedTable>), StorageError> {
    let (database, mut tables) = engine.with_schema(|schema| {
        let database = schema.database(&request.database)?.clone();
        let tables = schema.tables(Some(&request.database)).into_iter();
        let tables: Vec<ExportedTable> = tables.map(|table| (table.name(), table)).collect();
        Ok::<_, StorageError>((database, tables))
    })?;
    tables.retain(|(name, _)| request.includes(name));
    // The measurement was renamed. Return an error, since an empty response would make a scheduled export delete the
    // files that it has already exported.
    if let Some(name) = request.measurement.as_ref().filter(|_| tables.is_empty())
        && database.measurement_names.is_old_name(name)
    {
        return Err(StorageError::ConcurrentRename(name.clone()));
    }
    tables.sort_by(|(a, _), (b, _)| a.cmp(b));
    Ok((database, tables))
}

/// Returns true if the selected measurement is probably misspelt: the database has measurements, but none has or had
/// this name. For an empty database, there is no way to tell.
#[must_use]
pub fn is_measurement_unknown(engine: &Engine, request: &ExportRequest) -> bool {
    let Some(name) = &request.measurement else {
        return false;
    };
    engine.with_schema(|schema| {
        let tables = schema.tables(Some(&request.database));
        let database = schema.database(&request.database);
        !tables.is_empty()
            && tables.iter().all(|table| table.name().measurement != *name)
            && database.is_ok_and(|database| !database.measurement_names.is_old_name(name))
    })
}

/// Writes the selection as line protocol until `send` returns false. Returns the number of points left out because line
/// protocol cannot express their names or tags.
///
/// # Errors
/// When a file is corrupt.
pub fn write_lines(
    engine: &Engine,
    request: &ExportRequest,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<u64, StorageError> {
    engine.flush()?;
    let (database, tables) = selected_tables(engine, request)?;
    if !request.lines_only && !send(ddl_header(&database).into()) {
        return Ok(0);
    }
    let (mut lines, mut is_connected, mut skipped) = (Vec::new(), true, 0_u64);
    let mut policy = None;
    for (name, stored_table) in &tables {
        if policy != Some(&name.policy) && !request.lines_only {
            lines.extend_from_slice(context_header(name).as_bytes());
            policy = Some(&name.policy);
        }
        engine.visit_points(stored_table, request.time, &mut |table: Table| {
            for row in 0..table.rows() {
                match table.write_row(row, &mut lines) {
                    Ok(()) => lines.push(b'\n'),
                    // Line protocol cannot express this point.
                    Err(_) => skipped += 1,
                }
            }
            if lines.len() >= CHUNK_BYTES {
                is_connected = send(std::mem::take(&mut lines).into());
            }
            is_connected
        })?;
        if !is_connected {
            return Ok(skipped);
        }
    }
    if skipped > 0 {
        tracing::warn!(
            skipped,
            "skipped points whose names cannot be written as line protocol"
        );
        lines.extend_from_slice(
            format!("{SKIPPED_MARKER} {skipped} points: not expressible in line protocol\n")
                .as_bytes(),
        );
    }
    send(lines.into());
    Ok(skipped)
}

/// The statements that create the database, in the layout of InfluxDB's exports.
fn ddl_header(database: &Database) -> String {
    let mut text = String::from("# INFLUXDB EXPORT\n# DDL\n");
    let name = quote_ident(&database.name);
    let default_policy = database
        .policies
        .iter()
        .find(|policy| policy.name == database.default_policy);
    let policy_clauses = |policy: &Policy| {
        let duration = match policy.duration_ns {
            0 => "INF".to_string(),
            duration => influxql::format_duration(duration),
        };
        let shard_duration = influxql::format_duration(policy.shard_duration_ns);
        let limit_clause = |keyword: &str, limit_ns: i64| match limit_ns {
            0 => String::new(),
            limit_ns => format!(" {keyword} LIMIT {}", influxql::format_duration(limit_ns)),
        };
        format!(
            "DURATION {duration} REPLICATION {} SHARD DURATION {shard_duration}{}{}",
            policy.replication,
            limit_clause("FUTURE", policy.future_limit_ns),
            limit_clause("PAST", policy.past_limit_ns)
        )
    };
    // Writing to a string cannot fail.
    let _written = match default_policy {
        Some(policy) => writeln!(
            text,
            "CREATE DATABASE {name} WITH {} NAME {}",
            policy_clauses(policy),
            quote_ident(&policy.name)
        ),
        None => writeln!(text, "CREATE DATABASE {name}"),
    };
    for policy in database
        .policies
        .iter()
        .filter(|policy| Some(*policy) != default_policy)
    {
        let _written = writeln!(
            text,
            "CREATE RETENTION POLICY {} ON {name} {}",
            quote_ident(&policy.name),
            policy_clauses(policy)
        );
    }
    for query in &database.continuous_queries {
        let _written = writeln!(text, "# {}", query.text.replace('\n', " "));
    }
    text.push_str("# DML\n");
    text
}

fn context_header(name: &TableName) -> String {
    format!(
        "# CONTEXT-DATABASE:{}\n# CONTEXT-RETENTION-POLICY:{}\n",
        name.database, name.policy
    )
}
