//! The blocking part of the periodic export: everything that accesses the location.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::Config;
use file_store::StoreError;
use iceberg::{ExportOptions, ExportReport, IcebergError};
use replication::{ReplicationError, SchemaChanger};

use super::schedule::{self, LastSuccess};
use crate::NodeSource;
use crate::status::{ExportStatus, MAX_LISTED_MESSAGES, RunSummary};
use crate::store::{LazyStore, scratch_dir};

/// The file at the root of the location. The directory of a database never begins with `_`.
const LAST_SUCCESS_KEY: &str = "_last_export.json";

/// An error that affects a whole job, not a single table.
#[derive(Debug, thiserror::Error)]
pub(super) enum JobError {
    #[error("{0}")]
    Store(#[from] StoreError),
    #[error("{0}")]
    Export(#[from] IcebergError),
    #[error("{0}")]
    Cluster(#[from] ReplicationError),
    #[error("cannot encode {LAST_SUCCESS_KEY}: {0}")]
    Encode(#[from] serde_json::Error),
    #[error("internal error, please report it: {0}")]
    Panic(#[from] tokio::task::JoinError),
}

/// Why an export runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    /// The export is skipped if the location shows that it is not due.
    Schedule,
    Retry,
    Request {
        take_over: bool,
    },
}

pub(super) enum ExportOutcome {
    /// Another node, or this one before its restart, has exported recently enough.
    NotDue,
    Cancelled,
    Finished(RunSummary),
}

impl ExportOutcome {
    pub fn failed(error: &JobError) -> Self {
        let mut summary = RunSummary::default();
        add_failure(&mut summary, error.to_string());
        Self::Finished(summary)
    }
}

/// Removes what a killed process left behind. The storage engine has locked `storage.meta_dir`, so nobody uses it.
pub(super) fn remove_scratch_dir(config: &Config) {
    let directory = scratch_dir(config);
    if let Err(error) = std::fs::remove_dir_all(&directory)
        && error.kind() != std::io::ErrorKind::NotFound
    {
        let directory = directory.display();
        tracing::warn!(%error, %directory, "cannot remove old temporary files; remove them by hand");
    }
}

pub(super) struct ExportJobs {
    config: Config,
    status: ExportStatus,
    store: LazyStore,
}

impl ExportJobs {
    pub fn new(config: Config, status: ExportStatus) -> Self {
        Self {
            store: LazyStore::new(&config),
            config,
            status,
        }
    }

    /// The stored last success, if it describes the tables that this node is configured for.
    pub fn read_last_success(&self) -> Result<Option<LastSuccess>, JobError> {
        let contents = self.store.get()?.read(LAST_SUCCESS_KEY)?;
        // A corrupt file is like a missing one: the next export replaces it.
        let success = contents.and_then(|json| serde_json::from_slice::<LastSuccess>(&json).ok());
        let databases = &self.config.iceberg.databases;
        Ok(success.filter(|success| success.describes(&self.status.engine.origin(), databases)))
    }

    /// Exports the tables. Also returns the last success that the location has afterwards, if that is known.
    pub fn export(
        &self,
        started_ns: i64,
        trigger: Trigger,
        cancelled: Arc<AtomicBool>,
    ) -> (Option<LastSuccess>, ExportOutcome) {
        let stored = match self.read_last_success() {
            Ok(stored) => stored,
            Err(error) => return (None, ExportOutcome::failed(&error)),
        };
        if trigger == Trigger::Schedule
            && !schedule::is_due(stored.as_ref(), &self.config.iceberg, started_ns)
        {
            return (stored, ExportOutcome::NotDue);
        }
        let result = self.export_tables(trigger, cancelled.clone());
        // The next leader may have begun, so errors are expected, and its record must not be overwritten.
        if cancelled.load(Ordering::Relaxed) {
            return (stored, ExportOutcome::Cancelled);
        }
        let mut summary = match result {
            Ok(report) => summarize(report),
            Err(error) => return (stored, ExportOutcome::failed(&error)),
        };
        if summary.failures.is_empty() {
            match self.write_last_success(started_ns) {
                Ok(success) => return (Some(success), ExportOutcome::Finished(summary)),
                Err(error) => add_failure(&mut summary, error.to_string()),
            }
        }
        (stored, ExportOutcome::Finished(summary))
    }

    fn export_tables(
        &self,
        trigger: Trigger,
        cancelled: Arc<AtomicBool>,
    ) -> Result<ExportReport, JobError> {
        let engine = &self.status.engine;
        let settings = &self.config.iceberg;
        // Another node may have acknowledged a delete or a rename that this one has not applied yet.
        SchemaChanger::new(engine.clone(), self.status.cluster.clone()).catch_up()?;
        let options = ExportOptions {
            databases: settings.databases.clone(),
            keep: settings.keep.get(),
            take_over: matches!(trigger, Trigger::Request { take_over: true }),
            ..ExportOptions::default()
        };
        let mut source = NodeSource::new(engine.clone(), cancelled)
            .with_memory_limit(self.config.query.memory_max_mb << 20);
        Ok(iceberg::export(&mut source, self.store.get()?, &options)?)
    }

    fn write_last_success(&self, started_ns: i64) -> Result<LastSuccess, JobError> {
        let settings = &self.config.iceberg;
        let success = LastSuccess {
            started_ns,
            node_id: self.status.node_id,
            source: self.status.engine.origin(),
            databases: settings.databases.clone(),
            keep: settings.keep.clone(),
        };
        let contents = serde_json::to_vec(&success)?;
        self.store.get()?.write(LAST_SUCCESS_KEY, &contents)?;
        Ok(success)
    }
}

/// Logs the failures and warnings of a report, and keeps the first of them.
fn summarize(report: ExportReport) -> RunSummary {
    let mut summary = RunSummary {
        tables: report.tables,
        changed_tables: report.changed_tables,
        failed_tables: report.failures.len() as u64,
        files: report.files,
        bytes: report.bytes,
        removed_files: report.removed_files,
        warnings: report.warnings,
        ..RunSummary::default()
    };
    for warning in &summary.warnings {
        tracing::warn!(warning, "Iceberg export has a warning");
    }
    summary.warnings.truncate(MAX_LISTED_MESSAGES);
    for failure in report.failures {
        add_failure(
            &mut summary,
            format!("{}: {}", failure.table, failure.error),
        );
    }
    summary
}

fn add_failure(summary: &mut RunSummary, error: String) {
    tracing::warn!(error, "Iceberg export failed");
    if summary.failures.len() < MAX_LISTED_MESSAGES {
        summary.failures.push(error);
    }
}
