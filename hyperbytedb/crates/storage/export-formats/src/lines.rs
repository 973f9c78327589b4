//! Exports points as line protocol, in the layout of InfluxDB's exports.

use std::fmt::Write;

use bytes::Bytes;
use influxql::quote_ident;
use points::line_protocol::{EXPORT_HEADER, MAX_KEY_LENGTH};
use points::{DecodeOptions, Table, decode};
use storage::{Database, Engine, PointOrder, Policy, StorageError, TableName};

use super::omitted::OmittedPoints;
use super::{CHUNK_BYTES, ExportRequest, list_tables};

/// Writes the selection as line protocol until `send` returns false. Comments name the points that line protocol cannot
/// express.
///
/// # Errors
/// When a file is corrupt, or a table is dropped, altered or corrected before its turn.
pub fn write_lines(
    engine: &Engine,
    request: &ExportRequest,
    memory_bytes_max: usize,
    send: &mut dyn FnMut(Bytes) -> bool,
) -> Result<(), StorageError> {
    // A snapshot keeps its table's memtable for as long as the client reads, so that should be small.
    if let Err(error) = engine.flush() {
        // The owner of a full disk must be able to save old points before deleting them.
        tracing::warn!(%error, "cannot flush for an export; it reads the memtables instead");
    }

    let listing = list_tables(engine, request)?;
    if !request.lines_only && !send(ddl_header(&listing.database).into()) {
        return Ok(());
    }
    let mut lines = Vec::new();
    let mut is_connected = true;
    let mut omitted = OmittedPoints::default();
    let mut policy = None;
    for (name, stored_table) in &listing.tables {
        if policy != Some(&name.policy) && !request.lines_only {
            lines.extend_from_slice(context_header(name).as_bytes());
            policy = Some(&name.policy);
        }
        listing
            .snapshot(engine, stored_table, request.time)?
            .visit_points(
                None,
                PointOrder::FewestDownloads,
                memory_bytes_max,
                &mut |table: Table| {
                    let omitted_rows: Vec<usize> = (0..table.rows())
                        .filter(|row| !write_point(&table, *row, &mut lines))
                        .collect();
                    omitted.describe(&name.policy, &table, &omitted_rows, &mut lines);
                    if lines.len() >= CHUNK_BYTES {
                        is_connected = send(std::mem::take(&mut lines).into());
                    }
                    is_connected
                },
            )?;
        if !is_connected {
            return Ok(());
        }
    }
    omitted.finish(&mut lines);
    send(lines.into());
    Ok(())
}

/// Appends the line of a point. Returns false, and appends nothing, if no line would be read back as that point.
pub fn write_point(table: &Table, row: usize, lines: &mut Vec<u8>) -> bool {
    let start = lines.len();
    let is_written = table.write_row(row, lines).is_ok();
    // Only line protocol limits the length of keys, and only a long line can exceed that limit.
    let line = &lines[start..];
    if is_written
        && (line.len() < MAX_KEY_LENGTH
            || decode(line, &DecodeOptions::default()).failed_lines == 0)
    {
        lines.push(b'\n');
        return true;
    }
    lines.truncate(start);
    false
}

/// The statements that create a database and its retention policies.
#[must_use]
pub fn create_statements(database: &Database) -> Vec<String> {
    let name = quote_ident(&database.name);
    let is_default = |policy: &&Policy| policy.name == database.default_policy;
    let create_database = match database.policies.iter().find(is_default) {
        Some(policy) => format!(
            "CREATE DATABASE {name} WITH {} NAME {}",
            policy_clauses(policy),
            quote_ident(&policy.name)
        ),
        None => format!("CREATE DATABASE {name}"),
    };
    let others = database
        .policies
        .iter()
        .filter(|policy| !is_default(policy));
    let create_policies = others.map(|policy| {
        format!(
            "CREATE RETENTION POLICY {} ON {name} {}",
            quote_ident(&policy.name),
            policy_clauses(policy)
        )
    });
    std::iter::once(create_database)
        .chain(create_policies)
        .collect()
}

fn policy_clauses(policy: &Policy) -> String {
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
}

fn ddl_header(database: &Database) -> String {
    let statements = create_statements(database).join("\n");
    let mut text = format!("{EXPORT_HEADER}\n# DDL\n{statements}\n");
    for query in &database.continuous_queries {
        // Writing to a string cannot fail.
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
