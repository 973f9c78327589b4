//! `hyperbytedb inspect`: examines the files on disk, of a running node or of a copy, without changing them.

mod mirrored;

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use client::output::{Failed, bytes, count, fail, print, print_json, time};
use config::Config;
use influxql::format_duration;
use serde::Serialize;
use storage::inspect::{
    CatalogReport, DatabaseReport, FileReport, Inspector, Orphans, PolicyReport, Verdict, Verified,
    WalReport, inspect_file,
};
use storage::{EngineConfig, MeasurementScope, SeriesPredicate, StorageError};

/// The number of series of a file that are printed as text.
const SERIES_PRINTED: usize = 20;

/// Inspect the files of a running node, or of a copy
#[derive(Debug, Clone, Args)]
pub struct Inspect {
    #[command(subcommand)]
    what: What,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Clone, Subcommand)]
enum What {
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
    /// List this node's files in the bucket that are missing, differ in size or are no longer needed
    Bucket {
        /// Also check every file against its checksums
        #[arg(long)]
        read: bool,
    },
}

/// A temporary directory that is removed on drop.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Self {
        let name = format!("hyperbytedb-inspect-{}", std::process::id());
        Self(std::env::temp_dir().join(name))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Leftovers are harmless.
        let _gone = std::fs::remove_dir_all(&self.0);
    }
}

/// Runs the command. Fails if anything is corrupt or missing.
pub fn run(inspect: &Inspect, config: &Config) -> ExitCode {
    let scratch = Scratch::new();
    let looked = match inspect.what {
        What::Bucket { read } => mirrored::look(config, read).map(|report| {
            show(inspect, &report, mirrored::Report::text);
            report.is_whole()
        }),
        _ => look(inspect, &config.engine(), &scratch.0).map_err(Failed::from),
    };
    match looked {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => fail(&error),
    }
}

fn look(inspect: &Inspect, config: &EngineConfig, scratch: &Path) -> Result<bool, StorageError> {
    let open = || Inspector::open(config, scratch);
    Ok(match &inspect.what {
        What::Parquet { file } => {
            show(inspect, &inspect_file(file)?, file_text);
            true
        }
        What::Wal => {
            let wal = open()?.wal()?;
            show(inspect, &wal, wal_text);
            wal.damaged.is_empty()
        }
        What::Catalog => {
            show(inspect, &open()?.catalog()?, catalog_text);
            true
        }
        What::Orphans => {
            let orphans = open()?.orphans()?;
            show(inspect, &orphans, orphans_text);
            orphans.missing.is_empty()
        }
        What::Verify => verify(inspect, &open()?)?,
        // The bucket is not on this disk.
        What::Bucket { .. } => true,
    })
}

fn show<T: Serialize>(inspect: &Inspect, report: &T, text: fn(&T) -> String) {
    match inspect.json {
        true => print_json(report),
        false => print(&text(report)),
    }
}

fn verify(inspect: &Inspect, inspector: &Inspector) -> Result<bool, StorageError> {
    let (mut files, mut read, mut wrong) = (0_u64, 0, Vec::new());
    inspector.verify(&mut |verified: Verified| {
        files += 1;
        read += verified.bytes;
        let problem = match &verified.verdict {
            Verdict::Good | Verdict::Readable => return true,
            Verdict::Damaged { message } => message.as_str(),
            Verdict::Missing => "missing",
        };
        if !inspect.json {
            // Printed immediately, because reading everything may take hours.
            print(&format!("{}: {problem}\n", verified.path));
        }
        wrong.push(verified);
        true
    })?;
    let is_well = wrong.is_empty();
    if inspect.json {
        print_json(&serde_json::json!({ "files": files, "bytes": read, "damaged": wrong }));
    } else {
        let damaged = wrong.len();
        print(&format!(
            "{}, {}, {damaged} corrupt or missing\n",
            count(files, "file"),
            bytes(read)
        ));
    }
    Ok(is_well)
}

/// Writing to a string cannot fail.
macro_rules! line {
    ($text:expr, $($part:tt)*) => {{ let _written = writeln!($text, $($part)*); }};
}

fn wal_text(wal: &WalReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "WAL {}: {} entries, {}",
        wal.log_id,
        wal.entries,
        bytes(wal.bytes)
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
    for written in &wal.written_to {
        let (database, policy) = (&written.database, &written.policy);
        let size = bytes(written.bytes);
        line!(
            text,
            "  {database}.{policy}: {} entries, {} rows, {size}, {} from other nodes",
            written.entries,
            written.rows,
            written.of_others
        );
    }
    for (sequence, message) in &wal.damaged {
        line!(text, "entry {sequence} is corrupt: {message}");
    }
    text
}

fn catalog_text(catalog: &CatalogReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "catalog {} with WAL {}",
        catalog.db_id,
        catalog.log_id
    );
    for database in &catalog.databases {
        line!(text, "\ndatabase {}", database.name);
        for policy in &database.policies {
            policy_text(policy, &mut text);
        }
        deletes_text(database, &mut text);
        for query in &database.continuous_queries {
            let last = query.last_run_ns.map_or_else(|| "never".to_string(), time);
            line!(text, "  continuous query {}: last run {last}", query.name);
        }
    }
    if !catalog.garbage.is_empty() {
        let garbage = count(catalog.garbage.len() as u64, "file");
        line!(text, "\n{garbage} to be removed from the disk");
    }
    text
}

fn policy_text(policy: &PolicyReport, text: &mut String) {
    let kept = match policy.duration_ns {
        0 => "for ever".to_string(),
        duration => format_duration(duration),
    };
    let usage = &policy.usage;
    line!(
        text,
        "  policy {}{}, kept {kept}: {}, {}, {}",
        policy.name,
        if policy.is_default { " (default)" } else { "" },
        count(usage.files, "file"),
        bytes(usage.bytes),
        count(usage.rows, "row")
    );
    for (count, what) in [
        (usage.expired_bytes, "past the retention period"),
        (usage.expiring_bytes, "that expire within a day"),
        (
            usage.deleted_bytes,
            "in files that may contain deleted points",
        ),
    ] {
        if count > 0 {
            line!(text, "    {} {what}", bytes(count));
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
            let expires = slot.expires_ns.map(|at| format!(", expires {}", time(at)));
            line!(
                text,
                "      {} to {}: {}, {}, {}{}",
                time(slot.from_ns),
                time(slot.to_ns),
                count(slot.files, "file"),
                bytes(slot.bytes),
                count(slot.rows, "row"),
                expires.unwrap_or_default()
            );
        }
    }
}

fn deletes_text(database: &DatabaseReport, text: &mut String) {
    for delete in &database.tombstones {
        let created = i64::try_from(delete.created_ms).unwrap_or(i64::MAX / 1_000_000);
        let policy = delete.policy.as_deref().unwrap_or("all policies");
        let measurements = match &delete.measurements {
            MeasurementScope::All => "everything".to_string(),
            MeasurementScope::One(name) => name.clone(),
            MeasurementScope::Match(pattern) => format!("/{pattern}/"),
            MeasurementScope::Fields(name, fields) => {
                format!("{} of {name}", fields.join(", "))
            }
        };
        let series = match &delete.series {
            SeriesPredicate::All => "",
            _ => ", some series",
        };
        line!(
            text,
            "  delete at {}: {measurements} in {policy}{series}, {} to {}; {} ({}) may still contain deleted points",
            time(created.saturating_mul(1_000_000)),
            time(delete.min_time),
            time(delete.max_time),
            count(delete.files, "file"),
            bytes(delete.bytes)
        );
    }
}

fn file_text(file: &FileReport) -> String {
    let mut text = String::new();
    line!(
        text,
        "{}, {} rows in {} row groups, {} to {}",
        bytes(file.bytes),
        file.rows,
        file.row_groups,
        time(file.min_time),
        time(file.max_time)
    );
    for column in &file.columns {
        let encodings = column.encodings.join(", ");
        let (packed, plain) = (bytes(column.bytes), bytes(column.plain_bytes));
        line!(
            text,
            "  {}: {packed} ({plain} uncompressed), {encodings}, {}",
            column.name,
            column.compression
        );
    }
    line!(text, "{} series", file.series);
    for series in file.first_series.iter().take(SERIES_PRINTED) {
        let tags = series
            .tags
            .iter()
            .map(|(key, value)| format!("{key}={value}"));
        let tags = tags.collect::<Vec<_>>().join(",");
        let (from, to) = (time(series.min_time), time(series.max_time));
        line!(text, "  {{{tags}}}: {} rows, {from} to {to}", series.rows);
    }
    text
}

fn orphans_text(orphans: &Orphans) -> String {
    let mut text = String::new();
    for path in &orphans.missing {
        line!(text, "missing: {path}");
    }
    for path in &orphans.orphans {
        line!(text, "orphan: {path}");
    }
    for path in &orphans.aside {
        line!(text, "set aside: {path}");
    }
    line!(
        text,
        "missing: {}; not in the catalog: {} ({}); set aside for three days: {}; too recent to classify: {}",
        orphans.missing.len(),
        orphans.orphans.len(),
        bytes(orphans.bytes),
        orphans.aside.len(),
        orphans.young.len()
    );
    text
}
