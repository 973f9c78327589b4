//! `hyperbytedb inspect`: examines a node's files on disk without changing them. Works on a running node or on a copy.

mod s3_mirror;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use client::output::{
    CommandError, EXIT_PARTIAL, fail, format_bytes, format_count, format_time, print, print_json,
};
use config::Config;
use influxql::format_duration;
use serde::Serialize;
use storage::inspect::{
    CatalogReport, DatabaseReport, FileReport, FileVerdict, FileVerification, Inspector,
    OrphanReport, PolicyReport, WalReport, inspect_file,
};
use storage::{
    EngineConfig, MeasurementScope, SeriesPredicate, StorageError, config_flag, damaged_file_advice,
};

use crate::node_directories::{absolute_engine_config, describe_directories};

/// The number of series of a file that are printed as text.
const MAX_PRINTED_SERIES: usize = 20;

/// Inspect the files of a running node, or of a copy of its directories
#[derive(Debug, Clone, Args)]
pub struct InspectCommand {
    #[command(subcommand)]
    subcommand: InspectSubcommand,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Clone, Subcommand)]
enum InspectSubcommand {
    /// Print the decoded entries of the WAL
    Wal,
    /// Show databases, retention, deletes, and the files that still contain deleted points
    Catalog,
    /// Show the series, rows, time range, size and column encodings of a data file
    Parquet { file: PathBuf },
    /// List files that are not in the catalog, and files that are missing
    Orphans,
    /// Check every file against its checksums
    Verify,
    /// List this node's files in the S3 bucket that are missing, differ in size or are no longer needed
    Bucket {
        /// Also check every file against its checksums
        #[arg(long)]
        read: bool,
    },
}

/// A temporary directory that is removed on drop.
struct ScratchDir(PathBuf);

impl ScratchDir {
    fn new() -> Self {
        let name = format!("hyperbytedb-inspect-{}", std::process::id());
        Self(std::env::temp_dir().join(name))
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // Leftovers are harmless.
        let _ignored = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs the command. Fails if anything is corrupt or missing.
pub fn run(command: &InspectCommand, config: &Config) -> ExitCode {
    let reads_directories = !matches!(command.subcommand, InspectSubcommand::Parquet { .. });
    if reads_directories && !command.json {
        print(&format!("{}\n", describe_directories(config)));
    }
    let scratch = ScratchDir::new();
    let result = match command.subcommand {
        InspectSubcommand::Bucket { read } => {
            s3_mirror::inspect_bucket(config, read).map(|report| {
                print_report(command, &report, s3_mirror::BucketReport::to_text);
                exit_code(report.is_intact())
            })
        }
        _ => inspect_local(command, &absolute_engine_config(config), &scratch.0)
            .map_err(CommandError::from),
    };
    result.unwrap_or_else(|error| fail(&error))
}

fn exit_code(is_intact: bool) -> ExitCode {
    if is_intact {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn inspect_local(
    command: &InspectCommand,
    config: &EngineConfig,
    scratch: &Path,
) -> Result<ExitCode, StorageError> {
    let open = || Inspector::open(config, scratch);
    let is_intact = match &command.subcommand {
        InspectSubcommand::Parquet { file } => {
            print_report(command, &inspect_file(file)?, format_file);
            true
        }
        InspectSubcommand::Wal => {
            let wal = open()?.wal()?;
            print_report(command, &wal, format_wal);
            wal.corrupt_entries.is_empty()
        }
        InspectSubcommand::Catalog => {
            print_report(command, &open()?.catalog()?, format_catalog);
            true
        }
        InspectSubcommand::Orphans => {
            let orphans = open()?.orphans()?;
            print_report(command, &orphans, format_orphans);
            orphans.missing.is_empty()
        }
        InspectSubcommand::Verify => return verify(command, &open()?),
        // The bucket is not on this disk.
        InspectSubcommand::Bucket { .. } => true,
    };
    Ok(exit_code(is_intact))
}

fn print_report<T: Serialize>(command: &InspectCommand, report: &T, format: fn(&T) -> String) {
    if command.json {
        print_json(report);
    } else {
        print(&format(report));
    }
}

fn verify(command: &InspectCommand, inspector: &Inspector) -> Result<ExitCode, StorageError> {
    let mut file_count = 0_u64;
    let mut bytes_read = 0;
    let mut bad_files = Vec::new();
    let mut unreadable_files = Vec::new();
    let mut evicted_count = 0_u64;

    inspector.verify(&mut |verification: FileVerification| {
        let problem = match &verification.verdict {
            FileVerdict::Evicted => {
                evicted_count += 1;
                return true;
            }
            FileVerdict::Good | FileVerdict::Readable => None,
            FileVerdict::Corrupt { message } | FileVerdict::Unreadable { message } => {
                Some(message.as_str())
            }
            FileVerdict::Missing => Some("missing"),
        };

        file_count += 1;
        bytes_read += verification.bytes;
        let Some(problem) = problem else {
            return true;
        };

        if !command.json {
            // Printed immediately, because reading everything may take hours.
            print(&format!("{}: {problem}\n", verification.path));
        }
        if matches!(verification.verdict, FileVerdict::Unreadable { .. }) {
            unreadable_files.push(verification);
        } else {
            bad_files.push(verification);
        }
        true
    })?;

    let is_intact = bad_files.is_empty() && unreadable_files.is_empty();
    if command.json {
        print_json(&serde_json::json!({
            "files": file_count, "bytes": bytes_read, "damaged": bad_files, "evicted": evicted_count,
            "unreadable": unreadable_files,
        }));
    } else {
        let bad_count = bad_files.len();
        print(&format!(
            "{}, {}, {bad_count} corrupt or missing\n",
            format_count(file_count, "file"),
            format_bytes(bytes_read)
        ));
        if bad_count > 0 {
            print(&format!("to mend a file: {}\n", damaged_file_advice()));
        }
        if !unreadable_files.is_empty() {
            print(&format!(
                "not checked: {} that cannot be read\n",
                format_count(unreadable_files.len() as u64, "file")
            ));
        }
        if evicted_count > 0 {
            print(&format!(
                "not checked: {} only in the bucket; run `hyperbytedb inspect bucket --read{}`\n",
                format_count(evicted_count, "file"),
                config_flag()
            ));
        }
    }

    if is_intact && evicted_count > 0 {
        return Ok(ExitCode::from(EXIT_PARTIAL));
    }
    Ok(exit_code(is_intact))
}

/// Appends a line to a string. Ignores the result, because writing to a string cannot fail.
macro_rules! line {
    ($text:expr, $($argument:tt)*) => {{ let _written = writeln!($text, $($argument)*); }};
}

fn format_wal(wal: &WalReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "WAL {}: {} entries, {}",
        wal.wal_id,
        wal.entries,
        format_bytes(wal.bytes)
    );
    if let (Some(first), Some(last)) = (wal.first, wal.last) {
        line!(
            text,
            "entries {first} to {last}, flushed up to {}",
            wal.flushed
        );
    }
    line!(
        text,
        "{} entries are not flushed yet",
        wal.unflushed_entries
    );
    for target in &wal.by_policy {
        let database = &target.database;
        let policy = &target.policy;
        let size = format_bytes(target.bytes);
        line!(
            text,
            "  {database}.{policy}: {} entries, {} rows, {size}, {} from other nodes",
            target.entries,
            target.rows,
            target.replicated_entries
        );
    }
    for (sequence, message) in &wal.corrupt_entries {
        line!(text, "entry {sequence} is corrupt: {message}");
    }
    text
}

fn format_catalog(catalog: &CatalogReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "catalog {} with WAL {}",
        catalog.catalog_id,
        catalog.wal_id
    );
    for database in &catalog.databases {
        line!(text, "\ndatabase {}", database.name);
        for policy in &database.policies {
            format_policy(policy, &mut text);
        }
        format_tombstones(database, &mut text);
        for query in &database.continuous_queries {
            let last = query
                .last_run_ns
                .map_or_else(|| "never".to_string(), format_time);
            line!(text, "  continuous query {}: last run {last}", query.name);
        }
    }
    if !catalog.garbage.is_empty() {
        let garbage = format_count(catalog.garbage.len() as u64, "file");
        line!(text, "\n{garbage} to be removed from the disk");
    }
    text
}

fn format_policy(policy: &PolicyReport, text: &mut String) {
    let retention = match policy.duration_ns {
        0 => "forever".to_string(),
        duration => format_duration(duration),
    };
    let usage = &policy.usage;
    line!(
        text,
        "  policy {}{}, retained {retention}: {}, {}, {}",
        policy.name,
        if policy.is_default { " (default)" } else { "" },
        format_count(usage.files, "file"),
        format_bytes(usage.bytes),
        format_count(usage.rows, "row")
    );

    for (size, label) in [
        (usage.expired_bytes, "past the retention period"),
        (usage.expiring_bytes, "that expire within a day"),
        (
            usage.deleted_bytes,
            "in files that may contain deleted points",
        ),
    ] {
        if size > 0 {
            line!(text, "    {} {label}", format_bytes(size));
        }
    }

    for measurement in &policy.measurements {
        line!(
            text,
            "    {}: {} series, {} fields",
            measurement.name,
            measurement.series,
            measurement.columns
        );
        for slot in &measurement.slots {
            let expires = slot
                .expires_ns
                .map(|expires_ns| format!(", expires {}", format_time(expires_ns)));
            line!(
                text,
                "      {} to {}: {}, {}, {}{}",
                format_time(slot.from_ns),
                format_time(slot.to_ns),
                format_count(slot.files, "file"),
                format_bytes(slot.bytes),
                format_count(slot.rows, "row"),
                expires.unwrap_or_default()
            );
        }
    }
}

fn format_tombstones(database: &DatabaseReport, text: &mut String) {
    for tombstone in &database.tombstones {
        let created_ms = i64::try_from(tombstone.created_ms).unwrap_or(i64::MAX / 1_000_000);
        let policy = tombstone.policy.as_deref().unwrap_or("all policies");
        let measurements = match &tombstone.measurements {
            MeasurementScope::All => "everything".to_string(),
            MeasurementScope::One(name) => name.clone(),
            MeasurementScope::Match(pattern) => format!("/{pattern}/"),
            MeasurementScope::Fields(name, fields) => {
                format!("{} of {name}", fields.join(", "))
            }
        };
        let series = match &tombstone.series {
            _ if tombstone.spans.is_some() => ", corrected values of one series",
            SeriesPredicate::All => "",
            _ => ", some series",
        };
        line!(
            text,
            "  delete at {}: {measurements} in {policy}{series}, {} to {}; {} ({}) may still contain deleted points",
            format_time(created_ms.saturating_mul(1_000_000)),
            format_time(tombstone.min_time),
            format_time(tombstone.max_time),
            format_count(tombstone.files, "file"),
            format_bytes(tombstone.bytes)
        );
    }
}

fn format_file(file: &FileReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "{}, {} rows in {} row groups, {} to {}",
        format_bytes(file.bytes),
        file.rows,
        file.row_groups,
        format_time(file.min_time),
        format_time(file.max_time)
    );
    for column in &file.columns {
        let encodings = column.encodings.join(", ");
        let compressed = format_bytes(column.bytes);
        let uncompressed = format_bytes(column.uncompressed_bytes);
        line!(
            text,
            "  {}: {compressed} ({uncompressed} uncompressed), {encodings}, {}",
            column.name,
            column.compression
        );
    }
    line!(text, "{} series", file.series);
    for series in file.first_series.iter().take(MAX_PRINTED_SERIES) {
        let tags = series
            .tags
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        let tags = tags.collect::<Vec<_>>().join(",");
        let from = format_time(series.min_time);
        let to = format_time(series.max_time);
        line!(text, "  {{{tags}}}: {} rows, {from} to {to}", series.rows);
    }
    text
}

fn format_orphans(orphans: &OrphanReport) -> String {
    let mut text = String::new();
    for path in &orphans.missing {
        line!(text, "missing: {path}");
    }
    for path in &orphans.orphans {
        line!(text, "orphan: {path}");
    }
    for path in &orphans.renamed {
        if orphans.kept.binary_search(path).is_ok() {
            line!(text, "kept orphan: {path}");
        } else {
            line!(text, "renamed orphan: {path}");
        }
    }
    line!(
        text,
        "missing: {}; not in the catalog: {} ({}); copies, retained for three days: {}; kept for good: {}; \
         too recent to classify: {}",
        orphans.missing.len(),
        orphans.orphans.len(),
        format_bytes(orphans.bytes),
        orphans.renamed.len() - orphans.kept.len(),
        orphans.kept.len(),
        orphans.recent.len()
    );
    text
}
