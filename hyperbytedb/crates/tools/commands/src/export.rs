//! `hyperbytedb export`: exports points as line protocol, Parquet files or Iceberg tables.

mod iceberg;
mod lines;
mod output;
mod parquet;
mod replacement;
mod session;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgGroup, Args};
use client::connection::{Connection, ConnectionError, HttpSession, encode_parameter};
use client::output::{format_bytes, format_count, report_outcome};
use export_formats::INCOMPLETE_MARKER;
use hyper::body::Incoming;
use ownership::Mark;

use self::lines::write_line_protocol;
pub(crate) use self::session::undelivered_from;
use crate::node_directories::warn_if_inside;

/// The timeout for starting an export. It is long because the node first flushes its memtables.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(600);

/// Export points as line protocol, Parquet files or Iceberg tables.
///
/// Line protocol output includes the statements that create the database. `hyperbytedb import` and `influx -import` can
/// read it.
///
/// Parquet files are written to directories that DuckDB, ClickHouse, Spark and Trino understand
/// (`db=…/rp=…/measurement=…/date=…`). Exporting to the same location again writes only the changed days.
///
/// Iceberg tables also have a schema and atomic updates. There is one for each measurement and retention policy, in
/// `DATABASE/POLICY/MEASUREMENT`. Exporting again brings them up to date.
#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("files").args(["parquet", "iceberg"]).requires("to")))]
pub struct ExportCommand {
    /// Database to export; with `--iceberg`, the default is all but `_internal` and `_dashboards`
    #[arg(long, visible_alias = "db", required_unless_present = "iceberg")]
    database: Option<String>,
    /// Export only this retention policy
    #[arg(long = "rp", visible_alias = "retention-policy", value_name = "POLICY")]
    retention: Option<String>,
    /// Export only this measurement
    #[arg(long)]
    measurement: Option<String>,
    /// Start time, inclusive, in RFC 3339 format
    #[arg(long)]
    start: Option<String>,
    /// End time, inclusive, in RFC 3339 format
    #[arg(long)]
    end: Option<String>,
    /// File to write to (`-` for standard output)
    #[arg(long, default_value = "-", conflicts_with = "files")]
    out: PathBuf,
    /// Compress the output with gzip
    #[arg(long, conflicts_with = "files")]
    compress: bool,
    /// Write only the points, without statements and comments
    #[arg(long, conflicts_with = "files")]
    lponly: bool,
    /// Write Parquet, in whole days (UTC)
    #[arg(long)]
    parquet: bool,
    /// Write Iceberg tables
    #[arg(long, conflicts_with_all = ["start", "end", "timestamps"])]
    iceberg: bool,
    /// With `--parquet` or `--iceberg`: directory or `s3://BUCKET/PREFIX` to write to.
    ///
    /// Access to the S3 bucket is configured in `storage.s3` of `--config`.
    #[arg(long, requires = "files")]
    to: Option<String>,
    /// With `--iceberg`: how long replaced snapshots and their files stay, for queries that are running [default: 1d]
    #[arg(long, value_parser = parse_keep, value_name = "DURATION")]
    #[arg(requires = "to", conflicts_with = "parquet")]
    keep: Option<Duration>,
    /// With `--parquet` or `--iceberg`: overwrite an export that may have points which this node lacks.
    ///
    /// Without this flag, a node refuses to change its earlier export after it was restored or reverted to a disk
    /// snapshot, and to change the export of another node. In a cluster, the flag also skips the wait for the writes of
    /// other members, so use it there only if a member is lost for good.
    ///
    /// This deletes from the export all points that the node lacks, except those that are old enough to have expired.
    /// To keep them, export to a new location instead.
    #[arg(long, requires = "to")]
    take_over: bool,
    /// With `--parquet`: precision of timestamps; many programs support nothing finer than `us`
    #[arg(long, default_value = "us", value_parser = ["us", "ns"])]
    timestamps: String,
    #[command(flatten)]
    connection: Connection,
}

pub fn run(command: &ExportCommand, config: Option<&Path>) -> ExitCode {
    if command.take_over {
        command.connection.announce_node();
    } else {
        command.connection.announce_redirection();
    }

    let result = match &command.to {
        Some(location) if command.iceberg => iceberg::write(command, location, config),
        Some(location) => parquet::write(command, location, config),
        None if command.out == Path::new("-") => write_line_protocol(command),
        None => {
            warn_if_inside(&command.out, config);
            write_line_protocol(command)
        }
    };
    report_outcome(result)
}

fn parse_keep(text: &str) -> Result<Duration, String> {
    let nanoseconds = influxql::parse_duration(text).map_err(|error| error.to_string())?;
    let nanoseconds =
        u64::try_from(nanoseconds).map_err(|_| "the duration must not be negative")?;
    Ok(Duration::from_nanos(nanoseconds))
}

/// Says what an incremental export has written and removed.
fn describe_changes(files: u64, bytes: u64, removed_files: u64) -> String {
    let written = format!("{}, {}", format_count(files, "file"), format_bytes(bytes));
    match removed_files {
        0 => written,
        count => format!("{written}; {} removed", format_count(count, "file")),
    }
}

fn mark_parameter(mark: Option<Mark>) -> String {
    mark.map(|mark| format!("&mark={mark}")).unwrap_or_default()
}

impl ExportCommand {
    /// The database of an export that requires one.
    fn database(&self) -> &str {
        self.database.as_deref().unwrap_or_default()
    }

    /// The request path, with the filters as query parameters.
    fn request_path(&self) -> String {
        let mut path = format!("/api/v1/export?db={}", encode_parameter(self.database()));
        for (name, value) in [
            ("rp", &self.retention),
            ("measurement", &self.measurement),
            ("start", &self.start),
            ("end", &self.end),
        ] {
            if let Some(value) = value {
                path.push_str(&format!("&{name}={}", encode_parameter(value)));
            }
        }
        path
    }
}

/// Passes the bytes of an export to `on_chunk`, and returns the reason that follows [`INCOMPLETE_MARKER`] in its last
/// lines. The connection may break after that line. That is no error here, because the node is
/// not unreachable, and the caller reports the reason.
fn read_export(
    session: &mut HttpSession,
    body: Incoming,
    on_chunk: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<Option<String>, ConnectionError> {
    let mut tail: Vec<u8> = Vec::new();
    let result = session.read_body(body, &mut |bytes| {
        tail.extend_from_slice(&bytes[bytes.len().saturating_sub(1024)..]);
        let excess = tail.len().saturating_sub(2048);
        tail.drain(..excess);
        on_chunk(bytes)
    });

    let reason = String::from_utf8_lossy(&tail)
        .rsplit_once(&format!("\n{INCOMPLETE_MARKER}: "))
        .map(|(_, reason)| reason.trim().to_string());
    match result {
        Err(ConnectionError::Unreachable { .. }) if reason.is_some() => Ok(reason),
        result => result.map(|()| reason),
    }
}
